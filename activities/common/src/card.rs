//! The trait that every activity implements, and the card from which the registry, roles and plans
//! learn about it.

mod engine;

use std::future::ready;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use windlass_cluster::{Cluster, NodeName, PoolName};
pub use windlass_engine::context::ActivityOptions;
use windlass_engine::{
    ActivityContext, ActivityError, ActivityName, Effect, Json, OutcomeCheck, Progress, Registry,
    RetryPolicy, Upkeep,
};

use crate::findings::PlanFindings;
use crate::lasting::LastingWrite;
use crate::meaning::{Meaning, MeaningOf, RecordedMeaning, StepRole};
use crate::rbac::Permission;

pub use crate::spread::Spread;
pub use engine::OnCluster;

/// One operation on a cluster. The struct's fields are its journaled input.
///
/// Begin an implementation with [`card!`]. The engine's [`Activity`](windlass_engine::Activity) has
/// the full contract of the items that have the same name there.
pub trait ClusterActivity: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {
    /// Never changes once released.
    const NAME: ActivityName;
    /// How a crash during an attempt is handled.
    const EFFECT: Effect;
    const ROLES: &'static [StepRole] = &[];
    const PLANNING: Planning<Self>;
    /// What its steps rely on, change, begin and end. A test asks each write what it relies on.
    const MEANING: Meaning<Self> = Meaning::NONE;
    /// For a kept change that lapses by itself: how often [`Self::renew`] is called.
    const RENEWED_EVERY: Option<Duration> = None;
    /// For a kept change or a watch: when the runner looks after it.
    const UPKEEP: Upkeep = Upkeep::OnceDriven;
    /// The paths of fields that only people read, and that replay does not compare: `context.what`.
    /// List each field that a workflow fills with words of its own.
    const DISPLAY_FIELDS: &'static [&'static str] = &[];

    /// The summary as it was first released, if [`Self::summary`] has been reworded since.
    ///
    /// Digests cover these words, so that approvals and plans of earlier releases still match.
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> = None;

    /// The journaled result.
    type Output: Serialize + DeserializeOwned + Send + 'static;

    fn card() -> Card;

    /// A short imperative description: `pause pool worker`.
    fn summary(&self) -> String;

    /// Everything that it may request from the API server.
    fn permissions() -> Vec<Permission>;

    /// Makes one attempt. It succeeds if its goal is already met.
    fn run(
        self,
        cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<Self::Output, ActivityError>> + Send;

    /// The writes that it sends, one line each, for plans and runbooks.
    fn requests(&self) -> Vec<String> {
        Vec::new()
    }

    /// The writes that no other program may undo; a plan asks who owns their targets. By default
    /// all exact [requests](Self::requests). Implement it if those are mere descriptions.
    fn lasting_writes(&self) -> Vec<LastingWrite> {
        LastingWrite::of_requests(&self.requests())
    }

    /// The result in a plan, or if the step is skipped or marked done.
    fn assumed(&self) -> Option<Self::Output> {
        None
    }

    /// For a revert: says what it has left in place, because that is someone else's.
    fn left_to_others(&self, _output: &Self::Output) -> Option<String> {
        None
    }

    /// The one node that it works on. If it fails and that node is gone, the run notes that, and
    /// takes [`Self::without_node`]. This needs the permission to get nodes.
    fn node(&self) -> Option<&NodeName> {
        None
    }

    /// The result if its [node](Self::node) is gone. By default, that of a step that is skipped.
    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        self.assumed()
            .ok_or_else(|| ActivityError::permanent("not-found", "its node no longer exists"))
    }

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

    /// Checks whether an attempt in doubt took effect. `Once` and `Irreversible` need this.
    fn check_outcome(
        &self,
        _cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<OutcomeCheck<Self::Output>, ActivityError>> + Send {
        let why = "this activity can't check its outcome".to_owned();
        ready(Ok(OutcomeCheck::CannotTell(why)))
    }

    /// For a kept change: says what happened if it is no longer in force.
    fn check_undone(
        &self,
        _cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<Option<String>, ActivityError>> + Send {
        ready(Ok(None))
    }

    /// For a kept change that was undone: whether something else has done its job meanwhile.
    fn is_covered(
        &self,
        _cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<bool, ActivityError>> + Send {
        ready(Ok(false))
    }

    /// For a kept change that is undone again and again: whether its restore can safely wait.
    fn may_back_off(
        &self,
        _cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<bool, ActivityError>> + Send {
        ready(Ok(false))
    }

    /// Waits until [`Self::check_undone`] is worth calling again, or a watch is worth running again.
    fn await_undone(&self, cx: ActivityContext<Cluster>) -> impl Future<Output = ()> + Send {
        cx.into_sleep(minutes(1))
    }

    /// Extends a kept change that lapses, or lets it end early.
    fn renew(
        &self,
        _cx: ActivityContext<Cluster>,
        _in_flight: Vec<Progress>,
    ) -> impl Future<Output = ()> + Send {
        ready(())
    }
}

/// The limits of a slow request.
pub fn slow(timeout: Duration) -> ActivityOptions {
    ActivityOptions { timeout, ..ActivityOptions::default() }
}

/// The limits of a step that lists the pods of all namespaces. 30,000 take five minutes at 2 Mbit/s.
pub fn lists_all_pods() -> ActivityOptions {
    slow(minutes(15))
}

/// The limits of a step that makes a few requests for each node, machine or operator. Ten for each
/// of 500 nodes take 17 minutes under the rate limit, and 25 as writes over a link of 150 ms.
pub fn requests_per_node() -> ActivityOptions {
    slow(minutes(30))
}

/// The limits of a wait. After a few timeouts it needs a person.
pub fn waits(timeout: Duration) -> ActivityOptions {
    ActivityOptions { retry: WAIT_RETRIES, ..slow(timeout) }
}

/// The limits of a wait for a cluster to heal, with no node under way. It never parks its run.
pub fn waits_for_healing(timeout: Duration) -> ActivityOptions {
    let retry = RetryPolicy { longest: WAIT_RETRIES.initial, attempts: u32::MAX, ..WAIT_RETRIES };
    ActivityOptions { retry, ..slow(timeout) }
}

pub const fn minutes(count: u64) -> Duration {
    Duration::from_secs(count * 60)
}

pub const WAIT_RETRIES: RetryPolicy =
    RetryPolicy { initial: Duration::from_secs(5), factor: 2.0, longest: minutes(5), attempts: 4 };

/// Operators settle within 20 minutes of a change; allow three times that.
pub const HEALTH_LIMIT: Duration = minutes(60);

/// Gives an activity its name, its effect class, any [roles](StepRole) and its [`Card`]:
/// `card!("pause-pool", Declare, Routine);`.
///
/// This compiles the activity in its own crate. With a default method, every change to a workflow
/// would compile all activities again.
#[macro_export]
macro_rules! activity_card {
    ($name:expr, $effect:ident $(, $role:ident)*) => {
        const NAME: windlass_engine::ActivityName = windlass_engine::ActivityName::new($name);
        const EFFECT: windlass_engine::Effect = windlass_engine::Effect::$effect;
        const ROLES: &'static [$crate::meaning::StepRole] = &[$($crate::meaning::StepRole::$role),*];

        #[inline(never)]
        fn card() -> $crate::card::Card {
            $crate::card::Card::of::<Self>()
        }
    };
}
pub use activity_card as card;

/// How a plan gets the result of an activity.
pub enum Planning<A: ClusterActivity> {
    /// Takes [`ClusterActivity::assumed`]. For writes and waits.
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
    roles: &'static [StepRole],
    display_fields: &'static [&'static str],
    meaning: &'static dyn RecordedMeaning,
    permissions: fn() -> Vec<Permission>,
    register: fn(Registry, &Arc<Cluster>) -> Registry,
    plan: fn(&Json, &PlanState) -> serde_json::Result<(PlannedResult, Spread)>,
    take_findings: fn(&mut Json) -> serde_json::Result<Option<PlanFindings>>,
    released_summary: fn(&Json) -> Option<String>,
    lasting_writes: fn(&Json) -> serde_json::Result<Vec<LastingWrite>>,
}

impl Card {
    pub fn of<A: ClusterActivity>() -> Self {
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
            roles: A::ROLES,
            display_fields: A::DISPLAY_FIELDS,
            meaning: &MeaningOf::<A>(PhantomData),
            permissions: A::permissions,
            register: Registry::activity::<OnCluster<A>>,
            plan: plan::<A>,
            take_findings: take_findings::<A>,
            released_summary: released_summary::<A>,
            lasting_writes: |input| Ok(input.to::<A>()?.lasting_writes()),
        }
    }

    pub fn name(&self) -> &'static str {
        self.name
    }

    pub fn effect(&self) -> Effect {
        self.effect
    }

    pub fn has_role(&self, role: StepRole) -> bool {
        self.roles.contains(&role)
    }

    /// See [`ClusterActivity::DISPLAY_FIELDS`].
    pub fn display_fields(&self) -> &'static [&'static str] {
        self.display_fields
    }

    pub fn meaning(&self) -> &'static dyn RecordedMeaning {
        self.meaning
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

    /// [`ClusterActivity::lasting_writes`], applied to one input.
    pub fn lasting_writes(&self, input: &Json) -> serde_json::Result<Vec<LastingWrite>> {
        (self.lasting_writes)(input)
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

/// Retries unattended for two hours until the API is back, since reboots were already requested.
pub const THROUGH_OUTAGE: RetryPolicy = RetryPolicy {
    initial: Duration::from_secs(2),
    factor: 2.0,
    longest: minutes(1),
    attempts: 120,
};

pub fn through_outage(timeout: Duration) -> ActivityOptions {
    ActivityOptions { retry: THROUGH_OUTAGE, ..slow(timeout) }
}
