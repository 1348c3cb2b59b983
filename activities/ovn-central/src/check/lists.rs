//! The lists of members that must match: `NODE_IPS`, the labelled nodes, and each database's.

use std::collections::BTreeSet;
use std::net::IpAddr;

use windlass_cluster::views::Node;

use crate::observe::CentralObservation;
use crate::{Central, Raft, RaftMember};

/// Whether any server reports the member list.
pub(super) fn is_known(raft: &Raft) -> bool {
    raft.voters().next().is_some()
}

pub(super) fn voter(raft: &Raft, address: IpAddr) -> Option<&RaftMember> {
    raft.voters().find(|server| server.address == address)
}

pub(super) fn voters(raft: &Raft) -> BTreeSet<IpAddr> {
    raft.voters().map(|server| server.address).collect()
}

pub(super) fn labelled(central: &Central) -> BTreeSet<IpAddr> {
    central.nodes.iter().filter(|node| node.labelled).map(|node| node.address).collect()
}

pub(super) fn set(addresses: &[IpAddr]) -> BTreeSet<IpAddr> {
    addresses.iter().copied().collect()
}

/// Formats the sets that must match as a table, one column per address, to show differences.
pub(super) fn sets_side_by_side(central: &Central) -> String {
    let unknown = |raft: &Raft| if is_known(raft) { "" } else { " (unknown)" };
    let rafts = central
        .databases
        .iter()
        .map(|raft| (format!("{} servers{}", raft.database, unknown(raft)), voters(raft)));
    let mut sets = vec![
        ("NODE_IPS".to_owned(), set(&central.node_ips)),
        ("labelled nodes".to_owned(), labelled(central)),
    ];
    sets.extend(rafts);
    let all: BTreeSet<IpAddr> = sets.iter().flat_map(|(_, set)| set).copied().collect();
    let width = sets.iter().map(|(name, _)| name.len()).max().unwrap_or_default();
    let column = all.iter().map(|address| address.to_string().len()).max().unwrap_or_default();
    let cell = |set: &BTreeSet<IpAddr>, address: &IpAddr| {
        let text = if set.contains(address) { address.to_string() } else { "-".to_owned() };
        format!("  {text:column$}")
    };
    let row = |(name, set): &(String, BTreeSet<IpAddr>)| {
        let cells: String = all.iter().map(|address| cell(set, address)).collect();
        format!("  {name:width$}{}", cells.trim_end())
    };
    sets.iter().map(row).collect::<Vec<_>>().join("\n")
}

/// The node with this address.
pub(super) fn named(address: IpAddr, look: &CentralObservation) -> Option<&Node> {
    look.nodes.iter().find(|node| node.internal_addresses().any(|known| known == address))
}
