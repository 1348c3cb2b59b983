//! A slot stops at a window's close, and its plan does not depend on that.

use std::collections::BTreeSet;

use chrono::Datelike as _;
use windlass_engine::view::RunView;
use windlass_history::report::schedule::RunSchedule;

use super::*;

/// The first hour of each day. An edge of Anchor is expected to need most of it.
fn nightly() -> Trial {
    let shape = shape(&[Anchor, Dredger, Beacon]).with_olm_trouble(OlmTrouble::FirstHopLimit);
    let mut trial = Trial::one_hop(shape);
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 40, "p90_seconds": minutes * 60});
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    trial.input["terms"] = json!({
        "windows": {"zone": "UTC", "slots": [{"days": days, "from": "00:00", "until": "01:00"}]},
        "estimates": {"hop": spread(30), "node": spread(12), "source": []},
        "operators": {"update": true, "rules": {"operators": {"anchor-operator": {"minutes": 18}}}},
    });
    trial
}

#[test]
fn a_chain_goes_on_in_the_next_window_and_nothing_changes_before_the_first() {
    on_paused_time(async {
        let trial = nightly();
        let sim = &trial.cluster.sim;
        let first_day = sim.clock().now().ordinal();
        // The worker's machine sleeps through the rest of the window, in the middle of the chain.
        let delay = async {
            until(sim, || !trial.cluster.effects().is_empty()).await;
            assert!(sim.clock().now().ordinal() > first_day);
            until(sim, || trial.approved().contains(&"anchor-operator.v1.1.0".to_owned())).await;
            trial.send(Action::Pause).await;
        };
        tokio::join!(trial.start_as_planned(), delay);
        sim.clock().sleep(Duration::from_hours(2)).await;
        trial.send(Action::Unpause).await;
        trial.cluster.resume(None).await.unwrap();
        let versions = [("anchor-operator", "1.1.1"), ("dredger-operator", "5.1.0")];
        trial.assert_updated(&versions).await;
        let approvals = sim.ledger().operators.approvals.clone();
        let chain = approvals.iter().filter(|it| it.namespace == "anchor-system");
        let nights: BTreeSet<u32> = chain.map(|it| it.at.ordinal()).collect();
        assert_eq!(nights.len(), 2, "{approvals:#?}");
        assert_lists_its_windows(&trial);
    });
}

#[test]
fn the_digest_does_not_depend_on_how_the_edges_fall_into_windows() {
    on_paused_time(async {
        let trial = nightly();
        let mut plans = Vec::new();
        // In the day, at the opening of a window, and late in it.
        for minutes in [0, 18 * 60, 40] {
            trial.cluster.sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
            plans.push(trial.cluster.plan(&trial.input).await.unwrap());
        }
        for plan in &plans {
            assert_eq!(plan.drift(&plans[0]), [""; 0]);
            assert_eq!(plan.digest, plans[0].digest);
        }
        let summaries = plans[0].steps.iter().map(|step| &step.summary);
        let approvals = summaries.filter(|it| it.contains("InstallPlan in anchor-system"));
        assert_eq!(approvals.count(), 1);
    });
}

/// Catches: the status of a completed run lists future windows, not the ones that it used.
fn assert_lists_its_windows(trial: &Trial) {
    let view = RunView::fold(&trial.cluster.history()).expect("the run exists");
    let schedule = RunSchedule::of(&view);
    let lines = schedule.windows(view.state.last_at);
    assert!(lines.iter().all(|it| it.starts_with("used: ")), "{lines:?}");
    assert_eq!(schedule.window_objects(view.state.last_at).len(), lines.len());
    let approvals = trial.cluster.sim.ledger().operators.approvals.clone();
    for approval in approvals.iter().filter(|it| it.by_client) {
        let day = approval.at.date_naive().to_string();
        assert_eq!(lines.iter().filter(|it| it.contains(&day)).count(), 1);
    }
}
