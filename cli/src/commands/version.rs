//! `windlass version`

use serde_json::json;

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::output::ui::Format;
use crate::sim;

pub(crate) fn run(app: &App) -> Outcome {
    let version = env!("CARGO_PKG_VERSION");
    let os = std::env::consts::OS;
    let arch = std::env::consts::ARCH;
    match app.ui.format {
        Format::Table if app.ui.verbose() => {
            app.ui.data(&format!("windlass {version} ({os}, {arch})\n"))?;
        }
        Format::Table => app.ui.data(&format!("windlass {version}\n"))?,
        Format::Json | Format::Yaml => app.ui.value(
            &json!({ "version": version, "os": os, "arch": arch, "simulator": sim::IS_BUILT }),
        )?,
    }
    // Scripts read stdout, so that is the same for both builds.
    if !sim::IS_BUILT && app.ui.format == Format::Table {
        app.ui.info("built without the simulator");
    }
    Ok(Exit::Done)
}
