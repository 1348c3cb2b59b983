//! Looks at the runs of other machines, and stops them, with only a login to their cluster.

use std::sync::Arc;

use tempfile::TempDir;
use windlass_cluster::Cluster;
use windlass_engine::RunId;
use windlass_engine::archive::import_run;
use windlass_engine::control::Request;
use windlass_engine::journal::Journal as _;

use super::elsewhere::RunElsewhere;
use crate::connect::access::ClusterAccess;
use crate::failure::{Failure, FailureClass};
use crate::journal::{no_such_run, open_on};
use crate::runner::{Runner, RunnerFuture};
use crate::stops::stop_on;

/// A throwaway journal with the histories that a cluster's replicas have.
pub struct Visit {
    /// Reads that journal. What it records there reaches no run.
    pub runner: Runner,
    runs: Vec<RunElsewhere>,
    cluster: Arc<Cluster>,
    _dir: TempDir,
}

impl Runner {
    /// `runs` are from [`runs_elsewhere`](Self::runs_elsewhere) with the same `access`.
    pub fn visit<'a>(
        &'a self,
        access: &'a ClusterAccess,
        runs: Vec<RunElsewhere>,
    ) -> RunnerFuture<'a, Visit> {
        Box::pin(async move {
            let cluster = self.look_through(access).await?;
            let dir = tempfile::tempdir()
                .map_err(|error| Failure::io("creating", &std::env::temp_dir(), &error))?;
            let path = dir.path().join("journal");
            let runner = self.on_scratch_journal(path.clone());
            let mut journal = open_on(runner.media.clone(), &path, &access.settings.clock)?;
            for run in &runs {
                import_run(&mut journal, run.history.clone()).map_err(|error| {
                    let id = run.state.run;
                    let message = format!("the replica of run {id:#} can't be read: {error}");
                    Failure::new(FailureClass::Damaged, message, "look on its own machine")
                })?;
            }
            Box::new(journal).close()?;
            runner.remember(&cluster, access, false)?;
            Ok(Visit {
                runner,
                runs,
                cluster,
                _dir: dir,
            })
        })
    }
}

impl Visit {
    pub fn run(&self, run: RunId) -> Result<&RunElsewhere, Failure> {
        let found = self.runs.iter().find(|it| it.state.run == run);
        found.ok_or_else(|| no_such_run(&format!("{run:#}")))
    }

    /// Puts a pause or cancel on the cluster's list.
    pub async fn stop(&self, request: &Request) -> Result<(), Failure> {
        let history = &self.run(request.run)?.history;
        stop_on(&self.cluster, history, request).await.map(drop)
    }
}
