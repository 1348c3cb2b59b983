//! Why a held pod can't leave. The cause is usually a pod on another node.

use std::collections::BTreeSet;

use windlass_cluster::views::{Budget, Pod, View as _};
use windlass_cluster::{Cluster, Query};

use super::budgets::{BudgetIndex, full_name, is_of_machine, machine_of};
use super::operators::BudgetOperator;
use crate::condition::why_unready;

/// On the target pod of a VM's migration.
const MIGRATION: &str = "kubevirt.io/migrationJobName";

/// What the pod `namespace/name`, which is one of `pods`, waits for.
pub async fn find_awaited(
    cluster: &Cluster,
    name: &str,
    pods: &[Pod],
    budgets: &[Budget],
) -> Option<String> {
    let is_named = |pod: &&Pod| full_name(*pod) == name && !pod.skips_budgets();
    let held = pods.iter().find(is_named)?;
    let may_wait = |budget: &&Budget| {
        BudgetOperator::of(budget).is_some()
            || budget.status.current_healthy < budget.status.expected_pods
    };
    let covering = BudgetIndex::new(budgets, pods).on(held);
    let budget = covering.into_iter().find(may_wait);
    if budget.is_none() && machine_of(held).is_none() {
        return None;
    }
    let query = Query { namespace: Some(held.namespace_name().to_owned()), ..Query::default() };
    let mut beside: Vec<Pod> = match cluster.list(&query).await {
        Ok(pods) => pods,
        Err(error) => return Some(format!("its other pods can't be read: {error}")),
    };
    beside.retain(|pod| !pod.has_ended());
    match budget {
        Some(budget) => missing_sibling(held, budget, &beside),
        None => Some(migration(held, &beside)),
    }
}

/// A VM among a node's `pods` whose live migration is under way, as `namespace/name`. If the target
/// pods can't be read, the drain counts as blocked, and [`find_awaited`] reports the error.
pub(crate) async fn find_migrating(cluster: &Cluster, pods: &[Pod]) -> Option<String> {
    let sources: Vec<&Pod> = pods.iter().filter(|it| it.runs() && is_of_machine(it)).collect();
    let namespaces: BTreeSet<&str> = sources.iter().map(|it| it.namespace_name()).collect();
    for namespace in namespaces {
        let query = Query { namespace: Some(namespace.to_owned()), ..Query::default() };
        let mut beside: Vec<Pod> = cluster.list(&query).await.ok()?;
        beside.retain(Pod::runs);
        let mut here = sources.iter().filter(|it| it.namespace_name() == namespace);
        if let Some(source) = here.find(|it| target_of(it, &beside).is_some()) {
            return Some(format!("{namespace}/{}", machine_of(source)?));
        }
    }
    None
}

fn target_of<'a>(held: &Pod, beside: &'a [Pod]) -> Option<&'a Pod> {
    let is_target = |pod: &&Pod| pod.name() != held.name() && machine_of(pod) == machine_of(held);
    beside.iter().find(is_target)
}

fn migration(held: &Pod, beside: &[Pod]) -> String {
    let Some(target) = target_of(held, beside) else {
        return "no migration has a target pod".to_owned();
    };
    let subject = match target.annotation(MIGRATION) {
        Some(name) => format!("migration {name}"),
        None => "its migration".to_owned(),
    };
    if target.runs() {
        return format!("{subject} has not finished");
    }
    let pod = target.name();
    let why = why_unready(target);
    format!("{subject} does not start: its target pod {pod} {why}")
}

fn missing_sibling(held: &Pod, budget: &Budget, beside: &[Pod]) -> Option<String> {
    let is_covered = |pod: &&Pod| budget.covers(pod.metadata.labels.as_ref());
    let family = BudgetOperator::of(budget).and_then(BudgetOperator::family_label);
    let family = family.filter(|label| held.has_label(label));
    let mut siblings = beside.iter().filter(|pod| {
        is_covered(pod) || family.is_some_and(|label| pod.label(label) == held.label(label))
    });
    let is_down = |pod: &&Pod| !pod.is_ready() && pod.metadata.deletion_timestamp.is_none();
    if let Some(pod) = siblings.find(is_down) {
        return Some(format!("pod {} {}", full_name(pod), why_unready(pod)));
    }
    let expected = usize::try_from(budget.status.expected_pods).ok()?;
    let found = beside.iter().filter(is_covered).count();
    (found < expected).then(|| format!("the PDB expects {expected} pods, and finds {found}"))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::testing::view;

    fn pod(name: &str, labels: &Value, phase: &str) -> Pod {
        let ready = if phase == "Running" { "True" } else { "False" };
        view(json!({
            "metadata": {"name": name, "namespace": "shop", "labels": labels},
            "status": {"phase": phase, "conditions": [{"type": "Ready", "status": ready}]},
        }))
    }

    #[test]
    fn the_missing_sibling_is_named_even_outside_the_budget() {
        let down = Some("pod shop/b is not ready");
        let gone = Some("the PDB expects 2 pods, and finds 1");
        let primary = || json!({"cnpg.io/cluster": "db", "role": "primary"});
        let master = json!({"cluster-name": "db", "spilo-role": "master"});
        for (selected, other, expected, cause) in [
            (json!({"app": "a"}), json!({"app": "a"}), 2, down),
            (json!({"app": "a"}), json!({"app": "b"}), 2, gone),
            (primary(), json!({"cnpg.io/cluster": "db"}), 1, down),
            (primary(), json!({"cnpg.io/cluster": "other"}), 1, None),
            (master, json!({"cluster-name": "db"}), 1, down),
        ] {
            let pods = [pod("a", &selected, "Running"), pod("b", &other, "Pending")];
            let budget: Budget = view(json!({
                "spec": {"selector": {"matchLabels": selected}},
                "status": {"expectedPods": expected},
            }));
            let found = missing_sibling(&pods[0], &budget, &pods);
            assert_eq!(found.as_deref(), cause, "{other}");
        }
    }

    /// upstream: migration-target-pod
    #[test]
    fn a_migration_is_named_with_its_target_pod() {
        let launcher = |name: &str, machine: &str, phase: &str| -> Pod {
            let owner = json!({"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance",
                "name": machine, "uid": "u"});
            view(json!({
                "metadata": {"name": name, "ownerReferences": [owner], "annotations": {MIGRATION: "m"}},
                "status": {"phase": phase},
            }))
        };
        for (machine, phase, cause) in [
            ("other", "Pending", "no migration has a target pod"),
            ("vm", "Running", "migration m has not finished"),
            ("vm", "Pending", "migration m does not start: its target pod b is not ready"),
        ] {
            let pods = [launcher("a", "vm", "Running"), launcher("b", machine, phase)];
            assert_eq!(migration(&pods[0], &pods), cause);
        }
    }
}
