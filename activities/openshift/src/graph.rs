//! The update graph: which release may follow which, as the update service serves it.

mod exact;
pub mod hop;
pub mod risks;
pub mod saved;
pub mod service;

use std::collections::{BTreeMap, BTreeSet};

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::Channel;
use windlass_cluster::views::ConditionalRisk;
use windlass_common::release::{Minor, Release};
use windlass_input::InputError;
use windlass_input::limits::{self, GRAPH_RELEASES, count_text};

/// Error codes meaning that the update could not be looked up, not that it is invalid.
pub const UNREAD: [&str; 4] = ["no-graph", "no-list", "no-payload", "saved-graph"];

/// Releases and the edges between them.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct UpdateGraph {
    nodes: Vec<GraphNode>,
    edges: Vec<(usize, usize)>,
    conditional_edges: Vec<ConditionalEdges>,
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
struct GraphNode {
    version: Version,
    payload: String,
}

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
struct ConditionalEdges {
    edges: Vec<NamedEdge>,
    risks: Vec<ConditionalRisk>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
struct NamedEdge {
    from: String,
    to: String,
}

/// Which conditional edges may be used.
#[derive(Clone, Copy, Debug, Default)]
pub struct Allowed<'a> {
    /// Versions that the cluster recommends from its current release.
    pub judged: &'a [Version],
    /// Risks accepted by name; they apply to every hop.
    pub accepted: &'a [String],
}

/// A release that another one may be updated to.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Successor {
    pub release: Release,
    /// Empty for an unconditional edge.
    pub risks: Vec<ConditionalRisk>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Path {
    /// In order, excluding the starting release.
    pub releases: Vec<Release>,
    /// Skipped releases, with reasons.
    pub notes: Vec<String>,
}

/// Why no path exists, with advice.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NoPath {
    /// The cluster's release is not in the graph.
    #[error(
        "{from} is not in the channel's update graph; choose a channel that has it, or wait until \
         this one does"
    )]
    UnknownStart { from: Version },
    /// No edges lead to the target.
    #[error("there is no update path from {from} to {target}{advice}", advice = advice_text(.advice))]
    NoEdges { from: Version, target: Minor, advice: Vec<String> },
}

fn advice_text(advice: &[String]) -> String {
    if advice.is_empty() {
        return "; wait until the channel has one, or choose another channel".to_owned();
    }
    format!("; {}", advice.join("; "))
}

impl UpdateGraph {
    fn parse(json: &str) -> Result<Self, InputError> {
        let graph: Self = limits::GRAPH.json(json)?;
        if graph.nodes.len() > GRAPH_RELEASES {
            let most = format!("{} releases", count_text(GRAPH_RELEASES));
            return Err(limits::GRAPH.exceeded(&most));
        }
        Ok(graph)
    }

    /// Finds a path through each intermediate minor, choosing the newest release that leads on. The
    /// cluster's recommendations apply only to the first hop.
    pub fn path(
        &self,
        from: &Version,
        target: Minor,
        allowed: Allowed<'_>,
    ) -> Result<Path, NoPath> {
        let start =
            self.index_of(from).ok_or_else(|| NoPath::UnknownStart { from: from.clone() })?;
        let minors = Minor::of(from).path_to(target);
        let Some(found) = self.way(start, &minors, allowed, &mut BTreeSet::new()) else {
            return Err(NoPath::NoEdges {
                from: from.clone(),
                target,
                advice: self.advice(start, &minors, allowed),
            });
        };
        let mut notes =
            found.first().map_or_default(|first| self.passed_over(start, *first, allowed));
        let mut last = start;
        let mut judged = allowed.judged;
        for next in &found {
            notes.extend(self.overruled(last, *next, judged));
            (last, judged) = (*next, &[]);
        }
        Ok(Path { releases: found.into_iter().map(|index| self.release(index)).collect(), notes })
    }

    /// Every release that a release may be updated to, newest first.
    pub fn successors(&self, from: &Version) -> Vec<Successor> {
        let Some(start) = self.index_of(from) else {
            return Vec::new();
        };
        let successor = |(end, risks): (usize, Vec<&ConditionalRisk>)| Successor {
            release: self.release(end),
            risks: risks.into_iter().cloned().collect(),
        };
        let mut successors: Vec<Successor> =
            self.offers_from(start).into_iter().map(successor).collect();
        successors.sort_by(|a, b| b.release.version.cmp(&a.release.version));
        successors
    }

    /// Every release, whether an edge leads to it or not.
    pub fn releases(&self) -> impl Iterator<Item = Release> {
        (0..self.nodes.len()).map(|index| self.release(index))
    }

    /// Whether the graph has a release with exactly this payload. A tag tells only the version.
    pub fn has(&self, release: &Release) -> bool {
        let is_tag = !release.image.contains('@');
        self.releases().any(|node| {
            node.version == release.version && (is_tag || node.digest() == release.digest())
        })
    }

    pub fn risk_names(&self) -> BTreeSet<&str> {
        self.conditional_edges
            .iter()
            .flat_map(|group| &group.risks)
            .map(|risk| risk.name.as_str())
            .collect()
    }

    /// One release per minor, each reachable from the previous one; `None` if `minors` is empty.
    /// The releases in `tried` have led nowhere.
    fn way(
        &self,
        start: usize,
        minors: &[Minor],
        allowed: Allowed<'_>,
        tried: &mut BTreeSet<usize>,
    ) -> Option<Vec<usize>> {
        let (first, rest) = minors.split_first()?;
        let later = Allowed { judged: &[], ..allowed };
        self.next(start, *first, allowed).into_iter().find_map(|next| {
            let onward = if rest.is_empty() {
                Vec::new()
            } else if tried.insert(next) {
                self.way(next, rest, later, tried)?
            } else {
                return None;
            };
            Some([vec![next], onward].concat())
        })
    }

    /// The successors of a release within a minor, newest first.
    fn next(&self, from: usize, minor: Minor, allowed: Allowed<'_>) -> Vec<usize> {
        let usable = |(end, risks): &(usize, Vec<&ConditionalRisk>)| {
            allowed.judged.contains(&self.nodes[*end].version)
                || risks.iter().all(|risk| allowed.accepted.contains(&risk.name))
        };
        let usable = self.offers_from(from).into_iter().filter(usable).map(|(end, _)| end);
        let mut next: Vec<usize> = usable.filter(|end| self.minor(*end) == Some(minor)).collect();
        next.sort_by(|a, b| self.nodes[*b].version.cmp(&self.nodes[*a].version));
        next
    }

    /// The releases and risks that the cluster-version operator offers from a release. An edge that
    /// is both plain and conditional counts as conditional; one in several groups is dropped.
    fn offers_from(&self, from: usize) -> BTreeMap<usize, Vec<&ConditionalRisk>> {
        let plain =
            self.edges.iter().filter(|(begin, end)| *begin == from && *end < self.nodes.len());
        let mut offers: BTreeMap<usize, Vec<&ConditionalRisk>> =
            plain.map(|(_, end)| (*end, Vec::new())).collect();
        let name = self.nodes.get(from).map_or_default(|node| node.version.to_string());
        let mut conditional: BTreeMap<usize, Vec<&[ConditionalRisk]>> = BTreeMap::new();
        for group in &self.conditional_edges {
            for edge in group.edges.iter().filter(|edge| edge.from == name) {
                if let Some(end) = edge.to.parse().ok().and_then(|version| self.index_of(&version))
                {
                    conditional.entry(end).or_default().push(&group.risks);
                }
            }
        }
        for (end, groups) in conditional {
            match groups.as_slice() {
                [risks] => drop(offers.insert(end, risks.iter().collect())),
                _ => drop(offers.remove(&end)),
            }
        }
        offers
    }

    /// Newer releases of the first hop that were not chosen because their edges carry risks.
    fn passed_over(&self, from: usize, chosen: usize, allowed: Allowed<'_>) -> Vec<String> {
        let minor = self.minor(chosen);
        let chosen = &self.nodes[chosen].version;
        let mut risky: Vec<(&Version, Vec<&str>)> = Vec::new();
        for (end, risks) in self.offers_from(from) {
            let version = &self.nodes[end].version;
            let open = risks.iter().filter(|risk| !allowed.accepted.contains(&risk.name));
            let open: Vec<&str> = open.map(|risk| risk.name.as_str()).collect();
            if self.minor(end) == minor
                && version > chosen
                && !allowed.judged.contains(version)
                && !open.is_empty()
            {
                risky.push((version, open));
            }
        }
        risky.sort_unstable();
        let note = |(version, risks): (&Version, Vec<&str>)| {
            format!(
                "{version} is newer than {chosen} but has a known risk for some clusters ({})",
                risks.join(", ")
            )
        };
        risky.into_iter().map(note).collect()
    }

    /// A note if an edge is used only because its risks were accepted.
    fn overruled(&self, from: usize, to: usize, judged: &[Version]) -> Option<String> {
        let version = &self.nodes.get(to)?.version;
        let risks = self
            .offers_from(from)
            .remove(&to)
            .filter(|risks| !risks.is_empty() && !judged.contains(version))?;
        let names: Vec<&str> = risks.iter().map(|risk| risk.name.as_str()).collect();
        Some(format!("{version} is used, with its risks accepted by name ({})", names.join(", ")))
    }

    /// A later patch release of the current minor may have the missing path, or risks may close it.
    fn advice(&self, start: usize, minors: &[Minor], allowed: Allowed<'_>) -> Vec<String> {
        let Some(here) = self.minor(start) else {
            return Vec::new();
        };
        let later = Allowed { judged: &[], ..allowed };
        let mut tried = BTreeSet::new();
        let nearer = self
            .next(start, here, allowed)
            .into_iter()
            .find(|near| self.way(*near, minors, later, &mut tried).is_some());
        let update = nearer.map(|near| {
            format!("update to {} first; there is a path from there", self.nodes[near].version)
        });
        let risks = self.fewest_risks(start, minors, allowed);
        let accept = risks.map(|it| risks::advice(it.into_values()));
        update.into_iter().chain(accept).collect()
    }

    fn index_of(&self, version: &Version) -> Option<usize> {
        self.nodes.iter().position(|node| node.version == *version)
    }

    fn minor(&self, index: usize) -> Option<Minor> {
        self.nodes.get(index).map(|node| Minor::of(&node.version))
    }

    fn release(&self, index: usize) -> Release {
        let node = &self.nodes[index];
        Release { version: node.version.clone(), image: node.payload.clone() }
    }
}

pub struct GraphQuery<'a> {
    pub channel: &'a Channel,
    /// The payload architecture that the cluster reports, or else its nodes'.
    pub architecture: String,
    pub from: &'a Release,
}

impl GraphQuery<'_> {
    /// In channel names, versions and architectures, only `+` needs escaping.
    fn text(&self, architecture: &str) -> String {
        let version = self.from.version.to_string().replace('+', "%2B");
        format!("channel={}&arch={architecture}&version={version}", self.channel)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    pub(super) fn graph(
        nodes: &[&str],
        edges: &[(&str, &str)],
        conditional: &[(&str, &str, &str)],
    ) -> UpdateGraph {
        let at = |version: &str| nodes.iter().position(|node| *node == version).unwrap();
        let conditional: Vec<Value> = conditional
            .iter()
            .map(|(from, to, risk)| {
                json!({
                    "edges": [{"from": from, "to": to}],
                    "risks": [{"name": risk, "url": "u", "message": "m", "matchingRules": []}],
                })
            })
            .collect();
        serde_json::from_value(json!({
            "version": 1,
            "nodes": nodes.iter().map(|node| json!({"version": node, "payload": format!("r@sha256:{node}"), "metadata": {}})).collect::<Vec<_>>(),
            "edges": edges.iter().map(|(from, to)| [at(from), at(to)]).collect::<Vec<_>>(),
            "conditionalEdges": conditional,
        }))
        .unwrap()
    }

    const NODES: [&str; 8] =
        ["4.16.20", "4.16.30", "4.17.9", "4.17.12", "4.17.13", "4.18.1", "4.18.5", "4.18.4"];

    fn assert_path(
        edges: &[(&str, &str)],
        conditional: &[(&str, &str, &str)],
        judged: &[&str],
        expect: Result<&str, &str>,
    ) {
        let judged: Vec<Version> = judged.iter().map(|version| version.parse().unwrap()).collect();
        let allowed = Allowed { judged: &judged, accepted: &["SlowDisk".to_owned()] };
        let outcome = graph(&NODES, edges, conditional).path(
            &"4.16.20".parse().unwrap(),
            "4.18".parse().unwrap(),
            allowed,
        );
        let shown = outcome.map(|path| {
            let releases: Vec<String> =
                path.releases.iter().map(|release| release.version.to_string()).collect();
            [releases, path.notes.iter().map(|note| format!("[{note}]")).collect()]
                .concat()
                .join(" ")
        });
        assert_eq!(shown.as_deref().map_err(ToString::to_string), expect.map_err(str::to_owned));
    }

    #[test]
    fn picks_newest_first_hop_that_reaches_the_target() {
        let plain = [
            ("4.16.20", "4.17.9"),
            ("4.16.20", "4.17.12"),
            ("4.17.9", "4.18.1"),
            ("4.17.12", "4.18.4"),
            ("4.17.12", "4.18.5"),
        ];
        assert_path(&plain, &[], &[], Ok("4.17.12 4.18.5"));
        assert_path(&plain[..3], &[], &[], Ok("4.17.9 4.18.1"));
        let risky = [("4.16.20", "4.17.13", "SlowBoot")];
        let onward = [plain.as_slice(), &[("4.17.13", "4.18.5")]].concat();
        assert_path(
            &onward,
            &risky,
            &[],
            Ok("4.17.12 4.18.5 [4.17.13 is newer than 4.17.12 but has a known risk for some \
                 clusters (SlowBoot)]"),
        );
        assert_path(&onward, &risky, &["4.17.13"], Ok("4.17.13 4.18.5"));
        let accepted = [("4.16.20", "4.17.13", "SlowDisk"), ("4.17.13", "4.18.4", "SlowDisk")];
        assert_path(
            &plain,
            &accepted,
            &[],
            Ok("4.17.13 4.18.4 [4.17.13 is used, with its risks accepted by name (SlowDisk)] \
                 [4.18.4 is used, with its risks accepted by name (SlowDisk)]"),
        );
        // Both plain and conditional: the risk counts.
        let both = [
            ("4.16.20", "4.17.13"),
            ("4.17.13", "4.18.5"),
            ("4.16.20", "4.17.9"),
            ("4.17.9", "4.18.1"),
        ];
        assert_path(
            &both,
            &risky,
            &[],
            Ok("4.17.9 4.18.1 [4.17.13 is newer than 4.17.9 but has a known risk for some \
                 clusters (SlowBoot)]"),
        );
    }

    #[test]
    fn missing_path_is_reported_with_advice() {
        assert_path(
            &[("4.16.20", "4.17.9")],
            &[],
            &[],
            Err(
                "there is no update path from 4.16.20 to 4.18; wait until the channel has one, or \
                 choose another channel",
            ),
        );
        assert_path(
            &[("4.16.20", "4.16.30"), ("4.16.30", "4.17.12"), ("4.17.12", "4.18.5")],
            &[],
            &[],
            Err("there is no update path from 4.16.20 to 4.18; update to 4.16.30 first; there is \
                 a path from there"),
        );
    }

    #[test]
    fn the_fewest_risks_that_open_a_path_are_named() {
        let risky = [
            ("4.16.20", "4.17.13", "SlowBoot"),
            ("4.17.13", "4.18.5", "SlowDisk"),
            ("4.16.20", "4.17.9", "Judged"),
            ("4.17.9", "4.18.1", "LostMetrics"),
        ];
        let graph = graph(&NODES, &[], &risky);
        let path = |accepted: &[String]| {
            let judged = &[Version::new(4, 17, 9)];
            graph.path(&Version::new(4, 16, 20), Minor::new(4, 18), Allowed { judged, accepted })
        };
        let refusal = path(&[]).unwrap_err().to_string();
        assert!(refusal.contains("\nLostMetrics: m u\n"), "{refusal}");
        let (_, advised) = refusal.split_once("--accept-risk ").unwrap();
        assert_eq!(path(&[advised.to_owned()]).unwrap().releases.len(), 2);
    }

    /// upstream: `edge-in-two-groups`
    #[test]
    fn an_edge_in_two_groups_is_never_offered() {
        let twice = [
            ("4.16.20", "4.17.9", "SlowBoot"),
            ("4.16.20", "4.17.9", "SlowDisk"),
            ("4.16.20", "4.17.12", "SlowDisk"),
        ];
        let graph = graph(&NODES, &[("4.16.20", "4.17.9")], &twice);
        let successors = graph.successors(&"4.16.20".parse().unwrap());
        let shown: Vec<String> =
            successors.iter().map(|successor| successor.release.title()).collect();
        assert_eq!(shown, ["4.17.12"]);
    }

    /// upstream: `releases-after-4.22`
    #[test]
    fn a_path_leads_over_two_minors_to_5_2() {
        let nodes = ["4.22.9", "5.0.4", "5.0.6", "5.1.3", "5.2.1"];
        let edges =
            [("4.22.9", "5.0.4"), ("4.22.9", "5.0.6"), ("5.0.4", "5.1.3"), ("5.1.3", "5.2.1")];
        let path = graph(&nodes, &edges, &[]).path(
            &"4.22.9".parse().unwrap(),
            "5.2".parse().unwrap(),
            Allowed::default(),
        );
        let shown: Vec<String> = path.unwrap().releases.iter().map(Release::title).collect();
        assert_eq!(shown, ["5.0.4", "5.1.3", "5.2.1"]);
    }

    #[test]
    fn a_release_outside_the_graph_is_named() {
        let graph = graph(&["4.17.9"], &[], &[]);
        let error = graph
            .path(&"4.16.20".parse().unwrap(), "4.18".parse().unwrap(), Allowed::default())
            .unwrap_err();
        assert_eq!(
            error.to_string(),
            "4.16.20 is not in the channel's update graph; choose a channel that has it, or wait \
             until this one does"
        );
    }

    #[test]
    fn dangling_edge_is_ignored() {
        let broken: UpdateGraph = serde_json::from_value(
            json!({"nodes": [{"version": "4.16.20", "payload": "p"}], "edges": [[0, 7]]}),
        )
        .unwrap();
        assert!(
            broken
                .path(&"4.16.20".parse().unwrap(), "4.18".parse().unwrap(), Allowed::default())
                .is_err()
        );
    }
}
