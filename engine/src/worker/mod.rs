//! The worker: one event loop that linearises everything which happens to the runs of a journal.
//!
//! In each turn it takes what has arrived, turns it into events, commits them with one sync, and
//! only then acts.

mod attempts;
mod barrier;
mod blocking;
#[cfg(feature = "embed")]
mod calls;
mod check;
mod deadlines;
mod event_loop;
mod family;
mod group;
mod hibernation;
mod hook;
mod intake;
mod keep;
mod linger;
mod load;
mod lookout;
mod mailbox;
mod metrics;
mod options;
mod outage;
mod outcome;
mod progress;
mod relay;
mod shared_journal;
mod step_runtime;
mod updates;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use tokio::sync::{broadcast, oneshot};

pub use group::{GroupEvent, WorkerGroup};
pub use hibernation::Hibernation;
pub use hook::{AttemptHook, AttemptInfo, Before};
pub use metrics::Metric;
pub(crate) use metrics::MetricsHook;
pub use options::{Until, WorkerOptions};
pub use relay::{HandleRelay, RelayedCall};

pub use crate::activity::Progress;
use crate::context::{ActivityOptions, Policy};
use crate::control::{Refusal, Request};
#[cfg(feature = "embed")]
use crate::embed::{CallResult, ClientCall};
use crate::event::{NewEvent, Record};
use crate::ids::{CommandId, RunId, RunMap};
use crate::journal::{Journal, JournalError};
use crate::json::Json;
use crate::origin::{Lineages, Origin};
use crate::replay::ReplayMachine;
use crate::state::OpenRun;
use crate::time::{Clock, Timestamp};
use crate::workflow::Registry;
use deadlines::Deadlines;
use mailbox::{Mailbox, MailboxSender, mailbox};
use progress::LastProgress;
use updates::Updates;

/// Why a worker stopped early. Nothing acknowledged is lost.
#[derive(Debug, thiserror::Error)]
pub enum WorkerError {
    /// The journal failed; no unrecorded action was taken.
    #[error(transparent)]
    Journal(#[from] JournalError),
}

/// A worker's notification to its watchers.
#[derive(Clone, Debug)]
pub enum Update {
    /// An event was committed.
    Recorded(Arc<Record>),
    /// An attempt reported progress.
    Progress(Progress),
    /// The workflow set its status line.
    Status {
        /// The run's id.
        run: RunId,
        /// The new status line.
        text: String,
    },
}

/// Talks to a running worker; cheap to clone.
#[derive(Clone)]
pub struct WorkerHandle {
    mailbox: MailboxSender,
    updates: Updates,
}

/// The worker is gone; the request was not recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the runner has stopped")]
pub struct WorkerGone;

impl WorkerHandle {
    /// Sends a request to a run; returns once it is on disk. Spawn [`Worker::run`] first.
    pub async fn send(&self, request: Request) -> Result<Result<(), Refusal>, WorkerGone> {
        let (reply, answer) = oneshot::channel();
        let request = Box::new(request);
        self.mailbox.send(Message::Request { request, reply })?;
        answer.await.map_err(|_| WorkerGone)
    }

    #[cfg(feature = "embed")]
    pub(crate) async fn call(&self, call: ClientCall) -> Result<CallResult, WorkerGone> {
        let (reply, answer) = oneshot::channel();
        self.mailbox.send(Message::Call { call: Box::new(call), reply })?;
        answer.await.map_err(|_| WorkerGone)
    }

    /// The latest progress of in-flight attempts.
    pub async fn progress(&self) -> Result<Vec<Progress>, WorkerGone> {
        let (reply, answer) = oneshot::channel();
        self.mailbox.send(Message::AskProgress { reply })?;
        answer.await.map_err(|_| WorkerGone)
    }

    /// Asks the worker to drive an open run that it left alone so far.
    pub fn offer(&self, run: RunId) {
        // A worker that is gone drives nothing.
        let _ = self.mailbox.send(Message::Offer(run));
    }

    /// The open runs that a [`WorkerGroup`] does not drive. A run that it is trying to drive is
    /// listed only with an obstacle; the others have none. Empty for a single worker.
    pub async fn undriven(&self) -> Result<BTreeMap<RunId, Option<String>>, WorkerGone> {
        let (reply, answer) = oneshot::channel();
        self.mailbox.send(Message::AskUndriven { reply })?;
        answer.await.map_err(|_| WorkerGone)
    }

    /// Stops the worker between two events; every run stays resumable.
    pub fn stop(&self) {
        // A worker that is gone has stopped.
        let _ = self.mailbox.send(Message::Stop);
    }

    /// Subscribes to future updates. A slow watcher loses the oldest ones and never delays the
    /// worker.
    pub fn watch(&self) -> broadcast::Receiver<Update> {
        self.updates.subscribe()
    }
}

/// Drives the runs of one journal. [`Engine`](crate::Engine) sets one up and runs it for you.
pub struct Worker {
    journal: Box<dyn Journal>,
    registry: Arc<Registry>,
    clock: Arc<dyn Clock>,
    options: WorkerOptions,
    mailbox: Mailbox,
    sender: MailboxSender,
    updates: Updates,
    /// Boxed, because a map sets room for several aside, and most workers have one run.
    runs: RunMap<Box<ActiveRun>>,
    /// Runs of other clusters, left alone.
    foreign: Vec<RunId>,
    deadlines: Deadlines,
    /// Events of this turn, not yet on disk.
    batch: Vec<NewEvent>,
    /// Actions waiting for the batch to be on disk.
    after: Vec<PostCommit>,
    /// The time of this turn.
    now: Timestamp,
    stopping: bool,
    /// Whether to keep running until it has a run or gets a start request.
    awaits_first_run: bool,
    keeps_watch: bool,
    linger: Option<linger::Linger>,
    find_overtaking: Option<lookout::FindOvertaking>,
    sleeper: Option<hibernation::Sleeper>,
    outages: Option<outage::Outages>,
    ended_logins: Option<outage::Outages>,
    /// The ended runs among `runs`, oldest first.
    ended: VecDeque<RunId>,
    lineages: Lineages,
    #[cfg(feature = "embed")]
    callers: calls::Callers,
    busy: Arc<blocking::PollTracker>,
    metrics: Option<MetricsHook>,
    steps: step_runtime::StepRuntime,
}

impl Worker {
    /// Sets a worker up on an open journal; [`Worker::run`] starts it.
    pub fn new(
        journal: Box<dyn Journal>,
        mut registry: Registry,
        clock: Arc<dyn Clock>,
        options: WorkerOptions,
    ) -> Self {
        if let Err(error) = registry.check() {
            tracing::error!("{error}");
        }
        registry.program = options.program();
        let (sender, mailbox) = mailbox();
        let now = clock.now();
        Self {
            journal,
            registry: Arc::new(registry),
            clock,
            awaits_first_run: options.awaits_first_run,
            options,
            mailbox,
            sender,
            updates: Updates::default(),
            runs: RunMap::default(),
            foreign: Vec::new(),
            deadlines: Deadlines::default(),
            batch: Vec::new(),
            after: Vec::new(),
            now,
            stopping: false,
            keeps_watch: false,
            linger: None,
            find_overtaking: None,
            sleeper: None,
            outages: None,
            ended_logins: None,
            ended: VecDeque::new(),
            lineages: Lineages::default(),
            #[cfg(feature = "embed")]
            callers: calls::Callers::default(),
            busy: Arc::default(),
            metrics: None,
            steps: step_runtime::StepRuntime::default(),
        }
    }

    fn state(&self, run: RunId) -> Option<&OpenRun> {
        self.runs.get(&run)?.state()
    }

    /// A handle that talks to this worker.
    pub fn handle(&self) -> WorkerHandle {
        WorkerHandle { mailbox: self.sender.clone(), updates: self.updates.clone() }
    }
}

/// A worker's final report.
#[derive(Debug)]
pub struct WorkerReport {
    /// The final state of the runs it drove. With [`Until::Stopped`], only the last 64 ended runs
    /// are included.
    pub runs: Vec<OpenRun>,
    /// Open runs that it left alone because they are bound to another cluster.
    pub foreign: Vec<RunId>,
}

/// A run that the worker drives.
struct ActiveRun {
    /// `None` while this binary cannot replay it, or the worker hibernates.
    machine: Option<Box<ReplayMachine>>,
    /// The state, when there is no machine to hold it.
    bare: Option<OpenRun>,
    origin: Origin,
    attempts: BTreeMap<CommandId, RunningAttempt>,
    progress: BTreeMap<CommandId, LastProgress>,
    keepers: BTreeMap<String, keep::Keeping>,
    observer_memory: crate::observation::Memory,
    /// Whether this worker has seen it neither paused, parked nor cancelled.
    was_driven: bool,
    /// Whether it is an earlier worker's, and the history does not name this one yet.
    is_inherited: bool,
}

impl ActiveRun {
    fn new(machine: Option<ReplayMachine>, bare: Option<OpenRun>, origin: Origin) -> Box<Self> {
        Box::new(Self {
            machine: machine.map(Box::new),
            bare,
            origin,
            attempts: BTreeMap::new(),
            progress: BTreeMap::new(),
            keepers: BTreeMap::new(),
            observer_memory: Arc::default(),
            was_driven: false,
            is_inherited: false,
        })
    }

    /// Whether a step has to wait because the run is paused or parked.
    fn holds_back(&self, command: CommandId) -> bool {
        let is_suspended = self.state().is_some_and(OpenRun::is_suspended);
        let machine = self.machine.as_ref();
        is_suspended && machine.is_none_or(|it| it.holds_back(&it.options(command)))
    }

    fn is_coming_to_rest(&self) -> bool {
        let machine = self.machine.as_ref();
        machine.is_some_and(|it| it.is_coming_to_rest())
    }

    fn policy(&self, command: CommandId) -> Policy {
        self.machine.as_ref().map_or_default(|machine| machine.options(command))
    }

    fn state(&self) -> Option<&OpenRun> {
        self.machine.as_ref().map(|machine| &machine.state).or(self.bare.as_ref())
    }

    /// The workflow's limits. A user's override applies to attempts, but not to outcome checks.
    fn options(&self, command: CommandId, checking_outcome: bool) -> ActivityOptions {
        let mut options = self.policy(command).limits;
        let set = self
            .state()
            .and_then(|state| state.activity(command))
            .and_then(|activity| activity.timeout);
        if let (Some(timeout), false) = (set, checking_outcome) {
            options.timeout = timeout;
        }
        options
    }
}

/// An attempt or outcome check in flight.
struct RunningAttempt {
    number: u32,
    checking_outcome: bool,
    /// This worker lost a reply, so the next attempt backs off.
    lost_reply: bool,
    check_failures: u32,
    task: Option<tokio::task::AbortHandle>,
    started_at: Timestamp,
    timeout_at: Option<Timestamp>,
    heartbeat_at: Option<Timestamp>,
}

impl Drop for RunningAttempt {
    fn drop(&mut self) {
        if let Some(task) = &self.task {
            task.abort();
        }
    }
}

enum Message {
    AttemptEnded {
        run: RunId,
        command: CommandId,
        number: u32,
        result: Result<Json, crate::activity::ActivityError>,
    },
    Inquiry(Box<check::Answered>),
    OutcomeCheckEnded {
        run: RunId,
        command: CommandId,
        number: u32,
        result: outcome::OutcomeCheckResult,
    },
    Progress {
        run: RunId,
        command: CommandId,
        text: String,
        details: Option<Json>,
    },
    Observed {
        run: RunId,
        payload: Json,
    },
    Request {
        request: Box<Request>,
        reply: oneshot::Sender<Result<(), Refusal>>,
    },
    AskProgress {
        reply: oneshot::Sender<Vec<Progress>>,
    },
    AskInFlight {
        run: RunId,
        reply: oneshot::Sender<Vec<Progress>>,
    },
    AskUndriven {
        reply: oneshot::Sender<BTreeMap<RunId, Option<String>>>,
    },
    Offer(RunId),
    #[cfg(feature = "embed")]
    Call {
        call: Box<ClientCall>,
        reply: oneshot::Sender<CallResult>,
    },
    // One run moves another through the mailbox, so that a long chain of them neither recurses nor
    // starves the rest.
    Advance(RunId),
    /// A keeper has had its first look, so the worker may have reached its end.
    Looked,
    Stop,
}

/// An action to run once the batch is on disk.
enum PostCommit {
    Attempt { run: RunId, command: CommandId },
    OutcomeCheck { run: RunId, command: CommandId },
    Reply { reply: oneshot::Sender<Result<(), Refusal>>, answer: Result<(), Refusal> },
}

impl PostCommit {
    /// Whether it starts an attempt or outcome check for that command.
    fn is_of(&self, run: RunId, command: CommandId) -> bool {
        match self {
            Self::Attempt { run: r, command: c } | Self::OutcomeCheck { run: r, command: c } => {
                (*r, *c) == (run, command)
            }
            Self::Reply { .. } => false,
        }
    }
}
