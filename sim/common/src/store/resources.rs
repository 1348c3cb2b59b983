//! The served resources.

pub use super::admission_resources::*;
use super::builders::{builtin, custom};
pub use super::hosted_resources::*;
pub use super::olm_resources::*;
use super::{ResourceType, columns};

/// The resources that every cluster serves.
pub const ALL: &[&ResourceType] = &[
    &NODES,
    &PODS,
    &NAMESPACES,
    &CONFIGMAPS,
    &SECRETS,
    &SERVICES,
    &SERVICEACCOUNTS,
    &PERSISTENTVOLUMES,
    &PERSISTENTVOLUMECLAIMS,
    &EVENTS,
    &DEPLOYMENTS,
    &REPLICASETS,
    &DAEMONSETS,
    &STATEFULSETS,
    &JOBS,
    &ROUTES,
    &PDBS,
    &LEASES,
    &CERTIFICATESIGNINGREQUESTS,
    &NETWORKPOLICIES,
    &CRDS,
    &APIREQUESTCOUNTS,
    &CLUSTERVERSIONS,
    &CLUSTEROPERATORS,
    &INFRASTRUCTURES,
    &NETWORKS_CONFIG,
    &AUTHENTICATIONS,
    &NODES_CONFIG,
    &IMAGEDIGESTMIRRORSETS,
    &IMAGETAGMIRRORSETS,
    &PROXIES,
    &NETWORKS_OPERATOR,
    &CLOUDCREDENTIALS,
    &CREDENTIALSREQUESTS,
    &IMAGECONTENTSOURCEPOLICIES,
    &ETCDS,
    &KUBEAPISERVERS,
    &MACHINECONFIGPOOLS,
    &MACHINECONFIGS,
    &MACHINECONFIGNODES,
    &CONTROLLERCONFIGS,
    &KUBELETCONFIGS,
    &CONTAINERRUNTIMECONFIGS,
    &MACHINEOSCONFIGS,
    &MACHINEOSBUILDS,
    &MACHINES,
    &MACHINESETS,
    &MACHINEHEALTHCHECKS,
    &NODEHEALTHCHECKS,
    &CLUSTERSERVICEVERSIONS,
    &SUBSCRIPTIONS,
    &INSTALLPLANS,
    &CATALOGSOURCES,
    &OPERATORCONDITIONS,
    &PACKAGEMANIFESTS,
    &VIRTUALMACHINEINSTANCES,
    &VIRTUALMACHINEINSTANCEMIGRATIONS,
    &POSTGRESQLCLUSTERS,
    &BAREMETALHOSTS,
    &CEPHCLUSTERS,
    &NODENETWORKCONFIGURATIONPOLICIES,
    &NODENETWORKSTATES,
    &NETNAMESPACES,
    &HOSTSUBNETS,
    &EGRESSNETWORKPOLICIES,
    &EGRESSIPS,
    &EGRESSFIREWALLS,
    &KURYRNETWORKS,
    &KURYRPORTS,
    &KURYRLOADBALANCERS,
    &KURYRNETWORKPOLICIES,
];

/// The resources that any cluster may serve.
pub fn every() -> impl Iterator<Item = &'static ResourceType> {
    ALL.iter().chain(HOSTED).chain(LAYERED).copied()
}

/// The resources whose objects may come from a file.
pub(crate) fn loadable() -> impl Iterator<Item = &'static ResourceType> {
    every().chain([&IMAGES_CONFIG, &MUTATINGWEBHOOKS, &WEBHOOKS])
}

/// Finds a resource by its path.
pub fn find(group: &str, version: &str, plural: &str) -> Option<&'static ResourceType> {
    let mut all =
        loadable().chain([&PINNEDIMAGESETS, &CONTROLPLANEMACHINESETS, &POLICIES, &BINDINGS]);
    all.find(|r| r.plural == plural && r.group == group && r.version == version)
}

pub const NODES: ResourceType =
    builtin("", "v1", ["nodes", "node", "Node"], &["no"]).with_status().shown_as(columns::NODES);
pub const PODS: ResourceType = builtin("", "v1", ["pods", "pod", "Pod"], &["po"])
    .namespaced()
    .with_status()
    .shown_as(columns::PODS);
pub const NAMESPACES: ResourceType =
    builtin("", "v1", ["namespaces", "namespace", "Namespace"], &["ns"])
        .with_status()
        .shown_as(columns::NAMESPACES);
pub const CONFIGMAPS: ResourceType =
    builtin("", "v1", ["configmaps", "configmap", "ConfigMap"], &["cm"])
        .namespaced()
        .shown_as(columns::CONFIGMAPS);
pub const SECRETS: ResourceType =
    builtin("", "v1", ["secrets", "secret", "Secret"], &[]).namespaced().shown_as(columns::SECRETS);
pub const SERVICES: ResourceType = builtin("", "v1", ["services", "service", "Service"], &["svc"])
    .namespaced()
    .with_status()
    .shown_as(columns::SERVICES);
pub const SERVICEACCOUNTS: ResourceType =
    builtin("", "v1", ["serviceaccounts", "serviceaccount", "ServiceAccount"], &["sa"])
        .namespaced();
pub const PERSISTENTVOLUMES: ResourceType =
    builtin("", "v1", ["persistentvolumes", "persistentvolume", "PersistentVolume"], &["pv"])
        .with_status()
        .shown_as(columns::PERSISTENTVOLUMES);
pub const PERSISTENTVOLUMECLAIMS: ResourceType = builtin(
    "",
    "v1",
    ["persistentvolumeclaims", "persistentvolumeclaim", "PersistentVolumeClaim"],
    &["pvc"],
)
.namespaced()
.with_status()
.shown_as(columns::PERSISTENTVOLUMECLAIMS);
pub const EVENTS: ResourceType =
    builtin("", "v1", ["events", "event", "Event"], &["ev"]).namespaced().shown_as(columns::EVENTS);
pub const DEPLOYMENTS: ResourceType =
    builtin("apps", "v1", ["deployments", "deployment", "Deployment"], &["deploy"])
        .namespaced()
        .with_status()
        .scalable()
        .counting()
        .shown_as(columns::DEPLOYMENTS);
pub const REPLICASETS: ResourceType =
    builtin("apps", "v1", ["replicasets", "replicaset", "ReplicaSet"], &["rs"])
        .namespaced()
        .with_status()
        .scalable()
        .counting()
        .shown_as(columns::REPLICASETS);
pub const DAEMONSETS: ResourceType =
    builtin("apps", "v1", ["daemonsets", "daemonset", "DaemonSet"], &["ds"])
        .namespaced()
        .with_status()
        .counting()
        .shown_as(columns::DAEMONSETS);
pub const STATEFULSETS: ResourceType =
    builtin("apps", "v1", ["statefulsets", "statefulset", "StatefulSet"], &["sts"])
        .namespaced()
        .with_status()
        .scalable()
        .counting()
        .shown_as(columns::STATEFULSETS);
pub const JOBS: ResourceType =
    builtin("batch", "v1", ["jobs", "job", "Job"], &[]).namespaced().with_status().counting();
pub const ROUTES: ResourceType =
    custom("route.openshift.io", "v1", ["routes", "route", "Route"], &[])
        .namespaced()
        .with_status();
pub const PDBS: ResourceType = builtin(
    "policy",
    "v1",
    ["poddisruptionbudgets", "poddisruptionbudget", "PodDisruptionBudget"],
    &["pdb"],
)
.namespaced()
.with_status()
.counting()
.shown_as(columns::PDBS);
pub const LEASES: ResourceType =
    builtin("coordination.k8s.io", "v1", ["leases", "lease", "Lease"], &[])
        .namespaced()
        .shown_as(columns::LEASES);
pub const CERTIFICATESIGNINGREQUESTS: ResourceType = builtin(
    "certificates.k8s.io",
    "v1",
    ["certificatesigningrequests", "certificatesigningrequest", "CertificateSigningRequest"],
    &["csr"],
)
.with_status()
.shown_as(columns::CERTIFICATESIGNINGREQUESTS);
pub const NETWORKPOLICIES: ResourceType = builtin(
    "networking.k8s.io",
    "v1",
    ["networkpolicies", "networkpolicy", "NetworkPolicy"],
    &["netpol"],
)
.namespaced()
.counting();
pub const CRDS: ResourceType = builtin(
    "apiextensions.k8s.io",
    "v1",
    ["customresourcedefinitions", "customresourcedefinition", "CustomResourceDefinition"],
    &["crd", "crds"],
)
.with_status()
.counting();
pub const APIREQUESTCOUNTS: ResourceType = custom(
    "apiserver.openshift.io",
    "v1",
    ["apirequestcounts", "apirequestcount", "APIRequestCount"],
    &[],
)
.with_status()
.shown_as(columns::APIREQUESTCOUNTS);
pub const CLUSTERVERSIONS: ResourceType = custom(
    "config.openshift.io",
    "v1",
    ["clusterversions", "clusterversion", "ClusterVersion"],
    &[],
)
.with_status()
.shown_as(columns::CLUSTERVERSIONS);
pub const CLUSTEROPERATORS: ResourceType = custom(
    "config.openshift.io",
    "v1",
    ["clusteroperators", "clusteroperator", "ClusterOperator"],
    &["co"],
)
.with_status()
.shown_as(columns::CLUSTEROPERATORS);
pub const INFRASTRUCTURES: ResourceType = custom(
    "config.openshift.io",
    "v1",
    ["infrastructures", "infrastructure", "Infrastructure"],
    &[],
)
.with_status();
pub const NETWORKS_CONFIG: ResourceType =
    custom("config.openshift.io", "v1", ["networks", "network", "Network"], &[]);
pub const AUTHENTICATIONS: ResourceType = custom(
    "config.openshift.io",
    "v1",
    ["authentications", "authentication", "Authentication"],
    &[],
)
.with_status();
pub const NODES_CONFIG: ResourceType =
    custom("config.openshift.io", "v1", ["nodes", "node", "Node"], &[]).with_status();
pub const IMAGEDIGESTMIRRORSETS: ResourceType = custom(
    "config.openshift.io",
    "v1",
    ["imagedigestmirrorsets", "imagedigestmirrorset", "ImageDigestMirrorSet"],
    &["idms"],
)
.with_status();
pub const IMAGETAGMIRRORSETS: ResourceType = custom(
    "config.openshift.io",
    "v1",
    ["imagetagmirrorsets", "imagetagmirrorset", "ImageTagMirrorSet"],
    &["itms"],
)
.with_status();
pub const IMAGES_CONFIG: ResourceType =
    custom("config.openshift.io", "v1", ["images", "image", "Image"], &[]).with_status();
pub const PROXIES: ResourceType =
    custom("config.openshift.io", "v1", ["proxies", "proxy", "Proxy"], &[]).with_status();
pub const NETWORKS_OPERATOR: ResourceType =
    custom("operator.openshift.io", "v1", ["networks", "network", "Network"], &[]);
pub const CLOUDCREDENTIALS: ResourceType = custom(
    "operator.openshift.io",
    "v1",
    ["cloudcredentials", "cloudcredential", "CloudCredential"],
    &[],
)
.with_status();
pub const CREDENTIALSREQUESTS: ResourceType = custom(
    "cloudcredential.openshift.io",
    "v1",
    ["credentialsrequests", "credentialsrequest", "CredentialsRequest"],
    &[],
)
.namespaced()
.with_status();
pub const IMAGECONTENTSOURCEPOLICIES: ResourceType = custom(
    "operator.openshift.io",
    "v1alpha1",
    ["imagecontentsourcepolicies", "imagecontentsourcepolicy", "ImageContentSourcePolicy"],
    &["icsp"],
);
pub const ETCDS: ResourceType =
    custom("operator.openshift.io", "v1", ["etcds", "etcd", "Etcd"], &[]).with_status();
pub const KUBEAPISERVERS: ResourceType = custom(
    "operator.openshift.io",
    "v1",
    ["kubeapiservers", "kubeapiserver", "KubeAPIServer"],
    &[],
)
.with_status();
pub const MACHINECONFIGPOOLS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["machineconfigpools", "machineconfigpool", "MachineConfigPool"],
    &["mcp"],
)
.with_status()
.shown_as(columns::MACHINECONFIGPOOLS);
pub const MACHINECONFIGS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["machineconfigs", "machineconfig", "MachineConfig"],
    &["mc"],
)
.shown_as(columns::MACHINECONFIGS);
pub const MACHINECONFIGNODES: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["machineconfignodes", "machineconfignode", "MachineConfigNode"],
    &[],
)
.with_status()
.shown_as(columns::MACHINECONFIGNODES);
/// Served only by the releases that have it.
pub const PINNEDIMAGESETS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["pinnedimagesets", "pinnedimageset", "PinnedImageSet"],
    &[],
);
pub const CONTROLLERCONFIGS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["controllerconfigs", "controllerconfig", "ControllerConfig"],
    &[],
)
.with_status();
pub const KUBELETCONFIGS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["kubeletconfigs", "kubeletconfig", "KubeletConfig"],
    &[],
)
.with_status();
pub const CONTAINERRUNTIMECONFIGS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["containerruntimeconfigs", "containerruntimeconfig", "ContainerRuntimeConfig"],
    &["ctrcfg"],
)
.with_status();
pub const MACHINEOSCONFIGS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["machineosconfigs", "machineosconfig", "MachineOSConfig"],
    &[],
)
.with_status();
pub const MACHINEOSBUILDS: ResourceType = custom(
    "machineconfiguration.openshift.io",
    "v1",
    ["machineosbuilds", "machineosbuild", "MachineOSBuild"],
    &[],
)
.with_status();
pub const MACHINES: ResourceType =
    custom("machine.openshift.io", "v1beta1", ["machines", "machine", "Machine"], &[])
        .namespaced()
        .with_status()
        .shown_as(columns::MACHINES);
pub const MACHINESETS: ResourceType =
    custom("machine.openshift.io", "v1beta1", ["machinesets", "machineset", "MachineSet"], &[])
        .namespaced()
        .with_status()
        .scalable()
        .shown_as(columns::MACHINESETS);
/// Served only on vSphere.
pub const CONTROLPLANEMACHINESETS: ResourceType = custom(
    "machine.openshift.io",
    "v1",
    ["controlplanemachinesets", "controlplanemachineset", "ControlPlaneMachineSet"],
    &[],
)
.namespaced()
.with_status();
pub const MACHINEHEALTHCHECKS: ResourceType = custom(
    "machine.openshift.io",
    "v1beta1",
    ["machinehealthchecks", "machinehealthcheck", "MachineHealthCheck"],
    &["mhc", "mhcs"],
)
.namespaced()
.with_status()
.shown_as(columns::MACHINEHEALTHCHECKS);
pub const NODEHEALTHCHECKS: ResourceType = custom(
    "remediation.medik8s.io",
    "v1alpha1",
    ["nodehealthchecks", "nodehealthcheck", "NodeHealthCheck"],
    &["nhc"],
)
.with_status()
.shown_as(columns::NODEHEALTHCHECKS);
pub const CLUSTERSERVICEVERSIONS: ResourceType = custom(
    "operators.coreos.com",
    "v1alpha1",
    ["clusterserviceversions", "clusterserviceversion", "ClusterServiceVersion"],
    &["csv", "csvs"],
)
.namespaced()
.with_status()
.shown_as(columns::CLUSTERSERVICEVERSIONS);
pub const SUBSCRIPTIONS: ResourceType = custom(
    "operators.coreos.com",
    "v1alpha1",
    ["subscriptions", "subscription", "Subscription"],
    &["sub", "subs"],
)
.namespaced()
.with_status()
.shown_as(columns::SUBSCRIPTIONS);
pub const VIRTUALMACHINEINSTANCES: ResourceType = custom(
    "kubevirt.io",
    "v1",
    ["virtualmachineinstances", "virtualmachineinstance", "VirtualMachineInstance"],
    &["vmi", "vmis"],
)
.namespaced()
.with_status();
pub const VIRTUALMACHINEINSTANCEMIGRATIONS: ResourceType = custom(
    "kubevirt.io",
    "v1",
    [
        "virtualmachineinstancemigrations",
        "virtualmachineinstancemigration",
        "VirtualMachineInstanceMigration",
    ],
    &["vmim", "vmims"],
)
.namespaced()
.with_status();
pub const POSTGRESQLCLUSTERS: ResourceType =
    custom("postgresql.cnpg.io", "v1", ["clusters", "cluster", "Cluster"], &[])
        .namespaced()
        .with_status();
pub const BAREMETALHOSTS: ResourceType = custom(
    "metal3.io",
    "v1alpha1",
    ["baremetalhosts", "baremetalhost", "BareMetalHost"],
    &["bmh", "bmhost"],
)
.namespaced()
.with_status();
pub const CEPHCLUSTERS: ResourceType =
    custom("ceph.rook.io", "v1", ["cephclusters", "cephcluster", "CephCluster"], &["ceph"])
        .namespaced()
        .with_status();
pub const NODENETWORKSTATES: ResourceType = custom(
    "nmstate.io",
    "v1beta1",
    ["nodenetworkstates", "nodenetworkstate", "NodeNetworkState"],
    &["nns"],
)
.with_status();
pub const NETNAMESPACES: ResourceType =
    custom("network.openshift.io", "v1", ["netnamespaces", "netnamespace", "NetNamespace"], &[]);
pub const HOSTSUBNETS: ResourceType =
    custom("network.openshift.io", "v1", ["hostsubnets", "hostsubnet", "HostSubnet"], &[]);
pub const EGRESSNETWORKPOLICIES: ResourceType = custom(
    "network.openshift.io",
    "v1",
    ["egressnetworkpolicies", "egressnetworkpolicy", "EgressNetworkPolicy"],
    &[],
)
.namespaced();
pub const EGRESSIPS: ResourceType =
    custom("k8s.ovn.org", "v1", ["egressips", "egressip", "EgressIP"], &["eip"]);
pub const EGRESSFIREWALLS: ResourceType =
    custom("k8s.ovn.org", "v1", ["egressfirewalls", "egressfirewall", "EgressFirewall"], &[])
        .namespaced();
pub const KURYRNETWORKS: ResourceType =
    custom("openstack.org", "v1", ["kuryrnetworks", "kuryrnetwork", "KuryrNetwork"], &[])
        .namespaced()
        .with_status();
pub const NODENETWORKCONFIGURATIONPOLICIES: ResourceType = custom(
    "nmstate.io",
    "v1",
    [
        "nodenetworkconfigurationpolicies",
        "nodenetworkconfigurationpolicy",
        "NodeNetworkConfigurationPolicy",
    ],
    &["nncp"],
)
.with_status();
pub const KURYRPORTS: ResourceType =
    custom("openstack.org", "v1", ["kuryrports", "kuryrport", "KuryrPort"], &["kp"])
        .namespaced()
        .with_status();
pub const KURYRLOADBALANCERS: ResourceType = custom(
    "openstack.org",
    "v1",
    ["kuryrloadbalancers", "kuryrloadbalancer", "KuryrLoadBalancer"],
    &["klb"],
)
.namespaced()
.with_status();
pub const KURYRNETWORKPOLICIES: ResourceType = custom(
    "openstack.org",
    "v1",
    ["kuryrnetworkpolicies", "kuryrnetworkpolicy", "KuryrNetworkPolicy"],
    &["knp"],
)
.namespaced()
.with_status();
