//! Which releases to mirror: an update's path, the given digests, or what a disk has.

use std::fmt;
use std::str::FromStr;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{ClusterVersion, Node};
use windlass_cluster::{Channel, Cluster, Query};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::parse;
use windlass_common::rbac::{Permission, READ_GRAPH};
use windlass_common::release::{Minor, Release, present};
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::graph::hop::architecture;
use windlass_openshift::graph::{Allowed, GraphQuery, Path, UpdateGraph, saved, service};
use windlass_openshift::preflight::{CheckIds, PlanFindings};
use windlass_openshift::registry::Image;

use crate::disk::MirrorDisk;
use crate::{MIRROR_CHECKS, bad_source};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MirrorTarget {
    /// The newest release that is one hop away.
    Latest,
    Minor(Minor),
    Version(Version),
}

impl FromStr for MirrorTarget {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if text.eq_ignore_ascii_case("latest") {
            return Ok(Self::Latest);
        }
        let exact = parse::version(text).map(Self::Version);
        exact.or_else(|_| parse::minor(text).map(Self::Minor))
    }
}

impl fmt::Display for MirrorTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Latest => f.write_str("the newest release"),
            Self::Minor(minor) => minor.fmt(f),
            Self::Version(version) => version.fmt(f),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PathQuery {
    pub to: MirrorTarget,
    /// The release and the architecture to start from, in place of the cluster's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<(Version, String)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub channel: Option<Channel>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accepted_risks: Vec<String>,
    /// The vendor's if absent. The cluster's own knows only what is mirrored already.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upstream: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub graphs: Vec<String>,
}

pub(crate) struct ChannelGraph {
    pub(crate) graph: UpdateGraph,
    pub(crate) channel: Channel,
    from: Version,
    /// The conditional updates that the cluster recommends.
    judged: Vec<Version>,
}

impl PathQuery {
    pub(crate) async fn read_graph(
        &self,
        cluster: &Cluster,
    ) -> Result<ChannelGraph, ActivityError> {
        let mut own = String::new();
        let mut judged = Vec::new();
        let (from, architecture) = if let Some((version, architecture)) = self.from.clone() {
            let image = String::new();
            (Release { version, image }, architecture)
        } else {
            let version: ClusterVersion = cluster.must_get(None, "version").await?;
            let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
            own.clone_from(&version.spec.channel);
            judged
                .extend(version.recommended().filter_map(|it| it.version.parse::<Version>().ok()));
            (present(&version)?, architecture(&version, &nodes))
        };
        let channel = self.channel.clone();
        let channel = channel.unwrap_or_else(|| self.to.channel(Minor::of(&from.version), &own));
        let (graph, _) = if self.graphs.is_empty() {
            let query = GraphQuery { channel: &channel, architecture, from: &from };
            let read = service::fetch(cluster, self.upstream.as_deref(), &query).await;
            read.map_err(|why| {
                let advice = "pass a saved graph with --graph, or the releases with --to-image";
                ActivityError::permanent("no-graph", format!("{why}; {advice}"))
            })?
        } else {
            saved::read(&self.graphs, &from).await?
        };
        Ok(ChannelGraph { graph, channel, from: from.version, judged })
    }

    /// The start, and then each hop. An old release may need a patch update first.
    fn resolve(&self, read: &ChannelGraph) -> Result<Path, String> {
        self.resolve_from(read, &read.from, &self.to).or_else(|why| {
            let patch = MirrorTarget::Minor(Minor::of(&read.from));
            let first = self.resolve_from(read, &read.from, &patch)?.releases;
            let [start, patch] = &first[..] else {
                return Err(why);
            };
            let rest = self.resolve_from(read, &patch.version, &self.to);
            let mut whole = rest.map_err(|_| why)?;
            whole.releases.insert(0, start.clone());
            Ok(whole)
        })
    }

    fn resolve_from(
        &self,
        read: &ChannelGraph,
        from: &Version,
        to: &MirrorTarget,
    ) -> Result<Path, String> {
        let graph = &read.graph;
        let allowed = Allowed {
            judged: if *from == read.from { &read.judged } else { &[] },
            accepted: &self.accepted_risks,
        };
        let Some(start) = graph.releases().find(|it| it.version == *from) else {
            return Err(format!("{from} is not in the graph; choose a --channel with it"));
        };
        let along = |minor: Minor| {
            minor.refuse_twin(from)?;
            graph.without_twin_of(minor).path(from, minor, allowed).map_err(|it| it.to_string())
        };
        let next = |after: &Version, fits: &dyn Fn(&Version) -> bool| {
            let offers = graph.successors(after).into_iter().filter(|offer| {
                after == from && allowed.judged.contains(&offer.release.version)
                    || offer.risks.iter().all(|risk| allowed.accepted.contains(&risk.name))
            });
            offers.map(|it| it.release).find(|it| fits(&it.version))
        };
        let here = Minor::of(from);
        let mut path = Path { releases: Vec::new(), notes: Vec::new() };
        match to {
            MirrorTarget::Minor(minor) if !minor.has(from) => path = along(*minor)?,
            MirrorTarget::Minor(_) => path.releases.extend(next(from, &|it| here.has(it))),
            MirrorTarget::Latest => path.releases.extend(next(from, &|_| true)),
            MirrorTarget::Version(version) if version == from => {}
            MirrorTarget::Version(version) => {
                if let [.., before, _] = here.path_to(Minor::of(version))[..] {
                    path = along(Minor::of(version)).or_else(|_| along(before))?;
                    path.releases.retain(|it| Minor::of(&it.version) <= before);
                }
                let after = path.releases.last().map_or(from, |it| &it.version);
                let last = next(after, &|it| it == version).ok_or_else(|| {
                    format!(
                        "{version} is not recommended after {after}; choose another release, or \
                         accept its risks with --accept-risk"
                    )
                })?;
                path.releases.push(last);
            }
        }
        path.releases.insert(0, start);
        Ok(path)
    }
}

impl MirrorTarget {
    /// The cluster's own channel if that reaches the target.
    fn channel(&self, here: Minor, own: &str) -> Channel {
        let target = match self {
            Self::Latest => here,
            Self::Minor(minor) => *minor,
            Self::Version(version) => Minor::of(version),
        };
        let reach = own.rsplit_once('-').and_then(|it| it.1.parse::<Minor>().ok());
        Channel::new(if here.hops_to(target) > Some(1) && target.is_eus() {
            format!("eus-{target}")
        } else if reach.is_some_and(|reach| reach.channel_reaches(target)) {
            own.to_owned()
        } else {
            format!("stable-{target}")
        })
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ReleaseChoice {
    Path(PathQuery),
    Images(Vec<Image>),
    /// All that this directory has.
    Disk(String),
}

/// Pins the releases by digest.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindReleases {
    pub choice: ReleaseChoice,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReleaseList {
    pub images: Vec<Image>,
    /// Set if they are a path in this channel.
    pub channel: Option<Channel>,
    pub findings: PlanFindings,
}

impl ClusterActivity for FindReleases {
    card!("find-releases", Observe);
    const PLANNING: Planning<Self> = Planning::Report(|list: &mut ReleaseList| &mut list.findings);
    type Output = ReleaseList;

    fn summary(&self) -> String {
        match &self.choice {
            ReleaseChoice::Path(path) => format!("resolve the update path to {}", path.to),
            ReleaseChoice::Images(_) => "pin the given releases".to_owned(),
            ReleaseChoice::Disk(dir) => format!("read the index in {dir}"),
        }
    }

    fn permissions() -> Vec<Permission> {
        READ_GRAPH.to_vec()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(5))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ReleaseList, ActivityError> {
        let (mut images, channel, notes) = match self.choice {
            ReleaseChoice::Images(images) => (images, None, Vec::new()),
            ReleaseChoice::Disk(dir) => {
                let index = MirrorDisk::at(&dir).index()?;
                (index.releases, index.channel, Vec::new())
            }
            ReleaseChoice::Path(query) => {
                let read = query.read_graph(cx.world()).await?;
                let path = query.resolve(&read).map_err(|why| {
                    let message = format!("channel {}: {why}", read.channel);
                    ActivityError::permanent("no-path", message)
                })?;
                let images = path.releases.iter().map(|it| it.image.parse());
                let images: Result<Vec<Image>, String> = images.collect();
                (images.map_err(bad_source)?, Some(read.channel), path.notes)
            }
        };
        let mut seen = std::collections::BTreeSet::new();
        images.retain(|image| seen.insert(image.digest.clone()));
        let digests: Vec<&str> = images.iter().map(|it| it.digest.as_str()).collect();
        let mut findings = MIRROR_CHECKS.findings(&[], &CheckIds::new(), &notes, "");
        // The check of the copy says what passed.
        findings.checks.remove(0);
        Ok(ReleaseList {
            findings: findings.pin("the list of releases", digests.join(" ")),
            images,
            channel,
        })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn resolve(to: &str, accepted: &[&str]) -> Result<String, String> {
        let versions = ["4.16.1", "4.16.2", "4.17.1", "4.17.2", "4.18.1", "4.18.2", "4.17.3"];
        let graph = json!({
            "nodes": versions.map(|version| json!({"version": version, "payload": ""})),
            "edges": [[0, 1], [0, 2], [2, 4], [2, 5], [3, 5], [1, 6]],
            "conditionalEdges": [{"edges": [{"from": "4.16.1", "to": "4.17.2"}],
                "risks": [{"name": "Slow"}]}],
        });
        let read = ChannelGraph {
            graph: serde_json::from_value(graph).unwrap(),
            channel: "eus-4.18".into(),
            from: "4.16.1".parse().unwrap(),
            judged: Vec::new(),
        };
        let query = json!({"to": to.parse::<MirrorTarget>()?, "accepted_risks": accepted});
        let query: PathQuery = serde_json::from_value(query).unwrap();
        let titles: Vec<_> = query.resolve(&read)?.releases.iter().map(Release::title).collect();
        Ok(titles.join(" "))
    }

    #[test]
    fn a_path_has_its_start_and_avoids_risks_that_were_not_accepted() {
        for (to, accepted, path) in [
            ("4.18", &[][..], "4.16.1 4.17.1 4.18.2"),
            ("4.18", &["Slow"], "4.16.1 4.17.2 4.18.2"),
            ("4.18.1", &[], "4.16.1 4.17.1 4.18.1"),
            ("4.17.2", &["Slow"], "4.16.1 4.17.2"),
            ("4.17.3", &[], "4.16.1 4.16.2 4.17.3"),
            ("4.16", &[], "4.16.1 4.16.2"),
            ("4.16.1", &[], "4.16.1"),
            ("latest", &[], "4.16.1 4.17.1"),
        ] {
            assert_eq!(resolve(to, accepted).as_deref(), Ok(path), "{to}");
        }
        assert!(resolve("4.17.2", &[]).unwrap_err().contains("--accept-risk"));
        assert!(resolve("4.15", &[]).unwrap_err().contains("no update path"));
    }

    #[test]
    fn the_channel_is_the_clusters_unless_that_ends_before_the_target() {
        let channel = |to: &str, own: &str| {
            let to: MirrorTarget = to.parse().unwrap();
            to.channel(Minor::new(4, 16), own).to_string()
        };
        assert_eq!(channel("4.18", "stable-4.18"), "eus-4.18");
        assert_eq!(channel("4.17.3", "fast-4.17"), "fast-4.17");
        assert_eq!(channel("4.17.3", "fast-4.16"), "stable-4.17");
        assert_eq!(channel("latest", ""), "stable-4.16");
    }

    /// upstream: `releases-after-4.22`
    #[test]
    fn a_target_keeps_the_major_version_that_was_typed() {
        let nodes = ["4.22.8", "4.23.2", "5.0.3"].map(|it| json!({"version": it, "payload": ""}));
        let read = ChannelGraph {
            graph: serde_json::from_value(json!({"nodes": nodes, "edges": [[0, 1], [0, 2]]}))
                .unwrap(),
            channel: "stable-5.0".into(),
            from: Version::new(4, 22, 8),
            judged: Vec::new(),
        };
        for (to, release) in [("4.23", "4.23.2"), ("5.0", "5.0.3")] {
            let target: MirrorTarget = to.parse().unwrap();
            let channel = target.channel(Minor::new(4, 22), "stable-5.0");
            assert_eq!(channel.to_string(), format!("stable-{to}"));
            let query: PathQuery = serde_json::from_value(json!({"to": target})).unwrap();
            assert_eq!(query.resolve(&read).unwrap().releases[1].title(), release);
        }
    }
}
