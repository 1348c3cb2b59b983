//! The cluster's cloud: the parts of Keystone, Neutron, Octavia and Nova that maintenance needs.
//!
//! They share the Kubernetes API's address, each under its own path, as listed in a token's
//! catalog. They use the cluster's clock. Responses for in-use, pending or missing resources match
//! the real services.

mod account;
mod catalog;
mod compute;
mod handle;
mod identity;
mod load_balancer;
mod network;
mod protocol;
mod service;
mod state;

pub use account::Account;
pub(crate) use compute::server;
pub use handle::OpenStack;
pub(crate) use load_balancer::balancer;
pub(crate) use network::objects;
pub(crate) use state::CloudState;
pub use state::{CloudKind, CloudObject, CloudOwner, CloudRecord};
