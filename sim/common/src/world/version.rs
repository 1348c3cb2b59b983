//! The ClusterVersion and the cluster operators.

use chrono::TimeDelta;
use serde_json::{Value, json};

use super::graph::Release;
use super::json::{ConditionValue, set_condition};
use super::operators::{OPERATORS, PayloadOperator};
use super::shape::Extra;
use super::{BuildContext, CLUSTER_AGE, ObjectDraft};
use crate::store::resources::{CLUSTEROPERATORS, CLUSTERVERSIONS};
use crate::world::backup;

/// How long the installed release has been running.
const RELEASE_AGE: TimeDelta = TimeDelta::days(38);
/// The revision of static pods when the simulation starts.
pub const STATIC_REVISION: u64 = 11;

pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let version = ObjectDraft::new(CLUSTERVERSIONS, cluster_version(plan));
    let operators =
        OPERATORS.iter().map(|op| ObjectDraft::new(CLUSTEROPERATORS, cluster_operator(plan, op)));
    let foreign = plan.shape.has(Extra::Aro).then(|| ObjectDraft::new(CLUSTEROPERATORS, aro(plan)));
    std::iter::once(version)
        .chain(operators.map(|d| d.owned_by(&CLUSTERVERSIONS, "", "version")))
        .chain(foreign)
        .collect()
}

fn cluster_version(plan: &mut BuildContext<'_>) -> Value {
    let channel = plan.shape.channel.clone();
    let seeded = plan.rng.uuid().to_string();
    let mut spec =
        json!({ "channel": channel, "clusterID": plan.shape.cluster_id.clone().unwrap_or(seeded) });
    if plan.shape.has_update_service() {
        spec["upstream"] = json!(crate::releases::UPDATE_SERVICE);
    }
    if plan.shape.overrides {
        spec["overrides"] = json!([{
            "group": "apps",
            "kind": "Deployment",
            "namespace": "openshift-network-operator",
            "name": "network-operator",
            "unmanaged": true,
        }]);
    }
    let mut object = json!({
        "metadata": { "name": "version" },
        "spec": spec,
        "status": {
            "availableUpdates": null,
            "capabilities": capabilities(&plan.release),
            "desired": plan.release.reported_by(plan.release.ordinal()),
            "history": history(plan),
            "observedGeneration": 1,
            "versionHash": version_hash(&plan.release),
        },
    });
    let version = &plan.release.version;
    let installed = plan.now - CLUSTER_AGE;
    let applied = plan.now - RELEASE_AGE;
    for (kind, value, since) in [
        (
            "ImplicitlyEnabledCapabilities",
            ConditionValue::new("False", "AsExpected", "Capabilities match configured spec"),
            installed,
        ),
        (
            "ReleaseAccepted",
            ConditionValue::new("True", "PayloadLoaded", payload_loaded(&plan.release)),
            applied,
        ),
        (
            "Available",
            ConditionValue::new("True", "", format!("Done applying {version}")),
            installed,
        ),
        ("Failing", ConditionValue::no(), installed),
        (
            "Progressing",
            ConditionValue::new("False", "", format!("Cluster version is {version}")),
            applied,
        ),
    ] {
        set_condition(&mut object, kind, &value, since);
    }
    object
}

/// The message of ReleaseAccepted once a release is loaded.
pub fn payload_loaded(release: &Release) -> String {
    payload_loaded_from(release, &release.image())
}

/// The same, for a pull spec that may be a mirror's.
pub fn payload_loaded_from(release: &Release, image: &str) -> String {
    let version = &release.version;
    let architecture = release.architecture();
    format!(
        "Payload loaded version=\"{version}\" image=\"{image}\" architecture=\"{architecture}\""
    )
}

/// `status.versionHash`.
pub fn version_hash(release: &Release) -> String {
    let hash = blake3::hash(release.image().as_bytes()).to_hex();
    format!("{}=", &hash[..11])
}

/// Each with the first minor release that knows it.
const CAPABILITIES: [(&str, u64); 14] = [
    ("Build", 14),
    ("CSISnapshot", 12),
    ("CloudControllerManager", 16),
    ("CloudCredential", 15),
    ("Console", 12),
    ("DeploymentConfig", 14),
    ("ImageRegistry", 14),
    ("Ingress", 16),
    ("Insights", 12),
    ("MachineAPI", 14),
    ("NodeTuning", 13),
    ("OperatorLifecycleManager", 15),
    ("Storage", 12),
    ("marketplace", 11),
];

fn capabilities(release: &Release) -> Value {
    let known: Vec<&str> = CAPABILITIES
        .into_iter()
        .filter(|(_, since)| release.ordinal() >= *since)
        .map(|(name, _)| name)
        .collect();
    json!({ "enabledCapabilities": known, "knownCapabilities": known })
}

fn history(plan: &BuildContext<'_>) -> Value {
    let entry = |release: &Release, age: TimeDelta, verified: bool| {
        json!({
            "state": "Completed",
            "startedTime": plan.ago(age),
            "completionTime": plan.ago(age - TimeDelta::minutes(64)),
            "version": release.version,
            "image": release.image(),
            "verified": verified,
        })
    };
    let older = plan.graph.releases.iter().filter(|r| {
        r.semver() < plan.release.semver() && r.semver().minor == plan.release.semver().minor
    });
    let mut all = vec![entry(&plan.release, RELEASE_AGE, true)];
    all.extend(older.max_by_key(|r| r.semver()).map(|first| entry(first, CLUSTER_AGE, false)));
    Value::Array(all)
}

/// The Azure Red Hat OpenShift operator. It is not part of the release and never has its version.
fn aro(plan: &BuildContext<'_>) -> Value {
    let commit = &blake3::hash(b"aro").to_hex()[..7];
    let mut object = json!({
        "metadata": { "name": "aro" },
        "spec": {},
        "status": { "versions": [{ "name": "operator", "version": commit }] },
    });
    for (kind, status) in [("Available", "True"), ("Progressing", "False"), ("Degraded", "False")] {
        set_condition(
            &mut object,
            kind,
            &ConditionValue::new(status, "AsExpected", ""),
            plan.now - CLUSTER_AGE,
        );
    }
    object
}

fn cluster_operator(plan: &BuildContext<'_>, op: &PayloadOperator) -> Value {
    let version = &plan.release.version;
    let [available, progressing, degraded] =
        op.healthy(version, plan.shape.control_plane, STATIC_REVISION);
    let mut object = json!({
        "metadata": { "name": op.name, "annotations": {
            "exclude.release.openshift.io/internal-openshift-hosted": "true",
            "include.release.openshift.io/self-managed-high-availability": "true",
            "include.release.openshift.io/single-node-developer": "true",
        } },
        "spec": {},
        "status": {
            "extension": null,
            "relatedObjects": op.related(),
            "versions": op.versions(version, &plan.release.kubelet()),
        },
    });
    let objection = plan.shape.not_upgradeable.iter().find(|o| o.operator == op.name);
    let upgradeable = match objection {
        Some(o) => ConditionValue::new("False", &o.reason, &o.message),
        None => ConditionValue::new("True", "AsExpected", "All is well"),
    };
    for (kind, value) in [
        ("Degraded", ConditionValue::new("False", "AsExpected", degraded)),
        ("Progressing", ConditionValue::new("False", "AsExpected", progressing)),
        ("Available", ConditionValue::new("True", "AsExpected", available)),
        ("Upgradeable", upgradeable),
    ] {
        set_condition(&mut object, kind, &value, plan.now - RELEASE_AGE);
    }
    if op.name == "etcd" && plan.release.ordinal() <= backup::LAST {
        set_condition(
            &mut object,
            backup::CONDITION,
            &backup::not_asked_yet(),
            plan.now - RELEASE_AGE,
        );
    }
    object
}
