//! Looks at the runs of other machines, and stops them, with only a login to their cluster.

use std::sync::Arc;

use tempfile::TempDir;
use windlass_cluster::Cluster;
use windlass_engine::archive::import_run;
use windlass_engine::control::Request;
use windlass_engine::journal::Journal as _;
use windlass_engine::{OpenRun, RunId};
use windlass_history::run::elsewhere::RunElsewhere;

use super::elsewhere::ClusterRuns;
use crate::connect::access::ClusterAccess;
use crate::failure::{Failure, FailureClass};
use crate::journal::{no_such_run, open_on};
use crate::runner::{Runner, RunnerFuture};
use crate::stops::stop_on;

/// A throwaway journal with the histories that a cluster has.
pub struct Visit {
    /// Reads that journal. What it records there reaches no run.
    pub runner: Runner,
    access: ClusterAccess,
    runs: Vec<RunElsewhere>,
    cluster: Arc<Cluster>,
    _dir: TempDir,
}

impl Runner {
    /// `found` is from the cluster of `own`, or else from the one that `access` leads to. `own` is a
    /// run of this journal that a name may mean as well, so the visit has it too.
    pub fn visit<'a>(
        &'a self,
        access: &'a ClusterAccess,
        found: ClusterRuns,
        own: Option<&'a OpenRun>,
    ) -> RunnerFuture<'a, Visit> {
        Box::pin(async move {
            let ClusterRuns { runs, cluster, .. } = found;
            let mut histories: Vec<_> = runs.iter().map(|run| run.history.clone()).collect();
            let id = cluster.id().as_str();
            let own = own.filter(|own| own.cluster.as_deref() == Some(id));
            if let Some(own) = own.filter(|own| runs.iter().all(|it| it.state.run != own.run)) {
                let look = self.look_on(cluster.clone(), own.run).await?;
                histories.push(look.closed_history().unwrap_or(look.history));
            }
            histories.sort_by_key(|history| history.first().map(|first| first.at));
            let dir = tempfile::tempdir()
                .map_err(|error| Failure::io("creating", &std::env::temp_dir(), &error))?;
            let path = dir.path().join("journal");
            let mut runner = self.on_scratch_journal(path.clone());
            runner.is_visit = true;
            let mut journal = open_on(runner.media.clone(), &path, &access.settings.clock)?;
            for history in histories {
                import_run(&mut journal, history).map_err(|error| {
                    let message = format!("a replica can't be read: {error}");
                    Failure::new(FailureClass::Damaged, message, "look on its own machine")
                })?;
            }
            Box::new(journal).close()?;
            let known = own.and_then(|_| self.candidates(id).into_iter().next());
            let access = known.unwrap_or_else(|| access.clone());
            runner.remember(&cluster, &access, false)?;
            Ok(Visit { runner, access, runs, cluster, _dir: dir })
        })
    }
}

impl Visit {
    pub fn run(&self, run: RunId) -> Result<&RunElsewhere, Failure> {
        let found = self.runs.iter().find(|it| it.state.run == run);
        found.ok_or_else(|| no_such_run(&format!("{run:#}")))
    }

    /// The way to the runs' cluster.
    pub fn access(&self) -> &ClusterAccess {
        &self.access
    }

    pub fn runs(&self) -> &[RunElsewhere] {
        &self.runs
    }

    /// Puts a pause or cancel on the cluster's list.
    pub async fn stop(&self, request: &Request) -> Result<(), Failure> {
        let history = &self.run(request.run)?.history;
        stop_on(&self.cluster, history, request).await.map(drop)
    }
}
