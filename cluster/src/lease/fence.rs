//! The fence: checks the lease before each write, and blocks the write if it is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;
use windlass_engine::{Clock, Timestamp};

use super::positions::RunPositions;
use super::record::{self, LeaseRecord, Lost};
use super::stops::StopList;
use super::{LEAVES_WITHIN, SETTLES_WITHIN};
use crate::error::{ApiCall, CallError, CallFailure};
use crate::ids::ClusterId;
use crate::server_time::ServerTime;
use crate::views::Lease;

/// Maximum lease checks per write. A suspend takes another, and so does a conflict over positions.
const MAX_POLLS: u32 = 6;

/// Guards all writes after the lease is acquired.
pub(crate) struct Fence {
    cluster: ClusterId,
    holder: String,
    epoch: u64,
    lost: watch::Sender<Option<Lost>>,
    /// When the last unanswered write was sent.
    unsettled: Mutex<Option<Instant>>,
    pub(super) positions: RunPositions,
    /// As last read.
    pub(super) stops: watch::Sender<StopList>,
    /// The permits that exist. An aborted task keeps its own for a moment.
    in_flight: AtomicUsize,
}

impl Fence {
    pub(crate) fn new(cluster: ClusterId, holder: String, epoch: u64) -> Arc<Self> {
        Arc::new(Self {
            cluster,
            holder,
            epoch,
            lost: watch::Sender::new(None),
            unsettled: Mutex::new(None),
            positions: RunPositions::default(),
            stops: watch::Sender::default(),
            in_flight: AtomicUsize::new(0),
        })
    }

    pub(super) fn epoch(&self) -> u64 {
        self.epoch
    }

    pub(super) fn lost(&self) -> watch::Receiver<Option<Lost>> {
        self.lost.subscribe()
    }

    /// Checks that the lease is still ours. Loss is permanent.
    pub(super) fn check(&self, current: Option<&LeaseRecord>, now: Timestamp) -> Result<(), Lost> {
        if let Some(lost) = &*self.lost.borrow() {
            return Err(lost.clone());
        }
        let ours = current.is_some_and(|current| {
            current.holder == self.holder
                && current.epoch == self.epoch
                && self.positions.agree_with(current)
        });
        if let Some(current) = current.filter(|_| ours) {
            self.note_stops(&current.stops);
            return Ok(());
        }
        let to = current
            .filter(|current| !current.holder.is_empty())
            .map(|current| current.owner.describe(now));
        let lost = Lost { cluster: self.cluster.clone(), to };
        self.lost.send_replace(Some(lost.clone()));
        Err(lost)
    }

    pub(super) fn note_stops(&self, read: &StopList) {
        if *self.stops.borrow() != *read {
            self.stops.send_replace(read.clone());
        }
    }

    /// Admits a write, which must be sent immediately. Fails closed: an unsent write has no effect.
    /// The lease gets the positions that it lacks first.
    pub(crate) async fn admit<R, W>(
        self: &Arc<Self>,
        call: &ApiCall,
        clock: &dyn Clock,
        time: &ServerTime,
        read_lease: impl Fn() -> R,
        patch_lease: impl Fn(Value) -> W,
    ) -> Result<WritePermit, CallError>
    where
        R: Future<Output = Result<Option<Lease>, CallError>>,
        W: Future<Output = Result<(), CallError>>,
    {
        let refused = |failure| CallError { call: call.clone().into(), failure };
        for _ in 0..MAX_POLLS {
            // Start timing before the read, whose result reflects some later instant.
            let began = DualInstant::of(clock);
            let current = match read_lease().await {
                Ok(lease) => lease.as_ref().map(LeaseRecord::of),
                // Report an expired login as such, whichever call hits it.
                Err(error) if error.is_unauthorized() => return Err(error),
                Err(error) => {
                    return Err(refused(CallFailure::NotSent(format!(
                        "can't tell whether this runner still holds the cluster's lease: {error}"
                    ))));
                }
            };
            self.check(current.as_ref(), time.at(clock.now()))
                .map_err(|lost| refused(CallFailure::Fenced(lost.to_string())))?;
            let mut parts = json!({});
            if let Some(current) = current.filter(|it| self.positions.add_to(&mut parts, it)) {
                match patch_lease(record::guarded(parts, &current.version)).await {
                    Ok(()) => {}
                    Err(error) if error.is_precondition() => continue,
                    Err(error) if error.is_unauthorized() => return Err(error),
                    Err(error) => {
                        return Err(refused(CallFailure::NotSent(format!(
                            "can't record the run's position on the cluster's lease: {error}"
                        ))));
                    }
                }
            }
            if began.is_recent(clock) {
                self.in_flight.fetch_add(1, Ordering::SeqCst);
                return Ok(WritePermit { fence: self.clone(), settled: false });
            }
        }
        Err(refused(CallFailure::NotSent(
            "each check of the lease took too long to be reliable".to_owned(),
        )))
    }

    /// Whether one of our writes may still take effect.
    pub(super) fn is_unsettled(&self) -> bool {
        if self.in_flight.load(Ordering::SeqCst) > 0 {
            return true;
        }
        let left = *self.unsettled.lock();
        left.is_some_and(|left| left.elapsed() < SETTLES_WITHIN)
    }
}

/// An admitted write. If dropped before the response, it may still take effect.
pub(crate) struct WritePermit {
    fence: Arc<Fence>,
    settled: bool,
}

impl WritePermit {
    /// Records the call's outcome.
    pub(crate) fn end<T>(mut self, outcome: &Result<T, CallFailure>) {
        self.settled = !matches!(outcome, Err(CallFailure::Lost(_) | CallFailure::TimedOut(_)));
    }
}

impl Drop for WritePermit {
    fn drop(&mut self) {
        if !self.settled {
            *self.fence.unsettled.lock() = Some(Instant::now());
        }
        self.fence.in_flight.fetch_sub(1, Ordering::SeqCst);
    }
}

/// An instant on two clocks: one stops during suspend, the other does not.
#[derive(Clone, Copy)]
struct DualInstant {
    wall: Timestamp,
    monotonic: Instant,
}

impl DualInstant {
    fn of(clock: &dyn Clock) -> Self {
        Self { wall: clock.now(), monotonic: Instant::now() }
    }

    /// Checks both clocks: only the wall clock shows a suspend, and only the monotonic one survives
    /// a clock reset.
    fn is_recent(&self, clock: &dyn Clock) -> bool {
        let limit = LEAVES_WITHIN.as_secs_f64();
        let wall = clock.now().as_micros().saturating_sub(self.wall.as_micros());
        #[expect(
            clippy::cast_precision_loss,
            reason = "seconds are counted here, not microseconds"
        )]
        let wall = wall as f64 / 1e6 / clock.speed();
        let monotonic = self.monotonic.elapsed().as_secs_f64();
        monotonic <= limit && (wall - monotonic).abs() <= limit
    }
}
