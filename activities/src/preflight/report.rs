//! What the checks say: a verdict each, its evidence, and what to do about it.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_engine::ActivityError;

use super::{AcceptedCheck, OptionalRead};
use crate::drain::PredictedDrain;

/// What the checks said.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PreflightReport {
    /// Every check, by number.
    pub checks: Vec<Check>,
    /// How each node will drain, by name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub drains: Vec<PredictedDrain>,
}

/// What one check said.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Check {
    /// Its place in the catalogue: `P09`; empty in reports from before there was one.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub number: String,
    /// A stable word for programs: `budgets`.
    pub id: String,
    /// What is checked.
    pub title: String,
    /// What it comes to.
    pub verdict: CheckVerdict,
    /// What was seen.
    pub evidence: Vec<String>,
    /// What to do about it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedy: Option<String>,
    /// Who accepted it, and why: it would block otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accepted: Option<AcceptedCheck>,
}

/// What a check comes to.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CheckVerdict {
    /// Nothing stands in the way.
    Pass,
    /// Nothing was found, but not everything could be checked.
    NotChecked,
    /// A person should know.
    Warn,
    /// The update must not begin.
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

impl PreflightReport {
    /// The checks that keep the update from beginning.
    pub fn blockers(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().filter(|check| check.verdict == CheckVerdict::Block)
    }

    /// The checks that a person should know of: what warns, and what was not checked.
    pub fn warnings(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().filter(|check| matches!(check.verdict, CheckVerdict::Warn | CheckVerdict::NotChecked))
    }

    /// Refuses to go on while something blocks; one line that names each and what to do.
    pub fn refuse_blocked(&self) -> Result<(), ActivityError> {
        let blockers: Vec<String> = self.blockers().map(ToString::to_string).collect();
        if blockers.is_empty() { Ok(()) } else { Err(ActivityError::permanent("preflight-blocked", blockers.join(" | "))) }
    }
}

impl fmt::Display for Check {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.id)?;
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

impl Check {
    pub(super) fn numbered(self, number: &str) -> Self {
        Self { number: number.to_owned(), ..self }
    }

    /// A check that could not read all it judges does not pass.
    pub(super) fn knowing(mut self, unread: &BTreeMap<&'static str, String>) -> Self {
        if let Some(why) = unread.get(self.id.as_str()) {
            if self.verdict == CheckVerdict::Pass {
                (self.verdict, self.evidence) = (CheckVerdict::NotChecked, Vec::new());
            }
            if self.verdict == CheckVerdict::NotChecked {
                self.remedy = Some(GRANT.to_owned());
            }
            self.evidence.push(format!("could not be read: {why}"));
        }
        self
    }
}

/// What helps a check that could not read what it judges.
const GRANT: &str = "if a permission is missing, ask an administrator to run the preflight, or for the roles of `windlass rbac eus-update` (see its --with)";

/// What a check found, before it is judged.
#[derive(Default)]
pub(super) struct CheckFindings {
    pub(super) blocking: Vec<String>,
    pub(super) worrying: Vec<String>,
    pub(super) unchecked: Vec<String>,
    pub(super) fine: Vec<String>,
    /// What to do about what was not checked.
    to_check: Option<&'static str>,
}

/// How many findings of one grade a check shows; the others are counted.
const SHOWN: usize = 12;

impl CheckFindings {
    /// Findings that block.
    pub(super) fn block(&mut self, found: impl IntoIterator<Item = String>) {
        self.blocking.extend(found);
    }

    /// Findings that a person should know.
    pub(super) fn warn(&mut self, found: impl IntoIterator<Item = String>) {
        self.worrying.extend(found);
    }

    /// Something that could not be read, with the reason.
    pub(super) fn unread<T>(&mut self, what: &str, read: &OptionalRead<T>) {
        self.unchecked.extend(read.unreadable().map(|why| format!("{what} {why}")));
    }

    /// Something that nothing on the cluster tells, and what would.
    pub(super) fn unknown(&mut self, what: impl Into<String>, to_check: &'static str) {
        self.unchecked.push(what.into());
        self.to_check.get_or_insert(to_check);
    }

    /// What is shown when nothing else was found.
    pub(super) fn fine(&mut self, found: impl Into<String>) {
        self.fine.push(found.into());
    }

    /// The gravest findings decide, and only they and the next graver ones are shown.
    pub(super) fn judge(self, id: &str, title: &str, remedy: &str) -> Check {
        let verdict = match (self.blocking.is_empty(), self.worrying.is_empty(), self.unchecked.is_empty()) {
            (false, _, _) => CheckVerdict::Block,
            (true, false, _) => CheckVerdict::Warn,
            (true, true, false) => CheckVerdict::NotChecked,
            (true, true, true) => CheckVerdict::Pass,
        };
        let evidence = match verdict {
            CheckVerdict::Pass => self.fine,
            CheckVerdict::NotChecked | CheckVerdict::Warn | CheckVerdict::Block => {
                [self.blocking, self.worrying, self.unchecked].map(shortened).concat()
            }
        };
        let remedy = match verdict {
            CheckVerdict::Pass => None,
            CheckVerdict::NotChecked => Some(self.to_check.unwrap_or(GRANT).to_owned()),
            CheckVerdict::Warn | CheckVerdict::Block => Some(remedy.to_owned()),
        };
        Check { number: String::new(), id: id.to_owned(), title: title.to_owned(), verdict, evidence, remedy, accepted: None }
    }
}

fn shortened(mut found: Vec<String>) -> Vec<String> {
    let more = found.len().saturating_sub(SHOWN);
    found.truncate(SHOWN);
    if more > 0 {
        found.push(format!("and {more} more"));
    }
    found
}
