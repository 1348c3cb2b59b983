//! `windlass history`

use std::collections::VecDeque;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use windlass_cluster::shell::quote;
use windlass_engine::remote::{Remote, Watch};
use windlass_engine::{Record, Timestamp};
use windlass_runner::{Failure, JournalView, LATEST, no_such_run};

use crate::app::App;
use crate::args::since;
use crate::exit::{Exit, Outcome};
use crate::files::archive_file::{self, ExportTrust};
use crate::output::ui::{Format, Ui};
use crate::render::history::Flattener;
use crate::render::logbook::{LogEntry, Logbook};

/// Show what happened in a run: one line per event, or with `-o json` one object per line.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The run: its id, a unique prefix or suffix of it, or `latest`; or a file that `windlass export` has written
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

/// How soon a record of a worker that does not answer is seen.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let since = args.since.as_ref().map(|text| since::parse(text, app.clock().now())).transpose();
    let since = since.map_err(|e| Failure::usage(e, "windlass history --help"))?;
    let mut printer = Printer::new(&app.ui, args, since);
    let file = Path::new(&args.run);
    if file.is_file() {
        return print_file(app, file, printer);
    }
    let journal = app.runner.view()?;
    let run = journal.resolve(&args.run)?;
    let mut records = journal.records_of(run);
    let mut ended = None;
    let mut news = WorkerWatch::default();
    // What a worker recorded before it stopped is read before that is said.
    let mut is_driven = true;
    loop {
        for record in records.by_ref() {
            let record = record?;
            printer.print(&app.ui, &record)?;
            ended = Some(record.event.ends_run());
            // What stands behind the end, perhaps damaged, is of other runs.
            if ended == Some(true) {
                break;
            }
        }
        printer.catch_up(&app.ui)?;
        let Some(ended) = ended else { return Err(no_such_run(&args.run)) };
        if !args.follow || ended {
            return Ok(Exit::Done);
        }
        if !is_driven {
            app.ui.info(&format!("run {run:#} is not running"));
            app.ui.info(&format!("next: windlass resume {run:#}"));
            return Ok(Exit::NeedsPerson);
        }
        tokio::select! {
            driven = news.wait(&journal) => is_driven = driven,
            _ = tokio::signal::ctrl_c() => return Ok(Exit::Done),
        }
    }
}

/// An exported history has no more to it than what stands there.
fn print_file(app: &App, file: &Path, mut printer: Printer) -> Outcome {
    let (archive, records) = archive_file::read_all(file)?;
    for record in &records {
        printer.print(&app.ui, record)?;
    }
    printer.catch_up(&app.ui)?;
    if ExportTrust::of(app, &archive, &[]) != Ok(ExportTrust::Ours) {
        let file = quote(file.display());
        app.ui.notice(&format!(
            "warning: this file is not signed with your key; check it with `windlass verify {file} --signer KEY`"
        ));
    }
    Ok(Exit::Done)
}

/// Wakes when a worker has done something.
#[derive(Default)]
struct WorkerWatch {
    watch: Option<Watch>,
}

impl WorkerWatch {
    /// Waits for news; `false` if there is no worker that could have any.
    async fn wait(&mut self, journal: &JournalView) -> bool {
        if let Some(watch) = &mut self.watch {
            match tokio::time::timeout(POLL_INTERVAL, watch.next()).await {
                Ok(Ok(Some(_))) | Err(_) => {}
                Ok(Ok(None) | Err(_)) => self.watch = None,
            }
            return true;
        }
        let Ok(remote) = Remote::connect(&journal.dir).await else { return false };
        self.watch = remote.watch().await.ok();
        if self.watch.is_none() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        true
    }
}

/// Prints one record after the other, from the first one that was asked for.
struct Printer {
    form: Form,
    since: Option<Timestamp>,
    /// The last ones, while it is not known yet which are the last.
    kept: Option<(usize, VecDeque<RenderedRecord>)>,
}

enum Form {
    Logbook(Box<Logbook>),
    Objects(Flattener),
}

/// What a record says, in the form that was asked for.
enum RenderedRecord {
    LogEntry(LogEntry),
    Object(Value),
}

impl Printer {
    fn new(ui: &Ui, args: &Args, since: Option<Timestamp>) -> Self {
        let form = match ui.format {
            Format::Table => Form::Logbook(Box::new(Logbook::new(ui).detailed(args.all))),
            Format::Json | Format::Yaml => Form::Objects(Flattener::default()),
        };
        Self { form, since, kept: args.lines.map(|lines| (lines, VecDeque::new())) }
    }

    fn print(&mut self, ui: &Ui, record: &Record) -> Result<(), Failure> {
        // What is not printed is needed, too, to name what follows.
        let said = match &mut self.form {
            Form::Logbook(logbook) => logbook.entry(record).map(RenderedRecord::LogEntry),
            Form::Objects(flattener) => Some(RenderedRecord::Object(flattener.object(record))),
        };
        let Some(said) = said.filter(|_| self.since.is_none_or(|since| record.at >= since)) else { return Ok(()) };
        let Some((lines, kept)) = &mut self.kept else { return self.write(ui, said) };
        kept.push_back(said);
        if kept.len() > *lines {
            kept.pop_front();
        }
        Ok(())
    }

    /// Prints what was kept back: everything that there is by now was read.
    fn catch_up(&mut self, ui: &Ui) -> Result<(), Failure> {
        let kept = self.kept.take().map(|(_, kept)| kept).unwrap_or_default();
        kept.into_iter().try_for_each(|said| self.write(ui, said))
    }

    fn write(&mut self, ui: &Ui, said: RenderedRecord) -> Result<(), Failure> {
        match (said, &mut self.form) {
            (RenderedRecord::LogEntry(entry), Form::Logbook(logbook)) => ui.styled(&logbook.dated(entry)),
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
