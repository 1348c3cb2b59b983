//! `windlass status`

use std::path::Path;

use windlass_engine::journal::LockOwner;
use windlass_engine::remote::Remote;
use windlass_engine::{Progress, Registry, RunId, Timestamp};
use windlass_runner::{Failure, LATEST, ReadRun, ReplicaStatus, is_interrupted, offline_registry};
use windlass_workflows::PlannedStep;

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::live::drive;
use crate::output::ui::Format;
use crate::render::explain::explain;
use crate::render::standing::Standing;

/// Show where a run stands: what it is doing, what holds it up, its gates and its temporary changes.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a unique prefix or suffix of it, or `latest`
    #[arg(default_value = LATEST)]
    run: String,
    /// Watch the run live until Ctrl-C, while a worker drives it
    #[arg(long, short)]
    watch: bool,
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    if args.watch && drive::watch(app, &args.run).await? {
        return Ok(Exit::Done);
    }
    print(app, &args.run).await
}

/// Prints where a run stands.
pub(crate) async fn print(app: &App, run: &str) -> Outcome {
    let found = Found::look(app, run).await?;
    let standing = found.standing();
    match app.ui.format {
        Format::Table => {
            let page = standing.text(&app.ui);
            app.ui.styled(&page)?;
            app.ui.keep_in_sight(&page.to_string(), &explain(&standing, None).headline)?;
        }
        Format::Json | Format::Yaml => app.ui.value(&standing.object())?,
    }
    found.done()
}

/// A run and everything that can be known of it without a lock.
pub(crate) struct Found {
    read: ReadRun,
    worker: Option<LockOwner>,
    progress: Vec<Progress>,
    planned: Vec<PlannedStep>,
    registry: Registry,
    mirror: Option<ReplicaStatus>,
    now: Timestamp,
}

impl Found {
    /// Reads the run, and asks its worker if there is one.
    pub(crate) async fn look(app: &App, run: &str) -> Result<Self, Failure> {
        let books = app.runner.view()?;
        let run = books.resolve(run)?;
        let read = books.run(run)?;
        let worker = books.worker().await.filter(|worker| !is_interrupted(&read.view.state, Some(worker)));
        let progress = if worker.is_some() { progress_of(&books.dir, run).await } else { Vec::new() };
        let planned = books.plan_of(run).map(|plan| plan.steps).unwrap_or_default();
        let (registry, mirror) = (offline_registry(), ReplicaStatus::read(&books, read.view.state.cluster.as_deref())?);
        Ok(Self { read, worker, progress, planned, registry, mirror, now: app.clock().now() })
    }

    /// What is drawn.
    pub(crate) fn standing(&self) -> Standing<'_> {
        Standing {
            view: &self.read.view,
            worker: self.worker.as_ref(),
            progress: &self.progress,
            planned: &self.planned,
            registry: &self.registry,
            mirror: self.mirror.as_ref(),
            now: self.now,
        }
    }

    /// Done, unless the journal is damaged behind what was shown.
    pub(crate) fn done(self) -> Outcome {
        match self.read.damage {
            Some(damage) => Err(damage.into()),
            None => Ok(Exit::Done),
        }
    }
}

/// A worker that goes in this very moment has nothing more to say.
async fn progress_of(dir: &Path, run: RunId) -> Vec<Progress> {
    let Ok(mut remote) = Remote::connect(dir).await else { return Vec::new() };
    let mut progress = remote.progress().await.unwrap_or_default();
    progress.retain(|progress| progress.run == run);
    progress
}
