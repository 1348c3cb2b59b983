//! Identifies a cluster, and checks that a renewed login still leads to the same one.

use crate::connect::access::ApiAccess;
use crate::connect::client_source::ClientSource;
use crate::connect::error::ConnectError;
use crate::connect::kubeconfig::Connection;
use crate::connect::plugin::Interactivity;
use crate::error::CallError;
use crate::ids::ClusterId;
use crate::settings::Settings;
use crate::transport::{ApiTransport, get_unfenced};
use crate::views::{ClusterVersion, Namespace, View as _};

pub(crate) struct ClusterIdentity {
    /// The OpenShift cluster ID, or else the UID of `kube-system`, which lives as long as the
    /// cluster.
    pub(crate) id: ClusterId,
    pub(crate) is_openshift: bool,
}

/// Identifies the cluster, using `candidate` as the client if given. `None` if it has neither ID.
pub(crate) async fn identify(
    transport: &ApiTransport,
    candidate: Option<kube::Client>,
) -> Result<Option<ClusterIdentity>, CallError> {
    let version =
        get_unfenced::<ClusterVersion>(transport, candidate.clone(), None, "version").await?;
    let is_openshift = version.is_some();
    if let Some(id) = version.map(|version| version.spec.cluster_id).filter(|id| !id.is_empty()) {
        return Ok(Some(ClusterIdentity { id: ClusterId::new(id), is_openshift }));
    }
    let namespace = get_unfenced::<Namespace>(transport, candidate, None, "kube-system").await?;
    Ok(namespace.map(|namespace| ClusterIdentity {
        id: ClusterId::new(namespace.uid_text()),
        is_openshift,
    }))
}

/// Reloads the kubeconfig after the login expires. Installs the new client only if *the same
/// cluster* accepts it: the context may now point elsewhere.
pub(crate) async fn renew(transport: &ApiTransport, id: &ClusterId) {
    let candidate = match &transport.kubeconfig {
        None => None,
        Some(connection) => match fresh_client(transport, connection).await {
            Ok(client) => Some(client),
            Err(error) => return transport.note_renewal(error.to_string()),
        },
    };
    match identify(transport, candidate.as_ref().map(ClientSource::client)).await {
        Ok(Some(found)) if found.id == *id => {
            transport.note_login(false);
            transport.replace_client(candidate);
        }
        Ok(found) => {
            let found = found.map_or_else(
                || "a cluster without an id".to_owned(),
                |found| format!("cluster {}", found.id),
            );
            transport.note_renewal(format!(
                "the kubeconfig now leads to {found}, this run belongs to cluster {id}"
            ));
        }
        // Still expired, or unreachable: the caller retries.
        Err(_) => {}
    }
}

pub(super) async fn fresh_client(
    transport: &ApiTransport,
    connection: &Connection,
) -> Result<ClientSource, ConnectError> {
    let access = fresh_access(transport, connection).await?;
    if transport.is_in_memory() {
        return Ok(transport.source().expiring(access.expiry()));
    }
    access.client(Interactivity::Unattended).await
}

/// Reads the login again, from the kubeconfig or from its hub.
pub(crate) async fn fresh_access(
    transport: &ApiTransport,
    connection: &Connection,
) -> Result<ApiAccess, ConnectError> {
    match &transport.hub_login {
        None => connection.access(),
        Some(login) => {
            let settings = Settings { clock: transport.clock.clone(), ..Settings::default() };
            let read = login.read(connection, settings, Interactivity::Unattended);
            Box::pin(read).await
        }
    }
}
