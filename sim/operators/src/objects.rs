//! The objects that OLM makes.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::store::Store;
use windlass_sim_common::store::resources::{CLUSTEREXTENSIONS, CLUSTERSERVICEVERSIONS};
use windlass_sim_common::world::config::PROPERTIES;
use windlass_sim_common::world::csvs::{COPIED_FROM, is_copy};
use windlass_sim_common::world::graph::parse;
use windlass_sim_common::world::json::{name, namespace, put, text};
use windlass_sim_common::world::shape::{OlmTrouble, PodRequests};
use windlass_sim_common::world::workloads::{Workload, deployment_objects};

use crate::bundle::{Bundle, Package};

/// The annotation of a subscription that names the plan which created it.
pub(crate) const GENERATED_BY: &str = "olm.generated-by";
/// The annotation of a catalog that the marketplace operator keeps at the cluster's release.
pub(crate) const MANAGED_BY: &str = "operatorframework.io/managed-by";
/// The label of a catalog's pod.
pub(crate) const CATALOG_LABEL: &str = "olm.catalogSource";
/// The label that names a Deployment's CSV.
pub(crate) const OWNER: &str = "olm.owner";
/// The namespace that gets copies of the CSVs which watch all namespaces.
pub(crate) const COPIES: &str = "default";

/// A CSV's phase, reason and message.
pub(crate) type CsvState<'a> = (&'static str, &'static str, &'a str);

pub(crate) const SUCCEEDED: CsvState<'static> =
    ("Succeeded", "InstallSucceeded", "install strategy completed with no errors");

/// The package of a CSV; empty if it installs nothing, or is a copy.
pub(crate) fn package_of(csv: &Value) -> &str {
    if is_copy(csv) {
        return "";
    }
    text(csv, "/spec/install/spec/deployments/0/name")
}

/// By package: the version of each extension, and of the newest CSV that has succeeded.
pub fn running_versions(store: &Store) -> BTreeMap<String, String> {
    let mut csvs = store.list(&CLUSTERSERVICEVERSIONS);
    csvs.retain(|csv| !package_of(csv).is_empty() && csv["status"]["phase"] == SUCCEEDED.0);
    csvs.sort_by_key(|csv| parse(text(csv, "/spec/version")));
    let extensions = store.list(&CLUSTEREXTENSIONS);
    let extensions = extensions.iter().map(|one| {
        let package = text(one, "/spec/source/catalog/packageName");
        (package, text(one, "/status/install/bundle/version"))
    });
    csvs.iter()
        .map(|csv| (package_of(csv), text(csv, "/spec/version")))
        .chain(extensions)
        .map(|(package, version)| (package.to_owned(), version.to_owned()))
        .collect()
}

/// Simulated pods with a readiness probe never become ready.
fn fail_readiness(container: &mut Value) {
    container["readinessProbe"] = json!({ "tcpSocket": { "port": 8081 } });
}

/// The spec of an operator's Deployment, which is named like the package.
pub(crate) fn deployment_spec(bundle: &Bundle) -> Value {
    let (mut deployment, _) = deployment_objects(&Workload {
        namespace: String::new(),
        name: bundle.package.to_owned(),
        replicas: 1,
        role: "worker".to_owned(),
        grace: 10,
        requests: PodRequests::default(),
        budget: None,
    });
    let container = &mut deployment["spec"]["template"]["spec"]["containers"][0];
    container["image"] =
        json!(format!("registry.example.com/harbour/{}:{}", bundle.package, bundle.version));
    if bundle.flaw == Some(OlmTrouble::NeverReady) {
        fail_readiness(container);
    }
    deployment["spec"].take()
}

pub(crate) fn deployment(ns: &str, package: &str, owner: &str, spec: &Value) -> Value {
    let labels = json!({ OWNER: owner, "olm.owner.namespace": ns });
    json!({ "metadata": { "name": package, "namespace": ns, "labels": labels }, "spec": spec })
}

/// The CSV of a bundle, without a status. It replaces whatever is installed, also across a skip.
pub(crate) fn csv(bundle: &Bundle, ns: &str, replaces: Option<&str>) -> Value {
    let mut annotations = bundle.annotations();
    annotations[PROPERTIES] = json!(json!({ "properties": bundle.properties() }).to_string());
    annotations["olm.operatorNamespace"] = json!(ns);
    let deployments = json!([{ "name": bundle.package, "spec": deployment_spec(bundle) }]);
    let mut csv = json!({
        "metadata": {
            "name": bundle.name,
            "namespace": ns,
            "labels": {
                "olm.managed": "true",
                format!("operators.coreos.com/{}.{ns}", bundle.package): "",
            },
            "annotations": annotations,
        },
        "spec": {
            "displayName": bundle.package,
            "version": bundle.version.to_string(),
            "install": { "strategy": "deployment", "spec": { "deployments": deployments } },
        },
    });
    put(&mut csv["spec"], "replaces", json!(replaces));
    csv
}

pub(crate) fn csv_status((phase, reason, message): CsvState<'_>, now: DateTime<Utc>) -> Value {
    json!({
        "phase": phase,
        "reason": reason,
        "message": message,
        "lastTransitionTime": rfc3339(now),
        "lastUpdateTime": rfc3339(now),
    })
}

/// The copy of a CSV that tells another namespace about it.
pub(crate) fn csv_copy(csv: &Value) -> Value {
    let mut copy = json!({
        "metadata": {
            "name": name(csv),
            "namespace": COPIES,
            "labels": { COPIED_FROM: namespace(csv), "olm.managed": "true" },
            "annotations": csv["metadata"]["annotations"],
        },
        "spec": csv["spec"],
        "status": csv["status"],
    });
    copy["status"]["reason"] = json!("Copied");
    copy["status"]["message"] = json!(format!(
        "The operator is running in {} but is managing this namespace",
        namespace(csv)
    ));
    copy
}

/// An owner reference that neither controls nor blocks.
pub(crate) fn owner(object: &Value) -> Value {
    json!({
        "apiVersion": object["apiVersion"],
        "kind": object["kind"],
        "name": name(object),
        "uid": object["metadata"]["uid"],
        "controller": false,
        "blockOwnerDeletion": false,
    })
}

/// The OperatorCondition of a stored CSV.
pub(crate) fn operator_condition(csv: &Value) -> Value {
    json!({
        "metadata": {
            "name": name(csv),
            "namespace": namespace(csv),
            "ownerReferences": [owner(csv)],
        },
        "spec": { "deployments": [package_of(csv)] },
    })
}

/// What an operator writes to its OperatorCondition: why it must not be replaced now, if so.
pub(crate) fn declare_upgradeable(object: &mut Value, veto: Option<&str>, now: DateTime<Utc>) {
    let (status, reason) = veto.map_or(("True", "Ready"), |_| ("False", "Busy"));
    if object["spec"]["conditions"][0]["status"] != status {
        object["spec"]["conditions"] = json!([{
            "type": "Upgradeable",
            "status": status,
            "reason": reason,
            "message": veto.unwrap_or_default(),
            "lastTransitionTime": rfc3339(now),
        }]);
    }
}

/// The steps that install a bundle for a subscription.
pub(crate) fn plan_steps(
    bundle: &Bundle,
    subscription: &Value,
    replaces: Option<&str>,
) -> Vec<Value> {
    let step = |[group, version, kind]: [&str; 3], manifest: Value| {
        json!({
            "resolving": bundle.name,
            "resource": {
                "group": group,
                "version": version,
                "kind": kind,
                "name": name(&manifest),
                "manifest": manifest.to_string(),
                "sourceName": subscription["spec"]["source"],
                "sourceNamespace": subscription["spec"]["sourceNamespace"],
            },
            "status": "Unknown",
        })
    };
    let kind = ["operators.coreos.com", "v1alpha1", "ClusterServiceVersion"];
    let mut all = vec![step(kind, csv(bundle, namespace(subscription), replaces))];
    if bundle.flaw == Some(OlmTrouble::FailedPlan) {
        let without_ports = json!({ "metadata": { "name": bundle.package }, "spec": {} });
        all.push(step(["", "v1", "Service"], without_ports));
    }
    all
}

/// A new InstallPlan, with the status that it gets first. All subscriptions of the namespace own
/// it, and one manual subscription makes it manual.
pub(crate) fn plan(subscriptions: &[&Value], generation: i64, steps: &[Value]) -> Value {
    let is_manual = subscriptions.iter().any(|one| one["spec"]["installPlanApproval"] == "Manual");
    let csvs = steps.iter().filter(|step| step["resource"]["kind"] == "ClusterServiceVersion");
    let mut sources: Vec<&Value> = steps.iter().map(|s| &s["resource"]["sourceName"]).collect();
    sources.dedup();
    json!({
        "metadata": {
            "generateName": "install-",
            "namespace": subscriptions.first().map(|one| namespace(one)),
            "ownerReferences": subscriptions.iter().map(|one| owner(one)).collect::<Vec<_>>(),
        },
        "spec": {
            "approval": if is_manual { "Manual" } else { "Automatic" },
            "approved": !is_manual,
            "clusterServiceVersionNames": csvs.map(|step| &step["resolving"]).collect::<Vec<_>>(),
            "generation": generation,
        },
        "status": {
            "phase": if is_manual { "RequiresApproval" } else { "Installing" },
            "catalogSources": sources,
            "plan": steps,
        },
    })
}

/// Makes a subscription wait for a CSV of a stored plan.
pub(crate) fn await_plan(subscription: &mut Value, plan: &Value, csv: &str) {
    let status = &mut subscription["status"];
    status["installPlanRef"] = json!({
        "apiVersion": plan["apiVersion"],
        "kind": plan["kind"],
        "name": name(plan),
        "namespace": namespace(plan),
        "uid": plan["metadata"]["uid"],
    });
    status["installplan"] = json!({
        "apiVersion": plan["apiVersion"],
        "kind": plan["kind"],
        "name": name(plan),
        "uuid": plan["metadata"]["uid"],
    });
    status["installPlanGeneration"] = plan["spec"]["generation"].clone();
    status["currentCSV"] = json!(csv);
    status["state"] = json!("UpgradePending");
}

pub(crate) fn connection(source: &Value, state: &str, now: DateTime<Utc>) -> Value {
    json!({
        "address": format!("{}.{}.svc:50051", name(source), namespace(source)),
        "lastObservedState": state,
        "lastConnect": rfc3339(now),
    })
}

/// The pending pod of a stored CatalogSource.
pub(crate) fn catalog_pod(source: &Value, can_pull: bool) -> Value {
    let mut owner = owner(source);
    owner["controller"] = json!(true);
    let mut container = json!({
        "name": "registry-server",
        "image": source["spec"]["image"],
        "resources": { "requests": { "cpu": "10m", "memory": "50Mi" } },
    });
    if !can_pull {
        fail_readiness(&mut container);
    }
    let mut pod = json!({
        "metadata": {
            "generateName": format!("{}-", name(source)),
            "namespace": namespace(source),
            "labels": { CATALOG_LABEL: name(source), "olm.managed": "true" },
            "ownerReferences": [owner],
        },
        "spec": {
            "containers": [container],
            "restartPolicy": "Always",
            "terminationGracePeriodSeconds": 1,
        },
        "status": { "phase": "Pending" },
    });
    for key in ["nodeSelector", "tolerations"] {
        let value = source["spec"]["grpcPodConfig"][key].clone();
        put(&mut pod["spec"], key, value);
    }
    pod
}

/// What the package server shows of a package: heads and entries, but no edges.
pub(crate) fn package_manifest(source: &Value, package: &Package) -> Value {
    let entry = |one: &Bundle| json!({ "name": one.name, "version": one.version.to_string() });
    let channels = package.channels.iter().filter_map(|channel| {
        let head = channel.entries.last()?;
        Some(json!({
            "name": channel.name,
            "currentCSV": head.name,
            "currentCSVDesc": {
                "displayName": package.name,
                "version": head.version.to_string(),
                "annotations": head.annotations(),
            },
            "entries": channel.entries.iter().rev().map(entry).collect::<Vec<_>>(),
        }))
    });
    let mut channels: Vec<Value> = channels.collect();
    channels.sort_by(|a, b| text(a, "/name").cmp(text(b, "/name")));
    json!({
        "metadata": {
            "name": package.name,
            "namespace": namespace(source),
            "labels": { "catalog": name(source), "catalog-namespace": namespace(source) },
        },
        "spec": {},
        "status": {
            "packageName": package.name,
            "catalogSource": name(source),
            "catalogSourceNamespace": namespace(source),
            "catalogSourceDisplayName": text(source, "/spec/displayName"),
            "catalogSourcePublisher": text(source, "/spec/publisher"),
            "defaultChannel": package.default_channel(),
            "channels": channels,
        },
    })
}
