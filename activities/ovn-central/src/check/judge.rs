//! Decides from one observation whether a membership change is safe.

use std::collections::BTreeSet;
use std::net::IpAddr;

use windlass_cluster::NodeName;
use windlass_cluster::views::{Conditions as _, Node, Status, View};
use windlass_common::parse::find_node;
use windlass_common::silent::SilentNode;
use windlass_common::text::plural::count;
use windlass_openshift::preflight::CheckIds;

use super::lists::{is_known, labelled, named, set, sets_side_by_side, voter, voters};
use super::{
    CentralReport, CheckCentral, Leaving, LeavingServer, REMOVED_FIRST, UNKNOWN_VERSION, repair,
    version,
};
use crate::directory::DatabaseDirectory;
use crate::guard::{self, DisruptiveAction};
use crate::observe::{CentralObservation, address_of};
use crate::placement::{self, MemberPlacement, selects};
use crate::rollout::describe_pause;
use crate::{Central, Database, Installation, Installer, Raft, RaftMember, RaftMemberState, list};

pub(super) fn judge(
    check: &CheckCentral,
    look: &CentralObservation,
    directory: &DatabaseDirectory,
) -> CentralReport {
    let mut report = assess(check, look, directory);
    let central = &look.central;
    // Such a version forbids every change, and its blocker says what to do.
    let of_version = version::judge(central.version.as_ref(), &central.image, false);
    if report.is_firmly_blocked() && of_version.blocker.is_none() {
        let accepts = |other: &CheckCentral| !assess(other, look, directory).is_firmly_blocked();
        report.blockers.extend(repair::advice(look, accepts));
    }
    report
}

fn assess(
    check: &CheckCentral,
    look: &CentralObservation,
    directory: &DatabaseDirectory,
) -> CentralReport {
    let leavers = leavers(check, look);
    let stages = stages(check, look, &leavers);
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
        along: Vec::new(),
        joining: None,
        nodes: u32::try_from(look.nodes.len()).unwrap_or(u32::MAX),
        blockers: Vec::new(),
        check_ids: CheckIds::new(),
        warnings: Vec::new(),
        installation: None,
    };
    let verdict =
        version::judge(look.central.version.as_ref(), &look.central.image, check.add_first);
    if let (None, Some(line)) = (&look.central.version, &verdict.blocker) {
        report.check_ids.insert(line.clone(), UNKNOWN_VERSION.to_owned());
    }
    report.blockers.extend(verdict.blocker);
    report.warnings.extend(verdict.warning);
    // Adding restarts every member, so the lists must match first.
    let excused = if check.add_first { &[] } else { &leavers[..] };
    report.sets(look, excused, &installation);
    if let Some(node) = &check.remove {
        report.remove(node, &leavers, check.add_first, look, directory);
    }
    if let Some(node) = &check.add {
        report.add(node, check, look, &installation.placement);
    }
    report.check_disks(look);
    report.check_silent_nodes(look, directory);
    report.blockers.extend(describe_pause(&look.deployment));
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

/// The addresses that leave, the named one first. A damaged member takes those without a node
/// along.
fn leavers(check: &CheckCentral, look: &CentralObservation) -> Vec<IpAddr> {
    let address = |name: &NodeName| match node_named(name, look) {
        Some(node) => member_address(node, &look.central),
        None => gone(name, look),
    };
    let Some(first) = check.remove.as_ref().and_then(address) else {
        return Vec::new();
    };
    let is_damaged =
        repair::listed(&look.central).contains(&first) && !repair::is_sound(&look.central, first);
    let lost = repair::lost(look).into_iter();
    let along = lost.filter(|other| is_damaged && *other != first);
    std::iter::once(first).chain(along).collect()
}

/// The members after each rollout of the change.
fn stages(check: &CheckCentral, look: &CentralObservation, leavers: &[IpAddr]) -> Vec<Vec<IpAddr>> {
    let now = &look.central.node_ips;
    let address = |name| address_of(node_named(name, look)?, now);
    let joining = check.add.as_ref().and_then(address);
    let rest = || now.iter().copied().filter(|it| !leavers.contains(it));
    let between = if check.add_first {
        now.iter().copied().chain(joining).collect()
    } else {
        rest().collect()
    };
    leavers
        .first()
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
        let listed = repair::listed(&look.central).into_iter();
        let changing: Vec<IpAddr> = listed.chain(stages.concat()).collect();
        for members in stages {
            let nodes = placement.relabelled(&look.nodes, &changing, members);
            let verdict = placement::guard(look.template(), placement.switch_to(), &nodes, members);
            self.blockers.extend(verdict.err().map(|refusal| refusal.message));
        }
    }

    /// `NODE_IPS`, labels and both databases must list the same addresses. Those that leave are
    /// excused: the run takes them out of whichever list still has them.
    fn sets(&mut self, look: &CentralObservation, excused: &[IpAddr], installation: &Installation) {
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
            addresses.retain(|address| !excused.contains(address));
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
            let sets = sets_side_by_side(central);
            self.blockers
                .push(format!("the lists of members do not match; fix that first:\n{sets}"));
        }
        if usize::try_from(central.replicas).ok() != Some(central.node_ips.len()) {
            let replicas = central.replicas;
            let given = central.node_ips.len();
            let mismatch = format!(
                "ovn-central has {replicas} replicas but {given} addresses in NODE_IPS; make them \
                 match first"
            );
            // Without any pod, the other blockers only follow from this one.
            let place = if replicas == 0 { 0 } else { self.blockers.len() };
            self.blockers.insert(place, mismatch);
        }
        for database in
            Database::BOTH.into_iter().filter(|database| central.raft(*database).is_none())
        {
            self.blockers.push(format!("the state of the {database} database is unknown"));
        }
    }

    fn remove(
        &mut self,
        name: &NodeName,
        leavers: &[IpAddr],
        add_first: bool,
        look: &CentralObservation,
        directory: &DatabaseDirectory,
    ) {
        let central = &look.central;
        let has_node = node_named(name, look).is_some();
        let Some((&address, along)) = leavers.split_first() else {
            let text = if has_node {
                format!("node {name} has no address")
            } else {
                self.unknown(name, look)
            };
            self.blockers.push(text);
            return;
        };
        if Database::BOTH.iter().any(|it| !central.raft(*it).is_some_and(is_known)) {
            return;
        }
        if !repair::listed(central).contains(&address) {
            let who = if has_node { format!("{name} ({address})") } else { address.to_string() };
            let text = format!("{who} is not a member of the northbound and southbound databases");
            self.blockers.push(self.with_sets(text));
            return;
        }
        for raft in &central.databases {
            self.check_removals(raft, address, leavers, add_first);
        }
        if central.node_ips == [address] && !add_first {
            self.blockers.push(format!(
                "to move the only member, let the new one join first: `windlass start \
                 ovn-central-replace --node {name} --with NODE --add-first`"
            ));
        }
        self.leaving = Some(leaving(central, name.clone(), address, !has_node));
        for &other in along {
            let name = NodeName::new(other.to_string());
            self.along.push(leaving(central, name, other, true));
            self.warnings.push(format!(
                "{other} has no node either, and is removed too: no member could restart safely \
                 while it has a vote"
            ));
        }
        for address in leavers.iter().filter(|it| named(**it, look).is_none()) {
            self.warnings.push(format!(
                "no node has the address {address} any more, so its disk is left as it is; move \
                 {directory} aside there before that machine joins again"
            ));
        }
        if let Some(first) = central.node_ips.first().filter(|it| leavers.contains(it)) {
            self.warnings.push(format!(
                "{first} is the first in NODE_IPS: the next address becomes the one that may \
                 create a new cluster when no leader can be reached"
            ));
        }
    }

    /// Checks the removals from one database. That covers the restart of the remaining servers,
    /// since the guard allows no removal while one of those is unhealthy.
    fn check_removals(&mut self, raft: &Raft, named: IpAddr, leavers: &[IpAddr], add_first: bool) {
        let servers: Vec<_> = leavers.iter().filter_map(|it| voter(raft, *it)).collect();
        // Later removals only leave fewer dead votes.
        let act = match servers.first() {
            Some(&&RaftMember { address, .. }) => DisruptiveAction::Kick { address },
            None => DisruptiveAction::Delete { address: named },
        };
        let database = raft.database;
        let left = raft.voters().count().saturating_sub(servers.len()) + usize::from(add_first);
        // A join needs every member healthy, and then any one of them can go.
        if !add_first && let Err(refusal) = guard::allow_along(raft, act, leavers) {
            self.blockers.push(refusal.to_string());
        } else if left == 2 {
            self.warnings.push(format!(
                "{left} members of the {database} database will be left: each time one of them \
                 restarts, nothing can be written to it for 10 to 60 s; existing traffic is not \
                 affected"
            ));
        }
        for server in servers {
            self.warn_of_removal(raft, server);
        }
        if left == 1 {
            self.warnings.push(format!(
                "only one member of the {database} database will be left: if its disk is lost, so \
                 is the database, and nothing can be written while it restarts"
            ));
        }
    }

    /// The error for an unknown node.
    fn unknown(&self, name: &NodeName, look: &CentralObservation) -> String {
        let node = name.as_str().parse().ok().and_then(|address| named(address, look));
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

    fn warn_of_removal(&mut self, raft: &Raft, server: &RaftMember) {
        let database = raft.database;
        let address = server.address;
        match &server.standing {
            RaftMemberState::Leader => self.warnings.push(format!(
                "{address} leads the {database} database: once it is removed, nothing can be \
                 written until a new leader is elected, up to {} ms",
                raft.election_timer_ms.saturating_mul(2)
            )),
            RaftMemberState::Silent { .. }
            | RaftMemberState::Unreadable { .. }
            | RaftMemberState::Down { .. }
            | RaftMemberState::Joining => {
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
            | RaftMemberState::Leaving
            | RaftMemberState::Left => {}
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
        if let Some(silent) = SilentNode::of(node) {
            self.blockers
                .push(format!("{silent}, so it can't join; bring it back, or choose another node"));
        } else if node.says("Ready") != Status::True {
            let condition = node.condition("Ready").map(|ready| ready.explanation().to_owned());
            self.blockers.push(format!(
                "node {name}, which should join, is not ready: {}",
                condition.unwrap_or_else(|| "its kubelet reports nothing".to_owned())
            ));
        }
        if node.spec.unschedulable {
            self.warnings.push(format!("node {name}, which should join, is cordoned"));
        }
        let Some(address) = address_of(node, &central.node_ips) else {
            self.blockers.push(format!("node {name}, which should join, has no address"));
            return;
        };
        if central.node_ips.first().is_some_and(|first| first.is_ipv4() != address.is_ipv4()) {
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
                        "the {} database has {}: each time a member restarts, nothing \
                         can be written to it",
                        raft.database,
                        count(raft.voters().count(), "member")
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
                     it first",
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
            self.warnings.push(format!(
                "{REMOVED_FIRST}, as the vendor documents: the cluster runs with one member less \
                 until the new one joins"
            ));
        } else if add && self.central.node_ips.len() % 2 == 1 {
            let after = self.central.node_ips.len() + 1;
            self.warnings.push(format!(
                "{after} members, an even number, survive no more failures than {}",
                after - 1
            ));
        }
    }
}

fn leaving(central: &Central, node: NodeName, address: IpAddr, gone: bool) -> Leaving {
    let server = |raft: &Raft| {
        let server = voter(raft, address)?;
        Some(LeavingServer {
            database: raft.database,
            cluster: raft.cluster?,
            id: server.id,
            short: server.short.clone(),
            leads: raft.leader == Some(address),
        })
    };
    // Prefer the running pod on its node; others are leftovers.
    let pods = central
        .pods
        .iter()
        .filter(|pod| pod.node.as_ref() == Some(&node) || pod.address == Some(address));
    Leaving {
        pod: pods.max_by_key(|pod| (pod.runs, pod.ready)).cloned(),
        servers: central.databases.iter().filter_map(server).collect(),
        node,
        address,
        gone,
    }
}

/// Suggests a node with a similar name.
fn meant(name: &NodeName, look: &CentralObservation) -> String {
    let found = find_node(name.as_str(), look.nodes.iter().map(View::name));
    found.map_or_else(|_| String::new(), |node| format!("; did you mean {node}?"))
}

/// The address of a node, preferring one that a Raft member uses.
fn member_address(node: &Node, central: &Central) -> Option<IpAddr> {
    let member =
        |address: &IpAddr| central.databases.iter().any(|raft| voter(raft, *address).is_some());
    node.internal_addresses().find(member).or_else(|| address_of(node, &central.node_ips))
}

/// The address of a member without a node, if `name` is that address.
fn gone(name: &NodeName, look: &CentralObservation) -> Option<IpAddr> {
    let address = name.as_str().parse().ok()?;
    named(address, look).is_none().then_some(address)
}

fn distinct(lines: Vec<String>) -> Vec<String> {
    let mut seen = BTreeSet::new();
    lines.into_iter().filter(|line| seen.insert(line.clone())).collect()
}

#[cfg(test)]
mod tests;
