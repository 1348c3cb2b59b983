//! Checks a fleet's canaries again after they are done, and holds back later runs if one fails.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_engine::{Activity, ActivityError, ActivityName, Effect, RunId, Timestamp};

use super::children::PortContext;
use super::port::{FleetPort, MemberHealth};

/// Repeats the check of [`CheckMember`](super::CheckMember) on a canary that is done.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RecheckCanary {
    pub cluster: String,
}

impl Activity for RecheckCanary {
    const NAME: ActivityName = ActivityName::new("recheck-canary");
    const EFFECT: Effect = Effect::Observe;
    type World = Arc<dyn FleetPort>;
    type Output = MemberHealth;

    fn summary(&self) -> String {
        format!("check the canary {} again", self.cluster)
    }

    async fn run(self, cx: PortContext) -> Result<MemberHealth, ActivityError> {
        cx.world().check(&self.cluster).await
    }
}

/// Waits until the canaries are due for their next check. Returns those of `runs` that have begun
/// by then, and so are no reason for another check.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitRecheck {
    pub at: Timestamp,
    pub runs: Vec<RunId>,
}

impl Activity for AwaitRecheck {
    const NAME: ActivityName = ActivityName::new("await-recheck");
    const EFFECT: Effect = Effect::Observe;
    type World = Arc<dyn FleetPort>;
    type Output = Vec<RunId>;

    fn summary(&self) -> String {
        "wait for the next check of the canaries".to_owned()
    }

    async fn run(self, cx: PortContext) -> Result<Vec<RunId>, ActivityError> {
        cx.sleep(self.at.since(cx.now())).await;
        let mut begun = Vec::new();
        for run in self.runs {
            if cx.world().has_begun(run).await? {
                begun.push(run);
            }
        }
        Ok(begun)
    }
}

/// Pauses a cluster's run unless it has begun. Returns whether the run is paused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PauseChild {
    pub cluster: String,
    pub run: RunId,
    pub reason: String,
}

impl Activity for PauseChild {
    const NAME: ActivityName = ActivityName::new("pause-child");
    const EFFECT: Effect = Effect::Declare;
    const DISPLAY_FIELDS: &'static [&'static str] = &["reason"];
    type World = Arc<dyn FleetPort>;
    type Output = bool;

    fn summary(&self) -> String {
        let Self { cluster, run, .. } = self;
        format!("pause run {run:#} on {cluster}, unless it has begun")
    }

    async fn run(self, cx: PortContext) -> Result<bool, ActivityError> {
        let port = cx.world();
        if port.has_begun(self.run).await? {
            // An interrupted attempt may have paused it just as it began.
            port.unpause(self.run).await?;
            return Ok(false);
        }
        port.pause(self.run, &self.reason).await?;
        Ok(true)
    }
}

/// Lifts the pause of [`PauseChild`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnpauseChild {
    pub cluster: String,
    pub run: RunId,
}

impl Activity for UnpauseChild {
    const NAME: ActivityName = ActivityName::new("unpause-child");
    const EFFECT: Effect = Effect::Declare;
    type World = Arc<dyn FleetPort>;
    type Output = ();

    fn summary(&self) -> String {
        format!("unpause run {:#} on {}", self.run, self.cluster)
    }

    async fn run(self, cx: PortContext) -> Result<(), ActivityError> {
        cx.world().unpause(self.run).await
    }
}
