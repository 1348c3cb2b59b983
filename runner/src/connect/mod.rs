//! Finding a cluster and connecting to it.

pub(crate) mod access;
pub(crate) mod cluster;
pub(crate) mod contexts;
pub(crate) mod in_turns;
pub(crate) mod locate;
pub(crate) mod look;
mod open;
pub(crate) mod own_cluster;
pub(crate) mod own_etcd;
pub(crate) mod recent;
pub(crate) mod reconnect;
