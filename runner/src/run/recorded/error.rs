//! Errors that arrive as text: those of activities, replicas and the cluster, and obstacles.

use windlass_cluster::replica::PERMISSION_MISSING;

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn errors_are_read_as_released() {
        assert_eq!(split_advice("a; b; retry"), ("a; b", Some("retry")));
        assert_eq!(split_advice("a;b"), ("a;b", None));
        assert_eq!(before_all_advice("a; b; retry"), "a");
        assert!(is_permission_missing(
            "permission missing: list secrets; ask for it"
        ));
        assert!(!is_permission_missing("it does not answer"));
    }
}
