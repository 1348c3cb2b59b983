//! Turns an event into a decision against a run, or about a part of it.
//!
//! Journals have only an author and a reason for it, so windlass marks its own pauses and cancels
//! in the reason. A person's reason that looks like such a mark is recorded in quotes.

use windlass_engine::control::{WITHDRAWAL_SIGNAL, WithdrawnApproval};
use windlass_engine::{Event, Json};
use windlass_workflows::DESPITE_GATE;
use windlass_workflows::calendar::{CALENDAR_SIGNAL, CalendarChange};
use windlass_workflows::fleet::{
    CALENDARS_SIGNAL, CLUSTER_SIGNAL, ClusterAction, ClusterOverride, FleetCalendars,
    is_change_gate,
};
use windlass_workflows::recorded::{is_adoption_pause, is_own_pause};

use super::author::fleet_of;
use super::texts::{FILE_CHANGED, is_hand_over};

const STOP: &str = " (stop ";

/// How the reasons begin with which a fleet passes on a person's no.
const PASSED_ON: [&str; 3] =
    ["its fleet was cancelled", "its fleet was rejected", "its cluster was skipped"];

/// How the gates begin after which a cluster's run goes on, whatever the answer.
const OPTIONAL_GATES: [&str; 5] =
    ["deadline-", DESPITE_GATE, "overrun-", "reboot-again", "unpause-"];

pub fn rejection_ends_run(gate: &str) -> bool {
    !OPTIONAL_GATES.iter().any(|start| gate.starts_with(start)) && !is_change_gate(gate)
}

/// Whether the gate asks to accept what a recheck has found.
pub fn is_about_findings(gate: &str) -> bool {
    gate.starts_with(DESPITE_GATE)
}

/// A gate in a sentence. The plan names the others, but the name of that question tells a reader nothing.
pub fn gate_title(gate: &str) -> String {
    if is_about_findings(gate) {
        "the question about the preflight's findings".to_owned()
    } else {
        format!("gate {gate}")
    }
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Decision {
    pub kind: DecisionKind,
    pub origin: Origin,
    pub by: String,
    /// Without the id of the stop that a pause obeys.
    pub reason: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum DecisionKind {
    Pause,
    Cancel,
    Reject {
        gate: String,
        ends_run: bool,
    },
    /// Takes back the approval of this gate.
    Withdraw(String),
    Reschedule,
    /// Skips a step, or marks it as done.
    OverrideStep,
    /// Leaves the cluster with this name out of a fleet.
    SkipCluster(String),
    RetryCluster,
}

/// Whose decision an event records.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Origin {
    Person,
    /// A fleet passes on what a person has decided in the fleet's run.
    Fleet,
    /// A pause obeys the stop with this id on the cluster's list.
    List(String),
    /// `apply` makes room for a new run.
    Replacement,
    /// Windlass has another purpose of its own.
    Windlass,
}

impl Decision {
    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are no decision")]
    pub fn of(event: &Event) -> Option<Self> {
        Some(match event {
            Event::RunPaused { by, reason } => Self::of_pause(by, reason),
            Event::CancelRequested { by, reason } => {
                let mut cancel = Self::new(DecisionKind::Cancel, by, reason.clone());
                if reason.as_deref().is_some_and(marks_replacement) {
                    cancel.origin = Origin::Replacement;
                }
                cancel
            }
            Event::GateRejected { gate, by, reason } => {
                let kind =
                    DecisionKind::Reject { gate: gate.clone(), ends_run: rejection_ends_run(gate) };
                Self::new(kind, by, reason.clone())
            }
            Event::StepSkipped { by, reason, .. } | Event::StepMarkedDone { by, reason, .. } => {
                Self::new(DecisionKind::OverrideStep, by, Some(reason.clone()))
            }
            Event::SignalReceived { signal, payload, by } => Self::of_signal(signal, payload, by)?,
            _ => return None,
        })
    }

    /// Whether the cluster's list must get it, if it is a pause or ends the run.
    pub fn is_for_list(&self) -> bool {
        matches!(self.origin, Origin::Person | Origin::Fleet)
    }

    fn new(kind: DecisionKind, by: &str, reason: Option<String>) -> Self {
        let origin = if fleet_of(by).is_some() {
            let reason = reason.as_deref().unwrap_or_default();
            if PASSED_ON.iter().any(|start| reason.starts_with(start)) {
                Origin::Fleet
            } else {
                Origin::Windlass
            }
        } else {
            Origin::Person
        };
        Self { kind, origin, by: by.to_owned(), reason }
    }

    fn of_pause(by: &str, reason: &str) -> Self {
        let mut pause = Self::new(DecisionKind::Pause, by, Some(reason.to_owned()));
        // First, because an adoption's pause ends with the pause that the run had before.
        if let Some((words, id)) = obeyed_in(reason) {
            pause.origin = Origin::List(id.to_owned());
            pause.reason = Some(words.to_owned());
        } else if is_own_pause(by, reason) {
            pause.origin = Origin::Windlass;
        } else if reason == FILE_CHANGED {
            pause.origin = Origin::Replacement;
        }
        pause
    }

    /// A payload that can't be read is a decision all the same.
    fn of_signal(signal: &str, payload: &Json, by: &str) -> Option<Self> {
        let (kind, reason) = match signal {
            CALENDAR_SIGNAL => {
                let change = payload.to::<CalendarChange>().ok();
                (DecisionKind::Reschedule, change.and_then(|it| it.reason))
            }
            CALENDARS_SIGNAL => {
                let change = payload.to::<FleetCalendars>().ok();
                (DecisionKind::Reschedule, change.and_then(|it| it.reason))
            }
            WITHDRAWAL_SIGNAL => match payload.to::<WithdrawnApproval>() {
                Ok(withdrawn) => (DecisionKind::Withdraw(withdrawn.gate), withdrawn.reason),
                Err(_) => (DecisionKind::Withdraw(String::new()), None),
            },
            CLUSTER_SIGNAL => match payload.to::<ClusterOverride>() {
                Ok(skip) if skip.action == ClusterAction::Skip => {
                    let kind = DecisionKind::SkipCluster(skip.cluster);
                    return Some(Self::new(kind, &skip.by, Some(skip.reason)));
                }
                other => (DecisionKind::RetryCluster, other.ok().map(|it| it.reason)),
            },
            _ => return None,
        };
        Some(Self::new(kind, by, reason))
    }

    /// `cancelled by ana: bad release`
    pub fn describe(&self, what: &str) -> String {
        match &self.reason {
            Some(reason) => format!("{what} by {}: {reason}", self.by),
            None => format!("{what} by {}", self.by),
        }
    }
}

/// A person's reason for a pause or cancel, as it is recorded.
pub fn persons_reason(reason: &str) -> String {
    let words = reason.trim();
    if obeyed_in(words).is_some() || marks_replacement(words) || is_adoption_pause(words) {
        format!("\"{words}\"")
    } else {
        reason.to_owned()
    }
}

/// The reason for a pause that was given on the cluster.
pub fn obeying(reason: &str, stop: &str) -> String {
    format!("{}{STOP}{stop})", persons_reason(reason))
}

/// The inverse of [`obeying`]: the reason, and the id of the stop.
fn obeyed_in(reason: &str) -> Option<(&str, &str)> {
    reason.strip_suffix(')')?.rsplit_once(STOP)
}

/// The reason of a pause as the person gave it, wherever that was.
pub fn given_reason(reason: &str) -> &str {
    obeyed_in(reason).map_or(reason, |(given, _)| given)
}

fn marks_replacement(reason: &str) -> bool {
    reason == FILE_CHANGED || is_hand_over(reason)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const FLEET: &str = "fleet 01900000-0000-7000-8000-000000000001";
    const PAUSE: &str = "RunPaused";
    const CANCEL: &str = "CancelRequested";

    fn decision(event: &Value) -> Decision {
        Decision::of(&serde_json::from_str(&event.to_string()).unwrap()).unwrap()
    }

    fn origin(event: &str, by: &str, reason: &str) -> Origin {
        decision(&json!({event: {"by": by, "reason": reason}})).origin
    }

    #[test]
    fn marks_are_read_as_released_and_no_persons_reason_is_one() {
        let replaced = "replaced by apply, since its file has changed";
        let handed_over = format!("handed over to a new fleet: {replaced}");
        let adopted = "adopted from a replica that may lack the last steps";
        let quoted = format!("{adopted}; before, it was paused by ben: why (stop inc-1)");
        let listed = |id: &str| Origin::List(id.to_owned());
        for (event, reason, marked) in [
            (PAUSE, "why (really) (stop pause-1)", listed("pause-1")),
            (PAUSE, &quoted, listed("inc-1")),
            (PAUSE, adopted, Origin::Windlass),
            (PAUSE, replaced, Origin::Replacement),
            (CANCEL, replaced, Origin::Replacement),
            (CANCEL, &handed_over, Origin::Replacement),
        ] {
            assert_eq!(origin(event, "ana", reason), marked, "{reason}");
            for typed in [reason, &format!(" {reason} ")] {
                let recorded = persons_reason(typed);
                assert_eq!(origin(event, "ana", &recorded), Origin::Person, "{typed}");
                assert_eq!(persons_reason(&recorded), recorded);
                assert_eq!(origin(PAUSE, "ana", &obeying(typed, "a")), listed("a"));
            }
        }
        assert_eq!(obeying("why (really)", "a"), "why (really) (stop a)");
    }

    #[test]
    fn authors_are_read_as_released() {
        for (event, by, reason, expected) in [
            (PAUSE, "ana", "not tonight", Origin::Person),
            (PAUSE, "windlass repair", "cut", Origin::Windlass),
            (PAUSE, FLEET, "its fleet was replaced", Origin::Windlass),
            (CANCEL, FLEET, "part of fleet night", Origin::Windlass),
            (CANCEL, FLEET, "its cluster was skipped by b", Origin::Fleet),
            (CANCEL, "ana", "its fleet was cancelled", Origin::Person),
        ] {
            assert_eq!(origin(event, by, reason), expected, "{by}: {reason}");
        }
    }

    #[test]
    fn only_its_gate_says_whether_a_rejection_ends_the_run() {
        for (gate, ends_run) in [
            ("release-pool-worker", true),
            ("wave-2", true),
            ("deadline-1", false),
            ("despite-1", false),
            ("changed-east-1a2b3c4d", false),
        ] {
            let event = json!({"GateRejected": {"gate": gate, "by": "a", "reason": FILE_CHANGED}});
            let Decision { kind, origin, .. } = decision(&event);
            let gate = gate.to_owned();
            assert_eq!(kind, DecisionKind::Reject { gate, ends_run });
            assert_eq!(origin, Origin::Person);
        }
    }
}
