//! Velero's Backups.

use serde_json::{Value, json};
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::backup::{BackupFault, HypershiftPlugin};
use windlass_sim::store::resources::{CLUSTERDEPLOYMENTS, DATAUPLOADS, VELERO_BACKUPS};

use super::admin::{OADP, SHOP, SiteAdmin, backed_up, backups};
use crate::hosted::support::{managing, only, pass, pool, staged};

/// The claim and phase of each upload of a backup, sorted.
fn uploads(admin: &SiteAdmin<'_>, backup: &str) -> Vec<String> {
    let mut all = vec![];
    for upload in admin.list(&DATAUPLOADS, OADP) {
        if upload["metadata"]["labels"]["velero.io/backup-name"] == backup {
            let claim = &upload["spec"]["sourcePVC"];
            all.push(format!("{claim} {}", upload["status"]["phase"]).replace('"', ""));
        }
    }
    all.sort();
    all
}

async fn run(admin: &SiteAdmin<'_>, name: &str, spec: Value) -> Value {
    admin.create(&VELERO_BACKUPS, name, json!({ "spec": spec })).await;
    admin.ended(&VELERO_BACKUPS, name).await.0["status"].clone()
}

#[tokio::test(start_paused = true)]
async fn a_backup_uploads_each_etcd_volume_and_the_next_one_queues() {
    let sim = only("shop");
    let admin = SiteAdmin::source(&sim);
    for name in ["first", "second"] {
        backups(&sim).back_up(name, "shop").expect("a Backup");
    }
    let (backup, phases) = admin.ended(&VELERO_BACKUPS, "second").await;
    let usual = ["InProgress", "WaitingForPluginOperations", "Finalizing", "Completed"];
    assert_eq!(phases[0], "Queued");
    assert_eq!(phases[1..], usual);
    let status = &backup["status"];
    assert_eq!(status["progress"]["itemsBackedUp"], status["progress"]["totalItems"]);
    assert_eq!(status["errors"], Value::Null);
    let expected = [0, 1, 2].map(|n| format!("data-etcd-{n} Completed"));
    assert_eq!(uploads(&admin, "second"), expected);
    let progress = &admin.list(&DATAUPLOADS, OADP)[0]["status"]["progress"];
    assert!(progress["bytesDone"].as_u64() > Some(0), "{progress}");
    assert_eq!(backup["spec"]["itemOperationTimeout"], "4h0m0s");
}

#[tokio::test(start_paused = true)]
async fn the_spec_decides_what_a_backup_holds() {
    let sim = only("shop");
    let admin = SiteAdmin::source(&sim);
    let namespaces = json!(["clusters", SHOP]);
    let local = run(&admin, "local", json!({ "includedNamespaces": namespaces })).await;
    assert_eq!(local["csiVolumeSnapshotsCompleted"], 3);
    assert!(uploads(&admin, "local").is_empty());
    let spec = json!({
        "includedNamespaces": namespaces,
        "includedResources": ["pvc", "pods"],
        "orLabelSelectors": [{ "matchLabels": { "statefulset.kubernetes.io/pod-name": "etcd-2" } }],
        "snapshotMoveData": true,
    });
    let selected = run(&admin, "selected", spec).await;
    // The pod, its claim, and both namespaces.
    assert_eq!(selected["progress"]["totalItems"], 4);
    assert_eq!(uploads(&admin, "selected"), ["data-etcd-2 Completed"]);
    let no_plane = run(&admin, "half", json!({ "includedNamespaces": ["clusters"] })).await;
    assert_eq!(no_plane["phase"], "PartiallyFailed");
    for (name, spec) in [
        ("both", json!({ "labelSelector": {}, "orLabelSelectors": [{}] })),
        ("nowhere", json!({ "storageLocation": "other" })),
        ("star", json!({ "excludedResources": ["*"] })),
    ] {
        assert_eq!(run(&admin, name, spec).await["phase"], "FailedValidation", "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_deleted_backup_comes_back_from_the_bucket_until_it_expires() {
    let sim = only("shop");
    let admin = SiteAdmin::source(&sim);
    let spec = json!({ "includedNamespaces": [SHOP], "ttl": "1h0m0s", "snapshotMoveData": true });
    run(&admin, "short", spec).await;
    admin.delete_all(&VELERO_BACKUPS, OADP).await;
    pass(&sim, 2).await;
    assert!(admin.get(&VELERO_BACKUPS, OADP, "short").is_some());
    pass(&sim, 90).await;
    assert!(admin.list(&VELERO_BACKUPS, OADP).is_empty());
    assert!(uploads(&admin, "short").is_empty());
    assert!(backups(&sim).stored().is_empty());
}

#[tokio::test(start_paused = true)]
async fn one_volume_fails_alone() {
    let sim = backed_up("shop", &[BackupFault::UploadFails]);
    let admin = SiteAdmin::source(&sim);
    let backup = admin.back_up("now", "shop").await;
    assert_eq!(backup["status"]["phase"], "PartiallyFailed");
    let expected = ["data-etcd-0 Completed", "data-etcd-1 Failed", "data-etcd-2 Completed"];
    assert_eq!(uploads(&admin, "now"), expected);
    assert_eq!(uploads(&admin, "nightly")[1], "data-etcd-1 Completed");
}

#[tokio::test(start_paused = true)]
async fn no_backup_starts_without_its_bucket() {
    let mut shape = HostedShape::only("shop");
    shape.backup.faults = vec![BackupFault::LocationUnavailable];
    shape.backup.plugin = HypershiftPlugin::Absent;
    let sim = managing(shape);
    let backup = SiteAdmin::source(&sim).back_up("now", "shop").await;
    assert_eq!(backup["status"]["phase"], "FailedValidation");
}

#[tokio::test(start_paused = true)]
async fn f86_a_failed_backup_leaves_the_pause_and_a_good_one_lifts_it() {
    let sim = staged(86, "shop");
    let admin = SiteAdmin::source(&sim);
    assert_eq!(admin.back_up("first", "shop").await["status"]["phase"], "Failed");
    pass(&sim, 30).await;
    for object in [admin.cluster("shop"), pool(&sim, "shop-a")] {
        assert_eq!(object["spec"]["pausedUntil"], "true");
        let by = &object["metadata"]["annotations"]["oadp.openshift.io/paused-by"];
        assert_eq!(by, "hypershift-oadp-plugin");
    }
    assert_eq!(admin.back_up("second", "shop").await["status"]["phase"], "Completed");
    assert_eq!(admin.cluster("shop")["spec"]["pausedUntil"], Value::Null);
}

#[tokio::test(start_paused = true)]
async fn f87_a_backup_without_etcd_is_completed() {
    let sim = staged(87, "shop");
    let admin = SiteAdmin::source(&sim);
    assert_eq!(admin.back_up("now", "shop").await["status"]["phase"], "Completed");
    assert_eq!(backups(&sim).stored(), ["nightly", "now"]);
    assert!(admin.list(&DATAUPLOADS, OADP).is_empty());
}

#[tokio::test(start_paused = true)]
async fn f89_a_scheduled_backup_resets_preserve_on_delete_once() {
    let sim = staged(89, "shop");
    let admin = SiteAdmin::source(&sim);
    for expected in [Value::Null, json!(true)] {
        let preserve = json!({ "spec": { "preserveOnDelete": true } });
        admin.patch(&CLUSTERDEPLOYMENTS, SHOP, "shop", preserve).await;
        pass(&sim, 5).await;
        let deployment = &admin.list(&CLUSTERDEPLOYMENTS, SHOP)[0];
        assert_eq!(deployment["spec"]["preserveOnDelete"], expected);
    }
}
