//! Moves to the second management cluster.

use serde_json::json;
use windlass_sim::Sim;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::{
    AGENTCLUSTERS, AGENTMACHINES, AWSCLUSTERS, AWSMACHINES, CAPI_CLUSTERS, CAPI_MACHINEDEPLOYMENTS,
    CAPI_MACHINES, CAPI_MACHINESETS, CLUSTERDEPLOYMENTS, DATAUPLOADS, DEPLOYMENTS, HOSTEDCLUSTERS,
    HOSTEDCONTROLPLANES, ROUTES, VELERO_BACKUPS,
};

use super::admin::{OADP, SHOP, SiteAdmin, WEB, backups, readiness};
use crate::hosted::support::{hosted, managing, pass, staged, state, until};

/// Fences the source, and makes a paused copy on the target from a backup.
async fn copy_to_target(sim: &Sim, cluster: &str) {
    let source = SiteAdmin::source(sim);
    let target = SiteAdmin::target(sim);
    source.fence(&format!("clusters-{cluster}")).await;
    source.back_up("move", cluster).await;
    assert!(target.get(&VELERO_BACKUPS, OADP, "move").is_none());
    target.ended(&VELERO_BACKUPS, "move").await;
    assert!(target.list(&DATAUPLOADS, OADP).is_empty());
    let status = target.restore("move", json!({ "backupName": "move" })).await;
    assert_eq!(status["phase"], "Completed");
}

async fn start_on_target(sim: &Sim, cluster: &str) {
    copy_to_target(sim, cluster).await;
    let target = SiteAdmin::target(sim);
    target.pause(false).await;
    let serves = || state(&target.cluster(cluster), "KubeAPIServerAvailable").starts_with("True");
    until(sim, "the target serves", serves).await;
    pass(sim, 1).await;
}

async fn move_web(sim: &Sim) {
    start_on_target(sim, "web").await;
    // External-dns keeps the source's records while its Routes exist.
    pass(sim, 3).await;
    assert!(!hosted(sim).is_up("web"));
    assert!(readiness(sim, "web").iter().all(|ready| ready == "Unknown"));
    SiteAdmin::source(sim).delete_all(&ROUTES, WEB).await;
    SiteAdmin::target(sim).until_available("web").await;
    assert_eq!(backups(sim).leads_to("web"), 1);
}

/// Removes what the stopped controllers would have to finalize, then the HostedCluster.
async fn forget(source: &SiteAdmin<'_>, ns: &str) {
    for r in [
        &AWSMACHINES,
        &AGENTMACHINES,
        &CAPI_MACHINES,
        &CAPI_MACHINESETS,
        &CAPI_MACHINEDEPLOYMENTS,
        &AWSCLUSTERS,
        &AGENTCLUSTERS,
        &HOSTEDCONTROLPLANES,
        &CAPI_CLUSTERS,
    ] {
        let strip = json!({ "metadata": { "finalizers": null } });
        source.patch_all(r, ns, strip).await;
        source.delete_all(r, ns).await;
    }
    source.delete_cluster().await;
    pass(source.sim, 5).await;
}

#[tokio::test(start_paused = true)]
async fn f91_a_moved_cluster_keeps_its_hosts_only_if_they_are_preserved() {
    for preserve in [true, false] {
        let sim = staged(91, "shop");
        let source = SiteAdmin::source(&sim);
        let hosts = hosted(&sim).instances("shop").len();
        let etcd = hosted(&sim).etcd();
        etcd.cluster("shop").put("/last", "write").expect("a write");
        start_on_target(&sim, "shop").await;
        assert_eq!(readiness(&sim, "shop"), vec!["Unknown"; hosts]);
        SiteAdmin::target(&sim).until_available("shop").await;
        pass(&sim, 1).await;
        assert_eq!(backups(&sim).leads_to("shop"), 1);
        let keys = etcd.cluster_on(1, "shop").keys("etcd-1").expect("keys");
        assert_eq!(keys["/last"], "write");
        let body = json!({ "spec": { "preserveOnDelete": preserve } });
        source.patch_all(&CLUSTERDEPLOYMENTS, SHOP, body).await;
        assert_eq!(readiness(&sim, "shop"), vec!["True"; hosts]);
        forget(&source, SHOP).await;
        let lost = if preserve { 0 } else { hosts };
        assert_eq!(hosted(&sim).lost_machines().len(), lost);
        assert_eq!(backups(&sim).violations(), [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
async fn f90_deleting_the_source_with_its_controllers_on_terminates_the_instances() {
    let sim = staged(90, "web");
    let source = SiteAdmin::source(&sim);
    let instances = hosted(&sim).instances("web");
    move_web(&sim).await;
    assert_eq!(hosted(&sim).instances("web"), instances);
    for name in ["cluster-api", "capi-provider", "control-plane-operator"] {
        let one = json!({ "spec": { "replicas": 1 } });
        source.patch(&DEPLOYMENTS, WEB, name, one).await;
    }
    source.delete_cluster().await;
    assert_eq!(hosted(&sim).lost_machines().len(), instances.len());
}

#[tokio::test(start_paused = true)]
async fn f101_the_source_takes_the_oidc_documents_unless_its_finalizer_is_removed() {
    for strips in [true, false] {
        let sim = staged(101, "web");
        let source = SiteAdmin::source(&sim);
        move_web(&sim).await;
        if strips {
            let only_main = json!({ "finalizers": ["hypershift.openshift.io/finalizer"] });
            let body = json!({ "metadata": only_main });
            source.patch_all(&HOSTEDCLUSTERS, "clusters", body).await;
        }
        forget(&source, WEB).await;
        assert_eq!(hosted(&sim).lost_machines(), []);
        assert_eq!(backups(&sim).has_oidc_documents("web"), strips);
        assert_eq!(backups(&sim).violations().is_empty(), strips);
        let moved = SiteAdmin::target(&sim).cluster("web");
        assert_eq!(state(&moved, "ValidAWSIdentityProvider") == "True AsExpected", strips);
    }
}

#[tokio::test(start_paused = true)]
async fn f92_a_source_that_resumes_gives_two_live_control_planes() {
    let sim = staged(92, "shop");
    start_on_target(&sim, "shop").await;
    pass(&sim, 5).await;
    let expected = "hosted cluster clusters/shop was served by two control planes at once";
    assert_eq!(backups(&sim).violations(), [expected]);
    assert_eq!(backups(&sim).leads_to("shop"), 0);
}

#[tokio::test(start_paused = true)]
async fn f93_nodes_that_know_only_an_address_do_not_follow() {
    let sim = staged(93, "shop");
    let hosts = hosted(&sim).instances("shop").len();
    start_on_target(&sim, "shop").await;
    pass(&sim, 5).await;
    assert!(hosted(&sim).is_up("shop"));
    assert_eq!(readiness(&sim, "shop"), vec!["Unknown"; hosts]);
    SiteAdmin::target(&sim).fence(SHOP).await;
    SiteAdmin::source(&sim).pause(false).await;
    pass(&sim, 10).await;
    assert_eq!(readiness(&sim, "shop"), vec!["True"; hosts]);
}

#[tokio::test(start_paused = true)]
async fn the_target_gets_the_other_clusters_of_the_namespace_and_no_local_snapshot() {
    let mut shape = HostedShape::only("shop");
    shape.clusters.extend(HostedShape::only("lab").clusters);
    shape.second_management = true;
    let sim = managing(shape);
    let target = SiteAdmin::target(&sim);
    let spec = json!({ "spec": { "includedNamespaces": ["clusters", SHOP] } });
    SiteAdmin::source(&sim).create(&VELERO_BACKUPS, "local", spec).await;
    target.ended(&VELERO_BACKUPS, "local").await;
    let spec = json!({ "backupName": "local", "includedResources": ["hostedclusters", "pvc"] });
    assert_eq!(target.restore("all", spec).await["errors"], 3);
    let created = "restore all created HostedCluster lab of another hosted cluster, clusters/lab";
    let violations = backups(&sim).violations();
    assert!(violations.iter().any(|one| one == created), "{violations:?}");
}

#[tokio::test(start_paused = true)]
async fn f107_the_target_refuses_a_private_cluster_until_its_operator_has_credentials() {
    let sim = staged(107, "web");
    let source = SiteAdmin::source(&sim);
    let target = SiteAdmin::target(&sim);
    let verdict = |site: &SiteAdmin<'_>| state(&site.cluster("web"), "SupportedHostedCluster");
    assert_eq!(verdict(&source), "True AsExpected");
    copy_to_target(&sim, "web").await;
    assert_eq!(verdict(&target), "False UnsupportedHostedCluster");
    target.pause(false).await;
    pass(&sim, 30).await;
    let operator = target.get(&DEPLOYMENTS, WEB, "control-plane-operator");
    assert_eq!(operator.expect("a Deployment")["spec"]["replicas"], 0);

    let equipped = source.get(&DEPLOYMENTS, "hypershift", "operator");
    let body = json!({ "spec": equipped.expect("an operator")["spec"] });
    target.patch_all(&DEPLOYMENTS, "hypershift", body).await;
    let serves = || state(&target.cluster("web"), "KubeAPIServerAvailable").starts_with("True");
    until(&sim, "the target serves", serves).await;
}

#[tokio::test(start_paused = true)]
async fn an_older_operator_refuses_the_release_of_a_paused_copy() {
    let sim = managing(HostedShape {
        second_management: true,
        target_newest_supported: Some(15),
        ..HostedShape::only("web")
    });
    copy_to_target(&sim, "web").await;
    let copy = SiteAdmin::target(&sim).cluster("web");
    assert_eq!(state(&copy, "ValidReleaseImage"), "False InvalidImage");
    assert_eq!(state(&copy, "ValidConfiguration"), "True AsExpected");
}
