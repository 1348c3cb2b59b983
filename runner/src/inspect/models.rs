//! Reads the models of runs for a command, which has no worker of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;
use windlass_engine::journal::{JournalError, LockOwner};
use windlass_engine::view::RunView;
use windlass_engine::{OpenRun, Record, RunId};
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::kind::RunKind;
use windlass_history::run::model::RunModel;
use windlass_history::run::recorded::fleet_of;
use windlass_history::run::standing::{RunOwner, RunStanding};
use windlass_history::run::unfinished::Unfinished;

use crate::connect::in_turns::in_turns;
use crate::failure::Failure;
use crate::journal::{JournalView, JournalWorkers, ReadRun, no_such_run};
use crate::owner::standing_of;
use crate::runner::Runner;
use crate::stops::RunWord;

/// The models of some runs, and who drives them.
#[derive(Default)]
pub struct RunModels {
    models: BTreeMap<RunId, RunModel>,
    pub workers: JournalWorkers,
    /// Whether a model may be [that of a summary](RunModel::of_summary).
    takes_summaries: bool,
}

/// One run, as far as it could be read.
pub struct ReadModel {
    pub model: RunModel,
    /// The runner that has it, or tries to.
    pub worker: Option<LockOwner>,
    /// What ended runs have left unfinished on its cluster.
    pub other_alarms: Vec<Alarm>,
    /// Its cluster did not answer, and may have stops that its history lacks.
    pub are_stops_unknown: bool,
    pub damage: Option<JournalError>,
}

impl Runner {
    /// Reads a run, and asks its runner.
    pub async fn model(&self, run: RunId) -> Result<ReadModel, Failure> {
        let journal = self.view()?;
        let ReadRun { view, damage } = journal.run(run)?;
        let mut runs = match &view.state.cluster {
            Some(cluster) => journal.runs_on(cluster).runs,
            None => Vec::new(),
        };
        let is_later = |it: &&OpenRun| it.ended.is_none() && RunKind::of(it) == RunKind::Cluster;
        let later = runs.iter().filter(is_later).find(|it| it.started_at > view.state.last_at);
        let later_run = later.map(|it| it.run).filter(|_| view.state.ended.is_some());
        runs.retain(|it| it.run != run && it.ended.is_some() && Unfinished::is_possible(it));
        runs.push(view.state);
        let mut all = RunModels::default();
        all.refresh(self, &journal, &runs).await?;
        let model = all.models.remove(&run);
        let mut model = model.ok_or_else(|| no_such_run(&format!("{run:#}")))?;
        model.hints = self.hints(&model.view.state);
        model.viewpoint.later_run = later_run;
        add_word_of_fleet(&journal, &mut model);
        // A runner keeps the history in step with the cluster's list, and holds the lease.
        let mut are_stops_unknown = false;
        let look = match model.view.state.ended {
            None if model.is_claimed() => None,
            None | Some(_) => Box::pin(self.look_at_copy(run)).await,
        };
        let is_out_of_reach = matches!(look, Some(Err(_)));
        match look {
            Some(Ok(look)) => {
                if model.view.state.ended.is_none() {
                    let word = RunWord::of(run, &look.history);
                    model.on_stops(word.other_stops(&look.lease.stops(), look.cluster.time()));
                }
                if !self.is_visit {
                    model.on_standing(look.standing, self.clock_of_run(&model.view.state).now());
                }
            }
            Some(Err(_)) => {
                are_stops_unknown = !model.is_driven && model.view.state.ended.is_none();
            }
            None if model.is_driven || self.is_visit => {}
            None => Box::pin(self.compare_fleet(&mut model)).await,
        }
        let state = &model.view.state;
        // An outdated copy of a history differs from the cluster for another reason.
        let is_current = state.ended.is_none()
            && model.standing.as_ref().is_none_or(RunStanding::is_current)
            && !state.awaits_recovery();
        if is_current
            && !is_out_of_reach
            && model.state_at(state.last_at).stands_still()
            && let Err(failure) = Box::pin(self.look_at_overtaking(&mut model)).await
        {
            tracing::debug!(cause = failure.message, "can't tell if the run is overtaken");
        }
        let others = all.models.values();
        let other_alarms = others.flat_map(|it| Alarm::of(it, it.view.state.last_at)).collect();
        let worker = all.workers.of(&model.view.state).cloned();
        Ok(ReadModel {
            worker: if model.is_driven { worker } else { None },
            model,
            other_alarms,
            are_stops_unknown,
            damage,
        })
    }

    /// Only its replica shows that a fleet has gone on since the journal's backup.
    async fn compare_fleet(&self, model: &mut RunModel) {
        let Some(longer) = self.lost_history_of_fleet(&model.view.state).await else {
            return;
        };
        let standing = RunStanding::behind(model.view.state.run, &longer);
        // A request catches up first, so the advice must fit that state. An end is still to be copied.
        if standing.end.is_none() {
            for record in &longer {
                model.apply(record);
            }
        }
        model.on_standing(standing, self.clock_of_run(&model.view.state).now());
    }
}

/// Reads the fleet that has started an open run.
fn add_word_of_fleet(journal: &JournalView, model: &mut RunModel) {
    let fleet = fleet_of(&model.view.by).filter(|_| model.view.state.ended.is_none());
    let mut read = RunModels::default();
    if let Some(fleet) = fleet {
        for record in journal.records_of_each(&[fleet]) {
            read.apply(&record);
        }
    }
    model.learn_from_fleet(|fleet| read.get(fleet));
}

impl RunModels {
    /// For a list, which shows only each run's state and need. In etcd each history would cost
    /// requests of its own, while one pass through a log has them all.
    pub fn for_list(runner: &Runner) -> Self {
        Self { takes_summaries: runner.is_shared(), ..Self::default() }
    }

    pub fn get(&self, run: RunId) -> Option<&RunModel> {
        self.models.get(&run)
    }

    /// Tells a run's model where the run stands for the reader, who has asked its cluster.
    pub fn view_from(&mut self, standing: &RunStanding) {
        if let Some(model) = self.models.get_mut(&standing.run) {
            model.is_driven |= matches!(standing.owner, RunOwner::Other { is_live: true, .. });
            model.viewpoint.visited = Some(standing.clone());
        }
    }

    /// Also knows the damage of a run that has no model.
    pub fn obstacle(&self, run: RunId) -> Option<&str> {
        let of_model = self.get(run).and_then(RunModel::obstacle);
        of_model.or_else(|| self.workers.obstacle(run))
    }

    /// The models as the histories have them. No runner or cluster is asked.
    pub fn read(runner: &Runner, journal: &JournalView, runs: &[OpenRun]) -> Self {
        let mut all = Self::default();
        all.fold(runner, journal, runs);
        all
    }

    /// Brings the models of these runs up to date, and drops the others. It reads only the histories
    /// that have grown, and those as far as they are readable.
    pub async fn refresh(
        &mut self,
        runner: &Runner,
        journal: &JournalView,
        runs: &[OpenRun],
    ) -> Result<(), Failure> {
        self.fold(runner, journal, runs);
        runner.read_contexts_ahead(runs.iter().filter_map(|run| run.cluster.as_deref()));
        let (undriven, progress) = runner.undriven_and_progress(runs).await;
        self.workers = journal.workers_of(runs).await?;
        for (id, model) in &mut self.models {
            let run = &model.view.state;
            let is_left_alone = undriven.get(id) == Some(&None);
            let obstacle = undriven.get(id).cloned().flatten();
            let obstacle = obstacle.or_else(|| self.workers.obstacle(*id).map(str::to_owned));
            let now = runner.clock_of_run(run).now();
            model.is_driven = self.workers.of(run).is_some() && !is_left_alone;
            model.on_obstacle(obstacle, now);
            let may_stay_old = !model.is_driven || model.view.state.is_suspended();
            if let Some(standing) = model.standing.take().filter(|_| may_stay_old) {
                model.on_standing(standing, now);
            }
            model.progress.clear();
        }
        for progress in &progress {
            if let Some(model) = self.models.get_mut(&progress.run)
                && model.is_driven
            {
                model.on_progress(progress);
            }
        }
        let ended = self.models.values_mut();
        runner.look_at_unfinished(journal, ended.collect()).await;
        let open = self.models.values_mut();
        runner.look_at_open_harms(open.collect()).await;
        Ok(())
    }

    /// Compares the open runs that no runner drives with their clusters' leases. What has not
    /// answered within `limit` is not checked.
    pub async fn check_owners(&mut self, runner: &Runner, journal: &JournalView, limit: Duration) {
        let is_idle = |model: &&RunModel| model.view.state.ended.is_none() && !model.is_claimed();
        let idle = self.models.values().filter(is_idle);
        let on_cluster = |model: &RunModel| {
            let state = &model.view.state;
            Some((state.run, runner.lease_cluster(state)?.to_owned()))
        };
        let idle = idle.filter(|_| !runner.is_shared()).filter_map(on_cluster);
        let idle: BTreeMap<RunId, String> = idle.collect();
        let deadline = Instant::now() + limit;
        let ask = |id: String| {
            let runner = runner.clone();
            async move {
                let left = deadline.saturating_duration_since(Instant::now());
                Some((runner.lease_within(&id, left).await?, id))
            }
        };
        let clusters: BTreeSet<String> = idle.values().cloned().collect();
        let answers = in_turns(clusters.into_iter().map(ask).collect()).await;
        let leases: BTreeMap<_, _> =
            answers.into_iter().flatten().map(|(lease, id)| (id, lease)).collect();
        let runs: Vec<RunId> = idle.keys().copied().collect();
        let mut histories: BTreeMap<RunId, Vec<Record>> = BTreeMap::new();
        for record in journal.records_of_each(&runs) {
            histories.entry(record.run).or_default().push(record);
        }
        for (run, history) in histories {
            let lease = idle.get(&run).and_then(|id| leases.get(id));
            let standing = lease.map(|lease| standing_of(run, &history, lease, None));
            if let Some(model) = self.models.get_mut(&run) {
                let now = runner.clock_of_run(&model.view.state).now();
                model.on_standing(standing.unwrap_or(RunStanding::unknown(run)), now);
            }
        }
    }

    fn fold(&mut self, runner: &Runner, journal: &JournalView, runs: &[OpenRun]) {
        let mut known = std::mem::take(&mut self.models);
        let mut stale = BTreeMap::new();
        for run in runs {
            match known.remove(&run.run) {
                Some(model) if model.view.state.next_seq >= run.next_seq => {
                    self.models.insert(run.run, model);
                }
                Some(_) | None => match self.takes_summaries.then(|| RunModel::of_summary(run)) {
                    Some(Some(model)) => _ = self.models.insert(run.run, model),
                    Some(None) | None => _ = stale.insert(run.run, run),
                },
            }
        }
        let ids: Vec<RunId> = stale.keys().copied().collect();
        for record in journal.records_of_each(&ids) {
            self.apply(&record);
        }
        for (id, run) in stale {
            if let Some(model) = self.models.get_mut(&id) {
                model.view.state.labels.extend(run.labels.clone());
                journal.drop_settled(model);
                if Unfinished::is_possible(&model.view.state) {
                    model.hints = runner.hints(&model.view.state);
                }
            }
        }
    }

    fn apply(&mut self, record: &Record) {
        if let Some(model) = self.models.get_mut(&record.run) {
            model.apply(record);
        } else if let Some(view) = RunView::begin(record) {
            self.models.insert(record.run, RunModel::new(view));
        }
    }
}
