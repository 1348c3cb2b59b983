//! Hazards from the vendor's pages on preparing an update.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::*;

/// upstream: os-image-overridden
#[test]
fn an_image_of_a_pools_own_blocks_a_minor_update_and_warns_before_a_patch() {
    for (hop, verdict) in [(17, "block"), (16, "warn")] {
        look(
            "os-images",
            |facts, plan| {
                plan.hops = vec![Minor::new(4, hop)];
                facts.own_images = OptionalRead::Seen(vec![OwnImage {
                    pool: "worker".to_owned(),
                    image: "example.com/os".to_owned(),
                    config: Some("60-own".to_owned()),
                }]);
            },
            &format!(
                "{verdict}: pool worker boots example.com/os, the osImageURL of MachineConfig \
                 60-own: its nodes keep their system and kubelet through the update"
            ),
        );
    }
}

/// upstream: kernel-modules
#[test]
fn loaded_kernel_modules_are_named() {
    check(
        |facts| {
            let labels = facts.nodes[4].metadata.labels.get_or_insert_default();
            let key = "kmm.node.kubernetes.io/gpu.driver.ready";
            labels.insert(key.to_owned(), String::new());
        },
        &["warn kernel-modules: nodes load kernel modules that must be built for the new \
             kernel: gpu.driver"],
    );
}

/// upstream: update-preparation
#[test]
fn package_based_nodes_block_the_release_that_drops_them() {
    look(
        "nodes",
        |facts, plan| {
            plan.hops = vec![Minor::new(4, 19)];
            for node in &mut facts.nodes {
                node.status.node_info.kubelet_version = "v1.31.6".to_owned();
            }
            facts.nodes[4].status.node_info.os_image = "Red Hat Enterprise Linux 8.10".to_owned();
        },
        "block: node worker-1 runs Red Hat Enterprise Linux 8.10, which 4.19 no longer supports: \
         replace it with a CoreOS node",
    );
}

/// upstream: update-preparation
#[test]
fn several_control_plane_nodes_at_once_warn() {
    check(
        |facts| facts.pools[0].spec.max_unavailable = Some(IntOrString::Int(3)),
        &["warn etcd: pool master updates 3 control-plane nodes at once; set its maxUnavailable \
           to 1; the cluster lists no members of etcd"],
    );
}

/// upstream: update-preparation
#[test]
fn in_tree_vsphere_volumes_warn_until_they_are_migrated() {
    for (release, expect) in [
        (
            "4.12.40",
            "warn: in-tree vSphere volumes need vSphere 7.0u3L or 8.0u2 before this update: disk",
        ),
        ("4.16.20", "pass: no Ceph cluster and no local volume; other storage is not checked"),
    ] {
        look(
            "storage",
            |facts, _| {
                facts.version.status.history[0].version = release.to_owned();
                let spec = json!({"vsphereVolume": {"volumePath": "[store] disk.vmdk"}});
                facts
                    .set::<PersistentVolume>(json!([{"metadata": {"name": "disk"}, "spec": spec}]));
            },
            expect,
        );
    }
}

/// upstream: node-controller-skips
#[test]
fn what_the_node_controller_passes_over_in_silence_blocks() {
    let quoted = r#"the text "2"; write a number without quotes"#;
    for (value, cause) in [(json!("2"), quoted), (json!(-1), "negative")] {
        look(
            "rendered-configs",
            |facts, _| facts.pools[1].spec.max_unavailable = serde_json::from_value(value).unwrap(),
            &format!("block: pool worker updates no node: its maxUnavailable is {cause}"),
        );
    }
    look(
        "rendered-configs",
        |facts, _| {
            let pool = &mut facts.pools[1];
            pool.metadata.deletion_timestamp =
                serde_json::from_value(json!("2026-03-01T10:00:00Z")).unwrap();
            pool.spec.machine_config_selector = serde_json::from_value(json!({})).unwrap();
        },
        "block: pool worker gets no new configuration, because its machineConfigSelector is empty; \
         pool worker updates no node: it is being deleted",
    );
    look(
        "nodes",
        |facts, _| {
            let down = json!({"type": "NetworkUnavailable", "status": "True"});
            facts.nodes[3].status.conditions.push(serde_json::from_value(down).unwrap());
            facts.nodes[4].metadata.labels = None;
        },
        "block: node worker-0 would not be updated: it reports NetworkUnavailable; node worker-1 \
         would not be updated: no pool selects it; give it the label of a pool, which may reboot it",
    );
}

#[test]
fn a_release_before_the_oldest_supported_one_blocks() {
    look(
        "platform",
        |facts, plan| {
            facts.version.status.history[0].version = "4.8.2".to_owned();
            plan.hops = vec![Minor::new(4, 9)];
        },
        "block: 4.8 is not supported: update the cluster to 4.12 with `oc adm upgrade` first",
    );
}

#[test]
fn a_release_after_the_newest_known_one_warns() {
    let check = |from: &'static str, hop: Minor, expected: &str| {
        look(
            "platform",
            |facts, plan| {
                facts.version.status.history[0].version = from.to_owned();
                plan.hops = vec![hop];
            },
            expected,
        );
    };
    check("4.22.8", Minor::new(5, 0), "pass: 4.22 → 5.0");
    check(
        "5.0.3",
        Minor::new(5, 1),
        "warn: 5.1 is newer than 5.0, the newest release that this windlass knows, so what has \
         changed since is not checked: use a newer windlass, or read the release notes",
    );
}

#[test]
fn risks_are_not_checked_on_a_cluster_that_retrieves_no_updates() {
    look(
        "risks",
        |facts, plan| {
            let failed = json!([{"type": "RetrievedUpdates", "status": "False"}]);
            facts.version.status.conditions = serde_json::from_value(failed).unwrap();
            plan.hops = vec![Minor::new(4, 18)];
        },
        "not checked: 4.18: the cluster can't retrieve updates, so it knows no risks",
    );
}

#[test]
fn a_removed_api_that_only_the_controller_manager_calls_is_not_in_use() {
    let by_node = json!([{"byUser": [{"username": "system:kube-controller-manager"}]}]);
    let status =
        json!({"removedInRelease": "1.30", "requestCount": 9, "last24h": [{"byNode": by_node}]});
    let api = serde_json::from_value(json!({"status": status})).unwrap();
    check(|facts| facts.put::<ApiRequestCount>(OptionalRead::Seen(vec![api])), &[]);
}
