//! What makes a backup good enough to restore from, and why one has not ended.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use windlass_cluster::views::hosted::VeleroBackup;
use windlass_cluster::{HostedName, UntypedObject};
use windlass_engine::Timestamp;
use windlass_openshift::preflight::CheckFindings;

use super::binding::LateBinding;
use super::content::{BOOT_DISK, Uncopied, VolumeCopies, VolumeCopy, judge_skips, object_problems};
use super::create::resources;
use super::progress::{RestoredClaims, of_copies, of_request};
use crate::target::HostedRef;

pub(crate) const EARLIER: &str = "2026-03-01T09:00:00Z";
pub(crate) const TAKEN: &str = "2026-03-01T10:00:00Z";
pub(crate) const LATER: &str = "2026-03-01T11:00:00Z";
pub(crate) const NOW: &str = "2026-03-01T12:00:00Z";

pub(crate) fn parsed<T: DeserializeOwned>(value: Value) -> T {
    serde_json::from_value(value).expect("the fixture fits its view")
}

pub(crate) fn now() -> Timestamp {
    parsed::<chrono::DateTime<chrono::Utc>>(json!(NOW)).into()
}

pub(crate) fn shop() -> HostedRef {
    HostedName::new("clusters", "shop").into()
}

/// Its uid is its name.
pub(crate) fn object(name: &str, mut rest: Value) -> UntypedObject {
    rest["metadata"]["name"] = json!(name);
    rest["metadata"]["uid"] = json!(name);
    parsed(rest)
}

pub(crate) fn claim(name: &str, created: &str, mut metadata: Value) -> UntypedObject {
    metadata["creationTimestamp"] = json!(created);
    let spec = json!({"volumeName": "pv", "storageClassName": "local"});
    object(name, json!({"metadata": metadata, "spec": spec}))
}

pub(crate) fn copy(claim: &str, phase: &str, bytes: u64) -> VolumeCopy {
    VolumeCopy {
        claim: claim.to_owned(),
        class: String::new(),
        status: parsed(json!({"phase": phase, "progress": {"bytesDone": bytes}})),
    }
}

/// The class `local` waits for a first consumer.
pub(crate) fn late(is_ignored: bool) -> LateBinding {
    LateBinding { classes: ["local".to_owned()].into(), is_ignored }
}

/// An empty `expected` means that nothing is found.
#[track_caller]
pub(crate) fn assert_finds(found: &str, expected: &str) {
    let is_right = found.contains(expected) && found.is_empty() == expected.is_empty();
    assert!(is_right, "expected {expected:?}, found {found:?}");
}

fn problems(spec: &Value, status: &Value, platform: &str) -> Vec<String> {
    let backup = parsed(json!({"spec": spec, "status": status}));
    object_problems(&backup, &HostedName::new("clusters", "shop"), platform)
}

#[test]
fn scope_is_read_as_velero_reads_it() {
    let short = ["HostedCluster", "np", "hcp", "secrets", "cm", "svc", "sts", "pvc"];
    let no_boot_images = json!({"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]});
    let cases = [
        (json!({"includedNamespaces": null}), "AWS", ""),
        (json!({"includedNamespaces": ["clusters*"], "includedResources": ["*"]}), "Agent", ""),
        (json!({"includedResources": short}), "AWS", ""),
        (json!({"labelSelector": no_boot_images}), "KubeVirt", ""),
        (json!({"includedResources": short}), "Agent", "it leaves out machines, agentmachines"),
        (json!({"excludedResources": ["statefulsets.apps"]}), "AWS", "it leaves out statefulsets"),
        (
            json!({"includedNamespaces": ["clusters", "clusters-web"]}),
            "AWS",
            "it leaves out namespace clusters-shop",
        ),
        (
            json!({"orLabelSelectors": [{"matchLabels": {"team": "a"}}]}),
            "AWS",
            "its label selector leaves out objects without labels",
        ),
    ];
    for (spec, platform, expected) in cases {
        let found = problems(&spec, &json!({"phase": "Completed"}), platform);
        assert_eq!(found.join("; "), expected, "{spec}");
    }
}

#[test]
fn only_a_clean_and_full_backup_counts() {
    let cases = [
        (json!({}), "it is New"),
        (json!({"phase": "Completed", "errors": 2}), "it is Completed (2 errors)"),
        (
            json!({"phase": "FailedValidation", "validationErrors": ["no location"]}),
            "it is FailedValidation (no location)",
        ),
        (
            json!({"phase": "Completed", "progress": {"totalItems": 9, "itemsBackedUp": 7}}),
            "it holds only 7 of 9 items",
        ),
    ];
    for (status, expected) in cases {
        assert_eq!(problems(&json!({}), &status, "AWS"), [expected]);
    }
}

#[test]
fn every_volume_needs_a_complete_copy_and_etcd_one_with_data() {
    let copies = VolumeCopies(vec![
        copy("data-etcd-0", "Completed", 5),
        copy("data-etcd-1", "Completed", 0),
        copy("empty", "Completed", 0),
    ]);
    assert_eq!(copies.problems(1), [""; 0]);
    assert_eq!(
        copies.problems(3),
        ["the copy of data-etcd-1 is empty", "it has no copy of etcd's volume data-etcd-2"]
    );
    let failed = VolumeCopies(vec![copy("orders", "Failed", 0)]);
    assert_eq!(failed.problems(0), ["the copy of orders is Failed"]);
}

#[test]
fn a_claim_without_a_copy_is_skipped_or_newer() {
    let backup: VeleroBackup = parsed(json!({"status": {"startTimestamp": TAKEN}}));
    let copies = VolumeCopies(vec![copy("copied", "Completed", 1), copy("failed", "Failed", 1)]);
    let cases = [
        (claim("copied", EARLIER, json!({})), (0, 0)),
        (claim("orders", EARLIER, json!({})), (1, 0)),
        (claim("orders", TAKEN, json!({})), (1, 0)),
        (claim("failed", EARLIER, json!({})), (1, 0)),
        (claim("orders", LATER, json!({})), (0, 1)),
        (claim("data-etcd-2", EARLIER, json!({})), (0, 0)),
        (claim("boot", EARLIER, json!({"labels": {BOOT_DISK: "true"}})), (0, 0)),
        (claim("going", EARLIER, json!({"deletionTimestamp": LATER})), (0, 0)),
        (object("unbound", json!({})), (0, 0)),
    ];
    for (claim, expected) in cases {
        let found = Uncopied::of(std::slice::from_ref(&claim), &backup, &copies);
        assert_eq!((found.skipped.len(), found.newer.len()), expected, "{claim:?}");
    }
}

#[test]
fn claims_that_velero_skips_are_known_before_the_backup() {
    let by = |name| json!({"annotations": {"volume.kubernetes.io/storage-provisioner": name}});
    let excluded = |value| json!({"labels": {"velero.io/exclude-from-backup": value}});
    for (metadata, expected) in [
        (by("ebs.csi.aws.com"), "no workload claim is excluded"),
        (excluded("false"), "no workload claim is excluded"),
        (excluded("true"), "claim orders has the label"),
        (by("kubernetes.io/aws-ebs"), "not a CSI driver"),
        (by("example.com/nfs"), "not a CSI driver"),
    ] {
        let claims = [claim("orders", EARLIER, metadata)];
        let check = judge_skips(&shop(), &claims, CheckFindings::block).unwrap();
        assert_finds(&check.evidence.concat(), expected);
    }
}

#[test]
fn only_a_kubevirt_backup_leaves_out_pods() {
    for (platform, has_pods) in [("KubeVirt", false), ("AWS", true), ("Agent", true)] {
        assert_eq!(resources(platform).contains(&"pods".to_owned()), has_pods);
    }
}

#[test]
fn a_request_that_velero_does_not_start_is_slow() {
    for (created, status, expected) in [
        (NOW, json!({}), "backup a is New"),
        (LATER, json!({}), "slow: backup a has not started: Velero is busy"),
        (LATER, json!({"phase": "InProgress", "errors": 2}), "is InProgress, with 2 errors"),
    ] {
        let metadata = json!({"name": "a", "creationTimestamp": created});
        let backup: VeleroBackup = parsed(json!({"metadata": metadata, "status": status}));
        let reason = of_request(&shop(), "backup", &backup, &backup.status, now());
        assert_finds(&reason.to_string(), expected);
    }
}

#[test]
fn a_copy_names_what_it_waits_for() {
    let refusal = json!({"type": "PodScheduled", "status": "False", "message": "0/3 nodes"});
    let volume = json!({"persistentVolumeClaim": {"claimName": "data-etcd-1"}});
    let pod = json!({"spec": {"volumes": [volume]}, "status": {"conditions": [refusal]}});
    let placed = json!({"annotations": {"volume.kubernetes.io/selected-node": "a"}});
    let mut claims = vec![claim("placed", NOW, placed)];
    claims.extend(["orders", "data-etcd-0", "data-etcd-1"].map(|name| claim(name, NOW, json!({}))));
    for (name, phase, is_ignored, expected) in [
        ("orders", "Completed", false, ""),
        ("orders", "New", false, "no node agent has taken it"),
        ("orders", "Failed", false, "!! volume orders is Failed"),
        ("orders", "Accepted", false, "!! volume orders waits for a pod"),
        ("orders", "Accepted", true, "the pod that copies it has not started"),
        ("placed", "Accepted", false, "the pod that copies it has not started"),
        ("data-etcd-0", "Accepted", false, "volume data-etcd-0 waits for a pod"),
        ("data-etcd-1", "Accepted", false, "etcd-1, which has no node: 0/3 nodes"),
    ] {
        let restored = RestoredClaims {
            claims: claims.clone(),
            pods: vec![object("etcd-1", pod.clone())],
            binding: late(is_ignored),
        };
        let copies = VolumeCopies(vec![copy(name, phase, 0)]);
        let reasons = of_copies(&shop(), "datadownloads", &copies, &restored);
        let found: String = reasons.iter().map(ToString::to_string).collect();
        assert_finds(&found, expected);
        assert_eq!(found.starts_with("!!"), expected.starts_with("!!"), "{found}");
    }
}
