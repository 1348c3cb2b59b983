//! Images as registries store them: manifests, lists and blobs under their SHA-256.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::Arc;

use data_encoding::HEXLOWER;
use flate2::Compression;
use flate2::write::GzEncoder;
use ring::digest::{SHA256, digest};
use serde_json::{Value, json};

pub const MANIFEST: &str = "application/vnd.docker.distribution.manifest.v2+json";
pub const LIST: &str = "application/vnd.docker.distribution.manifest.list.v2+json";
pub const OCI_MANIFEST: &str = "application/vnd.oci.image.manifest.v1+json";

/// A pull spec.
#[derive(Clone, Copy)]
pub struct ImageName<'a> {
    /// Host and path.
    pub repository: &'a str,
    /// A digest, a tag, or empty.
    pub reference: &'a str,
}

impl<'a> ImageName<'a> {
    pub fn parse(image: &'a str) -> Self {
        let (tagged, digest) = image.split_once('@').unwrap_or((image, ""));
        let parts = tagged.rsplit_once(':');
        let parts = parts.filter(|(_, tag)| !tag.contains('/'));
        let (repository, tag) = parts.unwrap_or((tagged, ""));
        Self { repository, reference: if digest.is_empty() { tag } else { digest } }
    }

    pub fn host(self) -> &'a str {
        self.repository.split('/').next().unwrap_or_default()
    }

    pub fn is_tag(self) -> bool {
        !self.reference.is_empty() && !self.reference.contains(':')
    }
}

/// A blob, or the text of a manifest.
pub struct StoredBlob {
    pub media: &'static str,
    pub digest: String,
    pub bytes: Vec<u8>,
}

impl StoredBlob {
    pub fn new(media: &'static str, bytes: impl Into<Vec<u8>>) -> Arc<Self> {
        let bytes = bytes.into();
        let name = format!("sha256:{}", HEXLOWER.encode(digest(&SHA256, &bytes).as_ref()));
        Arc::new(Self { media, digest: name, bytes })
    }

    fn descriptor(&self) -> Value {
        json!({ "mediaType": self.media, "size": self.bytes.len(), "digest": self.digest })
    }
}

/// One layer, and the digest of its uncompressed form.
#[derive(Clone)]
pub(crate) struct ImageLayer(Arc<StoredBlob>, String);

impl ImageLayer {
    /// The gzip stream has stored blocks only, so digests do not depend on the compressor.
    pub(crate) fn of(files: &[(String, String)]) -> Self {
        let pack = || -> io::Result<[Vec<u8>; 2]> {
            let mut archive = tar::Builder::new(Vec::new());
            for (path, text) in files {
                let mut header = tar::Header::new_ustar();
                header.set_size(text.len() as u64);
                header.set_mode(0o644);
                header.set_uid(0);
                header.set_gid(0);
                header.set_mtime(0);
                archive.append_data(&mut header, path, text.as_bytes())?;
            }
            let plain = archive.into_inner()?;
            let mut gzip = GzEncoder::new(Vec::new(), Compression::none());
            gzip.write_all(&plain)?;
            Ok([plain, gzip.finish()?])
        };
        // Writing to memory does not fail.
        let [plain, packed] = pack().unwrap_or_default();
        let media = "application/vnd.docker.image.rootfs.diff.tar.gzip";
        let plain = StoredBlob::new(media, plain);
        Self(StoredBlob::new(media, packed), plain.digest.clone())
    }
}

/// A manifest with its blobs, or a list with its children.
pub struct StoredImage {
    pub manifest: Arc<StoredBlob>,
    /// The configuration, then the layers.
    pub blobs: Vec<Arc<StoredBlob>>,
    pub children: Vec<Arc<Self>>,
}

impl StoredImage {
    pub(crate) fn single(architecture: &str, labels: &Value, layers: &[ImageLayer]) -> Arc<Self> {
        let plain: Vec<&String> = layers.iter().map(|layer| &layer.1).collect();
        let config = json!({
            "architecture": architecture,
            "os": "linux",
            "created": "2025-01-01T00:00:00Z",
            "config": { "Labels": labels },
            "rootfs": { "type": "layers", "diff_ids": plain },
            "history": vec![json!({ "created": "2025-01-01T00:00:00Z" }); layers.len()],
        });
        let media = "application/vnd.docker.container.image.v1+json";
        let mut blobs = vec![StoredBlob::new(media, config.to_string())];
        blobs.extend(layers.iter().map(|layer| Arc::clone(&layer.0)));
        Self::of_blobs(MANIFEST, blobs)
    }

    fn of_blobs(media: &'static str, blobs: Vec<Arc<StoredBlob>>) -> Arc<Self> {
        let described: Vec<Value> = blobs.iter().map(|blob| blob.descriptor()).collect();
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": media,
            "config": described[0],
            "layers": described[1..],
        });
        Arc::new(Self {
            manifest: StoredBlob::new(media, manifest.to_string()),
            blobs,
            children: vec![],
        })
    }

    /// The first architecture is the cluster's.
    pub(crate) fn list(architectures: &[&str], child: impl Fn(&str) -> Arc<Self>) -> Arc<Self> {
        let children: Vec<Arc<Self>> = architectures.iter().copied().map(child).collect();
        let entry = |(child, architecture): (&Arc<Self>, &&str)| {
            let mut entry = child.manifest.descriptor();
            entry["platform"] = json!({ "architecture": architecture, "os": "linux" });
            entry
        };
        let entries: Vec<Value> = children.iter().zip(architectures).map(entry).collect();
        let manifest = json!({ "schemaVersion": 2, "mediaType": LIST, "manifests": entries });
        Arc::new(Self {
            manifest: StoredBlob::new(LIST, manifest.to_string()),
            blobs: vec![],
            children,
        })
    }

    pub fn digest(&self) -> &str {
        &self.manifest.digest
    }

    /// The image that the cluster's nodes run.
    pub fn native(&self) -> &Self {
        self.children.first().map_or(self, |child| child)
    }
}

pub fn signature_tag(digest: &str) -> String {
    format!("{}.sig", digest.replacen(':', "-", 1))
}

/// The sigstore attachment of a digest. It holds the claim, but no real signature.
pub fn sigstore(digest: &str) -> Arc<StoredImage> {
    let claim = json!({ "critical": {
        "type": "cosign container image signature",
        "image": { "docker-manifest-digest": digest },
    } });
    let signed = "application/vnd.dev.cosign.simplesigning.v1+json";
    let blobs = vec![
        StoredBlob::new("application/vnd.oci.image.config.v1+json", "{}"),
        StoredBlob::new(signed, claim.to_string()),
    ];
    StoredImage::of_blobs(OCI_MANIFEST, blobs)
}

#[derive(Default)]
pub struct StoredRepository {
    manifests: BTreeMap<String, Arc<StoredImage>>,
    pub blobs: BTreeMap<String, Arc<StoredBlob>>,
    /// The digest of each.
    pub tags: BTreeMap<String, String>,
}

impl StoredRepository {
    /// By tag or digest.
    pub fn find(&self, reference: &str) -> Option<&Arc<StoredImage>> {
        let digest = self.tags.get(reference).map_or(reference, String::as_str);
        self.manifests.get(digest)
    }

    /// The first digest that is missing for an image to be complete.
    pub fn lacks<'a>(&self, image: &'a StoredImage) -> Option<&'a str> {
        if !self.manifests.contains_key(image.digest()) {
            return Some(image.digest());
        }
        let mut blobs = image.blobs.iter().map(|blob| blob.digest.as_str());
        let blob = blobs.find(|digest| !self.blobs.contains_key(*digest));
        blob.or_else(|| image.children.iter().find_map(|child| self.lacks(child)))
    }

    pub fn push(&mut self, tag: Option<String>, image: &Arc<StoredImage>) {
        for child in &image.children {
            self.push(None, child);
        }
        for blob in &image.blobs {
            self.blobs.insert(blob.digest.clone(), Arc::clone(blob));
        }
        let digest = image.digest().to_owned();
        self.tags.extend(tag.map(|tag| (tag, digest.clone())));
        self.manifests.insert(digest, Arc::clone(image));
    }

    /// Deletes a manifest and its tags. Its blobs stay.
    pub fn remove(&mut self, digest: &str) {
        self.manifests.remove(digest);
        self.tags.retain(|_, tagged| tagged != digest);
    }
}
