//! What a release image says about itself, in its last layer. upstream: release-payload

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read;

use flate2::read::MultiGzDecoder;
use semver::Version;
use serde::Deserialize;
use serde_json::Value;
use windlass_input::limits::{MANIFEST, MIRROR_FILE};

use super::{Image, Registries, RegistryError, Repository};

const DIRECTORY: &str = "release-manifests/";
const VERIFICATION: &str = "release.openshift.io/verification-config-map";
const FEATURE_SET: &str = "release.openshift.io/feature-set";
const POLICY: &str = "ClusterImagePolicy";

/// Bounds what a layer may unpack to.
const LARGEST_LAYER: u64 = 512 << 20;
/// The files that matter are far smaller.
const LARGEST_FILE: u64 = 8 << 20;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Payload {
    pub version: Version,
    /// `amd64`, or `multi` for a list. Only the image tells, so [`Self::parse`] leaves it empty.
    pub architecture: String,
    /// The releases that may update to it.
    pub previous: Vec<Version>,
    /// By name.
    pub components: BTreeMap<String, Image>,
    pub verification: Verification,
    /// What the nodes of this release pull only with a sigstore signature.
    pub signed_scopes: Vec<String>,
}

/// How a cluster of this release verifies the next one.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Verification {
    /// Public GPG keys, by name. Each must have signed.
    pub keys: BTreeMap<String, String>,
    /// The addresses of the signature stores.
    pub stores: Vec<String>,
}

#[derive(Deserialize)]
struct Metadata {
    version: String,
    previous: Option<Vec<String>>,
}

impl Registries<'_> {
    /// `None` if the image, or the part of it that has the payload, is not there. Every image of a
    /// list has the same payload.
    pub async fn payload(&self, image: &Image) -> Result<Option<Payload>, RegistryError> {
        let repository = &image.repository;
        let mut manifest = self.manifest(repository, image.digest.as_str()).await?;
        let child = manifest.as_mut().and_then(|list| list.children.drain(..).next());
        if let Some(child) = &child {
            manifest = self.manifest(repository, child.as_str()).await?;
        }
        let blobs = manifest.map_or_default(|it| it.blobs);
        let [config, .., last] = &blobs[..] else {
            return Ok(None);
        };
        let config = self.blob(repository, &config.digest).await?;
        let Some((config, layer)) = config.zip(self.blob(repository, &last.digest).await?) else {
            return Ok(None);
        };
        let invalid =
            |why| RegistryError::invalid(format!("{image} is not a release image: {why}"));
        let config: Value = serde_json::from_slice(&config).unwrap_or_default();
        let own = config["architecture"].as_str().unwrap_or_default();
        Ok(Some(Payload {
            architecture: child.map_or(own, |_| "multi").to_owned(),
            ..Payload::parse(&layer).map_err(invalid)?
        }))
    }
}

impl Payload {
    /// Whether nodes verify the images that they pull under this name.
    pub fn needs_signature(&self, repository: &Repository) -> bool {
        self.signed_scopes.iter().any(|scope| repository.is_within(scope))
    }

    /// Those of the components.
    pub fn repositories(&self) -> BTreeSet<&Repository> {
        self.components.values().map(|it| &it.repository).collect()
    }

    /// Reads a release image's last layer.
    pub fn parse(layer: &[u8]) -> Result<Self, String> {
        let mut files =
            relevant_files(layer).map_err(|error| format!("its last layer is damaged: {error}"))?;
        let mut take = |name: &str| {
            let text = files.remove(name);
            text.ok_or_else(|| format!("it has no {DIRECTORY}{name}"))
        };
        let references = take("image-references")?;
        let metadata: Metadata = MIRROR_FILE
            .json(&take("release-metadata")?)
            .map_err(|error| format!("its release-metadata is not valid: {error}"))?;
        let version = metadata
            .version
            .parse()
            .map_err(|_| format!("its version {:?} is not valid", metadata.version))?;
        let previous = metadata.previous.into_iter().flatten();
        let mut objects: Vec<Value> = Vec::new();
        for (name, text) in &files {
            // The vendor's ConfigMap of keys names its namespace twice.
            let documents = MANIFEST.lenient_yaml_documents::<Value>(text);
            objects.extend(documents.map_err(|_| format!("its {name:?} is not valid YAML"))?);
        }
        Ok(Self {
            version,
            architecture: String::new(),
            previous: previous.filter_map(|it| it.parse().ok()).collect(),
            components: components(&references)?,
            verification: verification(&objects),
            signed_scopes: signed_scopes(&objects),
        })
    }
}

/// By name. Of the manifests, only those that may hold the keys or an image policy.
fn relevant_files(layer: &[u8]) -> std::io::Result<BTreeMap<String, String>> {
    let unpacked: Box<dyn Read + '_> = if layer.starts_with(&[0x1f, 0x8b]) {
        Box::new(MultiGzDecoder::new(layer))
    } else {
        Box::new(layer)
    };
    let mut archive = tar::Archive::new(unpacked.take(LARGEST_LAYER));
    let mut files = BTreeMap::new();
    for entry in archive.entries()? {
        let entry = entry?;
        let path = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let Some(name) = path.trim_start_matches(['.', '/']).strip_prefix(DIRECTORY) else {
            continue;
        };
        let mut bytes = Vec::new();
        entry.take(LARGEST_FILE).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let is_kind = |line: &str| line.contains("kind") && line.contains(POLICY);
        let has_policy = text.lines().any(is_kind) && !text.contains("CustomResourceDefinition");
        let is_relevant = matches!(name, "image-references" | "release-metadata")
            || has_policy
            || text.contains(VERIFICATION);
        if is_relevant {
            files.insert(name.to_owned(), text.into_owned());
        }
    }
    Ok(files)
}

fn components(references: &str) -> Result<BTreeMap<String, Image>, String> {
    let stream: Value = MIRROR_FILE
        .json(references)
        .map_err(|error| format!("its image-references is not valid: {error}"))?;
    let component = |tag: &Value| {
        let name = tag["name"].as_str().unwrap_or_default();
        let image = tag["from"]["name"].as_str().unwrap_or_default().parse();
        let image = image.map_err(|why| format!("its component {name:?}: {why}"))?;
        Ok((name.to_owned(), image))
    };
    let tags = stream["spec"]["tags"].as_array().into_iter().flatten();
    tags.map(component).collect()
}

/// Only the first such ConfigMap counts.
fn verification(objects: &[Value]) -> Verification {
    let is_it = |object: &&Value| {
        object["kind"] == "ConfigMap" && object["metadata"]["annotations"][VERIFICATION].is_string()
    };
    let data = objects.iter().find(is_it).map(|map| &map["data"]);
    let mut found = Verification::default();
    for (key, value) in data.and_then(Value::as_object).into_iter().flatten() {
        let value = value.as_str().unwrap_or_default();
        if let Some(name) = key.strip_prefix("verifier-public-key-") {
            found.keys.insert(name.to_owned(), value.to_owned());
        } else if key.starts_with("store-") {
            found.stores.push(value.trim().to_owned());
        }
    }
    found
}

/// A cluster with another feature set than the default can't be updated to a new minor release.
/// upstream: sigstore-scopes
fn signed_scopes(objects: &[Value]) -> Vec<String> {
    let applies = |object: &&Value| {
        let sets = object["metadata"]["annotations"][FEATURE_SET].as_str();
        object["kind"] == POLICY
            && sets.is_none_or(|sets| sets.split(',').any(|set| set.trim() == "Default"))
    };
    let lists = objects.iter().filter(applies);
    let scopes = lists.filter_map(|policy| policy["spec"]["scopes"].as_array());
    let scopes = scopes.flatten().filter_map(Value::as_str);
    scopes.map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use std::io::Write as _;

    use flate2::Compression;
    use flate2::write::GzEncoder;
    use serde_json::json;

    use super::super::Digest;
    use super::*;

    fn layer(files: &[(&str, &str)]) -> Vec<u8> {
        let mut archive = tar::Builder::new(Vec::new());
        for (name, text) in files {
            let mut header = tar::Header::new_gnu();
            header.set_size(text.len() as u64);
            let path = format!("{DIRECTORY}{name}");
            archive.append_data(&mut header, path, text.as_bytes()).unwrap();
        }
        let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
        packed.write_all(&archive.into_inner().unwrap()).unwrap();
        packed.finish().unwrap()
    }

    #[test]
    fn a_payload_names_its_edges_components_keys_and_signed_scopes() {
        let cli = format!("a.example.com/art@{}", Digest::of(b"cli"));
        let tags = json!({"spec": {"tags": [{"name": "cli", "from": {"name": cli}}]}}).to_string();
        let keys = format!(
            "kind: ConfigMap\nkind: ConfigMap\nmetadata: {{annotations: {{{VERIFICATION}: ''}}}}\n\
             data: {{store-a: ' https://a.example.com/s ', verifier-public-key-a: KEY}}"
        );
        let policies = format!(
            "kind: {POLICY}\nspec: {{scopes: [a.example.com/release]}}\n---\nkind: {POLICY}\n\
             metadata: {{annotations: {{{FEATURE_SET}: TechPreviewNoUpgrade}}}}\n\
             spec: {{scopes: [a.example.com/art]}}"
        );
        let metadata = r#"{"version": "4.21.3", "previous": ["4.20.9", "odd"]}"#;
        let files = [
            ("image-references", tags.as_str()),
            ("release-metadata", metadata),
            ("keys.yaml", keys.as_str()),
            ("policy.yaml", policies.as_str()),
            ("other.yaml", "{"),
        ];
        let payload = Payload::parse(&layer(&files)).unwrap();
        assert_eq!(payload.version, Version::new(4, 21, 3));
        assert_eq!(payload.previous, [Version::new(4, 20, 9)]);
        assert_eq!(payload.components["cli"].to_string(), cli);
        assert_eq!(payload.verification.keys["a"], "KEY");
        assert_eq!(payload.verification.stores, ["https://a.example.com/s"]);
        assert_eq!(payload.signed_scopes, ["a.example.com/release"]);

        let why = |layer: &[u8]| Payload::parse(layer).unwrap_err();
        assert_eq!(why(&layer(&files[1..])), "it has no release-manifests/image-references");
        assert!(why(&layer(&files)[..100]).starts_with("its last layer is damaged"));
    }
}
