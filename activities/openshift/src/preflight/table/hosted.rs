//! The checks of hosted clusters, one row each.

use crate::preflight::CheckRow;
use crate::preflight::Repetition::BeforeHops;

const OF_RELEASES: &str = "it concerns a new release of the control plane";

/// Every row below, in the order of the numbers.
pub const HOSTED_CHECKS: &[CheckRow] = &[
    SUPPORTED,
    ACCESS,
    PATH,
    SKEW,
    HEALTH,
    LEFTOVERS,
    REPLICAS,
    ETCD,
    COPY,
    MANAGEMENT_ROOM,
    POOLS_STEADY,
    DRAINS,
    REMEDIATION,
    SPARE_MACHINES,
    OPERATOR,
    IMAGES,
    CERTIFICATES,
    BACKUP_TOOL,
    BACKUP_CONTENT,
    FIXED_NAMES,
    TARGET_CLUSTER,
    AGENTS_SEPARATE,
    SOURCE_FENCED,
    NAMESPACE_SHARED,
    POOLS_STAY,
    DELETABLE,
    CHANGES,
    SILENT_NODES,
    OUTAGE_ENDS,
];

pub const SUPPORTED: CheckRow =
    CheckRow::new("P35", "hosted-supported", "the HyperShift operator supports the release")
        .repeated(BeforeHops(OF_RELEASES))
        .firm("the operator would refuse the release");
pub const ACCESS: CheckRow = CheckRow::new("P36", "hosted-access", "the hosted API can be reached");
pub const PATH: CheckRow = CheckRow::new("P37", "hosted-path", "the update path is recommended")
    .repeated(BeforeHops(OF_RELEASES))
    .firm("risks are accepted by name, with --accept-risk");
pub const SKEW: CheckRow =
    CheckRow::new("P38", "hosted-skew", "node pools stay within the version skew")
        .repeated(BeforeHops(OF_RELEASES));
pub const HEALTH: CheckRow = CheckRow::new("P39", "hosted-health", "the hosted cluster is healthy");
pub const LEFTOVERS: CheckRow =
    CheckRow::new("P40", "hosted-leftovers", "nothing is left paused or forced");
pub const REPLICAS: CheckRow =
    CheckRow::new("P41", "hosted-replicas", "the control plane is highly available");
pub const ETCD: CheckRow = CheckRow::new("P42", "hosted-etcd", "etcd has a safe quorum")
    .firm("etcd could lose its quorum or its data");
pub const COPY: CheckRow = CheckRow::new("P43", "hosted-copy", "there is a recent backup");
pub const MANAGEMENT_ROOM: CheckRow =
    CheckRow::new("P44", "management-room", "the management cluster has room");
pub const POOLS_STEADY: CheckRow = CheckRow::new("P45", "pools-steady", "no node pool is changing");
pub const DRAINS: CheckRow =
    CheckRow::new("P46", "hosted-drains", "the hosted nodes can be drained");
pub const REMEDIATION: CheckRow =
    CheckRow::new("P47", "hosted-remediation", "no machine is being remediated");
pub const SPARE_MACHINES: CheckRow =
    CheckRow::new("P48", "spare-machines", "there are machines to surge to");
pub const OPERATOR: CheckRow = CheckRow::new("P49", "operator", "the HyperShift operator runs");
pub const IMAGES: CheckRow = CheckRow::new("P50", "hosted-images", "the release can be pulled");
pub const CERTIFICATES: CheckRow =
    CheckRow::new("P51", "hosted-certificates", "the control plane's certificates are valid");
pub const BACKUP_TOOL: CheckRow = CheckRow::new("P53", "backup-tool", "OADP is ready");
pub const BACKUP_CONTENT: CheckRow =
    CheckRow::new("P54", "backup-content", "the backup is complete")
        .firm("the hosted cluster could not be restored from it");
pub const FIXED_NAMES: CheckRow = CheckRow::new("P55", "fixed-names", "the API has a fixed name")
    .firm("the nodes could not follow the control plane");
pub const TARGET_CLUSTER: CheckRow =
    CheckRow::new("P56", "target-cluster", "the target can take the hosted cluster");
pub const AGENTS_SEPARATE: CheckRow =
    CheckRow::new("P57", "agents-separate", "the hosts survive the control plane")
        .firm("the hosts could be wiped");
pub const SOURCE_FENCED: CheckRow =
    CheckRow::new("P58", "source-fenced", "the source no longer serves")
        .firm("two control planes could run at the same time");
pub const NAMESPACE_SHARED: CheckRow =
    CheckRow::new("P59", "namespace-shared", "other hosted clusters stay untouched")
        .firm("other hosted clusters could be overwritten");

pub const POOLS_STAY: CheckRow =
    CheckRow::new("P60", "hosted-proxy", "no node pool rolls before its gate");
pub const DELETABLE: CheckRow =
    CheckRow::new("P61", "hosted-deletable", "the operator can delete the hosted cluster")
        .firm("the deletion would hang, and could not be taken back");
pub const CHANGES: CheckRow =
    CheckRow::new("P62", "hosted-changes", "the changes can be made pool by pool");
pub const SILENT_NODES: CheckRow =
    CheckRow::new("P63", "hosted-silent-nodes", "no part of the control plane is on a silent node")
        .only_warns();
pub const OUTAGE_ENDS: CheckRow =
    CheckRow::new("P64", "hosted-outage", "the outage takes down nothing that ends it");
