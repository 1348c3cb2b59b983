//! `windlass explain`

use windlass_history::report::explain::explain;
use windlass_history::run::labels;
use windlass_runner::LATEST;

use crate::app::App;
use crate::commands::status::StatusSources;
use crate::exit::Outcome;
use crate::located::{Located, Purpose};
use crate::output::ui::Format;

/// Explain why a run is stuck, and what you can do about it.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, its cluster's or fleet's name, or `latest`
    #[arg(default_value = LATEST)]
    run: String,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let located =
        Located::find(app, Purpose::View, Some(&args.run), |runs| runs.resolve(&args.run)).await?;
    let app = located.app();
    let run = located.run;
    let found = StatusSources::load(app, run, located.elsewhere()).await?;
    let width = app.ui.out_width().filter(|_| app.ui.format == Format::Table);
    let details = found.details();
    let state = &details.run.view.state;
    let mut answer = explain(&details, width);
    match app.ui.format {
        Format::Table => {
            if app.ui.verbose() {
                answer.evidence.append(&mut answer.decisions);
            }
            let title = labels::title(state).map(|title| format!("{title}, run {run:#}\n"));
            let page = title.unwrap_or_default() + &answer.text(width);
            app.ui.data(&page)?;
            app.ui.repeat_headline(&page, &answer.headline)?;
        }
        Format::Json | Format::Yaml => app.ui.value(&answer.object(state))?,
    }
    located.print_origin();
    found.done()
}
