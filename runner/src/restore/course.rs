//! A run's position, and whether its history still leads there.
//!
//! Only events that must not be lost count: a step that writes, a person's decision against
//! something, and the end. To lose any other is no worse than a crash.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_engine::{CommandId, Effect, Event, OpenRun, Pause, Record, Timestamp};
use windlass_history::run::kind::RunKind;
use windlass_history::run::recorded::{
    Decision, DecisionKind, EndCause, is_repair, is_restore_check, replica_in,
};
use windlass_workflows::DESPITE_GATE;

/// As it is stored on a lease. The time comes first, so that older ones sort first.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "they are fields on the lease")]
pub(super) struct RunPosition {
    #[serde(flatten)]
    event: EventMark,
    what: RunMilestone,
    /// How often the run was adopted from a replica or repaired. Each accepts a loss on purpose.
    #[serde(default)]
    era: u32,
    /// Its last pause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pause: Option<EventMark>,
    /// It was cancelled or rejected, which `what` forgets with the first step that reverts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    stopped: bool,
    /// The last change of its calendar, which `what` forgets too.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    calendar: Option<EventMark>,
    /// The same for the last approval that was withdrawn.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    withdrawal: Option<EventMark>,
    /// A person has ended it in a journal that was behind. No other copy of it may go on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    abandoned: bool,
    /// Its history is complete. `what` shows a cancel from the request on. Release 0.4 lacks this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    ended: bool,
    /// It is a fleet's, whose end no lease shows. Release 0.5 lacks this.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    fleet: bool,
}

/// The time tells an event from the one that takes its place after a restore.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct EventMark {
    at: Timestamp,
    seq: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum RunMilestone {
    #[default]
    Started,
    Wrote,
    Overridden,
    Rescheduled,
    Withdrawn,
    Rejected,
    Cancelled,
    Completed,
    Failed,
    /// Of a newer build.
    #[serde(other)]
    Other,
}

/// What a history lacks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LostEvents {
    /// Only a pause, and what followed it without consequence.
    Pause,
    Progress,
}

/// Folds a history.
#[derive(Default)]
pub(super) struct RunCourse {
    pub(super) position: RunPosition,
    /// The pause that the run has, or had when it was held.
    pub(super) pause: Option<Pause>,
    pub(super) has_steps: bool,
    was_rejected: bool,
    writing: BTreeSet<CommandId>,
    hold: Option<EventMark>,
    /// What is left of the witness's position: each part goes when the history has it.
    missing_event: Option<EventMark>,
    missing_pause: Option<EventMark>,
    missing_calendar: Option<EventMark>,
    missing_withdrawal: Option<EventMark>,
    witness: RunPosition,
}

impl RunPosition {
    /// `None` for a text that windlass did not write.
    pub(super) fn parse(text: &str) -> Option<Self> {
        serde_json::from_str(text).ok()
    }

    pub(super) fn text(&self) -> String {
        // It has only numbers and names.
        serde_json::to_string(self).unwrap_or_default()
    }

    /// Whether it shows what a person did, which no write to the cluster may follow.
    pub(super) fn is_decision(&self) -> bool {
        use RunMilestone::{Cancelled, Overridden, Rejected, Rescheduled, Withdrawn};
        matches!(self.what, Overridden | Rescheduled | Withdrawn | Rejected | Cancelled)
            || self.pause.is_some_and(|pause| pause.seq > self.event.seq)
    }

    /// Whether a person has paused the run, or said no to it or to a part of it.
    pub(super) fn is_stop(&self) -> bool {
        self.is_decision() || self.is_final_stop()
    }

    /// Whether the run was cancelled or rejected.
    pub(super) fn is_final_stop(&self) -> bool {
        self.stopped && self.what != RunMilestone::Completed
    }

    pub(super) fn is_cancellation(&self) -> bool {
        self.what == RunMilestone::Cancelled
    }

    /// The time of the last event that it shows.
    pub(super) fn at(&self) -> Timestamp {
        let paused = self.pause.map_or(self.event.at, |pause| pause.at);
        self.event.at.max(paused)
    }

    /// The last position of a history that [is a decision](Self::is_decision).
    pub(super) fn of_last_decision(history: &[Record]) -> Option<Self> {
        let mut course = RunCourse::default();
        let mut last = None;
        for record in history {
            course.apply(record.seq, record.at, &record.event);
            if course.position.is_decision() {
                last = Some(course.position);
            }
        }
        last
    }

    /// Whether it is at least as far as another position of the same history.
    pub(super) fn has(&self, other: &Self) -> bool {
        let pause = |position: &Self| position.pause.map(|pause| pause.seq);
        self.era == other.era && self.event.seq >= other.event.seq && pause(self) >= pause(other)
    }

    /// What a history puts on a lease that has `found`. One that is behind only adds its end.
    pub(super) fn to_publish(history: &[Record], found: Option<&str>) -> Option<Self> {
        let witness = found.and_then(Self::parse);
        let course = RunCourse::of(history, witness);
        if !course.is_stale() {
            return Some(course.position);
        }
        let has_ended = history.last().is_some_and(|last| last.event.ends_run());
        // In a later era the run is another journal's.
        let ours = witness.filter(|it| has_ended && it.era == course.position.era)?;
        Some(Self { abandoned: true, ..ours })
    }

    /// Of the positions that several leases have, the one of which the history lacks most.
    pub(super) fn furthest(history: &[Record], all: impl Iterator<Item = Self>) -> Option<Self> {
        all.max_by_key(|witness| {
            let course = RunCourse::of(history, Some(*witness));
            let lacks_progress = course.lost() == Some(LostEvents::Progress);
            let pause = witness.pause.map(|pause| pause.at);
            (lacks_progress, course.is_stale(), witness.event.at, pause)
        })
    }
}

/// What the lease says of a run, if a replica's history lacks that. A step can be on the lease while
/// it still waits for a required replica, so there only a stop or the end proves a loss.
pub(crate) fn lacked_position(
    history: &[Record],
    on_lease: &str,
    is_required: bool,
) -> Option<String> {
    let witness = RunPosition::parse(on_lease)?;
    let may_wait = is_required && witness.what == RunMilestone::Wrote && !witness.is_stop();
    let course = RunCourse::of(history, Some(witness));
    let has_lost_word = course.missing_calendar.is_some()
        || course.missing_withdrawal.is_some()
        || witness.abandoned;
    if !course.is_stale() || (may_wait && !has_lost_word) {
        return None;
    }
    let unsaid = course.missing_calendar.filter(|mark| *mark != witness.event);
    let calendar = unsaid.map(|mark| format!("had its calendar changed {mark}, and "));
    let unsaid = course.missing_withdrawal.filter(|mark| *mark != witness.event);
    let withdrawal = unsaid.map(|mark| format!("had an approval withdrawn {mark}, and "));
    let earlier: String = calendar.into_iter().chain(withdrawal).collect();
    Some(format!("{earlier}{witness}"))
}

/// Whether windlass wrote this position, so that a history can be compared with it.
pub(crate) fn is_position(on_lease: &str) -> bool {
    RunPosition::parse(on_lease).is_some()
}

/// How a run has ended, by its position. `has_ended` if that is known otherwise, and only the outcome
/// is wanted.
pub(crate) fn end_in(on_lease: &str, has_ended: bool) -> Option<EndCause> {
    let position = RunPosition::parse(on_lease)?;
    let has_ended = has_ended || position.ended;
    match position.what {
        _ if position.abandoned => Some(EndCause::Abandoned),
        RunMilestone::Completed => Some(EndCause::Completed),
        RunMilestone::Failed => Some(EndCause::Failed),
        RunMilestone::Cancelled => has_ended.then_some(EndCause::Cancelled),
        RunMilestone::Rejected => has_ended.then_some(EndCause::Failed),
        RunMilestone::Started
        | RunMilestone::Wrote
        | RunMilestone::Overridden
        | RunMilestone::Rescheduled
        | RunMilestone::Withdrawn
        | RunMilestone::Other => None,
    }
}

#[cfg(test)]
pub(crate) fn position_of(history: &[Record]) -> String {
    RunCourse::of(history, None).position.text()
}

/// The time of the last event that a position shows. `None` for that of a fleet, which would look
/// like a run that stays open on the cluster for ever.
pub(crate) fn cluster_run_time(on_lease: &str) -> Option<Timestamp> {
    let position = RunPosition::parse(on_lease)?;
    (!position.fleet).then(|| position.at())
}

/// Whether the run was paused after the end of this history.
pub(crate) fn lacks_pause(history: &[Record], on_lease: &str) -> bool {
    let course = RunCourse::of(history, RunPosition::parse(on_lease));
    course.is_stale() && course.missing_pause.is_some()
}

/// Whether an approval was withdrawn after the end of this history. The lease does not say which.
pub(crate) fn lacks_withdrawal(history: &[Record], on_lease: &str) -> bool {
    let course = RunCourse::of(history, RunPosition::parse(on_lease));
    course.is_stale() && course.missing_withdrawal.is_some()
}

impl fmt::Display for RunPosition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let what = match self.what {
            RunMilestone::Started => "was started",
            RunMilestone::Wrote => "started a step that changes the cluster",
            RunMilestone::Overridden => "had a step or cluster overridden",
            RunMilestone::Rescheduled => "had its calendar changed",
            RunMilestone::Withdrawn => "had an approval withdrawn",
            RunMilestone::Rejected => "was rejected",
            RunMilestone::Cancelled => "was cancelled",
            RunMilestone::Completed => "completed",
            RunMilestone::Failed => "failed",
            RunMilestone::Other => "went on",
        };
        write!(f, "{what} {}", self.event)?;
        if let Some(pause) = self.pause.filter(|pause| pause.seq > self.event.seq) {
            write!(f, ", and was paused {pause}")?;
        }
        if self.abandoned {
            write!(f, ", and was then ended in a restored journal")?;
        }
        Ok(())
    }
}

impl fmt::Display for EventMark {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = self.at.to_datetime().format("%Y-%m-%d %H:%M UTC");
        write!(f, "at event {} ({at})", self.seq)
    }
}

/// `at event 12 (2026-03-02 06:00 UTC)`
pub(super) fn last_event(run: &OpenRun) -> impl fmt::Display {
    EventMark { at: run.last_at, seq: run.next_seq - 1 }
}

impl RunCourse {
    /// `witness` must have been read before the history.
    pub(super) fn against(witness: Option<RunPosition>) -> Self {
        Self {
            missing_event: witness.map(|it| it.event),
            missing_pause: witness.and_then(|it| it.pause),
            missing_calendar: witness.and_then(|it| it.calendar),
            missing_withdrawal: witness.and_then(|it| it.withdrawal),
            witness: witness.unwrap_or_default(),
            ..Self::default()
        }
    }

    pub(super) fn of(history: &[Record], witness: Option<RunPosition>) -> Self {
        let mut course = Self::against(witness);
        for record in history {
            course.apply(record.seq, record.at, &record.event);
        }
        course
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others may be lost")]
    pub(super) fn apply(&mut self, seq: u64, at: Timestamp, event: &Event) {
        let mark = EventMark { at, seq };
        self.missing_event.take_if(|missing| *missing == mark);
        self.missing_pause.take_if(|missing| *missing == mark);
        self.missing_withdrawal.take_if(|missing| *missing == mark);
        self.missing_calendar.take_if(|missing| *missing == mark);
        match event {
            Event::RunStarted { workflow, .. } => {
                self.position.fleet = RunKind::of_workflow(workflow) == RunKind::Fleet;
            }
            Event::GateRejected { gate, .. } if !gate.starts_with(DESPITE_GATE) => {
                self.was_rejected = true;
            }
            // A copy from another journal has lost nothing.
            Event::RunAdopted { from, .. } if replica_in(from).is_some() => self.position.era += 1,
            Event::RunPaused { by, .. } if is_restore_check(by) => self.hold = Some(mark),
            Event::RunPaused { by, reason } => {
                self.position.era += u32::from(is_repair(by));
                self.position.pause = Some(mark);
                self.pause = Some(Pause { by: by.clone(), reason: reason.clone(), since: at });
            }
            Event::RunUnpaused { .. } | Event::CancelRequested { .. } => self.pause = None,
            Event::ActivityScheduled { command, class, .. } => {
                self.has_steps = true;
                // A fleet's steps show in the positions of its clusters' runs.
                if *class != Effect::Observe && !self.position.fleet {
                    self.writing.insert(*command);
                }
            }
            Event::ActivityCompleted { command, .. } | Event::ActivityFailed { command, .. } => {
                self.writing.remove(command);
            }
            _ => {}
        }
        if let Some(what) = self.milestone(event) {
            (self.position.event, self.position.what) = (mark, what);
            self.position.ended = event.ends_run();
            self.position.stopped |=
                matches!(what, RunMilestone::Cancelled | RunMilestone::Rejected);
            if what == RunMilestone::Rescheduled {
                self.position.calendar = Some(mark);
            } else if what == RunMilestone::Withdrawn {
                self.position.withdrawal = Some(mark);
            }
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others may be lost")]
    fn milestone(&self, event: &Event) -> Option<RunMilestone> {
        Some(match event {
            Event::RunStarted { .. } => RunMilestone::Started,
            Event::ActivityScheduled { command, .. } | Event::ActivityStarted { command, .. }
                if self.writing.contains(command) =>
            {
                RunMilestone::Wrote
            }
            Event::RunCancelled { .. } => RunMilestone::Cancelled,
            Event::RunCompleted { .. } if !self.position.fleet => RunMilestone::Completed,
            Event::RunFailed { .. } if self.was_rejected => RunMilestone::Rejected,
            Event::RunFailed { .. } if !self.position.fleet => RunMilestone::Failed,
            _ => return self.milestone_of(&Decision::of(event)?.kind),
        })
    }

    /// Released positions count each cancel and rejection, also one that is no stop on the list.
    fn milestone_of(&self, decision: &DecisionKind) -> Option<RunMilestone> {
        match decision {
            DecisionKind::Pause => None,
            DecisionKind::Cancel => Some(RunMilestone::Cancelled),
            DecisionKind::Reject { .. } => Some(RunMilestone::Rejected),
            DecisionKind::Withdraw(_) => Some(RunMilestone::Withdrawn),
            DecisionKind::Reschedule => Some(RunMilestone::Rescheduled),
            DecisionKind::OverrideStep => Some(RunMilestone::Overridden),
            DecisionKind::SkipCluster(_) | DecisionKind::RetryCluster => {
                self.position.fleet.then_some(RunMilestone::Overridden)
            }
        }
    }

    pub(super) fn lost(&self) -> Option<LostEvents> {
        if self.witness.era < self.position.era {
            return None;
        }
        if self.missing_event.is_some() || self.witness.abandoned {
            return Some(LostEvents::Progress);
        }
        self.missing_pause.map(|_| LostEvents::Pause)
    }

    /// Whether the run must not go on. A lost pause counts until the run has been paused again. A
    /// hold is not enough, since it may have been lifted while the cluster was away.
    pub(super) fn is_stale(&self) -> bool {
        let pauses = self.position.pause.zip(self.missing_pause);
        let is_paused_again = pauses.is_some_and(|(last, missing)| last.at >= missing.at);
        self.lost().is_some_and(|lost| lost == LostEvents::Progress || !is_paused_again)
    }

    /// Whether the restore that lost these events is known already.
    pub(super) fn was_held_since(&self, witness: &RunPosition) -> bool {
        self.hold.is_some_and(|hold| hold.at >= witness.event.at)
    }

    /// Whether it was held at event `seq` or later.
    pub(super) fn was_held_from(&self, seq: u64) -> bool {
        self.hold.is_some_and(|hold| hold.seq >= seq)
    }
}

#[cfg(test)]
mod tests {
    use windlass_engine::RunId;
    use windlass_engine::control::WITHDRAWAL_SIGNAL;
    use windlass_workflows::calendar::CALENDAR_SIGNAL;

    use super::*;

    /// One letter for each event. A capital one is the same event, an hour later.
    fn history(letters: &str) -> Vec<Record> {
        let event = |letter: char| {
            let step = |class: &str| {
                serde_json::json!({"ActivityScheduled": {
                    "command": 1, "activity": "a", "class": class, "input": null, "summary": "",
                    "site": "",
                }})
            };
            let pause = |by: &str| serde_json::json!({"RunPaused": {"by": by, "reason": "r"}});
            let adopted = |from: &str| serde_json::json!({"RunAdopted": {"from": from, "host": "h", "by": "ana"}});
            match letter {
                's' => serde_json::json!({"RunStarted": {
                    "workflow": "w", "revision": 1, "build": "1", "input": null, "by": "ana",
                }}),
                'w' => step("once"),
                'o' => step("observe"),
                'r' => serde_json::json!({"ActivityStarted": {"command": 1, "attempt": 2}}),
                'c' => serde_json::json!({"CancelRequested": {"by": "ana"}}),
                'e' => serde_json::json!({"RunCancelled": {"error": "ended"}}),
                'k' => serde_json::json!({"SignalReceived": {
                    "signal": CALENDAR_SIGNAL, "payload": null, "by": "ana",
                }}),
                'x' => serde_json::json!({"SignalReceived": {
                    "signal": WITHDRAWAL_SIGNAL, "payload": null, "by": "ana",
                }}),
                'd' => serde_json::json!({"GateRejected": {"gate": "deadline-1", "by": "ana"}}),
                'p' => pause("ana"),
                'h' => pause("windlass restore check"),
                'f' => pause("windlass repair"),
                'a' => adopted("mirror m"),
                'j' => adopted("journal j"),
                _ => serde_json::json!({"NoteAdded": {"by": "ana", "text": "n"}}),
            }
        };
        let record = |(seq, letter): (u8, char)| Record {
            global: 0,
            run: RunId::of_key("test", "run"),
            seq: seq.into(),
            at: Timestamp::from_micros(
                i64::from(seq) + i64::from(letter.is_uppercase()) * 3_600_000_000,
            ),
            event: serde_json::from_value(event(letter.to_ascii_lowercase())).unwrap(),
        };
        (1..).zip(letters.chars()).map(record).collect()
    }

    #[test]
    fn a_history_is_stale_only_if_it_lacks_what_matters() {
        use LostEvents::{Pause, Progress};
        for (witnessed, journal, lost, is_stale) in [
            ("swo", "swo", None, false),
            // A crash between the append and the lease's write.
            ("sw", "swwc", None, false),
            ("swnor", "sw", Some(Progress), true),
            ("sorn", "s", None, false),
            ("sow", "so", Some(Progress), true),
            ("swr", "sw", Some(Progress), true),
            ("soc", "so", Some(Progress), true),
            ("sok", "so", Some(Progress), true),
            ("s", "", Some(Progress), true),
            // The journal has grown past the position, or has the run a second time.
            ("sow", "soNNN", Some(Progress), true),
            ("sw", "SW", Some(Progress), true),
            ("sow", "soH", Some(Progress), true),
            ("sop", "so", Some(Pause), true),
            ("sop", "soH", Some(Pause), true),
            ("sop", "soHP", Some(Pause), false),
            ("spnp", "spH", Some(Pause), true),
            ("sow", "soPJ", Some(Progress), true),
            ("sw", "swPJ", None, false),
            ("sow", "soF", None, false),
            ("sow", "soA", None, false),
            ("soAW", "so", Some(Progress), true),
            ("soFNW", "soFN", Some(Progress), true),
        ] {
            let text = RunCourse::of(&history(witnessed), None).position.text();
            let course = RunCourse::of(&history(journal), RunPosition::parse(&text));
            let found = (course.lost(), course.is_stale());
            assert_eq!(found, (lost, is_stale), "{witnessed} in {journal}");
            let lacked = lacked_position(&history(journal), &text, false);
            assert_eq!(lacked.is_some(), is_stale, "{witnessed} in {journal}");
        }
    }

    fn position(letters: &str) -> RunPosition {
        RunPosition::parse(&RunCourse::of(&history(letters), None).position.text()).unwrap()
    }

    #[test]
    fn a_pause_is_a_stop_and_a_cancellation_stays_one() {
        for (letters, is_stop) in [("sw", false), ("swp", true), ("spw", false), ("swcw", true)] {
            assert_eq!(position(letters).is_stop(), is_stop, "{letters}");
            let lacked = lacked_position(&history("s"), &position(letters).text(), true);
            assert_eq!(lacked.is_some(), is_stop, "{letters} in a required replica");
        }
    }

    #[test]
    fn a_lost_change_of_the_calendar_is_named_whatever_followed_it() {
        for (witnessed, replica, count) in [("sk", "s", 1), ("skw", "s", 1), ("skw", "sk", 0)] {
            let lacked = lacked_position(&history(replica), &position(witnessed).text(), true);
            let named = lacked.unwrap_or_default().matches("calendar").count();
            assert_eq!(named, count, "{witnessed} in {replica}");
        }
    }

    #[test]
    fn the_end_in_a_journal_that_is_behind_holds_for_every_copy_of_the_run() {
        let publish = |journal: &str, lease: &str| {
            RunPosition::to_publish(&history(journal), Some(&position(lease).text()))
        };
        assert_eq!(publish("swc", "sw"), Some(position("swc")));
        assert_eq!(publish("sC", "sow"), None);
        assert_eq!(publish("sHE", "soAW"), None);
        let ended = publish("sHE", "sow").unwrap();
        assert!(!ended.is_stop(), "`apply` may start the work again");
        let lacked = lacked_position(&history("sow"), &ended.text(), true).unwrap();
        assert!(lacked.ends_with("ended in a restored journal"), "{lacked}");
    }

    #[test]
    fn a_lease_has_a_decision_from_its_event_on() {
        for (lease, journal, has) in [
            ("sw", "swc", false),
            ("swc", "swcw", true),
            ("swcw", "swc", true),
            ("sw", "swp", false),
            ("swp", "swpnp", false),
            ("swpw", "swp", true),
            ("swwwww", "sAc", false),
        ] {
            let decision = RunPosition::of_last_decision(&history(journal)).unwrap();
            assert_eq!(position(lease).has(&decision), has, "{journal} on {lease}");
        }
    }

    #[test]
    fn a_lost_withdrawal_is_named_whatever_followed_it() {
        for (witnessed, replica, count) in [("sx", "s", 1), ("sxw", "s", 1), ("sxw", "sx", 0)] {
            let lacked = lacked_position(&history(replica), &position(witnessed).text(), true);
            let named = lacked.unwrap_or_default().matches("withdrawn").count();
            assert_eq!(named, count, "{witnessed} in {replica}");
        }
    }

    #[test]
    fn the_lease_that_knows_most_counts() {
        for (leases, furthest) in [(["sp", "spnc", "spnp"], "spnc"), (["s", "spnp", "sp"], "spnp")]
        {
            let found = RunPosition::furthest(&history("spn"), leases.into_iter().map(position));
            assert_eq!(found, Some(position(furthest)));
        }
    }

    #[test]
    fn the_stored_form_begins_with_the_time() {
        let position = RunCourse::of(&history("swp"), None).position;
        let stored = r#"{"at":2,"seq":2,"what":"wrote","era":0,"pause":{"at":3,"seq":3}}"#;
        assert_eq!(position.text(), stored);
        let rejected = r#"{"at":2,"seq":2,"what":"rejected","era":0,"stopped":true}"#;
        assert_eq!(RunCourse::of(&history("sd"), None).position.text(), rejected);
        let newer = RunPosition::parse(r#"{"at":2,"seq":2,"what":"new","more":1}"#);
        assert_eq!(newer.map(|it| it.event), Some(position.event));
    }
}
