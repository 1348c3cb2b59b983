//! Deleting a hosted cluster through its operator, and the waits around any removal.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{Conditions as _, Pod, Status, View as _};
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Reason, Verdict};
use windlass_common::lasting::LastingWrite;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::poll;
use windlass_common::rbac::{Permission, on};
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::remains::{RemovalProgress, read_remains, remains};
use crate::backup::kinds::{self, DEPLOYMENTS, HOSTED_CLUSTERS, PODS, grants};
use crate::rbac::{CONTROL_PLANE, GET_HOSTED, HOSTED};
use crate::silent::{FIND_STRANDED, Stranded};
use crate::state::reconcile_reason;
use crate::target::HostedRef;

/// A hosted cluster or node pool that came back would be a second one with the same name.
pub(super) fn deletions(cluster: &HostedRef) -> Vec<LastingWrite> {
    Vec::from(kinds::manifests(cluster).map(|it| it.delete().vital()))
}

/// The HostedCluster if it is still there to delete. Fails if another one has taken its name.
pub(super) async fn doomed(
    management: &Cluster,
    cluster: &HostedRef,
    uid: Option<&str>,
) -> Result<Option<UntypedObject>, ActivityError> {
    to_delete(cluster, kinds::find_hosted(management, cluster).await?, uid)
}

pub(super) fn to_delete(
    cluster: &HostedRef,
    found: Option<UntypedObject>,
    uid: Option<&str>,
) -> Result<Option<UntypedObject>, ActivityError> {
    match found {
        Some(found) if Some(found.uid()) != uid => {
            let message = format!(
                "hosted cluster {cluster} was created after the approval, and was not deleted; \
                 start a new run"
            );
            Err(ActivityError::permanent("replaced", message))
        }
        found => Ok(found.filter(|found| !found.is_terminating())),
    }
}

pub(super) async fn deletion_outcome(
    world: &Cluster,
    cluster: &HostedRef,
    uid: &str,
) -> Result<OutcomeCheck<String>, ActivityError> {
    let management = cluster.management(world).await?;
    let found = kinds::find_hosted(&management, cluster).await?;
    if found.is_some_and(|found| found.uid() == uid && !found.is_terminating()) {
        return Ok(OutcomeCheck::DidNotHappen(format!("{cluster} still has uid {uid}")));
    }
    let evidence = format!("{cluster} with uid {uid} is deleted");
    Ok(OutcomeCheck::Happened { output: evidence.clone(), evidence })
}

/// Deletes a HostedCluster. The operator then destroys its machines and its control plane.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteHosted {
    pub cluster: HostedRef,
    pub uid: String,
}

impl ClusterActivity for DeleteHosted {
    card!("delete-hosted-cluster", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::Begins(Harm::HostedRestore)]);
    type Output = String;

    fn summary(&self) -> String {
        format!("delete hosted cluster {} with its machines", self.cluster)
    }

    fn requests(&self) -> Vec<String> {
        let name = &self.cluster.name;
        let path = HostedCluster::RESOURCE.path(Some(&name.namespace));
        vec![format!("DELETE {path}/{}", name.name)]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        deletions(&self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        grants(HOSTED, &["list", "delete"], &[HOSTED_CLUSTERS])
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        if let Some(hosted) = doomed(&management, &self.cluster, Some(&self.uid)).await? {
            management.delete_untyped(HOSTED_CLUSTERS, &hosted).await?;
        }
        Ok(format!("{} with uid {} is deleted", self.cluster, self.uid))
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        deletion_outcome(cx.world(), &self.cluster, &self.uid).await
    }
}

/// Waits until the HyperShift operator has seen a pause. The control-plane operator is not asked:
/// it may be the reason for the restore.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitOperatorPause {
    pub cluster: HostedRef,
}

impl AwaitOperatorPause {
    async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let hosted = self.cluster.read(&management).await?;
        let active = hosted.current("ReconciliationActive", hosted.generation());
        if active.is_some_and(|active| active.status == Status::False) {
            let evidence = "the HyperShift operator reports it as paused".to_owned();
            return Ok(Verdict::Met { evidence });
        }
        if let Some(reason) = reconcile_reason(&self.cluster, &hosted) {
            return Ok(Verdict::not_yet(reason));
        }
        let what = format!("does not report {} as paused yet", self.cluster);
        let look = format!("{} get deployment operator", self.cluster.oc_in("hypershift"));
        Ok(Verdict::not_yet(Reason::waiting("the HyperShift operator", what).look(look)))
    }
}

impl ClusterActivity for AwaitOperatorPause {
    card!("await-operator-pause", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until {} is paused", self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED]
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(10))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
    }
}

/// Waits until nothing is left that a restore would have to replace.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedRemoved {
    pub cluster: HostedRef,
}

impl AwaitHostedRemoved {
    async fn observe(&self, cx: &ActivityContext<Cluster>) -> Result<Verdict, ActivityError> {
        let cluster = &self.cluster;
        let management = cluster.management(cx.world()).await?;
        let plane = cluster.name.control_plane_namespace();
        let progress = RemovalProgress {
            left: remains(&management, cluster).await?,
            deployments: kinds::owned(&management, cluster, DEPLOYMENTS).await?,
            namespace: management.get(None, &plane).await?,
        };
        let mut reasons = progress.reasons(cluster, cx.now());
        if progress.left.of(PODS).iter().any(UntypedObject::is_terminating) {
            let pods: Vec<Pod> = management.list(&cluster.in_control_plane(None)).await?;
            let stranded = Stranded::find(cluster, &management).await;
            reasons.extend(stranded.iter().filter_map(|it| it.holding(cluster, &pods)));
        }
        Ok(Verdict::from_reasons(reasons, || {
            format!("no pod, volume or machine object is left of {}", self.cluster)
        }))
    }
}

impl ClusterActivity for AwaitHostedRemoved {
    card!("await-hosted-removed", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until nothing is left of {}", self.cluster)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let deployments = grants(CONTROL_PLANE, &["list"], &[DEPLOYMENTS]);
        [read_remains(), FIND_STRANDED.to_vec(), deployments, vec![on("get", "", "namespaces")]]
            .concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    /// Machines are destroyed in parallel.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(&cx))).await
    }
}
