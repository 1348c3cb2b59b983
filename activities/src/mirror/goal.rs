//! Whether a cluster and its mirror have the releases already.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::{
    AwaitEdges, CheckCopy, CopyDestination, FindReleases, FindRules, ReleaseChoice, Transfer,
};
use crate::registry::find_signature;

/// Returns a sentence if nothing is left to do.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindMirrorGoal {
    pub choice: ReleaseChoice,
    pub transfer: Transfer,
}

impl Activity for FindMirrorGoal {
    const NAME: ActivityName = ActivityName::new("find-mirror-goal");
    const EFFECT: Effect = Effect::Observe;
    type World = Cluster;
    type Output = Option<String>;

    fn summary(&self) -> String {
        "check whether the releases are mirrored".to_owned()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Option<String>, ActivityError> {
        let Self { choice, transfer } = self;
        // Only hashing shows whether a disk is good.
        let CopyDestination::Registry(mirror) = transfer.to.clone() else {
            return Ok(None);
        };
        let list = FindReleases { choice }.run(cx.clone()).await?;
        let releases = list.images;
        let copy = CheckCopy { transfer, releases }.run(cx.clone()).await?;
        let cluster = cx.world();
        let releases = copy.releases;
        let rules = FindRules::new(&mirror, &releases).read(cluster).await?;
        let mut is_done = copy.missing_bytes == 0 && rules.rules.is_empty();
        for release in &releases {
            is_done &= find_signature(cluster, &release.image.digest)
                .await?
                .is_some();
        }
        let versions: Vec<String> = releases.iter().map(|it| it.version.to_string()).collect();
        if let Some(channel) = list.channel {
            let lacking = AwaitEdges { channel, releases }.lacking(cluster).await?;
            is_done &= lacking.unwrap_or_default().is_empty();
        }
        Ok(is_done.then(|| format!("{mirror} has {} for it", versions.join(", "))))
    }
}
