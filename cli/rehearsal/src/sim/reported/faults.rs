//! Turns the findings of a bug report into faults of the simulator.

use std::collections::HashSet;
use std::mem::discriminant;

use windlass_activities::condition::DrainObstacle;
use windlass_activities::condition::recorded::{SubjectKind, Symptom, refusal_reason};
use windlass_history::report::format::one_line;
use windlass_sim::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim::{ClusterShape, Scenario};
use windlass_workflows::{KURYR_TO_OVN, OVN_TO_SDN, SDN_TO_OVN};

use crate::bug_report::BugReport;
use crate::bug_report::unexpected::Unexpected;

/// A fault starts with its hop or rollout, and must still be there when the update gets to it.
/// These are the minutes that the simulator may take for a hop, and for a node.
const HOP_MINUTES: f64 = 75.0;
const NODE_MINUTES: f64 = 10.0;

/// A wait reports a fault up to this many minutes after its start.
const UNNOTICED_MINUTES: f64 = 25.0;

/// A fault that lasted longer than a week is as good as permanent.
const LONGEST_MINUTES: f64 = 7.0 * 24.0 * 60.0;

const NOTE_WIDTH: usize = 120;
const NOTES_OF_A_KIND: usize = 6;

/// Adds the faults that this cluster can have. Returns notes on what is carried over and what is not.
pub(in crate::sim) fn add_faults(
    report: &BugReport,
    shape: &ClusterShape,
    scenario: &mut Scenario,
) -> Vec<String> {
    let mut added = HashSet::new();
    let mut carried = Vec::new();
    let mut left = Vec::new();
    for found in &report.unexpected {
        if may_be_of_migration(found, &report.workflow) {
            left.push(found);
            continue;
        }
        let own = Scenario { world: Vec::from_iter(fault(found, shape)), ..Scenario::default() };
        match own.fitted(shape).world.pop() {
            Some(fault) if !is_consequence(found, &carried) => {
                if added.insert((&found.subject, found.update, discriminant(&fault))) {
                    scenario.world.push(fault);
                    carried.push(found);
                }
            }
            Some(_) => {}
            None => left.push(found),
        }
    }
    left.retain(|found| !carried.iter().any(|cause| repeats(found, cause)));
    [notes("carried over", &carried), notes("not carried over", &left)].concat()
}

fn notes(label: &str, all: &[&Unexpected]) -> Vec<String> {
    let mut notes = Vec::new();
    for found in all.iter().take(NOTES_OF_A_KIND) {
        let what = one_line(&found.what, NOTE_WIDTH);
        notes.push(format!("{label}: {}: {what}", found.subject));
    }
    if all.len() > NOTES_OF_A_KIND {
        notes.push(format!("{label}: {} more", all.len() - NOTES_OF_A_KIND));
    }
    notes
}

/// A migration's outage degrades operators and delays drains. The simulator does that by itself.
fn may_be_of_migration(found: &Unexpected, workflow: &str) -> bool {
    let is_delay = Symptom::NoDrain.is_in(&found.what) && found.until.is_some();
    [SDN_TO_OVN, OVN_TO_SDN, KURYR_TO_OVN].contains(&workflow)
        && (is_delay || SubjectKind::Operator.is_kind_of(&found.subject))
}

/// An operator is late because it is degraded, and two operators because of a node.
fn is_consequence(found: &Unexpected, carried: &[&Unexpected]) -> bool {
    carried.iter().any(|cause| {
        let is_late = found.subject == cause.subject && Symptom::Progressing.is_in(&found.what);
        let waits = ["machine-config", "network"]
            .iter()
            .any(|it| found.subject == SubjectKind::Operator.named(it))
            && SubjectKind::Node.is_kind_of(&cause.subject);
        (is_late || waits) && cause.until.is_none_or(|until| until >= found.at)
    })
}

/// The same blocked drain without its cause, or a timeout that quotes the fault.
fn repeats(found: &Unexpected, cause: &Unexpected) -> bool {
    let is_drain = found.subject == cause.subject && Symptom::NoDrain.is_in(&found.what);
    found.update == cause.update && (is_drain || found.what.contains(&cause.what))
}

fn fault(found: &Unexpected, shape: &ClusterShape) -> Option<WorldFault> {
    match SubjectKind::read(&found.subject) {
        Some((SubjectKind::Node, node)) => node_fault(found, node.to_owned(), shape),
        Some((SubjectKind::Operator, operator)) => operator_fault(found, operator.to_owned()),
        _ if found.code.as_deref() == Some("update-refused") => refusal(found),
        _ => None,
    }
}

fn node_fault(found: &Unexpected, node: String, shape: &ClusterShape) -> Option<WorldFault> {
    let mut pools = shape.nodes_by_pool().into_iter();
    let (pool, _) = pools.find(|(_, nodes)| nodes.contains(&node))?;
    let (when, minutes) = timing(found, pool != "master");
    let what = found.what.as_str();
    let obstacle = DrainObstacle::read(what);
    if obstacle == Some(DrainObstacle::Budget) {
        Some(WorldFault::DrainBlocked { when, node, minutes })
    } else if obstacle == Some(DrainObstacle::TerminatingPod) {
        Some(WorldFault::PodStuck { when, node, minutes })
    } else if Symptom::NotBack.is_in(what) {
        // These minutes count from the reboot.
        let minutes = lasted(found);
        Some(WorldFault::NodeStuck { when, node, minutes })
    } else if Symptom::Cordoned.is_in(what) {
        Some(WorldFault::NodeCordoned { when, node, minutes })
    } else {
        let reason = Symptom::ConfigFailed.cause_in(what)?.to_owned();
        Some(WorldFault::PoolDegraded { when, pool, reason, minutes })
    }
}

fn operator_fault(found: &Unexpected, operator: String) -> Option<WorldFault> {
    if Symptom::Progressing.is_in(&found.what) {
        return Some(WorldFault::OperatorSlow {
            when: with_update(found),
            operator,
            minutes: lasted(found).unwrap_or(LONGEST_MINUTES),
        });
    }
    let (when, minutes) = timing(found, true);
    Some(WorldFault::OperatorDegraded {
        when,
        operator,
        reason: "Reported".to_owned(),
        message: Symptom::Degraded.cause_in(&found.what)?.to_owned(),
        minutes,
    })
}

fn refusal(found: &Unexpected) -> Option<WorldFault> {
    let reasons = [
        ("RetrievePayload", PayloadFailure::RetrievePayload),
        ("VerifyPayloadVersion", PayloadFailure::VerifyPayloadVersion),
        ("LoadPayload", PayloadFailure::LoadPayload),
    ];
    let (_, reason) =
        reasons.into_iter().find(|(name, _)| found.what.contains(&refusal_reason(name)))?;
    Some(WorldFault::UpdateRefused {
        when: with_update(found),
        reason,
        version: None,
        minutes: lasted(found),
    })
}

/// When a fault starts, and for how many minutes.
fn timing(found: &Unexpected, may_be_in_rollout: bool) -> (When, Option<f64>) {
    let (when, lead) = if may_be_in_rollout && found.nodes_started > 0 {
        let when = When { rollout: true, ..When::default() };
        (when, NODE_MINUTES * f64::from(found.nodes_started))
    } else {
        (with_update(found), HOP_MINUTES)
    };
    (when, lasted(found).map(|minutes| minutes + lead))
}

fn with_update(found: &Unexpected) -> When {
    When { update: (found.update > 0).then_some(found.update), ..When::default() }
}

/// `None` if the run never saw its end.
fn lasted(found: &Unexpected) -> Option<f64> {
    let seen = found.until?.since(found.at).as_secs_f64() / 60.0;
    Some(LONGEST_MINUTES.min(seen + UNNOTICED_MINUTES))
}
