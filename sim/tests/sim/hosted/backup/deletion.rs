//! The deletion of a HostedCluster.

use http::Method;
use serde_json::json;
use windlass_sim::Sim;
use windlass_sim::faults::Match;
use windlass_sim::hosted::{HostedShape, TARGET_PATH};
use windlass_sim::store::resources::{
    AGENTMACHINES, AGENTS, CAPI_CLUSTERS, CLUSTERDEPLOYMENTS, HOSTEDCLUSTERS, INFRAENVS,
    NAMESPACES, NODEPOOLS, PERSISTENTVOLUMECLAIMS, PODS, SECRETS,
};

use super::admin::{KEEP_NAMESPACE, SHOP, SiteAdmin, WEB};
use crate::hosted::support::{
    attempt, cluster, hosted, managing, only, pass, staged, state, status_of,
};

/// One hosted cluster under the operator of this minor release.
fn under(operator: u64, cluster: &str) -> Sim {
    managing(HostedShape { newest_supported: Some(operator), ..HostedShape::only(cluster) })
}

#[tokio::test(start_paused = true)]
async fn from_4_22_deleting_a_paused_cluster_destroys_its_machines() {
    for (name, ns) in [("web", WEB), ("shop", SHOP), ("lab", "clusters-lab")] {
        let sim = under(22, name);
        let admin = SiteAdmin::source(&sim);
        let machines = hosted(&sim).instances(name).len();
        let pause = json!({ "spec": { "pausedUntil": "true" } });
        admin.patch_all(&HOSTEDCLUSTERS, "clusters", pause).await;
        pass(&sim, 1).await;
        assert_eq!(admin.list(&CAPI_CLUSTERS, ns)[0]["spec"]["paused"], true);
        admin.delete_cluster().await;
        pass(&sim, 1).await;
        assert_eq!(hosted(&sim).lost_machines().len(), machines, "{name}");
        assert!(!hosted(&sim).is_up(name));
        assert!(admin.get(&NAMESPACES, "", ns).is_none());
        assert!(admin.list(&PODS, ns).is_empty());
        assert!(admin.list(&NODEPOOLS, "clusters").is_empty());
        // The pull secret and the encryption key are the administrator's.
        assert_eq!(admin.list(&SECRETS, "clusters").len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn the_operator_restores_its_finalizer_and_a_fenced_deletion_hangs() {
    let sim = under(22, "web");
    let admin = SiteAdmin::source(&sim);
    admin.fence(WEB).await;
    let strip = json!({ "metadata": { "finalizers": null } });
    admin.patch_all(&HOSTEDCLUSTERS, "clusters", strip).await;
    pass(&sim, 1).await;
    let finalizers = &admin.cluster("web")["metadata"]["finalizers"];
    assert_eq!(*finalizers, json!(["hypershift.openshift.io/finalizer"]));
    admin.delete_all(&HOSTEDCLUSTERS, "clusters").await;
    pass(&sim, 60).await;
    assert!(admin.cluster("web")["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(admin.list(&CAPI_CLUSTERS, WEB)[0]["spec"]["paused"], false);
    assert_eq!(hosted(&sim).lost_machines(), []);
}

#[tokio::test(start_paused = true)]
async fn hosts_survive_with_paused_agent_machines_and_a_safe_cluster_deployment() {
    // Whether the namespace is kept, `preserveOnDelete`, then lost hosts and deleted Agents.
    for (keep, preserve, loses, deletes) in
        [(false, false, true, false), (false, true, false, true), (true, false, false, false)]
    {
        let sim = under(22, "shop");
        let admin = SiteAdmin::source(&sim);
        let hosts = hosted(&sim).instances("shop").len();
        let agents = admin.list(&AGENTS, "hosts").len();
        let body = json!({ "spec": { "preserveOnDelete": preserve } });
        admin.patch_all(&CLUSTERDEPLOYMENTS, SHOP, body).await;
        let body = json!({ "metadata": { "annotations": { KEEP_NAMESPACE: keep.to_string() } } });
        admin.patch_all(&HOSTEDCLUSTERS, "clusters", body).await;
        admin.pause(true).await;
        admin.delete_all(&HOSTEDCLUSTERS, "clusters").await;
        pass(&sim, 20).await;
        // The provider's hook holds each Machine until its AgentMachine is deleted.
        assert_eq!(admin.list(&AGENTMACHINES, SHOP).len(), hosts);
        admin.delete_all(&AGENTMACHINES, SHOP).await;
        admin.until_gone(&HOSTEDCLUSTERS, "clusters").await;
        admin.until_gone(&PODS, SHOP).await;
        let seen = (
            hosted(&sim).lost_machines().len(),
            agents - admin.list(&AGENTS, "hosts").len(),
            admin.list(&PERSISTENTVOLUMECLAIMS, SHOP).len(),
        );
        let count = |happens: bool, all: usize| usize::from(happens) * all;
        let expected = (count(loses, hosts), count(deletes, hosts), count(keep, 3));
        assert_eq!(seen, expected, "keep {keep}, preserve {preserve}");
    }
}

#[tokio::test(start_paused = true)]
async fn from_4_18_to_4_21_the_deletion_of_a_paused_cluster_hangs() {
    for (operator, hangs) in [(17, false), (18, true), (21, true)] {
        let sim = under(operator, "web");
        let admin = SiteAdmin::source(&sim);
        admin.pause(true).await;
        admin.delete_all(&HOSTEDCLUSTERS, "clusters").await;
        pass(&sim, 30).await;
        // It is too late for that.
        admin.pause(false).await;
        pass(&sim, 30).await;
        let left = admin.list(&HOSTEDCLUSTERS, "clusters").len();
        assert_eq!(left, usize::from(hangs), "4.{operator}");
        let resume = json!({ "spec": { "paused": false } });
        admin.patch_all(&CAPI_CLUSTERS, WEB, resume).await;
        admin.until_gone(&HOSTEDCLUSTERS, "clusters").await;
    }
}

#[tokio::test(start_paused = true)]
async fn f109_instances_outlive_a_cluster_without_a_valid_identity() {
    for (sim, identity, strays) in [
        (only("web"), "True AsExpected", 0),
        (staged(109, "web"), "False InvalidIdentityProvider", 3),
    ] {
        let web = cluster(&sim, "web");
        assert_eq!(state(&web, "ValidAWSIdentityProvider"), identity);
        assert_eq!(state(&web, "ValidOIDCConfiguration"), "True AsExpected");
        assert_eq!(hosted(&sim).stray_instances("web"), [""; 0]);
        SiteAdmin::source(&sim).delete_cluster().await;
        assert_eq!(hosted(&sim).stray_instances("web").len(), strays);
    }
}

#[tokio::test(start_paused = true)]
async fn rights_in_the_control_plane_namespace_go_with_it() {
    let sim = staged(107, "web");
    let right =
        Match { resource: Some("machines.cluster.x-k8s.io".to_owned()), ..Match::default() };
    hosted(&sim).grant_in_namespace("web", [right]);
    let group = "/apis/cluster.x-k8s.io/v1beta1";
    let own = format!("{group}/namespaces/{WEB}/machines");
    assert_eq!(status_of(&sim, &own).await, Some(200));
    for path in [format!("{group}/machines"), format!("{TARGET_PATH}{own}")] {
        assert_eq!(status_of(&sim, &path).await, Some(403), "{path}");
    }
    SiteAdmin::source(&sim).delete_cluster().await;
    let again = json!({ "metadata": { "name": WEB } });
    let created = attempt(&sim, Method::POST, "/api/v1/namespaces", again).await;
    assert_eq!(created.expect("a reply").0, 201);
    assert_eq!(status_of(&sim, &own).await, Some(403));
}

#[tokio::test(start_paused = true)]
async fn preserve_on_delete_protects_no_host_whose_infra_env_is_gone() {
    let sim = only("shop");
    let admin = SiteAdmin::source(&sim);
    let preserve = json!({ "spec": { "preserveOnDelete": true } });
    admin.patch_all(&CLUSTERDEPLOYMENTS, SHOP, preserve).await;
    admin.delete_all(&INFRAENVS, "hosts").await;
    admin.delete_all(&CLUSTERDEPLOYMENTS, SHOP).await;
    pass(&sim, 1).await;
    assert_eq!(hosted(&sim).lost_machines().len(), 3);
}
