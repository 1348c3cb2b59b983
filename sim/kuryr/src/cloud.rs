//! Kuryr's cloud resources.

use crate::machine_network::{MACHINE_RANGE, MachineNetwork};
use crate::openstack::CloudKind;
use crate::openstack::objects::Device;
use crate::tenant::{Router, Tenant};

const POD_RANGE: &str = "10.128.0.0/14";
/// Twice the size of the cluster's service network: Octavia takes addresses of its own.
const SERVICE_RANGE: &str = "172.30.0.0/15";

/// The resources shared by all of a cluster's Kuryr objects.
pub(crate) struct Base {
    pub(crate) router: Router,
    pub(crate) pool: String,
    pub(crate) group: String,
    pub(crate) service_network: String,
    pub(crate) service_subnet: String,
}

/// The network of one namespace.
pub(crate) struct NamespaceNetwork {
    pub(crate) network: String,
    pub(crate) subnet: String,
    pub(crate) cidr: String,
    /// The namespace's index, which determines its addresses.
    pub(crate) index: usize,
}

/// Creates the resources that belong to no namespace.
pub(crate) fn base(tenant: &mut Tenant<'_>, machine_network: &MachineNetwork) -> Base {
    let infra = tenant.infra.clone();
    let named = |suffix: &str| format!("{infra}-{suffix}");
    let (service_network, service_subnet) = tenant.network(
        [named("kuryr-service-network"), named("kuryr-service-subnet")],
        SERVICE_RANGE,
        "172.31.255.254",
        None,
    );
    tenant.interface(
        &machine_network.router,
        &service_network,
        &service_subnet,
        ["172.31.255.254", "172.31.0.3"],
    );
    let dhcp = Device { id: "dhcp-agent", owner: "network:dhcp" };
    tenant.port("", &service_network, &service_subnet, "172.31.0.2", &dhcp, &[]);
    let pool = tenant.subnet_pool(&named("kuryr-pod-subnetpool"), &[POD_RANGE], 23);
    let group = tenant.security_group(&named("kuryr-pods-security-group"), "");
    open_machines(tenant, machine_network);
    Base { router: machine_network.router.clone(), pool, group, service_network, service_subnet }
}

/// Adds the network operator's rules to the machines' security groups. Nothing marks them, and
/// nothing removes them.
fn open_machines(tenant: &mut Tenant<'_>, machine_network: &MachineNetwork) {
    let [masters, workers] = &machine_network.groups;
    let single: [(&str, &str, &[u16]); 4] = [
        (masters, SERVICE_RANGE, &[2379, 6443]),
        (masters, MACHINE_RANGE, &[2379, 2380]),
        (masters, POD_RANGE, &[2379, 10250, 10257, 10259]),
        (workers, POD_RANGE, &[1936, 10250]),
    ];
    for (group, range, ports) in single {
        for port in ports {
            tenant.let_in(group, range, "tcp", [*port; 2]);
        }
    }
    for group in &machine_network.groups {
        for protocol in ["tcp", "udp"] {
            tenant.let_in(group, POD_RANGE, protocol, [53, 53]);
            tenant.let_in(group, POD_RANGE, protocol, [9000, 9999]);
        }
    }
}

/// Creates a namespace's network, with the old names if no `uid` is given.
pub(crate) fn namespace(
    tenant: &mut Tenant<'_>,
    base: &Base,
    name: &str,
    uid: Option<&str>,
    index: usize,
) -> NamespaceNetwork {
    let second = 128 + index / 128;
    let third = (index % 128) * 2;
    let cidr = format!("10.{second}.{third}.0/23");
    let gateway = format!("10.{second}.{third}.1");
    let names = ["net", "subnet"]
        .map(|kind| uid.map_or_else(|| format!("ns/{name}-{kind}"), |uid| format!("{uid}/{name}")));
    let (network, subnet) = tenant.network(names, &cidr, &gateway, Some(&base.pool));
    for (kind, id) in [(CloudKind::Network, &network), (CloudKind::Subnet, &subnet)] {
        if let Some(object) = tenant.state.get_mut(kind, id).filter(|_| uid.is_some()) {
            object["description"] = tenant.tags.join(",").into();
        }
    }
    let snat = format!("10.{second}.{}.254", third + 1);
    tenant.untagged().interface(&base.router, &network, &subnet, [&gateway, &snat]);
    let found = NamespaceNetwork { network, subnet, cidr, index };
    let metadata =
        Device { id: &format!("ovnmeta-{}", found.network), owner: "network:distributed" };
    tenant.port("", &found.network, &found.subnet, &address(&found, 0), &metadata, &[]);
    found
}

/// The nth address for pods in a namespace's network.
pub(crate) fn address(network: &NamespaceNetwork, nth: usize) -> String {
    let second = 128 + network.index / 128;
    let third = (network.index % 128) * 2;
    let nth = nth + 2;
    format!("10.{second}.{}.{}", third + nth / 256, nth % 256)
}

/// Creates a pod's port on its node's trunk.
pub(crate) fn pod_port(
    tenant: &mut Tenant<'_>,
    network: &NamespaceNetwork,
    pod: &str,
    address: &str,
    trunk: &str,
    groups: &[&str],
) -> String {
    tenant.sub_port(pod, &network.network, &network.subnet, address, trunk, groups)
}

/// Creates a network policy's security group.
pub(crate) fn policy_group(tenant: &mut Tenant<'_>, name: &str) -> String {
    tenant.security_group(
        &format!("sg-{name}"),
        &format!("Kuryr-Kubernetes Network Policy {name} SG"),
    )
}

/// The index of the namespace with this CIDR.
pub(crate) fn index_of(cidr: &str) -> usize {
    let mut parts = cidr.split('.').skip(1).map(|part| part.parse::<usize>().unwrap_or(0));
    let second = parts.next().unwrap_or(128);
    let third = parts.next().unwrap_or(0);
    second.saturating_sub(128) * 128 + third / 2
}
