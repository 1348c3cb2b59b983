use std::sync::Arc;

use serde::{Deserialize, Serialize};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Effect, RunId, Timestamp,
};

use super::port::{
    ChildCancel, ChildEnd, ChildStart, FleetPort, MemberHealth, StartChild, Withdrawal,
};

pub(super) type PortContext = ActivityContext<Arc<dyn FleetPort>>;

/// Chooses a wave's next cluster by its windows. The answer is journaled, so that neither a changed
/// calendar nor new time zone rules change a replay.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ChooseMember {
    pub wave: String,
    /// The positions of the candidates in the fleet. Their names would make a large fleet's history
    /// several times as long.
    pub among: Vec<usize>,
}

impl Activity for ChooseMember {
    const NAME: ActivityName = ActivityName::new("choose-member");
    const EFFECT: Effect = Effect::Observe;
    type World = Arc<dyn FleetPort>;
    type Output = Option<String>;

    fn summary(&self) -> String {
        format!("find the cluster of wave {} whose window opens first", self.wave)
    }

    async fn run(self, cx: PortContext) -> Result<Option<String>, ActivityError> {
        cx.world().choose(&self.among).await
    }
}

impl Activity for StartChild {
    const NAME: ActivityName = ActivityName::new("start-child");
    const EFFECT: Effect = Effect::Guarded;
    type World = Arc<dyn FleetPort>;
    type Output = ChildStart;

    fn summary(&self) -> String {
        format!("start run {:#} on {}", self.run, self.cluster)
    }

    async fn run(self, cx: PortContext) -> Result<ChildStart, ActivityError> {
        cx.world().start(&self).await
    }
}

/// Waits for the end of a cluster's run. A run that has ended is never overdue, however late the
/// fleet learns of it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitChild {
    pub cluster: String,
    pub run: RunId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Timestamp>,
}

impl Activity for AwaitChild {
    const NAME: ActivityName = ActivityName::new("await-child");
    const EFFECT: Effect = Effect::Observe;
    type World = Arc<dyn FleetPort>;
    type Output = ChildEnd;

    fn summary(&self) -> String {
        format!("wait for run {:#} on {}", self.run, self.cluster)
    }

    async fn run(self, cx: PortContext) -> Result<ChildEnd, ActivityError> {
        let ended = async {
            tokio::select! {
                biased;
                end = cx.world().ended(self.run) => end,
                error = report_needs(&cx, self.run) => Err(error),
            }
        };
        let Some(deadline) = self.deadline else {
            return ended.await;
        };
        tokio::select! {
            biased;
            end = ended => end,
            () = cx.sleep(deadline.since(cx.now())) => Ok(ChildEnd::Overdue),
        }
    }
}

/// Lets a person who watches the fleet see that one of its runs waits for them.
async fn report_needs(cx: &PortContext, run: RunId) -> ActivityError {
    let mut need = None;
    loop {
        need = match cx.world().next_need(run, need).await {
            Ok(need) => need,
            Err(error) => return error,
        };
        cx.progress(need.as_deref().unwrap_or("it runs"));
    }
}

/// Checks a cluster after its soak time.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckMember {
    pub cluster: String,
}

impl Activity for CheckMember {
    const NAME: ActivityName = ActivityName::new("check-member");
    const EFFECT: Effect = Effect::Observe;
    type World = Arc<dyn FleetPort>;
    type Output = MemberHealth;

    fn summary(&self) -> String {
        format!("check {} after its soak time", self.cluster)
    }

    async fn run(self, cx: PortContext) -> Result<MemberHealth, ActivityError> {
        cx.world().check(&self.cluster).await
    }
}

/// Cancels a cluster's run. A fleet that is handed over only withdraws it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CancelChild {
    pub cluster: String,
    pub run: RunId,
}

impl Activity for CancelChild {
    const NAME: ActivityName = ActivityName::new("cancel-child");
    const EFFECT: Effect = Effect::Declare;
    type World = Arc<dyn FleetPort>;
    type Output = ChildCancel;

    fn summary(&self) -> String {
        format!("cancel run {:#} on {}", self.run, self.cluster)
    }

    async fn run(self, cx: PortContext) -> Result<ChildCancel, ActivityError> {
        let port = cx.world();
        if port.is_handed_over().await? {
            port.hand_over(self.run).await.map(ChildCancel::HandedOver)
        } else {
            port.cancel(self.run).await.map(ChildCancel::Exists)
        }
    }
}

/// Cancels a cluster's run after a skip or a rejection.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WithdrawChild {
    pub cluster: String,
    pub run: RunId,
}

impl Activity for WithdrawChild {
    const NAME: ActivityName = ActivityName::new("withdraw-child");
    const EFFECT: Effect = Effect::Guarded;
    type World = Arc<dyn FleetPort>;
    type Output = Withdrawal;

    fn summary(&self) -> String {
        let Self { cluster, run } = self;
        format!("cancel run {run:#} on {cluster}")
    }

    async fn run(self, cx: PortContext) -> Result<Withdrawal, ActivityError> {
        cx.world().withdraw(self.run).await
    }
}
