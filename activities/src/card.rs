//! Activity metadata for registration, roles and plans. Each activity declares its own.

use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::{Cluster, PoolName};
pub use windlass_engine::context::ActivityOptions;
use windlass_engine::{Activity, Effect, Json, Registry, RetryPolicy};

use crate::preflight::findings::PlanFindings;
use crate::rbac::Permission;

pub use crate::spread::Spread;

/// An activity that a workflow can declare.
pub trait ClusterActivity: Activity<World = Cluster> {
    const PLANNING: Planning<Self>;

    /// The summary as it was first released, if [`Activity::summary`] has been reworded since.
    ///
    /// Digests cover these words, so that approvals and plans of earlier releases still match.
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> = None;

    /// Write `card!();` to implement this.
    fn card() -> Card;

    /// Everything that it may request from the API server.
    fn permissions() -> Vec<Permission>;

    /// The words that identify the step in digests and stored plans.
    fn released_summary(&self) -> String {
        match Self::RELEASED_SUMMARY {
            Some(summary) => summary(self),
            None => self.summary(),
        }
    }

    /// How long a plan expects it to take.
    fn duration(&self, _plan: &PlanState) -> Spread {
        Spread::REQUEST
    }

    /// The timeout of an attempt, and the retries. The default suits a request or two.
    fn limits(&self) -> ActivityOptions {
        ActivityOptions::default()
    }

    /// Whether it reverts a change or ends work that has begun, and so may write after a cancel.
    /// So may every step that the run's list of reverts runs.
    fn ends_work(&self) -> bool {
        false
    }
}

/// The limits of a slow request.
pub fn slow(timeout: Duration) -> ActivityOptions {
    ActivityOptions {
        timeout,
        ..ActivityOptions::default()
    }
}

/// The limits of a step that lists the pods of all namespaces. 30,000 take five minutes at 2 Mbit/s.
pub(crate) fn lists_all_pods() -> ActivityOptions {
    slow(minutes(15))
}

/// The limits of a wait. After a few timeouts it needs a person.
pub fn waits(timeout: Duration) -> ActivityOptions {
    ActivityOptions {
        retry: WAIT_RETRIES,
        ..slow(timeout)
    }
}

pub const fn minutes(count: u64) -> Duration {
    Duration::from_secs(count * 60)
}

pub const WAIT_RETRIES: RetryPolicy = RetryPolicy {
    initial: Duration::from_secs(5),
    factor: 2.0,
    longest: minutes(5),
    attempts: 4,
};

/// Operators settle within 20 minutes of a change; allow three times that.
pub const HEALTH_LIMIT: Duration = minutes(60);

/// Implements [`ClusterActivity::card`].
///
/// A default method would be generic, so every change to a workflow would compile all activities
/// again.
macro_rules! card {
    () => {
        #[inline(never)]
        fn card() -> $crate::card::Card {
            $crate::card::Card::of::<Self>()
        }
    };
}
pub(crate) use card;

/// How a plan gets the result of an activity.
pub enum Planning<A: Activity> {
    /// Takes [`Activity::assumed`]. For writes and waits.
    Assume,
    /// Runs it against the cluster. For reads that return at once.
    Run,
    /// Runs it, and derives the findings from its output. The function also removes the blockers
    /// that the plan continues past.
    Check(fn(&mut A::Output) -> PlanFindings),
    /// Runs it, takes these findings for the plan and the preflight, and continues as if no check
    /// had blocked.
    Report(fn(&mut A::Output) -> &mut PlanFindings),
    /// Computes it, because earlier steps will have changed the cluster. Runs it if the function
    /// returns `None`.
    Predict(fn(A, &PlanState) -> Option<A::Output>),
}

/// The state of a plan when it reaches a step.
pub struct PlanState {
    /// The duration of one control-plane update.
    pub hop: Spread,
    /// The duration of one node's update.
    pub node: Spread,
    /// The duration of each pool's rollout.
    pub pools: Vec<(PoolName, Spread)>,
    /// Control-plane updates before this step.
    pub hops_done: u32,
    pub reboot_interval_seconds: u32,
}

/// [`Planning`], applied to one input.
pub enum PlannedResult {
    Assume,
    Run,
    Predicted(Json),
}

/// A [`ClusterActivity`] with its type erased.
#[derive(Clone, Copy)]
pub struct Card {
    name: &'static str,
    effect: Effect,
    permissions: fn() -> Vec<Permission>,
    register: fn(Registry, &Arc<Cluster>) -> Registry,
    plan: fn(&Json, &PlanState) -> serde_json::Result<(PlannedResult, Spread)>,
    take_findings: fn(&mut Json) -> serde_json::Result<Option<PlanFindings>>,
    released_summary: fn(&Json) -> Option<String>,
}

impl Card {
    pub(crate) fn of<A: ClusterActivity>() -> Self {
        const {
            let only_reads = matches!(A::EFFECT, Effect::Observe);
            assert!(
                only_reads || matches!(A::PLANNING, Planning::Assume),
                "a plan must not write: use Planning::Assume"
            );
        }
        Self {
            name: A::NAME.as_str(),
            effect: A::EFFECT,
            permissions: A::permissions,
            register: Registry::activity::<A>,
            plan: plan::<A>,
            take_findings: take_findings::<A>,
            released_summary: released_summary::<A>,
        }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn effect(&self) -> Effect {
        self.effect
    }

    pub fn permissions(&self) -> Vec<Permission> {
        (self.permissions)()
    }

    pub fn register(&self, registry: Registry, cluster: &Arc<Cluster>) -> Registry {
        (self.register)(registry, cluster)
    }

    /// Where a plan gets the result for this input, and the expected duration.
    pub fn plan(
        &self,
        input: &Json,
        state: &PlanState,
    ) -> serde_json::Result<(PlannedResult, Spread)> {
        (self.plan)(input, state)
    }

    /// Returns the findings of a check, and removes its blockers from the output.
    pub fn take_findings(&self, output: &mut Json) -> serde_json::Result<Option<PlanFindings>> {
        (self.take_findings)(output)
    }

    /// [`ClusterActivity::RELEASED_SUMMARY`], applied to one input.
    pub fn released_summary(&self, input: &Json) -> Option<String> {
        (self.released_summary)(input)
    }
}

fn released_summary<A: ClusterActivity>(input: &Json) -> Option<String> {
    let summary = A::RELEASED_SUMMARY?;
    Some(summary(&input.to().ok()?))
}

fn plan<A: ClusterActivity>(
    input: &Json,
    state: &PlanState,
) -> serde_json::Result<(PlannedResult, Spread)> {
    let activity: A = input.to()?;
    let duration = activity.duration(state);
    let result = match A::PLANNING {
        Planning::Assume => PlannedResult::Assume,
        Planning::Run | Planning::Check(_) | Planning::Report(_) => PlannedResult::Run,
        Planning::Predict(predict) => match predict(activity, state) {
            Some(output) => PlannedResult::Predicted(Json::of(&output)?),
            None => PlannedResult::Run,
        },
    };
    Ok((result, duration))
}

fn take_findings<A: ClusterActivity>(
    output: &mut Json,
) -> serde_json::Result<Option<PlanFindings>> {
    let mut typed: A::Output;
    let findings = match A::PLANNING {
        Planning::Assume | Planning::Run | Planning::Predict(_) => return Ok(None),
        Planning::Check(take) => {
            typed = output.to()?;
            take(&mut typed)
        }
        Planning::Report(findings_of) => {
            typed = output.to()?;
            let findings = findings_of(&mut typed).clone();
            findings_of(&mut typed).checks.clear();
            findings
        }
    };
    *output = Json::of(&typed)?;
    Ok(Some(findings))
}
