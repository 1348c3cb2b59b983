//! The context passed to every command.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use windlass_cluster::{Connection, PlainHttp};
use windlass_engine::Clock;
use windlass_runner::{BlockingRun, ClusterAccess, ClusterEndpoint, Failure, Planner, Runner};

use crate::args::global::Global;
use crate::live::notify::Channels;
use crate::output::ui::Ui;
use crate::procedure::Procedure;
use crate::{clock, render};

pub(crate) struct App {
    pub(crate) ui: Ui,
    pub(crate) runner: Runner,
    pub(crate) global: Global,
    /// Notification channels.
    pub(crate) notify: Channels,
}

impl App {
    /// The journal directory; defaults to one under the XDG state directory.
    pub(crate) fn journal(&self) -> Result<PathBuf, Failure> {
        self.runner.journal_dir().map(Path::to_owned)
    }

    /// The cluster that the global options name.
    pub(crate) fn cluster_access(&self) -> ClusterAccess {
        let connection = Connection {
            kubeconfig: self.global.kubeconfig.clone(),
            context: self.global.context.clone(),
        };
        ClusterAccess {
            settings: clock::settings(&connection),
            endpoint: ClusterEndpoint::Kubeconfig(connection),
            plain_http: PlainHttp(self.global.allow_http.clone()),
        }
    }

    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.cluster_access().settings.clock
    }

    /// Connects for planning, and prints which run is open on the cluster.
    pub(crate) async fn planner(
        &self,
        workflow: &Procedure,
    ) -> Result<(Planner, Option<BlockingRun>), Failure> {
        let planner = self.runner.planner(&self.cluster_access()).await?;
        let blocking = planner.blocking_run(&workflow.input()?).cloned();
        if let Some(run) = &blocking {
            self.ui.info(&run.summary);
            self.ui.info(&format!("next: {}", run.next));
            self.ui.info("");
        }
        Ok((planner, blocking))
    }
}

/// A runner that prints its events.
pub(crate) fn new_runner(ui: &Ui, journal_dir: Option<PathBuf>) -> Runner {
    let ui = ui.clone();
    Runner::new(journal_dir, move |event| render::event::print(&ui, event))
}
