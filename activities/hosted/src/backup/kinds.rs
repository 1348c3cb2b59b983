//! The kinds that make up a hosted cluster, read without a view.

use serde_json::Value;
use windlass_cluster::views::ApiResource;
use windlass_cluster::{Cluster, UntypedObject};
use windlass_common::lasting::WriteTarget;
use windlass_common::rbac::{Permission, within};
use windlass_engine::ActivityError;

use crate::pools::HELD_UNTIL;
use crate::target::HostedRef;

pub(crate) type ObjectKind = ApiResource<'static>;

/// The kinds that are paused by `spec.pausedUntil`.
pub(super) const BY_FIELD: [ObjectKind; 2] = [NODE_POOLS, HOSTED_CLUSTERS];

const fn kind(api_version: &'static str, plural: &'static str) -> ObjectKind {
    ApiResource { api_version, plural }
}

const HYPERSHIFT: &str = "hypershift.openshift.io/v1beta1";
const CAPI: &str = "cluster.x-k8s.io/v1beta1";
const AGENT_PROVIDER: &str = "capi-provider.agent-install.openshift.io/v1beta1";
const ASSISTED: &str = "agent-install.openshift.io/v1beta1";
const AWS: &str = "infrastructure.cluster.x-k8s.io/v1beta2";
const KUBEVIRT: &str = "infrastructure.cluster.x-k8s.io/v1alpha1";
const OTHER_CLOUDS: &str = "infrastructure.cluster.x-k8s.io/v1beta1";

pub(crate) const HOSTED_CLUSTERS: ObjectKind = kind(HYPERSHIFT, "hostedclusters");
pub(crate) const NODE_POOLS: ObjectKind = kind(HYPERSHIFT, "nodepools");
pub(crate) const CONTROL_PLANES: ObjectKind = kind(HYPERSHIFT, "hostedcontrolplanes");
pub(crate) const ENDPOINT_SERVICES: ObjectKind = kind(HYPERSHIFT, "awsendpointservices");
pub(crate) const CAPI_CLUSTERS: ObjectKind = kind(CAPI, "clusters");
pub(crate) const MACHINE_DEPLOYMENTS: ObjectKind = kind(CAPI, "machinedeployments");
pub(crate) const MACHINE_SETS: ObjectKind = kind(CAPI, "machinesets");
pub(crate) const MACHINES: ObjectKind = kind(CAPI, "machines");
pub(crate) const AGENT_MACHINES: ObjectKind = kind(AGENT_PROVIDER, "agentmachines");
pub(crate) const AGENT_CLUSTERS: ObjectKind = kind(AGENT_PROVIDER, "agentclusters");
pub(crate) const AGENTS: ObjectKind = kind(ASSISTED, "agents");
pub(crate) const INFRA_ENVS: ObjectKind = kind(ASSISTED, "infraenvs");
pub(crate) const CLUSTER_DEPLOYMENTS: ObjectKind =
    kind("hive.openshift.io/v1", "clusterdeployments");
pub(crate) const DEPLOYMENTS: ObjectKind = kind("apps/v1", "deployments");
pub(crate) const STATEFUL_SETS: ObjectKind = kind("apps/v1", "statefulsets");
pub(crate) const JOBS: ObjectKind = kind("batch/v1", "jobs");
pub(crate) const ROLES: ObjectKind = kind("rbac.authorization.k8s.io/v1", "roles");
pub(crate) const PODS: ObjectKind = kind("v1", "pods");
pub(crate) const CLAIMS: ObjectKind = kind("v1", "persistentvolumeclaims");
pub(crate) const SECRETS: ObjectKind = kind("v1", "secrets");
pub(crate) const CONFIG_MAPS: ObjectKind = kind("v1", "configmaps");
pub(crate) const SERVICES: ObjectKind = kind("v1", "services");
pub(crate) const ROUTES: ObjectKind = kind("route.openshift.io/v1", "routes");
pub(crate) const STORAGE_CLASSES: ObjectKind = kind("storage.k8s.io/v1", "storageclasses");

pub(crate) const PLATFORM_MACHINES: [ObjectKind; 5] = [
    AGENT_MACHINES,
    kind(AWS, "awsmachines"),
    kind(KUBEVIRT, "kubevirtmachines"),
    kind(OTHER_CLOUDS, "azuremachines"),
    kind(OTHER_CLOUDS, "openstackmachines"),
];

pub(crate) const PLATFORM_CLUSTERS: [ObjectKind; 5] = [
    AGENT_CLUSTERS,
    kind(AWS, "awsclusters"),
    kind(KUBEVIRT, "kubevirtclusters"),
    kind(OTHER_CLOUDS, "azureclusters"),
    kind(OTHER_CLOUDS, "openstackclusters"),
];

/// The Agent provider only honours the value `true`.
pub(crate) const CAPI_PAUSED: &str = "cluster.x-k8s.io/paused";

fn group(kind: ObjectKind) -> &'static str {
    let split = kind.api_version.split_once('/');
    split.map_or("", |(group, _)| group)
}

/// The name that Velero uses: `nodepools.hypershift.openshift.io`.
pub(crate) fn qualified(kind: ObjectKind) -> String {
    match group(kind) {
        "" => kind.plural.to_owned(),
        group => format!("{}.{group}", kind.plural),
    }
}

/// `nodepool/shop-a`.
pub(crate) fn named(kind: ObjectKind, object: &UntypedObject) -> String {
    format!("{}/{}", kind.plural.trim_end_matches('s'), object.name())
}

/// Each verb on each kind.
pub(crate) fn grants(
    namespace: &'static str,
    verbs: &[&'static str],
    kinds: &[ObjectKind],
) -> Vec<Permission> {
    let on_kind = |kind: &ObjectKind| {
        let kind = *kind;
        let granted = move |verb: &&'static str| within(namespace, verb, group(kind), kind.plural);
        verbs.iter().map(granted)
    };
    kinds.iter().flat_map(on_kind).collect()
}

/// The HostedCluster and its node pools, which are what people keep in Git.
pub(crate) fn manifests(cluster: &HostedRef) -> [WriteTarget; 2] {
    let namespace = Some(cluster.name.namespace.as_str());
    let name = cluster.name.name.clone();
    let hosted = WriteTarget::named(HOSTED_CLUSTERS, namespace, &name);
    let pools = WriteTarget::matching(NODE_POOLS, namespace, move |pool| {
        pool["spec"]["clusterName"] == name.as_str()
    });
    [hosted, pools]
}

/// The objects of a kind that belong to this hosted cluster.
pub(crate) async fn owned(
    management: &Cluster,
    cluster: &HostedRef,
    kind: ObjectKind,
) -> Result<Vec<UntypedObject>, ActivityError> {
    let is_shared = [HOSTED_CLUSTERS, NODE_POOLS].contains(&kind);
    let namespace = if is_shared {
        cluster.name.namespace.clone()
    } else {
        cluster.name.control_plane_namespace()
    };
    let mut objects = management.list_untyped(kind, Some(&namespace)).await?;
    objects.retain(|object| !is_shared || cluster_of(object) == cluster.name.name);
    Ok(objects)
}

/// The hosted cluster that a HostedCluster or a NodePool is part of.
pub(crate) fn cluster_of(object: &UntypedObject) -> &str {
    object.spec["clusterName"].as_str().unwrap_or(object.name())
}

pub(crate) async fn find_hosted(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Option<UntypedObject>, ActivityError> {
    Ok(owned(management, cluster, HOSTED_CLUSTERS).await?.pop())
}

pub(crate) async fn require_hosted(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<UntypedObject, ActivityError> {
    find_hosted(management, cluster).await?.ok_or_else(|| {
        let message =
            format!("there is no hosted cluster {cluster}; `oc get hostedclusters -A` lists them");
        ActivityError::permanent("not-found", message)
    })
}

/// The other hosted clusters in the namespace.
pub(crate) async fn neighbours(
    management: &Cluster,
    cluster: &HostedRef,
) -> Result<Vec<UntypedObject>, ActivityError> {
    let namespace = Some(cluster.name.namespace.as_str());
    let mut all = management.list_untyped(HOSTED_CLUSTERS, namespace).await?;
    all.retain(|other| other.name() != cluster.name.name);
    Ok(all)
}

pub(crate) fn platform(hosted: &UntypedObject) -> &str {
    hosted.spec["platform"]["type"].as_str().unwrap_or_default()
}

pub(crate) fn agent_namespace(hosted: &UntypedObject) -> Option<&str> {
    hosted.spec["platform"]["agent"]["agentNamespace"].as_str()
}

/// How a service of the hosted cluster is published; null if it is not listed.
pub(crate) fn strategy<'a>(hosted: &'a UntypedObject, service: &str) -> &'a Value {
    let mut services = hosted.spec["services"].as_array().into_iter().flatten();
    let found = services.find(|one| one["service"] == service);
    found.map_or(&Value::Null, |one| &one["servicePublishingStrategy"])
}

/// Whether a pod uses a claim.
pub(crate) fn mounts(pod: &UntypedObject, claim: &str) -> bool {
    let mut volumes = pod.spec["volumes"].as_array().into_iter().flatten();
    volumes.any(|volume| volume["persistentVolumeClaim"]["claimName"] == claim)
}

/// Whether Cluster API leaves one of its objects alone.
pub(crate) fn is_capi_paused(kind: ObjectKind, object: &UntypedObject) -> bool {
    object.annotation(CAPI_PAUSED).is_some()
        || kind == CAPI_CLUSTERS && object.spec["paused"] == true
}

/// How many etcd volumes the control plane has.
pub(crate) fn etcd_volumes(hosted: &UntypedObject) -> usize {
    if hosted.spec["etcd"]["managementType"] == "Unmanaged" {
        0
    } else if hosted.spec["controllerAvailabilityPolicy"] == "SingleReplica" {
        1
    } else {
        3
    }
}

/// Whether a HostedCluster or a NodePool is paused with no end.
pub(crate) fn is_paused(object: &UntypedObject) -> bool {
    matches!(object.spec["pausedUntil"].as_str(), Some("true" | "True" | HELD_UNTIL))
}
