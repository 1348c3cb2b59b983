//! Step timeouts and retry limits for waits.

use std::time::Duration;

use windlass_engine::RetryPolicy;

/// Operators settle within 20 minutes of a change; allow three times that.
pub(crate) const HEALTH_LIMIT: Duration = Duration::from_secs(3600);

/// A timed-out wait is retried a few times before escalating to the user.
pub(crate) const WAIT_RETRIES: RetryPolicy = RetryPolicy {
    initial: Duration::from_secs(5),
    factor: 2.0,
    longest: Duration::from_secs(300),
    attempts: 4,
};

/// A node that changes pools without a reboot is done within a minute, and a pool's nodes may take
/// turns.
pub(crate) const WAVE_MOVE_LIMIT: Duration = Duration::from_secs(2 * 3600);
