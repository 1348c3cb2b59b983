//! One target's undelivered messages, and when to try them again.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;
use windlass_history::report::format;

use super::message::Notification;
use super::post::{LONGEST_THROTTLE, SendError};
use super::run_calls::CallLogs;
use crate::metrics::SendOutcome;

const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;

/// Seconds before each retry, as Standard Webhooks suggests. The last one repeats.
const RETRY_DELAYS: [u64; 8] =
    [5, 5 * MINUTE, 30 * MINUTE, 2 * HOUR, 5 * HOUR, 10 * HOUR, 14 * HOUR, 20 * HOUR];

/// The longest delay of an urgent message. For a command that was killed it doubles each time,
/// because that command may have woken someone before it hung.
const URGENT_DELAY: u64 = MINUTE;

/// A message that fails at this age is dropped; it outlasts a weekend.
const OLDEST: Duration = Duration::from_secs(72 * HOUR);

/// Beyond this many messages the oldest is dropped.
const CAPACITY: usize = 500;

#[derive(Default, Serialize, Deserialize)]
pub(super) struct Outbox {
    /// The conditions that a release before 0.7 has queued. The first look at the runs empties it.
    pub(super) known: BTreeSet<String>,
    /// It is saved with the queue, so a crash loses no call.
    #[serde(default)]
    pub(super) calls: CallLogs,
    pub(super) queue: VecDeque<QueuedMessage>,
    /// The end of the receiver's `Retry-After`.
    quiet_until: Timestamp,
    /// When that began. An earlier time shows that the clock was set back.
    #[serde(default)]
    quiet_since: Timestamp,
    /// The receiver has answered 410. A restart tries again.
    #[serde(skip)]
    is_disabled: bool,
}

#[derive(Serialize, Deserialize)]
pub(super) struct QueuedMessage {
    message: Notification,
    /// The key of the condition that it reports; `None` for an event, which stays true.
    condition: Option<String>,
    queued_at: Timestamp,
    failures: usize,
    /// From its last failure to its retry, so that a clock that is set back ends the wait. A restart
    /// tries at once: the address may have been corrected.
    #[serde(skip)]
    waits: Range<Timestamp>,
}

impl Outbox {
    pub(super) fn pending(&self) -> usize {
        self.queue.len()
    }

    pub(super) fn is_disabled(&self) -> bool {
        self.is_disabled
    }

    /// Returns the message that had to make room, if any.
    pub(super) fn push(
        &mut self,
        message: Notification,
        condition: Option<String>,
        now: Timestamp,
    ) -> Option<Notification> {
        let queued = QueuedMessage {
            message,
            condition,
            queued_at: now,
            failures: 0,
            waits: Range::default(),
        };
        self.queue.push_back(queued);
        let dropped = (self.queue.len() > CAPACITY).then(|| self.queue.pop_front());
        dropped.flatten().map(|queued| queued.message)
    }

    /// Withdraws the messages whose condition is over, and returns their number.
    pub(super) fn withdraw(&mut self, holds: impl Fn(&str) -> bool) -> usize {
        let pending = self.queue.len();
        self.queue.retain(|queued| {
            let stays = queued.condition.as_deref().is_none_or(&holds);
            if !stays {
                self.calls.withdraw(&queued.message.id);
            }
            stays
        });
        pending - self.queue.len()
    }

    /// The messages that may be sent now, oldest first. One that waits for a retry holds up no other.
    pub(super) fn due(&self, now: Timestamp) -> impl Iterator<Item = &Notification> {
        // Releases before 0.8 stored no start.
        let is_quiet = (self.quiet_since..self.quiet_until).contains(&now)
            && self.quiet_until.since(now) <= LONGEST_THROTTLE;
        let is_open = !self.is_disabled && !is_quiet;
        let due = self.queue.iter().filter(move |queued| is_open && !queued.waits.contains(&now));
        due.map(|queued| &queued.message)
    }

    /// The target works, so no other message waits for its retry any longer.
    pub(super) fn on_delivered(&mut self, id: &str) {
        self.queue.retain(|queued| queued.message.id != id);
        self.quiet_until = Timestamp::default();
        for queued in &mut self.queue {
            queued.waits = Range::default();
        }
    }

    /// Schedules the retry. Returns what to count, and what to tell the user.
    pub(super) fn on_error(
        &mut self,
        id: &str,
        error: SendError,
        now: Timestamp,
    ) -> (SendOutcome, String) {
        let is_aborted = matches!(error, SendError::Aborted(_));
        let (cause, throttle) = match error {
            SendError::Failed(cause) | SendError::Aborted(cause) => (cause, None),
            SendError::Throttled(status, wait) => {
                (self.quiet_since, self.quiet_until) = (now, now.plus(wait));
                (format!("it answered {status}"), Some(wait))
            }
            SendError::Gone => {
                // Conditions that still hold after a restart are sent then.
                *self = Self { is_disabled: true, ..Self::default() };
                let text = "it answered 410 Gone, so the target is disabled; correct its url, \
                            then restart `windlass serve`";
                return (SendOutcome::Dropped, text.to_owned());
            }
        };
        let Some(queued) = self.queue.iter_mut().find(|queued| queued.message.id == id) else {
            return (SendOutcome::Failed, format!("{cause}; the message is no longer needed"));
        };
        if now.since(queued.queued_at) >= OLDEST {
            self.queue.retain(|queued| queued.message.id != id);
            // A need that still stands gets a new message.
            self.calls.withdraw(id);
            let text = format!("{cause}; giving up after {}", format::duration(OLDEST));
            return (SendOutcome::Dropped, text);
        }
        let step = queued.failures.min(RETRY_DELAYS.len() - 1);
        let mut scheduled = RETRY_DELAYS[step];
        if queued.message.notice.urgent {
            scheduled = scheduled.min(URGENT_DELAY << if is_aborted { step } else { 0 });
        }
        let delay = throttle.unwrap_or(Duration::from_secs(scheduled));
        queued.failures += usize::from(throttle.is_none());
        queued.waits = now..now.plus(delay);
        (SendOutcome::Failed, format!("{cause}; next attempt in {}", format::duration(delay)))
    }
}

#[cfg(test)]
mod tests {
    use http::StatusCode;
    use serde_json::json;
    use windlass_history::run::needs::NotifyEvent;

    use super::*;
    use crate::notify::notice::Notice;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::default().plus(Duration::from_secs(10 * HOUR + seconds))
    }

    fn push(outbox: &mut Outbox, id: &str, urgent: bool) {
        let notice = Notice { urgent, ..Notice::of_journal(NotifyEvent::JournalAway, "", "") };
        outbox.push(Notification::bare(id.to_owned(), notice), None, at(0));
    }

    fn failed() -> SendError {
        SendError::Failed(String::new())
    }

    #[test]
    fn an_urgent_message_waits_a_minute_unless_its_command_was_killed() {
        let aborted = SendError::Aborted(String::new());
        for (urgent, error, delays) in [
            (false, failed(), [5, 300, 1800, 7200]),
            (true, failed(), [5, 60, 60, 60]),
            (true, aborted, [5, 120, 240, 480]),
        ] {
            let mut outbox = Outbox::default();
            push(&mut outbox, "a", urgent);
            for delay in delays {
                outbox.on_error("a", error.clone(), at(0));
                let due = [delay - 1, delay].map(|it| outbox.due(at(it)).count());
                assert_eq!(due, [0, 1], "{delays:?}");
            }
        }
    }

    #[test]
    fn a_delivery_ends_the_waits_of_all_other_messages() {
        let mut outbox = Outbox::default();
        push(&mut outbox, "a", false);
        push(&mut outbox, "b", false);
        outbox.on_error("a", failed(), at(0));
        outbox.on_delivered("b");
        assert_eq!(outbox.due(at(1)).count(), 1);
    }

    #[test]
    fn a_clock_that_is_set_back_holds_no_message() {
        let throttled = SendError::Throttled(StatusCode::TOO_MANY_REQUESTS, Duration::from_secs(9));
        for error in [failed(), throttled] {
            let mut outbox = Outbox::default();
            push(&mut outbox, "a", false);
            outbox.on_error("a", error, at(600));
            assert_eq!([601, 1].map(|it| outbox.due(at(it)).count()), [0, 1]);
        }
    }

    #[test]
    fn a_rest_that_the_last_release_has_stored_counts_only_if_it_can_be_true() {
        for (until, due) in [(HOUR, 0), (3 * HOUR, 1)] {
            let stored = json!({"known": [], "calls": {}, "queue": [], "quiet_until": at(until)});
            let mut outbox: Outbox = serde_json::from_value(stored).unwrap();
            push(&mut outbox, "a", false);
            assert_eq!(outbox.due(at(0)).count(), due);
        }
    }
}
