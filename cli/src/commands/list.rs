//! `windlass list`

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use windlass_engine::{OpenRun, RunId, Timestamp};
use windlass_history::report::format::count;
use windlass_history::report::list::{self, Item, ListEntry};
use windlass_history::report::printable::visible;
use windlass_history::run::standing::RunOwner;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::{Failure, JournalView, ReadRuns, RunModels};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::live::Screen;
use crate::located::GLANCE;
use crate::output::ui::{Format, NEXT};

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

/// How often `--watch` asks the clusters whether another machine has taken a run over.
const ASK_EVERY: Duration = Duration::from_secs(60);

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
    let list = RunList::read(app, args, &journal, RunModels::for_list(&app.runner), true).await?;
    for alarm in list.alarms() {
        app.ui.prose(&alarm);
    }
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
    let mut models = RunModels::for_list(&app.runner);
    let mut asked: Option<Instant> = None;
    loop {
        let asks = asked.is_none_or(|at| at.elapsed() >= ASK_EVERY);
        asked = asked.filter(|_| !asks).or(Some(Instant::now()));
        let list = RunList::read(app, args, journal, models, asks).await?;
        let alarms = list.alarms();
        let text = match app.ui.format {
            Format::Table => {
                let above: String = alarms.iter().flat_map(|line| [line, "\n"]).collect();
                above + &list.table(app.ui.out_width())
            }
            Format::Json | Format::Yaml => serde_json::to_string(&list.rows()).unwrap_or_default(),
        };
        if let Some(screen) = &mut screen {
            let canvas = screen.canvas(&app.ui);
            let lines: Vec<String> = text
                .lines()
                .map(visible)
                .chain(list.notes().iter().map(|note| visible(&app.ui.hints.complete(note))))
                .collect();
            // The newest are last, and the header stays.
            let hidden = (lines.len() + 1).saturating_sub(canvas.height);
            let (header, rest) = lines.split_at(lines.len().min(alarms.len() + 1));
            screen.draw([header, &rest[hidden.min(rest.len())..]].concat());
        } else if text != printed {
            match app.ui.format {
                Format::Table => app.ui.data(&text)?,
                Format::Json | Format::Yaml => app.ui.value(&list.rows())?,
            }
        }
        printed = text;
        models = list.models;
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
    models: RunModels,
    /// The time on the clock of each run.
    times: Vec<Timestamp>,
    only_open: bool,
    folded: usize,
}

impl RunList {
    async fn read(
        app: &App,
        args: &Args,
        journal: &JournalView,
        mut models: RunModels,
        asks_clusters: bool,
    ) -> Result<Self, Failure> {
        // To read the ended runs of a journal in etcd would cost much more.
        let mut read = if args.open && app.runner.is_shared() {
            journal.named(journal.open_runs())
        } else {
            journal.named_runs()
        };
        if args.open {
            read.runs.retain(|run| run.ended.is_none() || Unfinished::is_possible(run));
        }
        // Programs and files get everything.
        let folds = !args.all && app.ui.format == Format::Table && app.ui.out_width().is_some();
        let folded = if folds { fold(&mut read.runs, RECENT) } else { 0 };
        let mut live = read.runs.clone();
        live.retain(|run| run.ended.is_none() || Unfinished::is_possible(run));
        models.refresh(&app.runner, journal, &live).await?;
        if asks_clusters {
            models.check_owners(&app.runner, journal, GLANCE).await;
        }
        let time = |run: &OpenRun| match models.get(run.run) {
            Some(_) => app.runner.clock_of_run(run).now(),
            None => run.last_at,
        };
        Ok(Self {
            times: read.runs.iter().map(time).collect(),
            models,
            read,
            only_open: args.open,
            folded,
        })
    }

    /// Also those of ended runs that the table leaves out.
    fn alarms(&self) -> Vec<String> {
        list::alarms(&self.all_entries())
    }

    fn entries(&self) -> Vec<ListEntry<'_>> {
        let mut entries = self.all_entries();
        if self.only_open {
            entries.retain(|entry| entry.run.ended.is_none());
        }
        entries
    }

    fn all_entries(&self) -> Vec<ListEntry<'_>> {
        let runs = self.read.runs.iter().zip(&self.times);
        runs.map(|(run, now)| ListEntry {
            run,
            model: self.models.get(run.run),
            obstacle: self.models.obstacle(run.run),
            now: *now,
        })
        .collect()
    }

    fn table(&self, width: Option<usize>) -> String {
        list::table(&self.entries(), width)
    }

    fn rows(&self) -> Vec<Item> {
        let item = |entry: &ListEntry<'_>| entry.item(self.models.workers.of(entry.run));
        self.entries().iter().map(item).collect()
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
        for owner in self.models.workers.all().into_iter().filter(|_| open) {
            notes.push(format!("runner: pid {} on {}", owner.pid, owner.host));
        }
        let entries = self.entries();
        let mut obstacles = BTreeSet::new();
        let mut unchecked = 0;
        for entry @ ListEntry { run, obstacle, .. } in &entries {
            match entry.standing().map(|it| (it, entry.copy_note())) {
                Some((standing, _)) if standing.owner == RunOwner::Unknown => unchecked += 1,
                Some((_, Some(note))) => {
                    notes.push(note);
                    continue;
                }
                Some((_, None)) | None => {}
            }
            let new = obstacle.filter(|why| obstacles.insert(*why));
            notes.extend(new.map(|why| format!("run {:#}: {why}", run.run)));
        }
        if unchecked > 0 {
            notes.push(format!(
                "not checked whether another machine has taken over: {} whose cluster did not answer in time",
                count(unchecked, "run")
            ));
        }
        notes.extend(list::needs(&entries));
        if entries.iter().any(ListEntry::awaits_resume) {
            notes.push(format!("{NEXT}`windlass resume` continues the interrupted runs"));
        }
        notes
    }
}

/// Drops older ended runs that can't have left something unfinished, and returns how many were dropped.
fn fold(runs: &mut Vec<OpenRun>, recent: usize) -> usize {
    let ended: Vec<RunId> = runs
        .iter()
        .filter(|run| run.ended.is_some() && !Unfinished::is_possible(run))
        .map(|run| run.run)
        .collect();
    let old: BTreeSet<RunId> =
        ended[..ended.len().saturating_sub(recent)].iter().copied().collect();
    runs.retain(|run| !old.contains(&run.run));
    old.len()
}
