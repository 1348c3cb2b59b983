//! The options that every command takes.

use std::path::{Path, PathBuf};

use clap::Args;
use windlass_history::report::hints::{ClusterOptions, Hints, JournalOptions};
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
    /// Output format: table, json, yaml, markdown or runbook
    #[arg(short, long, value_name = "FORMAT", value_enum, ignore_case = true, default_value_t, hide_possible_values = true, global = true, help_heading = GLOBAL)]
    output: OutputOption,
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

/// A [`Format`], or what only `plan`, `status` and `history` print.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, clap::ValueEnum)]
enum OutputOption {
    /// For people.
    #[default]
    Table,
    /// For programs.
    Json,
    /// For programs and people.
    Yaml,
    /// A plan or a run, for a change board or a pull request.
    #[value(alias = "md")]
    Markdown,
    /// The steps as `oc` commands, for a change ticket.
    Runbook,
}

/// The heading of the options that every command takes.
const GLOBAL: &str = "Global options";

impl Global {
    pub(crate) fn is_markdown(&self) -> bool {
        self.output == OutputOption::Markdown
    }

    pub(crate) fn is_runbook(&self) -> bool {
        self.output == OutputOption::Runbook
    }

    pub(crate) fn ui(&self) -> Ui {
        let detail = match (self.quiet, self.verbose) {
            (true, _) => Detail::Quiet,
            (false, 0) => Detail::Normal,
            (false, 1..) => Detail::Verbose,
        };
        let cluster = ClusterOptions {
            kubeconfig: self.kubeconfig.as_deref().map(absolute),
            context: self.context.clone().filter(|name| !name.is_empty()),
            // The run may be a fleet, or of another cluster.
            with_run: false,
            is_visited: false,
            only_find_run: false,
        };
        let format = match self.output {
            OutputOption::Table | OutputOption::Markdown | OutputOption::Runbook => Format::Table,
            OutputOption::Json => Format::Json,
            OutputOption::Yaml => Format::Yaml,
        };
        let mut ui = Ui::new(format, detail, !self.no_color);
        ui.hints = Hints::new(self.journal_options(), move |_| cluster.clone());
        ui
    }

    /// Those that a command would not get from this environment.
    pub(crate) fn journal_options(&self) -> JournalOptions {
        let spelled = |named: Option<&Path>| match journal_location(named).ok()?? {
            JournalLocation::Folder(dir) => Some(absolute(&dir)),
            etcd @ JournalLocation::Etcd(_) => Some(etcd.to_string()),
        };
        let inherited = std::env::var_os("WINDLASS_JOURNAL").map(PathBuf::from);
        let journal = spelled(self.journal.as_deref());
        let hosts = self.allow_http.join(",");
        let inherited_hosts = std::env::var("WINDLASS_ALLOW_HTTP").unwrap_or_default();
        JournalOptions {
            journal: journal.filter(|ours| Some(ours) != spelled(inherited.as_deref()).as_ref()),
            allow_http: (hosts != inherited_hosts).then_some(hosts),
        }
    }
}

/// A command may be pasted in another directory.
fn absolute(path: &Path) -> String {
    let full_path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    full_path.display().to_string()
}

/// The named journal; defaults to a directory under the XDG state directory.
pub(crate) fn journal_location(named: Option<&Path>) -> Result<Option<JournalLocation>, Failure> {
    match named {
        Some(named) => JournalLocation::parse(named.as_os_str()).map(Some),
        None => Ok(JournalLocation::standard()),
    }
}
