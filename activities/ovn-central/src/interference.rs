//! The checks that a change of ovn-central shares with the updates: GitOps tools, webhooks and the
//! clock.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::Deployment;
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, within};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::reconcilers::{owned, suspected};
use windlass_openshift::preflight::table::RECONCILERS;
use windlass_openshift::preflight::{CheckFindings, PlanFindings, rbac, shared};

use crate::observe::CENTRAL;
use crate::{NAMESPACE, OvnNamespace};

const REMEDY: &str = "the old members would cost the quorum; stop the tool from syncing Kube-OVN \
     until its source has the new ones (Argo CD: no automated sync, Flux: suspend, an operator: \
     scale it to 0), then add --accept-check reconcilers";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindCentralInterference {
    pub namespace: OvnNamespace,
}

impl ClusterActivity for FindCentralInterference {
    card!("find-ovn-central-interference", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|findings: &mut PlanFindings| findings);
    type Output = PlanFindings;

    fn summary(&self) -> String {
        "check what else could interfere with ovn-central".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        let central = within(NAMESPACE, "get", "apps", "deployments").named(CENTRAL);
        [rbac::before_new_pods(), vec![central]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PlanFindings, ActivityError> {
        let cluster = cx.world();
        let namespace = self.namespace.as_str();
        let central: Deployment = cluster.must_get(Some(namespace), CENTRAL).await?;
        let mut found = CheckFindings::default();
        let fields = ["replicas", "template"].into_iter();
        // A kick can't be undone, so a suspicion blocks too.
        found.block(fields.filter_map(|field| {
            owned(&central, "Deployment", field)
                .or_else(|| suspected(&central, "Deployment", field))
        }));
        found.fine("ovn-central shows no sign of an operator or a GitOps tool");
        let mut checks = shared::clock(cluster);
        checks.push(RECONCILERS.judge(found, REMEDY));
        checks.push(shared::before_new_pods(&cx, cluster, namespace).await?);
        Ok(PlanFindings::of(checks))
    }
}
