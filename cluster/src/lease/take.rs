//! Acquires a lease: watch, compare and swap, then wait out the previous holder's in-flight writes.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;
use windlass_engine::{ActivityError, RunId};

use super::decide::{HolderWatch, LeaseDecision};
use super::fence::Fence;
use super::record::{self, LeaseRecord, Lost};
use super::{
    Claim, Holder, LEAVES_WITHIN, LeaseGuard, NAME, NAMESPACE, POLL_INTERVAL, RENEW_EVERY,
    SETTLES_WITHIN,
};
use crate::api::Patch;
use crate::client::Cluster;
use crate::error::{ApiCall, CallError, classify};
use crate::lost_reads::without_repeats;
use crate::views::{Lease, Namespace};
use crate::wire::CALL_LIMIT;

/// Consecutive failures before the cluster counts as unreachable; an API server restarts faster.
const MAX_FAILURES: u32 = 12;
/// Maximum write conflicts before yielding to the competitor.
const MAX_RACES: u32 = 10;

/// How a lease is taken.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AcquireMode {
    /// Only if it has no live holder.
    IfFree,
    /// A takeover, to continue another worker's runs.
    TakeOver {
        /// Shown to readers of the lease.
        reason: String,
        /// Take it even from a live holder.
        force: bool,
    },
}

#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// It has a live holder.
    #[error("cluster {cluster} is driven by {owner}")]
    Driven {
        /// The cluster's id.
        cluster: String,
        /// Describes the holder.
        owner: String,
    },
    /// It was lost immediately after acquisition.
    #[error("{0}")]
    Lost(Lost),
    /// A permission is missing.
    #[error("permission missing: {permission}")]
    Forbidden { permission: String },
    /// No response, or an unexpected one.
    #[error("the lease of cluster {cluster} can't be taken: {error}")]
    Call {
        /// The cluster's id.
        cluster: String,
        error: CallError,
    },
}

/// A callback for progress messages while waiting.
pub type OnProgress<'a> = &'a (dyn Fn(&str) + Send + Sync);

/// Watches for one renewal period to see whether another worker drives the cluster. Read-only. `us`
/// is `None` until our journal has an ID.
pub async fn check_available(
    cluster: &Cluster,
    us: Option<&Holder>,
    on_progress: OnProgress<'_>,
) -> Result<(), LeaseError> {
    let mut taker = Acquirer { accepts_peer: true, ..Acquirer::new(cluster, us, on_progress) };
    match tokio::time::timeout(cluster.scaled(RENEW_EVERY + POLL_INTERVAL), taker.find()).await {
        Ok(found) => found.map(drop),
        // No renewal seen; acquiring the lease will watch for longer.
        Err(_) => Ok(()),
    }
}

/// Acquires the lease and marks adopted runs in one write. Returns once no other holder's write can
/// take effect. From then on, every write on this connection checks the lease first.
pub async fn take(
    cluster: &Arc<Cluster>,
    claim: &Claim,
    taking: &AcquireMode,
    adopting: &[RunId],
    on_progress: OnProgress<'_>,
) -> Result<LeaseGuard, LeaseError> {
    let refusal = || LeaseError::Driven {
        cluster: cluster.id().to_string(),
        owner: "another run of this runner".to_owned(),
    };
    let reservation = claim.held.reserve(cluster.id().as_str()).ok_or_else(refusal)?;
    cluster.introduce(claim.holder.clone());
    let (reason, force) = match taking {
        AcquireMode::IfFree => (None, false),
        AcquireMode::TakeOver { reason, force } => (Some(reason.as_str()), *force),
    };
    let mut taker = Acquirer { force, ..Acquirer::new(cluster, Some(&claim.holder), on_progress) };
    // The holder whose writes may be in flight. Kept because after a lost response, the next read
    // shows us as holder.
    let mut other = None;
    let mut races = 0;
    loop {
        let found = taker.find().await?;
        if found.from_other {
            other.clone_from(&found.current);
        }
        let (epoch, parts) =
            record::taken(claim, found.current.as_ref(), reason, adopting, cluster.time());
        match swap(cluster, found.current.as_ref(), parts).await {
            Ok(current) => {
                let fence = Fence::new(cluster.id().clone(), claim.holder.to_string(), epoch);
                cluster.transport.guard(fence.clone());
                cluster.transport.claim.get_or_init(|| claim.clone());
                let mut held = LeaseGuard::new(cluster, fence, current, reservation);
                held.was_released = found.current.as_ref().is_some_and(LeaseRecord::is_free);
                if let Some(other) = other {
                    settle(&held, cluster, &other.owner.who, on_progress).await?;
                }
                return Ok(held);
            }
            Err(error) if races == MAX_RACES => {
                return Err(LeaseError::Call { cluster: cluster.id().to_string(), error });
            }
            Err(error) => taker.on_error(error).await?,
        }
        races += 1;
    }
}

/// Waits until the writes of the last holder have taken effect or never will.
async fn settle(
    held: &LeaseGuard,
    cluster: &Cluster,
    who: &str,
    on_progress: OnProgress<'_>,
) -> Result<(), LeaseError> {
    on_progress(&format!(
        "waiting {} s, in which a last write of {who} may still take effect",
        SETTLES_WITHIN.as_secs()
    ));
    let mut lost = held.lost();
    tokio::select! {
        () = tokio::time::sleep(cluster.scaled(SETTLES_WITHIN)) => Ok(()),
        lost = lost.wait_for(Option::is_some) => match lost.ok().and_then(|lost| lost.clone()) {
            Some(lost) => Err(LeaseError::Lost(lost)),
            None => Ok(()),
        },
    }
}

/// A contender for the lease.
struct Acquirer<'a> {
    cluster: &'a Cluster,
    us: Option<&'a Holder>,
    force: bool,
    /// Another worker of our shared journal is no obstacle, because nothing will be taken.
    accepts_peer: bool,
    on_progress: OnProgress<'a>,
    watch: HolderWatch,
    failures: u32,
    has_reported: bool,
}

/// A lease that may be taken, as it was read.
struct AvailableLease {
    current: Option<LeaseRecord>,
    from_other: bool,
}

impl<'a> Acquirer<'a> {
    fn new(cluster: &'a Cluster, us: Option<&'a Holder>, on_progress: OnProgress<'a>) -> Self {
        Self {
            cluster,
            us,
            force: false,
            accepts_peer: false,
            on_progress,
            watch: HolderWatch::default(),
            failures: 0,
            has_reported: false,
        }
    }

    /// Polls the lease until it can be acquired.
    async fn find(&mut self) -> Result<AvailableLease, LeaseError> {
        loop {
            // A holder can't renew while the server is away, so the watch must know of each gap.
            match without_repeats(read(self.cluster)).await {
                Ok(current) => {
                    self.failures = 0;
                    let term = current
                        .as_ref()
                        .map_or(Duration::ZERO, |current| self.cluster.scaled(current.term));
                    let holder = current.as_ref().zip(self.us);
                    let is_ours = holder.is_some_and(|(current, us)| current.is_of(us));
                    match self.watch.judge(
                        current.as_ref(),
                        self.us,
                        self.force || (self.accepts_peer && is_ours),
                        Instant::now(),
                        term,
                    ) {
                        LeaseDecision::Take { from_other } => {
                            return Ok(AvailableLease { current, from_other });
                        }
                        LeaseDecision::Refuse => return Err(self.driven(current.as_ref())),
                        LeaseDecision::Watch => self.report_progress(current.as_ref()),
                    }
                    tokio::time::sleep(self.cluster.scaled(POLL_INTERVAL)).await;
                }
                Err(error) => self.on_error(error).await?,
            }
        }
    }

    /// Waits out a limited number of transient call failures.
    async fn on_error(&mut self, error: CallError) -> Result<(), LeaseError> {
        self.watch.interrupted();
        self.failures += 1;
        if error.is_permission_missing() {
            return Err(LeaseError::Forbidden { permission: error.call.permission() });
        }
        let lasts = classify(&error).kind == windlass_engine::FailureKind::Permanent;
        if lasts || self.failures > MAX_FAILURES {
            return Err(LeaseError::Call { cluster: self.cluster.id().to_string(), error });
        }
        if !error.is_precondition() {
            tokio::time::sleep(self.cluster.scaled(POLL_INTERVAL)).await;
        }
        Ok(())
    }

    fn driven(&self, current: Option<&LeaseRecord>) -> LeaseError {
        let owner = current.map_or_default(|current| current.owner.describe(self.cluster.time()));
        LeaseError::Driven { cluster: self.cluster.id().to_string(), owner }
    }

    fn report_progress(&mut self, current: Option<&LeaseRecord>) {
        let Some(current) = current.filter(|_| !self.has_reported) else {
            return;
        };
        self.has_reported = true;
        let owner = current.owner.describe(self.cluster.time());
        let term = current.term.as_secs();
        (self.on_progress)(&format!(
            "the cluster's lease is held by {owner}; watching for up to {term} s whether that \
             runner is still alive"
        ));
    }
}

/// Reads the lease with a quorum read, not from a cache.
pub async fn read(cluster: &Cluster) -> Result<Option<LeaseRecord>, CallError> {
    let lease: Option<Lease> = cluster.get(Some(NAMESPACE), NAME).await?;
    Ok(lease.as_ref().map(LeaseRecord::of))
}

/// Writes the lease if it is unchanged. Bypasses the fence, which itself depends on the lease.
pub(super) async fn swap(
    cluster: &Cluster,
    before: Option<&LeaseRecord>,
    parts: Value,
) -> Result<LeaseRecord, CallError> {
    let Some(before) = before else {
        return establish(cluster, &record::created(parts)).await;
    };
    let patch = Patch::Merge(record::guarded(parts, &before.version));
    let lease: Lease = cluster.patch_unfenced(Some(NAMESPACE), NAME, &patch).await?;
    Ok(LeaseRecord::of(&lease))
}

/// Creates the lease, and its namespace if needed.
async fn establish(cluster: &Cluster, lease: &Value) -> Result<LeaseRecord, CallError> {
    let lease: Lease = match cluster.create_unfenced(Some(NAMESPACE), lease).await {
        Err(error) if error.is_not_found() => {
            make_namespace(cluster).await?;
            cluster.create_unfenced(Some(NAMESPACE), lease).await?
        }
        outcome => outcome?,
    };
    Ok(LeaseRecord::of(&lease))
}

async fn make_namespace(cluster: &Cluster) -> Result<(), CallError> {
    let namespace =
        json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    match cluster.create_unfenced::<Namespace>(None, &namespace).await {
        // Created concurrently.
        Err(error) if error.is_precondition() => Ok(()),
        outcome => outcome.map(drop),
    }
}

const _: () = assert!(LEAVES_WITHIN.as_secs() + CALL_LIMIT.as_secs() < SETTLES_WITHIN.as_secs());

/// Maximum speedup of lease timings on a simulated cluster with a fast clock; its calls take
/// milliseconds.
const FASTEST: f64 = 30.0;

impl Cluster {
    /// Scales a duration, typically a lease timing, to this cluster's clock speed.
    pub fn scaled(&self, time: Duration) -> Duration {
        time.div_f64(self.transport.clock.speed().clamp(1.0, FASTEST))
    }

    /// Sets our identity before a lease is acquired, so our journal's old lease is not seen as
    /// foreign.
    pub fn introduce(&self, holder: Holder) {
        // Any earlier value came from this same process.
        self.transport.us.get_or_init(|| holder);
    }

    /// Our identity, if set.
    pub fn us(&self) -> Option<&Holder> {
        self.transport.us.get()
    }

    /// Checks the lease before changing a cluster resource outside the Kubernetes API.
    pub async fn check_lease(&self, tool: &str) -> Result<(), ActivityError> {
        let call = ApiCall {
            verb: "run",
            group: String::new(),
            resource: tool.to_owned(),
            namespace: None,
            name: None,
        };
        let client = self.transport.client();
        if let Some(passage) = self.transport.admit(&client, &call).await? {
            passage.end(&Ok(()));
        }
        Ok(())
    }
}
