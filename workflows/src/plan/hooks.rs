//! What a plan says about hooks, beside their steps.

use std::collections::BTreeSet;

use windlass_activities::hooks::{HOOK, Hook, HookPoint, HookStep, is_hook_activity};
use windlass_engine::dry_run::ActivityRequest;

use super::oracle::Draft;
use super::predicted::predicted;
use crate::run::WHOLE_RUN;

pub(super) fn is_hook(asked: &ActivityRequest) -> bool {
    is_hook_activity(&asked.activity)
}

/// Whether a hook takes this step at the end of a part of the run.
pub(super) fn ends_stage(asked: &ActivityRequest) -> bool {
    let Ok(HookStep { context, .. }) = asked.input.to() else {
        return false;
    };
    match context.point {
        HookPoint::Before => false,
        HookPoint::After | HookPoint::Undo => context.step != WHOLE_RUN,
        HookPoint::Failure => true,
    }
}

/// The hooks that no step of the plan shows.
pub(super) fn on_failure(draft: &Draft) -> Vec<(String, String)> {
    let hooks = draft.options.extras.hooks.all.iter();
    let line = |it: &Hook| format!("{HOOK}{}: {}", it.name, it.work.action.describe());
    let due = hooks.filter(|hook| hook.point == HookPoint::Failure);
    due.map(|hook| ("on failure".to_owned(), line(hook))).collect()
}

/// A warning for each hook, or stage of a hook, that the run does not come to.
pub(super) fn never_run(draft: &Draft) -> Vec<String> {
    let steps = predicted(&draft.dry_run).filter(|(asked, _)| is_hook(asked));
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
        let missed: Vec<&str> = hook.only.iter().filter(is_missed).map(String::as_str).collect();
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
