//! The context passed to every command.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use serde_json::json;
use windlass_apply::application::Application;
use windlass_apply::fleet::FleetFile;
use windlass_apply::procedure::Procedure;
use windlass_apply::{ApplyContext, ConnectionSettings, Connections};
use windlass_cluster::Connection;
use windlass_engine::{Clock, RunId};
use windlass_history::report::hints::Hints;
use windlass_runner::{
    BlockingRun, ClusterAccess, ClusterEndpoint, DrivenRun, Failure, JournalLocation, JournalView,
    KnownContext, Planner, Runner, Session,
};
use windlass_server::FilesOnDisk;

use crate::args::config::Config;
use crate::args::global::Global;
use crate::exit::Outcome;
use crate::live::WatchEnd;
use crate::live::notify::Channels;
use crate::output::progress::ReadProgress;
use crate::output::ui::{Format, NEXT, Ui};
use crate::render;

/// Stays with runs while a worker drives them.
pub(crate) trait RunViewer: Send + Sync {
    /// Drives the session's runs in this process.
    fn drive<'a>(
        &'a self,
        app: &'a App,
        session: Session,
    ) -> LocalBoxFuture<'a, Result<(WatchEnd, Vec<DrivenRun>), Failure>>;

    /// Follows a run that the worker of another process drives.
    fn follow<'a>(&'a self, app: &'a App, run: RunId) -> LocalBoxFuture<'a, Outcome>;
}

pub(crate) struct App {
    pub(crate) ui: Ui,
    pub(crate) runner: Runner,
    pub(crate) global: Global,
    connections: Connections,
    /// Notification channels.
    pub(crate) notify: Channels,
    /// Reads the config file as it is now; a server outlasts changes to it.
    pub(crate) load_config: Arc<dyn Fn() -> Result<Config, Failure> + Send + Sync>,
    pub(crate) viewer: Arc<dyn RunViewer>,
}

impl App {
    /// The same command on another journal.
    pub(crate) fn with_runner(&self, runner: Runner) -> Self {
        Self {
            ui: self.ui.clone(),
            runner,
            global: self.global.clone(),
            connections: self.connections.clone(),
            notify: self.notify.clone(),
            load_config: self.load_config.clone(),
            viewer: self.viewer.clone(),
        }
    }

    /// Lets the runner find each run's cluster by the context that was last used for it.
    pub(crate) fn new(
        ui: Ui,
        runner: Runner,
        global: Global,
        settings: ConnectionSettings,
        notify: Channels,
        viewer: Arc<dyn RunViewer>,
    ) -> Self {
        let connections = Connections {
            named: own_connection(&global),
            settings,
            allow_http: global.allow_http.clone(),
        };
        let locator = connections.clone();
        let runner = runner.hinting(global.journal_options());
        let runner = runner.locating(move |_, known| {
            let candidates = KnownContext::endpoints(known, &locator.named).into_iter();
            candidates.map(|endpoint| locator.to(endpoint)).collect()
        });
        Self {
            ui,
            runner,
            global,
            connections,
            notify,
            load_config: Arc::new(Config::load),
            viewer,
        }
    }

    pub(crate) fn config(&self) -> Result<Config, Failure> {
        (self.load_config)()
    }

    /// What planning and applying a file needs.
    pub(crate) fn apply_context(&self) -> ApplyContext {
        let load_config = self.load_config.clone();
        ApplyContext {
            runner: self.runner.clone(),
            connections: self.connections.clone(),
            hints: self.ui.hints.clone(),
            messages: Arc::new(self.ui.clone()),
            read_defaults: Arc::new(move || Ok(load_config()?.run_defaults())),
        }
    }

    /// What applying a file would do. The reads of its cluster are shown meanwhile.
    pub(crate) async fn application(&self, file: &FleetFile) -> Result<Application, Failure> {
        let show_reads = |cluster: &_| ReadProgress::of(cluster, &self.ui);
        Application::of(&self.apply_context(), file, show_reads).await
    }

    /// The files that a server plans and starts in the background.
    pub(crate) fn served_files(&self, paths: &[PathBuf]) -> Result<FilesOnDisk, Failure> {
        let context =
            ApplyContext { messages: Arc::new(self.ui.unattended()), ..self.apply_context() };
        FilesOnDisk::new(context, paths)
    }

    /// The journal directory. With etcd, it holds only this machine's own files.
    pub(crate) fn journal(&self) -> Result<PathBuf, Failure> {
        self.runner.journal_dir().map(Path::to_owned)
    }

    /// The cluster that the global options name.
    pub(crate) fn cluster_access(&self) -> ClusterAccess {
        self.connections.own()
    }

    pub(crate) fn access_to(&self, endpoint: ClusterEndpoint) -> ClusterAccess {
        self.connections.to(endpoint)
    }

    /// The runs that the command may select: with `--context`, only those of that cluster.
    pub(crate) async fn runs(&self) -> Result<JournalView, Failure> {
        self.runner.selection(&self.cluster_access()).await
    }

    /// The same, or `None` if there is no journal yet.
    pub(crate) async fn runs_if_present(&self) -> Result<Option<JournalView>, Failure> {
        match self.runner.view_if_present()? {
            Some(_) => self.runs().await.map(Some),
            None => Ok(None),
        }
    }

    /// Completes the commands in the texts of a run.
    pub(crate) fn hints(&self, run: RunId) -> Hints {
        self.runner.hints_by_id(run)
    }

    pub(crate) fn clock(&self) -> Arc<dyn Clock> {
        self.cluster_access().settings.clock
    }

    /// Connects for planning, and prints which run is open on the cluster.
    pub(crate) async fn planner(
        &self,
        workflow: &Procedure,
    ) -> Result<(Planner, Option<BlockingRun>), Failure> {
        let input = workflow.input()?;
        let access = self.cluster_access().for_input(&input);
        let planner = self.runner.planner(&access).await?.advisory();
        let blocking = planner.blocking_run(&input).cloned();
        if let Some(run) = &blocking {
            self.ui.info(&run.summary);
            self.ui.info(&format!("{NEXT}{}", run.next));
            self.ui.info("");
        }
        Ok((planner, blocking))
    }

    /// Returns true, and says so, if the target is `current` and no change waits.
    pub(crate) async fn report_if_nothing_waits(
        &self,
        workflow: &Procedure,
        planner: &Planner,
    ) -> Result<bool, Failure> {
        let Some(why) = workflow.why_nothing_waits(planner).await? else {
            return Ok(false);
        };
        let name = planner.cluster_name().await;
        let name = name.unwrap_or_else(|| planner.cluster().id().to_string());
        if self.ui.format == Format::Table {
            self.ui.data(&format!("nothing to do on {name}: {why}\n"))?;
            self.ui
                .info("a new MachineConfig waits once `oc get mcp` shows its pool as not updated");
        } else {
            self.ui.value(&json!({"action": "none", "done": {name: why}}))?;
        }
        Ok(true)
    }
}

/// A runner that prints its events.
pub(crate) fn runner_at(ui: &Ui, location: Option<JournalLocation>) -> Runner {
    let ui = ui.clone();
    Runner::at(location, move |event| render::event::print(&ui, event))
}

pub(crate) fn own_connection(global: &Global) -> Connection {
    Connection { kubeconfig: global.kubeconfig.clone(), context: global.context.clone() }
}
