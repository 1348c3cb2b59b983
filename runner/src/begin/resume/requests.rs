//! What `resume` asks of a run: to unpark, to approve its gates, to leave its window.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::windows::FindWindow;
use windlass_engine::control::{Action, Request, WithdrawnApproval};
use windlass_engine::view::{RunView, StepKind};
use windlass_engine::{Json, OpenCommand, OpenRun, RunId};
use windlass_workflows::{NEWS, Override, WINDOW_SIGNAL};

use super::Resumption;
use crate::failure::{Failure, FailureClass};
use crate::journal::JournalView;
use crate::steer::request::user_request;

impl Resumption<'_> {
    /// Asks the rules before anything is claimed. Where more people must approve, each of this
    /// person's approvals is recorded.
    pub(super) async fn admit_all(&self, requests: Vec<Request>) -> Result<(), Failure> {
        let mut outcome = Ok(());
        for request in requests {
            match self.runner.admit(request).await {
                Ok(_) => {}
                Err(failure) if failure.kind == FailureClass::NeedsPerson => outcome = Err(failure),
                Err(failure) => return Err(failure),
            }
        }
        outcome
    }

    pub(super) fn unpark_and_approve(&self, run: &OpenRun) -> Vec<Request> {
        let mut actions = Vec::new();
        if run.parked.is_some() {
            actions.push(Action::Unpark);
        }
        if self.options.approve_all {
            let plan = self.journal.approved_digest(run.run);
            let approve =
                |gate| Action::Approve { gate, in_advance: true, seen: None, plan: plan.clone() };
            actions.extend(undecided_gates(&self.journal, run.run).into_iter().map(approve));
        }
        let request = |action| user_request(run.run, self.options.reason.clone(), action);
        actions.into_iter().map(request).collect()
    }

    /// Overrides the window for the currently waiting step only.
    pub(super) fn window_override(&self, run: RunId) -> Result<Request, Failure> {
        let Self { runner, journal, options, .. } = self;
        let view = journal.run(run)?.view;
        let waits =
            view.state.open.values().any(
                |open| matches!(open, OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL),
            );
        let searched = view.steps.iter().rev().find_map(|step| match &step.kind {
            StepKind::Activity { name, input, .. } if name == FindWindow::NAME.as_str() => {
                input.to::<FindWindow>().ok()
            }
            StepKind::Activity { .. }
            | StepKind::Timer { .. }
            | StepKind::Signal { .. }
            | StepKind::Gate { .. } => None,
        });
        let (true, Some(searched)) = (waits, searched) else {
            let message = format!("run {run:#} is not waiting for a maintenance window");
            return Err(Failure::usage(message, format!("windlass explain {run:#}")));
        };
        let history: Vec<_> = journal.records_of(run).collect::<Result<_, _>>()?;
        let signal = Override {
            given_at: Some(runner.clock_of_run(&view.state).now()),
            calendar_changes: windlass_workflows::calendar::changes(&history).count(),
            step: searched.step,
            reason: options.reason.clone().unwrap_or_default(),
        };
        let payload = Json::of(&signal).map_err(|e| {
            Failure::new(
                FailureClass::Failed,
                format!("the override can't be recorded: {e}"),
                "retry",
            )
        })?;
        Ok(user_request(
            run,
            options.reason.clone(),
            Action::Signal { signal: WINDOW_SIGNAL.to_owned(), payload },
        ))
    }
}

/// The gates of the run's plan that are not decided yet. One that is open with news, or has opened
/// again after an approval, needs a person. So does one whose approval was withdrawn.
fn undecided_gates(journal: &JournalView, run: RunId) -> Vec<String> {
    let records: Vec<_> = journal.records_of(run).map_while(Result::ok).collect();
    let mut planned = journal.plan_of(run).map_or_default(|plan| plan.gates());
    for withdrawn in records.iter().filter_map(|it| WithdrawnApproval::in_event(&it.event)) {
        planned.retain(|gate| *gate != withdrawn.gate);
    }
    let view = RunView::fold(&records);
    let decided = |name: &String| {
        view.as_ref().is_some_and(|v| {
            v.state.approved.contains(name)
                || v.gates
                    .iter()
                    .any(|g| g.name == *name && (g.decision.is_some() || g.text.contains(NEWS)))
        })
    };
    planned.into_iter().filter(|gate| !decided(gate)).collect()
}
