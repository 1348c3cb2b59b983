//! Namespaces, configuration, credentials and certificates.

use serde_json::{Value, json};

use super::operators::OPERATORS;
use super::shape::{NetworkPlugin, Platform};
use super::signers::SIGNERS;
use super::{BuildContext, CLUSTER_AGE, ObjectDraft};
use crate::store::resources::{
    APIREQUESTCOUNTS, CLUSTERSERVICEVERSIONS, CONFIGMAPS, ETCDS, INFRASTRUCTURES, NAMESPACES,
    PROXIES, SECRETS,
};

/// The annotation with the properties of an installed operator. OLM checks only this one.
pub const PROPERTIES: &str = "operatorframework.io/properties";

/// The ConfigMap that sets the machine-config operator's release.
pub const MCO_IMAGES: (&str, &str) =
    ("openshift-machine-config-operator", "machine-config-operator-images");
/// The ConfigMap of gates.
pub const ADMIN_GATES: (&str, &str) = ("openshift-config-managed", "admin-gates");
/// The ConfigMap of acknowledgements.
pub const ADMIN_ACKS: (&str, &str) = ("openshift-config", "admin-acks");

pub(super) fn namespaces(network: NetworkPlugin) -> Vec<ObjectDraft> {
    // An inactive plugin has no namespace.
    let absent = |name: &str| {
        NetworkPlugin::ALL.iter().any(|plugin| *plugin != network && plugin.daemon_set().0 == name)
    };
    let platform =
        OPERATORS.iter().flat_map(|o| o.namespaces.iter().copied()).filter(|name| !absent(name));
    let others = [
        "default",
        "kube-system",
        "openshift",
        "openshift-config",
        "openshift-config-managed",
        "openshift-cluster-version",
    ];
    let mut names: Vec<&str> = platform.chain(others).collect();
    names.sort_unstable();
    names.dedup();
    names.into_iter().map(namespace).collect()
}

pub fn namespace(name: &str) -> ObjectDraft {
    let labels = json!({ "kubernetes.io/metadata.name": name });
    let object = json!({
        "metadata": { "name": name, "labels": labels },
        "spec": { "finalizers": ["kubernetes"] },
        "status": { "phase": "Active" },
    });
    ObjectDraft::new(NAMESPACES, object)
}

pub(super) fn drafts(plan: &mut BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut all = vec![infrastructure(plan), install_config(), proxy(), etcd(plan)];
    all.extend(signers(plan));
    all.extend(super::network::drafts(plan));
    all.extend(super::access::drafts(plan));
    all.push(config_map(MCO_IMAGES, &json!({ "releaseVersion": plan.release.version })));
    all.push(config_map(ADMIN_GATES, &gates(plan.shape, plan.release.ordinal())));
    all.push(config_map(ADMIN_ACKS, &json!({})));
    all.extend(plan.shape.removed_apis.iter().map(|api| {
        let status = json!({
            "removedInRelease": api.removed_in,
            "requestCount": api.requests,
            "currentHour": { "requestCount": api.requests / 24, "byNode": [] },
            "last24h": [{
                "requestCount": api.requests,
                "byNode": [{
                    "nodeName": "master-0",
                    "requestCount": api.requests,
                    "byUser": [{
                        "username": api.user,
                        "userAgent": "traffic-shaper/v0.3",
                        "requestCount": api.requests,
                        "byVerb": [{ "verb": "list", "requestCount": api.requests }],
                    }],
                }],
            }],
        });
        ObjectDraft::new(
            APIREQUESTCOUNTS,
            json!({
                "metadata": { "name": api.name },
                "spec": { "numberOfUsersToReport": 10 },
                "status": status,
            }),
        )
    }));
    all.extend(installed_operators(plan));
    all
}

/// The namespace and ClusterServiceVersion of each operator installed by OLM.
fn installed_operators(plan: &BuildContext<'_>) -> Vec<ObjectDraft> {
    let mut all = vec![];
    for op in &plan.shape.installed_operators {
        let limit: Vec<Value> = op
            .max_openshift
            .iter()
            .map(|max| json!({ "type": "olm.maxOpenShiftVersion", "value": max }))
            .collect();
        let version = op.name.split_once(".v").map_or("1.0.0", |(_, v)| v);
        let package = json!({
            "type": "olm.package",
            "value": { "packageName": op.name.split('.').next(), "version": version },
        });
        let known: Vec<&Value> = limit.iter().chain([&package]).collect();
        // The first is the author's. The second is OLM's own, and the one it checks.
        let annotations = json!({
            "olm.properties": json!(limit).to_string(),
            PROPERTIES: json!({ "properties": known }).to_string(),
        });
        all.push(namespace(&op.namespace));
        all.push(ObjectDraft::new(
            CLUSTERSERVICEVERSIONS,
            json!({
                "metadata": {
                    "name": op.name,
                    "namespace": op.namespace,
                    "annotations": annotations,
                },
                "spec": {
                    "displayName": op.name,
                    "version": version,
                    "install": { "strategy": "deployment" },
                },
                "status": { "phase": "Succeeded", "reason": "InstallSucceeded" },
            }),
        ));
    }
    all
}

/// `data` of the gates in a minor version's payload.
pub fn gates(shape: &super::shape::ClusterShape, minor: u64) -> Value {
    let pairs = shape.admin_gates.iter().filter(|g| g.minor == minor);
    Value::Object(pairs.map(|g| (g.key.clone(), json!(g.text))).collect())
}

fn config_map((namespace, name): (&str, &str), data: &Value) -> ObjectDraft {
    ObjectDraft::new(
        CONFIGMAPS,
        json!({ "metadata": { "name": name, "namespace": namespace }, "data": data }),
    )
}

/// No proxy and no additional trusted CAs.
fn proxy() -> ObjectDraft {
    ObjectDraft::new(
        PROXIES,
        json!({
            "metadata": { "name": "cluster" },
            "spec": { "trustedCA": { "name": "" } },
            "status": {},
        }),
    )
}

/// The etcd operator, which counts the members.
fn etcd(plan: &BuildContext<'_>) -> ObjectDraft {
    let condition = |kind: &str, status: &str, reason: &str, message: String| {
        json!({
            "type": kind,
            "status": status,
            "reason": reason,
            "message": message,
            "lastTransitionTime": plan.ago(CLUSTER_AGE),
        })
    };
    let members = plan.shape.control_plane + usize::from(plan.shape.has_arbiter());
    let conditions = json!([
        condition(
            "EtcdMembersAvailable",
            "True",
            "EtcdQuorate",
            format!("{members} members are available")
        ),
        condition(
            "EtcdMembersDegraded",
            "False",
            "AsExpected",
            "No unhealthy members found".to_owned()
        ),
        condition(
            "EtcdMembersProgressing",
            "False",
            "AsExpected",
            "No unstarted etcd members found".to_owned()
        ),
    ]);
    let spec = json!({ "managementState": "Managed" });
    ObjectDraft::new(
        ETCDS,
        json!({
            "metadata": { "name": "cluster" },
            "spec": spec,
            "status": { "conditions": conditions },
        }),
    )
}

fn install_config() -> ObjectDraft {
    config_map(
        ("kube-system", "cluster-config-v1"),
        &json!({
            "install-config": "metadata:\n  name: harbour\nnetworking:\n  machineNetwork:\n  - \
                 cidr: 10.0.0.0/16\n",
        }),
    )
}

fn infrastructure(plan: &BuildContext<'_>) -> ObjectDraft {
    let topology = plan.shape.topology();
    let platform = plan.shape.platform.name();
    let mut platform_status = json!({ "type": platform });
    let mut platform_spec = json!({ "type": platform });
    if plan.shape.platform == Platform::Aws {
        platform_status["aws"] = json!({ "region": "us-east-2" });
        platform_spec["aws"] = json!({});
    }
    let status = json!({
        "infrastructureName": plan.infra,
        "platform": platform,
        "platformStatus": platform_status,
        "controlPlaneTopology": topology,
        "infrastructureTopology": "HighlyAvailable",
        "apiServerURL": "https://api.harbour.example.com:6443",
        "apiServerInternalURI": "https://api-int.harbour.example.com:6443",
        "etcdDiscoveryDomain": "",
    });
    let spec = json!({ "platformSpec": platform_spec, "cloudConfig": { "name": "" } });
    ObjectDraft::new(
        INFRASTRUCTURES,
        json!({ "metadata": { "name": "cluster" }, "spec": spec, "status": status }),
    )
}

/// The Secrets that hold the signers' current certificates.
fn signers(plan: &BuildContext<'_>) -> Vec<ObjectDraft> {
    let bundle = plan.client_ca();
    let held = SIGNERS
        .iter()
        .enumerate()
        .filter_map(|(index, signer)| Some((signer.secret?, bundle.current(index)?)));
    held.map(|((namespace, name), certificate)| {
        let object = json!({
            "metadata": {
                "name": name,
                "namespace": namespace,
                "annotations": certificate.annotations(),
            },
            "type": "kubernetes.io/tls",
            "data": { "tls.crt": "", "tls.key": "" },
        });
        ObjectDraft::new(SECRETS, object)
    })
    .collect()
}
