//! The lines that a completed step's result adds to the log.

use windlass_activities::condition::recorded::delays_in;
use windlass_activities::hooks::HookOutput;
use windlass_engine::Json;

/// What an outcome check saw, and what a hook printed.
pub(super) fn findings_of(is_hook: bool, output: &Json, evidence: Option<&str>) -> String {
    let seen = |by: &str| evidence.map(|seen| format!("\n{by}: {seen}"));
    let Some(hook) = is_hook.then(|| output.to::<HookOutput>().ok()).flatten() else {
        return seen("confirmed by the cluster").unwrap_or_default();
    };
    let warning = hook.unfinished.as_ref().map(|why| format!("\nwarning: {why}"));
    let lines = [seen("after an interruption"), warning, Some(hook.quoted())];
    lines.into_iter().flatten().collect()
}

/// The causes of a wait's delay, from its evidence.
pub(super) fn held_up(output: &Json) -> Vec<String> {
    let evidence = output.to_value()["evidence"].as_str().map_or_default(str::to_owned);
    delays_in(&evidence).map(str::to_owned).collect()
}
