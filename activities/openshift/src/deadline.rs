//! Cluster deadlines: certificates, pause ages, and the vendor's limit on paused pools.
//!
//! The API server authenticates to kubelets with a certificate from
//! `kube-apiserver-to-kubelet-signer`, which rotates at 80% of its lifetime (day 292 of 365).
//! Through 4.12, nodes get the new signer with their pool's config, so paused pools miss it. Since
//! 4.13 they get it even when paused.
//!
//! A pool's `status.certExpirys` sets no deadline. It lists the signers that kubelets trust, most
//! of which rotate every few weeks. It exists only since 4.14, where nodes get new signers without
//! a rollout.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, MachineConfigPool, TlsSecret, View as _};
use windlass_cluster::{Cluster, PoolName, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{LIST_POOLS, Permission, READ_VERSION, within};
use windlass_common::release::Minor;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

/// A deadline and the consequence of missing it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Deadline {
    /// The event: `signer kube-apiserver-to-kubelet-signer ends`.
    pub what: String,
    pub at: Timestamp,
    pub source: String,
    pub consequence: String,
}

/// A pool that is paused, and since when.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PausedPool {
    pub pool: PoolName,
    pub since: Timestamp,
}

const DAY: Duration = Duration::from_hours(24);
/// Leaves two weekends for a maintenance window. Monthly certificates that renew at half-life never
/// get this close.
const WARNING: Duration = DAY.saturating_mul(14);
/// Leaves one weekend, which a large pool needs in full.
const ESCALATION: Duration = DAY.saturating_mul(7);
/// The longest pause the vendor supports during an EUS update.
const PAUSE_LIMIT: Duration = DAY.saturating_mul(60);
/// The kubelet signer's assumed lifetime if the secret has no start date.
const SIGNER_LIFE: Duration = DAY.saturating_mul(365);
/// The first minor release that gives nodes of paused pools the new signer.
const SYNCED_SINCE: Minor = Minor::new(4, 13);

/// Journals tell a signer's expiry from other deadlines only by this ending.
const EXPIRES: &str = " expires";

fn expiry_of(signer: &str) -> String {
    format!("signer {signer}{EXPIRES}")
}

/// Journals name a deadline's pool only in this text.
fn of_pool(pool: &str, event: &str) -> String {
    format!("pool {pool} {event}")
}

impl Deadline {
    /// Whether it applies only while this pool is paused.
    pub fn is_of_pool(&self, pool: &str) -> bool {
        self.what.starts_with(&of_pool(pool, ""))
    }

    /// Two weeks before the deadline.
    pub fn warn_at(&self) -> Timestamp {
        before(self.at, WARNING)
    }

    /// Whether it is a signer's expiry that is far enough for the signer to renew itself first.
    pub fn will_move(&self, now: Timestamp) -> bool {
        self.what.ends_with(EXPIRES) && now < self.warn_at()
    }

    /// One week before the deadline, when action is required.
    pub fn escalate_at(&self) -> Timestamp {
        before(self.at, ESCALATION)
    }
}

fn before(at: Timestamp, margin: Duration) -> Timestamp {
    Timestamp::from_micros(
        at.as_micros()
            .saturating_sub_unsigned(u64::try_from(margin.as_micros()).unwrap_or(u64::MAX)),
    )
}

/// Reads the deadlines that the cluster sets, the earliest first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadDeadlines {
    /// Pools that are or will be paused. Other paused pools are discovered.
    pub paused: Vec<PausedPool>,
}

impl ClusterActivity for ReadDeadlines {
    card!("read-deadlines", Observe, Background);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<Deadline>;

    fn summary(&self) -> String {
        "read when certificates expire and how long pools may stay paused".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        [[READ_VERSION, LIST_POOLS].as_slice(), &signer_permissions()].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<Deadline>, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let pools = cx.world().list(&Query::default()).await?;
        let mut signers: Vec<TlsSecret> = Vec::new();
        for (namespace, name, _) in SIGNERS {
            match cx.world().get_metadata::<TlsSecret>(Some(namespace), name).await {
                // Most logins should not have access to signer keys; preflight and plan report the
                // dates as unchecked.
                Err(error) if error.is_forbidden() => {}
                signer => signers.extend(signer?),
            }
        }
        signers.retain(|signer| !is_short_lived_and_on_time(signer, cx.world().time()));
        Ok(deadlines(&DeadlineFacts { version, pools, signers, paused: self.paused }))
    }
}

pub fn signer_permissions() -> [Permission; 3] {
    SIGNERS.map(|(namespace, name, _)| within(namespace, "get", "", "secrets").named(name))
}

/// Inputs for computing deadlines.
struct DeadlineFacts {
    version: ClusterVersion,
    pools: Vec<MachineConfigPool>,
    signers: Vec<TlsSecret>,
    paused: Vec<PausedPool>,
}

const KUBELET_SIGNER: &str = "kube-apiserver-to-kubelet-signer";

/// Signers whose expiry breaks traffic between nodes and the API server: namespace, name,
/// consequence.
pub const SIGNERS: [(&str, &str, &str); 3] = [
    (
        "openshift-kube-apiserver-operator",
        KUBELET_SIGNER,
        "kubelets reject the API server: no logs, exec, debug or attach",
    ),
    (
        "openshift-kube-apiserver-operator",
        "loadbalancer-serving-signer",
        "kubelets and clients no longer trust the API server's address: nodes become NotReady",
    ),
    (
        "openshift-kube-controller-manager-operator",
        "csr-signer-signer",
        "kubelets get no new certificates: nodes become NotReady as theirs expire",
    ),
];

/// Every deadline that follows from the facts, the earliest first.
fn deadlines(facts: &DeadlineFacts) -> Vec<Deadline> {
    let mut paused = facts.paused.clone();
    let known: Vec<PoolName> = paused.iter().map(|pool| pool.pool.clone()).collect();
    let found =
        facts.pools.iter().filter(|pool| pool.spec.paused && !known.contains(&pool.name().into()));
    paused.extend(found.filter_map(paused_by_others));
    let mut deadlines: Vec<Deadline> = facts.signers.iter().filter_map(end_of_signer).collect();
    if !synced(&facts.version) {
        let kubelet = facts.signers.iter().find(|signer| signer.name() == KUBELET_SIGNER);
        deadlines.extend(kubelet.into_iter().flat_map(|signer| rotations(signer, &paused)));
    }
    deadlines.extend(paused.iter().map(pause_limit));
    deadlines.sort_by(|a, b| (a.at, &a.what).cmp(&(b.at, &b.what)));
    deadlines
}

/// Whether paused pools receive a new kubelet signer, based on the fully applied release. False if
/// unknown.
pub fn synced(version: &ClusterVersion) -> bool {
    let applied =
        version.completed().and_then(|entry| entry.version.parse::<semver::Version>().ok());
    applied.is_some_and(|version| Minor::of(&version) >= SYNCED_SINCE)
}

/// A new cluster's first signer lasts a day, so its expiry is near from the start. That matters only
/// once its renewal, at 80% of its lifetime, is late. upstream: signer-renewal
pub fn is_short_lived_and_on_time(signer: &TlsSecret, now: Timestamp) -> bool {
    let dates = signer.not_before().zip(signer.not_after());
    dates.is_some_and(|(begins, ends)| {
        let ends = Timestamp::from(ends);
        let lifetime = ends.since(begins.into());
        lifetime < WARNING && ends.since(now) > lifetime / 10
    })
}

fn end_of_signer(signer: &TlsSecret) -> Option<Deadline> {
    let (namespace, name, consequence) =
        SIGNERS.into_iter().find(|(_, name, _)| *name == signer.name())?;
    Some(Deadline {
        what: expiry_of(name),
        at: signer.not_after()?.into(),
        source: format!("secret {name} in {namespace}, auth.openshift.io/certificate-not-after"),
        consequence: consequence.to_owned(),
    })
}

/// Kubelet signer rotations that affect paused pools through 4.12: the next one, and the last for
/// pools that missed it.
fn rotations(signer: &TlsSecret, paused: &[PausedPool]) -> Vec<Deadline> {
    let Some(ends) = signer.not_after().map(Timestamp::from) else {
        return Vec::new();
    };
    let begun = signer.not_before().map_or_else(|| before(ends, SIGNER_LIFE), Timestamp::from);
    let consequence = "up to 4.12, nodes in paused pools don't get the new signer: their kubelets \
         reject the API server";
    let next = Deadline {
        what: format!("signer {KUBELET_SIGNER} is rotated"),
        at: begun.plus(ends.since(begun) / 5 * 4),
        source: "at 80% of its certificate's lifetime: day 292 of 365".to_owned(),
        consequence: consequence.to_owned(),
    };
    let missed = paused.iter().filter(|pool| pool.since < begun).map(|pool| Deadline {
        what: of_pool(
            pool.pool.as_str(),
            &format!("missed the rotation of signer {KUBELET_SIGNER}"),
        ),
        at: begun,
        source: format!(
            "the signer is from {}, the pool has been paused since {}",
            day(begun),
            day(pool.since)
        ),
        consequence:
            "its kubelets reject the API server until it is unpaused: no logs, exec, debug or \
                 attach"
                .to_owned(),
    });
    std::iter::once(next).chain(missed).collect()
}

pub fn pause_limit(paused: &PausedPool) -> Deadline {
    Deadline {
        what: of_pool(paused.pool.as_str(), "has been paused for 60 days"),
        at: paused.since.plus(PAUSE_LIMIT),
        source: format!("the vendor's limit for an EUS update; paused since {}", day(paused.since)),
        consequence:
            "the vendor no longer supports the pool: its nodes miss fixes, and the next minor \
             update is refused"
                .to_owned(),
    }
}

/// An externally paused pool. The field manager's last write is the latest possible pause time.
fn paused_by_others(pool: &MachineConfigPool) -> Option<PausedPool> {
    let (_, since) = pool.paused_by()?;
    Some(PausedPool { pool: pool.name().into(), since })
}

fn day(at: Timestamp) -> String {
    at.to_datetime().format("%Y-%m-%d").to_string()
}

#[cfg(test)]
mod tests;
