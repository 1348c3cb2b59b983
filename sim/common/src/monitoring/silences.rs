//! Alertmanager's silences. It keeps every one that ever existed, for tests.

use chrono::{DateTime, SecondsFormat, SubsecRound as _, TimeDelta, Utc};
use serde::Deserialize;
use serde_json::{Value, json};

use super::matcher::Matcher;
use crate::rng::Rng;

/// How long an expired silence stays listed.
const RETENTION: TimeDelta = TimeDelta::hours(120);

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Silence {
    #[serde(default)]
    pub id: String,
    pub matchers: Vec<Matcher>,
    pub created_by: String,
    pub comment: String,
    pub starts_at: DateTime<Utc>,
    /// Its real end, also if it was expired early or lost.
    pub ends_at: DateTime<Utc>,
    /// Whether a restart made Alertmanager forget it.
    #[serde(skip)]
    pub is_lost: bool,
    /// The time of each change, and the end that it set.
    #[serde(skip)]
    pub writes: Vec<(DateTime<Utc>, DateTime<Utc>)>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum SilenceState {
    Active,
    Pending,
    Expired,
}

/// Why Alertmanager refuses a silence.
pub(crate) enum SilenceError {
    NotFound,
    Invalid(String),
}

impl Silence {
    /// Whether it covers an alert with these labels.
    pub fn matches(&self, labels: &Value) -> bool {
        self.matchers.iter().all(|one| one.matches(labels))
    }

    pub fn is_active_at(&self, at: DateTime<Utc>) -> bool {
        self.state(at) == SilenceState::Active
    }

    fn state(&self, at: DateTime<Utc>) -> SilenceState {
        if at >= self.ends_at {
            SilenceState::Expired
        } else if at < self.starts_at {
            SilenceState::Pending
        } else {
            SilenceState::Active
        }
    }

    fn is_known(&self, now: DateTime<Utc>) -> bool {
        !self.is_lost && now - self.ends_at < RETENTION
    }

    /// Whether a change keeps the id.
    fn can_become(&self, new: &Self, now: DateTime<Utc>) -> bool {
        self.matchers == new.matchers
            && match self.state(now) {
                SilenceState::Active => self.starts_at.timestamp() == new.starts_at.timestamp(),
                SilenceState::Pending => new.starts_at >= now,
                SilenceState::Expired => false,
            }
    }

    fn end(&mut self, at: DateTime<Utc>) {
        self.starts_at = self.starts_at.min(at);
        self.ends_at = self.ends_at.min(at);
    }

    fn check(&self, now: DateTime<Utc>) -> Result<(), String> {
        if self.starts_at >= self.ends_at {
            return Err("Failed to create silence: start time must be before end time".into());
        }
        if self.ends_at < now {
            return Err("Failed to create silence: end time can't be in the past".into());
        }
        for (index, matcher) in self.matchers.iter().enumerate() {
            let invalid = |why| format!("silence invalid: invalid label matcher {index}: {why}");
            matcher.check().map_err(invalid)?;
        }
        let takes_empty = |one: &Matcher| one.is_equal && one.matches(&Value::Null);
        if self.matchers.iter().all(takes_empty) {
            let why = "silence invalid: at least one matcher must not match the empty string";
            return Err(why.into());
        }
        Ok(())
    }

    /// As the API returns it.
    pub(crate) fn to_value(&self, now: DateTime<Utc>) -> Value {
        let text = |at: DateTime<Utc>| at.to_rfc3339_opts(SecondsFormat::Millis, true);
        json!({
            "id": self.id,
            "status": { "state": format!("{:?}", self.state(now)).to_lowercase() },
            "updatedAt": self.writes.last().map(|(at, _)| text(*at)),
            "matchers": self.matchers,
            "createdBy": self.created_by,
            "comment": self.comment,
            "startsAt": text(self.starts_at),
            "endsAt": text(self.ends_at),
        })
    }
}

#[derive(Debug)]
pub(crate) struct Alertmanager {
    pub(super) all: Vec<Silence>,
    rng: Rng,
    restarts: usize,
}

impl Alertmanager {
    pub(super) fn new(rng: Rng) -> Self {
        Self { all: vec![], rng, restarts: 0 }
    }

    /// Forgets all silences if there is a new one among the restarts, which are in order.
    pub(super) fn follow_restarts(&mut self, restarts: &[DateTime<Utc>]) {
        if let Some(at) = restarts.get(self.restarts) {
            for silence in &mut self.all {
                silence.end(*at);
                silence.is_lost = true;
            }
        }
        self.restarts = restarts.len();
    }

    /// Active ones first, then pending, then expired.
    pub(crate) fn list(&self, now: DateTime<Utc>) -> Vec<&Silence> {
        let mut known: Vec<&Silence> = self.all.iter().filter(|s| s.is_known(now)).collect();
        known.sort_by_key(|silence| (silence.state(now), (silence.ends_at - now).abs()));
        known
    }

    /// Creates, changes or replaces a silence; returns the id that it has afterwards.
    pub(crate) fn set(
        &mut self,
        mut new: Silence,
        now: DateTime<Utc>,
    ) -> Result<String, SilenceError> {
        new.check(now).map_err(SilenceError::Invalid)?;
        if !new.id.is_empty() {
            let old = self.find(&new.id, now)?;
            if old.can_become(&new, now) {
                new.writes = std::mem::take(&mut old.writes);
                new.writes.push((now, new.ends_at));
                *old = new;
                return Ok(old.id.clone());
            }
            self.expire(&new.id, now)?;
        }
        let id = self.rng.uuid().to_string();
        new.id.clone_from(&id);
        new.starts_at = new.starts_at.max(now.trunc_subsecs(3));
        new.writes = vec![(now, new.ends_at)];
        self.all.push(new);
        Ok(id)
    }

    pub(crate) fn expire(&mut self, id: &str, now: DateTime<Utc>) -> Result<(), SilenceError> {
        let silence = self.find(id, now)?;
        if silence.state(now) != SilenceState::Expired {
            silence.end(now);
            silence.writes.push((now, now));
        }
        Ok(())
    }

    pub(crate) fn find(
        &mut self,
        id: &str,
        now: DateTime<Utc>,
    ) -> Result<&mut Silence, SilenceError> {
        let mut all = self.all.iter_mut();
        all.find(|silence| silence.id == id && silence.is_known(now)).ok_or(SilenceError::NotFound)
    }
}
