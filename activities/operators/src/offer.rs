//! What a catalog offers of one package, and the edges that OLM would take through it.

use std::collections::{BTreeMap, BTreeSet};

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{BundleVersion, PackageChannel, PackageManifest};
use windlass_openshift::operator_limit::{Limit, WRITTEN};

use crate::range::is_in;

/// One version of an operator.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Bundle {
    /// The name of its CSV.
    pub name: String,
    pub version: Version,
}

impl Bundle {
    /// Without a readable version, it takes the one in the name.
    pub(crate) fn new(name: &str, version: &str) -> Option<Self> {
        let in_name = || {
            let text = name.split_once('.')?.1.trim_start_matches('v');
            // A name can't have the `+` of a rebuild, which follows its original.
            match text.rsplit_once("-0.").filter(|(_, it)| it.split('.').nth(1) == Some("p")) {
                Some((original, build)) => format!("{original}+0.{build}").parse().ok(),
                None => text.parse().ok(),
            }
        };
        Some(Self { name: name.to_owned(), version: version.parse().ok().or_else(in_name)? })
    }
}

/// Whether the numbers leave no doubt. `1.0.1-1` may come before `1.0.1`, or be its rebuild.
pub(crate) fn is_older(version: &Version, than: &Version) -> bool {
    version < than && Version::new(version.major, version.minor, version.patch) != *than
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PackageOffer {
    pub(crate) default_channel: String,
    pub(crate) channels: BTreeMap<String, Vec<Entry>>,
    /// Whether it is from the package server, which shows no edges but the head's `skipRange`.
    #[serde(skip)]
    pub(crate) lacks_edges: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Entry {
    #[serde(flatten)]
    pub(crate) bundle: Bundle,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) replaces: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) skips: Vec<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) skip_range: String,
    #[serde(default, skip_serializing_if = "Limit::is_none")]
    pub(crate) limit: Limit,
}

impl Entry {
    pub(crate) fn follows(&self, from: &Bundle) -> bool {
        self.replaces == from.name
            || self.skips.contains(&from.name)
            || self.bundle.version > from.version && is_in(&self.skip_range, &from.version)
    }
}

impl PackageOffer {
    pub(crate) fn of(manifest: &PackageManifest) -> Self {
        let channels = manifest.status.channels.iter();
        Self {
            default_channel: manifest.status.default_channel.clone(),
            channels: channels.map(|it| (it.name.clone(), entries(it))).collect(),
            lacks_edges: true,
        }
    }

    /// `None` if the channel is not served. No name means the default channel to a subscription and
    /// all channels to an extension, which may also name several.
    pub(crate) fn entries(&self, channel: &str, is_extension: bool) -> Option<Vec<&Entry>> {
        let is_meant = |name: &String| match channel {
            "" => is_extension || *name == self.default_channel,
            names => names.split(',').any(|it| it == name),
        };
        let meant = self.channels.iter().filter(|(name, _)| is_meant(name));
        let entries: Vec<&Entry> = meant.flat_map(|(_, entries)| entries).collect();
        (!entries.is_empty()).then_some(entries)
    }

    /// The entries of a channel that lie ahead of a subscription at `from`, with the head last.
    pub(crate) fn ahead<'a>(&self, entries: &[&'a Entry], from: &Bundle) -> Vec<&'a Entry> {
        if self.lacks_edges {
            return towards_head(entries, from);
        }
        let Some(mut chain) = chain(entries) else {
            return higher(entries, from);
        };
        let start = match chain.iter().position(|it| it.bundle.name == from.name) {
            Some(own) => own + 1,
            None => chain
                .iter()
                .position(|it| it.follows(from) || it.bundle.version > from.version)
                .unwrap_or(chain.len()),
        };
        chain.split_off(start)
    }

    pub(crate) fn limit_of(&self, bundle: &Bundle) -> Option<&Limit> {
        let mut all = self.channels.values().flatten();
        Some(&all.find(|entry| entry.bundle.name == bundle.name)?.limit)
    }
}

/// The entries with a higher version, the highest last.
pub(crate) fn higher<'a>(entries: &[&'a Entry], from: &Bundle) -> Vec<&'a Entry> {
    let mut higher = entries.to_vec();
    higher.retain(|it| it.bundle.version > from.version);
    higher.sort_by_key(|it| &it.bundle.version);
    higher
}

/// The chain of `replaces` that ends at the channel's head. `None` unless there is one head.
fn chain<'a>(entries: &[&'a Entry]) -> Option<Vec<&'a Entry>> {
    let superseded: BTreeSet<&String> =
        entries.iter().flat_map(|it| it.skips.iter().chain([&it.replaces])).collect();
    let mut chain = entries.to_vec();
    chain.retain(|it| !superseded.contains(&it.bundle.name));
    if chain.len() != 1 {
        return None;
    }
    let mut unused: BTreeMap<&String, &Entry> =
        entries.iter().map(|it| (&it.bundle.name, *it)).collect();
    while let Some(replaced) = unused.remove(&chain.last()?.replaces) {
        chain.push(replaced);
    }
    chain.reverse();
    Some(chain)
}

/// Without edges, all that is known is that a channel's own entries lead to its head.
fn towards_head<'a>(entries: &[&'a Entry], from: &Bundle) -> Vec<&'a Entry> {
    let Some((head, others)) = entries.split_last() else {
        return Vec::new();
    };
    let is_listed = others.iter().any(|it| it.bundle.name == from.name);
    if head.bundle.name == from.name || !is_listed && head.bundle.version <= from.version {
        return Vec::new();
    }
    let mut ahead = others.to_vec();
    ahead.retain(|it| it.bundle.name != from.name && !is_older(&it.bundle.version, &from.version));
    ahead.sort_by_key(|it| &it.bundle.version);
    ahead.push(head);
    ahead
}

/// The head comes last.
fn entries(channel: &PackageChannel) -> Vec<Entry> {
    let annotations = &channel.current_csv_desc.annotations;
    let head = BundleVersion {
        name: channel.current_csv.clone(),
        version: channel.current_csv_desc.version.clone(),
    };
    let others = channel.entries.iter().filter(|it| it.name != head.name);
    let entry = |listed: &BundleVersion| {
        let of_head = |key: &str| annotations.get(key).filter(|_| listed.name == head.name);
        // A bundle can also state its limit outside of its CSV.
        let limit = of_head(WRITTEN).and_then(|text| Limit::written_in(text));
        Some(Entry {
            bundle: Bundle::new(&listed.name, &listed.version)?,
            replaces: String::new(),
            skips: Vec::new(),
            skip_range: of_head("olm.skipRange").cloned().unwrap_or_default(),
            limit: limit.map_or(Limit::Unknown, |text| Limit::parse(&text)),
        })
    };
    others.chain([&head]).filter_map(entry).collect()
}

/// The versions that OLM installs one after the other: always the last entry that has an edge, and
/// none that another one skips.
pub(crate) fn path<'a>(entries: &[&'a Entry], from: &Bundle) -> Vec<&'a Entry> {
    let is_skipped = |entry: &Entry| entries.iter().any(|it| it.skips.contains(&entry.bundle.name));
    let mut path = Vec::new();
    let mut rest = entries;
    let mut at = from;
    while let Some(next) = rest.iter().rposition(|it| it.follows(at) && !is_skipped(it)) {
        path.push(rest[next]);
        at = &rest[next].bundle;
        rest = &rest[next + 1..];
    }
    path
}
