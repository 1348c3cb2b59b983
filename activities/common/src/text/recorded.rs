//! The text of a temporary change: its state, and then advice on how to revert or finish it.
//!
//! Journals and plans hold a change only as this text, and views take it apart again. Write it with
//! the functions here. The words that they add must stay readable; their arguments can be reworded.

use std::fmt::Display;

const ADVICE: &str = ". To ";

/// Older journals have `STATE; by hand: COMMAND`.
const FORMER_ADVICE: &str = "; by hand";

/// Marks advice that ends in a command.
const BY_HAND: &str = "by hand";

const POOL: &str = "pool ";

/// `STATE. To ADVICE`, for a change that no manual command reverts. Views still show a command on
/// its own line if it follows the first colon and starts another run.
pub fn with_advice(state: impl Display, advice: impl Display) -> String {
    format!("{state}{ADVICE}{advice}")
}

/// `STATE. To ACTION by hand: COMMAND`.
pub fn revert_by_hand(state: impl Display, action: &str, command: impl Display) -> String {
    format!("{state}{ADVICE}{action} {BY_HAND}: {command}")
}

/// `STATE. To ACTION by hand, CAVEAT: COMMAND`.
pub fn revert_with_caveat(
    state: impl Display,
    action: &str,
    caveat: impl Display,
    command: impl Display,
) -> String {
    format!("{state}{ADVICE}{action} {BY_HAND}, {caveat}: {command}")
}

/// A change's text without its advice, which `windlass leftovers` shows when needed.
pub fn without_command(text: &str) -> &str {
    let starts = [ADVICE, FORMER_ADVICE].into_iter().filter_map(|mark| text.find(mark));
    starts.min().map_or(text, |end| &text[..end])
}

/// The state, and then the advice and its command. A text without one command is returned whole.
pub fn split_command(text: &str) -> (&str, Option<(&str, &str)>) {
    let parts = || {
        let (state, _) =
            text.split_once(ADVICE).or_else(|| text.split_once(&format!("{FORMER_ADVICE}: ")))?;
        let advice = text[state.len()..].trim_start_matches(['.', ';', ' ']);
        let (how, command) = advice.split_once(": ")?;
        let starts_run = ["windlass adopt-procedure", "windlass start"]
            .iter()
            .any(|start| command.starts_with(start));
        (how.contains(BY_HAND) || starts_run).then_some((state, Some((how, command))))
    };
    parts().unwrap_or((text, None))
}

/// The state of a change that pauses or creates a pool: `pool worker is paused`.
pub fn pool_state(pool: impl Display, state: impl Display) -> String {
    format!("{POOL}{pool} {state}")
}

/// Whether the text of a change begins with a [`pool_state`].
pub fn is_about_pool(text: &str) -> bool {
    text.starts_with(POOL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_written_and_read_as_released() {
        let state = pool_state("a", "is paused");
        for (written, released, way) in [
            (
                revert_by_hand(&state, "unpause it", "oc patch"),
                "pool a is paused. To unpause it by hand: oc patch",
                ("To unpause it by hand", "oc patch"),
            ),
            (
                revert_with_caveat(&state, "unpause it", "which reboots", "oc patch"),
                "pool a is paused. To unpause it by hand, which reboots: oc patch",
                ("To unpause it by hand, which reboots", "oc patch"),
            ),
            (
                with_advice(&state, "continue: windlass start eus-update"),
                "pool a is paused. To continue: windlass start eus-update",
                ("To continue", "windlass start eus-update"),
            ),
        ] {
            assert_eq!(written, released);
            assert_eq!(split_command(released), ("pool a is paused", Some(way)));
            assert_eq!(without_command(released), "pool a is paused");
            assert!(is_about_pool(released));
        }
        let former = "node a is cordoned; by hand: oc adm uncordon a";
        let way = ("by hand", "oc adm uncordon a");
        assert_eq!(split_command(former), ("node a is cordoned", Some(way)));
        assert_eq!(without_command(former), "node a is cordoned");
        assert!(!is_about_pool(former));
    }
}
