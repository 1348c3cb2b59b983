//! A plan that is ready to be approved.

use windlass_activities::check::{LOCK, is_line_of};
use windlass_cluster::lease::Stop;
use windlass_engine::{Json, Timestamp};
use windlass_workflows::Plan;
use windlass_workflows::plan::Outline;

use crate::failure::{Failure, FailureClass};
use crate::runbook::Runbook;

/// A plan, and the input of the run that carries it out.
pub struct PreparedRun {
    pub plan: Plan,
    pub outline: Outline,
    pub runbook: Runbook,
    pub input: Json,
    pub revision: u32,
    /// The cluster's cancels, rejections and rollbacks of this work. To start it overrules them.
    pub overrules: Vec<Stop>,
    /// The cluster's freezes, except those that a person has named.
    pub freezes: Vec<Stop>,
    /// It finishes half-done work, so none of them holds it.
    pub is_finishing: bool,
    /// Whether it has blockers, and each is a finding that an open run would only ask about.
    pub run_would_ask: bool,
    /// See [`Self::pass_freezes`].
    pub despite_freezes: Vec<Stop>,
    /// See [`Planner::blackout_time`](super::planner::Planner::blackout_time).
    pub blackout_time: Timestamp,
}

impl PreparedRun {
    pub fn overruled_ids(&self) -> Vec<String> {
        self.overrules.iter().map(|stop| stop.id.clone()).collect()
    }

    /// Fails with the list of blockers, if any.
    pub fn refuse_blocked(&self) -> Result<(), Failure> {
        match self.plan.blockers.as_slice() {
            [] => Ok(()),
            blockers => {
                let message = format!(
                    "{} can't start on this cluster: {}",
                    self.plan.workflow,
                    join_blockers(blockers)
                );
                Err(Failure::new(FailureClass::Failed, message, RESOLVE))
            }
        }
    }

    /// The same, when the printed plan already lists the blockers.
    pub fn refuse_blocked_as_printed(&self) -> Result<(), Failure> {
        let workflow = &self.plan.workflow;
        let message = match self.plan.blockers.len() {
            0 => return Ok(()),
            1 => format!("{workflow} can't start on this cluster: 1 blocker, printed above"),
            blockers => format!(
                "{workflow} can't start on this cluster: {blockers} blockers, printed above"
            ),
        };
        let is_left = self.plan.warnings.iter().any(|warning| is_line_of(LOCK, warning));
        let next = if is_left { LEFT_BEHIND } else { RESOLVE };
        Err(Failure::new(FailureClass::Failed, message, next))
    }

    /// The gates that are approved in advance.
    pub fn approvals(&self, yes: bool, named: &[String]) -> Result<Vec<String>, Failure> {
        let gates = self.plan.gates();
        if let Some(unknown) = named.iter().find(|name| !gates.contains(name)) {
            let next = if gates.is_empty() {
                "leave --approve out".to_owned()
            } else {
                format!("its gates are: {}", gates.join(", "))
            };
            return Err(Failure::usage(format!("the plan has no gate {unknown}"), next));
        }
        Ok(if yes { gates } else { named.to_vec() })
    }
}

/// The blockers, on one line if they fit.
fn join_blockers(blockers: &[String]) -> String {
    let between = if blockers.iter().any(|blocker| blocker.contains('\n')) { "\n" } else { " | " };
    blockers.join(between)
}

/// Advice for a plan with blockers.
const RESOLVE: &str = "resolve the blockers, then plan again";

/// Advice when another worker left its run unfinished.
const LEFT_BEHIND: &str = "another windlass may have left its run unfinished: `windlass resume` \
     on its machine, or `windlass adopt` here; else resolve the blockers, then plan again";
