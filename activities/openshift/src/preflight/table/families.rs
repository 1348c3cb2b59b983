//! The firm check of each family of workflows. It has every finding without another id.

use crate::preflight::CheckRow;

pub const FAMILIES: &[CheckRow] = &[NETWORK, OVN_CENTRAL, MIRROR, VSPHERE];

pub const NETWORK: CheckRow =
    CheckRow::unnumbered("network", "the network, the pools and the nodes").firm(
        "the migration could not finish, or would lose the nodes' network, etcd's quorum or \
         egress IPs",
    );
pub const OVN_CENTRAL: CheckRow =
    CheckRow::unnumbered("ovn-central", "ovn-central and both of its databases")
        .firm("a database could lose its quorum or its data");
pub const MIRROR: CheckRow = CheckRow::unnumbered("release-mirror", "the releases can be mirrored")
    .firm("the cluster could not use the releases");
pub const VSPHERE: CheckRow =
    CheckRow::unnumbered("vsphere", "the virtual machines and their hosts")
        .firm("a machine could not be upgraded, or might not start again");
