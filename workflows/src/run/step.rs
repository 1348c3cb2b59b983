//! One step of a procedure: an activity, with the limits of its card.

use std::time::Duration;

use windlass_activities::card::{ActivityOptions, ClusterActivity};
use windlass_engine::context::ActivityCall;
use windlass_engine::{
    ActivityError, Approval, RetryPolicy, Timestamp, WorkflowError, WorkflowResult,
};

use super::disruption::Decides;
use super::{Boxed, Disruption, Run};

#[must_use = "a step runs only when it is awaited"]
pub(crate) struct Step<'a, A: ClusterActivity> {
    run: &'a Run,
    activity: A,
    /// Made at once, so that the history has the caller's place in the source.
    first: Option<ActivityCall<A>>,
    limits: ActivityOptions,
    fails_when_exhausted: bool,
    approval: Option<&'a Approval>,
    latest_start: Option<Timestamp>,
    ends: Option<String>,
    lifts: Option<String>,
    retry_gate: Option<String>,
    disruption: Option<&'a dyn Decides>,
}

impl Run {
    /// Runs an activity. A permanent failure is returned, unless [`Step::or_ask`] is set.
    #[track_caller]
    pub(crate) fn step<A: ClusterActivity>(&self, activity: A) -> Step<'_, A> {
        Step {
            run: self,
            first: Some(self.ctx.run(activity.clone())),
            limits: activity.limits(),
            activity,
            fails_when_exhausted: false,
            approval: None,
            latest_start: None,
            ends: None,
            lifts: None,
            retry_gate: None,
            disruption: None,
        }
    }
}

impl<'a, A: ClusterActivity> Step<'a, A> {
    /// After a permanent failure, opens the gate `retry-NAME`.
    pub(crate) fn or_ask(mut self, name: impl Into<String>) -> Self {
        self.retry_gate = Some(name.into());
        self
    }

    /// Starts the disruption, and only while the decision for it holds.
    pub(crate) fn starts(mut self, disruption: &'a Disruption<'_>) -> Self {
        self.disruption = Some(disruption);
        self
    }

    pub(crate) fn starts_if(self, disruption: Option<&'a Disruption<'_>>) -> Self {
        disruption.into_iter().fold(self, Self::starts)
    }

    pub(crate) fn approved(mut self, approval: &'a Approval) -> Self {
        self.approval = Some(approval);
        self
    }

    /// After that time it fails with [`ActivityError::EXPIRED`].
    pub(super) fn start_by(mut self, latest: Option<Timestamp>) -> Self {
        self.latest_start = latest;
        self
    }

    /// Ends a temporary change, which is then off the record.
    pub(crate) fn ends(mut self, key: String) -> Self {
        self.ends = Some(key);
        self
    }

    /// Lifts a change that the run keeps, and makes it again before it returns.
    pub(crate) fn lifts(mut self, key: String) -> Self {
        self.lifts = Some(key);
        self
    }

    /// For a timeout that depends on more than the activity's input.
    pub(crate) fn timeout(mut self, limit: Duration) -> Self {
        self.limits.timeout = limit;
        self
    }

    pub(crate) fn retry(mut self, policy: RetryPolicy) -> Self {
        self.limits.retry = policy;
        self
    }

    /// Treats the last retry's failure as permanent, instead of parking the run.
    pub(crate) fn fail_when_exhausted(mut self) -> Self {
        self.fails_when_exhausted = true;
        self
    }

    fn call(&mut self) -> ActivityCall<A> {
        let again = || self.run.ctx.run(self.activity.clone());
        let call = self.first.take().unwrap_or_else(again);
        let mut call = call.timeout(self.limits.timeout).retry(self.limits.retry);
        if self.fails_when_exhausted {
            call = call.fail_when_exhausted();
        }
        if let Some(approval) = self.approval {
            call = call.approved(approval);
        }
        if let Some(latest) = self.latest_start {
            call = call.start_by(latest);
        }
        if let Some(key) = &self.ends {
            call = call.ends(key);
        }
        if let Some(key) = &self.lifts {
            call = call.lifts(key);
        }
        call
    }

    async fn try_once(&mut self) -> WorkflowResult<A::Output> {
        self.run.take_cancel()?;
        let Some(disruption) = self.disruption else {
            return self.call().await;
        };
        loop {
            let decision = disruption.current_decision().await?;
            match decision.limit(self.call()).await {
                Err(WorkflowError::Activity { error, .. })
                    if error.code == ActivityError::EXPIRED =>
                {
                    disruption.expire();
                }
                Err(refused @ WorkflowError::Activity { .. }) => return Err(refused),
                outcome => {
                    disruption.begin();
                    return outcome;
                }
            }
        }
    }
}

impl<'a, A: ClusterActivity> IntoFuture for Step<'a, A> {
    type Output = WorkflowResult<A::Output>;
    type IntoFuture = Boxed<'a, A::Output>;

    fn into_future(mut self) -> Self::IntoFuture {
        Box::pin(async move {
            let mut asked = 0;
            let output = loop {
                match (self.try_once().await, &self.retry_gate) {
                    (Ok(output), _) => break output,
                    (Err(error), Some(name)) => {
                        self.run.ask_to_retry(name, &mut asked, error).await?;
                    }
                    (Err(error), None) => return Err(error),
                }
            };
            if let Some(key) = &self.ends {
                self.run.settle(key);
            }
            Ok(output)
        })
    }
}
