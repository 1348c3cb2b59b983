//! Whether a cluster that pulls from a mirror can verify and fetch the releases of an update.

mod puller;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::ClusterVersion;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::rbac::{Permission, READ_VERSION};
use windlass_common::release::{Minor, Release, present};
use windlass_engine::{ActivityContext, ActivityError};

use crate::graph::hop::Hop;
use crate::preflight::{
    AcceptChecks as _, AcceptedCheck, Check, CheckFindings, OptionalRead, PlanFindings, table,
};
use crate::registry::{
    Image, MirrorRules, PullRestrictions, READ_RESTRICTIONS, READ_RULES, READ_SIGNATURES,
    RegistryAccess, SIGNATURE_NAMESPACE, find_signature,
};
pub use puller::{ImagePuller, MirrorSurvey, reaches_vendor};
use puller::{PIN, not_pinned, not_read};

/// Asks the mirrors for every image, blob and sigstore signature, and the cluster for the GPG
/// signatures.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindMirrored {
    /// None stands for the cluster's current release.
    pub releases: Vec<Release>,
    /// The hops whose release is not known yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unpinned: Vec<Minor>,
    #[serde(default, skip_serializing_if = "RegistryAccess::is_default")]
    pub registry: RegistryAccess,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MirrorFindings {
    pub findings: PlanFindings,
    /// Whether a mirror has a part in the releases.
    pub is_mirrored: bool,
    /// Why the mirrors, or the rules, could not be read from this machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
    /// For each release, what is known of its sigstore signatures.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub sigstore: Vec<String>,
}

impl FindMirrored {
    pub fn of(hops: &[Hop], registry: &RegistryAccess) -> Self {
        let unpinned = hops.iter().filter(|hop| hop.release.is_none());
        Self {
            releases: hops.iter().filter_map(|hop| hop.release.clone()).collect(),
            unpinned: unpinned.map(|hop| hop.minor).collect(),
            registry: registry.clone(),
        }
    }

    /// The check of a preflight that could not pin the releases.
    pub fn unpinned(why: &str) -> Check {
        let mut found = CheckFindings::default();
        let what = format!("the releases are not known: {why}");
        found.unknown(what, "name the release of each hop with --to-image");
        mirror_check(found)
    }

    async fn find(&self, cluster: &Cluster) -> Result<MirrorFindings, ActivityError> {
        let version: ClusterVersion = cluster.must_get(None, "version").await?;
        let current = present(&version)?;
        let rules = OptionalRead::of(MirrorRules::read(cluster).await)?;
        // The preflight reports that as well.
        let unread = rules.unreadable().map(|why| format!("the mirror rules {why}"));
        let rules = rules.seen().cloned().unwrap_or_default();
        let mut puller = ImagePuller::new(rules, &version, &current.image);
        puller.restrictions = PullRestrictions::read(cluster).await?;
        let mut releases: Vec<&Release> = self.releases.iter().collect();
        releases.extend(self.releases.is_empty().then_some(&current));
        releases.retain(|release| unread.is_none() && puller.is_concerned(release));
        let mut survey = MirrorSurvey::new(cluster, &self.registry);
        for release in &releases {
            survey.ask(&puller, release, &release.title()).await;
        }
        let mut found = MirrorFindings { unread, ..MirrorFindings::default() };
        if !releases.is_empty() {
            survey.note_unread(&puller.restrictions);
            for minor in &self.unpinned {
                survey.leave_out(*minor);
            }
            found = MirrorFindings {
                is_mirrored: true,
                unread: survey.unread(),
                sigstore: std::mem::take(&mut survey.sigstore),
                findings: PlanFindings::of(vec![mirror_check(survey.into_findings())]),
            };
        }
        let mut new: Vec<&Release> = self.releases.iter().collect();
        new.retain(|release| release.digest() != current.digest());
        if reaches_vendor(&version) == Some(true) {
            let mut fine = CheckFindings::default();
            fine.fine("the cluster reaches the vendor, and gets the signatures from there");
            found.findings.checks.extend(found.is_mirrored.then(|| signature_check(fine)));
        } else if !new.is_empty() {
            let check = signatures(cluster, &new, &self.unpinned, puller.reaches_source).await?;
            found.findings.checks.push(check);
        }
        Ok(found)
    }
}

async fn signatures(
    cluster: &Cluster,
    releases: &[&Release],
    unpinned: &[Minor],
    reaches_store: bool,
) -> Result<Check, ActivityError> {
    let mut found = CheckFindings::default();
    for minor in unpinned {
        found.unknown(not_pinned(*minor), PIN);
    }
    for release in releases {
        let Ok(image) = release.image.parse::<Image>() else {
            continue;
        };
        let title = release.title();
        let holder = OptionalRead::of(find_signature(cluster, &image.digest).await)?;
        found.unread(&format!("the signature of {title}"), &holder);
        let lacks = format!("{title}: no ConfigMap in {SIGNATURE_NAMESPACE} has its signature");
        match holder.seen() {
            Some(Some(name)) => found.fine(format!("{title}: its signature is in {name}")),
            Some(None) if reaches_store => {
                found.warn([format!("{lacks}, so the cluster must reach a signature store")]);
            }
            Some(None) => found.block([lacks]),
            None => {}
        }
    }
    Ok(signature_check(found))
}

fn mirror_check(found: CheckFindings) -> Check {
    let remedy = "mirror the releases with `windlass start release-mirror` or oc-mirror, before \
         any pool is paused";
    table::MIRROR.judge(found, remedy)
}

fn signature_check(found: CheckFindings) -> Check {
    let mut remedy = "run `windlass start release-mirror`, or `oc apply` oc-mirror's \
         signature-configmap.json"
        .to_owned();
    if found.blocks() {
        remedy +=
            "; if the cluster does reach a signature store, add --accept-check release-signature";
    }
    table::RELEASE_SIGNATURE.judge(found, &remedy)
}

/// A release has some two hundred images, and five times as many blobs.
pub fn limits() -> ActivityOptions {
    slow(minutes(20))
}

impl ClusterActivity for FindMirrored {
    card!("find-mirrored", Observe);
    const PLANNING: Planning<Self> =
        Planning::Report(|found: &mut MirrorFindings| &mut found.findings);
    type Output = MirrorFindings;

    fn summary(&self) -> String {
        "check that the mirror has the releases, and the cluster their signatures".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        [&[READ_VERSION], READ_RULES, READ_RESTRICTIONS, READ_SIGNATURES].concat()
    }

    fn limits(&self) -> ActivityOptions {
        limits()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<MirrorFindings, ActivityError> {
        Box::pin(self.find(cx.world())).await
    }
}

/// The same before a disruptive step, since a mirror can be pruned while a run waits. It fails if
/// anything is missing, and otherwise returns why the mirror could not be read, if so.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindPruned {
    pub find: FindMirrored,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted: Vec<AcceptedCheck>,
}

impl ClusterActivity for FindPruned {
    card!("find-pruned", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Option<String>;

    fn summary(&self) -> String {
        "check that the mirror still has the releases".to_owned()
    }

    fn assumed(&self) -> Option<Option<String>> {
        Some(None)
    }

    fn permissions() -> Vec<Permission> {
        FindMirrored::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        limits()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        let found = Box::pin(self.find.find(cx.world())).await?;
        found.refuse_pruned(&self.accepted)
    }
}

impl MirrorFindings {
    pub fn refuse_pruned(
        self,
        accepted: &[AcceptedCheck],
    ) -> Result<Option<String>, ActivityError> {
        let mut report = self.findings.report(accepted);
        // A person decides whether the run goes on without an answer.
        if let Some(line) = self.unread.as_deref().map(not_read) {
            report.checks.retain(|check| check.evidence.first() != Some(&line));
        }
        let missing: Vec<String> = report.blockers().map(Check::line).collect();
        if missing.is_empty() {
            return Ok(self.unread);
        }
        Err(ActivityError::permanent("not-mirrored", missing.join(" | ")))
    }
}
