//! Image manifests and lists of them, in Docker's format and in OCI's.

use serde::Deserialize;
use windlass_input::limits::MIRROR_FILE;

use super::Digest;

/// Without all four, a registry converts a manifest, which changes its digest, or answers 404.
pub(super) const MEDIA_TYPES: &str = "application/vnd.docker.distribution.manifest.v2+json, \
     application/vnd.docker.distribution.manifest.list.v2+json, \
     application/vnd.oci.image.manifest.v1+json, application/vnd.oci.image.index.v1+json";

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Manifest {
    pub digest: Digest,
    pub size: u64,
    /// The manifests of a list.
    pub children: Vec<Digest>,
    /// The config, then the layers.
    pub blobs: Vec<Blob>,
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Blob {
    pub digest: Digest,
    #[serde(default)]
    pub size: u64,
}

#[derive(Deserialize)]
struct Document {
    manifests: Option<Vec<Blob>>,
    config: Option<Blob>,
    layers: Option<Vec<Blob>>,
}

impl Manifest {
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        let document: Document = MIRROR_FILE
            .json(&String::from_utf8_lossy(bytes))
            .map_err(|error| format!("it is not a manifest ({error})"))?;
        let children = document.manifests.into_iter().flatten();
        let layers = document.layers.into_iter().flatten();
        let manifest = Self {
            digest: Digest::of(bytes),
            size: bytes.len() as u64,
            children: children.map(|child| child.digest).collect(),
            blobs: document.config.into_iter().chain(layers).collect(),
        };
        if manifest.children.is_empty() && manifest.blobs.is_empty() {
            return Err("it names neither layers nor other manifests".to_owned());
        }
        Ok(manifest)
    }
}
