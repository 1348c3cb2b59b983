//! Diagnostics reported alongside a wait. They never affect its condition.
//!
//! Some require comparing snapshots: a second reboot, a changed target, a stalled update. That
//! state lasts for one attempt.

mod nodes;
mod pools;
mod progress;

use windlass_cluster::Snapshot;

use super::nodes::CORDONED;
use super::{Concern, Reason, operator_troubles};
use crate::condition::recorded::{SubjectKind, Symptom};
use nodes::NodeDiagnostics;
use pools::PoolDiagnostics;
use progress::UpdateProgress;

/// State carried between snapshots.
#[derive(Debug, Default)]
pub struct Diagnostics {
    nodes: NodeDiagnostics,
    pools: PoolDiagnostics,
    progress: UpdateProgress,
}

impl Diagnostics {
    /// The update has made progress that no snapshot shows.
    pub fn note_progress(&mut self) {
        self.progress = UpdateProgress::default();
    }

    /// Compares a snapshot with earlier ones and returns notable findings.
    pub fn look(&mut self, snapshot: &Snapshot) -> Vec<Reason> {
        let mut found = self.nodes.look(snapshot);
        found.extend(self.pools.look(snapshot));
        found.extend(self.progress.look(snapshot));
        let operators = snapshot
            .operators
            .values()
            .flat_map(|operator| operator_troubles(operator, snapshot.now));
        // Normal operator progress is not worth reporting.
        found.extend(operators.filter(|trouble| trouble.concern != Concern::Waiting));
        found
    }
}

/// Merges a condition's reasons with the diagnostics. Keeps only the most severe per node. For a
/// failed drain, reports the node but not the pool and operator it degrades.
pub fn merged(reasons: &[Reason], diagnostics: Vec<Reason>) -> Vec<Reason> {
    let outdone = |reason: &&Reason| {
        let is_bare = reason.what == Symptom::NoDrain.words();
        let graver = |other: &Reason| {
            let says_why = is_bare && Symptom::NoDrain.cause_in(&other.what).is_some();
            other.subject == reason.subject && (other.concern < reason.concern || says_why)
        };
        let better =
            |aside: &Reason| aside.subject == reason.subject && aside.concern <= reason.concern;
        SubjectKind::Node.is_kind_of(&reason.subject)
            && (reasons.iter().any(graver) || diagnostics.iter().any(better))
    };
    let mut merged_reasons: Vec<Reason> =
        reasons.iter().filter(|reason| !outdone(reason)).cloned().collect();
    for aside in diagnostics {
        let is_cordon = |it: &Reason| it.subject == aside.subject && it.what.starts_with(CORDONED);
        let is_known = is_cordon(&aside) && merged_reasons.iter().any(is_cordon);
        if !is_known && !merged_reasons.contains(&aside) {
            merged_reasons.push(aside);
        }
    }
    if merged_reasons.iter().any(|reason| matches!(reason.concern, Concern::BlockedDrain(_))) {
        merged_reasons.retain(|reason| {
            SubjectKind::Node.is_kind_of(&reason.subject) || !repeats_drains(reason)
        });
    }
    merged_reasons.sort_by(|a, b| a.concern.cmp(&b.concern));
    merged_reasons
}

/// Whether the reason only repeats the daemon's list of failed drains, which gives no cause.
fn repeats_drains(reason: &Reason) -> bool {
    let count = |text: &str| reason.what.matches(text).count();
    let drains = count("failed to drain node");
    drains > 0 && drains == count("is reporting: ")
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, condition, healthy, operator};
    use windlass_cluster::views::Status;

    use super::*;

    #[test]
    fn healthy_cluster_has_no_diagnostics() {
        let mut diagnostics = Diagnostics::default();
        assert_eq!(diagnostics.look(&healthy()), []);
        assert_eq!(diagnostics.look(&Snapshot { now: at(300), ..healthy() }), []);
    }

    #[test]
    fn unhealthy_operator_is_reported_after_five_minutes() {
        let check = |minutes: i64, expect: &[&str]| {
            let mut snapshot = healthy();
            operator(&mut snapshot, "dns", |dns| {
                let mut degraded = condition("Degraded", Status::True, "pods are missing");
                degraded.last_transition_time = Some(at(-minutes).to_datetime());
                dns.status.conditions[2] = degraded;
            });
            let found = Diagnostics::default().look(&snapshot);
            assert_eq!(found.iter().map(ToString::to_string).collect::<Vec<_>>(), expect);
        };
        check(4, &[]);
        check(
            6,
            &["slow: operator dns is degraded: pods are missing (since 2026-03-01 11:54:00Z)"],
        );
        check(41, &["!! operator dns is degraded: pods are missing (since 2026-03-01 11:19:00Z)"]);
    }

    #[test]
    fn reports_most_severe_reason_per_node_without_duplicates() {
        let reason = |subject: &str, what: &str, concern: Concern| {
            Reason::waiting(subject, what).graded(concern)
        };
        let verdict = [
            reason("node a", "is not ready", Concern::Waiting),
            reason("pool worker", "is moving", Concern::Waiting),
            reason("operator dns", "is degraded", Concern::Broken),
        ];
        let diagnostics = vec![
            reason("operator dns", "is degraded", Concern::Broken),
            reason("node a", "does not come back", Concern::Broken),
            reason("pool worker", "has another target", Concern::Odd),
        ];
        let lines: Vec<String> =
            merged(&verdict, diagnostics).iter().map(ToString::to_string).collect();
        assert_eq!(
            lines,
            [
                "!! operator dns is degraded",
                "!! node a does not come back",
                "note: pool worker has another target",
                "pool worker is moving"
            ]
        );
    }
}
