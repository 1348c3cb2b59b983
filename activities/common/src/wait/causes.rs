//! Orders and dates a wait's findings. The first one becomes the headline.

use std::time::Duration;

use windlass_cluster::Snapshot;
use windlass_cluster::views::{Condition, Conditions as _, Node, View as _};
use windlass_engine::Timestamp;

use crate::condition::health::misses_a_node;
use crate::condition::recorded::{SubjectKind, Symptom, UPDATE};
use crate::condition::{
    Concern, Reason, Severity, has_left_drain_request, has_only_past_failures, is_recovering,
    moves, not_ready, offer_way_back, only_lacks_a_daemon, pool_troubles,
};

/// In a hop, pools are degraded for some seconds after their controller has restarted.
const CONTROLLER_RESTART: Duration = Duration::from_secs(60);

/// After a node's return, the next one starts, or both operators have noticed the end.
const AFTER_A_NODE: Duration = Duration::from_mins(10);

/// How long the machine-config operator waits for a node's daemon.
const DAEMON_TIMEOUT: Duration = Duration::from_mins(10);

/// The ClusterVersion's message, if no other operator fails.
const ECHO: &str = "Cluster operator machine-config is degraded";

/// The same up to 4.15, where a missing daemon makes that operator unavailable.
const UNAVAILABLE_ECHO: &str = "Cluster operator machine-config is not available";

pub(super) fn put_causes_first(reasons: &mut [Reason], snapshot: &Snapshot) {
    let version = snapshot.version();
    let is_hop = version.is_some_and(|version| version.holds("Progressing").is_some());
    let is_recent = |since: Timestamp| snapshot.now.since(since) < CONTROLLER_RESTART;
    // The operator's timeout then only repeats what that node's finding says.
    let is_master_held = reasons.iter().any(|reason| {
        let master = node_of(reason, snapshot).filter(|it| it.is_control_plane());
        reason.concern == Concern::Broken
            && master.is_some_and(|it| {
                has_left_drain_request(it) || Symptom::Cordoned.is_in(&reason.what)
            })
    });
    for reason in reasons.iter_mut() {
        if reason.concern < Concern::Odd {
            offer_way_back(reason, snapshot);
        }
        if is_hop
            && SubjectKind::Pool.is_kind_of(&reason.subject)
            && reason.since.is_some_and(is_recent)
        {
            reason.concern = Concern::Waiting;
        }
        if repeats_past_failure(reason, snapshot) {
            reason.concern = Concern::Waiting;
        }
        if reason.concern == Concern::Broken
            && (is_timeout_of_masters(reason, snapshot)
                && (masters_advance(snapshot)
                    || degraded_pools_recover(snapshot)
                    || is_master_held)
                || !is_hop && echoes_missing_node(reason, snapshot) && workers_advance(snapshot))
        {
            reason.concern = Concern::Slow;
        }
        if reason.since.is_none() {
            reason.since = failing_since(reason, snapshot);
        }
    }
    reasons.sort_by_cached_key(|reason| {
        let severity = Severity::of(&reason.concern);
        (severity, Rank::of(reason, snapshot), reason.concern.clone())
    });
}

/// A node and its pool stay degraded until the update that once failed has ended.
fn repeats_past_failure(reason: &Reason, snapshot: &Snapshot) -> bool {
    if let Some(node) = node_of(reason, snapshot) {
        return Symptom::ConfigFailed.is_in(&reason.what) && is_recovering(node, snapshot.now);
    }
    let name = SubjectKind::Pool.name_in(&reason.subject);
    let pool = name.and_then(|name| snapshot.pools.get(name));
    Symptom::Degraded.is_in(&reason.what)
        && pool.is_some_and(|pool| has_only_past_failures(snapshot, pool))
}

fn degraded_pools_recover(snapshot: &Snapshot) -> bool {
    let pools = snapshot.pools.values();
    let mut degraded = pools.filter(|pool| !pool_troubles(pool).is_empty()).peekable();
    degraded.peek().is_some() && degraded.all(|pool| has_only_past_failures(snapshot, pool))
}

/// The machine-config operator allows ten minutes for each master, and then reports a failure.
fn is_timeout_of_masters(reason: &Reason, snapshot: &Snapshot) -> bool {
    let is_its_own = SubjectKind::Operator.name_in(&reason.subject) == Some("machine-config")
        && Symptom::Degraded.is_in(&reason.what);
    let operator = snapshot.operators.get("machine-config");
    let degraded = operator.and_then(|it| it.holds("Degraded"));
    // An echo outlasts its cause.
    let is_echo = reason.what.ends_with(ECHO)
        || reason.what.ends_with(UNAVAILABLE_ECHO)
            && operator
                .is_some_and(|it| it.holds("Available").is_some() || only_lacks_a_daemon(it));
    (is_its_own || is_echo)
        && degraded.is_none_or(|it| match it.reason.as_str() {
            "RequiredPoolsFailed" => true,
            // Its next try waits for the daemon of the master that is booting.
            "MachineConfigDaemonFailed" => !has_dead_worker(snapshot),
            _ => false,
        })
}

fn has_dead_worker(snapshot: &Snapshot) -> bool {
    let workers = snapshot.nodes.values().filter(|it| !it.is_control_plane());
    workers
        .filter_map(|node| not_ready(node)?.since)
        .any(|since| snapshot.now.since(since) >= DAEMON_TIMEOUT)
}

/// With full slots, some worker is always down, and operators may stay degraded for hours.
fn echoes_missing_node(reason: &Reason, snapshot: &Snapshot) -> bool {
    let operator = SubjectKind::Operator.name_in(&reason.subject);
    Symptom::Degraded.is_in(&reason.what) && operator.is_some_and(|it| misses_a_node(snapshot, it))
}

/// Whether workers are updating, and no other node is down.
fn workers_advance(snapshot: &Snapshot) -> bool {
    let mut workers = snapshot.nodes.values().filter(|it| !it.is_control_plane());
    workers.any(|it| is_active(it, snapshot.now))
        && snapshot.restless_nodes().all(|it| moves(it) || not_ready(it).is_none())
}

/// Whether a node is under way, or has just come back. One that hangs has its own alarm.
fn is_active(node: &Node, now: Timestamp) -> bool {
    let back = node.holds("Ready").and_then(Condition::since);
    moves(node) || back.is_some_and(|at| now.since(at) < AFTER_A_NODE)
}

fn masters_advance(snapshot: &Snapshot) -> bool {
    snapshot.pools.values().all(|pool| pool_troubles(pool).is_empty())
        && snapshot.required_pools().all(|pool| !pool.spec.paused)
        && snapshot
            .required_pools()
            .any(|pool| snapshot.nodes_of(pool).any(|it| is_active(it, snapshot.now)))
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Cause,
    /// It reports the problems of nodes.
    Effect,
    /// The ClusterVersion repeats what others report, and its conditions start again with each try.
    Summary,
    /// A node that the update has not touched.
    Newcomer,
}

impl Rank {
    fn of(reason: &Reason, snapshot: &Snapshot) -> Self {
        let reports_nodes = SubjectKind::Pool.is_kind_of(&reason.subject)
            || SubjectKind::Operator.name_in(&reason.subject) == Some("machine-config");
        if Severity::of(&reason.concern) != Severity::Problem {
            Self::Cause
        } else if reports_nodes && Symptom::Degraded.is_in(&reason.what) {
            Self::Effect
        } else if reason.subject == UPDATE {
            Self::Summary
        } else if node_of(reason, snapshot).is_some_and(Node::is_joining) {
            Self::Newcomer
        } else {
            Self::Cause
        }
    }
}

/// A node's own annotations have no times.
fn failing_since(reason: &Reason, snapshot: &Snapshot) -> Option<Timestamp> {
    let node = node_of(reason, snapshot)?;
    if matches!(reason.concern, Concern::BlockedDrain(_)) {
        return snapshot.draining_since.get(node.name()).copied();
    }
    if !Symptom::ConfigFailed.is_in(&reason.what) {
        return None;
    }
    let mut pools = snapshot.pools.values();
    let pool = pools.find(|pool| {
        pool.status.degraded_machine_count == 1
            && snapshot.nodes_of(pool).any(|it| it.name() == node.name())
    })?;
    pool.holds("NodeDegraded")?.since()
}

fn node_of<'a>(reason: &Reason, snapshot: &'a Snapshot) -> Option<&'a Node> {
    let name = SubjectKind::Node.name_in(&reason.subject)?;
    Some(snapshot.nodes.get(name)?.as_ref())
}

#[cfg(test)]
mod tests {
    use windlass_cluster::NodeName;
    use windlass_cluster::testing::fixtures::{
        at, by_name, condition, healthy, node, operator, pool,
    };
    use windlass_cluster::views::Status;

    use super::*;

    #[test]
    fn causes_lead_and_have_the_clusters_times() {
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |it| {
            it.metadata.annotations = None;
        });
        node(&mut snapshot, "worker-1", |it| {
            it.metadata.annotations.get_or_insert_default().insert(
                "machineconfiguration.openshift.io/reason".to_owned(),
                "failed to drain node: worker-1 after 1 hour".to_owned(),
            );
        });
        let started = snapshot.nodes["worker-1"].drain_started_by(at(0)).unwrap();
        snapshot.draining_since = std::sync::Arc::new([("worker-1".to_owned(), started)].into());
        pool(&mut snapshot, "master", |it| {
            it.status.degraded_machine_count = 1;
            it.status.conditions = vec![condition("NodeDegraded", Status::True, "")];
        });
        let broken =
            |subject: &str, what: &str| Reason::waiting(subject, what).graded(Concern::Broken);
        let drain = Concern::BlockedDrain(NodeName::new("worker-1"));
        let mut reasons = [
            broken("node worker-0", "has not finished joining"),
            broken(UPDATE, "is failing"),
            broken("pool master", "is degraded"),
            broken("node worker-1", "does not drain").graded(drain),
            broken("node master-1", "cannot apply its configuration"),
        ];
        put_causes_first(&mut reasons, &snapshot);
        assert_eq!(
            reasons.each_ref().map(|it| (it.subject.as_str(), it.since)),
            [
                ("node master-1", Some(at(-120))),
                ("node worker-1", Some(at(-60))),
                ("pool master", None),
                (UPDATE, None),
                ("node worker-0", None),
            ]
        );
    }

    #[test]
    fn an_operator_that_misses_a_rebooting_worker_is_only_slow() {
        use Concern::{Broken, Slow};
        const DAEMON: &str = "MachineConfigDaemonFailed";
        for (name, cause, message, state, expect) in [
            ("machine-config", DAEMON, "", "Working", Slow),
            ("machine-config", DAEMON, "", "Done", Broken),
            ("machine-config", "Other", "", "Working", Broken),
            ("network", "RolloutHung", "(awaiting 1 nodes)", "Working", Slow),
            ("network", "RolloutHung", "(awaiting 9 nodes)", "Working", Broken),
            ("network", "RolloutHung", "CrashLoopBackOff", "Working", Broken),
        ] {
            let mut snapshot = healthy();
            let mut degraded = snapshot.operators["machine-config"].as_ref().clone();
            degraded.metadata.name = Some(name.to_owned());
            degraded.status.conditions[1] = condition("Progressing", Status::True, message);
            degraded.status.conditions[2] = condition("Degraded", Status::True, message);
            degraded.status.conditions[2].reason = cause.to_owned();
            snapshot.operators = by_name([degraded]);
            node(&mut snapshot, "worker-0", |it| {
                it.status.conditions[0].status = Status::Unknown;
                let key = "machineconfiguration.openshift.io/state".to_owned();
                let notes = it.metadata.annotations.get_or_insert_default();
                notes.insert(key, state.to_owned());
            });
            let subject = SubjectKind::Operator.named(name);
            let mut reasons = [Reason::waiting(subject, "is degraded").graded(Broken)];
            put_causes_first(&mut reasons, &snapshot);
            assert_eq!(reasons[0].concern, expect, "{cause} {message} {state}");
        }
    }

    /// upstream: degraded-until-done
    #[test]
    fn nothing_is_stuck_on_a_failure_that_its_node_has_left_behind() {
        use Concern::{Broken, Slow, Waiting};
        let stuck = [Broken, Broken, Broken];
        let fine = [Slow, Waiting, Waiting];
        for (action, ready_at, kind, expect) in [
            ("", -120, "NodeDegraded", stuck.clone()),
            ("Rebooting", -120, "NodeDegraded", fine.clone()),
            ("", -1, "NodeDegraded", fine),
            ("", -2, "NodeDegraded", stuck),
            ("Rebooting", -120, "RenderDegraded", [Broken, Broken, Waiting]),
        ] {
            let mut snapshot = healthy();
            node(&mut snapshot, "worker-0", |it| {
                it.status.conditions[0].last_transition_time = Some(at(ready_at).to_datetime());
                let degraded = [("state", "Degraded"), ("desiredConfig", "r1")];
                crate::testing::annotate(it, &degraded);
                crate::testing::annotate(it, &[("post-config-action", action)]);
            });
            pool(&mut snapshot, "worker", |it| {
                it.status.conditions = vec![condition(kind, Status::True, "")];
            });
            operator(&mut snapshot, "machine-config", |it| {
                it.status.conditions[2].status = Status::True;
                it.status.conditions[2].reason = "RequiredPoolsFailed".to_owned();
            });
            let grades = [
                ("operator machine-config", "is degraded"),
                ("pool worker", "is degraded"),
                ("node worker-0", "cannot apply its configuration"),
            ]
            .map(|(subject, what)| {
                let mut reasons = [Reason::waiting(subject, what).graded(Broken)];
                put_causes_first(&mut reasons, &snapshot);
                reasons[0].concern.clone()
            });
            assert_eq!(grades, expect, "{action} {ready_at} {kind}");
        }
    }

    /// upstream: required-pools-time-out
    #[test]
    fn a_timeout_of_masters_is_slow_only_while_they_advance() {
        use Concern::{Broken, Slow};
        const TIMEOUT: &str = "RequiredPoolsFailed";
        for (cause, state, back_at, is_pool_degraded, expect) in [
            (TIMEOUT, "Working", -120, false, Slow),
            (TIMEOUT, "Done", -9, false, Slow),
            (TIMEOUT, "Done", -10, false, Broken),
            (TIMEOUT, "Working", -120, true, Broken),
            ("MachineConfigDaemonFailed", "Working", -120, false, Slow),
            ("MachineConfigDaemonFailed", "Done", -10, false, Broken),
            ("RenderConfigFailed", "Working", -120, false, Broken),
        ] {
            let mut snapshot = healthy();
            operator(&mut snapshot, "machine-config", |it| {
                it.status.conditions[2].status = Status::True;
                it.status.conditions[2].reason = cause.to_owned();
            });
            node(&mut snapshot, "master-1", |it| {
                it.status.conditions[0].last_transition_time = Some(at(back_at).to_datetime());
                let key = "machineconfiguration.openshift.io/state".to_owned();
                it.metadata.annotations.get_or_insert_default().insert(key, state.to_owned());
            });
            if is_pool_degraded {
                pool(&mut snapshot, "worker", |it| {
                    it.status.conditions = vec![condition("NodeDegraded", Status::True, "")];
                });
            }
            let grade = |subject: &str, what: &str| {
                let mut reasons = [Reason::waiting(subject, what).graded(Broken)];
                put_causes_first(&mut reasons, &snapshot);
                reasons[0].concern.clone()
            };
            assert_eq!(grade("operator machine-config", "is degraded"), expect);
            assert_eq!(grade(UPDATE, &format!("is failing: {ECHO}")), expect);
            let both = "is failing: Cluster operators etcd, machine-config are degraded";
            assert_eq!(grade(UPDATE, both), Broken);
        }
    }

    #[test]
    fn a_master_that_stays_cordoned_is_the_only_problem() {
        let mut snapshot = healthy();
        operator(&mut snapshot, "machine-config", |it| {
            it.status.conditions[2].status = Status::True;
            it.status.conditions[2].reason = "RequiredPoolsFailed".to_owned();
        });
        let mut reasons = [
            ("operator machine-config", "is degraded"),
            ("node master-1", "is cordoned, and not by the update"),
        ]
        .map(|(subject, what)| Reason::waiting(subject, what).graded(Concern::Broken));
        put_causes_first(&mut reasons, &snapshot);
        assert_eq!(reasons[0].subject, "node master-1");
        assert_eq!(reasons[1].concern, Concern::Slow);
    }

    /// upstream: missed-daemon-is-unavailable
    #[test]
    fn an_update_that_fails_for_the_daemon_of_a_booting_master_is_only_slow() {
        use Concern::{Broken, Slow};
        for (cause, state, expect) in [
            ("MachineConfigDaemonFailed", "Working", Slow),
            ("MachineConfigDaemonFailed", "Done", Broken),
            ("MachineConfigServerFailed", "Working", Broken),
        ] {
            let mut snapshot = healthy();
            operator(&mut snapshot, "machine-config", |it| {
                for (index, status) in [(0, Status::False), (2, Status::True)] {
                    it.status.conditions[index].status = status;
                    it.status.conditions[index].reason = cause.to_owned();
                }
            });
            node(&mut snapshot, "master-1", |it| {
                crate::testing::annotate(it, &[("state", state)]);
            });
            let what = format!("is failing: {UNAVAILABLE_ECHO}");
            let mut reasons = [Reason::waiting(UPDATE, what).graded(Broken)];
            put_causes_first(&mut reasons, &snapshot);
            assert_eq!(reasons[0].concern, expect, "{cause} {state}");
        }
    }
}
