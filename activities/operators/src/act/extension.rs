//! Extensions of OLM v1. They have no plan to approve: a change of the version is the update.

use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::shell::quote;
use windlass_cluster::views::{ClusterExtension, Conditions as _, Status, View as _};
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_common::card::{ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card};
use windlass_common::condition::{Concern, Reason};
use windlass_common::lasting::{LastingWrite, WriteTarget};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::catalog::unfinished;
use super::hold::{HELD, Mark};
use super::wait::{self, Look, done_unless, product_troubles, until};
use super::{LIST_EXTENSIONS, PATCH_EXTENSIONS, find};
use crate::{Target, rule_permissions};

fn installed(extension: &ClusterExtension) -> Option<Version> {
    extension.status.install.bundle.version.parse().ok()
}

/// Sets the version, and the target's channel. A hold goes on with the new value.
async fn set_version(
    cluster: &Cluster,
    extension: &ClusterExtension,
    target: &Target,
    version: &str,
) -> Result<(), ActivityError> {
    if has(extension, target, version) {
        return Ok(());
    }
    let mut patch = version_patch(target, version);
    patch["metadata"] = json!({"resourceVersion": extension.metadata.resource_version});
    if let Some(Mark { from, .. }) = Mark::parse(extension.annotation(HELD)) {
        let to = json!(version);
        patch["metadata"]["annotations"] = json!({HELD: json!(Mark { from, to }).to_string()});
    }
    let patch = Patch::Merge(patch);
    let patched = cluster.patch::<ClusterExtension>(None, extension.name(), &patch);
    patched.await.map(drop).map_err(retry_on_conflict)
}

fn version_patch(target: &Target, version: &str) -> Value {
    let mut patch = json!({"spec": {"source": {"catalog": {"version": version}}}});
    if target.channel != target.old_channel {
        patch["spec"]["source"]["catalog"]["channels"] = json!([target.channel]);
    }
    patch
}

fn has(extension: &ClusterExtension, target: &Target, version: &str) -> bool {
    let filter = &extension.spec.source.catalog;
    filter.version == version
        && (target.channel == target.old_channel || filter.channels == [target.channel.as_str()])
}

fn request(target: &Target, version: &str) -> Vec<String> {
    let path = ClusterExtension::RESOURCE.path(None);
    let name = &target.id.name;
    vec![format!("PATCH {path}/{name}: spec.source.catalog.version {version}")]
}

/// Allows the versions up to the target. An exact one would need a direct edge.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct MoveExtension(pub Target);

impl MoveExtension {
    /// The request for a dry run. The plan shows only a description of it.
    pub fn exact_request(&self) -> String {
        let patch = Patch::Merge(version_patch(&self.0, &self.range()));
        patch_line::<ClusterExtension>(None, &self.0.id.name, &patch)
    }

    fn range(&self) -> String {
        format!(">={}, <={}", self.0.from.version, self.0.to.version)
    }
}

impl ClusterActivity for MoveExtension {
    card!("move-extension", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("update extension {}", self.0.id.name)
    }

    fn requests(&self) -> Vec<String> {
        request(&self.0, "from the installed one to the target")
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        let target = &self.0;
        let extension = WriteTarget::named(ClusterExtension::RESOURCE, None, &target.id.name);
        let mut writes = vec![extension.set("spec.source.catalog.version", None)];
        if target.channel != target.old_channel {
            let channels = json!([target.channel]);
            writes.push(extension.set("spec.source.catalog.channels", Some(channels)));
        }
        super::found_by_list(writes)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_EXTENSIONS, PATCH_EXTENSIONS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let extension: ClusterExtension = find(cx.world(), "", &self.0.id.name).await?;
        if installed(&extension).is_some_and(|now| now > self.0.to.version) {
            return Ok(());
        }
        set_version(cx.world(), &extension, &self.0, &self.range()).await
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<()>, ActivityError> {
        let extension: ClusterExtension = find(cx.world(), "", &self.0.id.name).await?;
        let version = &extension.spec.source.catalog.version;
        let evidence = format!("extension {} asks for {version:?}", extension.name());
        Ok(if has(&extension, &self.0, &self.range()) {
            OutcomeCheck::Happened { output: (), evidence }
        } else {
            OutcomeCheck::DidNotHappen(evidence)
        })
    }
}

/// Waits until an extension runs its target, and its product is ready.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitExtension(pub Target);

impl AwaitExtension {
    /// OLM takes all of its edges without a stop.
    pub fn time(&self) -> Spread {
        (0..self.0.edges.max(1)).map(|_| self.0.rule.edge_time()).sum()
    }

    async fn look(&self, cluster: &Cluster) -> Look<()> {
        let Target { id, to, rule, .. } = &self.0;
        let extension: ClusterExtension = find(cluster, "", &id.name).await?;
        let look = format!("oc describe clusterextension {}", quote(&id.name));
        let subject = format!("extension {}", id.name);
        let progress = extension.current("Progressing", extension.generation());
        if let Some(blocked) = progress.filter(|it| it.status == Status::False) {
            let message = format!("{subject} has stopped: {}; see `{look}`", blocked.explanation());
            return Err(ActivityError::permanent("extension-blocked", message));
        }
        let about = |what: String| Reason::waiting(&subject, what).look(look.clone());
        let arrived = installed(&extension).filter(|now| *now >= to.version);
        let reasons = match (unfinished(&extension, extension.generation(), "Installed"), arrived) {
            (Some(what), _) if progress.is_some_and(|it| it.reason == "Retrying") => {
                vec![about(what).graded(Concern::Broken)]
            }
            (Some(what), _) => vec![about(what)],
            (None, None) => {
                let now = &extension.status.install.bundle.version;
                vec![about(format!("is at {now}, on the way to {}", to.version))]
            }
            (None, Some(now)) => product_troubles(cluster, rule.title(), &rule.ready, &now).await?,
        };
        Ok(done_unless(reasons, ()))
    }
}

impl ClusterActivity for AwaitExtension {
    card!("await-extension", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("wait until extension {} is updated", self.0.id.name)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        [vec![LIST_EXTENSIONS], rule_permissions()].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        self.time()
    }

    fn limits(&self) -> ActivityOptions {
        wait::limits(wait::patience(self.time()))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        until(&cx, wait::patience(self.time()), 1, || self.look(cx.world())).await
    }
}

/// Replaces the range by the installed version. Returns whether that is a lasting change.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PinExtension(pub Target);

impl ClusterActivity for PinExtension {
    card!("pin-extension", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        format!("pin extension {} to its new version", self.0.id.name)
    }

    fn requests(&self) -> Vec<String> {
        request(&self.0, "the installed one")
    }

    fn assumed(&self) -> Option<bool> {
        Some(false)
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_EXTENSIONS, PATCH_EXTENSIONS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let extension: ClusterExtension = find(cx.world(), "", &self.0.id.name).await?;
        let version = &extension.status.install.bundle.version;
        set_version(cx.world(), &extension, &self.0, version).await?;
        Ok(extension.annotation(HELD).is_none())
    }
}
