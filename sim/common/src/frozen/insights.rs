//! An archive of the Insights operator: a file for each object, mostly without its kind.

use std::path::Path;

use serde_json::{Value, json};

use crate::store::ResourceType;
use crate::store::resources as r;

/// It says what each gatherer has recorded, and its errors.
pub(super) const REPORT: &str = "insights-operator/gathers.json";

/// The paths of a resource's files without `.json`, and its gatherer if that takes all objects.
#[rustfmt::skip]
const PARTS: [(&str, &ResourceType, Option<&str>); 20] = [
    ("config/certificatesigningrequests/*", &r::CERTIFICATESIGNINGREQUESTS, None),
    ("config/clusteroperator/*", &r::CLUSTEROPERATORS, Some("operators")),
    ("config/containerruntimeconfigs/*", &r::CONTAINERRUNTIMECONFIGS, Some("container_runtime_configs")),
    ("config/image", &r::IMAGES_CONFIG, Some("image")),
    ("config/infrastructure", &r::INFRASTRUCTURES, Some("infrastructures")),
    ("config/kubeletconfigs/*", &r::KUBELETCONFIGS, Some("kubeletconfigs")),
    ("config/machineconfigpools/*", &r::MACHINECONFIGPOOLS, Some("machine_config_pools")),
    ("config/machineconfigs/*", &r::MACHINECONFIGS, None),
    ("config/machinehealthchecks/*/*", &r::MACHINEHEALTHCHECKS, Some("machine_healthchecks")),
    ("config/machines/*/*", &r::MACHINES, None),
    ("config/mutatingwebhookconfigurations/*", &r::MUTATINGWEBHOOKS, Some("mutating_webhook_configurations")),
    ("config/network", &r::NETWORKS_CONFIG, Some("networks")),
    ("config/node/*", &r::NODES, Some("nodes")),
    ("config/pdbs/*/*", &r::PDBS, None),
    ("config/persistentvolumes/*", &r::PERSISTENTVOLUMES, None),
    ("config/pod/*/*", &r::PODS, None),
    ("config/storage/*/cephclusters/*", &r::CEPHCLUSTERS, Some("ceph_cluster")),
    ("config/subscriptions/*/*", &r::SUBSCRIPTIONS, None),
    ("config/validatingwebhookconfigurations/*", &r::WEBHOOKS, Some("validating_webhook_configurations")),
    ("config/version", &r::CLUSTERVERSIONS, None),
];

fn fits(file: &Path, pattern: &str) -> bool {
    let bare = file.with_extension("");
    let mut names = bare.iter().rev();
    let mut wanted = pattern.rsplit('/');
    file.extension().is_some_and(|it| it == "json")
        && wanted.all(|part| names.next().is_some_and(|it| part == "*" || it == part))
}

/// The resource of a file, and whether an archive has all of its objects.
pub(super) fn resource_of(file: &Path) -> Option<(&'static ResourceType, bool)> {
    let (_, resource, gatherer) = PARTS.into_iter().find(|part| fits(file, part.0))?;
    Some((resource, gatherer.is_some()))
}

/// Of an operator's own resource, an archive has only the `spec`.
pub(super) fn is_excerpt(file: &Path) -> bool {
    fits(file, "config/clusteroperator/*/*/*") || fits(file, "config/clusteroperator/*/*/*/*")
}

/// The object that a file was made of. `None` if it has something else.
pub(super) fn object(file: &Path, resource: &ResourceType, saved: Value) -> Option<Value> {
    if !saved.is_object() || saved.get("kind").is_some_and(|it| *it != resource.kind) {
        return None;
    }
    let mut object = if resource.same(&r::CEPHCLUSTERS) {
        let name = file.file_stem()?.to_str()?;
        let namespace = file.iter().nth_back(2)?.to_str()?;
        json!({ "metadata": { "name": name, "namespace": namespace }, "status": saved })
    } else if saved["ObjectMeta"].is_object() {
        let status = json!({ "conditions": saved["Status"]["Conditions"] });
        json!({ "metadata": saved["ObjectMeta"], "spec": {}, "status": status })
    } else {
        saved
    };
    object["apiVersion"] = resource.api_version().into();
    object["kind"] = resource.kind.into();
    Some(object)
}

/// What the files can't show: each resource that has no objects (`true`), or has lost some.
pub(super) fn outcomes(report: &Value) -> Vec<(&'static ResourceType, bool)> {
    let mut outcomes = vec![];
    for entry in report["status_reports"].as_array().into_iter().flatten() {
        let name = entry["name"].as_str().unwrap_or_default();
        let name = name.trim_start_matches("clusterconfig/");
        let Some((_, resource, _)) = PARTS.into_iter().find(|part| part.2 == Some(name)) else {
            continue;
        };
        let has_failed = !entry["errors"][0].is_null();
        if has_failed || entry["records_count"] == 0 {
            outcomes.push((resource, !has_failed));
        }
    }
    outcomes
}
