//! The resources of OLM, and of the products that it installs.

use super::builders::custom;
use super::{ResourceType, columns};

/// What a cluster serves only with OLM v1, or with the product.
pub const LAYERED: &[&ResourceType] = &[
    &CLUSTEREXTENSIONS,
    &CLUSTERCATALOGS,
    &HYPERCONVERGEDS,
    &STORAGECLUSTERS,
    &SRIOVNETWORKNODESTATES,
    &MULTICLUSTERENGINES,
];

const fn with_status(
    group: &'static str,
    version: &'static str,
    names: [&'static str; 3],
    short: &'static [&'static str],
) -> ResourceType {
    custom(group, version, names, short).with_status()
}

pub const INSTALLPLANS: ResourceType = with_status(
    "operators.coreos.com",
    "v1alpha1",
    ["installplans", "installplan", "InstallPlan"],
    &["ip"],
)
.namespaced()
.shown_as(columns::INSTALLPLANS);
pub const CATALOGSOURCES: ResourceType = with_status(
    "operators.coreos.com",
    "v1alpha1",
    ["catalogsources", "catalogsource", "CatalogSource"],
    &["catsrc"],
)
.namespaced();
pub const OPERATORCONDITIONS: ResourceType = with_status(
    "operators.coreos.com",
    "v2",
    ["operatorconditions", "operatorcondition", "OperatorCondition"],
    &["condition"],
)
.namespaced();
pub const PACKAGEMANIFESTS: ResourceType = custom(
    "packages.operators.coreos.com",
    "v1",
    ["packagemanifests", "packagemanifest", "PackageManifest"],
    &[],
)
.namespaced();
pub const CLUSTEREXTENSIONS: ResourceType = with_status(
    "olm.operatorframework.io",
    "v1",
    ["clusterextensions", "clusterextension", "ClusterExtension"],
    &[],
);
pub const CLUSTERCATALOGS: ResourceType = with_status(
    "olm.operatorframework.io",
    "v1",
    ["clustercatalogs", "clustercatalog", "ClusterCatalog"],
    &[],
);
pub const HYPERCONVERGEDS: ResourceType = with_status(
    "hco.kubevirt.io",
    "v1beta1",
    ["hyperconvergeds", "hyperconverged", "HyperConverged"],
    &["hco", "hcos"],
)
.namespaced();
pub const STORAGECLUSTERS: ResourceType = with_status(
    "ocs.openshift.io",
    "v1",
    ["storageclusters", "storagecluster", "StorageCluster"],
    &[],
)
.namespaced();
pub const SRIOVNETWORKNODESTATES: ResourceType = with_status(
    "sriovnetwork.openshift.io",
    "v1",
    ["sriovnetworknodestates", "sriovnetworknodestate", "SriovNetworkNodeState"],
    &[],
)
.namespaced();
pub const MULTICLUSTERENGINES: ResourceType = with_status(
    "multicluster.openshift.io",
    "v1",
    ["multiclusterengines", "multiclusterengine", "MultiClusterEngine"],
    &["mce"],
);
