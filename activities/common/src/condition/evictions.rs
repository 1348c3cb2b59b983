//! Finds what blocks the remaining pods on a draining node. Sources: the eviction API, and the
//! drain rules of the machine-config operator, which reports nothing for an hour and then retries
//! indefinitely.

use std::fmt;
use std::time::Duration;

use windlass_cluster::NodeName;
use windlass_cluster::shell::quote;
use windlass_cluster::views::{Budget, Pod, View};
use windlass_engine::Timestamp;

use super::recorded::{SubjectKind, Symptom};
use super::{Concern, Reason};
pub use crate::drain::BlockedEvictions;
use crate::drain::budgets::machine_of;
use crate::drain::operators::{BudgetOperator, state_command};
use crate::drain::{blocked, full_name};
use crate::text::list;

/// Longer drains are reported as slow even without a known blocker; most take two to four minutes.
const SLOW_DRAIN: Duration = Duration::from_mins(10);

/// How long an operator may take to lift its PDB, or to move its pod.
const LIFTING: Duration = Duration::from_mins(5);

/// Until then, a pod whose PDB can yield usually just waits for a replacement to start.
pub(crate) const USUAL_HOLD: Duration = Duration::from_mins(2);

/// How long a pod may outlive its grace period.
const STUCK: Duration = Duration::from_mins(5);

/// Maximum pods listed per line.
const MAX_LISTED: usize = 3;

/// What keeps a node from draining.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum DrainObstacle {
    Budget,
    TerminatingPod,
}

impl DrainObstacle {
    /// Reads a reason of [`evictions`] back from a history, which holds only its text.
    pub fn read(what: &str) -> Option<Self> {
        let cause = Symptom::NoDrain.cause_in(what)?;
        if cause.starts_with("PDB") {
            Some(Self::Budget)
        } else if cause.starts_with("pod") {
            Some(Self::TerminatingPod)
        } else {
            None
        }
    }
}

/// Findings for one node.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Evictions {
    /// One entry per blocking cause.
    pub reasons: Vec<Reason>,
    /// The PDBs and pods, if nothing else blocks the drain.
    pub held: Option<BlockedEvictions>,
    /// The pods that block the drain, as `namespace/name`, in the order of the reasons. Those of a
    /// PDB that can yield are here from the start, and have a reason only after `USUAL_HOLD`.
    pub blockers: Vec<String>,
    /// Whether one of them stays until someone acts.
    pub is_lasting: bool,
    /// Until when the drain's age is no sign of trouble: pods leave, or all use their grace period.
    pub moves_until: Option<Timestamp>,
    /// When a terminating pod, or one that its operator should move, would count as stuck.
    pub look_again_at: Option<Timestamp>,
}

impl fmt::Display for BlockedEvictions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let pods = named("pod", &self.pods);
        match self.budgets.as_slice() {
            [budget] => write!(f, "PDB {budget} allows no eviction of {pods} ({})", self.state),
            several => {
                write!(f, "PDBs {} all cover {pods}, so every eviction fails", several.join(", "))
            }
        }
    }
}

impl BlockedEvictions {
    /// The reason to report for a drain blocked by these pods.
    fn reason(&self, subject: String, verb: &str) -> Reason {
        Reason::waiting(subject, format!("{verb} not drain: {self}"))
            .look(self.look.clone())
            .remedy(self.remedy.clone())
    }
}

/// Groups nodes whose drains are blocked by the same PDBs.
pub fn held_together(drains: &[(&NodeName, &BlockedEvictions, Timestamp)]) -> Option<Reason> {
    let (first, held, _) = drains.first()?;
    let since = drains.iter().map(|(_, _, since)| *since).min()?;
    let nodes: Vec<String> = drains.iter().map(|(node, _, _)| node.to_string()).collect();
    let pods = drains.iter().flat_map(|(_, held, _)| held.pods.iter().cloned()).collect();
    let all = BlockedEvictions { pods, ..(*held).clone() };
    let concern = Concern::BlockedDrain((*first).clone());
    Some(
        all.reason(named("node", &nodes), "do")
            .since(Some(since))
            .yielding(drains.iter().all(|(_, held, _)| !held.for_ever))
            .graded(concern),
    )
}

/// Finds the pods and PDBs blocking a drain that started at `since`. If it has moved since, a PDB
/// that can yield counts only from then.
pub fn evictions(
    node: &NodeName,
    since: Timestamp,
    moved_at: Option<Timestamp>,
    pods: &[Pod],
    budgets: &[Budget],
    now: Timestamp,
) -> Evictions {
    let here =
        |pod: &&Pod| pod.spec.node_name.as_deref() == Some(node.as_str()) && pod.must_be_evicted();
    let left: Vec<&Pod> = pods.iter().filter(here).collect();
    let ending = left.iter().filter_map(|pod| deadline(pod));
    let mut held = blocked(node, pods, budgets).held;
    let stalls_at = moved_at.map(|at| at.plus(SLOW_DRAIN));
    let yields_by = stalls_at.unwrap_or(since.plus(LIFTING));
    let may_yield =
        |held: &BlockedEvictions| held.is_lifted || moved_at.is_some() && !held.for_ever;
    let lifting = held.iter().any(may_yield).then_some(yields_by);
    held.retain(|held| !may_yield(held) || yields_by <= now);
    let late = left.iter().filter(|pod| deadline(pod).is_some_and(|at| at <= now));
    let late: Vec<&Pod> = late.copied().collect();
    let held_pods = held.iter().flat_map(|held| held.pods.iter().cloned());
    let mut blockers: Vec<String> =
        held_pods.chain(late.iter().map(|pod| full_name(*pod))).collect();
    let usual_until = since.plus(USUAL_HOLD);
    let is_usual = |held: &BlockedEvictions| !held.for_ever && now < usual_until;
    let usual_until = held.iter().any(is_usual).then_some(usual_until);
    held.retain(|held| !is_usual(held));
    let is_stopping = late.is_empty() && ending.clone().count() == left.len();
    let stopping_until = ending.clone().max().filter(|_| is_stopping);
    let slow_at = stopping_until.map(|_| since.plus(SLOW_DRAIN));
    let times = ending.chain(lifting).chain(slow_at).chain(stalls_at);
    let look_again_at = times.chain(usual_until).filter(|at| *at > now).min();
    let subject = || SubjectKind::Node.named(node);
    let causes =
        held.iter().map(|held| held.reason(subject(), "does")).chain(stuck(subject(), &late));
    let is_lasting = !late.is_empty() || held.iter().any(|held| held.for_ever);
    let blocked_since = if is_lasting { since } else { moved_at.unwrap_or(since) };
    let graded = |reason: Reason| {
        reason.since(Some(blocked_since)).graded(Concern::BlockedDrain(node.clone()))
    };
    let causes = causes.map(|reason| reason.yielding(!is_lasting));
    let mut reasons: Vec<Reason> = causes.map(graded).collect();
    let held = held.pop().filter(|_| reasons.len() == 1);
    if reasons.is_empty()
        && now >= stalls_at.unwrap_or(since.plus(SLOW_DRAIN))
        && let Some((pod, reason)) = left.iter().find_map(|pod| unmigrated(subject(), pod))
    {
        blockers.push(pod);
        reasons.push(graded(reason));
    }
    if reasons.is_empty() && !left.is_empty() && now.since(since) >= SLOW_DRAIN {
        let names: Vec<String> = left.iter().map(|pod| full_name(*pod)).collect();
        let is = if names.len() == 1 { "is" } else { "are" };
        let what = format!("drains slowly: {} {is} still on it", named("pod", &names));
        let look = format!("oc get pods -A -o wide --field-selector spec.nodeName={node}");
        reasons.push(
            Reason::waiting(subject(), what)
                .since(Some(since))
                .graded(Concern::Slow)
                .yielding(lifting.is_some())
                .look(look),
        );
    }
    Evictions {
        reasons,
        held,
        blockers,
        is_lasting,
        moves_until: stopping_until.max(stalls_at),
        look_again_at,
    }
}

/// Namespaces whose PDBs may hold pods on the node.
pub fn namespaces_left<'a>(node: &NodeName, pods: &'a [Pod]) -> Vec<&'a str> {
    let here =
        |pod: &&Pod| pod.spec.node_name.as_deref() == Some(node.as_str()) && pod.must_be_evicted();
    let held = pods.iter().filter(here).filter(|pod| !pod.skips_budgets());
    let mut namespaces: Vec<&str> = held.map(View::namespace_name).collect();
    namespaces.sort_unstable();
    namespaces.dedup();
    namespaces
}

/// A VM stays until it has migrated, even without a PDB. Returns its pod's name too.
fn unmigrated(subject: String, pod: &Pod) -> Option<(String, Reason)> {
    let machine = machine_of(pod).filter(|_| pod.runs())?;
    let namespace = pod.namespace_name();
    let cause = format!("VM {namespace}/{machine} has not migrated (pod {})", pod.name());
    let reason = Reason::waiting(subject, Symptom::NoDrain.because(cause))
        .look(state_command(Some(BudgetOperator::KubeVirt), namespace))
        .remedy(BudgetOperator::KubeVirt.advice());
    Some((full_name(pod), reason))
}

/// Pods stuck terminating.
fn stuck(subject: String, late: &[&Pod]) -> Option<Reason> {
    let first = late.first()?;
    let pods: Vec<String> = late
        .iter()
        .map(|pod| {
            let finalizers = pod.metadata.finalizers.as_deref().unwrap_or_default();
            let held = if finalizers.is_empty() {
                String::new()
            } else {
                format!(" (finalizers {})", finalizers.join(", "))
            };
            format!("{}{held}", full_name(*pod))
        })
        .collect();
    let is = if pods.len() == 1 { "is" } else { "are" };
    let minutes = STUCK.as_secs() / 60;
    let what = format!(
        "does not drain: {} {is} still terminating, {minutes} min or more past the grace period",
        named("pod", &pods)
    );
    let reason = Reason::waiting(subject, what).look(format!(
        "oc -n {} describe pod {}",
        quote(first.namespace_name()),
        quote(first.name())
    ));
    Some(reason.remedy(
        "find out what keeps the pod: a finalizer, a volume that doesn't unmount, or the node's \
         kubelet",
    ))
}

/// When a terminating pod counts as stuck. The deletion timestamp includes the grace period.
fn deadline(pod: &Pod) -> Option<Timestamp> {
    let ends = pod.metadata.deletion_timestamp.as_ref()?;
    Some(windlass_cluster::views::timestamp(ends).plus(STUCK))
}

/// `pod a`, `pods a, b, c and 2 more`.
fn named(kind: &str, names: &[String]) -> String {
    let first = list::and_more(names, MAX_LISTED);
    let plural = if names.len() == 1 { "" } else { "s" };
    format!("{kind}{plural} {first}")
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    fn pod(name: &str, app: &str, owner: &str) -> Pod {
        let owners = json!([{"apiVersion": "apps/v1", "kind": owner, "name": app, "uid": "u"}]);
        serde_json::from_value(json!({
            "metadata": {
                "name": name,
                "namespace": "shop",
                "labels": {"app": app},
                "ownerReferences": owners,
            },
            "spec": {"nodeName": "worker-0"},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        }))
        .unwrap()
    }

    fn ending(name: &str, minutes_ago: i64, finalizers: &[&str]) -> Pod {
        let mut pod = pod(name, "cart", "ReplicaSet");
        let at = json!(at(-minutes_ago).to_datetime().to_rfc3339());
        pod.metadata.deletion_timestamp = Some(serde_json::from_value(at).unwrap());
        pod.metadata.finalizers = Some(finalizers.iter().map(|&name| name.to_owned()).collect());
        pod
    }

    fn budget(name: &str, allowed: i32, healthy: i32) -> Budget {
        serde_json::from_value(json!({
            "metadata": {"name": name, "namespace": "shop"},
            "spec": {"minAvailable": 2, "selector": {"matchLabels": {"app": "cart"}}},
            "status": {
                "disruptionsAllowed": allowed,
                "currentHealthy": healthy,
                "desiredHealthy": 2,
                "expectedPods": 3,
            },
        }))
        .unwrap()
    }

    fn look(pods: &[Pod], budgets: &[Budget], minutes: i64) -> Evictions {
        evictions(&NodeName::new("worker-0"), at(-minutes), None, pods, budgets, at(0))
    }

    fn assert_reasons(pods: &[Pod], budgets: &[Budget], minutes: i64, expect: &[&str]) {
        let reasons = look(pods, budgets, minutes).reasons;
        assert_eq!(reasons.iter().map(ToString::to_string).collect::<Vec<_>>(), expect);
    }

    #[test]
    fn only_a_drain_behind_a_budget_that_lacks_pods_may_go_on_by_itself() {
        let cart = || pod("cart-1", "cart", "ReplicaSet");
        for (pods, healthy, moved_at, may_yield) in [
            (vec![cart()], 2, None, true),
            (vec![cart()], 2, Some(at(-5)), true),
            (vec![cart()], 3, None, false),
            (vec![cart(), ending("cart-2", 20, &[])], 2, None, false),
        ] {
            let (node, budgets) = (NodeName::new("worker-0"), [budget("cart", 0, healthy)]);
            let found = evictions(&node, at(-30), moved_at, &pods, &budgets, at(0));
            assert_eq!(found.reasons[0].may_yield, may_yield, "{found:?}");
        }
    }

    /// upstream: pdb-sync-failed
    #[test]
    fn the_budget_and_the_pod_are_named_early() {
        let cart = || pod("cart-1", "cart", "ReplicaSet");
        assert_reasons(
            &[cart(), pod("log-1", "log", "DaemonSet")],
            &[budget("cart", 1, 3)],
            1,
            &[],
        );
        assert_reasons(&[], &[budget("cart", 0, 2)], 30, &[]);
        assert_reasons(
            &[cart(), pod("log-1", "log", "DaemonSet")],
            &[budget("cart", 0, 2)],
            2,
            &["!! node worker-0 does not drain: PDB shop/cart allows no eviction of pod \
                 shop/cart-1 (2 healthy, 2 required) (since 2026-03-01 11:58:00Z)"],
        );
        assert_reasons(
            &[cart()],
            &[budget("cart", 0, 3)],
            1,
            &["!! node worker-0 does not drain: PDB shop/cart allows no eviction of pod \
                 shop/cart-1 (3 healthy, 2 required) (since 2026-03-01 11:59:00Z)"],
        );
        let mut uncounted = budget("cart", 0, 0);
        uncounted.status.expected_pods = 0;
        let failed = json!({
            "type": "DisruptionAllowed",
            "status": "False",
            "reason": "SyncFailed",
            "message": "found no controllers for pod \"cart-1\"",
        });
        uncounted.status.conditions = vec![serde_json::from_value(failed).unwrap()];
        assert_reasons(
            &[cart()],
            &[uncounted],
            1,
            &["!! node worker-0 does not drain: PDB shop/cart allows no eviction of pod \
                 shop/cart-1 (it can't count its pods: found no controllers for pod \"cart-1\") \
                 (since 2026-03-01 11:59:00Z)"],
        );
        assert_reasons(
            &[cart()],
            &[budget("a", 1, 3), budget("b", 1, 3)],
            1,
            &["!! node worker-0 does not drain: PDBs shop/a, shop/b all cover pod shop/cart-1, \
                 so every eviction fails (since 2026-03-01 11:59:00Z)"],
        );
        let many: Vec<Pod> =
            (1..=5).map(|number| pod(&format!("cart-{number}"), "cart", "ReplicaSet")).collect();
        let lines = look(&many, &[budget("cart", 0, 2)], 2).reasons.remove(0).what;
        assert!(lines.contains("pods shop/cart-1, shop/cart-2, shop/cart-3 and 2 more"), "{lines}");
    }

    #[test]
    fn a_budget_that_waits_for_a_replica_is_no_problem_at_first() {
        let pods = [pod("cart-1", "cart", "ReplicaSet")];
        let found = look(&pods, &[budget("cart", 0, 2)], 1);
        assert_eq!((found.reasons.len(), found.look_again_at), (0, Some(at(1))));
        // The next round still counts this drain as held.
        assert_eq!(found.blockers, ["shop/cart-1"]);
    }

    /// upstream: pdb-expects-no-pods
    #[test]
    fn a_budget_that_expects_no_pods_is_named() {
        let mut limitless = budget("cart", 0, 1);
        limitless.spec.min_available = None;
        limitless.status.expected_pods = 0;
        limitless.status.desired_healthy = 0;
        assert_reasons(
            &[pod("cart-1", "cart", "ReplicaSet")],
            &[limitless],
            1,
            &["!! node worker-0 does not drain: PDB shop/cart allows no eviction of pod \
                 shop/cart-1 (it can't count its pods: expectedPods is 0) (since 2026-03-01 \
                 11:59:00Z)"],
        );
    }

    #[test]
    fn an_operator_has_time_to_lift_its_budget_and_is_then_named() {
        let mut of_rook = budget("osd", 0, 3);
        let owner = json!([
            {"apiVersion": "ceph.rook.io/v1", "kind": "CephCluster", "name": "main", "uid": "u"},
        ]);
        of_rook.metadata.owner_references = serde_json::from_value(owner).unwrap();
        let pods = [pod("osd-0", "cart", "ReplicaSet")];
        let budgets = [of_rook];
        let early = look(&pods, &budgets, 1);
        assert_eq!((early.reasons.len(), early.look_again_at), (0, Some(at(4))));
        let remedy = look(&pods, &budgets, 6).reasons.remove(0).remedy.unwrap();
        assert!(remedy.starts_with("Rook manages the PDB for CephCluster main"));
    }

    #[test]
    fn a_machine_without_a_budget_leads_to_its_migration() {
        let pods = [pod("launcher", "vm-0", "VirtualMachineInstance")];
        assert_reasons(&pods, &[], 9, &[]);
        let found = look(&pods, &[], 10);
        assert_eq!(found.blockers, ["shop/launcher"]);
        let reason = &found.reasons[0];
        assert_eq!(reason.what, "does not drain: VM shop/vm-0 has not migrated (pod launcher)");
        assert_eq!(reason.look.as_deref(), Some("oc -n shop get vmim,pods -o wide"));
        let moving = evictions(&"worker-0".into(), at(-30), Some(at(-9)), &pods, &[], at(0));
        assert!(moving.blockers.is_empty());
    }

    #[test]
    fn unblocked_drain_is_slow_after_ten_minutes() {
        let cart = || pod("cart-1", "cart", "ReplicaSet");
        assert_reasons(&[cart()], &[], 9, &[]);
        assert_reasons(
            &[cart()],
            &[],
            11,
            &["slow: node worker-0 drains slowly: pod shop/cart-1 is still on it (since \
                 2026-03-01 11:49:00Z)"],
        );
    }

    #[test]
    fn stuck_terminating_pod_is_reported_with_its_finalizers() {
        let check = |pod: Pod, expect: Option<&str>, again: Option<Timestamp>| {
            let found = look(&[pod], &[], 8);
            assert_eq!(found.reasons.first().map(|reason| reason.what.as_str()), expect);
            assert_eq!(found.look_again_at, again);
        };
        check(ending("cart-1", 4, &[]), None, Some(at(1)));
        check(
            ending("cart-1", 6, &["example.com/hold"]),
            Some(
                "does not drain: pod shop/cart-1 (finalizers example.com/hold) is still \
                 terminating, 5 min or more past the grace period",
            ),
            None,
        );
    }

    #[test]
    fn each_cause_has_a_line_a_diagnostic_command_and_a_remedy() {
        let pods = [pod("cart-1", "cart", "ReplicaSet"), ending("till-1", 9, &[])];
        let pods = pods.map(|mut pod| {
            if pod.metadata.name.as_deref() == Some("till-1") {
                pod.metadata.labels = None;
            }
            pod
        });
        let found = look(&pods, &[budget("cart", 0, 2)], 8);
        let seen = |reason: &Reason| {
            (reason.look.clone().unwrap_or_default(), reason.remedy.clone().unwrap_or_default())
        };
        let (looks, remedies): (Vec<_>, Vec<_>) = found.reasons.iter().map(seen).unzip();
        assert_eq!(looks, ["oc -n shop get pdb,pods -o wide", "oc -n shop describe pod till-1"]);
        assert!(
            remedies[0].contains("relax the PDB (oc -n shop edit pdb cart)")
                && remedies[1].contains("finalizer"),
            "{remedies:?}"
        );
        assert_eq!(found.held, None);
    }

    #[test]
    fn only_namespaces_of_pods_that_are_left_matter() {
        let mut other = pod("a", "a", "ReplicaSet");
        other.metadata.namespace = Some("bank".to_owned());
        let mut elsewhere = pod("b", "b", "ReplicaSet");
        elsewhere.spec.node_name = Some("worker-1".to_owned());
        let mut pending = pod("c", "c", "ReplicaSet");
        pending.metadata.namespace = Some("mail".to_owned());
        pending.status.phase = Some("Pending".to_owned());
        let pods = [
            pod("cart-1", "cart", "ReplicaSet"),
            pending,
            other,
            elsewhere,
            pod("cart-2", "cart", "ReplicaSet"),
        ];
        assert_eq!(namespaces_left(&NodeName::new("worker-0"), &pods), ["bank", "shop"]);
    }

    #[test]
    fn the_obstacle_is_read_from_a_reason() {
        let held = look(&[pod("cart-1", "cart", "ReplicaSet")], &[budget("cart", 0, 2)], 2);
        let late = look(&[ending("cart-1", 6, &[])], &[], 10);
        for (found, released, obstacle) in [
            (held, "does not drain: PDB", DrainObstacle::Budget),
            (late, "does not drain: pod", DrainObstacle::TerminatingPod),
        ] {
            let what = &found.reasons[0].what;
            assert!(what.starts_with(released), "{what}");
            assert_eq!(DrainObstacle::read(what), Some(obstacle));
        }
    }
}
