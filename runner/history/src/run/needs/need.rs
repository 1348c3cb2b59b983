//! One thing that a run needs from a person.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_engine::Timestamp;

use super::event::NotifyEvent;
use super::kind::Need;
use crate::report::format;

/// Begins the key of a recheck's finding.
pub(super) const FINDING: &str = "finding/";

/// Begins the key of a finding that the run itself may have caused.
pub(super) const HARM: &str = "harm/";

/// Begins the key of a runner that can't use its cluster or its journal.
const OBSTACLE: &str = "obstacle";

/// A notifier stores those that it still has to send.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RunNeed {
    /// Names the cause, and never a step's number. A cause that returns has the same key.
    pub key: String,
    /// Names this appearance of the cause, such as one opening of a gate. Several needs can share
    /// it. A target that does not group gets one message for each.
    pub occurrence: String,
    pub event: NotifyEvent,
    /// Its value in `needs_person`; `None` if it holds nothing up yet.
    #[serde(skip)]
    pub kind: Option<Need>,
    /// The open gate that asks about it.
    pub gate: Option<String>,
    /// Its words in lists, logs and notifications.
    pub text: String,
    /// The sentence that leads `explain` and the page; `None` if the run's current step says more.
    #[serde(skip)]
    pub headline: Option<String>,
    /// Whether it is neither listed nor sent. It can still be the run's first need.
    #[serde(skip)]
    pub is_silent: bool,
    /// The suggested command.
    pub next: String,
    pub since: Timestamp,
    /// Until then it is *pending*: it may pass by itself, and calls no one.
    pub due_at: Timestamp,
    pub deadline: NeedDeadline,
    pub manner: NeedManner,
    #[serde(skip)]
    pub reading: NeedReading,
}

/// The look at the cluster on which a need rests. Only a notifier knows whether its machine has
/// slept since then.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum NeedReading {
    /// The need is true whatever the cluster shows now.
    #[default]
    Needless,
    /// Its step has reported nothing.
    Missing,
    /// The cluster was read at this time, or later.
    Since(Timestamp),
}

/// The most pressing one is the least.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NeedDeadline {
    Now,
    /// The opening of the window that is at stake. It has passed while that window is open.
    At(Timestamp),
    None,
}

/// How a notifier treats a need.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NeedManner {
    /// It lasts until its cause has gone, and keeps to the intervals between calls.
    Standing,
    /// It lasts likewise, but its first call does not wait for an interval.
    Interrupting,
    /// It lasts likewise, but a person has answered it at `due_at`. It gets only reminders.
    Answered,
    /// It has happened, and nothing ends it. It is sent once.
    News,
    /// It is news, and its call does not wait for an interval.
    Alarming,
    /// It is news only while it is true. If it heals before its call, no one hears of it.
    Remark,
}

impl NeedManner {
    pub const fn is_news(self) -> bool {
        matches!(self, Self::News | Self::Alarming | Self::Remark)
    }

    pub const fn skips_intervals(self) -> bool {
        matches!(self, Self::Interrupting | Self::Alarming)
    }
}

impl RunNeed {
    /// A standing need that is urgent from its start, and has no command.
    pub fn new(key: String, event: NotifyEvent, text: String, since: Timestamp) -> Self {
        Self {
            occurrence: key.clone(),
            key,
            event,
            kind: None,
            gate: None,
            text,
            headline: None,
            is_silent: false,
            next: String::new(),
            since,
            due_at: since,
            deadline: NeedDeadline::Now,
            manner: NeedManner::Standing,
            reading: NeedReading::Needless,
        }
    }

    pub fn is_pending(&self, now: Timestamp) -> bool {
        now < self.due_at
    }

    /// Whether it is a finding of a recheck.
    pub fn is_finding(&self) -> bool {
        self.key.starts_with(FINDING) || self.key.starts_with(HARM)
    }

    /// Whether the views list it. News has its own rows there.
    pub fn is_shown(&self, now: Timestamp) -> bool {
        !self.manner.is_news() && (self.kind.is_some() || !self.is_pending(now))
    }

    /// For a need that can't wait, this is when it became due.
    pub const fn needed_by(&self) -> Option<Timestamp> {
        match self.deadline {
            NeedDeadline::Now => Some(self.due_at),
            NeedDeadline::At(opening) => Some(opening),
            NeedDeadline::None => None,
        }
    }

    /// The JSON form; a public contract. `last_at` is the time of the run's last event.
    pub fn object(&self, now: Timestamp, last_at: Timestamp) -> Value {
        // Only its runner knows since when it is cut off, and all readers must give one answer.
        let is_dated = !self.key.starts_with(OBSTACLE);
        let needed_by = if !is_dated && self.deadline == NeedDeadline::Now {
            Some(last_at)
        } else {
            self.needed_by()
        };
        json!({
            "key": self.key,
            "event": self.event,
            "gate": self.gate,
            "text": self.text,
            "next": self.next,
            "since": is_dated.then(|| format::rfc3339(self.since)),
            "pending": is_dated && self.is_pending(now),
            "needed_by": needed_by.map(format::rfc3339),
        })
    }
}
