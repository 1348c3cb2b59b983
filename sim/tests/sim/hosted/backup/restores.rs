//! Velero's Restores, on the management cluster that made the backup.

use serde_json::{Value, json};
use windlass_sim::hosted::backup::BackupFault;
use windlass_sim::store::resources::{
    AGENTMACHINES, CLUSTERDEPLOYMENTS, CONFIGMAPS, DATADOWNLOADS, HOSTEDCLUSTERS, NODEPOOLS, PODS,
    SERVICES,
};

use super::admin::{OADP, SHOP, SiteAdmin, backed_up, backups, readiness};
use crate::hosted::support::{condition, hosted, only, pass, pool, set, staged, state, until};

fn updating(backup: &str) -> Value {
    json!({ "backupName": backup, "existingResourcePolicy": "update" })
}

/// Deletes `shop`, and leaves its hosts running.
async fn delete_around_hosts(admin: &SiteAdmin<'_>) {
    let preserve = json!({ "spec": { "preserveOnDelete": true } });
    admin.patch_all(&CLUSTERDEPLOYMENTS, SHOP, preserve).await;
    admin.pause_agents(&json!("true")).await;
    admin.delete_all(&HOSTEDCLUSTERS, "clusters").await;
    admin.delete_all(&AGENTMACHINES, SHOP).await;
    admin.until_gone(&HOSTEDCLUSTERS, "clusters").await;
}

#[tokio::test(start_paused = true)]
async fn a_restored_cluster_has_the_keys_of_its_backup_and_its_old_hosts() {
    let sim = only("shop");
    let admin = SiteAdmin::source(&sim);
    let etcd = hosted(&sim).etcd().cluster("shop");
    let hosts = hosted(&sim).instances("shop");
    let old = admin.cluster("shop");
    etcd.put("/before", "kept").expect("a write");
    admin.back_up("now", "shop").await;
    etcd.put("/after", "lost").expect("a write");
    delete_around_hosts(&admin).await;

    assert_eq!(admin.restore("back", updating("now")).await["phase"], "Completed");
    assert_eq!(admin.list(&DATADOWNLOADS, OADP).len(), 3);
    admin.until_available("shop").await;
    pass(&sim, 10).await;
    for member in ["etcd-0", "etcd-1", "etcd-2"] {
        let keys = etcd.keys(member).expect("keys");
        assert!(keys.contains_key("/before") && !keys.contains_key("/after"), "{member}");
    }
    let new = admin.cluster("shop");
    assert_ne!(new["metadata"]["uid"], old["metadata"]["uid"]);
    assert_eq!(new["metadata"]["labels"]["velero.io/restore-name"], "back");
    let mark = &new["metadata"]["annotations"]["hypershift.openshift.io/restored-from-backup"];
    assert_eq!(*mark, "");
    assert_eq!(state(&new, "HostedClusterRestoredFromBackup"), "");
    assert_eq!(hosted(&sim).instances("shop"), hosts);
    assert_eq!(readiness(&sim, "shop"), vec!["True"; hosts.len()]);
    assert_eq!(condition(&pool(&sim, "shop-a"), "AllNodesHealthy")["status"], "True");
    assert_eq!(hosted(&sim).ledger().rolls, []);
    assert_eq!(backups(&sim).violations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn on_aws_the_nodes_are_new_and_the_oidc_documents_are_gone() {
    let sim = backed_up("web", &[]);
    let admin = SiteAdmin::source(&sim);
    let old = hosted(&sim).instances("web");
    admin.delete_cluster().await;
    let mut spec = updating("nightly");
    spec["excludedResources"] = json!(["machines.cluster.x-k8s.io", "awsmachines"]);
    assert_eq!(admin.restore("back", spec).await["phase"], "Completed");
    let identity = || state(&admin.cluster("web"), "ValidAWSIdentityProvider");
    until(&sim, "the login fails", || identity() == "False InvalidIdentityProvider").await;
    assert_eq!(backups(&sim).violations().len(), 1);
    backups(&sim).repair_oidc("web");
    admin.until_available("web").await;
    pass(&sim, 10).await;
    assert_eq!(identity(), "True AsExpected");
    let new = hosted(&sim).instances("web");
    assert!(new.iter().all(|id| !old.contains(id)), "{new:?}");
    assert_eq!(readiness(&sim, "web"), vec!["True"; old.len()]);
    assert_eq!(backups(&sim).violations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn only_the_policy_update_overwrites_and_no_policy_replaces_a_volume() {
    let sim = backed_up("shop", &[]);
    let admin = SiteAdmin::source(&sim);
    let etcd = hosted(&sim).etcd().cluster("shop");
    etcd.put("/after", "kept").expect("a write");
    set(&sim, "nodepools/shop-a", json!({ "nodeDrainTimeout": "1m0s" })).await;
    let timeout = || pool(&sim, "shop-a")["spec"]["nodeDrainTimeout"].clone();
    let spec = json!({ "backupName": "nightly", "includedResources": ["nodepools"] });
    assert_eq!(admin.restore("careful", spec).await["warnings"], 1);
    assert_eq!(timeout(), "1m0s");
    assert_eq!(admin.restore("all", updating("nightly")).await["phase"], "Completed");
    assert_eq!(timeout(), Value::Null);
    assert!(admin.list(&DATADOWNLOADS, OADP).is_empty());
    assert!(etcd.keys("etcd-0").expect("keys").contains_key("/after"));
    for (name, spec) in [
        ("absent", json!({ "backupName": "weekly" })),
        ("policy", json!({ "backupName": "nightly", "existingResourcePolicy": "replace" })),
        ("nodes", json!({ "backupName": "nightly", "includedResources": ["nodes"] })),
    ] {
        assert_eq!(admin.restore(name, spec).await["phase"], "FailedValidation", "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_volume_that_was_not_uploaded_fails_the_restore() {
    let sim = backed_up("lab", &[BackupFault::UploadFails]);
    let admin = SiteAdmin::source(&sim);
    admin.back_up("now", "lab").await;
    admin.delete_cluster().await;
    let status = admin.restore("back", updating("now")).await;
    assert_eq!((&status["phase"], &status["errors"]), (&json!("PartiallyFailed"), &json!(1)));
}

#[tokio::test(start_paused = true)]
async fn resource_modifiers_patch_what_matches() {
    let sim = backed_up("web", &[]);
    let admin = SiteAdmin::source(&sim);
    admin.delete_cluster().await;
    let rules = r#"
version: v1
resourceModifierRules:
- conditions: {groupResource: hostedclusters.hypershift.openshift.io}
  patches: [{operation: add, path: /spec/pausedUntil, value: '"true"'}]
- conditions:
    groupResource: nodepools.hypershift.openshift.io
    matches: [{path: /metadata/name, value: web-b}]
  mergePatches: [{patchData: '{"metadata": {"labels": {"skip": "not valid"}}}'}]
"#;
    let spec = json!({
        "backupName": "nightly",
        "includedNamespaces": ["clusters"],
        "resourceModifier": { "kind": "ConfigMap", "name": "rules" },
    });
    assert_eq!(admin.restore("early", spec.clone()).await["phase"], "FailedValidation");
    admin.create(&CONFIGMAPS, "rules", json!({ "data": { "rules": rules } })).await;
    assert_eq!(admin.restore("back", spec).await["errors"], 1);
    assert_eq!(admin.cluster("web")["spec"]["pausedUntil"], "true");
    let pools = admin.list(&NODEPOOLS, "clusters");
    let names: Vec<_> = pools.iter().map(|pool| &pool["metadata"]["name"]).collect();
    assert_eq!(names, ["web-a"]);
    assert!(admin.list(&PODS, "clusters-web").is_empty());
}

#[tokio::test(start_paused = true)]
async fn f88_a_restore_of_the_namespace_overwrites_another_cluster() {
    let sim = staged(88, "shop");
    let admin = SiteAdmin::source(&sim);
    admin.restore("careful", json!({ "backupName": "nightly" })).await;
    assert_eq!(backups(&sim).violations(), [""; 0]);
    admin.restore("all", updating("nightly")).await;
    assert_eq!(admin.cluster("lab")["spec"]["pausedUntil"], "true");
    let expected =
        "restore all overwrote HostedCluster lab of another hosted cluster, clusters/lab";
    assert_eq!(backups(&sim).violations(), [expected]);
}

#[tokio::test(start_paused = true)]
async fn a_cluster_on_kubevirt_comes_back_with_new_nodes() {
    let sim = backed_up("lab", &[]);
    let admin = SiteAdmin::source(&sim);
    let nodes = hosted(&sim).instances("lab").len();
    admin.delete_cluster().await;
    let mut spec = updating("nightly");
    spec["excludedResources"] = json!(["machines.cluster.x-k8s.io"]);
    assert_eq!(admin.restore("back", spec).await["phase"], "Completed");
    admin.until_available("lab").await;
    pass(&sim, 10).await;
    assert_eq!(hosted(&sim).lost_machines().len(), nodes);
    assert_eq!(readiness(&sim, "lab"), vec!["True"; nodes]);
}

#[tokio::test(start_paused = true)]
async fn f110_hosts_do_not_rejoin_at_a_new_address() {
    for is_pinned in [false, true] {
        let sim = staged(110, "shop");
        let admin = SiteAdmin::source(&sim);
        let address = || admin.cluster("shop")["status"]["controlPlaneEndpoint"]["host"].clone();
        let old = address();
        if is_pinned {
            let pin = json!({ "spec": { "loadBalancerIP": old } });
            admin.patch(&SERVICES, SHOP, "kube-apiserver", pin).await;
        }
        admin.back_up("now", "shop").await;
        delete_around_hosts(&admin).await;
        admin.restore("back", updating("now")).await;
        admin.until_available("shop").await;
        pass(&sim, 10).await;
        let service = admin.get(&SERVICES, SHOP, "kube-apiserver");
        let ingress = &service.expect("a Service")["status"]["loadBalancer"]["ingress"];
        assert_eq!(ingress[0]["ip"], address());
        assert_eq!(address() == old, is_pinned);
        let ready = if is_pinned { "True" } else { "Unknown" };
        assert_eq!(readiness(&sim, "shop"), [ready; 3]);
    }
}
