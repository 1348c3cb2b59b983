//! Situations in which a workflow would lose data, roll nodes unasked, or stop after its point of no
//! return. The preflight refuses them.

use serde_json::{Value, json};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::{FaultScript, Sim};
use windlass_tests::TestCluster;

use super::backup::fixture::{
    assert_at_gate, assert_failed, edit, hosted, hosted_shape, input, only, pass_minutes, paused,
    resource, run, stage, writes,
};
use super::update::support::{accepting, assert_has};

const EXCLUDED: &str = "velero.io/exclude-from-backup";

async fn blockers(cluster: &TestCluster, input: &Value) -> String {
    cluster.blockers(input).await.unwrap().join("\n")
}

fn add_claim(cluster: &TestCluster, hosted: &str, name: &str, labels: &Value) {
    let claim = json!({
        "metadata": {"namespace": format!("clusters-{hosted}"), "name": name, "labels": labels},
        "spec": {"volumeName": format!("pv-{name}")},
        "status": {"phase": "Bound"},
    });
    let claims = resource(&cluster.sim, "persistentvolumeclaims");
    cluster.sim.store().create(claims, claim).unwrap();
}

/// Takes a backup, and returns the input that restores it.
async fn back_up(cluster: &TestCluster, name: &str) -> Value {
    pass_minutes(cluster, 1).await;
    hosted(cluster).backups().back_up("manual", name).unwrap();
    pass_minutes(cluster, 10).await;
    input(name, json!({"from": "manual"}))
}

fn moving(name: &str) -> (TestCluster, Value) {
    let mut shape = only(name);
    hosted_shape(&mut shape).second_management = true;
    let input = input(name, json!({"to_context": "target"}));
    (stage("hosted-move", shape), input)
}

/// As for a login whose roles for claims are in single namespaces.
fn forbid_claims_cluster_wide(sim: &Sim) {
    let forbid = ApiFault {
        on: Match {
            resource: Some("persistentvolumeclaims".to_owned()),
            namespace: Some(String::new()),
            ..Match::default()
        },
        when: FaultTrigger::default(),
        effect: FaultEffect::Forbidden,
    };
    sim.faults().add(FaultScript { api: vec![forbid] });
}

/// upstream: velero-skips-claims
#[tokio::test(start_paused = true)]
async fn a_restore_deletes_no_workload_claim_that_the_backup_left_out() {
    let cluster = stage("hosted-restore", only("lab"));
    let boot_disk = json!({"hypershift.openshift.io/is-kubevirt-rhcos": "true", EXCLUDED: "true"});
    add_claim(&cluster, "lab", "vm-rhcos", &boot_disk);
    add_claim(&cluster, "lab", "copied", &json!({}));
    add_claim(&cluster, "lab", "orders", &json!({EXCLUDED: "true"}));
    let input = back_up(&cluster, "lab").await;
    run(&cluster, &input, &["destroy-lab"]).await;
    assert_failed(&cluster, "no copy of the workload claims orders, which");
    assert_failed(&cluster, "`oc -n clusters-lab delete pvc NAME`");
    assert_eq!(writes(&cluster), [""; 0]);
    let cluster = cluster.next_run("hosted-backup");
    let backup = super::backup::fixture::input("lab", json!({"keep_seconds": 86_400}));
    run(&cluster, &backup, &[]).await;
    assert_failed(&cluster, "no copy of the workload claims orders, which");
}

#[tokio::test(start_paused = true)]
async fn a_claim_that_is_newer_than_the_backup_must_be_given_up_by_name() {
    let cluster = stage("hosted-restore", only("lab"));
    let input = back_up(&cluster, "lab").await;
    add_claim(&cluster, "lab", "orders", &json!({}));
    let lost = "claims orders are newer than the backup";
    assert_has(
        &blockers(&cluster, &input).await,
        &[lost, "--accept-check hosted-copy"],
    );
    run(&cluster, &accepting(input, "hosted-copy"), &[]).await;
    assert_has(&assert_at_gate(&cluster, "destroy-lab"), &[lost]);
}

#[tokio::test(start_paused = true)]
async fn a_move_deletes_no_workload_claim_that_its_backup_would_lack() {
    let (cluster, input) = moving("shop");
    add_claim(&cluster, "shop", "copied", &json!({}));
    assert_eq!(blockers(&cluster, &input).await, "");
    add_claim(&cluster, "shop", "orders", &json!({EXCLUDED: "true"}));
    assert_has(
        &blockers(&cluster, &input).await,
        &["claim orders has the label", "label pvc NAME"],
    );
}

/// upstream: proxy-rolls-pools
#[tokio::test(start_paused = true)]
async fn behind_a_proxy_no_control_plane_update_rolls_the_pools_unasked() {
    let cluster = stage("hosted-update", only("lab"));
    let input = input("lab", json!({"to": "4.17", "pools": {"only": []}}));
    let behind_proxy = async |except: &str| {
        edit(&cluster.sim, "hostedclusters", ("clusters", "lab"), |lab| {
            let proxy = json!({"httpsProxy": "http://proxy.example.com:3128", "noProxy": except});
            lab["spec"]["configuration"] = json!({"proxy": proxy});
        });
        pass_minutes(&cluster, 60).await;
    };
    for except in ["a.example.com, 172.31.0.0/16", "kubernetes.default.svc"] {
        behind_proxy(except).await;
        assert_eq!(blockers(&cluster, &input).await, "", "{except}");
    }
    behind_proxy("a.example.com").await;
    let accepted = accepting(input.clone(), "hosted-proxy");
    assert_eq!(blockers(&cluster, &accepted).await, "");
    run(&cluster, &input, &[]).await;
    assert_failed(&cluster, "rolls all node pools at once (2 nodes)");
    assert_failed(&cluster, "--accept-check hosted-proxy");
    assert_eq!(writes(&cluster), [""; 0]);
}

/// upstream: deletion-takes-roles
#[tokio::test(start_paused = true)]
async fn a_restore_does_not_delete_the_roles_that_it_needs() {
    for (name, keeps_namespace) in [("lab", false), ("shop", true)] {
        let cluster = stage("hosted-restore", only(name));
        let input = back_up(&cluster, name).await;
        forbid_claims_cluster_wide(&cluster.sim);
        let found = blockers(&cluster, &input).await;
        if keeps_namespace {
            assert_eq!(found, "");
        } else {
            let next = "`windlass rbac hosted-restore --cluster clusters/lab`";
            assert_has(&found, &["persistentvolumeclaims cluster-wide", next]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_move_needs_roles_outside_the_namespace_that_the_target_lacks() {
    let (cluster, input) = moving("shop");
    forbid_claims_cluster_wide(cluster.sim.target().unwrap());
    assert_has(
        &blockers(&cluster, &input).await,
        &["cluster-wide on target", "apply them on target too"],
    );
}

/// upstream: paused-deletion-hangs
#[tokio::test(start_paused = true)]
async fn a_paused_hosted_cluster_is_not_left_to_the_operator_to_delete() {
    for name in ["lab", "web"] {
        let cluster = stage("hosted-restore", only(name));
        let input = accepting(back_up(&cluster, name).await, "hosted-leftovers");
        edit(&cluster.sim, "hostedclusters", ("clusters", name), |one| {
            one["spec"]["pausedUntil"] = json!("true");
        });
        run(&cluster, &input, &[&format!("destroy-{name}")]).await;
        assert_failed(
            &cluster,
            &format!("{name} is paused: oc -n clusters patch hostedcluster {name}"),
        );
        assert_eq!(writes(&cluster), [""; 0]);
        assert_eq!(paused(&cluster.sim), [name]);
    }
}

/// upstream: private-needs-credentials
#[tokio::test(start_paused = true)]
async fn only_a_public_aws_cluster_moves() {
    let (cluster, input) = moving("web");
    assert_eq!(blockers(&cluster, &input).await, "");
    for access in ["PublicAndPrivate", "Private"] {
        edit(&cluster.sim, "hostedclusters", ("clusters", "web"), |web| {
            web["spec"]["platform"]["aws"]["endpointAccess"] = json!(access);
        });
        assert_has(
            &blockers(&cluster, &input).await,
            &[
                &format!("endpointAccess is {access},"),
                "hcp create cluster",
            ],
        );
    }
}
