//! Tells a slow drain from a blocked one. The cluster keeps no record of the pods that have left, so
//! the run's memory does: a drain may outlast several waits.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use windlass_cluster::views::{Budget, Pod};
use windlass_cluster::{Cluster, NodeName};
use windlass_engine::{Observer, Timestamp};

use crate::condition::recorded::SubjectKind;
use crate::condition::{Concern, Evictions, Reason, evictions};
use crate::drain::budgets::is_of_machine;
use crate::drain::{blocked, find_migrating, full_name};

/// How long a drain may wait for one live migration. The machine-config operator reports a failed
/// drain after the same time.
/// upstream: migration-may-take-long
const LONGEST_MIGRATION: Duration = Duration::from_hours(1);

/// A migration that was seen running counts until the next look, which comes well within this time.
const MIGRATION_SEEN_FOR: Duration = Duration::from_mins(10);

/// Finds what blocks a drain that started at `since`, given how it has moved. `pods` are the node's.
pub async fn inspect_drain(
    cluster: &Cluster,
    node: &NodeName,
    since: Timestamp,
    pods: &[Pod],
    budgets: &[Budget],
    now: Timestamp,
) -> Evictions {
    let found = with_motion(node, |motion| motion.inspect(node, since, pods, budgets, now));
    if !awaits_only_machines(&found, pods) {
        return found;
    }
    match find_migrating(cluster, pods).await {
        Some(machine) => with_motion(node, |it| it.while_migrating(node, &machine, found, now)),
        None => found,
    }
}

/// VMs migrate a few at a time, so one running migration explains the wait of them all.
fn awaits_only_machines(found: &Evictions, pods: &[Pod]) -> bool {
    let is_machine =
        |name: &String| pods.iter().any(|it| full_name(it) == *name && is_of_machine(it));
    !found.is_lasting && !found.blockers.is_empty() && found.blockers.iter().all(is_machine)
}

/// Whether the last inspection found the node's pods leaving, and nothing that blocks the rest.
pub fn drain_moves(node: &NodeName, now: Timestamp) -> bool {
    with_motion(node, |motion| motion.moves(now))
}

fn with_motion<T>(node: &NodeName, work: impl FnOnce(&mut DrainMotion) -> T) -> T {
    let Some(observer) = Observer::current() else {
        return work(&mut DrainMotion::default());
    };
    observer.with_memory(|all: &mut BTreeMap<NodeName, DrainMotion>| {
        work(all.entry(node.clone()).or_default())
    })
}

#[derive(Default)]
struct DrainMotion {
    since: Option<Timestamp>,
    /// How many pods were still to be evicted.
    left: usize,
    /// Those of them that a PDB has held at some time.
    held: BTreeSet<String>,
    /// The pods that a PDB has held and let go. Each counts once, since a PDB may flap.
    released: BTreeSet<String>,
    moved_at: Option<Timestamp>,
    moves_until: Option<Timestamp>,
}

impl DrainMotion {
    fn inspect(
        &mut self,
        node: &NodeName,
        since: Timestamp,
        pods: &[Pod],
        budgets: &[Budget],
        now: Timestamp,
    ) -> Evictions {
        if self.since != Some(since) {
            *self = Self { since: Some(since), ..Self::default() };
        }
        let left = pods.iter().filter(|pod| pod.must_be_evicted());
        let left: BTreeSet<String> = left.map(full_name).collect();
        let holds = blocked(node, pods, budgets).held;
        let held: BTreeSet<String> = holds.into_iter().flat_map(|it| it.pods).collect();
        // A VM whose turn has come stays until it has migrated.
        for pod in self.held.difference(&held) {
            if self.released.insert(pod.clone()) {
                self.moved_at = Some(now);
            }
        }
        self.held.extend(held);
        // Free pods also leave a drain that is blocked.
        if !self.held.is_subset(&left) || self.held.is_empty() && left.len() < self.left {
            self.moved_at = Some(now);
        }
        self.held.retain(|pod| left.contains(pod));
        self.left = left.len();
        let found = evictions(node, since, self.moved_at, pods, budgets, now);
        self.moves_until = if found.blockers.is_empty() { found.moves_until } else { None };
        found
    }

    /// Regrades a drain that was `found` blocked by VMs, one of which is migrating.
    fn while_migrating(
        &mut self,
        node: &NodeName,
        machine: &str,
        found: Evictions,
        now: Timestamp,
    ) -> Evictions {
        let limit = self.moved_at.or(self.since).map(|at| at.plus(LONGEST_MIGRATION));
        let Some(limit) = limit.filter(|limit| now < *limit) else {
            return found;
        };
        self.moves_until = Some(limit.min(now.plus(MIGRATION_SEEN_FOR)));
        let what = format!("drains slowly: VM {machine} is migrating");
        let mut slow = Reason::waiting(SubjectKind::Node.named(node), what).since(self.since);
        slow.look = found.reasons.into_iter().find_map(|it| it.look);
        Evictions {
            reasons: vec![slow.graded(Concern::Slow).yielding(true)],
            moves_until: self.moves_until,
            look_again_at: Some(found.look_again_at.map_or(limit, |at| at.min(limit))),
            ..Evictions::default()
        }
    }

    fn moves(&self, now: Timestamp) -> bool {
        self.moves_until.is_some_and(|until| now < until)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::at;

    use super::*;
    use crate::testing::view;

    /// Its first letter is its application.
    fn pod(name: &str) -> Pod {
        view(json!({
            "metadata": {"name": name, "namespace": "shop", "labels": {"app": name.get(..1)}},
            "spec": {"nodeName": "worker-0"},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        }))
    }

    fn budget(app: &str, owner: &str, expected: u32) -> Budget {
        let owners = json!([{"apiVersion": owner, "kind": "Owner", "name": app, "uid": "u"}]);
        view(json!({
            "metadata": {"name": app, "namespace": "shop", "ownerReferences": owners},
            "spec": {"minAvailable": 3, "selector": {"matchLabels": {"app": app}}},
            "status": {"currentHealthy": 3, "desiredHealthy": 3, "expectedPods": expected},
        }))
    }

    #[test]
    fn a_pod_that_its_budget_lets_go_moves_the_drain_once() {
        let budgets = ["v", "w"].map(|app| budget(app, "kubevirt.io/v1", 3));
        let pods = ["v1", "w1"].map(pod);
        let mut motion = DrainMotion::default();
        for (minute, holding, is_blocked) in
            [(1, 2, false), (6, 1, false), (10, 2, false), (16, 1, true)]
        {
            let found =
                motion.inspect(&"worker-0".into(), at(0), &pods, &budgets[..holding], at(minute));
            assert_eq!(!found.blockers.is_empty(), is_blocked, "{minute}");
        }
    }

    /// `v` is a VM, `r` waits for a replica, `s` has a strict PDB, and `f` has none.
    #[test]
    fn a_drain_counts_from_the_last_held_pod_that_left() {
        let budgets =
            [budget("v", "kubevirt.io/v1", 3), budget("r", "v1", 4), budget("s", "v1", 3)];
        for (before, after, minute, blocked_since) in [
            ("v1 v2", "v2", 29, None),
            ("v1 v2", "v2", 30, Some(20)),
            ("v1 v2", "v1 v2", 21, Some(0)),
            ("r1 r2", "r2", 29, None),
            ("r1 r2", "r2", 30, Some(20)),
            ("f1 f2", "f2", 29, None),
            ("s1", "", 29, None),
            ("f1 r1", "r1", 21, Some(0)),
            ("s1 v1 v2", "s1 v2", 21, Some(0)),
        ] {
            let mut motion = DrainMotion::default();
            let mut inspect = |names: &str, minute| {
                let pods: Vec<Pod> = names.split_whitespace().map(pod).collect();
                motion.inspect(&"worker-0".into(), at(0), &pods, &budgets, at(minute))
            };
            inspect(before, 1);
            inspect(after, 20);
            let found = inspect(after, minute);
            let since = found.blockers.first().and_then(|_| found.reasons[0].since);
            assert_eq!(since, blocked_since.map(at), "{before} to {after}");
            assert_eq!(motion.moves(at(minute)), since.is_none(), "{before} to {after}");
        }
    }

    /// upstream: migration-may-take-long
    #[test]
    fn a_running_migration_makes_a_drain_slow_for_an_hour() {
        let mut machine = pod("v1");
        let owner = json!([{"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance",
            "name": "db", "uid": "u"}]);
        machine.metadata.owner_references = serde_json::from_value(owner).unwrap();
        let node = NodeName::new("worker-0");
        let alone = [machine.clone()];
        for budgets in [vec![], vec![budget("v", "kubevirt.io/v1", 3)]] {
            for (minute, is_slow) in [(11, true), (59, true), (60, false)] {
                let mut motion = DrainMotion::default();
                let found = motion.inspect(&node, at(0), &alone, &budgets, at(minute));
                assert!(awaits_only_machines(&found, &alone));
                let found = motion.while_migrating(&node, "shop/db", found, at(minute));
                assert_eq!(found.reasons[0].concern == Concern::Slow, is_slow);
                assert_eq!(found.blockers.is_empty(), is_slow);
                assert_eq!(motion.moves(at(minute)), is_slow);
            }
        }
        let both = [machine, pod("r1")];
        let budgets = [budget("r", "v1", 4)];
        let found = DrainMotion::default().inspect(&node, at(0), &both, &budgets, at(11));
        assert!(!awaits_only_machines(&found, &both));
    }
}
