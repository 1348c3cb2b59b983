//! What a cluster's objects say when the installer has put it on vSphere.

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    CONFIGMAPS, CONTROLPLANEMACHINESETS, INFRASTRUCTURES, MACHINES, MACHINESETS, NODES,
};
use windlass_sim_common::store::{ApiError, ResourceType, Store};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::{annotate, annotation, label, name, namespace, put, text};
use windlass_sim_common::world::nodes::{MACHINE_API, address_of};

use crate::SERVER;
use crate::inventory::{COMPUTE_NAME, DATACENTER_NAME};

/// The first minor release whose Infrastructure names the vCenter.
const FAILURE_DOMAINS_SINCE: u64 = 13;
/// The first with a control plane machine set, and templates in its failure domains.
const CONTROL_PLANE_SET_SINCE: u64 = 16;

const FAILURE_DOMAIN: &str = "generated-failure-domain";
const CLOUD_CONFIG: (&str, &str) = ("openshift-config", "cloud-provider-config");
const NETWORK: &str = "VM Network";

pub(crate) const INSTANCE_STATE: &str = "machine.openshift.io/instance-state";

#[derive(Clone, Copy)]
pub(crate) struct VcenterAddress<'a> {
    pub(crate) server: &'a str,
    pub(crate) port: u16,
}

pub(crate) fn template_name(infra: &str) -> String {
    format!("{infra}-rhcos-generated-region-generated-zone")
}

/// The BIOS UUID of the virtual machine with this name.
pub(crate) fn bios_uuid(vm: &str) -> String {
    let mut bytes = [0x42; 16];
    bytes[1..].copy_from_slice(&blake3::hash(vm.as_bytes()).as_bytes()[..15]);
    uuid::Uuid::from_bytes(bytes).to_string()
}

/// The name of a node's machine, or else its own. Its virtual machine has the same.
pub(crate) fn machine_of(node: &Value) -> &str {
    let machine = annotation(node, "machine.openshift.io/machine").split_once('/');
    machine.map_or(name(node), |(_, machine)| machine)
}

/// Returns the infrastructure's name.
pub(crate) fn install(store: &Store, version: &str, is_legacy: bool) -> Result<String, ApiError> {
    // An old cluster keeps the objects that it was installed with.
    let release = if is_legacy { 0 } else { ordinal(&parse(version)) };
    let infrastructure = store.modify(&INFRASTRUCTURES, None, "cluster", |object| {
        let infra = text(object, "/status/infrastructureName").to_owned();
        object["spec"]["cloudConfig"] = json!({ "name": CLOUD_CONFIG.1, "key": "config" });
        object["spec"]["platformSpec"] = platform_spec(&infra, release);
        object["status"]["platform"] = json!("VSphere");
        object["status"]["platformStatus"] = json!({
            "type": "VSphere",
            "vsphere": { "apiServerInternalIPs": ["10.0.255.2"], "ingressIPs": ["10.0.255.3"] },
        });
    })?;
    let infra = text(&infrastructure, "/status/infrastructureName");
    change_all(store, &NODES, adopt_node)?;
    change_all(store, &MACHINES, |machine| {
        adopt_machine(machine, provider_spec(infra));
    })?;
    change_all(store, &MACHINESETS, |set| {
        set["spec"]["template"]["spec"]["providerSpec"] = provider_spec(infra);
    })?;
    change_all(store, &MACHINESETS, |set| {
        set["status"]["observedGeneration"] = set["metadata"]["generation"].clone();
    })?;
    let nodes = store.list(&NODES);
    let members: Vec<&Value> = nodes.iter().map(|it| &**it).filter(|it| has_etcd(it)).collect();
    store.serve_also(&[&CONTROLPLANEMACHINESETS]);
    if release >= CONTROL_PLANE_SET_SINCE && members.len() > 1 {
        let set = control_plane_set(infra, members.len());
        store.create(&CONTROLPLANEMACHINESETS, set)?;
    }
    let endpoints = members.iter().map(|node| {
        let id = blake3::hash(name(node).as_bytes()).to_hex();
        (id[..16].to_owned(), json!(address_of(node)))
    });
    let endpoints = Value::Object(endpoints.collect());
    for ((namespace, name), data) in [
        (CLOUD_CONFIG, json!({ "config": cloud_config(infra) })),
        (("openshift-etcd", "etcd-endpoints"), endpoints),
    ] {
        if store.get(&CONFIGMAPS, Some(namespace), name).is_none() {
            let metadata = json!({ "name": name, "namespace": namespace });
            store.create(&CONFIGMAPS, json!({ "metadata": metadata, "data": data }))?;
        }
    }
    Ok(infra.to_owned())
}

/// Makes every object that names the vCenter name this address.
pub(crate) fn move_to(store: &Store, address: VcenterAddress<'_>) -> Result<(), ApiError> {
    replace_everywhere(store, SERVER, address.server)?;
    change_all(store, &INFRASTRUCTURES, |object| {
        if let Some(port) = object.pointer_mut("/spec/platformSpec/vsphere/vcenters/0/port") {
            *port = json!(address.port);
        }
    })
}

/// Puts a folder before each absolute path. The datacenter is still named without it.
pub(crate) fn move_into(store: &Store, folder: &str) -> Result<(), ApiError> {
    let path = format!("/{DATACENTER_NAME}/");
    replace_everywhere(store, &path, &format!("/{folder}{path}"))
}

fn replace_everywhere(store: &Store, old: &str, new: &str) -> Result<(), ApiError> {
    let rename = |object: &mut Value| replace_in(object, old, new);
    for resource in [&INFRASTRUCTURES, &MACHINES, &MACHINESETS] {
        change_all(store, resource, rename)?;
    }
    let (namespace, name) = CLOUD_CONFIG;
    store.modify(&CONFIGMAPS, Some(namespace), name, rename).map(drop)
}

fn replace_in(value: &mut Value, old: &str, new: &str) {
    match value {
        Value::String(text) => *text = text.replace(old, new),
        Value::Array(items) => items.iter_mut().for_each(|it| replace_in(it, old, new)),
        Value::Object(fields) => fields.values_mut().for_each(|it| replace_in(it, old, new)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

fn change_all(
    store: &Store,
    resource: &ResourceType,
    change: impl Fn(&mut Value),
) -> Result<(), ApiError> {
    store.list(resource).iter().try_for_each(|object| {
        let namespace = resource.namespaced.then_some(namespace(object));
        store.modify(resource, namespace, name(object), &change).map(drop)
    })
}

/// Gives a node what the cloud provider would. With one failure domain it has no zone.
pub(crate) fn adopt_node(node: &mut Value) {
    let uuid = bios_uuid(machine_of(node));
    node["spec"]["providerID"] = json!(format!("vsphere://{uuid}"));
    let labels = &mut node["metadata"]["labels"];
    labels["node.kubernetes.io/instance-type"] = json!("vsphere-vm.cpu-8.mem-32gb.os-unknown");
    put(labels, "topology.kubernetes.io/region", Value::Null);
    put(labels, "topology.kubernetes.io/zone", Value::Null);
}

/// Gives a machine what its controller would.
pub(crate) fn adopt_machine(machine: &mut Value, provider_spec: Value) {
    let uuid = bios_uuid(name(machine));
    machine["spec"]["providerID"] = json!(format!("vsphere://{uuid}"));
    machine["spec"]["providerSpec"] = provider_spec;
    annotate(machine, INSTANCE_STATE, "poweredOn");
    for label in ["region", "zone", "instance-type"] {
        let label = format!("machine.openshift.io/{label}");
        put(&mut machine["metadata"]["labels"], &label, Value::Null);
    }
}

/// The installer writes the double slash.
fn resource_pool() -> String {
    format!("/{DATACENTER_NAME}/host/{COMPUTE_NAME}//Resources")
}

fn datastore() -> String {
    format!("/{DATACENTER_NAME}/datastore/vsanDatastore")
}

fn platform_spec(infra: &str, release: u64) -> Value {
    if release < FAILURE_DOMAINS_SINCE {
        return json!({ "type": "VSphere" });
    }
    let mut topology = json!({
        "datacenter": DATACENTER_NAME,
        "computeCluster": format!("/{DATACENTER_NAME}/host/{COMPUTE_NAME}"),
        "datastore": datastore(),
        "networks": [NETWORK],
        "resourcePool": resource_pool(),
    });
    if release >= CONTROL_PLANE_SET_SINCE {
        // The installer computes this path. The template is in the cluster's folder.
        topology["template"] = json!(format!("/{DATACENTER_NAME}/vm/{}", template_name(infra)));
    }
    let vsphere = json!({
        "vcenters": [{ "server": SERVER, "port": 443, "datacenters": [DATACENTER_NAME] }],
        "failureDomains": [{
            "name": FAILURE_DOMAIN,
            "region": "generated-region",
            "zone": "generated-zone",
            "server": SERVER,
            "topology": topology,
        }],
        "nodeNetworking": { "external": {}, "internal": {} },
    });
    json!({ "type": "VSphere", "vsphere": vsphere })
}

fn provider_spec(infra: &str) -> Value {
    let value = json!({
        "apiVersion": "machine.openshift.io/v1beta1",
        "kind": "VSphereMachineProviderSpec",
        "metadata": { "creationTimestamp": null },
        "credentialsSecret": { "name": "vsphere-cloud-credentials" },
        "userDataSecret": { "name": "worker-user-data" },
        "diskGiB": 120,
        "memoryMiB": 32768,
        "numCPUs": 8,
        "numCoresPerSocket": 4,
        "network": { "devices": [{ "networkName": NETWORK }] },
        "snapshot": "",
        "template": template_name(infra),
        "workspace": {
            "server": SERVER,
            "datacenter": DATACENTER_NAME,
            "datastore": datastore(),
            "folder": format!("/{DATACENTER_NAME}/vm/{infra}"),
            "resourcePool": resource_pool(),
        },
    });
    json!({ "value": value })
}

/// Its failure domain supplies template, workspace and network.
fn control_plane_set(infra: &str, replicas: usize) -> Value {
    let mut provider = provider_spec(infra);
    provider["value"]["template"] = json!("");
    provider["value"]["workspace"] = json!({});
    provider["value"]["network"] = json!({ "devices": null });
    provider["value"]["userDataSecret"]["name"] = json!("master-user-data");
    let labels = json!({
        "machine.openshift.io/cluster-api-cluster": infra,
        "machine.openshift.io/cluster-api-machine-role": "master",
        "machine.openshift.io/cluster-api-machine-type": "master",
    });
    let machine = json!({
        "failureDomains": { "platform": "VSphere", "vsphere": [{ "name": FAILURE_DOMAIN }] },
        "metadata": { "labels": labels },
        "spec": { "lifecycleHooks": {}, "metadata": {}, "providerSpec": provider },
    });
    json!({
        "metadata": { "name": "cluster", "namespace": MACHINE_API },
        "spec": {
            "state": "Active",
            "replicas": replicas,
            "strategy": { "type": "RollingUpdate" },
            "selector": { "matchLabels": labels },
            "template": {
                "machineType": "machines_v1beta1_machine_openshift_io",
                "machines_v1beta1_machine_openshift_io": machine,
            },
        },
        "status": {
            "observedGeneration": 1,
            "replicas": replicas,
            "readyReplicas": replicas,
            "updatedReplicas": replicas,
        },
    })
}

fn cloud_config(infra: &str) -> String {
    format!(
        "[Global]\nsecret-name = \"vsphere-creds\"\nsecret-namespace = \"kube-system\"\n\
         insecure-flag = \"1\"\n\n[Workspace]\nserver = \"{SERVER}\"\n\
         datacenter = \"{DATACENTER_NAME}\"\nfolder = \"/{DATACENTER_NAME}/vm/{infra}\"\n\n\
         [VirtualCenter \"{SERVER}\"]\ndatacenters = \"{DATACENTER_NAME}\"\n"
    )
}

pub(crate) fn has_etcd(node: &Value) -> bool {
    let has = |role: &str| label(node, &format!("node-role.kubernetes.io/{role}")).is_some();
    has("master") || has("arbiter")
}
