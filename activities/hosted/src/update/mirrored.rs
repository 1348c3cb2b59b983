//! Whether the mirrors have the releases of a hosted update. The control plane follows the rules of
//! the management cluster, and the nodes their own. upstream: hosted-mirrors

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::Cluster;
use windlass_cluster::views::ClusterVersion;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_common::release::Release;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::mirrored::{
    ImagePuller, MirrorFindings, MirrorSurvey, limits, reaches_vendor,
};
use windlass_openshift::preflight::{AcceptedCheck, OptionalRead, PlanFindings};
use windlass_openshift::registry::{
    MirrorRules, PullRestrictions, READ_RESTRICTIONS, READ_RULES, RegistryAccess,
};

use crate::checks;
use crate::config::spec::read_spec;
use crate::rbac::GET_HOSTED;
use crate::target::HostedRef;

/// `None` if no mirror has a part in the releases.
pub(super) async fn survey(
    management: &Cluster,
    hosted: &HostedCluster,
    releases: &[Release],
    access: &RegistryAccess,
) -> Result<Option<MirrorFindings>, ActivityError> {
    let own = OptionalRead::of(MirrorRules::read(management).await)?;
    let of_nodes = MirrorRules::of(hosted.spec.image_content_sources.clone());
    // The nodes may be in a closed network although the management cluster is not.
    let mut rules = vec![("nodes", of_nodes, false)];
    rules.extend(own.seen().map(|it| ("control plane", it.clone(), true)));
    // What runs without any rule gets its images in another way.
    rules.retain(|(_, it, _)| it.all().next().is_some());
    if rules.is_empty() {
        return Ok(None);
    }
    let version = OptionalRead::of(management.get::<ClusterVersion>(None, "version").await)?;
    let version = version.seen().cloned().flatten().unwrap_or_default();
    let mut survey = MirrorSurvey::new(management, access);
    let mut is_mirrored = false;
    let is_closed = reaches_vendor(&version) == Some(false);
    let unknown = ClusterVersion::default();
    for (who, rules, is_on_management) in rules {
        let version = if is_on_management || is_closed { &version } else { &unknown };
        let mut puller = ImagePuller::new(rules, version, &hosted.spec.release.image);
        puller.verifies = false;
        if is_on_management {
            puller.restrictions = PullRestrictions::read(management).await?;
            survey.note_unread(&puller.restrictions);
        } else {
            let spec = read_spec(&hosted.hosted_name().into(), management).await?;
            let config = json!({"spec": spec["configuration"]["image"]});
            puller.restrictions.config = OptionalRead::Seen(config);
        }
        for release in releases {
            if puller.is_concerned(release) {
                is_mirrored = true;
                let title = format!("{} for the {who}", release.title());
                survey.ask(&puller, release, &title).await;
            }
        }
    }
    let unread = survey.unread();
    let mut found = survey.into_findings();
    found.unread("the management cluster's mirror rules", &own);
    let remedy = "mirror the releases; the management cluster and spec.imageContentSources each \
         need a rule for every repository; the image settings of the nodes are in \
         spec.configuration.image";
    Ok(is_mirrored.then(|| MirrorFindings {
        findings: PlanFindings::of(vec![checks::IMAGES.judge(found, remedy)]),
        is_mirrored,
        unread,
        sigstore: Vec::new(),
    }))
}

/// As [`windlass_openshift::mirrored::FindPruned`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindHostedPruned {
    pub cluster: HostedRef,
    pub releases: Vec<Release>,
    #[serde(default, skip_serializing_if = "RegistryAccess::is_default")]
    pub registry: RegistryAccess,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<AcceptedCheck>,
}

impl ClusterActivity for FindHostedPruned {
    card!("find-hosted-pruned", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<String>;

    fn summary(&self) -> String {
        format!("check that the mirror still has the releases of {}", self.cluster)
    }

    fn assumed(&self) -> Option<Option<String>> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        [&[GET_HOSTED], READ_RULES, READ_RESTRICTIONS].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let hosted = self.cluster.read(&management).await?;
        let found = Box::pin(survey(&management, &hosted, &self.releases, &self.registry)).await?;
        found.map_or(Ok(None), |found| found.refuse_pruned(&self.accepted))
    }
}
