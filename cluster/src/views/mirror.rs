use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

use super::view;

/// Registry mirrors for pulls by digest.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct DigestMirrorSet {
    pub metadata: ObjectMeta,
    pub spec: DigestMirrorSpec,
}
view! {
    DigestMirrorSet: "config.openshift.io/v1", "imagedigestmirrorsets", Cluster,
    kind = "ImageDigestMirrorSet"
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct DigestMirrorSpec {
    /// One rule per source.
    #[serde(deserialize_with = "super::nullable")]
    pub image_digest_mirrors: Vec<MirrorRule>,
}

/// The legacy form of a mirror set, still found on some clusters.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ContentSourcePolicy {
    pub metadata: ObjectMeta,
    pub spec: ContentSourceSpec,
}
view! {
    ContentSourcePolicy: "operator.openshift.io/v1alpha1", "imagecontentsourcepolicies", Cluster,
    kind = "ImageContentSourcePolicy"
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ContentSourceSpec {
    /// One rule per source.
    #[serde(deserialize_with = "super::nullable")]
    pub repository_digest_mirrors: Vec<MirrorRule>,
}

/// One source and its mirrors.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct MirrorRule {
    /// The registry, or a path on it.
    pub source: String,
    /// Where the same digests are found.
    #[serde(deserialize_with = "super::nullable")]
    pub mirrors: Vec<String>,
    /// `NeverContactSource`, or else the source is tried last. Only a mirror set has it.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub mirror_source_policy: String,
}

/// A ConfigMap with the signatures of releases.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct SignatureMap {
    pub metadata: ObjectMeta,
    /// In base64.
    #[serde(deserialize_with = "super::nullable")]
    pub binary_data: BTreeMap<String, String>,
}
view! { SignatureMap: "v1", "configmaps", Namespaced, kind = "ConfigMap" }

impl DigestMirrorSet {
    /// Each source with its mirrors.
    pub fn mirrors(&self) -> impl Iterator<Item = (&str, &[String])> {
        self.spec.image_digest_mirrors.iter().map(MirrorRule::pair)
    }
}

impl ContentSourcePolicy {
    /// Each source with its mirrors.
    pub fn mirrors(&self) -> impl Iterator<Item = (&str, &[String])> {
        self.spec.repository_digest_mirrors.iter().map(MirrorRule::pair)
    }
}

impl MirrorRule {
    fn pair(&self) -> (&str, &[String]) {
        (&self.source, &self.mirrors)
    }
}
