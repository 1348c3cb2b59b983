//! Volumes that stay where their first consumer ran, and pods that must stay apart.

use serde_json::{Value, json};
use windlass_sim::hosted::{HostedShape, VolumeReach};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    NODES, PERSISTENTVOLUMECLAIMS, PERSISTENTVOLUMES, PODS, STATEFULSETS,
};
use windlass_sim::{ClusterShape, Sim};

use super::support::{add_claim, condition, object, pass, set, until};
use crate::support::start;

const WEB: &str = "clusters-web";
const HOSTNAME: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

/// Six workers in three zones.
fn with_storage(storage: VolumeReach) -> Sim {
    let mut shape = ClusterShape::management(HostedShape { storage, ..HostedShape::only("web") });
    shape.pools[0].nodes = 6;
    start(shape, vec![])
}

/// A label of the node that a pod runs on.
fn place(sim: &Sim, pod: &str, key: &str) -> Value {
    let pod = object(sim, &PODS, WEB, pod);
    let node = pod["spec"]["nodeName"].as_str().expect("a node");
    let node = sim.store().get(&NODES, None, node).expect("a node");
    node["metadata"]["labels"][key].clone()
}

async fn scale_etcd(sim: &Sim, replicas: u64) {
    let scale = |set: &mut Value| set["spec"]["replicas"] = json!(replicas);
    let scaled = sim.store().modify(&STATEFULSETS, Some(WEB), "etcd", scale);
    scaled.expect("etcd");
    pass(sim, 3).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_cannot_follow_a_volume_that_was_made_beside_another() {
    for (storage, key) in [(VolumeReach::Node, HOSTNAME), (VolumeReach::Zone, ZONE)] {
        let sim = with_storage(storage);
        let store = sim.store();
        let any = Preconditions::default();
        let volumes = store.list(&PERSISTENTVOLUMES).len();
        set(&sim, "hostedclusters/web", json!({ "pausedUntil": "true" })).await;
        pass(&sim, 1).await;
        scale_etcd(&sim, 2).await;
        let claim = || store.get(&PERSISTENTVOLUMECLAIMS, Some(WEB), "data-etcd-2");
        let deleted = store.delete(&PERSISTENTVOLUMECLAIMS, Some(WEB), "data-etcd-2", &any);
        deleted.expect("a claim");
        until(&sim, "the claim is gone", || claim().is_none()).await;
        add_claim(store, WEB, "data-etcd-2", "fast");
        pass(&sim, 1).await;
        let phase = || claim().expect("a claim")["status"]["phase"].clone();
        assert_eq!(phase(), "Pending");
        assert_eq!(store.list(&PERSISTENTVOLUMES).len(), volumes - 1);

        let source = json!({ "claimName": "data-etcd-2" });
        let consumer = json!({
            "metadata": { "name": "consumer", "namespace": WEB },
            "spec": {
                "nodeSelector": { key: place(&sim, "etcd-0", key) },
                "containers": [{ "name": "main", "image": "quay.io/harbour/tools:1.0" }],
                "volumes": [{ "name": "data", "persistentVolumeClaim": source }],
            },
            "status": { "phase": "Pending" },
        });
        store.create(&PODS, consumer).expect("a pod");
        until(&sim, "the claim is bound", || phase() == "Bound").await;
        let deleted = store.delete(&PODS, Some(WEB), "consumer", &any);
        deleted.expect("a pod");
        scale_etcd(&sim, 3).await;
        let member = object(&sim, &PODS, WEB, "etcd-2");
        let why = condition(&member, "PodScheduled")["message"].to_string();
        assert!(why.contains("volume node affinity conflict"), "{member:#}");
        assert!(why.contains("anti-affinity"), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn members_come_back_to_their_volumes() {
    for (storage, key) in [(VolumeReach::Node, HOSTNAME), (VolumeReach::Zone, ZONE)] {
        let sim = with_storage(storage);
        let places = || ["etcd-0", "etcd-1", "etcd-2"].map(|pod| place(&sim, pod, key));
        let before = places();
        set(&sim, "hostedclusters/web", json!({ "pausedUntil": "true" })).await;
        pass(&sim, 1).await;
        scale_etcd(&sim, 0).await;
        scale_etcd(&sim, 3).await;
        assert_eq!(places(), before);
    }
}
