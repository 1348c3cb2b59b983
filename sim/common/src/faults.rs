//! Scripted faults of the API server.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::{Mutex, MutexGuard};
use serde::{Deserialize, Serialize};

use crate::api::Verb;
use crate::clock::SimClock;
use crate::rng::Rng;

/// API server faults, tried in order. The first to fire wins, but delays add up.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultScript {
    #[serde(default)]
    pub api: Vec<ApiFault>,
}

/// One fault: which requests it hits, when, and what it does to them.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiFault {
    #[serde(default)]
    pub on: Match,
    #[serde(default)]
    pub when: FaultTrigger,
    pub effect: FaultEffect,
}

/// Selects the requests a fault hits. Omitted fields match everything.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Match {
    /// Any of these verbs.
    #[serde(default)]
    pub verbs: Vec<Verb>,
    /// `plural[.group][/subresource]`; a trailing `*` matches any suffix.
    pub resource: Option<String>,
    /// A trailing `*` matches any suffix.
    pub namespace: Option<String>,
    /// The object's name; a trailing `*` matches any suffix.
    pub name: Option<String>,
    /// A user agent prefix.
    pub agent: Option<String>,
}

/// When a fault fires. Omitted fields impose no limit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FaultTrigger {
    /// From this many virtual seconds after the start.
    pub from_seconds: Option<f64>,
    /// Until this many virtual seconds after the start.
    pub to_seconds: Option<f64>,
    /// On the nth matching request in that span, counted from 1.
    pub nth: Option<u64>,
    /// On this many matching requests, from the nth on; one when `nth` is given, else all.
    pub times: Option<u64>,
    /// With this probability.
    pub probability: Option<f64>,
}

/// The effect of a fault.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case", deny_unknown_fields)]
pub enum FaultEffect {
    /// Returns this HTTP status. The request is not executed unless `applied`.
    Status {
        /// The HTTP status, e.g. 429, 503 or 504.
        code: u16,
        /// Seconds for the Retry-After header.
        #[serde(default)]
        retry_after_seconds: Option<u32>,
        /// Whether the request is executed anyway.
        #[serde(default)]
        applied: bool,
    },
    /// The connection breaks and the request is not carried out.
    ResetBefore,
    /// The request is carried out, and the connection breaks instead of a reply.
    ResetAfter,
    /// Delays the request, in seconds of the client's own time.
    Delay { seconds: f64 },
    /// A watch breaks after this many events.
    DropWatch {
        /// Events delivered before it breaks.
        #[serde(default)]
        after_events: u64,
    },
    /// A watch fails because its resourceVersion is too old.
    ExpireWatch,
    /// Connections are refused, and open watches break when the span starts.
    Outage,
    /// Returns 401 until the span ends or a new token file is written.
    ExpiredToken,
    /// Returns 403; access reviews deny too.
    Forbidden,
    /// An admission webhook denies a write, also a dry run. Reads and access reviews pass.
    WebhookDenies,
}

/// The faults' effect on one request.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct FaultDecision {
    pub(crate) delay: Duration,
    pub(crate) effect: Option<FaultEffect>,
}

/// The request attributes that faults match on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Subject<'a> {
    pub(crate) verb: Verb,
    pub(crate) resource: &'a str,
    pub(crate) namespace: &'a str,
    pub(crate) name: &'a str,
    pub(crate) agent: &'a str,
}

/// The interpreter of a fault script; clones share its counters.
#[derive(Clone, Debug)]
pub struct FaultInjector {
    clock: SimClock,
    state: Arc<Mutex<InjectorState>>,
    /// The requests that clients have no right to on this one server.
    denied: Arc<Mutex<Vec<Match>>>,
}

#[derive(Debug)]
struct InjectorState {
    faults: Vec<(ApiFault, u64)>,
    rng: Rng,
}

impl FaultInjector {
    /// An interpreter of `script`, whose spans count from the clock's epoch.
    pub fn new(clock: SimClock, script: FaultScript, seed: u64) -> Self {
        let state = InjectorState { faults: Vec::new(), rng: Rng::new(seed).fork("faults") };
        let faults = Self { clock, state: Arc::new(Mutex::new(state)), denied: Arc::default() };
        faults.add(script);
        faults
    }

    /// The same script and counters for another server, which has its own rights.
    pub(crate) fn for_other_server(&self) -> Self {
        Self { denied: Arc::default(), ..self.clone() }
    }

    /// Takes rights away on this server alone.
    pub fn deny(&self, rights: impl Iterator<Item = Match>) {
        self.denied().extend(rights);
    }

    fn denied(&self) -> MutexGuard<'_, Vec<Match>> {
        self.denied.lock()
    }

    /// `Forbidden`, if the right was taken away.
    fn denial(&self, subject: &Subject<'_>) -> Option<FaultEffect> {
        let is_denied = self.denied().iter().any(|right| right.hits(subject));
        is_denied.then_some(FaultEffect::Forbidden)
    }

    /// Appends another script's faults.
    pub fn add(&self, script: FaultScript) {
        self.state.lock().faults.extend(script.api.into_iter().map(|f| (f, 0)));
    }

    /// Ends all faults.
    pub fn clear(&self) {
        self.state.lock().faults.clear();
    }

    /// Evaluates and counts one request.
    pub(crate) fn evaluate(&self, subject: &Subject<'_>) -> FaultDecision {
        let mut state = self.state.lock();
        let state = &mut *state;
        let mut verdict = FaultDecision { delay: Duration::ZERO, effect: self.denial(subject) };
        if state.faults.is_empty() {
            return verdict;
        }
        let now = self.seconds();
        for (fault, seen) in &mut state.faults {
            if !fault.on.hits(subject) || !fault.when.spans(now) {
                continue;
            }
            *seen += 1;
            if !fault.when.fires(*seen)
                || fault.when.probability.is_some_and(|p| !state.rng.chance(p))
            {
                continue;
            }
            if let FaultEffect::Delay { seconds } = fault.effect {
                verdict.delay += Duration::try_from_secs_f64(seconds).unwrap_or_default();
            } else if verdict.effect.is_none() {
                verdict.effect = Some(fault.effect.clone());
            }
        }
        verdict
    }

    /// The effect on a dry run. A fault that counts requests or draws them is meant for real ones.
    pub(crate) fn lasting(&self, subject: &Subject<'_>) -> FaultDecision {
        let now = self.seconds();
        let state = self.state.lock();
        let hit = state.faults.iter().map(|(fault, _)| fault).find(|f| {
            let is_lasting = f.when.nth.or(f.when.times).is_none() && f.when.probability.is_none();
            is_lasting && f.when.spans(now) && f.on.hits(subject)
        });
        FaultDecision {
            delay: Duration::ZERO,
            effect: self.denial(subject).or(hit.map(|fault| fault.effect.clone())),
        }
    }

    /// Whether such a request would get 403.
    pub(crate) fn forbids(&self, subject: &Subject<'_>) -> bool {
        let now = self.seconds();
        let hit = |f: &ApiFault| {
            f.effect == FaultEffect::Forbidden && f.when.spans(now) && f.on.hits(subject)
        };
        self.denial(subject).is_some() || self.state.lock().faults.iter().any(|(f, _)| hit(f))
    }

    /// Whether any rule denies a permission.
    pub(crate) fn forbids_any(&self) -> bool {
        let has_denials = !self.denied().is_empty();
        has_denials
            || self
                .state
                .lock()
                .faults
                .iter()
                .any(|(fault, _)| fault.effect == FaultEffect::Forbidden)
    }

    /// The start of the next outage, which breaks every open connection.
    pub(crate) fn next_outage(&self) -> Option<DateTime<Utc>> {
        let now = self.seconds();
        let of_all =
            |f: &&(ApiFault, u64)| f.0.effect == FaultEffect::Outage && f.0.on == Match::default();
        let state = self.state.lock();
        let starts = state
            .faults
            .iter()
            .filter(of_all)
            .filter(|(f, _)| f.when.to_seconds.is_none_or(|to| to > now));
        let next = starts
            .filter_map(|(f, _)| f.when.from_seconds)
            .filter(|from| *from > now)
            .min_by(f64::total_cmp)?;
        let after =
            Duration::try_from_secs_f64(next).ok().and_then(|d| TimeDelta::from_std(d).ok())?;
        Some(self.clock.epoch() + after)
    }

    fn seconds(&self) -> f64 {
        self.clock.elapsed().as_secs_f64()
    }
}

impl Match {
    fn hits(&self, subject: &Subject<'_>) -> bool {
        (self.verbs.is_empty() || self.verbs.contains(&subject.verb))
            && matches(self.resource.as_deref(), subject.resource)
            && matches(self.namespace.as_deref(), subject.namespace)
            && matches(self.name.as_deref(), subject.name)
            && self.agent.as_deref().is_none_or(|agent| subject.agent.starts_with(agent))
    }
}

impl FaultTrigger {
    fn spans(&self, now: f64) -> bool {
        self.from_seconds.is_none_or(|from| now >= from)
            && self.to_seconds.is_none_or(|to| now < to)
    }

    fn fires(&self, seen: u64) -> bool {
        let first = self.nth.unwrap_or(1).max(1);
        let times = self.times.or(self.nth.map(|_| 1));
        seen >= first && times.is_none_or(|times| seen < first.saturating_add(times))
    }
}

fn matches(pattern: Option<&str>, text: &str) -> bool {
    match pattern.map(|p| p.strip_suffix('*').ok_or(p)) {
        None => true,
        Some(Ok(start)) => text.starts_with(start),
        Some(Err(whole)) => text == whole,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn script(yaml: &str) -> FaultScript {
        serde_saphyr::from_str(yaml).expect("a valid script")
    }

    fn subject<'a>(verb: Verb, resource: &'a str, name: &'a str) -> Subject<'a> {
        Subject { verb, resource, namespace: "", name, agent: "windlass/0.1" }
    }

    #[tokio::test(start_paused = true)]
    async fn faults_fire_on_the_nth_match_in_their_span() {
        let clock = SimClock::new(DateTime::default(), 1.0);
        let faults = FaultInjector::new(
            clock.clone(),
            script(
                "
api:
- on: {verbs: [patch], resource: clusterversions.config.openshift.io, name: ver*}
  when: {nth: 2}
  effect: reset_after
- on: {verbs: [list, watch]}
  when: {from_seconds: 60, to_seconds: 120}
  effect: {status: {code: 503, retry_after_seconds: 5}}
- on: {agent: windlass}
  when: {times: 1}
  effect: {delay: {seconds: 2.5}}
- effect: outage
  when: {from_seconds: 500, to_seconds: 600}
",
            ),
            1,
        );
        let cv = subject(Verb::Patch, "clusterversions.config.openshift.io", "version");
        let nodes = subject(Verb::List, "nodes", "");
        assert_eq!(
            faults.evaluate(&cv),
            FaultDecision { delay: Duration::from_millis(2500), effect: None }
        );
        assert_eq!(faults.evaluate(&nodes), FaultDecision::default());
        assert_eq!(faults.evaluate(&cv).effect, Some(FaultEffect::ResetAfter));
        assert_eq!(faults.evaluate(&cv), FaultDecision::default());
        assert_eq!(faults.next_outage(), Some(clock.epoch() + TimeDelta::seconds(500)));
        clock.sleep(Duration::from_secs(60)).await;
        let status =
            FaultEffect::Status { code: 503, retry_after_seconds: Some(5), applied: false };
        assert_eq!(faults.evaluate(&nodes).effect, Some(status));
        clock.sleep(Duration::from_secs(60)).await;
        assert_eq!(faults.evaluate(&nodes).effect, None);
        clock.sleep(Duration::from_secs(400)).await;
        assert_eq!(faults.evaluate(&nodes).effect, Some(FaultEffect::Outage));
        assert_eq!(faults.next_outage(), None);
    }

    #[test]
    fn scripts_round_trip_and_reject_unknown_input() {
        let fault = script(
            "{api: [{on: {resource: pods/eviction}, when: {probability: 0.5}, effect: forbidden}]}",
        );
        let json = serde_json::to_string(&fault).expect("serialises");
        assert_eq!(serde_json::from_str::<FaultScript>(&json).expect("reads back"), fault);
        assert!(serde_saphyr::from_str::<FaultScript>("{api: [{efect: outage}]}").is_err());
    }
}
