//! Operators that manage the PDBs of their pods. An edit of such a PDB is undone, or risks data.

use windlass_cluster::shell::quote;
use windlass_cluster::views::Budget;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum BudgetOperator {
    CloudNativePg,
    Elastic,
    /// The operators of etcd, the API server, the controller manager and the scheduler.
    Guards,
    HyperShift,
    KubeVirt,
    Longhorn,
    Rook,
    Strimzi,
    Zalando,
}

/// By the API group of the PDB's owner.
const OWNERS: [(&str, BudgetOperator); 3] = [
    ("ceph.rook.io/", BudgetOperator::Rook),
    ("hypershift.openshift.io/", BudgetOperator::HyperShift),
    ("kubevirt.io/", BudgetOperator::KubeVirt),
];

/// Names the CloudNativePG database that a pod belongs to.
pub(super) const DATABASE: &str = "cnpg.io/cluster";

/// By a label that the PDB selects, with its value if that matters. Some of these PDBs have no
/// owner.
const SELECTED: [(&str, Option<&str>, BudgetOperator); 6] = [
    (DATABASE, None, BudgetOperator::CloudNativePg),
    ("elasticsearch.k8s.elastic.co/cluster-name", None, BudgetOperator::Elastic),
    ("app", Some("guard"), BudgetOperator::Guards),
    ("longhorn.io/component", Some("instance-manager"), BudgetOperator::Longhorn),
    ("strimzi.io/cluster", None, BudgetOperator::Strimzi),
    ("spilo-role", Some("master"), BudgetOperator::Zalando),
];

/// The command that shows why pods are held, with their operator's own state.
pub(crate) fn state_command(operator: Option<BudgetOperator>, namespace: &str) -> String {
    let own = match operator {
        None => "pdb",
        Some(BudgetOperator::CloudNativePg) => "clusters.postgresql.cnpg.io",
        Some(BudgetOperator::Elastic) => "elasticsearches.elasticsearch.k8s.elastic.co",
        Some(BudgetOperator::Guards) => "clusteroperators",
        Some(BudgetOperator::HyperShift) => "hostedcontrolplanes",
        Some(BudgetOperator::KubeVirt) => "vmim",
        Some(BudgetOperator::Longhorn) => "volumes.longhorn.io,replicas.longhorn.io",
        Some(BudgetOperator::Rook) => "cephclusters",
        Some(BudgetOperator::Strimzi) => "kafkas",
        Some(BudgetOperator::Zalando) => "postgresqls",
    };
    format!("oc -n {} get {own},pods -o wide", quote(namespace))
}

impl BudgetOperator {
    pub(super) fn of(budget: &Budget) -> Option<Self> {
        let owners = budget.metadata.owner_references.as_deref();
        let by_owner = OWNERS.into_iter().find_map(|(group, operator)| {
            let mut owners = owners?.iter();
            let is_its = owners.any(|owner| owner.api_version.starts_with(group));
            is_its.then_some(operator)
        });
        by_owner.or_else(|| {
            let labels = &budget.spec.selector.as_ref()?.match_labels;
            SELECTED.into_iter().find_map(|(key, wanted, operator)| {
                let value = labels.get(key)?;
                wanted.is_none_or(|wanted| wanted == value).then_some(operator)
            })
        })
    }

    /// Whether it may lift the PDB, or move the pod itself, in the course of an ordinary drain.
    pub(super) fn takes_part_in_drains(self) -> bool {
        !matches!(self, Self::Guards | Self::HyperShift)
    }

    /// The label that a pod shares with those it depends on, if its PDB may not cover them.
    pub(super) fn family_label(self) -> Option<&'static str> {
        match self {
            Self::CloudNativePg => Some(DATABASE),
            Self::Longhorn => Some("longhorn.io/component"),
            Self::Rook => Some("app"),
            Self::Zalando => Some("cluster-name"),
            Self::Elastic | Self::Guards | Self::HyperShift | Self::KubeVirt | Self::Strimzi => {
                None
            }
        }
    }

    /// What its pods are, if they must never be deleted past their PDB.
    pub(super) fn protects(self) -> Option<&'static str> {
        match self {
            Self::Guards | Self::HyperShift => Some("belongs to a control plane"),
            Self::KubeVirt => Some("belongs to a virtual machine"),
            Self::Longhorn | Self::Rook => Some("belongs to a storage cluster"),
            Self::CloudNativePg | Self::Elastic | Self::Strimzi | Self::Zalando => None,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::CloudNativePg => "CloudNativePG",
            Self::Elastic => "Elastic's operator",
            Self::Guards => "the control plane's operator",
            Self::HyperShift => "HyperShift",
            Self::KubeVirt => "KubeVirt",
            Self::Longhorn => "Longhorn",
            Self::Rook => "Rook",
            Self::Strimzi => "Strimzi",
            Self::Zalando => "Zalando's Postgres operator",
        }
    }

    /// What lets the pod go, while the PDB stays as it is.
    pub(crate) fn advice(self) -> &'static str {
        match self {
            Self::CloudNativePg => {
                "it moves the primary only to a ready instance on another node, so add or repair one"
            }
            Self::Elastic => {
                "it allows an eviction while Elasticsearch is green and has several master, data \
                 and ingest nodes"
            }
            Self::Guards => "it protects the quorum, so get the other control-plane nodes healthy",
            Self::HyperShift => {
                "get the other replicas healthy; with a single one, agree on an outage and delete \
                 the pod"
            }
            Self::KubeVirt => "the pod leaves once its virtual machine has migrated or is stopped",
            Self::Longhorn => {
                "it lifts the PDB once the node's volumes are detached, and each has a healthy \
                 replica on another node"
            }
            Self::Rook => "it lifts the PDB once Ceph has recovered, so wait, or repair Ceph",
            Self::Strimzi => {
                "get the other brokers ready; if it allows no disruption at all, Strimzi's Drain \
                 Cleaner must run"
            }
            Self::Zalando => {
                "it moves the primary off a cordoned node, in older releases only with \
                 node_readiness_label; otherwise switch over with patronictl"
            }
        }
    }
}
