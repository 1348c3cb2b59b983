use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::views::{LabelSelector, MachineConfigPool, Node, Requirement, View as _};
use windlass_cluster::{Cluster, NodeName, PoolName, RenderedConfig};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::meaning::{Meaning, Premise};
use windlass_common::rbac::{MACHINE_CONFIG, Permission, on};
use windlass_common::text::plural::count;
use windlass_common::text::recorded::{pool_state, revert_with_caveat};
use windlass_engine::{ActivityContext, ActivityError, RunId};

use crate::image_mode::ImageMode;

/// Identifies the run that created a pool or cordoned a node.
pub const OWNER: &str = "windlass.dev/owner";

/// The label by which pools select their machine configs.
const ROLE: &str = "machineconfiguration.openshift.io/role";

/// Nodes that update together in a dedicated pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Wave {
    pub name: String,
    /// `workerpool-<name>`.
    pub pool: PoolName,
    /// The pool that its nodes come from.
    pub source: PoolName,
    /// The label that puts a node into the pool.
    pub label: String,
    /// Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_unavailable: Option<String>,
    /// Its nodes, by name.
    pub nodes: Vec<CanaryNode>,
    /// Whether a change waits in the source. The wave's pool renders it too, and so must be paused
    /// before it has a node.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub starts_paused: bool,
}

/// A wave's node at the time it was chosen.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CanaryNode {
    pub name: NodeName,
    pub boot_id: String,
    pub rendered: RenderedConfig,
}

impl Wave {
    /// The label of a wave's pool.
    pub fn label_of(pool: &PoolName) -> String {
        format!("node-role.kubernetes.io/{pool}")
    }

    /// How many nodes may be down at once, computed as the operator does; at least one.
    pub fn at_once(&self) -> usize {
        let Some(limit) = &self.max_unavailable else {
            return 1;
        };
        let share = limit.strip_suffix('%').and_then(|share| share.parse::<usize>().ok());
        let count = share
            .map_or_else(|| limit.parse().unwrap_or(1), |share| self.nodes.len() * share / 100);
        count.clamp(1, self.nodes.len().max(1))
    }

    /// Why moving between the two pools would reboot the nodes despite identical rendered configs,
    /// if it would.
    pub fn reboots_on_move(&self, images: &ImageMode, nodes: &[Node]) -> Option<String> {
        let own = |node: &&Node| self.nodes.iter().any(|of| of.name.as_str() == node.name());
        let why = images.reboots_on_move(
            [self.source.as_str(), self.pool.as_str()],
            nodes.iter().filter(own),
        )?;
        Some(format!("wave {}: {why}", self.name))
    }

    /// Instructions for moving the nodes back manually.
    pub fn by_hand(&self) -> String {
        let (condition, commands) = self.removal();
        format!("{condition}: {commands}")
    }

    /// The text of the wave as a temporary change.
    pub fn as_change(&self) -> String {
        let state = pool_state(&self.pool, "exists for this run's canary wave");
        let (condition, commands) = self.removal();
        revert_with_caveat(state, "remove it", condition, commands)
    }

    /// When the wave can be removed manually, and the commands that do it.
    fn removal(&self) -> (String, String) {
        let Self { pool, source, label, .. } = self;
        let nodes: Vec<&str> = self.nodes.iter().map(|node| node.name.as_str()).collect();
        let commands = format!(
            "oc label node {} {label}- ; wait until `oc get mcp {pool}` shows 0 machines; oc \
             delete mcp {pool}",
            nodes.join(" ")
        );
        (format!("once pools {pool} and {source} are unpaused and updated"), commands)
    }

    /// The operator writes default kubelet settings for the role of every pool when it restarts.
    /// They outlast the pool, and only the right to delete every machine config could remove them.
    pub fn unused_configs(&self) -> String {
        let pool = &self.pool;
        format!(
            "The operator may have generated 97- and 98-{pool}-generated-kubelet, which no pool \
             uses. To remove them: oc delete machineconfig -l {ROLE}={pool}"
        )
    }

    /// Selects only the machine configs of the source pool. Those that the operator generates for
    /// the wave's own role would override its kubelet settings.
    pub fn config_selector(source: &str) -> LabelSelector {
        let values = vec![source.to_owned()];
        let role = Requirement { key: ROLE.to_owned(), operator: "In".to_owned(), values };
        LabelSelector { match_expressions: vec![role], ..LabelSelector::default() }
    }

    fn node_selector(&self) -> LabelSelector {
        LabelSelector {
            match_labels: [(self.label.clone(), String::new())].into(),
            ..LabelSelector::default()
        }
    }

    fn manifest(&self, owner: &str) -> Value {
        let limit = self
            .max_unavailable
            .as_ref()
            .map(|limit| limit.parse::<u32>().map_or(json!(limit), |count| json!(count)));
        let mut spec = json!({
            "machineConfigSelector": {"matchExpressions": Self::config_selector(self.source.as_str()).match_expressions},
            "nodeSelector": {"matchLabels": self.node_selector().match_labels},
            "paused": self.starts_paused,
        });
        if let Some(limit) = limit {
            spec["maxUnavailable"] = limit;
        }
        json!({
            "apiVersion": "machineconfiguration.openshift.io/v1", "kind": "MachineConfigPool",
            "metadata": {"name": self.pool, "annotations": {OWNER: owner}},
            "spec": spec,
        })
    }
}

/// The owner value that marks a run's changes.
pub fn owner_of(run: RunId) -> String {
    format!("windlass/{run}")
}

/// Creates a wave's empty pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct CreateWavePool {
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WavePool {
    pub pool: PoolName,
    pub uid: String,
    /// Whether this run had created it already.
    pub already: bool,
}

impl ClusterActivity for CreateWavePool {
    card!("create-wave-pool", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.establishes(|step, _| {
        let pool = &step.wave.pool;
        let exists = Premise::about::<MachineConfigPool>(None, pool.as_str(), "metadata.uid");
        vec![exists.broken_if(format!("pool {pool} was deleted"), |it| it.is_none())]
    });
    type Output = WavePool;

    fn summary(&self) -> String {
        format!("create pool {} for {}", self.wave.pool, count(self.wave.nodes.len(), "node"))
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("POST {} {}", collection(), self.wave.manifest("windlass/RUN"))]
    }

    fn assumed(&self) -> Option<WavePool> {
        Some(WavePool { pool: self.wave.pool.clone(), uid: String::new(), already: true })
    }

    fn permissions() -> Vec<Permission> {
        vec![
            on("get", MACHINE_CONFIG, "machineconfigpools"),
            on("create", MACHINE_CONFIG, "machineconfigpools"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WavePool, ActivityError> {
        let owner = owner_of(cx.attempt().run);
        let pool = self.wave.pool.clone();
        let there: Option<MachineConfigPool> = cx.world().get(None, pool.as_str()).await?;
        if let Some(there) = there {
            check_own(&there, &self.wave, &owner)
                .map_err(|cause| ActivityError::permanent("foreign", cause))?;
            return Ok(WavePool { pool, uid: there.uid_text().to_owned(), already: true });
        }
        let made: MachineConfigPool = cx.world().create(None, &self.wave.manifest(&owner)).await?;
        Ok(WavePool { pool, uid: made.uid_text().to_owned(), already: false })
    }
}

/// The API path of pools.
pub fn collection() -> String {
    MachineConfigPool::RESOURCE.path(None)
}

/// Checks that an existing pool is the one this run would create.
fn check_own(pool: &MachineConfigPool, wave: &Wave, owner: &str) -> Result<(), String> {
    let name = pool.name();
    match pool.annotation(OWNER) {
        Some(by) if by == owner => {}
        Some(by) => {
            return Err(format!(
                "pool {name} belongs to {by}; end that run, or give the wave another name"
            ));
        }
        None => {
            return Err(format!(
                "pool {name} exists and was not created by windlass; give the wave another name"
            ));
        }
    }
    // Earlier builds selected the pool's own role too.
    let mut selector = pool.spec.machine_config_selector.clone().unwrap_or_default();
    for role in &mut selector.match_expressions {
        role.values.retain(|value| value != name);
    }
    let same = selector == Wave::config_selector(wave.source.as_str())
        && pool.spec.node_selector.as_ref() == Some(&wave.node_selector());
    if same {
        Ok(())
    } else {
        Err(format!(
            "pool {name} was changed since this run created it; delete it if it is empty, then \
             retry"
        ))
    }
}

#[cfg(any(test, feature = "testing"))]
#[expect(clippy::unwrap_used, reason = "a bad fixture must fail its test")]
pub mod fixtures {
    use super::{CanaryNode, MachineConfigPool, PoolName, RenderedConfig, Wave, json};

    /// The wave `canary` of `worker-0`.
    pub fn wave() -> Wave {
        let pool = PoolName::new("workerpool-canary");
        let rendered = RenderedConfig::new("rendered-worker-r0");
        let node = CanaryNode { name: "worker-0".into(), boot_id: "b0".to_owned(), rendered };
        let label = Wave::label_of(&pool);
        Wave {
            name: "canary".to_owned(),
            pool,
            source: "worker".into(),
            label,
            max_unavailable: None,
            nodes: vec![node],
            starts_paused: false,
        }
    }

    /// A wave's pool as the server returns it after rendering `config`.
    pub fn pool_of(wave: &Wave, owner: &str, config: &str, nodes: i32) -> MachineConfigPool {
        let mut object = wave.manifest(owner);
        let rendered = json!({"name": format!("rendered-{}-{config}", wave.pool)});
        object["metadata"]["uid"] = json!("uid-1");
        object["metadata"]["generation"] = json!(2);
        object["spec"]["configuration"] = rendered.clone();
        let updated = json!({
            "type": "Updated",
            "status": "True",
            "lastTransitionTime": "2026-03-01T10:00:00Z",
        });
        object["status"] = json!({
            "observedGeneration": 2,
            "configuration": rendered,
            "machineCount": nodes,
            "updatedMachineCount": nodes,
            "readyMachineCount": nodes,
            "conditions": [updated],
        });
        serde_json::from_value(object).unwrap()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_pool_is_reused_only_if_the_run_owns_it() {
        let check = |edit: &dyn Fn(&mut MachineConfigPool), expect: &str| {
            let wave = fixtures::wave();
            let mut pool = fixtures::pool_of(&wave, "windlass/1", "r0", 0);
            edit(&mut pool);
            let outcome = check_own(&pool, &wave, "windlass/1").err().unwrap_or_default();
            assert_eq!(outcome, expect);
        };
        check(&|_| {}, "");
        check(
            &|pool| drop(pool.metadata.annotations.take()),
            "pool workerpool-canary exists and was not created by windlass; give the wave another \
             name",
        );
        check(
            &|pool| {
                drop(
                    pool.metadata
                        .annotations
                        .get_or_insert_default()
                        .insert(OWNER.to_owned(), "windlass/2".to_owned()),
                );
            },
            "pool workerpool-canary belongs to windlass/2; end that run, or give the wave another \
             name",
        );
        check(
            &|pool| pool.spec.node_selector = Some(LabelSelector::default()),
            "pool workerpool-canary was changed since this run created it; delete it if it is \
             empty, then retry",
        );
    }

    #[test]
    fn the_pool_renders_what_its_nodes_have_and_selects_them_by_label() {
        let wave = Wave { max_unavailable: Some("3".to_owned()), ..fixtures::wave() };
        let manifest = wave.manifest("windlass/1");
        let expect = json!({
            "machineConfigSelector": {
                "matchExpressions": [{
                    "key": ROLE,
                    "operator": "In",
                    "values": ["worker"],
                }],
            },
            "nodeSelector": {"matchLabels": {"node-role.kubernetes.io/workerpool-canary": ""}},
            "paused": false,
            "maxUnavailable": 3,
        });
        assert_eq!(manifest["spec"], expect);
    }
}
