//! Finds and adopts canary waves left by an earlier run.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, Patch, PoolName, Query, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{Meaning, ObjectPart};
use windlass_common::rbac::{MACHINE_CONFIG, Permission, READ_WAVES, on};
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::pool::PoolState;
use windlass_openshift::wave::{OWNER, Wave, owner_of};

use super::dissolve::as_it_is;

/// Finds the canary waves whose nodes no run has moved back.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindLeftWaves {}

impl ClusterActivity for FindLeftWaves {
    card!("find-left-waves", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    /// The run takes over the waves that exist.
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.releases(|_| ObjectPart::of_any::<MachineConfigPool>("metadata.uid"));
    type Output = Vec<Wave>;

    fn summary(&self) -> String {
        "find canary waves left behind by an earlier run".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        READ_WAVES.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<Wave>, ActivityError> {
        let pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        let mut waves: Vec<Wave> = pools.iter().filter_map(|pool| wave_of(pool, &nodes)).collect();
        waves.sort_by(|a, b| a.pool.cmp(&b.pool));
        Ok(waves)
    }
}

/// The wave a pool was created for, with its current nodes; `None` if no run created the pool.
fn wave_of(pool: &MachineConfigPool, nodes: &[Node]) -> Option<Wave> {
    pool.annotation(OWNER)?;
    let name = pool.name().strip_prefix("workerpool-")?.to_owned();
    let roles = &pool.spec.machine_config_selector.as_ref()?.match_expressions;
    let source = roles.iter().flat_map(|role| &role.values).find(|role| *role != pool.name())?;
    let pool_name = PoolName::new(pool.name());
    let label = Wave::label_of(&pool_name);
    let inside = nodes.iter().filter(|node| node.has_label(&label)).map(as_it_is).collect();
    let max_unavailable =
        pool.spec.max_unavailable.as_ref().map(|_| PoolState::of(pool).max_unavailable);
    Some(Wave {
        name,
        source: PoolName::new(source),
        pool: pool_name,
        label,
        max_unavailable,
        nodes: inside,
        starts_paused: false,
    })
}

/// Takes ownership of a leftover wave's pool, so the run can move the nodes back and delete it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AdoptWave {
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WaveAdopted {
    /// The run that previously owned it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

impl ClusterActivity for AdoptWave {
    card!("adopt-wave", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = WaveAdopted;

    fn summary(&self) -> String {
        format!("take over canary pool {}", self.wave.pool)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<MachineConfigPool>(
            None,
            self.wave.pool.as_str(),
            &owned_by("windlass/RUN", None),
        )]
    }

    fn assumed(&self) -> Option<WaveAdopted> {
        Some(WaveAdopted { from: None })
    }

    fn permissions() -> Vec<Permission> {
        vec![
            on("get", MACHINE_CONFIG, "machineconfigpools"),
            on("patch", MACHINE_CONFIG, "machineconfigpools"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveAdopted, ActivityError> {
        let owner = owner_of(cx.attempt().run);
        let pool: MachineConfigPool = cx.world().must_get(None, self.wave.pool.as_str()).await?;
        let from = pool.annotation(OWNER).map(str::to_owned);
        if from.as_deref() != Some(owner.as_str()) {
            let patch = owned_by(&owner, pool.metadata.resource_version.as_deref());
            cx.world()
                .patch::<MachineConfigPool>(None, self.wave.pool.as_str(), &patch)
                .await
                .map_err(retry_on_conflict)?;
        }
        Ok(WaveAdopted { from })
    }
}

/// Conditional on the version that was read: another run may adopt the pool concurrently.
fn owned_by(owner: &str, version: Option<&str>) -> Patch {
    let mut metadata = json!({"annotations": {OWNER: owner}});
    if let Some(version) = version {
        metadata["resourceVersion"] = json!(version);
    }
    Patch::Merge(json!({"metadata": metadata}))
}

#[cfg(test)]
mod tests {
    use windlass_openshift::wave::fixtures::{pool_of, wave};

    use super::*;

    #[test]
    fn a_wave_is_recognised_by_the_pool_that_a_run_made_for_it() {
        let expected = wave();
        let node = |name: &str, labels: serde_json::Value| -> Node {
            let rendered =
                json!({"machineconfiguration.openshift.io/currentConfig": "rendered-worker-r0"});
            let status = json!({"nodeInfo": {"bootID": "b0"}});
            let metadata = json!({"name": name, "labels": labels, "annotations": rendered});
            serde_json::from_value(json!({"metadata": metadata, "status": status})).unwrap()
        };
        let nodes =
            [node("worker-0", json!({expected.label.clone(): ""})), node("worker-1", json!({}))];
        let mut pool = pool_of(&expected, "windlass/1", "r0", 1);
        assert_eq!(wave_of(&pool, &nodes), Some(expected));
        pool.metadata.annotations = None;
        assert_eq!(wave_of(&pool, &nodes), None);
    }
}
