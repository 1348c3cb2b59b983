//! Names the open runs that other machines have on a cluster, and refuses a start beside them.

use windlass_cluster::lease::NAMESPACE;
use windlass_history::local_time;
use windlass_history::report::list::{step, subject};
use windlass_history::run::elsewhere::RunElsewhere;
use windlass_history::run::labels;
use windlass_history::run::replica::IN_CLUSTER;
use windlass_history::run::standing::RunOwner;
use windlass_runner::{
    Failure, FailureClass, PreparedRun, WorkflowInput, allows_beside, replica_selector,
};

use crate::context::Messages;

const ASK_DRIVER: &str = "`windlass status RUN` shows it, and `pause` or `cancel` stops it";

/// A cluster that can't be asked has none: most commands that look also work without a cluster.
pub fn or_none<T: Default>(messages: &dyn Messages, found: Result<T, Failure>) -> T {
    found.unwrap_or_else(|failure| {
        // Without a kubeconfig, no cluster was meant.
        if failure.kind != FailureClass::Usage {
            let cause = failure.message;
            messages.info(&format!("the runs of other machines are not checked: {cause}"));
        }
        T::default()
    })
}

/// Names the runs and what to do about them, if there are any.
pub fn print(messages: &dyn Messages, found: &[RunElsewhere]) {
    if let Some(next) = introduce(messages, found, messages.can_ask()) {
        messages.next(&next);
    }
}

/// Only a person who is asked after the notice may start over another machine's open run.
pub fn check(
    messages: &dyn Messages,
    prepared: &PreparedRun,
    others: &[RunElsewhere],
    is_asked: bool,
) -> Result<(), Failure> {
    let input = WorkflowInput::read(&prepared.plan.workflow, &prepared.input)?;
    let is_in_the_way = |other: &&RunElsewhere| !is_asked && !allows_beside(other, &input);
    if let Some(other) = others.iter().find(is_in_the_way) {
        return Err(refusal(messages, other));
    }
    print(messages, others);
    print_removal(messages, others);
    Ok(())
}

/// The error for a start beside such a run, with the class that it has within one journal.
fn refusal(messages: &dyn Messages, run: &RunElsewhere) -> Failure {
    let kind = if run.driver.is_some() { FailureClass::Busy } else { FailureClass::NeedsPerson };
    let message = format!(
        "nothing was changed: run {:#} of another journal is open on this cluster",
        run.state.run
    );
    let can_ask = messages.can_ask() && run.place == IN_CLUSTER;
    let next = introduce(messages, std::slice::from_ref(run), can_ask);
    print_removal(messages, std::slice::from_ref(run));
    Failure::new(kind, message, next.unwrap_or_default())
}

/// Deletes a journal's replica from the cluster.
pub fn removal_command(journal: &str) -> String {
    format!("oc delete secret -n {NAMESPACE} -l {}", replica_selector(journal))
}

/// Prints the runs. Returns the next step, if there are any.
pub fn introduce(messages: &dyn Messages, found: &[RunElsewhere], can_ask: bool) -> Option<String> {
    for run in found {
        messages.notice(&describe(run));
        if let Some(line) = origin(run) {
            messages.notice(&line);
        }
    }
    let first = found.first()?;
    if let Some(driver) = &first.driver {
        messages.notice(&format!("the cluster is driven now by {driver}"));
        return Some(ASK_DRIVER.to_owned());
    }
    let Some(command) = first.takeover(can_ask) else {
        return Some(first.standing.next());
    };
    let takeover = format!("{command}    # to continue it here");
    messages.notice(&format!("to take over: {takeover}"));
    Some(takeover)
}

/// The way past a run that is in the way of a new one.
fn print_removal(messages: &dyn Messages, found: &[RunElsewhere]) {
    // A directory has the journal's runs on other clusters too.
    for run in found.iter().filter(|run| run.place == IN_CLUSTER && run.driver.is_none()) {
        messages.notice(&format!(
            "only if run {:#} is known to be over, remove its copy, which may be the last one: {}",
            run.state.run,
            removal_command(&run.journal)
        ));
    }
}

/// Whom to ask about the run, and its ticket.
fn origin(run: &RunElsewhere) -> Option<String> {
    let starter = run.starter.as_deref()?;
    Some(match labels::reason(&run.state) {
        Some(reason) => format!("it was started by {starter}: {reason}"),
        None => format!("it was started by {starter}"),
    })
}

pub fn describe(run: &RunElsewhere) -> String {
    let state = &run.state;
    let runbook = if run.standing.owner == RunOwner::Runbook {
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
        step(state).map_or_default(|step| format!(": {step}"))
    )
}
