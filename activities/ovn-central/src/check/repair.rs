//! The next step for a damaged ovn-central.
//!
//! A workflow is suggested only if the checks accept it, so the advice is never a dead end.

use std::collections::BTreeSet;
use std::net::IpAddr;

use windlass_cluster::NodeName;
use windlass_cluster::shell::quote;
use windlass_cluster::views::{Conditions as _, Node, Status, View as _};

use super::lists::{named, voter, voters};
use super::{CheckCentral, unknown};
use crate::guard::{counts, quorum};
use crate::observe::{CentralObservation, address_of};
use crate::placement::required_label;
use crate::{
    CHECK_RAFT_PORTS, Central, Raft, RaftMemberState, RaftProblemKind, scale_command, see_logs,
};

/// Every address that `NODE_IPS` or a database lists.
pub(super) fn listed(central: &Central) -> BTreeSet<IpAddr> {
    let members = central.databases.iter().flat_map(voters);
    members.chain(central.node_ips.iter().copied()).collect()
}

/// Whether it is in `NODE_IPS`, and a healthy member of both databases.
pub(super) fn is_sound(central: &Central, address: IpAddr) -> bool {
    central.node_ips.contains(&address)
        && central.databases.iter().all(|raft| {
            let is_troubled = raft.troubles.iter().any(|it| it.is_only_about(&[address]));
            voter(raft, address).is_some_and(counts) && !is_troubled
        })
}

/// The listed addresses that have neither a node nor a server that answers.
pub(super) fn lost(look: &CentralObservation) -> Vec<IpAddr> {
    let answers = |address| {
        let mut databases = look.central.databases.iter();
        databases.any(|raft| {
            raft.at(address).is_some_and(|server| {
                server.pod.is_some()
                    || matches!(server.standing, RaftMemberState::Unreadable { .. })
            })
        })
    };
    let listed = listed(&look.central).into_iter();
    listed.filter(|address| named(*address, look).is_none() && !answers(*address)).collect()
}

/// What to do next; `None` if nothing is damaged.
pub(super) fn advice(
    look: &CentralObservation,
    accepts: impl Fn(&CheckCentral) -> bool,
) -> Option<String> {
    let central = &look.central;
    if let Some(step) = unknown::advice(look) {
        return Some(format!("to repair ovn-central: {step}"));
    }
    if central.databases.iter().any(|raft| raft.leader.is_none()) {
        return Some(NO_QUORUM.to_owned());
    }
    let mut damaged = listed(central);
    damaged.retain(|address| !is_sound(central, *address));
    let removal = || {
        let mut each = damaged.iter();
        each.find_map(|address| removal(*address, look, &accepts))
    };
    let step = relabelling(look, &damaged)
        .or_else(|| scaling(look))
        .or_else(removal)
        .or_else(|| central.databases.iter().find_map(|raft| earlier_membership(raft, look)))
        .or_else(|| central.databases.iter().find_map(|raft| endless_leave(raft, look)))
        .or_else(|| without_command(look, &damaged))?;
    Some(format!("to repair ovn-central: {step}"))
}

const NO_QUORUM: &str = "to repair ovn-central: no command of windlass is safe without a leader. \
     Bring back a majority of the members. Only if their machines or disks are lost, see \
     \"Restoring a backup\" in docs/workflows/ovn-central.md";

/// Kube-OVN's label belongs on the members' nodes, and on no other.
fn relabelling(look: &CentralObservation, damaged: &BTreeSet<IpAddr>) -> Option<String> {
    let label = required_label(look.template())?;
    let node_ips = &look.central.node_ips;
    look.nodes.iter().find_map(|node| {
        let address = address_of(node, node_ips).filter(|it| !damaged.contains(it))?;
        let (what, change) = match (node_ips.contains(&address), label.is_on(node)) {
            (true, false) => ("is a member", format!("{}={}", label.key, label.value())),
            (false, true) => ("is no member", format!("{}-", label.key)),
            (true, true) | (false, false) => return None,
        };
        let name = quote(node.name());
        let change = quote(&change);
        Some(format!("{name} {what}, so run `kubectl label node {name} {change} --overwrite`"))
    })
}

/// Only upwards: scaling down may stop a healthy member.
fn scaling(look: &CentralObservation) -> Option<String> {
    let wanted = look.central.node_ips.len();
    let namespace = &look.namespace;
    usize::try_from(look.central.replicas).is_ok_and(|replicas| replicas < wanted).then(|| {
        format!(
            "each address needs a pod, so run `{}`",
            scale_command(&format!("-n {namespace} deployment/ovn-central"), wanted)
        )
    })
}

/// The workflow that takes a damaged member out, if it would be accepted.
fn removal(
    address: IpAddr,
    look: &CentralObservation,
    accepts: impl Fn(&CheckCentral) -> bool,
) -> Option<String> {
    let node = named(address, look);
    let name = node.map_or_else(|| address.to_string(), |node| node.name().to_owned());
    let change = |rejoins: bool| CheckCentral {
        remove: Some(NodeName::new(name.clone())),
        add: rejoins.then(|| NodeName::new(name.clone())),
        add_first: false,
    };
    let name = quote(&name);
    // Empty databases would not help a server that has just started with them.
    let is_shut_out = look.central.databases.iter().any(|raft| {
        raft.at(address).is_some_and(|it| !it.votes && it.standing == RaftMemberState::Joining)
    });
    if !is_shut_out && node.is_some_and(is_ready) && accepts(&change(true)) {
        return Some(format!(
            "if {name} does not recover, `windlass start ovn-central-replace --node {name} --with \
             {name}` lets it join again with empty databases"
        ));
    }
    let state = match node {
        Some(_) if is_shut_out => format!("{name} has not joined; {CHECK_RAFT_PORTS}. Otherwise"),
        Some(_) => format!("if {name} does not come back,"),
        None => format!("{name} has no node any more;"),
    };
    accepts(&change(false))
        .then(|| format!("{state} `windlass start ovn-central-remove --node {name}` removes it"))
}

/// A host that lost its files joins under a new ID, and its old server keeps a vote. Workflows know
/// members by address, so they can't remove only that one.
fn earlier_membership(raft: &Raft, look: &CentralObservation) -> Option<String> {
    let old = raft.voters().find(|old| {
        old.pod.is_none() && raft.voters().any(|new| new.address == old.address && counts(new))
    })?;
    let leader = raft.voters().find(|it| it.standing == RaftMemberState::Leader)?;
    Some(format!(
        "{} has joined again under a new ID, so remove the old one with `kubectl exec -n {} {} -c \
         ovn-central -- ovn-appctl -t {} cluster/kick {} {}`; then plan again",
        old.address,
        look.namespace,
        quote(leader.pod.as_ref()?),
        raft.database.control(),
        raft.database.schema(),
        quote(&old.short)
    ))
}

/// A server forgets at a restart that it wanted to leave. That is advised only if both databases
/// keep their quorum without it.
///
/// upstream: raft-stuck-changes
fn endless_leave(raft: &Raft, look: &CentralObservation) -> Option<String> {
    let server = raft.servers.iter().find(|it| it.standing == RaftMemberState::Leaving)?;
    for raft in &look.central.databases {
        let others = raft.voters().filter(|it| it.address != server.address && counts(it));
        if others.count() < quorum(raft.voters().count()) {
            return None;
        }
    }
    Some(format!(
        "a change is in progress; wait a minute. If {} still asks to leave, restart it with \
         `kubectl delete pod -n {} {}`; then plan again",
        server.address,
        look.namespace,
        quote(server.pod.as_ref()?)
    ))
}

/// The advice when no workflow would be accepted.
fn without_command(look: &CentralObservation, damaged: &BTreeSet<IpAddr>) -> Option<String> {
    let mut troubles = look.central.databases.iter().flat_map(|raft| &raft.troubles);
    let nodes: Vec<&Node> = damaged.iter().filter_map(|it| named(*it, look)).collect();
    if let (Some(down), [_, _, ..]) = (nodes.iter().find(|node| !is_ready(node)), &nodes[..]) {
        let name = quote(down.name());
        return Some(format!(
            "a run removes only one member that has a node. Bring {name} back or, if its machine \
             is lost, run `kubectl delete node {name}`; then plan again"
        ));
    }
    if troubles.any(|it| matches!(it.kind, RaftProblemKind::Changing | RaftProblemKind::Busy)) {
        return Some(format!(
            "a change is in progress; wait a minute, then plan again. If it lasts, a member does \
             not store or acknowledge it: {}",
            see_logs(&look.namespace)
        ));
    }
    let mut troubles = look.central.databases.iter().flat_map(|raft| &raft.troubles);
    if damaged.is_empty() && troubles.any(|it| it.kind == RaftProblemKind::Joining) {
        return Some("a server outside NODE_IPS is joining; stop it, then plan again".to_owned());
    }
    let is_healthy = look.central.databases.iter().all(Raft::is_healthy);
    (!damaged.is_empty() || !is_healthy).then(|| {
        format!(
            "no command of windlass is safe in this state. Fix what is named above until at most \
             one member with a node is damaged, then plan again; {}",
            see_logs(&look.namespace)
        )
    })
}

fn is_ready(node: &Node) -> bool {
    node.says("Ready") == Status::True
}
