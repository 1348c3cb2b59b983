//! What a cluster client needs besides its server.

use std::sync::Arc;

use windlass_engine::{Clock, SystemClock};

use crate::external::ExternalTransport;
use crate::limiter::CallBudget;
use crate::openstack::CloudAccess;

/// The environment of a cluster client.
#[derive(Clone)]
pub struct Settings {
    pub clock: Arc<dyn Clock>,
    /// API rate limit; `None` is unlimited.
    pub budget: Option<CallBudget>,
    pub external: ExternalTransport,
    /// Cloud credentials to use instead of `clouds.yaml`.
    pub cloud: Option<CloudAccess>,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock),
            budget: Some(CallBudget::POLITE),
            external: ExternalTransport::default(),
            cloud: None,
        }
    }
}

impl Settings {
    /// For a simulated cluster: its clock, no rate limit and no hosts.
    pub fn simulated(clock: Arc<dyn Clock>) -> Self {
        Self {
            clock,
            budget: None,
            external: ExternalTransport::simulated_hosts(),
            cloud: None,
        }
    }

    #[must_use]
    pub fn with_cloud(self, cloud: Option<CloudAccess>) -> Self {
        Self { cloud, ..self }
    }
}
