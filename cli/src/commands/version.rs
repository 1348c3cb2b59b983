//! `windlass version`

use serde_json::json;

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::Format;

pub(crate) fn run(app: &App) -> Outcome {
    let version = env!("CARGO_PKG_VERSION");
    let os = std::env::consts::OS;
    let arch = std::env::consts::ARCH;
    match app.ui.format {
        Format::Table if app.ui.verbose() => app
            .ui
            .data(&format!("windlass {version} ({os}, {arch})\n"))?,
        Format::Table => app.ui.data(&format!("windlass {version}\n"))?,
        Format::Json | Format::Yaml => app
            .ui
            .value(&json!({ "version": version, "os": os, "arch": arch }))?,
    }
    Ok(Exit::Done)
}
