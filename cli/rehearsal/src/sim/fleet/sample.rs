//! Runs a workflow on simulated clusters, one for each core at a time.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use serde::Serialize;
use windlass_activities::openshift::workloads::LeftOutage;
use windlass_apply::procedure::Procedure;
use windlass_cluster::Settings;
use windlass_engine::view::RunStatus;
use windlass_engine::{Clock, Record, Timestamp};
use windlass_history::run::fleet_schedule::WorkProfile;
use windlass_judge::{judge, watch_and_judge};
use windlass_runner::{Failure, FailureClass, GatePolicy, JournalView, Runner, StartOptions};
use windlass_sim::SimClock;

use crate::sim::baseline::RehearsalBaseline;
use crate::sim::cluster::{ShapeArgs, SimulatedTime, cloud_access};
use crate::sim::person::Person;
use crate::sim::report::Rehearsal;
use crate::sim::rule::RuleReport;
use crate::sim::workflows;

/// A simulated run that takes longer is stuck.
const RUN_LIMIT: Duration = Duration::from_hours(168);

/// How long a run with windows is followed, from its first window.
const WINDOWED_LIMIT: Duration = Duration::from_hours(1440);

/// What the simulated clusters have in common.
pub(super) struct SampleSetup {
    pub(super) shape: ShapeArgs,
    /// It runs without windows, since its turn is not known yet.
    pub(super) procedure: Procedure,
    /// The same with the fleet's windows. The samples only plan it.
    pub(super) windowed: Procedure,
}

#[derive(Clone)]
pub(super) struct SampleRun {
    pub(super) began: Timestamp,
    /// From then until the fleet's first window opens.
    pub(super) lead: Duration,
    pub(super) work: Duration,
    pub(super) profile: WorkProfile,
    pub(super) failure: Option<String>,
    pub(super) judged: JudgedRun,
}

/// What the judge found on one simulated cluster.
#[derive(Clone, Serialize)]
pub(super) struct JudgedRun {
    pub(super) state: RunStatus,
    pub(super) violations: Vec<String>,
    #[serde(flatten)]
    pub(super) rule: RuleReport,
}

/// What a simulated run is for.
#[derive(Clone, Copy)]
enum SampleUse {
    Timing,
    /// It may wait for windows, and its cluster is watched for a day after its end.
    Rule,
}

impl SampleSetup {
    /// The result does not depend on the number of threads.
    pub(super) fn simulate(&self, count: usize) -> Result<Vec<SampleRun>, Failure> {
        let next = AtomicUsize::new(0);
        let work = || {
            let indices = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            let indices = indices.take_while(|index| *index < count);
            let runs =
                indices.map(|index| Ok((index, self.on_own_clock(index, SampleUse::Timing)?)));
            runs.collect::<Result<Vec<_>, Failure>>()
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let mut runs = Vec::new();
        std::thread::scope(|scope| {
            let mut threads = Vec::new();
            for _ in 0..cores.min(count) {
                let thread = std::thread::Builder::new().stack_size(STACK);
                threads.push(thread.spawn_scoped(scope, work).map_err(|e| no_room(&e))?);
            }
            for thread in threads {
                runs.extend(thread.join().unwrap_or_else(|panic| resume_unwind(panic))?);
            }
            Ok::<(), Failure>(())
        })?;
        runs.sort_by_key(|(index, _)| *index);
        Ok(runs.into_iter().map(|(_, run)| run).collect())
    }

    /// Runs this procedure, with its windows, on one cluster.
    pub(super) fn judge(&self, procedure: &Procedure) -> Result<JudgedRun, Failure> {
        let setup = Self {
            shape: self.shape.clone(),
            procedure: procedure.clone(),
            windowed: procedure.clone(),
        };
        let run = std::thread::scope(|scope| {
            let thread = std::thread::Builder::new().stack_size(STACK);
            let thread = thread.spawn_scoped(scope, || setup.on_own_clock(0, SampleUse::Rule));
            let outcome = thread.map_err(|e| no_room(&e))?.join();
            outcome.unwrap_or_else(|panic| resume_unwind(panic))
        });
        run.map(|run| run.judged)
    }

    fn on_own_clock(&self, index: usize, purpose: SampleUse) -> Result<SampleRun, Failure> {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build();
        let runtime = runtime.map_err(|e| no_room(&e))?;
        runtime.block_on(Box::pin(self.run(index as u64, purpose)))
    }

    async fn run(&self, index: u64, purpose: SampleUse) -> Result<SampleRun, Failure> {
        let mut planned = self.shape.plan(|shape| workflows::adapt(&self.procedure, shape))?;
        let seed = self.shape.seed().wrapping_add(index);
        planned.shape.seed = seed;
        let [procedure, windowed] = [&self.procedure, &self.windowed].map(|procedure| {
            let mut procedure = procedure.clone();
            workflows::fill_in(&mut procedure, &planned.shape);
            procedure
        });
        let clock = SimClock::new(planned.epoch, 1.0);
        let sim = planned.start_settled(clock.clone()).await?;
        let clock: Arc<dyn Clock> = Arc::new(SimulatedTime(clock));
        let client = kube::Client::new(sim.service(), "default");
        let settings = Settings::simulated(clock.clone()).with_cloud(cloud_access(&sim));
        let private = Permissions::from_mode(0o700);
        let scratch = tempfile::Builder::new().permissions(private).tempdir();
        let scratch = scratch.map_err(|e| no_room(&e))?;
        let dir = scratch.path().to_owned();
        let runner = Runner::new(Some(dir.clone()), |_| {});
        let starter = runner.rehearsal_starter(client, settings, seed).await?;
        let baseline = RehearsalBaseline::of(&sim);
        let prepared = workflows::prepare_rehearsal(&procedure, starter.planner()).await?;
        prepared.refuse_blocked()?;
        let profile = if windowed.input()? == procedure.input()? {
            WorkProfile::of(&prepared.plan)
        } else {
            let placed = workflows::prepare_rehearsal(&windowed, starter.planner()).await?;
            placed.refuse_blocked()?;
            WorkProfile::of(&placed.plan)
        };
        let options =
            StartOptions { approvals: prepared.approvals(true, &[])?, ..StartOptions::default() };
        let began = clock.now();
        let calendar = windowed.input()?.calendar_mut().take();
        let first = calendar.and_then(|it| it.windows_from(began).next());
        let lead = first.map_or_default(|it| it.begins.since(began));
        let mut person = Person::starting(&sim, &prepared, &options.approvals);
        let (run, recorded) = starter.start(&prepared, options).await?;
        let mut worker = recorded.into_session()?.drive(GatePolicy::Wait)?;
        let limit = match purpose {
            SampleUse::Timing => RUN_LIMIT,
            SampleUse::Rule => lead + WINDOWED_LIMIT,
        };
        let handle = worker.handle().clone();
        let stopped = tokio::time::timeout(limit, worker.stopped());
        if person.approve_during(handle, stopped).await.is_err() {
            worker.handle().stop();
        }
        worker.finish().await?;
        let work = clock.now().since(began);
        let journal = JournalView::open(&dir)?;
        let view = journal.run(run)?.view;
        let history: Vec<Record> = journal.records_of(run).collect::<Result<_, _>>()?;
        let status = RunStatus::of(&view.state);
        let rehearsal = Rehearsal::of(&view, &history, &prepared.plan, &sim, &baseline, dir).await;
        let ledger = person.read(&history);
        let verdict = match purpose {
            SampleUse::Timing => judge(&sim, ledger),
            SampleUse::Rule => watch_and_judge(&sim, ledger).await,
        };
        let (violations, rule) = person.report(verdict);
        let is_good =
            status == RunStatus::Completed && rehearsal.is_sound() && violations.is_empty();
        let again = format!("windlass rehearse {} --seed {seed}", procedure.name());
        Ok(SampleRun {
            began,
            lead,
            work,
            profile,
            failure: match LeftOutage::of(&view.state) {
                Some(outage) => Some(format!("left an outage in the simulator: {outage}")),
                None => (!is_good).then(|| format!("{status} in the simulator; see `{again}`")),
            },
            judged: JudgedRun { state: status, violations, rule },
        })
    }
}

/// As much as the main thread has.
const STACK: usize = 8 << 20;

fn no_room(error: &std::io::Error) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("can't set up a simulated cluster: {error}"),
        "check the temporary directory and the limit on open files, then retry",
    )
}
