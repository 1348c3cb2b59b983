//! Machine config pools: rolled out to a target, paused, degraded.
//!
//! Right after a change a pool's stale status is still green, so the target, the generations and
//! the node annotations are compared before any condition is trusted.

use windlass_cluster::views::{Conditions as _, MachineConfigPool, Node, Status, View as _};
use windlass_cluster::{PoolName, RenderedConfig, Snapshot};

use super::nodes::{configuring, not_ready};
use super::recorded::{SubjectKind, Symptom};
use super::{Concern, Reason, Round, Verdict};

/// Whether every node of a pool has the target config and is back up.
///
/// `was` is the previous config: while the pool still targets it, the rollout has not started.
pub fn pool_rolled_out(
    snapshot: &Snapshot,
    name: &PoolName,
    was: Option<&RenderedConfig>,
) -> Verdict {
    let Some(pool) = snapshot.pool(name) else {
        return Verdict::Failed {
            code: "not-found",
            message: format!(
                "pool {name} does not exist; create it again, or end this run and start another"
            ),
        };
    };
    if pool.spec.paused {
        return Verdict::Failed {
            code: "pool-paused",
            message: format!(
                "pool {name} is paused and will not update; find out who paused it, unpause it, \
                 then retry"
            ),
        };
    }
    if let Some(reason) = not_started(pool, was) {
        return Verdict::not_yet(reason);
    }
    let mut reasons = pool_troubles(pool);
    let round = Round::of(snapshot, pool);
    let nodes = &round.nodes.ungrouped;
    if !round.is_done() || !is_status_frozen(pool) {
        reasons.extend(unfinished(pool));
    }
    reasons.extend(nodes.iter().filter_map(|node| not_ready(node).or_else(|| configuring(node))));
    reasons.extend(waiting_for_their_turn(snapshot, &round));
    reasons.extend(round.standstill());
    reasons.extend(super::drains_blocked(snapshot).into_iter().filter(|blocked| {
        nodes.iter().any(|node| matches!(&blocked.concern, Concern::BlockedDrain(name) if name.as_str() == node.name()))
    }));
    if pool.status.machine_count == 0 && round.nodes.count() == 0 {
        return Verdict::from_reasons(reasons, || format!("pool {name} has no nodes"));
    }
    Verdict::from_reasons(reasons, || {
        format!("pool {name}: {} nodes at {}", pool.status.machine_count, target(pool))
    })
}

/// Failures reported by a pool or its nodes.
pub fn pool_troubles(pool: &MachineConfigPool) -> Vec<Reason> {
    // `Degraded` only sums up `RenderDegraded`, `NodeDegraded` and the like, without a reason.
    let conditions = pool.conditions().iter();
    let degraded = conditions
        .filter(|it| it.kind.ends_with("Degraded") && it.status == Status::True)
        .min_by_key(|it| (it.kind == "Degraded", it.kind != "RenderDegraded"));
    let reason = degraded.map(|condition| {
        Reason::waiting(subject(pool), format!("is degraded: {}", condition.explanation()))
            .since(condition.since())
            .graded(Concern::Broken)
    });
    reason.into_iter().collect()
}

/// The configuration that all nodes of a pool have.
pub fn rolled_out_config(pool: &MachineConfigPool) -> &str {
    if is_status_frozen(pool) { target(pool) } else { &pool.status.configuration.name }
}

/// Whether all nodes of a worker pool are updated, and one is cordoned or not ready. The pool then
/// keeps its old `status.configuration`, and does not say `Updated`.
fn is_status_frozen(pool: &MachineConfigPool) -> bool {
    let status = &pool.status;
    !pool.is_required_for_upgrade()
        && pool.is_observed()
        && status.updated_machine_count == status.machine_count
        && status.unavailable_machine_count > 0
        && status.degraded_machine_count == 0
}

fn not_started(pool: &MachineConfigPool, was: Option<&RenderedConfig>) -> Option<Reason> {
    let subject = subject(pool);
    if !pool.is_observed() {
        return Some(Reason::waiting(
            subject,
            "has not been observed by the machine-config operator since its last change",
        ));
    }
    if target(pool).is_empty() {
        return Some(Reason::waiting(subject, "has no rendered configuration yet"));
    }
    was.filter(|was| was.as_str() == target(pool)).map(|was| {
        Reason::waiting(
            subject,
            format!("still targets {was}; the update's configuration is not rendered yet"),
        )
    })
}

pub(super) fn unfinished(pool: &MachineConfigPool) -> Option<Reason> {
    let status = &pool.status;
    let all = status.machine_count;
    let counts = format!(
        "{} of {all} nodes updated, {} ready",
        status.updated_machine_count, status.ready_machine_count
    );
    let whole = status.updated_machine_count == all
        && status.ready_machine_count == all
        && status.unavailable_machine_count == 0
        && status.degraded_machine_count == 0;
    let settled = status.configuration.name == target(pool) && pool.says("Updated") == Status::True;
    let since = pool
        .holds("Updating")
        .or_else(|| pool.condition("Updated"))
        .and_then(windlass_cluster::views::Condition::since);
    (!whole || !settled).then(|| {
        Reason::waiting(subject(pool), format!("is moving to {}: {counts}", target(pool)))
            .since(since)
    })
}

/// Idle nodes not yet on the pool's config. Counted rather than listed, as there may be many.
pub(super) fn waiting_for_their_turn(snapshot: &Snapshot, round: &Round<'_>) -> Option<Reason> {
    let target = target(round.pool);
    let waits = |node: &Node| {
        node.desired_config() != target && not_ready(node).is_none() && configuring(node).is_none()
    };
    let ungrouped = round.nodes.ungrouped.iter().filter(|node| waits(node));
    let count = round.nodes.grouped_without(target) + ungrouped.count();
    if count == 0 {
        return None;
    }
    let first = snapshot.nodes_of(round.pool).find(|node| waits(node))?;
    let at = first.desired_config();
    Some(match count {
        1 => Reason::waiting(
            SubjectKind::Node.named(first.name()),
            format!("waits for its turn, at {at}"),
        ),
        count => Reason::waiting(
            format!("{count} nodes"),
            format!("{}, among them {}, at {at}", Symptom::Queued, first.name()),
        ),
    })
}

fn subject(pool: &MachineConfigPool) -> String {
    SubjectKind::Pool.named(pool.name())
}

fn target(pool: &MachineConfigPool) -> &str {
    &pool.spec.configuration.name
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{condition, healthy, node, pool};

    use super::*;

    /// A snapshot of pool `worker` rolling from `r0` to `r1`, modified by `edit`.
    fn check(edit: impl Fn(&mut Snapshot), expect: &str) {
        let mut snapshot = healthy();
        pool(&mut snapshot, "worker", |pool| {
            pool.spec.configuration.name = "rendered-worker-r1".to_owned();
        });
        edit(&mut snapshot);
        let was = RenderedConfig::new("rendered-worker-r0");
        assert_eq!(
            pool_rolled_out(&snapshot, &PoolName::new("worker"), Some(&was)).to_string(),
            expect
        );
    }

    fn at_target(snapshot: &mut Snapshot) {
        pool(snapshot, "worker", |pool| {
            pool.status.configuration.name = "rendered-worker-r1".to_owned();
        });
        for name in ["worker-0", "worker-1"] {
            move_to(snapshot, name, "rendered-worker-r1", "rendered-worker-r1", "Done");
        }
    }

    fn move_to(snapshot: &mut Snapshot, name: &str, current: &str, desired: &str, state: &str) {
        node(snapshot, name, |node| {
            let annotations = node.metadata.annotations.get_or_insert_default();
            for (key, value) in
                [("currentConfig", current), ("desiredConfig", desired), ("state", state)]
            {
                annotations
                    .insert(format!("machineconfiguration.openshift.io/{key}"), value.to_owned());
            }
        });
    }

    #[test]
    fn a_pool_is_rolled_out_when_every_node_has_the_target() {
        check(at_target, "pool worker: 2 nodes at rendered-worker-r1");
    }

    #[test]
    fn stale_green_status_after_trigger_is_not_trusted() {
        check(
            |_| {},
            "pool worker is moving to rendered-worker-r1: 2 of 2 nodes updated, 2 ready (since \
             2026-03-01 10:00:00Z); 2 nodes wait for their turn, among them worker-0, at \
             rendered-worker-r0",
        );
        check(
            |snapshot| {
                at_target(snapshot);
                pool(snapshot, "worker", |pool| {
                    pool.metadata.generation = Some(9);
                });
            },
            "pool worker has not been observed by the machine-config operator since its last \
             change",
        );
        check(
            |snapshot| {
                pool(snapshot, "worker", |pool| {
                    pool.spec.configuration.name = "rendered-worker-r0".to_owned();
                });
            },
            "pool worker still targets rendered-worker-r0; the update's configuration is not \
             rendered yet",
        );
    }

    #[test]
    fn reports_each_rollout_blocker() {
        check(
            |snapshot| {
                at_target(snapshot);
                pool(snapshot, "worker", |pool| {
                    pool.status.ready_machine_count = 1;
                });
            },
            "pool worker is moving to rendered-worker-r1: 2 of 2 nodes updated, 1 ready (since \
             2026-03-01 10:00:00Z)",
        );
        check(
            |snapshot| {
                at_target(snapshot);
                move_to(
                    snapshot,
                    "worker-1",
                    "rendered-worker-r0",
                    "rendered-worker-r1",
                    "Working",
                );
            },
            "node worker-1 is moving to rendered-worker-r1 (working)",
        );
        check(
            |snapshot| {
                at_target(snapshot);
                pool(snapshot, "worker", |pool| {
                    let reason = "Node worker-1 is reporting: \"unexpected on-disk state\"";
                    pool.status.conditions.push(condition("NodeDegraded", Status::True, reason));
                });
            },
            "!! pool worker is degraded: Node worker-1 is reporting: \"unexpected on-disk state\" \
             (since 2026-03-01 10:00:00Z)",
        );
        check(
            |snapshot| pool(snapshot, "worker", |pool| pool.spec.paused = true),
            "pool worker is paused and will not update; find out who paused it, unpause it, then \
             retry",
        );
        check(
            |snapshot| drop(std::sync::Arc::make_mut(&mut snapshot.pools).remove("worker")),
            "pool worker does not exist; create it again, or end this run and start another",
        );
    }

    #[test]
    fn a_blocked_drain_comes_first_and_only_for_nodes_of_the_pool() {
        let blocked = |snapshot: &mut Snapshot| {
            at_target(snapshot);
            let since = windlass_cluster::testing::fixtures::at(-15);
            snapshot.draining_since = std::sync::Arc::new(
                [("worker-0".to_owned(), since), ("master-0".to_owned(), since)].into(),
            );
        };
        check(blocked, "!! node worker-0 does not drain (since 2026-03-01 11:45:00Z)");
    }

    #[test]
    fn an_empty_pool_is_rolled_out() {
        check(
            |snapshot| {
                std::sync::Arc::make_mut(&mut snapshot.nodes)
                    .retain(|name, _| !name.starts_with("worker"));
                pool(snapshot, "worker", |pool| {
                    let status = &mut pool.status;
                    (
                        status.machine_count,
                        status.updated_machine_count,
                        status.ready_machine_count,
                    ) = (0, 0, 0);
                    status.configuration.name = "rendered-worker-r1".to_owned();
                });
            },
            "pool worker has no nodes",
        );
    }

    #[test]
    fn a_custom_pool_takes_its_nodes_from_worker_but_not_from_master() {
        let mut snapshot = healthy();
        pool(&mut snapshot, "worker", |worker| {
            worker.metadata.name = Some("worker".to_owned());
        });
        let mut infra = snapshot.pool(&"worker".into()).unwrap().clone();
        infra.metadata.name = Some("infra".to_owned());
        infra.spec.node_selector.get_or_insert_default().match_labels =
            [("node-role.kubernetes.io/infra".to_owned(), String::new())].into();
        std::sync::Arc::make_mut(&mut snapshot.pools)
            .insert("infra".to_owned(), std::sync::Arc::new(infra));
        for name in ["worker-1", "master-0"] {
            node(&mut snapshot, name, |node| {
                node.metadata
                    .labels
                    .get_or_insert_default()
                    .insert("node-role.kubernetes.io/infra".to_owned(), String::new());
            });
        }
        let check = |pool: &str, expect: &[&str]| {
            let pool = snapshot.pool(&pool.into()).unwrap();
            assert_eq!(
                snapshot
                    .nodes_of(pool)
                    .map(windlass_cluster::views::View::name)
                    .collect::<Vec<_>>(),
                expect
            );
        };
        check("master", &["master-0", "master-1", "master-2"]);
        check("worker", &["worker-0"]);
        check("infra", &["worker-1"]);
    }

    /// upstream: unavailable-nodes-use-up-slots
    #[test]
    fn nodes_that_stop_a_pool_without_being_updated_are_the_cause() {
        use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
        use windlass_cluster::testing::fixtures::{condition, healthy, node, pool};

        let check = |slots: i32, target: &str, edit: fn(&mut Node), expect: &[&str]| {
            let mut snapshot = healthy();
            node(&mut snapshot, "worker-0", edit);
            pool(&mut snapshot, "worker", |pool| {
                pool.spec.max_unavailable = Some(IntOrString::Int(slots));
                pool.spec.configuration.name = target.to_owned();
                pool.status.unavailable_machine_count = 1;
            });
            let verdict = pool_rolled_out(&snapshot, &"worker".into(), None);
            let grave = verdict.reasons().iter().filter(|it| it.concern < Concern::Odd);
            let shown =
                grave.map(|it| format!("{} {}", it.what, it.remedy.as_deref().unwrap_or("-")));
            assert_eq!(shown.collect::<Vec<_>>(), expect);
        };
        let cordon = |node: &mut Node| node.spec.unschedulable = true;
        let held = "is cordoned, and not by the update: pool worker can't go on find out why, \
                    then `oc adm uncordon worker-0`; or remove the node, or cancel the run";
        check(1, "rendered-worker-r1", cordon, &[held]);
        check(2, "rendered-worker-r1", cordon, &[]);
        check(2, "rendered-worker-r0", cordon, &[]);
        let full = |node: &mut Node| {
            let pressure = condition("DiskPressure", Status::True, "the disk is full");
            node.status.conditions.insert(0, pressure);
        };
        let pressed = "has DiskPressure=True (the disk is full): pool worker can't go on free space \
                       in /var on the node; its kubelet notices that within minutes; or remove the \
                       node, or cancel the run";
        check(1, "rendered-worker-r1", full, &[pressed]);
    }
}
