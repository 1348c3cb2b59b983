//! Decides when to call a person about a run's needs.
//!
//! One message for each event floods people: a fault shows as several findings, flaps, and is found
//! at 03:00 although nothing depends on it until 22:00. So [`decide`] looks at all needs of one run
//! together, with a [`CallLog`] of what one target has been told. It has no I/O and no clock.
//!
//! 1. A need turns *urgent* an hour before its deadline, or at the start of the quiet hours in which
//!    that falls.
//! 2. A need that is no longer pending is *owed* a call if its event was not sent yet, or if it has
//!    turned urgent for this window. It is owed a reminder on the last morning before a window.
//! 3. A call names all needs, and carries the event of the most pressing one that is owed it.
//! 4. Urgent calls are 30 minutes apart. The others wait until four hours after the last call, and
//!    for the end of the quiet hours. The first call of an interrupting need skips both intervals.
//! 5. A need is forgotten once a runner has seen it absent for an hour. After the last one comes
//!    `resolved`, which waits for the morning unless a call was urgent. A need that begins anew an
//!    hour after a runner last knew of it counts as not sent.
//! 6. A runner that exits makes the calls that it owes.
//!
//! **While a runner lives, each due need has been sent at its present urgency, or waits out the
//! interval of an earlier call, or is not urgent and waits for the morning.** So whatever is due an
//! hour before its deadline is sent at least 30 minutes before it.
//!
//! A target that does not group gets each occurrence of a need as a message of its own, without
//! intervals and quiet hours. It gets a gate even while that is pending, and reminders only of
//! `blocked`.

mod log;
#[cfg(test)]
mod tests;

use std::time::Duration;

use windlass_activities::windows::Zone;
use windlass_engine::{RunId, Timestamp};
use windlass_history::run::needs::{NeedDeadline, NeedManner, NotifyEvent, RunNeed};

pub(super) use self::log::CallLog;
use self::log::SentNeed;
use super::policy::{CallPolicy, QuietHours};

/// A need turns urgent this long before its deadline.
const URGENT_LEAD: Duration = Duration::from_secs(3600);

/// It is half of [`URGENT_LEAD`], so an urgent call that has to wait is still in time.
const URGENT_INTERVAL: Duration = Duration::from_mins(30);

/// Between a call and the next one that is not urgent.
const INTERVAL: Duration = Duration::from_hours(4);

/// All that [`decide`] knows of a run.
pub(super) struct RunNeeds {
    pub(super) run: RunId,
    pub(super) needs: Vec<RunNeed>,
    /// When the next window opens.
    pub(super) next_window: Option<Timestamp>,
    /// The zone of its calendar, or else the machine's.
    pub(super) zone: Option<Zone>,
    pub(super) presence: RunnerPresence,
    pub(super) now: Timestamp,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum RunnerPresence {
    Stays,
    /// No later call is possible, because the runner exits, or the run has ended badly.
    Leaves,
    /// The run has completed, which resolves its needs.
    Done,
}

#[derive(Clone, Debug)]
pub(super) struct Call {
    /// A call that is repeated after a crash has the same id, and no other call has it.
    pub(super) id: String,
    pub(super) event: NotifyEvent,
    pub(super) is_urgent: bool,
    /// The first has the call's event. Empty for `resolved`.
    pub(super) needs: Vec<RunNeed>,
}

/// Why a need is owed a call, the best reason first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum CallReason {
    Unsent,
    TurnedUrgent,
    LastMorning,
}

/// Returns the calls to make now, and the log after them. `wants` is the target's filter.
pub(super) fn decide(
    policy: CallPolicy,
    wants: impl Fn(NotifyEvent) -> bool,
    log: &CallLog,
    run: &RunNeeds,
) -> (Vec<Call>, CallLog) {
    let mut decision =
        CallDecision { policy, quiet: policy.quiet.or_in(run.zone), run, log: log.clone() };
    let wanted = run.needs.iter().filter(|need| wants(need.event));
    let mut due = decision.log.observe(policy, wanted.cloned().collect(), run.now);
    due.retain(|need| decision.is_due(need));
    let mut calls = Vec::new();
    while let Some(call) = decision.next_call(&due) {
        decision.record(&call);
        calls.push(call);
    }
    let resolved = decision.resolve(&due);
    calls.extend(resolved.filter(|call| wants(call.event)));
    (calls, decision.log)
}

/// The state of one decision.
struct CallDecision<'a> {
    policy: CallPolicy,
    quiet: QuietHours,
    run: &'a RunNeeds,
    log: CallLog,
}

impl CallDecision<'_> {
    fn may_wait(&self) -> bool {
        self.policy.is_grouped && self.run.presence == RunnerPresence::Stays
    }

    fn is_due(&self, need: &RunNeed) -> bool {
        !need.is_pending(self.run.now) || need.event == NotifyEvent::Gate && !self.may_wait()
    }

    /// When a need with this deadline turns urgent.
    fn urgent_from(&self, deadline: Timestamp) -> Timestamp {
        let at = Timestamp::from(deadline.to_datetime() - URGENT_LEAD);
        if self.quiet.contains(at) { self.quiet.last_start(at) } else { at }
    }

    /// `None` unless the need is urgent.
    fn urgent_since(&self, need: &RunNeed) -> Option<Timestamp> {
        match need.deadline {
            NeedDeadline::Now => Some(Timestamp::default()),
            NeedDeadline::At(at) => Some(self.urgent_from(at)).filter(|it| *it <= self.run.now),
            NeedDeadline::None => None,
        }
    }

    /// The last morning before the need's window, once that has come.
    fn last_morning(&self, need: &RunNeed) -> Option<Timestamp> {
        let window = match need.deadline {
            NeedDeadline::Now => self.run.next_window?,
            NeedDeadline::At(opening) => opening,
            NeedDeadline::None => return None,
        };
        let morning = self.quiet.last_end(self.urgent_from(window));
        (morning <= self.run.now).then_some(morning)
    }

    fn reason(&self, need: &RunNeed) -> Option<CallReason> {
        let sent = self.log.sent(self.policy, need);
        let (told_at, was_urgent) = match sent.filter(|sent| sent.events.contains(&need.event)) {
            Some(sent) => (sent.at, sent.was_urgent),
            None if need.manner == NeedManner::Answered => (need.due_at, true),
            None => return Some(CallReason::Unsent),
        };
        // A reminder would be a second ticket.
        let is_reminded = self.policy.is_grouped || need.event == NotifyEvent::Blocked;
        if need.manner.is_news() || !is_reminded {
            return None;
        }
        if let Some(since) = self.urgent_since(need)
            && !(was_urgent && told_at >= since)
        {
            return Some(CallReason::TurnedUrgent);
        }
        let morning = self.last_morning(need)?;
        (told_at < morning).then_some(CallReason::LastMorning)
    }

    fn is_owed_urgently(&self, need: &RunNeed) -> bool {
        self.urgent_since(need).is_some()
            && matches!(self.reason(need), Some(CallReason::Unsent | CallReason::TurnedUrgent))
    }

    fn may_call(&self, need: &RunNeed, reason: CallReason) -> bool {
        if !self.may_wait() {
            return true;
        }
        let now = self.run.now;
        let skips = need.manner.skips_intervals() && reason == CallReason::Unsent;
        // A clock that was set back must not silence the run.
        let is_over = |last: Option<Timestamp>, interval| {
            skips || last.is_none_or(|last| last > now || now.since(last) >= interval)
        };
        if self.is_owed_urgently(need) {
            is_over(self.log.last_urgent_call, URGENT_INTERVAL)
        } else {
            is_over(self.log.last_call, INTERVAL) && !self.quiet.contains(now)
        }
    }

    fn next_call(&self, due: &[RunNeed]) -> Option<Call> {
        let rank = |need: &&RunNeed| {
            let reason = self.reason(need);
            (!self.is_owed_urgently(need), reason.is_none(), reason)
        };
        let mut needs: Vec<&RunNeed> = due.iter().collect();
        needs.retain(|need| !need.manner.is_news() || self.reason(need).is_some());
        needs.sort_by_cached_key(rank);
        let is_ready =
            |need: &&RunNeed| self.reason(need).is_some_and(|it| self.may_call(need, it));
        let lead = needs.remove(needs.iter().position(is_ready)?);
        if !self.policy.is_grouped {
            needs.retain(|need| need.occurrence == lead.occurrence);
        }
        needs.insert(0, lead);
        Some(Call {
            id: self.id(lead.event, &needs),
            event: lead.event,
            is_urgent: needs.iter().any(|need| self.is_owed_urgently(need)),
            needs: needs.into_iter().cloned().collect(),
        })
    }

    /// Receivers drop a repeated id. After a takeover there is no last call, so the stage of each
    /// need tells a reminder from the first call.
    fn id(&self, event: NotifyEvent, needs: &[&RunNeed]) -> String {
        let micros = |at: Option<Timestamp>| at.map_or(-1, Timestamp::as_micros);
        let last_call = micros(self.log.last_call);
        let mut parts = vec![format!("{}/{}/{last_call}", self.run.run, event.as_str())];
        for need in needs {
            let RunNeed { key, occurrence, .. } = need;
            let times = [Some(need.since), self.urgent_since(need), self.last_morning(need)];
            parts.push(format!("{key}/{occurrence}/{:?}", times.map(micros)));
        }
        message_id(&parts.join("\n"))
    }

    fn record(&mut self, call: &Call) {
        let now = self.run.now;
        for need in &call.needs {
            let before = self.log.sent(self.policy, need);
            let mut events = before.map_or_default(|sent| sent.events.clone());
            // A finding that another gate's call has named is still owed the call for its own gate.
            if need.event == call.event {
                events.insert(call.event);
            }
            let sent = SentNeed {
                events,
                at: now,
                was_urgent: self.urgent_since(need).is_some(),
                call: call.id.clone(),
            };
            self.log.record(self.policy, need, sent);
        }
        self.log.last_call = Some(now);
        if call.is_urgent {
            self.log.last_urgent_call = Some(now);
        }
        if call.needs.iter().any(|need| !need.manner.is_news()) {
            self.log.is_unresolved = true;
            self.log.has_urged |= call.is_urgent;
        }
    }

    fn resolve(&mut self, due: &[RunNeed]) -> Option<Call> {
        let is_over = self.run.presence == RunnerPresence::Done
            || !self.log.has_standing_needs() && due.iter().all(|it| it.manner.is_news());
        let waits = self.may_wait() && !self.log.has_urged && self.quiet.contains(self.run.now);
        if !self.log.is_unresolved || !is_over || waits {
            return None;
        }
        self.log.is_unresolved = false;
        self.log.has_urged = false;
        Some(Call {
            id: self.id(NotifyEvent::Resolved, &[]),
            event: NotifyEvent::Resolved,
            is_urgent: false,
            needs: Vec::new(),
        })
    }
}

pub(super) fn message_id(key: &str) -> String {
    format!("msg_{}", &blake3::hash(key.as_bytes()).to_hex()[..32])
}
