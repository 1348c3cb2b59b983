//! The two network objects: the cluster config with its status, and the operator's config.

use serde_json::{Value, json};

use super::config::namespace;
use super::shape::NetworkPlugin;
use super::{BuildContext, ObjectDraft};
use crate::store::Store;
use crate::store::resources::{CONFIGMAPS, NETWORKS_CONFIG, NETWORKS_OPERATOR};
use crate::world::json::text;

/// The name of both objects.
pub const CLUSTER: &str = "cluster";
/// On `network.config`: a change of `networkType` is a live migration.
pub const LIVE_ANNOTATION: &str = "network.openshift.io/network-type-migration";
/// The condition of `network.config` that is true during a live migration.
pub const IN_PROGRESS: &str = "NetworkTypeMigrationInProgress";
/// The ConfigMap in which the network operator keeps the hosts' MTU.
pub const PROBED_MTU: (&str, &str) = ("openshift-network-operator", "mtu");

/// Per-packet overhead of a plugin's overlay, in bytes.
pub fn overhead(plugin: NetworkPlugin) -> u64 {
    match plugin {
        NetworkPlugin::Ovn => 100,
        NetworkPlugin::Sdn => 50,
        NetworkPlugin::Kuryr => 0,
    }
}

/// The hosts' MTU in a cluster that was installed with this plugin.
pub fn default_host_mtu(plugin: NetworkPlugin) -> u64 {
    if plugin == NetworkPlugin::Kuryr { 1450 } else { 9001 }
}

pub(super) fn drafts(plan: &BuildContext<'_>) -> Vec<ObjectDraft> {
    let plugin = plan.shape.network;
    let probed = json!({ "metadata": { "namespace": PROBED_MTU.0, "name": PROBED_MTU.1 },
        "data": { "mtu": default_host_mtu(plugin).to_string() } });
    let mut all = vec![config(plugin), operator(plugin), ObjectDraft::new(CONFIGMAPS, probed)];
    if plugin != NetworkPlugin::default() {
        all.push(namespace(plugin.daemon_set().0));
    }
    all
}

fn config(plugin: NetworkPlugin) -> ObjectDraft {
    let ranges = json!([{ "cidr": "10.128.0.0/14", "hostPrefix": 23 }]);
    let spec = json!({
        "clusterNetwork": ranges,
        "serviceNetwork": ["172.30.0.0/16"],
        "networkType": plugin.name(),
        "externalIP": { "policy": {} },
    });
    let mtu = default_host_mtu(plugin) - overhead(plugin);
    let status = json!({
        "clusterNetwork": ranges,
        "serviceNetwork": ["172.30.0.0/16"],
        "networkType": plugin.name(),
        "clusterNetworkMTU": mtu,
    });
    ObjectDraft::new(
        NETWORKS_CONFIG,
        json!({ "metadata": { "name": CLUSTER }, "spec": spec, "status": status }),
    )
}

fn operator(plugin: NetworkPlugin) -> ObjectDraft {
    let mut default = json!({ "type": plugin.name() });
    match plugin {
        NetworkPlugin::Ovn => {
            default["ovnKubernetesConfig"] =
                json!({ "mtu": 8901, "genevePort": 6081, "policyAuditConfig": {} });
        }
        NetworkPlugin::Sdn => {
            default["openshiftSDNConfig"] =
                json!({ "mode": "NetworkPolicy", "mtu": 8951, "vxlanPort": 4789 });
        }
        NetworkPlugin::Kuryr => {
            default["kuryrConfig"] = json!({
                "enablePortPoolsPrepopulation": false,
                "poolBatchPorts": 3,
                "poolMaxPorts": 0,
                "poolMinPorts": 1,
                "mtu": 1450,
            });
        }
    }
    let spec = json!({
        "clusterNetwork": [{ "cidr": "10.128.0.0/14", "hostPrefix": 23 }],
        "serviceNetwork": ["172.30.0.0/16"],
        "defaultNetwork": default,
        "managementState": "Managed",
        "logLevel": "Normal",
        "operatorLogLevel": "Normal",
    });
    ObjectDraft::new(NETWORKS_OPERATOR, json!({ "metadata": { "name": CLUSTER }, "spec": spec }))
}

/// The running plugin and, during a migration, the one that nodes are being prepared for.
pub struct Network {
    pub running: NetworkPlugin,
    pub(crate) prepared: Option<NetworkPlugin>,
    routable_mtu: Option<u64>,
}

/// The network settings that the machine-config operator renders into every pool.
#[derive(Clone, Copy)]
pub struct NodeNetworkConfig {
    /// The argument of `configure-ovs.sh`.
    pub(crate) plugin: NetworkPlugin,
    /// The MTU of routes to pods, during a migration that needs one.
    pub(crate) routable_mtu: Option<u64>,
    /// A digest of the exceptions from the proxy, once they have changed.
    pub no_proxy: Option<blake3::Hash>,
}

impl From<NetworkPlugin> for NodeNetworkConfig {
    fn from(plugin: NetworkPlugin) -> Self {
        Self { plugin, routable_mtu: None, no_proxy: None }
    }
}

impl Network {
    /// Reads the config's `status`. Missing or unknown values mean OVN-Kubernetes.
    pub fn read(store: &Store) -> Self {
        let config = store.get(&NETWORKS_CONFIG, None, CLUSTER);
        let named =
            |at: &str| config.as_deref().and_then(|c: &Value| NetworkPlugin::named(text(c, at)));
        Self {
            running: named("/status/networkType").unwrap_or_default(),
            prepared: named("/status/migration/networkType"),
            routable_mtu: config
                .as_deref()
                .and_then(|c| c["status"]["migration"]["mtu"]["network"]["to"].as_u64()),
        }
    }

    pub fn rendered(&self) -> NodeNetworkConfig {
        NodeNetworkConfig {
            plugin: self.prepared.unwrap_or(self.running),
            routable_mtu: self.routable_mtu,
            no_proxy: None,
        }
    }
}

/// Whether a pod is on the pod network. Per-node pods use the host network.
pub fn is_connected(pod: &Value) -> bool {
    let on_every_node =
        pod.pointer("/metadata/ownerReferences/0/kind").is_some_and(|kind| kind == "DaemonSet");
    let is_static = pod.pointer("/metadata/annotations/kubernetes.io~1config.mirror").is_some();
    !on_every_node && !is_static && pod["spec"]["hostNetwork"] != true
}
