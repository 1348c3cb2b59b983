//! `windlass start`

mod fleet;
pub(super) mod rest;

use std::path::{Path, PathBuf};

use windlass_apply::procedure::{ManualProcedure, typed};
use windlass_apply::{elsewhere, unasked};
use windlass_engine::Timestamp;
use windlass_history::report::plan_text::{self, Layout};
use windlass_history::report::{essentials, format};
use windlass_history::run::forgotten_freeze::way_past;
use windlass_runner::export::SigningKey;
use windlass_runner::{
    Failure, FailureClass, PreparedRun, StartOptions, Starter, WorkflowInput, ignored_blackout,
};
use windlass_workflows::Plan;

use crate::app::App;
use crate::args::inherit::InheritArgs;
use crate::args::replica::ReplicaArgs;
use crate::args::subject::{CommandTarget, FleetArgs};
use crate::exit::{Exit, Outcome};
use crate::files::plan_file;
use crate::live::drive::{follow_started, require_worker};
use crate::output::progress::ReadProgress;
use crate::output::terminal::width_of_stderr;

/// Show the plan, ask, then start the run. Ctrl-C stops it; `windlass resume` continues. To see the
/// plan alone: `windlass plan`
#[derive(clap::Args)]
#[command(
    subcommand_value_name = "WORKFLOW",
    subcommand_help_heading = "Workflows",
    disable_help_subcommand = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    workflow: Option<CommandTarget<FleetArgs>>,
    /// Carry out exactly the plan in this file (`windlass plan … --out FILE`), instead of naming a
    /// workflow
    #[arg(long, value_name = "FILE")]
    plan: Option<PathBuf>,
    /// Plan author's public key, obtained separately; may be repeated
    #[arg(long, value_name = "KEY", requires = "plan")]
    signer: Vec<String>,
    /// Do what this ended run has left, with its options, instead of naming a workflow
    #[arg(long, value_name = "RUN", conflicts_with = "plan")]
    rest_of: Option<String>,
    #[command(flatten)]
    consent: Consent,
}

/// What a person agrees to before the start, and where the records go.
#[derive(clap::Args, Clone, Debug, Default)]
pub(crate) struct Consent {
    /// Approve the plan with this digest and no other
    #[arg(long, value_name = "DIGEST", global = true)]
    digest: Option<String>,
    /// Pre-approve every gate in the plan and skip the confirmation
    #[arg(long, global = true)]
    yes: bool,
    /// Pre-approve one gate; may be repeated
    #[arg(long, value_name = "GATE", global = true)]
    approve: Vec<String>,
    /// Why, for the record
    #[arg(long, value_name = "TEXT", global = true)]
    reason: Option<String>,
    /// Let this one run pass the freeze with this id, for work that can't wait; needs --reason
    #[arg(long, value_name = "ID", global = true)]
    despite_freeze: Vec<String>,
    /// Hand the run to the active runner and return at once
    #[arg(long, global = true)]
    detach: bool,
    #[command(flatten)]
    replica: ReplicaArgs,
    #[command(flatten)]
    inherit: InheritArgs,
}

impl Args {
    /// Arguments for the workflow that continues a manually started procedure.
    pub(crate) fn adopting(workflow: &ManualProcedure, consent: &Consent) -> Self {
        Self {
            workflow: Some(CommandTarget::Cluster(Box::new(workflow.procedure()))),
            plan: None,
            signer: Vec::new(),
            rest_of: None,
            consent: consent.clone(),
        }
    }

    fn check_despite_freeze(&self) -> Result<(), Failure> {
        let Consent { despite_freeze, reason, .. } = &self.consent;
        if despite_freeze.is_empty() {
            Ok(())
        } else if self.plan.is_some() || matches!(self.workflow, Some(CommandTarget::Fleet(_))) {
            Err(Failure::usage(
                "--despite-freeze is for one run that a person starts, not for a fleet or a plan file",
                "name the workflow and its options, on one cluster",
            ))
        } else if reason.as_ref().is_none_or(|it| it.trim().is_empty()) {
            Err(Failure::usage(
                "--despite-freeze needs a reason",
                "say why this work can't wait, with --reason",
            ))
        } else {
            Ok(())
        }
    }
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    args.check_despite_freeze()?;
    if args.consent.detach {
        require_worker(app).await?;
    }
    if let Some(run) = &args.rest_of {
        return Box::pin(rest::run(app, args, run)).await;
    }
    if let (None, Some(CommandTarget::Fleet(fleet))) = (&args.plan, &args.workflow) {
        return fleet::run(app, fleet, &args.consent).await;
    }
    match propose(app, args).await? {
        Some(proposed) => confirm_and_start(app, args, proposed).await,
        None => Ok(Exit::Done),
    }
}

async fn confirm_and_start(app: &App, args: &Args, proposed: ProposedRun) -> Outcome {
    let ProposedRun { starter, mut prepared, drift, reason } = proposed;
    prepared.pass_freezes(&args.consent.despite_freeze)?;
    starter.refuse_plain_http(&prepared)?;
    let shown = plan_text::text(
        &plan_text::with_hints(&prepared.plan, &app.ui.hints),
        &prepared.outline,
        Layout {
            width: width_of_stderr(),
            is_short: !app.ui.verbose(),
            in_full: app.ui.verbose(),
            ..Layout::default()
        },
    );
    app.ui.page(&shown);
    let now = starter.planner().now();
    let in_force = prepared.freezes.iter().filter(|it| it.freezes_at(now));
    if let Some(options) = way_past(in_force).filter(|_| !prepared.is_finishing) {
        app.ui.notice(&format!(
            "the cluster is frozen; if this work can't wait, start it with {options}"
        ));
    }
    let replica = args.consent.replica.options();
    let others = elsewhere::or_none(&app.ui, starter.runs_elsewhere(&replica).await);
    let is_asked = app.ui.asks && !args.consent.yes && args.consent.digest.is_none();
    elsewhere::check(&app.ui, &prepared, &others, is_asked)?;
    prepared.refuse_blocked_as_printed()?;
    let approvals = prepared.approvals(args.consent.yes, &args.consent.approve)?;
    refuse_other_digest(args, &prepared.plan)?;
    if !drift.is_empty() {
        app.ui.notice("changed since the plan was made:");
        for line in &drift {
            app.ui.notice(&format!("  {line}"));
        }
    }
    if !consents(app, args, &prepared, &approvals, &drift).await? {
        app.ui.info("nothing was changed");
        return Ok(Exit::NeedsPerson);
    }
    let options = StartOptions {
        shown,
        approvals,
        reason: args.consent.reason.clone().or(reason),
        replica,
        ..StartOptions::default()
    };
    let (run, driver) = starter.start(&prepared, options).await?;
    let exit = follow_started(app, run, driver, args.consent.detach).await?;
    if app.ui.format != crate::output::ui::Format::Table {
        crate::commands::status::print(app, run).await?;
    }
    Ok(exit)
}

/// The work to run, and any drift since it was planned.
struct ProposedRun {
    starter: Starter,
    prepared: PreparedRun,
    drift: Vec<String>,
    /// The ticket of the plan file.
    reason: Option<String>,
}

/// From a plan file or from a workflow and its arguments; in both cases the cluster is read now.
/// `None` if there is nothing to do.
async fn propose(app: &App, args: &Args) -> Result<Option<ProposedRun>, Failure> {
    app.runner.check_journal_dir()?;
    match (&args.plan, &args.workflow) {
        (None, Some(CommandTarget::Cluster(workflow))) => {
            let starter = starter_for(app, &workflow.input()?).await?;
            if app.report_if_nothing_waits(workflow, starter.planner()).await? {
                return Ok(None);
            }
            let inherit = &args.consent.inherit;
            Ok(Some(ProposedRun {
                prepared: inherit.prepare(app, starter.planner(), workflow).await?,
                starter,
                drift: Vec::new(),
                reason: None,
            }))
        }
        (Some(path), None) => {
            let own = SigningKey::of(&app.journal()?)?.public();
            let file = plan_file::read(
                path,
                app.clock().now(),
                &[args.signer.as_slice(), std::slice::from_ref(&own)].concat(),
            )?;
            let input = WorkflowInput::read(&file.plan.workflow, &plan_file::input(&file)?)?;
            let starter = starter_for(app, &input).await?;
            refuse_ignored_blackout(app, path, &file.plan, starter.planner().blackout_time())?;
            // Planning already contacts what the input names. Plans of earlier versions did not
            // show it to their author.
            let uses = input.local_use()?.lines();
            if file.signer() != Some(&own) || file.plan.local != uses {
                args.consent
                    .inherit
                    .local
                    .require(&app.ui, &format!("The plan in {}", path.display()), &uses)
                    .await?;
            }
            let _reading = ReadProgress::of(starter.planner().cluster(), &app.ui);
            let prepared = starter.planner().replan(input).await?;
            args.consent.inherit.require_blackouts(app, &[&prepared]).await?;
            let drift = file.plan.drift(&prepared.plan);
            Ok(Some(ProposedRun { starter, prepared, drift, reason: file.reason }))
        }
        (_, Some(subject)) => {
            let message = format!(
                "--plan already names the workflow; {} can't be given as well",
                subject.name()
            );
            Err(Failure::usage(message, "leave out the workflow or --plan"))
        }
        (None, None) => {
            Err(Failure::usage("start needs a workflow or a plan", "windlass start --help"))
        }
    }
}

async fn starter_for(app: &App, input: &WorkflowInput) -> Result<Starter, Failure> {
    let access = app.cluster_access().for_input(input);
    let starter = app.runner.starter(&access).await?;
    starter.refuse_open_run(input)?;
    Ok(starter)
}

/// A plan file is signed and approved as it is, so it can't take on a blackout.
fn refuse_ignored_blackout(
    app: &App,
    path: &Path,
    plan: &Plan,
    now: Timestamp,
) -> Result<(), Failure> {
    let config = app.config()?;
    let Some(blackout) = ignored_blackout(plan.calendar.as_ref(), &config.blackouts()?, now)?
    else {
        return Ok(());
    };
    let file = path.display();
    Err(Failure::usage(
        format!(
            "nothing was changed: the plan in {file} lacks the blackout {blackout} of {}",
            config.place()
        ),
        format!(
            "plan again, with the same options: windlass plan {} … --out {file}",
            plan.workflow
        ),
    ))
}

/// An approval is for one digest.
fn refuse_other_digest(args: &Args, plan: &Plan) -> Result<(), Failure> {
    match &args.consent.digest {
        Some(digest) if plan.digest != *digest => {
            let message = format!(
                "you approved plan {digest}, but the plan for this cluster is now {}",
                plan.digest
            );
            Err(Failure::usage(
                message,
                format!("read it above, then approve it with --digest {}", plan.digest),
            ))
        }
        Some(_) | None => Ok(()),
    }
}

/// Whether the user approves exactly this plan. Without a terminal, requires `--yes` or `--digest`.
async fn consents(
    app: &App,
    args: &Args,
    prepared: &PreparedRun,
    approvals: &[String],
    drift: &[String],
) -> Result<bool, Failure> {
    let plan = &prepared.plan;
    let agreed = args.consent.digest.is_some() || (args.consent.yes && drift.is_empty());
    if agreed {
        return Ok(true);
    }
    if app.ui.asks {
        if app.ui.verbose() {
            // The plan's head has scrolled away.
            app.ui.page(essentials::text(plan, &prepared.outline).trim_end());
        }
        app.ui.paragraphs(&unasked::of_run(prepared, approvals));
        return Ok(app.ui.confirm("Start this run? [y/N]").await);
    }
    if drift.is_empty() {
        Err(needs_confirmation(plan, std::env::args()))
    } else {
        Err(drifted(args, drift, plan))
    }
}

/// Nothing starts without consent, even in a pipe, a script or CI.
fn needs_confirmation(plan: &Plan, command: impl Iterator<Item = String>) -> Failure {
    let gates = match plan.gates().len() {
        0 => String::new(),
        gates => format!("; --yes instead also pre-approves {}", format::count(gates, "gate")),
    };
    let message = format!(
        "nothing was changed: there is no terminal to confirm on. --digest starts exactly this \
         plan{gates}"
    );
    let consent = ["--digest".to_owned(), plan.digest.clone()];
    Failure::new(FailureClass::NeedsPerson, message, typed(command.chain(consent)))
}

/// Drift from the plan needs a human decision.
fn drifted(args: &Args, drift: &[String], plan: &Plan) -> Failure {
    let file = args.plan.as_deref().unwrap_or(Path::new("the plan")).display();
    let changes = format::count(drift.len(), "difference");
    let message = format!("the plan has changed since {file} was made: {changes}, listed above");
    Failure::new(
        FailureClass::NeedsPerson,
        message,
        format!("approve the new plan with --digest {}, or plan again", plan.digest),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(text: &str) -> impl Iterator<Item = String> + '_ {
        text.split(' ').map(str::to_owned)
    }

    #[test]
    fn suggested_command_can_be_pasted() {
        let plan = Plan { digest: "6cc22ef1134a389d".to_owned(), ..Plan::default() };
        let failure =
            needs_confirmation(&plan, words("/usr/bin/windlass start eus-update --to 4.18"));
        assert_eq!(failure.kind, FailureClass::NeedsPerson);
        assert_eq!(failure.next, "windlass start eus-update --to 4.18 --digest 6cc22ef1134a389d");
    }
}
