//! What a cluster client needs besides its server.

use std::sync::Arc;
use std::time::Duration;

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
    /// How long a read may be silent, for a caller that can do without the cluster. Neither the login
    /// nor a write has this limit.
    pub silence_limit: Option<Duration>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock),
            external: ExternalTransport::default(),
            cloud: None,
            silence_limit: None,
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
            silence_limit: None,
        }
    }

    #[must_use]
    pub fn with_cloud(self, cloud: Option<CloudAccess>) -> Self {
        Self { cloud, ..self }
    }
}
