//! Checks of the nodes.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use windlass_cluster::views::{Conditions as _, MachineConfigPool, Node, SigningRequest, View};
use windlass_common::check::FindingKey;
use windlass_common::condition::health::Bearing;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Reason, Round, condition_cure, is_scaled_down, offer_way_back};
use windlass_common::release::Minor;
use windlass_common::text::plural::count;

use super::{CheckFindings, CheckOutcome, Facts, Preflight};
use crate::rhel::nodes::{RhelNode, is_rhel};

/// The first minor release without package-based nodes.
const ONLY_COREOS: Minor = Minor::new(4, 19);

/// Every node is ready, free of pressure and on its desired config. None is in two custom pools
/// (F12), has a kubelet too old for the target (F27), or runs a RHEL that can't be updated (F10).
pub(super) fn nodes(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let mut unhealthy = add_unhealthy(&mut found, facts, plan);
    let snapshot = std::cell::LazyCell::new(|| facts.snapshot());
    // After a hop, a pool waits for each of its nodes, and the end for each kubelet.
    let starts_hop = !facts.is_recheck && plan.has_hop(facts);
    for node in &facts.nodes {
        let pressure = pressure(node);
        let subject = SubjectKind::Node.named(node.name());
        if (pressure.is_some() || node.holds("NetworkUnavailable").is_some())
            && unhealthy.iter().all(|it| it.subject != subject)
        {
            let mut reason = Reason::waiting(subject, "is unfit");
            reason.remedy = condition_cure(node);
            offer_way_back(&mut reason, &snapshot);
            unhealthy.push(reason);
        }
        found.warn(pressure);
        // An open run's health knows how long a node may take to come or go.
        if facts.is_recheck && (node.is_joining() || is_scaled_down(node)) {
            continue;
        }
        if let Some(line) = torn(node, facts) {
            add_skipped(
                &mut found,
                key(node, "several-pools"),
                line,
                starts_hop && !node.is_windows(),
            );
            found.only_on([node.name()]);
        }
        // Windows nodes are updated separately.
        if !node.is_windows() {
            if let Some(line) = outdated(node, plan) {
                found.block_on([key(node, "old-kubelet")], line);
            }
            if let Some(line) = never_chosen(node, facts) {
                let has_pool = facts.pools.iter().any(|pool| pool.selects(node));
                let is_awaited = starts_hop && (has_pool || plan.leaves_minor(facts));
                add_skipped(&mut found, key(node, "never-chosen"), line, is_awaited);
                if has_pool {
                    found.only_on([node.name()]);
                }
            }
            unmanaged(node, plan, &mut found);
        }
    }
    found.fine.push(format!("{} ready, none being configured", count(facts.nodes.len(), "node")));
    let (are_all_healthy, cure) = (unhealthy.is_empty(), cure(&unhealthy));
    // A healthy node gets a warning only if it needs the playbook for RHEL.
    let remedy = if are_all_healthy && !found.blocks() {
        "the run starts it with --rhel-inventory, and otherwise asks you to"
    } else if are_all_healthy {
        "these nodes are healthy; when they may reboot, correct their labels, or update or \
         replace them"
    } else {
        &cure
    };
    found.conclude(remedy)
}

/// The remedies of the first nodes that have their own, and the usual one for any other.
fn cure(unhealthy: &[Reason]) -> String {
    const SHOWN: usize = 3;
    let own = |it: &Reason| Some(format!("for {}: {}", it.subject, it.remedy.as_ref()?));
    let mut parts: Vec<String> = unhealthy.iter().filter_map(own).take(SHOWN).collect();
    if parts.is_empty() {
        return "wait until these nodes are back (`oc describe node`)".to_owned();
    }
    if parts.len() < unhealthy.len() {
        parts.push("for the other nodes, see `oc describe node`".to_owned());
    }
    parts.join("; ")
}

fn key(node: &Node, symptom: &str) -> FindingKey {
    FindingKey::new("nodes", SubjectKind::Node.named(node.name()), symptom)
}

/// Blocks on a node that no pool would update. No one can accept that if the run would wait for it.
pub(super) fn add_skipped(
    found: &mut CheckFindings,
    key: FindingKey,
    line: String,
    is_awaited: bool,
) {
    if is_awaited {
        found.hold_on(key, line);
    } else {
        found.block_on([key], line);
    }
}

/// Returns why each of those nodes is unhealthy.
fn add_unhealthy(found: &mut CheckFindings, facts: &Facts, plan: &Preflight) -> Vec<Reason> {
    let mut left = left_rhel_nodes(facts, plan);
    left.retain(|node| node.is_down);
    let snapshot = std::cell::LazyCell::new(|| facts.snapshot());
    let mut unhealthy = plan.health(facts, "nodes", &[]);
    // The check `cordons` names these.
    unhealthy.retain(|it| it.bearing != Bearing::Passes);
    let reasons = unhealthy.iter().map(|it| it.reason.clone()).collect();
    for mut finding in unhealthy {
        let name = SubjectKind::Node.name_in(&finding.key.object).unwrap_or_default();
        let stops_at_it = |pool| Round::of(&snapshot, pool).would_stop_at(name);
        if left.iter().any(|node| node.name.as_str() == name) {
            finding.bearing = Bearing::Passes;
        } else if finding.bearing == Bearing::Asks && facts.pools.iter().any(stops_at_it) {
            finding.bearing = Bearing::Holds;
        }
        found.add_health(finding);
    }
    reasons
}

fn pressure(node: &Node) -> Option<String> {
    let kind = ["DiskPressure", "MemoryPressure", "PIDPressure"]
        .into_iter()
        .find(|kind| node.holds(kind).is_some())?;
    Some(format!("node {} has {kind}", node.name()))
}

/// Pools stay on their release until the control plane reaches the target.
fn outdated(node: &Node, plan: &Preflight) -> Option<String> {
    let has = node.kubelet_minor()?;
    let to = plan.last_hop();
    let least = to.oldest_kubelet();
    (has < least).then(|| {
        format!("node {} runs kubelet 1.{has}, but {to} needs at least 1.{least}", node.name())
    })
}

/// The node controller passes over these nodes without a word.
fn never_chosen(node: &Node, facts: &Facts) -> Option<String> {
    let cause = if !facts.pools.iter().any(|pool| pool.selects(node)) {
        "no pool selects it; give it the label of a pool, which may reboot it"
    } else if node.holds("NetworkUnavailable").is_some() {
        "it reports NetworkUnavailable"
    } else {
        return None;
    };
    Some(format!("node {} would not be updated: {cause}", node.name()))
}

/// The operator refuses to configure a node that two custom pools select.
fn torn(node: &Node, facts: &Facts) -> Option<String> {
    let custom = facts.pools.iter().filter(|pool| !matches!(pool.name(), "master" | "worker"));
    let names: Vec<&str> = custom.filter(|pool| pool.selects(node)).map(View::name).collect();
    (names.len() > 1)
        .then(|| format!("node {} is in several custom pools: {}", node.name(), names.join(", ")))
}

/// Nodes with plain RHEL get their packages from the vendor's playbook.
fn unmanaged(node: &Node, plan: &Preflight, found: &mut CheckFindings) {
    if !is_rhel(node) || plan.rolls_changes {
        return;
    }
    let system = &node.status.node_info.os_image;
    let runs = format!("node {} runs {system}", node.name());
    let version = system.split(' ').find_map(|word| {
        let (major, minor) = word.split_once('.')?;
        Some((major.parse::<u32>().ok()?, minor.parse::<u32>().ok()?))
    });
    if plan.last_hop() >= ONLY_COREOS {
        found.block([format!(
            "{runs}, which {ONLY_COREOS} no longer supports: replace it with a CoreOS node"
        )]);
    } else if version.is_some_and(|version| version < (8, 4)) {
        found
            .block([format!("{runs}, which the vendor's playbook refuses: it needs 8.4 or later")]);
    } else {
        found.warn([format!(
            "{runs}: it needs the vendor's playbook, which reboots it a second time"
        )]);
    }
}

/// The RHEL nodes that an update has left behind, for a run that only finishes that update.
pub(super) fn left_rhel_nodes(facts: &Facts, plan: &Preflight) -> Vec<RhelNode> {
    let has_no_hop = !plan.has_hop(facts);
    let mut nodes = RhelNode::all(&facts.pools, &facts.nodes);
    nodes.retain(|node| node.is_behind && plan.updates_rhel && has_no_hop);
    nodes
}

/// Only the machine-config operator has cordoned nodes; other cordons use up a pool's
/// `maxUnavailable` (F4).
pub(super) fn cordons(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    for node in
        facts.nodes.iter().filter(|node| node.spec.unschedulable && !node.is_drained_by_operator())
    {
        let since = node
            .cordoned_at()
            .map(|at| format!(" since {}", at.to_datetime().format("%Y-%m-%d %H:%MZ")));
        let who = who_cordoned(node).unwrap_or("someone");
        found.worrying.push(format!(
            "node {} is cordoned by {who}{}",
            node.name(),
            since.unwrap_or_default()
        ));
    }
    found.warn(facts.pools.iter().filter_map(|pool| eaten(pool, facts)));
    found.fine.push("no node is cordoned".to_owned());
    let mut workers = facts.pools.iter().filter(|it| !it.is_required_for_upgrade());
    let other_way = if workers.any(|pool| eaten(pool, facts).is_some()) {
        "; with a higher --max-unavailable POOL=N, the other nodes are"
    } else {
        ""
    };
    found.conclude(&format!(
        "find out why, then `oc adm uncordon NODE`; until then it takes a slot of its pool, and is \
         not updated{other_way}"
    ))
}

/// The field manager that set the cordon.
fn who_cordoned(node: &Node) -> Option<&str> {
    let entries = node.metadata.managed_fields.as_deref().unwrap_or_default();
    let cordons = |entry: &&ManagedFieldsEntry| {
        entry
            .fields_v1
            .as_ref()
            .is_some_and(|fields| fields.0["f:spec"].get("f:unschedulable").is_some())
    };
    entries.iter().filter(cordons).find_map(|entry| entry.manager.as_deref())
}

/// A pool already at `maxUnavailable` updates no further node.
fn eaten(pool: &MachineConfigPool, facts: &Facts) -> Option<String> {
    let members = facts.members(pool);
    let away = members
        .iter()
        .filter(|node| node.spec.unschedulable && !node.is_drained_by_operator())
        .count();
    let allowed = pool.at_once(members.len());
    (away > 0 && away >= allowed).then(|| {
        format!(
            "pool {} allows {allowed} unavailable and has {away}: its update won't start",
            pool.name()
        )
    })
}

/// No node waits for a certificate (F9).
pub(super) fn signing_requests(facts: &Facts, _: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let waits = |request: &&SigningRequest| request.conditions().is_empty();
    found.worrying.extend(
        facts
            .all::<SigningRequest>()
            .iter()
            .filter(waits)
            .map(|request| format!("request {} is pending", request.name())),
    );
    found.fine.push("no pending requests".to_owned());
    found.conclude("check them with `oc get csr` and approve those of your own nodes")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_with_its_own_remedy_does_not_get_the_usual_one() {
        let down = Reason::waiting("node a", "is not ready");
        let degraded = Reason::waiting("node b", "is degraded").remedy("restore the file");
        for (unhealthy, expect) in [
            (vec![down.clone()], "wait until these nodes are back (`oc describe node`)"),
            (vec![degraded.clone()], "for node b: restore the file"),
            (
                vec![down, degraded],
                "for node b: restore the file; for the other nodes, see `oc describe node`",
            ),
        ] {
            assert_eq!(cure(&unhealthy), expect);
        }
    }
}
