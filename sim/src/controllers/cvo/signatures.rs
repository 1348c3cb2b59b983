//! Whether a release's signature can be verified, and its image pulled.

use serde_json::Value;

use crate::controllers::ReconcileContext;
use crate::store::resources::{CONFIGMAPS, IMAGECONTENTSOURCEPOLICIES, IMAGEDIGESTMIRRORSETS};
use crate::world::json::{label, text};

/// The namespace of the ConfigMaps that hold signatures.
const NAMESPACE: &str = "openshift-config-managed";
/// The label that selects them.
const LABEL: &str = "release.openshift.io/verification-signatures";

/// Whether a ConfigMap holds the signature of a digest.
pub(super) fn is_signed(cx: &ReconcileContext<'_>, digest: &str) -> bool {
    let map = cx
        .store
        .get(&CONFIGMAPS, Some(NAMESPACE), &digest.replacen(':', "-", 1));
    let filled = |m: &Value, key: &str| m[key].as_object().is_some_and(|data| !data.is_empty());
    map.is_some_and(|m| {
        label(&m, LABEL).is_some() && (filled(&m, "binaryData") || filled(&m, "data"))
    })
}

/// Whether the image is available on the cluster's own network, directly or through a mirror.
pub(super) fn is_mirrored(cx: &ReconcileContext<'_>, image: &str) -> bool {
    let repository = image
        .rsplit_once('@')
        .map_or(image, |(repository, _)| repository);
    let within = |name: &str| {
        repository == name
            || repository
                .strip_prefix(name)
                .is_some_and(|rest| rest.starts_with('/'))
    };
    let sets = cx.store.list(&IMAGEDIGESTMIRRORSETS);
    let policies = cx.store.list(&IMAGECONTENTSOURCEPOLICIES);
    let listed = sets.iter().map(|s| &s["spec"]["imageDigestMirrors"]);
    let older = policies
        .iter()
        .map(|p| &p["spec"]["repositoryDigestMirrors"]);
    listed
        .chain(older)
        .filter_map(Value::as_array)
        .flatten()
        .any(|entry| {
            let mirrors = entry["mirrors"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str);
            let named: Vec<&str> = mirrors.collect();
            !named.is_empty() && (within(text(entry, "/source")) || named.into_iter().any(within))
        })
}
