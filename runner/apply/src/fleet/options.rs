//! A workflow's options in a file. They become a command line, so they mean the same as
//! there, and the config file applies to them too.

use std::path::Path;

use clap::{Arg, Command, FromArgMatches as _, Subcommand as _};
use windlass_runner::Failure;

use super::yaml::{FilePlace, YamlNode, correction, suggestion};
use crate::defaults::{GivenOptions, RunDefaults};
use crate::procedure::calendar::BLACKOUTS_OF;
use crate::procedure::{Procedure, first_paragraph};

/// One option, with a word for each of its values.
#[derive(Clone, Debug)]
pub struct FileOption {
    pub name: String,
    pub words: Vec<String>,
    place: FilePlace,
}

/// The workflow that a file names.
pub struct FileProcedure {
    command: Command,
    place: FilePlace,
}

/// Has each workflow as a subcommand.
pub(super) fn workflows() -> Command {
    Procedure::augment_subcommands(Command::new("windlass"))
}

pub(super) fn workflow_named(name: &str) -> Result<Command, Failure> {
    let all = workflows();
    all.find_subcommand(name).cloned().ok_or_else(|| {
        let names: Vec<&str> = all.get_subcommands().map(Command::get_name).collect();
        let fault = format!("there is no workflow {name}");
        Failure::usage(fault, suggestion(name, &names))
    })
}

/// The options of a workflow that a file may set.
pub(super) fn file_arguments(workflow: &Command) -> impl Iterator<Item = &Arg> {
    workflow.get_arguments().filter(|one| !one.is_hide_set())
}

/// Whether any workflow has this option.
pub(super) fn is_an_option(name: &str) -> bool {
    let all = workflows();
    let mut arguments = all.get_subcommands().flat_map(file_arguments);
    arguments.any(|one| one.get_long() == Some(name))
}

impl FileOption {
    /// The file's own `reason`, for an accepted check.
    pub(super) fn reason(place: &FilePlace, reason: &str) -> Self {
        Self {
            name: "reason".to_owned(),
            words: vec![format!("--reason={reason}")],
            place: place.clone(),
        }
    }

    pub(super) fn place(&self) -> &FilePlace {
        &self.place
    }

    /// Makes the option `windows` give only the blackouts of its file.
    fn keep_only_blackouts(&mut self) {
        for word in &mut self.words {
            *word = word.replacen(&self.name, BLACKOUTS_OF, 1);
        }
        BLACKOUTS_OF.clone_into(&mut self.name);
    }
}

impl FileProcedure {
    pub fn read(node: &YamlNode) -> Result<Self, Failure> {
        let command = workflow_named(node.text()?);
        Ok(Self {
            command: command.map_err(|failure| node.place.locate(&failure))?,
            place: node.place.clone(),
        })
    }

    pub fn name(&self) -> &str {
        self.command.get_name()
    }

    pub fn options(&self, node: Option<&YamlNode>) -> Result<Vec<FileOption>, Failure> {
        let entries = node.map_or(Ok(&[][..]), YamlNode::entries)?;
        entries.iter().map(|entry| self.option(entry)).collect()
    }

    fn option(&self, entry: &YamlNode) -> Result<FileOption, Failure> {
        let name = entry.key.trim_start_matches("--");
        let arguments = || file_arguments(&self.command);
        let Some(argument) = arguments().find(|one| one.get_long() == Some(name)) else {
            let names: Vec<&str> = arguments().filter_map(Arg::get_long).collect();
            let fault = format!("{} has no option {name}", self.name());
            let help = || format!("windlass plan {} --help", self.name());
            let next = correction(name, &names).unwrap_or_else(help);
            return Err(entry.place.refuse(fault, next));
        };
        let words = if argument.get_action().takes_values() {
            let word = |item| Ok(format!("--{name}={}", value(argument, item)?));
            let items = entry.items().map_err(|mut failure| {
                if name == "window" {
                    "write `window: always` to allow work at any time"
                        .clone_into(&mut failure.next);
                }
                failure
            });
            let words = items?.iter().map(word);
            words.collect::<Result<_, Failure>>()?
        } else {
            entry.flag()?.then(|| format!("--{name}")).into_iter().collect()
        };
        Ok(FileOption { name: name.to_owned(), words, place: entry.place.clone() })
    }

    /// Parses the options as `windlass plan` does.
    pub fn parse(
        &self,
        options: &[FileOption],
        defaults: &RunDefaults,
    ) -> Result<Procedure, Failure> {
        let name = self.name();
        let refuse = |error: clap::Error| {
            let help = format!("windlass plan {name} --help");
            self.locate(options, &Failure::usage(first_paragraph(&error), help))
        };
        let mut words = vec!["windlass".to_owned(), name.to_owned()];
        words.extend(options.iter().flat_map(|option| option.words.clone()));
        let mut parser = Command::new("windlass").subcommand(self.command.clone());
        let written = parser.try_get_matches_from_mut(&words).map_err(refuse)?;
        words.extend(defaults.words(&GivenOptions {
            command: &self.command,
            matches: written.subcommand_matches(name).unwrap_or(&written),
        }));
        let matches = parser.try_get_matches_from(&words).map_err(refuse)?;
        Procedure::from_arg_matches(&matches).map_err(refuse)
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
            .or_else(|| latest().find(|option| option.words.iter().any(is_quoted)))
            // A check that was given by its number is refused by its id.
            .or_else(|| latest().find(|one| one.name == "accept-check" && text.contains("check")));
        meant.map_or(&self.place, |one| &one.place).locate(failure)
    }
}

/// Paths are relative to the file.
fn value(argument: &Arg, item: &YamlNode) -> Result<String, Failure> {
    let kind = argument.get_value_names().and_then(<[_]>::first);
    let kind = kind.map_or("", |kind| kind.as_str());
    if kind.contains("FILE") && item.entries().is_ok_and(|entries| !entries.is_empty()) {
        let key = &item.key;
        let next = format!("move these lines into a file, and write: {key}: {key}.yaml");
        let fault = format!("{key} takes the path of a file");
        return Err(item.place.refuse(fault, next));
    }
    if kind.contains('=')
        && let Ok(entries @ [_, ..]) = item.entries()
    {
        let mut pairs = Vec::new();
        for entry in entries {
            pairs.push(format!("{}={}", entry.key, entry.text()?));
        }
        let key = &item.key;
        let next = format!("write it as in: {key}: [{}]", pairs.join(", "));
        return Err(item.place.refuse(format!("{key} takes {kind}"), next));
    }
    let text = item.text()?;
    let exists = |text: &str| item.place.beside(text).is_file();
    let (before, path) = match kind {
        // `CATALOG@RELEASE=FILE`
        "FILE" if item.key.ends_with("catalog") && !exists(text) => {
            let sign = text.find('=').or(text.find('@'));
            text.split_at(sign.map_or(0, |at| at + 1))
        }
        "FILE" | "DIR" => ("", text),
        _ if kind.contains("FILE") && (exists(text) || is_like_a_path(text)) => ("", text),
        _ => return Ok(text.to_owned()),
    };
    let path = item.place.beside(path);
    let full_path = std::path::absolute(&path).unwrap_or(path);
    Ok(format!("{before}{}", full_path.display()))
}

/// If it is missing beside the file, it must not be found in the working directory.
fn is_like_a_path(text: &str) -> bool {
    let ending = Path::new(text).extension().unwrap_or_default();
    !text.contains('=') && (text.contains('/') || ending == "yaml" || ending == "yml")
}

/// A later option replaces an earlier one. Blackouts add up, so that none is lost by accident.
pub(crate) fn overlay(options: &mut Vec<FileOption>, later: &[FileOption]) {
    let group = |name: &'_ str| match name {
        "blackout" | BLACKOUTS_OF => None,
        "windows" => Some("window".to_owned()),
        "to-image" => Some("to".to_owned()),
        other => Some(other.to_owned()),
    };
    let replaced: Vec<String> = later.iter().filter_map(|one| group(&one.name)).collect();
    for option in options.iter_mut() {
        if option.name == "windows" && replaced.iter().any(|name| name == "window") {
            option.keep_only_blackouts();
        }
    }
    options.retain(|option| group(&option.name).is_none_or(|name| !replaced.contains(&name)));
    options.extend_from_slice(later);
}

#[cfg(test)]
mod tests {
    use windlass_runner::rollout::Labels;

    use super::*;
    use crate::fleet::FleetFile;

    #[test]
    fn overrides_keep_the_blackouts_of_the_calendar_files_that_they_replace() {
        let dir = tempfile::tempdir().unwrap();
        for (name, day) in [("all.yaml", "2027-02-01"), ("shops.yaml", "2027-03-01")] {
            let slots = "slots: [{days: [sat], from: '01:00', until: '05:00'}]";
            let text = format!("{{zone: UTC, {slots}, blackouts: [{{day: {day}}}]}}");
            std::fs::write(dir.path().join(name), text).unwrap();
        }
        let text = "workflow: cluster-update
options: {to: latest, windows: all.yaml}
clusters: {contexts: '*'}
overrides:
- {clusters: shop-*, options: {windows: shops.yaml}}
- {clusters: shop-1, options: {window: Sun 01:00-05:00 UTC}}
";
        let file = FleetFile::parse(&dir.path().join("fleet.yaml"), text, None).unwrap();
        let options = file.options_of("shop-1", &Labels::new());
        let procedure = file.procedure.parse(&options, &RunDefaults::default()).unwrap();
        let calendar = procedure.input().unwrap().calendar_mut().take().unwrap();
        assert_eq!(calendar.summary(), "Sun 01:00-05:00");
        let days: Vec<String> = calendar.blackouts.iter().map(ToString::to_string).collect();
        assert_eq!(days, ["2027-02-01", "2027-03-01"]);
    }
}
