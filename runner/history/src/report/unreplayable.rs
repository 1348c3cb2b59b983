//! The words for a run that a build could not replay. Its reverts exist only in a replay, so that
//! build can neither continue nor cancel it. It can only end it as it is.

use windlass_engine::{OpenRun, ParkReason};
use windlass_workflows::declaration_of;

use crate::report::adviser::Adviser;
use crate::report::run_option::{RunOption, option};
use crate::report::suggestion::Suggestion;
use crate::run::model::RunModel;
use crate::run::recorded::fleet_of;

/// Whether the run's last runner could not replay it. The reader's build may be another.
pub fn is_parked(run: &OpenRun) -> bool {
    matches!(run.parked, Some(ParkReason::Nondeterminism { .. } | ParkReason::Unsupported { .. }))
}

/// The build that drove the run last.
pub(super) fn last_build(run: &RunModel) -> &str {
    let view = &run.view;
    view.resumes.last().map_or(&view.build, |it| &it.build)
}

/// The way that loses nothing, and then the way out.
pub fn options(run: &RunModel) -> Vec<RunOption> {
    let adviser = Adviser::of(run);
    let effect = format!(
        "with build {}, which recorded the run, or a fixed one: the run goes on",
        last_build(run)
    );
    let resume = adviser.command(Suggestion::Resume);
    let mut options = Vec::from_iter(resume.map(|command| option(&command, &effect)));
    let when = if run.is_driven { "or else, once its runner is stopped" } else { "or else" };
    let effect = if run.fleet.is_some() {
        format!("{when}: ends the fleet, and cancels the runs of its clusters")
    } else {
        format!("{when}: ends the run, and reverts nothing")
    };
    options.extend(adviser.option(Suggestion::Abandon, &effect));
    options.extend(afterwards(run));
    options
}

/// What to type once the run is abandoned.
pub fn afterwards(run: &RunModel) -> Option<RunOption> {
    let state = &run.view.state;
    let adviser = Adviser::of(run);
    if let Some(fleet) = fleet_of(&run.view.by) {
        let effect = "then says how its fleet tries this cluster again";
        adviser.option(Suggestion::ExplainOther(fleet), effect)
    } else if declaration_of(&state.workflow).is_some_and(|it| it.goal.is_some()) {
        let effect = "then plans the rest with the same options";
        adviser.option(Suggestion::StartRest, effect)
    } else if state.held.is_empty() {
        None
    } else {
        adviser.option(Suggestion::Leftovers, "then lists what to revert by hand")
    }
}
