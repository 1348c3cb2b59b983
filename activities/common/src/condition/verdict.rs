use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_cluster::NodeName;
use windlass_engine::Timestamp;

use super::recorded::BETWEEN_FINDINGS;
use crate::text::list;

/// The result of evaluating a condition on a snapshot.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Verdict {
    Met {
        evidence: String,
    },
    NotYet {
        /// Most severe first.
        reasons: Vec<Reason>,
    },
    /// Needs manual intervention.
    Failed {
        /// A stable, machine-readable code.
        code: &'static str,
        /// The observation and the remedy.
        message: String,
    },
}

/// One reason a condition is not met.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Reason {
    /// For example `operator machine-config` or `node worker-2`.
    pub subject: String,
    /// The text that follows the subject.
    pub what: String,
    /// By the cluster's clock.
    pub since: Option<Timestamp>,
    pub concern: Concern,
    /// Overrides the subject's default read-only diagnostic command.
    pub look: Option<String>,
    pub remedy: Option<String>,
    /// See [`Finding::is_silent_node`](super::Finding::is_silent_node).
    pub is_silent_node: bool,
    /// See [`Finding::may_yield`](super::Finding::may_yield).
    pub may_yield: bool,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Concern {
    /// Needs manual intervention.
    Broken,
    /// A stuck drain, usually caused by PDBs.
    BlockedDrain(NodeName),
    /// Taking longer than expected.
    Slow,
    /// Unexpected, but not blocking.
    Odd,
    /// A drain in progress; its remaining pods may be inspected.
    Draining(NodeName),
    /// Progressing normally.
    Waiting,
}

impl Concern {
    /// The node being drained, if any.
    pub fn drained(&self) -> Option<&NodeName> {
        match self {
            Self::BlockedDrain(node) | Self::Draining(node) => Some(node),
            Self::Broken | Self::Slow | Self::Odd | Self::Waiting => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// Needs manual intervention.
    Problem,
    /// Taking longer than expected.
    Slow,
    /// Unexpected, but not blocking.
    Note,
    /// Progressing normally.
    Waiting,
}

impl Severity {
    pub(crate) fn of(concern: &Concern) -> Self {
        match concern {
            Concern::Broken | Concern::BlockedDrain(_) => Self::Problem,
            Concern::Slow => Self::Slow,
            Concern::Odd => Self::Note,
            Concern::Draining(_) | Concern::Waiting => Self::Waiting,
        }
    }

    /// What a finding's line starts with. Most activities report their progress only as such lines.
    pub fn mark(self) -> &'static str {
        match self {
            Self::Problem => "!! ",
            Self::Slow => "slow: ",
            Self::Note => "note: ",
            Self::Waiting => "",
        }
    }

    /// A line's severity, and its text without the mark.
    pub fn read(line: &str) -> (Self, &str) {
        for severity in [Self::Problem, Self::Slow, Self::Note] {
            if let Some(text) = line.strip_prefix(severity.mark()) {
                return (severity, text);
            }
        }
        (Self::Waiting, line)
    }
}

impl Reason {
    /// A reason for normal progress.
    pub fn waiting(subject: impl Into<String>, what: impl Into<String>) -> Self {
        Self {
            subject: subject.into(),
            what: what.into(),
            since: None,
            concern: Concern::Waiting,
            look: None,
            remedy: None,
            is_silent_node: false,
            may_yield: false,
        }
    }

    #[must_use]
    pub fn since(mut self, since: Option<Timestamp>) -> Self {
        self.since = since;
        self
    }

    #[must_use]
    pub fn look(mut self, command: String) -> Self {
        self.look = Some(command);
        self
    }

    #[must_use]
    pub fn remedy(mut self, change: impl Into<String>) -> Self {
        self.remedy = Some(change.into());
        self
    }

    #[must_use]
    pub fn yielding(mut self, may_yield: bool) -> Self {
        self.may_yield = may_yield;
        self
    }

    #[must_use]
    pub fn graded(mut self, concern: Concern) -> Self {
        self.concern = concern;
        self
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mark = Severity::of(&self.concern).mark();
        write!(f, "{mark}{} {}", self.subject, self.what)?;
        self.since.iter().try_for_each(|since| {
            write!(f, " (since {})", since.to_datetime().format("%Y-%m-%d %H:%M:%SZ"))
        })
    }
}

/// Maximum reasons listed; the rest are counted.
const MAX_LISTED: usize = 4;

/// Formats the first reasons and counts the rest.
pub fn summarize_reasons(reasons: &[Reason]) -> Vec<String> {
    list::entries(reasons, MAX_LISTED)
}

impl Verdict {
    /// Met if `reasons` is empty.
    pub fn from_reasons(mut reasons: Vec<Reason>, evidence: impl FnOnce() -> String) -> Self {
        if reasons.is_empty() {
            return Self::Met { evidence: evidence() };
        }
        reasons.sort_by(|a, b| a.concern.cmp(&b.concern));
        Self::NotYet { reasons }
    }

    pub fn not_yet(reason: Reason) -> Self {
        Self::NotYet { reasons: vec![reason] }
    }

    pub fn is_met(&self) -> bool {
        matches!(self, Self::Met { .. })
    }

    pub fn reasons(&self) -> &[Reason] {
        if let Self::NotYet { reasons } = self { reasons } else { &[] }
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Met { evidence } => f.write_str(evidence),
            Self::Failed { message, .. } => f.write_str(message),
            Self::NotYet { reasons } => {
                f.write_str(&summarize_reasons(reasons).join(BETWEEN_FINDINGS))
            }
        }
    }
}
