//! A window counts by the cluster's clock, so nothing in one begins while ours disagrees with it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use windlass_cluster::Cluster;
use windlass_engine::{ActivityContext, PendingWrite, Permission, Permit};

/// How often the clocks are compared while they disagree.
const POLL: Duration = Duration::from_secs(30);

/// Postpones each write that has a latest start while the clocks disagree.
pub struct ClocksAgree(pub Arc<Cluster>);

impl Permit for ClocksAgree {
    fn check<'a>(&'a self, write: &'a PendingWrite) -> BoxFuture<'a, Permission> {
        Box::pin(async move {
            if write.latest_start.is_none() {
                return Permission::Granted;
            }
            match self.0.clock_fault().await {
                Some(fault) => Permission::Postponed(fault.to_string()),
                None => Permission::Granted,
            }
        })
    }
}

pub(super) async fn await_agreement(cx: &ActivityContext<Cluster>) {
    let cluster = cx.world();
    while let Some(fault) = cluster.clock_fault().await {
        cx.progress(format!("no window counts while {fault}"));
        // Not on the run's clock, which may be set back in the meantime.
        tokio::time::sleep(POLL.div_f64(cluster.clock_speed())).await;
    }
}
