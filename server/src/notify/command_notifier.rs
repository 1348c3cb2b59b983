//! The `--notify` command, which every worker runs, in the foreground or under `serve`.

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;

use tokio::task::{JoinError, JoinSet};
use windlass_engine::{Clock as _, SystemClock, Timestamp};
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::NotifyEvent;
use windlass_runner::Failure;
use windlass_runner::documents::{Document, Documents};

use super::calls::{RunNeeds, message_id};
use super::command;
use super::message::Notification;
use super::notice::{Announcement, Notice, ended};
use super::outbox::{Outbox, QueuedMessage};
use super::policy::CallPolicy;
use super::post::SendError;
use super::run_calls::{CallConditions, CallLogs};
use super::target::SEND_LIMIT;
use super::wake::WakeWatch;
use crate::metrics::SendOutcome;

/// The ends of runs that this machine has sent. Releases before 0.7 kept all their messages here.
const NOTIFIED: Document<BTreeSet<String>> = Document::new("notified.json", "delete it");

/// What this machine has sent about each open run.
const CALLS: Document<CallLogs> = Document::new("calls.json", "delete it");

/// The calls that the command has not got. The file is missing if there are none.
const OWED: Document<VecDeque<QueuedMessage>> = Document::new("owed.json", "delete it");

/// The ids of messages, and how their commands have ended.
type CommandEnds = Vec<(String, Result<(), SendError>)>;

pub struct CommandFailure {
    /// A line for the log.
    pub text: String,
    pub(super) outcome: SendOutcome,
}

/// Runs a command for each call, and repeats none if another process resumes the run. It never
/// blocks the run. A command that exits by itself has got its call, with any code, because filters
/// exit with 1. Otherwise the call stays owed, also by the next process.
pub struct CommandNotifier {
    line: Option<String>,
    policy: CallPolicy,
    store: Option<Documents>,
    notified: BTreeSet<String>,
    outbox: Outbox,
    conditions: CallConditions,
    wake: WakeWatch,
    /// A call is saved only once its command has ended, so that a crash repeats it.
    is_unsaved: bool,
    commands: JoinSet<CommandEnds>,
}

impl CommandNotifier {
    /// Without a command it only counts calls. Without a directory it remembers them in memory.
    pub fn new(line: Option<String>, policy: CallPolicy, journal_dir: Option<&Path>) -> Self {
        let store = journal_dir.map(Documents::in_directory);
        // A file that can't be read must not keep later calls from being made.
        let notified = store.as_ref().and_then(|it| it.read(&NOTIFIED).ok()?);
        let logs = store.as_ref().and_then(|it| it.read(&CALLS).ok()?);
        let owed = store.as_ref().and_then(|it| it.read(&OWED).ok()?);
        let mut outbox = Outbox::default();
        outbox.calls = logs.unwrap_or_default();
        outbox.queue = owed.unwrap_or_default();
        Self {
            line,
            policy,
            store,
            notified: notified.unwrap_or_default(),
            outbox,
            conditions: CallConditions::default(),
            wake: WakeWatch::default(),
            is_unsaved: false,
            commands: JoinSet::new(),
        }
    }

    /// Starts the command for each call that is due, and returns their events and texts.
    pub fn poll(&mut self, watched: &RunModel, now: Timestamp) -> Vec<(NotifyEvent, String)> {
        self.look(watched, RunNeeds::of(watched, now))
    }

    /// The last poll of a worker that stops while the run could go on. It holds nothing back.
    pub fn poll_stopped(
        &mut self,
        watched: &RunModel,
        now: Timestamp,
    ) -> Vec<(NotifyEvent, String)> {
        self.look(watched, RunNeeds::without_runner(watched, now))
    }

    /// The last poll of a process that has only followed the run. It holds nothing back.
    pub fn poll_last(&mut self, watched: &RunModel, now: Timestamp) -> Vec<(NotifyEvent, String)> {
        self.look(watched, RunNeeds::of(watched, now).leaving())
    }

    fn look(&mut self, watched: &RunModel, needs: RunNeeds) -> Vec<(NotifyEvent, String)> {
        let needs = self.wake.hold(watched, needs, SystemClock.now());
        self.attend(watched, &needs)
    }

    pub(super) fn attend(
        &mut self,
        watched: &RunModel,
        run: &RunNeeds,
    ) -> Vec<(NotifyEvent, String)> {
        self.conditions.note(run);
        let logs = &mut self.outbox.calls;
        let (calls, has_changed) = logs.advance(self.policy, |_| true, &self.notified, run);
        let mut messages = Vec::new();
        for call in &calls {
            if self.policy.is_grouped || call.event != NotifyEvent::Resolved {
                let message = Notification::bare(call.id.clone(), Notice::of_call(watched, call));
                messages.push((message, run.condition_of(call)));
            }
        }
        self.is_unsaved |= has_changed;
        if let Some(Announcement { key, notice }) = ended(watched) {
            logs.forget(run.run);
            self.wake.retain(|it| it != run.run);
            let id = message_id(&key);
            if self.notified.insert(key) {
                self.is_unsaved = true;
                messages.insert(0, (Notification::bare(id, notice), None));
            }
        } else {
            let (id, before) = (run.run.to_string(), self.notified.len());
            self.notified.retain(|key| !key.starts_with(&id));
            self.is_unsaved |= self.notified.len() < before;
        }
        let sent =
            messages.iter().map(|(it, _)| (it.notice.event, it.notice.text.clone())).collect();
        self.call(messages);
        self.save();
        sent
    }

    /// The results of the commands that have ended since the last call. It also starts a retry that
    /// is due.
    pub fn outcomes(&mut self) -> Vec<Result<(), CommandFailure>> {
        let mut all = Vec::new();
        while let Some(ended) = self.commands.try_join_next() {
            all.extend(self.settle(ended));
        }
        self.save();
        self.retry();
        all
    }

    /// Waits for the running commands; each has a timeout. While the command works, it also gets the
    /// calls that it is owed.
    pub async fn finish(&mut self) -> Vec<Result<(), CommandFailure>> {
        let mut all = Vec::new();
        while let Some(ended) = self.commands.join_next().await {
            let outcomes = self.settle(ended);
            let mut failures = outcomes.iter().filter_map(|it| it.as_ref().err());
            if failures.all(|it| !matches!(it.outcome, SendOutcome::Failed)) {
                self.retry();
            }
            all.extend(outcomes);
        }
        self.save();
        all
    }

    /// Runs the command for a message that outdates all earlier ones.
    pub(super) fn call_instead(&mut self, message: Notification) {
        self.outbox.queue.clear();
        self.call(vec![(message, None)]);
    }

    /// Each message comes with its condition, and stays in the outbox until the command has got it.
    fn call(&mut self, messages: Vec<(Notification, Option<String>)>) {
        if self.line.is_none() {
            return;
        }
        self.start(messages.iter().map(|(it, _)| it.clone()).collect());
        for (message, condition) in messages {
            self.outbox.push(message, condition, SystemClock.now());
        }
    }

    /// Tries one call at a time, so that a command that hangs does not pile up. A call about a run
    /// that this process has not seen is withdrawn, and that run's next runner makes it anew.
    fn retry(&mut self) {
        if self.commands.is_empty() {
            self.is_unsaved |= self.outbox.withdraw(|it| self.conditions.holds(it)) > 0;
            let due = self.outbox.due(SystemClock.now()).take(1).cloned().collect();
            self.start(due);
        }
    }

    /// Runs the command for these, in their order.
    fn start(&mut self, messages: Vec<Notification>) {
        let Some(line) = self.line.clone().filter(|_| !messages.is_empty()) else {
            return;
        };
        self.commands.spawn(async move {
            let mut ends = Vec::new();
            for Notification { id, notice, .. } in messages {
                let variables = notice.variables();
                let end = command::run("the notify command", &line, variables, &notice, SEND_LIMIT);
                ends.push((id, end.await));
            }
            ends
        });
    }

    fn settle(&mut self, ended: Result<CommandEnds, JoinError>) -> Vec<Result<(), CommandFailure>> {
        self.is_unsaved = true;
        let failure = |outcome, text| Err(CommandFailure { text, outcome });
        let ends = match ended {
            Ok(ends) => ends,
            Err(error) => {
                let text = format!("the notify command could not be run: {error}");
                return vec![failure(SendOutcome::Failed, text)];
            }
        };
        let settle = |(id, end): (String, _)| match end {
            Ok(()) => {
                self.outbox.on_delivered(&id);
                Ok(())
            }
            Err(SendError::Failed(cause)) => {
                self.outbox.on_delivered(&id);
                failure(SendOutcome::Dropped, format!("{cause}; the run continues"))
            }
            Err(error) => {
                let (outcome, text) = self.outbox.on_error(&id, error, SystemClock.now());
                failure(outcome, text)
            }
        };
        ends.into_iter().map(settle).collect()
    }

    fn save(&mut self) {
        if !self.is_unsaved || !self.commands.is_empty() {
            return;
        }
        self.is_unsaved = false;
        if let Some(Err(error)) = self.store.as_ref().map(|store| self.write(store)) {
            tracing::warn!(%error, "could not save which notifications were sent");
        }
    }

    /// What is owed comes first, so that a failure in between repeats a call, and loses none.
    fn write(&self, store: &Documents) -> Result<(), Failure> {
        if self.outbox.queue.is_empty() {
            store.remove(&OWED)?;
        } else {
            store.write(&OWED, &self.outbox.queue)?;
        }
        store.write(&CALLS, &self.outbox.calls)?;
        store.write(&NOTIFIED, &self.notified)
    }
}
