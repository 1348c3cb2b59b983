//! What only plans read of a snapshot: the network, and OLM's objects. A simulated cluster makes its
//! own, and a bug report does without them.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::kinds::{CaptureScope, CapturedKind, kept, text};

/// The kinds that are read after [`KINDS`](crate::KINDS), in this order.
pub const PLAN_KINDS: [CapturedKind; 18] = [
    kept(
        "config.openshift.io/v1",
        "Network",
        "networks",
        &[
            "spec.networkType",
            "spec.clusterNetwork",
            "spec.serviceNetwork",
            "status.networkType",
            "status.clusterNetworkMTU",
            "status.migration",
        ],
    ),
    kept(
        "operator.openshift.io/v1",
        "Network",
        "networks",
        &[
            "spec.managementState",
            "spec.migration",
            "spec.defaultNetwork.type",
            "spec.defaultNetwork.openshiftSDNConfig",
            "spec.defaultNetwork.ovnKubernetesConfig.mtu",
            "spec.defaultNetwork.ovnKubernetesConfig.genevePort",
            "spec.defaultNetwork.ovnKubernetesConfig.v4InternalSubnet",
            "spec.defaultNetwork.ovnKubernetesConfig.v6InternalSubnet",
            "spec.defaultNetwork.ovnKubernetesConfig.ipv4",
            "spec.defaultNetwork.ovnKubernetesConfig.ipv6",
            "spec.defaultNetwork.ovnKubernetesConfig.gatewayConfig",
            "spec.defaultNetwork.ovnKubernetesConfig.ipsecConfig",
        ],
    ),
    CapturedKind {
        scope: CaptureScope::Named(&[("openshift-network-operator", "mtu")]),
        ..kept("v1", "ConfigMap", "configmaps", &["data"])
    },
    kept("v1", "Namespace", "namespaces", &[]),
    kept("network.openshift.io/v1", "NetNamespace", "netnamespaces", &["egressIPs"]),
    kept("network.openshift.io/v1", "HostSubnet", "hostsubnets", &["egressIPs", "egressCIDRs"]),
    kept(
        "network.openshift.io/v1",
        "EgressNetworkPolicy",
        "egressnetworkpolicies",
        &["spec.egress"],
    ),
    kept(
        "k8s.ovn.org/v1",
        "EgressIP",
        "egressips",
        &["spec.egressIPs", "spec.namespaceSelector", "spec.podSelector"],
    ),
    kept("k8s.ovn.org/v1", "EgressFirewall", "egressfirewalls", &["spec.egress"]),
    kept(
        "nmstate.io/v1",
        "NodeNetworkConfigurationPolicy",
        "nodenetworkconfigurationpolicies",
        &[
            "spec.desiredState.interfaces[].name",
            "spec.desiredState.interfaces[].mtu",
            "spec.desiredState.interfaces[].type",
            "spec.desiredState.interfaces[].link-aggregation.port",
            "spec.desiredState.interfaces[].bridge.port[].name",
            "spec.desiredState.interfaces[].vlan.base-iface",
        ],
    ),
    kept(
        "nmstate.io/v1beta1",
        "NodeNetworkState",
        "nodenetworkstates",
        &[
            "status.currentState.interfaces[].name",
            "status.currentState.interfaces[].mtu",
            "status.currentState.interfaces[].type",
            "status.currentState.interfaces[].link-aggregation.port",
            "status.currentState.interfaces[].bridge.port[].name",
            "status.currentState.interfaces[].vlan.base-iface",
            "status.currentState.interfaces[].ipv4.address[].ip",
            "status.currentState.routes.running",
        ],
    ),
    kept(
        "operators.coreos.com/v1alpha1",
        "Subscription",
        "subscriptions",
        &[
            "spec.name",
            "spec.channel",
            "spec.source",
            "spec.sourceNamespace",
            "spec.installPlanApproval",
            "status.state",
            "status.installedCSV",
            "status.currentCSV",
        ],
    ),
    kept(
        "operators.coreos.com/v1alpha1",
        "InstallPlan",
        "installplans",
        &[
            "metadata.creationTimestamp",
            "metadata.ownerReferences",
            "spec.clusterServiceVersionNames",
            "spec.approval",
            "spec.approved",
            "spec.generation",
            "status.phase",
            "status.message",
        ],
    ),
    kept(
        "operators.coreos.com/v1alpha1",
        "CatalogSource",
        "catalogsources",
        &["spec.image", "spec.address", "status.connectionState.lastObservedState"],
    ),
    kept(
        "operators.coreos.com/v2",
        "OperatorCondition",
        "operatorconditions",
        &["spec.overrides", "spec.conditions"],
    ),
    kept(
        "olm.operatorframework.io/v1",
        "ClusterExtension",
        "clusterextensions",
        &["spec.source.catalog", "status.install.bundle"],
    ),
    kept(
        "olm.operatorframework.io/v1",
        "ClusterCatalog",
        "clustercatalogs",
        &["spec.source.image.ref"],
    ),
    kept(
        "packages.operators.coreos.com/v1",
        "PackageManifest",
        "packagemanifests",
        &[
            "status.packageName",
            "status.catalogSource",
            "status.catalogSourceNamespace",
            "status.defaultChannel",
            "status.channels[].name",
            "status.channels[].currentCSV",
            "status.channels[].currentCSVDesc.version",
            "status.channels[].currentCSVDesc.annotations",
            "status.channels[].entries[].name",
            "status.channels[].entries[].version",
        ],
    ),
];

/// Whether an object belongs to [`PLAN_KINDS`].
pub fn is_only_for_plans(object: &Value) -> bool {
    PLAN_KINDS.iter().any(|kind| {
        object["apiVersion"] == kind.api_version
            && object["kind"] == kind.kind
            && kind.scope.contains(object)
    })
}

/// Whether a snapshot has read [`PLAN_KINDS`]. Every cluster has a network, so one without it is from
/// a bug report or from before 0.8, and does not say that the cluster has no operators.
pub fn has_plan_kinds(objects: &[Value]) -> bool {
    objects.iter().any(|object| object["kind"] == "Network")
}

/// Catalogs list hundreds of packages, and several may have the same name. Each installed package
/// keeps one manifest, from the catalog that it is subscribed to.
pub fn drop_unused_packages(objects: &mut Vec<Value>) {
    let owned = |value: &Value| text(value).to_owned();
    let mut wanted = BTreeSet::new();
    for object in &*objects {
        let spec = &object["spec"];
        if object["kind"] == "Subscription" {
            wanted.insert((owned(&spec["name"]), Some(owned(&spec["source"]))));
        } else if object["kind"] == "ClusterExtension" {
            wanted.insert((owned(&spec["source"]["catalog"]["packageName"]), None));
        }
    }
    let mut seen = BTreeSet::new();
    objects.retain(|object| {
        if object["kind"] != "PackageManifest" {
            return true;
        }
        let package = owned(&object["status"]["packageName"]);
        let catalog = owned(&object["status"]["catalogSource"]);
        let is_wanted = wanted.contains(&(package.clone(), Some(catalog)))
            || wanted.contains(&(package.clone(), None));
        is_wanted && seen.insert((owned(&object["metadata"]["namespace"]), package))
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_manifests_of_installed_packages_are_kept() {
        let manifest = |package: &str, catalog: &str| {
            let status = json!({ "packageName": package, "catalogSource": catalog });
            json!({ "kind": "PackageManifest", "status": status })
        };
        let spec = json!({ "name": "quay", "source": "vendor" });
        let subscription = json!({ "kind": "Subscription", "spec": spec });
        let mut objects = vec![
            subscription.clone(),
            manifest("quay", "community"),
            manifest("quay", "vendor"),
            manifest("loki", "vendor"),
        ];
        drop_unused_packages(&mut objects);
        assert_eq!(objects, [subscription, manifest("quay", "vendor")]);
    }
}
