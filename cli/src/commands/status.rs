//! `windlass status`

use windlass_activities::alerts::AlertNote;
use windlass_activities::update::watch::WatchLog;
use windlass_engine::journal::LockOwner;
use windlass_engine::{Progress, Registry, RunId, Timestamp};
use windlass_runner::approval::FirstApproval;
use windlass_runner::report::explain::explain;
use windlass_runner::report::fleet::FleetTable;
use windlass_runner::report::hints::Hints;
use windlass_runner::report::interference::Interference;
use windlass_runner::report::run_details::RunDetails;
use windlass_runner::{Failure, LATEST, ReadRun, ReplicaStatus, offline_registry};
use windlass_workflows::Plan;

use crate::app::App;
use crate::elsewhere;
use crate::exit::{Exit, Outcome};
use crate::live::drive;
use crate::output::ui::Format;

/// Show where a run stands: what it is doing, what holds it up, its gates and its temporary
/// changes.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, its cluster's or fleet's name, or `latest`
    #[arg(default_value = LATEST)]
    run: String,
    /// Watch the run live until Ctrl-C, while a runner drives it
    #[arg(long, short)]
    watch: bool,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let run = match app.runs().await.and_then(|runs| runs.resolve(&args.run)) {
        Ok(run) => run,
        Err(failure) => return Err(elsewhere::explain(app, failure).await),
    };
    if app.global.is_runbook() {
        if args.watch {
            let message = "a runbook can't be watched";
            return Err(Failure::usage(message, "leave out --watch or -o runbook"));
        }
        app.ui.exact(&app.runner.runbook(run).await?.markdown())?;
        return Ok(Exit::Done);
    }
    if args.watch && drive::watch(app, run).await? {
        return Ok(Exit::Done);
    }
    let exit = print(app, run).await?;
    // This machine's last run may be long over.
    if args.run == LATEST && app.ui.format == Format::Table && !has_open_run(app).await? {
        elsewhere::print(app, &elsewhere::find(app).await);
    }
    Ok(exit)
}

async fn has_open_run(app: &App) -> Result<bool, Failure> {
    let runs = app.runs().await?.runs().runs;
    Ok(runs.iter().any(|run| run.ended.is_none()))
}

/// Prints a run's status.
pub(crate) async fn print(app: &App, run: RunId) -> Outcome {
    let found = StatusSources::load(app, run).await?;
    let details = found.details();
    match app.ui.format {
        Format::Table => {
            let page = details.text(app.ui.text_style());
            app.ui.styled(&page)?;
            app.ui
                .repeat_headline(&page.to_string(), &explain(&details, None).headline)?;
        }
        Format::Json | Format::Yaml => app.ui.value(&details.object())?,
    }
    found.done()
}

/// Everything readable about a run without the lock.
pub(crate) struct StatusSources {
    read: ReadRun,
    worker: Option<LockOwner>,
    obstacle: Option<String>,
    progress: Vec<Progress>,
    plan: Plan,
    interference: Vec<Interference>,
    alerts: Vec<AlertNote>,
    first_approvals: Vec<FirstApproval>,
    registry: Registry,
    replica: Option<ReplicaStatus>,
    fleet: Option<FleetTable>,
    watch: WatchLog,
    last_look: Option<Timestamp>,
    hints: Hints,
    now: Timestamp,
}

impl StatusSources {
    /// Reads the run and queries its runner, if any.
    pub(crate) async fn load(app: &App, run: RunId) -> Result<Self, Failure> {
        let journal = app.runner.view()?;
        let read = journal.run(run)?;
        let (mut undriven, mut progress) =
            tokio::join!(app.runner.undriven(), app.runner.progress());
        let undriven = undriven.remove(&run);
        let worker = journal.workers().await?.of(&read.view.state).cloned();
        let worker = worker.filter(|_| undriven != Some(None));
        let now = app.runner.clock_of_run(&read.view.state).now();
        let fleet = app.runner.fleet_table(run)?;
        progress.retain(|progress| worker.is_some() && progress.run == run);
        let plan = journal.plan_of(run).unwrap_or_default();
        let mut interference = Vec::new();
        let mut alerts = Vec::new();
        let mut watch = WatchLog::default();
        let mut first_approvals = Vec::new();
        // `read` has the damage, if there is any.
        for record in journal.records_of(run).map_while(Result::ok) {
            Interference::collect(&mut interference, &record);
            AlertNote::collect(&mut alerts, &record.event);
            watch.apply(&record);
            FirstApproval::collect(&mut first_approvals, &record.event, &read.view.state);
        }
        let registry = offline_registry();
        let replica = match watch.stage {
            Some(_) => None,
            None => ReplicaStatus::read(&journal, read.view.state.cluster.as_deref())?,
        };
        Ok(Self {
            hints: app.runner.hints(&read.view.state),
            last_look: app.runner.last_look(&read.view.state),
            watch,
            read,
            worker,
            progress,
            plan,
            interference,
            alerts,
            first_approvals,
            registry,
            replica,
            obstacle: undriven.flatten(),
            fleet,
            now,
        })
    }

    pub(crate) fn details(&self) -> RunDetails<'_> {
        RunDetails {
            view: &self.read.view,
            worker: self.worker.as_ref(),
            obstacle: self.obstacle.as_deref(),
            progress: &self.progress,
            planned: &self.plan.steps,
            placements: &self.plan.placements,
            interference: &self.interference,
            alerts: &self.alerts,
            first_approvals: &self.first_approvals,
            registry: &self.registry,
            replica: self.replica.as_ref(),
            fleet: self.fleet.clone(),
            watch: &self.watch,
            last_look: self.last_look,
            hints: &self.hints,
            now: self.now,
        }
    }

    /// Succeeds unless the journal is damaged after the part shown.
    pub(crate) fn done(self) -> Outcome {
        match self.read.damage {
            Some(damage) => Err(damage.into()),
            None => Ok(Exit::Done),
        }
    }
}
