//! The volumes of workloads, machines and monitoring in backups and restores.

use serde_json::{Value, json};
use windlass_sim::hosted::{HostedShape, VolumeReach};
use windlass_sim::store::resources::{
    DATADOWNLOADS, DATAPROTECTIONAPPLICATIONS, DATAUPLOADS, HOSTEDCLUSTERS, NAMESPACES,
    PERSISTENTVOLUMECLAIMS, STORAGECLASSES, VELERO_BACKUPS,
};
use windlass_sim::{ClusterShape, Sim};

use super::admin::{LAB, OADP, SiteAdmin, without_machines};
use crate::hosted::support::{
    add_claim, condition, hosted, inside, managing, only, pass, staged, state,
};
use crate::support::start;

const RESTORED: &str = "hypershift.openshift.io/restored-from-backup";
const RECOVERED: &str = "HostedClusterRestoredFromBackup";

/// The claims that were uploaded, other than etcd's.
fn uploaded(admin: &SiteAdmin<'_>) -> Vec<String> {
    let uploads = admin.list(&DATAUPLOADS, OADP);
    let claims = uploads.iter().map(|one| &one["spec"]["sourcePVC"]);
    let claims = claims.filter_map(Value::as_str);
    let others = claims.filter(|claim| !claim.starts_with("data-etcd"));
    others.map(str::to_owned).collect()
}

#[tokio::test(start_paused = true)]
async fn f102_a_completed_backup_lacks_excluded_claims_and_those_without_csi() {
    let sim = staged(102, "lab");
    let admin = SiteAdmin::source(&sim);
    let nfs = json!({ "metadata": { "name": "nfs" }, "provisioner": "example.com/nfs" });
    sim.store().create(&STORAGECLASSES, nfs).expect("a class");
    add_claim(sim.store(), LAB, "copied", "fast");
    add_claim(sim.store(), LAB, "shared", "nfs");
    pass(&sim, 1).await;
    let backup = admin.back_up("now", "lab").await;
    assert_eq!(backup["status"]["phase"], "Completed");
    assert_eq!(uploaded(&admin), ["copied"]);
    add_claim(sim.store(), LAB, "newer", "fast");
    pass(&sim, 1).await;
    assert_eq!(hosted(&sim).lost_claims("lab"), [""; 0]);

    admin.delete_cluster().await;
    assert_eq!(hosted(&sim).lost_claims("lab").len(), 4);
    let status = admin.restore("back", without_machines("now")).await;
    assert_eq!(status["phase"], "Completed");
    assert_eq!(hosted(&sim).lost_claims("lab"), ["newer", "orders", "shared"]);
    assert!(admin.get(&PERSISTENTVOLUMECLAIMS, LAB, "shared").is_some());
}

#[tokio::test(start_paused = true)]
async fn a_claim_without_a_volume_is_an_error_of_the_backup() {
    let sim = only("lab");
    add_claim(sim.store(), LAB, "waiting", "no-such-class");
    let backup = SiteAdmin::source(&sim).back_up("now", "lab").await;
    assert_eq!(backup["status"]["phase"], "PartiallyFailed");
    assert_eq!(backup["status"]["errors"], 1);
}

#[tokio::test(start_paused = true)]
async fn pods_bring_boot_disks_past_the_label_selector() {
    let mut shape = HostedShape::only("lab");
    shape.cluster_mut("lab").boot_disks = true;
    let sim = managing(shape);
    let admin = SiteAdmin::source(&sim);
    let mut spec = admin.back_up("with-pods", "lab").await["spec"].clone();
    let disks = uploaded(&admin);
    assert_eq!(disks.len(), 2, "{disks:?}");

    spec["includedResources"] = json!(["persistentvolumeclaims"]);
    let backup = json!({ "spec": spec });
    admin.create(&VELERO_BACKUPS, "without", backup).await;
    let (backup, _) = admin.ended(&VELERO_BACKUPS, "without").await;
    assert_eq!(backup["status"]["backupItemOperationsCompleted"], 3);

    admin.delete_cluster().await;
    admin.restore("back", without_machines("with-pods")).await;
    for disk in disks {
        let claim = admin.get(&PERSISTENTVOLUMECLAIMS, LAB, &disk);
        assert!(claim.expect("a disk")["metadata"]["ownerReferences"].is_null());
    }
}

#[tokio::test(start_paused = true)]
async fn f106_a_download_waits_for_a_consumer_unless_the_node_agent_ignores_that() {
    for ignores in [false, true] {
        let sim = staged(106, "lab");
        let admin = SiteAdmin::source(&sim);
        let agent = json!({ "restorePVC": { "ignoreDelayBinding": ignores } });
        let setting = json!({ "spec": { "configuration": { "nodeAgent": agent } } });
        admin.patch_all(&DATAPROTECTIONAPPLICATIONS, OADP, setting).await;
        admin.delete_cluster().await;
        let status = admin.restore("back", without_machines("nightly")).await;
        let mut failed = admin.list(&DATADOWNLOADS, OADP);
        failed.retain(|download| download["status"]["phase"] == "Failed");
        let lost = hosted(&sim).lost_claims("lab");
        if ignores {
            assert_eq!(status["phase"], "Completed");
            assert_eq!((failed.len(), lost.len()), (0, 0));
        } else {
            assert_eq!(status["phase"], "PartiallyFailed");
            // Only etcd's claims get a pod: the workload's and both boot disks do not.
            assert_eq!(failed.len(), 3);
            assert_eq!(lost, ["orders"]);
        }
        admin.until_available("lab").await;
    }
}

/// Restores `web`, which has a claim for monitoring; returns whether that is still there.
async fn keeps_monitoring(sim: &Sim, unmarks: bool) -> bool {
    let admin = SiteAdmin::source(sim);
    let guest = inside(sim, "web");
    let ns = json!({ "metadata": { "name": "openshift-monitoring" } });
    guest.create(&NAMESPACES, ns).expect("a namespace");
    add_claim(&guest, "openshift-monitoring", "metrics", "fast");
    admin.pause(true).await;
    admin.back_up("now", "web").await;
    admin.pause(false).await;
    admin.delete_cluster().await;
    admin.restore("back", without_machines("now")).await;
    if unmarks {
        let body = json!({ "metadata": { "annotations": { RESTORED: null } } });
        admin.patch_all(&HOSTEDCLUSTERS, "clusters", body).await;
    }
    admin.pause(false).await;
    admin.until_available("web").await;
    pass(sim, 15).await;
    !guest.list(&PERSISTENTVOLUMECLAIMS).is_empty()
}

#[tokio::test(start_paused = true)]
async fn from_4_20_the_mark_of_a_restore_costs_monitoring_its_volumes() {
    let at = |version| {
        let shape = ClusterShape::management(HostedShape::only("web"));
        start(shape.with_version(version), vec![])
    };
    let marked = at("4.20.21");
    assert!(!keeps_monitoring(&marked, false).await);
    let cluster = SiteAdmin::source(&marked).cluster("web");
    assert_eq!(state(&cluster, RECOVERED), "True RecoveryFinished");
    assert!(cluster["metadata"]["annotations"][RESTORED].is_null());

    let unmarked = at("4.20.21");
    assert!(keeps_monitoring(&unmarked, true).await);
    assert!(condition(&SiteAdmin::source(&unmarked).cluster("web"), RECOVERED).is_null());

    // The operator is newer here, and waits for a condition that the control plane never sets.
    let older = at("4.18.21");
    assert!(keeps_monitoring(&older, false).await);
    let cluster = SiteAdmin::source(&older).cluster("web");
    assert_eq!(state(&cluster, RECOVERED), "Unknown RecoveryFinished");
    assert_eq!(cluster["metadata"]["annotations"][RESTORED], "");
}

#[tokio::test(start_paused = true)]
async fn a_restore_on_local_volumes_gives_each_member_its_own_node() {
    let mut shape = HostedShape::only("lab");
    shape.storage = VolumeReach::Node;
    shape.backup.nightly = true;
    let sim = managing(shape);
    let admin = SiteAdmin::source(&sim);
    admin.delete_cluster().await;
    let status = admin.restore("back", without_machines("nightly")).await;
    assert_eq!(status["phase"], "Completed");
    admin.until_available("lab").await;
    assert_eq!(hosted(&sim).etcd().cluster("lab").members().len(), 3);
}
