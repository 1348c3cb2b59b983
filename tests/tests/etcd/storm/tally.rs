//! What happened in a round, and what should not have.

use std::collections::BTreeMap;
use std::fmt;

#[derive(Default)]
pub(super) struct StormTally {
    counts: BTreeMap<&'static str, usize>,
    findings: Vec<String>,
}

impl StormTally {
    pub(super) fn add(&mut self, what: &'static str, count: usize) {
        *self.counts.entry(what).or_default() += count;
    }

    pub(super) fn count(&self, what: &str) -> usize {
        self.counts.get(what).copied().unwrap_or_default()
    }

    pub(super) fn find(&mut self, finding: impl Into<String>) {
        self.findings.push(finding.into());
    }

    pub(super) fn findings(&self) -> &[String] {
        &self.findings
    }

    pub(super) fn absorb(&mut self, other: Self) {
        for (what, count) in other.counts {
            self.add(what, count);
        }
        self.findings.extend(other.findings);
    }
}

impl fmt::Display for StormTally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "findings {}", self.findings.len())?;
        let mut counts = self.counts.iter();
        counts.try_for_each(|(what, count)| write!(f, ", {what} {count}"))
    }
}
