//! What oc-mirror v2 leaves in a cluster: mirror rules, and the ConfigMap of signatures.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use super::paths::mirrored;
use super::{MIRROR_COMPONENTS, MIRROR_RELEASES, RELEASES, SIGNATURE_STORE, pgp};
use crate::store::resources::{
    CONFIGMAPS, IMAGECONTENTSOURCEPOLICIES, IMAGEDIGESTMIRRORSETS, IMAGETAGMIRRORSETS,
};
use crate::store::{ResourceType, Store};
use crate::world::graph::digest;
use crate::world::graph::payload::components_of;
use crate::world::json::{label, name};
use crate::world::shape::ClusterShape;

const NAMESPACE: &str = "openshift-config-managed";
/// Selects the ConfigMaps that hold signatures.
const LABEL: &str = "release.openshift.io/verification-signatures";
const SIGNATURES: &str = "mirrored-release-signatures";

/// The objects with a shape's mirror rules.
pub(crate) fn rule_objects(shape: &ClusterShape) -> Vec<(ResourceType, Value)> {
    let object = |resource: ResourceType, name: &str, field: &str, rules: Value| {
        let object = json!({ "metadata": { "name": name }, "spec": { field: rules } });
        (resource, object)
    };
    let mut all = vec![];
    for (index, mirror) in shape.mirrors.iter().enumerate() {
        let name = format!("mirror-{index}");
        let rules = json!([{ "source": mirror.source, "mirrors": mirror.mirrors }]);
        let (resource, field) = if mirror.policy {
            (IMAGECONTENTSOURCEPOLICIES, "repositoryDigestMirrors")
        } else {
            (IMAGEDIGESTMIRRORSETS, "imageDigestMirrors")
        };
        all.push(object(resource, &name, field, rules));
    }
    if shape.add_ons.mirror.is_some() {
        let name = "idms-release-0";
        all.push(object(IMAGEDIGESTMIRRORSETS, name, "imageDigestMirrors", digest_rules(shape)));
        let rules = json!([{ "source": RELEASES, "mirrors": [MIRROR_RELEASES] }]);
        all.push(object(IMAGETAGMIRRORSETS, "itms-release-0", "imageTagMirrors", rules));
    }
    all
}

/// The rules for the mirrored releases and their components.
pub fn digest_rules(shape: &ClusterShape) -> Value {
    let rule = |source: &str, mirror: &str| json!({ "source": source, "mirrors": [mirror] });
    let mut majors: Vec<u64> = mirrored(shape).iter().map(|it| it.semver().major).collect();
    majors.dedup();
    let sources = majors.into_iter().map(components_of);
    let components = sources.map(|source| rule(&source, MIRROR_COMPONENTS));
    components.chain([rule(RELEASES, MIRROR_RELEASES)]).collect()
}

/// The rules, keys and signatures that a cluster starts with.
pub(crate) fn initial_objects(shape: &ClusterShape) -> Vec<(ResourceType, Value)> {
    let mut all = rule_objects(shape);
    if shape.disconnected {
        let annotations = json!({ "release.openshift.io/verification-config-map": "" });
        let keys = json!({
            "metadata": {
                "name": "release-verification",
                "namespace": NAMESPACE,
                "annotations": annotations,
            },
            "data": {
                "store-example": SIGNATURE_STORE,
                "verifier-public-key-redhat": pgp::armored_key(),
            },
        });
        all.push((CONFIGMAPS, keys));
    }
    if shape.add_ons.mirror.is_some() {
        let mut map = no_signatures();
        for release in mirrored(shape) {
            add_signature(&mut map, digest(&release.image()));
        }
        all.push((CONFIGMAPS, map));
    }
    all
}

fn no_signatures() -> Value {
    let metadata = json!({ "name": SIGNATURES, "namespace": NAMESPACE, "labels": { LABEL: "" } });
    json!({ "metadata": metadata, "binaryData": {} })
}

/// The number at the end of a key counts across releases.
fn add_signature(map: &mut Value, digest: &str) {
    let number = map["binaryData"].as_object().map_or(0, Map::len) + 1;
    let key = format!("{}-{number}", prefix(digest));
    map["binaryData"][key] = json!(STANDARD.encode(pgp::signature(digest)));
}

fn prefix(digest: &str) -> String {
    digest.replacen(':', "-", 1)
}

/// Whether a ConfigMap with the label holds a good signature of a digest, under a key of
/// `binaryData` that begins with it. The ConfigMap's name does not count.
pub fn is_signed(store: &Store, digest: &str) -> bool {
    let good = STANDARD.encode(pgp::signature(digest));
    let maps = store.list_in(&CONFIGMAPS, NAMESPACE);
    let labelled = maps.iter().filter(|map| label(map, LABEL).is_some());
    let entries = labelled.filter_map(|map| map["binaryData"].as_object());
    entries.flatten().any(|(key, value)| key.starts_with(&prefix(digest)) && *value == good)
}

pub fn sign(store: &Store, digest: &str) {
    if is_signed(store, digest) {
        return;
    }
    let add = |map: &mut Value| add_signature(map, digest);
    let written = if store.get(&CONFIGMAPS, Some(NAMESPACE), SIGNATURES).is_some() {
        store.modify(&CONFIGMAPS, Some(NAMESPACE), SIGNATURES, add)
    } else {
        let mut map = no_signatures();
        add(&mut map);
        store.create(&CONFIGMAPS, map)
    };
    if let Err(error) = written {
        tracing::warn!(%error, "a signature was not added");
    }
}

pub fn unsign(store: &Store, digest: &str) {
    let remove = |map: &mut Value| {
        if let Some(Value::Object(entries)) = map.get_mut("binaryData") {
            entries.retain(|key, _| !key.starts_with(&prefix(digest)));
        }
    };
    for map in store.list_in(&CONFIGMAPS, NAMESPACE) {
        if let Err(error) = store.modify(&CONFIGMAPS, Some(NAMESPACE), name(&map), remove) {
            tracing::debug!(%error, "a ConfigMap was already gone");
        }
    }
}
