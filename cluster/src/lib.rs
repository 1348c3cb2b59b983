//! Access to a cluster, its hosts and its cloud. Knows no procedure.
//!
//! A [`Cluster`] is an API client bound to one cluster id, with a rate limit, a timeout on each
//! call, and one set of watches that all waits share. [`views`] are the typed objects that it
//! reads.
//!
//! # The fence
//!
//! After [`lease::take`], every write through a [`Cluster`] first checks that the lease is still
//! ours: API writes, commands in pods and over ssh, and OpenStack calls.
//!
//! ```
//! # use windlass_cluster::{Cluster, Patch, views::Node};
//! async fn write(cluster: &Cluster, patch: &Patch) {
//!     let _ = cluster.patch::<Node>(None, "worker-0", patch).await;
//! }
//! ```
//!
//! The unfenced calls, which the lease itself needs, are private to this crate:
//!
//! ```compile_fail,E0624
//! # use windlass_cluster::{Cluster, Patch, views::Node};
//! async fn write(cluster: &Cluster, patch: &Patch) {
//!     let _ = cluster.patch_unfenced::<Node>(None, "worker-0", patch).await;
//! }
//! ```
//!
//! So is the transport, which holds the raw client and the fence:
//!
//! ```compile_fail,E0616
//! fn bypass(cluster: &windlass_cluster::Cluster) {
//!     let _ = &cluster.transport;
//! }
//! ```

mod api;
mod client;
mod clock_check;
pub mod command;
mod connect;
pub mod copies;
mod dry_run;
mod dynamic;
mod error;
pub mod exec;
mod external;
pub mod glob;
pub mod hosts;
pub mod http_client;
pub mod http_get;
mod ids;
pub mod lease;
mod limiter;
mod lost_reads;
mod name;
mod node_index;
pub mod openstack;
pub mod outside;
pub mod own_secrets;
mod plain_http;
mod progress;
mod read_once;
mod read_your_writes;
mod relist;
pub mod replica;
mod sent;
mod server_time;
mod settings;
pub mod shell;
mod snapshot;
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text;
mod token;
mod transport;
pub mod views;
mod watches;
mod wire;
mod x509;
pub mod xdg;

pub use api::{FIELD_MANAGER, Patch, Query};
pub use client::Cluster;
pub use clock_check::ClockFault;
pub use connect::error::{ConnectError, root_cause};
pub use connect::hub::HubEntry;
pub use connect::hub_login::{HubInventory, HubLogin};
pub use connect::kubeconfig::Connection;
pub use connect::plugin::await_login_prompts;
pub use connect::program::ProgramKubeconfig;
pub use dry_run::{DryRunVerdict, DryRunWrite};
pub use dynamic::UntypedObject;
pub use error::{ApiCall, CallError, CallFailure, classify, retry_on_conflict};
pub use external::ExternalTransport;
pub use ids::{
    Channel, ClusterId, HealthCheckName, HostedName, NodeName, PoolName, RenderedConfig, ServerId,
};
pub use lost_reads::repeating_lost_reads;
pub use name::cluster_name;
pub use node_index::{NodeGroup, NodeIndex, PoolNodes};
pub use plain_http::PlainHttp;
pub use progress::CallEvent;
pub use read_once::{RereadingClock, read_once};
pub use relist::LastList;
pub use sent::SentRequest;
pub use settings::Settings;
pub use snapshot::{
    ApiState, Objects, Snapshot, WatchProblem, WatchProblemKind, WatchState, Watches, membership,
};
pub use token::BearerToken;
pub use watches::Snapshots;
pub use x509::CertificateValidity;
