//! The limits that several activities on a hosted cluster share.

use std::time::Duration;

use super::etcd::TRANSFER_LIMIT;
use crate::card::{ActivityOptions, HEALTH_LIMIT, Spread, minutes, slow, waits};

/// Velero itself gives up on the copy of a volume after four hours.
pub(super) const VELERO: Duration = minutes(4 * 60 + 10);

/// An update service or a hosted API may be out of reach, and etcd takes minutes to hash its keys.
pub(super) fn checks() -> ActivityOptions {
    slow(minutes(10))
}

/// A step copies a database once, and reads it a few times where it is.
pub(super) fn on_disk() -> ActivityOptions {
    slow(TRANSFER_LIMIT.saturating_mul(2))
}

/// A wait for something that takes this long.
pub(super) fn waits_for(expected: Spread) -> ActivityOptions {
    let p90 = Duration::from_secs(expected.p90_seconds);
    waits(p90.saturating_mul(2).max(HEALTH_LIMIT))
}
