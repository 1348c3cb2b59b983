//! What a run's checks of the cluster's health are told: the next step, and the accepted findings.

use windlass_activities::check::{AcceptedCheck, AcceptedFindings, Check, FindingKey};
use windlass_activities::condition::health::NextStep;
use windlass_activities::openshift::verify::CheckHealth;

use super::Run;
use crate::patch::Patch;

impl Run {
    /// They stay accepted until the run ends.
    pub(crate) fn accept_findings(&self, findings: AcceptedFindings) {
        self.state().accepted.extend(findings);
    }

    /// For a workflow that leaves some checks to its plan: accepts the objects that these checks of
    /// its start have `found`, and the whole of a check that names none.
    pub(crate) fn accept_checks(&self, accepted: &[AcceptedCheck], found: &[Check]) {
        for AcceptedCheck { check, .. } in accepted {
            let named = found.iter().filter(|it| it.id == *check);
            let keys = named.flat_map(|it| &it.blocks_on).map(|it| it.key.clone());
            self.accept_findings(keys.chain([FindingKey::new(check, "", "")]).collect());
        }
    }

    pub(crate) fn accepted_findings(&self) -> AcceptedFindings {
        self.state().accepted.clone()
    }

    /// The wait until the cluster is healthy enough for the `next` step.
    pub(crate) fn health_before(&self, next: NextStep) -> CheckHealth {
        CheckHealth {
            next: self.patched_onward(Patch::JudgedByNextStep).then_some(next),
            accepted: self.accepted_findings(),
            ..CheckHealth::default()
        }
    }
}
