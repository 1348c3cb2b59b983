//! OVN-Kubernetes egress config, and the parts that do not migrate unchanged to OpenShift SDN.

use std::collections::BTreeSet;

use windlass_cluster::views::{EgressFirewall, EgressIp, LabelSelector, Namespace, Node, View};
use windlass_cluster::{CallError, Cluster, Query};

use super::{ASSIGN_RANGE, Egress, describe, named};
use crate::settings::Features;

pub(super) const KINDS: [(&str, &str, &str); 2] = [
    ("k8s.ovn.org/v1", "egressips", "EgressIP"),
    ("k8s.ovn.org/v1", "egressfirewalls", "EgressFirewall"),
];

/// Allows multicast in a namespace, with the value `true`.
const MULTICAST: &str = "k8s.ovn.org/multicast-enabled";

/// The label that holds each namespace's name.
pub(super) const NAME: &str = "kubernetes.io/metadata.name";

/// The label of the nodes that may host egress IPs.
const ASSIGNABLE: &str = "k8s.ovn.org/egress-assignable";

/// The annotations in which the operator finds a node's range: from the migration to
/// OVN-Kubernetes, or from the cloud.
const RANGES: [&str; 2] = [
    "networkoperator.openshift.io/sdn-to-ovn-migration",
    "cloud.network.openshift.io/egress-ipconfig",
];

/// On rollback, the operator stops at the first egress node without a known range. Late 4.16 builds
/// use the node's subnet.
pub(crate) fn ranges_unknown(nodes: &[Node], may_use_subnet: bool) -> Option<String> {
    let names = without_range(nodes);
    let unless =
        if may_use_subnet { ", unless this 4.16 release is from April 2025 or later" } else { "" };
    (!names.is_empty()).then(|| {
        format!(
            "egress IPs will not work after the switch{unless}: the operator finds no address \
             range for {}, and stalls until you run `oc label node NODE {ASSIGNABLE}-`; assign a \
             range to each egress node afterwards: {ASSIGN_RANGE}",
            named(&names)
        )
    })
}

/// That error also keeps the operator from writing the network's status, by which a live migration
/// advances.
pub(crate) fn stalls_live_rollback(nodes: &[Node]) -> Option<String> {
    let names = without_range(nodes);
    (!names.is_empty()).then(|| {
        format!(
            "a live rollback can stall, because the operator has no address range for the egress \
             nodes {}; run `oc label node --all {ASSIGNABLE}-` and assign ranges afterwards, or \
             roll back offline",
            named(&names)
        )
    })
}

fn without_range(nodes: &[Node]) -> Vec<&str> {
    let lacks_range = |node: &&Node| {
        node.has_label(ASSIGNABLE) && RANGES.iter().all(|key| node.annotation(key).is_none())
    };
    nodes.iter().filter(lacks_range).map(View::name).collect()
}

/// OVN-Kubernetes' objects.
#[derive(Default)]
pub(crate) struct OvnEgress {
    pub(super) namespaces: Vec<Namespace>,
    pub(super) ips: Vec<EgressIp>,
    pub(super) firewalls: Vec<EgressFirewall>,
}

impl OvnEgress {
    pub(super) async fn read(cluster: &Cluster) -> Result<Self, CallError> {
        Ok(Self {
            namespaces: cluster.list_metadata(&Query::default()).await?,
            ips: cluster.list_if_served(&Query::default()).await?,
            firewalls: cluster.list_if_served(&Query::default()).await?,
        })
    }

    pub(super) fn egress(&self) -> Egress {
        let mut egress = Egress::default();
        for namespace in &self.namespaces {
            let name = namespace.name().to_owned();
            let selects = |ip: &&EgressIp| {
                ip.spec.namespace_selector.selects(namespace.metadata.labels.as_ref())
            };
            let ips: Vec<String> =
                self.ips.iter().filter(selects).flat_map(|ip| ip.spec.egress_ips.clone()).collect();
            if !ips.is_empty() {
                egress.ips.insert(name.clone(), ips);
            }
            if namespace.annotation(MULTICAST) == Some("true") {
                egress.multicast.insert(name);
            }
        }
        for firewall in &self.firewalls {
            let of_namespace =
                egress.firewalls.entry(firewall.namespace_name().to_owned()).or_default();
            of_namespace.push(describe(&firewall.spec));
        }
        egress
    }

    /// OpenShift SDN has one list of egress IPs for all pods of a namespace.
    pub(super) fn warnings(&self, features: Features) -> Vec<String> {
        let mut found = Vec::new();
        if !features.keeps_egress_ips() {
            return found;
        }
        let mut seen = BTreeSet::new();
        let selectors = self.ips.iter().map(|ip| &ip.spec.namespace_selector);
        let selected = selectors.filter_map(|it| it.match_labels.get(NAME));
        let repeated: BTreeSet<_> = selected.filter(|name| !seen.insert(*name)).collect();
        if !repeated.is_empty() {
            found.push(format!(
                "the network operator keeps only the last of a namespace's EgressIP objects: merge \
                 those of {}",
                named(&Vec::from_iter(repeated))
            ));
        }
        let of_some = |ip: &&EgressIp| ip.spec.pod_selector != LabelSelector::default();
        let of_some: Vec<&str> = self.ips.iter().filter(of_some).map(View::name).collect();
        if !of_some.is_empty() {
            found.push(format!(
                "OpenShift SDN applies an egress IP to all pods of a namespace, not to some of \
                 them: {}",
                named(&of_some)
            ));
        }
        found
    }
}
