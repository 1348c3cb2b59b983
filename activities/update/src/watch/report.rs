//! A watch's progress: the wait's report, and what is read beside the wait.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use windlass_cluster::{ApiState, Cluster};
use windlass_common::card::ClusterActivity;
use windlass_common::condition::WaitReport;
use windlass_engine::{ActivityContext, Json, Timestamp};
use windlass_openshift::alerts::WatchedAlert;
use windlass_openshift::estimate::ReadEstimates;

use super::overview::Overview;
use super::releases::{ConfigReleases, PoolReleases};

/// The details of a watch's progress. They can also be read as a plain [`WaitReport`].
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct WatchReport {
    #[serde(flatten)]
    pub report: WaitReport,
    pub overview: Overview,
    /// By pool.
    #[serde(default)]
    pub releases: BTreeMap<String, PoolReleases>,
    /// The median that a plan would expect of a node on this platform.
    pub usual_node_seconds: Option<u64>,
    /// Or why they can't be read. `None` before an update.
    pub alerts: Option<Result<Vec<WatchedAlert>, String>>,
}

/// Joins the parts of a [`WatchReport`], and sends it when one of them changes.
#[derive(Clone)]
pub(super) struct WatchReporter {
    cx: ActivityContext<Cluster>,
    /// With the wait's text, which is empty until its first report.
    latest: Arc<Mutex<(String, WatchReport)>>,
}

impl WatchReporter {
    pub(super) fn new(cx: ActivityContext<Cluster>) -> Self {
        Self { cx, latest: Arc::default() }
    }

    /// The context for the wait.
    pub(super) fn context(&self) -> ActivityContext<Cluster> {
        let Self { cx, latest } = self.clone();
        self.cx.clone().with_details(Arc::new(move |text: String, details: Json| {
            let mut latest = latest.lock();
            latest.0.clone_from(&text);
            latest.1.report = details.to().unwrap_or_default();
            cx.progress_with(text, &latest.1);
        }))
    }

    pub(super) fn set<T: PartialEq>(&self, part: fn(&mut WatchReport) -> &mut T, value: T) {
        let mut latest = self.latest.lock();
        let (text, report) = &mut *latest;
        if *part(report) != value {
            *part(report) = value;
            if !text.is_empty() {
                self.cx.progress_with(text.clone(), &*report);
            }
        }
    }

    pub(super) async fn follow_alerts(
        &self,
        update_began: Timestamp,
        every: Duration,
    ) -> Infallible {
        loop {
            let alerts = WatchedAlert::read(self.cx.world(), update_began).await;
            self.set(|it| &mut it.alerts, Some(alerts));
            self.cx.sleep(every).await;
        }
    }

    /// A new configuration is read at once, and all again after `every`: a release that does not
    /// change a configuration renews its annotation. What can't be read is shown as unknown.
    pub(super) async fn follow_releases(&self, every: Duration) -> Infallible {
        let estimates = ClusterActivity::run(ReadEstimates {}, self.cx.clone()).await;
        let seconds = estimates.ok().map(|it| it.node.p50_seconds);
        self.set(|it| &mut it.usual_node_seconds, seconds);
        loop {
            let mut pause = std::pin::pin!(self.cx.sleep(every));
            tokio::select! {
                () = &mut pause => {}
                () = self.read_releases() => pause.await,
            }
        }
    }

    /// Returns only if the cluster fails to answer.
    async fn read_releases(&self) {
        let cluster = self.cx.world();
        let mut snapshots = cluster.snapshots();
        let mut known = ConfigReleases::default();
        loop {
            let snapshot = snapshots.borrow_and_update().clone();
            if snapshot.api() == ApiState::Reachable {
                let has_failed = known.learn(cluster, &snapshot).await.is_err();
                let mut releases = BTreeMap::new();
                for (name, pool) in snapshot.pools.iter() {
                    releases.insert(name.clone(), known.of_pool(&snapshot, pool));
                }
                self.set(|it| &mut it.releases, releases);
                if has_failed {
                    return;
                }
            }
            // While a snapshot is held, the watches must copy what they change.
            drop(snapshot);
            if snapshots.changed().await.is_err() {
                return;
            }
        }
    }
}
