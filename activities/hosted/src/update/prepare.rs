//! What must be in place before a release is requested.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::views::{ClusterVersion, Conditions as _, Status, View as _};
use windlass_cluster::{Channel, Cluster, Patch};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::{Concern, Reason, Verdict};
use windlass_common::poll;
use windlass_common::rbac::Permission;
use windlass_common::release::Release;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::admin_ack::{self, AdminGates, open_gates, unknown_gates};

use super::choose::{ReleaseChooser, risk_text};
use super::path::{RETRIEVED, add_retrieval, as_cluster_version};
use crate::guest::{CONNECT, connect};
use crate::rbac::{GET_HOSTED, PATCH_HOSTED};
use crate::readiness::cluster::FORCE_UPGRADE;
use crate::state::about_hosted;
use crate::target::HostedRef;

fn request_line(cluster: &HostedRef, patch: &Patch) -> Vec<String> {
    let name = &cluster.name;
    vec![patch_line::<HostedCluster>(Some(&name.namespace), &name.name, patch)]
}

/// Sends a patch to a HostedCluster unless `is_done`.
async fn declare(
    cluster: &HostedRef,
    world: &Cluster,
    patch: &Patch,
    is_done: impl Fn(&HostedCluster) -> bool,
) -> Result<(), ActivityError> {
    let management = cluster.management(world).await?;
    let hosted = cluster.read(&management).await?;
    if !is_done(&hosted) {
        management
            .patch::<HostedCluster>(Some(hosted.namespace_name()), hosted.name(), patch)
            .await?;
    }
    Ok(())
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetHostedChannel {
    pub cluster: HostedRef,
    pub channel: Channel,
}

impl SetHostedChannel {
    fn patch(&self) -> Patch {
        Patch::Merge(json!({"spec": {"channel": self.channel}}))
    }
}

impl ClusterActivity for SetHostedChannel {
    card!("set-hosted-channel", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("set the update channel to {}", self.channel)
    }

    fn requests(&self) -> Vec<String> {
        request_line(&self.cluster, &self.patch())
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, PATCH_HOSTED]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let is_set = |hosted: &HostedCluster| hosted.spec.channel == self.channel.as_str();
        declare(&self.cluster, cx.world(), &self.patch(), is_set).await
    }
}

/// Removes a force-upgrade-to annotation. It switches off the operator's only gate for the image
/// that it names, and can block every other one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RemoveForcedUpdate {
    pub cluster: HostedRef,
}

impl RemoveForcedUpdate {
    fn patch() -> Patch {
        Patch::Merge(json!({"metadata": {"annotations": {FORCE_UPGRADE: null}}}))
    }
}

impl ClusterActivity for RemoveForcedUpdate {
    card!("remove-forced-update", Declare);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        "remove the force-upgrade-to annotation".to_owned()
    }

    fn requests(&self) -> Vec<String> {
        request_line(&self.cluster, &Self::patch())
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED, PATCH_HOSTED]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let is_gone = |hosted: &HostedCluster| hosted.annotation(FORCE_UPGRADE).is_none();
        declare(&self.cluster, cx.world(), &Self::patch(), is_gone).await
    }
}

/// Reads the acknowledgements that the hosted cluster requires to leave its minor release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadHostedGates {
    pub cluster: HostedRef,
    /// The updates before this step. A plan can't know what is required after one.
    pub hops_done: u32,
}

impl ClusterActivity for ReadHostedGates {
    card!("read-hosted-gates", Observe);
    const PLANNING: Planning<Self> =
        Planning::Predict(|read, _| (read.hops_done > 0).then(|| unknown_gates(read.hops_done)));
    type Output = AdminGates;

    fn summary(&self) -> String {
        "read the acknowledgements that the next minor release requires".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        CONNECT.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<AdminGates, ActivityError> {
        let api = connect(&self.cluster, cx.world()).await?;
        let version: ClusterVersion = api.must_get(None, "version").await?;
        let (gates, acks) = admin_ack::read(&api).await?;
        Ok(open_gates(&version, &gates, &acks))
    }
}

/// Waits until the hosted cluster itself offers a release, with only accepted risks. A plan may be
/// weeks old.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitHostedOffer {
    pub cluster: HostedRef,
    pub release: Release,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_risks: Vec<String>,
    /// With a saved graph the cluster may have no list, and only its objections count.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_saved_graph: bool,
}

impl AwaitHostedOffer {
    pub(crate) async fn observe(&self, world: &Cluster) -> Result<Verdict, ActivityError> {
        let management = self.cluster.management(world).await?;
        let hosted = self.cluster.read(&management).await?;
        let version = as_cluster_version(&hosted);
        let chooser =
            ReleaseChooser { graph: None, version: &version, accepted: &self.accepted_risks };
        let here = version.status.desired.version.parse();
        let offers = here.map_or_default(|here| chooser.offers(&here));
        let wanted = &self.release.version;
        let offer = offers.iter().find(|offer| offer.release.digest() == self.release.digest());
        let reason = match offer.map(|offer| chooser.open_risks(offer)) {
            Some(open) if open.is_empty() => {
                let evidence = format!("{wanted} is offered, without unaccepted risks");
                return Ok(Verdict::Met { evidence });
            }
            Some(open) => {
                let open: Vec<String> = open.into_iter().map(risk_text).collect();
                let what = format!("offers {wanted} only with risks: {}", open.join("; "));
                about_hosted(&self.cluster, what)
                    .graded(Concern::Broken)
                    .remedy("cancel this run, and plan again with --accept-risk or another --to")
            }
            None if self.from_saved_graph || version.status.desired.image == self.release.image => {
                let evidence = format!("the hosted cluster knows no risk of {wanted}");
                return Ok(Verdict::Met { evidence });
            }
            None => self.not_offered(&management, hosted).await,
        };
        Ok(Verdict::not_yet(reason))
    }

    async fn not_offered(&self, management: &Cluster, mut hosted: HostedCluster) -> Reason {
        let mut what = format!(
            "does not offer {} in channel {} yet",
            self.release.version, hosted.spec.channel
        );
        if hosted.says(RETRIEVED) == Status::Unknown {
            let read = async {
                let api = management.hosted_api(&hosted).await?;
                add_retrieval(&mut hosted, &api).await
            };
            if let Err(error) = Box::pin(read).await {
                what = format!("{what}, and its API can't say why: {}", error.message);
            }
        }
        let failed = hosted.condition(RETRIEVED);
        let Some(failed) = failed.filter(|one| one.status == Status::False) else {
            return about_hosted(&self.cluster, what);
        };
        let what = format!("has no list of updates: {}", failed.explanation());
        about_hosted(&self.cluster, what)
            .graded(Concern::Slow)
            .remedy("let it reach its update service, or plan again with --graph FILE")
    }
}

impl ClusterActivity for AwaitHostedOffer {
    card!("await-hosted-offer", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("wait until {} offers {}", self.cluster, self.release.version)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        CONNECT.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    /// The version operator reads the graph every few minutes.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        poll::until_met(&cx, 1, &|| Box::pin(self.observe(cx.world()))).await
    }
}
