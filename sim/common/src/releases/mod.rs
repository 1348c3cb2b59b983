//! Release images, their signatures, and the rules by which a cluster finds them in a mirror.

pub mod images;
pub mod objects;
pub mod paths;
pub mod pgp;
pub mod rules;

use serde::{Deserialize, Serialize};

pub const SOURCE: &str = "quay.io";
pub const RELEASES: &str = "quay.io/openshift-release-dev/ocp-release";
pub const MIRROR: &str = "mirror.harbour.example.com:8443";
pub const MIRROR_RELEASES: &str = "mirror.harbour.example.com:8443/openshift/release-images";
pub const MIRROR_COMPONENTS: &str = "mirror.harbour.example.com:8443/openshift/release";
pub const SIGNATURE_STORE: &str = "https://signatures.example.com/openshift/release";
/// The cluster's own update service.
pub const UPDATE_SERVICE: &str =
    "https://updates.apps.harbour.example.com/api/upgrades_info/v1/graph?registry=mirror";
/// Tells that service from the vendor's where the API server plays both.
pub const LOCAL_QUERY: &str = "registry=mirror";
/// Seconds between two scans of the mirror by the cluster's update service.
pub const SCAN_SECONDS: i64 = 300;

/// A part of a mirrored release.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Pruned {
    /// The manifest of the release image.
    Release,
    /// The manifest of a component.
    Component,
    /// A layer of a component, whose manifest stays.
    Blob,
    /// The `.sig` tag of the release image.
    Sigstore,
    /// The `.sig` tag of a component.
    ComponentSigstore,
    /// The GPG signature in the cluster's ConfigMaps.
    Signature,
}

/// Whether it names a release or a component, at the source or in the mirror.
pub(crate) fn is_of_release(image: &str) -> bool {
    image.starts_with("quay.io/openshift-release-dev/") || image.starts_with(MIRROR)
}
