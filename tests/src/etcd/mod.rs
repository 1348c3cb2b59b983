//! Real etcd members that a test can kill, freeze and cut off.

mod admin;
pub(crate) mod certificates;
mod members;
mod namespaces;
pub(crate) mod programs;
mod proxy;

pub use members::{EtcdMembers, EtcdSetup, journal_at};
pub use proxy::EtcdProxy;
