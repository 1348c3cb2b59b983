//! `windlass history`

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tokio::sync::broadcast::Receiver;
use windlass_cluster::shell::quote;
use windlass_engine::remote::{Remote, Watch};
use windlass_engine::{Record, RunId, Timestamp, Update, WorkerHandle};
use windlass_runner::report::hints::Hints;
use windlass_runner::report::history::Flattener;
use windlass_runner::report::logbook::{LogEntry, Logbook};
use windlass_runner::{Delivery, Failure, LATEST, no_such_run};

use crate::app::App;
use crate::args::since;
use crate::exit::{Exit, Outcome};
use crate::files::archive_file::{self, ExportTrust};
use crate::output::ui::{Format, Ui};
use crate::steer;

/// Show what happened in a run: one line per event, or with `-o json` one object per line.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a unique prefix or suffix of it, or `latest`; or a file that
    /// `windlass export` has written
    #[arg(default_value = LATEST)]
    run: String,
    /// Print new events until the run ends or its worker stops
    #[arg(long, short)]
    follow: bool,
    /// Only the last N events
    #[arg(long, short = 'n', value_name = "N")]
    lines: Option<usize>,
    /// Only events since this time: 2h, 22:00, 2026-12-22 or "2026-12-22 22:00"
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Also show deadline checks, digests and developer notes
    #[arg(long, short)]
    all: bool,
}

/// Poll interval for new records when the worker does not respond.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let since = args
        .since
        .as_ref()
        .map(|text| since::parse(text, app.clock().now()))
        .transpose();
    let since = since.map_err(|e| Failure::usage(e, "windlass history --help"))?;
    let printer = |hints| Printer::new(&app.ui, args, since, hints);
    let file = Path::new(&args.run);
    if file.is_file() {
        return print_file(app, file, printer(Hints::default()));
    }
    let journal = app.runs().await?;
    let run = journal.resolve(&args.run)?;
    let mut printer = printer(app.hints(run));
    let mut records = journal.records_of(run);
    let mut ended = None;
    let mut news = WorkerWatch::default();
    // Read the worker's last records before reporting that it stopped.
    let mut is_driven = true;
    loop {
        for record in records.by_ref() {
            let record = record?;
            printer.print(&app.ui, &record)?;
            ended = Some(record.event.ends_run());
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

/// Prints an exported history, which never grows.
fn print_file(app: &App, file: &Path, mut printer: Printer) -> Outcome {
    let (archive, records) = archive_file::read_all(file)?;
    for record in &records {
        printer.print(&app.ui, record)?;
    }
    printer.catch_up(&app.ui)?;
    if ExportTrust::of(app, &archive, &[]) != Ok(ExportTrust::Ours) {
        let file = quote(file.display());
        app.ui.notice(&format!(
            "warning: this file is not signed with your key; check it with `windlass verify \
             {file} --signer KEY`"
        ));
    }
    Ok(Exit::Done)
}

/// Wakes on worker updates.
#[derive(Default)]
struct WorkerWatch {
    watch: Option<Watch>,
    /// For a shared journal.
    relay: Option<(WorkerHandle, Receiver<Update>)>,
}

impl WorkerWatch {
    /// Waits for an update; `false` if there is no worker.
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
    form: Form,
    since: Option<Timestamp>,
    /// Buffers the last N records until the end is known.
    kept: Option<(usize, VecDeque<RenderedRecord>)>,
}

enum Form {
    Logbook(Box<Logbook>),
    Objects(Flattener),
}

/// A record rendered in the requested format.
enum RenderedRecord {
    LogEntry(LogEntry),
    Object(Value),
}

impl Printer {
    fn new(ui: &Ui, args: &Args, since: Option<Timestamp>, hints: Hints) -> Self {
        let form = match ui.format {
            Format::Table => {
                let logbook = Logbook::new(ui.text_style()).detailed(args.all);
                Form::Logbook(Box::new(logbook.with_hints(hints)))
            }
            Format::Json | Format::Yaml => Form::Objects(Flattener::default()),
        };
        Self {
            form,
            since,
            kept: args.lines.map(|lines| (lines, VecDeque::new())),
        }
    }

    fn print(&mut self, ui: &Ui, record: &Record) -> Result<(), Failure> {
        // Skipped records are still needed to label later ones.
        let said = match &mut self.form {
            Form::Logbook(logbook) => logbook.entry(record).map(RenderedRecord::LogEntry),
            Form::Objects(flattener) => Some(RenderedRecord::Object(flattener.object(record))),
        };
        let Some(said) = said.filter(|_| self.since.is_none_or(|since| record.at >= since)) else {
            return Ok(());
        };
        let Some((lines, kept)) = &mut self.kept else {
            return self.write(ui, said);
        };
        kept.push_back(said);
        if kept.len() > *lines {
            kept.pop_front();
        }
        Ok(())
    }

    /// Flushes the buffer once all existing records are read.
    fn catch_up(&mut self, ui: &Ui) -> Result<(), Failure> {
        let kept = self.kept.take().map(|(_, kept)| kept).unwrap_or_default();
        kept.into_iter().try_for_each(|said| self.write(ui, said))
    }

    fn write(&mut self, ui: &Ui, said: RenderedRecord) -> Result<(), Failure> {
        match (said, &mut self.form) {
            (RenderedRecord::LogEntry(entry), Form::Logbook(logbook)) => {
                ui.styled(&logbook.dated(entry))
            }
            (RenderedRecord::Object(object), _) if ui.format == Format::Yaml => {
                ui.data("---\n")?;
                ui.yaml(&object)
            }
            (RenderedRecord::Object(object), _) => ui.exact(&format!("{object}\n")),
            // Entries come from a logbook only.
            (RenderedRecord::LogEntry(_), Form::Objects(_)) => Ok(()),
        }
    }
}
