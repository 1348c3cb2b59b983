//! Selects the update service and the target: the newest release, a version, one with accepted
//! risks, or a digest.
//!
//! Sources: the ClusterVersion API (`availableUpdates`, `conditionalUpdates`, `desiredUpdate`), the
//! update graph format, and the vendor's procedures for conditional and disconnected updates.

mod by_digest;
mod choose;
mod disconnected;
mod offers;
mod resolve;
mod risks;
mod upstream;

pub use disconnected::{CheckDisconnected, Disconnected, DisconnectedFinding};
pub use resolve::{ResolveTarget, Risk, UpdateTarget, Wanted};
pub use risks::{CheckRisks, RisksChecked};
pub use upstream::{SetUpstream, UpstreamSet, check_address};

pub(crate) use resolve::is_unfinished;
