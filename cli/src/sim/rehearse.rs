//! `windlass rehearse`

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use windlass_apply::fleet::FleetFile;
use windlass_apply::procedure::Procedure;
use windlass_cluster::Settings;
use windlass_engine::{Clock, Record, RunId};
use windlass_history::report::plan_text::{self, Layout};
use windlass_judge::watch_and_judge;
use windlass_rehearsal::Notification;
use windlass_rehearsal::sim::baseline::RehearsalBaseline;
use windlass_rehearsal::sim::cluster::{self, ShapeArgs, SimulatedTime, cloud_access};
use windlass_rehearsal::sim::fleet::{self, FleetRehearsalArgs};
use windlass_rehearsal::sim::person::Person;
use windlass_rehearsal::sim::report::Rehearsal;
use windlass_rehearsal::sim::workflows;
use windlass_runner::{
    Failure, GatePolicy, JournalLocation, JournalView, Runner, Session, StartOptions,
};
use windlass_sim::{Sim, SimClock};
use windlass_workflows::{HOSTED_CONFIG, HOSTED_ETCD_RESTORE, HOSTED_RESTORE, HOSTED_UPDATE, Plan};

use crate::app::{App, runner_at};
use crate::args::config::Config;
use crate::args::subject::CommandTarget;
use crate::exit::{Exit, Outcome};
use crate::live::LiveView;
use crate::live::drive::{DriveOutcome, gate_policy, show};
use crate::live::notify::Notifier;
use crate::output::ui::Format;

/// Run a workflow on a simulated cluster: the real workflow, engine and journal, in seconds.
#[derive(clap::Args)]
#[command(
    subcommand_value_name = "WORKFLOW",
    subcommand_help_heading = "Workflows",
    disable_help_subcommand = true,
    arg_required_else_help = true
)]
pub(crate) struct Args {
    #[command(subcommand)]
    subject: Option<CommandTarget<FleetRehearsalArgs>>,
    /// Rehearse this file, instead of naming a workflow; its clusters are not contacted
    #[arg(short, long, value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    shape: ShapeArgs,
    /// Speed-up factor: simulated seconds per real second [default: as fast as possible]
    #[arg(long, value_parser = cluster::speed, value_name = "FACTOR", global = true)]
    speed: Option<f64>,
    /// Prompt at gates [default: approve them all]
    #[arg(long, global = true)]
    ask: bool,
}

pub(crate) async fn run(app: &App, args: Args) -> Outcome {
    if let Some(help) = args.shape.faults_help() {
        return app.ui.data(&help).map(|()| Exit::Done);
    }
    match subject(&args)? {
        CommandTarget::Cluster(workflow) => on_cluster(app, args, *workflow).await,
        CommandTarget::Fleet(_) if args.ask || args.speed.is_some() => Err(Failure::usage(
            "a fleet is rehearsed without prompts, as fast as possible",
            "leave out --ask and --speed; `windlass sim --clusters N` serves a fleet to watch",
        )),
        CommandTarget::Fleet(own) => on_fleet(app, &own, &args.shape).await,
    }
}

fn subject(args: &Args) -> Result<CommandTarget<FleetRehearsalArgs>, Failure> {
    match (args.subject.clone(), &args.file) {
        (Some(subject), None) => Ok(subject),
        (Some(CommandTarget::Fleet(mut own)), Some(path)) => {
            own.file = Some(path.clone());
            Ok(CommandTarget::Fleet(own))
        }
        (None, Some(path)) => {
            let file = FleetFile::read(path, None)?;
            if !file.is_for_one_cluster() {
                return Ok(CommandTarget::Fleet(FleetRehearsalArgs::of_file(path)));
            }
            let workflow = file.procedure.parse(&file.options, &Config::load()?.run_defaults())?;
            Ok(CommandTarget::Cluster(Box::new(workflow)))
        }
        (Some(CommandTarget::Cluster(_)), Some(_)) | (None, None) => Err(Failure::usage(
            "rehearse needs either a workflow or a file",
            "windlass rehearse --help",
        )),
    }
}

async fn on_fleet(app: &App, args: &FleetRehearsalArgs, shape: &ShapeArgs) -> Outcome {
    let report = fleet::rehearse(&app.ui, args, shape, &app.config()?.run_defaults()).await?;
    match app.ui.format {
        Format::Table => app.ui.data(&report.text())?,
        Format::Json | Format::Yaml => app.ui.value(&report)?,
    }
    Ok(if report.is_sound() { Exit::Done } else { Exit::RunFailed })
}

async fn on_cluster(app: &App, mut args: Args, mut workflow: Procedure) -> Outcome {
    // These workflows have an option of the same name, and clap hands the value to both.
    match workflow.name() {
        HOSTED_CONFIG | HOSTED_UPDATE => args.shape.pools = None,
        HOSTED_ETCD_RESTORE | HOSTED_RESTORE | windlass_workflows::RELEASE_MIRROR => {
            args.shape.from = None;
        }
        windlass_workflows::OVN_CENTRAL_REPLACE => args.shape.with = None,
        _ => {}
    }
    if args.speed.is_none() {
        windlass_rehearsal::sim::pause_time().await;
    }
    let speed = cluster::checked_speed(args.speed.unwrap_or(1.0))?;
    let planned = args.shape.plan(|shape| workflows::adapt(&workflow, shape))?;
    planned.refuse_stuck()?;
    planned.print_notes(&app.ui);
    let lacking = planned.shape.copied.as_ref().map(|it| it.incomplete.clone());
    workflows::fill_in(&mut workflow, &planned.shape);
    let clock = SimClock::new(planned.epoch, speed);
    let sim = planned.start_settled(clock).await?;
    let clock: Arc<dyn Clock> = Arc::new(SimulatedTime(sim.clock().clone()));
    let client = kube::Client::new(sim.service(), "default");
    let settings = Settings::simulated(clock.clone()).with_cloud(cloud_access(&sim));
    let (dir, runner) = journal(app)?;
    let starter = runner.rehearsal_starter(client, settings, args.shape.seed()).await?;
    let baseline = RehearsalBaseline::of(&sim);
    let prepared = workflows::prepare_rehearsal(&workflow, starter.planner()).await?;
    prepared.refuse_blocked()?;
    let log = if args.speed.is_none() && !app.ui.draws && !app.ui.verbose() {
        " (-v prints the log)"
    } else {
        ""
    };
    app.ui.info(&format!("rehearsing {} on a simulated cluster{log}", workflow.name()));
    let options = StartOptions {
        shown: plan_text::text(&prepared.plan, &prepared.outline, Layout::default()),
        approvals: prepared.approvals(!args.ask, &[])?,
        ..StartOptions::default()
    };
    let mut person = Person::starting(&sim, &prepared, &options.approvals);
    let (run, driver) = starter.start(&prepared, options).await?;
    let (outcome, notifications) =
        rehearse(app, &args, driver.into_session()?, &dir, &mut person).await?;
    // The last lines read the run from its journal, which is not the user's.
    let exit = outcome.conclude_one(&app.with_runner(runner.clone()), run)?;
    if args.speed.is_some() {
        // The day after the run passes at once.
        windlass_rehearsal::sim::pause_time().await;
    }
    let mut rehearsal = judge(&sim, person, &baseline, &prepared.plan, run, dir).await?;
    rehearsal.lacking = lacking.unwrap_or_default();
    rehearsal.notifications = notifications;
    report(app, &rehearsal, exit)
}

async fn rehearse(
    app: &App,
    args: &Args,
    session: Session,
    dir: &Path,
    person: &mut Person<'_>,
) -> Result<(DriveOutcome, Vec<Notification>), Failure> {
    let mut ui = app.ui.clone();
    ui.asks = ui.asks && args.ask;
    let gates = if args.ask { gate_policy(&ui) } else { GatePolicy::Wait };
    let journal = windlass_runner::JournalView::open(dir).ok();
    let mut live = LiveView::new(&ui, journal, session.clock().clone(), session.only_run());
    if args.speed.is_none() {
        live = live.virtual_time();
    }
    let (recorder, notifications) = mpsc::channel();
    if args.shape.faults().is_some() {
        let pager = Arc::clone(person.pager.insert(Arc::default()));
        live = live.notifying(Notifier::recording(&ui, recorder, pager));
    }
    let worker = session.drive(gates)?;
    let handle = worker.handle().clone();
    let shown = Box::pin(show(live, worker));
    person.answers_gates = !args.ask;
    let outcome = person.approve_during(handle, shown).await?;
    if let Some(cause) = &person.given_up_on {
        app.ui.notice(&format!("the rehearsal gives up after three days of waiting: {cause}"));
    }
    Ok((outcome, notifications.try_iter().collect()))
}

/// The journal given on the command line, or a scratch directory kept for later inspection. The
/// environment's journal is ignored because it holds real runs.
fn journal(app: &App) -> Result<(PathBuf, Runner), Failure> {
    let at = |dir: &Path| runner_at(&app.ui, Some(JournalLocation::Folder(dir.to_owned())));
    let named = std::env::args().any(|word| word == "--journal" || word.starts_with("--journal="));
    if let Some(dir) = app.global.journal.as_ref().filter(|_| named) {
        app.runner.require_folder(
            "a rehearsal",
            "leave out --journal, or name a directory: other runners would see its run",
        )?;
        return Ok((dir.clone(), at(dir)));
    }
    let scratch = tempfile::Builder::new()
        .prefix("windlass-rehearsal-")
        .permissions(Permissions::from_mode(0o700))
        .tempdir();
    let scratch = scratch
        .map_err(|e| Failure::io("creating a scratch directory in", &std::env::temp_dir(), &e))?;
    let runner = at(scratch.path()).with_scratch_journal();
    Ok((scratch.keep(), runner))
}

async fn judge(
    sim: &Sim,
    mut person: Person<'_>,
    baseline: &RehearsalBaseline,
    plan: &Plan,
    run: RunId,
    dir: PathBuf,
) -> Result<Rehearsal, Failure> {
    let journal = JournalView::open(&dir)?;
    let view = journal.run(run)?.view;
    let history: Vec<Record> = journal.records_of(run).collect::<Result<_, _>>()?;
    let rehearsal = Rehearsal::of(&view, &history, plan, sim, baseline, dir).await;
    let verdict = watch_and_judge(sim, person.read(&history)).await;
    let (violations, rule) = person.report(verdict);
    Ok(rehearsal.judged(violations, rule))
}

fn report(app: &App, rehearsal: &Rehearsal, exit: Exit) -> Outcome {
    match app.ui.format {
        Format::Table => app
            .ui
            .data(&rehearsal.text(app.ui.out_width().unwrap_or(usize::MAX), app.ui.verbose()))?,
        Format::Json | Format::Yaml => app.ui.value(rehearsal)?,
    }
    Ok(if exit == Exit::Done && !rehearsal.is_sound() { Exit::RunFailed } else { exit })
}
