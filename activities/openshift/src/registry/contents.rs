//! Whether a registry has all of an image. A manifest can be there while its blobs are gone.

use std::collections::BTreeMap;
use std::fmt;

use futures::future::{BoxFuture, try_join_all};
use futures::{StreamExt as _, TryStreamExt as _, stream};

use super::client::AT_ONCE;
use super::{Digest, Image, Manifest, Registries, RegistryError, Repository};

/// What a registry has of an image, and what it lacks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Contents {
    pub image: Image,
    /// The manifests of a list.
    pub children: Vec<Digest>,
    /// The sizes of all blobs that the manifests name.
    pub blobs: BTreeMap<Digest, u64>,
    /// The manifests that have a complete sigstore signature, if that was asked.
    pub signatures: Vec<Digest>,
    pub missing: Vec<Missing>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Missing {
    Manifest(Digest),
    Blob(Digest),
    /// The sigstore signature of this manifest.
    Signature(Digest),
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Manifest(digest) => write!(f, "manifest {}", digest.short()),
            Self::Blob(digest) => write!(f, "blob {}", digest.short()),
            Self::Signature(digest) => write!(f, "the sigstore signature of {}", digest.short()),
        }
    }
}

impl Contents {
    pub fn bytes(&self) -> u64 {
        self.blobs.values().copied().fold(0, u64::saturating_add)
    }

    /// Whether even its manifest is missing. Only then does a node try the next mirror.
    pub fn is_absent(&self) -> bool {
        matches!(&self.missing[..], [Missing::Manifest(digest)] if *digest == self.image.digest)
    }
}

impl Registries<'_> {
    /// If `signed`, each single image needs a sigstore signature. That of a list is optional, since
    /// a pull verifies the image that it chooses. upstream: sigstore-of-instance
    pub async fn contents(&self, image: &Image, signed: bool) -> Result<Contents, RegistryError> {
        let repository = &image.repository;
        let mut found = Contents {
            image: image.clone(),
            children: Vec::new(),
            blobs: BTreeMap::new(),
            signatures: Vec::new(),
            missing: Vec::new(),
        };
        let mut pending = vec![image.digest.clone()];
        while let Some(digest) = pending.pop() {
            let Some(manifest) = self.manifest(repository, digest.as_str()).await? else {
                found.missing.push(Missing::Manifest(digest));
                continue;
            };
            let gone = self.missing_blobs(repository, &manifest).await?;
            found.missing.extend(gone.into_iter().map(Missing::Blob));
            if signed && self.is_signed(repository, &digest).await? {
                found.signatures.push(digest);
            } else if signed && manifest.children.is_empty() {
                found.missing.push(Missing::Signature(digest));
            }
            for child in manifest.children {
                if !found.children.contains(&child) {
                    found.children.push(child.clone());
                    pending.push(child);
                }
            }
            let sizes = manifest.blobs.into_iter().map(|it| (it.digest, it.size));
            found.blobs.extend(sizes);
        }
        Ok(found)
    }

    /// In the same order. It stops at the first error.
    pub fn contents_of<'a>(
        &'a self,
        images: &'a [(Image, bool)],
    ) -> BoxFuture<'a, Result<Vec<Contents>, RegistryError>> {
        let reads: Vec<_> =
            images.iter().map(|(image, signed)| self.contents(image, *signed)).collect();
        Box::pin(stream::iter(reads).buffered(AT_ONCE).try_collect())
    }

    async fn is_signed(
        &self,
        repository: &Repository,
        digest: &Digest,
    ) -> Result<bool, RegistryError> {
        match self.manifest(repository, &digest.signature_tag()).await? {
            Some(manifest) => Ok(self.missing_blobs(repository, &manifest).await?.is_empty()),
            None => Ok(false),
        }
    }

    async fn missing_blobs(
        &self,
        repository: &Repository,
        manifest: &Manifest,
    ) -> Result<Vec<Digest>, RegistryError> {
        let digests: Vec<&Digest> = manifest.blobs.iter().map(|blob| &blob.digest).collect();
        let reads: Vec<_> =
            digests.iter().map(|digest| self.has_blob(repository, digest)).collect();
        let answers = digests.into_iter().zip(try_join_all(reads).await?);
        let gone = answers.filter(|(_, is_there)| !is_there);
        Ok(gone.map(|(digest, _)| digest.clone()).collect())
    }
}
