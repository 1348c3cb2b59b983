//! From a kubeconfig to a cluster, and back again when the login has ended in mid-run.

mod access;
mod certificate;
pub(crate) mod error;
mod http_client;
pub(crate) mod identity;
pub(crate) mod kubeconfig;
mod login;
mod plugin;
pub(crate) mod refusal;

use crate::client::{Cluster, Settings};
use crate::connect::access::ApiAccess;
use crate::connect::error::ConnectError;
use crate::connect::kubeconfig::{Connection, Kubeconfig};
use crate::connect::plugin::Interactivity;
use crate::limiter::Limiter;
use crate::transport::ApiTransport;

impl Connection {
    /// The names of the contexts that the kubeconfig has; none if it can't be read.
    pub fn contexts(&self) -> Vec<String> {
        Kubeconfig::read(self).map(|kubeconfig| kubeconfig.context_names()).unwrap_or_default()
    }

    /// Whether the kubeconfig takes any server for the cluster: it has `insecure-skip-tls-verify`, or `http://`.
    pub fn is_unverified(&self) -> bool {
        self.access().is_ok_and(|access| !access.verifies_server())
    }

    fn access(&self) -> Result<ApiAccess, ConnectError> {
        ApiAccess::to(Kubeconfig::read(self)?.target(self.context.as_deref())?)
    }

    /// What the kubeconfig's cluster has under this name among its extensions. Whatever is wrong with a kubeconfig is said when connecting.
    pub fn extension(&self, name: &str) -> Option<serde_json::Value> {
        let target = Kubeconfig::read(self).and_then(|kubeconfig| kubeconfig.target(self.context.as_deref())).ok()?;
        target.cluster.extension(name).cloned()
    }
}

impl Cluster {
    /// Connects as kubectl would, with the machine's clock and a polite number of calls.
    pub async fn connect(connection: &Connection) -> Result<Self, ConnectError> {
        Self::connect_with(connection, Settings::default()).await
    }

    /// Connects as kubectl would, in the given surroundings.
    pub async fn connect_with(connection: &Connection, settings: Settings) -> Result<Self, ConnectError> {
        let access = connection.access()?;
        let (address, proxy) = (access.server(), access.proxy.clone());
        let client = access.client(Interactivity::Attended).await?;
        let mut transport = ApiTransport::new(Some(connection.clone()), client, Limiter::new(settings.budget), settings.clock);
        transport.address = address;
        transport.proxy = proxy;
        Self::over(transport, settings.external, settings.cloud).await
    }

    /// Whether the login is a token that only pods of the cluster can check: nobody is let in by it while they have no network.
    pub async fn login_needs_pods(&self) -> bool {
        match &self.transport.kubeconfig {
            None => false,
            Some(connection) => match connection.access() {
                Ok(access) => access.needs_pods().await,
                Err(_) => false,
            },
        }
    }
}

#[cfg(test)]
mod tests;
