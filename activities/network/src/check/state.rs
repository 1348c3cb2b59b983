//! The state that a migration starts from: release, plugin, earlier migrations, pools and nodes.

use windlass_cluster::views::{Conditions as _, MachineConfigPool, Node, Status, View as _};
use windlass_common::release::Minor;

use super::{ByMode, CheckMigration, NetworkFacts, PROXY_CHECK, live};
use crate::live::ANNOTATION;
use crate::{NetworkPlugin, silent};

/// The first minor releases without OpenShift SDN and without Kuryr.
const WITHOUT_SDN: Minor = Minor::new(4, 17);
const WITHOUT_KURYR: Minor = Minor::new(4, 15);

/// From this size on, the vendor wants to be contacted first.
const MANY_NODES: usize = 150;

pub(super) fn check(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    found.both.blockers.extend(plugin(asked, facts));
    found.both.blockers.extend(release(asked, facts));
    earlier_migration(asked, facts, found);
    further_rollouts(asked, facts, found);
    if asked.to == NetworkPlugin::OpenShiftSdn {
        lost_on_sdn(facts, found);
    }
    found
        .both
        .blockers
        .extend(with_nodes(facts).filter_map(|pool| pool_trouble(asked, facts, pool)));
    nodes(asked, facts, found);
    if facts.nodes.len() > MANY_NODES {
        found.both.warnings.push(format!(
            "{} nodes: the vendor asks to be contacted before a cluster of more than {MANY_NODES} \
             is migrated",
            facts.nodes.len()
        ));
    }
}

pub(super) fn nodes(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    if asked.adopt {
        let silent = facts.nodes.iter().filter_map(silent::describe);
        found.both.warnings.extend(silent);
    } else {
        found.both.blockers.extend(facts.nodes.iter().filter_map(node_trouble));
    }
}

/// What only OVN-Kubernetes provides.
fn lost_on_sdn(facts: &NetworkFacts, found: &mut ByMode) {
    for node in facts.nodes.iter().filter(|node| node.is_windows()) {
        found.both.blockers.push(format!(
            "node {} runs Windows, which has no network on OpenShift SDN; remove it first",
            node.name()
        ));
    }
    for kind in &facts.ovn_only_kinds {
        found.both.warnings.push(format!(
            "{kind} stop working on OpenShift SDN, and are neither converted nor backed up; save \
             them: `oc get {kind} -A -o yaml`"
        ));
    }
}

/// Settings that change the machine configuration once more after the switch.
pub(super) fn further_rollouts(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    if asked.adopt {
        return;
    }
    if asked.to == NetworkPlugin::OvnKubernetes && facts.ovn().encrypts() {
        found.offline.blockers.push(
            "IPsec is configured, so nodes would drain and reboot for it while pods have no \
             network; disable it when nodes may reboot, and enable it after the migration"
                .to_owned(),
        );
    }
    let present = &facts.network.spec.cluster_network;
    let mut ranges = asked.cluster_network.iter().map(|it| it.cidr.to_string());
    let has_new_range = ranges.any(|cidr| present.iter().all(|it| it.cidr != cidr));
    let third = "the cluster has a proxy, and the new ranges change its noProxy: after the outage \
         every node drains and reboots a third time, without a gate and even outside a window; \
         leave out --cluster-network, or allow for that rollout";
    found.offline.block_acceptably(
        PROXY_CHECK,
        (facts.has_proxy && has_new_range).then(|| third.to_owned()),
    );
}

fn plugin(asked: &CheckMigration, facts: &NetworkFacts) -> Vec<String> {
    let mut found = Vec::new();
    let desired = &facts.network.spec.network_type;
    let applied = &facts.network.status.network_type;
    if applied != asked.from.name() {
        found.push(format!("the cluster's network is {applied}, not {}", asked.from.name()));
    } else if desired != applied && live::requested(facts).is_none() {
        found.push(format!(
            "spec.networkType is {desired} while {applied} is applied: someone started to switch \
             it"
        ));
    }
    if facts.operator.spec.management_state == "Unmanaged" {
        found.push(
            "the network operator is Unmanaged, so the migration would begin whenever that ends; \
             find out why, then set its spec.managementState to Managed"
                .to_owned(),
        );
    }
    let mode = facts.sdn().mode;
    if asked.from == NetworkPlugin::OpenShiftSdn && !matches!(mode.as_str(), "" | "NetworkPolicy") {
        found
            .push(format!("OpenShift SDN runs in mode {mode}; only NetworkPolicy can be migrated"));
    }
    found
}

fn release(asked: &CheckMigration, facts: &NetworkFacts) -> Option<String> {
    match facts.release.as_ref().map(Minor::of) {
        Some(minor) if minor >= WITHOUT_SDN => {
            Some(format!("release {minor} no longer has OpenShift SDN"))
        }
        Some(minor) if asked.from == NetworkPlugin::Kuryr && minor >= WITHOUT_KURYR => {
            Some(format!("release {minor} no longer has Kuryr"))
        }
        Some(_) => None,
        None => Some("the cluster does not report which release it runs".to_owned()),
    }
}

fn earlier_migration(asked: &CheckMigration, facts: &NetworkFacts, found: &mut ByMode) {
    if let Some(to) = live::requested(facts) {
        if !(asked.live && asked.adopt && to == asked.to.name()) {
            found.both.blockers.push(format!(
                "a live migration was requested and must finish first; follow it with `windlass \
                 adopt-procedure {} --live`",
                procedure(to)
            ));
        }
        return;
    }
    if facts.operator.spec.migration.mtu.is_some() || facts.network.status.migration.mtu.is_some() {
        found.both.blockers.push("an MTU change is in progress; finish it first".to_owned());
    }
    if live::is_annotated(facts) {
        found.offline.blockers.push(format!(
            "network.config has the annotation of a live migration, so the operator would refuse \
             an offline switch; remove it: `oc annotate network.config cluster {ANNOTATION}-`"
        ));
    }
    let Some(to) = facts.offline_migration().filter(|to| *to != asked.from.name()) else {
        if asked.adopt {
            found.live.blockers.push(format!(
                "no live migration to {} was requested; start one with `windlass start {} --live`",
                asked.to,
                asked.from.workflow()
            ));
        } else if let Some(to) = facts.offline_migration() {
            found.both.warnings.push(format!(
                "the migration to {to} was never ended; it is ended first, without reboots"
            ));
        }
        return;
    };
    found.live.blockers.push(format!(
        "an offline migration to {to} was already requested, and the operator does not change its \
         mode; finish it with `windlass adopt-procedure {}`",
        procedure(to)
    ));
    match facts.egress.egress_ips_lost(&facts.moved_egress) {
        _ if asked.adopt => {}
        Some(lost) => found.offline.blockers.push(lost),
        None => found.offline.warnings.push(format!(
            "a migration to {to} was already requested; it is reverted first, and nodes that were \
             prepared reboot"
        )),
    }
}

fn procedure(to: &str) -> &'static str {
    if to == NetworkPlugin::OpenShiftSdn.name() { "ovn-to-sdn" } else { "sdn-to-ovn" }
}

fn with_nodes(facts: &NetworkFacts) -> impl Iterator<Item = &MachineConfigPool> {
    facts.pools.iter().filter(|pool| pool.status.machine_count > 0)
}

/// The pools of an adopted migration may be rolling. Those of an adopted offline rollback, and those
/// that go in rounds, are paused on purpose.
fn pool_trouble(
    asked: &CheckMigration,
    facts: &NetworkFacts,
    pool: &MachineConfigPool,
) -> Option<String> {
    let name = pool.name();
    let back = asked.to == NetworkPlugin::OpenShiftSdn;
    let is_in_rounds = asked.in_rounds.iter().any(|it| it.as_str() == name);
    let paused_on_purpose = is_in_rounds || back && asked.adopt && !asked.live;
    if pool.spec.paused && !paused_on_purpose {
        if !asked.adopt && facts.offline_migration() == Some(asked.to.name()) {
            return Some(format!(
                "pool {name} is paused in the middle of a migration; continue that with `windlass \
                 adopt-procedure {}`",
                asked.from.workflow()
            ));
        }
        let effect = if back || asked.live {
            "could not finish the migration"
        } else {
            "would not be prepared and would lose their network"
        };
        return Some(format!(
            "pool {name} is paused: its nodes {effect}; unpause it when they may reboot"
        ));
    }
    if pool.says("Degraded") == Status::True {
        return Some(format!("pool {name} is degraded"));
    }
    (pool.says("Updated") != Status::True && !asked.adopt && !is_in_rounds)
        .then(|| format!("pool {name} is being updated"))
}

/// The pools that a running live migration would wait for indefinitely.
pub(super) fn stalled_pools(facts: &NetworkFacts) -> impl Iterator<Item = String> {
    facts.pools.iter().filter(|_| live::requested(facts).is_some()).filter_map(|pool| {
        let state =
            pool.spec.paused.then_some("paused").or(pool.holds("Degraded").map(|_| "degraded"))?;
        Some(format!(
            "pool {} is {state}: the live migration can't finish until that is resolved",
            pool.name()
        ))
    })
}

fn node_trouble(node: &Node) -> Option<String> {
    let name = node.name();
    if node.says("Ready") != Status::True {
        return silent::describe(node).or_else(|| Some(format!("node {name} is not ready")));
    }
    if node.spec.unschedulable {
        return Some(format!("node {name} is cordoned"));
    }
    node.status
        .node_info
        .boot_id
        .is_empty()
        .then(|| format!("node {name} does not report its boot ID"))
}
