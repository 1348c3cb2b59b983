//! Machines: health checks that delete them, and machine sets that replace them.

use std::collections::BTreeMap;
use std::sync::Arc;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};

use super::drains::{cordon, evict_pods};
use super::informer::ChangeSet;
use super::ledger::{Deleter, MachineDeletion};
use super::systems::system_of;
use super::{Controller, ReconcileContext, earlier};
use crate::disruption::{Cause, Kind};
use crate::rng::Rng;
use crate::scenario::WorldFault;
use crate::store::Preconditions;
use crate::store::resources::{
    DAEMONSETS, MACHINECONFIGPOOLS, MACHINEHEALTHCHECKS, MACHINES, MACHINESETS, NODES, PODS,
};
use crate::world::graph::Release;
use crate::world::json::{
    annotate, annotation, condition, cordoned, has_annotation, name, namespace, node_ready, put,
    selects, text, time,
};
use crate::world::kubelets::{DEFAULT_MAX_PODS, max_pods, show_max_pods};
use crate::world::nodes::{
    HEALTH_CHECK_PAUSED, MACHINE_API, NodePlan, machine_object, node_object,
};
use crate::world::operators::ordinal_of;
use crate::world::pools::{FIRST_CONFIG, FIRST_CONFIG_SINCE};
use crate::world::workloads::daemon_pods;

/// Marks the machine that a shrinking set deletes first.
pub(super) const DELETE_FIRST: &str = "machine.openshift.io/delete-machine";
/// The time between two attempts to drain the node of a deleted machine.
const DRAIN_SECONDS: u64 = 20;

/// The machine-api controllers.
pub struct MachineController {
    rng: Rng,
    /// Machines being deleted, and when each drain is tried next.
    draining: BTreeMap<String, DateTime<Utc>>,
    /// Drained machines, and when each instance will be gone.
    leaving: BTreeMap<String, DateTime<Utc>>,
    /// Machines being provisioned, and when each node joins.
    joining: BTreeMap<String, DateTime<Utc>>,
    /// Machines that a health check deleted.
    remediated: Vec<String>,
    /// Whether the initial sync is done.
    has_looked: bool,
}

impl MachineController {
    pub fn new(rng: Rng) -> Self {
        Self {
            rng,
            draining: BTreeMap::new(),
            leaving: BTreeMap::new(),
            joining: BTreeMap::new(),
            remediated: vec![],
            has_looked: false,
        }
    }
}

impl Controller for MachineController {
    fn name(&self) -> &'static str {
        "machines"
    }

    fn concerns(&self, change_set: &ChangeSet) -> bool {
        !change_set.nodes.is_empty()
            || change_set.of(&MACHINES)
            || change_set.of(&MACHINEHEALTHCHECKS)
            || change_set.of(&MACHINESETS)
    }

    fn reconcile(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let check = self.check_health(cx);
        if !std::mem::replace(&mut self.has_looked, true) || cx.change_set.of(&MACHINES) {
            for machine in cx.store.list(&MACHINES) {
                self.follow(cx, &machine);
            }
        }
        self.drain(cx);
        self.leave(cx);
        if cx.change_set.of(&MACHINES) || cx.change_set.of(&MACHINESETS) {
            self.scale(cx);
        }
        self.join(cx);
        self.leaving
            .values()
            .chain(self.draining.values())
            .chain(self.joining.values())
            .fold(check, |due, at| earlier(due, Some(*at)))
    }
}

impl MachineController {
    /// Deletes machines whose node has been unhealthy for too long; returns the next deadline.
    fn check_health(&mut self, cx: &mut ReconcileContext<'_>) -> Option<DateTime<Utc>> {
        let mut due = None;
        let checks = cx.store.list(&MACHINEHEALTHCHECKS);
        let active = checks.iter().filter(|check| !has_annotation(check, HEALTH_CHECK_PAUSED));
        // Machines with healthy nodes need no check.
        let any_unwell = |check: &Value| {
            let unready = cx.informer.unready.iter();
            unready
                .filter_map(|name| cx.informer.nodes.get(name))
                .any(|node| deadline(check, node).is_some())
        };
        for check in active.filter(|check| any_unwell(check)) {
            let machines = cx.store.list(&MACHINES);
            let watched: Vec<&Arc<Value>> = machines
                .iter()
                .filter(|m| selects(&check["spec"]["selector"], &m["metadata"]["labels"]))
                .collect();
            let unhealthy: Vec<(&Value, DateTime<Utc>)> = watched
                .iter()
                .filter_map(|m| Some((&***m, unhealthy_from(cx, check, m)?)))
                .collect();
            if unhealthy.len() > max_unhealthy(check, watched.len()) {
                // Too many at once suggests a network fault. Wait for recovery or a manual fix.
                continue;
            }
            for (machine, at) in unhealthy {
                if at > cx.now {
                    due = earlier(due, Some(at));
                } else if cx
                    .store
                    .delete(&MACHINES, Some(MACHINE_API), name(machine), &Preconditions::default())
                    .is_ok()
                {
                    self.remediated.push(name(machine).to_owned());
                }
            }
        }
        due
    }

    /// Tracks machines that are being deleted.
    fn follow(&mut self, cx: &mut ReconcileContext<'_>, machine: &Value) {
        let machine_name = name(machine).to_owned();
        if !machine["metadata"]["deletionTimestamp"].is_string()
            || self.draining.contains_key(&machine_name)
            || self.leaving.contains_key(&machine_name)
        {
            return;
        }
        let node = text(machine, "/status/nodeRef/name").to_owned();
        let outage = cx.shared.outage(&node);
        let is_dead = outage.is_some_and(|it| cx.shared.faults.has_killed(&node, it, cx.now));
        let by = match (
            cx.shared.faults.deleted(&machine_name),
            self.remediated.contains(&machine_name),
        ) {
            (true, _) => Deleter::Scenario,
            (false, true) if is_dead => Deleter::HealthCheckOfDeadNode,
            (false, true) => Deleter::HealthCheck,
            (false, false) => Deleter::Client,
        };
        let cause = match by {
            Deleter::Scenario => Cause::Scenario,
            Deleter::HealthCheck => Cause::HealthCheck,
            Deleter::HealthCheckOfDeadNode => Cause::DeadNode,
            Deleter::Client => Cause::Client,
        };
        cx.store.note_disruption(Kind::MachineDeletion, &node, "", cause);
        cx.shared.ledger().machine_deletions.push(MachineDeletion {
            machine: machine_name.clone(),
            node,
            at: cx.now,
            by,
        });
        cx.modify(&MACHINES, Some(MACHINE_API), &machine_name, |m| {
            m["status"]["phase"] = json!("Deleting");
        });
        self.draining.insert(machine_name, cx.now);
    }

    /// An instance is terminated only once its node is drained.
    fn drain(&mut self, cx: &ReconcileContext<'_>) {
        for (machine, at) in std::mem::take(&mut self.draining) {
            if at > cx.now {
                self.draining.insert(machine, at);
            } else if try_drain(cx, &machine) {
                self.leaving.insert(machine, cx.in_seconds(self.rng.range(60..150)));
            } else {
                self.draining.insert(machine, cx.in_seconds(DRAIN_SECONDS));
            }
        }
    }

    /// Removes machines whose instance is gone, and their nodes.
    fn leave(&mut self, cx: &ReconcileContext<'_>) {
        let gone: Vec<String> =
            self.leaving.iter().filter(|(_, at)| **at <= cx.now).map(|(m, _)| m.clone()).collect();
        for machine in gone {
            self.leaving.remove(&machine);
            let Some(object) = cx.store.get(&MACHINES, Some(MACHINE_API), &machine) else {
                continue;
            };
            let node = text(&object, "/status/nodeRef/name");
            if !node.is_empty()
                && cx.store.delete(&NODES, None, node, &Preconditions::default()).is_err()
            {
                tracing::debug!(node, "the node of a deleted machine was already gone");
            }
            cx.modify(&MACHINES, Some(MACHINE_API), &machine, |m| {
                m["metadata"]["finalizers"] = json!([]);
            });
        }
    }

    /// Creates machines for sets that have too few, and deletes marked ones of those with too many.
    fn scale(&mut self, cx: &ReconcileContext<'_>) {
        let machines = cx.store.list(&MACHINES);
        for set in cx.store.list(&MACHINESETS) {
            let wanted = set["spec"]["replicas"].as_u64().unwrap_or(0);
            let selector = &set["spec"]["selector"];
            let alive = |m: &&Arc<Value>| {
                selects(selector, &m["metadata"]["labels"])
                    && !m["metadata"]["deletionTimestamp"].is_string()
            };
            let have = machines.iter().filter(alive).count() as u64;
            for _ in have..wanted {
                self.provision(cx, &set);
            }
            let marked =
                machines.iter().filter(alive).filter(|m| !annotation(m, DELETE_FIRST).is_empty());
            for (machine, _) in marked.zip(wanted..have) {
                cx.delete(&MACHINES, Some(MACHINE_API), name(machine));
            }
        }
    }

    fn provision(&mut self, cx: &ReconcileContext<'_>, set: &Value) {
        let machine = format!("{}-{}", name(set), self.rng.suffix());
        let (pool, zone) = pool_and_zone(cx, name(set));
        let Some(release) = initial_release(cx, &pool) else {
            return;
        };
        let index = ["a", "b", "c"].iter().position(|z| zone.ends_with(z)).unwrap_or(0);
        let plan = NodePlan {
            name: "",
            pool: &pool,
            index,
            machine: &machine,
            config: "",
            release: &release.1,
            now: cx.now,
            shape: &cx.shared.shape,
        };
        let mut object = machine_object(&plan);
        object["status"] = json!({ "phase": "Provisioning" });
        object["metadata"]["ownerReferences"] = json!([{
            "apiVersion": "machine.openshift.io/v1beta1",
            "kind": "MachineSet",
            "name": name(set),
            "uid": set["metadata"]["uid"],
            "controller": true,
            "blockOwnerDeletion": true,
        }]);
        if cx.create(&MACHINES, object).is_some() {
            self.joining.insert(machine, cx.in_seconds(self.rng.range(240..420)));
        }
    }

    /// Joins the nodes of new machines.
    fn join(&mut self, cx: &mut ReconcileContext<'_>) {
        let ready: Vec<String> =
            self.joining.iter().filter(|(_, at)| **at <= cx.now).map(|(m, _)| m.clone()).collect();
        for machine in ready {
            let kept = cx.shared.faults.kept_names.front();
            if kept.is_some_and(|node| cx.informer.nodes.contains_key(node)) {
                // Its host is still being drained.
                self.joining.insert(machine, cx.in_seconds(DRAIN_SECONDS));
                continue;
            }
            self.joining.remove(&machine);
            let Some(object) = cx.store.get(&MACHINES, Some(MACHINE_API), &machine) else {
                continue;
            };
            let set = machine.rsplit_once('-').map_or("", |(set, _)| set);
            let (pool, zone) = pool_and_zone(cx, set);
            let Some((rendered, release)) = initial_release(cx, &pool) else {
                continue;
            };
            let number = next_number(cx, &pool);
            // The index chooses zone and address; the number only the name.
            let position = ["a", "b", "c"].iter().position(|z| zone.ends_with(z)).unwrap_or(0);
            let index = number - number % 3 + position;
            let kept = cx.shared.faults.kept_names.pop_front();
            let node = kept.unwrap_or_else(|| format!("{pool}-{number}"));
            let shape = &cx.shared.shape;
            let config = name(&rendered);
            let release = &release;
            let now = cx.now;
            let plan = NodePlan {
                name: &node,
                pool: &pool,
                index,
                machine: &machine,
                config,
                release,
                now,
                shape,
            };
            let mut joined = node_object(&plan, &mut self.rng);
            show_max_pods(&mut joined, DEFAULT_MAX_PODS, max_pods(&rendered));
            note_first_boot(cx, &mut joined, &pool, config);
            cx.create(&NODES, joined);
            for (set, mut pod) in daemon_pods(&node, cx.deployed_plugin()) {
                let owner = cx.store.get(&DAEMONSETS, Some(namespace(&pod)), set);
                let uid = owner.map_or(Value::Null, |o| o["metadata"]["uid"].clone());
                pod["metadata"]["ownerReferences"] = json!([{
                    "apiVersion": "apps/v1",
                    "kind": "DaemonSet",
                    "name": set,
                    "uid": uid,
                    "controller": true,
                    "blockOwnerDeletion": true,
                }]);
                cx.create(&PODS, pod);
            }
            cx.modify(&MACHINES, Some(MACHINE_API), name(&object), |m| {
                m["status"] = machine_object(&plan)["status"].clone();
            });
        }
    }
}

/// Annotates a new node with its config. A scripted node lacks the label of its custom pool.
fn note_first_boot(cx: &ReconcileContext<'_>, node: &mut Value, pool: &str, config: &str) {
    if ordinal_of(cx.store, "machine-config") >= FIRST_CONFIG_SINCE {
        annotate(node, FIRST_CONFIG, config);
    }
    let is_scripted = |fault: &WorldFault| matches!(fault, WorldFault::BootsIntoPool { .. });
    if pool != "worker" && cx.shared.faults.log.strikes(is_scripted) {
        let role = format!("node-role.kubernetes.io/{pool}");
        put(&mut node["metadata"]["labels"], &role, Value::Null);
    }
}

/// Cordons a machine's node and evicts its pods; returns whether none is left to wait for.
fn try_drain(cx: &ReconcileContext<'_>, machine: &str) -> bool {
    let machine = cx.store.get(&MACHINES, Some(MACHINE_API), machine).unwrap_or_default();
    let Some(node) = cx.informer.nodes.get(text(&machine, "/status/nodeRef/name")) else {
        return true;
    };
    if !cordoned(node) {
        cordon(cx, name(node));
    }
    // A silent kubelet never confirms that a pod has ended.
    let is_silent = !node_ready(node);
    evict_pods(cx, name(node)).iter().all(|pod| is_silent && pod.terminating)
}

/// The number in the name of a pool's next node. A cloud does not use a name again.
fn next_number(cx: &ReconcileContext<'_>, pool: &str) -> usize {
    let nodes = cx.store.list(&NODES);
    let ledger = cx.shared.ledger();
    let gone = ledger.machine_deletions.iter().map(|it| it.node.as_str());
    let names = nodes.iter().map(|node| name(node)).chain(gone);
    let taken = names.filter_map(|n| n.strip_prefix(&format!("{pool}-"))?.parse::<usize>().ok());
    taken.max().map_or(0, |n| n + 1)
}

pub(super) fn machine_of(cx: &ReconcileContext<'_>, node: &str) -> Option<Arc<Value>> {
    let mut machines = cx.store.list(&MACHINES).into_iter();
    machines.find(|m| text(m, "/status/nodeRef/name") == node)
}

/// When a machine counts as unhealthy: now, later, or never in its current state.
fn unhealthy_from(
    cx: &ReconcileContext<'_>,
    check: &Value,
    machine: &Value,
) -> Option<DateTime<Utc>> {
    if machine["metadata"]["deletionTimestamp"].is_string() {
        return None;
    }
    let node = cx.informer.nodes.get(text(machine, "/status/nodeRef/name"))?;
    if node_ready(node) {
        return None;
    }
    deadline(check, node)
}

/// When the first of the check's rules that match the node times out.
fn deadline(check: &Value, node: &Value) -> Option<DateTime<Utc>> {
    let conditions = check["spec"]["unhealthyConditions"].as_array()?;
    let matching = conditions.iter().filter_map(|rule| {
        let seen = condition(node, text(rule, "/type"))?;
        let since = time(seen, "/lastTransitionTime")?;
        (seen["status"] == rule["status"]).then(|| since + duration(text(rule, "/timeout")))
    });
    matching.min()
}

fn max_unhealthy(check: &Value, machines: usize) -> usize {
    match &check["spec"]["maxUnhealthy"] {
        Value::Number(n) => n.as_u64().and_then(|n| usize::try_from(n).ok()).unwrap_or(usize::MAX),
        Value::String(s) => {
            s.trim_end_matches('%').parse::<usize>().map_or(usize::MAX, |p| machines * p / 100)
        }
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => usize::MAX,
    }
}

/// Parses a Go duration such as `300s` or `1h30m`. An empty or negative one is zero. An invalid one
/// is a century, so that such a timeout does not expire at once and delete a machine.
pub fn duration(text: &str) -> TimeDelta {
    let seconds = match text.parse::<kube::core::Duration>() {
        Ok(parsed) if parsed.is_negative() => 0.0,
        Ok(parsed) => std::time::Duration::from(parsed).as_secs_f64(),
        Err(error) => {
            tracing::warn!("the simulator can't read the duration {text:?}: {error}");
            f64::INFINITY
        }
    };
    crate::clock::minutes(seconds / 60.0)
}

/// The pool and the zone that a machine set serves, from its name `INFRA-POOL-ZONE`.
fn pool_and_zone(cx: &ReconcileContext<'_>, set: &str) -> (String, String) {
    let pools = cx.store.list(&MACHINECONFIGPOOLS);
    let found = pools.iter().find_map(|p| {
        let (_, zone) = set.split_once(&format!("-{}-us-", name(p)))?;
        Some((name(p).to_owned(), zone.to_owned()))
    });
    found.unwrap_or(("worker".to_owned(), String::new()))
}

/// The config and the release that a new node of a pool starts with.
fn initial_release(cx: &ReconcileContext<'_>, pool: &str) -> Option<(Arc<Value>, Release)> {
    let pool = cx.store.get(&MACHINECONFIGPOOLS, None, pool)?;
    let config = if pool["status"]["updatedMachineCount"].as_u64() > Some(0) {
        text(&pool, "/spec/configuration/name")
    } else {
        text(&pool, "/status/configuration/name")
    };
    let rendered = cx.store.get(&crate::store::resources::MACHINECONFIGS, None, config)?;
    let release = system_of(cx, &rendered);
    Some((rendered, release))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_go_durations() {
        for (text, seconds) in
            [("300s", 300), ("10m", 600), ("1h30m", 5400), ("0s", 0), ("", 0), ("1.5m", 90)]
        {
            assert_eq!(duration(text), TimeDelta::seconds(seconds), "{text}");
        }
        assert_eq!(duration("500ms"), TimeDelta::milliseconds(500));
        assert_eq!(duration("-5m"), TimeDelta::zero());
        assert_eq!(duration("2d"), TimeDelta::days(36_525));
    }
}
