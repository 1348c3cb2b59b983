//! Which of the changes on record are another journal's. No command is printed for those: reverting
//! one under a run that goes on can reboot nodes.

use std::collections::BTreeSet;

use futures::StreamExt as _;
use windlass_engine::OpenRun;
use windlass_history::report::change;
use windlass_history::report::unfinished::Alarm;
use windlass_history::run::change::has_leftovers;
use windlass_history::run::standing::RunOwner;
use windlass_history::run::unfinished::Unfinished;
use windlass_runner::{ClusterRuns, Failure};

use crate::app::App;

/// The clusters that are asked at once.
const AT_ONCE: usize = 64;

/// What the clusters say of other journals.
#[derive(Default)]
pub(super) struct OtherOwners {
    /// The old copies whose runs go on.
    pub(super) going_on: Vec<OpenRun>,
    /// The ids of the clusters where a later run has, or may have, taken over a change.
    pub(super) with_later_run: BTreeSet<String>,
    /// Whether a read has failed, so that a change on the list may be another run's.
    pub(super) is_unchecked: bool,
}

/// Takes what is another journal's out of `runs`, and names the owners.
pub(super) async fn take_foreign(app: &App, runs: &mut Vec<OpenRun>) -> OtherOwners {
    let mut found = OtherOwners::default();
    take_old_copies(app, runs, &mut found).await;
    drop_held_elsewhere(app, runs, &mut found).await;
    found
}

async fn take_old_copies(app: &App, runs: &mut Vec<OpenRun>, found: &mut OtherOwners) {
    let with_changes = runs.iter().filter(|run| !run.held.is_empty());
    let standings = futures::stream::iter(with_changes).map(|run| app.runner.standing(run.run));
    let standings: Vec<_> = standings.buffered(AT_ONCE).collect().await;
    for standing in standings.into_iter().flatten() {
        if standing.owner == RunOwner::Unknown {
            found.is_unchecked = true;
            app.ui.notice(&format!(
                "warning: not checked whether another machine has taken over run {:#}, so revert \
                 nothing yet: the cluster's lease can't be read",
                standing.run
            ));
        }
        let is_other = matches!(standing.owner, RunOwner::Other { .. });
        if !is_other && !standing.can_catch_up() {
            continue;
        }
        let copies = runs.extract_if(.., |run| run.run == standing.run);
        found.going_on.extend(copies.filter(|_| standing.end.is_none()));
        if let Some(summary) = standing.summary() {
            app.ui.notice(&format!("{summary}; its changes are not this copy's to revert"));
        }
    }
}

/// Drops the changes of ended runs that an open run of another machine has, or may have, taken over.
async fn drop_held_elsewhere(app: &App, runs: &mut [OpenRun], found: &mut OtherOwners) {
    let ended = runs.iter_mut().filter(|run| has_leftovers(run));
    let ask =
        async |run: &mut OpenRun| (run.cluster.clone(), app.runner.yield_to_later_run(run).await);
    let answers = futures::stream::iter(ended).map(ask);
    for (cluster, answer) in answers.buffered(AT_ONCE).collect::<Vec<_>>().await {
        match answer.map(|later| later?.warning) {
            Ok(None) => {}
            Ok(Some(warning)) => {
                found.with_later_run.extend(cluster);
                app.ui.notice(&warning);
            }
            Err(failure) => {
                found.is_unchecked = true;
                app.ui.notice(&format!("warning: {}", failure.message));
            }
        }
    }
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
