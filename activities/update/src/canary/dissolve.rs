use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{MachineConfigPool, Node, View as _};
use windlass_cluster::{
    Cluster, NodeName, PoolName, Query, RenderedConfig, Snapshot, membership, retry_on_conflict,
};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes,
    requests_per_node, waits,
};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason, Round, Verdict, configuring, not_ready};
use windlass_common::meaning::{Meaning, ObjectPart};
use windlass_common::rbac::{EDIT_NODE, MACHINE_CONFIG, Permission, READ_WAVES, WAIT, on};
use windlass_common::text::plural::count;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::guard::HELD;
use windlass_openshift::image_mode::ImageMode;
use windlass_openshift::wave::{CanaryNode, OWNER, Wave, collection, owner_of};

use super::form::{check_same, labelled, not_moved};
use crate::waiting_change::content_of;

/// Checks whether a wave can be dissolved without a reboot.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadWave {
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum WaveState {
    /// There is no such pool, and no node has its label.
    Gone,
    /// Its nodes can go back without a reboot.
    Movable {
        /// `None` if the pool is gone and only labels remain.
        uid: Option<String>,
        /// The remaining nodes, with their current boot IDs.
        wave: Wave,
    },
    /// Dissolving it would reboot or break nodes; the user decides when.
    Owed {
        /// The reason and the manual steps.
        why: String,
    },
}

impl ClusterActivity for ReadWave {
    card!("read-wave", Observe);
    const PLANNING: Planning<Self> = Planning::Predict(|read, _| {
        // The wave does not exist yet when the plan is made.
        Some(WaveState::Movable { uid: Some("known once it is made".to_owned()), wave: read.wave })
    });
    /// From here on the run dissolves its waves, and copes with a pool that is gone.
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.releases(|_| ObjectPart::of_any::<MachineConfigPool>("metadata.uid"));
    type Output = WaveState;

    fn summary(&self) -> String {
        format!("check whether the nodes of pool {} can move back without a reboot", self.wave.pool)
    }

    fn assumed(&self) -> Option<WaveState> {
        // The UID matches no pool, so a deletion that uses it is rejected.
        Some(WaveState::Movable { uid: Some(String::new()), wave: self.wave.clone() })
    }

    fn permissions() -> Vec<Permission> {
        READ_WAVES.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveState, ActivityError> {
        look(cx.world(), &self.wave, &owner_of(cx.attempt().run)).await
    }
}

const DELETE_POOL: &[Permission] = &[
    on("get", MACHINE_CONFIG, "machineconfigpools"),
    on("delete", MACHINE_CONFIG, "machineconfigpools"),
];

async fn look(cluster: &Cluster, wave: &Wave, owner: &str) -> Result<WaveState, ActivityError> {
    let pools: Vec<MachineConfigPool> = cluster.list(&Query::default()).await?;
    let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
    let state = judge(&pools, &nodes, wave, owner);
    // Images may have been added to the cluster since the wave was formed.
    let WaveState::Movable { uid: Some(_), wave: current } = &state else {
        return Ok(state);
    };
    let why = current.reboots_on_move(&ImageMode::read(cluster).await?, &nodes);
    Ok(why.map_or(state, |why| WaveState::Owed { why: format!("{why}; {}", wave.by_hand()) }))
}

fn judge(pools: &[MachineConfigPool], nodes: &[Node], wave: &Wave, owner: &str) -> WaveState {
    let inside: Vec<&Node> = nodes.iter().filter(|node| node.has_label(&wave.label)).collect();
    let current =
        Wave { nodes: inside.iter().map(|node| as_it_is(node)).collect(), ..wave.clone() };
    let Some(pool) = pools.iter().find(|pool| pool.name() == wave.pool.as_str()) else {
        // Without the pool the label has no effect and is safe to remove.
        return if inside.is_empty() {
            WaveState::Gone
        } else {
            WaveState::Movable { uid: None, wave: current }
        };
    };
    let why = match pool.annotation(OWNER) {
        Some(by) if by == owner => stays(pool, &inside, wave, pools, nodes),
        Some(_) | None => {
            let why = format!(
                "pool {} no longer belongs to this run: its annotation {OWNER} was changed or \
                 removed",
                wave.pool
            );
            return WaveState::Owed { why };
        }
    };
    match why {
        Some(why) => WaveState::Owed { why: format!("{why}; {}", wave.by_hand()) },
        None => WaveState::Movable { uid: Some(pool.uid_text().to_owned()), wave: current },
    }
}

pub(super) fn as_it_is(node: &Node) -> CanaryNode {
    let boot_id = node.status.node_info.boot_id.clone();
    CanaryNode {
        name: NodeName::new(node.name()),
        boot_id,
        rendered: RenderedConfig::new(node.current_config()),
    }
}

/// Why the wave's nodes cannot be moved back, if they cannot.
fn stays(
    pool: &MachineConfigPool,
    inside: &[&Node],
    wave: &Wave,
    pools: &[MachineConfigPool],
    nodes: &[Node],
) -> Option<String> {
    if inside.is_empty() {
        return None;
    }
    let Some(source) = pools.iter().find(|pool| pool.name() == wave.source.as_str()) else {
        return Some(format!("pool {} no longer exists", wave.source));
    };
    let own: BTreeSet<&str> = wave.nodes.iter().map(|node| node.name.as_str()).collect();
    if let Some(stray) = inside.iter().find(|node| !own.contains(node.name())) {
        return Some(format!(
            "node {} is in pool {} but not part of the wave",
            stray.name(),
            wave.pool
        ));
    }
    if let Some(why) = inside.iter().find_map(|node| in_third_pool(node, pools.iter(), wave)) {
        return Some(why);
    }
    if source.spec.paused {
        // The nodes would keep a configuration that is deleted with the pool, and be degraded from
        // then on.
        return Some(format!("pool {} is paused and would not take its nodes back", wave.source));
    }
    if let Err(differs) = check_same(pool, source) {
        return Some(differs);
    }
    unsettled(inside, &pool.spec.configuration.name).or_else(|| full(source, nodes, pools))
}

/// Such a node would not return to its source, and the other pool might reboot it.
fn in_third_pool<'a>(
    node: &Node,
    mut pools: impl Iterator<Item = &'a MachineConfigPool>,
    wave: &Wave,
) -> Option<String> {
    let expected = [wave.pool.as_str(), wave.source.as_str(), "worker"];
    let third = pools.find(|pool| !expected.contains(&pool.name()) && pool.selects(node))?;
    Some(format!("node {} has got the label of pool {}", node.name(), third.name()))
}

fn unsettled(inside: &[&Node], target: &str) -> Option<String> {
    let reason = inside.iter().find_map(|node| {
        let behind = || {
            Reason::waiting(
                SubjectKind::Node.named(node.name()),
                format!("is at {}, not {target}", node.current_config()),
            )
        };
        let cordoned = || {
            Reason::waiting(
                SubjectKind::Node.named(node.name()),
                "is cordoned, and a cordoned node can't change pools",
            )
        };
        let trouble = not_ready(node).or_else(|| configuring(node));
        let trouble = trouble.or_else(|| (node.current_config() != target).then(behind));
        trouble.or_else(|| node.spec.unschedulable.then(cordoned))
    });
    reason.map(|reason| reason.to_string())
}

/// Cordoned or unready nodes use up a pool's `maxUnavailable`, after which it accepts no further
/// node.
fn full(source: &MachineConfigPool, nodes: &[Node], pools: &[MachineConfigPool]) -> Option<String> {
    let is_in = |node: &&Node| {
        membership(node, pools.iter()).is_some_and(|pool| pool.name() == source.name())
    };
    let members: Vec<&Node> = nodes.iter().filter(is_in).collect();
    // A degraded node keeps its slot although it is ready, so the wait for the wave might never end.
    if let Some(node) = members.iter().find(|it| it.is_degraded()) {
        return Some(format!(
            "pool {} can't take nodes back while node {} is degraded",
            source.name(),
            node.name()
        ));
    }
    let away: Vec<&str> = members
        .iter()
        .filter(|node| node.spec.unschedulable || not_ready(node).is_some())
        .map(|node| node.name())
        .collect();
    let allowed = source.at_once(members.len());
    (away.len() >= allowed).then(|| {
        let pool = source.name();
        format!(
            "pool {pool} can't take nodes back: {} cordoned or not ready ({}), maxUnavailable \
             allows {allowed}",
            away.len(),
            away.join(", ")
        )
    })
}

/// Removes the wave's label from its nodes, unless that would reboot any.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct UnlabelWave {
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WaveUnlabelled {
    pub nodes: Vec<NodeName>,
}

impl ClusterActivity for UnlabelWave {
    card!("unlabel-wave", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = WaveUnlabelled;

    fn summary(&self) -> String {
        format!("remove label {} from {}", self.wave.label, count(self.wave.nodes.len(), "node"))
    }

    fn requests(&self) -> Vec<String> {
        self.wave
            .nodes
            .iter()
            .map(|node| patch_line::<Node>(None, node.name.as_str(), &labelled(&self.wave, false)))
            .collect()
    }

    fn assumed(&self) -> Option<WaveUnlabelled> {
        Some(WaveUnlabelled {
            nodes: self.wave.nodes.iter().map(|node| node.name.clone()).collect(),
        })
    }

    fn permissions() -> Vec<Permission> {
        [READ_WAVES, EDIT_NODE].concat()
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveUnlabelled, ActivityError> {
        let mut nodes = Vec::new();
        match look(cx.world(), &self.wave, &owner_of(cx.attempt().run)).await? {
            WaveState::Gone => {}
            WaveState::Owed { why } => return Err(ActivityError::permanent("would-reboot", why)),
            WaveState::Movable { wave, .. } => {
                for node in wave.nodes {
                    let patch = labelled(&self.wave, false);
                    match cx.world().patch::<Node>(None, node.name.as_str(), &patch).await {
                        Err(error) if error.is_not_found() => {}
                        outcome => drop(outcome?),
                    }
                    nodes.push(node.name);
                }
            }
        }
        Ok(WaveUnlabelled { nodes })
    }
}

/// Waits until the wave's nodes are back in their source pool.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitWaveDissolved {
    /// The wave just before its label was removed.
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Dissolved {
    pub evidence: String,
    /// Nodes that rebooted during the move; should be empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub rebooted: Vec<NodeName>,
}

impl ClusterActivity for AwaitWaveDissolved {
    card!("await-wave-dissolved", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Dissolved;

    fn summary(&self) -> String {
        format!(
            "wait until the nodes of canary wave {} are back in pool {}",
            self.wave.name, self.wave.source
        )
    }

    fn assumed(&self) -> Option<Dissolved> {
        Some(Dissolved { evidence: ASSUMED.to_owned(), rebooted: Vec::new() })
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    /// A node changes pools within a minute, and a pool's nodes may take turns.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(2 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Dissolved, ActivityError> {
        let seen =
            wait_for(&cx, WaitOptions::default(), |snapshot| dissolved(snapshot, &self.wave))
                .await?;
        let rebooted = self.wave.nodes.iter().filter(|was| {
            seen.snapshot
                .nodes
                .get(was.name.as_str())
                .is_some_and(|node| node.status.node_info.boot_id != was.boot_id)
        });
        Ok(Dissolved {
            rebooted: rebooted.map(|node| node.name.clone()).collect(),
            evidence: seen.evidence,
        })
    }
}

/// Whether the guard keeps a node from returning, since the move has become an update.
fn is_refused(snapshot: &Snapshot, wave: &Wave) -> bool {
    let Some(source) = snapshot.pool(&wave.source) else {
        return false;
    };
    let target = RenderedConfig::new(&source.spec.configuration.name);
    let differs = |node: &CanaryNode| content_of(&node.rendered) != content_of(&target);
    source.annotation(HELD).is_some() && wave.nodes.iter().any(differs)
}

/// Why a pool would not give returning nodes its configuration, however long the run waits.
fn why_closed(snapshot: &Snapshot, source: &MachineConfigPool) -> Vec<Reason> {
    let round = Round::of(snapshot, source);
    if !source.spec.paused || round.waiting == 0 {
        return round.standstill();
    }
    let what = "is paused, so it does not take the nodes of the wave back";
    let reason = Reason::waiting(SubjectKind::Pool.named(source.name()), what);
    vec![reason.graded(Concern::Broken).remedy("find out who paused it, then unpause it")]
}

fn dissolved(snapshot: &Snapshot, wave: &Wave) -> Verdict {
    let elsewhere = wave.nodes.iter().find_map(|chosen| {
        let node = snapshot.nodes.get(chosen.name.as_str())?;
        in_third_pool(node, snapshot.pools.values().map(AsRef::as_ref), wave)
    });
    if let Some(message) = elsewhere {
        return Verdict::Failed { code: "other-pool", message };
    }
    if is_refused(snapshot, wave) {
        let message = format!(
            "pool {} has got another change while the nodes of wave {} returned",
            wave.source, wave.name
        );
        return Verdict::Failed { code: "would-reboot", message };
    }
    let mut reasons: Vec<Reason> = wave
        .nodes
        .iter()
        .filter_map(|node| not_moved(snapshot, &node.name, &wave.source))
        .collect();
    if let Some(source) = snapshot.pool(&wave.source).filter(|_| !reasons.is_empty()) {
        reasons.extend(why_closed(snapshot, source));
    }
    if let Some(pool) = snapshot
        .pool(&wave.pool)
        .filter(|pool| pool.status.machine_count > 0 || !pool.is_observed())
    {
        let what = format!(
            "still has {}",
            count(usize::try_from(pool.status.machine_count).unwrap_or(0), "node")
        );
        reasons.push(Reason::waiting(SubjectKind::Pool.named(&wave.pool), what));
    }
    Verdict::from_reasons(reasons, || {
        format!(
            "wave {}: {} back in pool {}",
            wave.name,
            count(wave.nodes.len(), "node"),
            wave.source
        )
    })
}

/// Deletes a wave's pool once it is empty and no node uses its rendered config.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeleteWavePool {
    pub pool: PoolName,
    /// A pool with the same name but another UID is left alone.
    pub uid: String,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WavePoolDeleted {
    pub already: bool,
}

impl ClusterActivity for DeleteWavePool {
    card!("delete-wave-pool", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = WavePoolDeleted;

    fn summary(&self) -> String {
        format!("delete the empty pool {}", self.pool)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("DELETE {}/{}", collection(), self.pool)]
    }

    fn assumed(&self) -> Option<WavePoolDeleted> {
        Some(WavePoolDeleted { already: true })
    }

    fn permissions() -> Vec<Permission> {
        [READ_WAVES, DELETE_POOL].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WavePoolDeleted, ActivityError> {
        let there: Option<MachineConfigPool> = cx.world().get(None, self.pool.as_str()).await?;
        let Some(pool) = there else {
            return Ok(WavePoolDeleted { already: true });
        };
        if pool.uid_text() != self.uid {
            let message = format!(
                "pool {} is not this run's pool: its uid differs; find out who created it, then \
                 retry",
                self.pool
            );
            return Err(ActivityError::permanent("foreign", message));
        }
        let nodes: Vec<Node> = cx.world().list(&Query::default()).await?;
        if let Some(why) = in_use(&pool, &nodes) {
            return Err(ActivityError::permanent("in-use", why));
        }
        match cx.world().delete::<MachineConfigPool>(None, self.pool.as_str(), &self.uid).await {
            Ok(()) => Ok(WavePoolDeleted { already: false }),
            Err(error) if error.is_not_found() => Ok(WavePoolDeleted { already: true }),
            Err(error) => Err(retry_on_conflict(error)),
        }
    }
}

/// Deleting a pool deletes its rendered configs, which degrades any node still using one:
/// "rendered-… not found".
fn in_use(pool: &MachineConfigPool, nodes: &[Node]) -> Option<String> {
    let name = pool.name();
    let label = Wave::label_of(&PoolName::new(name));
    let mine = format!("rendered-{name}-");
    let holds = |node: &&Node| {
        let holds =
            node.current_config().starts_with(&mine) || node.desired_config().starts_with(&mine);
        holds || node.has_label(&label)
    };
    let node = nodes.iter().find(holds);
    let node = node.map(|node| {
        format!("pool {name} is still used by node {}; move it back first, then retry", node.name())
    });
    let count = pool.status.machine_count;
    node.or_else(|| {
        (count > 0).then(|| {
            format!("pool {name} still has {count} nodes; wait until it is empty, then retry")
        })
    })
}

#[cfg(test)]
mod tests;
