use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, NodeName, Patch, PoolName, Snapshot, membership};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes,
    requests_per_node, waits,
};
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{
    Concern, Reason, Verdict, configuring, pool_rolled_out, pool_troubles,
};
use windlass_common::gone::GoneNode;
use windlass_common::meaning::{Meaning, Premise};
use windlass_common::rbac::{EDIT_NODE, Permission, WAIT};
use windlass_common::text::plural::count;
use windlass_common::text::requests::{ASSUMED, patch_line};
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::premises::{pool_open, uncordoned};
use windlass_openshift::wave::Wave;

/// The rendered config's name without the pool name. Equal suffixes mean equal contents, so nodes
/// move without a reboot.
pub(super) fn suffix<'a>(rendered: &'a str, pool: &str) -> &'a str {
    rendered
        .strip_prefix("rendered-")
        .and_then(|rest| rest.strip_prefix(pool)?.strip_prefix('-'))
        .unwrap_or(rendered)
}

/// Waits until a wave's empty pool has rendered. Fails permanently if the config differs from its
/// nodes'.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitWaveRendered {
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WaveRendered {
    pub evidence: String,
}

impl ClusterActivity for AwaitWaveRendered {
    card!("await-wave-rendered", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = WaveRendered;

    fn summary(&self) -> String {
        format!(
            "wait until pool {} has rendered the configuration of pool {}",
            self.wave.pool, self.wave.source
        )
    }

    fn assumed(&self) -> Option<WaveRendered> {
        Some(WaveRendered { evidence: ASSUMED.to_owned() })
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::RECONCILE
    }

    /// Rendering takes seconds; the operator may be busy with another pool.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveRendered, ActivityError> {
        let seen = wait_for(&cx, WaitOptions::default(), |snapshot| rendered(snapshot, &self.wave))
            .await?;
        Ok(WaveRendered { evidence: seen.evidence })
    }
}

fn rendered(snapshot: &Snapshot, wave: &Wave) -> Verdict {
    let Some(pool) = snapshot.pool(&wave.pool) else {
        return Verdict::not_yet(Reason::waiting(
            SubjectKind::Pool.named(&wave.pool),
            "does not exist yet",
        ));
    };
    let Some(source) = snapshot.pool(&wave.source) else {
        return Verdict::not_yet(
            Reason::waiting(SubjectKind::Pool.named(&wave.source), "does not exist")
                .graded(Concern::Broken),
        );
    };
    let mut reasons = pool_troubles(pool);
    let names = (pool.spec.configuration.name.as_str(), source.spec.configuration.name.as_str());
    if names.0.is_empty() || !pool.is_observed() {
        reasons.push(Reason::waiting(SubjectKind::Pool.named(&wave.pool), "has not rendered yet"));
    }
    if !reasons.is_empty() {
        return Verdict::from_reasons(reasons, String::new);
    }
    match check_same(pool, source) {
        Ok(same) => Verdict::Met { evidence: same },
        Err(message) => Verdict::Failed { code: "renders-differently", message },
    }
}

/// Whether nodes move between two pools without a reboot.
pub(super) fn check_same(
    pool: &MachineConfigPool,
    source: &MachineConfigPool,
) -> Result<String, String> {
    let ours = &pool.spec.configuration.name;
    let theirs = &source.spec.configuration.name;
    if suffix(ours, pool.name()) == suffix(theirs, source.name()) {
        return Ok(format!("{ours} has the same contents as {theirs}"));
    }
    let selector = Wave::config_selector(source.name());
    let remedy = if pool.spec.machine_config_selector.as_ref() == Some(&selector) {
        "look for a MachineConfig, KubeletConfig or ContainerRuntimeConfig that selects only one \
         of the two pools"
            .to_owned()
    } else {
        let roles = json!({"matchExpressions": selector.match_expressions});
        let patch = json!({"spec": {"machineConfigSelector": roles}});
        format!(
            "let it select only the other's role, which reboots its nodes unless it is paused: oc \
             patch mcp {} --type merge -p '{patch}'",
            pool.name()
        )
    };
    Err(format!(
        "pool {} renders {ours} and pool {} renders {theirs}: the contents differ, so every node \
         that moves would reboot; {remedy}",
        pool.name(),
        source.name()
    ))
}

/// Moves a wave's nodes into its pool, changing only their label.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct LabelWave {
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WaveLabelled {
    /// Newly labelled nodes.
    pub labelled: Vec<NodeName>,
    /// Nodes that already had the label.
    pub already: Vec<NodeName>,
}

impl ClusterActivity for LabelWave {
    card!("label-wave", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.establishes(|step, _| vec![keeps_its_nodes(step.wave.clone())]);
    type Output = WaveLabelled;

    fn summary(&self) -> String {
        format!("add label {} to {}", self.wave.label, count(self.wave.nodes.len(), "node"))
    }

    fn requests(&self) -> Vec<String> {
        self.wave
            .nodes
            .iter()
            .map(|node| patch_line::<Node>(None, node.name.as_str(), &labelled(&self.wave, true)))
            .collect()
    }

    fn assumed(&self) -> Option<WaveLabelled> {
        let already = self.wave.nodes.iter().map(|node| node.name.clone()).collect();
        Some(WaveLabelled { labelled: Vec::new(), already })
    }

    fn permissions() -> Vec<Permission> {
        EDIT_NODE.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        requests_per_node()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveLabelled, ActivityError> {
        let wave = &self.wave;
        let mut outcome = WaveLabelled { labelled: Vec::new(), already: Vec::new() };
        for chosen in &wave.nodes {
            let Some(node) = cx.world().get::<Node>(None, chosen.name.as_str()).await? else {
                GoneNode::new(&chosen.name).record();
                continue;
            };
            if node.has_label(&wave.label) {
                outcome.already.push(chosen.name.clone());
                continue;
            }
            if node.status.node_info.boot_id != chosen.boot_id {
                let message = format!(
                    "node {} has rebooted since it was chosen; find out why, then start again",
                    chosen.name
                );
                return Err(ActivityError::permanent("rebooted", message));
            }
            if node.desired_image().is_some() {
                let message = format!(
                    "node {} runs an image built for its pool and would reboot in another pool; \
                     update without canary waves",
                    chosen.name
                );
                return Err(ActivityError::permanent("would-reboot", message));
            }
            let patch = labelled(wave, true);
            match cx.world().patch::<Node>(None, chosen.name.as_str(), &patch).await {
                Ok(_) => outcome.labelled.push(chosen.name.clone()),
                Err(error) if error.is_not_found() => GoneNode::new(&chosen.name).record(),
                Err(error) => return Err(error.into()),
            }
        }
        Ok(outcome)
    }
}

/// The nodes of a wave that is being formed have its label.
fn keeps_its_nodes(wave: Wave) -> Premise {
    let clause = format!("nodes were taken out of pool {}", wave.pool);
    Premise::about::<MachineConfigPool>(None, wave.pool.as_str(), "status")
        .broken_if_read(clause, move |reader| async move {
            let is_own = |node: &Node| wave.nodes.iter().any(|it| it.name.as_str() == node.name());
            let nodes = reader.list::<Node>().await?;
            Ok(nodes.iter().any(|it| is_own(it) && it.label(&wave.label).is_none()))
        })
        .only_for(AwaitWaveFormed::NAME)
}

/// Puts a node into the pool of a wave, or takes it out.
pub(super) fn labelled(wave: &Wave, inside: bool) -> Patch {
    Patch::Merge(json!({"metadata": {"labels": {&wave.label: inside.then_some("")}}}))
}

/// Waits until a wave's nodes are in its pool. Fails permanently if the move rebooted one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitWaveFormed {
    pub wave: Wave,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WaveFormed {
    pub evidence: String,
}

impl ClusterActivity for AwaitWaveFormed {
    card!("await-wave-formed", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.relies_on(|Self { wave }| {
        let nodes = wave.nodes.iter().map(|node| uncordoned(&node.name));
        nodes.chain((!wave.starts_paused).then(|| pool_open(&wave.pool))).collect()
    });
    type Output = WaveFormed;

    fn summary(&self) -> String {
        format!(
            "wait until the nodes of canary wave {} are in pool {} without a reboot",
            self.wave.name, self.wave.pool
        )
    }

    fn assumed(&self) -> Option<WaveFormed> {
        Some(WaveFormed { evidence: ASSUMED.to_owned() })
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

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<WaveFormed, ActivityError> {
        let seen =
            wait_for(&cx, WaitOptions::default(), |snapshot| formed(snapshot, &self.wave)).await?;
        Ok(WaveFormed { evidence: seen.evidence })
    }
}

fn formed(snapshot: &Snapshot, planned: &Wave) -> Verdict {
    let mut wave = planned.clone();
    wave.nodes.retain(|it| snapshot.nodes.contains_key(it.name.as_str()));
    let wave = &wave;
    // An empty wave would prove nothing.
    if let ([], [chosen, ..]) = (&wave.nodes[..], &planned.nodes[..]) {
        let message = format!(
            "node {} of wave {} no longer exists; start again without it",
            chosen.name, wave.name
        );
        return Verdict::Failed { code: "not-found", message };
    }
    for chosen in &wave.nodes {
        let node = &snapshot.nodes[chosen.name.as_str()];
        let boot = &node.status.node_info.boot_id;
        let seen = if *boot != chosen.boot_id {
            format!("rebooted (boot ID {} is now {boot})", chosen.boot_id)
        } else if node.is_rebooting() {
            "is rebooting".to_owned()
        } else {
            continue;
        };
        let message = format!(
            "node {} {seen} while moving to pool {}, which must not reboot it; find out why, then \
             start again",
            chosen.name, wave.pool
        );
        return Verdict::Failed { code: "rebooted", message };
    }
    let moved = || {
        let nodes = count(wave.nodes.len(), "node");
        format!("wave {}: {nodes} in pool {}, without a reboot", wave.name, wave.pool)
    };
    // Its nodes keep their configuration until the pool's first round.
    if wave.starts_paused && snapshot.pool(&wave.pool).is_some_and(|it| it.spec.paused) {
        return Verdict::from_reasons(Vec::from_iter(miscounted(snapshot, wave)), moved);
    }
    let rolled_out = pool_rolled_out(snapshot, &wave.pool, None);
    if matches!(rolled_out, Verdict::Failed { .. }) {
        return rolled_out;
    }
    if let (Some(pool), Some(source)) = (snapshot.pool(&wave.pool), snapshot.pool(&wave.source))
        && let Err(message) = check_same(pool, source)
    {
        return Verdict::Failed { code: "renders-differently", message };
    }
    let mut reasons = rolled_out.reasons().to_vec();
    reasons.extend(
        wave.nodes.iter().filter_map(|chosen| not_moved(snapshot, &chosen.name, &wave.pool)),
    );
    reasons.extend(miscounted(snapshot, wave));
    Verdict::from_reasons(reasons, moved)
}

/// Why a node is not settled in a pool yet.
pub(super) fn not_moved(snapshot: &Snapshot, name: &NodeName, pool: &PoolName) -> Option<Reason> {
    let node = snapshot.nodes.get(name.as_str())?;
    let pool = snapshot.pool(pool)?;
    let subject = SubjectKind::Node.named(name);
    let is_in = membership(node, snapshot.pools.values().map(AsRef::as_ref));
    if is_in.is_none_or(|is_in| is_in.name() != pool.name()) {
        return Some(Reason::waiting(subject, format!("is not in pool {} yet", pool.name())));
    }
    let target = &pool.spec.configuration.name;
    let taken = node.current_config() == target && node.desired_config() == target;
    configuring(node).or_else(|| {
        (!taken).then(|| Reason::waiting(subject, format!("has not applied {target} yet")))
    })
}

fn miscounted(snapshot: &Snapshot, wave: &Wave) -> Option<Reason> {
    let pool = snapshot.pool(&wave.pool)?;
    let count = usize::try_from(pool.status.machine_count).unwrap_or_default();
    let expected = wave.nodes.len();
    let stray = snapshot.nodes.values().find(|node| {
        node.has_label(&wave.label)
            && !wave.nodes.iter().any(|chosen| chosen.name.as_str() == node.name())
    });
    let what = match stray {
        Some(stray) => format!(
            "contains node {}, which is not part of the wave; remove its label {}",
            stray.name(),
            wave.label
        ),
        None if count != expected => format!("has {count} of {expected} nodes"),
        None => return None,
    };
    Some(Reason::waiting(SubjectKind::Pool.named(&wave.pool), what))
}

#[cfg(test)]
pub(in crate::canary) mod tests;
