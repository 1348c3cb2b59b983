//! What a catalog offers of one package, and the edges that OLM would take through it.

use std::collections::BTreeMap;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::{BundleVersion, PackageChannel, PackageManifest};

use super::limit::{Limit, WRITTEN};
use super::range::is_in;

/// One version of an operator.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Bundle {
    /// The name of its CSV.
    pub name: String,
    pub version: Version,
}

impl Bundle {
    /// Without a readable version, it takes the one in the name.
    pub(super) fn new(name: &str, version: &str) -> Option<Self> {
        let in_name = || {
            let text = name.split_once('.')?.1.trim_start_matches('v');
            // A name can't have the `+` of a rebuild, which follows its original.
            match text
                .rsplit_once("-0.")
                .filter(|(_, it)| it.split('.').nth(1) == Some("p"))
            {
                Some((original, build)) => format!("{original}+0.{build}").parse().ok(),
                None => text.parse().ok(),
            }
        };
        Some(Self {
            name: name.to_owned(),
            version: version.parse().ok().or_else(in_name)?,
        })
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(super) struct PackageOffer {
    pub(super) default_channel: String,
    pub(super) channels: BTreeMap<String, Vec<Entry>>,
    /// Whether it is from the package server, which shows no edges but the head's `skipRange`.
    #[serde(skip)]
    pub(super) lacks_edges: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    #[serde(flatten)]
    pub(super) bundle: Bundle,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) replaces: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) skips: Vec<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(super) skip_range: String,
    #[serde(default, skip_serializing_if = "Limit::is_none")]
    pub(super) limit: Limit,
}

impl Entry {
    pub(super) fn follows(&self, from: &Bundle) -> bool {
        self.bundle.version > from.version
            && (self.replaces == from.name
                || self.skips.contains(&from.name)
                || is_in(&self.skip_range, &from.version))
    }
}

impl PackageOffer {
    pub(super) fn of(manifest: &PackageManifest) -> Self {
        let channels = manifest.status.channels.iter();
        Self {
            default_channel: manifest.status.default_channel.clone(),
            channels: channels.map(|it| (it.name.clone(), entries(it))).collect(),
            lacks_edges: true,
        }
    }

    /// `None` if the channel is not served. No name means the default channel to a subscription and
    /// all channels to an extension, which may also name several.
    pub(super) fn entries(&self, channel: &str, is_extension: bool) -> Option<Vec<&Entry>> {
        let is_meant = |name: &String| match channel {
            "" => is_extension || *name == self.default_channel,
            names => names.split(',').any(|it| it == name),
        };
        let meant = self.channels.iter().filter(|(name, _)| is_meant(name));
        let entries: Vec<&Entry> = meant.flat_map(|(_, entries)| entries).collect();
        (!entries.is_empty()).then_some(entries)
    }

    pub(super) fn limit_of(&self, bundle: &Bundle) -> Option<&Limit> {
        let mut all = self.channels.values().flatten();
        Some(&all.find(|entry| entry.bundle.name == bundle.name)?.limit)
    }
}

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

/// The versions that OLM installs one after the other: always the newest that has an edge, and none
/// that another one skips.
pub(super) fn path<'a>(entries: &[&'a Entry], from: &Bundle) -> Vec<&'a Entry> {
    let is_skipped = |entry: &Entry| {
        entries
            .iter()
            .any(|it| it.skips.contains(&entry.bundle.name))
    };
    let after = |from: &Bundle| {
        let next = entries.iter().copied();
        let next = next.filter(|entry| entry.follows(from) && !is_skipped(entry));
        next.max_by_key(|entry| &entry.bundle.version)
    };
    std::iter::successors(after(from), |last| after(&last.bundle)).collect()
}
