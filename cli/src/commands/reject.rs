//! `windlass reject`

use windlass_cluster::shell::quote;
use windlass_engine::control::What;

use crate::app::App;
use crate::books::Books;
use crate::commands::approve::{confirms, only_gate};
use crate::failure::{Exit, Outcome};
use crate::printable::quoted;
use crate::target::Target;
use crate::{tell, words};

/// Reject an open gate. The run reverts its temporary changes and ends.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, or a unique prefix or suffix of it [default: the only open run]
    run: Option<String>,
    /// The gate's name, as `windlass status` shows it [default: the only open gate, after a confirmation]
    gate: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let books = Books::open(&app.journal()?)?;
    let Target { run, part } = Target::of(&books, args.run.as_deref(), args.gate.as_deref())?;
    let gate = if let Some(gate) = part {
        gate
    } else {
        let view = books.run(run)?.view;
        let gate = only_gate(run, view.open_gates(), "reject")?;
        for line in &quoted(&words::local_times(&gate.text)) {
            app.ui.talk(line);
        }
        let question = format!("Reject gate {}? This ends run {run:#} permanently. [y/N]", gate.name);
        if !confirms(app, &question, format!("windlass reject {run:#} {}", quote(&gate.name))).await? {
            return Ok(Exit::NeedsPerson);
        }
        gate.name.clone()
    };
    let done = format!("gate {gate} rejected");
    tell::carry_out(app, run, args.reason, What::Reject { gate }, &done).await
}
