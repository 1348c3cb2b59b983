//! `hosted-move`.

mod hazards;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_activities::meaning::Harm;
use windlass_cluster::{Cluster, Settings, lease};
use windlass_engine::control::Action;
use windlass_history::report::aftermath::Stop;
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::backup::HypershiftPlugin;
use windlass_sim::{ClusterShape, Sim};
use windlass_tests::{Hooks, Proof, RunOutcome, TestCluster, failing, proofs};

use super::backup::fixture::{
    self, all_three, assert_at_gate, assert_completed, assert_failed, assert_says, edit, gates,
    hosted, hosted_shape, names, object, only, pass_minutes, paused, pending, reject, repeatable,
    run, stage, with_hazard, writes,
};
use super::roles::{assert_within_roles, bind_roles};
use crate::unfinished::{harms, model, remaining, warns, way_out};

const WORKFLOW: &str = "hosted-move";
const GATES: [&str; 3] = ["outage", "switch-names", "forget-source"];

fn input(cluster: &str) -> Value {
    fixture::input(cluster, json!({"to_context": "target"}))
}

fn movable(mut shape: ClusterShape) -> ClusterShape {
    hosted_shape(&mut shape).second_management = true;
    shape
}

fn target(cluster: &TestCluster) -> &Sim {
    cluster.sim.target().unwrap()
}

fn api_servers(sim: &Sim, name: &str) -> usize {
    let pods = names(sim, "pods", &format!("clusters-{name}"));
    pods.iter().filter(|pod| pod.starts_with("kube-apiserver")).count()
}

#[track_caller]
fn assert_unharmed(cluster: &TestCluster) {
    let hosted = hosted(cluster);
    assert_eq!(hosted.ledger().destroyed, []);
    let mut violations = hosted.backups().violations();
    // Nothing keeps another actor from starting the source's API. The run stops it, and says so.
    let output = format!("{:?}", cluster.state().unwrap().ended);
    if output.contains("deployment/kube-apiserver was scaled to") {
        violations.retain(|one| !one.contains("two control planes at once"));
    }
    assert_eq!(violations, [""; 0]);
    assert_eq!(hosted.etcd().violations(), [""; 0]);
}

#[track_caller]
fn assert_moved(cluster: &TestCluster, name: &str) {
    assert_completed(cluster);
    assert_unharmed(cluster);
    assert!(hosted(cluster).is_up(name));
    assert_eq!(hosted(cluster).backups().leads_to(name), 1);
    assert!(!names(&cluster.sim, "hostedclusters", "clusters").contains(&name.to_owned()));
    assert_eq!(names(target(cluster), "hostedclusters", "clusters"), [name]);
    assert_eq!(paused(target(cluster)), [""; 0]);
}

async fn assert_went_back(cluster: &TestCluster, name: &str) {
    pass_minutes(cluster, 10).await;
    assert_unharmed(cluster);
    assert!(hosted(cluster).is_up(name));
    assert_eq!(hosted(cluster).backups().leads_to(name), 0);
    assert_eq!(paused(&cluster.sim), [""; 0]);
    assert_eq!(names(target(cluster), "hostedclusters", "clusters"), [""; 0]);
    assert_eq!(pending(cluster), [""; 0]);
}

fn proof() -> Proof {
    let mut shape = movable(only("shop"));
    hosted_shape(&mut shape).clusters[0].pools.truncate(1);
    Proof {
        workflow: WORKFLOW,
        input: input("shop"),
        approvals: gates(&GATES),
        shape,
        hooks: Hooks {
            after: |cluster| async { assert_moved(cluster, "shop") }.boxed_local(),
            effect: repeatable,
            // The backup may lack writes of a source that has run again.
            gives_up: Some(("source-fenced", |cluster| {
                assert_went_back(cluster, "shop").boxed_local()
            })),
            ..Hooks::default()
        },
    }
}

// However it stops, exactly one control plane is meant to run.
proofs!(@tests paused_move, proof(), finish_in_a_pause("resume-move-target"));
proofs!(relocate, proof(), |cluster, what| {
    assert_unharmed(cluster);
    let runs = |sim: &Sim| {
        names(sim, "hostedclusters", "clusters") == ["shop"]
            && !paused(sim).contains(&"shop".to_owned())
    };
    assert_ne!(runs(&cluster.sim), runs(target(cluster)), "{what}");
    if runs(&cluster.sim) {
        let api = object(&cluster.sim, "deployments", "clusters-shop", "kube-apiserver");
        assert_eq!(api["spec"]["replicas"], 3, "{what}");
        assert_eq!(pending(cluster), [""; 0], "{what}");
    } else if cluster.ending() != RunOutcome::Completed {
        assert_eq!(pending(cluster), ["unfinished/hosted-move-source"], "{what}");
    }
});

/// Moves one of three hosted clusters, gate by gate.
async fn move_one_of_three(name: &str, hazard: u8) {
    let cluster = stage(WORKFLOW, with_hazard(all_three(), hazard));
    bind_roles(&cluster, WORKFLOW, name);
    let baseline = HostedBaseline::of(&cluster.sim);
    let instances = hosted(&cluster).instances(name);
    assert_eq!(cluster.blockers(&input(name)).await.unwrap(), [""; 0]);
    run(&cluster, &input(name), &[]).await;
    assert_at_gate(&cluster, "outage");
    assert_eq!(writes(&cluster), [""; 0]);
    hosted(&cluster).etcd().cluster(name).put("/last", "write").unwrap();
    cluster.approve("outage").await.unwrap();
    assert_says(&assert_at_gate(&cluster, "switch-names"), &format!("api.{name}."));
    assert_eq!(api_servers(&cluster.sim, name) + api_servers(target(&cluster), name), 0);
    assert_eq!(harms(&model(&cluster)), [Harm::HostedApi]);
    assert!(warns(&cluster, Stop::Pause) && !warns(&cluster, Stop::End));
    cluster.approve("switch-names").await.unwrap();
    assert_at_gate(&cluster, "forget-source");
    assert_eq!(harms(&model(&cluster)), []);
    cluster.approve("forget-source").await.unwrap();
    pass_minutes(&cluster, 20).await;
    assert_moved(&cluster, name);
    let keys = hosted(&cluster).etcd().cluster_on(1, name).keys("etcd-2").unwrap();
    assert!(keys.contains_key("/last"));
    assert_eq!(hosted(&cluster).instances(name), instances);
    assert_eq!(baseline.check_others_untouched(&cluster.sim, name), []);
    assert_within_roles(&cluster, WORKFLOW, name);
    for plural in ["nodepools", "secrets"] {
        let copied = names(target(&cluster), plural, "clusters");
        assert!(copied.iter().all(|one| one.starts_with(name)), "{copied:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn f90_instances_survive_the_deletion_of_the_source() {
    move_one_of_three("web", 90).await;
}

#[tokio::test(start_paused = true)]
async fn f91_agents_stay_bound() {
    move_one_of_three("shop", 91).await;
}

#[tokio::test(start_paused = true)]
async fn f101_the_oidc_documents_survive() {
    let cluster = stage(WORKFLOW, with_hazard(only("web"), 101));
    run(&cluster, &input("web"), &GATES).await;
    assert_moved(&cluster, "web");
    assert!(hosted(&cluster).backups().has_oidc_documents("web"));
}

#[tokio::test(start_paused = true)]
async fn f89_the_source_is_not_deleted_while_a_backup_can_unprotect_its_hosts() {
    let cluster = stage(WORKFLOW, with_hazard(movable(only("shop")), 89));
    run(&cluster, &input("shop"), &GATES).await;
    assert_moved(&cluster, "shop");
    assert_says(&cluster.last_failure(), "preserveOnDelete");
}

#[tokio::test(start_paused = true)]
async fn f92_the_target_does_not_start_if_the_source_has_resumed() {
    let cluster = stage(WORKFLOW, with_hazard(only("shop"), 92));
    run(&cluster, &input("shop"), &GATES).await;
    assert_failed(&cluster, "source-fenced");
    assert_failed(&cluster, "hosted cluster clusters/shop was unpaused by");
    assert_went_back(&cluster, "shop").await;
}

#[tokio::test(start_paused = true)]
async fn a_source_that_ran_only_briefly_breaks_the_fence() {
    let cluster = stage(WORKFLOW, movable(only("web")));
    run(&cluster, &input("web"), &["outage"]).await;
    for replicas in [1, 0] {
        edit(&cluster.sim, "deployments", "clusters-web", "kube-apiserver", |api| {
            api["spec"]["replicas"] = json!(replicas);
        });
        pass_minutes(&cluster, 5).await;
    }
    cluster.approve("switch-names").await.unwrap();
    assert_failed(&cluster, "source-fenced: deployment kube-apiserver was changed");
    assert_went_back(&cluster, "web").await;
    assert!(!names(&cluster.sim, "routes", "clusters-web").is_empty());
}

#[tokio::test(start_paused = true)]
async fn going_back_leaves_a_pool_paused_that_was_given_a_new_release() {
    let cluster = stage(WORKFLOW, movable(only("web")));
    run(&cluster, &input("web"), &["outage"]).await;
    let image = hosted(&cluster).image("4.16.23").unwrap();
    edit(&cluster.sim, "nodepools", "clusters", "web-a", |pool| {
        pool["spec"]["release"]["image"] = json!(image);
    });
    reject(&cluster, "switch-names").await;
    assert_failed(&cluster, "node pool web-a of clusters/web stays paused");
    assert_eq!(paused(&cluster.sim), ["web-a"]);
    assert_eq!(pending(&cluster), ["hosted-pause/clusters/web/web-a"]);
}

#[tokio::test(start_paused = true)]
async fn a_plugin_that_unpauses_the_source_ends_the_move() {
    let mut shape = movable(only("shop"));
    hosted_shape(&mut shape).backup.plugin = HypershiftPlugin::Pausing;
    let cluster = stage(WORKFLOW, shape);
    run(&cluster, &input("shop"), &GATES).await;
    assert_failed(&cluster, "source-fenced");
    assert_went_back(&cluster, "shop").await;
}

#[tokio::test(start_paused = true)]
async fn f93_an_api_without_a_name_is_refused() {
    let cluster = stage(WORKFLOW, with_hazard(only("shop"), 93));
    run(&cluster, &input("shop"), &GATES).await;
    assert_failed(&cluster, "service APIServer has no host name");
    assert_eq!(writes(&cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn kubevirt_is_refused() {
    let cluster = stage(WORKFLOW, movable(only("lab")));
    run(&cluster, &input("lab"), &GATES).await;
    assert_failed(&cluster, "clusters/lab is on KubeVirt");
    assert_eq!(writes(&cluster), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_unfit_target_and_a_paused_pool_block() {
    let cluster = stage(WORKFLOW, movable(only("shop")));
    let sim = target(&cluster);
    edit(sim, "configmaps", "hypershift", "supported-versions", |map| {
        map["data"]["supported-versions"] = json!(r#"{"versions":["4.15"]}"#);
    });
    edit(sim, "backupstoragelocations", "openshift-adp", "default", |location| {
        location["spec"]["objectStorage"]["prefix"] = json!("elsewhere");
    });
    edit(&cluster.sim, "nodepools", "clusters", "shop-b", |pool| {
        pool["spec"]["pausedUntil"] = json!("true");
    });
    let blockers = cluster.blockers(&input("shop")).await.unwrap().join("\n");
    assert_says(&blockers, "supports 4.15, but not 4.16");
    assert_says(&blockers, "on target: there is no matching BackupStorageLocation");
    assert_says(&blockers, "nodepool/shop-b is paused");
}

#[tokio::test(start_paused = true)]
async fn a_neighbours_held_pool_blocks_the_move() {
    let cluster = stage(WORKFLOW, movable(all_three()));
    fixture::mark_pool(&cluster, "lab-a", true);
    let blockers = fixture::blockers(&cluster, &input("shop")).await;
    assert_says(&blockers, "holds node pool lab-a of clusters/lab");
}

#[tokio::test(start_paused = true)]
async fn after_going_back_the_move_can_be_made_again() {
    for name in ["shop", "web"] {
        let cluster = stage(WORKFLOW, movable(only(name)));
        run(&cluster, &input(name), &["outage"]).await;
        if name == "shop" {
            reject(&cluster, "switch-names").await;
        } else {
            cluster.send(Action::Cancel).unwrap().unwrap();
            cluster.resume(None).await.unwrap();
        }
        assert_failed(&cluster, "was started again on the source");
        assert_went_back(&cluster, name).await;
        let cluster = cluster.next_run(WORKFLOW);
        run(&cluster, &input(name), &GATES).await;
        assert_moved(&cluster, name);
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_whose_controllers_run_again_is_stopped_before_its_deletion() {
    let cluster = stage(WORKFLOW, movable(only("web")));
    run(&cluster, &input("web"), &GATES[..2]).await;
    edit(&cluster.sim, "deployments", "clusters-web", "capi-provider", |provider| {
        provider["spec"]["replicas"] = json!(1);
    });
    let before = writes(&cluster).len();
    cluster.approve("forget-source").await.unwrap();
    assert_moved(&cluster, "web");
    assert_says(&writes(&cluster)[before], "deployments/capi-provider");
    assert_says(
        &format!("{:?}", cluster.state().unwrap().ended),
        "deployment/capi-provider was scaled to 1",
    );
}

#[tokio::test(start_paused = true)]
async fn the_source_stays_stopped_if_the_copy_was_started_by_hand() {
    let cluster = stage(WORKFLOW, movable(only("shop")));
    run(&cluster, &input("shop"), &["outage"]).await;
    edit(target(&cluster), "hostedclusters", "clusters", "shop", |copy| {
        copy["spec"].as_object_mut().unwrap().remove("pausedUntil");
    });
    reject(&cluster, "switch-names").await;
    assert_failed(&cluster, "The source stays stopped");
    pass_minutes(&cluster, 10).await;
    assert_eq!(api_servers(&cluster.sim, "shop"), 0);
    assert_unharmed(&cluster);

    let run = model(&cluster);
    assert_says(&way_out(&run), "Finishing a move by hand");
    assert_eq!(remaining(&cluster, &run).await, [Harm::HostedMove]);
    for pool in paused(target(&cluster)) {
        edit(target(&cluster), "nodepools", "clusters", &pool, |pool| {
            pool["spec"].as_object_mut().unwrap().remove("pausedUntil");
        });
    }
    assert_eq!(remaining(&cluster, &run).await, []);
    assert_within_roles(&cluster, WORKFLOW, "shop");
}

#[tokio::test(start_paused = true)]
async fn going_back_asks_if_the_target_does_not_answer() {
    let cluster = stage(WORKFLOW, movable(only("shop")));
    run(&cluster, &input("shop"), &["outage"]).await;
    cluster.send(Action::Cancel).unwrap().unwrap();
    let hook = failing("check-move-copy");
    cluster.resume(Some(hook)).await.unwrap();
    assert_at_gate(&cluster, "start-source");
    assert!(warns(&cluster, Stop::End));
    cluster.approve("start-source").await.unwrap();
    assert_went_back(&cluster, "shop").await;
}

#[tokio::test(start_paused = true)]
async fn no_health_check_acts_while_the_names_have_not_moved() {
    let mut shape = movable(only("web"));
    for pool in &mut hosted_shape(&mut shape).clusters[0].pools {
        pool.auto_repair = true;
    }
    let cluster = stage(WORKFLOW, shape);
    run(&cluster, &input("web"), &["outage"]).await;
    let hook = failing("await-hosted-serving");
    let withdrawn = fixture::objects(&cluster.sim, "routes", "clusters-web");
    let gate = "switch-names".to_owned();
    let approve = Action::Approve { gate, in_advance: false, seen: None, plan: None };
    cluster.send(approve).unwrap().unwrap();
    cluster.resume(Some(hook)).await.unwrap();
    // With the source's routes back, the API's name keeps leading there.
    for route in withdrawn {
        let routes = fixture::resource(&cluster.sim, "routes");
        cluster.sim.store().create(routes, (*route).clone()).unwrap();
    }
    pass_minutes(&cluster, 40).await;
    assert_eq!(hosted(&cluster).backups().leads_to("web"), 0);
    assert_eq!(paused(target(&cluster)), ["web-a", "web-b"]);
    assert_unharmed(&cluster);
}

#[tokio::test(start_paused = true)]
async fn on_aws_each_ovn_pod_is_restarted_once_the_previous_one_is_back() {
    const OVN: &str = "openshift-ovn-kubernetes";
    let cluster = stage(WORKFLOW, movable(only("web")));
    let api = hosted(&cluster).api("web").unwrap();
    let pods = fixture::resource(&cluster.sim, "pods");
    let nodes = api.store().list(fixture::resource(&cluster.sim, "nodes"));
    let start = |name: &str, node: usize| {
        let pod = json!({
            "metadata": {"namespace": OVN, "name": name, "labels": {"app": "ovnkube-node"}},
            "spec": {"nodeName": nodes[node]["metadata"]["name"]},
            "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
        });
        api.store().create(pods, pod).unwrap();
    };
    let runs = |name| {
        let pod = api.store().get(pods, Some(OVN), name);
        pod.is_some_and(|pod| pod["metadata"]["deletionTimestamp"].is_null())
    };
    start("old-0", 0);
    start("old-1", 1);
    let daemon_set = async {
        for (node, (old, new)) in [("old-0", "new-0"), ("old-1", "new-1")].into_iter().enumerate() {
            for _ in 0..60 {
                pass_minutes(&cluster, u64::from(runs(old))).await;
            }
            pass_minutes(&cluster, 2).await;
            assert_eq!((runs("old-0"), runs("old-1")), (false, node == 0));
            start(new, node);
        }
    };
    let input = input("web");
    tokio::join!(run(&cluster, &input, &GATES), daemon_set);
    assert_moved(&cluster, "web");
    assert!(runs("new-0") && runs("new-1"));
}

#[test]
fn the_judge_sees_the_switch() {
    windlass_tests::assert_judge_sees(
        &proof(),
        &["the stop of the hosted API", "the start of the target", "the deletion of the hosted"],
    );
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("hosted_move", &proof());
}

/// Only the cluster has the freeze, as just after it was declared. The run is not told.
#[tokio::test(start_paused = true)]
async fn each_attempt_to_delete_the_source_looks_for_a_freeze() {
    let cluster = stage(WORKFLOW, proof().shape);
    run(&cluster, &input("shop"), &GATES[..2]).await;
    let client = kube::Client::new(cluster.sim.service(), "default");
    let settings = Settings::simulated(cluster.clock().clone());
    let other = Cluster::from_client(client, settings).await.unwrap();
    let freeze = lease::Stop { id: "incident".to_owned(), ..lease::Stop::default() };
    lease::edit_stops(&other, &|_| vec![freeze.clone()]).await.unwrap();
    let retries = cluster.retries();
    let (approved, ()) = tokio::join!(cluster.approve("forget-source"), async {
        pass_minutes(&cluster, 5).await;
        assert_eq!(names(&cluster.sim, "hostedclusters", "clusters"), ["shop"]);
        assert!(cluster.retries() > retries + 1);
        lease::lift_stop(&other, &freeze.id, "ben", None).await.unwrap();
    });
    approved.unwrap();
    assert_moved(&cluster, "shop");
}
