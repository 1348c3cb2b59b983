//! Connections that a run opens from its cluster: to a hosted cluster's API, and to a second
//! management cluster. Their writes pass the first cluster's fence too.

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::ByteString;
use kube::core::ObjectMeta;
use serde::Deserialize;
use windlass_engine::ActivityError;

use crate::client::{Cluster, PeerConnection};
use crate::connect::access::ApiAccess;
use crate::connect::error::ConnectError;
use crate::connect::identity::ClusterIdentity;
use crate::connect::kubeconfig::{Connection, Kubeconfig};
use crate::connect::plugin::Interactivity;
use crate::ids::ClusterId;
use crate::lease::{self, AcquireMode, LeaseError};
use crate::transport::ApiTransport;
use crate::views::hosted::HostedCluster;
use crate::views::{View as _, nullable, view};

#[derive(Clone, Default, Deserialize)]
#[serde(default)]
struct KubeconfigSecret {
    metadata: ObjectMeta,
    #[serde(deserialize_with = "nullable")]
    data: BTreeMap<String, ByteString>,
}
view! { KubeconfigSecret: "v1", "secrets", Namespaced, kind = "Secret" }

impl std::fmt::Debug for KubeconfigSecret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Secret {}", self.name())
    }
}

impl Cluster {
    /// Connects to a hosted cluster's API with its admin kubeconfig, which stays in memory. The
    /// kubeconfig is renewed and changes in a restore, so connect again for each attempt.
    ///
    /// No request goes to the hosted API yet: an unreachable one fails the first call.
    pub async fn hosted_api(&self, hosted: &HostedCluster) -> Result<Self, ActivityError> {
        let name = hosted.hosted_name();
        let missing = |what: String| {
            let message = format!("hosted cluster {name} has no admin kubeconfig: {what}");
            ActivityError::transient("no-kubeconfig", message)
        };
        let reference = hosted.status.kubeconfig.as_ref();
        let secret = &reference.ok_or_else(|| missing("its status names none".to_owned()))?.name;
        let found: Option<KubeconfigSecret> = self.get(Some(&name.namespace), secret).await?;
        let text = found
            .and_then(|mut found| found.data.remove("kubeconfig"))
            .ok_or_else(|| missing(format!("Secret {secret} is missing or empty")))?;
        // A parser's message could quote the credentials.
        let unusable = |_: ConnectError| {
            let message = format!(
                "the kubeconfig in Secret {}/{secret} is not usable; compare it with `hcp create \
                 kubeconfig --namespace {} --name {}`",
                name.namespace, name.namespace, name.name
            );
            ActivityError::permanent("bad-kubeconfig", message)
        };
        let access = Kubeconfig::foreign(&text.0).and_then(ApiAccess::to).map_err(unusable)?;
        let address = access.server();
        let client = match self.external.http.mounted_api(access.path()) {
            Some(client) => client.into(),
            None => access.client(Interactivity::Unattended).await.map_err(unusable)?,
        };
        let transport = ApiTransport::below(&self.transport, None, client, address);
        let identity =
            ClusterIdentity { id: ClusterId::new(&hosted.spec.cluster_id), is_openshift: true };
        Ok(Self::new(transport, self.external.clone(), identity, None))
    }

    /// Connects to another context of this cluster's kubeconfig. If this connection holds a lease,
    /// the other one takes its cluster's lease too, and keeps it until ours is released.
    ///
    /// With `expected`, a context that leads to another cluster is refused before any lease.
    pub async fn peer(
        &self,
        context: &str,
        expected: Option<&ClusterId>,
    ) -> Result<Arc<Self>, ActivityError> {
        let mut peers = self.peers.lock().await;
        let known = peers.get(context).map(|peer| peer.cluster.clone());
        let cluster = match known {
            Some(cluster) => cluster,
            None => Arc::new(
                self.connect_peer(context).await.map_err(|error| unconnected(context, &error))?,
            ),
        };
        self.refuse_wrong_peer(context, cluster.id(), expected)?;
        let peer = peers
            .entry(context.to_owned())
            .or_insert_with(|| PeerConnection { cluster: cluster.clone(), lease: None });
        if let (None, Some(claim)) = (&peer.lease, self.transport.claim.get()) {
            self.check_lease("lease").await?;
            let taken = lease::take(&cluster, claim, &AcquireMode::IfFree, &[], &|_| {}).await;
            peer.lease = Some(taken.map_err(|error| unleased(context, &error))?);
        }
        Ok(cluster)
    }

    fn refuse_wrong_peer(
        &self,
        context: &str,
        found: &ClusterId,
        expected: Option<&ClusterId>,
    ) -> Result<(), ActivityError> {
        let message = match expected {
            _ if found == self.id() => {
                format!("context {context} leads to this same cluster; name another context")
            }
            Some(expected) if expected != found => format!(
                "context {context} leads to cluster {found}, but this run uses cluster \
                 {expected}; correct the kubeconfig, then retry"
            ),
            Some(_) | None => return Ok(()),
        };
        Err(ActivityError::permanent("wrong-context", message))
    }

    async fn connect_peer(&self, context: &str) -> Result<Self, ConnectError> {
        let mounted = self.external.http.mounted_api(&format!("/management/{context}"));
        let transport = if let Some(client) = mounted {
            ApiTransport::below(&self.transport, None, client, format!("memory://{context}"))
        } else {
            let connection = Connection {
                context: Some(context.to_owned()),
                ..self.transport.kubeconfig.clone().unwrap_or_default()
            };
            let access = connection.access()?;
            let address = access.server();
            let client = access.client(Interactivity::Unattended).await?;
            ApiTransport::below(&self.transport, Some(connection), client, address)
        };
        Self::over(transport, self.external.clone(), None).await
    }

    /// Releases the leases of the other management clusters. One that can't be released expires.
    pub(crate) async fn release_peers(&self) {
        let peers = std::mem::take(&mut *self.peers.lock().await);
        for (context, peer) in peers {
            if let Some(lease) = peer.lease
                && let Err(error) = lease.release_own().await
            {
                tracing::warn!(context, %error, "the lease was not released and will expire");
            }
        }
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "the others need a person")]
fn unconnected(context: &str, error: &ConnectError) -> ActivityError {
    let message = format!("context {context}: {error}");
    match error {
        ConnectError::Unreachable { .. }
        | ConnectError::NotReady { .. }
        | ConnectError::Server { .. } => ActivityError::transient("unreachable", message),
        ConnectError::LoginEnded { .. } | ConnectError::NoCredentials(_) => {
            ActivityError::transient("unauthorized", message)
        }
        _ => ActivityError::permanent("wrong-context", message),
    }
}

fn unleased(context: &str, error: &LeaseError) -> ActivityError {
    let message = format!("context {context}: {error}");
    match error {
        LeaseError::Forbidden { .. } => ActivityError::permanent("forbidden", message),
        LeaseError::Driven { .. } | LeaseError::Lost(_) | LeaseError::Call { .. } => {
            ActivityError::transient("lease", message)
        }
    }
}
