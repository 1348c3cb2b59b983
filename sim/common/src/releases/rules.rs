//! A node's `registries.conf`: how mirror rules become it, and which of its changes need a drain.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::objects::rule_objects;
use crate::store::ResourceType;
use crate::store::resources::{
    IMAGECONTENTSOURCEPOLICIES, IMAGEDIGESTMIRRORSETS, IMAGETAGMIRRORSETS,
};
use crate::world::json::{name, text};
use crate::world::shape::ClusterShape;

/// The resources that hold rules, each with its field. Mirrors are tried in this order.
pub const RULES: [(&ResourceType, &str); 3] = [
    (&IMAGEDIGESTMIRRORSETS, "imageDigestMirrors"),
    (&IMAGECONTENTSOURCEPOLICIES, "repositoryDigestMirrors"),
    (&IMAGETAGMIRRORSETS, "imageTagMirrors"),
];

const PATH: &str = "/etc/containers/registries.conf";
const FILES: &str = "/spec/config/storage/files";
const ENCODING: &str = "data:text/plain;charset=utf-8;base64,";

/// By source.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RegistriesConf(BTreeMap<String, SourceEntry>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct SourceEntry {
    is_blocked: bool,
    mirrors: Vec<MirrorEntry>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct MirrorEntry {
    location: String,
    by_tag: bool,
}

impl RegistriesConf {
    /// `None` if two rules for one source differ in their `mirrorSourcePolicy`.
    pub fn of_objects(objects: &[&Value]) -> Option<Self> {
        let mut sources: BTreeMap<String, SourceEntry> = BTreeMap::new();
        for (resource, field) in RULES {
            let lists = objects.iter().filter_map(|it| it["spec"][field].as_array());
            for rule in lists.flatten() {
                let is_blocked = rule["mirrorSourcePolicy"] == "NeverContactSource";
                let entry = sources.entry(text(rule, "/source").to_owned());
                let entry = entry.or_insert(SourceEntry { is_blocked, mirrors: vec![] });
                if entry.is_blocked != is_blocked {
                    return None;
                }
                let locations = rule["mirrors"].as_array().into_iter().flatten();
                for location in locations.filter_map(Value::as_str) {
                    let mirror = MirrorEntry {
                        location: location.to_owned(),
                        by_tag: *resource == IMAGETAGMIRRORSETS,
                    };
                    if !entry.mirrors.contains(&mirror) {
                        entry.mirrors.push(mirror);
                    }
                }
            }
        }
        sources.retain(|_, entry| !entry.mirrors.is_empty());
        Some(Self(sources))
    }

    /// The rules that the nodes have when the simulation starts.
    pub(crate) fn initial(shape: &ClusterShape) -> Self {
        let generated = rule_objects(shape);
        let mut objects = BTreeMap::new();
        for (resource, object) in &generated {
            objects.insert((resource.kind, name(object)), object);
        }
        let copied = shape.copied.iter();
        let copied = copied.flat_map(|it| it.of(IMAGEDIGESTMIRRORSETS.kind));
        for object in copied.chain(&shape.objects) {
            objects.insert((text(object, "/kind"), name(object)), object);
        }
        Self::of_objects(&objects.into_values().collect::<Vec<_>>()).unwrap_or_default()
    }

    /// Reads what `write` wrote.
    pub fn of_config(config: &Value) -> Self {
        let files = config.pointer(FILES).and_then(Value::as_array);
        let file = files.into_iter().flatten().find(|it| it["path"] == PATH);
        let source = file.and_then(|it| text(it, "/contents/source").strip_prefix(ENCODING));
        let bytes = source.and_then(|it| STANDARD.decode(it).ok());
        let toml = String::from_utf8(bytes.unwrap_or_default()).unwrap_or_default();
        let location = |table: &str| {
            let rest = table.split("location = \"").nth(1).unwrap_or_default();
            rest.split('"').next().unwrap_or_default().to_owned()
        };
        let entry = |table: &str| {
            let mirror = |table: &str| MirrorEntry {
                location: location(table),
                by_tag: table.contains("\"tag-only\""),
            };
            let mirrors = table.split("[[registry.mirror]]").skip(1).map(mirror);
            let entry = SourceEntry {
                is_blocked: table.contains("blocked = true"),
                mirrors: mirrors.collect(),
            };
            (location(table), entry)
        };
        Self(toml.split("[[registry]]").skip(1).map(entry).collect())
    }

    /// Replaces the file in a machine config. Without rules there is none.
    pub fn write(&self, config: &mut Value) {
        let Some(Value::Array(files)) = config.pointer_mut(FILES) else {
            return;
        };
        files.retain(|file| file["path"] != PATH);
        let mut toml = String::new();
        for (source, entry) in &self.0 {
            let _ = writeln!(toml, "[[registry]]\n  prefix = \"\"\n  location = {source:?}");
            if entry.is_blocked {
                toml.push_str("  blocked = true\n");
            }
            for MirrorEntry { location, by_tag } in &entry.mirrors {
                let by = if *by_tag { "tag" } else { "digest" };
                let _ = writeln!(toml, "  [[registry.mirror]]\n    location = {location:?}");
                let _ = writeln!(toml, "    pull-from-mirror = \"{by}-only\"");
            }
        }
        if !toml.is_empty() {
            let source = format!("{ENCODING}{}", STANDARD.encode(toml));
            files.push(json!({ "path": PATH, "mode": 420, "contents": { "source": source } }));
        }
    }

    /// Whether two rendered configs differ in nothing else.
    pub fn is_only_change(old: &Value, new: &Value) -> bool {
        let [old, new] = [old, new].map(|config| {
            let mut rest = json!({ "spec": config["spec"] });
            Self::default().write(&mut rest);
            rest
        });
        old == new
    }

    /// Only new sources and mirrors, by digest, are safe without a drain.
    pub fn drains_for(&self, new: &Self) -> bool {
        let is_safe = |(source, entry): (&String, &SourceEntry)| {
            // The daemon finds a mirror by its location alone, and so finds the one by digest.
            let was_by_tag = |mirror: &MirrorEntry| {
                let mut old = self.0.get(source).into_iter().flat_map(|it| &it.mirrors);
                let old = old.find(|it| it.location == mirror.location);
                old.is_some_and(|it| it.by_tag)
            };
            self.0.get(source) == Some(entry)
                || entry.mirrors.iter().all(|it| !it.by_tag || was_by_tag(it))
        };
        let is_kept = |(source, old): (&String, &SourceEntry)| {
            new.0.get(source).is_some_and(|entry| {
                let stays = |mirror: &MirrorEntry| {
                    let mut all = entry.mirrors.iter();
                    all.any(|it| it.location == mirror.location)
                };
                entry.is_blocked == old.is_blocked && old.mirrors.iter().all(stays)
            })
        };
        !(self.0.iter().all(is_kept) && new.0.iter().all(is_safe))
    }

    /// The repositories that a pull tries, in order. Only the most specific source counts.
    pub fn places(&self, repository: &str, by_tag: bool) -> Vec<String> {
        let rule = self.0.iter().rev().find_map(|(source, entry)| {
            let rest = repository.strip_prefix(source)?;
            (rest.is_empty() || rest.starts_with('/')).then_some((entry, rest))
        });
        let Some((entry, rest)) = rule else {
            return vec![repository.to_owned()];
        };
        let mirrors = entry.mirrors.iter().filter(|it| it.by_tag == by_tag);
        let mirrors = mirrors.map(|it| format!("{}{rest}", it.location));
        let source = (!entry.is_blocked).then(|| repository.to_owned());
        mirrors.chain(source).collect()
    }
}
