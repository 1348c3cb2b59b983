//! Whether a cluster has reached the goal of an update.

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, HistoryState, MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::condition::pool_troubles;
use windlass_common::rbac::Permission;
use windlass_common::release::{Minor, Release, present};
use windlass_engine::{ActivityContext, ActivityError, FailureKind};
use windlass_openshift::pending::is_rolling;

use crate::target::{ResolveTarget, Wanted, is_unfinished};
use crate::waiting_change::refuse_images;

/// Says in a sentence that the goal is reached, by the control plane and by all pools. It is read
/// for plans only, with the rights of an update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FindReached {
    Minor(Minor),
    Version(Version),
    Release(ResolveTarget),
}

impl ClusterActivity for FindReached {
    card!("find-reached", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Option<String>;

    fn summary(&self) -> String {
        "find out whether the cluster is at the target".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        ResolveTarget::permissions()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let release = present(&version)?;
        let head = version.status.history.first();
        if head.is_some_and(|head| head.state != HistoryState::Completed) {
            return Ok(None);
        }
        let is_current = matches!(&self, Self::Release(it) if it.wanted == Wanted::Current);
        let Some(remark) = self.remark(&release, &cx).await? else {
            return Ok(None);
        };
        if is_unfinished(cx.world()).await? {
            return Ok(None);
        }
        let title = release.title();
        let pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
        // A change that can't be rendered waits too. The plan says why.
        let is_stuck =
            |pool: &MachineConfigPool| pool.spec.paused && !pool_troubles(pool).is_empty();
        if is_current && pools.iter().any(is_stuck) {
            return Ok(None);
        }
        if is_current {
            let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
            refuse_images(cx.world(), &pools, &nodes).await?;
        }
        if let Some(pool) = pools.iter().find(|pool| is_rolling(pool)) {
            let advice = match pool_troubles(pool).first() {
                Some(trouble) => format!("it {}; repair that", trouble.what),
                None => "wait until it has finished".to_owned(),
            };
            let message = format!(
                "the control plane is at {title}, but pool {} is still rolling out; {advice}, then \
                 retry",
                pool.name()
            );
            return Err(ActivityError::permanent("rolling-out", message));
        }
        Ok(Some(Self::reached(&title, remark)))
    }
}

impl FindReached {
    const AT: &str = "it is at ";

    fn reached(release: &str, remark: &str) -> String {
        format!("{}{release}{remark}", Self::AT)
    }

    /// The release that an output names. A fleet's input holds only that text.
    pub fn release_in(output: &str) -> Option<&str> {
        output.strip_prefix(Self::AT)?.split([' ', ',', ';']).next()
    }

    /// `None` if the release falls short of the goal.
    async fn remark(
        self,
        release: &Release,
        cx: &ActivityContext<Cluster>,
    ) -> Result<Option<&'static str>, ActivityError> {
        let order = match self {
            Self::Minor(target) => Minor::of(&release.version).cmp(&target),
            Self::Version(target) => release.version.cmp(&target),
            Self::Release(mut resolve) => match &resolve.wanted {
                Wanted::Version(target) => release.version.cmp(target),
                Wanted::Current => return Ok(Some(", and no change waits in a paused pool")),
                Wanted::Digest(image) => {
                    let is_same = Release::unnamed(image).digest() == release.digest();
                    return Ok(is_same.then_some(""));
                }
                Wanted::Newest | Wanted::NewestPatch => {
                    let remark = if resolve.wanted == Wanted::Newest {
                        ", and no newer release is offered"
                    } else {
                        ", and no newer patch is offered"
                    };
                    // Without offers, each accepted risk would be refused as unknown.
                    resolve.accept_risks.clear();
                    return match resolve.run(cx.clone()).await {
                        Err(error) if error.code == "no-update" => Ok(Some(remark)),
                        Err(error) if error.kind != FailureKind::Permanent => Err(error),
                        // The plan reports the refusal.
                        Ok(_) | Err(_) => Ok(None),
                    };
                }
            },
        };
        let remark = if order.is_gt() { ", past the target" } else { "" };
        Ok(order.is_ge().then_some(remark))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_release_is_read_as_released() {
        let output = FindReached::reached("4.18.5", ", past the target");
        assert_eq!(output, "it is at 4.18.5, past the target");
        assert_eq!(FindReached::release_in(&output), Some("4.18.5"));
    }
}
