//! The host of a runner whose clusters live in its own process.

use std::sync::Arc;

use windlass_cluster::Connection;
use windlass_engine::Clock;

/// Replaces the network, the clock and the randomness of a machine. Unlike in a rehearsal, contexts, leases and
/// replicas work as usual.
pub trait SimulatedHost: Send + Sync {
    /// A client for the server of a kubeconfig's context.
    fn client(&self, connection: &Connection) -> kube::Client;

    fn clock(&self) -> Arc<dyn Clock>;

    /// The random part of a new run's id.
    fn entropy(&self) -> [u8; 10];

    /// Who is logged in, unless that is the user of this process.
    fn user(&self) -> Option<String>;
}
