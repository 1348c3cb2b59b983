//! Hands an activity to the engine.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, OutcomeCheck, Progress, Upkeep,
};

use super::ClusterActivity;
use crate::gone;

/// A [`ClusterActivity`] as the engine runs it. The journal stores only the activity inside.
#[derive(Clone, Serialize, Deserialize)]
#[serde(transparent)]
pub struct OnCluster<A>(pub A);

impl<A: ClusterActivity> Activity for OnCluster<A> {
    const NAME: ActivityName = A::NAME;
    const EFFECT: Effect = A::EFFECT;
    const RENEWED_EVERY: Option<Duration> = A::RENEWED_EVERY;
    const UPKEEP: Upkeep = A::UPKEEP;
    const DISPLAY_FIELDS: &'static [&'static str] = A::DISPLAY_FIELDS;
    type World = Cluster;
    type Output = A::Output;

    fn summary(&self) -> String {
        self.0.summary()
    }

    fn requests(&self) -> Vec<String> {
        self.0.requests()
    }

    fn assumed(&self) -> Option<A::Output> {
        self.0.assumed()
    }

    fn run(
        self,
        cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<A::Output, ActivityError>> + Send {
        gone::run(self.0, cx)
    }

    fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<OutcomeCheck<A::Output>, ActivityError>> + Send {
        gone::check_outcome(&self.0, cx)
    }

    fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<Option<String>, ActivityError>> + Send {
        self.0.check_undone(cx)
    }

    fn is_covered(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<bool, ActivityError>> + Send {
        self.0.is_covered(cx)
    }

    fn may_back_off(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> impl Future<Output = Result<bool, ActivityError>> + Send {
        self.0.may_back_off(cx)
    }

    fn await_undone(&self, cx: ActivityContext<Cluster>) -> impl Future<Output = ()> + Send {
        self.0.await_undone(cx)
    }

    fn renew(
        &self,
        cx: ActivityContext<Cluster>,
        in_flight: Vec<Progress>,
    ) -> impl Future<Output = ()> + Send {
        self.0.renew(cx, in_flight)
    }
}
