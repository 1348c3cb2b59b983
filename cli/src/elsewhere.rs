//! Leads from a journal that lacks a run to another machine's replica.

use windlass_apply::elsewhere::{introduce, or_none};
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::standing::RunOwner;
use windlass_runner::{Failure, FailureCause, FailureClass, ReplicaOptions, WITHOUT_REPLICA};

use crate::app::App;

/// The open runs of other machines on the current cluster.
pub(crate) async fn find_elsewhere(app: &App) -> Vec<RunElsewhere> {
    or_none(&app.ui, app.runner.runs_elsewhere(&app.cluster_access()).await)
}

/// For a command that needs the run's journal. If this journal has no such open run, the error names
/// the machine that has one. `replica` is what the command was given.
pub(crate) async fn name_owner(
    app: &App,
    replica: &ReplicaOptions,
    is_resume: bool,
    failure: &mut Failure,
) {
    if failure.kind != FailureClass::NotFound && failure.cause != FailureCause::RunEnded {
        return;
    }
    if is_resume {
        if let Some(next) = introduce_any(app, replica).await {
            failure.next = next;
        }
        return;
    }
    // Whoever only wants to answer or to add a note must not be led to a takeover.
    let found = find_elsewhere(app).await;
    if let Some(way_on) = introduce(&app.ui, &found, app.ui.asks) {
        let (run, machine) = (found[0].state.run, found[0].machine());
        failure.next = if found[0].standing.owner == RunOwner::Runbook {
            way_on
        } else {
            format!(
                "give this command on {machine}, or use the page of a server there (`serve`), which \
                 takes approvals and notes from other machines; from here, `windlass status \
                 {run:#}` shows the run, and `pause` or `cancel` stops it"
            )
        };
    } else if matches!(app.runner.view_if_present(), Ok(None)) {
        let next =
            "give the command on the machine that has the run, or name its journal with --journal";
        next.clone_into(&mut failure.next);
    }
}

/// Prints the open runs in the directory that a command was given, or else those on the cluster.
/// Returns the next step, if there are any.
pub(crate) async fn introduce_any(app: &App, replica: &ReplicaOptions) -> Option<String> {
    let access = app.cluster_access();
    let named = or_none(&app.ui, app.runner.runs_in_directory(&access, replica).await);
    if named.is_empty() {
        return introduce(&app.ui, &find_elsewhere(app).await, app.ui.asks);
    }
    // `resume` offers no takeover from a directory that its journal does not know.
    introduce(&app.ui, &named, false)
}

/// For a machine without a journal, and a cluster without a replica.
pub(crate) fn print_nothing_known(app: &App) -> Result<(), Failure> {
    let location = app.runner.journal_location()?;
    app.ui.hint(&format!(
        "there is no journal at {location}, so no earlier change is known. {WITHOUT_REPLICA}"
    ));
    Ok(())
}
