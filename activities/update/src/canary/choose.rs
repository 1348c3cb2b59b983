use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, Node};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, lists_all_pods};
use windlass_common::rbac::{Permission, READ_WAVES};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::image_mode::ImageMode;

use super::capacity::crowded;
use super::select::{Waves, choose};
use super::spec::CanarySpec;

/// Chooses the nodes of each wave and rejects invalid waves.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ChooseWaves {
    pub spec: CanarySpec,
    /// Whether the waves are for a change that already waits in their paused source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_paused: bool,
}

impl ClusterActivity for ChooseWaves {
    card!("choose-waves", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Waves;

    fn summary(&self) -> String {
        let names: Vec<&str> = self.spec.waves.iter().map(|wave| wave.name.as_str()).collect();
        format!("choose the nodes of {} from pool {}", names.join(", "), self.spec.pool)
    }

    fn permissions() -> Vec<Permission> {
        READ_WAVES.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        lists_all_pods()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Waves, ActivityError> {
        let refuse = |cause: String| ActivityError::permanent("canary-refused", cause);
        self.spec.check().map_err(|error| refuse(error.to_string()))?;
        let pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let corrected = |problems: Vec<String>| match problems.as_slice() {
            // Most problems include their own remedy.
            [one] if one.contains("; ") => refuse(one.clone()),
            several => refuse(format!(
                "{}; correct that and plan again",
                several.join(" | ").replace("; ", ", ")
            )),
        };
        let waves = choose(&self.spec, self.starts_paused, &pools, &nodes).map_err(corrected)?;
        let images = ImageMode::read(cx.world()).await?;
        if let Some(why) = waves.waves.iter().find_map(|wave| wave.reboots_on_move(&images, &nodes))
        {
            return Err(refuse(format!("{why}; update this cluster without canary waves")));
        }
        let pods = cx.world().list_pods_for_drains().await?;
        let crowded = crowded(&waves.waves, self.spec.on_failure, &nodes, &pods);
        if crowded.is_empty() { Ok(waves) } else { Err(corrected(crowded)) }
    }
}
