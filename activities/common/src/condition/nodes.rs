//! Node health and stuck drains.

use std::time::Duration;

use windlass_cluster::shell::quote;
use windlass_cluster::views::{Conditions as _, Node, Status, View as _, excerpt};
use windlass_cluster::{NodeName, Snapshot};

use super::cure::{condition_cure, has_left_drain_request, left_drain_request};
use super::degraded::{failure, is_failing};
use super::recorded::{SubjectKind, Symptom};
use super::{Concern, Reason, Verdict, dead_node_remedy, moves, unplanned_silence};

/// Longer drains are investigated: most take two to four minutes, and the operator reports nothing
/// for an hour.
const DRAIN_LIMIT: Duration = Duration::from_mins(10);

/// Whether every node is ready, schedulable and settled on its configuration.
pub fn nodes_healthy(snapshot: &Snapshot) -> Verdict {
    if snapshot.nodes.is_empty() {
        return Verdict::not_yet(Reason::waiting("the cluster", "shows no nodes"));
    }
    let reasons = snapshot.nodes.values().filter_map(|node| not_settled(node)).collect();
    Verdict::from_reasons(reasons, || {
        format!("{} nodes ready, schedulable and settled", snapshot.nodes.len())
    })
}

pub(super) fn not_settled(node: &Node) -> Option<Reason> {
    if node.is_at_rest() {
        return None;
    }
    if is_scaled_down(node) {
        return Some(Reason::waiting(subject(node), "is being removed by the autoscaler"));
    }
    // Everything else on a Windows node is managed by its own operator.
    if node.is_windows() {
        return not_ready(node);
    }
    if unplanned_silence(node).is_some() {
        return not_ready(node).map(|reason| reason.remedy(dead_node_remedy(node)));
    }
    let is_expected_back = moves(node) || node.is_joining();
    let unready = not_ready(node).map(|reason| Reason {
        remedy: condition_cure(node).filter(|_| !is_expected_back),
        ..reason
    });
    unready.or_else(|| configuring(node)).or_else(|| {
        let cordoned =
            Reason::waiting(subject(node), Symptom::Cordoned.words()).since(node.cordoned_at());
        let foreign = held_by_cordon(node, "nothing starts until every node is schedulable");
        foreign.or_else(|| node.spec.unschedulable.then_some(cordoned))
    })
}

/// Whether the cluster autoscaler or Karpenter is removing it. It is then emptied, shut down and
/// deleted. Karpenter never cordons it. upstream: karpenter-removes-nodes
pub fn is_scaled_down(node: &Node) -> bool {
    let keys = ["ToBeDeletedByClusterAutoscaler", "karpenter.sh/disrupted"];
    let mut taints = node.spec.taints.iter();
    taints.any(|taint| keys.contains(&taint.key.as_str()))
}

/// How every report of a foreign cordon starts.
pub(super) const CORDONED: &str = "is cordoned, and not by the update";

/// Cordoned although the operator is neither draining it nor about to uncordon it, and it stays.
pub(super) fn has_foreign_cordon(node: &Node) -> bool {
    node.spec.unschedulable
        && !node.is_drained_by_operator()
        && !node.has_pending_drain_request()
        && !is_scaled_down(node)
}

/// A foreign cordon as the reason why a wait can't end.
pub(super) fn held_by_cordon(node: &Node, effect: &str) -> Option<Reason> {
    has_foreign_cordon(node).then(|| {
        let name = quote(node.name());
        Reason::waiting(subject(node), format!("{CORDONED}: {effect}"))
            .since(node.cordoned_at())
            .remedy(format!("find out why, then: oc adm uncordon {name}"))
            .graded(Concern::Broken)
    })
}

/// Why a node is not ready, if it is not.
pub fn not_ready(node: &Node) -> Option<Reason> {
    if node.is_at_rest() {
        return None;
    }
    match node.condition("Ready") {
        Some(ready) if ready.status == Status::True => None,
        Some(ready) => Some(
            Reason::waiting(subject(node), format!("is not ready: {}", ready.explanation()))
                .since(ready.since()),
        ),
        None => Some(Reason::waiting(subject(node), "does not report whether it is ready")),
    }
}

/// The machine-config daemon's pending work on a node, if any.
pub fn configuring(node: &Node) -> Option<Reason> {
    if node.is_at_rest() || node.is_windows() {
        return None;
    }
    let current = node.current_config();
    let desired = node.desired_config();
    let cause = &*excerpt(node.config_reason());
    match node.config_state() {
        // After an hour the daemon reports a failure, but the operator keeps draining.
        "Degraded" if node.is_draining() && cause.contains("drain") => {
            let blocked = Reason::waiting(subject(node), Symptom::NoDrain.because(cause))
                .since(node.cordoned_at());
            Some(blocked.graded(Concern::BlockedDrain(NodeName::new(node.name()))))
        }
        _ if is_failing(node) => Some(failure(node)),
        "Done" if !node.has_other_target() => left_drain_request(node),
        "Done" if current == desired => {
            Some(Reason::waiting(subject(node), "has not started to move to another image"))
        }
        "Done" if current.is_empty() => Some(Reason::waiting(
            subject(node),
            "has no configuration yet; the machine-config daemon is setting it up",
        )),
        "Done" => Some(Reason::waiting(
            subject(node),
            format!("has not started to move from {current} to {desired}"),
        )),
        _ if node.is_rebooting() => {
            Some(Reason::waiting(subject(node), format!("is rebooting into {desired}")))
        }
        _ if node.is_degraded() => Some(Reason::waiting(
            subject(node),
            format!("is moving to {desired}, after an earlier failure"),
        )),
        "Working" if node.is_draining() => {
            let drained =
                Reason::waiting(subject(node), "is being drained").since(node.cordoned_at());
            Some(drained.graded(Concern::Draining(NodeName::new(node.name()))))
        }
        "" => Some(Reason::waiting(subject(node), "is not managed by a machine-config daemon yet")),
        state => Some(Reason::waiting(
            subject(node),
            format!("is moving to {desired} ({})", state.to_lowercase()),
        )),
    }
}

/// Drains still running after ten minutes, whose PDBs should be checked.
pub fn drains_blocked(snapshot: &Snapshot) -> Vec<Reason> {
    let draining = snapshot
        .draining_since
        .iter()
        .filter(|(_, since)| snapshot.now.since(**since) >= DRAIN_LIMIT)
        .filter(|(name, _)| {
            let node = snapshot.nodes.get(name.as_str());
            !node.is_some_and(|it| has_left_drain_request(it))
        });
    draining
        .map(|(name, since)| {
            Reason::waiting(SubjectKind::Node.named(name), Symptom::NoDrain.words())
                .since(Some(*since))
                .graded(Concern::BlockedDrain(NodeName::new(name)))
        })
        .collect()
}

pub fn subject(node: &Node) -> String {
    SubjectKind::Node.named(node.name())
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, healthy, node};

    use super::*;

    #[test]
    fn an_unsettled_node_is_named_with_what_it_does() {
        let check = |edit: &dyn Fn(&mut Node), expect: &str| {
            let mut snapshot = healthy();
            node(&mut snapshot, "worker-1", edit);
            assert_eq!(nodes_healthy(&snapshot).to_string(), expect);
        };
        let annotate = |key: &'static str, value: &'static str| {
            move |node: &mut Node| {
                let annotations = node.metadata.annotations.get_or_insert_default();
                annotations
                    .insert(format!("machineconfiguration.openshift.io/{key}"), value.to_owned());
            }
        };
        check(&|_| {}, "5 nodes ready, schedulable and settled");
        check(
            &|node| node.spec.unschedulable = true,
            "!! node worker-1 is cordoned, and not by the update: nothing starts until every node \
             is schedulable",
        );
        check(
            &|node| node.status.conditions[0].status = Status::Unknown,
            "node worker-1 is not ready: kubelet is posting ready status (since 2026-03-01 \
             10:00:00Z)",
        );
        check(&crate::testing::scale_down, "node worker-1 is being removed by the autoscaler");
        check(
            &|node| node.status.conditions.clear(),
            "node worker-1 does not report whether it is ready",
        );
        check(
            &annotate("state", "Working"),
            "node worker-1 is moving to rendered-worker-r0 (working)",
        );
        check(
            &annotate("state", "Rebooting"),
            "node worker-1 is rebooting into rendered-worker-r0",
        );
        check(
            &annotate("state", "Degraded"),
            "!! node worker-1 cannot apply its configuration: no reason given",
        );
        check(
            &annotate("currentConfig", ""),
            "node worker-1 has no configuration yet; the machine-config daemon is setting it up",
        );
        check(
            &annotate("desiredConfig", "rendered-worker-r1"),
            "node worker-1 has not started to move from rendered-worker-r0 to rendered-worker-r1",
        );
    }

    /// upstream: windows-nodes-unmanaged
    #[test]
    fn only_readiness_counts_for_windows_nodes() {
        let check = |edit: &dyn Fn(&mut Node), expect: &str| {
            let mut snapshot = healthy();
            node(&mut snapshot, "worker-1", |node| {
                node.metadata
                    .labels
                    .get_or_insert_default()
                    .insert("kubernetes.io/os".to_owned(), "windows".to_owned());
                node.metadata.annotations = None;
                edit(node);
            });
            assert_eq!(nodes_healthy(&snapshot).to_string(), expect);
            let worker = snapshot.pool(&"worker".into()).unwrap();
            assert_eq!(
                snapshot
                    .nodes_of(worker)
                    .map(windlass_cluster::views::View::name)
                    .collect::<Vec<_>>(),
                ["worker-0"]
            );
        };
        check(&|_| {}, "5 nodes ready, schedulable and settled");
        check(&|node| node.spec.unschedulable = true, "5 nodes ready, schedulable and settled");
        check(
            &|node| node.status.conditions[0].status = Status::False,
            "node worker-1 is not ready: kubelet is posting ready status (since 2026-03-01 \
             10:00:00Z)",
        );
    }

    #[test]
    fn a_drain_is_blocked_after_ten_minutes() {
        let check = |minutes: i64, expect: &[&str]| {
            let mut snapshot = healthy();
            snapshot.draining_since =
                std::sync::Arc::new([("worker-0".to_owned(), at(-minutes))].into());
            let blocked: Vec<String> =
                drains_blocked(&snapshot).iter().map(ToString::to_string).collect();
            assert_eq!(blocked, expect);
        };
        check(9, &[]);
        check(11, &["!! node worker-0 does not drain (since 2026-03-01 11:49:00Z)"]);
    }

    #[test]
    fn a_foreign_cordon_is_read_as_a_cordon() {
        assert!(Symptom::Cordoned.is_in(CORDONED));
    }
}
