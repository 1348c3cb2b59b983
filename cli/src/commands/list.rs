//! `windlass list`

use std::collections::BTreeSet;
use std::time::Duration;

use windlass_engine::{OpenRun, RunId};
use windlass_runner::report::list::{Item, table};
use windlass_runner::report::printable::visible;
use windlass_runner::{Failure, JournalView, JournalWorkers, ReadRuns, is_interrupted};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::live::Screen;
use crate::output::ui::Format;
use crate::output::ui::NEXT;

/// List the runs, the newest last.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Only runs that have not ended
    #[arg(long)]
    open: bool,
    /// Also list older runs that have ended; a terminal hides them by default
    #[arg(long, short, conflicts_with = "open")]
    all: bool,
    /// Keep the list up to date until Ctrl-C
    #[arg(long, short)]
    watch: bool,
}

/// Number of ended runs shown on a terminal.
const RECENT: usize = 10;

/// Refresh interval in watch mode.
const REFRESH: Duration = Duration::from_secs(1);

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let Some(journal) = app.runs_if_present().await? else {
        if app.ui.format != Format::Table {
            app.ui.value(&Vec::<Item>::new())?;
        }
        app.ui.hint(&format!(
            "there is no journal at {} yet; `windlass start` creates one",
            app.runner.journal_location()?
        ));
        return Ok(Exit::Done);
    };
    if args.watch {
        return watch(app, args, &journal).await;
    }
    let list = RunList::read(app, args, &journal).await?;
    match app.ui.format {
        Format::Table => {
            app.ui.data(&list.table(app.ui.out_width()))?;
            list.notes().iter().for_each(|note| app.ui.hint(note));
        }
        Format::Json | Format::Yaml => app.ui.value(&list.rows())?,
    }
    match list.read.damage {
        Some(damage) => Err(damage.into()),
        None => Ok(Exit::Done),
    }
}

/// Prints the list again whenever it changes, in place on a terminal.
async fn watch(app: &App, args: &Args, journal: &JournalView) -> Outcome {
    let mut screen =
        (app.ui.format == Format::Table && app.ui.draws && app.ui.out_width().is_some())
            .then(Screen::new);
    let mut printed = String::new();
    loop {
        let list = RunList::read(app, args, journal).await?;
        let text = match app.ui.format {
            Format::Table => list.table(app.ui.out_width()),
            Format::Json | Format::Yaml => serde_json::to_string(&list.rows()).unwrap_or_default(),
        };
        if let Some(screen) = &mut screen {
            let canvas = screen.canvas(&app.ui);
            let lines: Vec<String> = text
                .lines()
                .map(visible)
                .chain(
                    list.notes()
                        .iter()
                        .map(|note| visible(&app.ui.hints.complete(note))),
                )
                .collect();
            // The newest are last, and the header stays.
            let hidden = (lines.len() + 1).saturating_sub(canvas.height);
            let (header, rest) = lines.split_at(lines.len().min(1));
            screen.draw([header, &rest[hidden.min(rest.len())..]].concat());
        } else if text != printed {
            match app.ui.format {
                Format::Table => app.ui.data(&text)?,
                Format::Json | Format::Yaml => app.ui.value(&list.rows())?,
            }
        }
        printed = text;
        if let Some(damage) = list.read.damage {
            return Err(damage.into());
        }
        tokio::select! {
            () = tokio::time::sleep(REFRESH) => {}
            _ = tokio::signal::ctrl_c() => return Ok(Exit::Done),
        }
    }
}

struct RunList {
    read: ReadRuns,
    workers: JournalWorkers,
    folded: usize,
}

impl RunList {
    async fn read(app: &App, args: &Args, journal: &JournalView) -> Result<Self, Failure> {
        let mut read = if args.open {
            journal.named(journal.open_runs())
        } else {
            journal.named_runs()
        };
        // Programs and files get everything.
        let folds = !args.all && app.ui.format == Format::Table && app.ui.out_width().is_some();
        let folded = if folds {
            fold(&mut read.runs, RECENT)
        } else {
            0
        };
        Ok(Self {
            workers: journal.workers_of(&read.runs).await?,
            read,
            folded,
        })
    }

    fn table(&self, width: Option<usize>) -> String {
        table(&self.read.runs, &self.workers, width)
    }

    fn rows(&self) -> Vec<Item> {
        self.read
            .runs
            .iter()
            .map(|run| Item::of(run, self.workers.of(run)).behind(self.workers.obstacle(run.run)))
            .collect()
    }

    fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        if self.folded > 0 {
            notes.push(format!(
                "{} older runs not shown; `windlass list --all` shows them",
                self.folded
            ));
        }
        let open = self.read.runs.iter().any(|run| run.ended.is_none());
        for owner in self.workers.all().into_iter().filter(|_| open) {
            notes.push(format!("runner: pid {} on {}", owner.pid, owner.host));
        }
        let mut obstacles = BTreeSet::new();
        for run in &self.read.runs {
            let why = self.workers.obstacle(run.run);
            let new = why.filter(|why| obstacles.insert(*why));
            notes.extend(new.map(|why| format!("run {:#}: {why}", run.run)));
        }
        let has_no_worker = |run: &OpenRun| {
            let is_tried = self.workers.obstacle(run.run).is_some();
            !is_tried && self.workers.of(run).is_none() && is_interrupted(run, None)
        };
        if self.read.runs.iter().any(has_no_worker) {
            notes.push(format!(
                "{NEXT}`windlass resume` continues the interrupted runs"
            ));
        }
        notes
    }
}

/// Drops older ended runs and returns how many were dropped.
fn fold(runs: &mut Vec<OpenRun>, recent: usize) -> usize {
    let ended: Vec<RunId> = runs
        .iter()
        .filter(|run| run.ended.is_some())
        .map(|run| run.run)
        .collect();
    let old: BTreeSet<RunId> = ended[..ended.len().saturating_sub(recent)]
        .iter()
        .copied()
        .collect();
    runs.retain(|run| !old.contains(&run.run));
    old.len()
}
