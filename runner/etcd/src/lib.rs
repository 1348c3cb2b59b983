//! A journal in etcd, shared by several workers. Format: docs/dev/journal.md, "In etcd".
//!
//! Every call blocks and may be made from any thread; the network is served by a thread of its own.

mod address;
mod api;
mod claim;
mod commit;
mod damage;
mod error;
mod gateway;
mod head;
mod holdings;
mod inbox;
mod index;
mod journal;
mod keys;
mod memory;
mod notes;
mod options;
mod read;
mod restore;
mod self_test;
mod session;
mod set_aside;
mod store;
mod tls;
mod transfer;
mod values;
mod watch;

pub use address::EtcdAddress;
pub use api::ServerReport;
pub use claim::{EtcdClaim, PreviousHolder};
pub use error::{ErrorText, EtcdError, is_damage};
pub use inbox::{InboxOutcome, InboxRequest};
pub use journal::EtcdJournal;
pub use keys::claim_unit;
pub use options::EtcdOptions;
pub use read::{ChainReport, EtcdRun};
pub use session::EtcdSession;
pub use set_aside::DamagedRun;
pub use store::EtcdStore;
pub use values::SharedValue;
pub use watch::JournalChange;
