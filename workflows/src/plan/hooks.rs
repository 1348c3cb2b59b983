//! What a plan says about hooks, beside their steps.

use std::collections::BTreeSet;

use windlass_activities::hooks::{HOOK, Hook, HookPoint, HookStep};

use super::oracle::Draft;
use super::predicted::predicted;

/// Whether it is the summary of a hook's step, or the text of its temporary change.
pub(super) fn is_hook(text: &str) -> bool {
    text.starts_with(HOOK)
}

/// Whether it is the summary of a step that a hook takes at the end of a part of the run.
pub(super) fn ends_stage(summary: &str) -> bool {
    let is_of_run = summary
        .split(':')
        .next()
        .is_some_and(|it| it.ends_with(" run"));
    is_hook(summary) && summary.split(' ').nth(2) != Some("before") && !is_of_run
}

/// The hooks that no step of the plan shows.
pub(super) fn on_failure(draft: &Draft) -> Vec<(String, String)> {
    let hooks = draft.options.extras.hooks.all.iter();
    let line = |it: &Hook| format!("{HOOK}{}: {}", it.name, it.work.action.describe());
    let due = hooks.filter(|hook| hook.point == HookPoint::Failure);
    due.map(|hook| ("on failure".to_owned(), line(hook)))
        .collect()
}

/// A warning for each hook, or stage of a hook, that the run does not come to.
pub(super) fn never_run(draft: &Draft) -> Vec<String> {
    let steps = predicted(&draft.dry_run).filter(|(asked, _)| is_hook(&asked.summary));
    let steps = steps.filter_map(|(asked, _)| asked.input.to::<HookStep>().ok());
    let reached: BTreeSet<(String, String)> = steps
        .map(|step| step.context)
        .flat_map(|it| [(it.hook.clone(), it.step), (it.hook, it.name)])
        .collect();
    let hooks = draft.options.extras.hooks.all.iter();
    let hooks = hooks.filter(|it| it.point != HookPoint::Failure && draft.dry_run.end.is_ok());
    let warn = |hook: &Hook| {
        let Hook { name, stage, .. } = hook;
        let is_missed = |it: &&String| !reached.contains(&(name.clone(), (*it).clone()));
        let missed: Vec<&str> = (hook.only.iter().filter(is_missed).map(String::as_str)).collect();
        if !missed.is_empty() {
            let missed = missed.join(", ");
            return Some(format!(
                "{HOOK}{name} will not run for {missed}: this run has no such stage"
            ));
        }
        let stage = format!("{stage:?}").to_lowercase();
        let runs = reached.iter().any(|(reached, _)| reached == name);
        (!runs).then(|| format!("{HOOK}{name} will not run: this run has no {stage} stage"))
    };
    hooks.filter_map(warn).collect()
}
