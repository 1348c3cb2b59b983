//! The texts of workflows that code reads back, because journals and plans hold nothing else.
//!
//! If you reword one, its reader must still accept the released words, which the tests have.

use windlass_cluster::lease::Stop;

/// The name of a pool's gate, up to that of the pool.
pub(crate) const POOL_GATE: &str = "release-pool-";

/// What the timer between two readings of the deadlines waits for.
pub(crate) const DEADLINE_CHECK: &str = "the next deadline check";
const FORMER_DEADLINE_CHECK: &str = "the next look at the deadlines";

/// What the timer beside a rollout or a request waits for, if a freeze is announced.
pub(crate) const NEXT_FREEZE: &str = "the next freeze";

/// What the timer beside a slow step waits for.
pub(crate) const NEXT_REST: &str = "the time to come to rest";

/// The engine makes a timer's summary from these words and the timer's reason.
const WAIT_FOR: &str = "wait for ";

/// Whether a timer with this reason or summary only watches deadlines, which holds nothing up.
pub fn is_deadline_timer(text: &str) -> bool {
    let reason = text.strip_prefix(WAIT_FOR).unwrap_or(text);
    [DEADLINE_CHECK, FORMER_DEADLINE_CHECK, NEXT_FREEZE, NEXT_REST].contains(&reason)
}

/// The reason of the timer that holds back a round until a person has logged in again.
pub(crate) const NEW_LOGIN: &str = "a login that outlasts the next round";

pub fn is_login_timer(summary: &str) -> bool {
    summary.strip_prefix(WAIT_FOR) == Some(NEW_LOGIN)
}

const FREEZE_BY: &str = "the freeze by ";

/// The reason of the timer that waits for the end of a freeze.
pub(crate) fn reason_to_await_thaw(freeze: &Stop) -> String {
    let Stop { by, reason, .. } = freeze;
    let end = match freeze.until {
        Some(until) => format!("end at {}", until.format("%Y-%m-%d %H:%M UTC")),
        None => "be lifted".to_owned(),
    };
    format!("{FREEZE_BY}{by} ({reason}) to {end}")
}

/// Whether a timer with this reason or summary waits for the end of a freeze. If that has no date,
/// the timer is only renewed when it is due.
pub fn is_freeze_timer(text: &str) -> bool {
    let reason = text.strip_prefix(WAIT_FOR).unwrap_or(text);
    reason.starts_with(FREEZE_BY)
}

/// Whether this is the reason for pausing a run that may be ahead of its replica. Release 0.2 and
/// earlier said "mirror".
pub fn is_adoption_pause(reason: &str) -> bool {
    let starts = [
        "adopted from a replica that may lack the last steps",
        "adopted from a mirror that may lack the last steps",
    ];
    starts.iter().any(|start| reason.starts_with(start))
}

/// Whether windlass itself has made a pause, as `windlass repair` does. The history may then be
/// outdated, so the run does not even revert anything.
pub fn is_own_pause(by: &str, reason: &str) -> bool {
    by.starts_with("windlass ") || is_adoption_pause(reason)
}

/// What a run does in the window of an irreversible write that disrupts nothing.
pub(crate) const IRREVERSIBLE: &str = "make a change that can't be undone";

const WINDOW_TO: &str = "the window to ";

/// The reason of the timer that waits for a window in which to do `what`.
pub(crate) fn reason_to_wait(what: &str) -> String {
    format!("{WINDOW_TO}{what}")
}

/// The summary of that wait, in a plan as in a history.
pub fn window_step(what: &str) -> String {
    format!("{WAIT_FOR}{}", reason_to_wait(what))
}

/// The inverse of [`window_step`].
pub(crate) fn awaited_window(summary: &str) -> Option<&str> {
    summary.strip_prefix(WAIT_FOR)?.strip_prefix(WINDOW_TO)
}

const TO_CONTINUE: &str = "To continue";

/// A line in the error of an update that leaves pools paused.
pub(crate) fn how_to_continue(command: &str) -> String {
    format!("{TO_CONTINUE} with the pools that are still paused: {command}")
}

/// Whether this is such a line.
pub fn says_how_to_continue(line: &str) -> bool {
    line.starts_with(&how_to_continue(""))
}

/// In the gate for a removal from ovn-central that leaves no member to spare.
pub const TWO_MEMBERS_LEFT: &str = "Only two members are left";

/// Between a person and a gate, as in the engine's error. The person's reason follows.
pub const REJECTED_GATE: &str = " rejected gate ";

/// Between a fleet's cluster and a person. The person's reason follows.
pub(crate) const SKIPPED_BY: &str = " skipped by ";

/// Between the clusters in a fleet's result.
pub const NEXT_CLUSTER: &str = " | ";

/// Whether the start of a line ends inside a person's reason. In a fleet's texts, our own words
/// follow a reason on the same line.
pub fn ends_in_reason(start: &str) -> bool {
    let reason = start.rfind(REJECTED_GATE).max(start.rfind(SKIPPED_BY));
    reason > start.rfind(TO_CONTINUE).max(start.rfind(NEXT_CLUSTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_watch_of_deadlines_has_their_timer() {
        assert!(is_deadline_timer(DEADLINE_CHECK));
        assert!(is_deadline_timer("wait for the next deadline check"));
        assert!(is_deadline_timer("the next look at the deadlines"));
        assert!(!is_deadline_timer(&window_step("unpause pool deadline")));
    }

    #[test]
    fn a_reason_lasts_until_our_own_words() {
        let rejected = windlass_engine::WorkflowError::Rejected {
            gate: "go".to_owned(),
            by: "ana".to_owned(),
            reason: Some("no".to_owned()),
        };
        for text in [&rejected.to_string(), "ana rejected gate go: no", "east: skipped by ana: no"]
        {
            assert!(ends_in_reason(text), "{text}");
            assert!(!ends_in_reason(&format!("{text} {}", how_to_continue(""))));
            assert!(!ends_in_reason(&format!("{text} | west: ")));
        }
    }

    #[test]
    fn texts_are_read_as_released() {
        assert_eq!(window_step("reboot"), "wait for the window to reboot");
        assert_eq!(awaited_window(&window_step("reboot")), Some("reboot"));
        for line in
            [how_to_continue("a").as_str(), "To continue with the pools that are still paused: a"]
        {
            assert!(says_how_to_continue(line));
        }
        assert_eq!(crate::WINDOW_CLOSE, "the window to close");
        assert_eq!(crate::NEWS, "An approval in advance does not cover this.");
    }
}
