//! Cloud resources that the installer creates first: the machine network, ports and trunks.

use std::collections::BTreeMap;

use windlass_sim_common::world::shape::kuryr::KuryrShape;

use crate::openstack::objects::Device;
use crate::tenant::{Router, Tenant};

/// The description of an installer-created router.
pub(crate) const BY_INSTALLER: &str = "Created By OpenShift Installer";
/// The range of the machines' subnet.
pub(crate) const MACHINE_RANGE: &str = "10.0.0.0/16";

/// A cluster's machine infrastructure.
pub(crate) struct MachineNetwork {
    /// The one router, for the machines' subnet and for Kuryr's.
    pub(crate) router: Router,
    /// The security groups of masters and of workers.
    pub(crate) groups: [String; 2],
    /// The trunk of each node.
    pub(crate) trunks: BTreeMap<String, String>,
    /// The server of each node.
    pub(crate) servers: BTreeMap<String, String>,
}

/// Creates the infrastructure for these nodes and addresses.
pub(crate) fn provision(
    tenant: &mut Tenant<'_>,
    nodes: &[(String, String)],
    shape: KuryrShape,
) -> MachineNetwork {
    let infra = tenant.infra.clone();
    let named = |suffix: &str| format!("{infra}-{suffix}");
    let description = if shape.own_router { "" } else { BY_INSTALLER };
    let router = tenant.router(&named("external-router"), description, shape.distributed_router);
    let (network, subnet) =
        tenant.network([named("openshift"), named("nodes")], MACHINE_RANGE, "10.0.0.1", None);
    tenant.untagged().interface(&router, &network, &subnet, ["10.0.0.1", "10.0.0.2"]);
    let [masters, workers] = ["master", "worker"].map(|role| {
        let group = tenant.security_group(&named(role), &BY_INSTALLER.replace("By", "by"));
        tenant.let_in(&group, MACHINE_RANGE, "udp", [6081, 6081]);
        group
    });
    let mut trunks = BTreeMap::new();
    let mut servers = BTreeMap::new();
    for (node, address) in nodes {
        let server = tenant.server(node, &infra, address);
        let device = Device { id: &server, owner: "compute:nova" };
        let group = if node.contains("master") { &masters } else { &workers };
        let port = tenant.port(
            &named(&format!("{node}-port")),
            &network,
            &subnet,
            address,
            &device,
            &[group],
        );
        trunks.insert(node.clone(), tenant.trunk(&named(&format!("{node}-trunk")), &port));
        servers.insert(node.clone(), server);
    }
    MachineNetwork { router, groups: [masters, workers], trunks, servers }
}
