//! Parses the command line. Usage errors name the mistake and suggest a command.
//!
//! A suggestion never changes a cluster: for a mistyped mutating command, it points to the help.

use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{Arg, ArgMatches, Command};
use windlass_apply::procedure::first_paragraph;
use windlass_cluster::shell;
use windlass_runner::Failure;

use crate::args::help::{self, Extent};
use crate::args::root;

/// Read-only commands, which are safe to suggest directly.
const READING: [&str; 17] = [
    "check",
    "completion",
    "config",
    "explain",
    "help",
    "history",
    "leftovers",
    "list",
    "plan",
    "preflight",
    "rbac",
    "rehearse",
    "replay",
    "snapshot",
    "status",
    "verify",
    "version",
];

/// Commands familiar from other tools, and what to suggest instead.
const MEANT: [(&[&str], &str); 9] = [
    (&["upgrade", "update", "eus-update"], "plan eus-update --help"),
    (&["run", "begin", "launch"], "start --help"),
    (&["continue", "go", "unpark"], "resume --help"),
    (&["stop", "abort", "kill", "delete"], "cancel --help"),
    (&["log", "logs", "events"], "history"),
    (&["show", "describe", "get", "info"], "status"),
    (&["why", "diagnose", "debug"], "explain"),
    (&["diff", "dry-run"], "plan --help"),
    (&["doctor", "precheck", "validate"], "preflight --help"),
];

/// The same for options.
const MEANT_OPTIONS: [(&str, &str); 4] =
    [("--version", "--to"), ("--target", "--to"), ("--release", "--to"), ("--watch", "--follow")];

/// Tasks on hosted clusters that the vendor's tools do in one request.
const VENDOR_COMMANDS: [(&str, &str); 4] = [
    ("hosted-create", "hcp create cluster --help"),
    ("hosted-destroy", "hcp destroy cluster --help"),
    ("hosted-pool-add", "hcp create nodepool --help"),
    ("hosted-scale", "oc scale nodepool/NAME -n NAMESPACE --replicas=N"),
];

/// Parses a command line, moving workflow options after their workflow.
pub(crate) fn parse(words: &[OsString]) -> Result<ArgMatches, clap::Error> {
    let error = match root::command().try_get_matches_from(words) {
        Err(error) if error.kind() == ErrorKind::UnknownArgument => error,
        Err(error) => return Err(with_page(error, words)),
        outcome => return outcome,
    };
    let texts: Vec<String> = words.iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let moved = reordered(&texts).map(|order| order.into_iter().map(|place| words[place].clone()));
    moved.and_then(|words| root::command().try_get_matches_from(words).ok()).ok_or(error)
}

/// If the answer is a help page, lays it out. Other command lines don't pay for that.
fn with_page(error: clap::Error, words: &[OsString]) -> clap::Error {
    let is_help = error.kind() == ErrorKind::DisplayHelp;
    let is_bare = matches!(
        error.kind(),
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand | ErrorKind::MissingSubcommand
    );
    if !is_help && !is_bare {
        return error;
    }
    let extent = if is_help && words.iter().all(|word| word != "-h") {
        Extent::All
    } else {
        Extent::Everyday
    };
    let page = help::pages(extent).try_get_matches_from(words);
    page.err().unwrap_or(error)
}

/// Word indices, reordered so that each workflow precedes its own options.
fn reordered(words: &[String]) -> Option<Vec<usize>> {
    let mut root = root::command();
    root.build();
    let mut here = &root;
    let mut order: Vec<usize> = (0..words.len()).collect();
    let mut place = 1;
    let mut moved = false;
    while place < order.len() {
        let word = &words[order[place]];
        match (option(here, word), here.find_subcommand(word)) {
            (_, Some(next)) if !word.starts_with('-') => here = next,
            (Some(known), _) => place += usize::from(takes_next(known, word)),
            (None, _) if word.starts_with('-') && here.has_subcommands() => {
                let named = |later: &usize| here.find_subcommand(&words[order[*later]]);
                let later = (place + 1..order.len()).find(|later| named(later).is_some())?;
                here = named(&later)?;
                let workflow = order.remove(later);
                order.insert(place, workflow);
                moved = true;
            }
            (None, _) => {}
        }
        place += 1;
    }
    moved.then_some(order)
}

/// The option that a word names, if the command has it.
fn option<'a>(command: &'a Command, word: &str) -> Option<&'a Arg> {
    let is_named = |arg: &&Arg| match word.strip_prefix("--") {
        Some(long) => {
            let long = long.split('=').next().unwrap_or_default();
            arg.get_long() == Some(long)
                || arg.get_all_aliases().is_some_and(|aliases| aliases.contains(&long))
        }
        None => {
            word.starts_with('-')
                && arg.get_short().is_some()
                && arg.get_short() == word.chars().nth(1)
        }
    };
    command.get_arguments().find(is_named)
}

/// Whether the next word is the option's value.
fn takes_next(option: &Arg, word: &str) -> bool {
    let apart =
        if word.starts_with("--") { !word.contains('=') } else { word.chars().count() == 2 };
    apart
        && option.get_action().takes_values()
        && option.get_num_args().is_none_or(|count| count.min_values() > 0)
}

/// The error for an invalid command line.
pub(crate) fn failure(error: &clap::Error, words: &[String]) -> Failure {
    let mut root = root::command();
    root.build();
    let typed = PartialCommand { path: path(&root, words), words };
    let context = |kind| match error.get(kind) {
        Some(ContextValue::String(text)) => Some(text.clone()),
        Some(ContextValue::Strings(texts)) => texts.first().cloned(),
        Some(_) | None => None,
    };
    let word = context(ContextKind::InvalidSubcommand).or(context(ContextKind::InvalidArg));
    if let Some(failure) = word.and_then(|word| typed.bare_file(&word)) {
        return failure;
    }
    if error.kind() == ErrorKind::InvalidSubcommand {
        return typed.no_command(&context(ContextKind::InvalidSubcommand).unwrap_or_default());
    }
    if error.kind() == ErrorKind::UnknownArgument {
        return typed.no_option(
            &context(ContextKind::InvalidArg).unwrap_or_default(),
            context(ContextKind::SuggestedArg),
        );
    }
    Failure::usage(first_paragraph(error), typed.page())
}

/// The commands that a command line names, from the program down.
fn path<'a>(root: &'a Command, words: &[String]) -> Vec<&'a Command> {
    let mut path = vec![root];
    let mut here = root;
    let mut words = words.iter().skip(1);
    while let Some(word) = words.next() {
        if let Some(known) = option(here, word) {
            if takes_next(known, word) {
                words.next();
            }
        } else if let Some(next) = here.find_subcommand(word) {
            path.push(next);
            here = next;
        } else if !word.starts_with('-') {
            break;
        }
    }
    path
}

/// A partially parsed command line.
struct PartialCommand<'a> {
    path: Vec<&'a Command>,
    words: &'a [String],
}

impl<'a> PartialCommand<'a> {
    fn here(&self) -> &'a Command {
        self.path[self.path.len() - 1]
    }

    fn name(&self) -> String {
        self.path.iter().map(|command| command.get_name()).collect::<Vec<_>>().join(" ")
    }

    /// The page that lists what can be typed here.
    fn page(&self) -> String {
        format!("{} --help", self.name())
    }

    /// Whether the command is read-only.
    fn reads(&self, name: &str) -> bool {
        let top = self.path.get(1).map_or(name, |command| command.get_name());
        READING.contains(&top)
    }

    /// `windlass plan update.yaml`
    fn bare_file(&self, word: &str) -> Option<Failure> {
        option(self.here(), "--file")?;
        let ending = std::path::Path::new(word).extension()?;
        (!word.starts_with('-') && (ending == "yaml" || ending == "yml")).then(|| {
            let message = format!("`{}` takes a file only after -f", self.name());
            Failure::usage(message, format!("windlass plan -f {}", shell::quote(word)))
        })
    }

    fn no_command(&self, name: &str) -> Failure {
        if let Some((_, command)) = VENDOR_COMMANDS.iter().find(|(task, _)| *task == name) {
            let message = format!("there is no workflow {name}: the vendor's tools do that");
            return Failure::usage(message, *command);
        }
        let is_workflow = help::takes_workflow(self.here());
        let there: Vec<&str> = self
            .here()
            .get_subcommands()
            .filter(|one| !one.is_hide_set())
            .map(Command::get_name)
            .collect();
        let close = closest(name, &there);
        let mut message = if is_workflow {
            format!("there is no workflow {name}; there are {}", there.join(", "))
        } else {
            format!("there is no command {name}")
        };
        if let Some((_, meant)) =
            MEANT.iter().find(|(names, _)| !is_workflow && names.contains(&name))
        {
            return Failure::usage(message, format!("windlass {meant}"));
        }
        let Some(close) = close else {
            return Failure::usage(message, self.page());
        };
        if !is_workflow {
            message = format!("{message}; did you mean {close}?");
        }
        let corrected =
            self.words.iter().map(|word| if word == name { close } else { word.as_str() });
        let next = self.reads(close).then(|| typeable(corrected)).flatten();
        // `windlass help strat` is about a command, too.
        let name = self.name();
        let above = name.strip_suffix(" help").unwrap_or(&name);
        Failure::usage(message, next.unwrap_or_else(|| format!("{above} {close} --help")))
    }

    fn no_option(&self, word: &str, similar: Option<String>) -> Failure {
        let here = self.here();
        let name = self.name();
        if !word.starts_with('-') {
            return Failure::usage(format!("`{name}` takes no argument {word}"), self.page());
        }
        if word == "--dry-run" {
            let top = self.path.get(1).map_or("", |command| command.get_name());
            let plan = self
                .words
                .iter()
                .filter(|typed| *typed != word)
                .map(|typed| if typed == top { "plan" } else { typed.as_str() });
            let next = typeable(plan).unwrap_or_else(|| "windlass plan --help".to_owned());
            return Failure::usage(
                "`windlass plan` is the dry run: it shows each step and changes nothing",
                next,
            );
        }
        let workflows = here.get_subcommands().filter(|workflow| option(workflow, word).is_some());
        let knowing: Vec<&str> = workflows.map(Command::get_name).collect();
        if let Some(first) = knowing.iter().find(|name| **name == "eus-update").or(knowing.first())
        {
            let message =
                format!("{word} is an option of {}; name one of them first", knowing.join(", "));
            return Failure::usage(message, format!("{name} {first} --help"));
        }
        let same_kind = MEANT_OPTIONS
            .iter()
            .find(|(typed, _)| *typed == word)
            .map(|(_, meant)| (*meant).to_owned());
        let long: Vec<String> = here
            .get_arguments()
            .filter(|arg| !arg.is_hide_set())
            .filter_map(Arg::get_long)
            .map(|long| format!("--{long}"))
            .collect();
        let long: Vec<&str> = long.iter().map(String::as_str).collect();
        // clap also suggests options that the help does not show.
        let similar =
            similar.filter(|similar| !option(here, similar).is_some_and(Arg::is_hide_set));
        let meant = same_kind.filter(|meant| option(here, meant).is_some()).or(similar);
        let meant = meant.or_else(|| closest(word, &long).map(str::to_owned));
        let question = meant.map_or_default(|meant| format!("; did you mean {meant}?"));
        Failure::usage(format!("`{name}` has no option {word}{question}"), self.page())
    }
}

/// The closest name by edit distance. Ties prefer a read-only command.
fn closest<'a>(word: &str, names: &[&'a str]) -> Option<&'a str> {
    let word = word.to_lowercase();
    let slips = |name: &str| {
        let started = word.len() >= 3 && name.starts_with(&word);
        if started { 0 } else { strsim::damerau_levenshtein(&word, name) }
    };
    let ranked = names.iter().map(|name| (slips(name), !READING.contains(name), *name));
    ranked.min().filter(|(slips, ..)| slips * 3 <= word.len()).map(|(.., name)| name)
}

/// The words quoted for a shell, if they form a valid command line.
fn typeable<'a>(words: impl Iterator<Item = &'a str>) -> Option<String> {
    let words: Vec<&str> = std::iter::once("windlass").chain(words.skip(1)).collect();
    root::command().try_get_matches_from(&words).ok()?;
    Some(shell::join(words))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<String> {
        shlex::split(line).unwrap()
    }

    fn refused(line: &str) -> Failure {
        let typed = words(line);
        let error = parse(&typed.iter().map(OsString::from).collect::<Vec<_>>()).expect_err(line);
        failure(&error, &typed)
    }

    #[test]
    fn typos_are_reported_with_a_suggestion() {
        let check = |line: &str, message: &str, next: &str| {
            let failure = refused(line);
            assert_eq!(
                (failure.message.as_str(), failure.next.as_str()),
                (message, next),
                "{line}"
            );
        };
        check(
            "windlass statsu",
            "there is no command statsu; did you mean status?",
            "windlass status",
        );
        check(
            "windlass strat eus-update --to 4.18",
            "there is no command strat; did you mean start?",
            "windlass start --help",
        );
        check(
            "windlass upgrade --to 4.18",
            "there is no command upgrade",
            "windlass plan eus-update --help",
        );
        check("windlass nonsense", "there is no command nonsense", "windlass --help");
        check(
            "windlass pln eus-update --to 4.18",
            "there is no command pln; did you mean plan?",
            "windlass plan eus-update --to 4.18",
        );
        check(
            "windlass plan eus-update --version 4.18",
            "`windlass plan eus-update` has no option --version; did you mean --to?",
            "windlass plan eus-update --help",
        );
        check(
            "windlass --context prod start eus-update --to 4.18 --yse",
            "`windlass start eus-update` has no option --yse; did you mean --yes?",
            "windlass start eus-update --help",
        );
        check(
            "windlass unpause --childen",
            "`windlass unpause` has no option --childen",
            "windlass unpause --help",
        );
        check(
            "windlass plan --to 4.18",
            "--to is an option of eus-update, cluster-update, release-mirror, vsphere-hardware, \
             hosted-update; name one of them first",
            "windlass plan eus-update --help",
        );
        check(
            "windlass start eus-update --to 4.18 --dry-run",
            "`windlass plan` is the dry run: it shows each step and changes nothing",
            "windlass plan eus-update --to 4.18",
        );
        check(
            "windlass list everything",
            "`windlass list` takes no argument everything",
            "windlass list --help",
        );
    }

    /// Catches: a suggestion that changes a cluster or a run when it is pasted.
    #[test]
    fn no_suggestion_changes_anything() {
        // Building the command line is most of the cost of a refusal, so the slips share one.
        let mut root = root::command();
        root.build();
        let mut parser = root::command();
        for name in root.get_subcommands().map(Command::get_name) {
            let slips = (0..name.len()).map(|at| format!("{}{}", &name[..at], &name[at + 1..]));
            for slip in
                slips.filter(|slip| !slip.is_empty() && root.find_subcommand(slip).is_none())
            {
                let words = &words(&format!("windlass {slip}"));
                let error = parser.try_get_matches_from_mut(words).expect_err(&slip);
                assert_eq!(error.kind(), ErrorKind::InvalidSubcommand, "{slip}");
                let path = path(&root, words);
                let next = PartialCommand { path, words }.no_command(&slip).next;
                let command = next.split(' ').nth(1).unwrap();
                assert!(next.ends_with(" --help") || READING.contains(&command), "{slip}: {next}");
            }
        }
        for typed in MEANT
            .iter()
            .flat_map(|(names, _)| names.iter())
            .filter(|name| root.find_subcommand(name).is_none())
        {
            let next = refused(&format!("windlass {typed}")).next;
            assert!(
                typeable(next.split(' ').filter(|word| *word != "--help")).is_some()
                    || next.ends_with("--help"),
                "{next}"
            );
        }
    }

    #[test]
    fn options_may_precede_their_workflow() {
        let check = |line: &str| {
            let typed: Vec<OsString> = words(line).iter().map(OsString::from).collect();
            let matches = parse(&typed).expect(line);
            let (_, plan) = matches.subcommand().unwrap();
            let (workflow, options) = plan.subcommand().unwrap();
            assert_eq!(
                (workflow, options.get_one::<String>("to").unwrap().as_str()),
                ("eus-update", "4.18"),
                "{line}"
            );
        };
        check("windlass plan --to 4.18 eus-update");
        check("windlass plan --out plan.json --to=4.18 eus-update --pause-days 30");
        check("windlass --to 4.18 plan eus-update");
        check("windlass start --yes --to 4.18 eus-update");
    }
}
