//! The hold of a run after a restore of its journal, and the end that a person may give it.

use windlass_engine::{Event, OpenRun, RunEnd};

pub const RESTORED: &str = "the journal was restored from a backup";

/// Ends the first line of the reason for holding a run that the journal is behind.
const ONLY_ENDS: &str = "so it can only be ended";

/// A line of that reason. The cluster that knew it may be away when a person decides.
const WAS_STOPPED: &str = "a person had paused or stopped it";

/// Begins its line about the journal.
const JOURNAL: &str = "journal: ";

/// Follows [`RESTORED`] in the error of an ended run.
const LOST_STOP: &str = ", and has lost a person's decision against this run";

/// What the reason of a hold remembers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RestoreHold {
    /// Whether the journal is known to lack steps of the run.
    pub only_ends: bool,
    /// Whether a person had paused or stopped the run.
    pub was_stopped: bool,
}

impl RestoreHold {
    pub fn of(reason: &str) -> Self {
        let headline = reason.lines().next().unwrap_or_default();
        Self {
            only_ends: headline.ends_with(ONLY_ENDS),
            was_stopped: reason.lines().any(|line| line == WAS_STOPPED),
        }
    }

    /// `findings` has a line for each witness, and `sign` says how the restore was noticed.
    pub fn reason(self, findings: &[String], sign: &str) -> String {
        let mut lines = vec![if self.only_ends {
            format!("{RESTORED} and is behind this run, {ONLY_ENDS}")
        } else {
            format!("{RESTORED}; no step of this run is known to be lost")
        }];
        lines.extend_from_slice(findings);
        if self.was_stopped {
            lines.push(WAS_STOPPED.to_owned());
        }
        lines.push(format!("noticed: {sign}"));
        lines.join("\n")
    }
}

/// The finding about the journal.
pub fn journal_line(state: &str) -> String {
    format!("{JOURNAL}{state}")
}

pub fn is_journal_line(line: &str) -> bool {
    line.starts_with(JOURNAL)
}

/// Begins the reason for abandoning a held run.
pub fn why_ended(has_lost_stop: bool) -> String {
    let stop = if has_lost_stop { LOST_STOP } else { "" };
    format!("{RESTORED}{stop}")
}

/// Whether the event ends a run because of a restore.
pub fn ends_for_restore(event: &Event) -> bool {
    matches!(event, Event::RunCancelled { error } if error.contains(RESTORED))
}

pub fn has_ended_for_restore(run: &OpenRun) -> bool {
    matches!(&run.ended, Some(RunEnd::Cancelled(error)) if error.contains(RESTORED))
}

/// Whether the event ends a run whose pause, cancellation, rejection or skip a restore has lost.
pub fn ends_for_lost_stop(event: &Event) -> bool {
    matches!(event, Event::RunCancelled { error } if error.contains(&why_ended(true)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_hold_is_read_as_released() {
        let behind = "the journal was restored from a backup and is behind this run, so it can \
                      only be ended\njournal: a\na person had paused or stopped it\nnoticed: b";
        let whole = "the journal was restored from a backup; no step of this run is known to be \
                     lost\njournal: a\nnoticed: b";
        for (reason, is_behind) in [(behind, true), (whole, false)] {
            let hold = RestoreHold { only_ends: is_behind, was_stopped: is_behind };
            assert_eq!(RestoreHold::of(reason), hold);
            assert_eq!(hold.reason(&[journal_line("a")], "b"), reason);
        }
        assert!(is_journal_line("journal: a") && !is_journal_line("lease: a"));
    }

    #[test]
    fn an_end_is_read_as_released() {
        let end = |why: &str| Event::RunCancelled {
            error: format!("abandoned by ana, without reverting anything: {why}"),
        };
        let lost = "the journal was restored from a backup, and has lost a person's decision \
                    against this run";
        assert_eq!(why_ended(true), lost);
        assert!(ends_for_restore(&end(lost)) && ends_for_lost_stop(&end(lost)));
        let plain = end(&why_ended(false));
        assert!(ends_for_restore(&plain) && !ends_for_lost_stop(&plain));
        assert!(!ends_for_restore(&end("gone")));
    }
}
