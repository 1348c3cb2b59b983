//! Which events are a person's stop, and which stop of the cluster's list a pause obeys.

use super::author::fleet_of;
use super::pause::PauseCause;
use super::texts::{FILE_CHANGED, is_hand_over};

const STOP: &str = " (stop ";

/// How the reasons begin with which a fleet passes on a person's no.
const PASSED_ON: [&str; 3] = [
    "its fleet was cancelled",
    "its fleet was rejected",
    "its cluster was skipped",
];

/// The reason for a pause that was given on the cluster.
pub(crate) fn obeying(reason: &str, stop: &str) -> String {
    format!("{reason}{STOP}{stop})")
}

/// The inverse of [`obeying`]: the reason, and the id of the stop.
pub(crate) fn obeyed_in(reason: &str) -> Option<(&str, &str)> {
    reason.strip_suffix(')')?.rsplit_once(STOP)
}

/// False for a pause or cancel that windlass makes for a purpose of its own.
pub(crate) fn is_persons_stop(by: &str, reason: &str) -> bool {
    if fleet_of(by).is_some() {
        return PASSED_ON.iter().any(|start| reason.starts_with(start));
    }
    PauseCause::of(by, reason) == PauseCause::Person
        && !reason.ends_with(FILE_CHANGED)
        && !is_hand_over(reason)
}

/// False for the gates after which a run goes on, whatever the answer.
pub(crate) fn rejection_ends_run(gate: &str) -> bool {
    let optional = ["deadline-", "overrun-", "reboot-again", "unpause-"];
    !optional.iter().any(|start| gate.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_persons_word_is_a_stop() {
        let fleet = "fleet 01900000-0000-7000-8000-000000000001";
        for (by, reason, is_stop) in [
            ("ana", "not tonight", true),
            ("ana", FILE_CHANGED, false),
            ("windlass repair", "cut", false),
            (fleet, "its cluster was skipped by ana: later", true),
            (fleet, "its fleet was replaced", false),
        ] {
            assert_eq!(is_persons_stop(by, reason), is_stop, "{by}: {reason}");
        }
        let reason = obeying("why (really)", "pause-1");
        assert_eq!(reason, "why (really) (stop pause-1)");
        assert_eq!(obeyed_in(&reason), Some(("why (really)", "pause-1")));
    }
}
