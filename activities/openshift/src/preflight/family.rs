//! Checks for the reports that record their findings as plain lines.

use std::collections::BTreeMap;

use windlass_input::spelling::close_to;

use super::{
    CHECKS, Check, CheckRow, CheckScope, CheckVerdict, NotAcceptable, PlanFindings, table,
};

/// The check ID of each blocker that can be accepted, by its line. Older reports have none.
pub type CheckIds = BTreeMap<String, String>;

/// The checks of one family of workflows.
pub struct CheckFamily {
    /// The firm check that has every finding without another id.
    pub row: CheckRow,
    /// The scopes of the updates' checks that the family runs too.
    pub shares: &'static [CheckScope],
    /// The ids that can be accepted, apart from those of `shares`.
    pub others: &'static [&'static str],
}

impl CheckFamily {
    fn acceptable_ids(&self) -> Vec<&'static str> {
        let mut ids = self.others.to_vec();
        for row in table::blocking(self.shares) {
            if row.why_firm().is_none() {
                ids.push(row.id);
            }
        }
        ids
    }

    /// Resolves the ID of a check that users may accept, or the number of a shared one.
    pub fn acceptable(&self, name: &str) -> Result<Vec<String>, NotAcceptable> {
        let ids = self.acceptable_ids();
        // Of several checks with one number, the family means the one that it can accept.
        let numbered: Vec<_> = CHECKS.iter().filter(|row| row.has_number(name)).collect();
        let meant = numbered.iter().find(|row| ids.contains(&row.id));
        let name = meant.or(numbered.first()).map_or(name, |row| row.id);
        if ids.contains(&name) {
            Ok(vec![name.to_owned()])
        } else if let Some(why) = super::why_firm(name) {
            Err(NotAcceptable::Firm { check: name.to_owned(), why })
        } else {
            Err(NotAcceptable::Unknown {
                name: name.to_owned(),
                close: close_to(name, ids.into_iter()),
            })
        }
    }

    /// One check for each line of a report. `passed` is the evidence if nothing blocks.
    pub fn findings(
        &self,
        blockers: &[String],
        ids: &CheckIds,
        warnings: &[String],
        passed: &str,
    ) -> PlanFindings {
        let id_of = |line: &String| ids.get(line).map_or(self.row.id, String::as_str);
        let passed =
            blockers.is_empty().then(|| self.check(self.row.id, CheckVerdict::Pass, passed));
        let blockers =
            blockers.iter().map(|line| self.check(id_of(line), CheckVerdict::Block, line));
        let warnings =
            warnings.iter().map(|line| self.check(self.row.id, CheckVerdict::Warn, line));
        PlanFindings::of(passed.into_iter().chain(blockers).chain(warnings).collect())
    }

    /// Blockers that all belong to the check `id`.
    pub fn blocked(&self, id: &str, lines: &[String]) -> PlanFindings {
        let check = |line: &String| self.check(id, CheckVerdict::Block, line);
        PlanFindings::of(lines.iter().map(check).collect())
    }

    fn check(&self, id: &str, verdict: CheckVerdict, line: &str) -> Check {
        let mut check = self.row.line(verdict, line.to_owned());
        id.clone_into(&mut check.id);
        for finding in &mut check.blocks_on {
            id.clone_into(&mut finding.key.check);
        }
        check
    }
}
