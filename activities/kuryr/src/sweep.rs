//! The final check for Kuryr resources left in the cloud.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, waits};
use windlass_common::rbac::Permission;
use windlass_common::text::list;
use windlass_engine::{ActivityContext, ActivityError};

use crate::capture::{InCloud, InCluster, judge};
use crate::inventory::{KuryrInventory, tag_of};
use crate::rbac::READ_KURYR;

/// Describes the cleanup's scope.
const DELETED: &str = "Kuryr's networks, load balancers, security groups and subnet pools";

/// Maximum resources of a kind listed per message.
const MAX_LISTED: usize = 5;

/// Checks for Kuryr resources left in the cloud.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SweepKuryr {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KuryrSwept {
    pub evidence: String,
}

impl ClusterActivity for SweepKuryr {
    card!("sweep-kuryr", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = KuryrSwept;

    fn summary(&self) -> String {
        format!("check that {DELETED} are gone from cloud {}", self.cloud)
    }

    fn assumed(&self) -> Option<KuryrSwept> {
        Some(KuryrSwept { evidence: windlass_common::text::requests::ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        READ_KURYR.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<KuryrSwept, ActivityError> {
        let named = InCluster::read(cx.world()).await?;
        let cloud = cx.world().cloud(&self.cloud).await?;
        let mut left =
            judge(&named, &InCloud::read(&cloud, &tag_of(&named.cluster), &named).await?)?;
        // The router is deleted last.
        let router = left.router.take();
        if !left.is_empty() {
            let message = format!(
                "still in cloud {} with the tag {}: {}; delete them, then retry",
                self.cloud,
                left.tag(),
                describe(&left).join("; ")
            );
            return Err(ActivityError::transient("left", message));
        }
        let stays = router.map(|router| format!("router {} ({})", router.id, router.name));
        let stays = stays.into_iter().chain(left.not_ours).collect::<Vec<_>>();
        let stays = if stays.is_empty() {
            String::new()
        } else {
            format!("; left alone: {}", stays.join("; "))
        };
        Ok(KuryrSwept {
            evidence: format!(
                "{DELETED} with the tag {} are gone from cloud {}{stays}",
                tag_of(&named.cluster),
                self.cloud
            ),
        })
    }
}

fn describe(left: &KuryrInventory) -> Vec<String> {
    let nets = left.networks.iter().chain(&left.services).map(|net| net.id.as_str()).collect();
    let trunks = left
        .trunks
        .iter()
        .filter(|trunk| !trunk.ports.is_empty())
        .map(|trunk| trunk.id.as_str())
        .collect();
    let kinds: [(&str, Vec<&str>); 5] = [
        ("networks", nets),
        ("trunks with its ports", trunks),
        ("load balancers", left.balancers.iter().map(|one| one.id.as_str()).collect()),
        ("security groups", left.groups.iter().map(|one| one.id.as_str()).collect()),
        ("subnet pools", left.pools.iter().map(|one| one.id.as_str()).collect()),
    ];
    let words = |(kind, ids): (&str, Vec<&str>)| {
        let named = list::with_ellipsis(&ids, MAX_LISTED);
        (!ids.is_empty()).then(|| format!("{} {kind} ({named})", ids.len()))
    };
    kinds.into_iter().filter_map(words).collect()
}
