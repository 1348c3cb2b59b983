//! Withdraws an approval that has not been used, or either answer at a gate `despite-N`.

use std::collections::BTreeSet;
use std::sync::Arc;

use windlass_activities::hooks::is_hook_activity;
use windlass_engine::control::{Action, Request, WITHDRAWAL_SIGNAL, WithdrawnApproval};
use windlass_engine::view::{GateView, RunView, StepKind};
use windlass_engine::{Clock, Effect, Event, Json, Record, RunId, Timestamp, replay};
use windlass_history::run::first_approval::{ApprovalSubject, FirstApproval};
use windlass_history::run::model::RunModel;
use windlass_history::run::planned_gate::{PlannedGate, is_ahead};
use windlass_history::run::recheck::{RecheckLog, is_poll};
use windlass_workflows::recorded::is_freeze_timer;
use windlass_workflows::{CHECKS_HOLD, DESPITE_GATE, WINDOW_SIGNAL};

use crate::failure::{Failure, FailureClass};
use crate::host::identity::current_user;
use crate::inspect::workers::offline_registry;
use crate::owner::followed_by;
use crate::runner::{Runner, RunnerFuture};
use crate::steer::request::{Delivery, user_request};

/// A run that is at work may record an event between the check and the request.
const MAX_TRIES: u32 = 20;

impl Runner {
    /// Makes a gate wait for a new approval. Like any stop, it needs no token.
    pub fn withdraw_approval<'a>(
        &'a self,
        run: RunId,
        gate: &'a str,
        reason: Option<&'a str>,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, Delivery> {
        self.withdraw_approval_as(current_user(), run, gate, reason, clock)
    }

    /// Like [`withdraw_approval`](Self::withdraw_approval), for a person who has logged in to a
    /// server.
    pub fn withdraw_approval_as<'a>(
        &'a self,
        by: String,
        run: RunId,
        gate: &'a str,
        reason: Option<&'a str>,
        clock: &'a Arc<dyn Clock>,
    ) -> RunnerFuture<'a, Delivery> {
        Box::pin(async move {
            for _ in 0..MAX_TRIES {
                let history = self.history(run)?;
                let events = history.len();
                let planned = self.view()?.plan_of(run).map(|plan| plan.gates());
                let action = withdrawal(
                    history,
                    &planned.unwrap_or_default(),
                    gate,
                    reason,
                    clock.now(),
                    Occasion::Request,
                )
                .map_err(|why| not_withdrawn(run, gate, &why))?;
                let request = Request {
                    by: by.clone(),
                    ..user_request(run, reason.map(str::to_owned), action)
                };
                let sent = self.send(request, clock).await;
                let is_refused = matches!(&sent, Err(it) if it.kind == FailureClass::NotFound);
                if !is_refused || self.history(run)?.len() == events {
                    return sent;
                }
            }
            Err(not_withdrawn(run, gate, "the run goes on too fast"))
        })
    }
}

/// The decided gates that are worth offering for a withdrawal. It replays nothing, so the request
/// may still come too late.
pub fn withdrawable(run: &RunModel, now: Timestamp) -> Vec<&GateView> {
    let view = &run.view;
    let planned = PlannedGate::in_steps(&run.planned).into_iter();
    let planned: Vec<String> = planned.map(|gate| gate.name).collect();
    let can_be = |gate: &&GateView| {
        let name = gate.name.as_str();
        let mut blockers = run.blockers().iter();
        match &gate.decision {
            None => false,
            Some(_) if is_ahead(gate) => true,
            Some(decision) if !decision.approved => {
                blockers.any(|it| run.rechecks.rejected_at(&it.key) == Some(name))
            }
            Some(_) if name.starts_with(DESPITE_GATE) => {
                run.rechecks.is_accepted_at(name) && rechecks_next(view, &planned, true, now)
            }
            Some(_) => awaits_window(view) && is_unused(view, &planned, name),
        }
    };
    view.gates.iter().filter(can_be).collect()
}

/// That includes one which still needs a second approver.
pub fn has_unused_approval(model: &RunModel, gate: &str) -> bool {
    let mut partial = model.first_approvals.iter();
    model.view.state.approved.contains(gate) || partial.any(|it| it.subject.is_of_gate(gate))
}

/// The events that take back each approval that a run has not used, with their gates. They follow the
/// `pending` events, which the `history` lacks yet. For a run that has lost a withdrawal.
pub(crate) fn withdrawals_of_all(
    mut history: Vec<Record>,
    pending: &[Event],
    planned: &[String],
    now: Timestamp,
) -> Vec<(String, Event)> {
    let reason = Some("the replica lacks a withdrawal, which may be this one");
    for event in pending {
        history = followed_by(history, now, event.clone());
    }
    let gates = RunView::fold(&history).map_or_default(|view| view.gates);
    let approved = |gate: &GateView| gate.decision.as_ref().is_some_and(|it| it.approved);
    let mut names: BTreeSet<String> =
        gates.into_iter().filter(approved).map(|it| it.name).collect();
    for first in FirstApproval::open_in(&history) {
        if let ApprovalSubject::Gate { name, .. } | ApprovalSubject::Ahead { name } = first.subject
        {
            names.insert(name);
        }
    }
    let mut found = Vec::new();
    for name in names {
        // An approval that the run has used can't be the one that was withdrawn.
        if let Ok(Action::Signal { signal, payload }) =
            withdrawal(history.clone(), planned, &name, reason, now, Occasion::LostWithdrawal)
        {
            let by = current_user();
            let event = Event::SignalReceived { signal, payload, by };
            history = followed_by(history, now, event.clone());
            found.push((name, event));
        }
    }
    found
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    Request,
    /// The lost steps have reached a wait for a window, so the run will get there again, and ask.
    LostWithdrawal,
}

/// The request, or why there is none. `planned` are the gates of the run's plan.
fn withdrawal(
    history: Vec<Record>,
    planned: &[String],
    gate: &str,
    reason: Option<&str>,
    now: Timestamp,
    occasion: Occasion,
) -> Result<Action, String> {
    let view = RunView::fold(&history).filter(|view| view.state.ended.is_none());
    let view = view.ok_or("the run has ended")?;
    if let Some(why) = super::members::why_passed_on(&history, gate) {
        return Err(why);
    }
    let is_partial =
        FirstApproval::open_in(&history).iter().any(|first| first.subject.is_of_gate(gate));
    let decided = view.gates.iter().find(|it| it.name == gate && it.decision.is_some());
    if decided.is_none() && !is_partial {
        return Err("it has no approval".to_owned());
    }
    let is_passed = decided.is_some_and(|it| !is_ahead(it));
    let mut rechecks = RecheckLog::default();
    for record in &history {
        rechecks.apply(record);
    }
    let next = replay(history, &offline_registry())
        .map_err(|_| "this build can't replay the run; see `windlass check`")?
        .asked;
    let is_too_late = if is_passed && gate.starts_with(DESPITE_GATE) {
        let decision = decided.and_then(|it| it.decision.as_ref());
        let is_approved = decision.is_some_and(|it| it.approved);
        if is_approved && !rechecks.is_accepted_at(gate) {
            return Err("its findings have healed, so it accepts nothing any more".to_owned());
        }
        let is_request = occasion == Occasion::Request;
        if is_request && is_approved && !rechecks_next(&view, planned, next.is_empty(), now) {
            return Err(format!(
                "the run may use it before its next recheck; it must wait for a window or a finding, \
                 or have waited {} minutes at a gate of its plan",
                CHECKS_HOLD.as_secs() / 60
            ));
        }
        false
    } else if is_passed {
        if !is_unused(&view, planned, gate) {
            return Err("the run has used the approval".to_owned());
        }
        occasion == Occasion::Request && (!next.is_empty() || !awaits_window(&view))
    } else {
        let opens =
            |event: &Event| matches!(event, Event::GateOpened { gate: it, .. } if it == gate);
        decided.is_some() && next.iter().any(opens)
    };
    if is_too_late {
        return Err("the run has passed it, and does not wait for a window now".to_owned());
    }
    let withdrawn = WithdrawnApproval {
        gate: gate.to_owned(),
        seq: view.state.next_seq,
        is_passed,
        reason: reason.map(str::to_owned),
    };
    Ok(Action::Signal {
        signal: WITHDRAWAL_SIGNAL.to_owned(),
        payload: Json::of(&withdrawn).map_err(|error| error.to_string())?,
    })
}

/// Whether a recheck comes before the run's next disruption. `is_idle` says that the workflow is not
/// ahead of its history.
fn rechecks_next(view: &RunView, planned: &[String], is_idle: bool, now: Timestamp) -> bool {
    // The checks from before such a gate have expired.
    let is_at_gate = view.open_gates().any(|gate| {
        planned.contains(&gate.name) && gate.opened_at.is_some_and(|at| now.since(at) > CHECKS_HOLD)
    });
    is_at_gate || awaits_window(view) || is_idle && view.current().any(is_poll)
}

/// Whether it is the last of the plan's gates that was passed, and all since can be undone.
fn is_unused(view: &RunView, planned: &[String], gate: &str) -> bool {
    let last = view.steps.iter().rev().find(|step| match &step.kind {
        StepKind::Gate { name } => planned.contains(name),
        StepKind::Activity { name, class, .. } => {
            matches!(class, Effect::Once | Effect::Irreversible) && !is_hook_activity(name)
        }
        StepKind::Timer { .. } | StepKind::Signal { .. } => false,
    });
    last.is_some_and(|step| matches!(&step.kind, StepKind::Gate { name } if name == gate))
}

/// Only there does a workflow ask again. A freeze is part of that wait.
fn awaits_window(view: &RunView) -> bool {
    view.current().any(|step| match &step.kind {
        StepKind::Signal { name } => name == WINDOW_SIGNAL,
        StepKind::Timer { .. } => is_freeze_timer(&step.summary),
        StepKind::Activity { .. } | StepKind::Gate { .. } => false,
    })
}

fn not_withdrawn(run: RunId, gate: &str, why: &str) -> Failure {
    Failure::usage(
        format!("nothing was withdrawn at gate {gate} of run {run:#}: {why}"),
        format!(
            "`windlass status {run:#}` shows its gates; `windlass pause {run:#} --reason TEXT` \
             holds what has not started"
        ),
    )
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::{Value, json};
    use windlass_engine::journal::JournalReader;
    use windlass_history::run::first_approval::SIGNAL;

    use super::*;

    /// Catches: the acceptance stays, because a person could not withdraw it at the replica's last step.
    #[tokio::test]
    async fn an_acceptance_is_withdrawn_with_all_others_wherever_the_replica_ends() {
        let name = "despite-1";
        let dir = Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../tests/histories/eus-update-r2-0.6-operators-wait");
        let reader = JournalReader::open(&dir).unwrap();
        let records = reader.records_of(reader.runs().runs[0].run);
        let mut history: Vec<Record> = records.map(Result::unwrap).collect();
        let is_answer =
            |it: &Record| matches!(&it.event, Event::GateApproved { gate, .. } if gate == name);
        let checks = |it: &Record| matches!(&it.event, Event::ActivityScheduled { activity, .. } if activity == "check-health");
        let approved = history.iter().position(is_answer).unwrap();
        history.truncate(approved + history[approved..].iter().position(checks).unwrap() + 1);
        let now = history.last().unwrap().at;
        let refusal = withdrawal(history.clone(), &[], name, None, now, Occasion::Request);
        assert!(refusal.unwrap_err().contains("before its next recheck"));
        let found = withdrawals_of_all(history, &[], &[], now);
        assert!(found.iter().any(|(gate, _)| gate == name), "{found:?}");
    }

    /// The registry for a replay needs a runtime.
    #[tokio::test]
    async fn the_first_of_two_approvals_is_withdrawn_with_all_others() {
        let first = json!({"by": "ana", "subject": {"ahead": {"name": "etcd-backup"}}});
        let events = [
            json!({"RunStarted": {
                "workflow": "sdn-to-ovn", "revision": 1, "build": "0.8.0", "input": {}, "by": "ana",
            }}),
            json!({"SignalReceived": {"signal": SIGNAL, "payload": first, "by": "ana"}}),
        ];
        let now = Timestamp::default();
        let record = |(seq, event): (u64, Value)| Record {
            global: seq,
            run: RunId::of_key("test", "run"),
            seq,
            at: now,
            event: serde_json::from_str(&event.to_string()).unwrap(),
        };
        let mut history: Vec<Record> = (1..).zip(events).map(record).collect();
        assert_eq!(FirstApproval::open_in(&history).len(), 1);
        for (_, event) in withdrawals_of_all(history.clone(), &[], &[], now) {
            history = followed_by(history, now, event);
        }
        assert_eq!(FirstApproval::open_in(&history), []);
    }
}
