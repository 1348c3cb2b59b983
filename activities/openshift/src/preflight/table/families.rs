//! The firm check of each family of workflows. It has every finding without another id.

use crate::preflight::CheckRow;

pub const FAMILIES: &[CheckRow] = &[NETWORK, OVN_CENTRAL, MIRROR, VSPHERE];

/// The release lacks the old plugin, OpenShift SDN has the mode Multitenant or Subnet, or the
/// network operator is `Unmanaged`. IPsec between pods blocks too, except in an offline rollback.
///
/// A pool is paused, degraded or updating. A node is not ready, or is cordoned. An MTU change or a
/// migration is in progress.
///
/// The MTU or the port is invalid, or subnets overlap or are too small. A rollback meets IPv6, dual
/// stack or Windows nodes.
///
/// An egress object can't be converted; offline, `--leave-behind` drops the feature instead.
/// OpenShift SDN can't take an EgressFirewall with `ports`, a `nodeSelector`, a wildcard `dnsName`,
/// an IPv6 range or over 1,000 rules, nor an EgressIP that has an IPv6 address or does not select
/// an existing namespace by name. OVN-Kubernetes can't take a NetNamespace with multicast but no
/// namespace, nor a HostSubnet with egress addresses but no node.
///
/// A live migration meets a hosted control plane, a disabled feature gate `NetworkLiveMigration`,
/// egress router pods, `--cluster-network`, `--leave-behind`, or an MTU other than the current one
/// minus 50.
pub const NETWORK: CheckRow =
    CheckRow::unnumbered("network", "the network, the pools and the nodes").firm(
        "the migration could not finish, or would lose the nodes' network, etcd's quorum or \
         egress IPs",
    );
/// The databases, labels and addresses disagree, or a member that stays is down. `NODE_IPS` is
/// missing, or has host names or `valueFrom`. A node affinity has `Gt` or `Lt`.
pub const OVN_CENTRAL: CheckRow =
    CheckRow::unnumbered("ovn-central", "ovn-central and both of its databases")
        .firm("a database could lose its quorum or its data");
/// A release can't be mirrored, for example because its signature is missing or bad.
pub const MIRROR: CheckRow = CheckRow::unnumbered("release-mirror", "the releases can be mirrored")
    .firm("the cluster could not use the releases");
/// A host is too old, or a privilege or VMware Tools is missing. Two VMs have a node's UUID, or a
/// VM has a newer version scheduled. A node is down, cordoned or updating, or etcd has fewer than
/// three members.
pub const VSPHERE: CheckRow =
    CheckRow::unnumbered("vsphere", "the virtual machines and their hosts")
        .firm("a machine could not be upgraded, or might not start again");
