//! Drives the runs of many clusters in one process.
//!
//! Each cluster, fleet or watch is a *unit*. One with a run that can continue is claimed and gets an
//! engine worker. When that worker returns, the unit is released. Everything that waits for a cluster
//! is a task of its own, so a cluster that is away delays only its own runs.

mod alarms;
mod clusters;
mod copies;
mod fleets;
mod holding;
mod lingering;
mod obstacles;
mod restored;
mod unit;
mod watches;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::sync::Arc;

use tokio::sync::mpsc;
use tokio::task::{AbortHandle, JoinSet};
use windlass_engine::journal::{JournalError, JournalId, LockOwner};
use windlass_engine::{
    GroupEvent, Metric, OpenCommand, OpenRun, RunId, Timestamp, Until, WorkerError, WorkerGroup,
    WorkerHandle,
};
use windlass_history::report::parked::needs_rest;
use windlass_history::run::kind::is_watch;
use windlass_history::run::unfinished::Unfinished;
use windlass_workflows::{paused_pool, stopped_vm};

use self::unit::{HeldUnit, WorkUnit};
use crate::approval::awaits_hold;
use crate::drive::claim::{ClusterClaim, ForeignRuns};
use crate::failure::Failure;
use crate::fleet::{OpenFleets, awaits_plan};
use crate::owner::LongerHistory;
use crate::replica::Replicas;
use crate::runner::Runner;
use crate::shared::JournalMember;

/// Receives the engine's measurements, on the worker's thread. It must not block.
pub type MetricSink = Arc<dyn Fn(Metric<'_>) + Send + Sync>;

/// A run's last state, and why the worker gave it up, if it did.
#[derive(Clone, Debug)]
pub struct DrivenRun {
    pub state: OpenRun,
    pub failure: Option<Failure>,
}

pub(crate) struct SupervisorSetup {
    pub(crate) runner: Runner,
    pub(crate) journal: JournalId,
    pub(crate) member: Option<JournalMember>,
    /// Runs everything that talks to a claimed cluster. It never waits for etcd, as the supervisor's
    /// own thread does, so no write stays queued behind its check of the lease.
    pub(crate) clusters: tokio::runtime::Handle,
    /// Reaches all runs of the journal.
    pub(crate) handle: WorkerHandle,
    pub(crate) replicas: Arc<Replicas>,
    /// `Stopped` makes it a server, which takes every run and never gives up on a cluster.
    pub(crate) until: Until,
    pub(crate) metrics: Option<MetricSink>,
}

pub(crate) struct Supervisor {
    setup: SupervisorSetup,
    group: WorkerGroup,
    fleets: OpenFleets,
    runs: BTreeMap<RunId, WantedRun>,
    units: BTreeMap<WorkUnit, UnitPhase>,
    /// By the names that the group knows them under.
    workers: BTreeMap<String, WorkUnit>,
    /// What keeps a unit's runs from being driven.
    obstacles: BTreeMap<WorkUnit, String>,
    /// The units with a run that was offered since their claim was last asked for.
    offered: BTreeSet<WorkUnit>,
    /// The next event of each run that was skipped.
    skipped: BTreeMap<RunId, u64>,
    tasks: JoinSet<Option<(WorkUnit, UnitNews)>>,
    alarms: JoinSet<(RunId, Timestamp)>,
    /// Waits for the owners of old copies to end their runs.
    owners: JoinSet<(RunId, Option<LongerHistory>)>,
    /// The runs of those tasks.
    watched: BTreeSet<RunId>,
    waits: mpsc::UnboundedReceiver<(WorkUnit, Option<String>)>,
    report_wait: mpsc::UnboundedSender<(WorkUnit, Option<String>)>,
    lingering: lingering::Lingering,
    is_stopping: bool,
    /// Whether this process is a server, or began with a watch.
    stays_for_watches: bool,
}

struct WantedRun {
    run: DrivenRun,
    unit: WorkUnit,
    /// Whether it has changed since a worker last had it.
    is_due: bool,
}

enum UnitPhase {
    Claiming(AbortHandle),
    /// With the tasks that end with its worker.
    Driving(HeldUnit, Vec<AbortHandle>),
    Releasing,
    Resting(AbortHandle),
    /// Another worker of a shared journal has it. The end of that claim is an offer.
    StandingBy(AbortHandle),
}

enum UnitNews {
    Claimed(Result<HeldUnit, Failure>),
    Taken(LockOwner),
    /// The journal must import these before the unit is claimed.
    Behind(Vec<LongerHistory>),
    Foreign(ForeignRuns),
    /// With a failure if the lease had been lost.
    Released(Option<Failure>),
    Rested,
}

impl Supervisor {
    pub(crate) fn new(setup: SupervisorSetup, group: WorkerGroup) -> Self {
        let (report_wait, waits) = mpsc::unbounded_channel();
        Self {
            fleets: OpenFleets::of(&setup.runner),
            stays_for_watches: setup.until == Until::Stopped,
            setup,
            group,
            runs: BTreeMap::new(),
            units: BTreeMap::new(),
            workers: BTreeMap::new(),
            obstacles: BTreeMap::new(),
            offered: BTreeSet::new(),
            skipped: BTreeMap::new(),
            tasks: JoinSet::new(),
            alarms: JoinSet::new(),
            owners: JoinSet::new(),
            watched: BTreeSet::new(),
            waits,
            report_wait,
            lingering: lingering::Lingering::default(),
            is_stopping: false,
        }
    }

    /// Takes on the first runs. Those bound to no cluster go with the one that is claimed already.
    pub(crate) fn begin(
        &mut self,
        runs: &[RunId],
        claim: Option<ClusterClaim>,
    ) -> Result<(), Failure> {
        let claimed = claim.as_ref().map(|claim| WorkUnit::Cluster(claim.cluster.id().to_string()));
        let mut units = Vec::new();
        for run in runs {
            if let Some(state) = self.group.state(*run)? {
                self.stays_for_watches |= is_watch(&state);
                units.push(self.want(state, claimed.as_ref()));
            }
        }
        if let Some((unit, claim)) = claimed.zip(claim) {
            self.drive(&unit, HeldUnit::Cluster(Box::new(claim)));
        }
        for unit in units {
            self.reconcile(&unit);
        }
        Ok(())
    }

    /// Returns when no run can continue, or when it is stopped. The journal is closed then.
    pub(crate) async fn run(mut self) -> Result<Vec<DrivenRun>, Failure> {
        while !self.is_done() {
            self.stop_waiting_fleets();
            self.dismiss_if_all_linger();
            self.stop_if_only_watches();
            tokio::select! {
                biased;
                Some(ended) = self.tasks.join_next() => match ended {
                    Ok(Some((unit, news))) => if let Err(failure) = self.on_news(&unit, news) {
                        return Err(self.abandon(failure).await);
                    },
                    Err(error) if error.is_panic() => resume_unwind(error.into_panic()),
                    Ok(None) | Err(_) => {}
                },
                Some((unit, why)) = self.waits.recv() => self.on_wait(&unit, why),
                Some(Ok((run, due_at))) = self.alarms.join_next() => self.on_alarm(run, due_at),
                Some(Ok((run, closed))) = self.owners.join_next() => {
                    if let Err(failure) = self.on_owner_news(run, closed) {
                        return Err(self.abandon(failure).await);
                    }
                }
                () = self.lingering.changed() => {}
                event = self.group.next() => match event {
                    Ok(Some(event)) => self.on_event(event),
                    Ok(None) => {}
                    Err(WorkerError::Journal(error)) => return Err(self.abandon(error.into()).await),
                },
            }
        }
        self.group.close()?;
        if !self.stays_for_watches {
            self.runs.retain(|_, wanted| !is_watch(&wanted.run.state));
        }
        Ok(self.runs.into_values().map(|wanted| wanted.run).collect())
    }

    fn is_server(&self) -> bool {
        self.setup.until == Until::Stopped
    }

    fn is_done(&self) -> bool {
        (self.is_stopping || !self.is_server()) && self.tasks.is_empty() && self.group.is_idle()
    }

    /// Without a journal nothing may go on: ends all workers. A write may be under way, so the
    /// leases are left to expire; this journal can take them back at once.
    async fn abandon(self, failure: Failure) -> Failure {
        drop((self.group, self.tasks));
        for phase in self.units.into_values() {
            if let UnitPhase::Driving(HeldUnit::Cluster(claim), _) = phase {
                claim.replication.finish(&self.setup.runner).await;
            }
        }
        failure
    }

    fn on_event(&mut self, event: GroupEvent) {
        match event {
            GroupEvent::Changed(state)
                if !self.is_server() && !self.runs.contains_key(&state.run) => {}
            GroupEvent::Offered(state) | GroupEvent::Changed(state) => {
                self.on_offer(*state);
            }
            GroupEvent::WorkerEnded { name, report } => self.on_worker_ended(&name, report.runs),
            GroupEvent::WorkerFenced { name } => self.on_worker_ended(&name, Vec::new()),
            GroupEvent::Stopping => {
                self.is_stopping = true;
                for phase in self.units.values() {
                    if let UnitPhase::Claiming(task)
                    | UnitPhase::Resting(task)
                    | UnitPhase::StandingBy(task) = phase
                    {
                        task.abort();
                    }
                }
            }
        }
    }

    fn on_offer(&mut self, state: OpenRun) {
        if self.setup.member.is_some() && self.skipped.get(&state.run) == Some(&state.next_seq) {
            return;
        }
        // A person has acted, and may have removed the obstacle. In a shared journal an offer of an
        // unchanged run may only mean that another worker has failed too.
        let known = self.runs.get(&state.run);
        let has_changed = known.is_none_or(|known| known.run.state.next_seq != state.next_seq);
        let ends_rest = has_changed || self.setup.member.is_none();
        let unit = self.want(state, None);
        let pause = match self.units.get(&unit) {
            Some(UnitPhase::Resting(pause)) if ends_rest => Some(pause),
            Some(UnitPhase::StandingBy(pause)) => Some(pause),
            Some(UnitPhase::Claiming(_)) => {
                self.offered.insert(unit.clone());
                None
            }
            Some(_) | None => None,
        };
        if let Some(pause) = pause {
            pause.abort();
            self.units.remove(&unit);
        }
        self.reconcile(&unit);
    }

    fn on_worker_ended(&mut self, name: &str, runs: Vec<OpenRun>) {
        let unit = &self.workers.remove(name).expect("`drive` spawns each worker");
        let until = self.setup.until;
        // Nothing else makes a worker return early.
        let was_fenced = !self.is_stopping && !runs.iter().all(|run| is_settled(run, until));
        for state in runs {
            self.set_alarm(unit, &state);
            if self.is_server() && state.ended.is_some() {
                self.runs.remove(&state.run);
            } else if let Some(wanted) = self.runs.get_mut(&state.run) {
                wanted.is_due = !is_settled(&state, until);
                wanted.run.state = state;
            }
        }
        if let Some(UnitPhase::Driving(claim, watch)) = self.units.remove(unit) {
            watch.iter().for_each(AbortHandle::abort);
            self.release(unit, claim, was_fenced);
        }
        self.reconcile(unit);
    }

    fn on_news(&mut self, unit: &WorkUnit, news: UnitNews) -> Result<(), Failure> {
        let is_pausing =
            matches!(self.units.get(unit), Some(UnitPhase::Resting(_) | UnitPhase::StandingBy(_)));
        if matches!(news, UnitNews::Rested) && !is_pausing {
            return Ok(());
        }
        self.units.remove(unit);
        let was_offered = self.offered.remove(unit);
        self.read_again(unit)?;
        match news {
            UnitNews::Claimed(Ok(claim)) if self.is_stopping => {
                self.release(unit, claim, false);
            }
            UnitNews::Claimed(Ok(claim)) => self.drive(unit, claim),
            UnitNews::Claimed(Err(failure)) | UnitNews::Released(Some(failure)) => {
                self.on_failure(unit, &failure);
            }
            UnitNews::Behind(histories) => {
                if let Some(failure) = self.copy_in(histories)? {
                    self.give_up(unit, &failure);
                }
            }
            UnitNews::Foreign(runs) => self.skip(runs),
            UnitNews::Taken(holder) if !was_offered => self.stand_by(unit, &holder),
            UnitNews::Taken(_) | UnitNews::Released(None) | UnitNews::Rested => {}
        }
        self.reconcile(unit);
        Ok(self.leave_children()?)
    }

    /// In a shared journal the unit's runs may have moved or ended elsewhere.
    fn read_again(&mut self, unit: &WorkUnit) -> Result<(), JournalError> {
        if self.setup.member.is_none() || self.is_stopping {
            return Ok(());
        }
        for run in self.open_ids(unit) {
            let state = self.group.state(run)?;
            let state = state.filter(|state| state.ended.is_none() || !self.is_server());
            match state.zip(self.runs.get_mut(&run)) {
                Some((state, wanted)) => {
                    wanted.is_due |= state.next_seq != wanted.run.state.next_seq;
                    wanted.run.state = state;
                }
                None => drop(self.runs.remove(&run)),
            }
        }
        Ok(())
    }

    /// Returns the run's unit. One that is bound to no cluster keeps the unit that it was given.
    fn want(&mut self, state: OpenRun, unbound_to: Option<&WorkUnit>) -> WorkUnit {
        // No claim would find out that a paused or parked run has ended elsewhere.
        if self.is_server() && state.is_suspended() {
            self.watch_owner(state.run);
        }
        let known = self.runs.get(&state.run).map(|wanted| &wanted.unit);
        let unit = WorkUnit::of(&state, known.or(unbound_to));
        let wanted =
            WantedRun { unit: unit.clone(), is_due: true, run: DrivenRun { state, failure: None } };
        self.runs.insert(wanted.run.state.run, wanted);
        unit
    }

    /// The unit's open runs that were not given up.
    fn open_on<'a>(&'a self, unit: &'a WorkUnit) -> impl Iterator<Item = &'a WantedRun> {
        self.runs.values().filter(move |wanted| {
            wanted.unit == *unit
                && wanted.run.state.ended.is_none()
                && wanted.run.failure.is_none()
                && !awaits_plan(&wanted.run.state)
                && !wanted.run.state.awaits_recovery()
                && !awaits_hold(&wanted.run.state)
        })
    }

    fn open_ids(&self, unit: &WorkUnit) -> Vec<RunId> {
        self.open_on(unit).map(|wanted| wanted.run.state.run).collect()
    }

    /// Takes the next step that the unit's runs call for.
    fn reconcile(&mut self, unit: &WorkUnit) {
        // A server guards the pools and the machines of a paused or parked run too.
        let needs_guard = |key: &String| paused_pool(key).or(stopped_vm(key)).is_some();
        let needs_claim = |wanted: &WantedRun| {
            let run = &wanted.run.state;
            let has_work = needs_rest(run) || may_be_finishing(run);
            let is_guarded = self.is_server() && (has_work || run.held.keys().any(needs_guard));
            wanted.is_due && !run.is_overtaken() && (!run.is_suspended() || is_guarded)
        };
        match self.units.get(unit) {
            _ if self.is_stopping => {}
            None if self.open_on(unit).any(needs_claim) => self.claim(unit),
            None => drop(self.obstacles.remove(unit)),
            Some(UnitPhase::Driving(claim, _)) => {
                let refusals = self.refusals(unit, claim);
                self.skip(refusals);
                for run in self.open_ids(unit) {
                    self.group.add(&unit.name(), run);
                }
            }
            Some(_) => {}
        }
        self.publish_obstacle(unit);
    }
}

/// Whether a suspended run may have been left in work that must be finished, which no pause holds.
fn may_be_finishing(run: &OpenRun) -> bool {
    let mut open = run.open.values();
    run.parked.is_none()
        && Unfinished::is_possible(run)
        && open.any(|it| matches!(it, OpenCommand::Activity(_)))
}

/// Whether a worker had nothing more to do for the run.
fn is_settled(state: &OpenRun, until: Until) -> bool {
    match until {
        Until::Settled => state.needs_input(),
        Until::Ended | Until::Stopped => state.ended.is_some() || state.is_suspended(),
    }
}
