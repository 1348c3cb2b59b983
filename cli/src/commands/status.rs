//! `windlass status`

use windlass_apply::elsewhere;
use windlass_engine::journal::{JournalError, LockOwner};
use windlass_engine::{Registry, RunId, Timestamp};
use windlass_history::report::explain::explain;
use windlass_history::report::fleet::FleetTable;
use windlass_history::report::run_details::RunDetails;
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::model::{RunModel, Viewpoint};
use windlass_history::run::replica::ReplicaStatus;
use windlass_runner::{Failure, LATEST, is_file_missing, offline_registry, replica_status};

use crate::app::App;
use crate::elsewhere::find_elsewhere;
use crate::exit::{Exit, Outcome};
use crate::live::drive;
use crate::located::{Located, Purpose};
use crate::output::ui::Format;

/// Show where a run stands: what it is doing, what holds it up, and when it needs you.
///
/// With -v, it also lists all gates, windows, backups and temporary changes.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a part of it, its cluster's or fleet's name, or `latest`
    #[arg(default_value = LATEST)]
    run: String,
    /// Watch the run live until Ctrl-C, while a runner drives it
    #[arg(long, short)]
    pub(super) watch: bool,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let found =
        Located::find(app, Purpose::View, Some(&args.run), |runs| runs.resolve(&args.run)).await?;
    let run = found.run;
    if let Some(other) = found.elsewhere() {
        if args.watch || app.global.is_runbook() {
            return Err(Failure::usage(
                format!("run {run:#} is in the journal of {}", other.machine()),
                "leave out --watch and -o runbook, or use them there",
            ));
        }
        let exit = print_from(found.app(), run, Some(other), false).await;
        found.print_origin();
        return exit;
    }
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
    found.print_origin();
    // This machine's last run may be long over.
    let is_bare = args.run == LATEST && app.ui.format == Format::Table;
    if is_bare && app.runs().await?.open_runs().runs.is_empty() {
        elsewhere::print(&app.ui, &find_elsewhere(app).await);
    }
    Ok(exit)
}

/// Prints a run's status.
pub(crate) async fn print(app: &App, run: RunId) -> Outcome {
    print_from(app, run, None, false).await
}

/// A person who takes a run over sees it `in_full`, with the approvals that come with it, and then
/// its summary.
pub(super) async fn print_from(
    app: &App,
    run: RunId,
    elsewhere: Option<&RunElsewhere>,
    in_full: bool,
) -> Outcome {
    let found = StatusSources::load(app, run, elsewhere).await?;
    let details = found.details();
    match app.ui.format {
        Format::Table if in_full => {
            let mut style = app.ui.text_style();
            style.verbose = true;
            app.ui.styled(&details.text_before_takeover(style))?;
        }
        Format::Table => {
            let page = details.text(app.ui.text_style());
            app.ui.styled(&page)?;
            app.ui.repeat_headline(&page.to_string(), &explain(&details, None).headline)?;
        }
        Format::Json | Format::Yaml => app.ui.value(&details.object())?,
    }
    found.done()
}

/// Everything readable about a run without the lock.
pub(crate) struct StatusSources<'a> {
    elsewhere: Option<&'a RunElsewhere>,
    model: RunModel,
    other_alarms: Vec<Alarm>,
    damage: Option<JournalError>,
    worker: Option<LockOwner>,
    registry: Registry,
    replica: Option<ReplicaStatus>,
    fleet: Option<FleetTable>,
    last_look: Option<Timestamp>,
    now: Timestamp,
}

impl<'a> StatusSources<'a> {
    /// Reads the run and queries its runner, if any.
    pub(crate) async fn load(
        app: &App,
        run: RunId,
        elsewhere: Option<&'a RunElsewhere>,
    ) -> Result<Self, Failure> {
        let journal = app.runner.view()?;
        let mut read = app.runner.model(run).await?;
        read.model.is_driven |= elsewhere.is_some_and(|it| it.driver.is_some());
        if elsewhere.is_some() && !read.model.view.state.is_overtaken() {
            // The replica may only lack the run's last steps.
            (read.model.found_overtaking, read.model.rest) = (None, None);
        }
        let later = app.runner.yield_to_later_run(&mut read.model.view.state);
        let later = Box::pin(later).await.unwrap_or_else(|failure| {
            app.ui.notice(&format!("warning: {}", failure.message));
            None
        });
        if let Some(warning) = later.as_ref().and_then(|it| it.warning.as_deref()) {
            app.ui.notice(warning);
        }
        read.model.viewpoint = Viewpoint {
            visited: elsewhere.map(|it| it.standing.clone()),
            is_journal_busy: elsewhere.is_some_and(|it| it.is_journal_busy),
            is_catching_up: elsewhere.is_some_and(|it| it.is_catching_up),
            has_terminal: app.ui.asks,
            later_run: later.map(|it| it.run).or(read.model.viewpoint.later_run),
        };
        if read.are_stops_unknown {
            app.ui
                .info("note: the cluster did not answer, so it may have stops that are not shown");
        }
        let state = &read.model.view.state;
        let replica = match read.model.watch.stage {
            Some(_) => None,
            None if elsewhere.is_some() => None,
            None => replica_status(&journal, state.cluster.as_deref())?,
        };
        Ok(Self {
            elsewhere,
            registry: offline_registry(),
            replica,
            fleet: Box::pin(app.runner.fleet_outlook(&read.model)).await?,
            last_look: app.runner.last_look(state),
            now: app.runner.clock_of_run(state).now(),
            model: read.model,
            other_alarms: read.other_alarms,
            damage: read.damage,
            worker: read.worker,
        })
    }

    pub(crate) fn details(&self) -> RunDetails<'_> {
        RunDetails {
            elsewhere: self.elsewhere,
            worker: self.worker.as_ref(),
            replica: self.replica.as_ref(),
            fleet: self.fleet.clone(),
            last_look: self.last_look,
            other_alarms: self.other_alarms.clone(),
            is_missing: is_file_missing,
            ..RunDetails::new(&self.model, &self.registry, self.now)
        }
    }

    /// Succeeds unless the journal is damaged after the part shown.
    pub(crate) fn done(self) -> Outcome {
        match self.damage {
            Some(damage) => Err(damage.into()),
            None => Ok(Exit::Done),
        }
    }
}
