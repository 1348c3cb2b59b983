//! Who allowed a step.

use serde::Serialize;
use serde_json::{Value, json};
use windlass_engine::control::WithdrawnApproval;
use windlass_engine::view::{Decision, RunView};
use windlass_engine::{CommandId, Effect, Event, Record};

use crate::local_time;
use crate::report::consent::PlanConsent;
use crate::report::format;
use crate::report::logbook::bound_to;
use crate::run::first_approval::{ApprovalSubject, FirstApproval};

/// What a decision has to do with a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Relation {
    /// The step is this gate, or was recorded with its name.
    Gate,
    /// The step names no gate, and this is the last one that the run had passed.
    LastGate,
    Plan,
}

pub(super) struct StepApproval {
    pub(super) relation: Relation,
    /// With the step that opened it.
    gate: Option<(CommandId, String)>,
    is_in_advance: bool,
    decision: Decision,
}

impl StepApproval {
    /// `2026-12-22 23:06 CET  ana approved gate go, which is step #45: CHG-7`
    pub(super) fn describe(&self) -> String {
        let Decision { approved, by, reason, at, seen, plan } = &self.decision;
        let verb = if *approved { "approved" } else { "rejected" };
        let subject = match (&self.gate, plan) {
            (Some((step, name)), _) => {
                let early = if self.is_in_advance { " in advance" } else { "" };
                let bound = bound_to(seen.as_deref(), plan.as_deref());
                format!("gate {name}{early}, which is step {step}{bound}")
            }
            (None, Some(digest)) => format!("the plan {digest}"),
            (None, None) => "the plan".to_owned(),
        };
        let reason = reason.as_ref().map(|why| format!(": {why}"));
        let at = local_time::moment(*at);
        format!("{at}  {by} {verb} {subject}{}", reason.unwrap_or_default())
    }

    pub(super) fn object(&self) -> Value {
        let decision = &self.decision;
        json!({
            // `plan`, `gate` or `last_gate`.
            "of": self.relation,
            "gate": self.gate.as_ref().map(|(_, name)| name),
            "command": self.gate.as_ref().map(|(step, _)| step),
            "approved": decision.approved,
            "in_advance": self.is_in_advance,
            "by": decision.by,
            "at": format::rfc3339(decision.at),
            "reason": decision.reason,
            "seen": decision.seen,
            "plan": decision.plan,
        })
    }
}

/// For the step that starts with `records[start]`: a gate's answers, or what covered a write.
pub(super) fn approvals_of(records: &[Record], start: usize) -> Vec<StepApproval> {
    let Event::ActivityScheduled { class, approval, .. } = &records[start].event else {
        return answers(records, start, Relation::Gate);
    };
    if *class == Effect::Observe {
        return Vec::new();
    }
    let earlier = &records[..start];
    let relation = match approval {
        Some(_) => Relation::Gate,
        None => Relation::LastGate,
    };
    let is_candidate = |index: &usize| {
        matches!(&earlier[*index].event, Event::GateOpened { gate, .. }
            if approval.as_ref().is_none_or(|named| named == gate))
    };
    let mut all = (0..start)
        .rev()
        .filter(is_candidate)
        .map(|opened| answers(earlier, opened, relation))
        .find(|answers| answers.last().is_some_and(|last| last.decision.approved))
        .unwrap_or_default();
    let PlanConsent { digest, approvals, .. } = PlanConsent::of(earlier);
    all.extend(approvals.into_iter().map(|decision| StepApproval {
        relation: Relation::Plan,
        gate: None,
        is_in_advance: false,
        decision: Decision { plan: digest.clone(), ..decision },
    }));
    all
}

/// Who approved that step's gate, or the plan if it has none.
pub(super) fn approvers_of(records: &[Record], start: usize) -> Vec<String> {
    let mut all = approvals_of(records, start);
    let has_gate = all.iter().any(|it| it.relation == Relation::Gate);
    let wanted = if has_gate { Relation::Gate } else { Relation::Plan };
    all.retain(|it| it.relation == wanted);
    all.into_iter().map(|it| it.decision.by).collect()
}

/// The decision on the gate that `records[opened]` opens, after the approvals that a policy asked
/// for before it. Empty if there is none.
fn answers(records: &[Record], opened: usize, relation: Relation) -> Vec<StepApproval> {
    let Event::GateOpened { command, gate, .. } = &records[opened].event else {
        return Vec::new();
    };
    let Some(index) = answer_to(records, opened, *command, gate) else {
        return Vec::new();
    };
    let is_in_advance = index < opened;
    let subject = if is_in_advance {
        ApprovalSubject::Ahead { name: gate.clone() }
    } else {
        ApprovalSubject::Gate { name: gate.clone(), step: *command }
    };
    let is_fresh = |record: &&Record| {
        let withdrawn = WithdrawnApproval::in_event(&record.event);
        decision_in(record, gate).is_none() && withdrawn.is_none_or(|it| it.gate != *gate)
    };
    let first_approval = |record: &Record| {
        let first = FirstApproval::of(&record.event).filter(|it| it.subject == subject)?;
        Some(Decision {
            approved: true,
            by: first.by,
            reason: first.reason,
            at: record.at,
            seen: first.seen,
            plan: None,
        })
    };
    let before = records[..index].iter().rev().take_while(is_fresh);
    let mut decisions: Vec<Decision> = before.filter_map(first_approval).collect();
    decisions.reverse();
    decisions.extend(decision_in(&records[index], gate));
    let approval = |decision| StepApproval {
        relation,
        gate: Some((*command, gate.clone())),
        is_in_advance,
        decision,
    };
    decisions.into_iter().map(approval).collect()
}

/// The index of the record that answers one opening of a gate. A gate may open several times.
fn answer_to(records: &[Record], opened: usize, command: CommandId, gate: &str) -> Option<usize> {
    let is_answer = |record: &Record| decision_in(record, gate).is_some();
    let mut view = RunView::fold(&records[..=opened])?;
    let is_over = |view: &RunView| view.step(command).is_some_and(|it| it.state.is_over());
    if is_over(&view) {
        return records[..opened].iter().rposition(is_answer);
    }
    let end = (opened + 1..records.len()).find(|index| {
        view.apply(&records[*index]);
        is_over(&view)
    })?;
    is_answer(&records[end]).then_some(end)
}

fn decision_in(record: &Record, name: &str) -> Option<Decision> {
    let (Event::GateApproved { gate, by, reason, .. } | Event::GateRejected { gate, by, reason }) =
        &record.event
    else {
        return None;
    };
    let (approved, seen, plan) = if let Event::GateApproved { seen, plan, .. } = &record.event {
        (true, seen.clone(), plan.clone())
    } else {
        (false, None, None)
    };
    (gate == name).then(|| Decision {
        approved,
        by: by.clone(),
        reason: reason.clone(),
        at: record.at,
        seen,
        plan,
    })
}
