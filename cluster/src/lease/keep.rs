//! Renews and releases a lease.

use std::sync::Arc;

use serde_json::Value;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::Instant;

use super::fence::Fence;
use super::holder::LeaseReservation;
use super::positions::RunPositions;
use super::record::{self, LeaseRecord, Lost};
use super::stops::StopList;
use super::{POLL_INTERVAL, RENEW_EVERY, TERM};
use crate::client::Cluster;
use crate::error::CallError;

/// Maximum consecutive write conflicts; this many do not happen by chance.
const MAX_TRIES: u32 = 5;

/// Begins the [trouble](LeaseGuard::trouble) of a holder whose login has ended. Runners publish it.
pub const NO_LOGIN_TO_RENEW: &str = "its lease can't be renewed without a new login";

/// A lease we hold, renewed until dropped or released.
pub struct LeaseGuard {
    cluster: Arc<Cluster>,
    fence: Arc<Fence>,
    keeper: AbortHandle,
    trouble: watch::Receiver<Option<String>>,
    as_taken: Box<LeaseRecord>,
    pub(super) was_released: bool,
    _reservation: LeaseReservation,
}

/// The result of releasing a lease.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReleaseOutcome {
    /// The lease is free.
    Released,
    /// Left to expire, because one of our writes may still take effect. Only our journal may
    /// reacquire it immediately.
    LeftToExpire,
    /// It was not ours any more.
    Lost(Lost),
}

impl LeaseGuard {
    /// Starts renewing a newly acquired lease.
    pub(super) fn new(
        cluster: &Arc<Cluster>,
        fence: Arc<Fence>,
        current: LeaseRecord,
        reservation: LeaseReservation,
    ) -> Self {
        fence.positions.agree_with(&current);
        fence.note_stops(&current.stops);
        let (report, trouble) = watch::channel(None);
        let keeper = tokio::spawn(keep(cluster.clone(), fence.clone(), report)).abort_handle();
        Self {
            cluster: cluster.clone(),
            fence,
            keeper,
            trouble,
            as_taken: Box::new(current),
            was_released: false,
            _reservation: reservation,
        }
    }

    /// The acquisition count. Writes from older epochs are rejected.
    pub fn epoch(&self) -> u64 {
        self.fence.epoch()
    }

    /// Whether its last holder gave it up in an orderly way.
    pub fn was_released(&self) -> bool {
        self.was_released
    }

    /// How far the cluster's runs have come.
    pub fn positions(&self) -> RunPositions {
        self.fence.positions.clone()
    }

    /// The cluster's stops as last read: by a renewal, before a write, or by a holder of this.
    pub fn stops(&self) -> watch::Sender<StopList> {
        self.fence.stops.clone()
    }

    /// The lease as it was when we took it. Only a holder marks a run as adopted, so those marks
    /// are current.
    pub fn as_taken(&self) -> &LeaseRecord {
        &self.as_taken
    }

    /// Signals loss of the lease. Renewals detect it too, so an idle worker is notified.
    pub fn lost(&self) -> watch::Receiver<Option<Lost>> {
        self.fence.lost()
    }

    /// Why renewals have been failing for a whole term; `None` while they succeed.
    pub fn trouble(&self) -> watch::Receiver<Option<String>> {
        self.trouble.clone()
    }

    /// Releases the lease, unless one of our writes may be in flight. Then releases those of other
    /// management clusters.
    pub async fn release(self) -> Result<ReleaseOutcome, CallError> {
        let outcome = self.release_own().await;
        self.cluster.release_peers().await;
        outcome
    }

    pub(crate) async fn release_own(&self) -> Result<ReleaseOutcome, CallError> {
        self.keeper.abort();
        let now = self.cluster.time();
        let (parts, outcome) = if !self.fence.is_unsettled() {
            (record::released(now), ReleaseOutcome::Released)
        } else if self.fence.positions.is_behind() {
            (record::renewed(now), ReleaseOutcome::LeftToExpire)
        } else {
            return Ok(ReleaseOutcome::LeftToExpire);
        };
        match write(&self.cluster, &self.fence, parts).await {
            Ok(()) => Ok(outcome),
            Err(LeaseWriteError::Lost(lost)) => Ok(ReleaseOutcome::Lost(lost)),
            Err(LeaseWriteError::Call(error)) if error.is_precondition() => {
                Ok(ReleaseOutcome::LeftToExpire)
            }
            Err(LeaseWriteError::Call(error)) => Err(error),
        }
    }
}

impl Drop for LeaseGuard {
    fn drop(&mut self) {
        self.keeper.abort();
    }
}

/// Renews the lease until it is lost. Failures are retried: no other worker can acquire it while
/// the API is down.
async fn keep(cluster: Arc<Cluster>, fence: Arc<Fence>, trouble: watch::Sender<Option<String>>) {
    let mut pause = RENEW_EVERY;
    let mut failing_since = None;
    let mut was_unauthorized = false;
    loop {
        tokio::select! {
            biased;
            () = fence.positions.urgent.notified() => {}
            () = tokio::time::sleep(cluster.scaled(pause)) => {}
        }
        let asked = Instant::now();
        pause = match write(&cluster, &fence, record::renewed(cluster.time())).await {
            Ok(()) => {
                failing_since = None;
                trouble.send_if_modified(|why| why.take().is_some());
                RENEW_EVERY
            }
            Err(LeaseWriteError::Lost(lost)) => {
                tracing::warn!(%lost, "the lease is lost");
                return;
            }
            Err(LeaseWriteError::Call(error)) => {
                tracing::debug!(%error, "the lease could not be renewed");
                // By time, because a silent network takes long to fail each call.
                let lasts = failing_since.get_or_insert(asked).elapsed() >= cluster.scaled(TERM);
                // A login may end while the network is away.
                let is_news =
                    trouble.borrow().is_none() || was_unauthorized != error.is_unauthorized();
                if lasts && is_news {
                    was_unauthorized = error.is_unauthorized();
                    let what = if was_unauthorized {
                        NO_LOGIN_TO_RENEW
                    } else {
                        "its lease can't be renewed"
                    };
                    trouble.send_replace(Some(format!("{what}: {error}")));
                }
                POLL_INTERVAL
            }
        };
    }
}

enum LeaseWriteError {
    Lost(Lost),
    Call(CallError),
}

impl From<CallError> for LeaseWriteError {
    fn from(error: CallError) -> Self {
        Self::Call(error)
    }
}

/// A conflict is tried again at once. It is usual, since a pause changes both the list of stops and
/// its run's position.
async fn write(cluster: &Cluster, fence: &Fence, parts: Value) -> Result<(), LeaseWriteError> {
    for _ in 1..MAX_TRIES {
        match write_once(cluster, fence, parts.clone()).await {
            Err(LeaseWriteError::Call(error)) if error.is_precondition() => {}
            outcome => return outcome,
        }
    }
    write_once(cluster, fence, parts).await
}

/// Updates the lease if it is ours and unchanged since the read.
async fn write_once(
    cluster: &Cluster,
    fence: &Fence,
    mut parts: Value,
) -> Result<(), LeaseWriteError> {
    let current = super::take::read(cluster).await?;
    fence.check(current.as_ref(), cluster.time()).map_err(LeaseWriteError::Lost)?;
    if let Some(current) = &current {
        fence.positions.add_to(&mut parts, current);
    }
    super::take::swap(cluster, current.as_ref(), parts).await?;
    Ok(())
}
