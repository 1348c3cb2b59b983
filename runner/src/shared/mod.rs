//! Several workers on one journal in etcd: who drives what, and how a request reaches a run.

mod blocking;
mod board;
mod contexts;
mod deliver;
mod health;
mod member;
mod outage;
mod publish;
mod reachability;
mod relay;
mod sound;

pub use blocking::{on_own_thread, on_own_thread_with, unblocked};
pub(crate) use board::JournalBoard;
pub(crate) use contexts::SharedContexts;
pub(crate) use deliver::{RequestRules, deliver};
pub use member::{JournalMember, UnitClaim};
pub use outage::JournalOutage;
pub(crate) use relay::{JournalRelay, RelayedGroup};
pub(crate) use sound::SoundRuns;
