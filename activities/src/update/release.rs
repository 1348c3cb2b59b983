//! Releases: named by version and pinned by digest.

mod minor;

pub use minor::Minor;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::ClusterVersion;
use windlass_engine::ActivityError;

/// A release, pinned: the version is for people, the image is what counts.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Release {
    /// The version.
    pub version: Version,
    /// The release image by digest.
    pub image: String,
}

/// The algorithm and twelve digits.
const SHORT_DIGEST: usize = "sha256:".len() + 12;

/// Stands for a version that nobody could tell: no release has it.
const UNNAMED: Version = Version::new(0, 0, 0);

impl Release {
    /// A release of which only the image is known; its version reads `0.0.0` until the cluster tells it.
    pub fn unnamed(image: impl Into<String>) -> Self {
        Self { version: UNNAMED, image: image.into() }
    }

    /// Whether the version is known.
    pub fn is_named(&self) -> bool {
        self.version != UNNAMED
    }

    /// What people call it: the version, or the digest while no version is known.
    pub fn title(&self) -> String {
        if self.is_named() { self.version.to_string() } else { self.digest().to_owned() }
    }

    /// The beginning of the digest, enough to tell two releases apart: plans and histories have it in full.
    pub fn short_digest(&self) -> &str {
        let digest = self.digest();
        digest.get(..SHORT_DIGEST).unwrap_or(digest)
    }

    /// The image's digest; the whole image if it has none.
    pub fn digest(&self) -> &str {
        self.image.rsplit_once('@').map_or(self.image.as_str(), |(_, digest)| digest)
    }
}

/// The release that the cluster has, wholly applied.
pub(crate) fn present(version: &ClusterVersion) -> Result<Release, ActivityError> {
    let Some(entry) = version.completed() else {
        let message = "the cluster has not completed any release yet; wait until its installation is done";
        return Err(ActivityError::permanent("not-installed", message));
    };
    let parsed = entry.version.parse().map_err(|error| {
        ActivityError::permanent("odd-version", format!("the cluster's version {:?} is not valid: {error}", entry.version))
    })?;
    Ok(Release { version: parsed, image: entry.image.clone() })
}
