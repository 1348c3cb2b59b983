//! Expected durations.

use std::iter::Sum;

use serde::{Deserialize, Serialize};

/// The median and 90th percentile of a duration.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Spread {
    pub p50_seconds: u64,
    pub p90_seconds: u64,
}

impl Spread {
    pub const ZERO: Self = Self::seconds(0);

    /// Three healthy samples 30 seconds apart, or slow operators.
    pub const SETTLE: Self = Self { p50_seconds: 60, p90_seconds: 20 * 60 };

    /// Rendering a pool, or moving nodes between pools without a reboot.
    pub const RECONCILE: Self = Self { p50_seconds: 60, p90_seconds: 10 * 60 };

    /// A pod restart, or a database reaching consensus.
    pub const POD_RESTART: Self = Self { p50_seconds: 20, p90_seconds: 2 * 60 };

    /// A rolling restart of a few pods.
    pub const POD_ROLLOUT: Self = Self { p50_seconds: 2 * 60, p90_seconds: 6 * 60 };

    /// A copy of a few megabytes, or a short-lived pod on a node.
    pub const COPY: Self = Self { p50_seconds: 10, p90_seconds: 60 };

    /// All nodes boot at once, and the API comes back with the control plane.
    pub const REBOOT_ALL: Self = Self { p50_seconds: 15 * 60, p90_seconds: 45 * 60 };

    /// A network plugin's pods start or restart on all nodes.
    pub const DAEMON_ROLLOUT: Self = Self { p50_seconds: 5 * 60, p90_seconds: 20 * 60 };

    /// One read or one write.
    pub const REQUEST: Self = Self { p50_seconds: 1, p90_seconds: 5 };

    pub const fn seconds(seconds: u64) -> Self {
        Self { p50_seconds: seconds, p90_seconds: seconds }
    }

    #[must_use]
    pub const fn plus(self, other: Self) -> Self {
        Self {
            p50_seconds: self.p50_seconds.saturating_add(other.p50_seconds),
            p90_seconds: self.p90_seconds.saturating_add(other.p90_seconds),
        }
    }

    pub const fn minutes(p50: u64, p90: u64) -> Self {
        Self { p50_seconds: p50 * 60, p90_seconds: p90 * 60 }
    }

    /// Scales to `rounds` sequential rounds. The p90 scales linearly: a pool's rounds share
    /// hardware and PDBs, so they do not average out.
    #[must_use]
    pub const fn times(self, rounds: u64) -> Self {
        Self {
            p50_seconds: self.p50_seconds.saturating_mul(rounds),
            p90_seconds: self.p90_seconds.saturating_mul(rounds),
        }
    }
}

impl Sum for Spread {
    fn sum<I: Iterator<Item = Self>>(spreads: I) -> Self {
        spreads.fold(Self::ZERO, Self::plus)
    }
}
