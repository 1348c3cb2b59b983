//! The update service: releases, channels and the edges between them.

pub mod payload;

use semver::Version;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::releases::RELEASES;
use payload::ReleasePayload;

/// The update service's graph.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct UpdateGraph {
    pub releases: Vec<Release>,
    /// Every update that it offers, conditional ones included.
    pub edges: Vec<Edge>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// Its version, e.g. `4.17.11`.
    pub version: String,
    /// The channels that carry it.
    pub channels: Vec<String>,
    /// Whether this is the multi-arch payload rather than the amd64 one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub multi: bool,
    /// `None` unless a simulated registry has its image.
    #[serde(skip)]
    pub published: Option<PublishedRelease>,
}

/// What a release's image depends on, and where it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishedRelease {
    /// The versions that update to it.
    pub(crate) previous: Vec<String>,
    pub repository: &'static str,
}

/// An offered update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Edge {
    pub from: String,
    pub to: String,
    /// Known risks; any makes the update conditional.
    #[serde(default)]
    pub risks: Vec<Risk>,
}

/// A known risk of an update.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Risk {
    /// Its name, in CamelCase.
    pub name: String,
    /// The possible impact.
    pub message: String,
    /// Where to read more.
    pub url: String,
    pub applies: Applies,
}

/// Whether a risk applies to this cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Applies {
    Yes,
    No,
    /// The risk's query could not be evaluated.
    Unknown,
}

impl Release {
    /// A release for amd64 that no channel carries.
    pub fn unlisted(version: &str) -> Self {
        Self { version: version.to_owned(), channels: vec![], multi: false, published: None }
    }

    /// The pull spec, pinned by digest. Unless it is published, the digest is invented from the
    /// version and the payload's architecture.
    pub fn image(&self) -> String {
        if let Some((published, payload)) = self.published.as_ref().zip(ReleasePayload::of(self)) {
            return format!("{}@{}", published.repository, payload.digest());
        }
        let of_all = if self.multi { "+multi" } else { "" };
        let hash = blake3::hash(format!("{}{of_all}", self.version).as_bytes()).to_hex();
        format!("{RELEASES}@sha256:{hash}")
    }

    /// The payload's architecture, as the version operator spells it.
    pub fn architecture(&self) -> &'static str {
        if self.multi { "Multi" } else { "amd64" }
    }

    /// The advisory.
    pub fn url(&self) -> String {
        let hash = blake3::hash(self.version.as_bytes());
        let [a, b, ..] = *hash.as_bytes();
        format!(
            "https://access.redhat.com/errata/RHBA-2025:{}",
            1000 + u32::from(a) * 31 + u32::from(b)
        )
    }

    /// As `status.desired` of a ClusterVersion shows it.
    pub fn to_value(&self) -> Value {
        json!({
            "version": self.version,
            "image": self.image(),
            "url": self.url(),
            "channels": self.channels,
        })
    }

    /// The same, as written by this minor release's version operator. Newer ones flag a multi-arch
    /// payload.
    pub fn reported_by(&self, running: u64) -> Value {
        let mut value = self.to_value();
        if self.multi && running >= REPORTS_ARCHITECTURE_SINCE {
            value["architecture"] = json!("Multi");
        }
        value
    }

    /// The parsed version; `0.0.0` if invalid.
    pub fn semver(&self) -> Version {
        parse(&self.version)
    }

    /// The ordinal of its minor release.
    pub fn ordinal(&self) -> u64 {
        ordinal(&self.semver())
    }

    /// Its kubelet version.
    pub fn kubelet(&self) -> String {
        let v = self.semver();
        let hash = blake3::hash(self.version.as_bytes()).to_hex();
        format!("v1.{}.{}+{}", kubernetes(ordinal(&v)), 4 + v.patch / 3, &hash[..7])
    }

    /// Its OS image, as nodes report it.
    pub fn os_image(&self) -> String {
        let v = self.semver();
        format!(
            "Red Hat Enterprise Linux CoreOS 4{}.94.2025{:02}{:02}0812-0",
            v.minor,
            1 + v.patch % 12,
            1 + (v.patch * 7) % 28
        )
    }
}

/// The first minor release whose ClusterVersion reports release architectures.
const REPORTS_ARCHITECTURE_SINCE: u64 = 21;

pub(crate) const COMPONENTS: [&str; 11] = [
    "cluster-kube-apiserver-operator",
    "coredns",
    "etcd",
    "hyperkube",
    "installer",
    "machine-config-operator",
    "multus-cni",
    "ovn-kubernetes",
    "prometheus-node-exporter",
    "rhel-coreos",
    "tests",
];

/// The components in a release image's list, each with its pull spec.
pub fn release_images(release_image: &str) -> Vec<(&'static str, String)> {
    if let Some(payload) = ReleasePayload::with_digest(digest(release_image)) {
        return payload.references();
    }
    let image = |name: &'static str| {
        let hash = blake3::hash(format!("{}/{name}", digest(release_image)).as_bytes()).to_hex();
        let image = format!("quay.io/openshift-release-dev/ocp-v4.0-art-dev@sha256:{hash}");
        (name, image)
    };
    COMPONENTS.map(image).into()
}

/// The digest of a pull spec, `sha256:…`, or the whole spec if it has none.
pub fn digest(image: &str) -> &str {
    image.rsplit_once('@').map_or(image, |(_, digest)| digest)
}

/// Upper bound on version components, since successor versions are computed from them.
const LARGEST_NUMBER: u64 = 1_000_000;

/// Parses a release version; `None` if invalid.
pub fn release(version: &str) -> Option<Version> {
    Version::parse(version).ok().filter(|v| v.major.max(v.minor).max(v.patch) <= LARGEST_NUMBER)
}

/// The 4.x minor release equivalent to 5.0.
const LAST_MINOR_OF_4: u64 = 23;

/// A minor release's position across majors: `y` for 4.y, continuing from 23 for 5.0 (an alias of
/// 4.23).
pub fn ordinal(version: &Version) -> u64 {
    if version.major > 4 { LAST_MINOR_OF_4 + version.minor } else { version.minor }
}

/// The names of the minor release with this ordinal.
fn names(ordinal: u64) -> Vec<String> {
    let of_4 = (ordinal <= LAST_MINOR_OF_4).then(|| format!("4.{ordinal}"));
    let of_5 = ordinal.checked_sub(LAST_MINOR_OF_4).map(|minor| format!("5.{minor}"));
    of_4.into_iter().chain(of_5).collect()
}

/// The minor release's name; the newer one if it has two.
pub fn name_of(ordinal: u64) -> String {
    names(ordinal).pop().unwrap_or_default()
}

/// Whether the minor release has extended support: even 4.x releases, then 5.2, 5.5, 5.8.
fn is_extended(ordinal: u64) -> bool {
    ordinal.checked_sub(LAST_MINOR_OF_4).map_or(ordinal.is_multiple_of(2), |minor| minor % 3 == 2)
}

/// The first minor release with extended support after this one.
pub fn next_extended(ordinal: u64) -> u64 {
    let mut later = ordinal + 1..=ordinal + 3;
    later.find(|minor| is_extended(*minor)).unwrap_or(ordinal)
}

/// The Kubernetes minor version of this minor release.
pub fn kubernetes(ordinal: u64) -> u64 {
    ordinal + 13
}

/// Parses a version; `0.0.0` if invalid.
pub fn parse(version: &str) -> Version {
    release(version).unwrap_or(Version::new(0, 0, 0))
}

impl UpdateGraph {
    /// A realistic graph around `from`: several patch releases of each minor up to the next EUS
    /// release, a dead-end newest release of the next minor, and conditional edges whose risk
    /// applies, does not, or cannot be evaluated.
    pub fn eus(from: &str) -> Self {
        let v = parse(from);
        let first = ordinal(&v);
        let z = v.patch;
        let last = if is_extended(first) { next_extended(first) } else { first + 2 };
        let mut releases = vec![];
        for minor in first..=last {
            let patches = match minor - first {
                0 => vec![z.saturating_sub(6), z.saturating_sub(3), z, z + 2, z + 4],
                1 => vec![7, 9, 10, 11, 12],
                _ => vec![1, 3, 5, 6],
            };
            // The cluster's own release keeps its name.
            let named = if minor == first {
                vec![format!("{}.{}", v.major, v.minor)]
            } else {
                names(minor)
            };
            for (name, patch) in
                named.iter().flat_map(|name| patches.iter().map(move |patch| (name, patch)))
            {
                releases.push(Release {
                    channels: channels(minor, last),
                    ..Release::unlisted(&format!("{name}.{patch}"))
                });
            }
        }
        // Prereleases have their own versions, such as 4.17.0-rc.2.
        if release(from).is_some() {
            releases.push(Release { channels: channels(first, last), ..Release::unlisted(from) });
        }
        releases.sort_by_key(Release::semver);
        releases.dedup_by(|a, b| a.version == b.version);
        let mut graph = Self { releases, edges: vec![] };
        graph.connect(first, z);
        graph
    }

    /// Replaces what follows the minor release `from` by another EUS update, which each release of
    /// `from` can take.
    pub(crate) fn continue_from(&mut self, from: u64) {
        self.releases.retain(|it| it.ordinal() <= from);
        self.edges.retain(|it| ordinal(&parse(&it.to)) <= from);
        let start = format!("{}.0", name_of(from));
        let later = Self::eus(&start);
        let is_later = |version: &str| ordinal(&parse(version)) > from;
        let onward = later.edges.iter().filter(|it| is_later(&it.to));
        for release in self.releases.iter_mut().filter(|it| it.ordinal() == from) {
            release.channels = channels(from, next_extended(from));
            let first_hops = onward.clone().filter(|it| it.from == start);
            self.edges
                .extend(first_hops.map(|it| Edge { from: release.version.clone(), ..it.clone() }));
        }
        self.edges.extend(onward.filter(|it| is_later(&it.from)).cloned());
        let releases = later.releases.iter().filter(|it| is_later(&it.version));
        self.releases.extend(releases.cloned());
    }

    fn connect(&mut self, first: u64, z: u64) {
        let versions: Vec<Version> = self.releases.iter().map(Release::semver).collect();
        for from in &versions {
            // The only major update from 4.y is to 5.0.
            let follows = |to: &&Version| {
                *to > from && (to.major == from.major || (to.major, to.minor) == (5, 0))
            };
            for to in versions.iter().filter(follows) {
                let same = (from.major, from.minor) == (to.major, to.minor);
                let offered = match (ordinal(from) - first, ordinal(to) - first) {
                    _ if same => true,
                    (0, 1) => from.patch >= z && to.patch >= 9,
                    // The newest release has no edges to the next minor yet. 4.23 is a dead end;
                    // 5.0 continues.
                    (1, 2) => (9..=11).contains(&from.patch) && (to.patch < 6 || from.patch == 11),
                    (2, 3) => (3..=5).contains(&from.patch),
                    _ => false,
                };
                if offered {
                    let risks = risks(from, to, first);
                    self.edges.push(Edge { from: from.to_string(), to: to.to_string(), risks });
                }
            }
        }
    }

    /// The same releases with multi-arch or amd64 payloads.
    #[must_use]
    pub fn for_payload(mut self, multi: bool) -> Self {
        self.releases.iter_mut().for_each(|release| release.multi = multi);
        self
    }

    /// The same releases, with the digests of real images.
    #[must_use]
    pub(crate) fn published(mut self) -> Self {
        for release in &mut self.releases {
            let edges = self.edges.iter().filter(|edge| edge.to == release.version);
            release.published = Some(PublishedRelease {
                previous: edges.map(|edge| edge.from.clone()).collect(),
                repository: RELEASES,
            });
        }
        self
    }

    pub fn release(&self, version: &str) -> Option<&Release> {
        self.releases.iter().find(|r| r.version == version)
    }

    /// Finds a release by its pull spec's digest, regardless of mirror.
    pub fn by_image(&self, image: &str) -> Option<&Release> {
        self.releases.iter().find(|r| digest(&r.image()) == digest(image))
    }

    /// Whether the named risk applies to the cluster; `None` if unknown.
    pub fn applies(&self, risk: &str) -> Option<bool> {
        let known = self.edges.iter().flat_map(|e| &e.risks).find(|r| r.name == risk)?;
        match known.applies {
            Applies::Yes => Some(true),
            Applies::No => Some(false),
            Applies::Unknown => None,
        }
    }

    /// The updates that `channel` offers to `from`, newest first; `None` if `from` is not in the
    /// channel.
    pub fn updates(&self, channel: &str, from: &str) -> Option<Vec<(&Release, &Edge)>> {
        let carried = |r: &&Release| r.channels.iter().any(|c| c == channel);
        self.release(from).filter(carried)?;
        let mut found: Vec<_> = self
            .edges
            .iter()
            .filter(|e| e.from == from)
            .filter_map(|e| self.release(&e.to).filter(carried).map(|r| (r, e)))
            .collect();
        found.sort_by_key(|(r, _)| std::cmp::Reverse(r.semver()));
        Some(found)
    }

    /// Adds a release with the channels of the previous patch. That one updates to it, and so does
    /// each release that updates to that one, without known risks.
    pub fn add_patch(&mut self, version: &str) {
        let new = parse(version);
        let older =
            self.releases.iter().filter(|it| it.ordinal() == ordinal(&new) && it.semver() <= new);
        let previous = older.max_by_key(|it| it.semver()).cloned();
        let Some(previous) = previous.filter(|it| it.version != version) else {
            return;
        };
        let inbound = self.edges.iter().filter(|it| it.to == previous.version);
        let mut sources: Vec<String> = inbound.map(|it| it.from.clone()).collect();
        sources.push(previous.version.clone());
        self.edges.extend(sources.into_iter().map(|from| Edge {
            from,
            to: version.to_owned(),
            risks: vec![],
        }));
        self.releases.push(Release { version: version.to_owned(), published: None, ..previous });
    }

    /// Withdraws an update; returns whether it was offered.
    pub fn withdraw(&mut self, from: &str, to: &str) -> bool {
        let before = self.edges.len();
        self.edges.retain(|e| e.from != from || e.to != to);
        self.edges.len() != before
    }

    /// Sets whether a risk applies, on every update between two releases or minor versions.
    pub fn set_risk(&mut self, from: &str, to: &str, name: &str, applies: Applies) {
        let hits = |pattern: &str, version: &str| {
            version == pattern || version.starts_with(&format!("{pattern}."))
        };
        for edge in self.edges.iter_mut().filter(|e| hits(from, &e.from) && hits(to, &e.to)) {
            match edge.risks.iter_mut().find(|risk| risk.name == name) {
                Some(risk) => risk.applies = applies,
                None => {
                    edge.risks.push(risk(name, "A defect was found after the release.", applies));
                }
            }
        }
    }

    /// The document that the update service sends for `channel`.
    pub fn document(&self, channel: &str) -> Value {
        let carried: Vec<&Release> =
            self.releases.iter().filter(|r| r.channels.iter().any(|c| c == channel)).collect();
        let index = |version: &str| carried.iter().position(|r| r.version == version);
        let inside = |e: &&Edge| index(&e.from).is_some() && index(&e.to).is_some();
        let node = |r: &&Release| {
            let mut metadata = json!({
                "url": r.url(),
                "io.openshift.upgrades.graph.release.channels": r.channels.join(","),
            });
            if r.multi {
                metadata["release.openshift.io/architecture"] = json!("multi");
            }
            json!({ "version": r.version, "payload": r.image(), "metadata": metadata })
        };
        let plain = self.edges.iter().filter(inside).filter(|e| e.risks.is_empty());
        let conditional = self.edges.iter().filter(inside).filter(|e| !e.risks.is_empty());
        json!({
            "version": 1,
            "nodes": carried.iter().map(node).collect::<Vec<_>>(),
            "edges": plain.map(|e| json!([index(&e.from), index(&e.to)])).collect::<Vec<_>>(),
            "conditionalEdges": conditional.map(|e| json!({
                "edges": [{ "from": e.from, "to": e.to }],
                "risks": e.risks.iter().map(Risk::to_value).collect::<Vec<_>>(),
            })).collect::<Vec<_>>(),
        })
    }
}

impl Risk {
    /// As the update service and `status.conditionalUpdates` show it.
    pub fn to_value(&self) -> Value {
        let query = format!("group(windlass_sim_risk{{name=\"{}\"}})", self.name);
        let rules = json!([{ "type": "PromQL", "promql": { "promql": query } }]);
        json!({
            "url": self.url,
            "name": self.name,
            "message": self.message,
            "matchingRules": rules,
        })
    }
}

fn channels(minor: u64, last: u64) -> Vec<String> {
    let stages = |m| {
        names(m)
            .into_iter()
            .flat_map(|name| ["candidate", "fast", "stable"].map(|stage| format!("{stage}-{name}")))
    };
    let extended =
        (minor..=last).filter(|m| is_extended(*m)).map(|m| format!("eus-{}", name_of(m)));
    let mut found: Vec<String> = (minor..=last).flat_map(stages).chain(extended).collect();
    found.sort();
    found
}

fn risk(name: &str, message: &str, applies: Applies) -> Risk {
    Risk {
        name: name.into(),
        message: message.into(),
        url: format!("https://issues.redhat.com/browse/OCPBUGS-{}", 40_000 + name.len() * 137),
        applies,
    }
}

fn risks(from: &Version, to: &Version, first: u64) -> Vec<Risk> {
    match (ordinal(from) - first, ordinal(to) - first, to.patch) {
        (0, 1, 9) => vec![risk(
            "AzureRegistryImagePreservation",
            "Clusters on Azure may lose their registry's storage account.",
            Applies::No,
        )],
        (0, 1, 10) => vec![risk(
            "MonitoringConfigReset",
            "A custom monitoring configuration may be reset.",
            Applies::Unknown,
        )],
        (1, 2, 6) => {
            vec![risk(
                "OVNNorthdLeak",
                "ovn-northd may run out of memory on clusters of this network type.",
                Applies::Yes,
            )]
        }
        _ => vec![],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(channel: &str, from: &str, plain: &[&str], conditional: &[&str]) {
        let graph = UpdateGraph::eus("4.16.21");
        let found = graph.updates(channel, from).expect("the channel carries the version");
        let split = |risky: bool| -> Vec<&str> {
            found
                .iter()
                .filter(|(_, e)| e.risks.is_empty() != risky)
                .map(|(r, _)| r.version.as_str())
                .collect()
        };
        assert_eq!(
            (split(false).as_slice(), split(true).as_slice()),
            (plain, conditional),
            "{channel} from {from}"
        );
    }

    #[test]
    fn channel_offers_only_its_own_releases() {
        check("stable-4.16", "4.16.21", &["4.16.25", "4.16.23"], &[]);
        check(
            "eus-4.18",
            "4.16.21",
            &["4.17.12", "4.17.11", "4.16.25", "4.16.23"],
            &["4.17.10", "4.17.9"],
        );
        check("eus-4.18", "4.17.11", &["4.18.5", "4.18.3", "4.18.1", "4.17.12"], &["4.18.6"]);
        check("eus-4.18", "4.17.12", &[], &[]);
        assert!(UpdateGraph::eus("4.16.21").updates("stable-4.16", "4.17.11").is_none());
    }

    #[test]
    fn a_continued_graph_has_a_further_eus_update() {
        for (start, reached) in [("4.14.30", "4.16.5"), ("4.15.30", "4.16.12")] {
            let mut graph = UpdateGraph::eus(start);
            graph.continue_from(16);
            for (from, to) in [(reached, "4.17.11"), ("4.17.11", "4.18.5")] {
                let offered = graph.updates("eus-4.18", from).expect(from);
                assert!(offered.iter().any(|(it, _)| it.version == to), "{from}");
            }
            assert!(graph.updates("eus-4.18", start).is_none());
        }
    }

    /// upstream: releases-after-4.22
    #[test]
    fn minor_releases_continue_into_the_next_major() {
        assert_eq!(
            (name_of(22), name_of(23), name_of(25)),
            ("4.22".into(), "5.0".into(), "5.2".into())
        );
        let graph = UpdateGraph::eus("4.22.9");
        let to = |from| -> Vec<String> {
            let found = graph.updates("eus-5.2", from).expect("the channel carries it");
            found
                .into_iter()
                .filter(|(r, _)| r.version[..4] != from[..4])
                .map(|(r, _)| r.version.clone())
                .collect()
        };
        assert_eq!(to("4.22.9")[..2], ["5.0.12", "5.0.11"]);
        assert!(to("4.22.9").contains(&"4.23.11".to_owned()), "5.0 by its other name");
        assert_eq!((to("5.0.11")[0].as_str(), to("5.1.5")[0].as_str()), ("5.1.6", "5.2.6"));
        assert!(to("4.23.11").is_empty());
        let kubelet = graph.release("5.0.11").expect("a release").kubelet();
        assert!(kubelet.starts_with("v1.36."), "{kubelet}");
        assert!(UpdateGraph::eus("5.2.3").releases.iter().any(|r| r.version == "5.5.6"));
    }

    /// upstream: payload-architecture
    #[test]
    fn multi_arch_payload_differs_from_amd64() {
        let amd64 = UpdateGraph::eus("4.20.21");
        let multi = amd64.clone().for_payload(true);
        let one = &amd64.releases[0];
        let other = &multi.releases[0];
        assert!(one.version == other.version && one.image() != other.image());
        assert!(
            other.reported_by(20)["architecture"].is_null()
                && one.reported_by(21)["architecture"].is_null()
        );
        assert_eq!(other.reported_by(21)["architecture"], "Multi");
    }

    #[test]
    fn the_document_lists_edges_by_index() {
        let document = UpdateGraph::eus("4.16.21").document("stable-4.16");
        assert_eq!(document["nodes"].as_array().map(Vec::len), Some(5));
        assert_eq!(document["edges"].as_array().map(Vec::len), Some(10));
    }

    #[test]
    fn release_reports_its_component_versions() {
        let release = UpdateGraph::eus("4.16.21")
            .release("4.17.11")
            .cloned()
            .expect("a release of the graph");
        assert!(release.kubelet().starts_with("v1.30."));
        assert!(release.os_image().contains(" 417.94."));
        assert_eq!(
            release.image().len(),
            "quay.io/openshift-release-dev/ocp-release@sha256:".len() + 64
        );
    }
}
