//! Resources that the cleanup keeps: floating IPs, which cannot be recovered once released, and
//! rules in the nodes' security groups, which have no ownership tag.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};
use windlass_cluster::openstack::{FloatingIp, GroupRule, SecurityGroup};
use windlass_cluster::views::{ClusterNetwork, Service};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use crate::exposed::{ExposedService, exposed};
use crate::inventory::{CloudObjectRef, KuryrRemains, carries, tag_of};
use crate::rbac::{LIST_SERVICES, READ_NETWORK};

/// The description of floating IPs allocated by Kuryr.
const ALLOCATED_BY_KURYR: &str = "kuryr_lb";

/// The ports of nodes that the network operator opens to Kuryr's pods: DNS, etcd and metrics.
const FROM_PODS: [(u16, u16); 7] = [
    (53, 53),
    (1936, 1936),
    (2379, 2379),
    (9000, 9999),
    (10250, 10250),
    (10257, 10257),
    (10259, 10259),
];

/// The ports that it opens to Kuryr's load balancers: etcd and the API.
const FROM_SERVICES: [(u16, u16); 2] = [(2379, 2379), (6443, 6443)];

/// Twice the maximum backoff of the Kubernetes service controller.
const ADDRESS_MINUTES: u64 = 10;

const PAUSE: Duration = Duration::from_secs(20);

/// Waits a limited time for services to get their addresses, and reports them with what the
/// clean-up did not delete.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReportRemains {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// The cluster's infrastructure name.
    pub cluster: String,
    /// The address that each service had under Kuryr.
    pub addresses: BTreeMap<String, String>,
    /// Kuryr's pod ranges; defaults to the cluster's current ones if none were recorded.
    pub pod_ranges: Vec<String>,
}

impl ClusterActivity for ReportRemains {
    card!("report-kuryr-remains", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = KuryrRemains;

    fn summary(&self) -> String {
        format!(
            "wait up to {ADDRESS_MINUTES} minutes for load balancer addresses, and list what \
             stays in cloud {}",
            self.cloud
        )
    }

    fn assumed(&self) -> Option<KuryrRemains> {
        Some(KuryrRemains::default())
    }

    fn permissions() -> Vec<Permission> {
        vec![READ_NETWORK, LIST_SERVICES]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<KuryrRemains, ActivityError> {
        let cluster = cx.world();
        let tag = tag_of(&self.cluster);
        let cloud = cluster.cloud(&self.cloud).await?;
        let network: ClusterNetwork = cluster.must_get(None, "cluster").await?;
        let groups: Vec<SecurityGroup> = cloud.list(&[("tags", &tag)]).await?;
        let rules = node_rules(&self.cluster, groups.iter(), &self.pod_ranges, &network);
        let limit = Duration::from_secs(ADDRESS_MINUTES * 60);
        // Kuryr's load balancers are gone by now.
        let kuryr_ports = BTreeSet::new();
        let (exposed, ips) = poll::until(&cx, PAUSE, Limit::After(limit), || async {
            let services: Vec<Service> = cluster.list(&Query::default()).await?;
            let ips: Vec<FloatingIp> = cloud.list(&[]).await?;
            let exposed = exposed(&services, &self.addresses, &ips, &kuryr_ports);
            let pending: Vec<&str> = exposed
                .iter()
                .filter(|one| one.after.is_none())
                .map(|one| one.name.as_str())
                .collect();
            if pending.is_empty() {
                return Ok(Look::Done((exposed, ips)));
            }
            Ok(Look::NotYet {
                why: format!("services without a working external address: {}", pending.join(", ")),
                at_limit: Ok((exposed, ips)),
            })
        })
        .await?;
        Ok(KuryrRemains {
            floating_ips: unused_ips(&ips, &tag, &exposed, &kuryr_ports),
            exposed,
            rules,
        })
    }
}

/// Kuryr's floating IPs that are unused once `kuryr_ports` are gone.
pub(crate) fn unused_ips(
    ips: &[FloatingIp],
    tag: &str,
    exposed: &[ExposedService],
    kuryr_ports: &BTreeSet<&str>,
) -> Vec<CloudObjectRef> {
    let mut unused: Vec<CloudObjectRef> = ips
        .iter()
        .filter(|ip| carries(*ip, tag) && ip.description == ALLOCATED_BY_KURYR)
        .filter(|ip| ip.port_id.is_empty() || kuryr_ports.contains(ip.port_id.as_str()))
        .filter(|ip| !exposed.iter().any(|service| service.needs(&ip.floating_ip_address)))
        .map(|ip| CloudObjectRef { id: ip.id.clone(), name: ip.floating_ip_address.clone() })
        .collect();
    unused.sort();
    unused
}

/// The rules that the network operator added to the nodes' security groups for Kuryr's pods and
/// load balancers.
///
/// It also added two for etcd from the nodes' own subnet. They replaced the installer's, so they
/// must stay and are never listed.
pub(crate) fn node_rules<'a>(
    cluster: &str,
    groups: impl Iterator<Item = &'a SecurityGroup>,
    pod_ranges: &[String],
    network: &ClusterNetwork,
) -> BTreeMap<String, Vec<String>> {
    let present: Vec<String> =
        network.spec.cluster_network.iter().map(|range| range.cidr.clone()).collect();
    let pods = if pod_ranges.is_empty() { &present } else { pod_ranges };
    // In the cloud the services' range is twice as large, to have room for the load balancers' own
    // ports.
    let doubled = |range: &String| Some(range.parse::<IpNet>().ok()?.supernet()?.to_string());
    let services: Vec<String> = network.spec.service_network.iter().filter_map(doubled).collect();
    let is_kuryrs = |rule: &&GroupRule| {
        admits(rule, pods, &FROM_PODS) || admits(rule, &services, &FROM_SERVICES)
    };
    let names = [format!("{cluster}-master"), format!("{cluster}-worker")];
    let mut rules: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for group in groups.filter(|group| names.contains(&group.name)) {
        for rule in group.rules.iter().filter(is_kuryrs) {
            rules.entry(group.name.clone()).or_default().push(rule.id.clone());
        }
    }
    rules
}

fn admits(rule: &GroupRule, sources: &[String], ports: &[(u16, u16)]) -> bool {
    rule.direction == "ingress"
        && rule.remote_ip_prefix.as_ref().is_some_and(|source| sources.contains(source))
        && rule.port_range_min.zip(rule.port_range_max).is_some_and(|range| ports.contains(&range))
}
