//! A person pauses the run, or freezes its cluster.

use std::pin::pin;

use windlass_cluster::lease::Stop;
use windlass_engine::Json;
use windlass_engine::control::Action;
use windlass_judge::{Moment, Word};
use windlass_workflows::stops::{Freezes, STOPS_SIGNAL};

use super::{HOUR, Proof, assert_completed, assert_rule};
use crate::fixture::TestCluster;
use crate::sample::prove_fewer_cases;

const REASON: &str = "an incident";

#[derive(Clone, Copy)]
enum Kind {
    Pause,
    Freeze,
}

/// The run is paused or frozen after each append, for longer than all its work would take. The judge
/// sees nothing begin under the stop, and the run completes after it.
pub fn stop_at_every_append(proof: &Proof) {
    let baseline = proof.baseline();
    let end = baseline.appends.end;
    // The first append creates the run.
    let cases = (baseline.appends.start.max(1)..end).flat_map(|at| {
        [("pause", Kind::Pause), ("freeze", Kind::Freeze)]
            .map(|(name, kind)| (format!("{name} after append {at} of {end}"), (kind, at)))
    });
    prove_fewer_cases(cases, async |what, (kind, append)| {
        let (cluster, _) = proof.set_up().await;
        let person = async {
            set_stop(&cluster, kind, true).await;
            // Half an hour outlasts the run's checks.
            let length = baseline.duration + HOUR / 2;
            cluster.sim.clock().sleep(length).await;
            set_stop(&cluster, kind, false).await;
        };
        let mut run = pin!(proof.start(&cluster, None, None));
        tokio::select! {
            biased;
            () = cluster.appended(append) => tokio::join!(person, run).1,
            // What happens at one instant has no fixed order, so a run can take fewer appends.
            () = &mut run => {}
        }
        proof.go_on_with_approvals(&cluster).await;
        assert_completed(&cluster, what);
        assert_rule(&cluster, what).await;
        (proof.hooks.after)(&cluster).await;
    });
}

/// Gives or lifts the stop. A freeze reaches the run as the signal that its runner would send.
async fn set_stop(cluster: &TestCluster, kind: Kind, is_on: bool) {
    let now = Moment::from(&cluster.sim);
    let id = "incident".to_owned();
    let action = match (kind, is_on) {
        (Kind::Pause, true) => Action::Pause,
        (Kind::Pause, false) => Action::Unpause,
        (Kind::Freeze, true) => {
            let freeze = Word::Freeze {
                id,
                since: None,
                until: None,
            };
            cluster.say(now, freeze);
            signal_of(vec![Stop {
                reason: REASON.to_owned(),
                ..Stop::default()
            }])
        }
        (Kind::Freeze, false) => {
            cluster.say(now, Word::Lift(id));
            signal_of(Vec::new())
        }
    };
    let sent = cluster.send_with_reason(action, REASON).await;
    if let Err(refusal) = sent.expect("the journal works") {
        assert_completed(cluster, &refusal.to_string());
    }
}

fn signal_of(freezes: Vec<Stop>) -> Action {
    let list = Freezes {
        freezes,
        ..Freezes::default()
    };
    Action::Signal {
        signal: STOPS_SIGNAL.to_owned(),
        payload: Json::of(&list).expect("it is JSON"),
    }
}
