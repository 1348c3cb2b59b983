//! Decides whether the lease can be acquired. Pure: uses the lease and how long it has been
//! unchanged on our clock.

use std::time::Duration;

use tokio::time::Instant;
use windlass_engine::Timestamp;

use super::Holder;
use super::record::LeaseRecord;

/// The decision on a lease.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LeaseDecision {
    /// Acquire it. With `from_other`, another holder's writes may still be in flight.
    Take { from_other: bool },
    /// Keep watching to see whether the holder is alive.
    Watch,
    /// The holder is alive.
    Refuse,
}

/// Tracks a holder's liveness.
#[derive(Default, Debug)]
pub(super) struct HolderWatch {
    seen: Option<LeaseHeartbeat>,
    /// Since when it has been observed unchanged.
    since: Option<Instant>,
}

/// The fields a live holder changes. The timestamp is opaque and only compared for equality.
#[derive(Clone, PartialEq, Eq, Debug)]
struct LeaseHeartbeat {
    holder: String,
    epoch: u64,
    renewed: Option<Timestamp>,
}

impl HolderWatch {
    /// Evaluates a reading taken now, by our clock. A holder keeps the lease for one term without
    /// renewing. `us` is `None` until our journal has an ID.
    pub(super) fn judge(
        &mut self,
        current: Option<&LeaseRecord>,
        us: Option<&Holder>,
        force: bool,
        now: Instant,
        term: Duration,
    ) -> LeaseDecision {
        let Some(current) = current.filter(|current| !current.is_free()) else {
            return LeaseDecision::Take { from_other: false };
        };
        if us.is_some_and(|us| us.succeeds(&current.holder)) {
            return LeaseDecision::Take { from_other: false };
        }
        if force || us.is_some_and(|us| us.outranks(&current.holder)) {
            return LeaseDecision::Take { from_other: true };
        }
        let pulse = LeaseHeartbeat {
            holder: current.holder.clone(),
            epoch: current.epoch,
            renewed: current.owner.renewed,
        };
        match &self.seen {
            Some(seen) if *seen != pulse => return LeaseDecision::Refuse,
            Some(_) => {}
            None => self.seen = Some(pulse),
        }
        let since = *self.since.get_or_insert(now);
        if now.duration_since(since) >= term {
            LeaseDecision::Take { from_other: true }
        } else {
            LeaseDecision::Watch
        }
    }

    /// The cluster was unreachable, perhaps for the holder too, so the observation restarts.
    pub(super) fn interrupted(&mut self) {
        self.since = None;
    }
}

#[cfg(test)]
mod tests {
    use chrono::{DateTime, Utc};

    use super::*;
    use crate::lease::TERM;
    use crate::lease::record::LeaseOwner;

    const US: &str = "laptop-1.a/j1/s2";

    fn us() -> Holder {
        Holder { home: "laptop-1.a".to_owned(), journal: "j1".to_owned(), start: "s2".to_owned() }
    }

    fn held(holder: &str, epoch: u64, renewed_second: i64) -> LeaseRecord {
        let at: DateTime<Utc> = DateTime::from_timestamp(renewed_second, 0).unwrap();
        let owner = LeaseOwner { renewed: Some(at.into()), ..LeaseOwner::default() };
        let holder = holder.to_owned();
        let term = TERM;
        LeaseRecord {
            version: "1".to_owned(),
            holder,
            epoch,
            term,
            owner,
            adopted: std::collections::BTreeMap::default(),
            positions: std::collections::BTreeMap::default(),
            stops: crate::lease::StopList::default(),
        }
    }

    /// Feeds in readings at the given seconds and checks the last decision.
    fn check(readings: &[(u64, Option<LeaseRecord>)], force: bool, expect: LeaseDecision) {
        let mut watch = HolderWatch::default();
        let zero = Instant::now();
        let mut last = LeaseDecision::Watch;
        for (second, current) in readings {
            assert_eq!(last, LeaseDecision::Watch, "more was read than needed: {readings:?}");
            last = watch.judge(
                current.as_ref(),
                Some(&us()),
                force,
                zero + Duration::from_secs(*second),
                TERM,
            );
        }
        assert_eq!(last, expect, "{readings:?}");
    }

    #[test]
    fn lease_is_acquired_when_free_ours_or_observed_to_expire() {
        let free = LeaseDecision::Take { from_other: false };
        let other = LeaseDecision::Take { from_other: true };
        check(&[(0, None)], false, free);
        check(&[(0, Some(held("", 3, 0)))], false, free);
        check(&[(0, Some(held(US, 3, 0)))], false, free);
        check(&[(0, Some(held("laptop-1.a/j1/s1", 3, 0)))], false, free);
        // A copy of our journal, on another machine or at another path.
        check(&[(0, Some(held("laptop-2.a/j1/s1", 3, 0)))], false, LeaseDecision::Watch);
        check(&[(0, Some(held("laptop-1.b/j1/s1", 3, 0)))], false, LeaseDecision::Watch);
        let a = |second| Some(held("laptop-9.z/j9/s1", 3, second));
        check(&[(0, a(0)), (59, a(0))], false, LeaseDecision::Watch);
        check(&[(0, a(0)), (59, a(0)), (60, a(0))], false, other);
        check(&[(0, a(0)), (5, a(15))], false, LeaseDecision::Refuse);
        check(
            &[(0, a(0)), (5, Some(held("laptop-9.z/j9/s1", 4, 0)))],
            false,
            LeaseDecision::Refuse,
        );
        check(
            &[(0, a(0)), (5, Some(held("laptop-8.z/j8/s1", 3, 0)))],
            false,
            LeaseDecision::Refuse,
        );
        check(&[(0, a(0)), (5, Some(held("", 3, 20)))], false, free);
        check(&[(0, a(0))], true, other);
        // Their clock is years off, which must not matter.
        for seconds in [0, 4_000_000_000] {
            check(&[(0, a(seconds))], false, LeaseDecision::Watch);
        }
    }

    #[test]
    fn api_outage_does_not_count_against_the_holder() {
        let zero = Instant::now();
        let lease = held("laptop-9.z/j9/s1", 3, 0);
        let mut watch = HolderWatch::default();
        let at = |second, watch: &mut HolderWatch| {
            watch.judge(Some(&lease), Some(&us()), false, zero + Duration::from_secs(second), TERM)
        };
        assert_eq!(at(0, &mut watch), LeaseDecision::Watch);
        watch.interrupted();
        assert_eq!(at(600, &mut watch), LeaseDecision::Watch);
        assert_eq!(at(659, &mut watch), LeaseDecision::Watch);
        assert_eq!(at(660, &mut watch), LeaseDecision::Take { from_other: true });
    }
}
