//! Reboots that happen once: each host is told to reboot at a time, by a unit that ends only the boot that was journaled, and nothing
//! has to reach it at that time any more. Or its cloud reboots it at once, and is asked what it did before it is told again.
//!
//! In the order of a migration: [`CheckLogins`] or [`CheckServers`], [`ReadBoots`], [`ArmReboot`] or [`ReadServers`] and [`RebootServer`],
//! as the [`RebootMethod`] is, [`AwaitReboots`].

mod arm;
mod boots;
mod daemon;
mod host;
mod login;
mod method;
mod nova;
mod reachability;
mod server_status;
mod servers;
mod ssh;
mod wait;

pub use arm::{ArmReboot, RebootArmed};
pub use boots::{Boot, Boots, ReadBoots};
pub use login::{CheckLogins, Logins};
pub use method::RebootMethod;
pub use nova::{RebootServer, ServerRebooted};
pub use reachability::describe_reachability;
pub use servers::{CheckServers, HostServer, HostServers, ReadServers};
pub use wait::{AwaitReboots, Rebooted};

pub(super) use daemon::Daemon;
