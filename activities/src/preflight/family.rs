//! Checks for the reports that record their findings as plain lines.

use std::collections::BTreeMap;

use windlass_input::spelling::close_to;

use super::{Check, CheckVerdict, NotAcceptable, PlanFindings};

/// The check ID of each blocker that can be accepted, by its line. Older reports have none.
pub type CheckIds = BTreeMap<String, String>;

/// The checks of one family of workflows.
pub struct CheckFamily {
    /// The ID of every finding that has no other. It can't be accepted.
    pub id: &'static str,
    pub(crate) title: &'static str,
    pub(crate) why_firm: &'static str,
    /// The IDs that can be accepted.
    pub(crate) others: &'static [&'static str],
}

impl CheckFamily {
    /// Resolves the ID of a check that users may accept, or the number of a shared one.
    pub fn acceptable(&self, name: &str) -> Result<Vec<String>, NotAcceptable> {
        let shared = super::accept::catalogue();
        let numbered = shared
            .iter()
            .filter(|it| it.number.eq_ignore_ascii_case(name));
        let ids = numbered.map(|it| it.id.as_str());
        let name = (ids.min_by_key(|id| !self.others.contains(id))).unwrap_or(name);
        if self.others.contains(&name) {
            Ok(vec![name.to_owned()])
        } else if let Some(why) = super::why_firm(name) {
            Err(NotAcceptable::Firm {
                check: name.to_owned(),
                why,
            })
        } else {
            Err(NotAcceptable::Unknown {
                name: name.to_owned(),
                close: close_to(name, self.others.iter().copied()),
            })
        }
    }

    /// One check for each line of a report. `passed` is the evidence if nothing blocks.
    pub(crate) fn findings(
        &self,
        blockers: &[String],
        ids: &CheckIds,
        warnings: &[String],
        passed: &str,
    ) -> PlanFindings {
        let id_of = |line: &String| ids.get(line).map_or(self.id, String::as_str);
        let passed = blockers
            .is_empty()
            .then(|| self.check(self.id, CheckVerdict::Pass, passed));
        let blockers = blockers
            .iter()
            .map(|line| self.check(id_of(line), CheckVerdict::Block, line));
        let warnings = warnings
            .iter()
            .map(|line| self.check(self.id, CheckVerdict::Warn, line));
        PlanFindings::of(passed.into_iter().chain(blockers).chain(warnings).collect())
    }

    /// Blockers that all belong to the check `id`.
    pub(crate) fn blocked(&self, id: &str, lines: &[String]) -> PlanFindings {
        let check = |line: &String| self.check(id, CheckVerdict::Block, line);
        PlanFindings::of(lines.iter().map(check).collect())
    }

    fn check(&self, id: &str, verdict: CheckVerdict, line: &str) -> Check {
        Check {
            number: String::new(),
            id: id.to_owned(),
            title: self.title.to_owned(),
            verdict,
            evidence: vec![line.to_owned()],
            remedy: None,
            accepted: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::network::check::NETWORK_CHECKS;

    #[test]
    fn a_shared_check_is_accepted_by_the_number_that_is_printed() {
        let resolve = |name| NETWORK_CHECKS.acceptable(name).map_err(|it| it.to_string());
        assert_eq!(resolve("P09"), Ok(vec!["budgets".to_owned()]));
        assert_eq!(resolve("p05"), Ok(vec!["version".to_owned()]));
        assert!(resolve("P30").unwrap_err().contains("can't be accepted"));
    }
}
