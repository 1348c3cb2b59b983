//! Accepting blocking checks, and the few that cannot be accepted.

use std::fmt;

use windlass_cluster::views::hosted::HostedCluster;
use windlass_input::spelling::close_to;

use super::{AcceptedCheck, Check, CheckVerdict, Facts, OptionalRead, Preflight, judge};
use crate::hosted::checks::HostedCheck;
use crate::network::check::NETWORK_CHECKS;
use crate::ovn::check::CENTRAL_CHECKS;
use crate::vsphere::VSPHERE_CHECKS;

/// Checks that can't be accepted: data or a quorum would be lost, or the update could not work.
const FIRM: [(&str, &str); 7] = [
    ("platform", "the update can't work on this cluster"),
    (
        "access",
        "the run would stop half-way, at the first step that lacks a permission",
    ),
    (
        "etcd",
        "a reboot could lose etcd's quorum, and the cluster with it",
    ),
    ("risks", "risks are accepted by name, with --accept-risk"),
    ("lock", "two runs would change the cluster at the same time"),
    (
        "enforce-pause",
        "the run could not create its admission policy",
    ),
    ("storage", "a reboot could lose data"),
];

/// The id under which `preflight` shows what refuses a plan, if no other check does.
pub const PLAN_CHECK: &str = "plan";

/// Why this check, of any workflow, can't be accepted.
pub fn why_firm(id: &str) -> Option<&'static str> {
    if let Err(NotAcceptable::Firm { why, .. }) = HostedCheck::acceptable(id) {
        return Some(why);
    }
    let families =
        [NETWORK_CHECKS, CENTRAL_CHECKS, VSPHERE_CHECKS].map(|family| (family.id, family.why_firm));
    let mut all = FIRM
        .into_iter()
        .chain(families)
        .chain([(PLAN_CHECK, "there is no run without a plan")]);
    all.find(|(firm, _)| *firm == id).map(|(_, why)| why)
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
            Self::Unknown { name, close } => write!(
                f,
                "there is no check {name}; did you mean {}?",
                close.join(" or ")
            ),
            Self::Firm { check, why } => write!(f, "the check {check} can't be accepted: {why}"),
        }
    }
}

/// Every check of an update, as it judges an empty cluster.
pub fn catalogue() -> Vec<Check> {
    // IDs are defined in the check functions, which also return them for an empty cluster.
    let facts = Facts {
        hosted: OptionalRead::Seen(vec![HostedCluster::default()]),
        ..Facts::default()
    };
    let mut checks = judge(
        &facts,
        &Preflight {
            enforce_pause: true,
            ..Preflight::new(crate::update::release::Minor::new(4, 18), 0)
        },
    )
    .checks;
    checks.extend(crate::update::mirrored::catalogue());
    checks
}

/// Resolves a check ID or number to IDs; a number may cover two checks.
pub fn acceptable(name: &str) -> Result<Vec<String>, NotAcceptable> {
    let all = catalogue();
    let is_it = |check: &&Check| check.id == name || check.number.eq_ignore_ascii_case(name);
    let named: Vec<String> = all
        .iter()
        .filter(is_it)
        .map(|check| check.id.clone())
        .collect();
    if named.is_empty() {
        let close = close_to(name, all.iter().map(|check| check.id.as_str()));
        return Err(NotAcceptable::Unknown {
            name: name.to_owned(),
            close,
        });
    }
    match named.iter().find_map(|id| Some((id, why_firm(id)?))) {
        Some((id, why)) => Err(NotAcceptable::Firm {
            check: id.clone(),
            why,
        }),
        None => Ok(named),
    }
}

impl Check {
    /// Downgrades an accepted blocker to a warning, noting who accepted it and why.
    #[must_use]
    pub fn accepted(mut self, accepted: &[AcceptedCheck]) -> Self {
        let of_this = accepted
            .iter()
            .find(|one| one.check == self.id && why_firm(&self.id).is_none());
        if self.verdict == CheckVerdict::Block
            && let Some(acceptance) = of_this
        {
            self.verdict = CheckVerdict::Warn;
            self.accepted = Some(acceptance.clone());
        }
        self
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
        check(
            "budgts",
            Err("there is no check budgts; did you mean budgets?"),
        );
        check("P99", Err("there is no check P99"));
        check(
            "etcd",
            Err(
                "the check etcd can't be accepted: a reboot could lose etcd's quorum, and the \
                 cluster with it",
            ),
        );
        check(
            "P30",
            Err("the check storage can't be accepted: a reboot could lose data"),
        );
    }

    #[test]
    fn every_mandatory_check_exists() {
        for (id, _) in FIRM {
            assert!(
                matches!(acceptable(id), Err(NotAcceptable::Firm { .. })),
                "{id}"
            );
        }
    }
}
