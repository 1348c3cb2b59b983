//! The hypershift operator's HostedCluster controller. Deletion is in `backup`.

use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::disruption::{Cause, Kind};
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{
    AGENTCLUSTERS, AWSCLUSTERS, CAPI_CLUSTERS, DEPLOYMENTS, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES,
    KUBEVIRTCLUSTERS, NAMESPACES, NODEPOOLS, SECRETS,
};
use windlass_sim_common::world::graph::{Release, name_of, ordinal, parse};
use windlass_sim_common::world::json::{
    ConditionValue, annotate, annotation, condition, condition_is, drop_condition, has_annotation,
    name, namespace, put, text,
};

use crate::components;
use crate::context::{
    CLUSTER, FINALIZER, HostedContext, OPERATOR_NAMESPACE, RESTART_DATE, content, is_deleting, no,
    reconciliation_active, stamp, unannotate, yes,
};
use crate::core_config::trust_bundle_error;
use crate::objects::ADMIN_KUBECONFIG;
use crate::releases::{look_up, unsupported};
use crate::state::ClusterKey;

const FORCE_UPGRADE: &str = "hypershift.openshift.io/force-upgrade-to";
const LIVE_MIGRATABLE: &str = "KubeVirtNodesLiveMigratable";
const PREVIOUS_RESTART_DATE: &str = "hypershift.openshift.io/previous-restart-date";
const RESTORED_FROM_BACKUP: &str = "hypershift.openshift.io/restored-from-backup";
/// The first release of the operator that passes a pause on to Cluster API.
const PAUSES_CAPI_SINCE: u64 = 18;
/// The first release of the operator that reads the wanted release before it writes any status.
const READS_RELEASE_FIRST_SINCE: u64 = 19;
/// The first release of the operator that completes the status without a readable release.
const SURVIVES_UNREADABLE_SINCE: u64 = 23;

/// Conditions that are copied from the HostedControlPlane as they are.
const COPIED: [&str; 10] = [
    "ClusterVersionProgressing",
    "ClusterVersionReleaseAccepted",
    "ClusterVersionRetrievedUpdates",
    "ClusterVersionUpgradeable",
    "ClusterVersionAvailable",
    "Degraded",
    "EtcdAvailable",
    "KubeAPIServerAvailable",
    "InfrastructureReady",
    "ValidHostedControlPlaneConfiguration",
];

/// Fields that the HostedControlPlane's spec shares with the HostedCluster's.
const SHARED: [&str; 16] = [
    "issuerURL",
    "channel",
    "updateService",
    "pausedUntil",
    "infraID",
    "clusterID",
    "controllerAvailabilityPolicy",
    "infrastructureAvailabilityPolicy",
    "platform",
    "dns",
    "networking",
    "etcd",
    "secretEncryption",
    "services",
    "configuration",
    "imageContentSources",
];

pub(crate) fn reconcile(cx: &HostedContext<'_>, key: &ClusterKey) {
    let Some(cluster) = cx.living(&HOSTEDCLUSTERS, &key.namespace, &key.name) else {
        return;
    };
    if !cx.operator_runs() || !cx.has_noticed(&cluster) {
        return;
    }
    let ns = key.control_plane();
    let release = look_up(cx, &cluster, control_plane_image(&cluster));
    if let Err(unreadable) = &release
        && cx.state.operator_release(cx.site) < SURVIVES_UNREADABLE_SINCE
    {
        give_up(cx, key, &cluster, unreadable);
        return;
    }
    let Some(cluster) = report(cx, key, &cluster, &release) else {
        return;
    };
    if cx.waits_for_pause(&cluster) {
        cx.modify(&HOSTEDCONTROLPLANES, &ns, &key.name, |plane| {
            plane["spec"]["pausedUntil"] = cluster["spec"]["pausedUntil"].clone();
        });
        if cx.state.operator_release(cx.site) >= PAUSES_CAPI_SINCE {
            let infra_id = text(&cluster, "/spec/infraID");
            cx.modify(&CAPI_CLUSTERS, &ns, infra_id, |capi| {
                capi["spec"]["paused"] = json!(true);
            });
        }
    } else if proceeds(&cluster) && ensure_namespace(cx, &ns) {
        apply_control_plane(cx, key, &cluster);
        apply_capi_cluster(cx, key, &cluster);
        copy_secrets(cx, key, &cluster);
    }
}

/// Rolls out the components that this operator manages itself.
pub(crate) fn reconcile_components(cx: &HostedContext<'_>, key: &ClusterKey) {
    let cluster = cx.living(&HOSTEDCLUSTERS, &key.namespace, &key.name);
    let plane = cx.living(&HOSTEDCONTROLPLANES, &key.control_plane(), &key.name);
    if let Some(plane) =
        plane.filter(|_| cx.operator_runs() && cluster.is_some_and(|cluster| proceeds(&cluster)))
    {
        components::roll_out(cx, &plane, &components::OPERATORS);
    }
}

/// Whether the operator has judged the present spec and found nothing that blocks it.
fn proceeds(cluster: &Value) -> bool {
    !condition_is(cluster, "ReconciliationSucceeded", "False")
        && condition(cluster, "Progressing").is_some_and(|progressing| {
            progressing["reason"] != "Blocked"
                && progressing["observedGeneration"] == cluster["metadata"]["generation"]
        })
}

/// Ends a round at a release that can't be read. Later conditions keep their old generation, and
/// not even a pause is passed on.
fn give_up(cx: &HostedContext<'_>, key: &ClusterKey, seen: &Value, unreadable: &ConditionValue) {
    let plane = cx.get(&HOSTEDCONTROLPLANES, &key.control_plane(), &key.name);
    let reads_first = cx.state.operator_release(cx.site) >= READS_RELEASE_FIRST_SINCE;
    let why = if reads_first && unreadable.reason != "SecretNotFound" {
        format!("failed to get controlPlaneOperatorImage: {}", unreadable.message)
    } else {
        unreadable.message.clone()
    };
    cx.edit(&HOSTEDCLUSTERS, seen, |cluster| {
        if cluster["metadata"]["generation"] != seen["metadata"]["generation"] {
            return;
        }
        if !reads_first {
            copy_status(cx, cluster, plane.as_deref().unwrap_or(&Value::Null));
            let active = reconciliation_active(cluster, "AsExpected", cx.now);
            stamp(cluster, "ReconciliationActive", &active, cx.now);
            stamp(cluster, "ValidReleaseImage", unreadable, cx.now);
        }
        let failed = no("ReconciliationError", why);
        stamp(cluster, "ReconciliationSucceeded", &failed, cx.now);
    });
}

/// Writes the status. Returns `None` if the spec changed meanwhile.
fn report(
    cx: &HostedContext<'_>,
    key: &ClusterKey,
    seen: &Value,
    release: &Result<&Release, ConditionValue>,
) -> Option<std::sync::Arc<Value>> {
    let plane = cx.get(&HOSTEDCONTROLPLANES, &key.control_plane(), &key.name);
    let kubeconfig = format!("{}-{ADMIN_KUBECONFIG}", key.name);
    let has_kubeconfig = cx.get(&SECRETS, &key.namespace, &kubeconfig).is_some();
    let migratable = live_migratable(cx, seen);
    let supported = supported(cx, seen);
    let bundle_error = trust_bundle_error(cx, seen);
    let is_seen =
        |cluster: &Value| cluster["metadata"]["generation"] == seen["metadata"]["generation"];
    let written = cx.edit(&HOSTEDCLUSTERS, seen, |cluster| {
        if !is_seen(cluster) {
            return;
        }
        if has_kubeconfig {
            cluster["status"]["kubeconfig"] = json!({ "name": kubeconfig });
        }
        copy_status(cx, cluster, plane.as_deref().unwrap_or(&Value::Null));
        stamp(cluster, "SupportedHostedCluster", &supported, cx.now);
        judge(cx, cluster, release, bundle_error);
        if let Some(migratable) = &migratable {
            stamp(cluster, LIVE_MIGRATABLE, migratable, cx.now);
        }
    });
    written.filter(|cluster| is_seen(cluster))
}

fn copy_status(cx: &HostedContext<'_>, cluster: &mut Value, plane: &Value) {
    let version = &plane["status"]["versionStatus"];
    if !version.is_null() {
        cluster["status"]["version"] = version.clone();
    } else if cluster["status"]["version"].is_null() {
        let image = control_plane_image(cluster).to_owned();
        let first = json!({
            "state": "Partial",
            "image": image,
            "version": "",
            "startedTime": rfc3339(cx.now),
            "completionTime": null,
            "verified": false,
        });
        cluster["status"]["version"] = json!({
            "desired": { "image": image, "version": "" },
            "history": [first],
            "availableUpdates": null,
            "observedGeneration": cluster["metadata"]["generation"],
        });
    }
    for field in ["controlPlaneVersion", "controlPlaneEndpoint"] {
        put(&mut cluster["status"], field, plane["status"][field].clone());
    }
    let unknown =
        || ConditionValue::new("Unknown", "StatusUnknown", "Condition not found in the HCP");
    let below = |kind: &str| condition(plane, kind).map(content);
    for kind in COPIED {
        stamp(cluster, kind, &below(kind).unwrap_or_else(unknown), cx.now);
    }
    if below("ClusterVersionRetrievedUpdates").is_none_or(|found| found.reason == "StatusUnknown") {
        drop_condition(cluster, "ClusterVersionRetrievedUpdates");
    }
    let mut succeeding = below("ClusterVersionFailing").unwrap_or_else(unknown);
    succeeding.status = match succeeding.status {
        "True" => "False",
        "False" => "True",
        other => other,
    };
    stamp(cluster, "ClusterVersionSucceeding", &succeeding, cx.now);
    let available = match below("Available") {
        Some(found) if found.status == "True" => yes("The hosted control plane is available"),
        Some(found) => found,
        None => no("WaitingForAvailable", "Waiting for hosted control plane to be healthy"),
    };
    stamp(cluster, "Available", &available, cx.now);
}

/// Sets the conditions that the operator finds out itself.
fn judge(
    cx: &HostedContext<'_>,
    cluster: &mut Value,
    release: &Result<&Release, ConditionValue>,
    bundle_error: Option<String>,
) {
    let valid = match release {
        Err(unreadable) => unreadable.clone(),
        Ok(release) => {
            let current = cx.state.release(text(cluster, "/status/version/desired/image"));
            let refusal = unsupported(
                release,
                current.map(|current| &*current.version),
                &name_of(cx.state.operator_release(cx.site)),
            );
            refusal.map_or_else(|| yes("Release image is valid"), |why| no("InvalidImage", why))
        }
    };
    let succeeded = if valid.reason == "SecretNotFound" {
        no("ReconciliationError", valid.message.as_str())
    } else if let Some(why) = bundle_error {
        no("ReconciliationError", why)
    } else {
        // The operator misspells this reason.
        ConditionValue::new(
            "True",
            "ReconciliatonSucceeded",
            "Reconciliation completed successfully",
        )
    };
    for (kind, value) in [
        ("ValidConfiguration", yes("Configuration passes validation")),
        ("IgnitionEndpointAvailable", yes("Ignition server deployment is available")),
        ("ReconciliationActive", reconciliation_active(cluster, "AsExpected", cx.now)),
        ("ValidReleaseImage", valid),
        ("ReconciliationSucceeded", succeeded),
    ] {
        stamp(cluster, kind, &value, cx.now);
    }
    let progressing = match release {
        Err(unreadable) => no("Blocked", unreadable.message.as_str()),
        Ok(release) => progressing(cluster, release),
    };
    stamp(cluster, "Progressing", &progressing, cx.now);
}

/// A private endpoint on AWS needs an operator that has credentials for its region.
fn supported(cx: &HostedContext<'_>, cluster: &Value) -> ConditionValue {
    let aws = &cluster["spec"]["platform"]["aws"];
    let fine = yes("HostedCluster is supported by operator configuration");
    if matches!(text(aws, "/endpointAccess"), "" | "Public") {
        return fine;
    }
    let operator = cx.get(&DEPLOYMENTS, OPERATOR_NAMESPACE, "operator").unwrap_or_default();
    let variable = |wanted: &str| {
        let all = operator["spec"]["template"]["spec"]["containers"][0]["env"].as_array();
        let found = all.into_iter().flatten().find(|one| one["name"] == wanted);
        found.map_or("", |one| text(one, "/value"))
    };
    let mut needed = ["AWS_REGION", "AWS_SHARED_CREDENTIALS_FILE"].into_iter();
    let region = variable("AWS_REGION");
    let why = match needed.find(|one| variable(one).is_empty()) {
        Some(one) => format!("{one} environment variable is not set for the operator"),
        None if aws["region"] == region => return fine,
        None => format!("operator only supports private clusters in region {region}"),
    };
    no("UnsupportedHostedCluster", why)
}

/// True only until the hosted version operator begins the wanted release.
fn progressing(cluster: &Value, release: &Release) -> ConditionValue {
    if let Some(why) = held_back(cluster, release) {
        return no("Blocked", format!("ClusterVersionUpgradeable condition is false: {why}"));
    }
    for kind in ["SupportedHostedCluster", "ReconciliationActive", "ValidReleaseImage"] {
        if let Some(failed) = condition(cluster, kind).filter(|found| found["status"] == "False") {
            return no(
                "Blocked",
                format!("{kind} condition is false: {}", text(failed, "/message")),
            );
        }
    }
    let begun = text(cluster, "/status/version/desired/image");
    let wanted = text(cluster, "/spec/release/image");
    if begun == wanted || (!wanted.contains('@') && begun == release.image()) {
        no("AsExpected", "HostedCluster is at expected version")
    } else {
        ConditionValue::new(
            "True",
            "Progressing",
            "HostedCluster is deploying, upgrading, or reconfiguring",
        )
    }
}

/// Why a cluster that is not upgradeable must not get the wanted release.
fn held_back(cluster: &Value, release: &Release) -> Option<&'static str> {
    let wanted = control_plane_image(cluster);
    if text(cluster, "/status/version/desired/image") == wanted
        || condition_is(cluster, "ClusterVersionUpgradeable", "True")
    {
        return None;
    }
    if has_annotation(cluster, FORCE_UPGRADE) {
        return (annotation(cluster, FORCE_UPGRADE) != wanted).then_some(
            "force upgrade annotation is present but does not match desired release image",
        );
    }
    let current = parse(text(cluster, "/status/version/desired/version"));
    let is_forced = !cluster["spec"]["controlPlaneRelease"].is_null();
    (!is_forced && ordinal(&current) != release.ordinal())
        .then_some("cluster version is not upgradeable")
}

pub(crate) fn control_plane_image(cluster: &Value) -> &str {
    let own = cluster["spec"]["controlPlaneRelease"]["image"].as_str();
    own.unwrap_or_else(|| text(cluster, "/spec/release/image"))
}

/// On KubeVirt, whether the machines of all pools can be moved.
fn live_migratable(cx: &HostedContext<'_>, cluster: &Value) -> Option<ConditionValue> {
    if cluster["spec"]["platform"]["type"] != "KubeVirt" {
        return None;
    }
    let pools = cx.store.list_in(&NODEPOOLS, namespace(cluster));
    let fixed = pools.iter().filter(|pool| {
        pool["spec"]["clusterName"] == name(cluster) && condition_is(pool, LIVE_MIGRATABLE, "False")
    });
    let fixed: Vec<&str> = fixed.map(|pool| name(pool)).collect();
    let message = format!("Nodes that can't be live-migrated are in: {}", fixed.join(", "));
    Some(if fixed.is_empty() {
        yes("All is well")
    } else {
        no("KubeVirtNodesNotLiveMigratable", message)
    })
}

/// Returns whether objects may be created in it.
fn ensure_namespace(cx: &HostedContext<'_>, ns: &str) -> bool {
    let labels = json!({
        "kubernetes.io/metadata.name": ns,
        "hypershift.openshift.io/hosted-control-plane": "true",
    });
    let fields = || json!({ "metadata": { "labels": labels }, "status": { "phase": "Active" } });
    cx.ensure(&NAMESPACES, "", ns, fields).is_some_and(|ns| !is_deleting(&ns))
}

fn apply_control_plane(cx: &HostedContext<'_>, key: &ClusterKey, cluster: &Value) {
    let fields = || {
        let mut plane = json!({ "metadata": { "finalizers": [FINALIZER] }, "spec": {} });
        copy_spec(&cluster["spec"], &mut plane["spec"]);
        plane
    };
    let plane = cx.ensure(&HOSTEDCONTROLPLANES, &key.control_plane(), &key.name, fields);
    let Some(plane) = plane.filter(|plane| !is_deleting(plane)) else {
        return;
    };
    let wanted = text(cluster, "/spec/release/image");
    if wanted != text(&plane, "/spec/releaseImage")
        && let Some(guest) = cx.state.guests.get(key)
    {
        let release = cx.state.release(wanted);
        let update = Kind::Update(release.map_or(wanted, |known| &known.version).to_owned());
        let store = guest.api.store();
        store.note_disruption(update, "", "", Cause::Client);
    }
    let restart = annotation(cluster, RESTART_DATE);
    let restarts = !restart.is_empty() && restart != annotation(&plane, PREVIOUS_RESTART_DATE);
    if restarts {
        cx.state.ledger().restarts.push((key.name.clone(), restart.to_owned()));
    }
    cx.edit(&HOSTEDCONTROLPLANES, &plane, |plane| {
        annotate(plane, CLUSTER, &key.to_string());
        if restarts {
            annotate(plane, RESTART_DATE, restart);
            annotate(plane, PREVIOUS_RESTART_DATE, restart);
        }
        unannotate(plane, RESTORED_FROM_BACKUP);
        if has_annotation(cluster, RESTORED_FROM_BACKUP) {
            annotate(plane, RESTORED_FROM_BACKUP, annotation(cluster, RESTORED_FROM_BACKUP));
        }
        copy_spec(&cluster["spec"], &mut plane["spec"]);
    });
}

/// Brings a HostedControlPlane's spec in line with its HostedCluster's.
fn copy_spec(wanted: &Value, spec: &mut Value) {
    for field in SHARED {
        put(spec, field, wanted[field].clone());
    }
    spec["releaseImage"] = wanted["release"]["image"].clone();
    for (field, copy) in [
        ("pullSecret", "pull-secret"),
        ("additionalTrustBundle", "user-ca-bundle"),
        ("sshKey", "ssh-key"),
    ] {
        let reference = wanted[field]["name"].as_str().map(|_| json!({ "name": copy }));
        put(spec, field, reference.unwrap_or_default());
    }
    put(spec, "controlPlaneReleaseImage", wanted["controlPlaneRelease"]["image"].clone());
    if spec["sshKey"].is_null() {
        spec["sshKey"] = json!({});
    }
}

fn apply_capi_cluster(cx: &HostedContext<'_>, key: &ClusterKey, cluster: &Value) {
    let ns = key.control_plane();
    let infra_id = text(cluster, "/spec/infraID");
    let (infra, infra_name): (&ResourceType, &str) = match text(cluster, "/spec/platform/type") {
        "Agent" => (&AGENTCLUSTERS, &key.name),
        "KubeVirt" => (&KUBEVIRTCLUSTERS, infra_id),
        _ => (&AWSCLUSTERS, &key.name),
    };
    let metadata = || json!({ "annotations": { CLUSTER: key.to_string() } });
    let mut status = json!({ "ready": true });
    if *infra == AGENTCLUSTERS {
        status["clusterDeploymentReference"] = json!({ "namespace": ns, "name": infra_name });
    }
    cx.ensure(
        infra,
        &ns,
        infra_name,
        || json!({ "metadata": metadata(), "spec": {}, "status": status }),
    );
    let reference = |r: &ResourceType, name: &str| {
        let version = r.api_version();
        json!({ "apiVersion": version, "kind": r.kind, "namespace": ns, "name": name })
    };
    let capi = cx.ensure(&CAPI_CLUSTERS, &ns, infra_id, || {
        let spec = json!({
            "controlPlaneRef": reference(&HOSTEDCONTROLPLANES, &key.name),
            "infrastructureRef": reference(infra, infra_name),
        });
        let mut capi = json!({ "metadata": metadata(), "spec": spec });
        capi["metadata"]["finalizers"] = json!(["cluster.cluster.x-k8s.io"]);
        capi["status"] = json!({ "phase": "Provisioned" });
        capi
    });
    // Only the field is reset; the annotation that also pauses a Cluster stays.
    if let Some(capi) = capi.filter(|capi| capi["spec"]["paused"] == true) {
        cx.edit(&CAPI_CLUSTERS, &capi, |capi| {
            put(&mut capi["spec"], "paused", Value::Null);
        });
    }
}

/// Copies the pull secret and the keys down, and the kubeconfig up.
fn copy_secrets(cx: &HostedContext<'_>, key: &ClusterKey, cluster: &Value) {
    let below = key.control_plane();
    let above = &key.namespace;
    let encryption = text(cluster, "/spec/secretEncryption/aescbc/activeKey/name");
    let kubeconfig = format!("{}-{ADMIN_KUBECONFIG}", key.name);
    for (from, to) in [
        ((above, text(cluster, "/spec/pullSecret/name")), (&below, "pull-secret")),
        ((above, text(cluster, "/spec/sshKey/name")), (&below, "ssh-key")),
        ((above, encryption), (&below, encryption)),
        ((&below, ADMIN_KUBECONFIG), (above, &*kubeconfig)),
    ] {
        let Some(source) = cx.get(&SECRETS, from.0, from.1) else {
            continue;
        };
        let copy = cx.ensure(
            &SECRETS,
            to.0,
            to.1,
            || json!({ "type": source["type"], "data": source["data"] }),
        );
        if let Some(copy) = copy.filter(|copy| copy["data"] != source["data"]) {
            cx.edit(&SECRETS, &copy, |copy| {
                copy["data"] = source["data"].clone();
            });
        }
    }
}
