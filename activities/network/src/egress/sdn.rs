//! OpenShift SDN egress config, and the parts that do not migrate unchanged to OVN-Kubernetes.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;
use windlass_cluster::views::{EgressNetworkPolicy, HostSubnet, NetNamespace, Pod, View};
use windlass_cluster::{CallError, Cluster, Query};

use super::{Egress, describe, named};
use crate::NetworkPlugin;
use crate::settings::Features;

pub(super) const KINDS: [(&str, &str, &str); 3] = [
    ("network.openshift.io/v1", "netnamespaces", "NetNamespace"),
    ("network.openshift.io/v1", "hostsubnets", "HostSubnet"),
    ("network.openshift.io/v1", "egressnetworkpolicies", "EgressNetworkPolicy"),
];

/// Allows multicast in a namespace, with the value `true`.
pub(super) const MULTICAST: &str = "netnamespace.network.openshift.io/multicast-enabled";

/// Makes a pod an egress router; the network operator ignores the value.
const ROUTER: &str = "pod.network.openshift.io/assign-macvlan";

/// OpenShift SDN egress router pods, which are not migrated.
pub(crate) async fn egress_routers(
    cluster: &Cluster,
    plugin: NetworkPlugin,
) -> Result<Vec<String>, CallError> {
    if plugin != NetworkPlugin::OpenShiftSdn {
        return Ok(Vec::new());
    }
    let pods: Vec<Pod> = cluster.list_metadata(&Query::default()).await?;
    let routers = pods.iter().filter(|pod| pod.annotation(ROUTER).is_some());
    Ok(routers.map(|pod| format!("{}/{}", pod.namespace_name(), pod.name())).collect())
}

/// OpenShift SDN's objects.
#[derive(Default)]
pub(crate) struct SdnEgress {
    pub(super) namespaces: Vec<NetNamespace>,
    pub(super) hosts: Vec<HostSubnet>,
    pub(super) policies: Vec<EgressNetworkPolicy>,
}

impl SdnEgress {
    pub(super) async fn read(cluster: &Cluster) -> Result<Self, CallError> {
        Ok(Self {
            namespaces: cluster.list_if_served(&Query::default()).await?,
            hosts: cluster.list_if_served(&Query::default()).await?,
            policies: cluster.list_if_served(&Query::default()).await?,
        })
    }

    pub(super) fn egress(&self) -> Egress {
        let with_ips = self.namespaces.iter().filter(|namespace| !namespace.egress_ips.is_empty());
        let with_multicast = self
            .namespaces
            .iter()
            .filter(|namespace| namespace.annotation(MULTICAST) == Some("true"));
        let firewalls = self.by_namespace().into_iter().map(|(namespace, policies)| {
            (namespace.to_owned(), policies.iter().map(|policy| describe(&policy.spec)).collect())
        });
        Egress {
            ips: with_ips
                .map(|namespace| (namespace.name().to_owned(), namespace.egress_ips.clone()))
                .collect(),
            firewalls: firewalls.collect(),
            multicast: with_multicast.map(|namespace| namespace.name().to_owned()).collect(),
        }
    }

    /// Whether a node has this egress IP, or a range containing it.
    pub(super) fn can_host(&self, ip: &str) -> bool {
        let covers = |range: &String| matches!((range.parse::<IpNet>(), ip.parse::<IpAddr>()), (Ok(range), Ok(ip)) if range.contains(&ip));
        self.hosts.iter().any(|host| {
            host.egress_ips.iter().any(|own| own == ip) || host.egress_cidrs.iter().any(covers)
        })
    }

    fn by_namespace(&self) -> BTreeMap<&str, Vec<&EgressNetworkPolicy>> {
        let mut all: BTreeMap<&str, Vec<&EgressNetworkPolicy>> = BTreeMap::new();
        for policy in &self.policies {
            all.entry(policy.namespace_name()).or_default().push(policy);
        }
        all
    }

    /// With two policies, OpenShift SDN drops all of a namespace's egress; the network operator
    /// converts only the last.
    pub(super) fn blockers(&self, features: Features) -> Vec<String> {
        if !features.keeps_egress_firewalls() {
            return Vec::new();
        }
        let several = self.by_namespace().into_iter().filter(|(_, policies)| policies.len() > 1);
        several
            .map(|(namespace, policies)| {
                let names: Vec<&str> = policies.iter().map(|policy| policy.name()).collect();
                format!(
                    "namespace {namespace} has {} egress network policies ({}): that blocks all \
                     its egress traffic today, and OVN-Kubernetes would keep only one of them; \
                     delete the others",
                    names.len(),
                    named(&names)
                )
            })
            .collect()
    }

    /// The network operator migrates egress IPs only if a node has one, and the vendor supports
    /// only those assigned from a range.
    pub(super) fn warnings(&self, features: Features) -> Vec<String> {
        if !features.keeps_egress_ips()
            || self.namespaces.iter().all(|namespace| namespace.egress_ips.is_empty())
        {
            return Vec::new();
        }
        let with_ips: Vec<&HostSubnet> =
            self.hosts.iter().filter(|host| !host.egress_ips.is_empty()).collect();
        if with_ips.is_empty() {
            let line = "no node has an egress IP now (`oc get hostsubnets`): the network operator \
                 will migrate none";
            return vec![line.to_owned()];
        }
        let mut found = Vec::new();
        let by_hand: Vec<&str> = with_ips
            .iter()
            .filter(|host| host.egress_cidrs.is_empty())
            .map(|host| host.name())
            .collect();
        if !by_hand.is_empty() {
            found.push(format!(
                "egress IPs were assigned to {} by hand, without egressCIDRs: the vendor does not \
                 support migrating them, and they will move between nodes",
                named(&by_hand)
            ));
        }
        found
    }
}
