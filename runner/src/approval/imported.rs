//! Approvals that were given in another journal. Its rules and tokens are not this one's.

use windlass_cluster::shell::quote;
use windlass_engine::{Event, OpenRun, Record};
use windlass_history::run::recorded::{ADOPTED, PauseCause, fleet_of, starts_held};
use windlass_workflows::WINDOW_SIGNAL;

use crate::failure::{Failure, FailureClass};
use crate::host::identity::current_user;
use crate::runner::Runner;

impl Runner {
    /// Under a rule, the pause for an open run whose `imported` events let something begin. Lifting
    /// it takes the approvals that the rule asks for.
    pub(crate) fn pause_for_policy(
        &self,
        run: &OpenRun,
        imported: &[Record],
    ) -> Result<Option<Event>, Failure> {
        let mut people = imported.iter().filter_map(|record| approver(&record.event));
        let Some(person) = people.next_back().filter(|_| run.ended.is_none()) else {
            return Ok(None);
        };
        Ok(self.rule_on(run)?.map(|rule| Event::RunPaused {
            by: current_user(),
            reason: format!(
                "{ADOPTED}; {rule}, and this journal has not checked what {person} has allowed"
            ),
        }))
    }

    /// Fails for a run whose plan still needs this journal's approvers, and that has an approval from
    /// another journal. They would be shown the plan, and not that approval.
    pub(crate) fn refuse_hidden_approval(&self, history: &[Record]) -> Result<(), Failure> {
        let Some(run) = OpenRun::fold(history) else {
            return Ok(());
        };
        let is_held = PauseCause::of_run(&run) == Some(PauseCause::PlanUnapproved);
        let Some(gate) = run.approved.first().filter(|_| is_held) else {
            return Ok(());
        };
        self.rule_on(&run)?.map_or(Ok(()), |rule| {
            let id = run.run;
            Err(Failure::new(
                FailureClass::Forbidden,
                format!("{rule}, and gate {gate} of run {id:#} was approved in another journal"),
                format!("withdraw that there: windlass approve {id:#} {} --withdraw", quote(gate)),
            ))
        })
    }

    /// Describes this journal's rule for a run, if it has one.
    pub(crate) fn rule_on(&self, run: &OpenRun) -> Result<Option<String>, Failure> {
        Ok(self.approval_rules()?.describe(&self.ruled_names(run)))
    }
}

/// Whether a run or its fleet was started under a rule. One that is older than its rule is not marked.
pub(crate) fn began_under_rule(history: &[Record]) -> bool {
    history.first().is_some_and(|first| {
        let is_of_held_fleet = matches!(&first.event, Event::RunStarted { by, .. }
            if fleet_of(by).is_some_and(starts_held));
        starts_held(first.run) || is_of_held_fleet
    })
}

/// Who has said yes, if the event is an approval or an override.
#[expect(clippy::wildcard_enum_match_arm, reason = "the others let nothing begin")]
fn approver(event: &Event) -> Option<&str> {
    match event {
        Event::GateApproved { by, .. }
        | Event::RunUnpaused { by, .. }
        | Event::StepSkipped { by, .. }
        | Event::StepMarkedDone { by, .. } => Some(by),
        Event::SignalReceived { signal, by, .. } if signal == WINDOW_SIGNAL => Some(by),
        _ => None,
    }
}
