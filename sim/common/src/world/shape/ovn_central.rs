//! The initial shape of a simulated Kube-OVN cluster.

use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::world::shape::ClusterShape;

/// Kube-OVN and ovn-central on plain Kubernetes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct KubeOvnShape {
    /// Kube-OVN's version, without the `v` of its tag.
    pub version: String,
    /// The first node's address; the rest are consecutive. Real servers need a local loopback
    /// address.
    pub address_base: Ipv4Addr,
    /// The first N control-plane nodes are ovn-central members. Defaults to all.
    pub members: Option<usize>,
    /// Whether there is a kube-ovn-monitor.
    pub monitor: bool,
    /// Whether every non-member node has stale database files from a past membership.
    pub stale_files: bool,
    /// Whether a firewall keeps every non-member node from the Raft ports. Model only.
    pub closed_raft_ports: bool,
    /// Whether the leader labels are on the last member's pod, which is not a leader. Otherwise no
    /// pod has them.
    pub stale_leader_labels: bool,
    /// Whether both databases still list a server of a node that is gone.
    pub ghost: bool,
    /// The tool that installed Kube-OVN.
    pub installer: InstallerShape,
    /// How ovn-central and the monitor select nodes. Defaults to the installer's choice for this
    /// version.
    pub selection: Option<MemberSelection>,
    /// The label that they select by: `KEY=VALUE` or `KEY`.
    pub label: String,
    /// The namespace of all of Kube-OVN's workloads.
    pub namespace: String,
    /// The database directory on a node.
    pub directory: String,
    /// Whether the nodes' `/etc` is read-only.
    pub read_only_etc: bool,
    /// The index of the member whose node runs kube-ovn-monitor.
    pub monitor_member: usize,
}

/// A way to install Kube-OVN.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum InstallerShape {
    /// `install.sh`. From 1.12.4 on it also confines kube-ovn-controller to the members' nodes.
    Script,
    /// The Helm chart `kube-ovn`.
    Chart,
    /// The Helm chart `kube-ovn-v2`, whose workloads select their pods by `app.kubernetes.io`
    /// labels.
    ChartV2,
}

/// Where a pod template names the label of the members' nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemberSelection {
    /// In `nodeSelector`.
    Selector,
    /// In a required node affinity, as the charts do from 1.16 on.
    Affinity,
    /// In both, as `kube-ovn-v2` does on the master branch.
    Both,
}

impl Default for KubeOvnShape {
    fn default() -> Self {
        Self {
            version: VERSION.to_owned(),
            address_base: Ipv4Addr::new(172, 18, 0, 3),
            members: None,
            monitor: true,
            stale_files: false,
            closed_raft_ports: false,
            stale_leader_labels: false,
            ghost: false,
            installer: InstallerShape::Chart,
            selection: None,
            label: "kube-ovn/role=master".to_owned(),
            namespace: "kube-system".to_owned(),
            directory: "/etc/origin/ovn".to_owned(),
            read_only_etc: false,
            monitor_member: 0,
        }
    }
}

/// The default version.
pub const VERSION: &str = "1.13.2";

/// The last minor version whose ovs-ovn uses the `OnDelete` strategy.
const LAST_ON_DELETE: u64 = 11;

impl KubeOvnShape {
    /// Kube-OVN on Talos Linux.
    pub fn talos() -> Self {
        Self { directory: "/var/lib/ovn".to_owned(), read_only_etc: true, ..Self::default() }
    }

    /// Whether the version is at least 1.`minor`.`patch`. A tag that is not a version counts as the
    /// newest.
    pub fn is_at_least(&self, minor: u64, patch: u64) -> bool {
        !semver::Version::parse(&self.version)
            .is_ok_and(|version| version < semver::Version::new(1, minor, patch))
    }

    pub fn effective_selection(&self) -> MemberSelection {
        let by_affinity = self.installer != InstallerShape::Script && self.is_at_least(16, 0);
        self.selection.unwrap_or(if by_affinity {
            MemberSelection::Affinity
        } else {
            MemberSelection::Selector
        })
    }

    /// The label's key and value.
    pub fn label_parts(&self) -> (&str, &str) {
        self.label.split_once('=').unwrap_or((&self.label, ""))
    }

    /// Whether ovs-ovn pods pick up changes only when deleted, as they did up to 1.11.
    pub fn is_on_delete(&self) -> bool {
        semver::Version::parse(&self.version)
            .is_ok_and(|version| version.major == 1 && version.minor <= LAST_ON_DELETE)
    }

    pub fn image(&self) -> String {
        format!("docker.io/kubeovn/kube-ovn:v{}", self.version)
    }

    /// Every node of a cluster of this shape with its address, control plane first.
    pub fn nodes(&self, shape: &ClusterShape) -> Vec<(String, Ipv4Addr)> {
        let names = shape.nodes_by_pool().into_iter().flat_map(|(_, nodes)| nodes);
        names
            .zip(u32::from(self.address_base)..)
            .map(|(name, address)| (name, Ipv4Addr::from(address)))
            .collect()
    }

    /// The nodes that are members of ovn-central at the start.
    pub fn member_nodes(&self, shape: &ClusterShape) -> Vec<(String, Ipv4Addr)> {
        let mut nodes = self.nodes(shape);
        nodes.truncate(self.members.unwrap_or(shape.control_plane).min(shape.control_plane));
        nodes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ovs_pods_wait_to_be_deleted_up_to_1_11() {
        for (version, expected) in [
            ("1.10.9", true),
            ("1.11.0", true),
            ("1.12.0", false),
            ("1.13.2", false),
            ("latest", false),
        ] {
            let shape = KubeOvnShape { version: version.into(), ..KubeOvnShape::default() };
            assert_eq!(shape.is_on_delete(), expected, "{version}");
        }
    }

    #[test]
    fn nodes_have_consecutive_addresses() {
        let shape =
            ClusterShape { kube_ovn: Some(KubeOvnShape::default()), ..ClusterShape::default() }
                .with_nodes("3+1");
        let shape = shape.expect("a shape");
        let kube_ovn = shape.kube_ovn.clone().expect("just set");
        let nodes: Vec<String> =
            kube_ovn.nodes(&shape).into_iter().map(|(name, at)| format!("{name} {at}")).collect();
        assert_eq!(
            nodes,
            [
                "control-plane-0 172.18.0.3",
                "control-plane-1 172.18.0.4",
                "control-plane-2 172.18.0.5",
                "worker-0 172.18.0.6"
            ]
        );
        assert_eq!(kube_ovn.member_nodes(&shape).len(), 3);
    }
}
