//! Parses the command line, runs the command and returns an exit code.

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::process::ExitCode;
use std::sync::Arc;

use clap::error::ErrorKind;
use clap::{ArgMatches, FromArgMatches as _};
use windlass_cluster::own_secrets;
use windlass_cluster::{CallError, repeating_lost_reads};
use windlass_engine::secrets::scrub;
use windlass_runner::approval::PresentedToken;
use windlass_runner::{
    Failure, FailureClass, JournalLocation, ReplicaOptions, Runner, find_worker, is_replica_chosen,
};

use crate::app::own_connection;
use crate::app::{App, runner_at};
use crate::args::config::{self, Config};
use crate::args::global::journal_location;
use crate::args::root::{self, Cli};
use crate::args::{completion, usage};
use crate::clock;
use crate::commands::CliCommand;
use crate::exit::exit_code;
use crate::live::drive::LiveViewer;
use crate::live::notify::{self, Channels};
use crate::output::ui::{Detail, Format, Ui};

pub fn main() -> ExitCode {
    completion::answer();
    own_secrets::remember_environment();
    let words: Vec<OsString> = std::env::args_os().collect();
    let (cli, runner, notify) = match parse(&words) {
        Ok(parsed) => parsed,
        Err(exit) => return exit,
    };
    log_to_stderr(cli.global.verbose);
    let ui = cli.global.ui();
    let runner = if matches!(cli.command, CliCommand::Serve(_)) {
        runner
    } else {
        let runner = runner.presenting(PresentedToken::from_env());
        runner.for_person_with(own_connection(&cli.global))
    };
    let settings = Arc::new(clock::settings);
    let app = App::new(ui, runner, cli.global, settings, notify, Arc::new(LiveViewer));
    let ui = app.ui.clone();
    let report = move |error: &CallError| ui.info(&scrub(&format!("retrying after: {error}")));
    let code = match block_on(repeating_lost_reads(report, cli.command.run(&app))) {
        Ok(exit) => exit.code(),
        Err(failure) => {
            app.ui.fail(&failure);
            exit_code(failure.kind)
        }
    };
    ExitCode::from(code)
}

/// Parses the command line and merges in the config file.
fn parse(words: &[OsString]) -> Result<(Cli, Runner, Channels), ExitCode> {
    let matches = usage::parse(words).map_err(|error| refuse(&error, words))?;
    let cli = Cli::from_arg_matches(&matches).map_err(|error| refuse(&error, words))?;
    let ui = cli.global.ui();
    let fail = |failure: Failure| {
        ui.fail(&failure);
        ExitCode::from(exit_code(failure.kind))
    };
    let config = config_for(&cli.command, &ui).map_err(fail)?;
    for target in &config.targets {
        target.protect_secrets();
    }
    let journal = journal_location(cli.global.journal.as_deref()).map_err(fail)?;
    let added = config.applicable(root::command, &matches, || {
        journal.as_ref().is_some_and(ignores_default_mirror)
    });
    let is_typed = !added.iter().any(|entry| entry.setting.key == config::NOTIFY_COMMAND);
    let (cli, matches) = if added.is_empty() {
        (cli, matches)
    } else {
        let words: Vec<OsString> = words.iter().cloned().chain(config.options(&added)).collect();
        let matches = usage::parse(&words).map_err(|error| refuse(&error, &words))?;
        (Cli::from_arg_matches(&matches).map_err(|error| refuse(&error, &words))?, matches)
    };
    for entry in added.iter().filter(|entry| entry.setting.is_about_the_run()) {
        ui.info(&format!(
            "{}: {} (from {})",
            entry.setting.key,
            entry.values.join("; "),
            config.place()
        ));
    }
    let command =
        config::innermost(&matches).try_get_one::<String>(notify::OPTION).ok().flatten().cloned();
    let replica = planned_replica(config::innermost(&matches));
    let runner = runner_at(&cli.global.ui(), journal).planning_for(replica);
    refuse_mirror_of_etcd(&runner, config::innermost(&matches)).map_err(fail)?;
    Ok((
        cli,
        runner,
        Channels { command, is_typed, bell: config.bell(), policy: config.call_policy() },
    ))
}

/// A mistake in the config file must not block an approval or a `resume` in the middle of the night.
/// Such a command names the mistake, even with `--quiet`, and uses the correct settings.
fn config_for(command: &CliCommand, ui: &Ui) -> Result<Config, Failure> {
    if command.needs_config() {
        return Config::load();
    }
    let warn = |what: &str, mistake: &Failure| {
        // The `config` command reports the mistake itself.
        if !matches!(command, CliCommand::Config(_)) {
            let Failure { message, next, .. } = mistake;
            ui.notice(&format!("warning: ignoring {what}: {message}; {next}"));
        }
    };
    let (config, mistakes) = Config::load_usable().unwrap_or_else(|mistake| {
        warn("the config file, with its notifications and its replica", &mistake);
        Default::default()
    });
    for mistake in &mistakes {
        warn("a setting", mistake);
    }
    Ok(config)
}

fn planned_replica(options: &ArgMatches) -> ReplicaOptions {
    let named = options.try_get_one::<String>("mirror").ok().flatten();
    ReplicaOptions {
        target: named.cloned(),
        defaults_to_cluster: true,
        ..ReplicaOptions::default()
    }
}

fn refuse_mirror_of_etcd(runner: &Runner, options: &ArgMatches) -> Result<(), Failure> {
    let is_named = matches!(options.try_get_one::<String>("mirror"), Ok(Some(_)));
    let is_required = matches!(options.try_get_one("mirror_required"), Ok(Some(&true)));
    if is_named || is_required {
        runner.require_folder("a replica", "leave it out: each member of etcd has every record")?;
    }
    Ok(())
}

/// Whether a journal is in etcd, has had a replica or `none` named, or has a worker that would have
/// to be notified of one.
fn ignores_default_mirror(journal: &JournalLocation) -> bool {
    let JournalLocation::Folder(dir) = journal else {
        return true;
    };
    is_replica_chosen(dir)
        || block_on(async { Ok(find_worker(dir).await.is_some()) }).unwrap_or(false)
}

/// One thread: the engine syncs on the thread of its loop, and a paused clock must not run ahead of
/// that.
fn block_on<T>(command: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(|e| {
        Failure::new(
            FailureClass::Failed,
            format!("can't start the event loop: {e}"),
            "raise the limit on open files (ulimit -n), then retry",
        )
    })?;
    let outcome = runtime.block_on(command);
    // A thread still reading the terminal must not block exit.
    runtime.shutdown_background();
    outcome
}

/// kube logs each full URL, including a probe's secret one. We log cluster requests ourselves.
const ADDRESSES_OFF: &str = "kube_client::client::builder=off";

/// Diagnostics are opt-in: the journal is the record, not the log.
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

/// Help and version go to stdout; errors are one line plus a suggestion.
fn refuse(error: &clap::Error, words: &[OsString]) -> ExitCode {
    if matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion) {
        // With stdout closed, there is nowhere to report this.
        let _ = error.print();
        return ExitCode::SUCCESS;
    }
    if error.kind() == ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand {
        let _ = error.print();
        return ExitCode::from(exit_code(FailureClass::Usage));
    }
    let words: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let colour = !words.iter().any(|word| word == "--no-color");
    let failure = usage::failure(error, &words);
    Ui::new(Format::Table, Detail::Normal, colour).fail(&failure);
    ExitCode::from(exit_code(failure.kind))
}
