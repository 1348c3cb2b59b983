//! What the cluster shows of its RHEL nodes. Only this says whether a playbook has worked.

use std::ops::Not;
use std::sync::Arc;
use std::time::Duration;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Conditions as _, MachineConfigPool, Node, View as _};
use windlass_cluster::{Cluster, NodeName, PoolName, Query, Snapshot, membership};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
pub use windlass_common::condition::is_rhel;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{
    Reason, Verdict, dead_node_remedy, is_failing, moves, not_ready, unplanned_silence,
};
use windlass_common::meaning::Meaning;
use windlass_common::rbac::{LIST_POOLS, Permission, WAIT, on};
use windlass_common::wait::{WaitOptions, wait_for};
use windlass_engine::{ActivityContext, ActivityError};

use super::mark::{LAGS, Mark};
use crate::premises::uncordoned;
use crate::wave::{OWNER, Wave};

/// The playbook may take a `Ready` from before the reboot, and end before the kubelet is up.
const SETTLE: Duration = minutes(10);

pub const LIST_NODES: &[Permission] = &[LIST_POOLS, on("list", "", "nodes")];

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct RhelNode {
    pub name: NodeName,
    pub pool: PoolName,
    pub kubelet: String,
    /// Its kubelet is older than the control plane's, or it is marked.
    pub is_behind: bool,
    /// It has its pool's target, is drained, and is out of service until the playbook has run.
    pub is_down: bool,
    /// A run has started the playbook on it, and has not seen that succeed.
    pub is_marked: bool,
    /// Its pool is paused, and has not given it its target.
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_held_back: bool,
    #[serde(default, skip_serializing_if = "Not::not")]
    pub is_ready: bool,
    /// The boot ID that it has last reported.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub boot: String,
}

impl RhelNode {
    /// Those of a cluster that are in a pool.
    pub fn all(pools: &[MachineConfigPool], nodes: &[Node]) -> Vec<Self> {
        if !nodes.iter().any(is_rhel) {
            return Vec::new();
        }
        let wanted = wanted_kubelet(nodes);
        let of = |node| Self::of(node, membership(node, pools.iter())?, wanted.as_ref());
        let mut all: Vec<Self> = nodes.iter().filter_map(of).collect();
        all.sort_by(|a, b| a.name.cmp(&b.name));
        all
    }

    /// Whether a run without a hop gives it the playbook. A patch release may keep the kubelet.
    pub fn is_left(&self) -> bool {
        self.is_behind || self.is_held_back
    }

    /// Its pool once these canary waves are formed.
    pub fn pool_among<'a>(&'a self, waves: &'a [Wave]) -> &'a PoolName {
        let has_it = |wave: &&Wave| wave.nodes.iter().any(|it| it.name == self.name);
        let wave = waves.iter().find(has_it);
        wave.map_or(&self.pool, |wave| &wave.pool)
    }

    fn of(node: &Node, pool: &MachineConfigPool, wanted: Option<&Version>) -> Option<Self> {
        is_rhel(node).then(|| {
            let is_marked = Mark::of(node).is_some();
            let is_ready = not_ready(node).is_none();
            // Any other node that is not ready may be full of pods.
            let has_stalled = !is_ready && node.is_drained_by_operator();
            let is_out = node.spec.unschedulable && (has_stalled || is_marked);
            let has_target = node.desired_config() == pool.spec.configuration.name;
            Self {
                name: NodeName::new(node.name()),
                pool: PoolName::new(pool.name()),
                kubelet: node.status.node_info.kubelet_version.clone(),
                is_behind: is_marked || is_older(node, wanted),
                is_down: has_target && is_out && !node.is_draining(),
                is_marked,
                is_held_back: pool.spec.paused && !has_target,
                is_ready,
                boot: node.status.node_info.boot_id.clone(),
            }
        })
    }
}

fn kubelet(node: &Node) -> Option<Version> {
    let reported = &node.status.node_info.kubelet_version;
    let version = Version::parse(reported.trim_start_matches('v')).ok()?;
    Some(Version::new(version.major, version.minor, version.patch))
}

/// The control plane has the kubelet of the cluster's release.
fn wanted_kubelet<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<Version> {
    let control_plane = nodes.into_iter().filter(|node| node.is_control_plane());
    control_plane.filter_map(kubelet).min()
}

fn is_older(node: &Node, wanted: Option<&Version>) -> bool {
    kubelet(node).zip(wanted).is_some_and(|(has, wanted)| {
        has < *wanted && node.annotation(LAGS) != Some(wanted.to_string().as_str())
    })
}

/// A RHEL node that holds up its pool: its old kubelet has not returned within `patience`.
pub fn stalled(
    snapshot: &Snapshot,
    pool: &PoolName,
    patience_seconds: Option<u64>,
) -> Option<RhelNode> {
    let patience = Duration::from_secs(patience_seconds?);
    let pool = snapshot.pool(pool)?;
    let wanted = wanted_kubelet(snapshot.nodes.values().map(Arc::as_ref));
    snapshot.nodes_of(pool).find_map(|node| {
        let found = RhelNode::of(node, pool, wanted.as_ref())?;
        let since = node.condition("Ready").and_then(windlass_cluster::views::Condition::since);
        let is_late = found.is_marked || since.is_none_or(|it| snapshot.now.since(it) >= patience);
        (found.is_behind && found.is_down && is_late).then_some(found)
    })
}

/// Whether a node of the pool is out of service until the playbook has run.
pub fn awaits_repair(snapshot: &Snapshot, pool: &PoolName) -> bool {
    stalled(snapshot, pool, Some(0)).is_some()
}

/// A node on which a playbook was started, and which does not show its success.
pub fn with_unfinished_playbook(nodes: &[Node]) -> Option<&Node> {
    let wanted = wanted_kubelet(nodes);
    nodes.iter().find(|node| {
        Mark::of(node).is_some_and(|it| !unfinished(node, wanted.as_ref(), it.boot).is_empty())
    })
}

/// What is missing from a playbook's work on a node that had the boot ID `boot`.
fn unfinished(node: &Node, wanted: Option<&Version>, boot: &str) -> Vec<Reason> {
    let info = &node.status.node_info;
    let mut missing = Vec::new();
    if boot == info.boot_id {
        missing.push("reports no reboot".to_owned());
    }
    // The playbook can only install the patch that the host's repositories have.
    if let Some(wanted) = wanted.filter(|it| node.kubelet_minor() < Some(it.minor)) {
        let has = &info.kubelet_version;
        missing.push(format!("runs kubelet {has}, and the control plane v{wanted}"));
    }
    if node.spec.unschedulable {
        missing.push("is cordoned".to_owned());
    }
    let reason = |what| Reason::waiting(SubjectKind::Node.named(node.name()), what);
    let missing = missing.into_iter().map(reason);
    not_ready(node).into_iter().chain(missing).collect()
}

/// Waits a while for the nodes, each with its former boot ID, to be updated. Returns what they still lack.
pub async fn settle(
    cx: &ActivityContext<Cluster>,
    nodes: &[(&NodeName, &str)],
) -> Result<Vec<String>, ActivityError> {
    let until = cx.now().plus(SETTLE);
    let missing = |snapshot: &Snapshot| -> Vec<Reason> {
        let wanted = wanted_kubelet(snapshot.nodes.values().map(Arc::as_ref));
        let found = nodes
            .iter()
            .filter_map(|(name, boot)| Some((snapshot.nodes.get(name.as_str())?, *boot)));
        let missing = found.flat_map(|(node, boot)| unfinished(node, wanted.as_ref(), boot));
        missing.collect()
    };
    let seen = wait_for(cx, WaitOptions::default(), |snapshot| {
        let mut reasons = missing(snapshot);
        reasons.retain(|_| cx.now() < until);
        Verdict::from_reasons(reasons, String::new)
    });
    let missing = missing(&seen.await?.snapshot);
    Ok(missing.iter().map(ToString::to_string).collect())
}

/// One RHEL node among the others, as the API server has them now.
pub struct Surroundings {
    pub node: Node,
    pub state: RhelNode,
    pub pool: MachineConfigPool,
    /// The other nodes of its pool.
    peers: Vec<Node>,
    wanted: Option<Version>,
}

impl Surroundings {
    /// `None` if there is no such RHEL node.
    pub async fn read(cluster: &Cluster, name: &NodeName) -> Result<Option<Self>, ActivityError> {
        let pools = cluster.list(&Query::default()).await?;
        let nodes = cluster.list(&Query::default()).await?;
        Ok(Self::of(name.as_str(), &pools, nodes))
    }

    fn of(name: &str, pools: &[MachineConfigPool], mut peers: Vec<Node>) -> Option<Self> {
        let wanted = wanted_kubelet(&peers);
        let node = peers.swap_remove(peers.iter().position(|it| it.name() == name)?);
        let pool = membership(&node, pools.iter())?.clone();
        peers.retain(|it| membership(it, pools.iter()).is_some_and(|of| of.name() == pool.name()));
        Some(Self {
            state: RhelNode::of(&node, &pool, wanted.as_ref())?,
            node,
            pool,
            peers,
            wanted,
        })
    }

    /// Whether the playbook that its mark stands for has done its work.
    pub fn has_succeeded(&self) -> bool {
        Mark::of(&self.node)
            .is_some_and(|mark| unfinished(&self.node, self.wanted.as_ref(), mark.boot).is_empty())
    }

    /// The control plane's kubelet, if the node's is older.
    pub fn lags(&self) -> Option<String> {
        let wanted = self.wanted.as_ref();
        wanted.filter(|_| is_older(&self.node, wanted)).map(Version::to_string)
    }

    /// Why the playbook must not start now, for the run that marks its cordons with `owner`.
    pub fn objection(&self, owner: &str) -> Option<ActivityError> {
        let Self { node, pool, .. } = self;
        let RhelNode { name, pool: of, .. } = &self.state;
        let is_away = |it: &&Node| {
            not_ready(it).is_some() || it.spec.unschedulable || it.is_degraded() || moves(it)
        };
        let away: Vec<&str> = self.peers.iter().filter(is_away).map(Node::name).collect();
        let why = if node.desired_config() != pool.spec.configuration.name {
            format!(
                "pool {of} has not given it {} yet, and a new kubelet fails with old settings; \
                 let the pool update it first",
                pool.spec.configuration.name
            )
        } else if self.state.is_down {
            return None;
        } else if pool.spec.paused {
            format!("pool {of} is paused; find out who paused it, then unpause it")
        } else if let Some(silent) = unplanned_silence(node) {
            format!("{silent}; {}", dead_node_remedy(node))
        } else if is_failing(node) {
            format!("it is degraded ({}); repair it first", node.config_reason())
        } else if moves(node) {
            "the machine-config daemon is updating it; wait until that has ended".to_owned()
        } else if node.spec.unschedulable && node.annotation(OWNER) != Some(owner) {
            format!(
                "another actor has cordoned it, and the playbook would undo that; find out why, \
                 then: oc adm uncordon {name}"
            )
        } else if away.len() >= pool.at_once(self.peers.len() + 1) {
            format!("pool {of} allows no more unavailable nodes; bring back {}", away.join(", "))
        } else {
            return None;
        };
        let message = format!("the playbook can't start on node {name}: {why}");
        Some(ActivityError::permanent("not-its-turn", message))
    }
}

/// Lists the RHEL nodes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct FindRhelNodes {
    /// What a plan takes instead, since the cluster will have changed by then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<Vec<RhelNode>>,
}

impl ClusterActivity for FindRhelNodes {
    card!("find-rhel-nodes", Observe);
    const PLANNING: Planning<Self> = Planning::Predict(|find, _| find.expected);
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE.establishes(|_, nodes| {
        let due = nodes.iter().filter(|node| !node.is_down && !node.is_marked);
        due.map(|node| uncordoned(&node.name)).collect()
    });
    type Output = Vec<RhelNode>;

    fn summary(&self) -> String {
        "find the nodes that run RHEL".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        LIST_NODES.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<RhelNode>, ActivityError> {
        let pools = cx.world().list(&Query::default()).await?;
        let nodes = cx.world().list(&Query::default()).await?;
        Ok(RhelNode::all(&pools, &nodes))
    }
}

/// Judges a playbook that a person has run. Returns what the nodes still lack.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitPlaybook {
    /// As they were before it.
    pub nodes: Vec<RhelNode>,
}

impl ClusterActivity for AwaitPlaybook {
    card!("await-playbook", Observe, Unstoppable);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = Vec<String>;

    fn summary(&self) -> String {
        let names: Vec<NodeName> = self.nodes.iter().map(|it| it.name.clone()).collect();
        let nodes = windlass_common::text::list::and_more(&names, 5);
        format!("check that the playbook has updated and rebooted {nodes}")
    }

    fn assumed(&self) -> Option<Vec<String>> {
        Some(Vec::new())
    }

    fn permissions() -> Vec<Permission> {
        WAIT.to_vec()
    }

    /// It stands for the person's playbook, since a gate takes no time in a plan.
    fn duration(&self, plan: &PlanState) -> Spread {
        playbook_time(plan.node).times(self.nodes.len() as u64)
    }

    fn limits(&self) -> ActivityOptions {
        waits(minutes(60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<String>, ActivityError> {
        let nodes = self.nodes.iter().map(|it| (&it.name, it.boot.as_str()));
        let nodes: Vec<_> = nodes.collect();
        settle(&cx, &nodes).await
    }
}

/// How long the playbook takes on one host, given how long the daemon takes. The rest is for the
/// packages.
pub fn playbook_time(node: Spread) -> Spread {
    node.plus(Spread::minutes(6, 12))
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::{at, healthy, node, pool};
    use windlass_cluster::views::Status;

    use super::*;
    use crate::rhel::mark::PLAYBOOK_MARK;

    /// A cluster in which `worker-0` runs RHEL, with an old kubelet.
    fn cluster(edit: &dyn Fn(&mut Snapshot)) -> Snapshot {
        let mut snapshot = healthy();
        node(&mut snapshot, "worker-0", |node| {
            let info = &mut node.status.node_info;
            info.os_image = "Red Hat Enterprise Linux 8.10 (Ootpa)".to_owned();
            info.kubelet_version = "v1.29.5+abc".to_owned();
            info.boot_id = "second".to_owned();
        });
        edit(&mut snapshot);
        snapshot
    }

    fn surroundings(edit: &dyn Fn(&mut Snapshot)) -> Surroundings {
        let snapshot = cluster(edit);
        let pools: Vec<_> = snapshot.pools.values().map(|it| (**it).clone()).collect();
        let nodes = snapshot.nodes.values().map(|it| (**it).clone()).collect();
        Surroundings::of("worker-0", &pools, nodes).unwrap()
    }

    fn annotate(node: &mut Node, key: &str, value: &str) {
        let annotations = node.metadata.annotations.get_or_insert_default();
        annotations.insert(key.to_owned(), value.to_owned());
    }

    fn go_down(node: &mut Node) {
        node.status.conditions[0].status = Status::Unknown;
    }

    /// It does not return from the daemon's reboot.
    fn stall(node: &mut Node) {
        go_down(node);
        node.spec.unschedulable = true;
        for key in ["desiredDrain", "lastAppliedDrain"] {
            let key = format!("machineconfiguration.openshift.io/{key}");
            annotate(node, &key, "drain-it");
        }
    }

    /// Catches: the playbook's drain waits for ever for the pods of a kubelet that hangs.
    #[test]
    fn only_a_node_that_was_drained_is_down() {
        let is_down = |edit: fn(&mut Node)| {
            let found = surroundings(&|it| node(it, "worker-0", edit));
            found.state.is_down
        };
        assert!(is_down(stall));
        assert!(!is_down(go_down));
        assert!(!is_down(|node| {
            go_down(node);
            node.spec.unschedulable = true;
        }));
    }

    /// upstream: rhel-playbook-steps
    #[test]
    fn the_playbook_starts_only_at_the_right_moment() {
        let check = |edit: &dyn Fn(&mut Snapshot), expect: &str| {
            let objection = surroundings(edit).objection("windlass/us");
            let outcome = objection.map_or("none".to_owned(), |it| it.message);
            assert!(outcome.contains(expect), "{outcome}");
        };
        let pause = |it: &mut Snapshot| pool(it, "worker", |pool| pool.spec.paused = true);
        let cordon = |it: &mut Snapshot, owner: &str| {
            node(it, "worker-0", |node| {
                node.spec.unschedulable = true;
                annotate(node, OWNER, owner);
            });
        };
        check(&|_| {}, "none");
        check(&pause, "pool worker is paused");
        check(&|it| cordon(it, "windlass/us"), "none");
        check(&|it| cordon(it, ""), "another actor has cordoned it");
        check(&|it| node(it, "worker-1", go_down), "bring back worker-1");
        check(&|it| node(it, "master-1", go_down), "none");
        let stalls = |it: &mut Snapshot| {
            pause(it);
            node(it, "worker-0", stall);
            node(it, "worker-1", go_down);
        };
        check(&stalls, "none");
        let held_back = |it: &mut Snapshot| {
            stalls(it);
            pool(it, "worker", |pool| pool.spec.configuration.name.push('2'));
        };
        check(&held_back, "a new kubelet fails with old settings");
    }

    #[test]
    fn a_playbook_has_succeeded_only_if_the_node_shows_it() {
        let check = |edit: fn(&mut Node), expect: bool| {
            let found = surroundings(&|it| {
                node(it, "worker-0", |node| {
                    let mark = format!("key first {}", node.desired_config());
                    annotate(node, PLAYBOOK_MARK, &mark);
                    node.status.node_info.kubelet_version = "v1.29.11".to_owned();
                    edit(node);
                });
            });
            assert_eq!(found.has_succeeded(), expect);
            let nodes = [found.peers, vec![found.node]].concat();
            assert!(!expect || with_unfinished_playbook(&nodes).is_none());
        };
        check(|_| {}, true);
        check(go_down, false);
        check(|it| it.spec.unschedulable = true, false);
        check(|it| it.status.node_info.boot_id = "first".to_owned(), false);
        check(|it| it.status.node_info.kubelet_version = "v1.28.9".to_owned(), false);
    }

    /// Catches: repositories that lag behind cost a reboot in every run.
    #[test]
    fn an_older_patch_is_behind_until_the_playbook_has_found_no_newer_one() {
        let wanted = surroundings(&|_| {}).lags().unwrap();
        let is_behind = |tried: &str| {
            let found = surroundings(&|it| node(it, "worker-0", |it| annotate(it, LAGS, tried)));
            found.state.is_behind
        };
        assert!(is_behind("1.29.5"));
        assert!(!is_behind(&wanted));
    }

    /// upstream: rhel-kubelet-may-stall
    #[test]
    fn a_slow_reboot_is_no_stall() {
        let check = |name: &str, minute: i64, expect: bool| {
            let mut snapshot = cluster(&|it| node(it, name, stall));
            // The conditions are two hours older than minute 0.
            snapshot.now = at(minute - 120);
            let found = stalled(&snapshot, &"worker".into(), Some(12 * 60));
            assert_eq!(found.is_some(), expect, "{name} {minute}");
        };
        check("worker-0", 11, false);
        check("worker-0", 12, true);
        check("worker-1", 12, false);
    }
}
