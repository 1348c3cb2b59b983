//! Which of the changes on record are another journal's. No command is printed for those: reverting
//! one under a run that goes on can reboot nodes.

use futures::StreamExt as _;
use windlass_engine::OpenRun;
use windlass_runner::report::change;
use windlass_runner::report::unfinished::Alarm;
use windlass_runner::run::unfinished::Unfinished;
use windlass_runner::{ClusterRuns, Failure, RunOwner, has_leftovers};

use crate::app::App;

/// The clusters that are asked at once.
const AT_ONCE: usize = 64;

/// Takes the old copies out of `runs`, and names their owners. Returns those whose runs go on.
pub(super) async fn take_old_copies(app: &App, runs: &mut Vec<OpenRun>) -> Vec<OpenRun> {
    let with_changes = runs.iter().filter(|run| !run.held.is_empty());
    let standings = futures::stream::iter(with_changes).map(|run| app.runner.standing(run.run));
    let standings: Vec<_> = standings.buffered(AT_ONCE).collect().await;
    let mut going_on = Vec::new();
    for standing in standings.into_iter().flatten() {
        let is_other = matches!(standing.owner, RunOwner::Other { .. });
        if !is_other && !standing.can_catch_up() {
            continue;
        }
        let copies = runs.extract_if(.., |run| run.run == standing.run);
        going_on.extend(copies.filter(|_| standing.end.is_none()));
        if let Some(summary) = standing.summary() {
            app.ui.notice(&format!(
                "{summary}; its changes are not this copy's to revert"
            ));
        }
    }
    going_on
}

/// Drops the changes of ended runs that an open run of another machine has, or may have, taken over.
/// Returns whether there were any. The survey of the changes reports a cluster that does not answer.
pub(super) async fn drop_held_elsewhere(app: &App, runs: &mut [OpenRun]) -> bool {
    let ended = runs.iter_mut().filter(|run| has_leftovers(run));
    let drop_changes = async |run: &mut OpenRun| {
        let later = app.runner.yield_to_later_run(run).await;
        let warning = later.and_then(|later| later.warning);
        warning.inspect(|warning| app.ui.notice(warning)).is_some()
    };
    let answers = futures::stream::iter(ended).map(drop_changes);
    let answers: Vec<bool> = answers.buffered(AT_ONCE).collect().await;
    answers.contains(&true)
}

/// Names what the cluster's last run has left, if that has ended on another machine. Returns whether
/// there is anything.
pub(super) fn print_last_changes(app: &App, own: &[OpenRun], found: &ClusterRuns) -> bool {
    let Some(last) = found.runs.last().filter(|it| has_leftovers(&it.state)) else {
        return false;
    };
    let state = &last.state;
    let is_later =
        |run: &OpenRun| run.cluster == state.cluster && run.started_at > state.started_at;
    if found.unreplicated.is_some() || own.iter().any(is_later) {
        return false;
    }
    for held in state.held.values() {
        app.ui.notice(&format!(
            "not reverted when run {:#} ended on {}, and not checked now: {}",
            state.run,
            last.machine(),
            change::describe(held)
        ));
    }
    true
}

/// Prints what the ended runs of other machines have left to be finished.
pub(super) async fn print_alarms(app: &App, found: ClusterRuns) -> Result<(), Failure> {
    let ended = found.runs.iter().map(|other| &other.state);
    let ended = ended.filter(|run| run.ended.is_some() && Unfinished::is_possible(run));
    let ended: Vec<_> = ended.map(|run| (run.run, run.last_at)).collect();
    if ended.is_empty() {
        return Ok(());
    }
    let visit = app.runner.visit(&app.cluster_access(), found, None).await?;
    for (run, ended_at) in ended {
        for alarm in Alarm::of(&visit.runner.model(run).await?.model, ended_at) {
            let title = visit.runner.run_title(run);
            app.ui.prose(&format!("{title}: {}", alarm.line()));
        }
    }
    Ok(())
}
