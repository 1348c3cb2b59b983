//! The checks that a change of ovn-central shares with the updates: GitOps tools, webhooks and the
//! clock.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::Deployment;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::observe::CENTRAL;
use super::{NAMESPACE, OvnNamespace};
use crate::card::{ClusterActivity, Planning, card};
use crate::preflight::reconcilers::owned;
use crate::preflight::table::RECONCILERS;
use crate::preflight::{CheckFindings, PlanFindings, rbac, shared};
use crate::rbac::{Permission, within};

const REMEDY: &str = "the old members would cost the quorum; stop the tool from syncing Kube-OVN \
     until Git has the new ones (Argo CD: no automated sync, Flux: suspend), then add \
     --accept-check reconcilers";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindCentralInterference {
    pub namespace: OvnNamespace,
}

impl Activity for FindCentralInterference {
    const NAME: ActivityName = ActivityName::new("find-ovn-central-interference");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = PlanFindings;

    fn summary(&self) -> String {
        "check what else could interfere with ovn-central".to_owned()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<PlanFindings, ActivityError> {
        let cluster = cx.world();
        let namespace = self.namespace.as_str();
        let central: Deployment = cluster.must_get(Some(namespace), CENTRAL).await?;
        let mut found = CheckFindings::default();
        let fields = ["replicas", "template"].into_iter();
        found.block(fields.filter_map(|field| owned(&central, "Deployment", field)));
        found.fine("no GitOps tool owns the members of ovn-central");
        let mut checks = shared::clock(cluster);
        checks.push(RECONCILERS.judge(found, REMEDY));
        checks.push(shared::before_new_pods(&cx, cluster, namespace).await?);
        Ok(PlanFindings::of(checks))
    }
}

impl ClusterActivity for FindCentralInterference {
    const PLANNING: Planning<Self> = Planning::Report(|findings: &mut PlanFindings| findings);
    card!();

    fn permissions() -> Vec<Permission> {
        let central = within(NAMESPACE, "get", "apps", "deployments").named(CENTRAL);
        [rbac::before_new_pods(), vec![central]].concat()
    }
}
