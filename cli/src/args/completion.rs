//! Shell completion for commands, options, runs, names, gates, steps and contexts. Read-only;
//! never contacts a cluster.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Arg, Command};
use clap_complete::engine::{ArgValueCompleter, CompletionCandidate};
use clap_complete::env::{CompleteEnv, Shells};
use windlass_cluster::Connection;
use windlass_cluster::shell::quote;
use windlass_engine::OpenRun;
use windlass_etcd::EtcdOptions;
use windlass_history::local_time;
use windlass_history::report::format::one_line;
use windlass_history::run::labels;
use windlass_runner::{JournalLocation, JournalView, LATEST, Runner, hosted_name};

use crate::args::global::journal_location;
use crate::args::root;

/// Set by the shell script to request completions.
const VARIABLE: &str = "WINDLASS_COMPLETE";

/// The shell hangs while it waits.
const ETCD_LIMIT: Duration = Duration::from_secs(2);

const NAME_WIDTH: usize = 40;

/// Commands that accept any run; the others need an open one.
const ABOUT_ANY_RUN: [&str; 5] = ["status", "history", "explain", "export", "bug-report"];

/// Prints completions and exits, if a shell requested them.
pub(crate) fn answer() {
    if std::env::var_os(VARIABLE).is_some() {
        CompleteEnv::with_factory(command).var(VARIABLE).complete();
    }
}

/// The supported shells.
pub(crate) fn shells() -> Vec<&'static str> {
    Shells::builtins().names().collect()
}

/// The shell's completion script.
pub(crate) fn script(shell: &str) -> Option<String> {
    let shells = Shells::builtins();
    // If invoked by path, use that path for completion too.
    let called = std::env::args().next().filter(|name| name.contains('/')).map(PathBuf::from);
    let called = called.and_then(|path| std::path::absolute(path).ok());
    let program = called.map_or_else(|| "windlass".to_owned(), |path| path.display().to_string());
    let mut script = Vec::new();
    shells
        .completer(shell)?
        .write_registration(VARIABLE, "windlass", "windlass", &program, &mut script)
        .ok()?;
    String::from_utf8(script).ok()
}

fn command() -> Command {
    root::command().mut_args(with_values).mut_subcommands(|command| {
        let any = ABOUT_ANY_RUN.contains(&command.get_name());
        command.mut_args(|arg| match arg.get_id().as_str() {
            "run" => arg.add(ArgValueCompleter::new(move |started: &OsStr| runs(started, any))),
            "gate" => arg.add(ArgValueCompleter::new(gates)),
            "step" => arg.add(ArgValueCompleter::new(steps)),
            _ => arg,
        })
    })
}

fn with_values(arg: Arg) -> Arg {
    if arg.get_id() == "context" { arg.add(ArgValueCompleter::new(contexts)) } else { arg }
}

/// The words typed so far, as passed by the script.
fn typed() -> Vec<String> {
    std::env::args().skip_while(|word| word != "--").skip(1).collect()
}

/// The value of an option that was typed.
fn value_of(typed: &[String], option: &str) -> Option<PathBuf> {
    let joined = format!("{option}=");
    let mut words = typed.iter();
    while let Some(word) = words.next() {
        if word == option {
            return words.next().map(PathBuf::from);
        }
        if let Some(value) = word.strip_prefix(&joined) {
            return Some(PathBuf::from(value));
        }
    }
    None
}

fn journal(typed: &[String]) -> Option<JournalView> {
    let named = value_of(typed, "--journal")
        .or_else(|| std::env::var_os("WINDLASS_JOURNAL").map(PathBuf::from));
    let mut location = journal_location(named.as_deref()).ok()??;
    if let JournalLocation::Etcd(etcd) = &mut location {
        let mut options = EtcdOptions::from_env().ok()?;
        options.time_limit = ETCD_LIMIT;
        etcd.options = Some(Box::new(options));
    }
    Runner::at(Some(location), |_| {}).view().ok()
}

/// The candidates that match the typed prefix.
fn fitting(
    started: &OsStr,
    all: impl Iterator<Item = (String, String)>,
) -> Vec<CompletionCandidate> {
    let started = started.to_string_lossy();
    let fitting = all.filter(|(value, _)| value.starts_with(&*started));
    fitting
        .map(|(value, about)| {
            CompletionCandidate::new(value).help((!about.is_empty()).then(|| about.into()))
        })
        .collect()
}

fn runs(started: &OsStr, any: bool) -> Vec<CompletionCandidate> {
    let Some(journal) = journal(&typed()) else {
        return Vec::new();
    };
    let mut runs = journal.named_runs().runs;
    runs.retain(|run| any || run.ended.is_none());
    let latest =
        (any && !runs.is_empty()).then(|| (LATEST.to_owned(), "the newest run".to_owned()));
    let about = |run: &OpenRun| format!("{}, {}", run.workflow, local_time::moment(run.started_at));
    let ids = runs.iter().rev().map(|run| {
        let name = labels::name(run).map(|name| format!("{}: ", one_line(&name, NAME_WIDTH)));
        (format!("{:#}", run.run), name.unwrap_or_default() + &about(run))
    });
    let mut names = BTreeMap::new();
    for run in &runs {
        let own = labels::name(run).into_iter().chain(hosted_name(run));
        names.extend(own.map(|name| (name, about(run))));
    }
    // Not every shell quotes what it inserts.
    names.retain(|name, _| quote(name) == *name);
    fitting(started, ids.chain(names).chain(latest))
}

/// The open gates of the run that was typed; of all runs if none was.
fn gates(started: &OsStr) -> Vec<CompletionCandidate> {
    let runs = chosen();
    fitting(
        started,
        runs.iter().flat_map(|run| {
            run.open_gates().map(|gate| (gate.to_owned(), format!("run {:#}", run.run)))
        }),
    )
}

fn steps(started: &OsStr) -> Vec<CompletionCandidate> {
    let runs = chosen();
    let steps = runs
        .iter()
        .flat_map(|run| run.open.keys().filter_map(|step| Some((step, run.activity(*step)?))));
    fitting(started, steps.map(|(step, activity)| (step.0.to_string(), activity.summary.clone())))
}

fn chosen() -> Vec<OpenRun> {
    let typed = typed();
    let Some(journal) = journal(&typed) else {
        return Vec::new();
    };
    let mut runs = journal.runs().runs;
    runs.retain(|run| run.ended.is_none());
    let named = typed.iter().skip(2).find_map(|word| journal.resolve(word).ok());
    runs.retain(|run| named.is_none_or(|named| named == run.run));
    runs
}

fn contexts(started: &OsStr) -> Vec<CompletionCandidate> {
    let connection = Connection { kubeconfig: value_of(&typed(), "--kubeconfig"), context: None };
    fitting(started, connection.contexts().into_iter().map(|name| (name, String::new())))
}
