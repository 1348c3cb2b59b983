//! The migrations by which Virtualization updates its running machines.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{View as _, VirtualMachineInstance};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::Reason;
use windlass_common::rbac::{Permission, on};
use windlass_engine::{ActivityContext, ActivityError};

use super::wait::{done_unless, limits, patience, until};

pub(crate) const OUTDATED: &str = "kubevirt.io/outdatedLauncherImage";

pub const LIST_OUTDATED: &str = "oc get vmi -A -l kubevirt.io/outdatedLauncherImage";

/// What each machine usually adds. An estimate: several migrate at once.
const SECONDS_EACH: u64 = 30;

pub(crate) async fn list_machines(
    cluster: &Cluster,
) -> Result<Vec<VirtualMachineInstance>, ActivityError> {
    Ok(cluster.list_if_served(&Query::default()).await?)
}

/// Waits until no machine that can migrate is outdated.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitVmMigrations {
    pub expected: usize,
}

impl AwaitVmMigrations {
    const fn time(&self) -> Spread {
        let seconds = self.expected as u64 * SECONDS_EACH;
        Spread { p50_seconds: seconds, p90_seconds: seconds * 2 }
    }
}

impl ClusterActivity for AwaitVmMigrations {
    card!("await-vm-migrations", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "wait until the VMs have migrated".to_owned()
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![on("list", "kubevirt.io", "virtualmachineinstances")]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        self.time()
    }

    fn limits(&self) -> ActivityOptions {
        limits(patience(self.time()))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let outdated = Query { labels: Some(OUTDATED.to_owned()), ..Query::default() };
        let look = || async {
            let machines: Vec<VirtualMachineInstance> =
                cx.world().list_if_served(&outdated).await?;
            let reasons = machines.iter().filter(|it| it.immovable().is_none()).map(|it| {
                let subject = format!("VM {}/{}", it.namespace_name(), it.name());
                Reason::waiting(subject, "has not migrated yet")
            });
            Ok(done_unless(reasons.collect(), ()))
        };
        until(&cx, patience(self.time()), 1, look).await
    }
}
