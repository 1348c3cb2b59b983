//! Whole runs, killed after each write.

use anyhow::{Context as _, Result};
use serde_json::Value;
use windlass_sim::ClusterShape;
use windlass_sim::check::{ClusterBaseline, HostedBaseline, hops_completed};
use windlass_sim::hosted::HostedShape;
use windlass_sim::shape::NetworkPlugin;
use windlass_tests::migration::assert_migrated_to_ovn;

use crate::fixture::{RealCluster, small_cluster};

pub const HOPS: [&str; 2] = ["4.17.11", "4.18.5"];

#[tokio::test]
async fn eus_update_reboots_each_worker_once() -> Result<()> {
    let Some(cluster) = RealCluster::start(small_cluster(), "eus-update").await? else {
        return Ok(());
    };
    let before = ClusterBaseline::of(&cluster.sim);
    let start = "start eus-update --to 4.18 --yes";
    assert!(cluster.run_with_kills(start).await? > HOPS.len());
    assert_eq!(hops_completed(cluster.sim.store(), &HOPS), []);
    for (node, reboots) in cluster.sim.reboot_counts() {
        let expected = if node.starts_with("master") { 2 } else { 1 };
        assert_eq!(reboots, expected, "{node}");
    }
    cluster.catch_up().await?;
    assert_eq!(before.check_reverted(&cluster.sim), []);
    let evictions = cluster.audited(|event| event.object_ref.subresource == "eviction");
    assert!(evictions.iter().any(|eviction| eviction.code() == 201));
    let tokens = cluster.audited(|event| event.object_ref.subresource == "token");
    let mut tokens = tokens.iter().filter(|it| it.is_by(crate::audit::WINDLASS));
    assert!(tokens.any(|request| request.code() == 201));
    let path = "/apis/config.openshift.io/v1/clusterversions/version";
    let version = cluster.admin.get(path).await?;
    let owners = version["metadata"]["managedFields"].as_array();
    let owns_request = |owner: &&Value| owner["fieldsV1"]["f:spec"]["f:desiredUpdate"].is_object();
    let owners = owners.into_iter().flatten().filter(owns_request);
    let managers: Vec<_> = owners.map(|owner| &owner["manager"]).collect();
    assert_eq!(managers, ["windlass"]);
    cluster.finish().await
}

/// Catches: hosts whose clocks are ahead of the API server's, as here, count as rebooted.
#[tokio::test]
async fn sdn_to_ovn_reboots_each_node_twice() -> Result<()> {
    let shape = ClusterShape { network: NetworkPlugin::Sdn, ..small_cluster() };
    let Some(cluster) = RealCluster::start(shape, "sdn-to-ovn").await? else {
        return Ok(());
    };
    let start = "start sdn-to-ovn --mtu 8800 --yes";
    assert!(cluster.run_with_kills(start).await? > 2);
    cluster.catch_up().await?;
    assert_migrated_to_ovn(&cluster.sim);
    assert!(!cluster.exists("/api/v1/namespaces/openshift-sdn").await?);
    cluster.finish().await
}

#[tokio::test]
async fn hosted_update_behind_a_proxy_rolls_each_node_once() -> Result<()> {
    let rbac = "hosted-update --cluster clusters/shop --with secrets";
    let mut shop = HostedShape::only("shop");
    shop.clusters[0].proxy = true;
    let Some(cluster) = RealCluster::start(ClusterShape::management(shop), rbac).await? else {
        return Ok(());
    };
    let sim = &cluster.sim;
    let before = HostedBaseline::of(sim);
    let start = "start hosted-update --cluster clusters/shop --to 4.18 --yes";
    assert!(cluster.run_with_kills(start).await? > HOPS.len());
    cluster.catch_up().await?;
    let pools = ["shop-a", "shop-b"];
    assert_eq!(before.check_update(sim, "shop", &HOPS, &pools), []);
    let rolls = sim.hosted().context("it hosts")?.rolls("shop");
    assert_eq!(rolls.len(), 3, "{rolls:?}");
    let denied =
        cluster.audited(|event| event.code() == 403 && event.is_by(crate::audit::WINDLASS));
    assert!(denied.is_empty(), "{denied:?}");
    cluster.finish().await
}

/// Catches: the run needs a Role in the namespace that it has deleted, or may not set an owner.
///
/// upstream: owners-need-delete
#[tokio::test]
async fn hosted_restore_outlives_the_namespace_of_the_control_plane() -> Result<()> {
    let rbac = "hosted-restore --cluster clusters/lab";
    let shape = ClusterShape::management(HostedShape::only("lab"));
    let Some(cluster) = RealCluster::start(shape, rbac).await? else {
        return Ok(());
    };
    let hosted = cluster.sim.hosted().context("it hosts")?;
    hosted.backups().back_up("manual", "lab")?;
    let backup = "/apis/velero.io/v1/namespaces/openshift-adp/backups/manual";
    let is_complete = async || {
        cluster.catch_up().await?;
        Ok(cluster.admin.get(backup).await?["status"]["phase"] == "Completed")
    };
    cluster.until("the backup", is_complete).await?;
    let namespace = "/api/v1/namespaces/clusters-lab";
    let old = cluster.admin.get(namespace).await?;

    let start = "start hosted-restore --cluster clusters/lab --from manual --yes";
    assert!(cluster.run_with_kills(start).await? > 1);
    let new = cluster.admin.get(namespace).await?;
    assert_ne!(new["metadata"]["uid"], old["metadata"]["uid"]);
    assert!(hosted.is_up("lab"));
    assert_eq!(hosted.backups().violations(), [""; 0]);
    cluster.finish().await
}
