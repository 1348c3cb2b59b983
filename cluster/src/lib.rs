//! Access to a cluster, its hosts and its cloud. Knows no procedure.
//!
//! A [`Cluster`] is an API client bound to one cluster id, with a rate limit, a deadline on each
//! call, and one set of watches that all waits share. [`views`] are the typed objects that it reads.

mod client;
pub mod command;
mod connect;
pub mod copies;
pub mod dynamic;
pub mod encoding;
mod error;
pub mod exec;
pub mod hosts;
mod ids;
pub mod lease;
mod limiter;
mod name;
pub mod openstack;
mod plain_http;
mod read_your_writes;
pub mod replica;
mod server_time;
pub mod shell;
mod snapshot;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text;
pub mod transport;
pub mod views;
mod watches;

pub use client::{Cluster, FIELD_MANAGER, Patch, Query, Settings};
pub use connect::{ConnectError, Connection};
pub use error::{Call, CallError, Failure, classify};
pub use ids::{Channel, ClusterId, HealthCheckName, NodeName, PoolName, RenderedConfig, ServerId};
pub use limiter::CallBudget;
pub use name::cluster_name;
pub use plain_http::PlainHttp;
pub use snapshot::{ApiState, Objects, Snapshot, Trouble, TroubleSort, WatchState, Watches, membership};
