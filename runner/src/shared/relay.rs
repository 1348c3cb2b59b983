//! A [`WorkerHandle`] for all runs of a shared journal, on any worker.
//!
//! The relay follows etcd's watch. If this process has a worker, the relay also offers it the runs
//! that need one, and brings it the requests from its inbox.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::resume_unwind;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::MissedTickBehavior;
use windlass_engine::control::{Refusal, Request};
use windlass_engine::journal::LockOwner;
use windlass_engine::{HandleRelay, Record, RelayedCall, RunId, Update, WorkerHandle};
use windlass_etcd::{EtcdStore, InboxRequest, JournalChange};

use super::blocking::unblocked;
use super::board::{JournalBoard, NOTICES, WorkerNotice, unit_of};
use super::deliver::{RequestRules, answer, deliver, is_start};
use super::member::JournalMember;
use super::outage::JournalOutage;
use super::publish::keep_publishing;
use crate::event::RunnerEvent;
use crate::failure::{Failure, FailureClass};
use crate::runner::Runner;

const TICK: Duration = Duration::from_secs(1);

/// A watch is a reason to look, never the only one.
const POLL_EVERY: Duration = Duration::from_secs(60);

/// How long a worker that is told to stop still waits for etcd.
const STOP_GRACE: Duration = Duration::from_secs(3);

/// How long the answer to a request waits for the watch to announce its effect.
const ECHO_LIMIT: Duration = Duration::from_secs(5);

/// The worker of this process.
pub(crate) struct RelayedGroup {
    pub(crate) member: JournalMember,
    pub(crate) handle: WorkerHandle,
    /// `None` for a server, which wants all runs.
    pub(crate) wanted: Option<BTreeSet<RunId>>,
}

pub(crate) struct JournalRelay {
    store: EtcdStore,
    rules: RequestRules,
    runner: Runner,
    calls: HandleRelay,
    changes: mpsc::Receiver<JournalChange>,
    board: watch::Sender<JournalBoard>,
    group: Option<RelayedGroup>,
    tasks: JoinSet<Result<RelayNews, Failure>>,
    /// Tasks that are not awaited.
    timers: JoinSet<()>,
    /// The status lines of the group's runs.
    status: watch::Sender<BTreeMap<RunId, String>>,
    /// Why etcd did not take the worker's notice.
    problem: watch::Sender<Option<String>>,
    outage: Option<JournalOutage>,
}

enum RelayNews {
    None,
    Started(RunId),
    Requests(Vec<InboxRequest>),
    /// With the runs that are no longer damaged.
    Missed(Vec<Record>, Vec<RunId>),
}

impl JournalRelay {
    /// Reads the journal. The handle announces every event from now on, once it is [run](Self::run).
    pub(crate) fn open(
        runner: &Runner,
        store: &EtcdStore,
        group: Option<RelayedGroup>,
    ) -> Result<(Self, WorkerHandle), Failure> {
        let mut board = watch::Sender::default();
        if let Some(RelayedGroup { member, wanted, .. }) = &group {
            WorkerNotice::new(member, wanted.is_none()).publish(member)?;
            board = member.0.board.clone();
            update_index(store);
        }
        let changes = store.watch()?;
        runner.shared_contexts.follow(store)?;
        board.send_replace(JournalBoard::of_runs(store)?);
        let (calls, handle) = HandleRelay::new();
        let relay = Self {
            store: store.clone(),
            rules: runner.request_rules(),
            runner: runner.clone(),
            calls,
            changes,
            board,
            group,
            tasks: JoinSet::new(),
            timers: JoinSet::new(),
            status: watch::Sender::default(),
            problem: watch::Sender::default(),
            outage: None,
        };
        Ok((relay, handle))
    }

    /// The open runs. Any later one is offered to a server.
    pub(crate) fn open_runs(&self) -> Vec<RunId> {
        self.board.borrow().open.keys().copied().collect()
    }

    /// Returns when `stop` completes, or when all handles are gone. A watch that fails permanently
    /// stops the group.
    pub(crate) async fn run(mut self, stop: impl Future<Output = ()>) -> Result<(), Failure> {
        let mut own = self.group.as_ref().map(|group| group.handle.watch());
        let relayed = tokio::select! {
            () = stop => Ok(()),
            relayed = self.relay(&mut own) => relayed,
        };
        while let Some(update) = own.as_mut().and_then(|own| own.try_recv().ok()) {
            self.on_own_update(update);
        }
        self.timers.abort_all();
        // A request that was recorded last is still answered.
        let answered = async { while self.tasks.join_next().await.is_some() {} };
        drop(tokio::time::timeout(STOP_GRACE, answered).await);
        if relayed.is_err() {
            self.stop_group();
            self.store.stop_waiting();
        }
        relayed
    }

    async fn relay(
        &mut self,
        own: &mut Option<broadcast::Receiver<Update>>,
    ) -> Result<(), Failure> {
        self.sync().await?;
        self.start_publishing();
        let member = self.group.as_ref().map(|group| group.member.clone());
        let mut ticks = tokio::time::interval(TICK);
        let mut polls = tokio::time::interval(POLL_EVERY);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
        polls.reset();
        loop {
            tokio::select! {
                call = self.calls.next() => match call {
                    Some(call) => self.on_call(call),
                    None => return Ok(()),
                },
                change = self.changes.recv() => self.on_change(change.ok_or_else(watch_ended)?)?,
                // The watch brings the events that a lag has lost.
                Some(update) = async { Some(own.as_mut()?.recv().await) } => {
                    if let Ok(update) = update { self.on_own_update(update) }
                }
                Some(()) = async {
                    member.as_ref()?.0.claimed.notified().await;
                    Some(())
                } => self.read_inboxes(),
                Some(ended) = self.tasks.join_next() => match ended {
                    Ok(Ok(news)) => self.on_news(news),
                    Ok(Err(failure)) => self.runner.report(RunnerEvent::JournalCallFailed(&failure)),
                    Err(error) => resume_unwind(error.into_panic()),
                },
                _ = ticks.tick() => self.check_outage(),
                _ = polls.tick(), if self.outage != Some(JournalOutage::Away) => self.poll(),
            }
        }
    }

    /// Reads the present claims and notices. Only a stop does not wait for that.
    async fn sync(&mut self) -> Result<(), Failure> {
        let mut waiting = Vec::new();
        loop {
            tokio::select! {
                Some(call) = self.calls.next() => if matches!(call, RelayedCall::Stop) {
                    self.on_call(call);
                } else {
                    waiting.push(call);
                },
                change = self.changes.recv() => {
                    let change = change.ok_or_else(watch_ended)?;
                    if matches!(change, JournalChange::Synced) {
                        break;
                    }
                    self.on_change(change)?;
                }
            }
        }
        for call in waiting {
            self.on_call(call);
        }
        Ok(())
    }

    fn start_publishing(&mut self) {
        let Some(group) = &self.group else { return };
        let publishing = keep_publishing(
            group.member.clone(),
            group.handle.clone(),
            WorkerNotice::new(&group.member, group.wanted.is_none()),
            self.status.subscribe(),
            self.problem.clone(),
        );
        self.timers.spawn(publishing);
    }

    fn on_call(&mut self, call: RelayedCall) {
        // A caller may be gone before its reply.
        match call {
            RelayedCall::Send(request, reply) => self.send(*request, reply),
            RelayedCall::Offer(run) => self.want(run),
            RelayedCall::Progress(reply) => drop(reply.send(self.board.borrow().progress())),
            RelayedCall::Undriven(reply) => drop(reply.send(self.undriven())),
            RelayedCall::Stop if self.group.is_none() => {}
            RelayedCall::Stop => {
                self.stop_group();
                let store = self.store.clone();
                self.timers.spawn(async move {
                    tokio::time::sleep(STOP_GRACE).await;
                    store.stop_waiting();
                });
            }
        }
    }

    fn stop_group(&self) {
        if let Some(group) = &self.group {
            group.handle.stop();
        }
    }

    fn undriven(&self) -> BTreeMap<RunId, Option<String>> {
        self.board.borrow().undriven_in(&self.store, self.outage)
    }

    fn send(&mut self, request: Request, reply: oneshot::Sender<Result<(), Refusal>>) {
        let store = self.store.clone();
        let rules = self.rules.clone();
        let own = self.group.as_ref();
        let own = own.map(|group| (group.member.clone(), group.handle.clone()));
        let mut board = self.board.subscribe();
        self.tasks.spawn(async move {
            let run = request.run;
            let own = own.as_ref().map(|(member, group)| (member, group));
            let answer = deliver(&store, &rules, own, &request).await?;
            let is_new = answer.is_ok() && is_start(&request);
            // The answer stands even if its effect is announced later.
            let is_followed = answer.is_ok() || board.borrow().last_seq(run) > 0;
            if is_followed && let Ok(Some(stored)) = unblocked(move || store.run(run)).await {
                let echo = board.wait_for(|board| board.last_seq(run) >= stored.head.last_seq);
                drop(tokio::time::timeout(ECHO_LIMIT, echo).await);
            }
            drop(reply.send(answer));
            Ok(if is_new { RelayNews::Started(run) } else { RelayNews::None })
        });
    }

    fn want(&mut self, run: RunId) {
        if let Some(group) = &mut self.group {
            if let Some(wanted) = &mut group.wanted {
                wanted.insert(run);
            }
            group.handle.offer(run);
        }
    }

    fn on_change(&mut self, change: JournalChange) -> Result<(), Failure> {
        match change {
            JournalChange::Recorded { record, .. } => self.on_stored(record),
            JournalChange::Removed(run) => self.board.send_modify(|board| {
                board.open.remove(&run);
                board.last_seq.remove(&run);
            }),
            JournalChange::Claim { unit, holder } => self.on_claim(unit, holder),
            JournalChange::Value { key, text } if key.starts_with(NOTICES) => {
                self.on_notice(&key, text.as_deref());
            }
            JournalChange::Value { key, text } => {
                self.runner.shared_contexts.on_value(&key, text.as_deref());
            }
            JournalChange::Synced => {}
            JournalChange::Request(request) => self.on_request(request),
            JournalChange::Failed(error) => return Err(error.into()),
        }
        Ok(())
    }

    /// A run that changes without a claim was given a request, and may be able to continue.
    fn on_stored(&self, record: Record) {
        let run = record.run;
        self.announce(Arc::new(record));
        self.offer_if_unclaimed(run);
    }

    fn offer_if_unclaimed(&self, run: RunId) {
        let board = self.board.borrow();
        let state = board.open.get(&run);
        if let Some(group) = &self.group
            && group.wanted.as_ref().is_none_or(|runs| runs.contains(&run))
            && state.is_some_and(|state| board.holder_of(state).is_none())
        {
            group.handle.offer(run);
        }
    }

    fn announce(&self, record: Arc<Record>) {
        let run = record.run;
        if record.event.ends_run() {
            self.status.send_modify(|status| drop(status.remove(&run)));
        }
        if self.board.send_if_modified(|board| board.apply(&record)) {
            self.calls.announce(Update::Recorded(record));
        }
    }

    fn on_own_update(&self, update: Update) {
        match update {
            Update::Recorded(record) => self.announce(record),
            Update::Status { run, ref text } => {
                self.status.send_modify(|status| drop(status.insert(run, text.clone())));
                self.calls.announce(update);
            }
            Update::Progress(_) => self.calls.announce(update),
        }
    }

    fn on_claim(&self, unit: String, holder: Option<LockOwner>) {
        if let Some(holder) = holder {
            return self.board.send_modify(|board| drop(board.claims.insert(unit, holder)));
        }
        let mut last = None;
        self.board.send_modify(|board| last = board.claims.remove(&unit));
        let Some(group) = &self.group else { return };
        // A worker in the foreground releases a cluster when it is done with it.
        let was_own = last.is_some_and(|holder| group.member.is_own(&holder));
        let wants = |run: &RunId| {
            let wanted = group.wanted.as_ref();
            wanted.is_none_or(|runs| !was_own && runs.contains(run))
        };
        for (run, state) in &self.board.borrow().open {
            if wants(run) && !state.is_suspended() && unit_of(state) == unit {
                group.handle.offer(*run);
            }
        }
    }

    fn on_notice(&self, key: &str, text: Option<&str>) {
        let mut before = None;
        self.board.send_modify(|board| before = board.set_notice(key.to_owned(), text));
        let is_own = |group: &RelayedGroup| key.starts_with(&group.member.notice_key());
        let board = self.board.borrow();
        let notice = board.notices.get(key);
        let Some(notice) = notice.filter(|_| !self.group.as_ref().is_some_and(is_own)) else {
            return;
        };
        // A server that stands by tries the clusters that their holder is cut off from.
        let was_cut_off = before.as_ref().map(|it| &it.reachability.cut_off);
        let cut_off = notice.reachability.cut_off.iter();
        for unit in cut_off.filter(|unit| was_cut_off.is_none_or(|it| !it.contains(*unit))) {
            let server = self.group.as_ref().filter(|group| group.wanted.is_none());
            let run = board.open.values().find(|run| unit_of(run) == *unit);
            if let Some((server, run)) = server.zip(run) {
                server.handle.offer(run.run);
            }
        }
        let (progress, status) =
            before.map_or_else(Default::default, |notice| (notice.progress, notice.status));
        for new in notice.progress.iter().filter(|one| !progress.contains(one)) {
            self.calls.announce(Update::Progress(new.clone()));
        }
        for (&run, text) in &notice.status {
            if status.get(&run) != Some(text) {
                let text = text.clone();
                self.calls.announce(Update::Status { run, text });
            }
        }
    }

    fn on_request(&mut self, request: InboxRequest) {
        let Some(group) = &self.group else { return };
        let member = group.member.clone();
        let handle = group.handle.clone();
        let rules = self.rules.clone();
        self.tasks.spawn(async move {
            answer(&member, &handle, &rules, request).await?;
            Ok(RelayNews::None)
        });
    }

    fn read_inboxes(&mut self) {
        let Some(group) = &self.group else { return };
        let session = group.member.session().clone();
        let units = group.member.units();
        self.tasks.spawn(unblocked(move || {
            let mut requests = Vec::new();
            for unit in &units {
                requests.extend(session.requests(unit)?);
            }
            Ok(RelayNews::Requests(requests))
        }));
    }

    fn poll(&mut self) {
        self.read_inboxes();
        let store = self.store.clone();
        let board = self.board.subscribe();
        let is_worker = self.group.is_some();
        self.tasks.spawn(unblocked(move || {
            let mut missed = Vec::new();
            let mut repaired = Vec::new();
            for run in store.damaged_runs().into_keys() {
                repaired.extend(store.damage_of(run)?.is_none().then_some(run));
            }
            let damaged = store.damaged_runs();
            if is_worker {
                update_index(&store);
            }
            let open: Vec<RunId> = board.borrow().open.keys().copied().collect();
            for head in store.open_heads(&open)? {
                let known = board.borrow().last_seq(head.run);
                if head.last_seq > known && !damaged.contains_key(&head.run) {
                    let history = store.history(head.run)?.into_iter();
                    missed.extend(history.filter(|record| record.seq > known));
                }
            }
            Ok(RelayNews::Missed(missed, repaired))
        }));
    }

    fn on_news(&mut self, news: RelayNews) {
        match news {
            RelayNews::None => {}
            RelayNews::Started(run) => self.want(run),
            RelayNews::Requests(all) => all.into_iter().for_each(|one| self.on_request(one)),
            RelayNews::Missed(all, repaired) => {
                for one in all {
                    self.on_stored(one);
                }
                for run in repaired {
                    self.offer_if_unclaimed(run);
                }
            }
        }
    }

    fn check_outage(&mut self) {
        let Some(group) = &self.group else { return };
        let outage = group.member.outage();
        if outage == std::mem::replace(&mut self.outage, outage) {
            return;
        }
        let address = self.store.address();
        let Some(outage) = outage else {
            let journal = &address.to_string();
            return self.runner.report(RunnerEvent::JournalAnswers { journal });
        };
        let problem = self.problem.borrow();
        self.runner.report(RunnerEvent::JournalStalled {
            outage: &outage.failure(address),
            cause: problem.as_deref().filter(|_| outage == JournalOutage::Away),
        });
    }
}

/// Reads are right without it, and the next one reports what is wrong with etcd.
fn update_index(store: &EtcdStore) {
    if let Err(error) = store.update_index() {
        tracing::debug!("the index of open runs stays behind: {error}");
    }
}

fn watch_ended() -> Failure {
    Failure::new(
        FailureClass::Unavailable,
        "the watch of the journal in etcd has ended",
        "check etcd with `etcdctl endpoint health`, then retry; no progress was lost",
    )
}
