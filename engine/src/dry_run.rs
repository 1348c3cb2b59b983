//! Dry runs: drives the real workflow on a virtual clock, with results predicted by an oracle.
//!
//! The plan can't differ from the run, because both come from the same code.

use std::future::Future;
use std::time::Duration;

use crate::activity::{ActivityError, Effect};
use crate::event::{Event, Record};
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::replay::{DeterminismCheck, Mismatch, ReplayMachine};
use crate::state::{OpenCommand, OpenRun};
use crate::time::Timestamp;
use crate::workflow::Registry;
use crate::workflow_error::WorkflowResult;

/// Predicts an activity's result and duration.
pub trait Oracle: Send {
    /// Why a prediction failed.
    type Error;

    /// Predicts the outcome of an activity that starts at `now`.
    fn answer(
        &mut self,
        asked: &ActivityRequest,
        now: Timestamp,
    ) -> impl Future<Output = Result<PredictedResult, Self::Error>> + Send;
}

/// An activity that the workflow would schedule.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ActivityRequest {
    /// Its registered name.
    pub activity: String,
    /// Its effect class.
    pub class: Effect,
    /// Its serialized input.
    pub input: Json,
    /// The activity's summary.
    pub summary: String,
    /// The gate whose approval permits it.
    pub approval: Option<String>,
}

/// An activity's predicted outcome.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct PredictedResult {
    /// The predicted output or error.
    pub result: Result<Json, ActivityError>,
    /// How long it would take.
    pub takes: Duration,
}

/// A planned step with its predicted times.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TimedStep {
    /// The planned step.
    pub what: DryRunStep,
    /// When it would begin.
    pub begins: Timestamp,
    /// When it would end.
    pub ends: Timestamp,
}

/// The kinds of planned step.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DryRunStep {
    /// An activity and its predicted result.
    Activity {
        /// The scheduled activity.
        asked: ActivityRequest,
        /// The predicted output or error.
        result: Result<Json, ActivityError>,
    },
    /// A gate, assumed to be approved.
    Gate {
        /// The gate's name.
        gate: String,
        /// The question shown to the approver.
        text: String,
    },
    /// A wait on a timer.
    Sleep,
    /// A temporary change is recorded.
    Hold {
        /// Identifies the change.
        key: String,
        /// The change, and how to revert it by hand.
        text: String,
    },
    /// A temporary change is reverted.
    GiveBack {
        /// Identifies the change.
        key: String,
    },
}

/// The result of a dry run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DryRun {
    /// The planned steps, in order.
    pub deeds: Vec<TimedStep>,
    /// The workflow's predicted result.
    pub end: WorkflowResult<Json>,
}

/// Why a dry run failed.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum DryRunError<E> {
    /// The oracle could not predict a result.
    #[error("{0}")]
    Oracle(E),
    /// The workflow broke a rule.
    #[error("{0}")]
    Broken(Mismatch),
    /// The workflow waits for an external signal.
    #[error("the workflow would wait for {0}, which can't be predicted")]
    Signal(String),
    /// The workflow does not terminate.
    #[error("the workflow would take more than {0} steps")]
    Endless(usize),
}

/// A workflow with more steps is assumed to be looping.
const MAX_STEPS: usize = 20_000;

/// Dry-runs a workflow to its end. Gates are approved, and sleeps take their full virtual time.
///
/// # Errors
/// When the oracle fails, or the workflow breaks a rule.
pub async fn dry_run<O: Oracle>(
    registry: &Registry,
    workflow: &str,
    input: &Json,
    begins: Timestamp,
    oracle: &mut O,
) -> Result<DryRun, DryRunError<O::Error>> {
    let started = Event::RunStarted {
        workflow: workflow.to_owned(),
        revision: registry.revision(workflow).unwrap_or_default(),
        build: String::new(),
        input: input.clone(),
        cluster: None,
        by: String::new(),
    };
    let first =
        Record { global: 1, run: RunId::from_bytes([0; 16]), seq: 1, at: begins, event: started };
    dry_run_from(registry, vec![first], begins, oracle).await
}

/// Dry-runs the rest of a run. Its open commands are the first steps.
///
/// # Errors
/// When the oracle fails, or the history does not replay.
pub async fn dry_run_from<O: Oracle>(
    registry: &Registry,
    history: Vec<Record>,
    now: Timestamp,
    oracle: &mut O,
) -> Result<DryRun, DryRunError<O::Error>> {
    let last_seq = history.last().map_or(0, |record| record.seq);
    let mut machine = ReplayMachine::load(history, registry, DeterminismCheck::default())
        .map_err(DryRunError::Broken)?;
    let mut runner = DryRunner { now, run: machine.state.run, last_seq, steps: Vec::new() };
    loop {
        for command in machine.take_commands() {
            machine.recorded(&runner.record(command.to_event()));
        }
        if let Some(end) = machine.take_end() {
            return Ok(DryRun { deeds: runner.steps, end });
        }
        if runner.steps.len() > MAX_STEPS {
            return Err(DryRunError::Endless(MAX_STEPS));
        }
        let answer = runner.answer_next(&machine.state, oracle).await?;
        machine.apply(runner.record(answer)).map_err(DryRunError::Broken)?;
    }
}

struct DryRunner {
    now: Timestamp,
    run: RunId,
    last_seq: u64,
    steps: Vec<TimedStep>,
}

impl DryRunner {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "only temporary changes are worth a note of their own"
    )]
    fn record(&mut self, event: Event) -> Record {
        match &event {
            Event::ChangeHeld { key, text, .. } => {
                self.note(DryRunStep::Hold { key: key.clone(), text: text.clone() }, self.now);
            }
            Event::ChangeGivenBack { key, .. } => {
                self.note(DryRunStep::GiveBack { key: key.clone() }, self.now);
            }
            _ => {}
        }
        self.last_seq += 1;
        Record { global: self.last_seq, run: self.run, seq: self.last_seq, at: self.now, event }
    }

    fn note(&mut self, what: DryRunStep, begins: Timestamp) {
        self.steps.push(TimedStep { what, begins, ends: self.now });
    }

    /// Completes the next command: activities first, then gates, then the earliest timer.
    async fn answer_next<O: Oracle>(
        &mut self,
        state: &OpenRun,
        oracle: &mut O,
    ) -> Result<Event, DryRunError<O::Error>> {
        let rank = |open: &OpenCommand| match open {
            OpenCommand::Activity(_) => (0, Timestamp::default()),
            OpenCommand::Gate { .. } => (1, Timestamp::default()),
            OpenCommand::Timer { due_at } => (2, *due_at),
            OpenCommand::Signal { .. } => (3, Timestamp::default()),
        };
        let Some((command, open)) = state.open.iter().min_by_key(|(_, open)| rank(open)) else {
            return Err(DryRunError::Signal("nothing".to_owned()));
        };
        let begins = self.now;
        match open {
            OpenCommand::Activity(activity) => {
                let asked = ActivityRequest {
                    activity: activity.name.clone(),
                    class: activity.class,
                    input: activity.input.clone(),
                    summary: activity.summary.clone(),
                    approval: activity.approval.clone(),
                };
                let answer = oracle.answer(&asked, begins).await.map_err(DryRunError::Oracle)?;
                self.now = begins.plus(answer.takes);
                let event = ended(*command, &answer.result);
                self.note(DryRunStep::Activity { asked, result: answer.result }, begins);
                Ok(event)
            }
            OpenCommand::Gate { gate, text, .. } => {
                self.note(DryRunStep::Gate { gate: gate.clone(), text: text.clone() }, begins);
                Ok(approved(gate.clone(), String::new()))
            }
            OpenCommand::Timer { due_at } => {
                self.now = begins.max(*due_at);
                self.note(DryRunStep::Sleep, begins);
                Ok(Event::TimerFired { command: *command })
            }
            OpenCommand::Signal { signal } => Err(DryRunError::Signal(format!("signal {signal}"))),
        }
    }
}

fn ended(command: CommandId, result: &Result<Json, ActivityError>) -> Event {
    match result {
        Ok(output) => {
            Event::ActivityCompleted { command, attempt: 1, output: output.clone(), evidence: None }
        }
        Err(error) => Event::ActivityFailed { command, attempt: 1, error: error.clone() },
    }
}

fn approved(gate: String, by: String) -> Event {
    Event::GateApproved { gate, by, reason: None, in_advance: false, seen: None, plan: None }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use serde::{Deserialize, Serialize};

    use super::*;
    use crate::activity::{Activity, ActivityContext};
    use crate::context::{Gate, WorkflowContext};
    use crate::ids::ActivityName;
    use crate::{Either, WorkflowError};

    #[derive(Clone, Serialize, Deserialize)]
    struct Turn {
        screw: u32,
    }

    impl Activity for Turn {
        const NAME: ActivityName = ActivityName::new("turn");
        const EFFECT: Effect = Effect::Declare;
        type World = ();
        type Output = u32;

        fn summary(&self) -> String {
            format!("turn screw {}", self.screw)
        }

        fn requests(&self) -> Vec<String> {
            vec![format!("TURN /screws/{}", self.screw)]
        }

        async fn run(self, _: ActivityContext<()>) -> Result<u32, ActivityError> {
            Ok(self.screw)
        }
    }

    async fn tighten(ctx: WorkflowContext, screws: u32) -> WorkflowResult<u32> {
        ctx.hold("engine/stopped", "start it by hand", &false)?;
        let mut turned = 0;
        for screw in 0..screws {
            turned += ctx.run(Turn { screw }).await?;
        }
        ctx.gate(Gate::new("start", "Start it?")).await?;
        match ctx.race(ctx.sleep(Duration::from_secs(60)), ctx.signal::<bool>("now")).await {
            Either::First(slept) => slept?,
            Either::Second(received) => drop(received?),
        }
        ctx.mark_reverted("engine/stopped");
        if turned > 2 { Err(WorkflowError::Failed("too tight".to_owned())) } else { Ok(turned) }
    }

    struct TenSecondsEach;

    impl Oracle for TenSecondsEach {
        type Error = String;

        async fn answer(
            &mut self,
            asked: &ActivityRequest,
            _: Timestamp,
        ) -> Result<PredictedResult, String> {
            let screw = asked.input.to_value()["screw"].clone();
            if screw == 7 {
                return Err("screw 7 can't be seen".to_owned());
            }
            let output = Json::of(&screw).map_err(|e| e.to_string())?;
            Ok(PredictedResult { result: Ok(output), takes: Duration::from_secs(10) })
        }
    }

    fn predict(screws: u32) -> Result<DryRun, DryRunError<String>> {
        let registry =
            Registry::new().workflow("tighten", 1, tighten).activity::<Turn>(&Arc::new(()));
        let begins = Timestamp::from_micros(1_000_000_000_000_000);
        let input = Json::of(&screws).unwrap();
        futures::executor::block_on(dry_run(
            &registry,
            "tighten",
            &input,
            begins,
            &mut TenSecondsEach,
        ))
    }

    #[test]
    fn dry_run_predicts_each_step_and_its_times() {
        let prediction = predict(2).unwrap();
        let begins = prediction.deeds[0].begins;
        let received: Vec<String> = prediction
            .deeds
            .iter()
            .map(|step| {
                let what = match &step.what {
                    DryRunStep::Activity { asked, .. } => asked.summary.clone(),
                    DryRunStep::Gate { gate, .. } => format!("gate {gate}"),
                    DryRunStep::Sleep => "sleep".to_owned(),
                    DryRunStep::Hold { key, .. } => format!("hold {key}"),
                    DryRunStep::GiveBack { key } => format!("give back {key}"),
                };
                format!(
                    "{}-{} {what}",
                    step.begins.since(begins).as_secs(),
                    step.ends.since(begins).as_secs()
                )
            })
            .collect();
        let expect = [
            "0-0 hold engine/stopped",
            "0-10 turn screw 0",
            "10-20 turn screw 1",
            "20-20 gate start",
            "20-80 sleep",
            "80-80 give back engine/stopped",
        ];
        assert_eq!(received, expect);
        assert_eq!(prediction.end.unwrap().to::<u32>().unwrap(), 1);
    }

    /// Catches: the workflow starts over for each step, so a plan's cost grows with the square.
    #[test]
    fn a_dry_run_passes_through_the_workflow_once() {
        let starts = Arc::new(AtomicUsize::new(0));
        let counted = starts.clone();
        let registry = Registry::new().workflow("tighten", 1, move |ctx, screws| {
            counted.fetch_add(1, Ordering::Relaxed);
            tighten(ctx, screws)
        });
        let input = Json::of(&6).unwrap();
        let mut oracle = TenSecondsEach;
        let planned = dry_run(&registry, "tighten", &input, Timestamp::default(), &mut oracle);
        assert_eq!(futures::executor::block_on(planned).unwrap().deeds.len(), 10);
        // The second is the check for nondeterminism.
        assert!(starts.load(Ordering::Relaxed) <= 2);
    }

    #[test]
    fn dry_run_predicts_a_failure() {
        assert_eq!(predict(3).unwrap().end, Err(WorkflowError::Failed("too tight".to_owned())));
        assert_eq!(predict(8), Err(DryRunError::Oracle("screw 7 can't be seen".to_owned())));
    }

    #[test]
    fn requests_and_observations_need_no_run() {
        let registry = Registry::new().activity::<Turn>(&Arc::new(()));
        let input = Json::of(&Turn { screw: 4 }).unwrap();
        assert_eq!(registry.requests("turn", &input), ["TURN /screws/4"]);
        let look = |name: &str| {
            futures::executor::block_on(registry.run_activity(
                name,
                &input,
                Arc::new(crate::SystemClock),
            ))
        };
        assert_eq!(look("turn").unwrap().to::<u32>().unwrap(), 4);
        assert_eq!(look("push").unwrap_err().message, "this build has no activity push");
    }
}
