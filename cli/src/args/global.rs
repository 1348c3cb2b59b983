//! The options that every command takes.

use std::path::{Path, PathBuf};

use clap::Args;
use windlass_runner::{Failure, JournalLocation};

use crate::output::ui::{Detail, Format, Ui};

/// Options that every command takes.
#[derive(Args, Clone, Debug)]
pub(crate) struct Global {
    /// Journal directory, or etcd://HOST:2379/PREFIX [env: WINDLASS_JOURNAL] [default: windlass
    /// under the XDG state directory]
    #[arg(long, value_name = "DIR", env = "WINDLASS_JOURNAL", hide_env = true, global = true, help_heading = GLOBAL)]
    pub(crate) journal: Option<PathBuf>,
    /// Kubeconfig file [default: the one that kubectl uses]
    #[arg(long, value_name = "FILE", global = true, help_heading = GLOBAL)]
    pub(crate) kubeconfig: Option<PathBuf>,
    /// Kubeconfig context [default: the current context]
    #[arg(long, value_name = "NAME", global = true, help_heading = GLOBAL)]
    pub(crate) context: Option<String>,
    /// Allow credentials to go to this host over http://; may be repeated [env:
    /// WINDLASS_ALLOW_HTTP]
    #[arg(long, value_name = "HOST", env = "WINDLASS_ALLOW_HTTP", hide_env = true, value_delimiter = ',', global = true, help_heading = GLOBAL)]
    pub(crate) allow_http: Vec<String>,
    /// Output format: table, json or yaml
    #[arg(short, long, value_name = "FORMAT", value_enum, ignore_case = true, default_value_t, hide_possible_values = true, global = true, help_heading = GLOBAL)]
    output: Format,
    /// Show details; -vv also logs each request to stderr
    #[arg(short, long, action = clap::ArgAction::Count, global = true, help_heading = GLOBAL)]
    pub(crate) verbose: u8,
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
    pub(crate) fn ui(&self) -> Ui {
        let detail = match (self.quiet, self.verbose) {
            (true, _) => Detail::Quiet,
            (false, 0) => Detail::Normal,
            (false, 1..) => Detail::Verbose,
        };
        Ui::new(self.output, detail, !self.no_color)
    }
}

/// The named journal; defaults to a directory under the XDG state directory.
pub(crate) fn journal_location(named: Option<&Path>) -> Result<Option<JournalLocation>, Failure> {
    match named {
        Some(named) => JournalLocation::parse(named.as_os_str()).map(Some),
        None => Ok(JournalLocation::standard()),
    }
}
