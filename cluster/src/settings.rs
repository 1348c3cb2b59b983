//! What a cluster client needs besides its server.

use std::sync::Arc;

use windlass_engine::{Clock, SystemClock};

use crate::external::ExternalTransport;
use crate::openstack::CloudAccess;

/// The environment of a cluster client.
#[derive(Clone)]
pub struct Settings {
    pub clock: Arc<dyn Clock>,
    pub external: ExternalTransport,
    /// Cloud credentials to use instead of `clouds.yaml`.
    pub cloud: Option<CloudAccess>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock),
            external: ExternalTransport::default(),
            cloud: None,
        }
    }
}

impl Settings {
    /// For a simulated cluster: its clock, and the simulator as the far end of all connections.
    pub fn simulated(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            external: ExternalTransport::simulated_hosts(),
            cloud: None,
        }
    }

    #[must_use]
    pub fn with_cloud(self, cloud: Option<CloudAccess>) -> Self {
        Self { cloud, ..self }
    }
}
