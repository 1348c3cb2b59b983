//! `serve --watch`: keeps a watch open on each of several clusters.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::sync::broadcast::error::RecvError;
use tokio::task::JoinSet;
use windlass_cluster::Connection;
use windlass_engine::{RunId, Update, WorkerHandle};
use windlass_runner::{ClusterAccess, ClusterEndpoint, Failure, Runner};

use crate::app::App;
use crate::output::ui::Ui;

/// How long a cluster that can't be watched is left alone: its login plugin runs each time.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

pub(super) struct WatchedContext {
    name: String,
    access: ClusterAccess,
    runner: Runner,
    ui: Ui,
}

impl WatchedContext {
    /// Refuses a name that the kubeconfig lacks. It asks no cluster.
    pub(super) fn all(app: &App, names: &[String]) -> Result<Vec<Self>, Failure> {
        let mut all = Vec::new();
        for name in BTreeSet::from_iter(names) {
            app.runner.check_journal_for_watch()?;
            let connection = Connection {
                kubeconfig: app.global.kubeconfig.clone(),
                context: Some(name.clone()),
            };
            if name.is_empty() || connection.pinned().is_none() {
                return Err(Failure::usage(
                    format!("--watch: the kubeconfig has no usable context {name:?}"),
                    "`oc config get-contexts` lists them",
                ));
            }
            all.push(Self {
                name: name.clone(),
                access: app.access_to(ClusterEndpoint::Kubeconfig(connection)),
                runner: app.runner.clone(),
                ui: app.ui.clone(),
            });
        }
        Ok(all)
    }

    /// Each has a task of its own, which ends when the set is dropped.
    pub(super) fn spawn(all: Vec<Self>, worker: &WorkerHandle) -> JoinSet<()> {
        all.into_iter().map(|one| one.keep_watching(worker.clone())).collect()
    }

    async fn keep_watching(self, worker: WorkerHandle) {
        let mut reported = None;
        loop {
            let failure = self.watch_one_update(&worker).await.err();
            if let Some(why) = &failure {
                if failure != reported {
                    let name = &self.name;
                    let why = why.with_next();
                    self.ui.notice(&format!("warning: can't watch {name} yet: {why}"));
                }
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            reported = failure;
        }
    }

    async fn watch_one_update(&self, worker: &WorkerHandle) -> Result<(), Failure> {
        let run = self.runner.watch(&self.access, None).await?.0;
        self.ui.info(&format!("watching {}: run {run:#}", self.name));
        let mut updates = worker.watch();
        let mut has_ended = self.has_ended(run)?;
        while !has_ended {
            has_ended = match updates.recv().await {
                Ok(Update::Recorded(record)) => record.run == run && record.event.ends_run(),
                Ok(Update::Progress(_) | Update::Status { .. }) => false,
                Err(RecvError::Lagged(_)) => self.has_ended(run)?,
                // The server is stopping, and drops this task.
                Err(RecvError::Closed) => std::future::pending().await,
            };
        }
        Ok(())
    }

    fn has_ended(&self, run: RunId) -> Result<bool, Failure> {
        Ok(self.runner.view()?.run(run)?.view.state.ended.is_some())
    }
}
