//! The source of a move must stay stopped from its last backup on (P58).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::hosted::HostedCluster;
use windlass_cluster::{Cluster, Patch, UntypedObject};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::rbac::Permission;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};
use windlass_openshift::preflight::CheckFindings;

use super::acceptance::refusal;
use crate::backup::kinds::{self, DEPLOYMENTS, HOSTED_CLUSTERS, grants};
use crate::checks;
use crate::rbac::{CONTROL_PLANE, GET_HOSTED, HOSTED};
use crate::restore::serving::refusals;
use crate::restore::teardown::{writer_names, writers};
use crate::scale::AwaitPlaneStopped;
use crate::target::HostedRef;

/// The generation of each stopped deployment. Scaling one up and down again changes it.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct SourceFence(BTreeMap<String, i64>);

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CheckSourceFence {
    pub source: HostedRef,
    /// The result of an earlier check.
    pub since: Option<SourceFence>,
}

impl CheckSourceFence {
    async fn check(&self, world: &Cluster) -> Result<SourceFence, ActivityError> {
        let source = &self.source;
        let management = source.management(world).await?;
        let hosted = kinds::require_hosted(&management, source).await?;
        let stopped = AwaitPlaneStopped { cluster: source.clone(), workloads: writers() };
        let is_stopped = stopped.observe(world).await?.is_met();
        let deployments = kinds::owned(&management, source, DEPLOYMENTS).await?;
        self.judge(&hosted, is_stopped, &deployments)
    }

    pub(super) fn judge(
        &self,
        hosted: &UntypedObject,
        is_stopped: bool,
        deployments: &[UntypedObject],
    ) -> Result<SourceFence, ActivityError> {
        let mut breaches = Vec::new();
        if !kinds::is_paused(hosted) {
            breaches.push(format!("{} is no longer paused", self.source));
        }
        if !is_stopped {
            breaches.push("an API server or a controller of the source runs again".to_owned());
        }
        let generations: BTreeMap<String, i64> = deployments
            .iter()
            .filter(|one| writer_names().any(|name| name == one.name()))
            .map(|one| (one.name().to_owned(), one.metadata.generation.unwrap_or_default()))
            .collect();
        let earlier = self.since.iter().flat_map(|fence| &fence.0);
        let changed = earlier.filter(|(name, before)| generations.get(*name) != Some(before));
        breaches.extend(changed.map(|(name, _)| format!("deployment {name} was changed")));
        if breaches.is_empty() {
            return Ok(SourceFence(generations));
        }
        let mut findings = CheckFindings::default();
        findings.block(breaches);
        let remedy = "the backup may lack later writes, so the target must not start; find what \
                      restarted the source, then move again";
        let check = checks::SOURCE_FENCED.judge(findings, remedy);
        Err(ActivityError::permanent("source-not-fenced", check.to_string()))
    }
}

impl ClusterActivity for CheckSourceFence {
    card!("check-source-fence", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = SourceFence;

    fn summary(&self) -> String {
        match self.since {
            None => "check that the source is stopped".to_owned(),
            Some(_) => "check that the source has stayed stopped".to_owned(),
        }
    }

    fn assumed(&self) -> Option<SourceFence> {
        Some(SourceFence::default())
    }

    fn permissions() -> Vec<Permission> {
        [
            grants(HOSTED, &["list"], &[HOSTED_CLUSTERS]),
            grants(CONTROL_PLANE, &["list"], &[DEPLOYMENTS]),
            AwaitPlaneStopped::permissions(),
        ]
        .concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<SourceFence, ActivityError> {
        self.check(cx.world()).await
    }
}

/// Unpauses the HostedCluster on the target, right after checking the fence. From its first write
/// on, the source's etcd is out of date.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ResumeTarget {
    pub target: HostedRef,
    pub fence: CheckSourceFence,
}

impl ResumeTarget {
    fn patch() -> Patch {
        Patch::Merge(json!({"spec": {"pausedUntil": null}}))
    }

    fn evidence(&self) -> String {
        format!("{} is not paused", self.target)
    }
}

impl ClusterActivity for ResumeTarget {
    card!("resume-move-target", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .marks(&[WorkMark::Begins(Harm::HostedMove), WorkMark::Mends(Harm::HostedMove)]);
    type Output = String;

    fn summary(&self) -> String {
        format!("start {}, if the source is still stopped", self.target)
    }

    fn requests(&self) -> Vec<String> {
        let name = &self.target.name;
        vec![patch_line::<HostedCluster>(Some(&name.namespace), &name.name, &Self::patch())]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        let patch = grants(HOSTED, &["patch"], &[HOSTED_CLUSTERS]);
        [CheckSourceFence::permissions(), patch, vec![GET_HOSTED]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.target.management(cx.world()).await?;
        let hosted = kinds::require_hosted(&management, &self.target).await?;
        // The gate may have been open for days.
        let refused = refusals(&self.target.read(&management).await?);
        self.fence.check(cx.world()).await?;
        if kinds::is_paused(&hosted) {
            if !refused.is_empty() {
                let message = refusal(&self.target, &refused);
                return Err(ActivityError::permanent("target-refuses", message));
            }
            management.patch_untyped(HOSTED_CLUSTERS, &hosted, &Self::patch()).await?;
        }
        Ok(self.evidence())
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        let management = self.target.management(cx.world()).await?;
        Ok(match kinds::find_hosted(&management, &self.target).await? {
            None => OutcomeCheck::CannotTell(format!("{} is gone", self.target)),
            Some(hosted) if kinds::is_paused(&hosted) => {
                OutcomeCheck::DidNotHappen(format!("{} is still paused", self.target))
            }
            Some(_) => {
                OutcomeCheck::Happened { output: self.evidence(), evidence: self.evidence() }
            }
        })
    }
}
