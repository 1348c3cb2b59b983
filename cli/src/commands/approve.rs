//! `windlass approve`

use windlass_cluster::shell::quote;
use windlass_engine::RunId;
use windlass_engine::control::{Action, text_digest};
use windlass_engine::view::GateView;
use windlass_runner::report::printable::quoted;
use windlass_runner::{Failure, FailureClass, JournalView, local_time, user_request};

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::{Exit, Outcome};
use crate::steer;

/// Approve an open gate. The run continues at once if a worker drives it.
///
/// The approval is recorded with the digest of the text that was shown, and is valid only for that
/// text.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    /// The gate's name, as `windlass status` shows it [default: the only open gate, after a
    /// confirmation]
    gate: Option<String>,
    /// Approve only if the gate's text still has this digest
    #[arg(long, value_name = "DIGEST")]
    digest: Option<String>,
    /// Approve only if the run follows the plan with this digest
    #[arg(long, value_name = "DIGEST")]
    plan: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let journal = app.runs().await?;
    let RequestTarget { run, part } =
        RequestTarget::of(&journal, args.run.as_deref(), args.gate.as_deref())?;
    if let Some(named) = &args.plan {
        same_plan(&journal, run, named)?;
    }
    let view = journal.run(run)?.view;
    let hints = app.runner.hints(&view.state);
    let gate = match &part {
        Some(gate) => gate.clone(),
        None => only_gate(run, view.open_gates(), "approve")?.name.clone(),
    };
    // The engine rejects a gate that is not open, and lists the open ones.
    let text = view
        .open_gates()
        .find(|open| open.name == gate)
        .map(|open| open.text.clone());
    let shown = text.as_deref().map(text_digest);
    if let (Some(text), Some(digest)) = (&text, &shown) {
        for line in &quoted(&local_time::local_times(&hints.complete(text))) {
            app.ui.info(line);
        }
        app.ui.info(&format!("digest {digest}"));
    }
    if part.is_none() && args.digest.is_none() {
        // The user did not name the gate, so may not have read it.
        let command = format!(
            "windlass approve {run:#} {} --digest {}",
            quote(&gate),
            shown.as_deref().unwrap_or_default()
        );
        if !confirms(
            app,
            &format!("Approve gate {gate} of run {run:#}? [y/N]"),
            hints.complete(&command),
        )
        .await?
        {
            return Ok(Exit::NeedsPerson);
        }
    }
    let seen = args
        .digest
        .map(|digest| digest.trim().to_ascii_lowercase())
        .or(shown);
    let what = Action::Approve {
        gate: gate.clone(),
        in_advance: false,
        seen,
        plan: args.plan,
    };
    let delivery = app
        .runner
        .send(user_request(run, args.reason, what), &app.clock())
        .await?;
    steer::print_done(app, run, &format!("gate {gate} approved"));
    steer::print_next(app, run, delivery);
    Ok(Exit::Done)
}

/// The default gate when none is named.
pub(super) fn only_gate<'a>(
    run: RunId,
    open: impl Iterator<Item = &'a GateView>,
    verb: &str,
) -> Result<&'a GateView, Failure> {
    let open: Vec<&GateView> = open.collect();
    match open.as_slice() {
        [gate] => Ok(gate),
        [] => Err(Failure::not_found(
            format!("run {run:#} has no open gate"),
            format!("`windlass explain {run:#}` says what it is waiting for"),
        )),
        [first, ..] => {
            let names: Vec<&str> = open.iter().map(|gate| gate.name.as_str()).collect();
            let message = format!(
                "{} gates of run {run:#} are open: {}",
                names.len(),
                names.join(", ")
            );
            Err(Failure::usage(
                message,
                format!("windlass {verb} {run:#} {}", first.name),
            ))
        }
    }
}

/// Asks for confirmation of an abbreviated command. Without a terminal, the full command is
/// required.
pub(super) async fn confirms(app: &App, question: &str, command: String) -> Result<bool, Failure> {
    if !app.ui.asks {
        return Err(Failure::new(
            FailureClass::NeedsPerson,
            "nothing was changed: there is no terminal to confirm on",
            command,
        ));
    }
    let agreed = app.ui.confirm(question).await;
    if !agreed {
        app.ui.info("nothing was changed");
    }
    Ok(agreed)
}

fn same_plan(journal: &JournalView, run: RunId, named: &str) -> Result<(), Failure> {
    match journal.plan_of(run) {
        Some(plan) if plan.digest == named => Ok(()),
        Some(plan) => Err(Failure::usage(
            format!("run {run:#} follows plan {}, not {named}", plan.digest),
            format!(
                "read it with `windlass history {run:#}`, then approve with --plan {}",
                plan.digest
            ),
        )),
        None => Err(Failure::usage(
            format!("run {run:#} has no recorded plan"),
            "leave --plan out",
        )),
    }
}
