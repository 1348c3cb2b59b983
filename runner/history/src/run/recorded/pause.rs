//! Why a run is paused. A journal has only the pause's author and reason.

use windlass_engine::control::{OVERTAKEN_CHECK, RESTORE_CHECK};
use windlass_engine::{OpenRun, Pause};
use windlass_workflows::recorded::{is_adoption_pause, is_own_pause};

use super::restore::RestoreHold;

/// The author of the pause that a new run gets under a rule.
pub const START_AUTHOR: &str = "windlass start";

/// Its reason.
pub const START_HOLD: &str = "its plan needs approval on the page of windlass serve";

/// Begins the reason for pausing a run that may be ahead of its replica.
pub const ADOPTED: &str =
    "adopted from a replica that may lack the last steps: check the cluster for changes they made";

/// Whether this is the author of the pause that a new run gets under a rule.
pub fn is_start_hold(by: &str) -> bool {
    by == START_AUTHOR
}

/// Whether this is the author of the pause that holds a run after a restore.
pub fn is_restore_check(by: &str) -> bool {
    by == RESTORE_CHECK
}

/// Whether this is the author of the pause after a repair.
pub fn is_repair(by: &str) -> bool {
    by == "windlass repair"
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PauseCause {
    /// The journal was restored from a backup.
    Restored {
        /// Whether the journal is known to lack steps of this run.
        only_ends: bool,
    },
    /// The run has done nothing, because its plan is not approved yet.
    PlanUnapproved,
    /// It was adopted or repaired, so its history may lack steps.
    HistoryInDoubt,
    /// Someone else has finished or undone its work.
    Overtaken,
    Person,
}

impl PauseCause {
    /// `None` unless the run is paused.
    pub fn of_run(run: &OpenRun) -> Option<Self> {
        let Pause { by, reason, .. } = run.paused.as_ref()?;
        Some(Self::of(by, reason))
    }

    pub fn of(by: &str, reason: &str) -> Self {
        let is_adopted = is_adoption_pause(reason);
        if is_restore_check(by) {
            Self::Restored { only_ends: RestoreHold::of(reason).only_ends }
        } else if by == OVERTAKEN_CHECK {
            Self::Overtaken
        } else if (is_start_hold(by) || is_adopted) && reason.contains(START_HOLD) {
            // An adoption quotes the pause that the run had before.
            Self::PlanUnapproved
        } else if is_own_pause(by, reason) {
            Self::HistoryInDoubt
        } else {
            Self::Person
        }
    }

    /// Whether windlass made the pause to ask a person. Lifting it amounts to an approval.
    pub const fn needs_approver(self) -> bool {
        match self {
            Self::Restored { .. }
            | Self::PlanUnapproved
            | Self::HistoryInDoubt
            | Self::Overtaken => true,
            Self::Person => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_authors_are_read_as_released() {
        assert!(is_start_hold("windlass start"));
        assert!(is_restore_check("windlass restore check"));
        assert!(is_repair("windlass repair") && !is_repair("windlass start"));
    }

    #[test]
    fn pauses_are_read_as_released() {
        let plan = "its plan needs approval on the page of windlass serve";
        let adopted = "adopted from a replica that may lack the last steps: check the cluster for \
                       changes they made";
        let behind = "the journal was restored from a backup and is behind this run, so it can \
                      only be ended\nlease: further";
        let restored = |only_ends| PauseCause::Restored { only_ends };
        for (by, reason, cause) in [
            ("windlass start", plan, PauseCause::PlanUnapproved),
            (
                "ana",
                &format!("{adopted}; before, it was paused by windlass start: {plan}"),
                PauseCause::PlanUnapproved,
            ),
            ("ana", adopted, PauseCause::HistoryInDoubt),
            (
                "ana",
                "adopted from a mirror that may lack the last steps: check the cluster",
                PauseCause::HistoryInDoubt,
            ),
            ("windlass repair", "cut", PauseCause::HistoryInDoubt),
            ("windlass restore check", behind, restored(true)),
            ("windlass restore check", "restored", restored(false)),
            ("windlass cluster check", "moved", PauseCause::Overtaken),
            ("ana", "lunch", PauseCause::Person),
            // A person's words decide nothing.
            ("ana", plan, PauseCause::Person),
        ] {
            assert_eq!(PauseCause::of(by, reason), cause, "{by}: {reason}");
        }
    }
}
