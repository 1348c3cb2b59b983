//! The limits that several activities on a hosted cluster share.

use std::time::Duration;

use windlass_common::card::{ActivityOptions, HEALTH_LIMIT, Spread, minutes, slow, waits};

use crate::etcd::TRANSFER_LIMIT;

/// Velero itself gives up on the copy of a volume after four hours.
pub(crate) const VELERO: Duration = minutes(4 * 60 + 10);

/// An update service or a hosted API may be out of reach, and etcd takes minutes to hash its keys.
pub(crate) fn checks() -> ActivityOptions {
    slow(minutes(10))
}

/// A step copies a database once, and reads it a few times where it is.
pub(crate) fn on_disk() -> ActivityOptions {
    slow(TRANSFER_LIMIT.saturating_mul(2))
}

/// A wait for something that takes this long.
pub(crate) fn waits_for(expected: Spread) -> ActivityOptions {
    let p90 = Duration::from_secs(expected.p90_seconds);
    waits(p90.saturating_mul(2).max(HEALTH_LIMIT))
}
