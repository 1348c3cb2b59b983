//! The holder identity stored in a lease.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

/// One start of a worker, on one machine, with one journal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Holder {
    /// The machine and journal path, which distinguish a copied journal.
    pub home: String,
    /// The journal's id.
    pub journal: String,
    /// Unique per worker start.
    pub start: String,
}

/// Describes the acquirer to readers of the lease.
#[derive(Clone, Debug)]
pub struct Claim {
    pub holder: Holder,
    /// The user: `ana@laptop-1`.
    pub who: String,
    pub pid: u32,
    pub held: HeldLeases,
}

/// The clusters whose lease a worker holds or is taking. A lease names the worker, not the
/// connection, so without this two of its connections would take it from each other.
#[derive(Clone, Debug, Default)]
pub struct HeldLeases(Arc<Mutex<BTreeSet<String>>>);

/// An entry of [`HeldLeases`], until it is dropped.
pub(super) struct LeaseReservation {
    held: HeldLeases,
    cluster: String,
}

impl HeldLeases {
    pub(super) fn reserve(&self, cluster: &str) -> Option<LeaseReservation> {
        let is_free = self.0.lock().insert(cluster.to_owned());
        is_free.then(|| LeaseReservation { held: self.clone(), cluster: cluster.to_owned() })
    }
}

impl Drop for LeaseReservation {
    fn drop(&mut self) {
        self.held.0.lock().remove(&self.cluster);
    }
}

impl Holder {
    /// Whether `identity` is another start of this journal at the same path. The journal lock
    /// proves it has exited.
    pub(super) fn succeeds(&self, identity: &str) -> bool {
        let Some((rest, _)) = identity.rsplit_once('/') else {
            return false;
        };
        rest.rsplit_once('/') == Some((&self.home, &self.journal))
    }

    /// A worker of a shared journal, which has claimed `cluster` there. A later claim has a higher
    /// `revision`. No lock proves that another process has exited, so `home` must name the process.
    pub fn with_claim(home: String, journal: String, cluster: &str, revision: u64) -> Self {
        Self { home, journal, start: format!("{revision}@{}", cluster.replace('/', "_")) }
    }

    /// Whether `identity` had an earlier claim on the same cluster, and so has lost it.
    pub(super) fn outranks(&self, identity: &str) -> bool {
        let claims = claim_in(&self.start).zip(self.claim_of_peer(identity));
        claims.is_some_and(|(ours, theirs)| ours.1 == theirs.1 && ours.0 > theirs.0)
    }

    /// The revision and the cluster of its claim, if `identity` is a worker of our shared journal.
    pub(super) fn claim_of_peer<'a>(&self, identity: &'a str) -> Option<(u64, &'a str)> {
        let (rest, start) = identity.rsplit_once('/')?;
        let (_, journal) = rest.rsplit_once('/')?;
        claim_in(start).filter(|_| journal == self.journal)
    }
}

fn claim_in(start: &str) -> Option<(u64, &str)> {
    let (revision, cluster) = start.split_once('@')?;
    Some((revision.parse().ok()?, cluster))
}

impl fmt::Display for Holder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.home, self.journal, self.start)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_same_journal_at_the_same_place_succeeds_a_holder() {
        let us = Holder {
            home: "laptop-1.3f2a".to_owned(),
            journal: "0198-a".to_owned(),
            start: "s2".to_owned(),
        };
        for (identity, expect) in [
            ("laptop-1.3f2a/0198-a/s1", true),
            ("laptop-1.3f2a/0198-a/s2", true),
            ("laptop-1.77aa/0198-a/s1", false),
            ("laptop-2.3f2a/0198-a/s1", false),
            ("laptop-1.3f2a/0198-b/s1", false),
            ("laptop-1.3f2a/0198-a", false),
            ("other-tool", false),
            ("", false),
        ] {
            assert_eq!(us.succeeds(identity), expect, "{identity}");
        }
        assert!(us.succeeds(&us.to_string()));
    }
}
