//! Leads from a journal that lacks a run to another machine's replica in the cluster.

use windlass_runner::report::list::{step, subject};
use windlass_runner::{Failure, FailureClass, RunElsewhere, WITHOUT_REPLICA, local_time};

use crate::app::App;

const ADOPT: &str = "windlass adopt --from cluster --reason '…'    # if that machine is lost";

/// The open runs of other machines on the current cluster. One that can't be asked has none: these
/// commands also work without a cluster.
pub(crate) async fn find(app: &App) -> Vec<RunElsewhere> {
    let found = app.runner.runs_elsewhere(&app.cluster_access()).await;
    found.unwrap_or_else(|failure| {
        // Without a kubeconfig, no cluster was meant.
        if failure.kind != FailureClass::Usage {
            let cause = failure.message;
            app.ui.info(&format!(
                "can't look for the runs of other machines: {cause}"
            ));
        }
        Vec::new()
    })
}

/// Names the runs and the command that takes them over, if there are any.
pub(crate) fn print(app: &App, found: &[RunElsewhere]) {
    for run in found {
        app.ui.notice(&describe(run));
    }
    if !found.is_empty() {
        app.ui.notice(&format!("next: {ADOPT}"));
    }
}

/// Improves the error for a journal or run that is not here.
pub(crate) async fn explain(app: &App, mut failure: Failure) -> Failure {
    if failure.kind != FailureClass::NotFound {
        return failure;
    }
    let found = find(app).await;
    for run in &found {
        app.ui.notice(&describe(run));
    }
    if !found.is_empty() {
        ADOPT.clone_into(&mut failure.next);
    }
    failure
}

/// For a machine without a journal, and a cluster without a replica.
pub(crate) fn print_nothing_known(app: &App) -> Result<(), Failure> {
    let location = app.runner.journal_location()?;
    app.ui.hint(&format!(
        "there is no journal at {location}, so no earlier change is known. {WITHOUT_REPLICA}"
    ));
    Ok(())
}

fn describe(run: &RunElsewhere) -> String {
    let RunElsewhere { state, host, .. } = run;
    format!(
        "run {:#} ({}) is open on this cluster, in the journal of {}; its last event was at {}{}",
        state.run,
        subject(state),
        host.as_deref().unwrap_or("another machine"),
        local_time::moment(state.last_at),
        step(state)
            .map(|step| format!(": {step}"))
            .unwrap_or_default()
    )
}
