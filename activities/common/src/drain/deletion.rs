//! Which pods an update may delete when their PDB blocks a drain.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{Budget, Pod, View as _};

use super::budgets::is_of_machine;
use super::operators::BudgetOperator;
use crate::rbac::{Permission, within};
use crate::text::duration::span;

/// How long the drain controller rests between two tries, once a drain has failed for ten minutes.
pub const DRAIN_RETRY: Duration = Duration::from_mins(5);

/// `--delete-blocking-pods`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PodDeletion {
    pub namespaces: BTreeSet<String>,
    /// How long a pod must have blocked its node's drain.
    pub after_seconds: u64,
}

impl PodDeletion {
    /// Whether it may delete a pod that these PDBs hold.
    pub fn covers(&self, pod: &Pod, budgets: &[&Budget]) -> bool {
        self.namespaces.contains(pod.namespace_name()) && Self::refusal(pod, budgets).is_none()
    }

    /// Why a pod is never deleted, whichever namespaces are named.
    pub fn refusal(pod: &Pod, budgets: &[&Budget]) -> Option<&'static str> {
        if is_platform_namespace(pod.namespace_name()) {
            return Some("belongs to the platform");
        }
        if is_of_machine(pod) || pod.has_label("kubevirt.io") {
            return BudgetOperator::KubeVirt.protects();
        }
        // This also finds the storage systems that we don't know by name.
        if pod.spec.volumes.iter().any(|it| it.host_path.is_some()) {
            return Some("mounts a path of its node, as the pods of storage clusters do");
        }
        budgets.iter().find_map(|budget| BudgetOperator::of(budget)?.protects())
    }

    /// Its role, which reaches no other namespace. It leaks the names, so call it once for a plan.
    pub fn permissions(namespaces: &BTreeSet<String>) -> BTreeSet<Permission> {
        namespaces
            .iter()
            .map(|namespace| within(namespace.clone().leak(), "delete", "", "pods"))
            .collect()
    }

    /// The namespaces as the option takes them.
    pub fn listed(&self) -> String {
        self.namespaces.iter().map(String::as_str).collect::<Vec<_>>().join(",")
    }
}

impl fmt::Display for PodDeletion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "pods in {} whose PDB has blocked a drain for {}",
            self.listed().replace(',', ", "),
            span(self.after_seconds)
        )
    }
}

pub fn is_platform_namespace(name: &str) -> bool {
    name == "openshift" || name.starts_with("openshift-") || name.starts_with("kube-")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// upstream: storage-mounts-the-node
    #[test]
    fn naming_a_namespace_does_not_expose_the_platform_storage_or_vms() {
        let deletion = PodDeletion {
            namespaces: ["shop", "openshift-dns"].map(str::to_owned).into(),
            after_seconds: 60,
        };
        let covers = |change: Value, budget: Value| {
            let mut pod = json!({"metadata": {"namespace": "shop"}});
            json_patch::merge(&mut pod, &change);
            let budget: Budget = serde_json::from_value(budget).unwrap();
            deletion.covers(&serde_json::from_value(pod).unwrap(), &[&budget])
        };
        let owned_by = |api: &str, kind: &str| {
            let owner = json!({"apiVersion": api, "kind": kind, "name": "one", "uid": "u"});
            json!({"metadata": {"ownerReferences": [owner]}})
        };
        assert!(covers(owned_by("apps/v1", "StatefulSet"), json!({})));
        for pod in [
            json!({"metadata": {"namespace": "shop-2"}}),
            json!({"metadata": {"namespace": "openshift-dns"}}),
            json!({"metadata": {"labels": {"kubevirt.io": "virt-launcher"}}}),
            json!({"spec": {"volumes": [{"hostPath": {"path": "/dev"}}]}}),
            owned_by("kubevirt.io/v1", "VirtualMachineInstance"),
        ] {
            assert!(!covers(pod.clone(), json!({})), "{pod}");
        }
        let longhorn = json!({"longhorn.io/component": "instance-manager"});
        for budget in [
            owned_by("ceph.rook.io/v1", "CephCluster"),
            owned_by("hypershift.openshift.io/v1beta1", "HostedControlPlane"),
            json!({"spec": {"selector": {"matchLabels": longhorn}}}),
        ] {
            assert!(!covers(json!({}), budget.clone()), "{budget}");
        }
    }
}
