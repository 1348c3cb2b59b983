//! The resources that only a management cluster serves.

use super::builders::{builtin, custom};
use super::{ResourceType, columns};

/// What a management cluster serves in addition to the usual resources.
pub const HOSTED: &[&ResourceType] = &[
    &HOSTEDCLUSTERS,
    &HOSTEDCONTROLPLANES,
    &CONTROLPLANECOMPONENTS,
    &NODEPOOLS,
    &HCPETCDBACKUPS,
    &CAPI_CLUSTERS,
    &CAPI_MACHINEDEPLOYMENTS,
    &CAPI_MACHINESETS,
    &CAPI_MACHINES,
    &CAPI_MACHINEHEALTHCHECKS,
    &AWSCLUSTERS,
    &AWSMACHINES,
    &KUBEVIRTCLUSTERS,
    &KUBEVIRTMACHINES,
    &AGENTCLUSTERS,
    &AGENTMACHINES,
    &AGENTS,
    &INFRAENVS,
    &CLUSTERDEPLOYMENTS,
    &STORAGECLASSES,
    &VOLUMESNAPSHOTCLASSES,
    &VELERO_BACKUPS,
    &VELERO_RESTORES,
    &VELERO_SCHEDULES,
    &DATAUPLOADS,
    &DATADOWNLOADS,
    &BACKUPSTORAGELOCATIONS,
    &DATAPROTECTIONAPPLICATIONS,
];

pub const HOSTEDCLUSTERS: ResourceType = custom(
    "hypershift.openshift.io",
    "v1beta1",
    ["hostedclusters", "hostedcluster", "HostedCluster"],
    &["hc", "hcs"],
)
.namespaced()
.with_status()
.shown_as(columns::HOSTEDCLUSTERS);
pub const HOSTEDCONTROLPLANES: ResourceType = custom(
    "hypershift.openshift.io",
    "v1beta1",
    ["hostedcontrolplanes", "hostedcontrolplane", "HostedControlPlane"],
    &["hcp", "hcps"],
)
.namespaced()
.with_status();
pub const CONTROLPLANECOMPONENTS: ResourceType = custom(
    "hypershift.openshift.io",
    "v1beta1",
    ["controlplanecomponents", "controlplanecomponent", "ControlPlaneComponent"],
    &["cpc", "cpcs"],
)
.namespaced()
.with_status();
pub const NODEPOOLS: ResourceType = custom(
    "hypershift.openshift.io",
    "v1beta1",
    ["nodepools", "nodepool", "NodePool"],
    &["np", "nps"],
)
.namespaced()
.with_status()
.scalable()
.shown_as(columns::NODEPOOLS);
pub const HCPETCDBACKUPS: ResourceType = custom(
    "hypershift.openshift.io",
    "v1beta1",
    ["hcpetcdbackups", "hcpetcdbackup", "HCPEtcdBackup"],
    &[],
)
.namespaced()
.with_status();
pub const CAPI_CLUSTERS: ResourceType =
    custom("cluster.x-k8s.io", "v1beta1", ["clusters", "cluster", "Cluster"], &["cl"])
        .namespaced()
        .with_status();
pub const CAPI_MACHINEDEPLOYMENTS: ResourceType = custom(
    "cluster.x-k8s.io",
    "v1beta1",
    ["machinedeployments", "machinedeployment", "MachineDeployment"],
    &["md"],
)
.namespaced()
.with_status()
.scalable();
pub const CAPI_MACHINESETS: ResourceType =
    custom("cluster.x-k8s.io", "v1beta1", ["machinesets", "machineset", "MachineSet"], &["ms"])
        .namespaced()
        .with_status()
        .scalable();
pub const CAPI_MACHINES: ResourceType =
    custom("cluster.x-k8s.io", "v1beta1", ["machines", "machine", "Machine"], &["ma"])
        .namespaced()
        .with_status();
pub const CAPI_MACHINEHEALTHCHECKS: ResourceType = custom(
    "cluster.x-k8s.io",
    "v1beta1",
    ["machinehealthchecks", "machinehealthcheck", "MachineHealthCheck"],
    &[],
)
.namespaced()
.with_status();
pub const AWSCLUSTERS: ResourceType = custom(
    "infrastructure.cluster.x-k8s.io",
    "v1beta2",
    ["awsclusters", "awscluster", "AWSCluster"],
    &[],
)
.namespaced()
.with_status();
pub const AWSMACHINES: ResourceType = custom(
    "infrastructure.cluster.x-k8s.io",
    "v1beta2",
    ["awsmachines", "awsmachine", "AWSMachine"],
    &[],
)
.namespaced()
.with_status();
pub const KUBEVIRTCLUSTERS: ResourceType = custom(
    "infrastructure.cluster.x-k8s.io",
    "v1alpha1",
    ["kubevirtclusters", "kubevirtcluster", "KubevirtCluster"],
    &[],
)
.namespaced()
.with_status();
pub const KUBEVIRTMACHINES: ResourceType = custom(
    "infrastructure.cluster.x-k8s.io",
    "v1alpha1",
    ["kubevirtmachines", "kubevirtmachine", "KubevirtMachine"],
    &[],
)
.namespaced()
.with_status();
pub const AGENTCLUSTERS: ResourceType = custom(
    "capi-provider.agent-install.openshift.io",
    "v1beta1",
    ["agentclusters", "agentcluster", "AgentCluster"],
    &[],
)
.namespaced()
.with_status();
pub const AGENTMACHINES: ResourceType = custom(
    "capi-provider.agent-install.openshift.io",
    "v1beta1",
    ["agentmachines", "agentmachine", "AgentMachine"],
    &[],
)
.namespaced()
.with_status();
pub const AGENTS: ResourceType =
    custom("agent-install.openshift.io", "v1beta1", ["agents", "agent", "Agent"], &[])
        .namespaced()
        .with_status();
pub const INFRAENVS: ResourceType =
    custom("agent-install.openshift.io", "v1beta1", ["infraenvs", "infraenv", "InfraEnv"], &[])
        .namespaced()
        .with_status();
pub const CLUSTERDEPLOYMENTS: ResourceType = custom(
    "hive.openshift.io",
    "v1",
    ["clusterdeployments", "clusterdeployment", "ClusterDeployment"],
    &["cd"],
)
.namespaced()
.with_status();
pub const STORAGECLASSES: ResourceType =
    builtin("storage.k8s.io", "v1", ["storageclasses", "storageclass", "StorageClass"], &["sc"]);
pub const VOLUMESNAPSHOTCLASSES: ResourceType = custom(
    "snapshot.storage.k8s.io",
    "v1",
    ["volumesnapshotclasses", "volumesnapshotclass", "VolumeSnapshotClass"],
    &["vsclass"],
);
pub const VELERO_BACKUPS: ResourceType =
    custom("velero.io", "v1", ["backups", "backup", "Backup"], &[]).namespaced();
pub const VELERO_RESTORES: ResourceType =
    custom("velero.io", "v1", ["restores", "restore", "Restore"], &[]).namespaced();
pub const VELERO_SCHEDULES: ResourceType =
    custom("velero.io", "v1", ["schedules", "schedule", "Schedule"], &[]).namespaced();
pub const DATAUPLOADS: ResourceType =
    custom("velero.io", "v2alpha1", ["datauploads", "dataupload", "DataUpload"], &[]).namespaced();
pub const DATADOWNLOADS: ResourceType =
    custom("velero.io", "v2alpha1", ["datadownloads", "datadownload", "DataDownload"], &[])
        .namespaced();
pub const BACKUPSTORAGELOCATIONS: ResourceType = custom(
    "velero.io",
    "v1",
    ["backupstoragelocations", "backupstoragelocation", "BackupStorageLocation"],
    &["bsl"],
)
.namespaced();
pub const DATAPROTECTIONAPPLICATIONS: ResourceType = custom(
    "oadp.openshift.io",
    "v1alpha1",
    ["dataprotectionapplications", "dataprotectionapplication", "DataProtectionApplication"],
    &["dpa"],
)
.namespaced()
.with_status();
