//! Identifies a cluster, and checks that a renewed login still leads to the same one.

use kube::Client;

use crate::connect::error::ConnectError;
use crate::connect::kubeconfig::Connection;
use crate::connect::plugin::Attendance;
use crate::error::CallError;
use crate::ids::ClusterId;
use crate::transport::{Link, read_alone};
use crate::views::{ClusterVersion, Namespace, View as _};

/// Which cluster it is.
pub(crate) struct Identity {
    /// The id that OpenShift gave it, else the uid of its namespace `kube-system`, which lives as long as the cluster.
    pub(crate) id: ClusterId,
    pub(crate) is_openshift: bool,
}

/// Asks which cluster it is, with a client that is not in place yet if one is given; `None` if it tells neither id.
pub(crate) async fn identify(link: &Link, candidate: Option<kube::Client>) -> Result<Option<Identity>, CallError> {
    let version = read_alone::<ClusterVersion>(link, candidate.clone(), None, "version").await?;
    let is_openshift = version.is_some();
    if let Some(id) = version.map(|version| version.spec.cluster_id).filter(|id| !id.is_empty()) {
        return Ok(Some(Identity { id: ClusterId::new(id), is_openshift }));
    }
    let namespace = read_alone::<Namespace>(link, candidate, None, "kube-system").await?;
    Ok(namespace.map(|namespace| Identity { id: ClusterId::new(namespace.uid_text()), is_openshift }))
}

/// Reads the kubeconfig again after the login has ended, and puts the new client in place if it is accepted *by the
/// same cluster*: a context may have moved on in the meantime.
pub(crate) async fn renew(link: &Link, id: &ClusterId) {
    let candidate = match &link.kubeconfig {
        None => None,
        Some(connection) => match fresh_client(connection).await {
            Ok(client) => Some(client),
            Err(error) => return link.note_renewal(error.to_string()),
        },
    };
    match identify(link, candidate.clone()).await {
        Ok(Some(found)) if found.id == *id => {
            link.note_login(false);
            link.replace_client(candidate);
        }
        Ok(found) => {
            let found = found.map_or_else(|| "a cluster without an id".to_owned(), |found| format!("cluster {}", found.id));
            link.note_renewal(format!("the kubeconfig now leads to {found}, this run belongs to cluster {id}"));
        }
        // Still ended, or not reachable: whoever waits tries again.
        Err(_) => {}
    }
}

async fn fresh_client(connection: &Connection) -> Result<Client, ConnectError> {
    connection.access()?.client(Attendance::Unattended).await
}
