//! The activities of hooks: one for each effect class, since that depends on the file.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, WAIT_RETRIES, card, slow,
};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, Effect, FailureKind, OutcomeCheck};

use super::context::{HookContext, HookOutput, HookPoint, PriorValues};
use super::spec::{HookAction, TimedAction};

/// A hook keeps its own timeout, a local one in real time. The engine's is only a backstop.
const BACKSTOP: Duration = Duration::from_hours(25);

/// One step of a hook. Commands, calls and waits have one, Jobs and patches three.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HookStep {
    pub context: HookContext,
    pub work: TimedAction,
    pub task: HookTask,
    /// The run goes on if it can't be told whether it took effect.
    pub is_optional: bool,
    pub is_rehearsal: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HookTask {
    /// Runs the command, call or wait, creates the Job, or reads what the patch replaces.
    Start,
    AwaitJob,
    ReleaseJob,
    Patch(PriorValues),
    Revert(PriorValues),
}

impl HookStep {
    /// False if it undoes a hook, reports a failure, or sees a Job to its end.
    pub fn is_new_work(&self) -> bool {
        matches!(self.context.point, HookPoint::Before | HookPoint::After)
            && !matches!(self.task, HookTask::AwaitJob | HookTask::ReleaseJob)
    }

    pub fn effect(&self) -> Effect {
        match (&self.task, &self.work.action) {
            (HookTask::Start, HookAction::Command(it)) if it.idempotent => Effect::Declare,
            (HookTask::Start, HookAction::Command(_) | HookAction::Job(_)) => Effect::Once,
            (HookTask::Start, HookAction::Http(request)) => request.effect(),
            (HookTask::Start | HookTask::AwaitJob, _) => Effect::Observe,
            (HookTask::ReleaseJob | HookTask::Patch(_) | HookTask::Revert(_), _) => Effect::Guarded,
        }
    }

    pub fn summary(&self) -> String {
        let action = &self.work.action;
        let what = match (&self.task, action) {
            (HookTask::Start, HookAction::Patch(patch)) => format!("read {}", patch.object()),
            (HookTask::Start | HookTask::Patch(_), _) => action.describe(),
            (HookTask::AwaitJob, _) => "wait for its Job".to_owned(),
            (HookTask::ReleaseJob, _) => "release its Job".to_owned(),
            (HookTask::Revert(_), _) => "revert its patch".to_owned(),
        };
        format!("{}: {what}", self.context.title())
    }

    /// Only those to the API server. The others are listed under "on this machine".
    fn requests(&self) -> Vec<String> {
        let request = match (&self.task, &self.work.action) {
            (HookTask::Start, HookAction::Job(job)) => job.request(&self.context, self.timeout()),
            (HookTask::Patch(_), HookAction::Patch(patch)) => Some(patch.request()),
            (_, _) => None,
        };
        Vec::from_iter(request.filter(|_| !self.is_rehearsal))
    }

    fn timeout(&self) -> Duration {
        Duration::from_secs(self.work.timeout_seconds)
    }

    fn duration(&self) -> Spread {
        match (&self.task, &self.work.action) {
            (HookTask::Start, HookAction::Job(_) | HookAction::Patch(_))
            | (HookTask::ReleaseJob, _) => Spread::ZERO,
            (_, _) => Spread::seconds(self.work.expect_seconds),
        }
    }

    fn limits(&self) -> ActivityOptions {
        let mut limits = slow(BACKSTOP);
        if matches!(self.work.action, HookAction::Http(_)) {
            limits.retry = WAIT_RETRIES;
        }
        limits
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<HookOutput, ActivityError> {
        if self.is_rehearsal {
            cx.sleep(Duration::from_secs(self.duration().p50_seconds)).await;
            return Ok(HookOutput::of(b"(a rehearsal runs no hook)"));
        }
        let cluster = cx.world();
        let limit = self.timeout();
        let variables = &self.context.variables(&cx);
        match (&self.work.action, &self.task) {
            (HookAction::Command(command), _) => command.run(&cx, &self.context, limit).await,
            (HookAction::Http(request), _) => request.send(cluster, variables, limit).await,
            (HookAction::Wait(wait), _) => wait.run(&cx, limit).await,
            (HookAction::Job(job), HookTask::AwaitJob) => job.wait(&cx, variables, limit).await,
            (HookAction::Job(job), HookTask::ReleaseJob) => job.release(cluster, variables).await,
            (HookAction::Job(job), _) => job.start(cluster, variables, limit).await,
            (HookAction::Patch(patch), HookTask::Patch(prior)) => patch.apply(cluster, prior).await,
            (HookAction::Patch(patch), HookTask::Revert(prior)) => {
                patch.revert(cluster, prior).await
            }
            (HookAction::Patch(patch), _) => patch.read(cluster).await,
        }
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<HookOutput>, ActivityError> {
        let context = &self.context;
        let checked = match &self.work.action {
            _ if self.is_rehearsal => Ok(OutcomeCheck::DidNotHappen("a rehearsal".to_owned())),
            HookAction::Command(command) => {
                command.check_outcome(&cx, context, self.timeout()).await
            }
            HookAction::Job(job) => job.check_outcome(cx.world(), &context.variables(&cx)).await,
            HookAction::Http(_) | HookAction::Patch(_) | HookAction::Wait(_) => {
                Ok(OutcomeCheck::CannotTell(format!(
                    "the request got no answer; look for Idempotency-Key {} at the receiver",
                    context.variables(&cx).get("key")
                )))
            }
        };
        let why = match checked {
            Ok(OutcomeCheck::CannotTell(why)) if self.is_optional => why,
            Err(error) if self.is_optional && error.kind == FailureKind::Permanent => error.message,
            other => return other,
        };
        Ok(OutcomeCheck::Happened {
            output: HookOutput {
                unfinished: Some(format!("it may not have taken effect: {why}")),
                ..HookOutput::default()
            },
            evidence: "it is not repeated".to_owned(),
        })
    }
}

/// Whether the activity with this name is a step of a hook.
pub fn is_hook_activity(name: &str) -> bool {
    let all = [
        ReadForHook::NAME,
        ObserveHook::NAME,
        DeclareHook::NAME,
        GuardedHook::NAME,
        OnceHook::NAME,
    ];
    all.iter().any(|hook| hook.as_str() == name)
}

macro_rules! hook_activities {
    ($($activity:ident, $name:literal, $effect:ident;)+) => {$(
        #[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
        pub struct $activity(pub HookStep);

        impl ClusterActivity for $activity {
            card!($name, $effect);
            const PLANNING: Planning<Self> = Planning::Assume;
            // Hooks are given these texts, but `context.number` identifies the execution.
            const DISPLAY_FIELDS: &'static [&'static str] = &["context.error", "context.what"];
            type Output = HookOutput;

            fn summary(&self) -> String {
                self.0.summary()
            }

            fn requests(&self) -> Vec<String> {
                self.0.requests()
            }

            /// They depend on the file: see [`Hooks::permissions`](super::Hooks::permissions).
            fn permissions() -> Vec<Permission> {
                Vec::new()
            }

            fn duration(&self, _: &PlanState) -> Spread {
                self.0.duration()
            }

            fn limits(&self) -> ActivityOptions {
                self.0.limits()
            }

            fn ends_work(&self) -> bool {
                !self.0.is_new_work()
            }

            async fn run(self, cx: ActivityContext<Cluster>) -> Result<HookOutput, ActivityError> {
                Box::pin(self.0.run(cx)).await
            }

            async fn check_outcome(
                &self,
                cx: ActivityContext<Cluster>,
            ) -> Result<OutcomeCheck<HookOutput>, ActivityError> {
                Box::pin(self.0.check_outcome(cx)).await
            }

            fn assumed(&self) -> Option<HookOutput> {
                Some(HookOutput::default())
            }
        }
    )+};
}

hook_activities! {
    ReadForHook, "read-for-hook", Observe;
    ObserveHook, "observe-hook", Observe;
    DeclareHook, "declare-hook", Declare;
    GuardedHook, "guarded-hook", Guarded;
    OnceHook, "once-hook", Once;
}
