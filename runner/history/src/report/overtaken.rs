//! The words for an overtaken run: what people did, what is left, and the way out.

use serde_json::{Value, json};

use crate::report::adviser::Adviser;
use crate::report::run_option::{RunOption, option};
use crate::report::suggestion::Suggestion;
use crate::run::model::RunModel;
use crate::run::overtaken::Rest;

/// `None` unless the run is overtaken.
pub fn headline(run: &RunModel) -> Option<String> {
    let seen = run.overtaking()?;
    Some(format!("The cluster has moved on without this run: {seen}."))
}

/// `None` unless the cluster was asked.
pub fn what_is_left(run: &RunModel) -> Option<String> {
    Some(match run.rest.as_ref()? {
        Rest::Nothing(why) => format!("Only the clean-up is left: {why}."),
        Rest::Work { what, .. } => format!("Left to do: {what}."),
    })
}

/// The command for what is left, with the run's own options if a new run can have them.
pub fn rest_command(run: &RunModel) -> Option<String> {
    Adviser::of(run).command(match run.rest.as_ref()? {
        Rest::Work { input: Some(_), .. } => Suggestion::StartRest,
        Rest::Work { command, .. } => Suggestion::FollowUp(command),
        Rest::Nothing(_) => return None,
    })
}

/// The JSON form; a public contract.
pub(super) fn object(run: &RunModel) -> Option<Value> {
    let rest = rest_command(run).map(|it| run.hints.complete(&it));
    Some(json!({"seen": run.overtaking()?.to_string(), "left": what_is_left(run), "rest": rest}))
}

/// The commands for a script, in their order, and then the one that overrules the finding.
pub fn commands(run: &RunModel) -> Vec<RunOption> {
    let adviser = Adviser::of(run);
    let end = adviser.command(Suggestion::CancelAndResume);
    let effect = "ends the run, and reverts what it safely can";
    let mut options = Vec::from_iter(end.map(|command| option(&command, effect)));
    options.extend(rest_command(run).map(|it| option(&it, "then, for the rest")));
    match &run.rest {
        Some(Rest::Work { command, input: Some(_), .. }) => {
            let other = Suggestion::FollowUp(command);
            options.extend(adviser.option(other, "or this, with other options"));
        }
        Some(Rest::Nothing(_)) => {
            options.extend(adviser.option(Suggestion::Leftovers, "then lists what stays"));
        }
        Some(Rest::Work { .. }) | None => {}
    }
    if run.view.state.is_overtaken() {
        let effect = "instead: lets it go on, which may undo what people did";
        options.extend(adviser.option(Suggestion::Unpause, effect));
    }
    options
}

/// The same, after the one command that does it all.
pub(super) fn options(run: &RunModel) -> Vec<RunOption> {
    let mut options = commands(run);
    if !run.view.state.cancelling {
        let effect = "at a terminal: offers to end the run, and to plan what is left";
        options.splice(..0, Adviser::of(run).option(Suggestion::Resume, effect));
    }
    options
}
