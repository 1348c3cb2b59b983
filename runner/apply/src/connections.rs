//! How this process reaches clusters.

use std::sync::Arc;

use windlass_cluster::{Connection, PlainHttp, Settings};
use windlass_runner::{ClusterAccess, ClusterEndpoint};

/// Gives the clock and the surroundings of the cluster behind a connection.
pub type ConnectionSettings = Arc<dyn Fn(&Connection) -> Settings + Send + Sync>;

#[derive(Clone)]
pub struct Connections {
    /// What `--kubeconfig` and `--context` name.
    pub named: Connection,
    pub settings: ConnectionSettings,
    /// The hosts of `--allow-http`.
    pub allow_http: Vec<String>,
}

impl Connections {
    /// The cluster that the global options name.
    pub fn own(&self) -> ClusterAccess {
        self.to(ClusterEndpoint::Kubeconfig(self.named.clone()))
    }

    pub fn to(&self, endpoint: ClusterEndpoint) -> ClusterAccess {
        let settings = match &endpoint {
            ClusterEndpoint::Kubeconfig(connection) | ClusterEndpoint::Hub(connection, _) => {
                (self.settings)(connection)
            }
            ClusterEndpoint::Client(_) | ClusterEndpoint::None => Settings::default(),
        };
        ClusterAccess { settings, endpoint, plain_http: PlainHttp(self.allow_http.clone()) }
    }
}
