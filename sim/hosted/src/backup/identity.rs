//! The OIDC documents of hosted clusters on AWS, without which their controllers can't log in.

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::store::resources::{HOSTEDCLUSTERS, HOSTEDCONTROLPLANES};
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, set_condition, text,
};
use windlass_sim_common::world::shape::hosted_backup::BackupFault;

use super::finalizers::{has_finalizer, hold};
use super::records::RecoveryRecords;
use crate::context::{HostedChanges, HostedContext, HostedController, is_deleting, is_paused};
use crate::state::ClusterKey;

/// Says that the documents were written. Deleting a HostedCluster that has it deletes them.
pub(super) const OIDC_FINALIZER: &str = "hypershift.io/aws-oidc-discovery";
const CONDITION: &str = "ValidAWSIdentityProvider";
const PUBLISHED: &str = "ValidOIDCConfiguration";

/// Whether a HostedCluster says that its controllers can't log in to AWS.
pub(crate) fn lacks_identity(cluster: &Value) -> bool {
    condition_is(cluster, PUBLISHED, "False")
        || condition(cluster, CONDITION).is_some_and(|found| found["status"] != "True")
}

pub(super) struct AwsIdentity(pub(super) RecoveryRecords);

impl HostedController for AwsIdentity {
    fn concerns(&self, changes: &HostedChanges) -> bool {
        changes.of(&HOSTEDCLUSTERS) || changes.of(&HOSTEDCONTROLPLANES)
    }

    fn reconcile(&mut self, cx: &HostedContext<'_>) -> Option<DateTime<Utc>> {
        let mut facts = self.0.facts();
        facts.oidc_users.retain(|(_, site), _| *site != cx.site);
        for (key, cluster) in cx.clusters() {
            if text(&cluster, "/spec/platform/type") != "AWS" || is_deleting(&cluster) {
                continue;
            }
            let infra_id = text(&cluster, "/spec/infraID").to_owned();
            let is_reconciled = cx.operator_runs() && !is_paused(&cluster, cx.now);
            if cx.warm || (is_reconciled && !has_finalizer(&cluster, OIDC_FINALIZER)) {
                facts.oidc_documents.insert(infra_id.clone());
                hold(cx, &HOSTEDCLUSTERS, &cluster, OIDC_FINALIZER);
            }
            let is_lost = cx.state.shape.backup.has(BackupFault::OidcDocumentsLost);
            if is_lost && !cx.warm && cx.once(format!("oidc documents {key}")) {
                facts.oidc_documents.remove(&infra_id);
            }
            // The operator does not look into the bucket again.
            if is_reconciled && condition(&cluster, PUBLISHED).is_none() {
                let valid =
                    ConditionValue::new("True", "AsExpected", "OIDC configuration is valid");
                cx.edit(&HOSTEDCLUSTERS, &cluster, |one| {
                    set_condition(one, PUBLISHED, &valid, cx.now);
                });
            }
            report(cx, &key, &cluster, facts.oidc_documents.contains(&infra_id));
            facts.oidc_users.insert((key, cx.site), infra_id);
        }
        None
    }
}

/// The control-plane operator's health check, which the HyperShift operator copies.
fn report(cx: &HostedContext<'_>, key: &ClusterKey, cluster: &Value, has_documents: bool) {
    let value = if has_documents {
        ConditionValue::new("True", "AsExpected", "All is well")
    } else {
        ConditionValue::new("False", "InvalidIdentityProvider", "WebIdentityErr")
    };
    let ns = key.control_plane();
    if condition_is(cluster, CONDITION, value.status) || !cx.runs(&ns, "control-plane-operator") {
        return;
    }
    let set = |object: &mut Value| set_condition(object, CONDITION, &value, cx.now);
    cx.modify(&HOSTEDCONTROLPLANES, &ns, &key.name, set);
    cx.modify(&HOSTEDCLUSTERS, &key.namespace, &key.name, set);
    // The provider of machines may be waiting to log in.
    cx.state.wake();
}
