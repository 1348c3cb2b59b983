//! Errors that arrive as text: those of runs, activities, replicas and the cluster, and obstacles.

use windlass_cluster::replica::PERMISSION_MISSING;
use windlass_cluster::shell::quote;
use windlass_workflows::recorded::command_to_continue;

const BEFORE_ADVICE: &str = "; ";

/// The fault, and the advice that follows its last semicolon.
pub(crate) fn split_advice(text: &str) -> (&str, Option<&str>) {
    match text.rsplit_once(BEFORE_ADVICE) {
        Some((fault, advice)) => (fault, Some(advice)),
        None => (text, None),
    }
}

/// The fault alone, for a text that may give several pieces of advice.
pub(crate) fn before_all_advice(text: &str) -> &str {
    text.split_once(BEFORE_ADVICE)
        .map_or(text, |(fault, _)| fault)
}

/// Whether a replica's error says that the login's role does not allow it.
pub(crate) fn is_permission_missing(error: &str) -> bool {
    error.starts_with(PERMISSION_MISSING)
}

/// The error of a cancelled run that has nothing to add.
pub(crate) const PLAIN_CANCEL: &str = "cancelled";

pub(crate) fn is_plain_cancel(error: &str) -> bool {
    error == PLAIN_CANCEL
}

/// Splits a run's error from the follow-up command, which workflows put on its own line.
pub fn split_next_command(error: &str) -> (String, Option<&str>) {
    // The error may quote the cluster, so only suggest a command that shows a plan and prompts.
    let known = [
        "--to",
        "--to-image",
        "--graph",
        "--registry-auth",
        "--registry-ca",
    ];
    let is_target =
        |pair: &[&str]| matches!(pair, [option, it] if known.contains(option) && quote(it) == *it);
    let is_start = |command: &&str| match &command.split(' ').collect::<Vec<_>>()[..] {
        [
            "windlass",
            "start",
            "eus-update" | "cluster-update",
            rest @ ..,
        ] => !rest.is_empty() && rest.chunks(2).all(is_target),
        _ => false,
    };
    let mut lines: Vec<&str> = error.lines().collect();
    let found = lines.iter().enumerate().rev().find_map(|(place, line)| {
        command_to_continue(line)
            .filter(is_start)
            .map(|command| (place, command))
    });
    if let Some((place, _)) = found {
        lines.remove(place);
    }
    (lines.join("\n"), found.map(|(_, command)| command))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follow_up_command_is_split_from_the_error() {
        assert_eq!(
            split_next_command("degraded\nTo continue now: windlass start eus-update --to $(id)").1,
            None
        );
        let error = "ana rejected gate go\nTo continue with the pools that are still paused: \
             windlass start eus-update --to 4.18";
        assert_eq!(
            split_next_command(error),
            (
                "ana rejected gate go".to_owned(),
                Some("windlass start eus-update --to 4.18")
            )
        );
        assert_eq!(
            split_next_command("the graph moved"),
            ("the graph moved".to_owned(), None)
        );
    }

    #[test]
    fn errors_are_read_as_released() {
        assert_eq!(split_advice("a; b; retry"), ("a; b", Some("retry")));
        assert_eq!(split_advice("a;b"), ("a;b", None));
        assert_eq!(before_all_advice("a; b; retry"), "a");
        assert!(is_permission_missing(
            "permission missing: list secrets; ask for it"
        ));
        assert!(is_plain_cancel("cancelled"));
        assert!(!is_permission_missing("it does not answer"));
    }
}
