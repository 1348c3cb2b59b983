//! Estimates step durations from the cluster's history, or else from measured clusters.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{
    ClusterVersion, HistoryEntry, HistoryState, Infrastructure, MachineConfigPool, View as _,
};
use windlass_cluster::{Cluster, Query};
use windlass_common::card::{ClusterActivity, Planning, Spread, card};
use windlass_common::rbac::{CONFIG, LIST_POOLS, Permission, READ_VERSION, on};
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
    /// How many control-plane nodes `hop` has time for, if it is the vendor's figure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hop_nodes: Option<u32>,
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
pub const MEASURED_HOP: Spread = Spread::minutes(81, 180);

/// A hop without the reboots of its nodes: that median less three cloud machines, and the vendor's
/// upper figure. upstream: vendor-hop-time
const HOP_OPERATORS: Spread = Spread::minutes(66, 120);

/// Fewer updates or nodes than this say too little about the next one.
pub const ENOUGH: usize = 5;

/// For a run whose input has no estimates. Open runs replay with these values.
impl Default for Estimates {
    fn default() -> Self {
        let (node, node_source) = node(None);
        let hop_source = format!(
            "{}: {}, from 74 updates elsewhere; one in four took longer, and a hop can't be stopped",
            Estimated::Hop.subject(),
            planned(MEASURED_HOP)
        );
        Self { hop: MEASURED_HOP, node, source: vec![hop_source, node_source], hop_nodes: None }
    }
}

impl Estimates {
    /// How long a pool takes to update its nodes. `max_unavailable` is a number or a percentage as
    /// in the pool; it is rounded as the machine config operator does, down and to at least one.
    pub fn pool(&self, nodes: u32, max_unavailable: &str) -> Spread {
        self.node.times(nodes.div_ceil(at_once(nodes, max_unavailable)).into())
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
        let node = Spread { p50_seconds, p90_seconds };
        let source = format!(
            "{}: {}, from {} nodes in earlier runs on this cluster",
            Estimated::Node.subject(),
            described(node),
            seconds.len()
        );
        self.set_node(node, source);
    }

    /// The vendor's figure for a hop follows the time of its nodes.
    pub fn set_node(&mut self, node: Spread, source: String) {
        self.node = node;
        if let Some(nodes) = self.hop_nodes {
            self.hop = vendors_hop(node, nodes);
            self.replace_source(Estimated::Hop, vendors_source(self.hop));
        }
        self.replace_source(Estimated::Node, source);
    }

    pub fn set_hop(&mut self, hop: Spread, source: String) {
        (self.hop, self.hop_nodes) = (hop, None);
        self.replace_source(Estimated::Hop, source);
    }

    fn replace_source(&mut self, subject: Estimated, line: String) {
        self.source.retain(|it| !subject.is_subject_of(it));
        self.source.push(line);
    }

    fn from_facts(history: &[HistoryEntry], platform: Option<&str>, hop_nodes: u32) -> Self {
        let (node, node_source) = node(platform);
        let figure = vendors_hop(node, hop_nodes);
        let own = own_hop(history, figure.p90_seconds);
        let hop_nodes = own.is_none().then_some(hop_nodes);
        let (hop, hop_source) = own.unwrap_or_else(|| (figure, vendors_source(figure)));
        Self { hop, node, source: vec![hop_source, node_source], hop_nodes }
    }
}

/// How many of a pool's nodes may be down.
pub fn at_once(nodes: u32, max_unavailable: &str) -> u32 {
    let written = max_unavailable.trim();
    let count = match written.strip_suffix('%') {
        Some(share) => share.parse().map_or(1, |share: u64| u64::from(nodes) * share / 100),
        None => written.parse().unwrap_or(1),
    };
    u32::try_from(count).unwrap_or(u32::MAX).max(1)
}

/// The size to which a pool of so many nodes may grow without a new approval: it may double, or gain
/// five nodes, whichever is more.
pub fn routine_size(nodes: u32) -> u32 {
    nodes.saturating_add(nodes.max(5))
}

/// The median time of a hop, on this cluster or else elsewhere.
pub fn usual_hop_seconds(history: &[HistoryEntry]) -> u64 {
    let own = own_hop(history, MEASURED_HOP.p90_seconds);
    own.map_or(MEASURED_HOP, |(hop, _)| hop).p50_seconds
}

/// The control plane's `nodes` reboot one after another, each in its median time.
fn vendors_hop(node: Spread, nodes: u32) -> Spread {
    let each = Spread { p90_seconds: node.p50_seconds, ..node };
    HOP_OPERATORS.plus(each.times(nodes.into()))
}

fn vendors_source(hop: Spread) -> String {
    format!(
        "{}: {}, which is the vendor's two hours and the reboots of its nodes; a hop may take \
         longer, and can't be stopped; {ENOUGH} past updates of this cluster would give it its own \
         estimate",
        Estimated::Hop.subject(),
        planned(hop)
    )
}

/// The estimate from the cluster's own updates, and its source. Their slowest quarter raises it to
/// no more than `cap_seconds`.
fn own_hop(history: &[HistoryEntry], cap_seconds: u64) -> Option<(Spread, String)> {
    // The oldest entry is the installation.
    let (_, updates) = history.split_last()?;
    let mut seconds: Vec<u64> = updates.iter().filter_map(seconds_of).collect();
    if seconds.len() < ENOUGH {
        return None;
    }
    seconds.sort_unstable();
    // A hop that was stuck for a day says nothing about the next one.
    let ordinary = rank(&seconds, 75).max(cap_seconds);
    let spread =
        Spread { p50_seconds: rank(&seconds, 50), p90_seconds: rank(&seconds, 90).min(ordinary) };
    let longer = seconds.iter().filter(|took| **took > spread.p90_seconds);
    let source = format!(
        "{}: {}, from {} past updates of this cluster; {} took longer, and a hop can't \
         be stopped",
        Estimated::Hop.subject(),
        planned(spread),
        seconds.len(),
        longer.count()
    );
    Some((spread, source))
}

fn planned(spread: Spread) -> String {
    let [usual, most] = [spread.p50_seconds, spread.p90_seconds].map(span);
    format!("{usual} (P50), planned with {most}")
}

/// The duration of a completed update; `None` for a superseded one.
fn seconds_of(entry: &HistoryEntry) -> Option<u64> {
    let took = entry.completion_time? - entry.started_time?;
    let completed = entry.state == HistoryState::Completed;
    u64::try_from(took.num_seconds()).ok().filter(|seconds| completed && *seconds > 0)
}

/// The nearest-rank percentile of sorted values; zero if empty.
fn rank(sorted: &[u64], of_hundred: usize) -> u64 {
    let index = (sorted.len() * of_hundred).div_ceil(100).saturating_sub(1);
    sorted.get(index).copied().unwrap_or_default()
}

/// The per-node estimate and its source. The p90 is halfway between the median and the sum of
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
        Some(_) | None => (Spread::minutes(18, 27), "unknown hardware, assumed to be bare metal"),
    };
    let platform = platform.map_or_default(|it| format!(" ({it})"));
    let source = format!(
        "{}: {} on {hardware}{platform}, measured elsewhere",
        Estimated::Node.subject(),
        described(spread)
    );
    (spread, source)
}

fn described(spread: Spread) -> String {
    format!("{} (P50), {} (P90)", span(spread.p50_seconds), span(spread.p90_seconds))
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
        vec![READ_VERSION, LIST_POOLS, on("get", CONFIG, "infrastructures").named("cluster")]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Estimates, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let infrastructure: Option<Infrastructure> = cx.world().get(None, "cluster").await?;
        let platform = infrastructure.as_ref().and_then(Infrastructure::platform);
        let pools: Vec<MachineConfigPool> = cx.world().list(&Query::default()).await?;
        let master = pools.iter().find(|pool| pool.name() == "master");
        let nodes = master.map_or(0, |pool| pool.status.machine_count.unsigned_abs());
        let history = &version.status.history;
        Ok(Estimates::from_facts(history, platform, nodes))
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
            let entries =
                minutes.iter().chain([&1]).map(|minutes| entry(*minutes, "Completed")).collect();
            assert_eq!(
                Estimates::from_facts(&history(entries), Some("AWS"), 3).hop,
                Spread::minutes(expect.0, expect.1),
                "{minutes:?}"
            );
        };
        check(&[], (81, 135));
        check(&[10, 20, 30, 40], (81, 135));
        check(&[50, 40, 30, 20, 10], (30, 50));
        check(&[10, 20, 30, 40, 50, 60, 70, 80, 90, 1000], (50, 90));
        check(&[60, 70, 80, 90, 1500], (80, 135));
        check(&[230, 240, 250, 260, 1500], (250, 260));
        let measured = [
            17, 20, 30, 30, 34, 36, 37, 39, 39, 40, 40, 43, 49, 52, 53, 54, 58, 60, 61, 63, 64, 64,
            65, 67, 67, 69, 70, 70, 70, 70, 72, 73, 73, 76, 76, 80, 80, 81, 84, 84, 87, 89, 90, 91,
            91, 94, 95, 97, 100, 104, 123, 123, 132, 136, 140, 157, 167, 181, 210, 247, 334, 366,
            374, 530, 542, 669, 887, 941, 1187, 1209, 1247, 1420, 1624, 3270,
        ];
        check(&measured, (80, 157));
    }

    #[test]
    fn a_hop_without_history_has_two_hours_and_the_time_of_each_of_its_nodes() {
        for (platform, nodes, given, (p50, p90)) in [
            ("AWS", 3, None, (81, 135)),
            ("BareMetal", 3, None, (120, 174)),
            ("BareMetal", 1, None, (84, 138)),
            ("AWS", 3, Some(Spread::minutes(20, 40)), (126, 180)),
        ] {
            let mut estimates = Estimates::from_facts(&[], Some(platform), nodes);
            if let Some(node) = given {
                estimates.set_node(node, Estimated::Node.given());
            }
            assert_eq!(estimates.hop, Spread::minutes(p50, p90), "{platform}");
            assert!(estimates.source[0].contains(&span(p90 * 60)));
        }
    }

    #[test]
    fn a_hop_that_a_person_gave_stays_when_the_time_of_a_node_changes() {
        let mut estimates = Estimates::from_facts(&[], Some("AWS"), 3);
        estimates.set_hop(Spread::minutes(90, 180), Estimated::Hop.given());
        estimates.set_node(Spread::minutes(20, 40), Estimated::Node.given());
        assert_eq!(estimates.hop, Spread::minutes(90, 180));
    }

    #[test]
    fn abandoned_and_unfinished_updates_are_ignored() {
        let mut entries: Vec<_> =
            [10, 20, 30, 40].map(|minutes| entry(minutes, "Completed")).into();
        entries.push(entry(5000, "Partial"));
        entries.push(json!({
            "state": "Completed",
            "startedTime": "2026-01-01T00:00:00Z",
            "version": "",
            "image": "x",
        }));
        entries.push(entry(1, "Completed"));
        assert_eq!(own_hop(&history(entries), 0), None);
    }

    #[test]
    fn a_pool_takes_as_many_rounds_as_its_nodes_need() {
        let estimates = Estimates { node: Spread::minutes(8, 10), ..Estimates::default() };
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
            let (spread, source) = node(platform);
            assert_eq!(spread, expect);
            assert!(source.contains(&format!(" on {said}, ")), "{source}");
        };
        check(Some("AWS"), Spread::minutes(5, 12), "cloud machines (AWS)");
        check(Some("VSphere"), Spread::minutes(6, 12), "virtual machines (VSphere)");
        check(Some("BareMetal"), Spread::minutes(18, 27), "bare metal (BareMetal)");
        check(
            Some("None"),
            Spread::minutes(18, 27),
            "unknown hardware, assumed to be bare metal (None)",
        );
        check(None, Spread::minutes(18, 27), "unknown hardware, assumed to be bare metal");
    }

    #[tokio::test(start_paused = true)]
    async fn estimates_are_read_from_the_cluster() {
        let server = FakeApiServer::healthy();
        let updates: Vec<_> =
            [60, 60, 60, 60, 90, 1].map(|minutes| entry(minutes, "Completed")).into();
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
