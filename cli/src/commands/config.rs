//! `windlass config`

use std::fs::OpenOptions;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use serde_json::{Map, json};
use windlass_history::report::columns::columns;
use windlass_runner::Failure;

use crate::app::App;
use crate::args::config::{Config, SETTINGS, template};
use crate::args::notify_targets::ConfiguredTarget;
use crate::exit::{Exit, Outcome};
use crate::output::ui::Format;

/// Show the config file and what it sets. It holds defaults for options; options on the command
/// line win.
#[derive(clap::Args)]
#[command(disable_help_subcommand = true)]
pub(crate) struct Args {
    #[command(subcommand)]
    action: Option<ConfigAction>,
}

#[derive(clap::Subcommand)]
enum ConfigAction {
    /// Write a config file with every setting, commented out
    Init,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    let config = Config::load()?;
    let path = config.path.as_deref().ok_or_else(|| {
        Failure::usage(
            "there is no path for a config file",
            "name a file in the environment: WINDLASS_CONFIG=FILE",
        )
    })?;
    match args.action {
        Some(ConfigAction::Init) => init(app, path)?,
        None => show(app, &config, path)?,
    }
    Ok(Exit::Done)
}

fn init(app: &App, path: &Path) -> Result<(), Failure> {
    if let Some(folder) = path.parent() {
        std::fs::create_dir_all(folder).map_err(|error| Failure::io("creating", folder, &error))?;
    }
    let file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path);
    let mut file = file.map_err(|error| {
        if error.kind() == ErrorKind::AlreadyExists {
            return Failure::usage(format!("{} already exists", path.display()), "windlass config");
        }
        Failure::io("writing", path, &error)
    })?;
    file.write_all(template().as_bytes()).map_err(|error| Failure::io("writing", path, &error))?;
    app.ui.info(&format!(
        "{} has every setting, commented out; edit it, then check it with `windlass config`",
        path.display()
    ));
    Ok(())
}

fn show(app: &App, config: &Config, path: &Path) -> Result<(), Failure> {
    let set = |key: &str| config.entries.iter().find(|entry| entry.setting.key == key);
    if app.ui.format != Format::Table {
        let values: Map<_, _> = config
            .entries
            .iter()
            .map(|entry| (entry.setting.key.to_owned(), json!(entry.values)))
            .collect();
        let targets: Vec<_> = config.targets.iter().map(ConfiguredTarget::object).collect();
        return app.ui.value(&json!({ "path": path, "settings": values, "targets": targets }));
    }
    let mut rows = Vec::new();
    for setting in &SETTINGS {
        match set(setting.key) {
            Some(entry) => {
                for (number, value) in entry.values.iter().enumerate() {
                    let key = if number == 0 { setting.key } else { "" };
                    rows.push([key.to_owned(), value.clone(), format!("line {}", entry.line)]);
                }
            }
            None => rows.push([setting.key.to_owned(), "-".to_owned(), String::new()]),
        }
    }
    rows.extend(config.targets.iter().map(ConfiguredTarget::row));
    app.ui.data(&format!("{}\n\n{}", path.display(), columns(&rows, app.ui.out_width())))?;
    if !path.exists() {
        app.ui.info("this file does not exist yet; `windlass config init` creates it");
    }
    Ok(())
}
