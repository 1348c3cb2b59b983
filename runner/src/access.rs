//! How to reach a cluster.

use windlass_cluster::{Connection, HubLogin, PlainHttp, Settings};

/// Each operation has its own connection, because each is fenced by one lease.
#[derive(Clone)]
pub struct ClusterAccess {
    pub endpoint: ClusterEndpoint,
    pub settings: Settings,
    pub plain_http: PlainHttp,
}

#[derive(Clone)]
pub enum ClusterEndpoint {
    Kubeconfig(Connection),
    /// A hub, and where it keeps the login.
    Hub(Connection, HubLogin),
    /// An existing client, such as one for an API server in this process.
    Client(kube::Client),
}

impl ClusterAccess {
    /// The context that the user chose. Like kubectl, it takes an empty name for none.
    pub fn named_context(&self) -> Option<&str> {
        let context = self.connection()?.context.as_deref();
        context.filter(|name| !name.is_empty())
    }

    pub(crate) fn connection(&self) -> Option<&Connection> {
        match &self.endpoint {
            ClusterEndpoint::Kubeconfig(connection) => Some(connection),
            ClusterEndpoint::Hub(..) | ClusterEndpoint::Client(_) => None,
        }
    }
}
