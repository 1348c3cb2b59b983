//! The two reads of a watch: where an update stands, and the wait for its next stage.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::ClusterVersion;
use windlass_cluster::{Cluster, PoolName, Snapshot};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, Planning, WAIT_RETRIES, card, minutes,
};
use windlass_common::condition::recorded::{API_SERVER, Symptom};
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::rbac::{LIST_HEALTH_CHECKS, Permission, WAIT};
use windlass_common::text::list::and_more;
use windlass_common::wait::reporter::Reporter;
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError, Observer, RetryPolicy};
use windlass_openshift::alerts::WatchedAlert;
use windlass_openshift::estimate::ReadEstimates;
use windlass_openshift::rendering::{LIST_SETTINGS, READ_RENDERED};

use super::findings::reasons;
use super::health_checks::ActiveChecks;
use super::policy::PolicyState;
use super::releases::ConfigReleases;
use super::report::WatchReporter;
use super::sight::Sight;
use super::warnings::warnings;
use super::{Gap, Overview, Sighting, SkippedPools, Stage, Warning};

/// Longer than any cluster lives. A watch has no say in how long a stage takes.
const STAGE_LIMIT: Duration = minutes(10 * 365 * 24 * 60);

/// How often a watch that has lost the cluster tries again.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

/// Reads where the cluster stands, before a watch is recorded.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindUpdate {}

impl ClusterActivity for FindUpdate {
    card!("find-update", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Sighting;

    fn summary(&self) -> String {
        "find out whether an update is under way".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &LIST_SETTINGS, &[READ_RENDERED]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Sighting, ActivityError> {
        let options = WaitOptions { outage_budget: minutes(1), ..WaitOptions::default() };
        let seen = wait_for(&cx, options, |_| met()).await?.snapshot;
        let version = version_in(&seen)?;
        let skipped = SkippedPools::read(cx.world(), &seen, version).await?;
        let mut releases = ConfigReleases::default();
        releases.learn(cx.world(), &seen).await?;
        Ok(Sighting::first(&seen, version, skipped, &releases))
    }
}

/// Waits until an update has left a stage. It outlasts any outage, and any lack of permission.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[expect(clippy::unsafe_derive_deserialize, reason = "only inside `select!`")]
pub struct FollowUpdate {
    pub last: Sighting,
}

impl ClusterActivity for FollowUpdate {
    card!("follow-update", Observe, KeyRead, OwnLine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Sighting;

    fn summary(&self) -> String {
        match &self.last.stage {
            Stage::Idle { version } | Stage::Complete { version } => {
                format!("wait for an update of {version} to begin")
            }
            Stage::ControlPlane { version } => {
                format!("watch the control plane update to {version}")
            }
            Stage::BetweenHops { goal, .. } => format!("wait for the next hop to {goal}"),
            Stage::Pools { version, pools } => {
                format!("watch {} update to {version}", named(pools))
            }
            Stage::Paused { pools, .. } => format!("wait for {} to be unpaused", named(pools)),
        }
    }

    fn permissions() -> Vec<Permission> {
        let mut all = [WAIT, &LIST_SETTINGS, &[READ_RENDERED, LIST_HEALTH_CHECKS]].concat();
        all.push(PolicyState::permission());
        all.extend(ReadEstimates::permissions());
        all.extend(WatchedAlert::permissions());
        all
    }

    fn limits(&self) -> ActivityOptions {
        ActivityOptions {
            retry: RetryPolicy { attempts: u32::MAX, ..WAIT_RETRIES },
            ..windlass_common::card::slow(STAGE_LIMIT)
        }
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Sighting, ActivityError> {
        let reporter = WatchReporter::new(cx);
        reporter.set(|it| &mut it.overview, self.last.overview.clone());
        let cx = reporter.context();
        loop {
            match self.next_stage(&cx, &reporter).await {
                Ok(next) => return Ok(next),
                // A failed attempt would be an event, for each try of a long outage.
                Err(error) => Reporter::new(&cx).give(&[blindness(&error)]),
            }
            cx.sleep(RETRY_PAUSE).await;
        }
    }
}

/// The warnings that this process has last recorded.
#[derive(Default)]
struct Warned(Option<Vec<Warning>>);

impl FollowUpdate {
    async fn next_stage(
        &self,
        cx: &ActivityContext<Cluster>,
        reporter: &WatchReporter,
    ) -> Result<Sighting, ActivityError> {
        let is_moving = self.last.stage.is_moving();
        if is_moving {
            ActiveChecks::read(cx.world()).await;
        }
        PolicyState::read(cx.world()).await;
        let has_begun = !matches!(self.last.stage, Stage::Idle { .. });
        let every = minutes(if is_moving { 2 } else { 10 });
        // While nothing is being updated, a node that leaves or reboots holds nothing up.
        let options = WaitOptions { alone: !is_moving, ..WaitOptions::default() };
        let waiting = wait_for(cx, options, |snapshot| self.judge(cx, snapshot, reporter));
        let seen = tokio::select! {
            outcome = waiting => outcome?.snapshot,
            never = ActiveChecks::keep_reading(cx), if is_moving => match never {},
            never = PolicyState::keep_reading(cx) => match never {},
            never = reporter.follow_releases(every), if has_begun => match never {},
            never = reporter.follow_alerts(self.last.hop_began(), every), if has_begun => match never {},
        };
        let version = version_in(&seen)?;
        let skipped = SkippedPools::read(cx.world(), &seen, version).await?;
        Ok(self.last.next(&seen, version, skipped))
    }

    fn judge(
        &self,
        cx: &ActivityContext<Cluster>,
        snapshot: &Snapshot,
        reporter: &WatchReporter,
    ) -> Verdict {
        let Some(cluster) = snapshot.version() else {
            return Verdict::not_yet(Reason::waiting("the cluster", "shows no ClusterVersion"));
        };
        let skipped = &self.last.skipped;
        reporter.set(|it| &mut it.overview, Overview::of(snapshot, cluster, skipped));
        let stage = Stage::of(snapshot, cluster, self.last.still_settled_at(cluster), skipped);
        let mut reasons = reasons(snapshot, cluster, &stage, skipped);
        if let Some(observer) = Observer::current() {
            let now = snapshot.now;
            let (gap, saved) = observer.with_memory(|sight: &mut Sight| {
                (sight.look(cx, cluster, self.last.at, now), sight.save(cx, now))
            });
            if let Some(gap) = gap {
                observer.record(Gap::KIND, &gap);
            }
            if let Err(error) = saved {
                let what = format!("can't be saved beside the journal: {error}");
                reasons.push(Reason::waiting("the time of this look", what).graded(Concern::Odd));
            }
            let policy = observer.with_memory(|policy: &mut PolicyState| policy.clone());
            let mut warnings = warnings(snapshot, cluster, &stage, &policy);
            if self.last.stage.is_moving() && stage.is_moving() {
                let checks = observer.with_memory(|checks: &mut ActiveChecks| checks.clone());
                warnings.extend(checks.warning());
                reasons.extend(checks.unread());
            }
            record_warnings(&observer, &warnings);
        }
        if stage != self.last.stage {
            return met();
        }
        reasons.sort_by(|a, b| a.concern.cmp(&b.concern));
        Verdict::NotYet { reasons }
    }
}

fn record_warnings(observer: &Observer, warnings: &[Warning]) {
    let before = observer.with_memory(|warned: &mut Warned| warned.0.replace(warnings.to_vec()));
    if before.as_deref() != Some(warnings) {
        observer.record(Warning::KIND, &warnings);
    }
}

fn blindness(error: &ActivityError) -> Reason {
    let what = format!("{} this watch, which keeps trying: {error}", Symptom::NoAnswer);
    let reason = Reason::waiting(API_SERVER, what).graded(Concern::Broken);
    if error.code != "forbidden" {
        return reason;
    }
    reason.remedy("`windlass rbac watch` prints the role that this login needs")
}

fn met() -> Verdict {
    Verdict::Met { evidence: String::new() }
}

fn version_in(snapshot: &Snapshot) -> Result<&ClusterVersion, ActivityError> {
    snapshot.version().ok_or_else(|| {
        ActivityError::transient("no-version", "the cluster shows no ClusterVersion")
    })
}

fn named(pools: &[PoolName]) -> String {
    let noun = if pools.len() == 1 { "pool" } else { "pools" };
    format!("{noun} {}", and_more(pools, 4))
}
