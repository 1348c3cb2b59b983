//! From the command line to the command and back to an exit code.

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::error::ErrorKind;
use clap::{Args, FromArgMatches as _, Parser};
use windlass_cluster::{Connection, PlainHttp};
use windlass_engine::Clock;
use windlass_runner::{BlockingRun, ClusterAccess, ClusterEndpoint, Failure, Kind, Planner, Runner, find_worker, has_replica};

use crate::commands::Command;
use crate::config::{self, Config};
use crate::exit::exit_code;
use crate::notify::{self, Channels};
use crate::ui::{Detail, Format, Ui};
use crate::{clock, completion, render, usage};

/// Runs cluster maintenance that takes hours or weeks. You can stop it at any moment: `windlass resume` continues at the same step.
#[derive(Parser)]
#[command(name = "windlass", version, max_term_width = 110, after_help = EXIT_CODES, subcommand_required = true)]
pub(crate) struct Cli {
    #[command(flatten)]
    global: Global,
    #[command(subcommand)]
    command: Command,
}

const EXIT_CODES: &str = "Exit codes: 0 done; 1 the run failed or the cluster did not answer; 2 usage; 3 a person must decide, \
or interrupted and resumable; 4 not found; 5 another worker holds the journal or the cluster; 6 the journal is damaged.";

/// Options that every command takes.
#[derive(Args, Clone, Debug)]
pub(crate) struct Global {
    /// Journal directory [env: WINDLASS_JOURNAL] [default: windlass under the XDG state directory]
    #[arg(long, value_name = "DIR", env = "WINDLASS_JOURNAL", hide_env = true, global = true, help_heading = GLOBAL)]
    pub(crate) journal: Option<PathBuf>,
    /// Kubeconfig file [default: the one that kubectl uses]
    #[arg(long, value_name = "FILE", global = true, help_heading = GLOBAL)]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, value_name = "NAME", global = true, help_heading = GLOBAL)]
    pub(crate) context: Option<String>,
    /// Allow credentials to go to this host over http://; may be repeated [env: WINDLASS_ALLOW_HTTP]
    #[arg(long, value_name = "HOST", env = "WINDLASS_ALLOW_HTTP", hide_env = true, value_delimiter = ',', global = true, help_heading = GLOBAL)]
    pub(crate) allow_http: Vec<String>,
    /// Output format: table, json or yaml
    #[arg(short, long, value_name = "FORMAT", value_enum, ignore_case = true, default_value_t, hide_possible_values = true, global = true, help_heading = GLOBAL)]
    output: Format,
    /// Show details; -vv also logs each request to stderr
    #[arg(short, long, action = clap::ArgAction::Count, global = true, help_heading = GLOBAL)]
    verbose: u8,
    /// Print only results, questions and errors
    #[arg(short, long, conflicts_with = "verbose", global = true, help_heading = GLOBAL)]
    quiet: bool,
    /// Print without colours [env: NO_COLOR]
    #[arg(long, alias = "no-colour", global = true, help_heading = GLOBAL)]
    no_color: bool,
}

/// The heading of the options that every command takes.
const GLOBAL: &str = "Global options";

impl Global {
    fn ui(&self) -> Ui {
        let detail = match (self.quiet, self.verbose) {
            (true, _) => Detail::Quiet,
            (false, 0) => Detail::Normal,
            (false, 1..) => Detail::Verbose,
        };
        Ui::new(self.output, detail, !self.no_color)
    }
}

/// What every command is given.
pub(crate) struct App {
    pub(crate) ui: Ui,
    pub(crate) runner: Runner,
    pub(crate) global: Global,
    /// How a person is called.
    pub(crate) notify: Channels,
}

impl App {
    /// The journal's directory: as named, else under the XDG state directory.
    pub(crate) fn journal(&self) -> Result<PathBuf, Failure> {
        self.runner.journal_dir().map(Path::to_owned)
    }

    /// The cluster that the global options name.
    pub(crate) fn cluster_access(&self) -> ClusterAccess {
        let connection = Connection { kubeconfig: self.global.kubeconfig.clone(), context: self.global.context.clone() };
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
    pub(crate) async fn planner(&self) -> Result<(Planner, Option<BlockingRun>), Failure> {
        let (planner, blocking) = self.runner.planner(&self.cluster_access()).await?;
        if let Some(run) = &blocking {
            self.ui.talk(&run.summary);
            self.ui.talk(&format!("next: {}", run.next));
            self.ui.talk("");
        }
        Ok((planner, blocking))
    }
}

/// A runner that prints its events.
pub(crate) fn new_runner(ui: &Ui, journal_dir: Option<PathBuf>) -> Runner {
    let ui = ui.clone();
    Runner::new(journal_dir, move |event| render::event::print(&ui, event))
}

/// The journal's directory: as named, else under the XDG state directory.
pub(crate) fn journal_dir(named: Option<PathBuf>) -> Option<PathBuf> {
    let absolute = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = || absolute("XDG_STATE_HOME").or_else(|| absolute("HOME").map(|home| home.join(".local/state")));
    named.or_else(|| state().map(|state| state.join("windlass")))
}

/// Runs the program.
pub(crate) fn main() -> ExitCode {
    completion::answer();
    let words: Vec<OsString> = std::env::args_os().collect();
    let (cli, notify) = match understand(&words) {
        Ok(understood) => understood,
        Err(exit) => return exit,
    };
    log_to_stderr(cli.global.verbose);
    let ui = cli.global.ui();
    let runner = new_runner(&ui, journal_dir(cli.global.journal.clone()));
    let app = App { ui, runner, global: cli.global, notify };
    let code = match block_on(cli.command.run(&app)) {
        Ok(exit) => exit.code(),
        Err(failure) => {
            app.ui.fail(&failure);
            exit_code(failure.kind)
        }
    };
    ExitCode::from(code)
}

/// The command line, with what the config file adds to it.
fn understand(words: &[OsString]) -> Result<(Cli, Channels), ExitCode> {
    let matches = usage::parse(words).map_err(|error| refuse(&error, words))?;
    let cli = Cli::from_arg_matches(&matches).map_err(|error| refuse(&error, words))?;
    let ui = cli.global.ui();
    let config = match Config::load() {
        Ok(config) => config,
        // It says so itself.
        Err(_) if matches!(cli.command, Command::Config(_)) => Config::default(),
        // An approval in the night does not fail for a mistake in the calendar.
        Err(failure) if !cli.command.plans() => {
            ui.talk(&format!("ignoring the config file: {}", failure.message));
            Config::default()
        }
        Err(failure) => {
            ui.fail(&failure);
            return Err(ExitCode::from(exit_code(failure.kind)));
        }
    };
    let journal = journal_dir(cli.global.journal.clone());
    let added = config.taking_part(&matches, || journal.as_deref().is_some_and(has_replica_or_worker));
    let is_typed = !added.iter().any(|entry| entry.setting.key == config::NOTIFY_COMMAND);
    let (cli, matches) = if added.is_empty() {
        (cli, matches)
    } else {
        let words: Vec<OsString> = words.iter().cloned().chain(config.options(&added)).collect();
        let matches = usage::parse(&words).map_err(|error| refuse(&error, &words))?;
        (Cli::from_arg_matches(&matches).map_err(|error| refuse(&error, &words))?, matches)
    };
    for entry in added.iter().filter(|entry| entry.setting.is_about_the_run()) {
        ui.talk(&format!("{}: {} (from {})", entry.setting.key, entry.values.join("; "), config.place()));
    }
    let command = config::innermost(&matches).try_get_one::<String>(notify::OPTION).ok().flatten().cloned();
    Ok((cli, Channels { command, is_typed, bell: config.bell() }))
}

/// Whether a journal has a mirror, or a worker that would have to be told of one.
fn has_replica_or_worker(dir: &Path) -> bool {
    has_replica(dir) || block_on(async { Ok(find_worker(dir).await.is_some()) }).unwrap_or(false)
}

/// One thread: the engine syncs on the thread of its loop, and a paused clock must not run ahead of that.
fn block_on<T>(command: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|e| {
        Failure::new(
            Kind::Failed,
            format!("can't start the event loop: {e}"),
            "raise the limit on open files (ulimit -n), then retry",
        )
    })?;
    let outcome = runtime.block_on(command);
    // A thread that still reads the terminal must not hold the program.
    runtime.shutdown_background();
    outcome
}

/// kube logs the whole address of each request, also a probe's secret one. Requests to the cluster are logged by us.
const ADDRESSES_OFF: &str = "kube_client::client::builder=off";

/// Diagnostics, only when asked for: the journal is the record, not the log.
fn log_to_stderr(verbose: u8) {
    let named = std::env::var("WINDLASS_LOG").or_else(|_| std::env::var("RUST_LOG")).ok();
    let asked = (verbose > 1).then(|| "debug".to_owned());
    if let Some(filter) = named.or(asked) {
        let filter = tracing_subscriber::EnvFilter::new(format!("{filter},{ADDRESSES_OFF}"));
        tracing_subscriber::fmt()
            .with_env_filter(filter)
            .with_writer(std::io::stderr)
            .with_ansi(std::io::stderr().is_terminal())
            .init();
    }
}

/// Help and version go to stdout; everything else is one line and what to type.
fn refuse(error: &clap::Error, words: &[OsString]) -> ExitCode {
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        // With stdout gone there is nobody left to read it.
        let _ = error.print();
        return ExitCode::SUCCESS;
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        let _ = error.print();
        return ExitCode::from(exit_code(Kind::Usage));
    }
    let words: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let colour = !words.iter().any(|word| word == "--no-color");
    let failure = usage::failure(error, &words);
    Ui::new(Format::Table, Detail::Normal, colour).fail(&failure);
    ExitCode::from(exit_code(failure.kind))
}
