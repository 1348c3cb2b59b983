//! The result of one check: verdict, evidence and remedy.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Check {
    /// The catalog number: `P09`. Empty in older reports, and in a `CheckFamily`.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub number: String,
    /// A stable, machine-readable ID: `budgets`.
    pub id: String,
    pub title: String,
    pub verdict: CheckVerdict,
    pub evidence: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// Set if it would block but was accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<AcceptedCheck>,
    /// What it blocks on. Never cut short. Empty in the reports of 0.5 and earlier.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub blocks_on: Vec<BlockingFinding>,
}

/// Identifies a finding from one day to the next. Its text can't, since that has counts and times.
///
/// Journals store keys and replay compares them, so the words of `object` must not change.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct FindingKey {
    /// The check's ID: `operators`.
    pub check: String,
    /// With its kind: `operator insights`. Empty for a finding that has only its text.
    pub object: String,
    /// A stable word: `degraded`. Without an object, the text.
    pub symptom: String,
}

impl FindingKey {
    pub fn new(check: &str, object: impl Into<String>, symptom: &str) -> Self {
        Self { check: check.to_owned(), object: object.into(), symptom: symptom.to_owned() }
    }

    /// For a finding that names no object. A changed text is another finding.
    pub fn of_text(check: &str, text: &str) -> Self {
        Self::new(check, "", text)
    }

    /// What `--accept-check` accepts for the whole run: all findings of a check that name no object.
    pub fn plain(check: &str) -> Self {
        Self::new(check, "", "")
    }

    pub fn names_object(&self) -> bool {
        !self.object.is_empty()
    }

    /// The key under which `--accept-check` accepts this finding.
    #[must_use]
    pub fn as_accepted_check(&self) -> Self {
        if self.names_object() { self.clone() } else { Self::plain(&self.check) }
    }

    pub fn is_accepted(&self, accepted: &AcceptedFindings) -> bool {
        accepted.contains(self) || accepted.contains(&self.as_accepted_check())
    }
}

/// The findings that a person has accepted for one run.
pub type AcceptedFindings = BTreeSet<FindingKey>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct BlockingFinding {
    #[serde(flatten)]
    pub key: FindingKey,
    /// Whether the run would wait until it heals, so that no one can accept it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_firm: bool,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// Set if it stops only a step that drains one of these.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nodes: Option<BTreeSet<String>>,
}

impl BlockingFinding {
    /// One that stops every step, unless it is accepted.
    pub fn new(key: FindingKey, text: String) -> Self {
        Self { key, is_firm: false, text, nodes: None }
    }

    pub fn concerns(&self, drained: &BTreeSet<&str>) -> bool {
        let nodes = self.nodes.as_ref();
        nodes.is_none_or(|nodes| nodes.iter().any(|node| drained.contains(node.as_str())))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckVerdict {
    Pass,
    /// Nothing was found, but not everything could be checked.
    NotChecked,
    Warn,
    /// The update must not start.
    Block,
}

impl fmt::Display for CheckVerdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Pass => "pass",
            Self::NotChecked => "not checked",
            Self::Warn => "warn",
            Self::Block => "block",
        })
    }
}

impl Check {
    pub fn has_firm_finding(&self) -> bool {
        self.blocks_on.iter().any(|finding| finding.is_firm)
    }

    /// Whether it is one line of a `CheckFamily`, whose other lines may have the same ID.
    pub fn is_line(&self) -> bool {
        self.number.is_empty()
    }

    /// As a plan shows it. The digest covers the wording of blockers.
    pub fn line(&self) -> String {
        if self.is_line() && self.accepted.is_none() {
            self.evidence.join("; ")
        } else {
            self.to_string()
        }
    }
}

/// The check of another runner's lease.
pub const LOCK: &str = "lock";

/// The check for a recent update or a blackout. Its lines leave this ID out, since no one has
/// frozen the cluster.
pub const RECENT_UPDATE: &str = "freeze";

const AFTER_ID: &str = ": ";

/// Whether a plan's line shows the check with this ID. Plans hold their warnings only as lines.
pub fn is_line_of(id: &str, line: &str) -> bool {
    line.strip_prefix(id).is_some_and(|rest| rest.starts_with(AFTER_ID))
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.id != RECENT_UPDATE || self.verdict != CheckVerdict::Warn {
            write!(f, "{}{AFTER_ID}", self.id)?;
        }
        if let Some(accepted) = &self.accepted {
            return write!(f, "{accepted}: {}", self.evidence.join("; "));
        }
        if self.verdict == CheckVerdict::NotChecked {
            f.write_str("not checked: ")?;
        }
        f.write_str(&self.evidence.join("; "))?;
        self.remedy.iter().try_for_each(|remedy| write!(f, "; {remedy}"))
    }
}

/// A blocking check that the user has accepted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AcceptedCheck {
    /// The check's ID: `budgets`.
    pub check: String,
    pub reason: String,
    pub by: String,
}

impl fmt::Display for AcceptedCheck {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "accepted by {} ({})", self.by, self.reason)
    }
}
