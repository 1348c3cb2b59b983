//! Taking a lease: watch, compare and swap, and wait until nothing of the last holder's can be on its way.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;
use windlass_engine::{ActivityError, RunId};

use super::decide::{HolderWatch, LeaseDecision};
use super::fence::Fence;
use super::record::{self, LeaseRecord, Lost};
use super::{Claim, Holder, LEAVES_WITHIN, LeaseGuard, NAME, NAMESPACE, POLL_INTERVAL, RENEW_EVERY, SETTLES_WITHIN};
use crate::api::Patch;
use crate::client::Cluster;
use crate::error::{ApiCall, CallError, classify};
use crate::transport::CALL_LIMIT;
use crate::views::{Lease, Namespace};

/// Failures in a row after which a cluster is said not to answer; an API server that restarts is back before.
const MAX_FAILURES: u32 = 12;
/// Somebody changed the lease so often between our look and our write; who does that wants it more.
const MAX_RACES: u32 = 10;

/// How a lease is taken.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AcquireMode {
    /// If nobody who lives holds it.
    IfFree,
    /// To go on with the runs of somebody else.
    TakeOver {
        /// Why, for those who read it.
        reason: String,
        /// Even from a holder who lives.
        force: bool,
    },
}

/// Why a lease could not be taken.
#[derive(Debug, thiserror::Error)]
pub enum LeaseError {
    /// Somebody who lives holds it.
    #[error("cluster {cluster} is driven by {owner}")]
    Driven {
        /// The cluster's id.
        cluster: String,
        /// Who, in words.
        owner: String,
    },
    /// It was taken from us in the same moment.
    #[error("{0}")]
    Lost(Lost),
    /// The login may not.
    #[error("permission missing: {permission}")]
    Forbidden {
        /// The permission.
        permission: String,
    },
    /// The cluster did not answer, or not as it should.
    #[error("the lease of cluster {cluster} can't be taken: {error}")]
    Call {
        /// The cluster's id.
        cluster: String,
        /// What went wrong.
        error: CallError,
    },
}

/// Where is told what is waited for.
pub type OnProgress<'a> = &'a (dyn Fn(&str) + Send + Sync);

/// Looks whether somebody else drives the cluster, for so long as a holder who lives needs to renew once; takes nothing.
/// `us` is missing while our journal has no name yet.
pub async fn check_available(cluster: &Cluster, us: Option<&Holder>, on_progress: OnProgress<'_>) -> Result<(), LeaseError> {
    let mut taker = Acquirer::new(cluster, us, on_progress);
    match tokio::time::timeout(cluster.scaled(RENEW_EVERY + POLL_INTERVAL), taker.find()).await {
        Ok(found) => found.map(drop),
        // Nothing was heard of its holder; whoever takes it watches on.
        Err(_) => Ok(()),
    }
}

/// The runs of our journal that other journals continue, as far as the lease remembers; takes nothing.
///
/// # Errors
/// When the lease can't be read.
pub async fn adopted_by_others(cluster: &Cluster, us: &Holder) -> Result<BTreeSet<RunId>, CallError> {
    let current = read(cluster).await?;
    let adopted = current.into_iter().flat_map(|current| current.adopted);
    Ok(adopted.filter(|(_, adopter)| adopter.journal != us.journal).map(|(run, _)| run).collect())
}

/// Takes the lease, and in the same write the runs that are adopted. Returns when no write of another holder can take
/// effect any more; from then on every write over this connection looks at the lease first.
pub async fn take(
    cluster: &Arc<Cluster>,
    claim: &Claim,
    taking: &AcquireMode,
    adopting: &[RunId],
    on_progress: OnProgress<'_>,
) -> Result<LeaseGuard, LeaseError> {
    cluster.introduce(claim.holder.clone());
    let (reason, force) = match taking {
        AcquireMode::IfFree => (None, false),
        AcquireMode::TakeOver { reason, force } => (Some(reason.as_str()), *force),
    };
    let mut taker = Acquirer { force, ..Acquirer::new(cluster, Some(&claim.holder), on_progress) };
    // Of whom writes may be on their way; remembered, for a lost answer makes the next look find ourselves.
    let mut other = None;
    let mut races = 0;
    loop {
        let found = taker.find().await?;
        if found.from_other {
            other.clone_from(&found.current);
        }
        let (epoch, parts) = record::taken(claim, found.current.as_ref(), reason, adopting, cluster.time());
        match swap(cluster, found.current.as_ref(), parts).await {
            Ok(current) => {
                let fence = Fence::new(cluster.id().clone(), claim.holder.to_string(), epoch);
                cluster.transport.guard(fence.clone());
                let held = LeaseGuard::new(cluster, fence, claim.holder.journal.clone(), current);
                if let Some(other) = other {
                    let who = other.owner.who;
                    on_progress(&format!(
                        "waiting {} s, in which a last write of {who} may still take effect",
                        SETTLES_WITHIN.as_secs()
                    ));
                    settle(&held, cluster.scaled(SETTLES_WITHIN)).await?;
                }
                return Ok(held);
            }
            Err(error) if races == MAX_RACES => return Err(LeaseError::Call { cluster: cluster.id().to_string(), error }),
            Err(error) => taker.on_error(error).await?,
        }
        races += 1;
    }
}

/// Waits until the writes of the last holder have taken effect or never will.
async fn settle(held: &LeaseGuard, time: Duration) -> Result<(), LeaseError> {
    let mut lost = held.lost();
    tokio::select! {
        () = tokio::time::sleep(time) => Ok(()),
        lost = lost.wait_for(Option::is_some) => match lost.ok().and_then(|lost| lost.clone()) {
            Some(lost) => Err(LeaseError::Lost(lost)),
            None => Ok(()),
        },
    }
}

/// Somebody who wants the lease.
struct Acquirer<'a> {
    cluster: &'a Cluster,
    us: Option<&'a Holder>,
    force: bool,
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
        Self { cluster, us, force: false, on_progress, watch: HolderWatch::default(), failures: 0, has_reported: false }
    }

    /// Looks at the lease until it may be taken.
    async fn find(&mut self) -> Result<AvailableLease, LeaseError> {
        loop {
            match read(self.cluster).await {
                Ok(current) => {
                    self.failures = 0;
                    let term = current.as_ref().map_or(Duration::ZERO, |current| self.cluster.scaled(current.term));
                    match self.watch.judge(current.as_ref(), self.us, self.force, (Instant::now(), term)) {
                        LeaseDecision::Take { from_other } => return Ok(AvailableLease { current, from_other }),
                        LeaseDecision::Refuse => return Err(self.driven(current.as_ref())),
                        LeaseDecision::Watch => self.report_progress(current.as_ref()),
                    }
                    tokio::time::sleep(self.cluster.scaled(POLL_INTERVAL)).await;
                }
                Err(error) => self.on_error(error).await?,
            }
        }
    }

    /// A call failed: whatever may pass is waited for, within reason.
    async fn on_error(&mut self, error: CallError) -> Result<(), LeaseError> {
        self.watch.interrupted();
        self.failures += 1;
        if error.is_forbidden() {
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
        let owner = current.map(|current| current.owner.describe(self.cluster.time())).unwrap_or_default();
        LeaseError::Driven { cluster: self.cluster.id().to_string(), owner }
    }

    fn report_progress(&mut self, current: Option<&LeaseRecord>) {
        let Some(current) = current.filter(|_| !self.has_reported) else { return };
        self.has_reported = true;
        let owner = current.owner.describe(self.cluster.time());
        let term = current.term.as_secs();
        (self.on_progress)(&format!(
            "the cluster's lease is held by {owner}; watching for up to {term} s whether that worker is still \
                              alive"
        ));
    }
}

/// Reads the lease as it is now: not a cache's answer, but what a majority of the servers agree on.
pub(super) async fn read(cluster: &Cluster) -> Result<Option<LeaseRecord>, CallError> {
    let lease: Option<Lease> = cluster.get(Some(NAMESPACE), NAME).await?;
    Ok(lease.as_ref().map(LeaseRecord::of))
}

/// Writes the lease if it still is as it was read. Its own writes pass no fence: they are what the fence looks at.
pub(super) async fn swap(cluster: &Cluster, before: Option<&LeaseRecord>, parts: Value) -> Result<LeaseRecord, CallError> {
    let Some(before) = before else { return establish(cluster, &record::created(parts)).await };
    let patch = Patch::Merge(record::guarded(parts, &before.version));
    let lease: Lease = cluster.patch_unfenced(Some(NAMESPACE), NAME, &patch).await?;
    Ok(LeaseRecord::of(&lease))
}

/// Makes the lease, and its namespace if there is none yet.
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
    let namespace = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
    match cluster.create_unfenced::<Namespace>(None, &namespace).await {
        // Somebody else was faster.
        Err(error) if error.is_precondition() => Ok(()),
        outcome => outcome.map(drop),
    }
}

const _: () = assert!(LEAVES_WITHIN.as_secs() + CALL_LIMIT.as_secs() < SETTLES_WITHIN.as_secs());

/// On a simulated cluster whose clock runs faster, the times of its lease pass faster too, up to this: its calls take milliseconds.
const FASTEST: f64 = 30.0;

impl Cluster {
    /// How long one of our own times, the lease's above all, takes on this cluster.
    pub(crate) fn scaled(&self, time: Duration) -> Duration {
        time.div_f64(self.transport.clock.speed().clamp(1.0, FASTEST))
    }

    /// Says who we are, as far as it is known before a lease is taken: what our own journal left behind is no other's.
    pub fn introduce(&self, holder: Holder) {
        // Whoever said it first is the same process.
        self.transport.us.get_or_init(|| holder);
    }

    /// Who we are, if that was said.
    pub fn us(&self) -> Option<&Holder> {
        self.transport.us.get()
    }

    /// Looks at the lease before something is changed that belongs to the cluster and is no object of it.
    pub async fn check_lease(&self, tool: &str) -> Result<(), ActivityError> {
        let call = ApiCall { verb: "run", group: String::new(), resource: tool.to_owned(), namespace: None, name: None };
        let client = self.transport.client().borrow().clone();
        if let Some(passage) = self.transport.admit(&client, &call).await? {
            passage.end(&Ok(()));
        }
        Ok(())
    }
}
