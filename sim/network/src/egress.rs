//! Egress IPs, egress firewalls and multicast: each plugin's objects, and the network operator's
//! conversion between them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;

use serde_json::{Value, json};
use windlass_sim_common::store::resources::{
    EGRESSFIREWALLS, EGRESSIPS, EGRESSNETWORKPOLICIES, HOSTSUBNETS, NAMESPACES, NETNAMESPACES,
    NODES,
};
use windlass_sim_common::store::{ApiError, Preconditions, ResourceType, Store};
use windlass_sim_common::world::config;
use windlass_sim_common::world::json::{annotate, annotation, label, name, namespace, put, text};
use windlass_sim_common::world::nodes::address_of;
use windlass_sim_common::world::overlays::apply;
use windlass_sim_common::world::shape::{NetworkPlugin, Platform};

/// Marks an object that the network operator fails to convert.
pub const LOST: &str = "windlass.sim/lost";

const SDN_MULTICAST: &str = "netnamespace.network.openshift.io/multicast-enabled";
const OVN_MULTICAST: &str = "k8s.ovn.org/multicast-enabled";
/// The label of nodes that may have egress IPs, on OVN-Kubernetes.
const ASSIGNABLE: &str = "k8s.ovn.org/egress-assignable";
/// The egress IP range of nodes on OpenShift SDN.
const RANGE: &str = "10.0.0.0/16";
/// On a node: the ranges that its HostSubnet had before the migration.
const SAVED_RANGES: &str = "networkoperator.openshift.io/sdn-to-ovn-migration";
/// On a node in a cloud: the subnet of its interface.
const CLOUD_RANGE: &str = "cloud.network.openshift.io/egress-ipconfig";
/// The first minor release that finds a node's range on non-cloud platforms, and converts
/// HostSubnets with a range but no address.
const READS_RANGES_SINCE: u64 = 16;
const MAX_POLICY_RULES: usize = 1000;

/// Sets up each feature in some namespaces, using the active plugin's kinds.
pub fn install_egress(
    store: &Store,
    plugin: NetworkPlugin,
    platform: Platform,
) -> Result<(), ApiError> {
    let allow = |host: &str| json!({ "type": "Allow", "to": { "dnsName": host } });
    let deny = json!({ "type": "Deny", "to": { "cidrSelector": "0.0.0.0/0" } });
    let all = [
        (
            "billing",
            json!(["10.0.200.1", "10.0.200.2"]),
            json!([allow("bank.example.com"), deny]),
            false,
        ),
        (
            "mail",
            json!(["10.0.200.3"]),
            json!([allow("smtp.example.com"), allow("imap.example.com"), deny]),
            false,
        ),
        ("ticker", Value::Null, Value::Null, true),
    ];
    for (name, ips, rules, has_multicast) in all {
        store.create(&NAMESPACES, config::namespace(name).object)?;
        let objects = [
            (!ips.is_null()).then(|| addresses(plugin, name, &ips)),
            (!rules.is_null()).then(|| firewall(plugin, name, &rules)),
            has_multicast.then(|| multicast(plugin, name)),
        ];
        if plugin != NetworkPlugin::Kuryr {
            objects.iter().flatten().try_for_each(|object| apply(store, object))?;
        }
    }
    // Workers sort last by name; a compact cluster has none.
    let nodes: Vec<Arc<Value>> = store.list(&NODES).into_iter().rev().take(2).collect();
    for node in &nodes {
        if is_cloud(platform) {
            let interfaces = json!([{
                "interface": "eth0",
                "ifaddr": { "ipv4": RANGE },
                "capacity": { "ipv4": 14 },
            }]);
            store.modify(&NODES, None, name(node), |n| {
                annotate(n, CLOUD_RANGE, &interfaces.to_string());
            })?;
        }
        match plugin {
            NetworkPlugin::Sdn => apply(store, &host_subnet(node, &json!([RANGE])))?,
            NetworkPlugin::Ovn => make_assignable(store, name(node), &Value::Null)?,
            NetworkPlugin::Kuryr => {}
        }
    }
    assign(store)
}

/// One pass of the network operator over the egress objects. It stops at the first error, and is
/// repeated while the migration lasts.
pub(crate) struct Conversion<'a> {
    pub(crate) store: &'a Store,
    /// `spec.migration.features`.
    pub(crate) features: &'a Value,
    pub(crate) minor: u64,
    pub(crate) platform: Platform,
}

impl Conversion<'_> {
    /// The objects to convert; none if the feature is switched off.
    fn list(&self, feature: &str, kind: &ResourceType) -> Vec<Arc<Value>> {
        let mut all = self.store.list(kind);
        all.retain(|object| {
            self.features[feature] != false && object["metadata"]["annotations"][LOST].is_null()
        });
        all
    }

    /// Of several policies in a namespace, the last one wins.
    fn firewalls(&self, from: &ResourceType, to: NetworkPlugin) -> Result<(), ApiError> {
        let all = self.list("egressFirewall", from);
        let last: BTreeMap<_, _> =
            all.iter().map(|object| (namespace(object), &object["spec"]["egress"])).collect();
        for (within, rules) in last {
            if to == NetworkPlugin::Sdn {
                validate_policy(rules).map_err(ApiError::bad_request)?;
            }
            apply(self.store, &firewall(to, within, rules))?;
        }
        Ok(())
    }

    /// To OVN-Kubernetes. Egress IPs are moved, not copied: NetNamespaces and HostSubnets are
    /// emptied.
    pub(crate) fn forward(&self) -> Result<(), ApiError> {
        let store = self.store;
        self.firewalls(&EGRESSNETWORKPOLICIES, NetworkPlugin::Ovn)?;
        for object in self
            .list("multicast", &NETNAMESPACES)
            .iter()
            .filter(|o| annotation(o, SDN_MULTICAST) == "true")
        {
            apply(store, &multicast(NetworkPlugin::Ovn, name(object)))?;
        }
        let mut hosts = self.list("egressIP", &HOSTSUBNETS);
        hosts.retain(|host| {
            has_any(host, "egressIPs")
                || (self.minor >= READS_RANGES_SINCE && has_any(host, "egressCIDRs"))
        });
        if hosts.is_empty() {
            return Ok(());
        }
        let empty = |object: &mut Value| {
            put(object, "egressIPs", Value::Null);
            put(object, "egressCIDRs", Value::Null);
        };
        for host in &hosts {
            make_assignable(store, name(host), &host["egressCIDRs"])?;
            store.modify(&HOSTSUBNETS, None, name(host), empty)?;
        }
        for object in
            self.list("egressIP", &NETNAMESPACES).iter().filter(|o| has_any(o, "egressIPs"))
        {
            apply(store, &addresses(NetworkPlugin::Ovn, name(object), &object["egressIPs"]))?;
            store.modify(&NETNAMESPACES, None, name(object), empty)?;
        }
        Ok(())
    }

    /// To OpenShift SDN. Only firewalls can be converted before it runs and has created its
    /// NetNamespaces and HostSubnets.
    pub(crate) fn back(&self, sdn_runs: bool) -> Result<(), ApiError> {
        let store = self.store;
        self.firewalls(&EGRESSFIREWALLS, NetworkPlugin::Sdn)?;
        if !sdn_runs {
            return Ok(());
        }
        for node in store
            .list(&NODES)
            .iter()
            .filter(|node| store.get(&HOSTSUBNETS, None, name(node)).is_none())
        {
            let mut host = host_subnet(node, &Value::Null);
            put(&mut host, "egressCIDRs", Value::Null);
            store.create(&HOSTSUBNETS, host)?;
        }
        for object in self
            .list("multicast", &NAMESPACES)
            .iter()
            .filter(|o| annotation(o, OVN_MULTICAST) == "true")
        {
            apply(store, &multicast(NetworkPlugin::Sdn, name(object)))?;
            store.modify(&NAMESPACES, None, name(object), |n| {
                put(&mut n["metadata"]["annotations"], OVN_MULTICAST, Value::Null);
            })?;
        }
        for object in self.list("egressIP", &EGRESSIPS) {
            let selected =
                text(&object, "/spec/namespaceSelector/matchLabels/kubernetes.io~1metadata.name");
            if !store.has_namespace(selected) {
                return Err(ApiError::bad_request(format!(
                    "EgressIP {} selects no namespace by name",
                    name(&object)
                )));
            }
            apply(store, &addresses(NetworkPlugin::Sdn, selected, &object["spec"]["egressIPs"]))?;
        }
        let nodes = self.list("egressIP", &NODES);
        let mut hosts = nodes.iter().filter(|node| label(node, ASSIGNABLE).is_some());
        let converted =
            hosts.try_for_each(|node| apply(store, &host_subnet(node, &self.ranges(node)?)));
        assign(store).and(converted)
    }

    /// The ranges that a node may take egress IPs from.
    fn ranges(&self, node: &Value) -> Result<Value, ApiError> {
        let read = |key, at| {
            serde_json::from_str::<Value>(annotation(node, key)).ok()?.pointer(at).cloned()
        };
        read(SAVED_RANGES, "/EgressCIDRs")
            .or_else(|| read(CLOUD_RANGE, "/0/ifaddr/ipv4").map(|range| json!([range])))
            .or_else(|| {
                (is_cloud(self.platform) || self.minor >= READS_RANGES_SINCE)
                    .then(|| json!([RANGE]))
            })
            .ok_or_else(|| {
                ApiError::bad_request(format!(
                    "node {} has no annotation {CLOUD_RANGE}",
                    name(node)
                ))
            })
    }
}

/// The schema of an EgressNetworkPolicy. The operator applies a firewall's rules unchanged, and a
/// server-side apply prunes nothing.
fn validate_policy(rules: &Value) -> Result<(), String> {
    let rules = rules.as_array().ok_or("spec.egress: Required value")?;
    if rules.len() > MAX_POLICY_RULES {
        return Err(format!("spec.egress: Too many: {}", rules.len()));
    }
    for (index, rule) in rules.iter().enumerate() {
        if rule.get("ports").is_some() {
            return Err(format!(".spec.egress[{index}].ports: field not declared in schema"));
        }
        let to = &rule["to"];
        let has_one_field = to.as_object().is_some_and(|fields| fields.len() == 1);
        let is_known = is_ipv4_range(text(to, "/cidrSelector")) || is_host(text(to, "/dnsName"));
        if !has_one_field || !is_known {
            return Err(format!("spec.egress[{index}].to: Invalid value: {to}"));
        }
    }
    Ok(())
}

fn is_ipv4_range(range: &str) -> bool {
    let (address, bits) = range.split_once('/').unwrap_or_default();
    address.parse::<Ipv4Addr>().is_ok() && bits.parse::<u8>().is_ok_and(|bits| bits <= 32)
}

fn is_host(host: &str) -> bool {
    let mut labels = host.strip_suffix('.').unwrap_or(host).split('.');
    labels.all(|it| !it.is_empty() && it.chars().all(|c| c.is_ascii_alphanumeric() || c == '-'))
}

/// Deletes a plugin's objects, as removing its CRDs would.
pub(crate) fn forget(store: &Store, plugin: NetworkPlugin) -> Result<(), ApiError> {
    let kinds: &[&ResourceType] = match plugin {
        NetworkPlugin::Sdn => &[&NETNAMESPACES, &HOSTSUBNETS, &EGRESSNETWORKPOLICIES],
        NetworkPlugin::Ovn => &[&EGRESSIPS, &EGRESSFIREWALLS],
        NetworkPlugin::Kuryr => &[],
    };
    for kind in kinds {
        for object in store.list(kind) {
            let within = kind.namespaced.then_some(namespace(&object));
            store.delete(kind, within, name(&object), &Preconditions::default())?;
        }
    }
    Ok(())
}

fn is_cloud(platform: Platform) -> bool {
    matches!(platform, Platform::Aws | Platform::Azure | Platform::Gcp | Platform::OpenStack)
}

fn has_any(object: &Value, key: &str) -> bool {
    object[key].as_array().is_some_and(|list| !list.is_empty())
}

fn firewall(plugin: NetworkPlugin, namespace: &str, rules: &Value) -> Value {
    let resource =
        if plugin == NetworkPlugin::Sdn { &EGRESSNETWORKPOLICIES } else { &EGRESSFIREWALLS };
    json!({ "apiVersion": format!("{}/{}", resource.group, resource.version), "kind": resource.kind,
        "metadata": { "name": "default", "namespace": namespace }, "spec": { "egress": rules } })
}

fn addresses(plugin: NetworkPlugin, namespace: &str, ips: &Value) -> Value {
    if plugin == NetworkPlugin::Sdn {
        return json!({
            "apiVersion": "network.openshift.io/v1",
            "kind": "NetNamespace",
            "metadata": { "name": namespace },
            "netname": namespace,
            "netid": net_id(namespace),
            "egressIPs": ips,
        });
    }
    json!({
        "apiVersion": "k8s.ovn.org/v1",
        "kind": "EgressIP",
        "metadata": { "name": format!("egressip-{namespace}") },
        "spec": {
            "egressIPs": ips,
            "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": namespace } },
        },
    })
}

fn multicast(plugin: NetworkPlugin, namespace: &str) -> Value {
    if plugin == NetworkPlugin::Sdn {
        return json!({
            "apiVersion": "network.openshift.io/v1",
            "kind": "NetNamespace",
            "metadata": { "name": namespace, "annotations": { SDN_MULTICAST: "true" } },
            "netname": namespace,
            "netid": net_id(namespace),
        });
    }
    json!({
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": { "name": namespace, "annotations": { OVN_MULTICAST: "true" } },
    })
}

/// A namespace's VXLAN id, which has 24 bits.
fn net_id(namespace: &str) -> u32 {
    let [high, middle, low, ..] = *blake3::hash(namespace.as_bytes()).as_bytes();
    u32::from_be_bytes([0, high, middle, low])
}

/// A node's part of the default cluster network.
fn pod_subnet(node: &str) -> String {
    let [high, low, ..] = *blake3::hash(node.as_bytes()).as_bytes();
    format!("10.{}.{}.0/23", 128 + high % 4, low / 2 * 2)
}

fn host_subnet(node: &Value, ranges: &Value) -> Value {
    json!({
        "apiVersion": "network.openshift.io/v1",
        "kind": "HostSubnet",
        "metadata": { "name": name(node) },
        "host": name(node),
        "hostIP": address_of(node),
        "subnet": pod_subnet(name(node)),
        "egressCIDRs": ranges,
    })
}

/// Lets a node host OVN-Kubernetes egress IPs, and saves its old ranges for rollback.
fn make_assignable(store: &Store, node: &str, ranges: &Value) -> Result<(), ApiError> {
    let change = |n: &mut Value| {
        n["metadata"]["labels"][ASSIGNABLE] = json!("");
        if !ranges.is_null() && annotation(n, SAVED_RANGES).is_empty() {
            annotate(n, SAVED_RANGES, &json!({ "EgressCIDRs": ranges }).to_string());
        }
    };
    store.modify(&NODES, None, node, change).map(drop)
}

/// Spreads the egress IPs over the hosts that have a range, as the controller of OpenShift SDN
/// does.
fn assign(store: &Store) -> Result<(), ApiError> {
    let namespaces = store.list(&NETNAMESPACES);
    let ips = namespaces.iter().filter_map(|object| object["egressIPs"].as_array()).flatten();
    let mut hosts = store.list(&HOSTSUBNETS);
    hosts.retain(|host| has_any(host, "egressCIDRs"));
    for (position, host) in hosts.iter().rev().enumerate() {
        let own = ips.clone().skip(position).step_by(hosts.len()).cloned().collect();
        store.modify(&HOSTSUBNETS, None, name(host), |h| h["egressIPs"] = own)?;
    }
    Ok(())
}
