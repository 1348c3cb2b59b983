//! The loop that queues messages and sends them, one at a time for each target.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;
use tokio::time::{Instant, MissedTickBehavior};
use windlass_engine::{Clock as _, Record, RunId, SystemClock};
use windlass_history::run::recorded::ObstacleKind;
use windlass_runner::{Failure, FailureClass};

use super::calls::{RunNeeds, message_id};
use super::command_notifier::{CommandFailure, CommandNotifier};
use super::ledger::{LedgerStore, NotifyLedger};
use super::message::{Notification, announcement, is_announced, started_waves, wave_notice};
use super::notice::{Announcement, Notice};
use super::outage;
use super::post::SendError;
use super::run_calls::CallConditions;
use super::sender::NotifySender;
use super::target::{NotifyTarget, NotifyTargets};
use super::wake::WakeWatch;
use crate::metrics::{SendOutcome, WorkerMetrics};
use crate::tracker::{RunChange, TrackedRun, Tracker};

/// How often runs and retries are looked at. Some conditions arise from time alone.
const TICK: Duration = Duration::from_millis(500);

/// How long a server that stops goes on sending. The next start sends the rest.
const GRACE: Duration = Duration::from_secs(30);

/// It gives up sooner if no target has answered for this long.
const PATIENCE: Duration = Duration::from_secs(5);

/// The `--notify` command's name in metrics; no target can have it.
const COMMAND: &str = "notify.command";

/// What the server that sends has claimed in a shared journal.
const UNIT: &str = "notify";

/// How often the other servers ask for that claim.
const TURN_POLL: Duration = Duration::from_secs(2);

/// In a shared journal, an older end of a run is no news. This bounds the ledger.
const OLDEST_END: Duration = Duration::from_hours(72);

/// Why a run may never be readable again.
const LOST: [FailureClass; 2] = [FailureClass::Damaged, FailureClass::NotFound];

/// Sends notifications until `stop`. Failures to send are reported, and never end the server.
pub(crate) async fn run(
    tracker: Arc<Tracker>,
    targets: NotifyTargets,
    metrics: WorkerMetrics,
    public_url: String,
    is_stop_requested: Arc<AtomicBool>,
    stop: impl Future<Output = ()> + Send + 'static,
) -> Result<(), Failure> {
    if targets.targets.is_empty() && targets.command.is_none() {
        stop.await;
        return Ok(());
    }
    let sender = NotifySender {
        tracker: tracker.clone(),
        metrics,
        public_url,
        targets: targets.targets.into_iter().map(Arc::new).collect(),
        command: targets.command,
        policy: targets.policy,
        has_turn: Arc::default(),
        is_stop_requested,
    };
    let of_runs = tracker.drivers.aside("notifier", report_runs(sender.clone(), stop))?;
    tokio::select! {
        () = of_runs => {}
        () = outage::report(sender) => {}
    }
    Ok(())
}

async fn report_runs(sender: NotifySender, stop: impl Future<Output = ()>) {
    let tracker = sender.tracker;
    let dir = match tracker.runner().journal_dir() {
        Ok(dir) => dir.to_owned(),
        Err(failure) => {
            tracker.log(&format!("can't send notifications: {}", failure.message));
            return stop.await;
        }
    };
    let mut stop = pin!(stop);
    loop {
        let store = tokio::select! {
            store = await_turn(&tracker, &dir) => store,
            () = &mut stop => return,
        };
        sender.has_turn.store(true, Ordering::Relaxed);
        let command = sender.command.clone();
        let dispatcher = NotifyDispatcher {
            changes: tracker.subscribe(),
            is_behind: true,
            tracker: tracker.clone(),
            metrics: sender.metrics.clone(),
            public_url: sender.public_url.clone(),
            targets: sender.targets.clone(),
            command: command
                .map(|line| CommandNotifier::new(Some(line), sender.policy, Some(&dir))),
            store,
            ledger: NotifyLedger::default(),
            is_unsaved: true,
            last_problem: None,
            newcomers: BTreeSet::new(),
            is_stopping: false,
            is_stop_requested: sender.is_stop_requested.clone(),
            wake: WakeWatch::default(),
            busy: BTreeSet::new(),
            ready_at: BTreeMap::new(),
            in_flight: FuturesUnordered::new(),
        };
        if dispatcher.dispatch(stop.as_mut()).await.is_break() {
            return;
        }
        sender.has_turn.store(false, Ordering::Relaxed);
        tokio::time::sleep(TURN_POLL).await;
    }
}

/// Of the servers of a shared journal, one at a time sends.
async fn await_turn(tracker: &Tracker, dir: &Path) -> LedgerStore {
    let Some(member) = tracker.drivers.member.clone() else {
        return LedgerStore::in_directory(dir);
    };
    loop {
        // A run may have ended while no server was there to say so.
        tracker.read_ended().await;
        // The worker reports an etcd that does not answer.
        if tracker.knows_ended()
            && let Ok(Ok(claim)) = member.claim(UNIT).await
        {
            tracker.log("this server sends the notifications");
            return LedgerStore::shared(&member, claim);
        }
        tokio::time::sleep(TURN_POLL).await;
    }
}

struct NotifyDispatcher {
    tracker: Arc<Tracker>,
    metrics: WorkerMetrics,
    public_url: String,
    targets: Vec<Arc<NotifyTarget>>,
    command: Option<CommandNotifier>,
    changes: Receiver<RunChange>,
    /// Whether the journal may have events to announce.
    is_behind: bool,
    store: LedgerStore,
    ledger: NotifyLedger,
    is_unsaved: bool,
    /// A journal or ledger that keeps failing is reported once.
    last_problem: Option<String>,
    /// Targets that the ledger did not know. They are spared what the journal already holds.
    newcomers: BTreeSet<String>,
    is_stopping: bool,
    is_stop_requested: Arc<AtomicBool>,
    wake: WakeWatch,
    /// Targets with a message in flight.
    busy: BTreeSet<String>,
    /// When the pace of each target allows its next message.
    ready_at: BTreeMap<String, Instant>,
    in_flight: FuturesUnordered<BoxFuture<'static, SendAttempt>>,
}

struct SendAttempt {
    target: Arc<NotifyTarget>,
    messages: Vec<Notification>,
    result: Result<(), SendError>,
}

impl NotifyDispatcher {
    /// Breaks at `stop`, and continues if it is no longer this server's turn.
    async fn dispatch(mut self, mut stop: Pin<&mut impl Future<Output = ()>>) -> ControlFlow<()> {
        if let Err(failure) = self.load() {
            let cause = failure.message;
            self.tracker.log(&format!("notifications may be late: {cause}"));
            return ControlFlow::Continue(());
        }
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = &mut stop => break,
                Some(attempt) = self.in_flight.next() => self.settle(attempt),
                _ = ticks.tick() => {}
            }
            if self.store.is_lost() {
                return ControlFlow::Continue(());
            }
            self.advance();
        }
        if tokio::time::timeout(GRACE, self.finish()).await.is_err() {
            tracing::debug!("stopped with notifications in flight");
        }
        ControlFlow::Break(())
    }

    fn load(&mut self) -> Result<(), Failure> {
        match self.store.load()? {
            Ok(ledger) => self.ledger = ledger,
            Err(cause) => self.tracker.log(&format!(
                "{cause}; notifications start over: what the open runs need is sent again, but \
                 undelivered messages about ends and other past events are lost"
            )),
        }
        let mut known = std::mem::take(&mut self.ledger.outboxes);
        let names = self.targets.iter().map(|target| target.name.as_str());
        for name in names.chain(self.command.as_ref().map(|_| COMMAND)) {
            let outbox = known.remove(name);
            if outbox.is_none() {
                self.newcomers.insert(name.to_owned());
            }
            self.ledger.outboxes.insert(name.to_owned(), outbox.unwrap_or_default());
        }
        Ok(())
    }

    /// Queues what is new, saves, and only then sends.
    fn advance(&mut self) {
        if self.store.is_lost() || self.tracker.drivers.outage().is_some() {
            return;
        }
        let read = self.queue_events();
        self.queue_conditions();
        // Saving while behind would pass the journal's past off as news for the newcomers.
        let problem = read.and_then(|()| self.save()).err().map(|failure| failure.message);
        if let Some(problem) = problem.as_ref().filter(|_| problem != self.last_problem) {
            self.tracker.log(&format!("notifications may be late or repeated: {problem}"));
        }
        self.last_problem = problem;
        if !self.store.is_lost() {
            self.send_due();
        }
        let outcomes = self.command.as_mut().map(CommandNotifier::outcomes);
        self.count_commands(outcomes.unwrap_or_default());
        for (name, outbox) in &self.ledger.outboxes {
            self.metrics.set_outbox(name, outbox.pending(), outbox.is_disabled());
        }
    }

    async fn finish(&mut self) {
        self.is_stopping = true;
        self.advance();
        while let Ok(Some(attempt)) = tokio::time::timeout(PATIENCE, self.in_flight.next()).await {
            self.settle(attempt);
            self.advance();
        }
        if let Some(command) = &mut self.command {
            let outcomes = command.finish().await;
            self.count_commands(outcomes);
        }
    }

    /// A change only prompts a look at the journal, which alone knows the events' global numbers.
    fn queue_events(&mut self) -> Result<(), Failure> {
        loop {
            self.is_behind |= match self.changes.try_recv() {
                Ok(change) => change.record.is_some_and(|record| is_announced(&record.event)),
                Err(TryRecvError::Lagged(_)) => true,
                Err(TryRecvError::Empty | TryRecvError::Closed) => break,
            };
        }
        if !self.is_behind {
            return Ok(());
        }
        if self.store.is_shared() {
            self.catch_up_by_run()?;
        } else {
            self.catch_up()?;
        }
        self.newcomers.clear();
        self.is_behind = false;
        self.is_unsaved = true;
        Ok(())
    }

    /// A shared journal has no order over all runs, and none of its runs is adopted.
    fn catch_up_by_run(&mut self) -> Result<(), Failure> {
        let tracker = self.tracker.clone();
        let has_listener = self.newcomers.len() < self.ledger.outboxes.len();
        let open = tracker.open();
        for run in &open {
            self.announce_waves(run);
        }
        for state in tracker.ended() {
            let now = tracker.runner().clock_of(state.cluster.as_deref()).now();
            if now.since(state.last_at) > OLDEST_END {
                self.ledger.ended.remove(&state.run);
            } else if !self.ledger.ended.contains(&state.run) {
                match has_listener.then(|| self.announce_end(state.run)) {
                    // It was damaged or removed in the meantime, and must not hold up the others.
                    Some(Err(failure)) if LOST.contains(&failure.kind) => {}
                    announced => announced.unwrap_or(Ok(()))?,
                }
                self.ledger.ended.insert(state.run);
            }
        }
        let is_open = |fleet: &RunId| open.iter().any(|run| run.state().run == *fleet);
        self.ledger.waves.retain(|fleet, _| is_open(fleet));
        Ok(())
    }

    fn announce_end(&mut self, run: RunId) -> Result<(), Failure> {
        let ended = self.tracker.run(run)?;
        if let Some(end) = self.tracker.records(run)?.last() {
            self.announce_waves(&ended);
            self.announce(&ended, end);
        }
        Ok(())
    }

    fn announce_waves(&mut self, run: &TrackedRun) {
        let fleet = run.state().run;
        for position in started_waves(run) {
            if self.ledger.waves.get(&fleet) < Some(&position) {
                self.ledger.waves.insert(fleet, position);
                self.queue_event(run, wave_notice(run, position));
            }
        }
    }

    fn catch_up(&mut self) -> Result<(), Failure> {
        let mut last = 0;
        for record in self.tracker.runner().view()?.records() {
            let record = record?;
            if self.is_news(&record) {
                let run = self.tracker.run(record.run)?;
                if run.state().next_seq <= record.seq {
                    // The tracker does not have it yet; its change will prompt the next look.
                    break;
                }
                self.announce(&run, &record);
                self.ledger.through = record.global;
            }
            last = record.global;
        }
        // A journal that was restored from a backup is shorter than the ledger remembers.
        self.ledger.through = last;
        Ok(())
    }

    fn is_news(&self, record: &Record) -> bool {
        let has_listener = self.newcomers.len() < self.ledger.outboxes.len();
        record.global > self.ledger.through && is_announced(&record.event) && has_listener
    }

    fn announce(&mut self, run: &TrackedRun, record: &Record) {
        if let Some(command) = &mut self.command
            && !self.newcomers.contains(COMMAND)
        {
            command.poll(&run.watched, run.now());
        }
        self.queue_event(run, announcement(run, record));
    }

    fn queue_event(&mut self, run: &TrackedRun, announcement: Option<Announcement>) {
        let Some(Announcement { key, notice }) = announcement else {
            return;
        };
        let id = message_id(&key);
        let message = Notification::new(&self.tracker, run, id, notice, &self.public_url);
        for target in self.targets.clone() {
            if target.wants(&self.tracker, run, message.notice.event)
                && !self.newcomers.contains(&target.name)
            {
                self.queue(&target, &message, None);
            }
        }
    }

    fn queue_conditions(&mut self) {
        let open = self.tracker.open();
        // An outage that has just ended had one message, and needs none for each run.
        let mut obstacles = open.iter().filter_map(|run| run.watched.obstacle.as_ref());
        if obstacles.any(|obstacle| obstacle.kind == ObstacleKind::JournalOutage) {
            return;
        }
        let all: Vec<RunNeeds> = open.iter().map(|run| self.needs_of(run)).collect();
        self.wake.retain(|run| all.iter().any(|it| it.run == run));
        self.withdraw_outdated(&all);
        for (run, needs) in open.iter().zip(&all) {
            if let Some(command) = &mut self.command {
                command.attend(&run.watched, needs);
            }
            self.queue_calls(run, needs);
        }
        let mut ended = BTreeSet::new();
        for outbox in self.ledger.outboxes.values_mut() {
            self.is_unsaved |= !std::mem::take(&mut outbox.known).is_empty();
            ended.extend(outbox.calls.runs());
        }
        for needs in &all {
            ended.remove(&needs.run);
        }
        for run in ended {
            self.queue_last_calls(run);
        }
    }

    fn needs_of(&mut self, run: &TrackedRun) -> RunNeeds {
        let (model, now) = (&run.watched, run.now());
        // In etcd the next server takes over, with all that this one holds.
        let needs = if !self.is_stopping || self.tracker.runner().is_shared() {
            RunNeeds::of(model, now)
        } else {
            RunNeeds::at_server_exit(model, now, self.is_stop_requested.load(Ordering::SeqCst))
        };
        self.wake.hold(model, needs, SystemClock.now())
    }

    fn withdraw_outdated(&mut self, all: &[RunNeeds]) {
        let mut conditions = CallConditions::default();
        for run in all {
            conditions.note(run);
        }
        for (name, outbox) in &mut self.ledger.outboxes {
            let withdrawn = outbox.withdraw(|it| conditions.holds(it));
            if withdrawn > 0 {
                self.metrics.count_sent(name, SendOutcome::Withdrawn, withdrawn);
                self.is_unsaved = true;
            }
        }
    }

    fn queue_calls(&mut self, run: &TrackedRun, needs: &RunNeeds) {
        for target in self.targets.clone() {
            let outbox = self.ledger.outboxes.get_mut(&target.name);
            let Some(outbox) = outbox.filter(|outbox| !outbox.is_disabled()) else {
                continue;
            };
            let wants = |event| target.wants(&self.tracker, run, event);
            let (calls, has_changed) =
                outbox.calls.advance(target.policy, wants, &outbox.known, needs);
            self.is_unsaved |= has_changed;
            for call in calls {
                let condition = needs.condition_of(&call);
                let notice = Notice::of_call(&run.watched, &call);
                let url = &self.public_url;
                let message = Notification::new(&self.tracker, run, call.id, notice, url);
                self.queue(&target, &message, condition);
            }
        }
    }

    /// Queues what is still held for a run that is no longer open, and forgets the run.
    fn queue_last_calls(&mut self, id: RunId) {
        match self.tracker.run(id) {
            Ok(run) if run.state().ended.is_some() => {
                self.queue_calls(&run, &RunNeeds::of(&run.watched, run.now()));
            }
            Err(failure) if LOST.contains(&failure.kind) => {}
            // The next look tries again.
            Ok(_) | Err(_) => return,
        }
        for outbox in self.ledger.outboxes.values_mut() {
            outbox.calls.forget(id);
        }
        self.is_unsaved = true;
    }

    fn queue(&mut self, target: &NotifyTarget, message: &Notification, condition: Option<String>) {
        let name = &target.name;
        let outbox = self.ledger.outboxes.get_mut(name);
        let Some(outbox) = outbox.filter(|outbox| !outbox.is_disabled()) else {
            return self.metrics.count_sent(name, SendOutcome::Dropped, 1);
        };
        self.is_unsaved = true;
        if let Some(oldest) = outbox.push(message.clone(), condition, SystemClock.now()) {
            self.report(name, &oldest, SendOutcome::Dropped, "too many messages are waiting");
        }
    }

    fn save(&mut self) -> Result<(), Failure> {
        if self.is_unsaved {
            self.store.save(&self.ledger)?;
            self.is_unsaved = false;
        }
        Ok(())
    }

    fn send_due(&mut self) {
        let now = SystemClock.now();
        for target in &self.targets {
            let outbox = self.ledger.outboxes.get(&target.name);
            let Some(outbox) = outbox.filter(|_| !self.busy.contains(&target.name)) else {
                continue;
            };
            let most = if self.is_stopping { target.last_batch() } else { 1 };
            let messages: Vec<_> = outbox.due(now).take(most).cloned().collect();
            if messages.is_empty() {
                continue;
            }
            self.busy.insert(target.name.clone());
            let ready_at = self.ready_at.remove(&target.name);
            let target = target.clone();
            self.in_flight.push(Box::pin(async move {
                if let Some(ready_at) = ready_at {
                    tokio::time::sleep_until(ready_at).await;
                }
                let result = target.send(&messages).await;
                SendAttempt { target, messages, result }
            }));
        }
    }

    fn settle(&mut self, attempt: SendAttempt) {
        let SendAttempt { target, messages, result } = attempt;
        self.busy.remove(&target.name);
        self.ready_at.insert(target.name.clone(), Instant::now() + target.pace());
        self.is_unsaved = true;
        for message in &messages {
            let Some(outbox) = self.ledger.outboxes.get_mut(&target.name) else {
                return;
            };
            match result.clone() {
                Ok(()) => {
                    outbox.on_delivered(&message.id);
                    self.metrics.count_sent(&target.name, SendOutcome::Delivered, 1);
                }
                Err(error) => {
                    let (outcome, cause) = outbox.on_error(&message.id, error, SystemClock.now());
                    self.report(&target.name, message, outcome, &cause);
                }
            }
        }
    }

    fn report(&self, target: &str, message: &Notification, outcome: SendOutcome, cause: &str) {
        self.metrics.count_sent(target, outcome, 1);
        let event = message.notice.event.as_str();
        let run = message.notice.short_run();
        self.tracker.log(&format!("can't notify {target} ({event}, run {run}): {cause}"));
    }

    fn count_commands(&self, outcomes: Vec<Result<(), CommandFailure>>) {
        for outcome in outcomes {
            let outcome = outcome.inspect_err(|failure| self.tracker.log(&failure.text));
            let outcome = outcome.map_or_else(|it| it.outcome, |()| SendOutcome::Delivered);
            self.metrics.count_sent(COMMAND, outcome, 1);
        }
    }
}
