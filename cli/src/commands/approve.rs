//! `windlass approve`

mod ahead;

use windlass_cluster::shell::quote;
use windlass_engine::RunId;
use windlass_engine::control::Action;
use windlass_engine::view::GateView;
use windlass_history::local_time;
use windlass_history::report::gate_facts;
use windlass_history::report::printable::quoted;
use windlass_history::report::wrap::wrap;
use windlass_history::run::model::RunModel;
use windlass_history::run::planned_gate::PlannedGate;
use windlass_history::run::recorded::is_about_findings;
use windlass_runner::approval::{FleetClusters, GatesAhead, has_unused_approval};
use windlass_runner::rollout::NamePattern;
use windlass_runner::{Delivery, Failure, FailureClass, JournalView, user_request};
use windlass_workflows::{DESPITE_GATE, Plan};

use crate::app::App;
use crate::args::target::RequestTarget;
use crate::exit::{Exit, Outcome};
use crate::output::terminal::width_of_stderr;
use crate::steer;

/// Approve an open gate. The run continues at once if a runner drives it.
///
/// The approval is recorded with the digest of the text that was shown, and is valid only for that
/// text. With --ahead it is for gates of the plan that have not opened yet, also of a fleet's
/// cluster that waits for its turn.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, or its cluster's or fleet's name [default: the only open run]
    run: Option<String>,
    /// The gate's name, as `windlass status` shows it; several with --ahead or --withdraw
    /// [default: the only open gate, after a confirmation]
    gate: Vec<String>,
    /// Approve only if the gate's text still has this digest
    #[arg(long, value_name = "DIGEST")]
    digest: Option<String>,
    /// Approve only if the run follows the plan with this digest
    #[arg(long, value_name = "DIGEST")]
    plan: Option<String>,
    /// Approve gates of the plan before they open. Each still asks if the run finds something new
    #[arg(long, conflicts_with = "digest")]
    ahead: bool,
    /// Take back approvals that have not been used, or an acceptance at despite-N, so that the run asks
    #[arg(long, conflicts_with_all = ["digest", "ahead"])]
    withdraw: bool,
    /// With --ahead or --withdraw, for a fleet: do so for each cluster of this wave
    #[arg(long, value_name = "NAME", requires = "run")]
    wave: Option<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    let journal = app.runs().await?;
    if let Some(clusters) = fleet_clusters(app, &journal, &args)? {
        if let Some(named) = &args.plan {
            same_plan(&journal, clusters.fleet, named)?;
        }
        let reason = args.reason.as_deref();
        let sent = ahead::send(app, &clusters, &args.gate, args.withdraw, reason);
        return Box::pin(sent).await;
    }
    let (run, mut gates) = named_gates(&journal, &args)?;
    if let Some(named) = &args.plan {
        same_plan(&journal, run, named)?;
    }
    if args.ahead {
        return approve_ahead(app, run, &gates, args.reason.as_deref()).await;
    }
    if args.withdraw {
        let gates = approved_like(app, run, &gates).await?;
        return withdraw(app, run, &gates, args.reason.as_deref()).await;
    }
    if gates.len() > 1 {
        return Err(Failure::usage(
            "open gates are approved one at a time",
            "name one gate, or add --ahead for gates that have not opened",
        ));
    }
    let part = gates.pop();
    let model = app.runner.model(run).await?.model;
    let view = &model.view;
    let gate = match &part {
        Some(gate) => gate.clone(),
        None => only_gate(run, view.open_gates(), "approve")?.name.clone(),
    };
    // The engine rejects a gate that is not open, and lists the open ones.
    let open = view.open_gates().find(|open| open.name == gate);
    let rejected = model.blockers().iter();
    let mut rejected = rejected.filter_map(|it| model.rechecks.rejected_at(&it.key));
    if rejected.any(|it| it == gate) {
        return Err(Failure::usage(
            format!("gate {gate} of run {run:#} was rejected"),
            format!("`windlass reject {run:#} {gate} --withdraw` has the run ask again at once"),
        ));
    }
    let shown = open.map(GateView::digest);
    if let (Some(open), Some(digest)) = (open, &shown) {
        print_gate(app, &model, open);
        app.ui.info(&format!("digest {digest}"));
    }
    if part.is_none() && args.digest.is_none() {
        // The user did not name the gate, so may not have read it.
        let command = format!(
            "windlass approve {run:#} {} --digest {}",
            quote(&gate),
            shown.as_deref().unwrap_or_default()
        );
        let question = if is_about_findings(&gate) {
            format!("Accept these findings for run {run:#}? [y/N]")
        } else {
            format!("Approve gate {gate} of run {run:#}? [y/N]")
        };
        if !confirms(app, &question, model.hints.complete(&command)).await? {
            return Ok(Exit::NeedsPerson);
        }
    }
    let seen = args.digest.map(|digest| digest.trim().to_ascii_lowercase()).or(shown);
    let what = Action::Approve { gate: gate.clone(), in_advance: false, seen, plan: args.plan };
    let delivery = app.runner.send(user_request(run, args.reason, what), &app.clock()).await?;
    let done = if is_about_findings(&gate) {
        "the preflight's findings are accepted".to_owned()
    } else {
        format!("gate {gate} approved")
    };
    steer::print_done(app, run, &done);
    steer::print_next(app, run, delivery);
    Ok(Exit::Done)
}

/// The wave or the pending cluster that the arguments name, if they do.
fn fleet_clusters(
    app: &App,
    journal: &JournalView,
    args: &Args,
) -> Result<Option<FleetClusters>, Failure> {
    let Some(name) = args.run.as_deref() else {
        return Ok(None);
    };
    let is_ahead = args.ahead || args.withdraw;
    match &args.wave {
        Some(wave) if is_ahead => {
            FleetClusters::of_wave(journal, journal.resolve(name)?, wave).map(Some)
        }
        Some(_) => Err(Failure::usage(
            "open gates are approved one at a time, not for a wave",
            "add --ahead for gates that have not opened, or name one cluster",
        )),
        None => match FleetClusters::pending(&app.runner, journal, name)? {
            Some(pending) if !is_ahead => {
                Err(ahead::not_started(pending.fleet, name, args.gate.first()))
            }
            pending => Ok(pending),
        },
    }
}

/// The run, and each gate once. The first word may be a gate of the only open run's plan.
fn named_gates(journal: &JournalView, args: &Args) -> Result<(RunId, Vec<String>), Failure> {
    let first = args.run.as_deref();
    let plan = journal.only_open().ok().and_then(|run| journal.plan_of(run));
    let is_gate = plan.is_some_and(|plan| plan.gates().iter().any(|it| Some(it.as_str()) == first));
    let second = args.gate.first().map(String::as_str);
    let RequestTarget { run, part } = match RequestTarget::of(journal, first, second) {
        Err(_) if is_gate => RequestTarget::of(journal, first, None)?,
        target => target?,
    };
    let mut gates = Vec::from_iter(part);
    for gate in &args.gate {
        if !gates.contains(gate) {
            gates.push(gate.clone());
        }
    }
    Ok((run, gates))
}

/// Replaces each pattern by the approved gates that it fits. One that fits none stays, to be refused.
async fn approved_like(app: &App, run: RunId, names: &[String]) -> Result<Vec<String>, Failure> {
    let plan = app.runner.view()?.plan_of(run);
    let model = app.runner.model(run).await?.model;
    let mut approved = model.view.state.approved.clone();
    approved.extend(plan.iter().flat_map(Plan::gates));
    approved.retain(|gate| has_unused_approval(&model, gate));
    let mut gates = Vec::new();
    for name in names {
        let pattern = NamePattern(name.clone());
        let fitting = approved.iter().filter(|gate| pattern.matches(gate));
        let mut found: Vec<String> = fitting.cloned().collect();
        if found.is_empty() {
            found.push(name.clone());
        }
        found.retain(|gate| !gates.contains(gate));
        gates.append(&mut found);
    }
    Ok(gates)
}

/// A gate that is refused does not keep the others approved.
pub(super) async fn withdraw(
    app: &App,
    run: RunId,
    gates: &[String],
    reason: Option<&str>,
) -> Outcome {
    if gates.is_empty() {
        let next = format!("`windlass status {run:#}` shows the approved gates");
        return Err(Failure::usage("--withdraw needs the name of a gate", next));
    }
    let clock = app.clock();
    let mut refused = None;
    for gate in gates {
        match app.runner.withdraw_approval(run, gate, reason, &clock).await {
            Ok(_) => {
                let done = if gate.starts_with(DESPITE_GATE) {
                    "answer withdrawn; the run asks again about what it still finds".to_owned()
                } else {
                    format!("approval withdrawn; gate {gate} waits for a new one")
                };
                steer::print_done(app, run, &done);
            }
            Err(failure) => {
                if let Some(earlier) = refused.replace(failure) {
                    app.ui.fail(&earlier);
                }
            }
        }
    }
    refused.map_or(Ok(Exit::Done), Err)
}

/// Approves none unless each can be approved ahead.
async fn approve_ahead(app: &App, run: RunId, gates: &[String], reason: Option<&str>) -> Outcome {
    let journal = app.runner.view()?;
    let steps = journal.plan_of(run).map_or_default(|plan| plan.steps);
    let view = journal.run(run)?.view;
    let ahead = GatesAhead::of(&view, &steps);
    if gates.is_empty() {
        return Err(Failure::usage("--ahead needs the name of a gate", ahead.choices()));
    }
    let gates = &ahead.named(gates)?;
    let mut delivery = Delivery::Worker;
    let mut incomplete = None;
    for name in gates {
        let what = Action::approve_ahead(name, journal.approved_digest(run));
        let view = app.runner.view()?.run(run)?.view;
        let gate = GatesAhead::of(&view, &steps).approvable(name)?.clone();
        let request = user_request(run, reason.map(str::to_owned), what);
        match app.runner.send(request, &app.clock()).await {
            // It is recorded, and needs another approver.
            Err(failure) if failure.kind == FailureClass::NeedsPerson => {
                if let Some(earlier) = incomplete.replace(failure) {
                    app.ui.info(&earlier.message);
                }
            }
            sent => {
                delivery = sent?;
                print_approved_ahead(app, run, &gate);
            }
        }
    }
    steer::print_next(app, run, delivery);
    incomplete.map_or(Ok(Exit::Done), Err)
}

/// Shows what the plan said about the gate.
fn print_approved_ahead(app: &App, run: RunId, gate: &PlannedGate) {
    let name = &gate.name;
    if let Some(at) = gate.expected_at {
        let at = local_time::moment(at);
        app.ui.info(&format!("The plan expects gate {name} at {at}."));
    }
    app.ui.info(if gate.allows.is_empty() {
        "It has no change between this gate and the next."
    } else {
        "It allows these changes:"
    });
    for step in &gate.allows {
        app.ui.info(&format!("  {step}"));
    }
    let done =
        format!("gate {name} approved in advance; it still asks if the run finds something new");
    steer::print_done(app, run, &done);
}

/// A gate's text, and what its decision needs.
pub(super) fn print_gate(app: &App, run: &RunModel, gate: &GateView) {
    let text = quoted(&local_time::local_times(&run.hints.complete(&gate.text)));
    let now = app.runner.clock_of_run(&run.view.state).now();
    let width = width_of_stderr().unwrap_or(usize::MAX);
    let mut lines: Vec<String> = text.iter().flat_map(|it| wrap(it, width, 0)).collect();
    lines.extend(gate_facts::lines(run, gate, now, width));
    for line in &lines {
        app.ui.info(line);
    }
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
            let message =
                format!("{} gates of run {run:#} are open: {}", names.len(), names.join(", "));
            Err(Failure::usage(message, format!("windlass {verb} {run:#} {}", first.name)))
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
    let own = journal.plan_of(run).map(|plan| plan.digest);
    if own.as_deref() == Some(named) {
        return Ok(());
    }
    match journal.approved_digest(run).or(own) {
        Some(digest) if digest == named => Ok(()),
        Some(digest) => Err(Failure::usage(
            format!("run {run:#} follows plan {digest}, not {named}"),
            format!("read it with `windlass history {run:#}`, then approve with --plan {digest}"),
        )),
        None => {
            Err(Failure::usage(format!("run {run:#} has no recorded plan"), "leave --plan out"))
        }
    }
}
