//! Evaluates PDBs for evictions. Shared by the drain prediction and the PDB check.

use std::collections::BTreeMap;

use windlass_cluster::views::{Budget, Pod, View};

/// A cluster's PDBs, with the pods that determine whether they affect a drain.
pub(crate) struct BudgetIndex<'a> {
    budgets: BTreeMap<&'a str, Vec<&'a Budget>>,
    pods: BTreeMap<&'a str, Vec<&'a Pod>>,
}

/// Whether a PDB allows evicting one of its pods.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Allowance<'a> {
    /// Allowed, or the owner relocates the pod itself.
    Allowed,
    /// Temporarily blocked.
    NotNow,
    /// Blocked until manual intervention.
    Never,
    /// Blocked because allowed disruptions cannot be computed; carries the reason.
    Failed(&'a str),
}

/// Names the `CloudNativePG` database that a pod belongs to.
const DATABASE: &str = "cnpg.io/cluster";
/// Labels for the instance's current role, `primary` or `replica`. Older versions use the second.
const ROLES: [&str; 2] = ["cnpg.io/instanceRole", "role"];

impl<'a> BudgetIndex<'a> {
    pub(crate) fn new(budgets: &'a [Budget], pods: &'a [Pod]) -> Self {
        let mut all = Self {
            budgets: BTreeMap::new(),
            pods: BTreeMap::new(),
        };
        for budget in budgets {
            all.budgets
                .entry(budget.namespace_name())
                .or_default()
                .push(budget);
        }
        for pod in pods {
            all.pods.entry(pod.namespace_name()).or_default().push(pod);
        }
        all
    }

    /// The PDBs that apply to a pod's eviction. A VM is migrated instead, regardless of its PDBs.
    pub(crate) fn on(&self, pod: &Pod) -> Vec<&'a Budget> {
        if is_of_machine(pod) {
            return Vec::new();
        }
        let same = self.budgets.get(pod.namespace_name()).into_iter().flatten();
        same.filter(|budget| budget.covers(pod.metadata.labels.as_ref()))
            .copied()
            .collect()
    }

    pub(crate) fn judge(&self, budget: &'a Budget) -> Allowance<'a> {
        if is_of_machine(budget) || self.is_not_met(budget) || self.is_handed_over(budget) {
            return Allowance::Allowed;
        }
        match budget.sync_failure() {
            Some(why) => Allowance::Failed(why),
            None if budget.blocks_indefinitely() => Allowance::Never,
            None if budget.blocks_now() => Allowance::NotNow,
            None => Allowance::Allowed,
        }
    }

    /// Whether drains skip all the PDB's pods, as with a DaemonSet.
    fn is_not_met(&self, budget: &Budget) -> bool {
        let mut under = self
            .beside(budget)
            .filter(|pod| budget.covers(pod.metadata.labels.as_ref()))
            .peekable();
        under.peek().is_some() && !under.any(Pod::must_be_evicted)
    }

    /// Whether the PDB covers a database primary whose operator switches over once the node is
    /// cordoned. That needs an instance running elsewhere.
    fn is_handed_over(&self, budget: &Budget) -> bool {
        let Some(labels) = budget
            .spec
            .selector
            .as_ref()
            .map(|selector| &selector.match_labels)
        else {
            return false;
        };
        let role = ROLES
            .into_iter()
            .find(|role| labels.get(*role).is_some_and(|role| role == "primary"));
        let (Some(database), Some(key)) = (labels.get(DATABASE), role) else {
            return false;
        };
        let instances = |role| {
            let all = self
                .beside(budget)
                .filter(|pod| pod.label(DATABASE) == Some(database.as_str()));
            all.filter(move |pod| pod.label(key) == Some(role))
        };
        let primary = instances("primary")
            .next()
            .and_then(|pod| pod.spec.node_name.as_deref());
        instances("replica").any(|pod| pod.is_ready() && pod.spec.node_name.as_deref() != primary)
    }

    fn beside(&self, budget: &Budget) -> impl Iterator<Item = &'a Pod> {
        self.pods
            .get(budget.namespace_name())
            .into_iter()
            .flatten()
            .copied()
    }
}

/// Whether a pod or PDB belongs to a VM.
pub(crate) fn is_of_machine<K: View>(object: &K) -> bool {
    object
        .meta()
        .owner_references
        .iter()
        .flatten()
        .any(|owner| owner.kind == "VirtualMachineInstance")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn budget(patch: &Value) -> Budget {
        let mut object = json!({
            "metadata": {"name": "till", "namespace": "shop"},
            "spec": {"minAvailable": 1, "selector": {"matchLabels": {"app": "till"}}},
            "status": {
                "disruptionsAllowed": 0,
                "currentHealthy": 1,
                "desiredHealthy": 1,
                "expectedPods": 1,
            },
        });
        json_patch::merge(&mut object, patch);
        serde_json::from_value(object).unwrap()
    }

    fn check(patch: &Value, pods: &[Pod], expect: Allowance<'_>) {
        let budgets = [budget(patch)];
        assert_eq!(BudgetIndex::new(&budgets, pods).judge(&budgets[0]), expect);
    }

    /// upstream: pdb-sync-failed
    #[test]
    fn pdb_that_failed_to_sync_allows_no_eviction() {
        let failed = json!({
            "status": {
                "expectedPods": 0,
                "conditions": [{
                    "type": "DisruptionAllowed",
                    "status": "False",
                    "reason": "SyncFailed",
                    "message": "found no controllers for pod \"till\"",
                }],
            },
        });
        check(
            &failed,
            &[],
            Allowance::Failed("found no controllers for pod \"till\""),
        );
        let short = json!({
            "status": {
                "currentHealthy": 1,
                "expectedPods": 2,
                "conditions": [{
                    "type": "DisruptionAllowed",
                    "status": "False",
                    "reason": "InsufficientPods",
                }],
            },
        });
        check(&short, &[], Allowance::NotNow);
        check(&json!({}), &[], Allowance::Never);
        check(
            &json!({"status": {"disruptionsAllowed": 1, "currentHealthy": 2, "expectedPods": 2}}),
            &[],
            Allowance::Allowed,
        );
    }

    /// upstream: migratable-vm-budget
    #[test]
    fn vm_is_migrated_regardless_of_its_pdb() {
        let owned = json!([{
            "apiVersion": "kubevirt.io/v1",
            "kind": "VirtualMachineInstance",
            "name": "till",
            "uid": "u",
        }]);
        check(
            &json!({"metadata": {"ownerReferences": owned}}),
            &[],
            Allowance::Allowed,
        );
    }

    /// upstream: database-operator-budget
    #[test]
    fn the_primary_of_a_database_is_handed_over_if_another_instance_runs_elsewhere() {
        let labels = json!({"cnpg.io/cluster": "ledger", "cnpg.io/instanceRole": "primary"});
        let of_primary = json!({"spec": {"selector": {"matchLabels": labels}}});
        let pod = |labels: &Value, node: &str, ready: &str| -> Pod {
            let object = json!({
                "metadata": {"name": node, "namespace": "shop", "labels": labels},
                "spec": {"nodeName": node},
                "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]},
            });
            serde_json::from_value(object).unwrap()
        };
        let primary = || pod(&labels, "worker-0", "True");
        let replica = |node: &str, ready: &str| {
            pod(
                &json!({"cnpg.io/cluster": "ledger", "cnpg.io/instanceRole": "replica"}),
                node,
                ready,
            )
        };
        check(
            &of_primary,
            &[primary(), replica("worker-1", "True")],
            Allowance::Allowed,
        );
        check(&of_primary, &[primary()], Allowance::Never);
        check(
            &of_primary,
            &[primary(), replica("worker-0", "True")],
            Allowance::Never,
        );
        check(
            &of_primary,
            &[primary(), replica("worker-1", "False")],
            Allowance::Never,
        );
    }
}
