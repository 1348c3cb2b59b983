//! The full explanation of why a run is halted. Remedies are in `options`.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::pending::AwaitNodesAtRest;
use windlass_engine::{OpenCommand, OpenRun, ParkReason};
use windlass_workflows::is_health_check_pause;

use crate::report::hints::Hints;
use crate::run::recorded::without_engine_advice;
use crate::run::recorded::{PauseCause, START_HOLD};

/// One line on why a run is held after a restore of its journal. [`explain`] has the rest.
pub fn hold(run: &OpenRun) -> Option<&str> {
    let hold = run.paused.as_ref().filter(|_| run.awaits_recovery())?;
    hold.reason.lines().next()
}

/// `resume` leaves a paused run alone.
pub const WAY_TO_REST: &str = "its health checks are still paused; if no runner is active, \
    `windlass serve` brings it to rest, and continues the other runs";

const AWAITS_NODES: &str = "When the run last looked, nodes were draining or rebooting. It resumes \
    its health checks when those are back.";

fn awaits_nodes(command: &OpenCommand) -> bool {
    matches!(command, OpenCommand::Activity(step) if step.name == AwaitNodesAtRest::NAME.as_str())
}

/// Whether a runner still has to resume the health checks of this suspended run.
pub fn needs_rest(run: &OpenRun) -> bool {
    run.parked.is_none()
        && !run.is_overtaken()
        && run.held.keys().any(|key| is_health_check_pause(key))
}

/// Explains a run that is paused, parked, or both. The view says who has paused it, and why.
pub fn explain(run: &OpenRun, hints: &Hints) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(hold) = run.paused.as_ref().filter(|_| run.awaits_recovery()) {
        return hold.reason.lines().skip(1).map(str::to_owned).collect();
    }
    if run.is_overtaken() {
        return vec!["The run begins no step, and restores none of its changes.".to_owned()];
    }
    if PauseCause::of_run(run) == Some(PauseCause::PlanUnapproved) {
        lines.push(format!("The run has done nothing yet; {START_HOLD}."));
    } else if run.paused.is_some() {
        lines.push(
            "Nothing new begins. With an active runner, running steps finish and the run comes \
             to rest."
                .to_owned(),
        );
        if run.open.values().any(awaits_nodes) {
            lines.push(AWAITS_NODES.to_owned());
        }
        lines.extend(needs_rest(run).then(|| hints.complete(WAY_TO_REST)));
    }
    let reasons = run.parked.iter().flat_map(reason);
    lines.extend(reasons.map(|line| hints.complete(&line)));
    lines
}

fn reason(why: &ParkReason) -> Vec<String> {
    match why {
        ParkReason::RetriesExhausted { command, summary, attempts, error } => vec![
            format!(
                "Step {command} ({summary}) failed {}, so windlass stopped retrying.",
                times(*attempts)
            ),
            format!("last error ({}): {}", error.code, error.message),
            "Nothing was reverted; temporary changes stay in place.".to_owned(),
        ],
        ParkReason::InDoubt { command, summary, evidence } => vec![
            format!(
                "Step {command} ({summary}) was interrupted, and may or may not have taken effect."
            ),
            format!("The cluster gives no clear answer: {evidence}"),
            "windlass does not repeat the step until that is clear.".to_owned(),
        ],
        ParkReason::Nondeterminism { message } | ParkReason::Unsupported { message } => {
            vec![without_engine_advice(message).to_owned()]
        }
    }
}

fn times(attempts: u32) -> String {
    if attempts == 1 { "once".to_owned() } else { format!("{attempts} times") }
}
