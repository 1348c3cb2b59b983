//! A workflow's options in a fleet's file. They become a command line, so they mean the same as
//! there, and the config file applies to them too.

use std::ffi::OsString;

use clap::{Arg, Command, FromArgMatches as _, Subcommand as _};
use windlass_runner::Failure;

use super::yaml::{FilePlace, YamlNode, suggestion};
use crate::args::config::Config;
use crate::args::usage;
use crate::procedure::Procedure;

/// One option, with a word for each of its values.
#[derive(Clone, Debug)]
pub(crate) struct FileOption {
    pub(crate) name: String,
    pub(crate) words: Vec<String>,
    place: FilePlace,
}

/// The workflow that a file names.
pub(crate) struct FileProcedure {
    command: Command,
    place: FilePlace,
}

impl FileProcedure {
    pub(crate) fn read(node: &YamlNode) -> Result<Self, Failure> {
        let all = Procedure::augment_subcommands(Command::new("windlass"));
        let name = node.text()?;
        let Some(command) = all.find_subcommand(name) else {
            let names: Vec<&str> = all.get_subcommands().map(Command::get_name).collect();
            let fault = format!("there is no workflow {name}");
            return Err(node.place.refuse(fault, suggestion(name, &names)));
        };
        Ok(Self {
            command: command.clone(),
            place: node.place.clone(),
        })
    }

    pub(crate) fn name(&self) -> &str {
        self.command.get_name()
    }

    pub(crate) fn options(&self, node: Option<&YamlNode>) -> Result<Vec<FileOption>, Failure> {
        let entries = node.map_or(Ok(&[][..]), YamlNode::entries)?;
        entries.iter().map(|entry| self.option(entry)).collect()
    }

    fn option(&self, entry: &YamlNode) -> Result<FileOption, Failure> {
        let name = entry.key.trim_start_matches("--");
        let arguments = || self.command.get_arguments();
        let Some(argument) = arguments().find(|one| one.get_long() == Some(name)) else {
            let names: Vec<&str> = arguments().filter_map(Arg::get_long).collect();
            let fault = format!("{} has no option {name}", self.name());
            return Err(entry.place.refuse(fault, suggestion(name, &names)));
        };
        let words = if argument.get_action().takes_values() {
            let word = |item| Ok(format!("--{name}={}", value(argument, item)?));
            let words = entry.items()?.iter().map(word);
            words.collect::<Result<_, Failure>>()?
        } else {
            entry
                .flag()?
                .then(|| format!("--{name}"))
                .into_iter()
                .collect()
        };
        Ok(FileOption {
            name: name.to_owned(),
            words,
            place: entry.place.clone(),
        })
    }

    /// Parses the options as `windlass plan` does.
    pub(crate) fn parse(
        &self,
        options: &[FileOption],
        config: &Config,
    ) -> Result<Procedure, Failure> {
        let start = ["windlass", "plan", self.name()].map(str::to_owned);
        let words = options.iter().flat_map(|option| option.words.clone());
        let words: Vec<String> = start.into_iter().chain(words).collect();
        let refuse = |error: clap::Error| self.locate(options, &usage::failure(&error, &words));
        let mut line: Vec<OsString> = words.iter().map(OsString::from).collect();
        let mut defaults = config.applicable(&usage::parse(&line).map_err(refuse)?, || true);
        defaults.retain(|entry| entry.setting.is_about_the_run());
        line.extend(config.options(&defaults));
        let matches = usage::parse(&line).map_err(refuse)?;
        let plan = matches.subcommand().map_or(&matches, |(_, plan)| plan);
        Procedure::from_arg_matches(plan).map_err(refuse)
    }

    /// Adds the line of the option that a failure speaks of.
    pub(crate) fn locate(&self, options: &[FileOption], failure: &Failure) -> Failure {
        let text = format!("{} {} ", failure.message, failure.next);
        let is_quoted = |word: &String| {
            let value = word.split_once('=').map_or("", |(_, value)| value);
            let mut parts = value.split([' ', ',']);
            parts.any(|part| part.len() > 3 && failure.message.contains(part))
        };
        let latest = || options.iter().rev();
        let meant = latest()
            .find(|option| text.contains(&format!("--{} ", option.name)))
            .or_else(|| latest().find(|option| option.words.iter().any(is_quoted)));
        meant.map_or(&self.place, |one| &one.place).locate(failure)
    }
}

/// Paths are relative to the fleet's file.
fn value(argument: &Arg, item: &YamlNode) -> Result<String, Failure> {
    let text = item.text()?;
    let path = item.place.beside(text);
    let kind = argument.get_value_names().and_then(<[_]>::first);
    let is_path = kind.is_some_and(|kind| match kind.as_str() {
        "FILE" | "DIR" => true,
        other => other.contains("FILE") && path.is_file(),
    });
    if !is_path {
        return Ok(text.to_owned());
    }
    let whole = std::path::absolute(&path).unwrap_or(path);
    Ok(whole.display().to_string())
}

/// A later option replaces an earlier one. Blackouts add up, so that none is lost by accident.
pub(crate) fn overlay(options: &mut Vec<FileOption>, later: &[FileOption]) {
    let group = |name: &'_ str| match name {
        "blackout" => None,
        "windows" => Some("window".to_owned()),
        "to-image" => Some("to".to_owned()),
        other => Some(other.to_owned()),
    };
    let replaced: Vec<String> = later.iter().filter_map(|one| group(&one.name)).collect();
    options.retain(|option| group(&option.name).is_none_or(|name| !replaced.contains(&name)));
    options.extend_from_slice(later);
}
