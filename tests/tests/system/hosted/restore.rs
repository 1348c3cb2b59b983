//! `hosted-restore`.

mod deletion;
mod nodes;
mod volumes;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_activities::meaning::Harm;
use windlass_sim::ClusterShape;
use windlass_sim::check::HostedBaseline;
use windlass_tests::{Hooks, Proof, failing, proofs};
use windlass_tests::{RunOutcome, TestCluster};

use super::backup::fixture::{
    self, all_three, assert_at_gate, assert_completed, assert_failed, assert_says, delete, edit,
    gates, hosted, hosted_shape, names, object, objects, only, pass_minutes, paused, pending,
    repeatable, run, stage, with_hazard, writes,
};
use super::roles::{assert_within_roles, bind_roles};
use crate::unfinished::{model, remaining, way_out};

const WORKFLOW: &str = "hosted-restore";

fn input(cluster: &str, backup: &str) -> Value {
    fixture::input(cluster, json!({"from": backup}))
}

fn with_nightly(mut shape: ClusterShape) -> ClusterShape {
    hosted_shape(&mut shape).backup.nightly = true;
    shape
}

/// Takes the backup `manual` of the whole namespace, as the vendor's command does, between two
/// writes to etcd.
async fn back_up(cluster: &TestCluster, name: &str) {
    let etcd = hosted(cluster).etcd().cluster(name);
    etcd.put("/before", "kept").unwrap();
    hosted(cluster).backups().back_up("manual", name).unwrap();
    pass_minutes(cluster, 10).await;
    etcd.put("/after", "lost").unwrap();
}

#[track_caller]
fn assert_restored(cluster: &TestCluster, name: &str) {
    assert_completed(cluster);
    let hosted = hosted(cluster);
    assert!(hosted.is_up(name));
    assert_eq!(hosted.backups().violations(), [""; 0]);
    assert_eq!(hosted.etcd().violations(), [""; 0]);
    let restored = object(&cluster.sim, "hostedclusters", "clusters", name);
    assert!(restored["metadata"]["labels"]["velero.io/restore-name"].is_string());
    assert!(!paused(&cluster.sim).iter().any(|one| one.starts_with(name)));
}

#[track_caller]
fn assert_etcd_went_back(cluster: &TestCluster, name: &str) {
    for member in ["etcd-0", "etcd-1", "etcd-2"] {
        let keys = hosted(cluster).etcd().cluster(name).keys(member).unwrap();
        assert!(keys.contains_key("/before") && !keys.contains_key("/after"), "{member}");
    }
}

fn proof() -> Proof {
    let mut shape = with_nightly(only("shop"));
    hosted_shape(&mut shape).clusters[0].pools.truncate(1);
    Proof {
        workflow: WORKFLOW,
        input: input("shop", "nightly"),
        approvals: gates(&["destroy-shop"]),
        shape,
        hooks: Hooks {
            after: |cluster| {
                async {
                    assert_restored(cluster, "shop");
                    assert_eq!(hosted(cluster).ledger().destroyed, []);
                }
                .boxed_local()
            },
            effect: repeatable,
            // An operator that runs between two Restores makes empty volumes for etcd.
            gives_up: Some(("it has no copy of etcd's volume", |cluster| {
                async {
                    assert_eq!(pending(cluster), ["unfinished/hosted-restore"]);
                    assert_eq!(hosted(cluster).ledger().destroyed, []);
                }
                .boxed_local()
            })),
            ..Hooks::default()
        },
    }
}

proofs!(@tests paused_restore, proof(), finish_in_a_pause("tear-down-hosted-cluster"));
proofs!(restore, proof(), |cluster, what| {
    assert_eq!(hosted(cluster).ledger().destroyed, [], "{what}");
    if pending(cluster).is_empty() {
        assert_eq!(paused(&cluster.sim), [""; 0], "{what}");
        let provider = object(&cluster.sim, "deployments", "clusters-shop", "capi-provider");
        assert_ne!(provider["spec"]["replicas"], 0, "{what}");
    } else {
        assert_eq!(pending(cluster), ["unfinished/hosted-restore"], "{what}");
    }
});

#[tokio::test(start_paused = true)]
async fn on_agent_the_hosts_rejoin() {
    let cluster = stage(WORKFLOW, all_three());
    back_up(&cluster, "shop").await;
    let baseline = HostedBaseline::of(&cluster.sim);
    let hosts = hosted(&cluster).instances("shop");
    let input = input("shop", "manual");
    assert_eq!(cluster.blockers(&input).await.unwrap(), [""; 0]);
    run(&cluster, &input, &[]).await;
    let question = assert_at_gate(&cluster, "destroy-shop");
    assert_says(&question, "keep running, and rejoin");
    assert_says(&question, "Not touched: lab, web.");
    assert_eq!(writes(&cluster), [""; 0]);
    cluster.approve("destroy-shop").await.unwrap();
    assert_restored(&cluster, "shop");
    assert_etcd_went_back(&cluster, "shop");
    assert_eq!(hosted(&cluster).instances("shop"), hosts);
    assert_eq!(baseline.check_maintenance(&cluster.sim, "shop"), []);
    assert_within_roles(&cluster, WORKFLOW, "shop");
}

/// Also F101: the deletion removes the OIDC documents.
#[tokio::test(start_paused = true)]
async fn elsewhere_the_gate_announces_new_nodes() {
    for name in ["lab", "web"] {
        let cluster = stage(WORKFLOW, all_three());
        back_up(&cluster, name).await;
        bind_roles(&cluster, WORKFLOW, name);
        let baseline = HostedBaseline::of(&cluster.sim);
        let old = hosted(&cluster).instances(name);
        run(&cluster, &input(name, "manual"), &[]).await;
        let gate = format!("destroy-{name}");
        assert_says(&assert_at_gate(&cluster, &gate), "The pools then make new nodes.");
        assert_eq!(cluster.gate_text(&gate).contains("Workload volumes"), name == "lab");
        cluster.approve(&gate).await.unwrap();
        assert_restored(&cluster, name);
        assert_etcd_went_back(&cluster, name);
        let new = hosted(&cluster).instances(name);
        assert_eq!(new.len(), old.len());
        assert!(new.iter().all(|instance| !old.contains(instance)));
        assert!(hosted(&cluster).backups().has_oidc_documents("web"));
        assert_eq!(baseline.check_others_untouched(&cluster.sim, name), []);
        assert_within_roles(&cluster, WORKFLOW, name);
    }
}

#[tokio::test(start_paused = true)]
async fn it_restores_its_own_backup_of_a_cluster_that_lost_its_quorum() {
    let cluster = stage("hosted-backup", only("shop"));
    run(&cluster, &fixture::input("shop", json!({"keep_seconds": 86_400})), &[]).await;
    let backup = hosted(&cluster).backups().stored().remove(0);
    hosted(&cluster).etcd().cluster("shop").lose_quorum().unwrap();
    let cluster = cluster.next_run(WORKFLOW);
    pass_minutes(&cluster, 5).await;
    run(&cluster, &input("shop", &backup), &["destroy-shop"]).await;
    assert_restored(&cluster, "shop");
    assert_eq!(hosted(&cluster).ledger().destroyed, []);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_cluster_comes_back_without_its_deleted_neighbour() {
    let cluster = stage(WORKFLOW, all_three());
    let sim = &cluster.sim;
    back_up(&cluster, "web").await;
    for name in ["lab", "web"] {
        delete(sim, "hostedclusters", "clusters", name);
    }
    pass_minutes(&cluster, 15).await;
    for name in ["lab", "web"] {
        for secret in ["pull-secret", "etcd-encryption-key"] {
            delete(sim, "secrets", "clusters", &format!("{name}-{secret}"));
        }
    }
    run(&cluster, &input("web", "manual"), &["recreate-web"]).await;
    assert_restored(&cluster, "web");
    assert_etcd_went_back(&cluster, "web");
    assert!(names(sim, "secrets", "clusters").contains(&"web-pull-secret".to_owned()));
    for plural in ["hostedclusters", "nodepools", "secrets"] {
        let names = names(sim, plural, "clusters");
        assert!(!names.iter().any(|name| name.starts_with("lab")), "{names:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_run_finishes_an_interrupted_restore() {
    let cases = [
        ("shop", "await-hosted-etcd"),
        ("web", "await-hosted-etcd"),
        ("shop", "create-velero-restore"),
    ];
    for (name, activity) in cases {
        let cluster = stage(WORKFLOW, with_nightly(only(name)));
        let input = input(name, "nightly");
        let approved = [format!("destroy-{name}"), format!("recreate-{name}")];
        let hook = failing(activity);
        cluster.run_with(&input, &approved, hook).await;
        if let RunOutcome::AtGates(open) = cluster.ending() {
            fixture::reject(&cluster, &open[0]).await;
        }
        assert_failed(&cluster, "an injected failure");
        assert!(!hosted(&cluster).is_up(name), "the API ran before etcd was checked");
        let first = model(&cluster);
        assert_eq!(remaining(&cluster, &first).await, [Harm::HostedRestore]);
        assert_eq!(
            way_out(&first),
            format!("windlass start hosted-restore --cluster clusters/{name} --from nightly")
        );
        let cluster = cluster.next_run(WORKFLOW);
        crate::allowed::run_frozen(&cluster, &input, &approved).await;
        assert_restored(&cluster, name);
        assert_eq!(remaining(&cluster, &first).await, []);
        assert_within_roles(&cluster, WORKFLOW, name);
        assert!(name == "web" || hosted(&cluster).ledger().destroyed.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_backup_that_expires_at_the_gate_deletes_nothing() {
    let cluster = stage(WORKFLOW, only("shop"));
    back_up(&cluster, "shop").await;
    run(&cluster, &input("shop", "manual"), &[]).await;
    let soon = cluster.sim.clock().now() + chrono::TimeDelta::minutes(30);
    edit(&cluster.sim, "backups", "openshift-adp", "manual", |backup| {
        backup["status"]["expiration"] = json!(soon);
    });
    tokio::select! {
        ended = cluster.approve("destroy-shop") => panic!("it did not wait: {ended:?}"),
        () = pass_minutes(&cluster, 10) => {}
    }
    let said = cluster.progress_log().join("\n");
    assert_says(&said, "backup manual: Velero deletes it at");
    assert_eq!(writes(&cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_wrong_backup_and_harmful_leftovers_block() {
    let cluster = stage(WORKFLOW, with_nightly(all_three()));
    edit(&cluster.sim, "hostedclusters", "clusters", "web", |web| {
        web["metadata"]["annotations"]["hypershift.openshift.io/cleanup-cloud-resources"] =
            json!("true");
    });
    let blockers = cluster.blockers(&input("web", "nightly")).await.unwrap().join("\n");
    assert_says(&blockers, "it leaves out namespace clusters-web");
    assert_says(&blockers, "would delete its workloads' cloud volumes");
    let blockers = cluster.blockers(&input("shop", "nihgtly")).await.unwrap().join("\n");
    assert_says(&blockers, "there is no backup nihgtly");
}

#[tokio::test(start_paused = true)]
async fn an_agent_without_its_label_blocks() {
    let cluster = stage(WORKFLOW, with_nightly(only("shop")));
    let sim = &cluster.sim;
    let shop = object(sim, "hostedclusters", "clusters", "shop");
    let namespace = shop["spec"]["platform"]["agent"]["agentNamespace"].as_str().unwrap();
    let agents = objects(sim, "agents", namespace);
    let bound = agents.iter().find(|one| one["spec"]["clusterDeploymentName"].is_object());
    let name = bound.unwrap()["metadata"]["name"].as_str().unwrap();
    edit(sim, "agents", namespace, name, |agent| {
        agent["metadata"]["labels"] = json!({});
    });
    run(&cluster, &input("shop", "nightly"), &["destroy-shop"]).await;
    assert_failed(&cluster, &format!("agent {name} lacks the label agentMachineRef"));
}

#[tokio::test(start_paused = true)]
async fn f87_a_backup_without_etcd_is_refused() {
    let cluster = stage(WORKFLOW, with_hazard(only("shop"), 87));
    run(&cluster, &input("shop", "nightly"), &["destroy-shop"]).await;
    assert_failed(&cluster, "backup nightly: it has no copy of etcd's volume data-etcd-0");
    assert_eq!(writes(&cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn f88_the_neighbours_keep_their_newer_specs() {
    let cluster = stage(WORKFLOW, with_hazard(all_three(), 88));
    let baseline = HostedBaseline::of(&cluster.sim);
    run(&cluster, &input("shop", "nightly"), &["destroy-shop"]).await;
    assert_restored(&cluster, "shop");
    assert_eq!(paused(&cluster.sim), [""; 0]);
    assert_eq!(baseline.check_maintenance(&cluster.sim, "shop"), []);
}

#[tokio::test(start_paused = true)]
async fn f89_a_concurrent_backup_costs_no_host() {
    let cluster = stage(WORKFLOW, with_hazard(only("shop"), 89));
    run(&cluster, &input("shop", "nightly"), &["destroy-shop"]).await;
    assert_restored(&cluster, "shop");
    assert_eq!(names(&cluster.sim, "backups", "openshift-adp").len(), 2);
    assert_eq!(hosted(&cluster).ledger().destroyed, []);
}

#[tokio::test(start_paused = true)]
async fn an_older_plugin_finds_no_namespace_to_unpause() {
    let cluster = stage(WORKFLOW, with_nightly(only("shop")));
    run(&cluster, &input("shop", "nightly"), &["destroy-shop"]).await;
    let name = format!("windlass-shop-{:#}-cluster", cluster.run_id());
    let restore = object(&cluster.sim, "restores", "openshift-adp", &name);
    assert_eq!(restore["spec"]["includedNamespaces"], json!([]));
}

#[tokio::test(start_paused = true)]
async fn the_pod_of_a_failed_etcd_repair_does_not_hold_up_the_removal() {
    let cluster = stage(WORKFLOW, with_nightly(only("shop")));
    let labels = json!({"job-name": "etcd-recovery"});
    let pod = json!({
        "metadata": {"namespace": "clusters-shop", "name": "etcd-recovery-x", "labels": labels},
        "status": {"phase": "Failed"},
    });
    cluster.sim.store().create(fixture::resource(&cluster.sim, "pods"), pod).unwrap();
    run(&cluster, &input("shop", "nightly"), &["destroy-shop"]).await;
    assert_restored(&cluster, "shop");
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("hosted_restore", &proof());
}

/// upstream: owners-need-delete
#[tokio::test(start_paused = true)]
async fn a_login_that_could_not_finish_removes_nothing() {
    for (name, verb, resource) in
        [("shop", "delete", "clusterdeployments"), ("web", "create", "restores")]
    {
        let cluster = stage(WORKFLOW, with_nightly(only(name)));
        run(&cluster, &input(name, "nightly"), &[]).await;
        let on = json!({"verbs": [verb], "resource": format!("{resource}.*")});
        let script = json!({"api": [{"on": on, "effect": "forbidden"}]});
        cluster.sim.faults().add(serde_json::from_value(script).unwrap());
        cluster.approve(&format!("destroy-{name}")).await.unwrap();
        let question = assert_at_gate(&cluster, "retry-rights");
        assert_says(&question, &format!("may not {verb} {resource}"));
        assert_eq!(writes(&cluster), [""; 0]);
    }
}
