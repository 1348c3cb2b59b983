//! Checks that the cluster may leave its minor release. `Upgradeable` is an aggregate whose reason
//! varies with the release and the number of blockers, so each is evaluated separately.

use windlass_cluster::views::{ClusterOperator, Condition, Conditions as _, Status, View as _};
use windlass_common::check::FindingKey;
use windlass_common::condition::recorded::SubjectKind;

use super::{CheckFindings, CheckOutcome, Fact, Facts, Preflight};
use crate::admin_ack::open_gates;
use crate::credentials::annotation::OPERATOR as CREDENTIALS;

/// Blockers that the run handles: acknowledgements and manual credentials.
const IN_THE_RUN: [&str; 2] = ["AdminAckRequired", UNPREPARED];

/// The credentials operator's reason until credentials are marked as prepared.
const UNPREPARED: &str = "MissingUpgradeableAnnotation";

/// How the reason ends if an operator's limit is in the way, in OLM v0 and v1.
const OPERATOR_LIMIT: &str = "IncompatibleOperatorsInstalled";

/// What older machine-config operators say while an open pool has a cordoned node. The run's pause
/// ends that, and the check `pools` judges a pool that really rolls.
const POOL_UPDATING: &str = "PoolUpdating";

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
    let sum = facts.version.condition("Upgradeable").filter(|one| one.status == Status::False);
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
        found.fine.extend(sum.map(|sum| format!("{} only affects minor releases", sum.reason)));
    }
    if found.fine.is_empty() {
        found.fine("no operator objects");
    }
    let is_limit = |operator: &ClusterOperator| {
        let objection = operator.condition("Upgradeable");
        objection
            .is_some_and(|it| it.status == Status::False && it.reason.ends_with(OPERATOR_LIMIT))
    };
    found.conclude(if !plan.updates_operators && facts.operators.iter().any(is_limit) {
        "fix what the message names; with --operators update, the run updates OLM's operators"
    } else {
        "fix what the message names"
    })
}

impl CheckFindings {
    fn objections(&mut self, facts: &Facts, sum: Option<&Condition>, updates_operators: bool) {
        let objecting = |operator: &ClusterOperator| {
            let objection =
                operator.condition("Upgradeable").filter(|one| one.status == Status::False)?;
            let name = operator.name().to_owned();
            let text = format!(
                "operator {name} is not upgradeable ({}): {}",
                objection.reason,
                objection.explanation()
            );
            let is_handled = name == CREDENTIALS && objection.reason == UNPREPARED
                || objection.reason == POOL_UPDATING
                || updates_operators && objection.reason.ends_with(OPERATOR_LIMIT);
            let key = objection_key(SubjectKind::Operator.named(&name));
            Some((is_handled, key, text))
        };
        let (asked, refusing): (Vec<_>, Vec<_>) =
            facts.operators.iter().filter_map(objecting).partition(|(in_the_run, ..)| *in_the_run);
        let missing = open_gates(&facts.version, &facts.gates, &facts.acks).missing.len();
        let may_be_missing = facts.is_recheck && facts.unread.contains_key(&Fact::Acknowledgements);
        let explained = may_be_missing || !asked.is_empty() || !refusing.is_empty() || missing > 0;
        for (_, key, text) in refusing {
            self.refuse_hop(facts, key, text);
        }
        self.warn(asked.into_iter().map(|(.., text)| text));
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
            _ => self.refuse_hop(facts, objection_key("the cluster version".to_owned()), text),
        }
    }

    /// A hop that is under way is past the cluster's objections.
    fn refuse_hop(&mut self, facts: &Facts, key: FindingKey, text: String) {
        if facts.is_updating() {
            self.block_on([key], text);
        } else {
            self.hold_on(key, text);
        }
    }
}

fn objection_key(object: String) -> FindingKey {
    FindingKey::new("upgradeable", object, "objects")
}
