//! Identifies a cluster, and checks that a renewed login still leads to the same one.

use kube::Client;

use crate::connect::error::ConnectError;
use crate::connect::kubeconfig::Connection;
use crate::connect::plugin::Interactivity;
use crate::error::CallError;
use crate::ids::ClusterId;
use crate::transport::{ApiTransport, get_unfenced};
use crate::views::{ClusterVersion, Namespace, View as _};

/// Which cluster it is.
pub(crate) struct ClusterIdentity {
    /// The id that OpenShift gave it, else the uid of its namespace `kube-system`, which lives as long as the cluster.
    pub(crate) id: ClusterId,
    pub(crate) is_openshift: bool,
}

/// Asks which cluster it is, with a client that is not in place yet if one is given; `None` if it tells neither id.
pub(crate) async fn identify(
    transport: &ApiTransport,
    candidate: Option<kube::Client>,
) -> Result<Option<ClusterIdentity>, CallError> {
    let version = get_unfenced::<ClusterVersion>(transport, candidate.clone(), None, "version").await?;
    let is_openshift = version.is_some();
    if let Some(id) = version.map(|version| version.spec.cluster_id).filter(|id| !id.is_empty()) {
        return Ok(Some(ClusterIdentity { id: ClusterId::new(id), is_openshift }));
    }
    let namespace = get_unfenced::<Namespace>(transport, candidate, None, "kube-system").await?;
    Ok(namespace.map(|namespace| ClusterIdentity { id: ClusterId::new(namespace.uid_text()), is_openshift }))
}

/// Reads the kubeconfig again after the login has ended, and puts the new client in place if it is accepted *by the
/// same cluster*: a context may have moved on in the meantime.
pub(crate) async fn renew(transport: &ApiTransport, id: &ClusterId) {
    let candidate = match &transport.kubeconfig {
        None => None,
        Some(connection) => match fresh_client(connection).await {
            Ok(client) => Some(client),
            Err(error) => return transport.note_renewal(error.to_string()),
        },
    };
    match identify(transport, candidate.clone()).await {
        Ok(Some(found)) if found.id == *id => {
            transport.note_login(false);
            transport.replace_client(candidate);
        }
        Ok(found) => {
            let found = found.map_or_else(|| "a cluster without an id".to_owned(), |found| format!("cluster {}", found.id));
            transport.note_renewal(format!("the kubeconfig now leads to {found}, this run belongs to cluster {id}"));
        }
        // Still ended, or not reachable: whoever waits tries again.
        Err(_) => {}
    }
}

async fn fresh_client(connection: &Connection) -> Result<Client, ConnectError> {
    connection.access()?.client(Interactivity::Unattended).await
}
