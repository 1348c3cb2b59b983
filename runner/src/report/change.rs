//! Describes a temporary change and how to revert it by hand.

use windlass_engine::{OpenRun, PendingRevert};
use windlass_workflows::{is_guard, paused_pool};

use crate::local_time;

use crate::report::format;

/// Describes the change: `pool infra is paused`.
pub fn describe(change: &PendingRevert) -> String {
    format!("{}{}", split(&change.text).0, format::was(&change.prior))
}

/// The same with the revert command, on its own line for copying.
pub fn with_revert_command(change: &PendingRevert) -> Vec<String> {
    let mut lines = vec![describe(change)];
    if let Some((how, command)) = split(&change.text).1 {
        lines.extend([format!("  {how}:"), format!("  {command}")]);
    }
    lines
}

/// The same for a run that has ended.
pub fn not_reverted(change: &PendingRevert) -> Vec<String> {
    let mut lines = with_revert_command(change);
    lines[0].insert_str(0, "not reverted: ");
    lines
}

/// For a run with paused pools or a guard, which others can change at any time.
pub fn age_of_pauses(run: &OpenRun) -> Option<String> {
    let mut keys = run.held.keys();
    keys.any(|key| paused_pool(key).is_some() || is_guard(key))
        .then(|| {
            let at = local_time::moment(run.last_at);
            format!("this is the journal's record of {at}; `oc get mcp` shows the pools now")
        })
}

/// Workflows write `X is so. To revert it by hand, …: COMMAND`.
const ADVICE: &str = ". To ";

/// Older journals have `X is so; by hand: COMMAND`.
const FORMER_ADVICE: &str = "; by hand";

/// A change's text without its advice, which `windlass leftovers` shows when needed.
pub fn without_command(text: &str) -> &str {
    let starts = [ADVICE, FORMER_ADVICE]
        .into_iter()
        .filter_map(|mark| text.find(mark));
    starts.min().map_or(text, |end| &text[..end])
}

fn split(text: &str) -> (&str, Option<(&str, &str)>) {
    let parted = text
        .split_once(ADVICE)
        .or_else(|| text.split_once(&format!("{FORMER_ADVICE}: ")))
        .map(|(describe, _)| describe);
    let way = parted.map(|describe| {
        (
            describe,
            text[describe.len()..].trim_start_matches(['.', ';', ' ']),
        )
    });
    // Some changes are not reverted by one command.
    let is_command = |(how, rest): &(&str, &str)| {
        how.contains("by hand") || rest.starts_with("windlass adopt-procedure")
    };
    let way =
        way.and_then(|(describe, way)| Some((describe, way.split_once(": ").filter(is_command)?)));
    way.map_or((text, None), |(describe, way)| (describe, Some(way)))
}

#[cfg(test)]
mod tests {
    use windlass_engine::{Json, Timestamp};

    use super::*;

    #[test]
    fn revert_command_gets_its_own_line() {
        let check = |text: &str, prior: &serde_json::Value, expect: &[&str]| {
            let since = Timestamp::from_micros(0);
            let change = PendingRevert {
                text: text.to_owned(),
                prior: Json::of(prior).unwrap(),
                since,
            };
            assert_eq!(with_revert_command(&change), expect);
        };
        let patch = "oc patch mcp/infra -p '{\"spec\":{\"paused\":false}}'";
        check(
            &format!(
                "pool infra is paused. To unpause it by hand, which reboots its nodes: {patch}"
            ),
            &false.into(),
            &[
                "pool infra is paused",
                "  To unpause it by hand, which reboots its nodes:",
                &format!("  {patch}"),
            ],
        );
        check(
            &format!("pool infra is paused; by hand: {patch}"),
            &"no".into(),
            &[
                "pool infra is paused (was \"no\")",
                "  by hand:",
                &format!("  {patch}"),
            ],
        );
        let unfinished = "the migration is not finished. To continue: windlass resume. Removing \
             it would reboot every node";
        check(unfinished, &serde_json::Value::Null, &[unfinished]);
        let adopt = "windlass adopt-procedure ovn-to-sdn";
        check(
            &format!("pool a is paused. To continue: {adopt}"),
            &false.into(),
            &["pool a is paused", "  To continue:", &format!("  {adopt}")],
        );
        check(
            "something is changed",
            &serde_json::Value::Null,
            &["something is changed"],
        );
    }
}
