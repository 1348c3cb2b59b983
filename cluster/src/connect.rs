//! Connects to a cluster from a kubeconfig, and reconnects when the login expires mid-run.

mod access;
pub(crate) mod certificate;
pub(crate) mod client_source;
pub(crate) mod compression;
pub(crate) mod error;
mod expiry;
mod hive;
pub(crate) mod hub;
pub(crate) mod hub_login;
pub(crate) mod identity;
pub(crate) mod kubeconfig;
mod login;
mod login_end;
pub(crate) mod plugin;
mod pod;
pub(crate) mod program;
pub(crate) mod refusal;
pub(crate) mod related;
mod secret;

use crate::client::Cluster;
use crate::connect::access::ApiAccess;
use crate::connect::error::ConnectError;
use crate::connect::kubeconfig::{Connection, Kubeconfig};
use crate::connect::plugin::Interactivity;
use crate::settings::Settings;

impl Connection {
    /// The kubeconfig's context names; empty if it is unreadable.
    pub fn contexts(&self) -> Vec<String> {
        Kubeconfig::read(self).map_or_default(|kubeconfig| kubeconfig.context_names())
    }

    /// The names of the kubeconfig's contexts that lead to a server, in the form that
    /// [`pinned`](Self::pinned) gives. Empty if the kubeconfig is unreadable.
    pub fn contexts_at(&self, is_server: impl Fn(&str) -> bool) -> Vec<String> {
        let mut found = self.context_servers();
        found.retain(|(_, server)| is_server(server));
        found.into_iter().map(|(name, _)| name).collect()
    }

    /// Each context of the kubeconfig with its server. Empty if the kubeconfig is unreadable.
    pub fn context_servers(&self) -> Vec<(String, String)> {
        let Ok(kubeconfig) = Kubeconfig::read(self) else {
            return Vec::new();
        };
        let with_server = |name: String| {
            let target = kubeconfig.target(Some(&name)).ok()?;
            let server = access::address(target.cluster.server.as_deref()).ok()?;
            Some((name, server.to_string().trim_end_matches('/').to_owned()))
        };
        let names = kubeconfig.context_names().into_iter();
        names.filter_map(with_server).collect()
    }

    /// The same connection, independent of the environment, the working directory and the current
    /// context, and its server's address. `None` if the context can't be resolved.
    pub fn pinned(&self) -> Option<(Self, String)> {
        let kubeconfig = Kubeconfig::read(self).ok()?;
        let named = self.context.as_deref().filter(|name| !name.is_empty());
        let context = named.or(kubeconfig.current_context())?;
        let server = ApiAccess::to(kubeconfig.target(Some(context)).ok()?).ok()?.server();
        let files: Result<Vec<_>, _> = self.files().iter().map(std::path::absolute).collect();
        let files = match files.ok()?.as_slice() {
            [file] => file.clone(),
            files => std::env::join_paths(files).ok()?.into(),
        };
        let pinned = Self { kubeconfig: Some(files), context: Some(context.to_owned()) };
        Some((pinned, server))
    }

    /// Whether the server's identity goes unverified: `insecure-skip-tls-verify` or `http://`.
    pub fn is_unverified(&self) -> bool {
        self.access().is_ok_and(|access| !access.verifies_server())
    }

    fn access(&self) -> Result<ApiAccess, ConnectError> {
        ApiAccess::to(Kubeconfig::read(self)?.target(self.context.as_deref())?)
    }

    /// The named extension of the kubeconfig's cluster. Kubeconfig errors are reported on connect,
    /// not here.
    pub fn extension(&self, name: &str) -> Option<serde_json::Value> {
        let target = Kubeconfig::read(self)
            .and_then(|kubeconfig| kubeconfig.target(self.context.as_deref()))
            .ok()?;
        target.cluster.extension(name).cloned()
    }
}

impl Cluster {
    /// Connects as kubectl would, with the system clock and a modest rate limit.
    pub async fn connect(connection: &Connection) -> Result<Self, ConnectError> {
        Self::connect_with(connection, Settings::default()).await
    }

    /// Connects as kubectl would, with the given settings.
    pub async fn connect_with(
        connection: &Connection,
        settings: Settings,
    ) -> Result<Self, ConnectError> {
        let access = connection.access()?;
        Self::open(connection, access, None, settings, Interactivity::Attended).await
    }

    /// Whether the token is validated by pods in the cluster, and so fails while they have no
    /// network.
    pub async fn login_needs_pods(&self) -> bool {
        match &self.transport.kubeconfig {
            None => false,
            // A hub keeps certificates and service account tokens.
            Some(_) if self.transport.hub_login.is_some() => false,
            Some(connection) => match connection.access() {
                Ok(access) => access.needs_pods().await,
                Err(_) => false,
            },
        }
    }
}

#[cfg(test)]
mod tests;
