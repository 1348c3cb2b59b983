//! How to reach a cluster.

use windlass_cluster::{Connection, HubLogin, PlainHttp, Settings};

use crate::plan::WorkflowInput;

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
    /// For a run that works on this machine alone.
    None,
}

impl ClusterAccess {
    /// This access, or that to no cluster if the run needs none.
    #[must_use]
    pub fn for_input(self, input: &WorkflowInput) -> Self {
        if input.is_without_cluster() { self.without_cluster() } else { self }
    }

    pub(crate) fn without_cluster(self) -> Self {
        Self { endpoint: ClusterEndpoint::None, settings: Settings::default(), ..self }
    }

    /// The context that the user chose. Like kubectl, it takes an empty name for none.
    pub fn named_context(&self) -> Option<&str> {
        let context = self.connection()?.context.as_deref();
        context.filter(|name| !name.is_empty())
    }

    pub(crate) fn connection(&self) -> Option<&Connection> {
        match &self.endpoint {
            ClusterEndpoint::Kubeconfig(connection) => Some(connection),
            ClusterEndpoint::Hub(..) | ClusterEndpoint::Client(_) | ClusterEndpoint::None => None,
        }
    }
}
