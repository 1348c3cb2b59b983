//! Checks that the cluster may leave its minor release. `Upgradeable` is an aggregate whose reason
//! varies with the release and the number of blockers, so each is evaluated separately.

use windlass_cluster::views::{ClusterOperator, Condition, Conditions as _, Status, View as _};

use super::{CheckFindings, CheckOutcome, Facts, Preflight};
use crate::admin_ack::open_gates;
use crate::credentials::annotation::OPERATOR as CREDENTIALS;

/// Blockers that the run handles: acknowledgements and manual credentials.
const IN_THE_RUN: [&str; 2] = ["AdminAckRequired", UNPREPARED];

/// The credentials operator's reason until credentials are marked as prepared.
const UNPREPARED: &str = "MissingUpgradeableAnnotation";

/// How the reason ends if an operator's limit is in the way, in OLM v0 and v1.
const OPERATOR_LIMIT: &str = "IncompatibleOperatorsInstalled";

/// Transient blockers, as worded before and since 4.22. The first lasts up to two minutes after an
/// update.
const PASSING: [&str; 4] = [
    "UpdateInProgress",
    "ClusterVersionUpdating",
    "ResourceDeletesInProgress",
    "ResourceDeletionInProgress",
];

/// No minor-update blocker that the run cannot handle: incompatible operators (F20), an updating
/// pool (F28), outdated kubelets (F27), overrides (F30). Patch releases are exempt.
pub(super) fn upgradeable(facts: &Facts, plan: &Preflight) -> CheckOutcome {
    let mut found = CheckFindings::default();
    let sum = facts
        .version
        .condition("Upgradeable")
        .filter(|one| one.status == Status::False);
    if plan.releases.iter().any(|release| !release.is_named()) {
        // A digest-only release is assumed to be in the current minor; the cluster has the final
        // say.
        found.warn(sum.map(|sum| {
            format!(
                "rejected if this is another minor release ({}): {}",
                sum.reason,
                sum.explanation()
            )
        }));
    } else if plan.leaves_minor(facts) {
        found.objections(facts, sum, plan.updates_operators);
    } else {
        found
            .fine
            .extend(sum.map(|sum| format!("{} only affects minor releases", sum.reason)));
    }
    if found.fine.is_empty() {
        found.fine("no operator objects");
    }
    found.conclude("fix what the message names")
}

impl CheckFindings {
    fn objections(&mut self, facts: &Facts, sum: Option<&Condition>, updates_operators: bool) {
        let objecting = |operator: &ClusterOperator| {
            let objection = operator
                .condition("Upgradeable")
                .filter(|one| one.status == Status::False)?;
            let name = operator.name().to_owned();
            let text = format!(
                "operator {name} is not upgradeable ({}): {}",
                objection.reason,
                objection.explanation()
            );
            let is_handled = name == CREDENTIALS && objection.reason == UNPREPARED
                || updates_operators && objection.reason.ends_with(OPERATOR_LIMIT);
            Some((is_handled, text))
        };
        let (asked, refusing): (Vec<_>, Vec<_>) = facts
            .operators
            .iter()
            .filter_map(objecting)
            .partition(|(in_the_run, _)| *in_the_run);
        let missing = open_gates(&facts.version, &facts.gates, &facts.acks)
            .missing
            .len();
        let explained = !asked.is_empty() || !refusing.is_empty() || missing > 0;
        self.block(refusing.into_iter().map(|(_, text)| text));
        self.warn(asked.into_iter().map(|(_, text)| text));
        let Some(sum) = sum else { return };
        if missing > 0 {
            self.warn([format!(
                "acknowledgements missing: {missing}; the run asks for them before the update"
            )]);
        }
        let text = format!("{}: {}", sum.reason, sum.explanation());
        match sum.reason.as_str() {
            reason if PASSING.contains(&reason) => {
                self.warn([format!("{text}; this clears by itself within minutes")]);
            }
            _ if explained => {}
            reason if IN_THE_RUN.contains(&reason) => self.warn([sum.explanation().to_owned()]),
            _ => self.block([text]),
        }
    }
}
