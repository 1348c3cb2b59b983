//! The steps that read alerts. None of them fails: what can't be read is "not checked".

use std::time::Duration;

use http::Method;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::Permission;
use windlass_common::text::list;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::reading::{ALERTS_PATH, PrometheusAlert, active, fired, fired_path, trusted};
use super::recorded::new_alerts_note;
use super::route::{RouteClient, THANOS};
use super::settings::{AlertNote, AlertSettings};
use super::silence::can_silence;
use crate::preflight::{Check, CheckFindings, PlanFindings, table};

pub const NOT_CHECKED: &str = "not checked";

/// The most alerts that a step records; critical ones come first.
const MOST_RECORDED: usize = 200;

const MOST_LISTED: usize = 10;

/// A restart makes a firing alert pending again. `etcdMembersDown` then needs 20 minutes.
const SETTLING: Duration = minutes(25);

/// For a router that reloads, or a Prometheus that starts.
const BLIND_SPELL: Duration = minutes(2);

const POLL: Duration = Duration::from_secs(30);

async fn read(client: &RouteClient<'_>) -> Result<Vec<PrometheusAlert>, String> {
    client.ask(Method::GET, ALERTS_PATH, None, active).await
}

async fn connect_and_read(cluster: &Cluster) -> Result<Vec<PrometheusAlert>, String> {
    read(&THANOS.connect(cluster).await?).await
}

/// Each subject once, the critical ones first.
fn subjects<'a>(alerts: impl Iterator<Item = &'a PrometheusAlert>) -> Vec<String> {
    let news = alerts.filter(|alert| alert.is_news());
    let mut ranked: Vec<_> = news.map(|it| (!it.is_critical(), it.subject())).collect();
    ranked.sort();
    ranked.dedup();
    let first = ranked.into_iter().take(MOST_RECORDED);
    first.map(|(_, subject)| subject).collect()
}

fn firing(alerts: &[PrometheusAlert]) -> impl Iterator<Item = &PrometheusAlert> {
    alerts.iter().filter(|alert| alert.is_firing())
}

/// P19, on the cluster's own monitoring. It never blocks a plan: the run may be days away.
pub async fn check(cluster: &Cluster, settings: &AlertSettings) -> Check {
    let alerts =
        async { if settings.reads() { Some(connect_and_read(cluster).await) } else { None } };
    let silences = async {
        match settings.silence {
            Some(_) => can_silence(cluster).await.err(),
            None => None,
        }
    };
    let (alerts, unsilenced) = futures::join!(Box::pin(alerts), Box::pin(silences));
    verdict(alerts, unsilenced, settings)
}

/// P19, on alerts that were saved from Prometheus.
pub fn check_saved(saved: &[serde_json::Value], settings: &AlertSettings) -> Check {
    let alerts: Result<Vec<_>, _> = saved.iter().map(PrometheusAlert::deserialize).collect();
    let alerts = alerts.map_err(|_| "the saved alerts are damaged".to_owned());
    verdict(settings.reads().then(|| alerts.and_then(trusted)), None, settings)
}

fn verdict(
    alerts: Option<Result<Vec<PrometheusAlert>, String>>,
    unsilenced: Option<String>,
    settings: &AlertSettings,
) -> Check {
    let mut found = CheckFindings::default();
    let mut stops = false;
    match alerts {
        None => found.unknown("--alerts is off", "use --alerts warn"),
        Some(Err(why)) if settings.blocks() => {
            found.warn([format!("{NOT_CHECKED}: {why}")]);
            stops = true;
        }
        Some(Err(why)) => found.unknown(why, "check them in the console"),
        Some(Ok(alerts)) => {
            let (grave, others): (Vec<_>, Vec<_>) =
                firing(&alerts).partition(|it| it.counts(settings));
            stops = settings.blocks() && !grave.is_empty();
            let slowing = others.into_iter().filter(|it| it.slows_updates(settings));
            found.warn(grave.into_iter().chain(slowing).map(PrometheusAlert::describe));
            found.fine("Watchdog is firing, and no alert that concerns the run");
        }
    }
    found.warn(unsilenced.map(|why| format!("nothing can be silenced: {why}")));
    let remedy = if stops {
        "the run stops at a gate while this lasts; fix it, or accept an alert with --accept-alert"
    } else {
        "fix this, or accept an alert with --accept-alert"
    };
    table::ALERTS.judge(found, remedy)
}

/// The check before a run's first disruptive step, which its plan shows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindAlerts {
    #[serde(rename = "terms")]
    pub settings: AlertSettings,
}

impl ClusterActivity for FindAlerts {
    card!("find-alerts", Observe);
    const PLANNING: Planning<Self> =
        Planning::Check(|checks: &mut Vec<Check>| PlanFindings::of(checks.clone()));
    type Output = Vec<Check>;

    fn summary(&self) -> String {
        "check the alerts".to_owned()
    }

    fn assumed(&self) -> Option<Vec<Check>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        THANOS.permissions()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<Check>, ActivityError> {
        Ok(vec![check(cx.world(), &self.settings).await])
    }
}

/// What was firing when a disruptive step started.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Baseline {
    /// The step's name: `hop-1`.
    pub stage: String,
    pub at: Timestamp,
    /// `None` if that could not be read.
    pub firing: Option<Vec<String>>,
}

/// Reads what is firing, and reports what has fired since a baseline.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindNewAlerts {
    pub since: Option<Baseline>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AlertsSeen {
    /// `None` if that could not be read.
    pub firing: Option<Vec<String>>,
    /// For the run's result.
    pub notes: Vec<String>,
}

impl FindNewAlerts {
    async fn look(&self, cx: &ActivityContext<Cluster>) -> Result<AlertsSeen, String> {
        let client = THANOS.connect(cx.world()).await?;
        let now = subjects(firing(&read(&client).await?));
        let mut notes = Vec::new();
        if let Some(baseline) = &self.since {
            let path = fired_path(cx.now().since(baseline.at).as_secs().max(1));
            let past = client.ask(Method::GET, &path, None, fired).await;
            notes.extend(baseline.news(&now, &subjects(past.iter().flatten())));
            let unread = |why| format!("{NOT_CHECKED} for alerts that have resolved: {why}");
            notes.extend(past.err().map(unread));
        }
        Ok(AlertsSeen { firing: Some(now), notes })
    }
}

impl Baseline {
    fn news(&self, now: &[String], past: &[String]) -> Option<String> {
        let is_new = |subject: &&String| !self.firing.iter().flatten().any(|old| old == *subject);
        let resolved = past.iter().filter(|it| !now.contains(it)).filter(is_new);
        let firing = now.iter().filter(is_new);
        new_alerts_note(&self.stage, self.firing.is_some(), firing, resolved, MOST_LISTED)
    }
}

impl ClusterActivity for FindNewAlerts {
    card!("find-new-alerts", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = AlertsSeen;

    fn summary(&self) -> String {
        match &self.since {
            Some(baseline) => format!("read the alerts of {}", baseline.stage),
            None => "read the alerts".to_owned(),
        }
    }

    fn assumed(&self) -> Option<AlertsSeen> {
        Some(AlertsSeen::default())
    }

    fn permissions() -> Vec<Permission> {
        THANOS.permissions()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<AlertsSeen, ActivityError> {
        let seen = self.look(&cx).await.unwrap_or_else(|why| AlertsSeen {
            firing: None,
            notes: vec![format!("{NOT_CHECKED}: {why}")],
        });
        for note in &seen.notes {
            AlertNote::record(note);
        }
        Ok(seen)
    }
}

/// Finds what stops a run under `--alerts block`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindBlockingAlerts {
    #[serde(rename = "terms")]
    pub settings: AlertSettings,
    /// The subjects that a person has approved for this step.
    pub approved: Vec<String>,
    /// After a disruption, alerts get time to resolve, and pending ones to fire.
    pub settles: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Objection {
    /// The alert, or [`NOT_CHECKED`].
    pub subject: String,
    pub text: String,
}

impl FindBlockingAlerts {
    /// The objections, and what is worth waiting for.
    fn judge(
        &self,
        reading: Result<Vec<PrometheusAlert>, String>,
        now: Timestamp,
    ) -> (Vec<Objection>, Vec<String>) {
        let is_open = |subject: &str| !self.approved.iter().any(|it| it == subject);
        let alerts = match reading {
            Ok(alerts) => alerts,
            Err(why) if is_open(NOT_CHECKED) => {
                let text = format!("{NOT_CHECKED}: {why}");
                let subject = NOT_CHECKED.to_owned();
                return (vec![Objection { subject, text: text.clone() }], vec![text]);
            }
            Err(_) => Vec::new(),
        };
        let counted = alerts.iter().filter(|alert| alert.counts(&self.settings));
        let counted: Vec<&PrometheusAlert> = counted.filter(|it| is_open(&it.subject())).collect();
        let objection = |alert: &&PrometheusAlert| Objection {
            subject: alert.subject(),
            text: alert.describe(),
        };
        let firing = counted.iter().filter(|alert| alert.is_firing());
        let is_awaited = |alert: &&PrometheusAlert| {
            let is_young = |since| now.since(since) < SETTLING;
            self.settles && (alert.is_firing() || alert.active_since().is_some_and(is_young))
        };
        (
            firing.take(MOST_RECORDED).map(objection).collect(),
            subjects(counted.iter().copied().filter(is_awaited)),
        )
    }
}

impl ClusterActivity for FindBlockingAlerts {
    card!("find-blocking-alerts", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<Objection>;

    fn summary(&self) -> String {
        "check that no blocking alert is firing".to_owned()
    }

    fn assumed(&self) -> Option<Vec<Objection>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        THANOS.permissions()
    }

    fn limits(&self) -> ActivityOptions {
        slow(SETTLING + minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<Objection>, ActivityError> {
        let patience = if self.settles { SETTLING } else { BLIND_SPELL };
        poll::until(&cx, POLL, Limit::After(patience), || async {
            let reading = connect_and_read(cx.world()).await;
            let (objections, awaited) = self.judge(reading, cx.world().time());
            if awaited.is_empty() {
                return Ok(Look::Done(objections));
            }
            let awaited = list::entries(&awaited, MOST_LISTED).join("; ");
            Ok(Look::NotYet {
                why: format!("waiting for the alerts to settle: {awaited}"),
                at_limit: Ok(objections),
            })
        })
        .await
    }
}
