//! Who approved a run's plan, and under which digest.

use serde::Deserialize;
use windlass_engine::view::{Decision, RunView};
use windlass_engine::{Event, Json, Record, Timestamp};

use crate::run::first_approval::{ApprovalSubject, FirstApproval};
use crate::run::kind::RunKind;
use crate::run::plan_signal::approval_in;
use crate::run::recorded::{PauseCause, fleet_of, starts_held};

/// Follows a run's history.
#[derive(Clone, Debug, Default)]
pub struct PlanConsent {
    /// The digest that people were shown: that of the file or the fleet, if the run has one.
    pub digest: Option<String>,
    /// In order. Under a rule, the starter is not among them.
    pub approvals: Vec<Decision>,
    /// Whether the run waits for the approval of its plan.
    is_held: bool,
}

impl PlanConsent {
    pub fn of<'a>(records: impl IntoIterator<Item = &'a Record>) -> Self {
        let mut consent = Self::default();
        for record in records {
            consent.apply(record);
        }
        consent
    }

    /// For a run whose first record is not at hand.
    pub fn of_new(view: &RunView) -> Self {
        let state = &view.state;
        let mut consent = Self::default();
        if RunKind::of(state) == RunKind::Fleet {
            consent.digest = fleet_digest(&state.input);
            if !starts_held(state.run) {
                let approval = approval(view.by.clone(), None, state.started_at);
                consent.approvals.push(approval);
            }
        }
        consent
    }

    /// Returns whether the record approves the plan.
    pub fn apply(&mut self, record: &Record) -> bool {
        let Some((by, reason)) = self.approver(record) else {
            return false;
        };
        // Most plans have one.
        self.approvals.reserve_exact(1);
        self.approvals.push(approval(by, reason, record.at));
        true
    }

    /// `ana`, or `ben and cy`.
    pub fn names(&self) -> Option<String> {
        let mut names: Vec<&str> = self.approvals.iter().map(|one| one.by.as_str()).collect();
        names.dedup();
        (!names.is_empty()).then(|| names.join(" and "))
    }

    /// `the plan 6cc22ef1134a389d`. A fleet of an earlier build has no digest.
    pub fn subject(&self) -> String {
        match &self.digest {
            Some(digest) => format!("the plan {digest}"),
            None => "the plan".to_owned(),
        }
    }

    fn approver(&mut self, record: &Record) -> Option<(String, Option<String>)> {
        let event = &record.event;
        let start_approves = !starts_held(record.run);
        if let Event::RunStarted { workflow, input, by, .. } = event
            && RunKind::of_workflow(workflow) == RunKind::Fleet
        {
            self.digest = fleet_digest(input);
            return start_approves.then(|| (by.clone(), None));
        }
        if let (Some(approval), Event::SignalReceived { by, .. }) = (approval_in(event), event) {
            self.digest = Some(approval.digest);
            // Earlier builds recorded the worker's user for a fleet's cluster.
            let by = match fleet_of(by) {
                Some(_) if approval.in_fleet => approval.by,
                Some(_) | None => by.clone(),
            };
            return start_approves.then_some((by, approval.reason));
        }
        if let Event::RunPaused { by, reason } = event {
            self.is_held = PauseCause::of(by, reason) == PauseCause::PlanUnapproved;
        }
        if !self.is_held {
            return None;
        }
        if let Event::RunUnpaused { by, reason } = event {
            self.is_held = false;
            return Some((by.clone(), reason.clone()));
        }
        let first = FirstApproval::of(event)?;
        matches!(first.subject, ApprovalSubject::Pause { .. }).then_some((first.by, first.reason))
    }
}

fn fleet_digest(input: &Json) -> Option<String> {
    #[derive(Deserialize)]
    struct FleetDigest {
        digest: String,
    }
    Some(input.to::<FleetDigest>().ok()?.digest)
}

fn approval(by: String, reason: Option<String>, at: Timestamp) -> Decision {
    Decision { approved: true, by, reason, at, seen: None, plan: None }
}
