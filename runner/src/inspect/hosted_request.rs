//! Whether a run's request for a hosted release can still be withdrawn. The command for that names
//! the old image, which is a downgrade once the request has been accepted or replaced.

use windlass_activities::hosted::update::{
    ReleaseChange, RequestHostedRelease, RequestPoolRelease,
};
use windlass_cluster::Cluster;
use windlass_cluster::views::hosted::{HostedCluster, NodePool};
use windlass_engine::{ActivityError, OpenRun};
use windlass_history::run::unfinished::steps;

use crate::runner::Runner;

/// Stands for the record of such a request, without its command.
pub(super) const SETTLED_TEXT: &str = "the request of a hosted release, which was accepted or replaced; the old image must not be put back";

impl Runner {
    /// The newest request with this key. `None` for any other change, or without the run's history.
    pub(super) fn hosted_request(&self, run: &OpenRun, key: &str) -> Option<ReleaseChange> {
        let object = key.strip_prefix("hosted/")?.strip_suffix("/release")?;
        let pool = object.split_once("/node-pool/").map(|(_, pool)| pool);
        let view = self.view().and_then(|it| it.run(run.run)).ok()?.view;
        let step = match pool {
            None => steps::of::<RequestHostedRelease>(&view).last()?,
            Some(_) => steps::of::<RequestPoolRelease>(&view).last()?,
        };
        // Both have the change as their input.
        let RequestPoolRelease(change) = steps::input(step)?;
        (change.pool.as_deref() == pool).then_some(change)
    }
}

/// Whether the cluster shows that nothing is left to withdraw.
pub(super) async fn is_settled(
    cluster: &Cluster,
    change: &ReleaseChange,
) -> Result<bool, ActivityError> {
    let name = &change.cluster.name;
    let namespace = Some(name.namespace.as_str());
    let found = if let Some(pool) = &change.pool {
        let pool: Option<NodePool> = cluster.get(namespace, pool).await?;
        pool.map(|it| (it.spec.release.image, it.status.version))
    } else {
        let hosted: Option<HostedCluster> = cluster.get(namespace, &name.name).await?;
        hosted.map(|it| (it.spec.release.image, it.status.version.desired.version))
    };
    Ok(found.is_none_or(|(image, version)| has_moved_on(change, &image, &version)))
}

/// `image` is in the spec, and `version` in the status.
fn has_moved_on(change: &ReleaseChange, image: &str, version: &str) -> bool {
    let is_reached = version.parse().is_ok_and(|it| change.to.version <= it);
    image != change.to.image || (is_reached && !change.keeps_release)
}

#[cfg(test)]
mod tests {
    use windlass_activities::release::Release;
    use windlass_cluster::HostedName;

    use super::*;

    #[test]
    fn only_a_request_that_still_waits_keeps_its_withdrawal() {
        let change = ReleaseChange {
            cluster: HostedName::new("clusters", "shop").into(),
            pool: None,
            from: "old".to_owned(),
            to: Release { version: "4.17.11".parse().unwrap(), image: "new".to_owned() },
            held: None,
            keeps_release: false,
        };
        for (image, version, expect) in [
            ("new", "4.16.20", false),
            ("new", "", false),
            ("new", "4.17.11", true),
            ("newer", "4.16.20", true),
            ("old", "4.16.20", true),
        ] {
            assert_eq!(has_moved_on(&change, image, version), expect, "{image}, {version}");
        }
    }
}
