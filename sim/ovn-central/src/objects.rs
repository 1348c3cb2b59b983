//! The objects of a Kube-OVN cluster that has been running for a while.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;

use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    DAEMONSETS, DEPLOYMENTS, NAMESPACES, NODES, PODS, REPLICASETS,
};
use windlass_sim_common::world::json::name;
use windlass_sim_common::world::nodes::{allocatable, capacity, kubelet_conditions};
use windlass_sim_common::world::ovn_central::CENTRAL;
use windlass_sim_common::world::shape::ovn_central::{
    InstallerShape, KubeOvnShape, MemberSelection,
};
use windlass_sim_common::world::workloads::{
    POD_AGE, REVISION_HASH, pod_of, revision_of, start_on, template_hash,
};
use windlass_sim_common::world::{BuildContext, CLUSTER_AGE, ObjectDraft};

/// Mount path of the database directory.
pub(crate) const DATABASES: &str = "/etc/ovn";
/// Name, `app` label and container of the Deployment that reads its own node's databases.
pub(crate) const MONITOR: &str = "kube-ovn-monitor";
const CONTROLLER: &str = "kube-ovn-controller";
/// The labels a leader sets on its pod, used by `kubectl ko` and the Services.
const LEADERS: [&str; 3] = ["ovn-nb-leader", "ovn-northd-leader", "ovn-sb-leader"];
/// The Kubernetes release.
pub const KUBELET: &str = "v1.31.4";

/// A Deployment or DaemonSet to create.
struct ComponentSpec {
    name: &'static str,
    namespace: String,
    selector: Value,
    template: Value,
}

impl ComponentSpec {
    fn new(kube_ovn: &KubeOvnShape, name: &'static str, mut template: Value) -> Self {
        let labels = &mut template["metadata"]["labels"];
        let mut selected = json!({ "app": labels["app"] });
        if kube_ovn.installer == InstallerShape::ChartV2 {
            selected = json!({});
            let app = if name == "ovs-ovn" { "kube-ovn-ovs" } else { name };
            for (key, value) in
                [("app.kubernetes.io/name", app), ("app.kubernetes.io/part-of", "kube-ovn")]
            {
                labels[key] = json!(value);
                selected[key] = json!(value);
            }
        }
        Self {
            name,
            namespace: kube_ovn.namespace.clone(),
            selector: json!({ "matchLabels": selected }),
            template,
        }
    }
}

/// All objects, owners before their dependents.
pub fn drafts(plan: &mut BuildContext<'_>, kube_ovn: &KubeOvnShape) -> Vec<ObjectDraft> {
    let nodes = kube_ovn.nodes(plan.shape);
    let members = kube_ovn.member_nodes(plan.shape);
    let mut all = namespaces(kube_ovn);
    for (index, (node, address)) in nodes.iter().enumerate() {
        let joined = i64::try_from(index).unwrap_or(0) * 7;
        let mut object = node_object(plan, node, *address);
        let (key, value) = kube_ovn.label_parts();
        let labels = &mut object["metadata"]["labels"];
        if index < members.len() || labels.get(key).is_some() {
            labels[key] = json!(value);
        }
        all.push(ObjectDraft::new(NODES, object).aged(CLUSTER_AGE - TimeDelta::minutes(joined)));
    }
    let listed: Vec<String> = members.iter().map(|(_, address)| address.to_string()).collect();
    let listed = listed.join(",");
    all.extend(deployment(plan, &central(kube_ovn, &listed), &json!(0), &json!(1), &members));
    if let Some(last) = all.pop() {
        let labels: &[&str] = if kube_ovn.stale_leader_labels { &LEADERS } else { &[] };
        all.push(labels.iter().fold(last, |pod, label| pod.labelled(label, "true")));
    }
    all.extend(deployment(
        plan,
        &controller(kube_ovn, &listed),
        &json!("0%"),
        &json!("100%"),
        &members,
    ));
    if let Some(home) =
        members.get(kube_ovn.monitor_member).or(members.last()).filter(|_| kube_ovn.monitor)
    {
        all.extend(deployment(
            plan,
            &monitor(kube_ovn),
            &json!(1),
            &json!(1),
            std::slice::from_ref(home),
        ));
    }
    all.extend(daemons(plan, &vswitch(kube_ovn, &listed), &strategy(kube_ovn), &nodes));
    let cni =
        json!({ "type": "RollingUpdate", "rollingUpdate": { "maxSurge": 0, "maxUnavailable": 1 } });
    all.extend(daemons(plan, &agent(kube_ovn), &cni, &nodes));
    all
}

fn namespaces(kube_ovn: &KubeOvnShape) -> Vec<ObjectDraft> {
    let names = BTreeSet::from([
        "default",
        "kube-node-lease",
        "kube-public",
        "kube-system",
        &kube_ovn.namespace,
    ]);
    names.into_iter().map(namespace).collect()
}

fn strategy(kube_ovn: &KubeOvnShape) -> Value {
    if kube_ovn.is_on_delete() {
        return json!({ "type": "OnDelete" });
    }
    json!({ "type": "RollingUpdate", "rollingUpdate": { "maxSurge": 1, "maxUnavailable": 0 } })
}

fn namespace(name: &str) -> ObjectDraft {
    let object = json!({
        "metadata": { "name": name, "labels": { "kubernetes.io/metadata.name": name } },
        "spec": { "finalizers": ["kubernetes"] },
        "status": { "phase": "Active" },
    });
    ObjectDraft::new(NAMESPACES, object)
}

fn node_object(plan: &mut BuildContext<'_>, node: &str, address: Ipv4Addr) -> Value {
    let mut labels = json!({
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
        "kubernetes.io/hostname": node,
    });
    if node.starts_with("control-plane-") {
        labels["node-role.kubernetes.io/control-plane"] = json!("");
    }
    let mut object = json!({
        "metadata": { "name": node, "labels": labels },
        "spec": {},
        "status": {
            "addresses": [
                { "type": "InternalIP", "address": address },
                { "type": "Hostname", "address": node },
            ],
            "capacity": capacity(plan.shape.node_size),
            "allocatable": allocatable(plan.shape.node_size),
            "daemonEndpoints": { "kubeletEndpoint": { "Port": 10250 } },
            "nodeInfo": {
                "architecture": "amd64",
                "operatingSystem": "linux",
                "kernelVersion": "6.1.0-28-amd64",
                "containerRuntimeVersion": "containerd://1.7.24",
                "kubeProxyVersion": KUBELET,
                "kubeletVersion": KUBELET,
                "osImage": "Debian GNU/Linux 12 (bookworm)",
                "machineID": plan.rng.uuid().simple().to_string(),
                "systemUUID": plan.rng.uuid().to_string(),
                "bootID": plan.rng.uuid().to_string(),
            },
        },
    });
    kubelet_conditions(&mut object, plan.now);
    object
}

/// A single-container template with host networking.
fn template(
    kube_ovn: &KubeOvnShape,
    app: &str,
    container: &str,
    env: &Value,
    mounts: &[(&str, &str, &str)],
) -> Value {
    let volumes: Vec<Value> = mounts
        .iter()
        .map(|(name, path, _)| json!({ "name": name, "hostPath": { "path": path } }))
        .collect();
    let mounted: Vec<Value> =
        mounts.iter().map(|(name, _, at)| json!({ "name": name, "mountPath": at })).collect();
    json!({
        "metadata": { "labels": { "app": app, "component": "network", "type": "infra" } },
        "spec": {
            "hostNetwork": true,
            "priorityClassName": "system-cluster-critical",
            "serviceAccountName": "ovn",
            "terminationGracePeriodSeconds": GRACE_SECONDS,
            "nodeSelector": { "kubernetes.io/os": "linux" },
            "tolerations": [
                { "effect": "NoSchedule", "operator": "Exists" },
                { "effect": "NoExecute", "operator": "Exists" },
            ],
            "containers": [{
                "name": container,
                "image": kube_ovn.image(),
                "imagePullPolicy": "IfNotPresent",
                "env": env,
                "resources": { "requests": { "cpu": "200m", "memory": "200Mi" } },
                "volumeMounts": mounted,
            }],
            "volumes": volumes,
        },
    })
}

/// Servers shut down within seconds.
const GRACE_SECONDS: u64 = 5;

fn apart(template: &mut Value, app: &str) {
    template["spec"]["affinity"] = json!({
        "podAntiAffinity": {
            "requiredDuringSchedulingIgnoredDuringExecution": [{
                "labelSelector": { "matchLabels": { "app": app } },
                "topologyKey": "kubernetes.io/hostname",
            }],
        },
    });
}

/// Confines a template to the nodes with the members' label.
fn confine(template: &mut Value, kube_ovn: &KubeOvnShape) {
    let (key, value) = kube_ovn.label_parts();
    let selection = kube_ovn.effective_selection();
    if selection != MemberSelection::Affinity {
        template["spec"]["nodeSelector"][key] = json!(value);
    }
    if selection != MemberSelection::Selector {
        let requirement = match value {
            "" => json!({ "key": key, "operator": "Exists" }),
            _ => json!({ "key": key, "operator": "In", "values": [value] }),
        };
        template["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
            json!({ "nodeSelectorTerms": [{ "matchExpressions": [requirement] }] });
    }
}

/// A template for the members' nodes, with the sockets and files of their databases.
fn member_template(kube_ovn: &KubeOvnShape, app: &str, env: &Value) -> Value {
    let mounts = [
        ("host-run-ovn", "/run/ovn", "/var/run/ovn"),
        ("host-config-ovn", &kube_ovn.directory, DATABASES),
    ];
    let mut template = template(kube_ovn, app, app, env, &mounts);
    apart(&mut template, app);
    confine(&mut template, kube_ovn);
    template
}

fn central(kube_ovn: &KubeOvnShape, listed: &str) -> ComponentSpec {
    let field = |name: &str, path: &str| {
        json!({
            "name": name,
            "valueFrom": { "fieldRef": { "apiVersion": "v1", "fieldPath": path } },
        })
    };
    let env = json!([
        { "name": "ENABLE_SSL", "value": "false" },
        { "name": "NODE_IPS", "value": listed },
        field("POD_IP", "status.podIP"),
        field("POD_NAME", "metadata.name"),
        field("POD_NAMESPACE", "metadata.namespace"),
        { "name": "OVN_LEADER_PROBE_INTERVAL", "value": "5" },
    ]);
    let mut template = member_template(kube_ovn, CENTRAL, &env);
    let container = &mut template["spec"]["containers"][0];
    container["command"] = json!(["bash", "/kube-ovn/start-db.sh"]);
    container["readinessProbe"] = json!({
        "exec": { "command": ["bash", "/kube-ovn/ovn-healthcheck.sh"] },
        "periodSeconds": 15,
        "timeoutSeconds": 45,
    });
    ComponentSpec::new(kube_ovn, CENTRAL, template)
}

fn monitor(kube_ovn: &KubeOvnShape) -> ComponentSpec {
    ComponentSpec::new(
        kube_ovn,
        MONITOR,
        member_template(kube_ovn, MONITOR, &json!([{ "name": "ENABLE_SSL", "value": "false" }])),
    )
}

fn controller(kube_ovn: &KubeOvnShape, listed: &str) -> ComponentSpec {
    let env = json!([
        { "name": "ENABLE_SSL", "value": "false" },
        { "name": "OVN_DB_IPS", "value": listed },
    ]);
    let mut template = template(
        kube_ovn,
        CONTROLLER,
        CONTROLLER,
        &env,
        &[("kube-ovn-log", "/var/log/kube-ovn", "/var/log/kube-ovn")],
    );
    apart(&mut template, CONTROLLER);
    if kube_ovn.installer == InstallerShape::Script && kube_ovn.is_at_least(12, 4) {
        confine(&mut template, kube_ovn);
    }
    ComponentSpec::new(kube_ovn, CONTROLLER, template)
}

fn vswitch(kube_ovn: &KubeOvnShape, listed: &str) -> ComponentSpec {
    let env = json!([
        { "name": "ENABLE_SSL", "value": "false" },
        { "name": "HW_OFFLOAD", "value": "false" },
        { "name": "OVN_DB_IPS", "value": listed },
    ]);
    let own = Path::new(&kube_ovn.directory).with_file_name("openvswitch").display().to_string();
    let mut mounts = vec![("host-config-openvswitch", own.as_str(), "/etc/openvswitch")];
    if !kube_ovn.is_at_least(13, 0) {
        mounts.push(("host-config-ovn", &kube_ovn.directory, DATABASES));
    }
    ComponentSpec::new(kube_ovn, "ovs-ovn", template(kube_ovn, "ovs", "openvswitch", &env, &mounts))
}

fn agent(kube_ovn: &KubeOvnShape) -> ComponentSpec {
    let env = json!([{ "name": "ENABLE_SSL", "value": "false" }]);
    let template = template(kube_ovn, "kube-ovn-cni", "cni-server", &env, &[]);
    ComponentSpec::new(kube_ovn, "kube-ovn-cni", template)
}

/// A Deployment, its replica set and its pods, one on each of these nodes.
fn deployment(
    plan: &mut BuildContext<'_>,
    part: &ComponentSpec,
    surge: &Value,
    unavailable: &Value,
    nodes: &[(String, Ipv4Addr)],
) -> Vec<ObjectDraft> {
    let ComponentSpec { name: deployment, namespace, selector, template } = part;
    let replicas = nodes.len();
    let counts = json!({
        "replicas": replicas,
        "readyReplicas": replicas,
        "availableReplicas": replicas,
        "observedGeneration": 1,
    });
    let mut status = counts.clone();
    status["updatedReplicas"] = json!(replicas);
    let object = json!({
        "metadata": {
            "name": deployment,
            "namespace": namespace,
            "annotations": { "deployment.kubernetes.io/revision": "1" },
        },
        "spec": {
            "replicas": replicas,
            "selector": selector,
            "template": template,
            "revisionHistoryLimit": 10,
            "progressDeadlineSeconds": 600,
            "strategy": {
                "type": "RollingUpdate",
                "rollingUpdate": { "maxSurge": surge, "maxUnavailable": unavailable },
            },
        },
        "status": status,
    });
    let set = revision_of(&object, &counts, 1);
    let set_name = name(&set).to_owned();
    let hashed = set["spec"]["template"].clone();
    let mut all = vec![
        ObjectDraft::new(DEPLOYMENTS, object),
        ObjectDraft::new(REPLICASETS, set).owned_by(&DEPLOYMENTS, namespace, deployment),
    ];
    for (node, address) in nodes {
        let mut pod = pod_of(&hashed, namespace, &format!("{set_name}-{}", plan.suffix()));
        start_on(&mut pod, node, &address.to_string(), &plan.ago(POD_AGE));
        all.push(
            ObjectDraft::new(PODS, pod).owned_by(&REPLICASETS, namespace, &set_name).aged(POD_AGE),
        );
    }
    all
}

/// A DaemonSet with its pods, one on every node.
fn daemons(
    plan: &mut BuildContext<'_>,
    part: &ComponentSpec,
    strategy: &Value,
    nodes: &[(String, Ipv4Addr)],
) -> Vec<ObjectDraft> {
    let ComponentSpec { name: set, namespace, selector, template } = part;
    let count = nodes.len();
    let object = json!({
        "metadata": { "name": set, "namespace": namespace },
        "spec": {
            "selector": selector,
            "template": template,
            "updateStrategy": strategy,
            "revisionHistoryLimit": 10,
        },
        "status": {
            "currentNumberScheduled": count,
            "desiredNumberScheduled": count,
            "numberAvailable": count,
            "numberMisscheduled": 0,
            "numberReady": count,
            "updatedNumberScheduled": count,
            "observedGeneration": 1,
        },
    });
    let mut hashed = template.clone();
    hashed["metadata"]["labels"][REVISION_HASH] = json!(template_hash(template));
    let mut all = vec![ObjectDraft::new(DAEMONSETS, object)];
    for (node, address) in nodes {
        let mut pod = pod_of(&hashed, namespace, &format!("{set}-{}", plan.suffix()));
        start_on(&mut pod, node, &address.to_string(), &plan.ago(POD_AGE));
        all.push(ObjectDraft::new(PODS, pod).owned_by(&DAEMONSETS, namespace, set).aged(POD_AGE));
    }
    all
}
