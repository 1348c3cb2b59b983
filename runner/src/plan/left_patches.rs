//! The patches of hooks that an earlier update left in force.

use std::collections::BTreeMap;

use windlass_activities::hooks::{Hook, HookAction, PriorValues, StageKind};
use windlass_cluster::ClusterId;
use windlass_workflows::hook_of_run;

use super::input::WorkflowInput;
use crate::journal::{JournalView, left_behind};

/// What those patches replaced that `hooks` have too, by hook.
pub(super) fn left_patches(
    journal: &JournalView,
    cluster: &ClusterId,
    hooks: &[Hook],
) -> BTreeMap<String, PriorValues> {
    let mut left = BTreeMap::new();
    for run in left_behind(journal, cluster) {
        // What can't be read stays among the leftovers of its run.
        let Ok(mut earlier) = WorkflowInput::parse(&run.workflow, &run.input) else {
            continue;
        };
        let theirs = &earlier.extras_mut().hooks.all;
        for (key, change) in &run.held {
            if let Some(name) = hook_of_run(key)
                && let Some(patch) = patch_named(hooks, name)
                && patch_named(theirs, name) == Some(patch)
                && let Ok(prior) = change.prior.to()
            {
                left.insert(name.to_owned(), prior);
            }
        }
    }
    left
}

fn patch_named<'a>(hooks: &'a [Hook], name: &str) -> Option<&'a HookAction> {
    let hook = hooks.iter().find(|it| it.name == name && it.stage == StageKind::Run)?;
    matches!(hook.work.action, HookAction::Patch(_)).then_some(&hook.work.action)
}
