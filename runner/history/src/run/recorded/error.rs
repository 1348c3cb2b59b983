//! Errors that arrive as text: those of runs, activities, replicas and the cluster, and obstacles.

use windlass_cluster::replica::PERMISSION_MISSING;
use windlass_engine::ADVICE_MARK;
use windlass_workflows::recorded::says_how_to_continue;

const BEFORE_ADVICE: &str = "; ";

/// The fault, and the advice that follows its last semicolon.
pub fn split_advice(text: &str) -> (&str, Option<&str>) {
    match text.rsplit_once(BEFORE_ADVICE) {
        Some((fault, advice)) => (fault, Some(advice)),
        None => (text, None),
    }
}

/// The fault alone, for a text that may give several pieces of advice.
pub fn before_all_advice(text: &str) -> &str {
    text.split_once(BEFORE_ADVICE).map_or(text, |(fault, _)| fault)
}

/// Why a build can't replay a run, without the engine's advice, which is for the author of a
/// workflow.
pub fn without_engine_advice(message: &str) -> &str {
    message.split_once(ADVICE_MARK).map_or(message, |(cause, _)| cause)
}

/// Whether a replica's error says that the login's role does not allow it.
pub fn is_permission_missing(error: &str) -> bool {
    error.starts_with(PERMISSION_MISSING)
}

/// The error of a cancelled run that has nothing to add.
pub const PLAIN_CANCEL: &str = "cancelled";

/// Splits a run's error from the line that says how to continue with its paused pools.
pub fn split_continuation(error: &str) -> (String, Option<&str>) {
    let (mut advice, rest): (Vec<&str>, Vec<&str>) =
        error.lines().partition(|line| says_how_to_continue(line));
    (rest.join("\n"), advice.pop())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_to_continue_is_split_from_the_error_whatever_its_options() {
        let line = "To continue with the pools that are still paused: windlass start eus-update \
             --to 4.18 --via 4.17.11";
        let error = format!("no\n{line}");
        assert_eq!(split_continuation(&error), ("no".to_owned(), Some(line)));
        assert_eq!(split_continuation("no"), ("no".to_owned(), None));
    }

    #[test]
    fn errors_are_read_as_released() {
        assert_eq!(split_advice("a; b; retry"), ("a; b", Some("retry")));
        assert_eq!(split_advice("a;b"), ("a;b", None));
        assert_eq!(before_all_advice("a; b; retry"), "a");
        assert_eq!(without_engine_advice("a\n  differs:  b\n  next:     c"), "a\n  differs:  b");
        assert!(is_permission_missing("permission missing: list secrets; ask for it"));
        assert!(!is_permission_missing("it does not answer"));
    }
}
