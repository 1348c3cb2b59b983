//! When a value of the config file applies, on a command line and in a maintenance file alike.

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Command};

use crate::procedure::calendar::BLACKOUTS_OF;

/// What the config file says about the options of runs.
#[derive(Clone, Default)]
pub struct RunDefaults(pub Vec<OptionDefault>);

#[derive(Clone)]
pub struct OptionDefault {
    pub option: &'static str,
    /// The options that override it.
    pub unless: &'static [&'static str],
    pub values: Vec<String>,
}

/// A command, and the options that it was given.
pub struct GivenOptions<'a> {
    pub command: &'a Command,
    pub matches: &'a ArgMatches,
}

impl RunDefaults {
    /// The words to append to a command line.
    pub fn words(&self, given: &GivenOptions<'_>) -> Vec<String> {
        let mut words = Vec::new();
        for default in &self.0 {
            if let Some(option) = given.option_for(default.option, default.unless) {
                let values = default.values.iter();
                words.extend(values.map(|value| format!("--{option}={value}")));
            }
        }
        words
    }
}

impl GivenOptions<'_> {
    /// The option that passes on a default of `option`; `None` if the default does not apply. A
    /// file of windows that is overridden still gives its blackouts.
    pub fn option_for(&self, option: &'static str, unless: &[&str]) -> Option<&'static str> {
        if self.argument(option).is_some() && !unless.iter().any(|long| self.is_given(long)) {
            return Some(option);
        }
        (option == "windows" && self.argument(BLACKOUTS_OF).is_some()).then_some(BLACKOUTS_OF)
    }

    fn argument(&self, long: &str) -> Option<&Arg> {
        let mut arguments = self.command.get_arguments();
        arguments.find(|arg| arg.get_long() == Some(long))
    }

    fn is_given(&self, long: &str) -> bool {
        let argument = self.argument(long);
        let source = argument.and_then(|arg| self.matches.value_source(arg.get_id().as_str()));
        matches!(source, Some(ValueSource::CommandLine | ValueSource::EnvVariable))
    }
}
