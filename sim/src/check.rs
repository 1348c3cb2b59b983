//! Invariants that must hold after a simulated maintenance, regardless of faults.

mod continued;
mod hosted;
mod kuryr;
mod network;
mod operators;
mod rhel;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use serde_json::Value;
use windlass_sim_common::audit::AuditRecord;
use windlass_sim_common::controllers::ledger::{Deleter, Ledger, MachineDeletion, Reboot};
use windlass_sim_common::store::Store;
use windlass_sim_common::store::resources::{
    CLUSTERVERSIONS, MACHINECONFIGPOOLS, MACHINEHEALTHCHECKS, NODEHEALTHCHECKS, NODES,
};
use windlass_sim_common::world::json::{condition_is, cordoned, has_annotation, label, name, text};
use windlass_sim_common::world::nodes::HEALTH_CHECK_PAUSED;
use windlass_sim_common::world::rhel::is_rhel;
use windlass_sim_vsphere::Vcenter;

use crate::sim::Sim;
use continued::EarlierRun;

pub use hosted::HostedBaseline;
pub use kuryr::CloudBaseline;
pub use operators::{approved_once, operators_sound};
pub use rhel::rhel_updated;

/// Describes a broken invariant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation(String);

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The state of temporary settings before the maintenance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterBaseline {
    paused_pools: BTreeMap<String, bool>,
    paused_checks: BTreeSet<String>,
    pause_requests: BTreeMap<String, BTreeSet<String>>,
    roles: BTreeMap<String, BTreeSet<String>>,
    cordoned: BTreeSet<String>,
    holds: BTreeMap<String, bool>,
    control_plane: BTreeSet<String>,
    workers: BTreeSet<String>,
    /// The workers that the playbook may reboot once more.
    rhel: BTreeSet<String>,
    version: String,
    earlier: EarlierRun,
}

impl ClusterBaseline {
    /// Captures the current cluster state.
    pub fn of(sim: &Sim) -> Self {
        let store = sim.store();
        let nodes = store.list(&NODES);
        // Windows nodes are not updated.
        let ours = || nodes.iter().filter(|n| label(n, "kubernetes.io/os") != Some("windows"));
        let named = |master: bool| -> BTreeSet<String> {
            ours().filter(|n| is_control_plane(n) == master).map(|n| name(n).to_owned()).collect()
        };
        let rhel = ours().filter(|n| is_rhel(n)).map(|n| name(n).to_owned());
        let rhel: BTreeSet<String> = rhel.collect();
        let version = store.get(&CLUSTERVERSIONS, None, "version");
        Self {
            paused_pools: paused_pools(store),
            paused_checks: paused_checks(store),
            pause_requests: pause_requests(store),
            roles: roles(&nodes),
            cordoned: cordoned_nodes(&nodes),
            holds: operators::holds(store),
            earlier: EarlierRun::of(store),
            control_plane: named(true),
            workers: &named(false) - &rhel,
            rhel,
            version: version
                .map_or(String::new(), |v| text(&v, "/status/desired/version").to_owned()),
        }
    }

    /// Checks all invariants of an EUS-to-EUS update through these versions.
    pub fn check_update(&self, sim: &Sim, hops: &[&str]) -> Vec<Violation> {
        let store = sim.store();
        let ledger = sim.ledger();
        let audit = sim.audit().records();
        let mut found = hops_requested_once(&audit, hops);
        found.extend(hops_completed(store, hops));
        let done = self.earlier.nodes_done(hops);
        for (nodes, least, most) in [
            (&self.control_plane, hops.len(), hops.len()),
            (&(&self.workers - &done), 1, 1),
            (&(&self.workers & &done), 0, 0),
            (&(&self.rhel - &done), 1, 2),
            (&(&self.rhel & &done), 0, 1),
        ] {
            // A node that the scenario removed may not have rebooted.
            let (lost, kept): (BTreeSet<&String>, BTreeSet<&String>) =
                nodes.iter().partition(|node| ledger.lost(node));
            found.extend(rebooted(&ledger.reboots, &kept, least..=most));
            found.extend(rebooted(&ledger.reboots, &lost, 0..=most));
        }
        found.extend(self.with_resumed_pools(sim).without_earlier_pauses().check_reverted(sim));
        found.extend(no_machine_deleted(&ledger));
        found.extend(no_node_remediated(&ledger));
        found.extend(budgets_kept(&ledger));
        found
    }

    /// A copy that allows the update to have resumed pools that were paused beforehand.
    fn with_resumed_pools(&self, sim: &Sim) -> Self {
        let now = paused_pools(sim.store());
        let still =
            |(pool, was): (&String, &bool)| (pool.clone(), *was && now.get(pool) == Some(&true));
        Self { paused_pools: self.paused_pools.iter().map(still).collect(), ..self.clone() }
    }

    /// Checks that temporary changes were reverted, and no operator was harmed. Must also hold
    /// after a cancel or failure.
    pub fn check_reverted(&self, sim: &Sim) -> Vec<Violation> {
        let mut found = vec![];
        let pools = paused_pools(sim.store());
        let now: BTreeSet<&String> = pools.keys().collect();
        let then: BTreeSet<&String> = self.paused_pools.keys().collect();
        found.extend(
            now.difference(&then)
                .map(|pool| Violation(format!("pool {pool} was created and not removed"))),
        );
        found.extend(
            then.difference(&now).map(|pool| Violation(format!("pool {pool} was removed"))),
        );
        if now == then && pools != self.paused_pools {
            found.push(Violation(format!(
                "spec.paused of the pools is {pools:?}, was {:?}",
                self.paused_pools
            )));
        }
        let checks = paused_checks(sim.store());
        if checks != self.paused_checks {
            found.push(Violation(format!(
                "paused health checks are {checks:?}, were {:?}",
                self.paused_checks
            )));
        }
        let requests = pause_requests(sim.store());
        if requests != self.pause_requests {
            found.push(Violation(format!(
                "pause requests are {requests:?}, were {:?}",
                self.pause_requests
            )));
        }
        let nodes = sim.store().list(&NODES);
        found.extend(self.check_roles(&nodes));
        found.extend(operators::holds_reverted(&self.holds, sim.store()));
        found.extend(operators_sound(&sim.ledger()));
        let left = sim.vsphere().into_iter().flat_map(Vcenter::leftovers);
        found.extend(left.map(|leftover| Violation(leftover.text)));
        found.extend(self.check_cordons(&nodes, &sim.audit().records()));
        found
    }

    /// Checks that node roles are unchanged.
    fn check_roles(&self, nodes: &[Arc<Value>]) -> Vec<Violation> {
        let now = roles(nodes);
        let changed = self.roles.iter().filter_map(|(node, then)| {
            Some((node, then, now.get(node).filter(|now| *now != then)?))
        });
        changed
            .map(|(node, then, now)| {
                Violation(format!("{node} has the roles {now:?}, had {then:?}"))
            })
            .collect()
    }

    /// Checks that cordons changed by a client were restored. Ignores the cluster's own cordons.
    fn check_cordons(&self, nodes: &[Arc<Value>], audit: &[AuditRecord]) -> Vec<Violation> {
        let now = cordoned_nodes(nodes);
        let changed = nodes
            .iter()
            .map(|n| name(n))
            .filter(|n| now.contains(*n) != self.cordoned.contains(*n));
        let by_client =
            changed.filter(|node| last_cordon(audit, node) == Some(now.contains(*node)));
        by_client
            .map(|node| {
                let words = if now.contains(node) { "was left cordoned" } else { "was uncordoned" };
                Violation(format!("{node} {words}"))
            })
            .collect()
    }

    /// The version that was reconciled.
    pub fn version(&self) -> &str {
        &self.version
    }
}

/// Whether a node is updated with the control plane.
fn is_control_plane(node: &Value) -> bool {
    ["master", "arbiter"]
        .iter()
        .any(|role| label(node, &format!("node-role.kubernetes.io/{role}")).is_some())
}

fn roles(nodes: &[Arc<Value>]) -> BTreeMap<String, BTreeSet<String>> {
    let of = |node: &Value| -> BTreeSet<String> {
        let labels = node["metadata"]["labels"].as_object().into_iter().flatten();
        labels
            .filter_map(|(key, _)| key.strip_prefix("node-role.kubernetes.io/"))
            .map(str::to_owned)
            .collect()
    };
    nodes.iter().map(|n| (name(n).to_owned(), of(n))).collect()
}

fn cordoned_nodes(nodes: &[Arc<Value>]) -> BTreeSet<String> {
    nodes.iter().filter(|n| cordoned(n)).map(|n| name(n).to_owned()).collect()
}

/// The cordon state that a client last set on a node.
fn last_cordon(audit: &[AuditRecord], node: &str) -> Option<bool> {
    let path = format!("/api/v1/nodes/{node}");
    let of_node = |r: &&AuditRecord| {
        (200..300).contains(&r.code) && r.path.split('?').next() == Some(path.as_str())
    };
    audit.iter().rev().filter(of_node).find_map(|r| cordon_in(&r.body))
}

/// Whether a write of a node cordons it, uncordons it, or neither: a merge patch or a JSON patch.
fn cordon_in(body: &Value) -> Option<bool> {
    match body.as_array() {
        None => body["spec"].get("unschedulable").map(|v| *v == true),
        Some(operations) => operations
            .iter()
            .filter(|op| op["op"] != "test" && text(op, "/path") == "/spec/unschedulable")
            .map(|op| op["op"] != "remove" && op["value"] == true)
            .next_back(),
    }
}

/// The pause requesters of each NodeHealthCheck.
pub fn pause_requests(store: &Store) -> BTreeMap<String, BTreeSet<String>> {
    let of = |check: &Value| -> BTreeSet<String> {
        let requests = check["spec"]["pauseRequests"].as_array().into_iter().flatten();
        requests.filter_map(|r| r.as_str().map(str::to_owned)).collect()
    };
    store.list(&NODEHEALTHCHECKS).iter().map(|c| (name(c).to_owned(), of(c))).collect()
}

/// `spec.paused` of every pool.
pub fn paused_pools(store: &Store) -> BTreeMap<String, bool> {
    store
        .list(&MACHINECONFIGPOOLS)
        .iter()
        .map(|p| (name(p).to_owned(), p["spec"]["paused"] == true))
        .collect()
}

/// The machine health checks that are paused.
pub fn paused_checks(store: &Store) -> BTreeSet<String> {
    let checks = store.list(&MACHINEHEALTHCHECKS);
    checks
        .iter()
        .filter(|c| has_annotation(c, HEALTH_CHECK_PAUSED))
        .map(|c| name(c).to_owned())
        .collect()
}

/// The requested targets, in order: the writes that changed `spec.desiredUpdate`.
pub fn requested_targets(audit: &[AuditRecord]) -> Vec<String> {
    let mut targets: Vec<String> = vec![];
    for record in audit
        .iter()
        .filter(|r| (200..300).contains(&r.code) && r.path.contains("/clusterversions/version"))
    {
        let Some(target) = target_of(&record.body) else {
            continue;
        };
        if targets.last() != Some(&target) {
            targets.push(target);
        }
    }
    targets
}

/// The version (or image) requested by a merge patch, apply, update or JSON patch.
fn target_of(body: &Value) -> Option<String> {
    let named = |update: &Value| {
        let field = |key: &str| update[key].as_str().filter(|s| !s.is_empty()).map(str::to_owned);
        field("version").or_else(|| field("image"))
    };
    match body.as_array() {
        None => named(&body["spec"]["desiredUpdate"]),
        // A `test` operation holds the current value, not the requested one.
        Some(operations) => operations.iter().filter(|op| op["op"] != "test").find_map(|op| {
            match text(op, "/path") {
                "/spec/desiredUpdate" => named(&op["value"]),
                "/spec/desiredUpdate/version" | "/spec/desiredUpdate/image" => {
                    op["value"].as_str().map(str::to_owned)
                }
                _ => None,
            }
        }),
    }
}

/// Checks that only these hops were requested, once each and in order.
pub fn hops_requested_once(audit: &[AuditRecord], hops: &[&str]) -> Vec<Violation> {
    let targets = requested_targets(audit);
    if targets == hops {
        return vec![];
    }
    vec![Violation(format!("the requested updates are {targets:?}, expected {hops:?}"))]
}

/// Checks that the cluster completed each hop, ending with the last.
pub fn hops_completed(store: &Store, hops: &[&str]) -> Vec<Violation> {
    let version = store.get(&CLUSTERVERSIONS, None, "version");
    let history = version.as_ref().and_then(|v| v["status"]["history"].as_array());
    let newest: Vec<(&str, &str)> = history
        .into_iter()
        .flatten()
        .take(hops.len())
        .map(|h| (text(h, "/version"), text(h, "/state")))
        .collect();
    let expected: Vec<(&str, &str)> = hops.iter().rev().map(|hop| (*hop, "Completed")).collect();
    if newest == expected {
        return vec![];
    }
    vec![Violation(format!("the newest updates are {newest:?}, expected {expected:?}"))]
}

/// Checks each node's reboot count, and that each reboot has a new boot id. Ignores scripted
/// reboots.
pub fn rebooted(
    reboots: &[Reboot],
    nodes: &BTreeSet<&String>,
    times: RangeInclusive<usize>,
) -> Vec<Violation> {
    let mut found = vec![];
    for node in nodes {
        let own: Vec<&Reboot> =
            reboots.iter().filter(|r| r.node == **node && !r.scripted).collect();
        let boots: BTreeSet<&str> = own.iter().map(|r| r.boot_id.as_str()).collect();
        if !times.contains(&own.len()) || boots.len() != own.len() {
            let when: Vec<String> =
                own.iter().map(|r| format!("{} into {}", r.at, r.config)).collect();
            let max = times.end();
            found.push(Violation(format!(
                "{node} rebooted {} times ({}), expected {max}",
                own.len(),
                when.join("; ")
            )));
        }
    }
    found
}

/// Checks that no machine was deleted, unless the scenario did that or had killed its node.
pub fn no_machine_deleted(ledger: &Ledger) -> Vec<Violation> {
    let sentence = |d: &MachineDeletion| {
        let who = match d.by {
            Deleter::Scenario | Deleter::HealthCheckOfDeadNode => return None,
            Deleter::HealthCheck => "a health check",
            Deleter::Client => "a client",
        };
        Some(Violation(format!(
            "{who} deleted machine {} of node {} at {}",
            d.machine, d.node, d.at
        )))
    };
    ledger.machine_deletions.iter().filter_map(sentence).collect()
}

/// Checks that no NodeHealthCheck rebooted a node.
pub fn no_node_remediated(ledger: &Ledger) -> Vec<Violation> {
    let sentence = |r: &windlass_sim_common::controllers::ledger::Remediation| {
        Violation(format!("health check {} rebooted {} at {}", r.check, r.node, r.at))
    };
    ledger.remediations.iter().map(sentence).collect()
}

/// Checks that no pool ever updated more nodes at once than it allows.
pub fn budgets_kept(ledger: &Ledger) -> Vec<Violation> {
    let over = ledger.pool_loads.iter().filter(|d| d.updating > d.allowed);
    over.map(|d| {
        Violation(format!(
            "pool {} updated {} nodes at once at {}, but allows {}",
            d.pool, d.updating, d.at, d.allowed
        ))
    })
    .collect()
}

/// Checks that every unpaused pool is updated and no pool is degraded.
pub fn pools_updated(store: &Store) -> Vec<Violation> {
    let pools = store.list(&MACHINECONFIGPOOLS);
    let behind = pools
        .iter()
        .filter(|p| !condition_is(p, "Updated", "True") || condition_is(p, "Degraded", "True"));
    behind.map(|p| Violation(format!("pool {} is not updated: {}", name(p), p["status"]))).collect()
}

#[cfg(test)]
mod tests {
    use chrono::DateTime;
    use serde_json::json;

    use super::*;

    fn write(body: Value, code: u16) -> AuditRecord {
        AuditRecord {
            at: DateTime::UNIX_EPOCH,
            who: "admin".into(),
            verb: "patch".into(),
            path: "/apis/config.openshift.io/v1/clusterversions/version".into(),
            body,
            code,
        }
    }

    #[test]
    fn only_writes_that_change_the_target_count() {
        let merge = |v: &str| {
            json!({
                "spec": { "desiredUpdate": { "version": v, "image": "quay.io/x" } },
            })
        };
        let audit = [
            write(json!({ "spec": { "channel": "eus-4.18" } }), 200),
            write(merge("4.17.11"), 409),
            write(merge("4.17.11"), 200),
            write(merge("4.17.11"), 200),
            write(
                json!([
                    { "op": "test", "path": "/spec/desiredUpdate/image", "value": "quay.io/x" },
                    {
                        "op": "add",
                        "path": "/spec/desiredUpdate",
                        "value": { "version": "4.18.5" },
                    },
                ]),
                200,
            ),
        ];
        assert_eq!(requested_targets(&audit), ["4.17.11", "4.18.5"]);
        assert!(hops_requested_once(&audit, &["4.17.11", "4.18.5"]).is_empty());
        assert_eq!(hops_requested_once(&audit[..3], &["4.17.11", "4.18.5"]).len(), 1);
    }
}
