//! The parts of the OpenStack API that the procedures need.
//!
//! A thin client on the cluster client's HTTP and TLS stack. Credentials come from `clouds.yaml`
//! ([`clouds`]), and tokens and endpoints from Keystone (`login`). Objects are read, listed and
//! deleted by ID (`calls`, `objects`). Credentials leave this module only for Keystone; tokens stay
//! in memory.

mod calls;
pub mod clouds;
mod login;
mod objects;
mod wire;

pub(crate) use calls::Clouds;
pub use calls::{Cloud, CloudError};
pub use clouds::{CloudAccess, Secret};
pub use objects::{
    Balancer, CloudService, FloatingIp, GroupRule, Network, Port, Resource, Router, SecurityGroup,
    Server, SubPort, Subnet, SubnetPool, Trunk,
};
