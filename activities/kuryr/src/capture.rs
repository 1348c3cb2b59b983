//! Finds Kuryr's resources: those referenced by cluster objects, and those created by Kuryr with
//! the cluster's tag.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_cluster::openstack::{
    Balancer, Cloud, FloatingIp, Network, Port, Resource, Router, SecurityGroup, Subnet,
    SubnetPool, Trunk,
};
use windlass_cluster::views::{
    ClusterNetwork, Infrastructure, KuryrLoadBalancer, KuryrNetwork, KuryrNetworkPolicy, Service,
    View as _,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use crate::exposed::exposed;
use crate::inventory::{
    CloudObjectRef, KuryrInventory, KuryrNet, KuryrRemains, KuryrRouter, KuryrTrunk, TAG_PREFIX,
    carries, tag_of,
};
use crate::rbac::READ_KURYR;
use crate::remains::{node_rules, unused_ips};

/// The description of an installer-created router, which predates Kuryr and has other users.
const INSTALLERS: &str = "Created By OpenShift Installer";

/// The description of Kuryr's security groups for network policies.
const OF_POLICY: &str = "Kuryr-Kubernetes Network Policy";

/// Records the ID of everything Kuryr created for this cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CaptureKuryr {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
}

impl ClusterActivity for CaptureKuryr {
    card!("capture-kuryr", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = KuryrInventory;

    fn summary(&self) -> String {
        format!("find everything that Kuryr created for this cluster in cloud {}", self.cloud)
    }

    fn permissions() -> Vec<Permission> {
        READ_KURYR.to_vec()
    }

    /// A project with ten thousand ports is listed within minutes.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<KuryrInventory, ActivityError> {
        let cluster = cx.world();
        let named = InCluster::read(cluster).await?;
        let found =
            InCloud::read(&cluster.cloud(&self.cloud).await?, &tag_of(&named.cluster), &named)
                .await?;
        judge(&named, &found)
    }
}

/// Resources referenced by cluster objects.
#[derive(Default)]
pub(crate) struct InCluster {
    pub(crate) cluster: String,
    networks: Vec<KuryrNetwork>,
    balancers: Vec<KuryrLoadBalancer>,
    policies: Vec<KuryrNetworkPolicy>,
    services: Vec<Service>,
    config: ClusterNetwork,
}

impl InCluster {
    /// Kuryr's kinds are no longer served once their CRDs are removed.
    pub(crate) async fn read(cluster: &Cluster) -> Result<Self, ActivityError> {
        let infrastructure: Infrastructure = cluster.must_get(None, "cluster").await?;
        let name = infrastructure.status.infrastructure_name;
        if name.is_empty() {
            let why = "infrastructures/cluster has no infrastructureName, so this cluster's \
                 resources can't be identified in the cloud";
            return Err(ActivityError::permanent("nameless", why));
        }
        Ok(Self {
            cluster: name,
            networks: cluster.list_if_served(&Query::default()).await?,
            balancers: cluster.list_if_served(&Query::default()).await?,
            policies: cluster.list_if_served(&Query::default()).await?,
            services: cluster.list(&Query::default()).await?,
            config: cluster.must_get(None, "cluster").await?,
        })
    }
}

/// Resources found in the cloud.
#[derive(Default)]
pub(crate) struct InCloud {
    networks: BTreeMap<String, Network>,
    ports: Vec<Port>,
    trunks: Vec<Trunk>,
    balancers: BTreeMap<String, Balancer>,
    groups: BTreeMap<String, SecurityGroup>,
    pools: Vec<SubnetPool>,
    routers: BTreeMap<String, Router>,
    /// The routers attached to the service network.
    service_routers: BTreeSet<String>,
    /// The networks that `routers` have an interface in.
    routed: BTreeSet<String>,
    subnets: Vec<Subnet>,
    floating_ips: Vec<FloatingIp>,
}

impl InCloud {
    /// Lists tagged resources, then fetches referenced ones missing from the lists.
    pub(crate) async fn read(
        cloud: &Cloud<'_>,
        tag: &str,
        named: &InCluster,
    ) -> Result<Self, ActivityError> {
        let tagged = [("tags", tag)];
        let mut found = Self {
            networks: by_id(cloud.list(&tagged).await?),
            ports: cloud.list(&tagged).await?,
            trunks: cloud.list(&tagged).await?,
            // Without tag support, Kuryr puts its tag in the description, which cannot be queried.
            balancers: by_id(cloud.list(&[]).await?),
            groups: by_id(cloud.list(&tagged).await?),
            pools: cloud.list(&tagged).await?,
            // Kuryr tags a subnet in a second request, and a service may use a manually allocated
            // floating IP.
            subnets: cloud.list(&[]).await?,
            floating_ips: cloud.list(&[]).await?,
            ..Self::default()
        };
        complete(
            cloud,
            &mut found.networks,
            named.networks.iter().map(|net| net.status.net_id.as_str()),
        )
        .await?;
        complete(
            cloud,
            &mut found.groups,
            named.policies.iter().map(|policy| policy.status.security_group_id.as_str()),
        )
        .await?;
        if let Some(services) =
            found.networks.values().find(|net| net.name == service_network(&named.cluster))
        {
            let ports: Vec<Port> = cloud.list(&[("network_id", services.id.as_str())]).await?;
            found.service_routers = ports
                .iter()
                .filter(|port| port.is_router_interface())
                .map(|p| p.device_id.clone())
                .collect();
        }
        let routers = named.networks.iter().map(|net| net.status.router_id.as_str());
        complete(
            cloud,
            &mut found.routers,
            routers.chain(found.service_routers.iter().map(String::as_str)),
        )
        .await?;
        for router in found.routers.keys() {
            found.routed.extend(routed_by(cloud, router).await?);
        }
        Ok(found)
    }
}

/// The ids of the networks that a router has an interface in.
pub(crate) async fn routed_by(
    cloud: &Cloud<'_>,
    router: &str,
) -> Result<BTreeSet<String>, ActivityError> {
    let ports: Vec<Port> = cloud.list(&[("device_id", router)]).await?;
    Ok(ports.into_iter().filter(Port::is_router_interface).map(|port| port.network_id).collect())
}

/// Why a router connecting these networks must be kept; `None` if there are none.
pub(crate) fn needed_for<'a>(networks: impl Iterator<Item = &'a String>) -> Option<String> {
    let ids: Vec<&str> = networks.map(String::as_str).collect();
    (!ids.is_empty()).then(|| {
        format!(
            "it connects other networks ({}), which the nodes may depend on; leave them attached",
            ids.join(", ")
        )
    })
}

/// The namespace networks identifiable from the cloud alone.
pub(crate) async fn namespace_networks(
    cloud: &Cloud<'_>,
    tag: &str,
) -> Result<Vec<KuryrNet>, ActivityError> {
    let named = InCluster {
        cluster: tag.trim_start_matches(TAG_PREFIX).to_owned(),
        ..InCluster::default()
    };
    Ok(judge(&named, &InCloud::read(cloud, tag, &named).await?)?.networks)
}

fn by_id<R: Resource>(objects: Vec<R>) -> BTreeMap<String, R> {
    objects.into_iter().map(|object| (object.id().to_owned(), object)).collect()
}

async fn complete<R: Resource>(
    cloud: &Cloud<'_>,
    there: &mut BTreeMap<String, R>,
    ids: impl Iterator<Item = &str>,
) -> Result<(), ActivityError> {
    for id in ids.filter(|id| !id.is_empty()).map(str::to_owned).collect::<BTreeSet<_>>() {
        if !there.contains_key(&id)
            && let Some(object) = cloud.get::<R>(&id).await?
        {
            there.insert(id, object);
        }
    }
    Ok(())
}

fn service_network(cluster: &str) -> String {
    format!("{cluster}-kuryr-service-network")
}

/// Determines which resources belong to both Kuryr and this cluster.
pub(crate) fn judge(named: &InCluster, found: &InCloud) -> Result<KuryrInventory, ActivityError> {
    let tag = tag_of(&named.cluster);
    let mut not_ours = Vec::new();
    let mut inventory =
        KuryrInventory { cluster: named.cluster.clone(), ..KuryrInventory::default() };
    pools(&mut inventory, found, &mut not_ours);
    networks(&mut inventory, named, found, &tag, &mut not_ours);
    let of_kuryr: BTreeSet<&str> = inventory
        .networks
        .iter()
        .chain(&inventory.services)
        .flat_map(|net| &net.ports)
        .map(String::as_str)
        .collect();
    inventory.trunks = found.trunks.iter().map(|trunk| carried(trunk, &of_kuryr)).collect();
    inventory.trunks.sort_by(|a, b| a.id.cmp(&b.id));
    balancers(&mut inventory, named, found, &tag, &mut not_ours);
    groups(&mut inventory, named, found, &tag, &mut not_ours);
    inventory.router = router(&inventory, named, found, &tag)?;
    inventory.remains = remains(&inventory, named, found, &tag);
    inventory.not_ours = not_ours;
    Ok(inventory)
}

fn pools(inventory: &mut KuryrInventory, found: &InCloud, not_ours: &mut Vec<String>) {
    let pods = format!("{}-kuryr-pod-subnetpool", inventory.cluster);
    for pool in &found.pools {
        if pool.name == pods {
            inventory.pools.push(name(pool));
            inventory.pod_ranges.extend(pool.prefixes.iter().cloned());
        } else {
            not_ours.push(format!(
                "subnet pool {} ({}) has the cluster's tag but is not Kuryr's {pods}",
                pool.id, pool.name
            ));
        }
    }
    inventory.pools.sort();
}

fn remains(
    inventory: &KuryrInventory,
    named: &InCluster,
    found: &InCloud,
    tag: &str,
) -> KuryrRemains {
    let balancers = inventory.balancers.iter().map(|balancer| &balancer.id);
    let balancers =
        balancers.chain(named.balancers.iter().map(|object| &object.status.loadbalancer.id));
    let ports = balancers
        .filter_map(|id| found.balancers.get(id))
        .map(|balancer| balancer.vip_port_id.as_str())
        .collect();
    let address = |object: &KuryrLoadBalancer| {
        Some((
            format!("{}/{}", object.namespace_name(), object.name()),
            object.status.service_pub_ip_info.ip_addr.clone()?,
        ))
    };
    let exposed = exposed(
        &named.services,
        &named.balancers.iter().filter_map(address).collect(),
        &found.floating_ips,
        &ports,
    );
    KuryrRemains {
        floating_ips: unused_ips(&found.floating_ips, tag, &exposed, &ports),
        rules: node_rules(
            &named.cluster,
            found.groups.values(),
            &inventory.pod_ranges,
            &named.config,
        ),
        exposed,
    }
}

/// Matches Kuryr's namespace network names: `UID/NAMESPACE`, or `ns/NAMESPACE-net` in older
/// releases.
fn is_namespace_network(name: &str) -> bool {
    let Some((prefix, rest)) = name.split_once('/') else {
        return false;
    };
    let is_uid = prefix.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && prefix.chars().all(|c| c == '-' || c.is_ascii_hexdigit());
    is_uid || (prefix == "ns" && rest.ends_with("-net"))
}

fn networks(
    inventory: &mut KuryrInventory,
    named: &InCluster,
    found: &InCloud,
    tag: &str,
    not_ours: &mut Vec<String>,
) {
    let mut subnets: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for network in &named.networks {
        let of_it = subnets.entry(&network.status.net_id).or_default();
        of_it.extend(Some(network.status.subnet_id.as_str()).filter(|id| !id.is_empty()));
    }
    let services = service_network(&named.cluster);
    let from_pool = found
        .subnets
        .iter()
        .filter(|subnet| inventory.pools.iter().any(|pool| pool.id == subnet.subnetpool_id));
    let from_pool: BTreeSet<&String> = from_pool.map(|subnet| &subnet.network_id).collect();
    for net in found.networks.values() {
        let is_services = net.name == services;
        let is_named = subnets.contains_key(net.id.as_str());
        // Deleting a namespace while Kuryr is down orphans its network. One that never got a subnet
        // is identifiable only by name.
        let is_orphan = from_pool.contains(&net.id) || is_namespace_network(&net.name);
        if !is_services && !is_named && !is_orphan {
            continue;
        }
        if !carries(net, tag) {
            not_ours.push(format!(
                "network {} ({}) belongs to a KuryrNetwork but lacks the tag {tag}",
                net.id, net.name
            ));
            continue;
        }
        let own = net.subnets.iter().map(String::as_str);
        let all: BTreeSet<&str> =
            own.chain(subnets.get(net.id.as_str()).into_iter().flatten().copied()).collect();
        let ports = found
            .ports
            .iter()
            .filter(|port| port.network_id == net.id && !port.is_router_interface());
        let ports: BTreeSet<String> = ports.map(|port| port.id.clone()).collect();
        let net = KuryrNet {
            id: net.id.clone(),
            name: net.name.clone(),
            subnets: all.into_iter().map(str::to_owned).collect(),
            ports: ports.into_iter().collect(),
        };
        if is_services {
            inventory.services = Some(net);
        } else {
            inventory.networks.push(net);
        }
    }
}

fn carried(trunk: &Trunk, of_kuryr: &BTreeSet<&str>) -> KuryrTrunk {
    let ports =
        trunk.sub_ports.iter().map(|sub| &sub.port_id).filter(|id| of_kuryr.contains(id.as_str()));
    let ports: BTreeSet<String> = ports.cloned().collect();
    KuryrTrunk {
        id: trunk.id.clone(),
        name: trunk.name.clone(),
        ports: ports.into_iter().collect(),
    }
}

fn balancers(
    inventory: &mut KuryrInventory,
    named: &InCluster,
    found: &InCloud,
    tag: &str,
    not_ours: &mut Vec<String>,
) {
    for balancer in found.balancers.values() {
        let by = named.balancers.iter().find(|object| object.status.loadbalancer.id == balancer.id);
        let is_kuryrs = by.is_some()
            || inventory
                .services
                .as_ref()
                .is_some_and(|net| net.subnets.contains(&balancer.vip_subnet_id));
        match by {
            _ if is_kuryrs && balancer.carries(tag) => inventory.balancers.push(name(balancer)),
            None if balancer.carries(tag) => not_ours.push(format!(
                "load balancer {} ({}) has the cluster's tag but is not in Kuryr's service network",
                balancer.id, balancer.name
            )),
            Some(by) => not_ours.push(format!(
                "load balancer {} ({}) belongs to KuryrLoadBalancer {}/{} but lacks the tag {tag}",
                balancer.id,
                balancer.name,
                by.namespace_name(),
                by.name()
            )),
            None => {}
        }
    }
}

/// A description gives a group's kind, not its owner: all clusters in a project use the same
/// descriptions.
fn groups(
    inventory: &mut KuryrInventory,
    named: &InCluster,
    found: &InCloud,
    tag: &str,
    not_ours: &mut Vec<String>,
) {
    let pods = format!("{}-kuryr-pods-security-group", named.cluster);
    for group in found.groups.values() {
        let is_named =
            named.policies.iter().any(|policy| policy.status.security_group_id == group.id);
        if group.name != pods && !group.description.starts_with(OF_POLICY) && !is_named {
            continue;
        }
        if carries(group, tag) {
            inventory.groups.push(name(group));
        } else if is_named {
            let line = format!(
                "security group {} ({}) belongs to a KuryrNetworkPolicy but lacks the tag {tag}",
                group.id, group.name
            );
            not_ours.push(line);
        }
    }
}

/// The single router for all of Kuryr's networks; a referenced but deleted one counts as none. The
/// vendor's procedure takes the first reference, or an empty name.
fn router(
    inventory: &KuryrInventory,
    named: &InCluster,
    found: &InCloud,
    tag: &str,
) -> Result<Option<KuryrRouter>, ActivityError> {
    let by_cluster = named.networks.iter().map(|net| net.status.router_id.as_str());
    let ids: BTreeSet<&str> =
        by_cluster.chain(found.service_routers.iter().map(String::as_str)).collect();
    let there: Vec<&Router> = ids.into_iter().filter_map(|id| found.routers.get(id)).collect();
    if there.len() > 1 {
        let all = there.iter().map(|router| router.id.as_str()).collect::<Vec<_>>().join(", ");
        let message = format!(
            "Kuryr's networks are attached to several routers: {all}; windlass does not support \
             that; clean up by hand"
        );
        return Err(ActivityError::permanent("several-routers", message));
    }
    let Some(&router) = there.first() else {
        return Ok(None);
    };
    let stays = if router.description == INSTALLERS {
        Some("the installer created it".to_owned())
    } else if carries(router, tag) {
        let is_kuryrs = |id: &String| {
            inventory.networks.iter().chain(&inventory.services).any(|net| net.id == *id)
        };
        needed_for(found.routed.iter().filter(|id| !is_kuryrs(id)))
    } else {
        Some(format!("it lacks the tag {tag}"))
    };
    Ok(Some(KuryrRouter { id: router.id.clone(), name: router.name.clone(), stays }))
}

fn name<R: Resource>(object: &R) -> CloudObjectRef {
    CloudObjectRef { id: object.id().to_owned(), name: object.name().to_owned() }
}

#[cfg(test)]
mod tests;
