//! At a cluster's turn: what is left to do there, and whether the approval covers it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use windlass_activities::fleet::{ChildStart, PlanChange, StartChild};
use windlass_activities::windows::Calendar;
use windlass_engine::{Json, Timestamp};
use windlass_history::report::calendar_change::describe;
use windlass_history::run::calendar::{adds_time, calendar_in};
use windlass_workflows::fleet::{FleetInput, FleetMember};
use windlass_workflows::plan::PlanScope;

use crate::failure::{Failure, FailureClass};
use crate::plan::{Planner, PreparedRun, WorkflowInput};

/// The plan that a person has approved for a cluster: with the fleet, or later at its gate.
#[derive(Serialize, Deserialize)]
pub(super) struct MemberPlan {
    pub(super) input: Json,
    scope: PlanScope,
    pub(super) digest: String,
    /// Whether it was approved at the cluster's gate, and so after some of its calendars.
    #[serde(skip)]
    is_from_gate: bool,
}

pub(super) enum MemberTurn {
    Start(Box<PreparedRun>),
    /// Findings block it, but a run would only ask about them.
    Blocked(Failure),
    /// Why no run starts.
    Other(ChildStart),
}

impl MemberPlan {
    pub(super) fn of(
        fleet: &FleetInput,
        member: &FleetMember,
        start: &StartChild,
    ) -> Result<Self, Failure> {
        match &start.plan {
            Some(changed) => Ok(Self {
                is_from_gate: true,
                ..changed.to::<Self>().map_err(|error| unusable(&error))?
            }),
            None => Ok(Self {
                input: member.input.clone(),
                scope: fleet.scope_of(member),
                digest: member.plan.clone(),
                is_from_gate: false,
            }),
        }
    }

    /// `input` is this plan's, with the last of the `calendars` that the cluster was given since.
    pub(super) async fn turn(
        &self,
        planner: &Planner,
        mut input: WorkflowInput,
        calendars: &[Calendar],
    ) -> Result<MemberTurn, Failure> {
        let mut pinned = input.with_approved_target(&self.scope);
        if let Some(why) = planner.reached(pinned.as_mut().unwrap_or(&mut input)).await? {
            return Ok(MemberTurn::Other(ChildStart::AtTarget(why)));
        }
        let mut rest = planner.plan_rest(input).await;
        // A newer release is no reason to leave the approved one, as long as that is offered.
        if let Some(pinned) = pinned
            && !rest.as_ref().is_ok_and(|now| self.news(now).is_empty())
            && let Ok(prepared) = planner.plan_rest(pinned).await
        {
            rest = Ok(prepared);
        }
        let prepared = rest?;
        match prepared.refuse_blocked() {
            Err(failure) if prepared.run_would_ask => return Ok(MemberTurn::Blocked(failure)),
            checked => checked?,
        }
        let mut lines = Vec::from_iter(self.more_time(calendars, planner.blackout_time()));
        lines.extend(self.news(&prepared));
        if lines.is_empty() {
            return Ok(MemberTurn::Start(Box::new(prepared)));
        }
        let new = Self {
            input: prepared.input,
            scope: prepared.plan.scope,
            digest: prepared.plan.digest,
            is_from_gate: true,
        };
        let change = PlanChange {
            plan: Json::of(&new).map_err(|error| unusable(&error))?,
            digest: new.digest,
            lines,
        };
        Ok(MemberTurn::Other(ChildStart::Changed(Box::new(change))))
    }

    /// A line for the newest calendar, if it has time that the approved one or a later one lacks.
    fn more_time(&self, mut calendars: &[Calendar], now: Timestamp) -> Option<String> {
        let newest = calendars.last()?;
        let approved = calendar_in(&self.input.to_value());
        let is_approved = |one: &Calendar| Some(one) == approved.as_ref();
        if self.is_from_gate
            && let Some(position) = calendars.iter().rposition(is_approved)
        {
            calendars = &calendars[position..];
        }
        let mut earlier = approved.iter().chain(calendars);
        let adds = earlier.any(|other| adds_time(newest, Some(other), now));
        adds.then(|| format!("+ more time: {}", describe(newest)))
    }

    /// Of a plan of an earlier build only the digest is known, so any difference makes it all new.
    fn news(&self, now: &PreparedRun) -> Vec<String> {
        let mut lines = now.plan.news_since(&self.scope);
        if self.scope.is_empty() {
            if now.plan.is_approved_by(&self.digest) {
                return Vec::new();
            }
            let why =
                "only the digest of the approved plan is on record, so this is all of the new one";
            lines.insert(0, why.to_owned());
        }
        lines
    }
}

/// The gates of a cluster's new run that were approved with the fleet, and not `refused` since.
pub(super) fn approvals(
    fleet: &FleetInput,
    member: &FleetMember,
    now: &PreparedRun,
    refused: &[String],
) -> Vec<String> {
    let mut gates = planned_gates(fleet, member, now);
    gates.retain(|gate, then| {
        member.approvals.contains(then) && !refused.contains(gate) && !refused.contains(then)
    });
    gates.into_keys().collect()
}

/// The gates of a cluster's new run, each with the name that it has in the fleet's plan.
pub(super) fn planned_gates(
    fleet: &FleetInput,
    member: &FleetMember,
    now: &PreparedRun,
) -> BTreeMap<String, String> {
    let approved = fleet.scope_of(member);
    let is_same_plan = now.plan.is_approved_by(&member.plan);
    let with_planned_name = |gate: String| {
        let then = approved.name_of_gate(&now.plan.scope, &gate);
        let then = then.or_else(|| is_same_plan.then(|| gate.clone()))?;
        Some((gate, then))
    };
    let gates = now.plan.gates().into_iter();
    gates.filter_map(with_planned_name).collect()
}

fn unusable(error: &serde_json::Error) -> Failure {
    let message = format!("the cluster's changed plan can't be kept as JSON: {error}");
    Failure::new(FailureClass::Failed, message, "plan again")
}
