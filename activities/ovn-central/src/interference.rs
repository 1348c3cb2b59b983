//! The checks that a change of ovn-central shares with the updates: GitOps tools, webhooks and the
//! clock.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{Deployment, View as _};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::lasting::{LastingWrite, WriteTarget};
use windlass_common::rbac::{Permission, within};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::{PlanFindings, rbac, reconcilers, shared};

use crate::observe::CENTRAL;
use crate::{NAMESPACE, OvnNamespace};

/// The writes to Kube-OVN's workloads. The plan has the Helm values that go with them.
pub(crate) fn workload_writes(requests: &[String]) -> Vec<LastingWrite> {
    let mut writes = LastingWrite::of_requests(requests);
    for write in &mut writes {
        write.names_source = true;
    }
    writes
}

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
        let mut checks = shared::clock(cluster);
        let central = WriteTarget::named(Deployment::RESOURCE, Some(namespace), CENTRAL);
        let members = ["spec.replicas", "spec.template.spec.containers"];
        let members = members.map(|field| central.set(field, None).vital());
        checks.extend(reconcilers::blocker(cluster, &members).await?);
        checks.push(shared::before_new_pods(&cx, cluster, namespace).await?);
        Ok(PlanFindings::of(checks))
    }
}
