//! Notices a new MachineConfig when it arrives, so that a person can be asked by day.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::MachineConfigPool;
use windlass_cluster::{Cluster, PoolName, RenderedConfig, Snapshot};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, READ_POOL};
use windlass_common::undone;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::pool::target;

/// Returns the pool's target, unless it is an approved one. It serves as a step and as a watch.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindNewTarget {
    pub pool: PoolName,
    pub approved: Vec<RenderedConfig>,
    /// A watch also returns a new target of these pools, which roll side by side with this one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beside: Vec<Self>,
}

impl FindNewTarget {
    fn each(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.beside)
    }

    fn new_target(&self, pool: Option<&MachineConfigPool>) -> Option<RenderedConfig> {
        Some(RenderedConfig::new(target(pool?))).filter(|it| !self.approved.contains(it))
    }
}

impl ClusterActivity for FindNewTarget {
    card!("find-new-target", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<RenderedConfig>;

    fn summary(&self) -> String {
        format!("find out whether pool {} has another configuration", self.pool)
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_POOL]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        for one in self.each() {
            let pool = cx.world().get(None, one.pool.as_str()).await?;
            if let Some(target) = one.new_target(pool.as_ref()) {
                return Ok(Some(target));
            }
        }
        Ok(None)
    }

    async fn await_undone(&self, cx: ActivityContext<Cluster>) {
        let has_new = |snapshot: &Snapshot| {
            self.each().any(|it| it.new_target(snapshot.pool(&it.pool)).is_some())
        };
        undone::await_sign(&cx, undone::AT_ONCE, &has_new).await;
    }
}
