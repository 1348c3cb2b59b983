//! Estimates step durations from the cluster's history, or else from measured clusters.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{ClusterVersion, HistoryEntry, HistoryState, Infrastructure};
use windlass_common::card::{ClusterActivity, Planning, Spread, card};
use windlass_common::rbac::{CONFIG, Permission, READ_VERSION, on};
use windlass_common::text::duration::span;
use windlass_engine::{ActivityContext, ActivityError};

/// How long the long steps take on a cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Estimates {
    /// The control plane, from one release to the next.
    pub hop: Spread,
    /// One node: drained, written, rebooted, ready.
    pub node: Spread,
    /// Human-readable sources of the numbers.
    pub source: Vec<String>,
}

/// What a line of [`Estimates::source`] is about. The input of a run holds only the line.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Estimated {
    Hop,
    Node,
}

impl Estimated {
    pub fn is_subject_of(self, source: &str) -> bool {
        source.starts_with(self.subject())
    }

    /// The source of an estimate that a person gave.
    pub fn given(self) -> String {
        format!("{}: as given with {}", self.subject(), self.option())
    }

    /// Whether a person gave the estimate. Only then does a digest cover it.
    pub fn is_given_in(self, sources: &str) -> bool {
        sources.contains(self.option())
    }

    fn subject(self) -> &'static str {
        match self {
            Self::Hop => "control plane",
            Self::Node => "node",
        }
    }

    fn option(self) -> &'static str {
        match self {
            Self::Hop => "--expect-hop",
            Self::Node => "--expect-node",
        }
    }
}

/// From 74 completed updates of one build cluster over several years. 57 ended within three hours. The
/// rest probably needed a person, whom no longer window replaces.
const MODEL_HOP: Spread = Spread::minutes(81, 180);

/// Fewer updates than this give no meaningful p90.
const ENOUGH: usize = 5;

impl Default for Estimates {
    fn default() -> Self {
        Self::from_facts(&[], None)
    }
}

impl Estimates {
    /// How long a pool takes to update its nodes. `max_unavailable` is a number or a percentage as
    /// in the pool; it is rounded as the machine config operator does, down and to at least one.
    pub fn pool(&self, nodes: u32, max_unavailable: &str) -> Spread {
        self.node
            .times(nodes.div_ceil(at_once(nodes, max_unavailable)).into())
    }

    /// Takes the times of this cluster's own nodes, in seconds, if there are enough.
    pub fn learn_nodes(&mut self, mut seconds: Vec<u64>) {
        if seconds.len() < ENOUGH {
            return;
        }
        seconds.sort_unstable();
        let p50_seconds = rank(&seconds, 50);
        // A drain that was blocked for hours says nothing about the next node.
        let p90_seconds = rank(&seconds, 90).min(p50_seconds * 3);
        self.node = Spread {
            p50_seconds,
            p90_seconds,
        };
        self.source
            .retain(|line| !Estimated::Node.is_subject_of(line));
        self.source.push(format!(
            "{}: {}, from {} nodes in earlier runs on this cluster",
            Estimated::Node.subject(),
            described(self.node),
            seconds.len()
        ));
    }

    fn from_facts(history: &[HistoryEntry], platform: Option<&str>) -> Self {
        let (hop, hop_source) = hop(history);
        let (node, hardware) = node(platform);
        let node_source = format!(
            "{}: {} on {hardware}, measured elsewhere",
            Estimated::Node.subject(),
            described(node)
        );
        Self {
            hop,
            node,
            source: vec![hop_source, node_source],
        }
    }
}

/// How many of a pool's nodes may be down.
pub fn at_once(nodes: u32, max_unavailable: &str) -> u32 {
    let written = max_unavailable.trim();
    let count = match written.strip_suffix('%') {
        Some(share) => share
            .parse()
            .map_or(1, |share: u64| u64::from(nodes) * share / 100),
        None => written.parse().unwrap_or(1),
    };
    u32::try_from(count).unwrap_or(u32::MAX).max(1)
}

/// The size to which a pool of so many nodes may grow without a new approval: it may double, or gain
/// five nodes, whichever is more.
pub fn routine_size(nodes: u32) -> u32 {
    nodes.saturating_add(nodes.max(5))
}

/// The control-plane estimate and its source.
pub fn hop(history: &[HistoryEntry]) -> (Spread, String) {
    // The oldest entry is the installation.
    let updates = history.split_last().map_or(&[][..], |(_, updates)| updates);
    let mut seconds: Vec<u64> = updates.iter().filter_map(seconds_of).collect();
    if seconds.len() < ENOUGH {
        let own = seconds.len();
        let source = format!(
            "{}: {}, from 74 updates elsewhere; one in four took longer, and a hop \
             can't be stopped; this cluster has {own} of the {ENOUGH} past updates needed for its \
             own estimate",
            Estimated::Hop.subject(),
            planned(MODEL_HOP)
        );
        return (MODEL_HOP, source);
    }
    seconds.sort_unstable();
    // A hop that was stuck for a day says nothing about the next one.
    let ordinary = rank(&seconds, 75).max(MODEL_HOP.p90_seconds);
    let spread = Spread {
        p50_seconds: rank(&seconds, 50),
        p90_seconds: rank(&seconds, 90).min(ordinary),
    };
    let longer = seconds.iter().filter(|took| **took > spread.p90_seconds);
    let source = format!(
        "{}: {}, from {} past updates of this cluster; {} took longer, and a hop can't \
         be stopped",
        Estimated::Hop.subject(),
        planned(spread),
        seconds.len(),
        longer.count()
    );
    (spread, source)
}

fn planned(spread: Spread) -> String {
    let [usual, most] = [spread.p50_seconds, spread.p90_seconds].map(span);
    format!("{usual} (P50), planned with {most}")
}

/// The duration of a completed update; `None` for a superseded one.
fn seconds_of(entry: &HistoryEntry) -> Option<u64> {
    let took = entry.completion_time? - entry.started_time?;
    let completed = entry.state == HistoryState::Completed;
    u64::try_from(took.num_seconds())
        .ok()
        .filter(|seconds| completed && *seconds > 0)
}

/// The nearest-rank percentile of sorted values; zero if empty.
fn rank(sorted: &[u64], of_hundred: usize) -> u64 {
    let index = (sorted.len() * of_hundred).div_ceil(100).saturating_sub(1);
    sorted.get(index).copied().unwrap_or_default()
}

/// The per-node estimate and its hardware. The p90 is halfway between the median and the sum of
/// worst cases: drain 10 min, image 5, reboot 2 (virtual), 3 (cloud) or 20 (metal), kubelet 1.5.
fn node(platform: Option<&str>) -> (Spread, String) {
    let (spread, hardware) = match platform {
        Some("AWS" | "Azure" | "GCP" | "IBMCloud" | "PowerVS" | "AlibabaCloud") => {
            (Spread::minutes(5, 12), "cloud machines")
        }
        Some("VSphere" | "OpenStack" | "oVirt" | "Nutanix" | "KubeVirt") => {
            (Spread::minutes(6, 12), "virtual machines")
        }
        Some("BareMetal" | "EquinixMetal") => (Spread::minutes(18, 27), "bare metal"),
        // Without a platform integration the hardware is unknown; assume the slowest.
        Some(_) | None => (
            Spread::minutes(18, 27),
            "unknown hardware, assumed to be bare metal",
        ),
    };
    (
        spread,
        platform.map_or_else(
            || hardware.to_owned(),
            |platform| format!("{hardware} ({platform})"),
        ),
    )
}

fn described(spread: Spread) -> String {
    format!(
        "{} (P50), {} (P90)",
        span(spread.p50_seconds),
        span(spread.p90_seconds)
    )
}

/// Reads how long the long steps take on this cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadEstimates {}

impl ClusterActivity for ReadEstimates {
    card!("read-estimates", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Estimates;

    fn summary(&self) -> String {
        "read how long updates took on this cluster".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        vec![
            READ_VERSION,
            on("get", CONFIG, "infrastructures").named("cluster"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Estimates, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let infrastructure: Option<Infrastructure> = cx.world().get(None, "cluster").await?;
        let platform = infrastructure.as_ref().and_then(Infrastructure::platform);
        Ok(Estimates::from_facts(&version.status.history, platform))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use serde_json::json;
    use windlass_cluster::testing::{FakeApiServer, VERSIONS, attempt};

    use super::*;

    fn entry(minutes: u64, state: &str) -> serde_json::Value {
        let began = chrono::DateTime::UNIX_EPOCH;
        let ended = began + Duration::from_secs(minutes * 60);
        json!({
            "state": state,
            "startedTime": began,
            "completionTime": ended,
            "version": "4.16.1",
            "image": "x",
        })
    }

    fn history(entries: Vec<serde_json::Value>) -> Vec<HistoryEntry> {
        serde_json::from_value(entries.into()).unwrap()
    }

    #[test]
    fn hop_estimate_uses_cluster_history_when_sufficient() {
        let check = |minutes: &[u64], expect: (u64, u64)| {
            // The installation, which is not an update, took a minute.
            let entries = minutes
                .iter()
                .chain([&1])
                .map(|minutes| entry(*minutes, "Completed"))
                .collect();
            assert_eq!(
                hop(&history(entries)).0,
                Spread::minutes(expect.0, expect.1),
                "{minutes:?}"
            );
        };
        check(&[], (81, 180));
        check(&[10, 20, 30, 40], (81, 180));
        check(&[50, 40, 30, 20, 10], (30, 50));
        check(&[10, 20, 30, 40, 50, 60, 70, 80, 90, 1000], (50, 90));
        check(&[60, 70, 80, 90, 1500], (80, 180));
        check(&[230, 240, 250, 260, 1500], (250, 260));
        let measured = [
            17, 20, 30, 30, 34, 36, 37, 39, 39, 40, 40, 43, 49, 52, 53, 54, 58, 60, 61, 63, 64, 64,
            65, 67, 67, 69, 70, 70, 70, 70, 72, 73, 73, 76, 76, 80, 80, 81, 84, 84, 87, 89, 90, 91,
            91, 94, 95, 97, 100, 104, 123, 123, 132, 136, 140, 157, 167, 181, 210, 247, 334, 366,
            374, 530, 542, 669, 887, 941, 1187, 1209, 1247, 1420, 1624, 3270,
        ];
        check(&measured, (80, 180));
    }

    #[test]
    fn abandoned_and_unfinished_updates_are_ignored() {
        let mut entries: Vec<_> = [10, 20, 30, 40]
            .map(|minutes| entry(minutes, "Completed"))
            .into();
        entries.push(entry(5000, "Partial"));
        entries.push(json!({
            "state": "Completed",
            "startedTime": "2026-01-01T00:00:00Z",
            "version": "",
            "image": "x",
        }));
        entries.push(entry(1, "Completed"));
        let (spread, source) = hop(&history(entries));
        assert_eq!(spread, MODEL_HOP);
        assert!(
            source
                .ends_with("this cluster has 4 of the 5 past updates needed for its own estimate"),
            "{source}"
        );
    }

    #[test]
    fn a_pool_takes_as_many_rounds_as_its_nodes_need() {
        let estimates = Estimates {
            node: Spread::minutes(8, 10),
            ..Estimates::default()
        };
        let check = |nodes: u32, max_unavailable: &str, rounds: u64| {
            let expect = Spread::minutes(8 * rounds, 10 * rounds);
            assert_eq!(
                estimates.pool(nodes, max_unavailable),
                expect,
                "{nodes} nodes, {max_unavailable}"
            );
        };
        check(100, "10%", 10);
        check(100, "1", 100);
        check(30, "10", 3);
        check(31, "10", 4);
        check(5, "10%", 5);
        check(0, "1", 0);
        check(4, "0", 4);
        check(4, "-3", 4);
        check(4, "", 4);
        check(4, "half", 4);
        check(4, "400%", 1);
    }

    #[test]
    fn enough_nodes_of_earlier_runs_replace_the_model() {
        let check = |minutes: &[u64], expect: Spread| {
            let mut estimates = Estimates::default();
            estimates.learn_nodes(minutes.iter().map(|minutes| minutes * 60).collect());
            assert_eq!((estimates.node, estimates.source.len()), (expect, 2));
        };
        check(&[7, 7, 7, 7], Estimates::default().node);
        check(&[9, 7, 8, 6, 10], Spread::minutes(8, 10));
        check(&[9, 7, 8, 6, 600], Spread::minutes(8, 24));
    }

    #[test]
    fn node_estimate_depends_on_platform() {
        let check = |platform: Option<&str>, expect: Spread, said: &str| {
            let (spread, hardware) = node(platform);
            assert_eq!((spread, hardware.as_str()), (expect, said));
        };
        check(Some("AWS"), Spread::minutes(5, 12), "cloud machines (AWS)");
        check(
            Some("VSphere"),
            Spread::minutes(6, 12),
            "virtual machines (VSphere)",
        );
        check(
            Some("BareMetal"),
            Spread::minutes(18, 27),
            "bare metal (BareMetal)",
        );
        check(
            Some("None"),
            Spread::minutes(18, 27),
            "unknown hardware, assumed to be bare metal (None)",
        );
        check(
            None,
            Spread::minutes(18, 27),
            "unknown hardware, assumed to be bare metal",
        );
    }

    #[tokio::test(start_paused = true)]
    async fn estimates_are_read_from_the_cluster() {
        let server = FakeApiServer::healthy();
        let updates: Vec<_> = [60, 60, 60, 60, 90, 1]
            .map(|minutes| entry(minutes, "Completed"))
            .into();
        server.edit(VERSIONS, "version", |version| {
            version["status"]["history"] = updates.into();
        });
        let platform = json!({
            "metadata": {"name": "cluster"},
            "status": {"platform": "AWS", "platformStatus": {"type": "AWS", "aws": {}}},
        });
        server.put(&serde_json::from_value::<Infrastructure>(platform).unwrap());
        let cluster = server.cluster().await;
        let (cx, _) = attempt(&cluster);
        let estimates = ReadEstimates {}.run(cx).await.unwrap();
        assert_eq!(
            (estimates.hop, estimates.node),
            (Spread::minutes(60, 90), Spread::minutes(5, 12))
        );
        let expect = [
            "control plane: 1 h (P50), planned with 1 h 30 min, from 5 past updates of this cluster; \
             0 took longer, and a hop can't be stopped",
            "node: 5 min (P50), 12 min (P90) on cloud machines (AWS), measured elsewhere",
        ];
        assert_eq!(estimates.source, expect);
    }

    #[test]
    fn sources_are_read_as_released() {
        let cases = [
            (Estimated::Hop, "control plane: as given with --expect-hop"),
            (Estimated::Node, "node: as given with --expect-node"),
        ];
        for ((what, given), found) in cases.into_iter().zip(Estimates::default().source) {
            assert_eq!(what.given(), given);
            assert!(what.is_subject_of(given) && what.is_given_in(given));
            assert!(what.is_subject_of(&found) && !what.is_given_in(&found));
        }
    }
}
