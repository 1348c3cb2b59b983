//! What keeps a cluster's runs from being driven, and when it is tried again.

use std::time::Duration;

use tokio::task::AbortHandle;
use windlass_engine::RunId;
use windlass_engine::journal::LockOwner;

use super::watches::is_watch_key;
use super::{ClusterNews, ClusterPhase, Supervisor};
use crate::connect::locate::{no_context, unlocated};
use crate::drive::claim::{ClusterClaim, claimed_by};
use crate::drive::ownership::claim_lost;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;

/// How long a server leaves a cluster alone that refused it: its login plugin runs each time.
const REST: Duration = Duration::from_secs(30);

impl Supervisor {
    /// Also reports a cluster that is away while its runs wait, maybe for days.
    pub(super) fn on_wait(&mut self, cluster: &str, why: Option<String>) {
        let is_current = matches!(
            self.clusters.get(cluster),
            Some(ClusterPhase::Claiming(_) | ClusterPhase::Driving(..))
        );
        match why {
            _ if !is_current => {}
            Some(why) => self.set_obstacle(cluster, why),
            None => {
                self.obstacles.remove(cluster);
                self.publish_obstacle(cluster);
            }
        }
    }

    /// A runner whose waits for the cluster become obstacles.
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are passed on"
    )]
    pub(super) fn reporting_waits(&self, cluster: &str) -> Runner {
        let outer = self.setup.runner.clone();
        let waits = self.report_wait.clone();
        let cluster = cluster.to_owned();
        self.setup.runner.reporting_to(move |event| match event {
            RunnerEvent::ApiUnavailable { cause, .. } | RunnerEvent::LeaseProgress(cause) => {
                // The supervisor may have ended.
                let _ = waits.send((cluster.clone(), Some(cause.to_owned())));
            }
            other => outer.report(other),
        })
    }

    /// The runs that other journals have adopted.
    pub(super) fn refusals(&self, cluster: &str, claim: &ClusterClaim) -> Vec<(RunId, Failure)> {
        let refusal = |run| Some((run, claim.refusal_to_drive(run)?));
        self.open_ids(cluster)
            .into_iter()
            .filter_map(refusal)
            .collect()
    }

    pub(super) fn skip(&mut self, refusals: Vec<(RunId, Failure)>) {
        for (run, failure) in refusals {
            self.setup.runner.report(RunnerEvent::RunSkipped(&failure));
            self.group.expect(run, Some(failure.with_next()));
            let left = self.runs.remove(&run).map(|left| left.run.state.next_seq);
            self.skipped.extend(left.map(|seq| (run, seq)));
        }
    }

    /// A lost claim says nothing about the cluster, so it is asked for again at once.
    pub(super) fn on_failure(&mut self, cluster: &str, failure: &Failure) {
        if *failure != claim_lost() {
            return self.give_up(cluster, failure);
        }
        self.setup.runner.report(RunnerEvent::ClusterNotDriven {
            cluster: &self.setup.runner.cluster_label(Some(cluster)),
            cause: &failure.message,
        });
    }

    pub(super) fn stand_by(&mut self, cluster: &str, holder: &LockOwner) {
        if self.is_server() || self.drives_fleet() {
            self.obstacles.remove(cluster);
            self.pause(cluster, ClusterPhase::StandingBy);
        } else {
            self.give_up(cluster, &claimed_by(cluster, holder));
        }
    }

    /// A server or a watch tries again later; any other worker leaves the cluster's runs.
    pub(super) fn give_up(&mut self, cluster: &str, failure: &Failure) {
        let runs = self.open_ids(cluster);
        let why = failure.with_next();
        if runs.is_empty() {
            // Losing the lease after the last step does no harm.
        } else if self.is_server() || is_watch_key(cluster) && failure.kind != FailureClass::Usage {
            self.set_obstacle(cluster, why);
            self.pause(cluster, ClusterPhase::Resting);
        } else if *failure == no_context(cluster) {
            let skipped = |run| (run, unlocated(run, cluster));
            self.skip(runs.into_iter().map(skipped).collect());
        } else {
            if self.runs.values().any(|wanted| wanted.cluster != cluster) {
                self.set_obstacle(cluster, why.clone());
            }
            for run in runs {
                self.group.expect(run, Some(why.clone()));
                self.runs
                    .entry(run)
                    .and_modify(|one| one.run.failure = Some(failure.clone()));
            }
        }
    }

    pub(super) fn pause(&mut self, cluster: &str, phase: fn(AbortHandle) -> ClusterPhase) {
        if self.is_stopping {
            return;
        }
        let id = cluster.to_owned();
        let task = self.tasks.spawn(async move {
            tokio::time::sleep(REST).await;
            Some((id, ClusterNews::Rested))
        });
        self.clusters.insert(cluster.to_owned(), phase(task));
    }

    pub(super) fn set_obstacle(&mut self, cluster: &str, why: String) {
        if self.obstacles.get(cluster) != Some(&why) {
            self.setup.runner.report(RunnerEvent::ClusterNotDriven {
                cluster: &self
                    .setup
                    .runner
                    .cluster_label(Some(self.cluster_id(cluster))),
                cause: &why,
            });
            self.obstacles.insert(cluster.to_owned(), why);
            self.publish_obstacle(cluster);
        }
    }

    pub(super) fn publish_obstacle(&mut self, cluster: &str) {
        for run in self.open_ids(cluster) {
            self.group.expect(run, self.obstacles.get(cluster).cloned());
        }
    }
}
