//! Several workers on one journal in etcd: who drives what, and how a request reaches a run.

mod blocking;
mod board;
mod deliver;
mod member;
mod publish;
mod relay;
mod stall;

pub(crate) use blocking::{on_own_thread, unblocked};
pub(crate) use board::JournalBoard;
pub(crate) use deliver::{RequestRules, deliver};
pub use member::{JournalMember, UnitClaim};
pub(crate) use relay::{JournalRelay, RelayedGroup};
pub(crate) use stall::StallGuard;
