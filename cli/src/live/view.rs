//! Watches runs: turns updates into frames or lines, and sends the user's answers back.

mod calls;
mod exit;
mod gates;
mod log;
mod sitting;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::{MissedTickBehavior, timeout};
use windlass_engine::remote::WorkerEvent;
use windlass_engine::view::RunView;
use windlass_engine::{Clock, CommandId, Progress, Record, RunId, Timestamp, Update};
use windlass_history::local_time;
use windlass_history::report::forecast::{TimeRemaining, ends_about};
use windlass_history::report::logbook::Logbook;
use windlass_history::report::{format, person};
use windlass_history::run::labels;
use windlass_history::run::model::RunModel;
use windlass_runner::{ActiveWorker, Failure, JournalView, Runner, is_file_missing};

use self::sitting::Sitting;
use crate::live::feed::{Feed, RequestSink, stop};
use crate::live::frame;
use crate::live::notify::Notifier;
use crate::live::printed::{Printed, RecentLines};
use crate::live::prompt::GatePrompt;
use crate::live::screen::Screen;
use crate::live::signals::{ProcessSignal, Signals};
use crate::output::ui::Ui;

/// Why the watching ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WatchEnd {
    /// The worker is done, or the watched run needs nothing more from it.
    Settled,
    /// The user interrupted it.
    Interrupted,
}

/// An unconfirmed rejection and its reason.
struct Rejection(Option<String>);

/// Minimum interval between frames; faster is imperceptible.
const FRAME: Duration = Duration::from_millis(66);

/// Interval between progress lines.
const PACE: Duration = Duration::from_secs(5);

/// In line mode, the reminder interval for a run that needs attention.
const REMINDER_INTERVAL: Duration = Duration::from_secs(3600);

/// Redraw interval, for growing durations and window resizes.
const TICK: Duration = Duration::from_secs(1);

/// In virtual time, how often the notifier looks for calls that have become due.
const CALL_TICK: Duration = Duration::from_secs(60);

pub(crate) struct LiveView<'a> {
    ui: &'a Ui,
    journal: Option<JournalView>,
    clock: Arc<dyn Clock>,
    /// Only this run is of interest.
    focus: Option<RunId>,
    boards: BTreeMap<RunId, RunModel>,
    /// The runs beside the focus that this process drives. They are not shown, but they notify.
    beside: BTreeMap<RunId, RunModel>,
    screen: Option<Screen>,
    logbooks: BTreeMap<RunId, Logbook>,
    printed: BTreeMap<(RunId, CommandId), Printed>,
    recent: RecentLines,
    /// The key of each run's first need, and when that was last reported.
    called: BTreeMap<RunId, (String, Timestamp)>,
    /// Progress reported before the watch started.
    earlier: Vec<Progress>,
    prompt: GatePrompt,
    /// A rejection of the current gate, awaiting confirmation that the run should end.
    rejecting: Option<Rejection>,
    sitting: Sitting<'a>,
    drawn_at: Option<Instant>,
    /// Whether time passes between updates, so that frames go stale.
    ticks: bool,
    /// Suppresses output while reading past records.
    quiet: bool,
    /// When progress was last printed, if progress lines replace the log.
    paced_at: Option<Instant>,
    notifier: Option<Notifier>,
    stopped_by: Option<ProcessSignal>,
    /// The runs that the worker has reported on.
    reported: BTreeSet<RunId>,
    /// Knows the options for the commands of each run.
    runner: Option<&'a Runner>,
}

impl<'a> LiveView<'a> {
    /// Missed records are read from `journal`.
    pub(crate) fn new(
        ui: &'a Ui,
        journal: Option<JournalView>,
        clock: Arc<dyn Clock>,
        focus: Option<RunId>,
    ) -> Self {
        Self {
            ui,
            journal,
            clock,
            focus,
            boards: BTreeMap::new(),
            beside: BTreeMap::new(),
            screen: ui.draws.then(Screen::new),
            logbooks: BTreeMap::new(),
            printed: BTreeMap::new(),
            recent: RecentLines::default(),
            called: BTreeMap::new(),
            earlier: Vec::new(),
            prompt: GatePrompt::default(),
            rejecting: None,
            sitting: Sitting::default(),
            drawn_at: None,
            ticks: true,
            quiet: false,
            paced_at: None,
            notifier: None,
            stopped_by: None,
            reported: BTreeSet::new(),
            runner: None,
        }
    }

    #[must_use]
    pub(crate) fn with_hints_of(mut self, runner: &'a Runner) -> Self {
        self.runner = Some(runner);
        self
    }

    /// Sends notifications when a run needs attention.
    #[must_use]
    pub(crate) fn notifying(mut self, notifier: Notifier) -> Self {
        self.notifier = Some(notifier);
        self
    }

    /// Waits for notification commands, up to their timeout.
    pub(crate) async fn notified(&mut self) {
        if let Some(notifier) = &mut self.notifier {
            for line in notifier.finish().await {
                self.ui.info(&line);
            }
        }
    }

    /// Seeds the view with the latest progress.
    #[must_use]
    pub(crate) fn with_progress(mut self, progress: Vec<Progress>) -> Self {
        self.earlier = progress;
        self
    }

    /// Virtual time: nothing to redraw between updates, and months of log would scroll by in
    /// seconds.
    #[cfg(feature = "sim")]
    #[must_use]
    pub(crate) fn virtual_time(mut self) -> Self {
        self.ticks = false;
        self.paced_at = (!self.ui.verbose()).then(Instant::now);
        self
    }

    /// Prints progress periodically when neither a frame nor a log shows it.
    fn pace(&mut self) {
        let is_due = self.paced_at.is_some_and(|at| at.elapsed() >= PACE);
        if !is_due || self.screen.is_some() {
            return;
        }
        self.paced_at = Some(Instant::now());
        let now = self.clock.now();
        for board in self.boards.values() {
            let situation = board.at(now);
            let done = now.since(board.view.state.started_at);
            let left = match situation.time_remaining() {
                TimeRemaining::Ends(at) => format!(", {}", ends_about(at)),
                TimeRemaining::Unknown | TimeRemaining::Overdue(_) => String::new(),
            };
            let step =
                situation.steps().first().map_or_default(|step| format!(": {}", step.summary));
            self.ui.info(&format!("{} simulated{left}{step}", format::duration(done)));
        }
    }

    /// Shows runs until the worker of this process is done.
    pub(crate) async fn watch(
        &mut self,
        mut feed: Feed,
        sink: &RequestSink,
        mut worker: Option<&mut ActiveWorker>,
    ) -> Result<WatchEnd, Failure> {
        let mut signals = Signals::new()?;
        let mut ticks = tokio::time::interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut next_call = tokio::time::Instant::now() + CALL_TICK;
        let mut ending = WatchEnd::Settled;
        let remote = worker.is_none();
        self.quiet = true;
        self.catch_up();
        self.quiet = false;
        for progress in &std::mem::take(&mut self.earlier) {
            self.progress(progress);
        }
        self.begin_sitting();
        loop {
            let is_stop_due = self.stopped_by.is_some() && ending == WatchEnd::Settled;
            if is_stop_due && self.work_before_exit().is_empty() {
                self.interrupted(ending, remote);
                ending = WatchEnd::Interrupted;
                if stop(sink) {
                    break;
                }
            }
            self.notify();
            // The gate stays open while the worker stops.
            if ending == WatchEnd::Settled {
                self.ask_if_needed();
            }
            self.draw();
            self.pace();
            if remote && self.settled() {
                break;
            }
            tokio::select! {
                event = feed.next() => {
                    let Some(event) = event else {
                        self.catch_up();
                        break;
                    };
                    if !self.ticks {
                        // The event may end what has become due since the last one.
                        self.notify();
                    }
                    self.on_event(event);
                }
                () = stopped(worker.as_deref_mut()) => {
                    self.drain(&mut feed);
                    self.finish();
                    return Ok(ending);
                }
                reply = self.prompt.answer(self.ui) => {
                    if self.answered(reply, sink).await? {
                        ending = WatchEnd::Interrupted;
                        if stop(sink) { break }
                    }
                }
                (run, result) = self.sitting.next_check(), if ending == WatchEnd::Settled => {
                    self.checked(run, result, sink).await?;
                }
                signal = signals.next() => match signal {
                    ProcessSignal::Continue => self.continued(),
                    ProcessSignal::Hangup if ending == WatchEnd::Interrupted || is_stop_due => {}
                    // A logout sends both, in either order.
                    ProcessSignal::Terminate if self.stopped_by == Some(ProcessSignal::Hangup) => {
                        self.stopped_by = Some(signal);
                    }
                    ProcessSignal::Interrupt | ProcessSignal::Terminate | ProcessSignal::Hangup => {
                        let is_first = self.stopped_by.replace(signal).is_none();
                        if is_first && !remote && ending == WatchEnd::Settled && self.defers_exit() {
                            continue;
                        }
                        self.interrupted(ending, remote);
                        ending = WatchEnd::Interrupted;
                        if stop(sink) { break }
                    }
                },
                // In virtual time, only the notifier has something to do between two updates.
                () = tokio::time::sleep_until(next_call), if !self.ticks && self.notifier.is_some() => {
                    next_call = tokio::time::Instant::now() + CALL_TICK;
                }
                _ = ticks.tick(), if self.ticks => {
                    self.drawn_at = None;
                    self.log_waits();
                    self.flag_needed_input();
                    if !self.check_worker(sink).await {
                        self.catch_up();
                        if !self.settled() { ending = WatchEnd::Interrupted }
                        break;
                    }
                }
            }
        }
        self.finish();
        Ok(ending)
    }

    /// The last known state of a run.
    pub(crate) fn view(&self, run: RunId) -> Option<&RunView> {
        self.boards.get(&run).map(|board| &board.view)
    }

    /// Prints a permanent line above the frame.
    pub(crate) fn print(&mut self, line: &str) {
        if let Some(screen) = &mut self.screen {
            screen.clear();
        }
        self.drawn_at = None;
        self.ui.info(line);
    }

    /// Reads earlier or missed records from the journal.
    fn catch_up(&mut self) {
        let Some(journal) = &self.journal else { return };
        let runs: Vec<RunId> = match self.focus {
            Some(run) => vec![run],
            None => journal.open_runs().runs.iter().map(|run| run.run).collect(),
        };
        let records: Vec<Record> = runs
            .into_iter()
            .flat_map(|run| journal.records_of(run).map_while(Result::ok))
            .collect();
        for record in records {
            self.record(&record);
        }
        self.catch_up_beside();
    }

    fn on_event(&mut self, event: WorkerEvent) {
        if let WorkerEvent::Update(update) = &event {
            self.follow_beside(update);
            if let Update::Recorded(record) = update {
                self.reported.insert(record.run);
            }
        }
        match event {
            WorkerEvent::Update(Update::Recorded(record)) => self.record(&record),
            WorkerEvent::Update(Update::Progress(progress)) => self.progress(&progress),
            WorkerEvent::Update(Update::Status { run, text }) => {
                if let Some(board) = self.boards.get_mut(&run) {
                    board.status = Some(text);
                }
            }
            WorkerEvent::Missed(_) => self.catch_up(),
        }
    }

    fn record(&mut self, record: &Record) {
        if self.focus.is_some_and(|focus| focus != record.run) {
            return;
        }
        let fresh = match self.boards.get_mut(&record.run) {
            Some(board) => board.apply_live(record),
            None => match RunView::begin(record) {
                Some(mut view) => {
                    let first = self.runner.and_then(|runner| runner.first_state(record.run));
                    view.state.labels = first.map_or_default(|first| first.labels);
                    let cluster = labels::cluster(&view.state).map(str::to_owned);
                    let hints = self.runner.map(|runner| runner.hints(&view.state));
                    let hints = hints.unwrap_or_default();
                    let logbook = Logbook::plain()
                        .with_files(is_file_missing)
                        .with_hints(hints.clone())
                        .on_cluster(cluster);
                    self.logbooks.insert(record.run, logbook);
                    let mut board = RunModel::with_hints(view, hints);
                    board.learn_from_fleet(|fleet| self.boards.get(&fleet));
                    self.boards.insert(record.run, board);
                    true
                }
                None => false,
            },
        };
        if fresh && self.prints_log() {
            self.log_record(record);
        }
    }

    fn progress(&mut self, progress: &Progress) {
        if let Some(board) = self.boards.get_mut(&progress.run) {
            board.on_progress(progress);
            self.log_progress(progress);
        }
    }

    /// Detects when a run needs attention. A frame shows this; line mode prints it at once and then
    /// hourly.
    fn flag_needed_input(&mut self) {
        let now = self.clock.now();
        for (run, board) in &self.boards {
            let Some(need) = board.first_need(now) else {
                self.called.remove(run);
                continue;
            };
            let is_known = self.called.get(run).is_some_and(|(known, at)| {
                *known == need.key && now.since(*at) < REMINDER_INTERVAL
            });
            if !is_known {
                if self.screen.is_none() {
                    self.ui.info(&format!(
                        "{}              needs a person: {}",
                        local_time::clock(now),
                        person::call(board, &need)
                    ));
                }
                self.called.insert(*run, (need.key, now));
            }
        }
    }

    /// Says why the worker can't drive a run, whenever that changes. Returns `false` once no worker
    /// of a shared journal is left for the run.
    async fn check_worker(&mut self, sink: &RequestSink) -> bool {
        let mut undriven = match sink {
            RequestSink::Remote(runner, _) => runner.undriven().await,
            RequestSink::Shared(handle) => handle.undriven().await.unwrap_or_default(),
            // A worker that waits for etcd does not answer, and signals must still be seen.
            RequestSink::Local(handle) => match timeout(TICK, handle.undriven()).await {
                Ok(Ok(undriven)) => undriven,
                Ok(Err(_)) | Err(_) => return true,
            },
        };
        let is_left = |run| undriven.get(&run) == Some(&None);
        if matches!(sink, RequestSink::Shared(_)) && self.focus.is_some_and(is_left) {
            return false;
        }
        // The worker of this process prints it too, but a frame overwrites that line.
        let is_printed = matches!(sink, RequestSink::Local(_)) && self.screen.is_none();
        let now = self.clock.now();
        self.note_obstacles_beside(&undriven, now);
        let mut lines = Vec::new();
        for (run, board) in &mut self.boards {
            let obstacle = undriven.remove(run).flatten();
            match (obstacle.as_deref(), board.obstacle()) {
                (Some(why), known) if known != Some(why) && !is_printed => {
                    lines.push(format!("the runner waits for the cluster: {why}"));
                }
                (None, Some(_)) => lines.push(format!("run {run:#} is no longer held up")),
                (Some(_) | None, _) => {}
            }
            board.on_obstacle(obstacle, now);
            board.is_replica_full =
                self.runner.is_some_and(|it| it.is_replica_full(&board.view.state));
        }
        for line in lines {
            self.print(&line);
        }
        true
    }

    fn draw(&mut self) {
        let fresh = self.drawn_at.is_some_and(|at| at.elapsed() < FRAME);
        let Some(screen) = &mut self.screen else {
            return;
        };
        if fresh || self.prompt.question().is_some() || self.sitting.asking.is_some() {
            return;
        }
        let now = self.clock.now();
        let canvas = screen.canvas(self.ui);
        let mut lines = Vec::new();
        for board in self.boards.values() {
            match self.boards.len() {
                1 => lines.extend(frame::frame(board, now, &canvas)),
                _ => lines.extend(frame::brief(board, now, &canvas)),
            }
        }
        lines.truncate(canvas.height.saturating_sub(1));
        screen.draw(lines);
        self.drawn_at = Some(Instant::now());
    }

    /// After Ctrl-Z and `fg`, other output has displaced the frame or prompt.
    fn continued(&mut self) {
        if let Some(screen) = &mut self.screen {
            screen.leave();
        }
        self.drawn_at = None;
        self.show_question();
        self.show_question_in_advance();
    }

    fn interrupted(&mut self, ending: WatchEnd, remote: bool) {
        if ending == WatchEnd::Interrupted {
            self.finish();
            std::process::exit(130);
        }
        self.withdraw();
        self.print(if remote {
            "No longer watching. The run continues in its runner."
        } else {
            "Stopping; a write in progress is finished first. Press Ctrl-C again to quit now."
        });
    }

    /// Whether the run of interest needs nothing more from a worker.
    fn settled(&self) -> bool {
        let settled = |board: &RunModel| {
            let state = &board.view.state;
            state.ended.is_some() || state.is_suspended() || (state.needs_input() && !self.ui.asks)
        };
        !self.boards.is_empty() && self.boards.values().all(settled)
    }

    fn drain(&mut self, feed: &mut Feed) {
        if let Feed::Local(updates) = feed {
            while let Ok(update) = updates.try_recv() {
                self.on_event(WorkerEvent::Update(update));
            }
        }
        // Records written during shutdown were not broadcast.
        self.catch_up();
    }

    fn finish(&mut self) {
        self.notify();
        self.withdraw();
        self.drawn_at = None;
        self.draw();
        if let Some(screen) = &mut self.screen {
            screen.leave();
        }
    }
}

async fn stopped(worker: Option<&mut ActiveWorker>) {
    match worker {
        Some(worker) => worker.stopped().await,
        None => std::future::pending().await,
    }
}
