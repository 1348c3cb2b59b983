//! Every image and file of a release, as its source has them.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use serde_json::Value;
use windlass_cluster::Cluster;
use windlass_engine::ActivityError;
use windlass_input::limits::MIRROR_FILE;
use windlass_openshift::registry::{Digest, Image, Manifest, Payload, Registries, Repository};

use crate::disk::{DiskIndex, MirrorDisk};
use crate::{MirrorRegistry, MirroredRelease, Transfer, bad_source};

/// Sizes by digest.
pub(crate) type Files = BTreeMap<Digest, u64>;

const MAX_TAG: usize = 128;

pub(crate) struct Source<'a> {
    pub(crate) registries: Registries<'a>,
    /// It takes the place of the registries.
    pub(crate) disk: Option<(MirrorDisk, DiskIndex)>,
}

/// One image, and its tag in the mirror.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct TaggedImage {
    pub(crate) image: Image,
    pub(crate) tag: String,
    /// Whether it belongs into the repository of release images.
    pub(crate) is_release: bool,
    /// The image that it signs, if it is a signature.
    pub(crate) signs: Option<Digest>,
    /// Its own, and those of a list's entries.
    pub(crate) manifests: Vec<Digest>,
    /// Manifests and blobs.
    pub(crate) files: Files,
}

pub(crate) struct ReleaseImages {
    pub(crate) release: MirroredRelease,
    pub(crate) payload: Payload,
    /// In the order of the copy. The release image is the last.
    pub(crate) images: Vec<TaggedImage>,
}

impl TaggedImage {
    pub(crate) fn repository<'a>(&self, mirror: &'a MirrorRegistry) -> &'a Repository {
        if self.is_release { &mirror.releases } else { &mirror.components }
    }
}

/// Images share layers, which count once.
pub(crate) fn files_of<'a>(images: impl IntoIterator<Item = &'a TaggedImage>) -> Files {
    let files = images.into_iter().flat_map(|image| image.files.clone());
    files.collect()
}

pub(crate) fn bytes(files: &Files) -> u64 {
    files.values().copied().fold(0, u64::saturating_add)
}

impl<'a> Source<'a> {
    pub(crate) fn of(cluster: &'a Cluster, transfer: &'a Transfer) -> Result<Self, ActivityError> {
        let disk = transfer.from_disk.as_deref().map(MirrorDisk::at);
        let disk = disk.map(|disk| disk.index().map(|index| (disk, index)));
        Ok(Self {
            registries: Registries::new(cluster, &transfer.access)?,
            disk: disk.transpose()?,
        })
    }

    async fn manifest(&self, image: &Image) -> Result<Manifest, ActivityError> {
        let Some((disk, _)) = &self.disk else {
            let found = self.registries.manifest(&image.repository, image.digest.as_str());
            return found.await?.ok_or_else(|| absent(image));
        };
        let parsed = Manifest::parse(&disk.read(&image.digest)?);
        parsed.map_err(|why| bad_source(format!("{image} on the disk: {why}")))
    }

    pub(crate) async fn payload(&self, image: &Image) -> Result<Payload, ActivityError> {
        let Some((disk, _)) = &self.disk else {
            let found = self.registries.payload(image).await?;
            return found.ok_or_else(|| absent(image));
        };
        let invalid = |why: &str| bad_source(format!("{image} is not a release image: {why}"));
        let top = self.manifest(image).await?;
        let manifest = match top.children.first() {
            Some(child) => self.manifest(&image.repository.at(child)).await?,
            None => top.clone(),
        };
        let [config, .., last] = &manifest.blobs[..] else {
            return Err(invalid("it has no layer"));
        };
        let config = MIRROR_FILE.json(&String::from_utf8_lossy(&disk.read(&config.digest)?));
        let config: Value = config.map_err(|_| invalid("its config is not JSON"))?;
        let own = config["architecture"].as_str().unwrap_or_default();
        Ok(Payload {
            architecture: top.children.first().map_or(own, |_| "multi").to_owned(),
            ..Payload::parse(&disk.read(&last.digest)?).map_err(|why| invalid(&why))?
        })
    }

    /// The manifest of an image's sigstore signature.
    async fn signature(&self, image: &Image) -> Result<Option<Digest>, ActivityError> {
        if let Some((_, index)) = &self.disk {
            return Ok(index.sigstore.get(&image.digest).cloned());
        }
        let tag = image.digest.signature_tag();
        let found = self.registries.manifest(&image.repository, &tag).await?;
        Ok(found.map(|manifest| manifest.digest))
    }

    async fn tagged(
        &self,
        image: Image,
        tag: String,
        is_release: bool,
    ) -> Result<TaggedImage, ActivityError> {
        let top = self.manifest(&image).await?;
        let children = top.children.iter().map(|it| image.repository.at(it));
        let children = children.map(|child| async move { self.manifest(&child).await });
        let mut all = try_join_all(children).await?;
        all.insert(0, top);
        let mut files = Files::new();
        for manifest in &all {
            files.insert(manifest.digest.clone(), manifest.size);
            files.extend(manifest.blobs.iter().map(|blob| (blob.digest.clone(), blob.size)));
        }
        Ok(TaggedImage {
            image,
            tag,
            is_release,
            signs: None,
            manifests: all.into_iter().map(|it| it.digest).collect(),
            files,
        })
    }

    /// The signatures of an image and of its entries, and then the image.
    ///
    /// upstream: sigstore-of-instance
    async fn signed(
        &self,
        image: Image,
        tag: String,
        is_release: bool,
    ) -> Result<Vec<TaggedImage>, ActivityError> {
        let tagged = self.tagged(image, tag, is_release).await?;
        let repository = &tagged.image.repository;
        let mut all = Vec::new();
        for signed in &tagged.manifests {
            if let Some(digest) = self.signature(&repository.at(signed)).await? {
                let signature = repository.at(&digest);
                let signature = self.tagged(signature, signed.signature_tag(), is_release);
                all.push(TaggedImage { signs: Some(signed.clone()), ..signature.await? });
            }
        }
        all.push(tagged);
        Ok(all)
    }

    pub(crate) async fn inventory(&self, image: &Image) -> Result<ReleaseImages, ActivityError> {
        let payload = self.payload(image).await?;
        let architecture = match payload.architecture.as_str() {
            "amd64" => "x86_64",
            "arm64" => "aarch64",
            other => other,
        };
        let stem = format!("{}-{architecture}", payload.version);
        let components = payload.components.iter().map(|(name, component)| {
            self.signed(component.clone(), tag(&format!("{stem}-{name}")), false)
        });
        let components: Vec<_> = components.collect();
        let mut images = try_join_all(components).await?.concat();
        images.extend(self.signed(image.clone(), tag(&stem), true).await?);
        // Two components may be one image, and oc takes each tag only once.
        let mut seen = std::collections::BTreeSet::new();
        images.retain(|it| seen.insert((it.is_release, it.tag.clone())));
        let sample = ["pod", "machine-config-operator"].map(|name| payload.components.get(name));
        let release = MirroredRelease {
            version: payload.version.clone(),
            image: image.clone(),
            repositories: payload.repositories().into_iter().cloned().collect(),
            sample: sample.into_iter().flatten().next().cloned(),
            bytes: bytes(&files_of(&images)),
        };
        Ok(ReleaseImages { release, payload, images })
    }
}

fn absent(image: &Image) -> ActivityError {
    bad_source(format!(
        "{image} does not exist; check the name, and that the login of --registry-auth may read it"
    ))
}

fn tag(text: &str) -> String {
    let is_valid = |c: &char| c.is_ascii_alphanumeric() || "._-".contains(*c);
    let chars = text.chars().map(|c| Some(c).filter(is_valid).unwrap_or('_'));
    chars.take(MAX_TAG).collect()
}
