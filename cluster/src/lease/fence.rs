//! The fence: before each write the lease is looked at, and without it the write is not sent.

use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::watch;
use tokio::time::Instant;
use windlass_engine::{Clock, Timestamp};

use super::record::{LeaseRecord, Lost};
use super::{LEAVES_WITHIN, SETTLES_WITHIN};
use crate::error::{ApiCall, CallError, CallFailure};
use crate::ids::ClusterId;
use crate::server_time::ServerTime;
use crate::views::Lease;

/// Looks at the lease before one write; a machine that is suspended more often has other worries.
const MAX_POLLS: u32 = 3;

/// Guards the writes of whoever took the lease, from then on.
pub(crate) struct Fence {
    cluster: ClusterId,
    holder: String,
    epoch: u64,
    lost: watch::Sender<Option<Lost>>,
    /// When the last write left whose answer never came.
    unsettled: Mutex<Option<Instant>>,
}

impl Fence {
    pub(crate) fn new(cluster: ClusterId, holder: String, epoch: u64) -> Arc<Self> {
        Arc::new(Self { cluster, holder, epoch, lost: watch::Sender::new(None), unsettled: Mutex::new(None) })
    }

    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    pub(super) fn lost(&self) -> watch::Receiver<Option<Lost>> {
        self.lost.subscribe()
    }

    /// Whether the lease, as it was read, is still ours; once it is not, it never is again.
    pub(super) fn check(&self, current: Option<&LeaseRecord>, now: Timestamp) -> Result<(), Lost> {
        if let Some(lost) = &*self.lost.borrow() {
            return Err(lost.clone());
        }
        let ours = current.is_some_and(|current| current.holder == self.holder && current.epoch == self.epoch);
        if ours {
            return Ok(());
        }
        let to = current.filter(|current| !current.holder.is_empty()).map(|current| current.owner.describe(now));
        let lost = Lost { cluster: self.cluster.clone(), to };
        self.lost.send_replace(Some(lost.clone()));
        Err(lost)
    }

    /// Lets a write pass that is sent at once. What can't be found out counts as no: a write that is not sent did nothing.
    pub(crate) async fn admit<F: Future<Output = Result<Option<Lease>, CallError>>>(
        self: &Arc<Self>,
        call: &ApiCall,
        clock: &dyn Clock,
        time: &ServerTime,
        read_lease: impl Fn() -> F,
    ) -> Result<WritePermit, CallError> {
        let refused = |failure| CallError { call: call.clone().into(), failure };
        for _ in 0..MAX_POLLS {
            // From before the look: the answer tells how it was at some time after this.
            let began = DualInstant::of(clock);
            let current = match read_lease().await {
                Ok(lease) => lease.as_ref().map(LeaseRecord::of),
                // It is the login that has ended, whichever call finds out.
                Err(error) if error.is_unauthorized() => return Err(error),
                Err(error) => {
                    return Err(refused(CallFailure::NotSent(format!(
                        "can't tell whether this worker still holds the cluster's \
                                                                 lease: {error}"
                    ))));
                }
            };
            self.check(current.as_ref(), time.at(clock.now())).map_err(|lost| refused(CallFailure::Fenced(lost.to_string())))?;
            if began.is_recent(clock) {
                return Ok(WritePermit { fence: self.clone(), settled: false });
            }
        }
        Err(refused(CallFailure::NotSent("each check of the lease took too long to be reliable".to_owned())))
    }

    /// Whether a write of ours may still take effect.
    pub(super) fn is_unsettled(&self) -> bool {
        let left = *self.unsettled.lock().unwrap_or_else(PoisonError::into_inner);
        left.is_some_and(|left| left.elapsed() < SETTLES_WITHIN)
    }
}

/// A write that was let through. Dropped before its answer is known, it may still take effect.
pub(crate) struct WritePermit {
    fence: Arc<Fence>,
    settled: bool,
}

impl WritePermit {
    /// Takes note of how the call ended.
    pub(crate) fn end<T>(mut self, outcome: &Result<T, CallFailure>) {
        self.settled = !matches!(outcome, Err(CallFailure::Lost(_) | CallFailure::TimedOut(_)));
    }
}

impl Drop for WritePermit {
    fn drop(&mut self) {
        if !self.settled {
            *self.fence.unsettled.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        }
    }
}

/// A point in time on two clocks: one that stands still while the machine sleeps, and one that does not.
#[derive(Clone, Copy)]
struct DualInstant {
    wall: Timestamp,
    monotonic: Instant,
}

impl DualInstant {
    fn of(clock: &dyn Clock) -> Self {
        Self { wall: clock.now(), monotonic: Instant::now() }
    }

    /// Whether little time has passed, by both clocks: a suspended machine only shows in the wall's, a clock that was put
    /// back only in the other.
    fn is_recent(&self, clock: &dyn Clock) -> bool {
        let limit = LEAVES_WITHIN.as_secs_f64();
        let wall = clock.now().as_micros().saturating_sub(self.wall.as_micros());
        #[expect(clippy::cast_precision_loss, reason = "seconds are counted here, not microseconds")]
        let wall = wall as f64 / 1e6 / clock.speed();
        let monotonic = self.monotonic.elapsed().as_secs_f64();
        monotonic <= limit && (wall - monotonic).abs() <= limit
    }
}
