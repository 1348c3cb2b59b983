//! Kuryr's cloud resources, by ID.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use windlass_cluster::openstack::Resource;

use crate::exposed::ExposedService;

/// Precedes the cluster name in its tag.
pub(crate) const TAG_PREFIX: &str = "openshiftClusterID=";

/// One cluster's Kuryr resources in the cloud. Lists are sorted by ID.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct KuryrInventory {
    /// The infrastructure name: `ocp-7xk2p`.
    pub cluster: String,
    /// The router that connects Kuryr's networks.
    pub router: Option<KuryrRouter>,
    /// The service network.
    pub services: Option<KuryrNet>,
    /// The namespaces' networks.
    pub networks: Vec<KuryrNet>,
    /// Kuryr's ports on each trunk. The trunks themselves belong to the nodes.
    pub trunks: Vec<KuryrTrunk>,
    pub balancers: Vec<CloudObjectRef>,
    pub groups: Vec<CloudObjectRef>,
    pub pools: Vec<CloudObjectRef>,
    /// Resources that have the cluster's tag or were created by Kuryr, but not both. One line each;
    /// left alone.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_ours: Vec<String>,
    /// The ranges of the subnet pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pod_ranges: Vec<String>,
    /// Resources that the cleanup does not delete.
    #[serde(default, skip_serializing_if = "KuryrRemains::is_empty")]
    pub remains: KuryrRemains,
}

/// A cloud resource.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Default, Serialize, Deserialize)]
pub struct CloudObjectRef {
    pub id: String,
    pub name: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct KuryrNet {
    pub id: String,
    pub name: String,
    pub subnets: Vec<String>,
    /// Its ports that carry the cluster's tag.
    pub ports: Vec<String>,
}

/// Kuryr's ports on a node's trunk.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct KuryrTrunk {
    pub id: String,
    pub name: String,
    pub ports: Vec<String>,
}

/// The router of Kuryr's networks.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct KuryrRouter {
    pub id: String,
    pub name: String,
    /// The reason to keep it, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stays: Option<String>,
}

impl KuryrInventory {
    /// The tag on all the cluster's resources.
    pub fn tag(&self) -> String {
        tag_of(&self.cluster)
    }

    /// The union of two captures.
    #[must_use]
    pub fn and(mut self, later: Self) -> Self {
        self.networks = union(self.networks, later.networks, |net| net.id.clone(), merge_nets);
        let services = self.services.into_iter().collect();
        self.services =
            union(services, later.services.into_iter().collect(), |net| net.id.clone(), merge_nets)
                .into_iter()
                .next();
        let carries = |a: &mut KuryrTrunk, b: KuryrTrunk| merge_ids(&mut a.ports, b.ports);
        self.trunks = union(self.trunks, later.trunks, |trunk| trunk.id.clone(), carries);
        let same = |_: &mut CloudObjectRef, _: CloudObjectRef| {};
        self.balancers = union(self.balancers, later.balancers, |one| one.id.clone(), same);
        self.groups = union(self.groups, later.groups, |one| one.id.clone(), same);
        self.pools = union(self.pools, later.pools, |one| one.id.clone(), same);
        // The later capture wins: the router may have gained a description.
        self.router = later.router.or(self.router);
        self.not_ours = self
            .not_ours
            .into_iter()
            .chain(later.not_ours)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect();
        merge_ids(&mut self.pod_ranges, later.pod_ranges);
        let mut addresses = self.remains.addresses_before();
        self.remains = later.remains;
        for service in &mut self.remains.exposed {
            service.before = service.before.take().or_else(|| addresses.remove(&service.name));
        }
        self
    }

    /// A summary: `14 networks with 320 ports, 9 load balancers, …`.
    pub fn describe(&self) -> String {
        let nets = self.networks.len() + usize::from(self.services.is_some());
        let ports: usize =
            self.networks.iter().chain(&self.services).map(|net| net.ports.len()).sum();
        let counted = |count: usize, what: &str| {
            format!("{count} {what}{}", if count == 1 { "" } else { "s" })
        };
        format!(
            "{} with {}, {}, {} and {}",
            counted(nets, "network"),
            counted(ports, "port"),
            counted(self.balancers.len(), "load balancer"),
            counted(self.groups.len(), "security group"),
            counted(self.pools.len(), "subnet pool")
        )
    }

    /// Whether nothing is left for the clean-up to delete.
    pub fn is_empty(&self) -> bool {
        self.networks.is_empty()
            && self.services.is_none()
            && self.trunks.iter().all(|trunk| trunk.ports.is_empty())
            && self.balancers.is_empty()
            && self.groups.is_empty()
            && self.pools.is_empty()
            && self.router.as_ref().is_none_or(|router| router.stays.is_some())
    }
}

/// The tag on all of a cluster's resources.
pub(crate) fn tag_of(cluster: &str) -> String {
    format!("{TAG_PREFIX}{cluster}")
}

fn merge_nets(a: &mut KuryrNet, b: KuryrNet) {
    merge_ids(&mut a.subnets, b.subnets);
    merge_ids(&mut a.ports, b.ports);
}

fn merge_ids(a: &mut Vec<String>, b: Vec<String>) {
    let all: BTreeSet<String> = a.drain(..).chain(b).collect();
    a.extend(all);
}

fn union<T>(
    a: Vec<T>,
    b: Vec<T>,
    id: impl Fn(&T) -> String,
    mut merge: impl FnMut(&mut T, T),
) -> Vec<T> {
    let mut all: std::collections::BTreeMap<String, T> =
        a.into_iter().map(|one| (id(&one), one)).collect();
    for one in b {
        match all.entry(id(&one)) {
            std::collections::btree_map::Entry::Vacant(entry) => _ = entry.insert(one),
            std::collections::btree_map::Entry::Occupied(mut entry) => merge(entry.get_mut(), one),
        }
    }
    all.into_values().collect()
}

/// Manual follow-up after the migration.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct KuryrRemains {
    /// The services of type `LoadBalancer`.
    pub exposed: Vec<ExposedService>,
    /// Kuryr's floating IPs that nothing else uses or requests, each named by its address.
    pub floating_ips: Vec<CloudObjectRef>,
    /// The ids of the rules that admit Kuryr's pods and load balancers, by the name of their
    /// security group.
    pub rules: BTreeMap<String, Vec<String>>,
}

impl KuryrRemains {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// The address that each service had under Kuryr.
    pub fn addresses_before(&self) -> BTreeMap<String, String> {
        self.exposed
            .iter()
            .filter_map(|service| Some((service.name.clone(), service.before.clone()?)))
            .collect()
    }
}

/// Whether an object carries a tag.
pub(crate) fn carries<R: Resource>(object: &R, tag: &str) -> bool {
    object.tags().iter().any(|own| own == tag)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn net(id: &str, ports: &[&str]) -> KuryrNet {
        let ports = ports.iter().map(|port| (*port).to_owned()).collect();
        KuryrNet {
            id: id.to_owned(),
            name: format!("ns/{id}-net"),
            subnets: vec![format!("sub-{id}")],
            ports,
        }
    }

    fn named(id: &str) -> CloudObjectRef {
        CloudObjectRef { id: id.to_owned(), name: id.to_owned() }
    }

    #[test]
    fn merge_keeps_resources_from_both_captures() {
        let first = KuryrInventory {
            cluster: "ocp-1".to_owned(),
            networks: vec![net("a", &["1", "2"]), net("b", &[])],
            balancers: vec![named("lb-1")],
            services: Some(net("s", &["9"])),
            ..KuryrInventory::default()
        };
        let later = KuryrInventory {
            cluster: "ocp-1".to_owned(),
            networks: vec![net("a", &["2", "3"]), net("c", &["4"])],
            balancers: vec![named("lb-0"), named("lb-1")],
            router: Some(KuryrRouter { id: "r".to_owned(), ..KuryrRouter::default() }),
            ..KuryrInventory::default()
        };
        let both = first.and(later);
        assert_eq!(both.networks, [net("a", &["1", "2", "3"]), net("b", &[]), net("c", &["4"])]);
        assert_eq!(both.balancers, [named("lb-0"), named("lb-1")]);
        assert_eq!(both.services, Some(net("s", &["9"])));
        assert_eq!(both.router.unwrap().id, "r");
    }
}
