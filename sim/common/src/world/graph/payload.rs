//! The image of a release, and those of its components.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};

use crate::releases::images::{ImageLayer, StoredImage};
use crate::releases::{RELEASES, SIGNATURE_STORE, pgp};
use crate::world::graph::{COMPONENTS, Release};

const ARCHITECTURES: [&str; 2] = ["amd64", "arm64"];
/// The first minor release that ships a ClusterImagePolicy, as a Technology Preview.
const POLICY_SINCE: u64 = 17;
/// The first minor release that enforces it.
const ENFORCED_SINCE: u64 = 21;
/// The first minor release whose policy covers the components.
const COMPONENTS_SINCE: u64 = 22;

/// Every payload that this process has built. Each is a pure function of its key.
static BUILT: Mutex<BTreeMap<String, Arc<ReleasePayload>>> = Mutex::new(BTreeMap::new());

pub struct ReleasePayload {
    pub version: String,
    pub tag: String,
    pub image: Arc<StoredImage>,
    /// The source repository of the components.
    pub components_in: String,
    pub components: Vec<(&'static str, Arc<StoredImage>)>,
}

fn built() -> MutexGuard<'static, BTreeMap<String, Arc<ReleasePayload>>> {
    BUILT.lock()
}

impl ReleasePayload {
    /// `None` unless the release is in a registry.
    pub fn of(release: &Release) -> Option<Arc<Self>> {
        let previous = &release.published.as_ref()?.previous;
        let key = format!("{} {} {previous:?}", release.version, release.multi);
        let build = || Arc::new(Self::build(release, previous));
        Some(Arc::clone(built().entry(key).or_insert_with(build)))
    }

    pub(crate) fn with_digest(digest: &str) -> Option<Arc<Self>> {
        built().values().find(|it| it.digest() == digest).cloned()
    }

    pub fn digest(&self) -> &str {
        self.image.digest()
    }

    /// Each component with its pull spec.
    pub(crate) fn references(&self) -> Vec<(&'static str, String)> {
        references(&self.components_in, &self.components)
    }

    pub fn component(&self, name: &str) -> Option<&Arc<StoredImage>> {
        let found = self.components.iter().find(|(known, _)| *known == name);
        found.map(|(_, image)| image)
    }

    fn build(release: &Release, previous: &[String]) -> Self {
        let version = &release.version;
        let base = ImageLayer::of(&[("etc/os-release".into(), "ID=rhel\n".into())]);
        let image = |labels: Value, own: &dyn Fn(&str) -> Vec<(String, String)>| {
            let single = |architecture: &str| {
                let layers = [base.clone(), ImageLayer::of(&own(architecture))];
                StoredImage::single(architecture, &labels, &layers)
            };
            if release.multi {
                StoredImage::list(&ARCHITECTURES, single)
            } else {
                single(ARCHITECTURES[0])
            }
        };
        let component = |name: &'static str| {
            let own = |built_for: &str| {
                vec![(format!("usr/bin/{name}"), format!("{version} {built_for}\n"))]
            };
            (name, image(json!({ "name": name }), &own))
        };
        let components = Vec::from(COMPONENTS.map(component));
        let components_in = components_of(release.semver().major);
        let files = manifests(release, previous, &references(&components_in, &components));
        let architecture = if release.multi { "multi" } else { "x86_64" };
        let labels = json!({ "io.openshift.release": version });
        Self {
            version: version.clone(),
            tag: format!("{version}-{architecture}"),
            image: image(labels, &|_| files.clone()),
            components_in,
            components,
        }
    }
}

pub(crate) fn components_of(major: u64) -> String {
    format!("quay.io/openshift-release-dev/ocp-v{major}.0-art-dev")
}

fn references(
    repository: &str,
    components: &[(&'static str, Arc<StoredImage>)],
) -> Vec<(&'static str, String)> {
    let all = components.iter();
    all.map(|(name, image)| (*name, format!("{repository}@{}", image.digest()))).collect()
}

/// The repositories whose images need a sigstore signature on a node of this minor release.
pub fn signed_scopes(minor: u64) -> Vec<String> {
    if minor < ENFORCED_SINCE {
        return vec![];
    }
    policy_scopes(minor)
}

fn policy_scopes(minor: u64) -> Vec<String> {
    let mut scopes = vec![RELEASES.to_owned()];
    if minor >= COMPONENTS_SINCE {
        scopes.extend([4, 5].map(components_of));
    }
    scopes
}

/// The files of a release image.
fn manifests(
    release: &Release,
    previous: &[String],
    components: &[(&'static str, String)],
) -> Vec<(String, String)> {
    let tag = |(name, image): &(&str, String)| {
        let from = json!({ "kind": "DockerImage", "name": image });
        json!({ "name": name, "from": from })
    };
    let references = json!({
        "kind": "ImageStream",
        "apiVersion": "image.openshift.io/v1",
        "metadata": { "name": release.version },
        "spec": { "tags": components.iter().map(tag).collect::<Vec<_>>() },
    });
    let mut metadata = json!({
        "kind": "cincinnati-metadata-v0",
        "version": release.version,
        "previous": previous,
        "metadata": { "url": release.url() },
    });
    if release.multi {
        metadata["metadata"]["release.openshift.io/architecture"] = json!("multi");
    }
    let mut files = vec![
        ("image-references", format!("{references:#}\n")),
        ("release-metadata", format!("{metadata:#}\n")),
        ("0000_90_cluster-update-keys_configmap.yaml", keys()),
    ];
    if release.ordinal() >= POLICY_SINCE {
        let policy = policy(release.ordinal());
        files.push(("0000_90_openshift-cluster-image-policy.yaml", policy));
    }
    let files = files.into_iter();
    files.map(|(name, text)| (format!("release-manifests/{name}"), text)).collect()
}

/// Like the vendor's file, it repeats a key, which a strict YAML reader refuses.
fn keys() -> String {
    let key = pgp::armored_key();
    let key = key.trim_end().replace('\n', "\n    ");
    format!(
        "apiVersion: v1
data:
  store-example: {SIGNATURE_STORE}
  verifier-public-key-redhat: |
    {key}
kind: ConfigMap
metadata:
  annotations:
    release.openshift.io/verification-config-map: \"\"
  name: release-verification
  namespace: openshift-config-managed
  namespace: openshift-config-managed
"
    )
}

fn policy(minor: u64) -> String {
    let preview = if minor < ENFORCED_SINCE {
        "    release.openshift.io/feature-set: TechPreviewNoUpgrade\n"
    } else {
        ""
    };
    let version = if minor < 20 { "v1alpha1" } else { "v1" };
    let scopes = policy_scopes(minor).join("\n  - ");
    format!(
        "apiVersion: config.openshift.io/{version}
kind: ClusterImagePolicy
metadata:
  name: openshift
  annotations:
    include.release.openshift.io/self-managed-high-availability: \"true\"
{preview}spec:
  scopes:
  - {scopes}
  policy:
    rootOfTrust:
      policyType: PublicKey
      publicKey:
        keyData: c2ltdWxhdGVk
"
    )
}
