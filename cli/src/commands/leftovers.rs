//! `windlass leftovers`

mod owners;

use windlass_apply::elsewhere;
use windlass_engine::OpenRun;
use windlass_history::report::change;
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::change::{ChangeId, has_leftovers};
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::kind::is_watch;
use windlass_history::run::standing::RunStanding;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::{
    ChangeSurvey, Failure, FailureCause, FailureClass, JournalView, MarkedChanges,
};

use crate::app::App;
use crate::elsewhere::print_nothing_known;
use crate::exit::{Exit, Outcome};
use crate::output::ui::Format;
use crate::render::leftovers::{Leftover, text};

/// List temporary changes that have not been reverted: those of open runs, and those that ended
/// runs left behind.
#[derive(clap::Args)]
pub(crate) struct Args {}

pub(crate) async fn run(app: &App, _: &Args) -> Outcome {
    let journal = app.runs_if_present().await?;
    let (mut runs, damage) = match &journal {
        // A mistyped prefix must not pass for a clean slate.
        None => app.runner.etcd().map(|_| (Vec::new(), None))?,
        Some(journal) => {
            let mut read = journal.named_runs();
            if read.runs.iter().any(has_leftovers) {
                forget_taken_over(journal, &mut read.runs);
            }
            (read.runs, read.damage)
        }
    };
    let foreign = Box::pin(owners::take_foreign(app, &mut runs)).await;
    let mut has_foreign = !foreign.with_later_run.is_empty() || !foreign.going_on.is_empty();
    let find_others = async {
        if runs.iter().all(|run| run.ended.is_some() || is_watch(run)) {
            let access = app.cluster_access();
            let known = [runs.clone(), foreign.going_on.clone()].concat();
            let marked = app.runner.changes_without_run(&access, &known);
            tokio::join!(app.runner.cluster_runs(&access), marked)
        } else {
            (Ok(None), Ok(MarkedChanges::default()))
        }
    };
    let ((others, marked), mut survey) =
        tokio::join!(find_others, app.runner.survey_changes(&runs));
    let unasked = unasked(others.as_ref().err(), marked.as_ref().err());
    let found = match unasked {
        Some(_) => others.unwrap_or_default(),
        None => elsewhere::or_none(&app.ui, others),
    };
    // What a later run has taken over must not be reverted.
    let taken = &foreign.with_later_run;
    let marked = marked.ok().filter(|it| !taken.contains(&it.cluster));
    let mut others = Vec::new();
    let mut unreplicated = None;
    if let Some(found) = found {
        has_foreign |= owners::print_last_changes(app, &runs, &found);
        others.extend(found.runs.iter().filter(|it| it.is_open()).cloned());
        unreplicated = found.unreplicated.as_ref().and_then(RunStanding::summary);
        Box::pin(owners::print_alarms(app, found)).await?;
    }
    Box::pin(app.runner.add_unrecorded(&mut runs, &others, taken, &mut survey)).await;
    let current = marked.as_ref().map(|it| it.cluster.as_str());
    has_foreign |= print_foreign_runs(app, &survey, current);
    let known = runs.iter().chain(&foreign.going_on).chain(others.iter().map(|it| &it.state));
    let marked = marked.unwrap_or_default().beyond(known);
    if let Some(journal) = &journal {
        drop_reverted(app, journal, &survey, &mut runs);
    }
    let mut leftovers = Vec::new();
    for run in runs.iter().filter(|run| !run.held.is_empty()) {
        let hints = app.runner.hints(run);
        let mut model = None;
        if Unfinished::is_possible(run) {
            let mut read = app.runner.model(run.run).await?.model;
            read.view.state.held.clone_from(&run.held);
            for alarm in Alarm::of(&read, run.last_at) {
                let title = app.runner.run_title(run.run);
                app.ui.prose(&format!("{title}: {}", alarm.line()));
            }
            model = Some(read);
        }
        leftovers.extend(Leftover::of_run(run, model.as_ref(), &hints, &survey));
    }
    for other in &others {
        let hints = app.runner.hints(&other.state);
        let held = Leftover::of_run(&other.state, None, &hints, &survey).into_iter();
        leftovers.extend(held.map(|leftover| leftover.in_journal(&other.journal)));
    }
    match app.ui.format {
        Format::Table => app.ui.data(&text(&leftovers))?,
        Format::Json | Format::Yaml => app.ui.value(&leftovers)?,
    }
    print_marked(app, &marked, unreplicated, &others);
    elsewhere::print(&app.ui, &others);
    if let Some(damage) = damage {
        return Err(damage.into());
    }
    refuse_unchecked(unasked, foreign.is_unchecked || !survey.failures.is_empty())?;
    has_foreign |= !others.is_empty();
    if !has_foreign && journal.is_none() {
        print_nothing_known(app)?;
    } else if !has_foreign && leftovers.is_empty() && marked.is_empty() {
        app.ui.info("no temporary changes are left");
    }
    Ok(Exit::Done)
}

/// Points to the other clusters whose changes may be those of a run that this journal lacks. Returns
/// whether there are any.
fn print_foreign_runs(app: &App, survey: &ChangeSurvey, current: Option<&str>) -> bool {
    let mut found = survey.foreign_runs.clone();
    found.retain(|id, _| Some(id.as_str()) != current);
    for (id, run) in &found {
        let cluster = app.runner.cluster_label(Some(id));
        app.ui.notice(&format!(
            "cluster {cluster} has temporary changes, and the open run {run:#} that this journal \
             lacks; to list them, run `windlass leftovers` in that cluster's context"
        ));
    }
    !found.is_empty()
}

/// Names the changes that no known history has. They may be those of a run that is open elsewhere,
/// if that has no replica, or one that lacks its last steps.
fn print_marked(
    app: &App,
    marked: &[String],
    unreplicated: Option<String>,
    others: &[RunElsewhere],
) {
    let replicated = || others.last().map(|it| format!("run {:#}", it.state.run));
    if let Some(open) = unreplicated.or_else(replicated).filter(|_| !marked.is_empty()) {
        app.ui.notice(&format!(
            "warning: the cluster's lease shows an open run: {open}. Revert the following only if \
             that run is lost"
        ));
    }
    for text in marked {
        let line = format!("left by a run that this journal lacks: {text}");
        app.ui.notice(&line);
    }
}

/// Why the current cluster could not be asked for the runs of other machines, or for its marked
/// changes. Without a kubeconfig no cluster was meant, and the replicas need a role of their own.
fn unasked(others: Option<&Failure>, marked: Option<&Failure>) -> Option<Failure> {
    let others = others.filter(|it| it.cause != FailureCause::PermissionMissing);
    let failure = marked.or(others)?;
    (failure.kind != FailureClass::Usage).then(|| failure.clone())
}

/// A list that may be wrong must not pass for the state of the clusters.
fn refuse_unchecked(unasked: Option<Failure>, has_failed_read: bool) -> Result<(), Failure> {
    if let Some(failure) = unasked {
        let message = format!("not checked: the cluster may have other changes: {failure}");
        return Err(Failure { message, ..failure });
    }
    if !has_failed_read {
        return Ok(());
    }
    Err(Failure::new(
        FailureClass::Unavailable,
        "not checked: the list may differ from the cluster, for the cause above",
        "fix that, then repeat the command",
    ))
}

/// Drops the changes of ended runs that their clusters no longer have, and says so.
fn drop_reverted(app: &App, journal: &JournalView, survey: &ChangeSurvey, runs: &mut [OpenRun]) {
    for (cluster, cause) in &survey.failures {
        app.ui
            .notice(&format!("can't check cluster {cluster}, so its changes stay listed: {cause}"));
    }
    // A colleague may read a journal, but not write to it.
    if let Err(failure) = survey.record(journal, runs) {
        app.ui.notice(&format!(
            "other commands will still list what was reverted by hand: {}",
            failure.message
        ));
    }
    for run in runs {
        for (key, held) in std::mem::take(&mut run.held) {
            if survey.is_reverted(run, &key) {
                let what = change::describe(&held);
                app.ui.info(&format!("run {:#}: no longer true, and dropped: {what}", run.run));
            } else {
                run.held.insert(key, held);
            }
        }
    }
}

/// Drops an ended run's changes that a later run took over and must revert.
fn forget_taken_over(journal: &JournalView, runs: &mut [OpenRun]) {
    let holders = journal.last_holders(runs);
    for run in runs.iter_mut().filter(|run| run.ended.is_some()) {
        let mut held = std::mem::take(&mut run.held);
        held.retain(|key, _| holders.get(&ChangeId::of(run, key)) == Some(&run.run));
        run.held = held;
    }
}
