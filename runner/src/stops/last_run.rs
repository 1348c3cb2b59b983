//! The stops that only a cluster's last run remembers: its lease was deleted since, or a release
//! without the list has driven it.

use windlass_cluster::Cluster;
use windlass_cluster::lease::{self, Stop, StopKind};
use windlass_engine::RunId;
use windlass_history::run::kind::is_watch;

use super::RunWord;
use super::freeze::unreached;
use crate::failure::Failure;
use crate::runner::Runner;

impl Runner {
    /// `None` unless the last run that has worked on the cluster has ended. An open run speaks for
    /// itself, and damage is reported when the journal is opened for writing.
    pub(crate) fn last_word_on(&self, cluster: &str) -> Option<(RunId, RunWord)> {
        let mut runs = self.view().ok()?.runs_on(cluster).runs;
        runs.retain(|run| !is_watch(run) && (run.ended.is_some() || !run.open.is_empty()));
        let last = runs.into_iter().max_by_key(|run| run.started_at)?;
        let run = last.ended.is_some().then_some(last.run)?;
        Some((run, RunWord::of(run, &self.history(run).ok()?)))
    }

    /// The stops that a new run would find.
    pub(crate) async fn stops_for_new_run(&self, cluster: &Cluster) -> Result<Vec<Stop>, Failure> {
        let list = lease::read_stops(cluster).await;
        let list = list.map_err(|error| unreached("not checked", &error))?;
        let now = cluster.time();
        let mut stops = list.stops.clone();
        let earlier = self.last_word_on(cluster.id().as_str());
        for stop in earlier.into_iter().flat_map(|(_, word)| word.amended(&list, now)) {
            match stop.kind {
                _ if list.get(&stop.id).is_some() => {}
                StopKind::Freeze | StopKind::Pause if !list.lease.is_empty() => {}
                StopKind::Freeze => stops.push(stop),
                // The history has no time by the cluster's clock.
                StopKind::Pause | StopKind::Cancel | StopKind::Reject | StopKind::Rollback => {
                    stops.push(Stop { since: None, ..stop });
                }
            }
        }
        stops.retain(|stop| !stop.has_expired(now));
        Ok(stops)
    }
}
