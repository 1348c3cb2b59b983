//! The journal as its users see it: conformance, format, damage, store, lock, readers.

mod coded;
mod conformance;
mod contract;
mod damage;
mod forged;
mod format;
mod model;
mod opening;
mod pruning;
mod reading;
mod repair;
mod store;
mod store_damage;
mod support;
