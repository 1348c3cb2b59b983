//! Several workers on one journal, behind one handle.

use std::collections::BTreeMap;
use std::panic::resume_unwind;
use std::sync::Arc;

use futures::FutureExt as _;
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinSet};

use crate::archive::{ImportError, import_run};
use crate::control::{Action, DecisionContext, Refusal, Request, decide};
use crate::event::{Event, NewEvent, Record};
use crate::ids::RunId;
use crate::journal::{Journal, JournalError, MAX_PAYLOAD_BYTES};
use crate::state::OpenRun;
use crate::stored_run::StoredRun;
use crate::time::Clock;
use crate::worker::mailbox::{Mailbox, mailbox};
use crate::worker::shared_journal::{JournalShare, RunDriver};
use crate::worker::updates::Updates;
use crate::worker::{Message, Progress, Update, Worker, WorkerError, WorkerHandle, WorkerReport};
use crate::workflow::Registry;

/// Lets one process drive runs that act on different systems. Each system gets a [`Worker`] with
/// its own activities, clock and options, which starts and stops without the others.
///
/// The group's [handle](Self::handle) reaches every run. A request goes to the run's worker, or is
/// recorded by the group if the run has none. Nothing happens unless [`next`](Self::next) is polled.
pub struct WorkerGroup {
    journal: JournalShare,
    registry: Registry,
    clock_of: ClockOfCluster,
    mailbox: Mailbox,
    handle: WorkerHandle,
    members: BTreeMap<Arc<str>, GroupMember>,
    workers: JoinSet<(Arc<str>, Result<WorkerReport, WorkerError>)>,
    /// Yields the requests that a stopping worker did not take.
    forwards: JoinSet<Option<(WorkerHandle, Message)>>,
    obstacles: BTreeMap<RunId, String>,
    is_stopping: bool,
}

type ClockOfCluster = Box<dyn Fn(Option<&str>) -> Arc<dyn Clock> + Send>;
type RequestReply = oneshot::Sender<Result<(), Refusal>>;

struct GroupMember {
    handle: WorkerHandle,
    /// Requests that wait until it has stopped.
    deferred: Vec<Message>,
}

/// Something that the owner of a [`WorkerGroup`] must act on.
#[derive(Debug)]
pub enum GroupEvent {
    /// A run was created, or [offered](WorkerHandle::offer), and has no worker.
    Offered(Box<OpenRun>),
    /// A request was recorded for a run that has no worker.
    Changed(Box<OpenRun>),
    /// A worker has returned, and its open runs have no worker now.
    WorkerEnded {
        /// The worker's name.
        name: String,
        /// The last state of its runs.
        report: WorkerReport,
    },
    /// A worker was refused by the journal with [`JournalError::Locked`], because another writer has
    /// taken its runs over. Their state must be read again.
    WorkerFenced {
        /// The worker's name.
        name: String,
    },
    /// [`WorkerHandle::stop`] was called, and all workers were told to stop.
    Stopping,
}

impl WorkerGroup {
    /// `registry` judges the requests for runs without a worker; its activities never run.
    /// `clock_of` gives the clock for the runs of a cluster.
    pub fn new(
        journal: Box<dyn Journal>,
        registry: Registry,
        clock_of: impl Fn(Option<&str>) -> Arc<dyn Clock> + Send + 'static,
    ) -> Result<Self, JournalError> {
        let (sender, mailbox) = mailbox();
        Ok(Self {
            journal: JournalShare::new(journal)?,
            registry,
            clock_of: Box::new(clock_of),
            mailbox,
            handle: WorkerHandle { mailbox: sender, updates: Updates::default() },
            members: BTreeMap::new(),
            workers: JoinSet::new(),
            forwards: JoinSet::new(),
            obstacles: BTreeMap::new(),
            is_stopping: false,
        })
    }

    /// A handle for all runs of the journal.
    pub fn handle(&self) -> WorkerHandle {
        self.handle.clone()
    }

    /// A run's state, from the journal.
    pub fn state(&mut self, run: RunId) -> Result<Option<OpenRun>, JournalError> {
        let state = StoredRun::read(&mut self.journal, run)?.map(|stored| stored.state);
        // In a journal with several writers, it may have started or ended elsewhere.
        let open = &mut self.journal.lock().open;
        if state.as_ref().is_some_and(|state| state.ended.is_none()) {
            open.entry(run).or_insert(RunDriver::Unassigned);
        } else {
            open.remove(&run);
        }
        Ok(state)
    }

    /// Appends what the journal lacks of a history, as [`import_run`] does, and tells the watchers.
    /// Returns the run's state. A run that has a worker is left as it is.
    pub fn import(&mut self, history: Vec<Record>) -> Result<Option<OpenRun>, ImportError> {
        let run = history.first().ok_or(ImportError::Empty)?.run;
        if self.worker_of(run).is_none() {
            let new = import_run(&mut self.journal, history.clone())?;
            let known = history.len() - new;
            for record in history.into_iter().skip(known) {
                self.handle.updates.send(Update::Recorded(Arc::new(record)));
            }
        }
        Ok(self.state(run)?)
    }

    /// Spawns a worker for these runs, and returns its own handle. `make` sets it up on its share of
    /// the journal. The name must differ from those of the running workers.
    pub fn spawn(
        &mut self,
        name: &str,
        runs: &[RunId],
        make: impl FnOnce(Box<dyn Journal>) -> Worker,
    ) -> WorkerHandle {
        let name: Arc<str> = name.into();
        for run in runs {
            self.assign(*run, RunDriver::Member(name.clone()));
        }
        let mut worker = make(Box::new(self.journal.for_member(name.clone())));
        worker.updates = self.handle.updates.clone();
        let handle = worker.handle();
        let member = GroupMember { handle: handle.clone(), deferred: Vec::new() };
        self.members.insert(name.clone(), member);
        let running = Box::new(worker).run_boxed();
        self.workers.spawn(running.map(|report| (name, report)));
        handle
    }

    /// Gives a running worker another run. If it returns first, its report lacks the run.
    pub fn add(&mut self, name: &str, run: RunId) {
        if let Some((name, member)) = self.members.get_key_value(name).filter(|_| !self.is_stopping)
        {
            self.assign(run, RunDriver::Member(name.clone()));
            member.handle.offer(run);
        }
    }

    /// Notes that a run has a worker or will get one, and what is in the way; see
    /// [`WorkerHandle::undriven`].
    pub fn expect(&mut self, run: RunId, obstacle: Option<String>) {
        self.assign(run, RunDriver::Expected);
        match obstacle {
            Some(obstacle) => self.obstacles.insert(run, obstacle),
            None => self.obstacles.remove(&run),
        };
    }

    /// Whether no worker runs and no request is waiting.
    pub fn is_idle(&self) -> bool {
        self.members.is_empty() && self.mailbox.is_empty() && self.forwards.is_empty()
    }

    /// Serves the handle until there is something to report. `None` means that a message was
    /// handled without news. Cancel safe.
    ///
    /// # Errors
    /// Any other journal error of any worker. Drop the group then, which ends its workers.
    pub async fn next(&mut self) -> Result<Option<GroupEvent>, WorkerError> {
        tokio::select! {
            biased;
            Some(ended) = self.workers.join_next() => self.on_worker_ended(ended).map(Some),
            Some(forwarded) = self.forwards.join_next() => {
                if let Ok(Some((worker, message))) = forwarded {
                    self.defer(&worker, message);
                }
                Ok(None)
            }
            Some(message) = self.mailbox.recv() => Ok(self.on_message(message)?),
        }
    }

    /// Closes the journal. Call it when no worker runs.
    pub fn close(self) -> Result<(), JournalError> {
        self.journal.close_for_all()
    }

    /// A run stays with its worker until that has returned.
    fn assign(&self, run: RunId, driver: RunDriver) {
        match self.journal.lock().open.get_mut(&run) {
            None | Some(RunDriver::Member(_)) => {}
            Some(known) => *known = driver,
        }
    }

    fn worker_of(&self, run: RunId) -> Option<WorkerHandle> {
        let Some(RunDriver::Member(name)) = self.journal.lock().open.get(&run).cloned() else {
            return None;
        };
        self.members.get(&name).map(|member| member.handle.clone())
    }

    fn on_worker_ended(
        &mut self,
        ended: Result<(Arc<str>, Result<WorkerReport, WorkerError>), JoinError>,
    ) -> Result<GroupEvent, WorkerError> {
        let (name, report) = ended.unwrap_or_else(|error| resume_unwind(error.into_panic()));
        let gone = RunDriver::Member(name.clone());
        for driver in self.journal.lock().open.values_mut() {
            if *driver == gone {
                *driver = RunDriver::Unassigned;
            }
        }
        let member = self.members.remove(&name);
        for message in member.into_iter().flat_map(|member| member.deferred) {
            self.requeue(message);
        }
        let name = name.to_string();
        match report {
            Err(WorkerError::Journal(JournalError::Locked { .. })) => {
                Ok(GroupEvent::WorkerFenced { name })
            }
            report => Ok(GroupEvent::WorkerEnded { name, report: report? }),
        }
    }

    fn defer(&mut self, worker: &WorkerHandle, message: Message) {
        let is_it = |member: &&mut GroupMember| member.handle.mailbox.same_channel(&worker.mailbox);
        match self.members.values_mut().find(is_it) {
            Some(member) => member.deferred.push(message),
            None => self.requeue(message),
        }
    }

    fn requeue(&self, message: Message) {
        // The group itself holds the receiver.
        let _ = self.handle.mailbox.send(message);
    }

    fn on_message(&mut self, message: Message) -> Result<Option<GroupEvent>, JournalError> {
        match message {
            Message::Request { request, reply } => match self.worker_of(request.run) {
                Some(worker) => drop(self.forwards.spawn(forward(worker, request, reply))),
                None => return self.record(&request, reply),
            },
            Message::Offer(run) if self.worker_of(run).is_none() => {
                let state = self.state(run)?.filter(|state| state.ended.is_none());
                return Ok(state.map(|state| GroupEvent::Offered(Box::new(state))));
            }
            Message::AskProgress { reply } => {
                let workers = self.members.values().map(|member| member.handle.clone());
                tokio::spawn(gather_progress(workers.collect(), reply));
            }
            Message::AskUndriven { reply } => drop(reply.send(self.undriven())),
            Message::Stop => {
                self.is_stopping = true;
                self.members.values().for_each(|member| member.handle.stop());
                return Ok(Some(GroupEvent::Stopping));
            }
            // An embedding program's client needs a single worker.
            #[cfg(feature = "embed")]
            Message::Call { .. } => {}
            // These are a worker's own.
            Message::Offer(_)
            | Message::AttemptEnded { .. }
            | Message::OutcomeCheckEnded { .. }
            | Message::Progress { .. }
            | Message::Observed { .. }
            | Message::AskInFlight { .. }
            | Message::Inquiry(_)
            | Message::Looked
            | Message::Advance(_) => {}
        }
        Ok(None)
    }

    fn undriven(&self) -> BTreeMap<RunId, Option<String>> {
        let entry = |(run, driver): (&RunId, &RunDriver)| match driver {
            RunDriver::Unassigned => Some((*run, None)),
            RunDriver::Expected if self.is_stopping => Some((*run, None)),
            RunDriver::Expected | RunDriver::Member(_) => {
                Some((*run, Some(self.obstacles.get(run)?.clone())))
            }
        };
        self.journal.lock().open.iter().filter_map(entry).collect()
    }

    /// Records a request for a run that has no worker.
    fn record(
        &mut self,
        request: &Request,
        reply: RequestReply,
    ) -> Result<Option<GroupEvent>, JournalError> {
        let run = request.run;
        let state = self.state(run)?;
        let events = match self.decide(state.as_ref(), request) {
            Ok(events) => events,
            Err(refusal) => {
                // The caller may be gone.
                let _ = reply.send(Err(refusal));
                return Ok(None);
            }
        };
        let cluster = if let Action::Start { cluster, .. } = &request.what {
            cluster.as_deref()
        } else {
            state.as_ref().and_then(|state| state.cluster.as_deref())
        };
        let at = (self.clock_of)(cluster).now();
        let numbered = (state.as_ref().map_or(1, |state| state.next_seq)..).zip(events);
        let batch: Vec<NewEvent> =
            numbered.map(|(seq, event)| NewEvent { run, seq, at, event }).collect();
        match self.journal.append(&batch) {
            // Another writer has the run, and the caller learns that nothing was recorded.
            Err(JournalError::Locked { .. }) => return Ok(None),
            appended => appended?,
        }
        let _ = reply.send(Ok(()));
        let is_new = state.is_none();
        let state = batch.into_iter().fold(state, |state, new| self.announce(state, new));
        let news = if is_new { GroupEvent::Offered } else { GroupEvent::Changed };
        Ok(state.map(|state| news(Box::new(state))))
    }

    fn decide(&self, state: Option<&OpenRun>, request: &Request) -> Result<Vec<Event>, Refusal> {
        if let Action::Start { workflow, .. } = &request.what
            && self.registry.revision(workflow).is_none()
        {
            return Err(Refusal::NoSuchWorkflow { workflow: workflow.clone() });
        }
        let context = DecisionContext { registry: &self.registry, under_way: &|_| false };
        let events = decide(state, request, &context)?;
        if events.iter().any(|event| self.journal.stored_bytes(event) > MAX_PAYLOAD_BYTES) {
            return Err(Refusal::TooLong { what: "request".to_owned(), limit: MAX_PAYLOAD_BYTES });
        }
        Ok(events)
    }

    /// Tells the watchers of an event, and returns the state after it.
    fn announce(&self, state: Option<OpenRun>, new: NewEvent) -> Option<OpenRun> {
        let NewEvent { run, seq, at, event } = new;
        let record = Arc::new(Record { global: 0, run, seq, at, event });
        self.handle.updates.send(Update::Recorded(record.clone()));
        let Some(mut state) = state else {
            return OpenRun::begin(&record);
        };
        state.apply(&record);
        Some(state)
    }
}

/// Returns the request if the worker is stopping, and so has not recorded it.
fn forward(
    worker: WorkerHandle,
    request: Box<Request>,
    reply: RequestReply,
) -> impl Future<Output = Option<(WorkerHandle, Message)>> {
    let (relay, answer) = oneshot::channel();
    // Sent now, so that requests keep their order. A failure shows as a missing answer.
    let _ = worker.mailbox.send(Message::Request { request: request.clone(), reply: relay });
    async move {
        match answer.await {
            Err(_) | Ok(Err(Refusal::NoSuchRun { .. })) => {
                Some((worker, Message::Request { request, reply }))
            }
            Ok(answer) => {
                let _ = reply.send(answer);
                None
            }
        }
    }
}

async fn gather_progress(workers: Vec<WorkerHandle>, reply: oneshot::Sender<Vec<Progress>>) {
    let mut all = Vec::new();
    for worker in workers {
        // A worker that has stopped has nothing in progress.
        all.extend(worker.progress().await.unwrap_or_default());
    }
    let _ = reply.send(all);
}
