//! Releases: named by version and pinned by digest.

mod engine;
mod minor;

pub use engine::{ENGINES, EngineRelease};
pub use minor::Minor;

use semver::Version;
use serde::{Deserialize, Serialize};
use windlass_cluster::views::ClusterVersion;
use windlass_engine::ActivityError;

/// A pinned release. The image is authoritative; the version is for display.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Release {
    pub version: Version,
    /// The release image by digest.
    pub image: String,
}

/// The algorithm and twelve digits.
const SHORT_DIGEST: usize = "sha256:".len() + 12;

/// Placeholder for an unknown version; no release has it.
const UNNAMED: Version = Version::new(0, 0, 0);

/// In a plan, the image of a release that is chosen during the run.
pub const PINNED_LATER: &str = "pinned right before its hop";

impl Release {
    /// A release known only by image. Its version is `0.0.0` until the cluster reports it.
    pub fn unnamed(image: impl Into<String>) -> Self {
        Self { version: UNNAMED, image: image.into() }
    }

    pub fn is_pinned_later(&self) -> bool {
        self.image == PINNED_LATER
    }

    /// Whether the version is known.
    pub fn is_named(&self) -> bool {
        self.version != UNNAMED
    }

    /// The display name: the version, or the digest if that is unknown.
    pub fn title(&self) -> String {
        if self.is_named() { self.version.to_string() } else { self.digest().to_owned() }
    }

    /// A digest prefix long enough to distinguish releases. Plans and histories have the full
    /// digest.
    pub fn short_digest(&self) -> &str {
        let digest = self.digest();
        digest.get(..SHORT_DIGEST).unwrap_or(digest)
    }

    /// The image's digest; the whole image if it has none.
    pub fn digest(&self) -> &str {
        self.image.rsplit_once('@').map_or(self.image.as_str(), |(_, digest)| digest)
    }
}

/// The cluster's fully applied release.
pub fn present(version: &ClusterVersion) -> Result<Release, ActivityError> {
    let Some(entry) = version.completed() else {
        let message =
            "the cluster has not completed any release yet; wait until its installation is done";
        return Err(ActivityError::permanent("not-installed", message));
    };
    let parsed = entry.version.parse().map_err(|error| {
        ActivityError::permanent(
            "odd-version",
            format!("the cluster's version {:?} is not valid: {error}", entry.version),
        )
    })?;
    Ok(Release { version: parsed, image: entry.image.clone() })
}
