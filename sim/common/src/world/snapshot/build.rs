//! Builds a simulated cluster's objects from a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::SnapshotFile;
use crate::clock::rfc3339;
use crate::store::resources::{
    CLUSTERVERSIONS, DAEMONSETS, DEPLOYMENTS, MACHINECONFIGPOOLS, MACHINES, MACHINESETS, NODES,
    PDBS, PODS, REPLICASETS,
};
use crate::store::{ApiError, ResourceType, Store};
use crate::world::config::{namespace, namespaces};
use crate::world::graph::Release;
use crate::world::json::{self, ConditionValue, annotation, condition_is, name, text, time};
use crate::world::nodes::{MACHINE_FINALIZER, NodePlan, node_object};
use crate::world::operators::OPERATORS;
use crate::world::placement::is_windows;
use crate::world::pools::{self, mco};
use crate::world::shape::NetworkPlugin;
use crate::world::version::payload_loaded_from;
use crate::world::workloads::{daemon_set_object, daemons, start};
use crate::world::{BuildContext, CLUSTER_AGE, ObjectDraft, image_mode, overlays};

impl SnapshotFile {
    /// Nodes, machines and workloads, in place of generated ones.
    pub(in crate::world) fn drafts(&self, plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
        let mut all = self.new_namespaces(plan.shape.network);
        all.extend(self.machine_drafts());
        all.extend(self.node_drafts(plan));
        all.extend(image_mode::drafts(plan));
        all.extend(self.workload_drafts());
        all.extend(
            self.of("PodDisruptionBudget").map(|budget| ObjectDraft::new(PDBS, budget.clone())),
        );
        all.extend(self.pod_drafts(plan));
        all
    }

    /// Overlays the rest of the snapshot on the generated platform objects.
    pub fn lay_over(&self, store: &Store) -> Result<(), ApiError> {
        let plain = [
            "Infrastructure",
            "ImageDigestMirrorSet",
            "CloudCredential",
            "MachineHealthCheck",
            "NodeHealthCheck",
            "ClusterServiceVersion",
            "APIRequestCount",
            "ConfigMap",
            "Secret",
            "VirtualMachineInstance",
            "Cluster",
        ];
        for object in self.objects.iter().filter(|object| plain.contains(&text(object, "/kind"))) {
            overlays::apply(store, object)?;
        }
        for operator in self
            .of("ClusterOperator")
            .filter(|o| OPERATORS.iter().any(|known| known.name == name(o)))
        {
            overlay_fields(store, operator, &["/status/conditions"])?;
        }
        for pool in self.of("MachineConfigPool") {
            // The simulated operator owns its configuration.
            let fields = [
                "/metadata/labels",
                "/metadata/annotations",
                "/metadata/managedFields",
                "/spec/nodeSelector",
                "/spec/maxUnavailable",
            ];
            overlay_fields(store, pool, &fields)?;
        }
        let fields = ["/spec/clusterID", "/spec/overrides", "/status/history"];
        for version in self.of("ClusterVersion") {
            overlay_fields(store, version, &fields)?;
            keep_release_image(store, version)?;
        }
        for config in self.of("KubeletConfig").chain(self.of("ContainerRuntimeConfig")) {
            keep_failure(store, config)?;
        }
        self.hold_back(store)?;
        [CLUSTERVERSIONS, MACHINECONFIGPOOLS]
            .iter()
            .try_for_each(|resource| observe(store, resource))
    }

    fn new_namespaces(&self, plugin: NetworkPlugin) -> Vec<ObjectDraft> {
        let platform: BTreeSet<String> =
            namespaces(plugin).iter().map(|draft| name(&draft.object).to_owned()).collect();
        let used: BTreeSet<&str> =
            self.objects.iter().map(json::namespace).filter(|ns| !ns.is_empty()).collect();
        used.into_iter()
            .filter(|ns| !platform.contains(*ns) && *ns != plugin.daemon_set().0)
            .map(namespace)
            .collect()
    }

    fn machine_drafts(&self) -> Vec<ObjectDraft> {
        let sets = self.of("MachineSet").map(|set| ObjectDraft::new(MACHINESETS, set.clone()));
        let machines = self.of("Machine").map(|machine| {
            let mut object = machine.clone();
            object["metadata"]["finalizers"] = json!([MACHINE_FINALIZER]);
            let draft = ObjectDraft::new(MACHINES, object);
            match text(machine, "/metadata/ownerReferences/0/kind") {
                "MachineSet" => draft.owned_by(
                    &MACHINESETS,
                    json::namespace(machine),
                    text(machine, "/metadata/ownerReferences/0/name"),
                ),
                _ => draft,
            }
        });
        sets.chain(machines).collect()
    }

    fn node_drafts(&self, plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
        let mut all = vec![];
        let by_name: BTreeMap<&str, &Value> =
            self.of("Node").map(|node| (name(node), node)).collect();
        for (pool, nodes) in self.nodes_by_pool() {
            let config = pools::initial_rendered(plan, &pool);
            for (index, node) in nodes.iter().enumerate() {
                let Some(real) = by_name.get(node.as_str()) else {
                    continue;
                };
                let machine = annotation(real, "machine.openshift.io/machine")
                    .rsplit('/')
                    .next()
                    .unwrap_or_default();
                let release = &plan.release;
                let now = plan.now;
                let made = NodePlan {
                    name: node,
                    pool: &pool,
                    index,
                    machine,
                    config: &config,
                    release,
                    now,
                    shape: plan.shape,
                };
                let mut object = node_object(&made, &mut plan.rng);
                resemble(&mut object, real);
                image_mode::install(plan, &pool, &mut object);
                let age = time(real, "/metadata/creationTimestamp")
                    .map_or(CLUSTER_AGE, |born| self.taken - born);
                all.push(ObjectDraft::new(NODES, object).aged(age));
            }
        }
        // No pool has them, and no controller here changes them.
        all.extend(
            self.of("Node")
                .filter(|node| is_windows(node))
                .map(|node| ObjectDraft::new(NODES, node.clone())),
        );
        all
    }

    fn workload_drafts(&self) -> Vec<ObjectDraft> {
        let deployments = self
            .of("Deployment")
            .map(|object| {
                // A snapshot has no strategy. This one finishes a rollout without a spare node.
                let mut made = runnable(object);
                made["spec"]["strategy"] = json!({ "type": "RollingUpdate", "rollingUpdate": { "maxSurge": 0, "maxUnavailable": 1 } });
                ObjectDraft::new(DEPLOYMENTS, made)
            });
        let daemons = self
            .of("DaemonSet")
            .map(|object| ObjectDraft::new(DAEMONSETS, with_daemon_spec(object)));
        let owners: BTreeSet<(&str, &str)> =
            self.of("Deployment").map(|owner| (json::namespace(owner), name(owner))).collect();
        let sets = self.of("ReplicaSet").map(|object| {
            let draft = ObjectDraft::new(REPLICASETS, runnable(object));
            // A replica set is named after its deployment, plus a hash.
            match name(object)
                .rsplit_once('-')
                .filter(|(owner, _)| owners.contains(&(json::namespace(object), owner)))
            {
                Some((deployment, _)) => {
                    draft.owned_by(&DEPLOYMENTS, json::namespace(object), deployment)
                }
                None => draft,
            }
        });
        let stateful = self.of("StatefulSet").map(|object| {
            let mut set = runnable(object);
            set["kind"] = json!("ReplicaSet");
            ObjectDraft::new(REPLICASETS, set)
        });
        deployments.chain(daemons).chain(sets).chain(stateful).collect()
    }

    fn pod_drafts(&self, plan: &BuildContext<'_>) -> Vec<ObjectDraft> {
        let nodes: BTreeSet<&str> = self.of("Node").map(name).collect();
        let running = self.of("Pod").filter(|pod| nodes.contains(text(pod, "/spec/nodeName")));
        running.map(|pod| pod_draft(pod, plan)).collect()
    }
}

/// Adds node settings that have failed. The others are part of their pools' configurations already.
fn keep_failure(store: &Store, config: &Value) -> Result<(), ApiError> {
    let status = &config["status"];
    let last = status["conditions"].as_array().and_then(|all| all.last());
    let has_succeeded = last.is_some_and(|it| {
        it["type"] == "Success" || (it["type"] == "Accepted" && it["status"] == "True")
    });
    if has_succeeded && status["observedGeneration"] == config["metadata"]["generation"] {
        return Ok(());
    }
    let mut failed = config.clone();
    failed["status"]["observedGeneration"] = json!(0);
    // Without its settings, the simulated controller would find nothing wrong.
    json::annotate(&mut failed, "sim.windlass.dev/unobserved", "");
    overlays::apply(store, &failed)
}

/// Replaces the invented image of the installed release by the one that the history has, too.
fn keep_release_image(store: &Store, real: &Value) -> Result<(), ApiError> {
    let image = text(real, "/status/desired/image");
    if image.is_empty() {
        return Ok(());
    }
    let release = Release::unlisted(text(real, "/status/desired/version"));
    let accepted =
        ConditionValue::new("True", "PayloadLoaded", payload_loaded_from(&release, image));
    let now = store.clock().now();
    store.modify(&CLUSTERVERSIONS, None, name(real), |version| {
        version["status"]["desired"]["image"] = json!(image);
        json::set_condition(version, "ReleaseAccepted", &accepted, now);
    })?;
    Ok(())
}

/// Marks overlaid objects as observed by their operators, since they predate the simulation.
fn observe(store: &Store, resource: &ResourceType) -> Result<(), ApiError> {
    store.list(resource).iter().try_for_each(|object| {
        let generation = object["metadata"]["generation"].clone();
        store
            .modify(resource, None, name(object), |object| {
                object["status"]["observedGeneration"] = generation;
            })
            .map(drop)
    })
}

/// Overlays these fields, where present, on the generated object of the same name.
fn overlay_fields(store: &Store, object: &Value, fields: &[&str]) -> Result<(), ApiError> {
    let mut known = json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "metadata": { "name": name(object) },
    });
    for field in fields {
        let (part, key) = field.trim_start_matches('/').split_once('/').unwrap_or((field, ""));
        if let Some(value) = object.pointer(field).filter(|value| !value.is_null()) {
            known[part][key] = value.clone();
        }
    }
    overlays::apply(store, &known)
}

/// Copies the real node's known properties to a generated one.
fn resemble(object: &mut Value, real: &Value) {
    object["metadata"]["labels"] = real["metadata"]["labels"].clone();
    for key in ["taints", "unschedulable"] {
        object["spec"].as_object_mut().map(|spec| spec.remove(key));
        if !real["spec"][key].is_null() {
            object["spec"][key] = real["spec"][key].clone();
        }
    }
    for key in ["allocatable", "capacity"] {
        if real["status"][key].is_object() {
            object["status"][key] = real["status"][key].clone();
        }
    }
    for key in ["kubeletVersion", "osImage", "architecture"] {
        if let Some(known) = real["status"]["nodeInfo"].get(key) {
            object["status"]["nodeInfo"][key] = known.clone();
        }
    }
    if real["status"]["conditions"].is_array() {
        object["status"]["conditions"] = real["status"]["conditions"].clone();
    }
    // Keep the node's own reason; the simulated operator owns the rendered configs.
    if annotation(real, &mco("state")) == "Degraded" {
        for key in ["state", "reason"] {
            json::annotate(object, &mco(key), annotation(real, &mco(key)));
        }
    }
}

/// A workload whose template has containers, which a snapshot may leave out.
fn with_containers(object: &Value) -> Value {
    let mut made = object.clone();
    let template = &mut made["spec"]["template"]["spec"];
    if !template["containers"].is_array() {
        template["containers"] = json!([{ "name": "main" }]);
    }
    made
}

/// A snapshot has no pod spec of a DaemonSet. The platform's own must run on every node.
fn with_daemon_spec(object: &Value) -> Value {
    let mut made = with_containers(object);
    let mut known = NetworkPlugin::ALL.into_iter().flat_map(daemons);
    if known.any(|it| it == (json::namespace(object), name(object))) {
        let own = daemon_set_object(json::namespace(object), name(object));
        made["spec"]["template"]["spec"] = own["spec"]["template"]["spec"].clone();
    }
    made
}

/// A workload whose pods can be recreated.
fn runnable(object: &Value) -> Value {
    let mut made = with_containers(object);
    let replicas = object["spec"]["replicas"].as_u64().unwrap_or(1);
    made["spec"]["replicas"] = json!(replicas);
    let ready = object["status"]["replicas"].as_u64().unwrap_or(replicas);
    made["status"] = json!({
        "replicas": ready,
        "readyReplicas": ready,
        "availableReplicas": ready,
        "observedGeneration": 1,
    });
    made["metadata"].as_object_mut().map(|metadata| metadata.remove("ownerReferences"));
    made
}

fn pod_draft(pod: &Value, plan: &BuildContext<'_>) -> ObjectDraft {
    let mut made = pod.clone();
    let owner = (
        text(pod, "/metadata/ownerReferences/0/kind"),
        text(pod, "/metadata/ownerReferences/0/name"),
    );
    made["metadata"].as_object_mut().map(|metadata| metadata.remove("ownerReferences"));
    if !made["spec"]["containers"].is_array() {
        made["spec"]["containers"] = json!([{ "name": "main" }]);
    }
    start(&mut made, text(pod, "/spec/nodeName"), &rfc3339(plan.now - CLUSTER_AGE));
    if !condition_is(pod, "Ready", "True") {
        crate::world::workloads::mark_ready(&mut made, false, plan.now - TimeDelta::hours(1));
    }
    let ns = json::namespace(pod);
    match owner {
        ("ReplicaSet" | "StatefulSet", set) => {
            ObjectDraft::new(PODS, made).owned_by(&REPLICASETS, ns, set)
        }
        ("DaemonSet", set) => ObjectDraft::new(PODS, made).owned_by(&DAEMONSETS, ns, set),
        ("" | "Node", _) => ObjectDraft::new(PODS, made),
        (kind, owner) => {
            made["metadata"]["ownerReferences"] = json!([{
                "apiVersion": text(pod, "/metadata/ownerReferences/0/apiVersion"),
                "kind": kind,
                "name": owner,
                "uid": "",
                "controller": true,
            }]);
            ObjectDraft::new(PODS, made)
        }
    }
}
