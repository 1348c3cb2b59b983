//! What a recheck finds, and what the history keeps of it.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_common::card::minutes;
use windlass_common::check::{AcceptedFindings, FindingKey};
use windlass_common::condition::Concern;
use windlass_common::condition::health::{Bearing, HealthFinding};
use windlass_engine::{Json, Timestamp};

use crate::workloads::{NODE_CHECK, WORKLOAD_CHECK};

use crate::alerts::NewAlert;
use crate::workloads::StopFinding;

/// Operators flap and nodes restart. What ends sooner than this is no reason to call a person.
pub const PASSING: Duration = minutes(20);

/// The shorter grace of a finding that the run may have caused, and of a node that holds a step.
pub const SETTLING: Duration = crate::held::HELD_AFTER;

/// A finding that stops one step of a run. One that stops several is listed for each.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Obstacle {
    /// As hooks name it: `hop-2`, `pool-worker`.
    pub step: String,
    #[serde(flatten)]
    pub key: FindingKey,
    pub text: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// Whether it must heal. Otherwise a person may accept it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_firm: bool,
    /// Its check found it without reading all that it needs, and so can see it heal like that too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_of_partial_read: bool,
    /// The transition time of its condition, or else when a recheck first saw it. A check that
    /// knows no such time leaves it out. So have releases before 0.7, whose findings count as lasting.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub since: Option<Timestamp>,
}

impl Obstacle {
    pub(super) fn of_worse(step: &str, finding: StopFinding) -> Self {
        Self {
            step: step.to_owned(),
            key: finding.key,
            text: finding.text,
            remedy: Some(finding.remedy),
            is_firm: false,
            is_of_partial_read: false,
            since: Some(finding.since),
        }
    }

    pub(super) fn of_alert(step: &str, alert: &NewAlert) -> Self {
        Self {
            step: step.to_owned(),
            key: alert.key(),
            text: format!("new critical alert: {}", alert.text),
            remedy: None,
            is_firm: false,
            is_of_partial_read: false,
            since: None,
        }
    }

    /// `None` if it passes without an acceptance of its own, or is a delay of the usual length.
    pub fn of_health(step: &str, finding: HealthFinding) -> Option<Self> {
        let HealthFinding { key, reason, bearing, is_accepted } = finding;
        let bearing = if is_accepted { Bearing::Asks } else { bearing };
        let is_usual = bearing == Bearing::Delays && reason.concern == Concern::Waiting;
        (bearing != Bearing::Passes && !is_usual).then(|| Self {
            step: step.to_owned(),
            key,
            text: format!("{} {}", reason.subject, reason.what),
            remedy: reason.remedy,
            is_firm: bearing != Bearing::Asks,
            is_of_partial_read: false,
            since: reason.since,
        })
    }

    /// Its key, without a text that may change while the trouble stays the same.
    pub fn cause(&self) -> FindingKey {
        self.key.as_accepted_check()
    }

    /// Whether it is a workload or a node that the run has made worse. Those have lasted already.
    pub fn is_stop_for_harm(&self) -> bool {
        [WORKLOAD_CHECK, NODE_CHECK].contains(&self.key.check.as_str())
    }

    /// When it has lasted too long to be a blip.
    pub(super) fn lasts_from(&self) -> Timestamp {
        match self.since {
            Some(since) if !self.is_stop_for_harm() => since.plus(PASSING),
            Some(_) | None => Timestamp::default(),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RecheckFindings {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<Obstacle>,
    /// The IDs of the checks that could not read all that they need. They stop nothing new.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub unread: BTreeSet<String>,
    /// The nodes of the remaining pools that someone has cordoned. This is only a warning.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cordoned: Vec<String>,
    /// The critical alerts that are new before a hop, also those that a person has accepted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub alerts: Vec<NewAlert>,
    /// The accepted findings that have healed, so that their acceptance ends.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub healed: Vec<FindingKey>,
    /// The accepted findings that it has not seen, but not yet for long enough.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub absent: Vec<Healing>,
    /// Findings that may still exist, though they don't concern these steps. They don't heal. A
    /// plain key stands for a whole check.
    #[serde(skip)]
    pub unjudged: BTreeSet<FindingKey>,
}

/// A finding that a person has accepted at a gate.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Healing {
    pub key: FindingKey,
    /// When it was accepted, or last rechecked.
    #[serde(default)]
    pub checked_at: Timestamp,
    /// The first of the rechecks in a row that have not seen it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub absent_since: Option<Timestamp>,
}

impl RecheckFindings {
    /// The new critical alerts that are not among the obstacles.
    pub fn unasked_alerts(&self) -> impl Iterator<Item = &NewAlert> {
        let is_asked = |alert: &NewAlert| self.obstacles.iter().any(|it| it.key == alert.key());
        self.alerts.iter().filter(move |it| !is_asked(it))
    }

    /// Adds what another part of the same recheck has found.
    pub fn merge(&mut self, part: Self) {
        self.obstacles.extend(part.obstacles);
        self.unread.extend(part.unread);
        self.cordoned.extend(part.cordoned);
        self.unjudged.extend(part.unjudged);
    }

    /// Gives each obstacle without a time of its own that of its first sight.
    pub(super) fn date(&mut self, known: &[Obstacle], now: Timestamp) {
        for obstacle in &mut self.obstacles {
            let cause = obstacle.cause();
            let earlier = known.iter().find(|it| it.cause() == cause);
            obstacle.since = match obstacle.since {
                // The cluster's clock may be ahead.
                Some(since) => Some(since.min(now)),
                None => earlier.map_or(Some(now), |earlier| earlier.since),
            };
        }
    }

    /// Keeps what was `known` of an unread check, and drops what is accepted.
    pub(super) fn settle(&mut self, known: &[Obstacle], accepted: &AcceptedFindings) {
        for obstacle in &mut self.obstacles {
            // A line break in a foreign message would look like a further finding.
            obstacle.text = obstacle.text.replace('\n', " ");
            obstacle.is_of_partial_read = self.unread.contains(&obstacle.key.check);
        }
        let is_unseen =
            |it: &&Obstacle| !it.is_of_partial_read && self.unread.contains(&it.key.check);
        self.obstacles.extend(known.iter().filter(is_unseen).cloned());
        self.obstacles.sort_by_key(|it| !it.is_firm);
        let mut listed = BTreeSet::new();
        self.obstacles.retain(|it| {
            (it.is_firm || !it.key.is_accepted(accepted))
                && listed.insert((it.step.clone(), it.key.clone()))
        });
    }
}

/// Those that a person can accept, each once. To accept one that must heal for another step would
/// gain nothing.
pub fn questions(obstacles: &[Obstacle]) -> Vec<&Obstacle> {
    let firm = obstacles.iter().filter(|it| it.is_firm);
    let mut left_out: BTreeSet<&FindingKey> = firm.map(|it| &it.key).collect();
    obstacles.iter().filter(|it| left_out.insert(&it.key)).collect()
}

/// The output of a recheck's step, and the payload of its signal. The newest one counts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RecheckReport {
    pub at: Timestamp,
    /// The steps that it has judged, the next one first.
    pub steps: Vec<String>,
    pub found: RecheckFindings,
    /// The activity and the input that repeat it at once.
    pub activity: String,
    pub input: Json,
}

#[cfg(test)]
mod tests {
    use super::*;

    fn obstacle(step: &str, check: &str, is_firm: bool) -> Obstacle {
        Obstacle {
            step: step.to_owned(),
            is_of_partial_read: false,
            since: None,
            key: FindingKey::new(check, "thing", "broken"),
            text: String::new(),
            remedy: None,
            is_firm,
        }
    }

    #[test]
    fn a_failed_read_heals_nothing_and_an_acceptance_passes_nothing_firm() {
        let [storage, webhooks, operators] =
            ["storage", "webhooks", "operators"].map(|check| obstacle("hop-1", check, true));
        let mut found = RecheckFindings {
            obstacles: vec![operators.clone(), obstacle("pool-a", "operators", false)],
            unread: ["storage".to_owned(), "budgets".to_owned()].into(),
            ..RecheckFindings::default()
        };
        found.settle(&[storage.clone(), webhooks], &[operators.key.clone()].into());
        assert_eq!(found.obstacles, [operators, storage]);
    }

    #[test]
    fn a_check_whose_read_is_always_denied_still_sees_its_finding_heal() {
        let [mut first, mut second] =
            [vec![obstacle("hop-1", "etcd", true)], Vec::new()].map(|obstacles| {
                let unread = ["etcd".to_owned()].into();
                RecheckFindings { obstacles, unread, ..RecheckFindings::default() }
            });
        first.settle(&[], &AcceptedFindings::new());
        second.settle(&first.obstacles, &AcceptedFindings::new());
        assert_eq!(second.obstacles, []);
    }

    #[test]
    fn a_finding_is_as_old_as_its_condition_or_else_as_its_first_sight() {
        let at = |minute| Some(Timestamp::default().plus(minutes(minute)));
        let dated = |since| Obstacle { since, ..obstacle("hop-1", "operators", true) };
        for (own, known, since) in [
            (at(5), vec![], at(5)),
            // A second blip does not inherit the age of the first.
            (at(25), vec![dated(at(5))], at(25)),
            (at(99), vec![], at(30)),
            (None, vec![], at(30)),
            (None, vec![dated(at(5))], at(5)),
            (None, vec![dated(None)], None),
        ] {
            let mut found =
                RecheckFindings { obstacles: vec![dated(own)], ..RecheckFindings::default() };
            found.date(&known, at(30).unwrap());
            assert_eq!(found.obstacles[0].since, since, "{own:?} {known:?}");
        }
    }

    #[test]
    fn a_finding_is_asked_once_and_not_while_it_holds_a_hop() {
        let all = [
            obstacle("pool-a", "operators", false),
            obstacle("hop-2", "operators", true),
            obstacle("pool-a", "budgets", false),
            obstacle("pool-b", "budgets", false),
        ];
        assert_eq!(questions(&all), [&all[2]]);
    }
}
