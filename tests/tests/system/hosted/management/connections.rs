//! Connections to a hosted API and to a second management cluster.

use std::sync::Arc;

use serde_json::json;
use windlass_cluster::lease::{self, AcquireMode, Claim, Holder, LeaseError, LeaseGuard};
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{Namespace, View as _};
use windlass_cluster::{Cluster, ClusterId, Patch, Settings};
use windlass_engine::ActivityError;
use windlass_sim::hosted::HostedShape;
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::TestCluster;

fn two_management_clusters() -> TestCluster {
    let mut hosted = HostedShape::only("shop");
    hosted.second_management = true;
    let shape = ClusterShape { hosted: Some(hosted), ..ClusterShape::default() };
    TestCluster::new("hosted-move", shape, Scenario::calm())
}

async fn connect(world: &TestCluster) -> Arc<Cluster> {
    let client = kube::Client::new(world.sim.service(), "default");
    let settings = Settings::simulated(world.clock().clone());
    Arc::new(Cluster::from_client(client, settings).await.unwrap())
}

async fn take(cluster: &Arc<Cluster>, user: &str, force: bool) -> Result<LeaseGuard, LeaseError> {
    let claim = Claim {
        held: windlass_cluster::lease::HeldLeases::default(),
        holder: Holder {
            home: format!("laptop-of-{user}.1"),
            journal: format!("journal-of-{user}"),
            start: "s1".to_owned(),
        },
        who: user.to_owned(),
        pid: 4242,
    };
    let reason = "the laptop is gone".to_owned();
    let mode = AcquireMode::TakeOver { reason, force };
    lease::take(cluster, &claim, &mode, &[], &|_| ()).await
}

async fn label(cluster: &Cluster, value: &str) -> Result<(), ActivityError> {
    let patch = Patch::Merge(json!({"metadata": {"labels": {"writer": value}}}));
    cluster.patch::<Namespace>(None, "kube-system", &patch).await?;
    Ok(())
}

async fn last_writer(cluster: &Cluster) -> Option<String> {
    let namespace: Namespace = cluster.must_get(None, "kube-system").await.unwrap();
    namespace.label("writer").map(str::to_owned)
}

/// Catches: a second connection is a way around the fence.
#[tokio::test(start_paused = true)]
async fn a_worker_that_lost_the_lease_writes_to_no_related_cluster() {
    let world = two_management_clusters();
    let ana = connect(&world).await;
    let _lease = take(&ana, "ana", false).await.unwrap();
    let shop: HostedCluster = ana.must_get(Some("clusters"), "shop").await.unwrap();
    let hosted = Arc::new(ana.hosted_api(&shop).await.unwrap());
    let related = [hosted, ana.peer("target", None).await.unwrap()];
    for cluster in &related {
        assert_eq!(last_writer(cluster).await, None);
        label(cluster, "holder").await.unwrap();
    }
    assert_eq!(last_writer(&ana).await, None);

    let _taken = take(&connect(&world).await, "bo", true).await.unwrap();
    for cluster in &related {
        let refused = label(cluster, "stale").await.unwrap_err();
        assert_eq!(refused.code, ActivityError::FENCED, "{refused}");
        assert_eq!(last_writer(cluster).await.as_deref(), Some("holder"));
    }
}

/// Catches: a move shares its target with another worker, or keeps the target's lease.
#[tokio::test(start_paused = true)]
async fn the_second_cluster_is_leased_as_long_as_the_first() {
    let world = two_management_clusters();
    let ana = connect(&world).await;
    let lease = take(&ana, "ana", false).await.unwrap();
    ana.peer("target", None).await.unwrap();

    // Without a lease of its own, as when it plans, a connection takes none on the target.
    let target = connect(&world).await.peer("target", None).await.unwrap();
    let refused = take(&target, "bo", false).await.err().unwrap();
    assert!(matches!(refused, LeaseError::Driven { .. }), "{refused}");

    lease.release().await.unwrap();
    let before = tokio::time::Instant::now();
    take(&target, "bo", false).await.unwrap();
    assert!(before.elapsed().as_secs() < 5, "it had to expire");
}

#[tokio::test(start_paused = true)]
async fn a_context_that_leads_elsewhere_is_refused_before_any_write() {
    let world = two_management_clusters();
    let ana = connect(&world).await;
    let _lease = take(&ana, "ana", false).await.unwrap();
    let writes = world.effects();
    let planned = ClusterId::new("the-planned-one");
    let refused = ana.peer("target", Some(&planned)).await.err().unwrap();
    assert!(refused.message.contains("the-planned-one"), "{refused}");
    assert_eq!(world.effects(), writes);
}
