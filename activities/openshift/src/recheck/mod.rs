//! Repeats the checks of a run's start: before each disruption, by day, and until a finding heals.
//! A [`RecheckSubject`] says what is checked, and [`RecheckTiming`] when.

mod access;
mod approvals;
mod end;
mod healing;
mod health;
mod report;
mod timing;
mod turns;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use windlass_cluster::{ApiState, Cluster, PoolName, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes,
    requests_per_node, waits_for_healing,
};
use windlass_common::check::{AcceptedFindings, FindingKey};
use windlass_common::condition::health::{Bearing, NextStep, findings};
use windlass_common::condition::{Concern, Reason};
use windlass_common::rbac::Permission;
use windlass_common::wait::reporter::Reporter;
use windlass_engine::{
    ActivityContext, ActivityError, Json, OrFail as _, Registry, StepDef, Timestamp,
};

use crate::alerts::{AlertsBeforeHop, NewAlert};
use crate::preflight::RunActivities;
use crate::preflight::table::ALERTS;
use crate::workloads::{Stops, await_first_look};
pub use approvals::{
    APPROVAL_CHECK, PoolApproval, PoolApprovals, accepted_size, pause_key, target_key,
};
pub use end::{EndChecks, FindEndObstacles};
pub use health::read_health;
pub use report::{Healing, Obstacle, PASSING, RecheckFindings, RecheckReport, SETTLING, questions};
pub use timing::{DayTiming, RecheckTiming};
pub use turns::RecheckTurns;
use turns::{LONGEST_TURN, RestingCluster};

/// The signal with the [`RecheckReport`] of a recheck by day.
pub const RECHECK_SIGNAL: &str = "recheck";

/// How often a recheck by day reads again to see whether a new finding lasts. One that flaps would
/// keep it from ever reporting.
const MOST_REREADS: usize = 3;

/// Whether this activity's output is an optional [`RecheckReport`].
pub fn is_recheck(activity: &str) -> bool {
    activity.starts_with("find-") && activity.ends_with("-obstacles")
}

/// The checks of one kind of workflow, for the steps that its run has ahead.
pub trait RecheckSubject: Serialize + DeserializeOwned + Clone + Send + Sync + 'static {
    /// It must pass [`is_recheck`].
    const ACTIVITY: &'static str;

    /// The steps that it judges, the next one first.
    fn steps(&self) -> Vec<String>;

    /// If set, a change of the cluster's health for this step is a reason to read early.
    fn watched_step(&self) -> Option<NextStep>;

    /// Whether that also holds by day. It takes the watches, so it is for runs that have them anyway.
    fn watches_by_day(&self) -> bool {
        false
    }

    /// The one of its steps that rolls this pool.
    fn step_of_pool(&self, _pool: &PoolName) -> Option<String> {
        None
    }

    /// Whether the next step takes away the way back, as a hop or the old plugin's removal does.
    fn is_point_of_no_return(&self) -> bool {
        false
    }

    /// Whether a critical alert that is new holds the next step, because that can't be undone.
    fn asks_about_alerts(&self) -> bool {
        self.is_point_of_no_return()
    }

    /// Whether the next step may be the cure, so that failing workloads and nodes must not hold it.
    fn is_repair(&self) -> bool {
        false
    }

    fn permissions() -> Vec<Permission>;

    /// Reads the cluster once. It must not leave out what is `accepted`: a finding that is absent
    /// counts as healed.
    fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        activities: &RunActivities,
    ) -> impl Future<Output = Result<RecheckFindings, ActivityError>> + Send;
}

/// Its output is `None` only in a plan, and if a person has skipped it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[expect(clippy::unsafe_derive_deserialize, reason = "only inside `select!`")]
pub struct Recheck<S> {
    pub subject: S,
    pub timing: RecheckTiming,
    #[serde(default, skip_serializing_if = "AcceptedFindings::is_empty")]
    pub accepted: AcceptedFindings,
    /// What the last one has found.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<Obstacle>,
    /// Those of the accepted findings whose acceptance ends when they heal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub healing: Vec<Healing>,
    /// Set if the run reads alerts, and a hop or another point of no return is next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub alerts: Option<Box<AlertsBeforeHop>>,
    /// The workloads and lost nodes that stop the next step, whatever the subject.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub worse: Option<Box<Stops>>,
    /// What is approved for the pools that its steps roll.
    #[serde(default, skip_serializing_if = "PoolApprovals::is_empty")]
    pub approvals: PoolApprovals,
}

impl<S: RecheckSubject> ClusterActivity for Recheck<S> {
    card!(S::ACTIVITY, Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<RecheckReport>;

    fn summary(&self) -> String {
        match self.timing {
            RecheckTiming::UntilChanged { .. } => "wait until the preflight passes again",
            RecheckTiming::Now | RecheckTiming::ByDay(_) => "repeat the preflight",
        }
        .to_owned()
    }

    fn assumed(&self) -> Option<Self::Output> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        S::permissions()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::ZERO
    }

    fn limits(&self) -> ActivityOptions {
        let mut limits = waits_for_healing(match self.timing {
            RecheckTiming::UntilChanged { .. } => 2 * timing::INTERVAL,
            RecheckTiming::Now | RecheckTiming::ByDay(_) => requests_per_node().timeout,
        });
        limits.retry.longest = minutes(5);
        limits
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Self::Output, ActivityError> {
        let own = RunActivities { required: vec![Self::card()], known: Vec::new() };
        self.run_for(cx, Arc::new(own)).await
    }
}

impl<S: RecheckSubject> Recheck<S> {
    /// Registers one that can check the permissions of these activities, and not only its own.
    pub fn register(
        registry: Registry,
        cluster: &Arc<Cluster>,
        activities: Arc<RunActivities>,
        turns: RecheckTurns,
    ) -> Registry {
        let step = StepDef::new(S::ACTIVITY, Self::EFFECT);
        registry.step(&step, cluster, move |cx, recheck: Self| {
            recheck.run_in_turns(cx, activities.clone(), turns.clone())
        })
    }

    pub async fn run_for(
        self,
        cx: ActivityContext<Cluster>,
        activities: Arc<RunActivities>,
    ) -> Result<Option<RecheckReport>, ActivityError> {
        self.run_in_turns(cx, activities, RecheckTurns::default()).await
    }

    /// One that a step waits for needs no turn.
    async fn run_in_turns(
        mut self,
        cx: ActivityContext<Cluster>,
        activities: Arc<RunActivities>,
        turns: RecheckTurns,
    ) -> Result<Option<RecheckReport>, ActivityError> {
        let accepted_before = self.accepted.clone();
        let holds_repair = self.timing == RecheckTiming::Now && self.subject.is_repair();
        let mut found = match std::mem::take(&mut self.timing) {
            RecheckTiming::Now => self.read(&cx, &activities).await?,
            RecheckTiming::UntilChanged { since, windows } => {
                let known = self.known.clone();
                let due = |now| timing::next_poll(since, &known, windows.as_ref(), now);
                self.until_changed(&cx, &activities, &turns, due).await?
            }
            RecheckTiming::ByDay(timing) => self.by_day(&cx, &activities, &turns, timing).await?,
        };
        if holds_repair {
            // An outage may last until a person acts, so its findings get no time to pass.
            for obstacle in &mut found.obstacles {
                obstacle.since = None;
            }
        }
        self.known.clear();
        found.healed = accepted_before.difference(&self.accepted).cloned().collect();
        found.absent.clone_from(&self.healing);
        found.absent.retain(|it| it.absent_since.is_some());
        Ok(Some(RecheckReport {
            at: cx.now(),
            steps: self.subject.steps(),
            found,
            activity: S::ACTIVITY.to_owned(),
            input: Json::of(&self).permanent("unwritable")?,
        }))
    }

    /// Also ends the acceptances whose findings have healed.
    async fn read(
        &mut self,
        cx: &ActivityContext<Cluster>,
        activities: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        let mut found = Box::pin(self.subject.find(cx, &self.accepted, activities)).await?;
        let step = self.subject.steps().into_iter().next().unwrap_or_default();
        if let Some(stops) = &self.worse {
            let worse = Box::pin(stops.find(cx.world())).await.into_iter();
            found.obstacles.extend(worse.map(|it| Obstacle::of_worse(&step, it)));
            found.unjudged.extend(stops.still_accepted.iter().cloned());
        }
        let news = approvals::find_news(cx.world(), &self.subject, &self.approvals);
        found.merge(Box::pin(news).await);
        await_first_look(cx).await;
        Box::pin(self.add_alerts(cx.world(), &step, &mut found)).await;
        for key in healing::take_healed(&mut self.healing, &found, cx.now()) {
            self.accepted.remove(&key);
        }
        found.date(&self.known, cx.now());
        found.settle(&self.known, &self.accepted);
        Ok(found)
    }

    /// An alert that a person has accepted stays accepted while the run does not look for it.
    async fn add_alerts(&self, cluster: &Cluster, step: &str, found: &mut RecheckFindings) {
        let Some(alerts) = &self.alerts else {
            found.unjudged.insert(FindingKey::plain(ALERTS.id));
            return;
        };
        let Some(firing) = alerts.read(cluster).await else {
            found.unread.insert(ALERTS.id.to_owned());
            found.alerts.clone_from(&alerts.named);
            return;
        };
        if !alerts.settings.blocks() {
            let asked = firing.iter().map(|it| Obstacle::of_alert(step, it));
            found.obstacles.extend(asked);
        }
        found.alerts = firing;
    }

    async fn until_changed(
        &mut self,
        cx: &ActivityContext<Cluster>,
        activities: &RunActivities,
        turns: &RecheckTurns,
        due: impl Fn(Timestamp) -> Timestamp,
    ) -> Result<RecheckFindings, ActivityError> {
        let began = cx.now();
        let acceptances = self.accepted.len();
        let reasons: Vec<Reason> = self.known.iter().map(as_reason).collect();
        // A new runner does not know how long ago the last read was.
        let mut next = began.plus(minutes(1));
        loop {
            Reporter::new(cx).give(&reasons);
            self.await_due(cx, next, minutes(1)).await;
            let read = self.read(cx, activities);
            let found = turns.take(read, cx.sleep(LONGEST_TURN)).await?;
            let has_changed = effects(&found.obstacles) != effects(&self.known)
                || self.accepted.len() < acceptances
                || self.has_news_among(&found.alerts);
            if has_changed || cx.now().since(began) >= timing::INTERVAL {
                return Ok(found);
            }
            next = due(cx.now());
        }
    }

    /// Reports a new obstacle only once it has lasted. Two blips are not one obstacle, since each has
    /// its own `since`.
    async fn by_day(
        &mut self,
        cx: &ActivityContext<Cluster>,
        activities: &RunActivities,
        turns: &RecheckTurns,
        timing: DayTiming,
    ) -> Result<RecheckFindings, ActivityError> {
        let mut due = timing.next_due(cx.now());
        if !self.known.is_empty() {
            // A person who has fixed the cause wants to see that it has worked.
            due = due.min(cx.now().plus(minutes(60)));
            let last = timing::last_pending_read(&self.known, None, cx.now());
            due = last.map_or(due, |last| due.min(last));
        }
        let wait = async {
            if self.subject.watches_by_day() {
                return self.await_due(cx, due, PASSING).await;
            }
            let _resting = RestingCluster::of(cx.world());
            cx.sleep(due.since(cx.now())).await;
            BTreeSet::new()
        };
        let changed = tokio::select! {
            biased;
            changed = wait => changed,
            true = self.await_last_minute_alert(cx, timing) => BTreeSet::new(),
        };
        let reported: BTreeSet<FindingKey> = self.known.iter().map(Obstacle::cause).collect();
        let before_read = cx.now();
        let mut found = self.read_by_day(cx, activities, turns).await?;
        for obstacle in &mut found.obstacles {
            // It has no time of its own, and the watch has seen it before the read.
            if changed.contains(&obstacle.key) && obstacle.since >= Some(before_read) {
                obstacle.since = Some((before_read.to_datetime() - PASSING).into());
            }
        }
        let mut may_heal = self.healing.iter().any(|it| it.absent_since.is_some());
        for _ in 0..MOST_REREADS {
            // A new alert can't wait for another read, and what comes with it is unlikely to pass.
            if self.has_news_among(&found.alerts) {
                return Ok(found);
            }
            let now = cx.now();
            let new = found.obstacles.iter();
            let new = new.filter(|it| !reported.contains(&it.cause()));
            let due = match new.map(Obstacle::lasts_from).min() {
                Some(lasts_from) => lasts_from,
                None if may_heal => now.plus(healing::HEALED_AFTER),
                None => now,
            };
            if due <= now {
                break;
            }
            may_heal &= due < now.plus(healing::HEALED_AFTER);
            tokio::select! {
                biased;
                () = cx.sleep(due.since(now)) => {}
                true = self.await_last_minute_alert(cx, timing) => {}
            }
            self.known = found.obstacles;
            found = self.read_by_day(cx, activities, turns).await?;
        }
        let now = cx.now();
        found.obstacles.retain(|it| reported.contains(&it.cause()) || it.lasts_from() <= now);
        Ok(found)
    }

    async fn read_by_day(
        &mut self,
        cx: &ActivityContext<Cluster>,
        activities: &RunActivities,
        turns: &RecheckTurns,
    ) -> Result<RecheckFindings, ActivityError> {
        let read = self.read(cx, activities);
        let found = turns.take(read, cx.sleep(LONGEST_TURN)).await;
        if found.is_err() {
            // The engine would repeat a failed watch within seconds.
            cx.sleep(PASSING).await;
        }
        found
    }

    fn has_news_among(&self, firing: &[NewAlert]) -> bool {
        let alerts = self.alerts.as_ref();
        alerts.is_some_and(|alerts| firing.iter().any(|it| !alerts.is_named(it)))
    }

    /// Reads only the alerts between the last recheck by day and the window, so that a person can
    /// still stop the hop. False if none has started by then.
    async fn await_last_minute_alert(
        &self,
        cx: &ActivityContext<Cluster>,
        timing: DayTiming,
    ) -> bool {
        let Some(alerts) = &self.alerts else {
            return false;
        };
        while let Some(due) = timing.next_alert_reading(cx.now()) {
            cx.sleep(due.since(cx.now())).await;
            let firing = Box::pin(alerts.read(cx.world())).await;
            if firing.is_some_and(|it| self.has_news_among(&it)) {
                return true;
            }
        }
        false
    }

    /// Ends early once the cluster's health has been different for so long, and returns its findings.
    async fn await_due(
        &self,
        cx: &ActivityContext<Cluster>,
        due: Timestamp,
        lasting: Duration,
    ) -> BTreeSet<FindingKey> {
        let changed = async {
            let next = self.subject.watched_step()?;
            await_other_health(cx, &next, &self.accepted, &self.approvals, lasting).await
        };
        tokio::select! {
            biased;
            () = cx.sleep(due.since(cx.now())) => BTreeSet::new(),
            Some(changed) = changed => changed,
        }
    }
}

/// `None` if the watches have ended.
async fn await_other_health(
    cx: &ActivityContext<Cluster>,
    next: &NextStep,
    accepted: &AcceptedFindings,
    approvals: &PoolApprovals,
    lasting: Duration,
) -> Option<BTreeSet<FindingKey>> {
    let health = |snapshot: &Snapshot| -> Option<BTreeSet<FindingKey>> {
        let mut snapshot = snapshot.clone();
        snapshot.now = cx.world().time();
        let mut found = findings(&snapshot, &[], next, accepted);
        // An accepted finding counts too, since its acceptance ends with it.
        found.retain(|it| it.is_accepted || matches!(it.bearing, Bearing::Holds | Bearing::Asks));
        let mut keys: BTreeSet<FindingKey> = found.into_iter().map(|it| it.key).collect();
        for (name, approval) in approvals {
            let news = snapshot.pool(name).map_or_default(|it| approval.news(it));
            keys.extend(news.into_iter().map(|(key, _)| key));
        }
        (snapshot.api() == ApiState::Reachable).then_some(keys)
    };
    let mut snapshots = cx.world().snapshots_in_background();
    let mut before = None;
    loop {
        let seen = health(&snapshots.borrow_and_update());
        before = before.or_else(|| seen.clone());
        if seen.is_none() || seen == before {
            snapshots.changed().await.ok()?;
            // A large cluster changes many times a second.
            cx.sleep(Duration::from_secs(15)).await;
            continue;
        }
        cx.sleep(lasting).await;
        let still = health(&snapshots.borrow());
        if let Some((seen, still)) = seen.zip(still.filter(|it| Some(it) != before.as_ref())) {
            return Some(&seen & &still);
        }
    }
}

fn effects(obstacles: &[Obstacle]) -> BTreeSet<(&str, &FindingKey, bool)> {
    obstacles.iter().map(|it| (it.step.as_str(), &it.key, it.is_firm)).collect()
}

/// Not graded as broken, since the run's gate or its record calls a person already.
fn as_reason(obstacle: &Obstacle) -> Reason {
    Reason {
        remedy: obstacle.remedy.clone(),
        ..Reason::waiting(format!("before {}:", obstacle.step), &obstacle.text)
            .graded(Concern::Slow)
    }
}
