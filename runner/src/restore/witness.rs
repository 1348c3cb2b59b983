//! Puts the positions of runs on their clusters' leases, and compares histories with them.
//!
//! A fleet has no lease. Those of its first clusters keep what a person has decided about it.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use windlass_cluster::Cluster;
use windlass_cluster::lease::{self, RunPositions};
use windlass_engine::journal::{
    Journal, JournalError, LockOwner, OperationalNote, RecoveryNote, RunHead,
};
use windlass_engine::{Clock as _, Event, NewEvent, OpenRun, Record, RunId, SystemClock};
use windlass_history::run::fleet_input::fleet_input;
use windlass_history::run::kind::is_watch;
use windlass_history::run::overtaken::Expectation;
use windlass_history::run::recorded::is_restore_check;
use windlass_workflows::login::LoginEnd;

use super::course::{RunCourse, RunPosition};
use crate::connect::look::{unanswered, within};
use crate::drive::claim::ClusterClaim;
use crate::drive::login::LoginKeeper;
use crate::drive::lookout::Lookout;
use crate::drive::ownership::Ownership;
use crate::failure::{Failure, FailureClass, restored};
use crate::host::identity::hostname;
use crate::owner::HistoryKeeper;
use crate::runner::{Runner, RunnerFuture};
use crate::stops::{RunWord, StopKeeper};

/// How long a cluster that is not being driven gets to answer.
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// How many of a fleet's clusters keep its position. Each claim of the fleet asks them all.
const MOST_WITNESSES: usize = 16;

/// The journal of one cluster's worker, which reads each run's history before it acts.
pub(crate) struct WitnessedJournal {
    journal: Box<dyn Journal>,
    runner: Runner,
    /// `None` for a fleet.
    positions: Option<RunPositions>,
    stops: Option<StopKeeper>,
    login: Option<LoginKeeper>,
    lookout: Option<Lookout>,
    keeper: Option<HistoryKeeper>,
    /// Boxed, because the map has room for eleven, and mostly one entry.
    runs: BTreeMap<RunId, Box<RunCourse>>,
}

impl WitnessedJournal {
    pub(crate) fn around(
        journal: Box<dyn Journal>,
        runner: Runner,
        claim: Option<&ClusterClaim>,
    ) -> Box<dyn Journal> {
        let lease = claim.and_then(|claim| claim.ownership.as_ref());
        Box::new(Self {
            journal,
            runner,
            positions: lease.map(Ownership::positions),
            stops: lease.map(|own| own.stops.clone()),
            login: lease.map(|own| own.login.clone()),
            lookout: lease.map(|own| own.lookout.clone()),
            keeper: claim.and_then(|claim| claim.keeper.clone()),
            runs: BTreeMap::new(),
        })
    }

    fn keep_history(&mut self, run: RunId) -> Result<(), JournalError> {
        let Some(keeper) = &self.keeper else {
            return Ok(());
        };
        let mut history = Vec::new();
        self.journal.replay(run, &mut |record| {
            history.push(record);
            ControlFlow::Continue(())
        })?;
        keeper.keep(history);
        Ok(())
    }

    fn note_position(&self, run: RunId, position: &RunPosition) {
        match &self.positions {
            Some(positions) => {
                positions.note(run, position.text());
                if position.is_decision() {
                    positions.publish();
                }
            }
            None if position.is_decision() => drop(tokio::spawn(self.runner.publish(run))),
            None => {}
        }
    }
}

impl Journal for WitnessedJournal {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        self.journal.append(events)?;
        for new in events {
            if matches!(&new.event, Event::RunPaused { by, .. } if is_restore_check(by)) {
                // No worker may keep a held run. A directory's notice reaches it in no other way.
                let failure = restored("another process has noticed it");
                self.runner.restore.send_replace(Some(failure));
            }
            let Some(course) = self.runs.get_mut(&new.run) else {
                continue;
            };
            if let Some(stops) = &self.stops {
                stops.note(new.run, new.at, &new.event);
            }
            if let Some(login) = &self.login {
                login.note(new.run, &new.event);
            }
            if let Some(lookout) = &self.lookout {
                lookout.note(new.run, new.at, &new.event);
            }
            let before = course.position;
            course.apply(new.seq, new.at, &new.event);
            let position = course.position;
            if position != before {
                self.note_position(new.run, &position);
            }
            if new.event.ends_run() {
                self.runs.remove(&new.run);
                self.keep_history(new.run)?;
            }
        }
        Ok(())
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        if self.runs.contains_key(&run) {
            return self.journal.replay(run, each);
        }
        let witness = self.positions.as_ref().and_then(|it| it.on_lease(run));
        let witness = witness.as_deref().and_then(RunPosition::parse);
        let mut course = RunCourse::against(witness);
        let mut word = RunWord::new(run);
        let mut expected = Expectation::default();
        let mut login_end = None;
        let mut is_open = false;
        let mut wanted = ControlFlow::Continue(());
        self.journal.replay(run, &mut |record| {
            course.apply(record.seq, record.at, &record.event);
            word.apply(record.at, &record.event);
            expected.apply(&record.event);
            login_end = LoginEnd::of(&record.event).or(login_end);
            is_open = !record.event.ends_run();
            if wanted.is_continue() {
                wanted = each(record);
            }
            ControlFlow::Continue(())
        })?;
        if !is_open {
            return Ok(());
        }
        if self.runner.refuse_stale(run, &course, witness).is_err() {
            // To the engine, a run that has gone on without this journal is another writer's.
            let owner =
                LockOwner { pid: std::process::id(), host: hostname(), since: SystemClock.now() };
            return Err(JournalError::Locked { owner });
        }
        self.note_position(run, &course.position);
        self.runs.insert(run, Box::new(course));
        if let Some(stops) = &self.stops {
            stops.add(run, word);
        }
        if let Some(login) = &self.login {
            login.add(run, login_end);
        }
        if let Some(lookout) = &self.lookout {
            lookout.add(run, expected);
        }
        Ok(())
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        self.journal.runs()
    }

    fn note(&mut self, note: OperationalNote) {
        self.journal.note(note);
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        self.journal.notes(run)
    }

    fn incarnation(&self) -> u64 {
        self.journal.incarnation()
    }

    fn recovery(&self) -> &[RecoveryNote] {
        self.journal.recovery()
    }

    fn stored_bytes(&self, event: &Event) -> usize {
        self.journal.stored_bytes(event)
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        self.journal.close()
    }
}

impl Runner {
    fn refuse_stale(
        &self,
        run: RunId,
        course: &RunCourse,
        witness: Option<RunPosition>,
    ) -> Result<(), Failure> {
        let Some(witness) = witness.filter(|_| course.is_stale()) else {
            return Ok(());
        };
        let sign = format!("its cluster's lease says that run {run:#} {witness}");
        Err(self.notice_restore(&sign, course.was_held_since(&witness).then_some(run)))
    }

    /// Fails if the fleet is removed during the read, since an empty history looks like a restore.
    fn history_to_compare(&self, fleet: RunId) -> Result<Vec<Record>, Failure> {
        Ok(self.view()?.records_of(fleet).collect::<Result<_, _>>()?)
    }

    /// Fails if the lease knows more of one of the cluster's open runs than the journal.
    pub(crate) fn refuse_stale_runs(&self, positions: &RunPositions) -> Result<(), Failure> {
        for run in self.view()?.open_heads().runs.iter().map(|head| head.run) {
            let Some(witness) = positions.on_lease(run) else {
                continue;
            };
            let history = self.history(run)?;
            if OpenRun::fold(&history).is_some_and(|state| !state.awaits_recovery()) {
                let witness = RunPosition::parse(&witness);
                self.refuse_stale(run, &RunCourse::of(&history, witness), witness)?;
            }
        }
        Ok(())
    }

    /// Fails if a fleet is about to start a run that its cluster has had before, or if that
    /// cluster knows of a lost decision about the fleet.
    pub(crate) async fn refuse_lost_child(
        &self,
        cluster: &Cluster,
        fleet: RunId,
        child: RunId,
    ) -> Result<(), Failure> {
        // The start reports a lease that can't be read.
        let positions = read_positions(cluster).await.unwrap_or_default();
        // Any other kind would count as the cluster's failure.
        let unavailable = |failure| Failure { kind: FailureClass::Unavailable, ..failure };
        if let Some(witness) = positions.get(&fleet).copied() {
            let course = RunCourse::of(&self.history_to_compare(fleet)?, Some(witness));
            self.refuse_stale(fleet, &course, Some(witness)).map_err(unavailable)?;
        }
        let Some(witness) = positions.get(&child) else {
            return Ok(());
        };
        if !self.sound_history(child)?.is_some_and(|it| it.is_empty()) {
            return Ok(());
        }
        let sign = format!("its cluster's lease says that run {child:#} {witness}");
        let is_known =
            RunCourse::of(&self.history_to_compare(fleet)?, None).was_held_since(witness);
        let failure = self.notice_restore(&sign, is_known.then_some(fleet));
        Err(unavailable(failure))
    }

    /// Fails if the journal has lost a decision about a fleet. Its witnesses may be away.
    pub(crate) fn refuse_stale_fleet(&self, fleet: &OpenRun) -> RunnerFuture<'static, ()> {
        let run = fleet.run;
        let clusters = (!fleet.open.is_empty()).then(|| witnesses_of(fleet));
        self.aside(move |runner| async move {
            let Some(clusters) = clusters else {
                return Ok(());
            };
            let read = |cluster: Arc<Cluster>| async move { read_positions(&cluster).await };
            let answers = runner.on_each(clusters, read).await;
            let found = answers.iter().flatten();
            let found = found.filter_map(|positions| positions.get(&run).copied());
            let history = runner.history_to_compare(run)?;
            let witness = RunPosition::furthest(&history, found);
            runner.refuse_stale(run, &RunCourse::of(&history, witness), witness)
        })
    }

    /// Connects for reading to the cluster with this id, and to no other.
    pub async fn connect_to(&self, id: &str) -> Result<Arc<Cluster>, Failure> {
        Ok(self.reach_known(id).await?.0)
    }
}

/// The clusters whose leases have a run's position, if they have a lease.
pub(super) fn witnesses_of(run: &OpenRun) -> Vec<String> {
    if is_watch(run) {
        return Vec::new();
    }
    let Some(input) = fleet_input(run) else {
        return Vec::from_iter(run.cluster.clone().filter(|id| id != Cluster::NONE));
    };
    let first = input.members().take(MOST_WITNESSES);
    first.map(|(_, member)| member.id.clone()).collect()
}

pub(super) async fn read_positions(
    cluster: &Cluster,
) -> Result<BTreeMap<RunId, RunPosition>, Failure> {
    let positions = lease::read_positions(cluster).await;
    let positions = positions.map_err(|error| unanswered(&error))?.into_iter();
    let parse = |(run, text): (RunId, String)| Some((run, RunPosition::parse(&text)?));
    Ok(positions.filter_map(parse).collect())
}

pub(super) async fn answered<T>(
    call: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    within(ANSWER_LIMIT, call).await
}
