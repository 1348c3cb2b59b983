//! Single words and phrases.

use std::fmt::Display;

use windlass_engine::Pause;

use crate::run::replica::IN_CLUSTER;

/// A replica's former name. It tells an adoption from a move between journals.
const REPLICA: &str = "mirror ";

const OF_JOURNAL: &str = " of journal ";

/// The origin of a run that is adopted from a replica.
pub fn adopted_from(replica: impl Display, journal: impl Display) -> String {
    format!("{REPLICA}{replica}{OF_JOURNAL}{journal}")
}

/// The replica and its journal; `None` for the origin of a run that has moved.
pub fn replica_in(origin: &str) -> Option<&str> {
    origin.strip_prefix(REPLICA)
}

/// The journal, if the run was adopted from the replica in its cluster.
pub(crate) fn cluster_replica_in(origin: &str) -> Option<&str> {
    replica_in(origin)?.strip_prefix(IN_CLUSTER)?.strip_prefix(OF_JOURNAL)
}

/// The release that an update has reached, if an early build recorded its result only as a
/// sentence: `4.16.11 to 4.18.5`.
pub(crate) fn release_in_former_result(sentence: &str) -> Option<&str> {
    Some(sentence.rsplit_once(" to ")?.1)
}

const HANDED_OVER: &str = "handed over to a new fleet: ";

/// The reason for cancelling a fleet that a new one replaces. Cancellation and hand-over are one
/// event, so that they can't be torn apart.
pub fn handed_over(why: &str) -> String {
    format!("{HANDED_OVER}{why}")
}

pub(super) fn is_hand_over(reason: &str) -> bool {
    reason.starts_with(HANDED_OVER)
}

const LEFT_OUT: &str = " is left out: ";

/// A fleet's warning, which is all that the fleet records of the cluster.
pub fn left_out(cluster: &str, why: impl Display) -> String {
    format!("{cluster}{LEFT_OUT}{why}")
}

pub fn cluster_left_out(warning: &str) -> Option<&str> {
    Some(warning.split_once(LEFT_OUT)?.0)
}

pub fn why_left_out(warning: &str) -> Option<&str> {
    Some(warning.split_once(LEFT_OUT)?.1)
}

/// The reason with which `apply` pauses a run, and then ends it for a new one. That is no stop.
pub const FILE_CHANGED: &str = "replaced by apply, since its file has changed";

/// Whether `apply` has paused a run to see if it can still be replaced.
pub fn is_pause_to_replace(pause: &Pause) -> bool {
    pause.reason == FILE_CHANGED
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_as_released() {
        assert_eq!(adopted_from("/a", 1), "mirror /a of journal 1");
        assert_eq!(replica_in(&adopted_from("/a", 1)), Some("/a of journal 1"));
        assert_eq!(adopted_from(IN_CLUSTER, 1), "mirror cluster of journal 1");
        assert_eq!(cluster_replica_in("mirror cluster of journal 1"), Some("1"));
        assert_eq!(cluster_replica_in(&adopted_from("clusters/a", 1)), None);
        assert_eq!(release_in_former_result("4.16.11 to 4.18.5"), Some("4.18.5"));
        assert_eq!(handed_over("why"), "handed over to a new fleet: why");
        assert!(is_hand_over(&handed_over("why")) && !is_hand_over("why"));
        assert_eq!(left_out("a", "why"), "a is left out: why");
        assert_eq!(cluster_left_out(&left_out("a", "why")), Some("a"));
    }

    #[test]
    fn the_reason_for_replacing_a_run_stays_as_released() {
        assert_eq!(FILE_CHANGED, "replaced by apply, since its file has changed");
    }
}
