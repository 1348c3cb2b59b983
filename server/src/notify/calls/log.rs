//! What one target has been told about one run.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;
use windlass_history::run::needs::{NeedDeadline, NeedManner, NotifyEvent, RunNeed};

use crate::notify::policy::CallPolicy;

/// A cause that returns sooner than this has only flapped.
const FORGOTTEN_AFTER: Duration = Duration::from_secs(3600);

/// It is stored, so its names must not change.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CallLog {
    needs: BTreeMap<String, LoggedNeed>,
    /// News that is not sent yet. The run may stop listing it before the morning.
    held: BTreeMap<String, RunNeed>,
    pub(super) last_call: Option<Timestamp>,
    pub(super) last_urgent_call: Option<Timestamp>,
    /// Whether a standing need was sent since the last `resolved`.
    pub(super) is_unresolved: bool,
    /// Whether one of those calls was urgent.
    pub(super) has_urged: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
struct LoggedNeed {
    sent: SentNeed,
    is_news: bool,
    /// It is not stored, because a new runner takes a while to see some needs again.
    #[serde(skip)]
    absent_since: Option<Timestamp>,
    /// Whether this runner has seen it.
    #[serde(skip)]
    was_seen: bool,
    /// The latest of its calls, its returns, and the times at which a runner saw it go. A cause that
    /// begins long after this is new, even if no runner has watched the time between.
    #[serde(default)]
    known_at: Timestamp,
}

impl LoggedNeed {
    /// Notes whether the need is there. False once it is to be forgotten.
    fn observe(&mut self, present_since: Option<Timestamp>, now: Timestamp) -> bool {
        if let Some(since) = present_since {
            let has_stood = self.was_seen && self.absent_since.is_none();
            if !has_stood && !self.is_news && since > self.known_at.plus(FORGOTTEN_AFTER) {
                // It is owed a first call again, and is not resolved meanwhile.
                self.sent.events.clear();
            }
            self.known_at = self.known_at.max(since);
            (self.absent_since, self.was_seen) = (None, true);
            return true;
        }
        if self.was_seen && self.absent_since.is_none() {
            self.known_at = now;
        }
        now.since(*self.absent_since.get_or_insert(now)) < FORGOTTEN_AFTER
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct SentNeed {
    /// Each event that it had when a call with that event named it.
    pub(super) events: BTreeSet<NotifyEvent>,
    /// The time of the last of them.
    pub(super) at: Timestamp,
    pub(super) was_urgent: bool,
    /// The id of that call.
    pub(super) call: String,
}

impl CallLog {
    /// Takes over what a release before 0.7 has sent, which kept only the occurrences.
    pub(crate) fn inherit(&mut self, policy: CallPolicy, need: &RunNeed, now: Timestamp) {
        let sent = SentNeed {
            events: [need.event].into(),
            at: now,
            was_urgent: need.deadline == NeedDeadline::Now,
            call: String::new(),
        };
        self.record(policy, need, sent);
    }

    /// Forgets a call that never arrived, so that the needs which it has named are owed another.
    pub(crate) fn withdraw(&mut self, call: &str) {
        let before = self.needs.len();
        self.needs.retain(|_, need| need.sent.call != call);
        if self.needs.len() < before {
            self.last_call = None;
            self.last_urgent_call = None;
        }
    }

    /// Forgets the needs that have been absent for long enough. Returns the present ones, and the
    /// news that is held.
    pub(super) fn observe(
        &mut self,
        policy: CallPolicy,
        mut needs: Vec<RunNeed>,
        now: Timestamp,
    ) -> Vec<RunNeed> {
        let present = needs.iter().map(|need| (key(policy, need), need.since));
        let present: BTreeMap<String, Timestamp> = present.collect();
        let unlisted = self.held.iter().filter(|(key, _)| !present.contains_key(*key));
        needs.extend(unlisted.map(|(_, need)| need.clone()));
        self.needs.retain(|key, need| need.observe(present.get(key).copied(), now));
        let is_kept = |need: &&RunNeed| need.manner.is_news() && need.manner != NeedManner::Remark;
        for need in needs.iter().filter(is_kept) {
            let sent = self.sent(policy, need);
            if sent.is_none_or(|sent| !sent.events.contains(&need.event)) {
                let held = self.held.entry(key(policy, need));
                held.or_insert_with(|| need.clone());
            }
        }
        needs
    }

    pub(super) fn sent(&self, policy: CallPolicy, need: &RunNeed) -> Option<&SentNeed> {
        Some(&self.needs.get(&key(policy, need))?.sent)
    }

    pub(super) fn record(&mut self, policy: CallPolicy, need: &RunNeed, sent: SentNeed) {
        let key = key(policy, need);
        if sent.events.contains(&need.event) {
            self.held.remove(&key);
        }
        let logged = LoggedNeed {
            known_at: sent.at.max(need.since),
            was_seen: true,
            sent,
            is_news: need.manner.is_news(),
            absent_since: None,
        };
        self.needs.insert(key, logged);
    }

    pub(super) fn has_standing_needs(&self) -> bool {
        self.needs.values().any(|need| !need.is_news)
    }
}

/// A target that does not group is told of each occurrence, and of a gate once for all its findings.
fn key(policy: CallPolicy, need: &RunNeed) -> String {
    if policy.is_grouped {
        need.key.clone()
    } else if need.event == NotifyEvent::Gate {
        need.occurrence.clone()
    } else {
        format!("{} {}", need.occurrence, need.key)
    }
}
