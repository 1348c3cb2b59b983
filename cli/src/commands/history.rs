//! `windlass history`

mod documents;

use std::collections::{BTreeSet, VecDeque};
use std::path::Path;
use std::time::Duration;

use clap::ArgGroup;
use serde_json::{Value, json};
use tokio::sync::broadcast::Receiver;
use windlass_cluster::shell::quote;
use windlass_engine::remote::{Remote, Watch};
use windlass_engine::{CommandId, Record, RunId, Timestamp, Update, WorkerHandle};
use windlass_history::local_time::{self, Bound};
use windlass_history::report::cluster_history::ClusterHistory;
use windlass_history::report::compare::Comparison;
use windlass_history::report::fleet_audit::{ClusterRun, cluster_decisions, runs_of_fleet};
use windlass_history::report::format;
use windlass_history::report::hints::Hints;
use windlass_history::report::history::Flattener;
use windlass_history::report::identity::Identities;
use windlass_history::report::logbook::{HistoryLine, LogEntry, LogFilter, Logbook, Tone};
use windlass_history::report::redact::RunRedactor;
use windlass_history::report::requests::{self, RecordedRequest, requests_in};
use windlass_history::report::rows::lines::step_lines;
use windlass_history::report::rows::short::short_history;
use windlass_history::report::setbacks::Setback;
use windlass_history::report::step::traced_history;
use windlass_history::run::kind::RunKind;
use windlass_history::run::labels;
use windlass_history::run::note::Note;
use windlass_rehearsal::bug_report::BugReport;
use windlass_runner::{Delivery, Failure, LATEST, is_file_missing, no_such_run, step_detail};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::files::archive_file::{self, ExportTrust};
use crate::located::{Located, Purpose};
use crate::output::ui::{Format, Ui};
use crate::steer;

/// The options that choose among the lines of the history, which another view does not have.
const OF_LINES: [&str; 6] = ["follow", "lines", "since", "all", "failures", "people"];

/// Show what happened in a run: its decisions, disruptions and failures. With -v, one line per
/// step; with `-o json`, one object per event; with `-o markdown`, a page for a change board.
#[derive(clap::Args)]
#[command(group = ArgGroup::new("view").conflicts_with_all(OF_LINES))]
#[expect(clippy::struct_excessive_bools, reason = "they are flags")]
pub(crate) struct Args {
    /// The run: its id, a part of it, its cluster's or fleet's name, or `latest`; or a file that
    /// `windlass export` or `windlass bug-report` has written
    #[arg(default_value = LATEST)]
    run: String,
    /// Print new events until the run ends or its runner stops
    #[arg(long, short)]
    pub(super) follow: bool,
    /// Only the last N lines
    #[arg(long, short = 'n', value_name = "N")]
    lines: Option<usize>,
    /// Only events since this time: 2h, 22:00, 2026-12-22 or "2026-12-22 22:00 CET"
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Show a line per event, also for deadline checks, with digests and developer notes
    #[arg(long, short)]
    all: bool,
    /// Only what went wrong: failed attempts, hold-ups, lost windows and late reboots
    #[arg(long)]
    failures: bool,
    /// Only what people did: starts, approvals, stops, takeovers, overrides and notes. For a fleet,
    /// also in the runs of its clusters
    #[arg(long)]
    people: bool,
    /// Open the step with this number: its attempts, approval, requests, input and result
    #[arg(long, group = "view", value_name = "N", value_parser = step_number)]
    step: Option<CommandId>,
    /// Show when each node drained and rebooted, who approved that, and what held it up
    #[arg(long, group = "view")]
    nodes: bool,
    /// Show when each operator started and ended, in each hop
    #[arg(long, group = "view")]
    operators: bool,
    /// Show each request that could change something, as it was sent, without secrets
    #[arg(long, group = "view")]
    requests: bool,
    /// Print the plan that was approved
    #[arg(long, group = "view")]
    plan: bool,
    /// Set the run's times beside those of another run or exported file
    #[arg(long, group = "view", value_name = "OTHER")]
    compare: Option<String>,
}

impl Args {
    /// Whether an option asks for a part of the history, which has no page.
    const fn selects(&self) -> bool {
        let is_view = self.nodes || self.operators || self.requests || self.compare.is_some();
        let is_filter =
            self.failures || self.people || self.since.is_some() || self.lines.is_some();
        is_view || is_filter || self.step.is_some() || self.follow || self.all
    }
}

fn step_number(text: &str) -> Result<CommandId, String> {
    let number = text.trim_start_matches('#').parse().map(CommandId);
    number.map_err(|_| "write the number that the history shows: 34 for #34".to_owned())
}

/// Poll interval for new records when the runner does not respond.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    if args.plan || app.global.is_markdown() {
        return Box::pin(print_document(app, args)).await;
    }
    if let Some(step) = args.step {
        return print_step(app, &args.run, step).await;
    }
    if args.nodes || args.operators || args.requests || args.compare.is_some() {
        return print_view(app, args).await;
    }
    let since = args
        .since
        .as_ref()
        .map(|text| local_time::parse(text, Bound::Since, app.clock().now()))
        .transpose();
    let since = since.map_err(|e| Failure::usage(e, "windlass history --help"))?;
    let printer = |hints, cluster| Printer::new(&app.ui, args, since, hints, cluster);
    if let Some((records, clusters)) = exported(app, &args.run).await? {
        let mut printer = printer(Hints::default(), labels::cluster_in(&records));
        if args.people {
            printer.include(&app.ui, &clusters);
        }
        printer.later =
            records.first().map_or_default(|it| documents::notes_after_end(app, it.run));
        for record in records {
            printer.print(&app.ui, record)?;
        }
        printer.catch_up(&app.ui)?;
        return Ok(Exit::Done);
    }
    let found =
        Located::find(app, Purpose::History, Some(&args.run), |runs| runs.resolve(&args.run))
            .await?;
    let run = found.run;
    let later = documents::notes_after_end(app, run);
    let app = found.app();
    if let Some(other) = found.elsewhere().filter(|it| args.follow && it.is_open()) {
        let message = format!("run {run:#} is in the journal of {}", other.machine());
        return Err(Failure::usage(message, "leave out --follow, or use it there"));
    }
    let journal = app.runs().await?;
    let first = app.runner.first_state(run);
    let cluster = first.as_ref().and_then(labels::cluster).map(str::to_owned);
    let mut printer = printer(app.hints(run), cluster);
    printer.later = later;
    if args.people && first.is_some_and(|it| RunKind::of(&it) == RunKind::Fleet) {
        let own: Vec<Record> = journal.records_of(run).map_while(Result::ok).collect();
        printer.include(&app.ui, &app.runner.fleet_runs(&own)?);
    }
    let mut records = journal.records_of(run);
    let mut ended = None;
    let mut news = WorkerWatch::default();
    // Read the worker's last records before reporting that it stopped.
    let mut is_driven = true;
    loop {
        for record in records.by_ref() {
            if record.is_err() {
                printer.catch_up(&app.ui)?;
            }
            let record = record?;
            ended = Some(record.event.ends_run());
            printer.print(&app.ui, record)?;
            // Later records, possibly damaged, belong to other runs.
            if ended == Some(true) {
                break;
            }
        }
        printer.catch_up(&app.ui)?;
        let Some(ended) = ended else {
            return Err(no_such_run(&args.run));
        };
        if !args.follow || ended {
            found.print_origin();
            return Ok(Exit::Done);
        }
        if !is_driven {
            app.ui.info(&format!("run {run:#} is not running"));
            steer::print_next(app, run, Delivery::Offline);
            return Ok(Exit::NeedsPerson);
        }
        tokio::select! {
            driven = news.wait(app, run) => is_driven = driven?,
            _ = tokio::signal::ctrl_c() => return Ok(Exit::Done),
        }
    }
}

async fn print_document(app: &App, args: &Args) -> Outcome {
    if args.selects() {
        return Err(Failure::usage(
            "-o markdown prints the page of a whole run, or with --plan that of its plan",
            "leave out -o markdown or the other options",
        ));
    }
    let (records, clusters) = if let Some(exported) = exported(app, &args.run).await? {
        exported
    } else {
        let records = read_run(app, &args.run).await?;
        let clusters = app.runner.fleet_runs(&records)?;
        (records, clusters)
    };
    documents::print(app, records, clusters, args.plan)?;
    Ok(Exit::Done)
}

async fn print_step(app: &App, run: &str, step: CommandId) -> Outcome {
    let ui = &app.ui;
    let mut records = read_run(app, run).await?;
    RunRedactor::default().history(&mut records);
    let step = step_detail(&records, step)?;
    match ui.format {
        Format::Table => ui.data(&step.text(ui.text_style()))?,
        Format::Json | Format::Yaml => ui.value(&step.object())?,
    }
    Ok(Exit::Done)
}

async fn print_view(app: &App, args: &Args) -> Outcome {
    let ui = &app.ui;
    let records = read_run(app, &args.run).await?;
    if let Some(other) = &args.compare {
        let comparison = Comparison::of(&records, &read_run(app, other).await?);
        let comparison = comparison.ok_or_else(|| no_such_run(other))?;
        match ui.format {
            Format::Table => ui.data(&comparison.table())?,
            Format::Json | Format::Yaml => ui.value(&comparison)?,
        }
        return Ok(Exit::Done);
    }
    let history = traced_history(&records);
    let (what, objects, table) = if args.nodes {
        ("update of a node", history.node_objects(), history.node_tables(ui.out_width()))
    } else if args.operators {
        ("update of an operator", history.operator_objects(), history.operator_tables())
    } else {
        let requests = requests_in(&records);
        let objects = requests.iter().map(RecordedRequest::object).collect();
        ("request", objects, requests::table(&requests))
    };
    match ui.format {
        Format::Table if objects.is_empty() && history.watch.stage.is_some() => {
            ui.info(&format!("this watch has recorded no {what}"));
            ui.data(&history.unseen_text())?;
        }
        Format::Table if objects.is_empty() => ui.info(&format!("this run has recorded no {what}")),
        Format::Table => ui.data(&table)?,
        Format::Json | Format::Yaml => {
            objects.iter().try_for_each(|object| write_object(ui, object))?;
        }
    }
    Ok(Exit::Done)
}

/// The records of a run in the journal, or of an exported one.
async fn read_run(app: &App, name: &str) -> Result<Vec<Record>, Failure> {
    if let Some((records, _)) = exported(app, name).await? {
        return Ok(records);
    }
    let found = Located::find(app, Purpose::History, Some(name), |runs| runs.resolve(name)).await?;
    let journal = found.app().runs().await?;
    let mut records = Vec::new();
    for record in journal.records_of(found.run) {
        let record = record?;
        let is_last = record.event.ends_run();
        records.push(record);
        // Later records, possibly damaged, belong to other runs.
        if is_last {
            break;
        }
    }
    if records.is_empty() {
        return Err(no_such_run(name));
    }
    found.print_origin();
    Ok(records)
}

/// The records of an exported run, and the runs of its clusters if it is a fleet.
type ExportedHistory = (Vec<Record>, Vec<ClusterRun>);

/// `None` unless `name` is an export. A kubeconfig may well have the name of its cluster.
async fn exported(app: &App, name: &str) -> Result<Option<ExportedHistory>, Failure> {
    let file = Path::new(name);
    match file.is_file().then(|| read_file(app, file)).transpose() {
        Err(_) if app.runs().await.is_ok_and(|runs| runs.resolve(name).is_ok()) => Ok(None),
        read => read,
    }
}

fn read_file(app: &App, file: &Path) -> Result<ExportedHistory, Failure> {
    if let Some(report) = BugReport::read(file)? {
        app.ui.info("note: a bug report has pseudonyms, and is not signed");
        return Ok((report.records()?, Vec::new()));
    }
    let (exported, mut histories) = archive_file::read_runs(file)?;
    if ExportTrust::of(app, &exported.own, &[]) != Ok(ExportTrust::Ours) {
        let file = quote(file.display());
        app.ui.notice(&format!(
            "warning: this file is not signed with your key; check it with `windlass verify \
             {file} --signer KEY`"
        ));
    }
    let records = histories.remove(&exported.own.run).unwrap_or_default();
    let mut clusters = runs_of_fleet(&records);
    for cluster in &mut clusters {
        cluster.records = histories.remove(&cluster.run).unwrap_or_default();
    }
    Ok((records, clusters))
}

fn write_object(ui: &Ui, object: &Value) -> Result<(), Failure> {
    if ui.format == Format::Yaml {
        ui.data("---\n")?;
        return ui.yaml(object);
    }
    ui.exact(&format!("{object}\n"))
}

/// Wakes on runner updates.
#[derive(Default)]
struct WorkerWatch {
    watch: Option<Watch>,
    /// For a shared journal.
    relay: Option<(WorkerHandle, Receiver<Update>)>,
}

impl WorkerWatch {
    /// Waits for an update; `false` if there is no runner.
    async fn wait(&mut self, app: &App, run: RunId) -> Result<bool, Failure> {
        if self.relay.is_none() {
            self.relay = app.runner.follow()?.map(|all| (all.clone(), all.watch()));
        }
        let Some((all, updates)) = &mut self.relay else {
            return Ok(self.wait_on_socket(&app.journal()?).await);
        };
        let news = async {
            while let Ok(update) = updates.recv().await {
                if matches!(update, Update::Recorded(record) if record.run == run) {
                    break;
                }
            }
        };
        // Either way the journal is read next.
        drop(tokio::time::timeout(POLL_INTERVAL, news).await);
        let undriven = all.undriven().await;
        Ok(undriven.is_ok_and(|undriven| undriven.get(&run) != Some(&None)))
    }

    async fn wait_on_socket(&mut self, dir: &Path) -> bool {
        if let Some(watch) = &mut self.watch {
            match tokio::time::timeout(POLL_INTERVAL, watch.next()).await {
                Ok(Ok(Some(_))) | Err(_) => {}
                Ok(Ok(None) | Err(_)) => self.watch = None,
            }
            return true;
        }
        let Ok(remote) = Remote::connect(dir).await else {
            return false;
        };
        self.watch = remote.watch().await.ok();
        if self.watch.is_none() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        true
    }
}

/// Prints records in order, from the first one requested.
struct Printer {
    logbook: Logbook,
    /// For JSON and YAML.
    flattener: Option<Flattener>,
    /// A line must pass one of them, if there are any.
    filters: Vec<LogFilter>,
    since: Option<Timestamp>,
    /// The records so far, if they are shown step by step.
    by_step: Option<Vec<Record>>,
    failures: Option<FailureSearch>,
    /// The records so far, for `--people`. Who vouches for a name is recorded after the decision.
    of_people: Option<Vec<Record>>,
    identities: Identities,
    /// The decisions in the runs of a fleet's clusters that are still to be printed, oldest first.
    of_clusters: VecDeque<ClusterLine>,
    /// The notes that the run got after its end.
    later: Vec<Note>,
    /// Whether a filter has let no line pass, and the reader does not know that yet.
    is_blank: bool,
    /// Buffers the last N records until the end is known.
    kept: Option<(usize, VecDeque<RenderedRecord>)>,
}

/// Setbacks show only in a whole history, so `--failures` keeps it.
#[derive(Default)]
struct FailureSearch {
    records: Vec<Record>,
    /// How many of them have been printed.
    done: usize,
    shown: BTreeSet<(Timestamp, String)>,
}

/// A decision in the run of a fleet's cluster, as text and as an object.
struct ClusterLine {
    at: Timestamp,
    text: String,
    object: Value,
}

/// A record rendered in the requested format.
enum RenderedRecord {
    LogEntry(LogEntry),
    Object(Value),
}

impl Printer {
    fn new(
        ui: &Ui,
        args: &Args,
        since: Option<Timestamp>,
        hints: Hints,
        cluster: Option<String>,
    ) -> Self {
        let is_text = ui.format == Format::Table;
        let logbook = Logbook::new(ui.text_style()).with_files(is_file_missing).detailed(args.all);
        let failures = args.failures.then_some(LogFilter::Failures);
        let people = args.people.then_some(LogFilter::People);
        let filters: Vec<LogFilter> = failures.into_iter().chain(people).collect();
        let is_by_step = is_text && !args.all && !args.follow && filters.is_empty();
        Self {
            by_step: is_by_step.then(Vec::new),
            of_people: (is_text && args.people && !args.failures).then(Vec::new),
            identities: Identities::default(),
            of_clusters: VecDeque::new(),
            later: Vec::new(),
            failures: (is_text && args.failures).then(FailureSearch::default),
            is_blank: is_text && !filters.is_empty(),
            logbook: logbook.with_hints(hints).on_cluster(cluster.clone()),
            flattener: (!is_text).then(|| Flattener::on_cluster(cluster)),
            filters,
            since,
            kept: args.lines.map(|lines| (lines, VecDeque::new())),
        }
    }

    /// Prints the decisions in these runs between the fleet's own.
    fn include(&mut self, ui: &Ui, clusters: &[ClusterRun]) {
        for ClusterRun { run, label, .. } in clusters.iter().filter(|it| it.records.is_empty()) {
            ui.notice(&format!(
                "warning: run {run:#} of cluster {label} is missing here, so this history lacks \
                 the decisions in it"
            ));
        }
        for decision in cluster_decisions(clusters) {
            let identity = decision.identity.map(|identity| format!("\n({identity})"));
            let mut object = Flattener::default().object(decision.record);
            object["run"] = decision.record.run.to_string().into();
            object["cluster_name"] = decision.label.into();
            self.of_clusters.push_back(ClusterLine {
                at: decision.record.at,
                text: format!(
                    "{}: {}{}",
                    decision.label,
                    decision.text,
                    identity.unwrap_or_default()
                ),
                object,
            });
        }
    }

    /// Prints those of them that came before this time, or all.
    fn print_clusters(&mut self, ui: &Ui, before: Option<Timestamp>) -> Result<(), Failure> {
        let is_due = |line: &&ClusterLine| before.is_none_or(|before| line.at < before);
        let due = self.of_clusters.iter().take_while(is_due).count();
        for ClusterLine { at, text, object } in self.of_clusters.drain(..due).collect::<Vec<_>>() {
            let rendered = match self.flattener {
                Some(_) => RenderedRecord::Object(object),
                None => RenderedRecord::LogEntry(self.logbook.lay_out(at, Tone::Person, &text)),
            };
            self.offer(ui, rendered, Some(at))?;
        }
        Ok(())
    }

    /// They are no events, so their objects have no `seq`.
    fn print_later_notes(&mut self, ui: &Ui) -> Result<(), Failure> {
        if self.filters == [LogFilter::Failures] {
            return Ok(());
        }
        for Note { by, text, at } in std::mem::take(&mut self.later) {
            let rendered = if self.flattener.is_some() {
                let at = format::rfc3339(at);
                RenderedRecord::Object(
                    json!({"type": "NoteAfterEnd", "at": at, "by": by, "text": text}),
                )
            } else {
                let text = format!("not a part of the run: {by} noted after its end: {text}");
                RenderedRecord::LogEntry(self.logbook.lay_out(at, Tone::Person, &text))
            };
            self.offer(ui, rendered, Some(at))?;
        }
        Ok(())
    }

    fn print(&mut self, ui: &Ui, record: Record) -> Result<(), Failure> {
        let searched = self.failures.as_mut().map(|it| &mut it.records);
        if let Some(records) = self.by_step.as_mut().or(searched).or(self.of_people.as_mut()) {
            records.push(record);
            return Ok(());
        }
        self.print_event(ui, &record)
    }

    /// Prints the new records, and the new setbacks between them.
    fn print_failures(&mut self, ui: &Ui, search: &mut FailureSearch) -> Result<(), Failure> {
        let records = &search.records;
        let mut setbacks = Setback::all(records, &ClusterHistory::of(records));
        let key = |it: &Setback| (it.at, format!("{} {}", it.name, it.what));
        setbacks.retain(|it| !search.shown.contains(&key(it)));
        search.shown.extend(setbacks.iter().map(key));
        let mut unread = records[search.done..].iter().peekable();
        search.done = records.len();
        for setback in setbacks {
            while let Some(record) = unread.next_if(|it| it.at <= setback.at) {
                self.print_event(ui, record)?;
            }
            let entry = self.logbook.lay_out(setback.at, Tone::Bad, &setback.to_string());
            self.offer(ui, RenderedRecord::LogEntry(entry), setback.until)?;
        }
        unread.try_for_each(|record| self.print_event(ui, record))
    }

    fn print_event(&mut self, ui: &Ui, record: &Record) -> Result<(), Failure> {
        self.print_clusters(ui, Some(record.at))?;
        // Skipped records are still needed to label later ones.
        let object = self.flattener.as_mut().map(|it| it.object(record));
        let needs_line = object.is_none() || !self.filters.is_empty();
        let line = needs_line.then(|| self.logbook.line(record)).flatten();
        let passes = |filter: &LogFilter| {
            line.as_ref().is_some_and(|line| filter.keeps(line))
                || *filter == LogFilter::Failures
                    && object.is_some()
                    && Setback::is_in(&record.event)
        };
        if !self.filters.is_empty() && !self.filters.iter().any(passes) {
            return Ok(());
        }
        let rendered = match (object, line) {
            (Some(object), _) => RenderedRecord::Object(object),
            (None, Some(HistoryLine { tone, mut text, .. })) => {
                if let Some(identity) = self.identities.describe(record.seq) {
                    text = format!("{text}\n({identity})");
                }
                RenderedRecord::LogEntry(self.logbook.lay_out(record.at, tone, &text))
            }
            (None, None) => return Ok(()),
        };
        self.offer(ui, rendered, Some(record.at))
    }

    /// Writes or buffers a line, unless what it tells of ended too early.
    fn offer(
        &mut self,
        ui: &Ui,
        rendered: RenderedRecord,
        until: Option<Timestamp>,
    ) -> Result<(), Failure> {
        if until.is_some_and(|until| Some(until) < self.since) {
            return Ok(());
        }
        self.is_blank = false;
        let Some((lines, kept)) = &mut self.kept else {
            return self.write(ui, rendered);
        };
        kept.push_back(rendered);
        if kept.len() > *lines {
            kept.pop_front();
        }
        Ok(())
    }

    /// Flushes the buffer once all existing records are read.
    fn catch_up(&mut self, ui: &Ui) -> Result<(), Failure> {
        if let Some(records) = self.by_step.take() {
            // A part of the history that was asked for is shown whole.
            let is_short = !ui.verbose() && self.since.is_none() && self.kept.is_none();
            let (lines, folded) = if is_short {
                short_history(&mut self.logbook, &records)
            } else {
                (step_lines(&mut self.logbook, &records), None)
            };
            for line in lines {
                let entry = self.logbook.lay_out(line.record.at, line.tone, &line.text);
                self.offer(ui, RenderedRecord::LogEntry(entry), line.until)?;
            }
            if let Some(folded) = folded {
                ui.data(&format!("{folded}\n"))?;
            }
        }
        if let Some(records) = self.of_people.take() {
            self.identities = Identities::of(&records);
            records.iter().try_for_each(|record| self.print_event(ui, record))?;
        }
        if let Some(mut search) = self.failures.take_if(|it| it.done < it.records.len()) {
            self.print_failures(ui, &mut search)?;
            self.failures = Some(search);
        }
        self.print_clusters(ui, None)?;
        self.print_later_notes(ui)?;
        if std::mem::take(&mut self.is_blank) {
            let what = if self.failures.is_some() {
                "no failure, hold-up or lost window"
            } else {
                "nothing that people did"
            };
            let when = self.since.map_or("", |_| " since then");
            ui.info(&format!("this run has recorded {what}{when}"));
        }
        let kept = self.kept.take().map_or_default(|(_, kept)| kept);
        kept.into_iter().try_for_each(|rendered| self.write(ui, rendered))
    }

    fn write(&mut self, ui: &Ui, rendered: RenderedRecord) -> Result<(), Failure> {
        match rendered {
            RenderedRecord::LogEntry(entry) => ui.styled(&self.logbook.dated(entry)),
            RenderedRecord::Object(object) => write_object(ui, &object),
        }
    }
}
