//! Exclusive access to a cluster: a worker acquires one Lease before driving anything, and keeps
//! renewing it.
//!
//! The lease alone is not enough: a suspended laptop does not know it has expired. So each write
//! checks the lease first (`fence`), and a takeover waits until the previous holder's writes can no
//! longer be in flight ([`take`]). No decision compares two clocks: liveness is determined by
//! watching renewals for a full term on the local clock.

mod decide;
pub(crate) mod fence;
mod holder;
mod keep;
mod positions;
mod record;
mod stops;
mod stored_positions;
mod stored_stops;
mod take;

pub use holder::{Claim, HeldLeases, Holder};
pub use keep::{LeaseGuard, NO_LOGIN_TO_RENEW, ReleaseOutcome};
pub use positions::RunPositions;
pub use record::LeaseRecord;
pub use record::{Adopter, LeaseOwner, Lost};
pub use stops::{MAX_STOP_TEXT, MAX_STOPS, STOP_PREFIX, Stop, StopKind, StopList};
pub use stored_positions::{read_positions, write_position};
pub use stored_stops::{edit_stops, lift_stop, read_stops};
pub use take::{AcquireMode, LeaseError, OnProgress, check_available, read, take};

use std::time::Duration;

/// The namespace for windlass's own objects.
pub const NAMESPACE: &str = "windlass";
pub const NAME: &str = "windlass";

/// Lease duration without renewal; a rebooting API server may cost four renewals.
const TERM: Duration = Duration::from_secs(60);
/// Caps the observation time, even for a hand-edited lease.
const LONGEST_TERM: Duration = Duration::from_secs(300);
/// A quarter of the term.
const RENEW_EVERY: Duration = Duration::from_secs(15);
/// Retry delay after a failed renewal, and poll interval while watching a holder.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A write must be sent this soon after the lease check, or the check is repeated.
const LEAVES_WITHIN: Duration = Duration::from_secs(5);
/// How long after its lease check a write may take effect: sending, connecting, and the server's
/// own one-minute timeout. This covers the call's timeout.
const SETTLES_WITHIN: Duration = Duration::from_secs(90);
