//! What keeps the rechecks of many waiting runs cheap for their server.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use windlass_cluster::Cluster;
use windlass_common::card::minutes;

/// Each holds its cluster's pods in memory.
const AT_ONCE: usize = 4;

/// Clusters that do not answer must not keep the others from being checked.
pub(super) const LONGEST_TURN: Duration = minutes(5);

/// Bounds how many waiting runs read their clusters at once. Its clones share the bound.
#[derive(Clone)]
pub struct RecheckTurns(Arc<Semaphore>);

impl Default for RecheckTurns {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(AT_ONCE)))
    }
}

impl RecheckTurns {
    /// The `limit` begins with the turn. A read that outlasts it goes on without one.
    pub(super) async fn take<T>(
        &self,
        read: impl Future<Output = T>,
        limit: impl Future<Output = ()>,
    ) -> T {
        let turn = self.0.acquire().await.expect("no one closes it");
        tokio::pin!(read);
        tokio::select! {
            biased;
            found = &mut read => return found,
            () = limit => drop(turn),
        }
        read.await
    }
}

/// A worker lets no connection rest while its run has a watch, so a watch that only sleeps does that.
pub(super) struct RestingCluster<'a>(&'a Cluster);

impl<'a> RestingCluster<'a> {
    pub(super) fn of(cluster: &'a Cluster) -> Self {
        cluster.set_resting(true);
        Self(cluster)
    }
}

impl Drop for RestingCluster<'_> {
    fn drop(&mut self) {
        self.0.set_resting(false);
    }
}

#[cfg(test)]
mod tests {
    use tokio::task::JoinSet;
    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_fifth_read_waits_for_a_turn_but_not_for_a_cluster_that_hangs() {
        for (takes, expected) in [(1, [1, 1, 1, 1, 2]), (60, [60, 60, 60, 60, 65])] {
            let turns = RecheckTurns::default();
            let began = Instant::now();
            let mut reads = JoinSet::new();
            for _ in 0..=AT_ONCE {
                let turns = turns.clone();
                reads.spawn(async move {
                    let read = async { sleep(minutes(takes)).await };
                    turns.take(read, async { sleep(LONGEST_TURN).await }).await;
                    began.elapsed().as_secs() / 60
                });
            }
            assert_eq!(reads.join_all().await, expected);
        }
    }
}
