//! `windlass plan`

use std::path::PathBuf;

use windlass_cluster::shell::quote;
use windlass_engine::journal::refuse_newer;
use windlass_runner::PlanFile;
use windlass_runner::report::format;
use windlass_runner::{BlockingRun, Failure, FailureClass, PreparedRun, current_user};

use crate::app::App;
use crate::args::inherit::InheritArgs;
use crate::exit::{Exit, Outcome};
use crate::files::plan_file::{self, SigningKey};
use crate::fleet::{self, CommandTarget, FleetArgs};
use crate::output::ui::Format;
use crate::procedure::Procedure;
use crate::render;
use crate::render::plan::Layout;

/// Show what a workflow would do on this cluster, and how long it takes. Changes nothing.
#[derive(clap::Args)]
#[command(
    subcommand_value_name = "WORKFLOW",
    subcommand_help_heading = "Workflows",
    disable_help_subcommand = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    subject: CommandTarget<FleetArgs>,
    /// Sign the plan and write it to this file, for `windlass start --plan FILE`
    #[arg(long, value_name = "FILE", global = true)]
    out: Option<PathBuf>,
    /// How long the plan file stays valid
    #[arg(long, value_name = "DURATION", default_value = "7d", global = true)]
    valid: String,
    /// List every step with its exact requests
    #[arg(long, global = true)]
    requests: bool,
    #[command(flatten)]
    inherit: InheritArgs,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    match &args.subject {
        CommandTarget::Cluster(workflow) => plan_cluster(app, args, workflow).await,
        CommandTarget::Fleet(fleet) => plan_fleet(app, args, fleet).await,
    }
}

async fn plan_fleet(app: &App, args: &Args, fleet: &FleetArgs) -> Outcome {
    if args.out.is_some() {
        return Err(Failure::usage(
            "a fleet has no plan file",
            "leave out --out; `windlass start fleet --digest DIGEST` starts exactly this plan",
        ));
    }
    let plan = fleet.plan(app).await?;
    if app.ui.format == Format::Table {
        let members = plan.input.members();
        for (_, member) in members.filter(|_| args.requests || app.ui.verbose()) {
            let PreparedRun { plan, outline, .. } = &plan.members[&member.id].prepared;
            let layout = Layout {
                width: app.ui.out_width(),
                in_full: args.requests,
                requests: args.requests,
                open_run: None,
            };
            let text = render::plan::text(plan, outline, layout);
            app.ui.data(&format!("cluster {}\n{text}\n", member.name))?;
        }
        app.ui.data(&fleet::render::text(&plan))?;
    } else {
        app.ui.value(&fleet::render::value(&plan))?;
    }
    plan.refuse_blocked(fleet.leave_out_blocked)?;
    Ok(Exit::Done)
}

async fn plan_cluster(app: &App, args: &Args, workflow: &Procedure) -> Outcome {
    let valid = format::parse_duration(&args.valid)
        .map_err(|e| Failure::usage(e, "write it as in: --valid 7d"))?;
    if args.out.is_some() {
        // The signing key is stored with the journal.
        refuse_newer(&app.journal()?)?;
    }
    let (planner, open) = app.planner(workflow).await?;
    let explained = |failure| match &open {
        Some(open) => open.with_next_step(failure),
        None => failure,
    };
    let prepared = args.inherit.prepare(app, &planner, workflow).await;
    let prepared = prepared.map_err(explained)?;
    let PreparedRun { plan, outline, .. } = &prepared;
    match app.ui.format {
        Format::Table => {
            let width = app.ui.out_width();
            let open_run = open.as_ref().map(BlockingRun::id);
            let layout = Layout {
                width,
                in_full: args.requests || app.ui.verbose(),
                requests: args.requests,
                open_run,
            };
            let plan = render::plan::with_hints(plan, &app.ui.hints);
            app.ui.data(&render::plan::text(&plan, outline, layout))?;
        }
        Format::Json | Format::Yaml => app
            .ui
            .value(&render::plan::value(plan, outline).map_err(|e| unwritable(&e))?)?,
    }
    prepared
        .refuse_blocked_as_printed()
        .map_err(|failure| match &open {
            Some(open) => open.blocks(&prepared.plan.workflow),
            None => failure,
        })?;
    if let Some(path) = &args.out {
        let dir = app.journal()?;
        let key = SigningKey::of(&dir)?;
        let file = PlanFile::new(
            prepared.plan.clone(),
            &prepared.input,
            current_user(),
            planner.now(),
            valid,
        );
        plan_file::write(file, path, &key)?;
        let path = quote(path.display());
        app.ui.info(&format!(
            "plan {} is in {path}, signed with your key {}",
            prepared.plan.digest,
            key.public()
        ));
        app.ui.info(
            "A colleague starts it with --signer KEY. Send that key separately from the file.",
        );
        app.ui.info(&format!("next: windlass start --plan {path}"));
    }
    Ok(Exit::Done)
}

fn unwritable(error: &serde_json::Error) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("the plan can't be written as JSON: {error}"),
        "leave out -o",
    )
}
