//! Leads from a journal that lacks a run to another machine's replica.

use windlass_cluster::lease::NAMESPACE;
use windlass_cluster::shell::quote;
use windlass_runner::report::list::{step, subject};
use windlass_runner::{
    Failure, FailureClass, IN_CLUSTER, JournalView, PreparedRun, RunElsewhere, WITHOUT_REPLICA,
    WorkflowInput, labels, local_time, replica_selector,
};

use crate::app::App;
use crate::output::ui::NEXT;

const ASK_DRIVER: &str = "`windlass status RUN` shows it, and `pause` or `cancel` stops it";

/// The open runs of other machines on the current cluster.
pub(crate) async fn find(app: &App) -> Vec<RunElsewhere> {
    or_none(app, app.runner.runs_elsewhere(&app.cluster_access()).await)
}

/// A cluster that can't be asked has none: most commands that look also work without a cluster.
pub(crate) fn or_none(app: &App, found: Result<Vec<RunElsewhere>, Failure>) -> Vec<RunElsewhere> {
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

/// Names the runs and what to do about them, if there are any.
pub(crate) fn print(app: &App, found: &[RunElsewhere]) {
    if let Some(next) = introduce(app, found) {
        app.ui.notice(&format!("{NEXT}{next}"));
    }
}

/// What a command that needs the run's journal selects there. If that is not here, it names the
/// machine that has the run.
pub(crate) async fn select_here<T>(
    app: &App,
    select: impl FnOnce(&JournalView) -> Result<T, Failure>,
) -> Result<T, Failure> {
    match app.runs().await.and_then(|journal| select(&journal)) {
        Ok(selected) => Ok(selected),
        Err(failure) => Err(explain(app, failure).await),
    }
}

/// Improves the error for a journal or run that is not here.
pub(crate) async fn explain(app: &App, mut failure: Failure) -> Failure {
    if failure.kind == FailureClass::NotFound
        && let Some(next) = introduce(app, &find(app).await)
    {
        failure.next = next;
    }
    failure
}

/// Only a person who is asked after the notice may start over another machine's open run.
pub(crate) fn check(
    app: &App,
    prepared: &PreparedRun,
    others: &[RunElsewhere],
    is_asked: bool,
) -> Result<(), Failure> {
    let input = WorkflowInput::read(&prepared.plan.workflow, &prepared.input)?;
    let is_in_the_way = |other: &&RunElsewhere| !is_asked && !other.allows(&input);
    if let Some(other) = others.iter().find(is_in_the_way) {
        return Err(refusal(app, other));
    }
    print(app, others);
    Ok(())
}

/// The error for a start beside such a run, with the class that it has within one journal.
fn refusal(app: &App, run: &RunElsewhere) -> Failure {
    let kind = if run.driver.is_some() {
        FailureClass::Busy
    } else {
        FailureClass::NeedsPerson
    };
    let message = format!(
        "nothing was changed: run {:#} of another journal is open on this cluster",
        run.state.run
    );
    let next = introduce(app, std::slice::from_ref(run));
    Failure::new(kind, message, next.unwrap_or_else(|| adoption(run)))
}

/// Deletes a journal's replica from the cluster.
pub(crate) fn removal_command(journal: &str) -> String {
    format!(
        "oc delete secret -n {NAMESPACE} -l {}",
        replica_selector(journal)
    )
}

/// Prints the runs. Returns the next step, if there are any.
fn introduce(app: &App, found: &[RunElsewhere]) -> Option<String> {
    for run in found {
        app.ui.notice(&describe(run));
        if let Some(line) = origin(run) {
            app.ui.notice(&line);
        }
    }
    let first = found.first()?;
    if let Some(driver) = &first.driver {
        app.ui
            .notice(&format!("the cluster is driven now by {driver}"));
        return Some(ASK_DRIVER.to_owned());
    }
    app.ui.notice(&format!("to take over: {}", adoption(first)));
    // A directory has the journal's runs on other clusters too.
    for run in found.iter().filter(|run| run.place == IN_CLUSTER) {
        app.ui.notice(&format!(
            "only if run {:#} is known to be over, remove its copy, which may be the last one: {}",
            run.state.run,
            removal_command(&run.journal)
        ));
    }
    Some(adoption(first))
}

fn adoption(run: &RunElsewhere) -> String {
    let place = quote(&run.place);
    format!("windlass adopt --from {place} --reason '…'    # to continue it here")
}

/// For a machine without a journal, and a cluster without a replica.
pub(crate) fn print_nothing_known(app: &App) -> Result<(), Failure> {
    let location = app.runner.journal_location()?;
    app.ui.hint(&format!(
        "there is no journal at {location}, so no earlier change is known. {WITHOUT_REPLICA}"
    ));
    Ok(())
}

/// Whom to ask about the run, and its ticket.
fn origin(run: &RunElsewhere) -> Option<String> {
    let starter = run.starter.as_deref()?;
    Some(match labels::reason(&run.state) {
        Some(reason) => format!("it was started by {starter}: {reason}"),
        None => format!("it was started by {starter}"),
    })
}

pub(crate) fn describe(run: &RunElsewhere) -> String {
    let state = &run.state;
    let runbook = if run.has_runbook {
        ", and a runbook has taken it over"
    } else {
        ""
    };
    format!(
        "run {:#} ({}) is open on this cluster, in the journal of {}{runbook}; its last event was \
         at {}{}",
        state.run,
        subject(state),
        run.machine(),
        local_time::moment(state.last_at),
        step(state)
            .map(|step| format!(": {step}"))
            .unwrap_or_default()
    )
}
