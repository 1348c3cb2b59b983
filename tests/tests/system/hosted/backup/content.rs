//! What makes a backup good enough to restore from.

use serde_json::{Value, json};
use windlass_activities::hosted::backup::content::{VolumeCopies, object_problems};
use windlass_cluster::HostedName;

fn problems(spec: &Value, status: &Value, platform: &str) -> Vec<String> {
    let backup = serde_json::from_value(json!({"spec": spec, "status": status})).unwrap();
    object_problems(&backup, &HostedName::new("clusters", "shop"), platform)
}

#[test]
fn scope_is_read_as_velero_reads_it() {
    let short = [
        "HostedCluster",
        "np",
        "hcp",
        "secrets",
        "cm",
        "svc",
        "sts",
        "pvc",
    ];
    let no_boot_images = json!({"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]});
    let cases = [
        (json!({"includedNamespaces": null}), "AWS", ""),
        (
            json!({"includedNamespaces": ["clusters*"], "includedResources": ["*"]}),
            "Agent",
            "",
        ),
        (json!({"includedResources": short}), "AWS", ""),
        (json!({"labelSelector": no_boot_images}), "KubeVirt", ""),
        (
            json!({"includedResources": short}),
            "Agent",
            "it leaves out machines, agentmachines",
        ),
        (
            json!({"excludedResources": ["statefulsets.apps"]}),
            "AWS",
            "it leaves out statefulsets",
        ),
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
        (
            json!({"phase": "Completed", "errors": 2}),
            "it is Completed (2 errors)",
        ),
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
fn every_etcd_volume_needs_a_complete_copy() {
    let copy = |claim: &str, status| (claim.to_owned(), serde_json::from_value(status).unwrap());
    let copies = VolumeCopies(vec![
        copy(
            "data-etcd-0",
            json!({"phase": "Completed", "progress": {"bytesDone": 5}}),
        ),
        copy("data-etcd-1", json!({"phase": "Completed"})),
    ]);
    assert_eq!(copies.etcd_problems(1), [""; 0]);
    assert_eq!(
        copies.etcd_problems(3),
        [
            "the copy of data-etcd-1 is empty",
            "it has no copy of etcd's volume data-etcd-2"
        ]
    );
}
