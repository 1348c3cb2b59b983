//! What Kuryr leaves behind in the cloud, and in the cluster, once another plugin has taken over: found and written down by id before
//! anything that names it is deleted, then deleted in the order in which one thing needs another.
//!
//! Nothing is deleted by a name, a description or a filter: only by an id that was captured, and only if the object carries the tag of
//! this cluster when its turn comes.

pub mod capture;
pub mod delete;
pub mod detach;
pub mod exposed;
pub mod finalizers;
mod inventory;
pub mod ports;
mod rbac;
pub mod remains;
pub mod sweep;

pub use inventory::{CloudObjectRef, KuryrInventory, KuryrNet, KuryrRemains, KuryrRouter, KuryrTrunk};
