//! Accepting blocking checks, and the few that cannot be accepted.

use std::fmt;

use windlass_input::spelling::close_to;

use super::table::families::FAMILIES;
use super::table::hosted::HOSTED_CHECKS;
use super::{AcceptedCheck, CHECKS, Check, CheckRow, CheckVerdict, PlanFindings, PreflightReport};

/// The plan is refused for a reason that no other check has, such as a missing update path.
pub const PLAN_CHECK: &str = "plan";

/// The rows of all subjects.
const TABLES: [&[CheckRow]; 3] = [CHECKS, HOSTED_CHECKS, FAMILIES];

/// Why the check with this id or number, of any workflow, can't be accepted.
pub fn why_firm(name: &str) -> Option<&'static str> {
    if name == PLAN_CHECK {
        return Some("there is no run without a plan");
    }
    TABLES.into_iter().flatten().filter(|row| row.is_named(name)).find_map(CheckRow::why_firm)
}

/// Why a check can't be accepted.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum NotAcceptable {
    /// No check has that name.
    Unknown {
        name: String,
        /// Checks with a similar id.
        close: Vec<String>,
    },
    /// It can never be accepted.
    Firm {
        check: String,
        /// The consequence of ignoring it.
        why: &'static str,
    },
}

impl fmt::Display for NotAcceptable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unknown { name, close } if close.is_empty() => {
                write!(f, "there is no check {name}")
            }
            Self::Unknown { name, close } => {
                write!(f, "there is no check {name}; did you mean {}?", close.join(" or "))
            }
            Self::Firm { check, why } => write!(f, "the check {check} can't be accepted: {why}"),
        }
    }
}

/// Resolves the id or number of an update's check to ids; a number may cover several checks.
pub fn acceptable(name: &str) -> Result<Vec<String>, NotAcceptable> {
    acceptable_among(CHECKS, name)
}

pub fn acceptable_among(rows: &[CheckRow], name: &str) -> Result<Vec<String>, NotAcceptable> {
    let mut ids = Vec::new();
    for row in rows.iter().filter(|row| row.is_named(name)) {
        let check = row.id.to_owned();
        if let Some(why) = row.why_firm() {
            return Err(NotAcceptable::Firm { check, why });
        }
        ids.push(check);
    }
    if ids.is_empty() {
        return Err(NotAcceptable::Unknown {
            name: name.to_owned(),
            close: close_to(name, rows.iter().map(|row| row.id)),
        });
    }
    Ok(ids)
}

/// Downgrades an accepted blocker to a warning, noting who accepted it and why.
pub fn with_acceptance(mut check: Check, accepted: &[AcceptedCheck]) -> Check {
    if check.verdict == CheckVerdict::Block
        && why_firm(&check.id).is_none()
        && let Some(acceptance) = accepted.iter().find(|one| one.check == check.id)
    {
        if check.has_firm_finding() {
            check.remedy = Some(refusal(&check));
        } else {
            check.verdict = CheckVerdict::Warn;
            check.accepted = Some(acceptance.clone());
        }
    }
    check
}

fn refusal(check: &Check) -> String {
    let firm = check.blocks_on.iter().filter(|finding| finding.is_firm);
    let mut objects: Vec<&str> = firm.map(|finding| finding.key.object.as_str()).collect();
    objects.dedup();
    format!(
        "--accept-check does not pass this, because the run could not get past {}; fix that first",
        super::named(&objects)
    )
}

/// Reads findings in the light of what the user has accepted, as far as the table allows it.
pub trait AcceptChecks {
    /// The checks, with accepted blockers downgraded to warnings.
    fn report(&self, accepted: &[AcceptedCheck]) -> PreflightReport;

    /// The blockers that were not accepted, one line each.
    fn blockers(&self, accepted: &[AcceptedCheck]) -> Vec<String> {
        self.report(accepted).blockers().map(Check::line).collect()
    }
}

impl AcceptChecks for PlanFindings {
    fn report(&self, accepted: &[AcceptedCheck]) -> PreflightReport {
        let checks = self.checks.iter().cloned();
        PreflightReport {
            checks: checks.map(|check| with_acceptance(check, accepted)).collect(),
            drains: self.drains.clone(),
            headroom: self.headroom.clone(),
            side_pools: self.side_pools.clone(),
            max_unavailable: std::collections::BTreeMap::new(),
            has_mirror_rules: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_named_by_id_or_number() {
        let check = |name: &str, expect: Result<&[&str], &str>| {
            let found = acceptable(name).map_err(|error| error.to_string());
            assert_eq!(
                found,
                expect
                    .map(|ids| ids.iter().map(ToString::to_string).collect())
                    .map_err(str::to_owned)
            );
        };
        check("budgets", Ok(&["budgets"]));
        check("P09", Ok(&["budgets"]));
        check("p05", Ok(&["version", "upgradeable"]));
        check("budgts", Err("there is no check budgts; did you mean budgets?"));
        check("P99", Err("there is no check P99"));
        check(
            "etcd",
            Err("the check etcd can't be accepted: a reboot could lose etcd's quorum, and the \
                 cluster with it"),
        );
    }

    #[test]
    fn checks_that_guard_data_or_the_run_itself_stay_firm() {
        for id in ["platform", "access", "etcd", "risks", "lock", "enforce-pause"] {
            assert!(matches!(acceptable(id), Err(NotAcceptable::Firm { .. })), "{id}");
        }
    }

    #[test]
    fn no_id_has_two_rows_and_no_number_two_subjects() {
        let mut ids = std::collections::BTreeSet::new();
        for row in TABLES.into_iter().flatten() {
            assert!(ids.insert(row.id), "the id {} is taken", row.id);
        }
        for row in CHECKS {
            let is_taken = HOSTED_CHECKS.iter().any(|it| it.number == row.number);
            assert!(!is_taken, "a hosted check has the number {}", row.number);
        }
    }
}
