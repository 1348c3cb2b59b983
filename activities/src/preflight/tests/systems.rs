//! Hazards from the vendor's pages on preparing an update.

use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::catalogue::{look, seen};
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
        &[
            "warn kernel-modules: nodes load kernel modules that must be built for the new \
             kernel: gpu.driver",
        ],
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
        &[
            "warn etcd: pool master updates 3 control-plane nodes at once; set its maxUnavailable \
           to 1; the cluster lists no members of etcd",
        ],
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
        (
            "4.16.20",
            "pass: there is no storage cluster, and no local volume is in use",
        ),
    ] {
        look(
            "storage",
            |facts, _| {
                facts.version.status.history[0].version = release.to_owned();
                let spec = json!({"vsphereVolume": {"volumePath": "[store] disk.vmdk"}});
                facts.volumes = seen(json!([{"metadata": {"name": "disk"}, "spec": spec}]));
            },
            expect,
        );
    }
}
