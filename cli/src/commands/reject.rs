//! `windlass reject`

use windlass_cluster::shell::quote;
use windlass_engine::control::Action;
use windlass_engine::view::GateView;
use windlass_history::report::aftermath::Stop;
use windlass_history::run::recorded::rejection_ends_run;
use windlass_runner::approval::refuse_rejection_ahead;
use windlass_runner::{Failure, JournalView};
use windlass_workflows::DESPITE_GATE;

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::commands::approve::{confirms, only_gate, print_gate, withdraw};
use crate::exit::{Exit, Outcome};
use crate::steer;

/// Reject an open gate. At most gates, the run then reverts what it safely can, and ends.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    /// The gate's name, as `windlass status` shows it [default: the only open gate, after a
    /// confirmation]
    gate: Option<String>,
    /// Take back the rejection of a gate despite-N, so that the run asks again at once
    #[arg(long)]
    withdraw: bool,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let select =
        |runs: &JournalView| RequestTarget::of(runs, args.run.as_deref(), args.gate.as_deref());
    let RequestTarget { run, part } = select(&app.runs().await?)?;
    if args.withdraw {
        let view = app.runner.view()?.run(run)?.view;
        let mut gates = view.gates.iter().filter(|it| it.name.starts_with(DESPITE_GATE));
        let is_named = |it: &&GateView| part.as_ref().is_none_or(|name| *name == it.name);
        let is_rejected = |it: &GateView| it.decision.as_ref().is_some_and(|it| !it.approved);
        let Some(gate) = gates.rfind(|it| is_named(it) && is_rejected(it)) else {
            return Err(Failure::usage(
                "only the rejection of a gate despite-N can be withdrawn",
                format!("`windlass status {run:#} -v` shows the gates and their answers"),
            ));
        };
        let gates = std::slice::from_ref(&gate.name);
        return withdraw(app, run, gates, args.reason.as_deref()).await;
    }
    let gate = if let Some(gate) = part {
        refuse_rejection_ahead(&app.runner.view()?.run(run)?.view, &gate)?;
        gate
    } else {
        let model = app.runner.model(run).await?.model;
        let hints = &model.hints;
        let gate = only_gate(run, model.view.open_gates(), "reject")?;
        print_gate(app, &model, gate);
        let effect = if rejection_ends_run(&gate.name) {
            format!("This ends run {run:#} permanently.")
        } else {
            format!("Run {run:#} stays open.")
        };
        let question = format!("Reject gate {}? {effect} [y/N]", gate.name);
        if !confirms(
            app,
            &question,
            hints.complete(&format!("windlass reject {run:#} {}", quote(&gate.name))),
        )
        .await?
        {
            return Ok(Exit::NeedsPerson);
        }
        gate.name.clone()
    };
    if rejection_ends_run(&gate) && !steer::agrees_to(app, &[run], None, Stop::End).await? {
        return Ok(Exit::NeedsPerson);
    }
    let done = format!("gate {gate} rejected");
    let what = Action::Reject { gate };
    match app.runner.fleet_table(run)? {
        Some(fleet) => steer::to_fleet(app, run, &fleet, args.reason, what, &done).await,
        None => steer::send(app, run, args.reason, what, &done).await,
    }
}
