//! Makes of any dump the snapshot that a rehearsal needs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde_json::{Value, json};
use windlass_input::InputError;
use windlass_snapshot::CapturedKind;

use super::FrozenCluster;
use super::read::{ObjectReader, ReadMode};
use crate::store::resources::{
    CLUSTEROPERATORS, MACHINECONFIGPOOLS, NODES, PDBS, PODS, REPLICASETS,
};
use crate::world::json::{name, namespace, text};
use crate::world::snapshot::SnapshotFile;

/// The result is not checked yet.
pub(crate) fn read_layout(path: &Path) -> Result<SnapshotFile, InputError> {
    let mut reader = ObjectReader::read(path, ReadMode::Dump)?;
    if let Some(snapshot) = reader.take_only_snapshot() {
        return Ok(snapshot);
    }
    let dump = reader.finish()?;
    let mut snapshot = SnapshotFile::new(env!("CARGO_PKG_VERSION"), dump.taken());
    snapshot.gaps = dump.skipped();
    for resource in [&CLUSTEROPERATORS, &MACHINECONFIGPOOLS, &NODES, &PODS, &PDBS] {
        if !dump.covers(resource, "", "") {
            snapshot.incomplete.push(resource.plural.to_owned());
        }
    }
    for (_, object) in &dump.objects {
        if let Some(kind) = CapturedKind::of(object)
            && kind.scope.contains(object)
        {
            snapshot.objects.extend(kind.trim(object));
        }
    }
    add_missing_owners(&dump, &mut snapshot);
    Ok(snapshot)
}

/// Nothing would replace a pod whose owner the dump lacks, so its PDB would stop the next drain. The
/// pods of a whole namespace get owners that are made from them, and others are left out.
fn add_missing_owners(dump: &FrozenCluster, snapshot: &mut SnapshotFile) {
    let sets = snapshot.of("ReplicaSet").chain(snapshot.of("StatefulSet"));
    let key_of = |set: &Value| [namespace(set), name(set)].map(str::to_owned);
    let known: BTreeSet<_> = sets.map(key_of).collect();
    let idle = dump.of(&REPLICASETS).filter(|it| it["spec"]["replicas"] == 0);
    let idle: BTreeSet<_> = idle.map(key_of).collect();
    let mut made = BTreeMap::<[String; 2], Value>::new();
    snapshot.objects.retain(|pod| {
        let kind = text(pod, "/metadata/ownerReferences/0/kind");
        let key =
            [namespace(pod), text(pod, "/metadata/ownerReferences/0/name")].map(str::to_owned);
        if pod["kind"] != "Pod"
            || !matches!(kind, "ReplicaSet" | "StatefulSet")
            || known.contains(&key)
        {
            return true;
        }
        // A dump takes minutes, in which a set can be scaled to zero.
        let is_retired = kind == "ReplicaSet" && idle.contains(&key);
        if is_retired || !dump.covers(&PODS, namespace(pod), "") {
            return false;
        }
        add_replica(made.entry(key).or_insert_with(|| empty_owner(pod)), pod);
        true
    });
    // Admission adds to a pod, and a Deployment would replace a set that differs from it.
    let deployments: BTreeMap<_, _> =
        snapshot.of("Deployment").map(|it| (key_of(it), it)).collect();
    for ([namespace, name], set) in &mut made {
        let owner = name.rsplit_once('-').map_or("", |(owner, _)| owner);
        if let Some(deployment) = deployments.get(&[namespace.clone(), owner.to_owned()]) {
            set["spec"]["template"]["spec"] = deployment["spec"]["template"]["spec"].clone();
        }
    }
    snapshot.objects.extend(made.into_values());
}

fn empty_owner(pod: &Value) -> Value {
    let owner = &pod["metadata"]["ownerReferences"][0];
    let mut spec = pod["spec"].as_object().cloned().unwrap_or_default();
    spec.remove("nodeName");
    json!({
        "apiVersion": "apps/v1",
        "kind": owner["kind"],
        "metadata": { "name": owner["name"], "namespace": namespace(pod) },
        "spec": { "template": { "metadata": { "labels": pod["metadata"]["labels"] }, "spec": spec } },
    })
}

/// The set keeps the labels that all of its pods have.
fn add_replica(set: &mut Value, pod: &Value) {
    let spec = &mut set["spec"];
    spec["replicas"] = json!(spec["replicas"].as_u64().unwrap_or(0) + 1);
    if let Some(labels) = spec["template"]["metadata"]["labels"].as_object_mut() {
        labels.retain(|key, value| pod["metadata"]["labels"][key] == *value);
    }
    spec["selector"] = json!({ "matchLabels": spec["template"]["metadata"]["labels"] });
}
