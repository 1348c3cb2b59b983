//! `windlass adopt`

use std::path::PathBuf;
use std::sync::Arc;

use windlass_cluster::Cluster;
use windlass_cluster::lease::Taking;
use windlass_cluster::shell::quote;
use windlass_engine::archive::{ImportError, import_run};
use windlass_engine::journal::{DiskJournal, Journal as _};
use windlass_engine::mirror::Adoptable;
use windlass_engine::secrets::scrub;
use windlass_engine::{Clock, Event, NewEvent, OpenRun, Record, Registry, RunId};
use windlass_workflows::local::LocalUse;

use crate::app::App;
use crate::books::{fits, names};
use crate::drive::{Drive, conclude};
use crate::failure::{Exit, Failure, Kind, Outcome};
use crate::intake::Intake;
use crate::local_consent::{LocalConsent, warn_of_plain_http};
use crate::mirror::{self, CLUSTER, MirrorArgs, Source};
use crate::ownership::{self, Ownership};
use crate::render::list::{ago, step};
use crate::{clock, procedure, tell, words};

/// Take over the open runs of a lost machine from the mirror of its journal, and continue them.
///
/// A required mirror has every step, so its runs continue at once. Any other may lack the last steps, which may have changed the
/// cluster: its runs are taken over paused, so that you can check first.
///
/// For a migration that was started by hand, without a run, use `windlass adopt-procedure`.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// The mirror: the directory that was given to --mirror, or `cluster`
    #[arg(long, value_name = "PLACE")]
    from: String,
    /// The run: its id, or a unique prefix or suffix of it [default: all open runs]
    run: Option<String>,
    /// Take over the cluster even if another worker is running; needs --reason
    #[arg(long, requires = "reason")]
    force: bool,
    /// Only take the runs over; `windlass resume` continues them
    #[arg(long)]
    no_drive: bool,
    /// Why, for the record
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    #[command(flatten)]
    local: LocalConsent,
    #[command(flatten)]
    mirror: MirrorArgs,
}

impl Args {
    fn reason(&self) -> Option<String> {
        self.reason.as_deref().map(|reason| scrub(reason).into_owned())
    }
}

pub(crate) async fn run(app: &App, args: &Args) -> Outcome {
    let settings = clock::settings(app);
    let clock = settings.clock.clone();
    let (from, connected) = if args.from == CLUSTER {
        let cluster = procedure::connect(app, settings.clone()).await?;
        (Source::Cluster(cluster.clone()), Some(cluster))
    } else {
        (Source::Directory(PathBuf::from(&args.from)), None)
    };
    let found = wanted(args, &from, from.look().await?)?;
    say_found(app, args, &found, &clock);
    let cluster = match connected {
        Some(cluster) => cluster,
        None => procedure::connect(app, settings).await?,
    };
    let runs = of_cluster(app, args, &found, &cluster)?;
    // Mirrors are not signed: anyone who may write there decides what a run does.
    let allowed = local_uses(&found, &runs);
    args.local.require(&app.ui, &format!("A run from mirror {}", args.from), &allowed).await?;
    states(&found, &runs).for_each(|run| warn_of_plain_http(&app.ui, &run, &cluster));
    let dir = app.journal()?;
    let mut journal = tell::open(&dir, &clock)?;
    // First the cluster, so that the old worker records nothing more of consequence, and nothing of its can still take effect.
    let reason = args.reason().unwrap_or_else(|| format!("adopted from mirror {}", args.from));
    let taking = Taking::Over { reason, force: args.force };
    let ownership = ownership::hold(app, &cluster, &journal, &taking, &runs).await?;
    let mut paused = 0;
    // What reached the mirror until now counts, not what it had when it was first looked at.
    let found = from.look().await?;
    if local_uses(&found, &runs).iter().any(|line| !allowed.contains(line)) {
        ownership.release(&app.ui).await;
        let message = format!("a run in mirror {} was rewritten while it was being adopted; nothing was run", args.from);
        return Err(Failure::new(Kind::Damaged, message, "find out who can write to the mirror"));
    }
    for found in found.into_iter().filter(|found| runs.contains(&found.run)) {
        let went_on = went_on_elsewhere(app, &ownership, &found);
        paused += usize::from(take_over(app, args, (&from, went_on), &mut journal, found, &clock)? == Taken::Paused);
    }
    // Behind the runs: a mirror of this very journal that was ahead of it no longer is.
    let held = (&cluster, ownership, &clock);
    let (ownership, second) = mirror::attach_held(app, &dir, &mut journal, &args.mirror, held).await?;
    if args.no_drive || paused == runs.len() {
        journal_closed(journal)?;
        if let Some(second) = second {
            second.finish(app).await;
        }
        ownership.release(&app.ui).await;
        return Ok(after(app, &runs, paused));
    }
    let registry = windlass_workflows::register(Registry::new(), &cluster);
    let (cluster, only) = (cluster.id().to_string(), if let [run] = runs.as_slice() { Some(*run) } else { None });
    let (leave, ownership) = (ownership.elsewhere(), Some(ownership));
    let (jumping, stand_in) = (false, false);
    let drive = Drive { app, dir, journal, registry, clock, cluster, only, leave, ownership, jumping, stand_in, mirror: second };
    let driven = drive.run().await?;
    Ok(conclude(app, &driven.report.runs, driven.ending))
}

fn states(found: &[Adoptable], runs: &[RunId]) -> impl Iterator<Item = OpenRun> {
    found.iter().filter(|found| runs.contains(&found.run)).filter_map(|found| OpenRun::fold(&found.records))
}

/// What these runs do on this machine. Their inputs tell: a step that does not follow from its run's input does not replay.
fn local_uses(found: &[Adoptable], runs: &[RunId]) -> Vec<String> {
    states(found, runs).flat_map(|run| LocalUse::of(&run.workflow, &run.input).lines()).collect()
}

fn journal_closed(journal: DiskJournal) -> Result<(), Failure> {
    Ok(Box::new(journal).close()?)
}

/// What was taken over and not driven, and what to type next.
fn after(app: &App, runs: &[RunId], paused: usize) -> Exit {
    for run in runs {
        let unpause = if paused > 0 { format!("`windlass unpause {run:#} --reason '…'`, then ") } else { String::new() };
        app.ui.talk(&format!("next: {unpause}`windlass resume {run:#}`"));
    }
    if paused > 0 { Exit::NeedsPerson } else { Exit::Done }
}

/// The runs that were asked for.
fn wanted(args: &Args, from: &Source, mut found: Vec<Adoptable>) -> Result<Vec<Adoptable>, Failure> {
    if found.is_empty() {
        return Err(from.is_empty());
    }
    let from = quote(&args.from);
    let Some(text) = &args.run else { return Ok(found) };
    let there = names(&found.iter().map(|found| found.run).collect::<Vec<_>>());
    found.retain(|found| fits(found.run, text));
    match found.len() {
        1 => Ok(found),
        0 => {
            let message = format!("mirror {from} has no open run {text}; its open runs: {}", there.join(", "));
            Err(Failure::not_found(message, format!("windlass adopt --from {from}")))
        }
        _ => Err(Failure::usage(format!("{text} matches several runs: {}", there.join(", ")), "use one of these ids")),
    }
}

/// Says what the mirror has, and what it can't know.
fn say_found(app: &App, args: &Args, found: &[Adoptable], clock: &Arc<dyn Clock>) {
    let now = clock.now();
    for found in found {
        let Some((state, last)) = OpenRun::fold(&found.records).zip(found.records.last()) else { continue };
        let at = step(&state).map(|step| format!(", at: {step}")).unwrap_or_default();
        app.ui.talk(&format!(
            "run {:#} ({}) in mirror {} of journal {}: {}, the last {}{at}",
            found.run,
            state.workflow,
            args.from,
            found.journal,
            words::count(found.records.len(), "event"),
            ago(last.at, now),
        ));
        app.ui.talk(if found.required {
            "  the mirror was required: it has every change that was made to the cluster"
        } else {
            "  the mirror was not required: later steps, unknown here, may have changed the cluster"
        });
    }
}

/// A journal that adopted a run and kept no mirror here may have gone on with it: no mirror of before vouches for that.
fn went_on_elsewhere(app: &App, ownership: &Ownership, found: &Adoptable) -> bool {
    let Some(journal) = ownership.adopted_after(found.run).filter(|journal| *journal != found.journal) else { return false };
    app.ui.talk(&format!(
        "run {:#} has since been adopted into journal {journal}, which this mirror does not cover: later steps may have changed the cluster",
        found.run
    ));
    true
}

/// A run goes on where it belongs. Named, one of another cluster is refused; else it is left alone.
fn of_cluster(app: &App, args: &Args, found: &[Adoptable], cluster: &Cluster) -> Result<Vec<RunId>, Failure> {
    let mut ours = Vec::new();
    for found in found {
        let bound = OpenRun::fold(&found.records).and_then(|state| state.cluster);
        match bound.as_deref().map(|bound| cluster.check_identity(bound)) {
            None | Some(Ok(())) => ours.push(found.run),
            Some(Err(error)) if args.run.is_some() => return Err(error.into()),
            Some(Err(_)) => {
                let bound = bound.unwrap_or_default();
                app.ui.talk(&format!(
                    "run {:#} skipped: it belongs to cluster {bound}, not to this one, {}",
                    found.run,
                    cluster.id()
                ));
            }
        }
    }
    if ours.is_empty() {
        let message = format!("no open run in mirror {} belongs to cluster {}", args.from, cluster.id());
        return Err(Failure::usage(message, "choose the run's cluster with --context or --kubeconfig"));
    }
    Ok(ours)
}

/// Why a run is paused that may have gone further than its mirror knows.
const LOOK_FIRST: &str = "adopted from a mirror that may lack the last steps: check the cluster for changes they made";

/// How a run came into this journal.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Taken {
    /// It goes on.
    Open,
    /// A person must look first.
    Paused,
}

/// Imports a run and records that it was adopted; one that may have gone further than the mirror knows is paused.
fn take_over(
    app: &App,
    args: &Args,
    (source, went_on): (&Source, bool),
    journal: &mut DiskJournal,
    found: Adoptable,
    clock: &Arc<dyn Clock>,
) -> Result<Taken, Failure> {
    let Adoptable { run, journal: origin, required, records } = found;
    let there = records.len() as u64;
    // Cut off in the middle, the run would be driven from where its copy broke off.
    let intake = Intake::begin(&app.journal()?, run, format!("windlass adopt --from {} {run}", quote(source.name())))?;
    let new = match import_run(journal, records) {
        Ok(new) => new,
        Err(ImportError::Journal(error)) => return Err(error.into()),
        Err(error) => {
            intake.give_up()?;
            let next =
                format!("`windlass history {run:#}` shows what this journal has; to adopt into an empty one, use --journal DIR");
            return Err(Failure::new(Kind::Failed, error.to_string(), next));
        }
    };
    let mut history: Vec<Record> = Vec::new();
    journal.replay(run, &mut |record| {
        history.push(record);
        std::ops::ControlFlow::Continue(())
    })?;
    let own = new == 0 && origin == journal.id().to_string();
    let known = own || history.iter().any(|record| record.seq > there && matches!(record.event, Event::RunAdopted { .. }));
    let paused = OpenRun::fold(&history).is_some_and(|state| state.paused.is_some());
    let pause = (went_on || !(required || known)) && !paused;
    if known {
        if pause {
            append(journal, &history, vec![look_first()], clock)?;
        }
        intake.end()?;
        app.ui.talk(&format!("run {run:#} was already adopted into this journal"));
        return Ok(if paused || pause { Taken::Paused } else { Taken::Open });
    }
    let from = format!("mirror {} of journal {origin}", args.from);
    let mut events = vec![Event::RunAdopted { from, host: tell::host(), by: tell::who(), reason: args.reason() }];
    if pause {
        events.push(look_first());
    }
    // In one commit, so that a crash leaves no run that would be driven without a look.
    append(journal, &history, events, clock)?;
    intake.end()?;
    app.ui.talk(&format!("run {run:#} adopted: {} from journal {origin}", words::count(history.len(), "event")));
    Ok(if paused || pause { Taken::Paused } else { Taken::Open })
}

fn look_first() -> Event {
    Event::RunPaused { by: tell::who(), reason: LOOK_FIRST.to_owned() }
}

/// Appends events to a run's history.
fn append(journal: &mut DiskJournal, history: &[Record], events: Vec<Event>, clock: &Arc<dyn Clock>) -> Result<(), Failure> {
    let Some(last) = history.last() else { return Ok(()) };
    let events = (last.seq + 1..).zip(events).map(|(seq, event)| NewEvent { run: last.run, seq, at: clock.now(), event });
    Ok(journal.append(&events.collect::<Vec<_>>())?)
}
