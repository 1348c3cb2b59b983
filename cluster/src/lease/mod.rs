//! Who may drive a cluster: one Lease in it, which a worker takes before it drives anything and renews while it does.
//!
//! The lease alone would not be enough: a laptop that slept does not know that its time is over. So each write looks at
//! the lease first and is not sent unless it is still ours (`fence`), and whoever takes the lease from somebody else
//! waits until nothing of theirs can be on its way any more ([`take`]). No decision compares two clocks: whether a holder
//! lives is seen in renewals that are watched for a whole term on one's own.

mod decide;
pub(crate) mod fence;
mod holder;
mod keep;
mod record;
mod take;

pub use holder::{Claim, Holder};
pub use keep::{LeaseGuard, ReleaseOutcome};
pub use record::LeaseRecord;
pub use record::{Adopter, LeaseOwner, Lost};
pub use take::{AcquireMode, LeaseError, OnProgress, adopted_by_others, check_available, take};

use std::time::Duration;

/// The namespace of what windlass keeps in a cluster.
pub const NAMESPACE: &str = "windlass";
/// The lease's name.
pub const NAME: &str = "windlass";

/// How long a holder that is not heard of keeps the lease: four renewals may be lost to a rebooting API server.
const TERM: Duration = Duration::from_secs(60);
/// Whatever a lease says that somebody wrote by hand, its holder is watched for no longer.
const LONGEST_TERM: Duration = Duration::from_secs(300);
/// A quarter of the term.
const RENEW_EVERY: Duration = Duration::from_secs(15);
/// After a renewal that failed; also how often the lease is looked at while its holder is watched.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// A write leaves so soon after the look at the lease, or another look is taken.
const LEAVES_WITHIN: Duration = Duration::from_secs(5);
/// Until this long after its look a write may still take effect: it left, its connection came about, and the server
/// itself gives a request up after a minute, whatever the caller does. The call's own limit lies within.
const SETTLES_WITHIN: Duration = Duration::from_secs(90);
