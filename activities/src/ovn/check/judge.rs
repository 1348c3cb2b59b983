//! Decides from one observation whether a membership change is safe.

use std::collections::BTreeSet;
use std::net::IpAddr;

use windlass_cluster::NodeName;
use windlass_cluster::views::{Conditions as _, Node, Status, View};

use super::super::directory::DatabaseDirectory;
use super::super::guard::{self, DisruptiveAction};
use super::super::observe::{CentralObservation, address_of};
use super::super::placement::{self, MemberPlacement, selects};
use super::super::{
    Central, Database, Installation, Installer, Raft, RaftMember, RaftMemberState, list,
};
use super::{CentralReport, CheckCentral, Leaving, LeavingServer, UNKNOWN_VERSION, version};
use crate::parse::find_node;
use crate::preflight::CheckIds;

pub(super) fn judge(
    check: &CheckCentral,
    look: &CentralObservation,
    directory: &DatabaseDirectory,
) -> CentralReport {
    let stages = stages(check, look);
    let joining = check.add.as_ref().and_then(|name| node_named(name, look));
    let installation = Installation {
        namespace: look.namespace.clone(),
        directory: directory.clone(),
        selector: placement::describe(look.template()),
        placement: MemberPlacement::choose(look.template(), &look.nodes, joining, &stages),
        installer: Installer::of(&look.deployment),
    };
    let mut report = CentralReport {
        central: look.central.clone(),
        leaving: None,
        joining: None,
        nodes: u32::try_from(look.nodes.len()).unwrap_or(u32::MAX),
        blockers: Vec::new(),
        check_ids: CheckIds::new(),
        warnings: Vec::new(),
        installation: None,
    };
    let verdict = version::judge(
        look.central.version.as_ref(),
        &look.central.image,
        check.add_first,
    );
    if let (None, Some(line)) = (&look.central.version, &verdict.blocker) {
        report
            .check_ids
            .insert(line.clone(), UNKNOWN_VERSION.to_owned());
    }
    report.blockers.extend(verdict.blocker);
    report.warnings.extend(verdict.warning);
    let gone = check.remove.as_ref().and_then(|name| gone(name, look));
    report.sets(look, gone, &installation);
    if let Some(node) = &check.remove {
        report.remove(node, look, directory);
    }
    if let Some(node) = &check.add {
        report.add(node, check, look, &installation.placement);
    }
    report.order(check);
    if !report.is_firmly_blocked() {
        report.eligibility(look, &installation.placement, &stages);
    }
    report.warnings.extend(installation.switch_notice());
    report.installation = Some(installation);
    report.blockers = distinct(report.blockers);
    report.warnings = distinct(report.warnings);
    report
}

fn node_named<'a>(name: &NodeName, look: &'a CentralObservation) -> Option<&'a Node> {
    look.nodes.iter().find(|node| node.name() == name.as_str())
}

/// The members after each rollout of the change.
fn stages(check: &CheckCentral, look: &CentralObservation) -> Vec<Vec<IpAddr>> {
    let now = &look.central.node_ips;
    let address = |name| {
        node_named(name, look)
            .and_then(|node| address_of(node, now))
            .or_else(|| gone(name, look))
    };
    let leaving = check.remove.as_ref().and_then(address);
    let joining = check.add.as_ref().and_then(address);
    let rest = || {
        now.iter()
            .copied()
            .filter(|member| Some(*member) != leaving)
    };
    let between = if check.add_first {
        now.iter().copied().chain(joining).collect()
    } else {
        rest().collect()
    };
    leaving
        .and(joining)
        .map(|_| between)
        .into_iter()
        .chain([rest().chain(joining).collect()])
        .collect()
}

impl CentralReport {
    /// Checks each rollout's guard up front, with the labels that the run will have set.
    fn eligibility(
        &mut self,
        look: &CentralObservation,
        placement: &MemberPlacement,
        stages: &[Vec<IpAddr>],
    ) {
        let changing = [look.central.node_ips.clone(), stages.concat()].concat();
        for members in stages {
            let nodes = placement.relabelled(&look.nodes, &changing, members);
            let verdict = placement::guard(look.template(), placement.switch_to(), &nodes, members);
            self.blockers
                .extend(verdict.err().map(|refusal| refusal.message));
        }
    }

    /// `NODE_IPS`, labels and both databases must list the same addresses. The exception is a
    /// leaving member whose node is gone: its label went with the node, and it may have been
    /// removed from `NODE_IPS` manually.
    fn sets(
        &mut self,
        look: &CentralObservation,
        gone: Option<IpAddr>,
        installation: &Installation,
    ) {
        let central = &look.central;
        for node in look.nodes.iter().filter(|node| {
            selects(look.template(), node) && address_of(node, &central.node_ips).is_none()
        }) {
            self.blockers.push(format!(
                "node {} has the label {} but no address",
                node.name(),
                installation.selector
            ));
        }
        let staying = |mut addresses: BTreeSet<IpAddr>| {
            addresses.retain(|address| Some(*address) != gone);
            addresses
        };
        let given = set(&central.node_ips);
        let labelled = staying(labelled(central));
        let twice = given.len() != central.node_ips.len();
        let given = staying(given);
        for raft in central.databases.iter().filter(|raft| !is_known(raft)) {
            let why: Vec<String> = raft.troubles.iter().map(ToString::to_string).collect();
            self.blockers.push(format!(
                "the members of the {} database are unknown: {}",
                raft.database,
                why.join("; ")
            ));
        }
        let known = || central.databases.iter().filter(|raft| is_known(raft));
        // Non-Kube-OVN labels may be on any node; `eligibility` checks those.
        let by_label = matches!(installation.placement, MemberPlacement::Label(_));
        let differ =
            known().any(|raft| staying(voters(raft)) != given) || (by_label && labelled != given);
        if differ || twice {
            let help = by_address(look)
                .map(|help| format!("; {help}"))
                .unwrap_or_default();
            let sets = sets_side_by_side(central);
            self.blockers.push(format!(
                "the lists of members do not match; fix that first{help}:\n{sets}"
            ));
        }
        if usize::try_from(central.replicas).ok() != Some(central.node_ips.len()) {
            let replicas = central.replicas;
            let given = central.node_ips.len();
            self.blockers.push(format!(
                "ovn-central has {replicas} replicas but {given} addresses in NODE_IPS; make them \
                 match first"
            ));
        }
        for database in Database::BOTH
            .into_iter()
            .filter(|database| central.raft(*database).is_none())
        {
            self.blockers
                .push(format!("the state of the {database} database is unknown"));
        }
    }

    fn remove(
        &mut self,
        name: &NodeName,
        look: &CentralObservation,
        directory: &DatabaseDirectory,
    ) {
        let central = &look.central;
        let (address, gone) = match (node_named(name, look), gone(name, look)) {
            (Some(node), _) => {
                let Some(address) = member_address(node, central) else {
                    self.blockers.push(format!("node {name} has no address"));
                    return;
                };
                (address, false)
            }
            (None, Some(address)) => (address, true),
            (None, None) => {
                let text = self.unknown(name, look);
                self.blockers.push(text);
                return;
            }
        };
        let who = if gone {
            address.to_string()
        } else {
            format!("{name} ({address})")
        };
        self.require_membership(&who, address);
        let servers = self.leaving_servers(central, address);
        if servers.len() == Database::BOTH.len() {
            // Prefer the running pod on its node; others are leftovers.
            let pods = central
                .pods
                .iter()
                .filter(|pod| pod.node.as_ref() == Some(name) || pod.address == Some(address));
            let pod = pods.max_by_key(|pod| (pod.runs, pod.ready)).cloned();
            self.leaving = Some(Leaving {
                node: name.clone(),
                address,
                gone,
                pod,
                servers,
            });
        }
        if gone && self.leaving.is_some() {
            self.warnings.push(format!(
                "no node has the address {address} any more, so its disk is left as it is; move \
                 {directory} aside there before that machine joins again"
            ));
        }
        if central.node_ips.first() == Some(&address) {
            self.warnings.push(format!(
                "{address} is the first in NODE_IPS: the next address becomes the one that may \
                 create a new cluster when no leader can be reached"
            ));
        }
    }

    /// Adds a blocker unless `address` is a member of both databases.
    fn require_membership(&mut self, who: &str, address: IpAddr) {
        let absent: Vec<String> = self
            .absent(address)
            .iter()
            .map(ToString::to_string)
            .collect();
        if !absent.is_empty() {
            let databases = if absent.len() == 1 {
                "database"
            } else {
                "databases"
            };
            let absent = absent.join(" and ");
            let text = self.with_sets(format!("{who} is not a member of the {absent} {databases}"));
            self.blockers.push(text);
        }
    }

    /// Returns the servers at `address`, and reports the effects of removing each.
    fn leaving_servers(&mut self, central: &Central, address: IpAddr) -> Vec<LeavingServer> {
        let mut servers = Vec::new();
        for raft in &central.databases {
            let (Some(server), Some(cluster)) = (voter(raft, address), raft.cluster) else {
                continue;
            };
            self.leaves(raft, server);
            servers.push(LeavingServer {
                database: raft.database,
                cluster,
                id: server.id,
                short: server.short.clone(),
                leads: raft.leader == Some(address),
            });
        }
        servers
    }

    fn absent(&self, address: IpAddr) -> Vec<Database> {
        let absent = self
            .central
            .databases
            .iter()
            .filter(|raft| is_known(raft) && voter(raft, address).is_none());
        absent.map(|raft| raft.database).collect()
    }

    /// The error for an unknown node.
    fn unknown(&self, name: &NodeName, look: &CentralObservation) -> String {
        let node = name
            .as_str()
            .parse()
            .ok()
            .and_then(|address| named(address, look));
        if let Some(node) = node {
            return format!(
                "{name} is the address of node {}: use the node's name (--node {})",
                node.name(),
                node.name()
            );
        }
        self.with_sets(format!("node {name} does not exist{}", meant(name, look)))
    }

    /// Appends the address sets, unless already shown.
    fn with_sets(&self, text: String) -> String {
        let sets = sets_side_by_side(&self.central);
        if self.blockers.iter().any(|blocker| blocker.ends_with(&sets)) {
            text
        } else {
            format!("{text}:\n{sets}")
        }
    }

    /// Checks the removal. That covers the restart of the remaining servers, since the guard allows
    /// no removal while another is unhealthy.
    fn leaves(&mut self, raft: &Raft, server: &RaftMember) {
        let database = raft.database;
        let address = server.address;
        let left = raft.voters().count().saturating_sub(1);
        if let Err(refusal) = guard::allow(raft, DisruptiveAction::Kick { address }) {
            self.blockers.push(refusal.to_string());
        } else if left <= 2 {
            self.warnings.push(format!(
                "{left} members of the {database} database will be left: each time one of them \
                 restarts, nothing can be written to it for 10 to 60 s; existing traffic is not \
                 affected"
            ));
        }
        match &server.standing {
            RaftMemberState::Leader => self.warnings.push(format!(
                "{address} leads the {database} database: once it is removed, nothing can be \
                 written until a new leader is elected, up to {} ms",
                raft.election_timer_ms.saturating_mul(2)
            )),
            RaftMemberState::Silent { .. } | RaftMemberState::Down { .. } => {
                self.warnings.push(format!(
                    "{} in the {database} database {}; it is removed by {}",
                    server.label(),
                    server.standing,
                    server.id.map_or_else(
                        || format!("its raft address {}", server.raft_address),
                        |id| format!("its id {id}")
                    ),
                ));
            }
            RaftMemberState::Follower
            | RaftMemberState::Candidate
            | RaftMemberState::Joining
            | RaftMemberState::Leaving
            | RaftMemberState::Left => {}
        }
        if left == 1 {
            self.warnings.push(format!(
                "only one member of the {database} database will be left: if its disk is lost, so \
                 is the database"
            ));
        }
    }

    fn add(
        &mut self,
        name: &NodeName,
        check: &CheckCentral,
        look: &CentralObservation,
        placement: &MemberPlacement,
    ) {
        let central = &look.central;
        let Some(node) = node_named(name, look) else {
            self.blockers.push(format!(
                "node {name}, which should join, does not exist{}",
                meant(name, look)
            ));
            return;
        };
        if node.says("Ready") != Status::True {
            let condition = node
                .condition("Ready")
                .map(|ready| ready.explanation().to_owned());
            self.blockers.push(format!(
                "node {name}, which should join, is not ready: {}",
                condition.unwrap_or_else(|| "its kubelet reports nothing".to_owned())
            ));
        }
        if node.spec.unschedulable {
            self.warnings
                .push(format!("node {name}, which should join, is cordoned"));
        }
        let Some(address) = address_of(node, &central.node_ips) else {
            self.blockers
                .push(format!("node {name}, which should join, has no address"));
            return;
        };
        if central
            .node_ips
            .first()
            .is_some_and(|first| first.is_ipv4() != address.is_ipv4())
        {
            self.blockers.push(format!(
                "node {name}, which should join, has {address}, which is not of the same IP \
                 family as {}",
                list(&central.node_ips)
            ));
        }
        self.joining = Some(address);
        // Re-adding the same node with empty databases is also a replacement.
        if check.remove.as_ref() != Some(name) {
            self.stranger(node, address, look, placement);
        }
        if check.remove.is_none() || check.add_first {
            for raft in central.databases.iter().filter(|raft| is_known(raft)) {
                match guard::allow(raft, DisruptiveAction::RestartAll) {
                    Err(refusal) => self.blockers.push(refusal.to_string()),
                    Ok(evidence) if evidence.stops_writes => self.warnings.push(format!(
                        "the {} database has {} members: each time one of them restarts, nothing \
                         can be written to it",
                        raft.database,
                        raft.voters().count()
                    )),
                    Ok(_) => {}
                }
            }
        }
    }

    /// Nothing may reference the new member yet (F57).
    fn stranger(
        &mut self,
        node: &Node,
        address: IpAddr,
        look: &CentralObservation,
        placement: &MemberPlacement,
    ) {
        let name = node.name();
        for raft in &look.central.databases {
            if let Some(server) = raft.at(address) {
                let is = if server.votes {
                    "is already a member"
                } else {
                    "is already known as a server"
                };
                self.blockers.push(format!(
                    "{name} ({address}), which should join, {is} in the {} database, {}: remove \
                     it first (`windlass start ovn-central-remove --node {name}`)",
                    raft.database,
                    server.describe()
                ));
            }
        }
        if look.central.node_ips.contains(&address) {
            self.blockers.push(format!(
                "{name} ({address}), which should join, is already in NODE_IPS ({})",
                list(&look.central.node_ips)
            ));
        }
        if let Some(label) = placement.label().filter(|label| label.is_on(node)) {
            self.blockers.push(format!(
                "{name}, which should join, already has the label {label}; remove it first"
            ));
        }
    }

    fn order(&mut self, check: &CheckCentral) {
        let remove = check.remove.is_some();
        let add = check.add.is_some();
        if remove && add && check.add_first {
            self.warnings.push(
                "the new member joins before the old one is removed: the cluster never has fewer \
                 members than today, but this is not the order that the vendor documents"
                    .to_owned(),
            );
        } else if remove && add {
            self.warnings.push(
                "the old member is removed first, as the vendor documents: the cluster runs with \
                 one member less until the new one joins"
                    .to_owned(),
            );
        } else if add && self.central.node_ips.len() % 2 == 1 {
            let after = self.central.node_ips.len() + 1;
            self.warnings.push(format!(
                "{after} members, an even number, survive no more failures than {}",
                after - 1
            ));
        }
    }
}

/// Suggests a node with a similar name.
fn meant(name: &NodeName, look: &CentralObservation) -> String {
    let found = find_node(name.as_str(), look.nodes.iter().map(View::name));
    found.map_or_else(|_| String::new(), |node| format!("; did you mean {node}?"))
}

/// Whether any server reports the member list.
fn is_known(raft: &Raft) -> bool {
    raft.voters().next().is_some()
}

fn voter(raft: &Raft, address: IpAddr) -> Option<&RaftMember> {
    raft.voters().find(|server| server.address == address)
}

/// The address of a node, preferring one that a Raft member uses.
fn member_address(node: &Node, central: &Central) -> Option<IpAddr> {
    let member = |address: &IpAddr| {
        central
            .databases
            .iter()
            .any(|raft| voter(raft, *address).is_some())
    };
    node.internal_addresses()
        .find(member)
        .or_else(|| address_of(node, &central.node_ips))
}

fn voters(raft: &Raft) -> BTreeSet<IpAddr> {
    raft.voters().map(|server| server.address).collect()
}

fn labelled(central: &Central) -> BTreeSet<IpAddr> {
    central
        .nodes
        .iter()
        .filter(|node| node.labelled)
        .map(|node| node.address)
        .collect()
}

fn set(addresses: &[IpAddr]) -> BTreeSet<IpAddr> {
    addresses.iter().copied().collect()
}

/// Formats the sets that must match as a table, one column per address, to show differences.
fn sets_side_by_side(central: &Central) -> String {
    let unknown = |raft: &Raft| if is_known(raft) { "" } else { " (unknown)" };
    let rafts = central.databases.iter().map(|raft| {
        (
            format!("{} servers{}", raft.database, unknown(raft)),
            voters(raft),
        )
    });
    let mut sets = vec![
        ("NODE_IPS".to_owned(), set(&central.node_ips)),
        ("labelled nodes".to_owned(), labelled(central)),
    ];
    sets.extend(rafts);
    let all: BTreeSet<IpAddr> = sets.iter().flat_map(|(_, set)| set).copied().collect();
    let width = sets
        .iter()
        .map(|(name, _)| name.len())
        .max()
        .unwrap_or_default();
    let column = all
        .iter()
        .map(|address| address.to_string().len())
        .max()
        .unwrap_or_default();
    let cell = |set: &BTreeSet<IpAddr>, address: &IpAddr| {
        let text = if set.contains(address) {
            address.to_string()
        } else {
            "-".to_owned()
        };
        format!("  {text:column$}")
    };
    let row = |(name, set): &(String, BTreeSet<IpAddr>)| {
        let cells: String = all.iter().map(|address| cell(set, address)).collect();
        format!("  {name:width$}{}", cells.trim_end())
    };
    sets.iter().map(row).collect::<Vec<_>>().join("\n")
}

/// The address of a member without a node, if `name` is that address.
fn gone(name: &NodeName, look: &CentralObservation) -> Option<IpAddr> {
    let address = name.as_str().parse().ok()?;
    named(address, look).is_none().then_some(address)
}

/// The node with this address.
fn named(address: IpAddr, look: &CentralObservation) -> Option<&Node> {
    look.nodes
        .iter()
        .find(|node| node.internal_addresses().any(|known| known == address))
}

/// Explains how to remove members without a node, if there are any.
fn by_address(look: &CentralObservation) -> Option<String> {
    let members: BTreeSet<IpAddr> = look.central.databases.iter().flat_map(voters).collect();
    let lost: Vec<IpAddr> = members
        .into_iter()
        .filter(|member| named(*member, look).is_none())
        .collect();
    let first = lost.first()?;
    let verb = if lost.len() == 1 { "has" } else { "have" };
    let names = list(&lost);
    Some(format!(
        "{names} {verb} no node any more: `windlass start ovn-central-remove --node {first}` \
         removes such a member"
    ))
}

fn distinct(lines: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    lines
        .into_iter()
        .filter(|line| seen.insert(line.clone()))
        .collect()
}

#[cfg(test)]
mod tests;
