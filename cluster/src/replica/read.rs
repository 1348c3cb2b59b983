//! Read-only access to a cluster's replicas, for adoption.

use std::collections::BTreeMap;

use windlass_engine::replica::{ReplicaCopy, ReplicaError};

use super::describe;
use super::secret::{ReplicaSecret, ReplicaSecrets, journal_of, labels};
use crate::api::Query;
use crate::client::Cluster;
use crate::lease::NAMESPACE;

/// Reads all journal replicas stored in this cluster.
pub async fn read_cluster(cluster: &Cluster) -> Result<Vec<ReplicaCopy>, ReplicaError> {
    let mut journals: BTreeMap<String, Vec<ReplicaSecret>> = BTreeMap::new();
    for secret in secrets(cluster, None).await? {
        journals.entry(journal_of(&secret).to_owned()).or_default().push(secret);
    }
    journals.into_iter().map(|(journal, secrets)| copy(journal, &secrets)).collect()
}

/// The Secrets of one replica, or of all.
pub(super) async fn secrets(
    cluster: &Cluster,
    journal: Option<&str>,
) -> Result<Vec<ReplicaSecret>, ReplicaError> {
    let query = Query {
        namespace: Some(NAMESPACE.to_owned()),
        labels: Some(labels(journal)),
        ..Query::default()
    };
    cluster.list(&query).await.map_err(|error| describe(&error))
}

fn copy(journal: String, secrets: &[ReplicaSecret]) -> Result<ReplicaCopy, ReplicaError> {
    let shelf = ReplicaSecrets::of(&journal, secrets)?;
    let records = shelf.records(&journal)?;
    let (required, let_go) =
        shelf.about.map_or_default(|about| (about.what.required, about.what.let_go));
    let mut copy = ReplicaCopy::of(journal, required, records.into_iter().map(Ok))
        .map_err(ReplicaError::refused)?;
    copy.ended.extend(let_go);
    Ok(copy)
}
