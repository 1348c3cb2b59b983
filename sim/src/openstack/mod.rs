//! The cloud under the cluster: Keystone, Neutron, Octavia and Nova, as far as the maintenance of a cluster needs them.
//!
//! They answer at the address of the Kubernetes API, each under its own path; the catalog in a token's body names these. Time is that
//! of the cluster. What they answer where something is in use, pending or gone is what the real services answer.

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

pub use account::SimAccount;
pub(crate) use compute::server;
pub use handle::OpenStack;
pub(crate) use load_balancer::balancer;
pub(crate) use network::objects;
pub(crate) use service::serves;
pub(crate) use state::CloudState;
pub use state::{CloudKind, CloudObject, CloudOwner, CloudRecord};
