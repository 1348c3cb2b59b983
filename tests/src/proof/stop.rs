//! A person pauses the run, or freezes its cluster.

use std::pin::pin;

use windlass_cluster::lease::Stop;
use windlass_engine::control::Action;
use windlass_engine::view::{RunView, StepKind, StepState};
use windlass_engine::{Event, Json, Record};
use windlass_history::run::model::RunModel;
use windlass_history::run::unfinished::Unfinished;
use windlass_judge::{Moment, Word};
use windlass_workflows::stops::{Freezes, STOPS_SIGNAL};

use super::{HOUR, Proof, assert_completed, assert_rule, on_paused_time};
use crate::fixture::TestCluster;
use crate::sample::prove_fewer_cases;

const REASON: &str = "an incident";

#[derive(Clone, Copy)]
pub enum StopKind {
    Pause,
    Freeze,
}

/// The run is paused or frozen after each append, for longer than all its work would take. The judge
/// sees nothing begin under the stop, no work is left that the views say goes on under it, and the run
/// completes after it.
pub fn stop_at_every_append(proof: &Proof) {
    let baseline = proof.baseline();
    let end = baseline.appends.end;
    // The first append creates the run.
    let cases = (baseline.appends.start.max(1)..end).flat_map(|at| {
        [("pause", StopKind::Pause), ("freeze", StopKind::Freeze)]
            .map(|(name, kind)| (format!("{name} after append {at} of {end}"), (kind, at)))
    });
    prove_fewer_cases(cases, async |what, (kind, append)| {
        let (cluster, _) = proof.set_up().await;
        let person = async {
            set_stop(&cluster, kind, true).await;
            // Half an hour outlasts the run's checks.
            let length = baseline.duration + HOUR / 2;
            cluster.sim.clock().sleep(length).await;
            assert!(!is_finishing(&model(&cluster.history())), "{what}: work is left");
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

/// The run is paused after the first step of this name, in work that must be finished. It ends the
/// harm, comes to rest, and completes after the pause.
pub fn finish_in_a_pause(proof: &Proof, activity: &str) {
    on_paused_time(async {
        let (cluster, _) = proof.set_up().await;
        let is_done = || {
            model(&cluster.history()).view.steps.iter().any(|step| {
                matches!(&step.kind, StepKind::Activity { name, .. } if name == activity)
                    && step.state == StepState::Done
            })
        };
        let reached = async {
            for append in 2.. {
                cluster.appended(append).await;
                if !cluster.history().is_empty() && is_done() {
                    return;
                }
            }
        };
        let mut run = pin!(proof.start(&cluster, None, None));
        tokio::select! {
            biased;
            () = reached => tokio::join!(set_stop(&cluster, StopKind::Pause, true), run).1,
            () = &mut run => panic!("it never came to {activity}"),
        }
        let history = cluster.history();
        let is_pause = |record: &Record| matches!(record.event, Event::RunPaused { .. });
        let pause = history.iter().position(is_pause).expect("it was paused");
        let harms = Unfinished::of(&model(&history[..pause])).len();
        assert_eq!(harms, 1, "the pause came too late");
        let rested = model(&history);
        assert_eq!(Unfinished::of(&rested), []);
        assert!(rested.view.state.paused.is_some() && rested.view.state.ended.is_none());
        set_stop(&cluster, StopKind::Pause, false).await;
        proof.go_on_with_approvals(&cluster).await;
        assert_completed(&cluster, activity);
        assert_rule(&cluster, activity).await;
        (proof.hooks.after)(&cluster).await;
    });
}

fn model(history: &[Record]) -> RunModel {
    RunModel::new(RunView::fold(history).expect("the run has started"))
}

fn is_finishing(run: &RunModel) -> bool {
    let harms = Unfinished::of(run);
    harms.iter().any(|one| one.is_finished_in_pause(run))
}

/// Gives or lifts the stop. A freeze reaches the run as the signal that its runner would send.
pub async fn set_stop(cluster: &TestCluster, kind: StopKind, is_on: bool) {
    let now = Moment::from(&cluster.sim);
    let id = "incident".to_owned();
    let action = match (kind, is_on) {
        (StopKind::Pause, true) => Action::Pause,
        (StopKind::Pause, false) => Action::Unpause,
        (StopKind::Freeze, true) => {
            let freeze = Word::Freeze { id, since: None, until: None };
            cluster.say(now, freeze);
            signal_of(vec![Stop { reason: REASON.to_owned(), ..Stop::default() }])
        }
        (StopKind::Freeze, false) => {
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
    let list = Freezes { freezes, ..Freezes::default() };
    Action::Signal {
        signal: STOPS_SIGNAL.to_owned(),
        payload: Json::of(&list).expect("it is JSON"),
    }
}
