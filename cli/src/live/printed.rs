//! Line-by-line wait progress, for output that can't be redrawn.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_activities::condition::Severity;
use windlass_engine::{Progress, RunId, Timestamp};
use windlass_history::report::cause;

/// Minimum interval between prints of a wait whose text keeps changing.
const AGAIN: Duration = Duration::from_secs(60);

/// The same while all goes well, without `-v`.
const ROUTINE_AGAIN: Duration = Duration::from_mins(10);

/// A finding that is still there on the next night is worth a line again.
const NIGHT: Duration = Duration::from_hours(12);

/// What any step of a run has reported, and when.
#[derive(Default)]
pub(super) struct RecentLines(BTreeMap<(RunId, String), Timestamp>);

impl RecentLines {
    /// Returns whether the line is new.
    pub(super) fn insert(&mut self, run: RunId, line: &str, now: Timestamp) -> bool {
        self.0.retain(|_, at| now.since(*at) < NIGHT);
        self.0.insert((run, line.to_owned()), now).is_none()
    }
}

/// The last output for a wait, and its time.
pub(super) struct Printed {
    at: Timestamp,
    /// All problems; the first finding if there are none.
    pub(super) lines: Vec<String>,
    is_grave: bool,
    /// Never with `-v`.
    pub(super) is_routine: bool,
}

impl Printed {
    pub(super) fn new(progress: &Progress, at: Timestamp, is_verbose: bool) -> Self {
        let report = cause::report(progress);
        let mut findings = report.findings;
        if !is_verbose {
            // Nodes that go well have lines of their own.
            findings.retain(|it| !cause::is_in_table(it, &report.rollouts));
        }
        let is_grave = findings.first().is_some_and(|finding| finding.severity <= Severity::Slow);
        let texts = findings
            .iter()
            .take_while(|finding| finding.severity <= Severity::Slow)
            .count()
            .clamp(1, cause::MOST_FINDINGS);
        let line = |text: String| text.split_whitespace().collect::<Vec<_>>().join(" ");
        Self {
            at,
            lines: findings
                .iter()
                .take(texts)
                .map(|finding| line(cause::marked(finding)))
                .collect(),
            is_grave,
            is_routine: !is_verbose && findings.iter().all(|it| it.severity == Severity::Waiting),
        }
    }

    /// Whether to print this after `known`: a new problem at once, other changes after a delay.
    pub(super) fn is_news_after(&self, known: &Self) -> bool {
        let is_new_problem = self.is_grave
            && !self.lines.iter().all(|line| known.lines.iter().any(|other| is_alike(line, other)));
        let again = if self.is_routine { ROUTINE_AGAIN } else { AGAIN };
        self.lines != known.lines && (is_new_problem || self.at.since(known.at) >= again)
    }
}

/// Whether two lines are equal apart from numbers.
fn is_alike(one: &str, other: &str) -> bool {
    let words = |text: &str| -> Vec<String> {
        let is_number = |word: &&str| {
            word.trim_matches(|c: char| !c.is_alphanumeric()).chars().all(|c| c.is_ascii_digit())
        };
        text.split_whitespace().filter(|word| !is_number(word)).map(str::to_owned).collect()
    };
    words(one) == words(other)
}

#[cfg(test)]
mod tests {
    use windlass_engine::CommandId;

    use super::*;

    #[test]
    fn a_line_is_printed_once_a_night() {
        let mut recent = RecentLines::default();
        let is_new = [0, 1, 24].map(|hour| {
            let now = Timestamp::from_micros(hour * 3_600_000_000);
            recent.insert(RunId::from_bytes([1; 16]), "node a is cordoned", now)
        });
        assert_eq!(is_new, [true, false, true]);
    }

    #[test]
    fn a_problem_is_printed_at_once_and_in_full_and_numbers_seldom() {
        let at = |seconds: i64| Timestamp::from_micros(seconds * 1_000_000);
        let printed = |text: &str, seconds: i64| {
            let run = RunId::from_bytes([1; 16]);
            let command = CommandId(0);
            Printed::new(
                &Progress { run, command, text: text.to_owned(), at: at(seconds), details: None },
                at(seconds),
                false,
            )
        };
        let known = printed("3 of 900 done", 0);
        assert!(!printed("4 of 900 done", 599).is_news_after(&known));
        assert!(printed("4 of 900 done", 600).is_news_after(&known));
        let long = format!("!! node a does not drain: {}", "x".repeat(400));
        let stuck = printed(&format!("{long};\n!! node b is lost;\n4 of 900 done"), 20);
        assert_eq!(stuck.lines, [long.as_str(), "!! node b is lost"]);
        assert!(stuck.is_news_after(&known));
        assert!(!printed("!! node b is lost", 30).is_news_after(&stuck));
        assert!(printed("!! node c is lost", 30).is_news_after(&stuck));
    }
}
