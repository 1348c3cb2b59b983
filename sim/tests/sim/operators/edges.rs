//! Healthy updates, with everything in them that looks finished or broken too early.

use serde_json::json;
use windlass_sim::check::{ClusterBaseline, approved_once, operators_sound};
use windlass_sim::disruption::Cause;
use windlass_sim::shape::OlmOperator::{self, Anchor, Beacon, Cargo, Crane, Ferry, Lantern};
use windlass_sim::store::resources::{CLUSTEREXTENSIONS, CLUSTEROPERATORS, INSTALLPLANS};

use super::{
    ANCHOR, SHARED, approve, causes, csvs, delete_plan, name, offered, path, report_release, retag,
    running, seconds, set_spec, shape, subscription, versions, waiting, wake,
};
use crate::support::{
    acknowledge, advance_minutes, completed, condition, condition_status, get, hop, patch, prepare,
    request_update, until,
};

#[tokio::test(start_paused = true)]
async fn an_edge_looks_done_early_and_failed_afterwards() {
    let sim = running(shape(&[Anchor])).await;
    let anchor = || subscription(&sim, ANCHOR, "anchor-operator");
    retag(&sim, "4.17.11").await;
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.1.0"]);
    assert_eq!(condition(&anchor(), "InstallPlanPending").1, "RequiresApproval");

    let plan = approve(&sim, ANCHOR).await;
    seconds(&sim, 6).await;
    assert_eq!(get(&sim, &INSTALLPLANS, Some(ANCHOR), &plan)["status"]["phase"], "Complete");
    assert_eq!(anchor()["status"]["state"], "AtLatestKnown");
    assert_eq!(anchor()["status"]["installedCSV"], "anchor-operator.v1.1.0");
    assert_eq!(csvs(&sim, ANCHOR)[0], "1.0.0 Replacing BeingReplaced");

    advance_minutes(&sim, 5).await;
    assert_eq!(csvs(&sim, ANCHOR), ["1.1.0 Succeeded InstallSucceeded"]);
    let (_, reason, message) = condition(&anchor(), "ResolutionFailed");
    assert_eq!(reason, "ConstraintsNotSatisfiable");
    assert!(message.contains("@existing/anchor-system//anchor-operator.v1.0.0"), "{message}");
    assert!(waiting(&sim, ANCHOR).is_empty());

    wake(&sim, ANCHOR, "anchor-operator").await;
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.1.1"]);
    assert_eq!(condition_status(&anchor(), "ResolutionFailed"), "");
    let ledger = sim.ledger().operators;
    let new = ledger.changes.iter().filter(|one| one.name.ends_with("1.1.0"));
    let phases: Vec<&str> = new.map(|one| one.phase).collect();
    assert_eq!(phases, ["Pending", "InstallReady", "Installing", "Succeeded"]);
    assert_eq!(ledger.approvals.len(), 1);
    assert_eq!(causes(&sim), [Cause::Client]);

    assert_eq!(approved_once(&sim.audit().records()), []);
    let again = json!({ "spec": { "approved": true } });
    patch(&sim, &path(ANCHOR, "installplans", &plan), again).await;
    assert_eq!(approved_once(&sim.audit().records()).len(), 1);
}

#[tokio::test(start_paused = true)]
async fn automatic_operators_follow_a_hop_and_a_limit_refuses_the_next() {
    let sim = running(shape(&OlmOperator::INVENTED)).await;
    prepare(&sim).await;
    request_update(&sim, "4.17.11").await;
    until(&sim, 600, "beacon", |sim| versions(sim).contains(&"2.1.2".to_owned())).await;
    assert!(!completed(&sim, "4.17.11"));
    until(&sim, 600, "the hop", |sim| completed(sim, "4.17.11")).await;
    acknowledge(&sim).await;
    advance_minutes(&sim, 30).await;
    assert_eq!(versions(&sim), ["1.0.0", "2.1.2", "3.1.1", "0.6.0", "5.0.0", "4.16.0", "1.0.0"]);
    assert!(causes(&sim).iter().all(|cause| *cause == Cause::Automatic));

    request_update(&sim, "4.18.5").await;
    advance_minutes(&sim, 30).await;
    assert_eq!(sim.ledger().accepted.len(), 1);
    approve(&sim, "dredger-system").await;
    hop(&sim, "4.18.5").await;
    assert_eq!(operators_sound(&sim.ledger()), []);
    assert!(sim.store().served().contains(&&CLUSTEREXTENSIONS));
}

#[tokio::test(start_paused = true)]
async fn one_manual_subscription_holds_its_namespace_and_its_plan_stays_manual() {
    let sim = running(shape(&[Cargo, Crane])).await;
    let before = ClusterBaseline::of(&sim);
    let approval = |how: &str| json!({ "installPlanApproval": how });
    set_spec(&sim, SHARED, "crane-operator", approval("Manual")).await;
    retag(&sim, "4.17.11").await;
    let left = before.check_reverted(&sim);
    assert_eq!(left[0].to_string(), "Subscription crane-operator was left held");

    set_spec(&sim, SHARED, "crane-operator", approval("Automatic")).await;
    advance_minutes(&sim, 60).await;
    assert_eq!(offered(&sim, SHARED), ["cargo-operator.v3.1.0 crane-operator.v0.6.0"]);

    delete_plan(&sim, SHARED).await;
    advance_minutes(&sim, 2).await;
    assert_eq!(versions(&sim), ["3.1.0", "0.6.0"]);
    advance_minutes(&sim, 20).await;
    assert_eq!(versions(&sim), ["3.1.1", "0.6.0"]);
    assert_eq!(csvs(&sim, "default"), ["3.1.1 Succeeded Copied", "0.6.0 Succeeded Copied"]);
    assert_eq!(before.check_reverted(&sim), []);
}

#[tokio::test(start_paused = true)]
async fn a_new_channel_updates_an_unheld_operator_at_once() {
    let sim = running(shape(&[Ferry])).await;
    retag(&sim, "4.17.11").await;
    assert_eq!(versions(&sim), ["4.16.0"]);
    let channel = json!({ "channel": "stable-4.17" });
    set_spec(&sim, "ferry-system", "ferry-operator", channel).await;
    advance_minutes(&sim, 2).await;
    assert_eq!(versions(&sim), ["4.17.0"]);
    assert_eq!(causes(&sim), [Cause::Client]);
}

#[tokio::test(start_paused = true)]
async fn a_plan_approved_before_it_has_a_status_never_runs() {
    let sim = running(shape(&[Anchor])).await;
    report_release(&sim, "marketplace", "4.17.11");
    let plans = || sim.store().list(&INSTALLPLANS);
    until(&sim, 5, "a new plan", |_| plans().len() == 2).await;
    let early = plans().into_iter().find(|plan| plan["status"].is_null());
    let early = early.expect("a plan without a status");
    let approval = json!({ "spec": { "approved": true } });
    patch(&sim, &path(ANCHOR, "installplans", name(&early)), approval).await;
    advance_minutes(&sim, 5).await;
    assert_eq!(versions(&sim), ["1.0.0"]);
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.1.0"]);
}

#[tokio::test(start_paused = true)]
async fn five_plans_are_kept_and_an_idle_month_costs_nothing() {
    let sim = running(shape(&[Cargo, Beacon])).await;
    retag(&sim, "4.20.1").await;
    advance_minutes(&sim, 240).await;
    assert_eq!(versions(&sim), ["2.4.2", "3.4.1"]);
    assert_eq!(sim.store().list_in(&INSTALLPLANS, SHARED).len(), 5);

    let cost = async |sim: &windlass_sim::Sim| {
        let before = sim.store().objects_read();
        advance_minutes(sim, 30 * 24 * 60).await;
        sim.store().objects_read() - before
    };
    let with = cost(&sim).await;
    let without = cost(&running(shape(&[])).await).await;
    assert!(with <= without + 1_000, "{with} objects were read, against {without}");
}

#[tokio::test(start_paused = true)]
async fn an_extension_needs_an_edge_and_its_limit_blocks_the_next_hop() {
    let sim = running(shape(&[Lantern]).with_version("4.18.10")).await;
    let pin = async |version: &str| {
        let path = "/apis/olm.operatorframework.io/v1/clusterextensions/lantern-operator";
        let source = json!({ "catalog": { "version": version } });
        patch(&sim, path, json!({ "spec": { "source": source } })).await;
        advance_minutes(&sim, 2).await;
        let extension = get(&sim, &CLUSTEREXTENSIONS, None, "lantern-operator");
        let olm = get(&sim, &CLUSTEROPERATORS, None, "olm");
        let progressing = condition(&extension, "Progressing").1;
        let upgradeable = condition_status(&olm, "Upgradeable");
        format!("{} {progressing} {upgradeable}", versions(&sim)[0])
    };
    assert_eq!(pin("1.0.0").await, "1.0.0 Succeeded True");
    report_release(&sim, "operator-lifecycle-manager", "4.19.11");
    assert_eq!(pin("1.0.0").await, "1.0.0 Succeeded False");
    assert_eq!(pin("1.1.1").await, "1.0.0 Retrying False");
    assert_eq!(pin(">=1.0.0 <=1.1.1").await, "1.1.1 Succeeded True");
    assert_eq!(causes(&sim), [Cause::Client, Cause::Automatic]);
}
