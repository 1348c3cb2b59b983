//! What the simulated OLM makes, on a real API server.

use anyhow::Result;
use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::shape::{OlmOperator, OlmTrouble};
use windlass_sim::store::resources::{CLUSTEROPERATORS, JOBS};

use crate::fixture::{RealCluster, small_cluster};

pub fn shape() -> ClusterShape {
    small_cluster().with_operators([OlmOperator::Beacon]).with_olm_trouble(OlmTrouble::FailedUnpack)
}

/// On a cluster of that [`shape`]. Its `finish` then fails if the server found an object invalid.
pub async fn send_pods_deployments_and_jobs(cluster: &RealCluster) -> Result<()> {
    let sim = &cluster.sim;
    let hop =
        |operator: &mut Value| operator["status"]["versions"][0]["version"] = json!("4.17.11");
    sim.store().modify(&CLUSTEROPERATORS, None, "marketplace", hop)?;
    let has_happened = async || {
        let versions = sim.operator_versions();
        let is_updated = versions.values().any(|version| version == "2.1.2");
        Ok(is_updated && !sim.store().list(&JOBS).is_empty())
    };
    let what = "an edge and a failed Job";
    cluster.until(what, has_happened).await?;
    cluster.catch_up().await
}
