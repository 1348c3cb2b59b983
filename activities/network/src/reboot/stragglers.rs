//! Tells a node that is still rebooting from one that will not come back by itself.
//!
//! A silent node looks the same in both cases, and a boot takes from one minute to half an hour. So
//! the measure is the node's peers, those of the same role: they were rebooted together, and mostly
//! have the same hardware. Once half of them are back and nothing has moved for [`AFTER_PEERS`],
//! the rest need a person. The wait times that itself, because the nodes' conditions were not
//! updated while the API was away.

use std::collections::BTreeMap;
use std::time::Duration;

use windlass_cluster::Snapshot;
use windlass_cluster::views::{Condition, Conditions as _, Node, Status, View as _};
use windlass_common::card::minutes;
use windlass_common::condition::recorded::SubjectKind;
use windlass_common::condition::{Concern, Reason, Verdict, dead_node_remedy};
use windlass_common::gone::GoneNode;
use windlass_common::silent::SilentNode;
use windlass_common::text::list;
use windlass_engine::Timestamp;

use super::{AwaitReboots, Boot};

/// The wait looks once a minute, so a person is called within ten.
const AFTER_PEERS: Duration = minutes(9);

/// Until then, a node is only counted. Peers come back a little apart.
const NOTED_AFTER: Duration = minutes(2);

/// The limit without peers to compare with. Nine of ten large servers are back by then.
const LONG_BOOT: Duration = minutes(30);

/// Maximum nodes listed per line.
const MAX_LISTED: usize = 3;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum RebootStage {
    Pending,
    Silent,
    Unready,
    Back,
}

impl RebootStage {
    pub(super) fn of(boot: &Boot, node: &Node) -> Self {
        if SilentNode::of(node).is_some() {
            Self::Silent
        } else if node.status.node_info.boot_id == boot.boot_id {
            Self::Pending
        } else if node.says("Ready") == Status::True {
            Self::Back
        } else {
            Self::Unready
        }
    }
}

/// The new plugin's pod on a node that has rebooted, but is not ready.
pub(super) struct PluginPod {
    /// `pod NAMESPACE/NAME is in CrashLoopBackOff: …`.
    pub(super) state: String,
    /// The command that shows its log.
    pub(super) log: String,
}

/// By the name of their node.
pub(super) type PluginPods = BTreeMap<String, PluginPod>;

pub(super) struct RebootTracker<'a> {
    wait: &'a AwaitReboots,
    /// A longer time between two looks means that the cluster was out of sight.
    stale_after: Duration,
    looked_at: Option<Timestamp>,
    /// The most that has been seen: one point for each new boot ID, and one for each node that is back.
    progress: usize,
    moved_at: Timestamp,
}

impl<'a> RebootTracker<'a> {
    pub(super) fn new(wait: &'a AwaitReboots, stale_after: Duration) -> Self {
        Self { wait, stale_after, looked_at: None, progress: 0, moved_at: Timestamp::default() }
    }

    pub(super) fn judge(&mut self, snapshot: &Snapshot, pods: &PluginPods) -> Verdict {
        let mut nodes: Vec<(&Node, RebootStage)> = Vec::new();
        let mut evidence = Vec::new();
        for boot in &self.wait.boots {
            match snapshot.nodes.get(boot.node.as_str()) {
                Some(node) => nodes.push((node.as_ref(), RebootStage::of(boot, node))),
                None => evidence.push(GoneNode::new(&boot.node).to_string()),
            }
        }
        let quiet = self.quiet_for(&nodes, snapshot.now);
        let peers_are_back = [false, true].map(|role| are_half_back(&nodes, role));
        let mut reasons = Vec::new();
        let mut counted: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for &(node, stage) in &nodes {
            let words = match stage {
                RebootStage::Pending => "not rebooted yet",
                RebootStage::Silent => "silent, as during a reboot",
                RebootStage::Unready => "rebooted but not ready",
                RebootStage::Back => continue,
            };
            let concern = if self.wait.is_staggered {
                by_own_time(node, stage, snapshot.now)
            } else {
                by_peers(peers_are_back[usize::from(node.is_control_plane())], quiet)
            };
            if concern == Concern::Waiting {
                counted.entry(words).or_default().push(node.name());
            } else {
                reasons.push(diagnose(node, stage, pods).graded(concern));
            }
        }
        for (words, names) in counted {
            reasons.push(Reason::waiting(
                format!("{} of {} nodes", names.len(), self.wait.boots.len()),
                format!("{words}: {}", list::with_ellipsis(&names, MAX_LISTED)),
            ));
        }
        Verdict::from_reasons(reasons, || {
            let back = format!("{} nodes have rebooted and are ready", nodes.len());
            evidence.insert(0, back);
            evidence.join("; ")
        })
    }

    /// How long the wait has had the cluster in sight without seeing a node get any further.
    fn quiet_for(&mut self, nodes: &[(&Node, RebootStage)], now: Timestamp) -> Duration {
        let points = nodes.iter().map(|(_, stage)| match stage {
            RebootStage::Pending | RebootStage::Silent => 0,
            RebootStage::Unready => 1,
            RebootStage::Back => 2,
        });
        let progress: usize = points.sum();
        let before = self.looked_at.replace(now);
        if progress > self.progress || before.is_none_or(|at| now.since(at) > self.stale_after) {
            self.progress = self.progress.max(progress);
            self.moved_at = now;
        }
        now.since(self.moved_at)
    }
}

/// Whether a node of this role that is still out has half of its peers back.
fn are_half_back(nodes: &[(&Node, RebootStage)], is_control_plane: bool) -> bool {
    let role = nodes.iter().filter(|(node, _)| node.is_control_plane() == is_control_plane);
    let peers = role.clone().count().saturating_sub(1);
    let back = role.filter(|(_, it)| *it == RebootStage::Back).count();
    back > 0 && back * 2 >= peers
}

fn by_peers(are_back: bool, quiet: Duration) -> Concern {
    if quiet >= LONG_BOOT || are_back && quiet >= AFTER_PEERS {
        Concern::Broken
    } else if are_back && quiet >= NOTED_AFTER {
        Concern::Slow
    } else {
        Concern::Waiting
    }
}

/// When hosts reboot in turn, the peers that are back have only begun earlier.
fn by_own_time(node: &Node, stage: RebootStage, now: Timestamp) -> Concern {
    let since = node.condition("Ready").and_then(Condition::since);
    if stage != RebootStage::Pending && since.is_some_and(|it| now.since(it) >= LONG_BOOT) {
        Concern::Broken
    } else {
        Concern::Waiting
    }
}

fn diagnose(node: &Node, stage: RebootStage, pods: &PluginPods) -> Reason {
    let name = node.name();
    if let Some(silent) = SilentNode::of(node) {
        return silent.reason(dead_node_remedy(node));
    }
    let subject = SubjectKind::Node.named(name);
    let ready = node.condition("Ready");
    let since = ready.and_then(Condition::since);
    if stage == RebootStage::Pending {
        return Reason::waiting(subject, "still runs, and has not rebooted")
            .since(since)
            .remedy("reboot it by hand, from its console or over ssh");
    }
    let why = ready.map_or("it gives no reason", Condition::explanation);
    let what = format!("has rebooted, but is not ready: {why}");
    let reason = match pods.get(name) {
        Some(pod) => {
            Reason::waiting(subject, format!("{what}; {}", pod.state)).look(pod.log.clone())
        }
        None => Reason::waiting(subject, what),
    };
    reason.since(since).remedy("repair the node, or reboot it once more by hand")
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;
    use windlass_cluster::testing::fixtures::{at, healthy};

    use super::*;

    const NAMES: [&str; 6] = ["m0", "m1", "m2", "w0", "w1", "w2"];

    /// One letter for each node: pending, silent, unready or back. It has been so since minute 0.
    fn snapshot(stages: &str, minute: i64) -> Snapshot {
        let node = |(name, stage): (&str, char)| {
            let (boot, ready) = match stage {
                'p' => ("old", "True"),
                's' => ("old", "Unknown"),
                'u' => ("new", "False"),
                _ => ("new", "True"),
            };
            let role = if name.starts_with('m') { "master" } else { "worker" };
            let ready = json!({"type": "Ready", "status": ready, "message": "no CNI file",
                "lastTransitionTime": at(0).to_datetime()});
            let labels = json!({format!("node-role.kubernetes.io/{role}"): ""});
            let node = json!({"metadata": {"name": name, "labels": labels},
                "status": {"conditions": [ready], "nodeInfo": {"bootID": boot}}});
            let node: Node = serde_json::from_value(node).unwrap();
            (name.to_owned(), Arc::new(node))
        };
        let mut snapshot = healthy();
        snapshot.nodes = Arc::new(NAMES.into_iter().zip(stages.chars()).map(node).collect());
        snapshot.now = at(minute);
        snapshot
    }

    /// Looks once a minute, at each picture for so many minutes. An empty one is an API outage.
    fn reasons_after(is_staggered: bool, pictures: &[(&str, i64)]) -> Vec<Reason> {
        let boots = NAMES.map(|name| json!({"node": name, "boot_id": "old"}));
        let wait = json!({"boots": boots, "outage_minutes": 60, "is_staggered": is_staggered});
        let wait = serde_json::from_value(wait).unwrap();
        let pod =
            PluginPod { state: "pod ovn/a crashes".to_owned(), log: "oc -n ovn logs a".to_owned() };
        let pods = PluginPods::from([("w2".to_owned(), pod)]);
        let mut tracker = RebootTracker::new(&wait, minutes(3));
        let mut minute = 0;
        let mut reasons = Vec::new();
        for (stages, lasts) in pictures {
            for _ in 0..*lasts {
                if !stages.is_empty() {
                    let verdict = tracker.judge(&snapshot(stages, minute), &pods);
                    reasons = verdict.reasons().to_vec();
                }
                minute += 1;
            }
        }
        reasons
    }

    #[test]
    fn a_node_needs_a_person_once_its_peers_have_long_been_back() {
        let rows: [(&[(&str, i64)], &str); 12] = [
            (&[("pppsss", 3)], "3 of 6 nodes not rebooted yet"),
            (&[("bbbbbs", 2)], "1 of 6 nodes silent, as during a reboot"),
            (&[("bbbbbs", 9)], "slow: node w2 is silent (since"),
            (&[("bbbbbs", 10)], "!! node w2 is silent (since"),
            (&[("bbsbbb", 10)], "!! node m2 is silent"),
            (&[("bbbbbp", 10)], "!! node w2 still runs"),
            (
                &[("bbbbbu", 10)],
                "!! node w2 has rebooted, but is not ready: no CNI file; pod ovn/a crashes",
            ),
            // Workers on bare metal, and a control plane of VMs.
            (&[("bbbsss", 30)], "3 of 6 nodes silent"),
            (&[("bbbsss", 31)], "!! node w0 is silent"),
            (&[("bbbbss", 8), ("bbbbbs", 8)], "slow: node w2"),
            (&[("bbbbbs", 5), ("", 20), ("bbbbbs", 1)], "1 of 6 nodes"),
            // A node that flaps makes no progress.
            (&[("bbbbbu", 4), ("bbbbbs", 4), ("bbbbbu", 2)], "!! node w2"),
        ];
        for (pictures, expected) in rows {
            let first = reasons_after(false, pictures)[0].to_string();
            assert!(first.starts_with(expected), "{pictures:?}: {first}");
        }
    }

    #[test]
    fn hosts_that_reboot_in_turn_each_have_half_an_hour() {
        for (lasts, lost) in [(30, 0), (31, 1)] {
            let reasons = reasons_after(true, &[("pppbsp", lasts)]);
            let broken = reasons.iter().filter(|it| it.concern == Concern::Broken);
            assert_eq!(broken.count(), lost, "{reasons:?}");
        }
    }
}
