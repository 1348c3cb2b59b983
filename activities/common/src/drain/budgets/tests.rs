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
    check(&failed, &[], Allowance::Failed("found no controllers for pod \"till\""));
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
    check(&json!({"metadata": {"ownerReferences": owned}}), &[], Allowance::Allowed);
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
        pod(&json!({"cnpg.io/cluster": "ledger", "cnpg.io/instanceRole": "replica"}), node, ready)
    };
    check(&of_primary, &[primary(), replica("worker-1", "True")], Allowance::Allowed);
    check(&of_primary, &[primary()], Allowance::Never);
    check(&of_primary, &[primary(), replica("worker-0", "True")], Allowance::Never);
    check(&of_primary, &[primary(), replica("worker-1", "False")], Allowance::Never);
}

/// A ready pod without a controller that `budget` covers.
fn pod(patch: &Value) -> Pod {
    let mut object = json!({
        "metadata": {"name": "till", "namespace": "shop", "labels": {"app": "till"}},
        "spec": {"nodeName": "worker-0"},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    json_patch::merge(&mut object, patch);
    serde_json::from_value(object).unwrap()
}

/// What would hold the first pod, and the remedy.
fn hold(patch: &Value, pods: &[Pod]) -> Option<(bool, String)> {
    let budgets = [budget(patch)];
    let index = BudgetIndex::new(&budgets, pods);
    let hold = index.hold(&pods[0])?;
    Some((hold.is_lasting(), index.remedy(&hold)))
}

/// upstream: pdb-expects-no-pods
#[test]
fn a_pdb_that_expects_no_pods_holds_those_that_it_covers() {
    let status = json!({"expectedPods": 0, "desiredHealthy": 0});
    for spec in [json!({"minAvailable": null, "maxUnavailable": 1}), json!({"minAvailable": null})]
    {
        let patch = json!({"spec": spec, "status": status});
        check(&patch, &[pod(&json!({}))], Allowance::Uncounted);
        check(&patch, &[], Allowance::Allowed);
    }
    let new = json!({"metadata": {"generation": 1}, "status": status});
    check(&new, &[pod(&json!({}))], Allowance::NotNow);
}

/// upstream: unready-pods-are-evicted
#[test]
fn pods_that_the_eviction_api_lets_go_are_not_held() {
    let unready = || [pod(&json!({"status": {"conditions": null}}))];
    let short = json!({"status": {"currentHealthy": 0}});
    assert!(hold(&short, &unready()).is_some());
    let mut always = short.clone();
    always["spec"] = json!({"unhealthyPodEvictionPolicy": "AlwaysAllow"});
    assert_eq!(hold(&always, &unready()), None);
    assert!(hold(&always, &[pod(&json!({}))]).is_some());
    let met = json!({"status": {"expectedPods": 2}});
    assert_eq!(hold(&met, &unready()), None);
    let pending = pod(&json!({"status": {"phase": "Pending", "conditions": null}}));
    assert_eq!(hold(&short, &[pending]), None);
}

fn selecting(key: &str, value: &str) -> (Value, Pod) {
    let labels = json!({key: value});
    (
        json!({"spec": {"selector": {"matchLabels": labels}}}),
        pod(&json!({"metadata": {"labels": labels}})),
    )
}

/// upstream: operators-lift-budgets
#[test]
fn a_pdb_that_its_operator_lifts_does_not_block() {
    let (longhorn, manager) = selecting("longhorn.io/component", "instance-manager");
    assert_eq!(hold(&longhorn, &[manager]), None);

    let (strimzi, broker) = selecting("strimzi.io/cluster", "events");
    let (_, cleaner) = selecting("app", "strimzi-drain-cleaner");
    assert_eq!(hold(&strimzi, &[broker, cleaner]), None);

    let (zalando, primary) = selecting("spilo-role", "master");
    assert!(matches!(hold(&zalando, &[primary]), Some((false, _))));

    let owner =
        json!({"apiVersion": "ceph.rook.io/v1", "kind": "CephCluster", "name": "main", "uid": "u"});
    let rook = json!({
        "metadata": {"ownerReferences": [owner]},
        "spec": {"minAvailable": null, "maxUnavailable": 0},
    });
    let advice = "Rook manages the PDB for CephCluster main: it lifts the PDB once Ceph has \
         recovered, so wait, or repair Ceph";
    assert_eq!(hold(&rook, &[pod(&json!({}))]), Some((false, advice.to_owned())));
}

#[test]
fn relaxing_is_never_advised_for_a_pdb_that_protects_data() {
    let claim = json!({"spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data"}}]}});
    let etcd = json!({"metadata": {"annotations": {"kubernetes.io/config.mirror": ""}}});
    for ((patch, held), start) in [
        (selecting("cnpg.io/cluster", "ledger"), "CloudNativePG"),
        (selecting("strimzi.io/cluster", "events"), "Strimzi"),
        (selecting("elasticsearch.k8s.elastic.co/cluster-name", "logs"), "Elastic's operator"),
        (selecting("app", "guard"), "the control plane's operator"),
        ((json!({}), pod(&claim)), "its pods hold data"),
    ] {
        let (is_lasting, remedy) = hold(&patch, &[held, pod(&etcd)]).unwrap();
        assert!(is_lasting && remedy.starts_with(start), "{remedy}");
        assert!(!remedy.contains("relax"), "{remedy}");
    }
    let (_, plain) = hold(&json!({}), &[pod(&json!({}))]).unwrap();
    assert!(plain.starts_with("relax the PDB (oc -n shop edit pdb till)"));
    let chart = json!({"metadata": {"annotations": {"meta.helm.sh/release-name": "shop"}}});
    let (_, charted) = hold(&chart, &[pod(&json!({}))]).unwrap();
    assert!(charted.starts_with("Helm release shop manages the PDB"));
}
