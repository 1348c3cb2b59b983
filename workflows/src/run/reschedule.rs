//! Which calendar is in force, after the changes that people have made to it.

use windlass_activities::windows::{Blackout, Calendar, FindClose, FindMoreTime};
use windlass_engine::{Either, Gate, Timestamp, WorkflowResult};

use super::{NEWS, Run};
use crate::activities::{Activities, cards};
use crate::calendar::{self, CALENDAR_SIGNAL, CalendarChange};

pub(crate) const ACTIVITIES: &[Activities] =
    &[Activities::Conditional(cards! { windows::{FindClose, FindMoreTime} })];

#[derive(Default)]
pub(super) struct Changes {
    /// How many have been accepted or replaced.
    judged: usize,
    /// The calendar of the last one that was accepted.
    accepted: Option<Calendar>,
}

impl Run {
    /// How often a person has changed the calendar.
    pub(super) fn calendar_changes(&self) -> usize {
        self.unread(CALENDAR_SIGNAL).len()
    }

    /// Whether [`Self::accepted_calendar`] takes all of them into account.
    pub(super) fn has_judged_calendar(&self) -> bool {
        let judged = self.state().calendar.judged;
        judged == self.calendar_changes()
    }

    /// The calendar as far as its changes have been judged; `own` is that of the run's input.
    pub(super) fn accepted_calendar(&self, own: Option<&Calendar>) -> Option<Calendar> {
        let accepted = self.state().calendar.accepted.clone();
        accepted.or_else(|| own.cloned())
    }

    /// The calendar after all [changes](Self::calendar_changes). Asks if one gives more time.
    pub(super) async fn calendar_in_force(
        &self,
        own: Option<&Calendar>,
    ) -> WorkflowResult<Option<Calendar>> {
        loop {
            let accepted = self.accepted_calendar(own);
            let judged = self.state().calendar.judged;
            let Some(signal) = self.unread(CALENDAR_SIGNAL).into_iter().nth(judged) else {
                return Ok(accepted);
            };
            match signal.to::<CalendarChange>() {
                Ok(CalendarChange { windows, .. }) => {
                    if self.accepts(accepted, &windows, judged + 1).await? {
                        self.state().calendar.accepted = Some(windows);
                    }
                }
                Err(error) => self.notice(format!("a change of the calendar was ignored: {error}")),
            }
            self.state().calendar.judged = judged + 1;
        }
    }

    /// That of the last change, whether or not it has been judged.
    pub(super) fn newest_calendar(&self) -> Option<Calendar> {
        let signals = self.unread(CALENDAR_SIGNAL);
        // `calendar_in_force` reports those that can't be read.
        let newest: CalendarChange = signals.iter().rev().find_map(|it| it.to().ok())?;
        Some(newest.windows)
    }

    /// When a window closes under the newest calendar. Less time needs no approval.
    pub(super) async fn close_in_newest_calendar(
        &self,
        close: Timestamp,
    ) -> WorkflowResult<Timestamp> {
        let Some(windows) = self.newest_calendar() else {
            return Ok(close);
        };
        let found = self.step(FindClose { calendar: windows }).await?;
        Ok(found.unwrap_or(self.now()).min(close))
    }

    /// False if a newer change has replaced this one before it had its approval.
    async fn accepts(
        &self,
        accepted: Option<Calendar>,
        wanted: &Calendar,
        number: usize,
    ) -> WorkflowResult<bool> {
        // A run without a calendar has all the time there is.
        let Some(accepted) = accepted else {
            return Ok(true);
        };
        let mut lifted = accepted.blackouts.clone();
        lifted.retain(|blackout| !wanted.blackouts.contains(blackout));
        let compare = FindMoreTime { accepted, wanted: wanted.clone() };
        let Some(first) = self.step(compare).await? else {
            return Ok(true);
        };
        let name = calendar::gate(number);
        let is_answered = self.is_approved_in_advance(&name);
        if !is_answered && self.calendar_changes() > number {
            return Ok(false);
        }
        let question = format!(
            "Work in the changed calendar? It gives more time, first on {first}.\nIts windows: {} \
             ({}).{}{}\nNothing disruptive begins until you approve, or change the calendar again \
             with `windlass reschedule`. Rejecting ends the run.\n{NEWS}",
            wanted.summary(),
            wanted.zone,
            listed("It lifts or shortens these blackouts", &lifted),
            listed("Its blackouts", &wanted.blackouts)
        );
        // The gate `calendar-N` opens when a changed calendar gives the run more time.
        self.ask_unless_rescheduled(Gate::new(name, question), is_answered, number).await
    }

    /// Waits at a gate that closes by itself when the calendar has had more than `changes`. Returns
    /// whether it was approved.
    pub(super) async fn ask_unless_rescheduled(
        &self,
        gate: Gate,
        is_answered: bool,
        changes: usize,
    ) -> WorkflowResult<bool> {
        let news = self.more_unread(CALENDAR_SIGNAL, changes);
        let race = self.race(self.gate(gate), news);
        let answer = Box::pin(async {
            match race.await {
                Either::First(answer) => answer.map(|_| true),
                Either::Second(()) => Ok(false),
            }
        });
        self.rest_before_gate(is_answered).await?;
        self.wait_at(answer, is_answered).await
    }
}

/// A further line for a gate's text; empty without blackouts.
pub(super) fn listed(title: &str, blackouts: &[Blackout]) -> String {
    if blackouts.is_empty() {
        return String::new();
    }
    let days: Vec<String> = blackouts.iter().map(ToString::to_string).collect();
    format!("\n{title}: {}.", days.join(", "))
}
