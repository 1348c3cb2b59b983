//! Watching runs: news in, frames or lines out, and a person's answers back.

mod gates;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::MissedTickBehavior;
use windlass_engine::remote::WorkerEvent;
use windlass_engine::view::RunView;
use windlass_engine::{Clock, CommandId, Progress, Record, RunId, Timestamp, Update};
use windlass_runner::{ActiveWorker, Failure, JournalView, local_time};

use crate::live::board::WatchedRun;
use crate::live::feed::{Feed, RequestSink, stop};
use crate::live::frame;
use crate::live::notify::Notifier;
use crate::live::printed::Printed;
use crate::live::prompt::GatePrompt;
use crate::live::screen::Screen;
use crate::live::signals::{ProcessSignal, Signals};
use crate::output::format;
use crate::output::ui::Ui;
use crate::render::cause::TimeRemaining;
use crate::render::logbook::Logbook;

/// Why the watching ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WatchEnd {
    /// The worker is done, or the watched run needs nothing more from it.
    Settled,
    /// A person broke it off.
    Interrupted,
}

/// A no that is not confirmed yet, with its reason.
struct Rejection(Option<String>);

/// A frame is drawn so often at the most: faster is not seen.
const FRAME: Duration = Duration::from_millis(66);

/// How often the pace of a run is printed.
const PACE: Duration = Duration::from_secs(5);

/// Where lines are printed, a run that needs a person says so again after this long.
const REMINDER_INTERVAL: Duration = Duration::from_secs(3600);

/// A window is looked at this often, for durations that grow and a size that changed.
const TICK: Duration = Duration::from_secs(1);

/// The view of what is going on.
pub(crate) struct LiveView<'a> {
    ui: &'a Ui,
    journal: Option<JournalView>,
    clock: Arc<dyn Clock>,
    /// Only this run is of interest.
    focus: Option<RunId>,
    boards: BTreeMap<RunId, WatchedRun>,
    screen: Option<Screen>,
    logbooks: BTreeMap<RunId, Logbook>,
    printed: BTreeMap<(RunId, CommandId), Printed>,
    /// Why runs need a person, and when that was said last.
    called: BTreeMap<RunId, (String, Timestamp)>,
    /// What attempts reported before the watching began.
    earlier: Vec<Progress>,
    prompt: GatePrompt,
    /// A person said no at the gate in question, for this reason, and is asked whether the run shall end.
    rejecting: Option<Rejection>,
    drawn_at: Option<Instant>,
    /// Whether time passes by itself between two news, so that a frame grows old.
    ticks: bool,
    /// While the past is read: it is not told again.
    quiet: bool,
    /// When the pace of a run was printed last, if that stands for its log.
    paced_at: Option<Instant>,
    /// Calls a person who is not looking.
    notifier: Option<Notifier>,
}

impl<'a> LiveView<'a> {
    /// An empty stage. `dir` is the journal, to read what was missed.
    pub(crate) fn new(ui: &'a Ui, dir: &std::path::Path, clock: Arc<dyn Clock>, focus: Option<RunId>) -> Self {
        Self {
            ui,
            journal: JournalView::open(dir).ok(),
            clock,
            focus,
            boards: BTreeMap::new(),
            screen: ui.draws.then(Screen::new),
            logbooks: BTreeMap::new(),
            printed: BTreeMap::new(),
            called: BTreeMap::new(),
            earlier: Vec::new(),
            prompt: GatePrompt::default(),
            rejecting: None,
            drawn_at: None,
            ticks: true,
            quiet: false,
            paced_at: None,
            notifier: None,
        }
    }

    /// A person who is not looking is called when one is needed.
    #[must_use]
    pub(crate) fn notifying(mut self, notifier: Notifier) -> Self {
        self.notifier = Some(notifier);
        self
    }

    fn notify(&mut self) {
        let Some(notifier) = &mut self.notifier else { return };
        let now = self.clock.now();
        let lines: Vec<String> = self.boards.values().flat_map(|board| notifier.poll(board, now)).collect();
        for line in lines {
            self.print(&line);
        }
    }

    /// Lets the commands end that call a person, within their limit.
    pub(crate) async fn notified(&mut self) {
        if let Some(notifier) = &mut self.notifier {
            for line in notifier.finish().await {
                self.ui.info(&line);
            }
        }
    }

    /// Knows from the start what attempts reported last.
    #[must_use]
    pub(crate) fn with_progress(mut self, progress: Vec<Progress>) -> Self {
        self.earlier = progress;
        self
    }

    /// Time jumps from news to news: nothing to redraw in between, and a log of months would pass in seconds.
    #[must_use]
    pub(crate) fn virtual_time(mut self) -> Self {
        self.ticks = false;
        self.paced_at = (!self.ui.verbose()).then(Instant::now);
        self
    }

    /// Prints how far a run has come, now and then, where neither a frame nor a log shows it.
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
                TimeRemaining::Left(left) => format!(", about {} to go", format::duration(left)),
                TimeRemaining::Unknown | TimeRemaining::Overdue(_) => String::new(),
            };
            let step = situation.steps().first().map(|step| format!(": {}", step.summary)).unwrap_or_default();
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
        let mut ending = WatchEnd::Settled;
        let remote = worker.is_none();
        self.quiet = true;
        self.catch_up();
        self.quiet = false;
        for progress in &std::mem::take(&mut self.earlier) {
            self.progress(progress);
        }
        loop {
            self.notify();
            self.ask_if_needed();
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
                    self.on_event(event);
                }
                () = stopped(worker.as_deref_mut()) => {
                    self.drain(&mut feed);
                    self.finish();
                    return Ok(ending);
                }
                reply = self.prompt.answer() => {
                    if self.answered(reply, sink).await? {
                        ending = WatchEnd::Interrupted;
                        if stop(sink) { break }
                    }
                }
                signal = signals.next() => match signal {
                    ProcessSignal::Continue => self.continued(),
                    ProcessSignal::Stop => {
                        self.interrupted(ending, remote);
                        ending = WatchEnd::Interrupted;
                        if stop(sink) { break }
                    }
                },
                _ = ticks.tick(), if self.ticks => {
                    self.drawn_at = None;
                    self.flag_needed_input();
                }
            }
        }
        self.finish();
        Ok(ending)
    }

    /// A run as the stage saw it last.
    pub(crate) fn view(&self, run: RunId) -> Option<&RunView> {
        self.boards.get(&run).map(|board| &board.view)
    }

    /// Prints a line that stays, above what is drawn.
    pub(crate) fn print(&mut self, line: &str) {
        if let Some(screen) = &mut self.screen {
            screen.clear();
        }
        self.drawn_at = None;
        self.ui.info(line);
    }

    /// Reads what happened before, or what was missed, from the journal.
    fn catch_up(&mut self) {
        let Some(journal) = &self.journal else { return };
        let runs: Vec<RunId> = match self.focus {
            Some(run) => vec![run],
            None => journal.runs().runs.iter().filter(|run| run.ended.is_none()).map(|run| run.run).collect(),
        };
        let records: Vec<Record> = runs.into_iter().flat_map(|run| journal.records_of(run).map_while(Result::ok)).collect();
        for record in records {
            self.record(&record);
        }
    }

    fn on_event(&mut self, event: WorkerEvent) {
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
            Some(board) => board.apply(record),
            None => match RunView::begin(record) {
                Some(view) => {
                    self.boards.insert(record.run, WatchedRun::new(view));
                    true
                }
                None => false,
            },
        };
        if fresh && self.prints_log() {
            let logbook = self.logbooks.entry(record.run).or_insert_with(Logbook::plain);
            let lines = logbook.lines(record);
            for line in lines.lines().filter(|_| !self.quiet) {
                self.ui.info(line);
            }
        }
    }

    fn progress(&mut self, progress: &Progress) {
        let Some(board) = self.boards.get_mut(&progress.run) else { return };
        board.on_progress(progress);
        if !self.prints_log() {
            return;
        }
        let (key, now) = ((progress.run, progress.command), self.clock.now());
        let new = Printed::new(progress, now);
        if self.printed.get(&key).is_none_or(|known| new.is_news_after(known)) {
            for line in &new.lines {
                self.ui.info(&format!("{}              … {line}", local_time::clock(now)));
            }
            self.printed.insert(key, new);
        }
    }

    fn prints_log(&self) -> bool {
        self.screen.is_none() && self.paced_at.is_none()
    }

    /// Notices when a run begins to need a person. A frame shows it; where lines are printed, it is said now and every hour.
    fn flag_needed_input(&mut self) {
        let now = self.clock.now();
        for (run, board) in &self.boards {
            let Some(why) = board.needs_person(now) else {
                self.called.remove(run);
                continue;
            };
            let is_known = self.called.get(run).is_some_and(|(known, at)| *known == why && now.since(*at) < REMINDER_INTERVAL);
            if !is_known {
                if self.screen.is_none() {
                    self.ui.info(&format!("{}              needs a person: {why}", local_time::clock(now)));
                }
                self.called.insert(*run, (why, now));
            }
        }
    }

    fn draw(&mut self) {
        let fresh = self.drawn_at.is_some_and(|at| at.elapsed() < FRAME);
        let Some(screen) = &mut self.screen else { return };
        if fresh || self.prompt.question().is_some() {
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

    /// After Ctrl-Z and `fg` other things stand where the frame was, or the question.
    fn continued(&mut self) {
        if let Some(screen) = &mut self.screen {
            screen.leave();
        }
        self.drawn_at = None;
        self.show_question();
    }

    fn interrupted(&mut self, ending: WatchEnd, remote: bool) {
        if ending == WatchEnd::Interrupted {
            self.finish();
            std::process::exit(130);
        }
        self.withdraw();
        self.print(if remote {
            "No longer watching. The run continues in its worker."
        } else {
            "Stopping; a write in progress is finished first. Press Ctrl-C again to quit now."
        });
    }

    /// Whether the run of interest needs nothing more from a worker.
    fn settled(&self) -> bool {
        let settled = |board: &WatchedRun| {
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
        // What was recorded while winding down was told to nobody.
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
