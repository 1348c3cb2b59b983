//! `windlass plan`

use std::path::{Path, PathBuf};
use std::time::Duration;

use windlass_apply::application::{Application, PlanReview, ProposedWork};
use windlass_apply::fleet::{self, FleetFile, FleetPlan};
use windlass_apply::procedure::Procedure;
use windlass_cluster::shell::quote;
use windlass_engine::Timestamp;
use windlass_engine::journal::refuse_newer;
use windlass_history::local_time;
use windlass_history::report::change_page::{ChangePage, RecordedOutline};
use windlass_history::report::format;
use windlass_history::report::plan_text::{self, Layout};
use windlass_runner::export::SigningKey;
use windlass_runner::{BlockingRun, Failure, FailureClass, PlanFile, PreparedRun, current_user};

use crate::app::App;
use crate::args::dump::DumpArgs;
use crate::args::inherit::InheritArgs;
use crate::args::replica::PlannedReplicaArgs;
use crate::args::subject::CommandTarget;
use crate::exit::{Exit, Outcome};
use crate::files::plan_file;
use crate::output::ui::{Format, NEXT};
use crate::route;

/// Show what a workflow would do on this cluster, and how long it takes. With --file, show what
/// `windlass apply` would do. With `-o markdown`, print a page for a change board. Changes nothing.
#[derive(clap::Args)]
#[command(
    subcommand_value_name = "WORKFLOW",
    subcommand_help_heading = "Workflows",
    disable_help_subcommand = true,
    arg_required_else_help = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    subject: Option<CommandTarget<FileArgs>>,
    #[command(flatten)]
    file: FileArgs,
    #[command(flatten)]
    dump: DumpArgs,
    /// Sign the plan and write it to this file, for `windlass start --plan FILE`
    #[arg(long, value_name = "FILE", global = true)]
    out: Option<PathBuf>,
    /// How long the plan file stays valid [default: 7d, or until its first window closes]
    #[arg(long, value_name = "DURATION", global = true)]
    valid: Option<String>,
    /// The ticket, for the page of -o markdown
    #[arg(long, value_name = "TEXT", global = true)]
    reason: Option<String>,
    /// List every step with its exact requests
    #[arg(long, global = true)]
    requests: bool,
    /// Show the plan and digest of a run that passes the freeze with this id
    #[arg(long, value_name = "ID", global = true)]
    despite_freeze: Vec<String>,
    #[command(flatten)]
    inherit: InheritArgs,
    #[command(flatten)]
    replica: PlannedReplicaArgs,
}

#[derive(clap::Args, Clone, Debug)]
struct FileArgs {
    /// The workflow, its options and its clusters; docs/teams/apply.md shows such a file
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// Go ahead without the clusters that can't start
    #[arg(long)]
    leave_out_blocked: bool,
}

impl Args {
    fn layout(&self, app: &App) -> Layout {
        Layout {
            width: app.ui.out_width(),
            is_short: !self.requests && !app.ui.verbose(),
            in_full: self.requests || app.ui.verbose(),
            requests: self.requests,
            open_run: None,
        }
    }

    fn read(&self, app: &App, path: Option<&PathBuf>) -> Result<FleetFile, Failure> {
        let path = path.ok_or_else(|| {
            let message = match self.subject {
                Some(_) => "a fleet needs its file: --file FILE",
                None => "plan needs a workflow, or a file with --file",
            };
            Failure::usage(message, "windlass plan --help")
        })?;
        if app.global.is_runbook() {
            return Err(Failure::usage(
                "a runbook is for one workflow on one cluster, not for a fleet or a file",
                "windlass plan WORKFLOW --context NAME -o runbook",
            ));
        }
        if self.out.is_some() {
            return Err(Failure::usage(
                "a fleet or a file has no plan file",
                "leave out --out; --digest DIGEST starts exactly the plan that was shown",
            ));
        }
        if self.dump.path(None).is_some() {
            return Err(Failure::usage(
                "a fleet or a file names its own clusters, so it can't be planned from a dump",
                "leave out --from, or name the workflow and its options",
            ));
        }
        FleetFile::read(path, app.global.kubeconfig.as_deref())
    }
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let FileArgs { file, leave_out_blocked } = &args.file;
    let is_for_a_person = matches!(args.subject, Some(CommandTarget::Cluster(_)))
        && args.out.is_none()
        && !app.global.is_runbook();
    if !args.despite_freeze.is_empty() && !is_for_a_person {
        return Err(Failure::usage(
            "--despite-freeze is for one run that a person starts, not for a fleet, a file or a \
             runbook",
            "leave it out, or give it to `windlass start WORKFLOW`",
        ));
    }
    match &args.subject {
        Some(CommandTarget::Cluster(_)) if file.is_some() || *leave_out_blocked => {
            Err(Failure::usage(
                "--file and --leave-out-blocked are for a file, which names its own workflow",
                "leave out the workflow or these options",
            ))
        }
        Some(CommandTarget::Cluster(workflow)) => plan_cluster(app, args, workflow).await,
        // Its options may stand before the word, too.
        Some(CommandTarget::Fleet(own)) => {
            let file = args.read(app, own.file.as_ref().or(file.as_ref()))?;
            let plan = FleetPlan::of_fleet(&app.apply_context(), &file).await?;
            print_fleet(app, args, &file, &plan)?;
            plan.refuse_blocked(own.leave_out_blocked || *leave_out_blocked)?;
            Ok(Exit::Done)
        }
        None => plan_application(app, args, &args.read(app, file.as_ref())?).await,
    }
}

async fn plan_application(app: &App, args: &Args, file: &FleetFile) -> Outcome {
    let application = app.application(file).await?;
    if app.global.is_markdown() {
        let reason = args.reason.as_deref();
        let review = PlanReview::of_file(&app.apply_context(), file, &application, reason);
        app.ui.data(&review.markdown())?;
        if let Application::Start(proposal) = &application
            && let ProposedWork::Fleet(plan) = &proposal.work
        {
            print_pages(app, args, file, plan)?;
        }
    } else if app.ui.format != Format::Table {
        app.ui.value(&application.value()?)?;
    } else if let Application::Start(proposal) = &application {
        if let ProposedWork::Fleet(plan) = &proposal.work {
            print_members(app, args, plan)?;
        }
        app.ui.data(&proposal.text_in(&app.apply_context(), args.layout(app)))?;
    } else {
        app.ui.data(&application.text(&app.apply_context(), app.ui.out_width()))?;
    }
    match &application {
        Application::Start(proposal) => proposal.refuse_blocked(args.file.leave_out_blocked)?,
        Application::Changed(change) => change.refuse_under_way()?,
        Application::Nothing(_) | Application::Open { .. } => {}
    }
    Ok(Exit::Done)
}

fn print_fleet(app: &App, args: &Args, file: &FleetFile, plan: &FleetPlan) -> Result<(), Failure> {
    if app.global.is_markdown() {
        let approved = plan.approved_by(file);
        let mut review = PlanReview::of_fleet(plan, &approved);
        let reason = args.reason.as_ref().or(file.reason.as_ref());
        review.facts.insert(0, ("Reason", reason.cloned().unwrap_or_default()));
        app.ui.data(&review.markdown())?;
        print_pages(app, args, file, plan)
    } else if app.ui.format == Format::Table {
        print_members(app, args, plan)?;
        app.ui.data(&fleet::render::text_within(plan, app.ui.out_width()))
    } else {
        app.ui.value(&fleet::render::value(plan))
    }
}

/// Each cluster's page for a change board, if details were asked for.
fn print_pages(app: &App, args: &Args, file: &FleetFile, plan: &FleetPlan) -> Result<(), Failure> {
    let reason = args.reason.as_deref().or(file.reason.as_deref());
    let digest = plan.digest();
    for (_, member) in plan.input.members().filter(|_| app.ui.verbose()) {
        let PreparedRun { plan, outline, .. } = &plan.members[&member.id].prepared;
        let outline = RecordedOutline::of(plan, outline);
        let page = ChangePage {
            digest: &digest,
            approved: &member.approvals,
            ..ChangePage::new(plan, &outline, reason)
        };
        app.ui.data(&format!("\n{}", page.markdown()))?;
    }
    Ok(())
}

/// Each cluster's own plan, if details were asked for.
fn print_members(app: &App, args: &Args, plan: &FleetPlan) -> Result<(), Failure> {
    let members = plan.input.members();
    for (_, member) in members.filter(|_| args.requests || app.ui.verbose()) {
        let PreparedRun { plan, outline, .. } = &plan.members[&member.id].prepared;
        let layout = Layout { in_full: args.requests, ..args.layout(app) };
        let text = plan_text::text(plan, outline, layout);
        app.ui.data(&format!("cluster {}\n{text}\n", member.name))?;
    }
    Ok(())
}

async fn plan_cluster(app: &App, args: &Args, workflow: &Procedure) -> Outcome {
    let valid = args
        .valid
        .as_deref()
        .map(format::parse_duration)
        .transpose()
        .map_err(|e| Failure::usage(e, "write it as in: --valid 7d"))?;
    if args.out.is_some() {
        if args.dump.path(Some(workflow)).is_some() {
            return Err(Failure::usage(
                "a plan from a dump can't be started, so it has no plan file",
                "leave out --out, or plan on the cluster itself",
            ));
        }
        // The signing key is stored with the journal.
        refuse_newer(&app.journal()?)?;
    }
    let (mut planner, open) = args.dump.planner(app, workflow).await?;
    if app.global.is_runbook() {
        planner = planner.requiring_no_safeguards();
    }
    let explained = |failure| match &open {
        Some(open) => open.with_next_step(failure),
        None => failure,
    };
    let is_idle = app.report_if_nothing_waits(workflow, &planner).await;
    if is_idle.map_err(explained)? {
        return Ok(Exit::Done);
    }
    let prepared = args.inherit.prepare(app, &planner, workflow).await;
    let mut prepared = match prepared {
        Err(failure) if open.is_none() => {
            return Err(route::explain(app, &planner, workflow, failure, false).await);
        }
        prepared => prepared.map_err(explained)?,
    };
    prepared.pass_freezes(&args.despite_freeze)?;
    let PreparedRun { plan, outline, .. } = &prepared;
    let now = planner.now();
    let valid = valid.unwrap_or_else(|| PlanFile::default_validity(plan, now));
    match app.ui.format {
        Format::Table if app.global.is_runbook() => app.ui.exact(&prepared.runbook.markdown())?,
        Format::Table if app.global.is_markdown() => {
            let outline = RecordedOutline::of(plan, outline);
            let has_file = args.out.is_some() && plan.blockers.is_empty();
            let page = ChangePage {
                expires_at: has_file.then(|| now.plus(valid)),
                ..ChangePage::new(plan, &outline, args.reason.as_deref())
            };
            app.ui.data(&page.markdown())?;
        }
        Format::Table => {
            let layout =
                Layout { open_run: open.as_ref().map(BlockingRun::id), ..args.layout(app) };
            let plan = plan_text::with_hints(plan, &app.ui.hints);
            app.ui.data(&plan_text::text(&plan, outline, layout))?;
        }
        Format::Json | Format::Yaml => {
            app.ui.value(&plan_text::value(plan, outline).map_err(|e| unwritable(&e))?)?;
        }
    }
    if let Err(failure) = prepared.refuse_blocked_as_printed() {
        return Err(match &open {
            Some(open) => open.blocks(&prepared.plan.workflow),
            None => route::explain(app, &planner, workflow, failure, true).await,
        });
    }
    if let Some(path) = &args.out {
        write_file(app, &prepared, path, args.reason.clone(), now, valid)?;
    }
    Ok(Exit::Done)
}

fn write_file(
    app: &App,
    prepared: &PreparedRun,
    path: &Path,
    reason: Option<String>,
    now: Timestamp,
    valid: Duration,
) -> Result<(), Failure> {
    let PreparedRun { plan, input, .. } = prepared;
    let key = SigningKey::of(&app.journal()?)?;
    let mut file = PlanFile::new(plan.clone(), input, current_user(), now, valid);
    file.reason = reason;
    plan_file::write(file, path, &key)?;
    let path = quote(path.display());
    app.ui.info(&format!(
        "plan {} is in {path}, signed with your key {}",
        plan.digest,
        key.public()
    ));
    let expires_at = now.plus(valid);
    let first = plan.placements.first();
    let is_early = first.is_some_and(|it| expires_at < it.placement.window.begins);
    app.ui.info(&format!(
        "The file expires on {}{}.",
        local_time::weekday_moment(expires_at),
        if is_early { ", before its first window" } else { "" }
    ));
    app.ui.info("A colleague starts it with --signer KEY. Send that key separately from the file.");
    app.ui.info(&format!("{NEXT}windlass start --plan {path}"));
    Ok(())
}

fn unwritable(error: &serde_json::Error) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("the plan can't be written as JSON: {error}"),
        "leave out -o",
    )
}
