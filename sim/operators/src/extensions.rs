//! The objects of OLM v1.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::store::resources::{CLUSTERCATALOGS, CLUSTEREXTENSIONS, CLUSTEROPERATORS};
use windlass_sim_common::store::{ApiError, Store};
use windlass_sim_common::world::json::{ConditionValue, set_condition, text};

use crate::bundle::Bundle;
use crate::catalog::{DEFAULT, Listing};

/// The first minor release with OLM v1.
pub(crate) const SINCE: u64 = 18;
/// Its cluster operator.
pub(crate) const CLUSTER_OPERATOR: &str = "olm";
/// The default ClusterCatalog.
pub(crate) const CATALOG: &str = "openshift-redhat-operators";

/// Adds OLM v1 to a cluster at this release.
pub(crate) fn enable(store: &Store, version: &str) -> Result<(), ApiError> {
    let now = store.clock().now();
    store.serve_also(&[&CLUSTEREXTENSIONS, &CLUSTERCATALOGS]);
    let mut operator = json!({
        "metadata": { "name": CLUSTER_OPERATOR },
        "spec": {},
        "status": { "versions": [{ "name": "operator", "version": version }] },
    });
    for (kind, status) in [
        ("Degraded", "False"),
        ("Progressing", "False"),
        ("Available", "True"),
        ("Upgradeable", "True"),
    ] {
        let value = ConditionValue::new(status, "AsExpected", "All is well");
        set_condition(&mut operator, kind, &value, now);
    }
    store.create(&CLUSTEROPERATORS, operator)?;
    let image = json!({ "ref": DEFAULT.image(version), "pollIntervalMinutes": 10 });
    let catalog = json!({
        "metadata": {
            "name": CATALOG,
            "labels": { "olm.operatorframework.io/metadata.name": CATALOG },
        },
        "spec": {
            "availabilityMode": "Available",
            "priority": -100,
            "source": { "type": "Image", "image": image },
        },
    });
    store.create(&CLUSTERCATALOGS, catalog)?;
    let served = store.modify(&CLUSTERCATALOGS, None, CATALOG, |one| {
        mark_unpacked(one, now);
    });
    served.map(drop)
}

/// Sets a condition for the object's current generation.
pub(crate) fn observe(object: &mut Value, kind: &str, value: &ConditionValue, now: DateTime<Utc>) {
    set_condition(object, kind, value, now);
    let generation = object["metadata"]["generation"].clone();
    let all = object["status"]["conditions"].as_array_mut();
    for condition in all.into_iter().flatten().filter(|one| one["type"] == kind) {
        condition["observedGeneration"] = generation.clone();
    }
}

fn succeeded() -> ConditionValue {
    ConditionValue::new("True", "Succeeded", "Desired state reached")
}

/// Reports that a ClusterCatalog serves the image of its spec.
pub(crate) fn mark_unpacked(catalog: &mut Value, now: DateTime<Utc>) {
    let image = text(catalog, "/spec/source/image/ref");
    let repository = image.rsplit_once(':').map_or(image, |(before, _)| before);
    let resolved = format!("{repository}@sha256:{}", blake3::hash(image.as_bytes()));
    catalog["status"]["resolvedSource"] = json!({ "type": "Image", "image": { "ref": resolved } });
    let serving = ConditionValue::new("True", "Available", "Serving desired content");
    observe(catalog, "Serving", &serving, now);
    observe(catalog, "Progressing", &succeeded(), now);
}

/// Reports the installed bundle. `Progressing=True` is the good state.
pub(crate) fn mark_installed(extension: &mut Value, bundle: &Bundle, now: DateTime<Utc>) {
    let installed = json!({ "name": bundle.name, "version": bundle.version.to_string() });
    extension["status"]["install"] = json!({ "bundle": installed });
    let message = format!("Installed bundle {} successfully", bundle.image());
    let value = ConditionValue::new("True", "Succeeded", message);
    observe(extension, "Installed", &value, now);
    observe(extension, "Progressing", &succeeded(), now);
}

/// An extension that follows its channel.
pub(crate) fn extension(listing: Listing) -> Value {
    json!({
        "metadata": { "name": listing.package },
        "spec": {
            "namespace": listing.namespace,
            "serviceAccount": { "name": "installer" },
            "source": {
                "sourceType": "Catalog",
                "catalog": {
                    "packageName": listing.package,
                    "channels": ["stable"],
                    "upgradeConstraintPolicy": "CatalogProvided",
                },
            },
        },
    })
}
