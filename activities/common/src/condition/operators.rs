//! Cluster operator health.

use std::time::Duration;

use windlass_cluster::Snapshot;
use windlass_cluster::views::{ClusterOperator, Condition, Conditions as _, Status, View as _};
use windlass_engine::Timestamp;

use super::recorded::{SubjectKind, Symptom};
use super::{Concern, Reason};

/// `oc adm upgrade status` mentions an operator that is unavailable or degraded this long.
const NOTEWORTHY: Duration = Duration::from_mins(5);
/// Unavailable for this long is an error.
const UNAVAILABLE_LIMIT: Duration = Duration::from_mins(20);
/// Degraded for this long is an error.
const DEGRADED_LIMIT: Duration = Duration::from_mins(40);
/// The contractual limit for updating one operator, below 250 nodes.
const ROLLOUT_LIMIT: Duration = Duration::from_mins(20);
/// The same for `machine-config`, which reboots nodes.
const MACHINE_CONFIG_LIMIT: Duration = Duration::from_mins(90);

/// What stands against a new minor release. The ClusterVersion sums the operators up only every two
/// minutes, and accepts a request by that sum, so each operator is asked too.
pub fn objections(snapshot: &Snapshot) -> Vec<Reason> {
    const SUM: &str = "the cluster version";
    let objection = |subject: String, upgradeable: Option<&Condition>| {
        let upgradeable = upgradeable.filter(|it| it.status == Status::False)?;
        if upgradeable.reason == "UpdateInProgress" {
            let what =
                "has not registered the end of the last update yet, which takes up to two minutes";
            return Some(Reason::waiting(subject, what));
        }
        let why = upgradeable.explanation();
        let what = format!("blocks a new minor release ({}): {why}", upgradeable.reason);
        let reason = Reason::waiting(subject, what).since(upgradeable.since());
        Some(reason.graded(Concern::Broken))
    };
    let operators = snapshot.operators.values().filter_map(|operator| {
        let subject = SubjectKind::Operator.named(operator.name());
        objection(subject, operator.condition("Upgradeable"))
    });
    let sum = snapshot.version().and_then(|it| it.condition("Upgradeable"));
    operators.chain(objection(SUM.to_owned(), sum)).collect()
}

/// An operator's health problems, graded by duration.
pub fn operator_troubles(operator: &ClusterOperator, now: Timestamp) -> Vec<Reason> {
    operator_faults(operator, now)
        .map(|(_, fault)| fault)
        .chain(operator_progress(operator, now))
        .collect()
}

/// Whether an operator is progressing, or does not report that condition.
pub fn operator_progress(operator: &ClusterOperator, now: Timestamp) -> Option<Reason> {
    let rollout =
        if operator.name() == "machine-config" { MACHINE_CONFIG_LIMIT } else { ROLLOUT_LIMIT };
    let what = Symptom::Progressing.words();
    trouble(operator, now, "Progressing", Status::False, what, rollout, Duration::MAX)
}

/// Whether an operator is unavailable or degraded, each with that word.
pub fn operator_faults(
    operator: &ClusterOperator,
    now: Timestamp,
) -> impl Iterator<Item = (&'static str, Reason)> {
    let faults = [
        ("unavailable", "Available", Status::True, Symptom::Unavailable.words(), UNAVAILABLE_LIMIT),
        ("degraded", "Degraded", Status::False, Symptom::Degraded.words(), DEGRADED_LIMIT),
    ];
    faults
        .into_iter()
        .filter(move |(_, kind, ..)| *kind != "Available" || !only_lacks_a_daemon(operator))
        .filter_map(move |(symptom, kind, good, what, limit)| {
            trouble(operator, now, kind, good, what, NOTEWORTHY, limit).map(|it| (symptom, it))
        })
}

/// Up to 4.15, the machine-config operator calls itself unavailable too while it is degraded for a
/// node that is down. That is one fault, which counts as the degradation.
/// upstream: missed-daemon-is-unavailable
pub(crate) fn only_lacks_a_daemon(operator: &ClusterOperator) -> bool {
    let lacks_daemon = |it: &Condition| it.reason == "MachineConfigDaemonFailed";
    let available = operator.condition("Available");
    operator.name() == "machine-config"
        && available.is_some_and(|it| it.status == Status::False && lacks_daemon(it))
        && operator.holds("Degraded").is_some_and(lacks_daemon)
}

fn trouble(
    operator: &ClusterOperator,
    now: Timestamp,
    kind: &str,
    good: Status,
    what: &str,
    slow: Duration,
    broken: Duration,
) -> Option<Reason> {
    let subject = || SubjectKind::Operator.named(operator.name());
    let Some(condition) = operator.condition(kind) else {
        return Some(Reason::waiting(subject(), format!("does not report {kind}")));
    };
    if condition.status == good {
        return None;
    }
    let lasted = condition.since().map_or_default(|since| now.since(since));
    let concern = match lasted {
        lasted if lasted >= broken => Concern::Broken,
        lasted if lasted >= slow => Concern::Slow,
        _ => Concern::Waiting,
    };
    Some(
        Reason::waiting(subject(), format!("{what}: {}", condition.explanation()))
            .since(condition.since())
            .graded(concern),
    )
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, healthy, operator};

    use super::*;
    use crate::testing::operators_healthy;

    #[test]
    fn an_unhealthy_operator_is_named_with_its_message_and_graded_by_age() {
        let check = |kind: &str, status: Status, minutes_ago: i64, expect: &str| {
            let mut snapshot = healthy();
            operator(&mut snapshot, "dns", |dns| {
                let condition = dns.status.conditions.iter_mut().find(|c| c.kind == kind).unwrap();
                condition.status = status;
                condition.message = "pods are missing".to_owned();
                condition.last_transition_time = Some(at(-minutes_ago).to_datetime());
            });
            assert_eq!(operators_healthy(&snapshot).to_string(), expect);
        };
        check(
            "Available",
            Status::True,
            50,
            "4 operators available, not progressing, not degraded",
        );
        check(
            "Available",
            Status::False,
            1,
            "operator dns is not available: pods are missing (since 2026-03-01 11:59:00Z)",
        );
        check(
            "Available",
            Status::Unknown,
            6,
            "slow: operator dns is not available: pods are missing (since 2026-03-01 11:54:00Z)",
        );
        check(
            "Available",
            Status::False,
            21,
            "!! operator dns is not available: pods are missing (since 2026-03-01 11:39:00Z)",
        );
        check(
            "Degraded",
            Status::True,
            21,
            "slow: operator dns is degraded: pods are missing (since 2026-03-01 11:39:00Z)",
        );
        check(
            "Degraded",
            Status::True,
            41,
            "!! operator dns is degraded: pods are missing (since 2026-03-01 11:19:00Z)",
        );
        check(
            "Progressing",
            Status::True,
            19,
            "operator dns is progressing: pods are missing (since 2026-03-01 11:41:00Z)",
        );
        check(
            "Progressing",
            Status::True,
            21,
            "slow: operator dns is progressing: pods are missing (since 2026-03-01 11:39:00Z)",
        );
    }

    #[test]
    fn machine_config_may_progress_for_ninety_minutes() {
        let check = |minutes_ago: i64, expect: Concern| {
            let mut snapshot = healthy();
            operator(&mut snapshot, "machine-config", |operator| {
                let condition = operator
                    .status
                    .conditions
                    .iter_mut()
                    .find(|c| c.kind == "Progressing")
                    .unwrap();
                condition.status = Status::True;
                condition.last_transition_time = Some(at(-minutes_ago).to_datetime());
            });
            assert_eq!(operators_healthy(&snapshot).reasons()[0].concern, expect);
        };
        check(89, Concern::Waiting);
        check(91, Concern::Slow);
    }

    #[test]
    fn empty_operator_list_is_not_healthy() {
        assert!(!operators_healthy(&Snapshot::default()).is_met());
    }

    /// upstream: missed-daemon-is-unavailable
    #[test]
    fn a_missing_daemon_is_one_fault_also_where_it_makes_its_operator_unavailable() {
        const DAEMON: &str = "MachineConfigDaemonFailed";
        for (cause, degraded, expect) in [
            (DAEMON, Status::True, &["degraded"][..]),
            (DAEMON, Status::False, &["unavailable"]),
            ("RenderConfigFailed", Status::True, &["unavailable", "degraded"]),
        ] {
            let mut snapshot = healthy();
            operator(&mut snapshot, "machine-config", |it| {
                for (index, status) in [(0, Status::False), (2, degraded)] {
                    it.status.conditions[index].status = status;
                    it.status.conditions[index].reason = cause.to_owned();
                }
            });
            let faults = operator_faults(&snapshot.operators["machine-config"], at(0));
            let symptoms: Vec<&str> = faults.map(|(symptom, _)| symptom).collect();
            assert_eq!(symptoms, expect, "{cause}");
        }
    }
}
