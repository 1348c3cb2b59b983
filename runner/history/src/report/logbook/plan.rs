//! The lines about a run's plan: who submitted it, and who approved it.

use windlass_engine::{Event, Record};

use super::{Logbook, because};
use crate::report::format;
use crate::run::first_approval::FirstApproval;
use crate::run::labels::reason_in;
use crate::run::plan_signal::{approval_in, passed_freezes_in, plan_in, start_reason};
use crate::run::recorded::{fleet_of, starts_held};

impl Logbook {
    /// Takes note of every record. `None` unless it submits or approves the plan.
    pub(super) fn about_plan(&mut self, record: &Record) -> Option<String> {
        let approves = self.consent.apply(record);
        let verb = if starts_held(record.run) { "submitted" } else { "approved" };
        let subject = self.consent.subject();
        let event = &record.event;
        if let Event::RunStarted { by, .. } = event {
            // Only a fleet has its plan in its start.
            let has_plan = self.consent.digest.is_some();
            return has_plan.then(|| format!("{by} {verb} {subject}"));
        }
        if let (Some(plan), Event::SignalReceived { by, payload, .. }) = (plan_in(event), event) {
            let steps = format::count(plan.steps.len(), "step");
            let of_fleet = fleet_of(by).and_then(|_| reason_in(payload));
            let (by, subject) = match approval_in(event) {
                Some(approval) if approval.in_fleet => (approval.by, subject),
                Some(_) => (by.clone(), subject),
                None => (by.clone(), format!("the plan {}", plan.digest)),
            };
            let despite: String = passed_freezes_in(event)
                .iter()
                .flat_map(|freeze| [", despite freeze ", &freeze.id, " of ", &freeze.by])
                .collect();
            return Some(format!(
                "{by} {verb} {subject} ({steps}){despite}{}{}",
                because(start_reason(event).as_ref()),
                because(of_fleet.as_ref())
            ));
        }
        if !approves {
            return None;
        }
        let approval = self.consent.approvals.last()?;
        let tally = match FirstApproval::of(event) {
            Some(first) => format!(", {}", first.tally()),
            None => String::new(),
        };
        let why = because(approval.reason.as_ref());
        Some(format!("{} approved {subject}{tally}{why}", approval.by))
    }
}
