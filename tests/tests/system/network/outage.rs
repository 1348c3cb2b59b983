//! An outage can always be ended: also with a webhook that it takes down, and with a node that is off.

use std::time::Duration;

use serde_json::json;
use windlass_engine::Registry;
use windlass_engine::view::RunView;
use windlass_history::report::explain::explain;
use windlass_history::report::run_details::RunDetails;
use windlass_history::run::model::RunModel;
use windlass_history::run::needs::Need;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{NODES, SERVICES, WEBHOOKS};
use windlass_tests::migration::{by_ssh, cluster_for, from_kuryr, to_ovn, to_sdn};
use windlass_tests::{Proof, TestCluster, on_paused_time};

const WEBHOOK: &str = "guard.example.com";
const SWITCH: &str = "/spec/networkType";

/// Adds a webhook that the routers' pods serve, with a rule for one resource.
fn add_webhook(cluster: &TestCluster, resource: &str, policy: &str) {
    let store = cluster.sim.store();
    let name = json!({"namespace": "openshift-ingress", "name": "guard"});
    let service = json!({"metadata": name, "spec": {"selector": {"app": "router-default"}}});
    store.create(&SERVICES, service).unwrap();
    let rule = json!({"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"],
        "resources": [resource]});
    let hook = json!({"name": WEBHOOK, "failurePolicy": policy, "rules": [rule],
        "clientConfig": {"service": name}});
    let configuration = json!({"metadata": {"name": "guard"}, "webhooks": [hook]});
    store.create(&WEBHOOKS, configuration).unwrap();
}

fn fail_open(cluster: &TestCluster) {
    let changed = cluster.sim.store().modify(&WEBHOOKS, None, "guard", |it| {
        it["webhooks"][0]["failurePolicy"] = json!("Ignore");
    });
    changed.unwrap();
}

async fn pass_minutes(cluster: &TestCluster, minutes: u64) {
    let clock = cluster.sim.clock();
    clock.sleep(Duration::from_secs(minutes * 60)).await;
}

async fn await_switch(cluster: &TestCluster) {
    let audit = cluster.sim.audit();
    audit.next_write(|it| it.body.to_string().contains(SWITCH)).await;
}

/// What `explain` says now, and what the run needs a person for.
fn explained(cluster: &TestCluster) -> (String, Option<Need>) {
    let mut run = RunModel::new(RunView::fold(&cluster.history()).unwrap());
    run.is_driven = true;
    let (registry, now) = (Registry::default(), cluster.clock().now());
    let text = explain(&RunDetails::new(&run, &registry, now), None).text(None);
    (text, run.need_at(now))
}

#[test]
fn the_plan_is_blocked_by_a_webhook_that_would_refuse_the_reboots() {
    for (proof, resource, policy, is_blocked) in [
        (to_ovn(), "pods/exec", "Fail", true),
        (to_sdn(), "leases", "Fail", true),
        (from_kuryr(), "pods/exec", "Fail", true),
        (by_ssh(to_ovn()), "pods/exec", "Fail", false),
        (to_ovn(), "pods/exec", "Ignore", false),
        (to_ovn(), "configmaps", "Fail", false),
    ] {
        on_paused_time(async {
            let cluster = cluster_for(&proof);
            pass_minutes(&cluster, 2).await;
            add_webhook(&cluster, resource, policy);
            let blockers = cluster.blockers(&proof.input).await.unwrap();
            assert_eq!(blockers.len(), usize::from(is_blocked), "{blockers:?}");
            let cure = "`oc patch validatingwebhookconfiguration/guard -p";
            assert!(blockers.iter().all(|it| it.contains(cure)), "{blockers:?}");
        });
    }
}

async fn run_to_the_switch(proof: &Proof) -> TestCluster {
    let cluster = cluster_for(proof);
    let mut approvals = proof.approvals.clone();
    approvals.retain(|gate| gate != "switch-network");
    cluster.run(&proof.input, &approvals).await;
    cluster.assert_at_gate("switch-network");
    cluster
}

#[test]
fn a_webhook_that_appears_at_the_gate_holds_the_switch_until_it_fails_open() {
    for proof in [to_ovn(), to_sdn()] {
        on_paused_time(async {
            let cluster = run_to_the_switch(&proof).await;
            add_webhook(&cluster, "pods/exec", "Fail");
            let (approved, ()) = tokio::join!(cluster.approve("switch-network"), async {
                pass_minutes(&cluster, 10).await;
                assert!(!cluster.effects().concat().contains(SWITCH));
                let (text, need) = explained(&cluster);
                assert!(text.contains(WEBHOOK) && need == Some(Need::Gate), "{text}");
                fail_open(&cluster);
            });
            approved.unwrap();
            cluster.assert_completed();
        });
    }
}

#[test]
fn a_webhook_that_holds_up_the_reboots_is_explained_and_its_cure_ends_the_outage() {
    on_paused_time(async {
        let proof = to_ovn();
        let cluster = cluster_for(&proof);
        tokio::join!(cluster.run(&proof.input, &proof.approvals), async {
            await_switch(&cluster).await;
            add_webhook(&cluster, "pods/exec", "Fail");
            pass_minutes(&cluster, 10).await;
            let (text, need) = explained(&cluster);
            assert!(text.contains("It can't heal by itself"), "{text}");
            assert_eq!(need, Some(Need::Stuck));
            fail_open(&cluster);
        });
        cluster.assert_completed();
    });
}

/// Before its reboot request, and after it.
#[test]
fn a_node_that_goes_off_in_the_outage_is_named_and_its_deletion_lets_the_run_finish() {
    for after_minutes in [0.0, 2.0] {
        on_paused_time(async {
            let proof = to_ovn();
            let cluster = cluster_for(&proof);
            cluster.sim.disturb(WorldFault::NodeOff {
                when: When { switched: true, after_minutes, ..When::default() },
                node: "worker-1".to_owned(),
                minutes: None,
            });
            tokio::join!(cluster.run(&proof.input, &proof.approvals), async {
                await_switch(&cluster).await;
                pass_minutes(&cluster, 25).await;
                let mut others = cluster.sim.reboot_counts();
                others.remove("worker-1");
                assert!(others.values().all(|count| *count == 2), "{others:?}");
                let (text, need) = explained(&cluster);
                let progress = cluster.progress().await.concat();
                let is_asked = need == Some(Need::Stuck) && text.contains("delete node worker-1");
                assert!(
                    is_asked || progress.starts_with("!! node worker-1 is silent"),
                    "{text}\n{progress}"
                );
                let store = cluster.sim.store();
                let any = Preconditions::default();
                store.delete(&NODES, None, "worker-1", &any).unwrap();
            });
            cluster.assert_completed();
        });
    }
}
