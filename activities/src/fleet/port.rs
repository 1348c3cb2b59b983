use std::pin::Pin;

use serde::{Deserialize, Serialize};
use windlass_engine::{ActivityError, Json, RunId, Timestamp};

pub type PortFuture<'a, T> = Pin<Box<dyn Future<Output = Result<T, ActivityError>> + Send + 'a>>;

/// What one fleet needs from the program that drives it. Clusters go by their names in the fleet.
/// Every call is safe to repeat.
pub trait FleetPort: Send + Sync {
    /// Of the clusters at these positions in the fleet, the one whose window opens first.
    fn choose<'a>(&'a self, _among: &'a [usize]) -> PortFuture<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// Starts a cluster's run under the given id, unless it exists or none is needed.
    fn start<'a>(&'a self, child: &'a StartChild) -> PortFuture<'a, ChildStart>;

    /// Waits until a run has ended. Ready at once if it has.
    fn ended(&self, run: RunId) -> PortFuture<'_, ChildEnd>;

    /// Waits until what a run needs from a person differs from `known`.
    fn next_need(&self, _run: RunId, _known: Option<String>) -> PortFuture<'_, Option<String>> {
        Box::pin(std::future::pending())
    }

    /// Checks a cluster's health and its probes.
    fn check<'a>(&'a self, cluster: &'a str) -> PortFuture<'a, MemberHealth>;

    /// Whether a run has begun to change its cluster. Until then it can be held back without harm.
    fn has_begun(&self, _run: RunId) -> PortFuture<'_, bool> {
        Box::pin(async { Ok(true) })
    }

    /// Pauses a run in the fleet's name. Another's pause stays as it is.
    fn pause<'a>(&'a self, _run: RunId, _reason: &'a str) -> PortFuture<'a, ()> {
        unavailable()
    }

    /// Lifts the fleet's own pause of a run, and no other.
    fn unpause(&self, _run: RunId) -> PortFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Asks a run to revert its temporary changes and end. Returns whether it exists.
    fn cancel(&self, run: RunId) -> PortFuture<'_, bool>;

    /// Cancels a run after a skip or a rejection, and says how far it had come.
    fn withdraw(&self, run: RunId) -> PortFuture<'_, Withdrawal>;

    /// Leaves a run to the next fleet if it is under way, and else cancels it. It can't get under
    /// way in between.
    fn hand_over(&self, run: RunId) -> PortFuture<'_, Withdrawal> {
        self.withdraw(run)
    }

    /// Whether the fleet was cancelled so that another one can take its place.
    fn is_handed_over(&self) -> PortFuture<'_, bool> {
        Box::pin(async { Ok(false) })
    }
}

/// Plans a cluster's run again, and starts it if the approval covers the plan.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct StartChild {
    pub cluster: String,
    /// Derived from the fleet's run, so a repeat finds the child.
    pub run: RunId,
    /// The cluster's run before this one, which may have left work.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub follows: Option<RunId>,
    /// What a person has approved in place of the plan that the fleet started with.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<Json>,
    /// When its turn came, if it has been blocked ever since.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocked_since: Option<Timestamp>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Withdrawal {
    /// It has changed nothing, and was asked to end.
    Cancelled,
    /// It had begun to write, and was asked to end.
    Stopped,
    /// It has changed its cluster, and is left to the next fleet. Earlier releases also recorded
    /// this for a skip or a rejection.
    GoesOn,
    /// It had ended already.
    Ended,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChildStart {
    Started,
    /// With the reason. The cluster was not changed.
    Refused(String),
    /// The cluster needs no run; with the evidence.
    AtTarget(String),
    Adopted(Adoption),
    /// Nothing was started, because a person must see the change first.
    Changed(Box<PlanChange>),
    /// Nothing was started, but there is time to fix the cause.
    Blocked(Blockage),
}

/// A finding that keeps a cluster from starting, while its first window has not passed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Blockage {
    pub why: String,
    /// When it was first found.
    pub since: Timestamp,
    /// When the cluster's first window opens.
    pub needed_by: Timestamp,
    /// When that window has passed.
    pub fails_at: Timestamp,
    /// When the cluster is planned again.
    pub check_at: Timestamp,
}

/// A run that the fleet did not start, but waits for as for its own.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Adoption {
    pub run: RunId,
    /// Whether it has other settings, so that the cluster gets another turn after it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_outdated: bool,
}

/// What the approval of a cluster's plan does not cover.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PlanChange {
    /// Of the new plan.
    pub digest: String,
    /// As in a diff.
    pub lines: Vec<String>,
    /// For [`StartChild::plan`], once it is approved.
    pub plan: Json,
}

/// What the end of a fleet has done to one of its runs.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(untagged)]
pub enum ChildCancel {
    /// The run was asked to end, if it exists.
    Exists(bool),
    HandedOver(Withdrawal),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChildEnd {
    Completed,
    /// It has completed, and says how many workloads and nodes are worse than before.
    Worse(String),
    /// It has completed, and has left this outage behind.
    Outage(String),
    Failed(String),
    Cancelled,
    /// It had not ended by its deadline, and goes on.
    Overdue,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberHealth {
    /// With the evidence.
    Healthy(String),
    Unhealthy(String),
}

/// The port of a registry that only replays and judges requests.
pub struct NoFleet;

impl FleetPort for NoFleet {
    fn start<'a>(&'a self, _: &'a StartChild) -> PortFuture<'a, ChildStart> {
        unavailable()
    }

    fn ended(&self, _: RunId) -> PortFuture<'_, ChildEnd> {
        unavailable()
    }

    fn check<'a>(&'a self, _: &'a str) -> PortFuture<'a, MemberHealth> {
        unavailable()
    }

    fn cancel(&self, _: RunId) -> PortFuture<'_, bool> {
        unavailable()
    }

    fn withdraw(&self, _: RunId) -> PortFuture<'_, Withdrawal> {
        unavailable()
    }
}

fn unavailable<'a, T>() -> PortFuture<'a, T> {
    let message = "this runner drives no fleet";
    Box::pin(async move { Err(ActivityError::transient("no-fleet", message)) })
}
