//! What the simulated OLM makes, on a real API server.

use anyhow::Result;
use serde_json::{Value, json};
use windlass_sim::shape::{OlmOperator, OlmTrouble};
use windlass_sim::store::resources::{CLUSTEROPERATORS, JOBS};

use crate::fixture::{RealCluster, small_cluster};

#[tokio::test]
async fn the_pods_deployments_and_jobs_of_olm_are_valid() -> Result<()> {
    let shape = small_cluster()
        .with_operators([OlmOperator::Beacon])
        .with_olm_trouble(OlmTrouble::FailedUnpack);
    let Some(cluster) = RealCluster::start(shape, "eus-update").await? else {
        return Ok(());
    };
    let sim = &cluster.sim;
    let hop =
        |operator: &mut Value| operator["status"]["versions"][0]["version"] = json!("4.17.11");
    (sim.store()).modify(&CLUSTEROPERATORS, None, "marketplace", hop)?;
    let has_happened = async || {
        let versions = sim.operator_versions();
        let is_updated = versions.values().any(|version| version == "2.1.2");
        Ok(is_updated && !sim.store().list(&JOBS).is_empty())
    };
    let what = "an edge and a failed Job";
    cluster.until(what, has_happened).await?;
    cluster.catch_up().await?;
    cluster.finish().await
}
