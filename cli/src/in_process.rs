//! A command line that runs inside a test's process, on a simulated machine and without a terminal.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::Arc;

use clap::FromArgMatches as _;
use futures::future::LocalBoxFuture;
use windlass_cluster::{Connection, Settings};
use windlass_engine::RunId;
use windlass_runner::{ActiveWorker, DrivenRun, Failure, Runner, Session, SimulatedHost};
use windlass_server::FilesOnDisk;

use crate::app::{App, RunViewer, runner_at};
use crate::args::config::Config;
use crate::args::global::journal_location;
use crate::args::root::Cli;
use crate::args::usage;
use crate::commands::CliCommand;
use crate::live::WatchEnd;
use crate::live::drive::gate_policy;
use crate::live::notify::Channels;

pub use crate::args::root::command;
pub use crate::exit::{Exit, Outcome};
pub use crate::output::ui::Output;

/// Stands in for the process of a command.
pub trait SimulatedProcess: Output {
    /// The config file of its machine, if that has one.
    fn config_file(&self) -> Option<PathBuf>;

    fn settings(&self, connection: &Connection) -> Settings;

    /// Takes the place of the live view, which would wake up every second and take over the signals.
    fn work(&self, worker: ActiveWorker) -> LocalBoxFuture<'_, Result<Vec<DrivenRun>, Failure>>;
}

pub struct ParsedCommand {
    app: App,
    command: CliCommand,
}

impl ParsedCommand {
    /// `line` begins with the program's name.
    pub fn new(
        line: &[OsString],
        process: Arc<dyn SimulatedProcess>,
        host: Arc<dyn SimulatedHost>,
    ) -> Result<Self, Box<dyn std::error::Error>> {
        let config = config_of(&*process)?;
        let mut matches = usage::parse(line)?;
        let added = config.applicable(command, &matches, || true);
        if !added.is_empty() {
            matches = usage::parse(&[line, &config.options(&added)].concat())?;
        }
        let cli = Cli::from_arg_matches(&matches)?;
        let mut ui = cli.global.ui();
        ui.leave_terminal()?;
        ui.output = process.clone();
        let journal = journal_location(cli.global.journal.as_deref())?;
        let runner = runner_at(&ui, journal).on_simulated_host(host);
        let viewer = Arc::new(ProcessViewer(process.clone()));
        let machine = process.clone();
        let settings = Arc::new(move |connection: &Connection| machine.settings(connection));
        let mut app = App::new(ui, runner, cli.global, settings, Channels::default(), viewer);
        app.load_config = Arc::new(move || config_of(&*process));
        Ok(Self { app, command: cli.command })
    }

    pub async fn run(self) -> Outcome {
        self.command.run(&self.app).await
    }

    pub fn runner(&self) -> &Runner {
        &self.app.runner
    }

    /// What `serve --files` would offer on its page.
    pub fn served_files(&self, paths: &[PathBuf]) -> Result<FilesOnDisk, Failure> {
        self.app.served_files(paths)
    }
}

fn config_of(process: &dyn SimulatedProcess) -> Result<Config, Failure> {
    let path = process.config_file();
    path.map_or_else(|| Ok(Config::default()), |path| Config::read(&path))
}

struct ProcessViewer(Arc<dyn SimulatedProcess>);

impl RunViewer for ProcessViewer {
    fn drive<'a>(
        &'a self,
        app: &'a App,
        session: Session,
    ) -> LocalBoxFuture<'a, Result<(WatchEnd, Vec<DrivenRun>), Failure>> {
        Box::pin(async move {
            let runs = self.0.work(session.drive(gate_policy(&app.ui))?).await?;
            Ok((WatchEnd::Settled, runs))
        })
    }

    /// A simulated person leaves a run to its runner.
    fn follow<'a>(&'a self, _: &'a App, _: RunId) -> LocalBoxFuture<'a, Outcome> {
        Box::pin(async { Ok(Exit::Done) })
    }
}
