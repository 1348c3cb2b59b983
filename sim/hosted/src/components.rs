//! The components of a control plane: a few of the real ones, each with its workload.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use windlass_sim_common::store::ResourceType;
use windlass_sim_common::store::resources::{
    CONTROLPLANECOMPONENTS, DEPLOYMENTS, PDBS, STATEFULSETS,
};
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{
    ConditionValue, annotate, annotation, condition, condition_is, has_annotation, name, namespace,
    put, set_condition, text,
};
use windlass_sim_common::world::placement::{HOSTNAME, ZONE};

use crate::context::{
    HostedContext, RESTART_DATE, count, is_deleting, no, owned_by, short_hash, spec_id, yes,
};
use crate::etcd;
use crate::objects::deployment;

/// The annotation of a control-plane pod that names its release.
pub(crate) const RELEASE_IMAGE: &str = "hypershift.openshift.io/release-image";
pub(crate) const CONTROL_PLANE_OPERATOR: &str = "control-plane-operator";
pub(crate) const KUBE_APISERVER: &str = "kube-apiserver";
pub(crate) const CONFIG_OPERATOR: &str = "hosted-cluster-config-operator";
pub(crate) const VERSION_OPERATOR: &str = "cluster-version-operator";
const CONFIG_HASH: &str = "component.hypershift.openshift.io/config-hash";
const ETCD: &str = "etcd";
const OPENSHIFT_APISERVER: &str = "openshift-apiserver";
/// The first minor release whose ControlPlaneComponents have `status.observedGeneration`.
const REPORTS_GENERATION_SINCE: u64 = 22;
/// The first minor release that does not require different zones on KubeVirt.
const KUBEVIRT_SHARES_ZONES_SINCE: u64 = 18;
/// The first minor release whose budgets hold no pod that is not ready.
const EVICTS_UNHEALTHY_SINCE: u64 = 20;

pub(crate) struct Component {
    pub(crate) name: &'static str,
    /// Whether it has a budget, and three replicas in a highly available control plane.
    is_critical: bool,
    /// The components that must be rolled out before it is touched.
    after: &'static [&'static str],
}

const fn component(
    name: &'static str,
    is_critical: bool,
    after: &'static [&'static str],
) -> Component {
    Component { name, is_critical, after }
}

/// The components that the hypershift operator manages.
pub(crate) const OPERATORS: [Component; 3] = [
    component(CONTROL_PLANE_OPERATOR, false, &[]),
    component("cluster-api", false, &[]),
    component("capi-provider", false, &[]),
];

/// The components that the control-plane operator manages, each after those it waits for.
pub(crate) const OPERANDS: [Component; 6] = [
    component(ETCD, true, &[]),
    component(KUBE_APISERVER, true, &[ETCD]),
    component(CONFIG_OPERATOR, false, &[KUBE_APISERVER]),
    component(OPENSHIFT_APISERVER, true, &[KUBE_APISERVER]),
    component("openshift-oauth-apiserver", true, &[KUBE_APISERVER, OPENSHIFT_APISERVER]),
    component(VERSION_OPERATOR, false, &[KUBE_APISERVER, OPENSHIFT_APISERVER]),
];

impl Component {
    pub(crate) fn resource(&self) -> &'static ResourceType {
        if self.name == ETCD { &STATEFULSETS } else { &DEPLOYMENTS }
    }

    fn is_operator(&self) -> bool {
        OPERATORS.iter().any(|operator| operator.name == self.name)
    }
}

/// The release image of the parts on the management cluster.
pub(crate) fn image_of(plane: &Value) -> &str {
    let own = plane["spec"]["controlPlaneReleaseImage"].as_str();
    own.unwrap_or_else(|| text(plane, "/spec/releaseImage"))
}

/// Updates each component whose dependencies are rolled out, and reports on all.
pub(crate) fn roll_out(cx: &HostedContext<'_>, plane: &Value, components: &[Component]) {
    let Some(release) = cx.state.release(image_of(plane)) else {
        return;
    };
    let mut complete = BTreeSet::new();
    for component in components {
        let missing = component.after.iter().copied().filter(|other| !complete.contains(other));
        let missing: Vec<&str> = missing.collect();
        if missing.is_empty() || cx.warm {
            apply(cx, plane, release, component);
        }
        let workload = cx.get(component.resource(), namespace(plane), component.name);
        let workload = workload.as_deref().unwrap_or(&Value::Null);
        let rollout = if missing.is_empty() {
            rollout(component, workload)
        } else {
            no(
                "WaitingForDependencies",
                format!("Waiting for Dependencies: {}", missing.join(", ")),
            )
        };
        let available = availability(component, workload);
        if rollout.status == "True" && available.status == "True" {
            complete.insert(component.name);
        }
        if component.is_operator() || release.ordinal() >= cx.state.shape.components_since {
            report(
                cx,
                plane,
                release,
                component,
                &[("Available", available), ("RolloutComplete", rollout)],
            );
        }
    }
}

/// Whether all pods of a workload are ready and have its present template.
pub(crate) fn is_rolled_out(workload: &Value) -> bool {
    let wanted = count(workload, "/spec/replicas");
    let status = &workload["status"];
    !workload.is_null()
        && status["observedGeneration"] == workload["metadata"]["generation"]
        && status["currentRevision"] == status["updateRevision"]
        && ["/replicas", "/updatedReplicas", "/readyReplicas"]
            .iter()
            .all(|at| count(status, at) == wanted)
}

pub(crate) fn is_available(workload: &Value) -> bool {
    if workload["kind"] == STATEFULSETS.kind {
        count(workload, "/status/readyReplicas") > count(workload, "/spec/replicas") / 2
    } else {
        condition_is(workload, "Available", "True")
    }
}

fn availability(component: &Component, workload: &Value) -> ConditionValue {
    let what = format!("{} {}", component.resource().kind, component.name);
    if workload.is_null() {
        no("NotFound", format!("{what} not found"))
    } else if is_available(workload) {
        yes(format!("{what} is available"))
    } else {
        no("WaitingForAvailable", format!("{what} is not available"))
    }
}

fn rollout(component: &Component, workload: &Value) -> ConditionValue {
    let r = component.resource();
    let name = component.name;
    if is_rolled_out(workload) {
        return yes(format!("{} {name} successfully rolled out", r.kind));
    }
    let message = format!(
        "Waiting for {} {name} rollout to finish: {} out of {} new replicas have been updated",
        r.singular,
        count(workload, "/status/updatedReplicas"),
        count(workload, "/spec/replicas"),
    );
    no("WaitingForRolloutComplete", message)
}

/// Writes a ControlPlaneComponent. Its version moves only when a rollout is complete.
fn report(
    cx: &HostedContext<'_>,
    plane: &Value,
    release: &Release,
    component: &Component,
    conditions: &[(&str, ConditionValue); 2],
) {
    let fields = || json!({ "spec": {} });
    let Some(object) = cx.ensure(&CONTROLPLANECOMPONENTS, namespace(plane), component.name, fields)
    else {
        return;
    };
    let generation = if release.ordinal() >= REPORTS_GENERATION_SINCE {
        &plane["metadata"]["generation"]
    } else {
        &Value::Null
    };
    let is_shown = |(kind, value): &(&str, ConditionValue)| {
        condition(&object, kind).is_some_and(|shown| shown["message"] == value.message)
    };
    if conditions.iter().all(is_shown) && object["status"]["observedGeneration"] == *generation {
        return;
    }
    cx.edit(&CONTROLPLANECOMPONENTS, &object, |object| {
        for (kind, value) in conditions {
            set_condition(object, kind, value, cx.now);
        }
        if condition_is(object, "RolloutComplete", "True") {
            object["status"]["version"] = json!(release.version);
        }
        put(&mut object["status"], "observedGeneration", generation.clone());
    });
}

/// Creates a component's workload and budget, or resets the workload's spec.
fn apply(cx: &HostedContext<'_>, plane: &Value, release: &Release, component: &Component) {
    let ns = namespace(plane);
    let r = component.resource();
    let wanted = || workload(cx, plane, release, component);
    let Some(stored) =
        cx.ensure(r, ns, component.name, wanted).filter(|stored| !is_deleting(stored))
    else {
        return;
    };
    let inputs = format!(
        "applied {} {} {}",
        spec_id(&stored),
        spec_id(plane),
        annotation(plane, RESTART_DATE)
    );
    if !cx.once(inputs) {
        return;
    }
    let spec = wanted()["spec"].take();
    cx.edit(r, &stored, |stored| stored["spec"] = spec);
    if component.is_critical {
        let spec = budget(plane, release, component.name);
        cx.ensure(&PDBS, ns, component.name, || json!({ "spec": spec }));
        cx.modify(&PDBS, ns, component.name, |budget| budget["spec"] = spec);
    }
}

fn budget(plane: &Value, release: &Release, app: &str) -> Value {
    let (rule, pods) = match (release.ordinal(), is_single(plane)) {
        (..=14, true) => ("minAvailable", 0),
        (..=14, false) if app == ETCD => ("minAvailable", 2),
        (..=14, false) | (_, true) => ("minAvailable", 1),
        (_, false) => ("maxUnavailable", 1),
    };
    let mut spec = json!({ rule: pods, "selector": { "matchLabels": { "app": app } } });
    if release.ordinal() >= EVICTS_UNHEALTHY_SINCE {
        spec["unhealthyPodEvictionPolicy"] = json!("AlwaysAllow");
    }
    spec
}

fn is_single(plane: &Value) -> bool {
    plane["spec"]["controllerAvailabilityPolicy"] == "SingleReplica"
}

fn workload(
    cx: &HostedContext<'_>,
    plane: &Value,
    release: &Release,
    component: &Component,
) -> Value {
    let app = component.name;
    let replicas = if component.is_critical && !is_single(plane) { 3 } else { 1 };
    let image = format!("quay.io/openshift-release-dev/{app}:{}", release.version);
    let mut object = deployment(namespace(plane), app, replicas, &image);
    object["metadata"]["ownerReferences"] = owned_by(plane);
    object["metadata"]["labels"]["hypershift.openshift.io/managed-by"] =
        json!(CONTROL_PLANE_OPERATOR);
    let spec = &mut object["spec"];
    if app == ETCD {
        make_stateful(spec, plane, release);
    } else if replicas > 1 {
        let one_by_one = json!({ "maxSurge": 0, "maxUnavailable": 1 });
        spec["strategy"] = json!({ "type": "RollingUpdate", "rollingUpdate": one_by_one });
    }
    let template = &mut spec["template"];
    template["metadata"]["labels"]["app"] = json!(app);
    template["metadata"]["labels"]["hypershift.openshift.io/control-plane-component"] = json!(app);
    annotate(template, RELEASE_IMAGE, image_of(plane));
    if has_annotation(plane, RESTART_DATE) {
        annotate(template, RESTART_DATE, annotation(plane, RESTART_DATE));
    }
    let settings = settings(plane, app);
    if settings.iter().any(|setting| !setting.is_null()) {
        annotate(template, CONFIG_HASH, &short_hash(&json!(settings)));
    }
    if app == VERSION_OPERATOR {
        let payload = json!({ "name": "RELEASE_IMAGE", "value": plane["spec"]["releaseImage"] });
        template["spec"]["containers"][0]["env"] = json!([payload]);
    }
    let is_crowded =
        app == ETCD && cx.state.cluster_shape(name(plane)).is_some_and(|shape| shape.crowded_etcd);
    if replicas > 1 && !is_crowded {
        template["spec"]["affinity"] = anti_affinity(plane, release, app);
    }
    object
}

/// The settings of the cluster whose change replaces a component's pods.
fn settings<'a>(plane: &'a Value, app: &str) -> Vec<&'a Value> {
    let spec = &plane["spec"];
    let bundle = &spec["additionalTrustBundle"];
    let global = &spec["configuration"];
    let image = &global["image"];
    let tls = &global["apiServer"]["tlsSecurityProfile"];
    let registries = &image["externalRegistryHostnames"];
    match app {
        CONTROL_PLANE_OPERATOR => vec![bundle],
        KUBE_APISERVER => vec![tls, registries],
        OPENSHIFT_APISERVER => vec![
            tls,
            registries,
            bundle,
            &global["proxy"],
            &image["additionalTrustedCA"],
            &image["allowedRegistriesForImport"],
        ],
        _ => vec![],
    }
}

/// Keeps a component's pods on different nodes, and in different zones.
fn anti_affinity(plane: &Value, release: &Release, app: &str) -> Value {
    let shares_zones = plane["spec"]["platform"]["type"] == "KubeVirt"
        && release.ordinal() >= KUBEVIRT_SHARES_ZONES_SINCE;
    let rules: Vec<Value> = [ZONE, HOSTNAME]
        .into_iter()
        .filter(|key| !(shares_zones && *key == ZONE))
        .map(
            |key| json!({ "labelSelector": { "matchLabels": { "app": app } }, "topologyKey": key }),
        )
        .collect();
    json!({ "podAntiAffinity": { "requiredDuringSchedulingIgnoredDuringExecution": rules } })
}

fn make_stateful(spec: &mut Value, plane: &Value, release: &Release) {
    let volume = &plane["spec"]["etcd"]["managed"]["storage"]["persistentVolume"];
    spec["template"] = etcd::pod_template(plane, release);
    spec["serviceName"] = json!("etcd-discovery");
    spec["podManagementPolicy"] = json!("Parallel");
    spec["updateStrategy"] = json!({ "type": "RollingUpdate" });
    spec["persistentVolumeClaimRetentionPolicy"] =
        json!({ "whenDeleted": "Retain", "whenScaled": "Retain" });
    spec["volumeClaimTemplates"] = json!([{
        "metadata": { "name": "data" },
        "spec": {
            "accessModes": ["ReadWriteOnce"],
            "storageClassName": volume["storageClassName"],
            "resources": { "requests": { "storage": volume["size"] } },
        },
    }]);
}
