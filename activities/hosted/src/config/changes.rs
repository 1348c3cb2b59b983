//! The changes that a user asks for, read from manifests.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use windlass_input::limits::HAND_WRITTEN;
use windlass_input::with_plain_spaces;

use super::secrets::{line_with_secret, secret_part};
use super::spec::{SpecPatch, short_hash};

pub(super) const CONFIG: &str = "config";
pub(super) const TUNING: &str = "tuning";
pub(super) const PROFILE: &str = "PerformanceProfile";

/// What a node pool takes, and under which key of a ConfigMap.
const KINDS: [(&str, &str); 8] = [
    ("MachineConfig", CONFIG),
    ("KubeletConfig", CONFIG),
    ("ContainerRuntimeConfig", CONFIG),
    ("ImageDigestMirrorSet", CONFIG),
    ("ImageContentSourcePolicy", CONFIG),
    ("ClusterImagePolicy", CONFIG),
    ("Tuned", TUNING),
    (PROFILE, TUNING),
];

/// Between a ConfigMap's name and the hash of its content.
const VERSION: &str = "-windlass-";

const BY_NAME: &str = "looks like a secret, which would be stored in the journal; leave it out, or \
    create the ConfigMap yourself and give it here without its data";

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ConfigChanges {
    /// For each chosen pool.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub maps: Vec<NodeConfigMap>,
    /// The names of the ConfigMaps that each chosen pool loses.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed: Vec<String>,
    #[serde(skip_serializing_if = "SpecPatch::is_empty")]
    pub spec: SpecPatch,
    /// The name in the HostedCluster's manifest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub written_for: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NodeConfigMap {
    pub name: String,
    /// One key with the manifests as they were written. Empty if the user has created it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data: BTreeMap<String, String>,
}

impl NodeConfigMap {
    /// Other content gets another name: an edit would roll every pool that uses the ConfigMap.
    pub fn stored_name(&self) -> String {
        match self.data.values().next() {
            Some(text) => format!("{}{VERSION}{}", self.name, short_hash(text)),
            None => self.name.clone(),
        }
    }
}

/// Whether a pool's reference is to this ConfigMap, with any content.
pub(super) fn is_version_of(reference: &str, name: &str) -> bool {
    reference == name || stem(reference) == name
}

/// The name without the hash of a content.
pub(super) fn stem(name: &str) -> &str {
    name.rsplit_once(VERSION).map_or(name, |(stem, _)| stem)
}

impl ConfigChanges {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Adds the manifests of a YAML file. After its last semicolon, an error has a suggestion.
    pub fn read(&mut self, yaml: &str) -> Result<(), String> {
        if let Some(line) = line_with_secret(yaml) {
            let is_proxy = yaml.lines().nth(line - 1).is_some_and(|it| it.contains("Proxy"));
            return Err(if is_proxy {
                format!(
                    "line {line} has a proxy's login, which would be stored in the journal; leave \
                     it out"
                )
            } else {
                format!("line {line} {BY_NAME}")
            });
        }
        for (text, manifest) in documents(&with_plain_spaces(yaml))? {
            let name = manifest["metadata"]["name"].as_str();
            match manifest["kind"].as_str().unwrap_or_default() {
                "HostedCluster" if self.spec.is_empty() => {
                    self.spec = SpecPatch::parse(&manifest["spec"])?;
                    self.written_for = name.map(str::to_owned);
                }
                "HostedCluster" => return Err("this is a second HostedCluster; merge them".into()),
                "NodePool" => {
                    return Err("a NodePool is not needed; choose the pools with --pools".into());
                }
                "ConfigMap" => self.add(name, config_map_data(&manifest)?)?,
                _ => self.add(name, [(key_of(&manifest)?.to_owned(), text)].into())?,
            }
        }
        Ok(())
    }

    /// Takes a ConfigMap out of the pools.
    pub fn remove(&mut self, name: &str) -> Result<(), String> {
        self.removed.push(self.unused(Some(name))?);
        Ok(())
    }

    fn add(&mut self, name: Option<&str>, data: BTreeMap<String, String>) -> Result<(), String> {
        let name = self.unused(name)?;
        self.maps.push(NodeConfigMap { name, data });
        Ok(())
    }

    /// The name goes into request paths and suggested commands.
    fn unused(&self, name: Option<&str>) -> Result<String, String> {
        let name = name.ok_or("a manifest has no name; add metadata.name")?;
        let is_plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
        let is_name = name.starts_with(is_plain)
            && name.ends_with(is_plain)
            && name.len() <= 200
            && name.chars().all(|c| is_plain(c) || "-.".contains(c));
        if !is_name {
            return Err(format!(
                "{name:?} can't name a ConfigMap; use lower-case letters, digits and dashes"
            ));
        }
        let mut known = self.maps.iter().map(|map| &map.name).chain(&self.removed);
        if known.any(|known| known == name) {
            return Err(format!("{name} is named twice; keep one, or rename it"));
        }
        Ok(name.to_owned())
    }
}

/// Each document with its text. The operator reads some values, such as `0644`, in its own way.
pub(super) fn documents(yaml: &str) -> Result<Vec<(String, Value)>, String> {
    let mut texts = vec![(0, String::new())];
    for (number, line) in (1..).zip(yaml.lines()) {
        match texts.last_mut() {
            Some((_, text)) if line.split(" #").next().map(str::trim_end) != Some("---") => {
                text.extend([line, "\n"]);
            }
            Some(_) | None => texts.push((number, String::new())),
        }
    }
    let is_content = |line: &str| !line.trim().is_empty() && !line.trim().starts_with('#');
    texts.retain(|(_, text)| text.lines().any(is_content));
    if texts.is_empty() {
        return Err("there is no manifest; write one, or leave it out".to_owned());
    }
    let parsed = |(lines_before, text): (u64, String)| -> Result<_, String> {
        let manifest = HAND_WRITTEN.yaml(&text).map_err(|e| e.below(lines_before))?;
        Ok((text, manifest))
    };
    texts.into_iter().map(parsed).collect()
}

/// Also refuses what the operator or the journal must not get.
fn key_of(manifest: &Value) -> Result<&'static str, String> {
    let kind = manifest["kind"].as_str().unwrap_or_default();
    let Some((_, key)) = KINDS.iter().find(|(known, _)| *known == kind) else {
        let kinds = KINDS.map(|(kind, _)| kind).join(", ");
        return Err(match kind {
            "" if manifest["variant"].is_string() => {
                "this is Butane's input; give the MachineConfig that `butane` makes of it".into()
            }
            "List" => {
                "this is a List; save each manifest that you want by its name, as in `oc get \
                       KIND NAME -o yaml`"
                    .into()
            }
            "Secret" => "a Secret would be stored in the journal; create it yourself, and name it \
                         in the HostedCluster"
                .into(),
            _ => format!("a node pool takes no kind {kind:?}; give one of {kinds}"),
        });
    };
    if !manifest["apiVersion"].is_string() || !manifest["spec"].is_object() {
        return Err(format!("a {kind} is incomplete; give it apiVersion and spec"));
    }
    match secret_part(&manifest["spec"]) {
        Some(part) => Err(format!("{part} in a {kind} {BY_NAME}")),
        None => Ok(key),
    }
}

fn config_map_data(manifest: &Value) -> Result<BTreeMap<String, String>, String> {
    let name = manifest["metadata"]["name"].as_str().unwrap_or_default();
    if manifest.get("data").is_none() {
        return Ok(BTreeMap::new());
    }
    let data = BTreeMap::<String, String>::deserialize(&manifest["data"]).unwrap_or_default();
    let only = data.iter().next().filter(|_| data.len() == 1);
    let Some((key, text)) = only.filter(|(key, _)| [CONFIG, TUNING].contains(&key.as_str())) else {
        return Err(format!(
            "ConfigMap {name} must have one key, {CONFIG} or {TUNING}; create any other with `oc \
             create`, and name it in the HostedCluster"
        ));
    };
    let check = || {
        if let Some(line) = line_with_secret(text) {
            return Err(format!("line {line} {BY_NAME}"));
        }
        let all = documents(text)?;
        if key == TUNING && all.len() > 1 {
            return Err("only its first manifest would count; give each a ConfigMap".to_owned());
        }
        for (_, manifest) in &all {
            let right = key_of(manifest)?;
            if right != key {
                return Err(format!("a manifest is under the wrong key; use {right}"));
            }
        }
        Ok(())
    };
    check().map_err(|why| format!("{key} of ConfigMap {name}: {why}"))?;
    Ok(data)
}
