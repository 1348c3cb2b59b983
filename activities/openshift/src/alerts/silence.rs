//! A run's silences, held as a lease: they end by themselves unless the run makes progress.

use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::http_get::HttpResponse;
use windlass_cluster::{Cluster, SentRequest};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::condition::{Severity, WaitReport};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, Observer, Progress, Timestamp};

use super::reading::{PLATFORM_NAMESPACES, refusal};
use super::route::{ALERTMANAGER, RouteClient};
use super::settings::{AlertNote, WATCHDOG};

const SILENCES: &str = "/api/v2/silences";
const AUTHOR: &str = "windlass";

const LEASE: Duration = minutes(30);

/// Alerts resolve some minutes after their cause. A lease is also renewed when it is this old.
const TAIL: Duration = minutes(10);

/// A smaller difference is not worth a write.
const SLACK: Duration = minutes(1);

/// A step is stuck if it has had a problem, or has reported nothing new, for this long.
const LONGEST_PROBLEM: Duration = minutes(10);
const LONGEST_STANDSTILL: Duration = minutes(60);

/// Two replicas share their silences within seconds.
const TRIES: u32 = 3;
const BETWEEN_TRIES: Duration = Duration::from_secs(2);

/// Sets when the run's silences end. Returns why it could not: that must not stop a run.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SilenceAlerts {
    /// Alerts to silence beside the platform's warnings.
    pub names: Vec<String>,
    pub goal: SilenceGoal,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SilenceGoal {
    /// For the step of this name, in a window that closes then.
    Lease {
        stage: String,
        close: Option<Timestamp>,
    },
    Tail,
    End,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct LabelMatcher {
    name: String,
    value: String,
    is_regex: bool,
    is_equal: bool,
}

#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct StoredSilence {
    id: String,
    matchers: Vec<LabelMatcher>,
    /// As it is stored: any other would give the silence a new id.
    starts_at: String,
    ends_at: String,
    created_by: String,
    comment: String,
    status: Value,
}

#[derive(PartialEq, Debug)]
enum SilenceWrite<'a> {
    Create(Vec<LabelMatcher>, Timestamp),
    Move(&'a StoredSilence, Timestamp),
    Expire(&'a StoredSilence),
}

/// The worker has shortened the lease, and need not ask Alertmanager again.
#[derive(Default)]
struct IsResting(bool);

pub(super) async fn can_silence(cluster: &Cluster) -> Result<(), String> {
    list(&ALERTMANAGER.connect(cluster).await?).await.map(drop)
}

async fn list(client: &RouteClient<'_>) -> Result<Vec<StoredSilence>, String> {
    let read = |answer: &HttpResponse| match answer.status.as_u16() {
        200 => serde_json::from_slice(&answer.body)
            .map_err(|error| format!("it did not answer with silences: {error}")),
        _ => Err(refusal(answer)),
    };
    client.ask(Method::GET, SILENCES, None, read).await
}

impl SilenceAlerts {
    /// All matchers of a silence must hold, so the named alerts need a silence of their own.
    fn wanted(&self) -> Vec<Vec<LabelMatcher>> {
        let matcher = |name: &str, value: &str, is_regex| LabelMatcher {
            name: name.to_owned(),
            value: value.to_owned(),
            is_regex,
            is_equal: is_regex,
        };
        let no_watchdog = matcher("alertname", WATCHDOG, false);
        let mut wanted = vec![vec![
            no_watchdog.clone(),
            matcher("namespace", PLATFORM_NAMESPACES, true),
            matcher("severity", "warning|info", true),
        ]];
        if !self.names.is_empty() {
            let names: Vec<String> = self.names.iter().map(|name| literal(name)).collect();
            wanted.push(vec![no_watchdog, matcher("alertname", &names.join("|"), true)]);
        }
        wanted
    }

    /// What brings the run's unexpired silences to the goal.
    fn writes<'a>(&self, ours: &'a [StoredSilence], now: Timestamp) -> Vec<SilenceWrite<'a>> {
        let (end, extends) = match &self.goal {
            SilenceGoal::End => return ours.iter().map(SilenceWrite::Expire).collect(),
            SilenceGoal::Tail => (now.plus(TAIL), false),
            SilenceGoal::Lease { close, .. } => {
                let lease = now.plus(LEASE);
                (close.map_or(lease, |at| lease.min(at.plus(TAIL))), true)
            }
        };
        let extends = extends && end > now.plus(SLACK);
        let mut rest: Vec<&StoredSilence> = ours.iter().collect();
        // Both replicas must lead to the same choice among duplicates.
        rest.sort_by_key(|silence| (&silence.starts_at, &silence.id));
        let mut writes = Vec::new();
        for matchers in self.wanted() {
            let is_it = |silence: &&StoredSilence| {
                silence.matchers.len() == matchers.len()
                    && matchers.iter().all(|it| silence.matchers.contains(it))
            };
            let Some(index) = rest.iter().position(is_it) else {
                writes.extend(extends.then_some(SilenceWrite::Create(matchers, end)));
                continue;
            };
            let silence = rest.remove(index);
            let stored = DateTime::parse_from_rfc3339(&silence.ends_at);
            let stored = stored.map_or(now, |at| at.to_utc().into());
            let is_old = stored.plus(TAIL) <= now.plus(LEASE) && stored.plus(SLACK) < end;
            let end = end.max(now.plus(SLACK));
            if stored > end.plus(SLACK) || (extends && is_old) {
                writes.push(SilenceWrite::Move(silence, end));
            }
        }
        writes.extend(rest.into_iter().map(SilenceWrite::Expire));
        writes
    }

    /// Only a listing tells whether the goal is met: a write may reach a replica that does not know
    /// its silence, and its answer may be lost.
    async fn reconcile(&self, cx: &ActivityContext<Cluster>) -> Result<(), String> {
        let cluster = cx.world();
        let client = ALERTMANAGER.connect(cluster).await?;
        let mark = format!("run {}", cx.attempt().run);
        let is_ours = |silence: &StoredSilence| {
            silence.created_by == AUTHOR
                && silence.comment.contains(&mark)
                && silence.status["state"] != "expired"
        };
        let mut failure = None;
        for tried in 0..=TRIES {
            let mut ours = list(&client).await?;
            ours.retain(is_ours);
            let writes = self.writes(&ours, cluster.time());
            if writes.is_empty() {
                return Ok(());
            }
            for write in writes.iter().filter(|_| tried < TRIES) {
                let sent = send(cluster, &client, write, &mark).await;
                failure = sent.err().or(failure);
            }
            if tried > 0 || failure.is_some() {
                cx.sleep(BETWEEN_TRIES).await;
            }
        }
        Err(failure.unwrap_or_else(|| "Alertmanager does not list the change".to_owned()))
    }

    async fn apply(&self, cx: &ActivityContext<Cluster>) -> Option<String> {
        let failure = Box::pin(self.reconcile(cx)).await.err();
        let rests = failure.is_none() && !matches!(self.goal, SilenceGoal::Lease { .. });
        remember(|known| known.0 = rests);
        let note = self.failed(&failure?);
        AlertNote::record(&note);
        Some(note)
    }

    /// The warning for a failure.
    pub fn failed(&self, why: &str) -> String {
        match self.goal {
            SilenceGoal::Lease { .. } => format!("not silenced: {why}"),
            SilenceGoal::Tail | SilenceGoal::End => {
                format!("a silence may last up to 30 minutes longer: {why}")
            }
        }
    }
}

fn remember<T>(work: impl FnOnce(&mut IsResting) -> T) -> Option<T> {
    Some(Observer::current()?.with_memory(work))
}

/// A regular expression that matches only this text.
fn literal(text: &str) -> String {
    let escape = |c: char| r"\.+*?()|[]{}^$".contains(c).then_some('\\').into_iter();
    text.chars().flat_map(|c| escape(c).chain([c])).collect()
}

async fn send(
    cluster: &Cluster,
    client: &RouteClient<'_>,
    write: &SilenceWrite<'_>,
    mark: &str,
) -> Result<(), String> {
    let text = |at: Timestamp| at.to_datetime().to_rfc3339_opts(SecondsFormat::Secs, true);
    let post = |matchers: &[LabelMatcher], start: &str, end| {
        json!({
            "matchers": matchers,
            "startsAt": start,
            "endsAt": text(end),
            "createdBy": AUTHOR,
            "comment": format!("Maintenance by {mark}. Renewed while the run makes progress."),
        })
    };
    let (method, path, body) = match write {
        SilenceWrite::Create(matchers, end) => {
            // A start in the past means now, whatever the clocks.
            let start = text((cluster.time().to_datetime() - TAIL).into());
            let body = post(matchers, &start, *end);
            (Method::POST, SILENCES.to_owned(), Some(body))
        }
        SilenceWrite::Move(silence, end) => {
            let mut body = post(&silence.matchers, &silence.starts_at, *end);
            body["id"] = silence.id.as_str().into();
            (Method::POST, SILENCES.to_owned(), Some(body))
        }
        SilenceWrite::Expire(silence) => {
            let path = format!("/api/v2/silence/{}", silence.id);
            (Method::DELETE, path, None)
        }
    };
    let fenced = cluster.check_lease("a change of a silence").await;
    fenced.map_err(|error| error.to_string())?;
    let read = |answer: &HttpResponse| match answer.status.as_u16() {
        200 => Ok(()),
        _ => Err(refusal(answer)),
    };
    let sent = client.ask(method.clone(), &path, body.as_ref(), read).await;
    // Renewals belong to no step, and would flood the history.
    if let Some(observer) = Observer::current().filter(|it| it.step().is_some()) {
        let request = SentRequest {
            method: method.to_string(),
            target: format!("alertmanager {path}"),
            body,
            answer: sent.clone().err().unwrap_or_else(|| "ok".to_owned()),
        };
        observer.record(SentRequest::KIND, &request);
    }
    sent
}

/// Why a step makes no progress, if it makes none.
fn stuck(step: &Progress, now: Timestamp) -> Option<String> {
    let report = step.details.as_ref().and_then(|it| it.to().ok());
    let WaitReport { findings, .. } = report.unwrap_or_default();
    let lasting = findings.into_iter().find(|finding| {
        finding.severity == Severity::Problem
            && now.since(finding.since.unwrap_or(step.at)) >= LONGEST_PROBLEM
    });
    // What follows the colon changes by the minute.
    let problem = lasting.and_then(|it| it.text.split(':').next().map(str::to_owned));
    let is_still = now.since(step.at) >= LONGEST_STANDSTILL;
    problem.or_else(|| is_still.then(|| "nothing has changed for an hour".to_owned()))
}

impl ClusterActivity for SilenceAlerts {
    card!("silence-alerts", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const RENEWED_EVERY: Option<Duration> = Some(minutes(1));
    type Output = Option<String>;

    fn summary(&self) -> String {
        match &self.goal {
            SilenceGoal::Lease { stage, .. } => format!("silence alerts during {stage}"),
            SilenceGoal::Tail => "let the silence end in 10 minutes".to_owned(),
            SilenceGoal::End => "end the silence".to_owned(),
        }
    }

    fn requests(&self) -> Vec<String> {
        let shown = |it: &LabelMatcher| {
            let operator = if it.is_regex { "=~" } else { "!=" };
            format!("{}{operator}{:?}", it.name, it.value)
        };
        let post = |matchers: &Vec<LabelMatcher>| {
            let matchers: Vec<String> = matchers.iter().map(shown).collect();
            format!("POST alertmanager {SILENCES} {}", matchers.join(" "))
        };
        match self.goal {
            SilenceGoal::End => vec!["DELETE alertmanager /api/v2/silence/ID".to_owned()],
            SilenceGoal::Lease { .. } | SilenceGoal::Tail => {
                self.wanted().iter().map(post).collect()
            }
        }
    }

    fn assumed(&self) -> Option<Option<String>> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        ALERTMANAGER.permissions()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        Ok(self.apply(&cx).await)
    }

    async fn renew(&self, cx: ActivityContext<Cluster>, in_flight: Vec<Progress>) {
        let now = cx.world().time();
        let why = in_flight.iter().find_map(|step| stuck(step, now));
        let is_closed = matches!(
            self.goal,
            SilenceGoal::Lease { close: Some(close), .. } if close.plus(TAIL) <= now
        );
        if why.is_none() && !in_flight.is_empty() && !is_closed {
            self.apply(&cx).await;
        } else if remember(|known| known.0) != Some(true) {
            if let Some(why) = why {
                AlertNote::record(&format!("the silence is not renewed: {why}"));
            }
            let tail = Self { names: self.names.clone(), goal: SilenceGoal::Tail };
            tail.apply(&cx).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(minute: u64) -> Timestamp {
        Timestamp::from_micros(1_800_000_000_000_000).plus(minutes(minute))
    }

    #[test]
    fn a_lease_is_created_renewed_shortened_and_never_doubled() {
        let check = |goal: SilenceGoal, ends: &[u64], expect: &[&str]| {
            let names = Vec::new();
            let step = SilenceAlerts { names, goal };
            let stored = |(id, end): (usize, &u64)| StoredSilence {
                id: id.to_string(),
                matchers: step.wanted().remove(0),
                ends_at: at(*end).to_datetime().to_rfc3339(),
                ..StoredSilence::default()
            };
            let ours: Vec<_> = ends.iter().enumerate().map(stored).collect();
            let minute = |end: Timestamp| end.since(at(0)).as_secs() / 60;
            let shown = |write| match write {
                SilenceWrite::Create(_, end) => format!("create {}", minute(end)),
                SilenceWrite::Move(it, end) => format!("move {} to {}", it.id, minute(end)),
                SilenceWrite::Expire(it) => format!("expire {}", it.id),
            };
            let writes = step.writes(&ours, at(100)).into_iter();
            assert_eq!(writes.map(shown).collect::<Vec<_>>(), expect, "{ends:?}");
        };
        let lease = |close: Option<u64>| SilenceGoal::Lease {
            stage: "hop-1".to_owned(),
            close: close.map(at),
        };
        check(lease(None), &[], &["create 130"]);
        check(lease(None), &[121], &[]);
        check(lease(None), &[120], &["move 0 to 130"]);
        check(lease(None), &[125, 130], &["expire 1"]);
        check(lease(Some(105)), &[130], &["move 0 to 115"]);
        check(lease(Some(105)), &[115], &[]);
        check(lease(Some(90)), &[], &[]);
        check(SilenceGoal::Tail, &[130], &["move 0 to 110"]);
        check(SilenceGoal::Tail, &[104], &[]);
        check(SilenceGoal::Tail, &[], &[]);
        check(SilenceGoal::End, &[104, 130], &["expire 0", "expire 1"]);
    }

    #[test]
    fn a_name_is_no_pattern() {
        assert_eq!(literal("a.*|Watchdog"), r"a\.\*\|Watchdog");
    }
}
