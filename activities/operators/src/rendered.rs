//! Reads a catalog as `opm render` writes it: a stream of JSON objects or YAML documents. Only one
//! of them is in memory at a time.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::BufRead;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use windlass_cluster::views::nullable;
use windlass_common::release::Minor;
use windlass_input::limits::{CATALOG, CATALOG_KEPT_BYTES, CATALOG_OBJECT, size_text};
use windlass_input::{Document, Documents, InputError};
use windlass_openshift::operator_limit::{Limit, PROPERTY};

use crate::manifests::without_manifests;
use crate::offer::{Bundle, Entry, PackageOffer};

/// What a kept object or entry takes besides its texts.
const ENTRY_BYTES: usize = 256;

const RENDER_AGAIN: &str = "write it again with: opm render IMAGE > FILE";

/// The channels, edges and limits of a catalog at one release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Catalog {
    /// The file's name, for messages.
    pub file: String,
    pub release: Minor,
    /// The CatalogSource or ClusterCatalog, if the user named it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    pub(crate) packages: BTreeMap<String, PackageOffer>,
}

impl Catalog {
    /// The error starts with the line, if it has one.
    pub fn read(file: String, release: Minor, from: impl BufRead) -> Result<Self, String> {
        let mut from = from.take(CATALOG.bytes + 1);
        let mut parts = Parts::default();
        let read = parts.read(&mut from);
        if from.limit() == 0 {
            return Err(CATALOG.too_large().into());
        }
        read.map_err(|error| format!("{error}; {RENDER_AGAIN}"))?;
        Ok(Self { file, release, name: None, packages: parts.join()? })
    }
}

/// A package, a channel or a bundle. `V` is a property's value, and displays as JSON.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase", bound = "V: Deserialize<'de>")]
struct CatalogObject<V> {
    schema: String,
    #[serde(default, deserialize_with = "nullable")]
    name: String,
    #[serde(default, deserialize_with = "nullable")]
    package: String,
    #[serde(default, deserialize_with = "nullable")]
    default_channel: String,
    #[serde(default, deserialize_with = "nullable")]
    entries: Vec<ChannelEntry>,
    #[serde(default = "Vec::new", deserialize_with = "nullable")]
    properties: Vec<BundleProperty<V>>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ChannelEntry {
    name: String,
    #[serde(deserialize_with = "nullable")]
    replaces: String,
    #[serde(deserialize_with = "nullable")]
    skips: Vec<String>,
    #[serde(deserialize_with = "nullable")]
    skip_range: String,
}

impl ChannelEntry {
    fn bytes(&self) -> usize {
        let texts = [&self.name, &self.replaces, &self.skip_range];
        let bytes = |text: &String| size_of::<String>() + text.len();
        ENTRY_BYTES + texts.into_iter().chain(&self.skips).map(bytes).sum::<usize>()
    }
}

#[derive(Deserialize)]
struct BundleProperty<V> {
    #[serde(rename = "type")]
    kind: String,
    value: V,
}

/// What has been read so far. Channels and bundles are keyed by package and name. A bundle has
/// its size, because each entry gets a copy.
#[derive(Default)]
struct Parts {
    packages: BTreeMap<String, PackageOffer>,
    channels: BTreeMap<(String, String), Vec<ChannelEntry>>,
    bundles: BTreeMap<(String, String), (Bundle, Limit, usize)>,
    kept_bytes: u64,
}

impl Parts {
    fn read(&mut self, from: &mut dyn BufRead) -> Result<(), InputError> {
        let mut documents = Documents::new(from, CATALOG_OBJECT)?;
        while let Some(Document { text, lines_before }) = documents.read()? {
            let located = |error: InputError| error.below(lines_before);
            if documents.is_json {
                self.add::<&RawValue>(CATALOG_OBJECT.json(&text).map_err(located)?)?;
            } else {
                let text = without_manifests(&text);
                self.add::<Value>(CATALOG_OBJECT.yaml(&text).map_err(located)?)?;
            }
        }
        Ok(())
    }

    fn keep(&mut self, bytes: usize) -> Result<(), InputError> {
        self.kept_bytes += bytes as u64;
        if self.kept_bytes > CATALOG_KEPT_BYTES {
            let most = format!("{} of names and edges", size_text(CATALOG_KEPT_BYTES));
            return Err(CATALOG.exceeded(&most));
        }
        Ok(())
    }

    fn add<V: Display>(&mut self, object: CatalogObject<V>) -> Result<(), InputError> {
        let own = ENTRY_BYTES + object.package.len() + object.name.len();
        let property = |kind: &str| {
            let found = object.properties.iter().find(|it| it.kind == kind);
            found.map(|it| it.value.to_string())
        };
        match object.schema.as_str() {
            "olm.package" => {
                self.keep(own + object.default_channel.len())?;
                let offer = self.packages.entry(object.name).or_default();
                offer.default_channel = object.default_channel;
            }
            "olm.channel" => {
                self.keep(own + object.entries.iter().map(ChannelEntry::bytes).sum::<usize>())?;
                let key = (object.package, object.name);
                self.channels.insert(key, object.entries);
            }
            "olm.bundle" => {
                let package =
                    property("olm.package").and_then(|it| CATALOG_OBJECT.json::<Value>(&it).ok());
                let version = package.as_ref().and_then(|it| it["version"].as_str());
                let limit = property(PROPERTY);
                let bytes =
                    own + version.map_or(0, str::len) + limit.as_ref().map_or(0, String::len);
                self.keep(bytes)?;
                let limit = limit.map_or(Limit::None, |text| Limit::parse(&text));
                if let Some(bundle) = Bundle::new(&object.name, version.unwrap_or_default()) {
                    let key = (object.package, object.name);
                    self.bundles.insert(key, (bundle, limit, bytes));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn join(mut self) -> Result<BTreeMap<String, PackageOffer>, String> {
        if self.channels.is_empty() {
            return Err(format!("it has no channel of any operator; {RENDER_AGAIN}"));
        }
        for ((package, channel), listed) in std::mem::take(&mut self.channels) {
            let entry = |listed: ChannelEntry| {
                let key = (package.clone(), listed.name);
                let (bundle, limit, bytes) = self.bundles.get(&key).cloned().ok_or_else(|| {
                    format!(
                        "channel {channel} of {package} lists {}, but no bundle gives its version; \
                         {RENDER_AGAIN}",
                        key.1
                    )
                })?;
                self.keep(bytes)?;
                Ok(Entry {
                    bundle,
                    replaces: listed.replaces,
                    skips: listed.skips,
                    skip_range: listed.skip_range,
                    limit,
                })
            };
            let entries = listed.into_iter().map(entry).collect::<Result<_, String>>()?;
            let offer = self.packages.entry(package).or_default();
            offer.channels.insert(channel, entries);
        }
        Ok(self.packages)
    }
}
