//! Reads a catalog as `opm render` writes it: a stream of JSON objects or YAML documents. Only one
//! of them is in memory at a time.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::io::{BufRead, Read as _};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use serde_json::value::RawValue;
use windlass_cluster::views::nullable;

use super::limit::{Limit, PROPERTY};
use super::offer::{Bundle, Entry, PackageOffer};
use crate::parse::read_yaml;
use crate::update::release::Minor;

const MIB: u64 = 1024 * 1024;
const LARGEST_FILE: u64 = 4096 * MIB;
const LARGEST_DOCUMENT: u64 = 64 * MIB;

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
    pub(super) packages: BTreeMap<String, PackageOffer>,
}

impl Catalog {
    /// The error starts with the line, if it has one.
    pub fn read(file: String, release: Minor, from: impl BufRead) -> Result<Self, String> {
        let mut from = from.take(LARGEST_FILE);
        let mut parts = Parts::default();
        let read = parts.read(&mut from);
        if from.limit() == 0 {
            return Err("it has more than 4 GiB; check that this is the file you meant".to_owned());
        }
        read?;
        Ok(Self {
            file,
            release,
            name: None,
            packages: parts.join()?,
        })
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

#[derive(Deserialize)]
struct BundleProperty<V> {
    #[serde(rename = "type")]
    kind: String,
    value: V,
}

/// What has been read so far. Channels and bundles are keyed by package and name.
#[derive(Default)]
struct Parts {
    packages: BTreeMap<String, PackageOffer>,
    channels: BTreeMap<(String, String), Vec<ChannelEntry>>,
    bundles: BTreeMap<(String, String), (Bundle, Limit)>,
}

impl Parts {
    fn read(&mut self, from: &mut impl BufRead) -> Result<(), String> {
        let start = from.fill_buf().map_err(|error| error.to_string())?;
        let text = start.strip_prefix(b"\xef\xbb\xbf").unwrap_or(start);
        let is_json = text.trim_ascii_start().starts_with(b"{");
        let mark = start.len() - text.len();
        from.consume(mark);
        if is_json {
            self.read_json(from)
        } else {
            self.read_yaml(from)
        }
    }

    fn read_json(&mut self, from: &mut impl BufRead) -> Result<(), String> {
        // Only this type of reader gives single bytes quickly.
        let from = std::io::BufReader::new(from);
        for object in serde_json::Deserializer::from_reader(from).into_iter() {
            let object: CatalogObject<Box<RawValue>> = object.map_err(|error| {
                let text = error.to_string();
                let cause = match text.split(" at line ").next() {
                    Some(cause) if !error.is_eof() => cause,
                    Some(_) | None => "the file is cut off",
                };
                format!("line {}: {cause}; {RENDER_AGAIN}", error.line())
            })?;
            self.add(object);
        }
        Ok(())
    }

    fn read_yaml(&mut self, from: &mut impl BufRead) -> Result<(), String> {
        let mut document = String::new();
        let mut lines_before = 0;
        let mut number = 0;
        loop {
            number += 1;
            let start = document.len();
            let room = LARGEST_DOCUMENT.saturating_sub(start as u64);
            let read = from.by_ref().take(room).read_line(&mut document);
            let read = read.map_err(|error| format!("line {number}: {error}; {RENDER_AGAIN}"))?;
            if read as u64 == room {
                return Err(format!(
                    "line {number}: a document has more than 64 MiB; {RENDER_AGAIN}"
                ));
            }
            if read == 0 || document[start..].trim_end() == "---" {
                self.add_yaml(&document[..start], lines_before)?;
                document.clear();
                lines_before = number;
            }
            if read == 0 {
                return Ok(());
            }
        }
    }

    fn add_yaml(&mut self, document: &str, lines_before: usize) -> Result<(), String> {
        let is_blank = |line: &str| line.trim().is_empty() || line.starts_with('#');
        if document.lines().all(is_blank) {
            return Ok(());
        }
        let object: CatalogObject<Value> = read_yaml(document).map_err(|error| {
            let located = error
                .strip_prefix("line ")
                .and_then(|it| it.split_once(": "));
            let (line, cause) = located.unwrap_or(("1", &error));
            let line = lines_before + line.parse().unwrap_or(1);
            let cause = cause.rsplit_once("; ").map_or(cause, |(cause, _)| cause);
            format!("line {line}: {cause}; {RENDER_AGAIN}")
        })?;
        self.add(object);
        Ok(())
    }

    fn add<V: Display>(&mut self, object: CatalogObject<V>) {
        let property = |kind: &str| {
            let found = object.properties.iter().find(|it| it.kind == kind);
            found.map(|it| it.value.to_string())
        };
        match object.schema.as_str() {
            "olm.package" => {
                let offer = self.packages.entry(object.name).or_default();
                offer.default_channel = object.default_channel;
            }
            "olm.channel" => {
                let key = (object.package, object.name);
                self.channels.insert(key, object.entries);
            }
            "olm.bundle" => {
                let package = property("olm.package").and_then(|it| it.parse::<Value>().ok());
                let version = package.as_ref().and_then(|it| it["version"].as_str());
                let limit = property(PROPERTY).map_or(Limit::None, |text| Limit::parse(&text));
                if let Some(bundle) = Bundle::new(&object.name, version.unwrap_or_default()) {
                    let key = (object.package, object.name);
                    self.bundles.insert(key, (bundle, limit));
                }
            }
            _ => {}
        }
    }

    fn join(mut self) -> Result<BTreeMap<String, PackageOffer>, String> {
        if self.channels.is_empty() {
            return Err(format!("it has no channel of any operator; {RENDER_AGAIN}"));
        }
        for ((package, channel), listed) in self.channels {
            let entry = |listed: ChannelEntry| {
                let key = (package.clone(), listed.name);
                let (bundle, limit) = self.bundles.get(&key).cloned().ok_or_else(|| {
                    format!(
                        "channel {channel} of {package} lists {}, but no bundle gives its version; \
                         {RENDER_AGAIN}",
                        key.1
                    )
                })?;
                Ok(Entry {
                    bundle,
                    replaces: listed.replaces,
                    skips: listed.skips,
                    skip_range: listed.skip_range,
                    limit,
                })
            };
            let entries = listed
                .into_iter()
                .map(entry)
                .collect::<Result<_, String>>()?;
            let offer = self.packages.entry(package).or_default();
            offer.channels.insert(channel, entries);
        }
        Ok(self.packages)
    }
}
