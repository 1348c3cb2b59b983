//! Opens a connection to an endpoint.

use windlass_cluster::{Cluster, ConnectError};

use super::access::{ClusterAccess, ClusterEndpoint};
use crate::host::simulated::SimulatedHost;

/// A login plugin runs only if this process has no credentials from it yet.
pub(super) async fn open_connection(
    host: Option<&dyn SimulatedHost>,
    access: &ClusterAccess,
) -> Result<Cluster, ConnectError> {
    let settings = access.settings.clone();
    let cluster = match (&access.endpoint, host) {
        (ClusterEndpoint::Kubeconfig(connection), Some(host)) => {
            Cluster::from_client_of(connection, host.client(connection), settings).await?
        }
        (ClusterEndpoint::Kubeconfig(connection), None) => {
            Cluster::connect_with(connection, settings).await?
        }
        (ClusterEndpoint::Hub(hub, login), _) => {
            Cluster::connect_through(hub, login, settings).await?
        }
        (ClusterEndpoint::Client(client), _) => {
            Cluster::from_client(client.clone(), settings).await?
        }
        (ClusterEndpoint::None, _) => Cluster::none(settings),
    };
    Ok(cluster.allowing(access.plain_http.clone()))
}
