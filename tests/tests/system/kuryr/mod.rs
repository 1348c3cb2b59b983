//! The Kuryr to OVN-Kubernetes migration on a simulated cluster and cloud, through crashes,
//! repeats, failures and lost replies. Each node reboots twice, Kuryr's resources are deleted or
//! reported, and no others are touched.

mod addresses;
mod obstacles;

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Json, RunEnd};
use windlass_sim::ClusterShape;
use windlass_sim::check::CloudBaseline;
use windlass_sim::openstack::{CloudKind, CloudObject, CloudOwner, OpenStack};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{KURYRNETWORKS, NETWORKS_CONFIG, NETWORKS_OPERATOR};
use windlass_tests::migration::{assert_migrated_from_kuryr, from_kuryr};
use windlass_tests::{Proof, RunOutcome, TestCluster, on_paused_time, proofs, soaking};

fn cloud(cluster: &TestCluster) -> &OpenStack {
    cluster.sim.openstack().expect("it stands on a cloud")
}

fn assert_migrated(cluster: &TestCluster) {
    assert_migrated_from_kuryr(&cluster.sim, cluster.cloud.as_ref().expect("it was looked at"));
}

/// Keeps the workloads, whose pods have Kuryr's ports and finalizers.
fn quick_proof() -> Proof {
    let mut proof = from_kuryr();
    proof.shape.timing = from_kuryr().quick().shape.timing;
    proof
}

proofs!(kuryr, quick_proof(), |cluster, what| {
    let then = cluster.cloud.as_ref().expect("it was looked at");
    assert_eq!(then.check_others(cloud(cluster)), Vec::new(), "{what}");
    let held: Vec<String> =
        cluster.state().map_or_default(|state| state.held.into_keys().collect());
    let config = cluster.sim.store().get(&NETWORKS_CONFIG, None, "cluster").expect("it is there");
    let is_over = config["status"]["networkType"] == "OVNKubernetes"
        && config["status"]["migration"].is_null();
    if is_over && !CloudBaseline::left_of_kuryr(cloud(cluster)).is_empty() {
        let named = |key: &&String| *key == "kuryr-clean-up" || *key == "network-migration";
        assert!(
            held.iter().any(|key| named(&key)),
            "{what}: Kuryr's objects are left, and not on record: {held:?}"
        );
    }
});

#[test]
fn a_freeze_holds_up_the_rest_of_the_clean_up() {
    on_paused_time(async {
        let proof = from_kuryr();
        let cluster = proof.cluster();
        let clock = cluster.sim.clock();
        let deletions = || {
            let requests = cloud(&cluster).audit().into_iter();
            requests.filter(|it| it.method == "DELETE").count()
        };
        tokio::join!(proof.run_on(&cluster), async {
            crate::allowed::until(&cluster.sim, || deletions() > 0).await;
            let freeze = cluster.send_with_reason(crate::allowed::freeze(None, None), "a test");
            freeze.await.unwrap().unwrap();
            crate::allowed::await_frozen(&cluster).await;
            let before = deletions();
            clock.sleep(Duration::from_secs(3600)).await;
            assert_eq!(deletions(), before);
            assert!(!CloudBaseline::left_of_kuryr(cloud(&cluster)).is_empty());
            let lift = cluster.send_with_reason(crate::allowed::lift(), "a test");
            lift.await.unwrap().unwrap();
        });
        cluster.assert_completed();
        assert_migrated(&cluster);
    });
}

/// The cloud's replies are lost one by one, each after its effect.
#[test]
fn it_survives_the_loss_of_every_reply_of_the_cloud() {
    let run = |lost: Option<usize>| {
        on_paused_time(async {
            let proof = quick_proof();
            let cluster = proof.cluster();
            cloud(&cluster).audit();
            if let Some(nth) = lost {
                cloud(&cluster).lose_reply(nth);
            }
            proof.run_on(&cluster).await;
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "reply {lost:?}: {}",
                cluster.last_failure()
            );
            assert_migrated(&cluster);
            cloud(&cluster).audit().len()
        })
    };
    let calls = run(None);
    assert!(calls > 20, "{calls} calls");
    for nth in windlass_tests::sample_of_cases(1..=calls) {
        run(Some(nth));
    }
}

/// The cloud is known here, so its servers are queried with any reboot method.
///
/// Catches: the cloud is not passed to the wait.
#[test]
fn nova_status_is_reported_in_api_outage_with_any_reboot_method() {
    for way in [json!("daemon"), json!({"openstack": {"cloud": "openstack"}})] {
        on_paused_time(async {
            let mut proof = from_kuryr();
            proof.input["migration"] = json!({"reboot_by": way});
            let cluster = proof.run().await;
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "{way}: {}",
                cluster.last_failure()
            );
            assert_migrated(&cluster);
            assert!(
                cluster
                    .progress_log()
                    .iter()
                    .any(|text| text.contains("; cloud openstack: 5 of 5 servers ACTIVE; ")),
                "{way}"
            );
        });
    }
}

fn ours(cluster: &TestCluster, kind: CloudKind) -> CloudObject {
    let found = cloud(cluster)
        .objects()
        .into_iter()
        .find(|object| object.kind == kind && object.owner == Some(CloudOwner::Kuryr));
    found.expect("Kuryr has one of each kind")
}

async fn approve(cluster: &TestCluster, gates: Vec<String>) {
    for gate in gates {
        let approve = Action::Approve { gate, in_advance: false, seen: None, plan: None };
        cluster.send(approve).expect("the journal works").expect("the gate is open");
    }
    cluster.resume(None).await.expect("the worker runs");
}

/// Drives a run to its clean-up gate.
async fn at_the_gate(shape: ClusterShape) -> TestCluster {
    let proof = Proof { shape, ..from_kuryr() };
    let cluster = proof.until_gate("clean-up-kuryr").run().await;
    cluster.assert_at_gate("clean-up-kuryr");
    assert_eq!(cloud(&cluster).audit(), [], "nothing in the cloud is changed before");
    cluster
}

/// F48: the vendor's clean-up reads ids from objects that it deletes midway. Catches: the first
/// list of ids is discarded.
#[test]
fn networks_are_deleted_even_if_no_longer_referenced() {
    on_paused_time(async {
        let cluster =
            from_kuryr().until_gate("switch-network").until_gate("clean-up-kuryr").run().await;
        cluster.assert_at_gate("switch-network");
        // The cluster's objects are gone, and the networks are renamed and have no pool. Only the
        // first list has them.
        let is_namespaces = |object: &CloudObject| {
            object.kind == CloudKind::Network
                && object.owner == Some(CloudOwner::Kuryr)
                && object.object["name"].to_string().contains('/')
        };
        assert!(cloud(&cluster).objects().iter().any(is_namespaces));
        for network in cloud(&cluster).objects().into_iter().filter(is_namespaces) {
            cloud(&cluster).change(CloudKind::Network, &network.id, |network| {
                network["name"] = json!("renamed");
            });
            cloud(&cluster).change(
                CloudKind::Subnet,
                text(&network.object["subnets"][0]),
                |subnet| subnet["subnetpool_id"] = Value::Null,
            );
        }
        let store = cluster.sim.store();
        for network in store.list(&KURYRNETWORKS) {
            let namespace = network["metadata"]["namespace"].as_str();
            let name = network["metadata"]["name"].as_str().expect("a name");
            let strip =
                |object: &mut serde_json::Value| object["metadata"]["finalizers"] = json!([]);
            store.modify(&KURYRNETWORKS, namespace, name, strip).expect("it is there");
            store
                .delete(&KURYRNETWORKS, namespace, name, &Preconditions::default())
                .expect("it is there");
        }
        approve(&cluster, vec!["switch-network".to_owned()]).await;
        approve(&cluster, vec!["clean-up-kuryr".to_owned()]).await;
        cluster.assert_completed();
        assert_migrated(&cluster);
    });
}

/// The cloud's firewall blocks the new plugin's tunnels. Catches: every port is assumed to have no
/// security group.
#[test]
fn blocked_tunnels_stop_the_migration_before_any_change() {
    on_paused_time(async {
        let proof = from_kuryr();
        let cluster = proof.cluster();
        for group in cloud(&cluster)
            .objects()
            .into_iter()
            .filter(|object| object.kind == CloudKind::SecurityGroup)
        {
            cloud(&cluster).change(CloudKind::SecurityGroup, &group.id, |group| {
                group["security_group_rules"] = json!([]);
            });
        }
        let words =
            "cloud openstack blocks UDP 6081 to master-0, master-1, master-2, worker-0, worker-1";
        let planned = cluster.plan(&proof.input).await.expect("a plan").blockers.join("; ");
        assert!(planned.contains(words), "{planned}");
        proof.run_on(&cluster).await;
        let ending = cluster.ending();
        assert!(
            matches!(&ending, RunOutcome::Failed(why) if why.contains(words))
                && cluster.effects().is_empty(),
            "{ending:?}"
        );
    });
}

/// The installer's router also serves non-Kuryr networks.
#[test]
fn the_installers_router_stays() {
    on_paused_time(async {
        let Proof { mut shape, .. } = from_kuryr();
        shape.kuryr.own_router = false;
        let cluster = at_the_gate(shape).await;
        let routers = || {
            cloud(&cluster)
                .objects()
                .into_iter()
                .filter(|object| object.kind == CloudKind::Router)
                .count()
        };
        let before = routers();
        assert!(
            cluster.gate_text("clean-up-kuryr").contains("the installer created it"),
            "{}",
            cluster.gate_text("clean-up-kuryr")
        );
        approve(&cluster, vec!["clean-up-kuryr".to_owned()]).await;
        cluster.assert_completed();
        assert_eq!(routers(), before);
        assert_migrated(&cluster);
    });
}

/// Kuryr's router was replaced, but a cluster object still references the old one. Catches:
/// referenced routers are counted even if they don't exist.
#[test]
fn deleted_router_does_not_count_as_a_second_router() {
    on_paused_time(async {
        let proof = from_kuryr();
        let cluster = proof.cluster();
        let store = cluster.sim.store();
        let network = store.list(&KURYRNETWORKS).first().expect("a namespace has one").clone();
        let namespace = network["metadata"]["namespace"].as_str();
        let name = network["metadata"]["name"].as_str().expect("a name");
        let rename = |object: &mut serde_json::Value| {
            object["status"]["routerId"] = json!("00000000-1111-4222-8333-444444444444");
        };
        store.modify(&KURYRNETWORKS, namespace, name, rename).expect("it is there");
        proof.run_on(&cluster).await;
        cluster.assert_completed();
        assert_migrated(&cluster);
    });
}

/// A manual migration stopped before or right after the switch.
#[test]
fn manually_started_migration_is_adopted() {
    for is_switched in [false, true] {
        on_paused_time(async {
            let mut proof = from_kuryr();
            // A health check would replace slow-booting nodes during the manual steps.
            proof.shape.health_check_minutes = None;
            proof.input["migration"] = json!({"adopt": true});
            let cluster = proof.cluster();
            let store = cluster.sim.store();
            let desired = |operator: &mut serde_json::Value| {
                operator["spec"]["migration"] = json!({"networkType": "OVNKubernetes"});
            };
            store.modify(&NETWORKS_OPERATOR, None, "cluster", desired).expect("it is there");
            cluster.sim.clock().sleep(Duration::from_hours(12)).await;
            if is_switched {
                let switch = |network: &mut serde_json::Value| {
                    network["spec"]["networkType"] = json!("OVNKubernetes");
                };
                store.modify(&NETWORKS_CONFIG, None, "cluster", switch).expect("it is there");
                cluster.sim.clock().sleep(Duration::from_secs(180)).await;
            }
            let gates = [vec!["adopt".to_owned()], proof.approvals].concat();
            cluster.run(&proof.input, &gates).await;
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "switched {is_switched}: {}",
                cluster.last_failure()
            );
            assert_migrated(&cluster);
        });
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("it is text")
}

#[track_caller]
fn assert_contains(text: &str, words: &str) {
    assert!(text.contains(words), "{words:?} is not in:\n{text}");
}

fn cluster_with(edit: impl FnOnce(&mut ClusterShape)) -> TestCluster {
    let mut proof = from_kuryr();
    edit(&mut proof.shape);
    proof.cluster()
}

async fn warnings(cluster: &TestCluster) -> String {
    cluster.plan(&from_kuryr().input).await.expect("a plan").warnings.join("\n")
}

/// Runs with every gate approved.
async fn run(cluster: &TestCluster, hook: Option<Arc<dyn AttemptHook>>) {
    let Proof { input, approvals, .. } = from_kuryr();
    cluster.start(&input, &approvals, None, hook).await.expect("the worker runs");
}

/// The completed run's manual follow-up tasks.
fn follow_up(cluster: &TestCluster) -> String {
    cluster.assert_completed();
    let Some(RunEnd::Completed(output)) = cluster.state().and_then(|state| state.ended) else {
        return String::new();
    };
    output.to_value()["follow_up"]
        .as_array()
        .into_iter()
        .flatten()
        .map(text)
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn each_node_reboots_as_often_as_the_plan_says() {
    let larger = if soaking() { ("3+60", 63) } else { ("3+12", 15) };
    for (nodes, count) in [("3+6", 9), larger] {
        on_paused_time(async {
            let cluster =
                cluster_with(|shape| *shape = shape.clone().with_nodes(nodes).expect("a shape"));
            let plan = cluster.plan(&from_kuryr().input).await.expect("a plan");
            run(&cluster, None).await;
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "{nodes}: {}",
                cluster.last_failure()
            );
            assert_eq!(cluster.sim.reboot_counts().len(), count);
            for reboots in cluster.sim.reboot_counts().values() {
                assert_contains(&plan.facts.join("\n"), &format!("reboots: {reboots} per node"));
            }
            assert_migrated(&cluster);
        });
    }
}

#[test]
fn the_plan_says_that_it_is_a_technology_preview() {
    on_paused_time(async {
        assert_contains(&warnings(&cluster_with(|_| {})).await, "is a technology preview");
    });
}

/// The commands name exactly Kuryr's floating IPs and rules: not another cluster's, and not the
/// rules that etcd depends on.
fn assert_names_remaining(cluster: &TestCluster) {
    let end = follow_up(cluster);
    let ip = ours(cluster, CloudKind::FloatingIp);
    assert_contains(&end, &format!("openstack --os-cloud openstack floating ip delete {}", ip.id));
    assert_contains(&end, "openstack --os-cloud openstack security group rule delete ");
    for one in cloud(cluster).objects() {
        if one.kind == CloudKind::FloatingIp {
            assert_eq!(
                end.contains(&one.id),
                one.owner == Some(CloudOwner::Kuryr),
                "{}: {end}",
                one.object
            );
        }
        for rule in one.object["security_group_rules"].as_array().into_iter().flatten() {
            let from_kuryr = matches!(
                rule["remote_ip_prefix"].as_str(),
                Some("10.128.0.0/14" | "172.30.0.0/15")
            );
            assert_eq!(
                end.contains(text(&rule["id"])),
                from_kuryr && one.object["tags"] == ip.object["tags"],
                "{rule}: {end}"
            );
        }
    }
}

/// Also when the pods move to another range. upstream: kuryr-floating-ips, kuryr-node-rules
#[test]
fn floating_ips_and_rules_that_stay_are_named_with_their_commands() {
    on_paused_time(async {
        let cluster = cluster_with(|_| {});
        let Proof { mut input, approvals, .. } = from_kuryr();
        input["migration"]["cluster_network"] =
            json!([{"cidr": "10.200.0.0/14", "hostPrefix": 23}]);
        cluster.run(&input, &approvals).await;
        assert_names_remaining(&cluster);
        assert_contains(
            &cluster.gate_text("clean-up-kuryr"),
            &ours(&cluster, CloudKind::FloatingIp).id,
        );
        assert!(!format!("{:?}", cluster.history()).contains("nothing of Kuryr"));
    });
}

/// upstream: distributed-router-snat-port
#[test]
fn the_ports_of_a_distributed_router_do_not_stop_the_clean_up() {
    on_paused_time(async {
        let cluster = cluster_with(|shape| shape.kuryr.distributed_router = true);
        run(&cluster, None).await;
        cluster.assert_completed();
        assert_migrated(&cluster);
    });
}

/// upstream: kuryr-namespace-networks
#[test]
fn a_network_without_its_object_is_found_by_its_pool_or_its_name() {
    for (kind, field, old_names) in [
        (CloudKind::Network, "name", false),
        (CloudKind::Subnet, "subnetpool_id", false),
        (CloudKind::Subnet, "subnetpool_id", true),
    ] {
        on_paused_time(async {
            let cluster = cluster_with(|shape| {
                (shape.kuryr.forgotten_network, shape.kuryr.old_names) = (true, old_names);
            });
            for one in cloud(&cluster).objects() {
                if one.kind == kind
                    && one.owner == Some(CloudOwner::Kuryr)
                    && text(&one.object["name"]).contains('/')
                {
                    cloud(&cluster).change(kind, &one.id, |object| object[field] = Value::Null);
                }
            }
            run(&cluster, None).await;
            assert_eq!(
                cluster.ending(),
                RunOutcome::Completed,
                "without {field}: {}",
                cluster.last_failure()
            );
            assert_migrated(&cluster);
        });
    }
}

/// Records inventories as the earlier release did, with this mistake.
struct EarlierRelease(fn(&mut Value));

impl AttemptHook for EarlierRelease {
    fn after(
        &self,
        info: &AttemptInfo,
        result: Result<Json, ActivityError>,
    ) -> Result<Json, ActivityError> {
        if info.activity != "capture-kuryr" {
            return result;
        }
        let mut inventory = result?.to_value();
        inventory
            .as_object_mut()
            .expect("an object")
            .retain(|field, _| field != "remains" && field != "pod_ranges");
        self.0(&mut inventory);
        Ok(Json::of(&inventory).expect("it is JSON"))
    }
}

/// Even if the run's inventory lists it for deletion.
/// upstream: kuryr-router-has-the-nodes
#[test]
fn the_router_of_the_nodes_stays() {
    let earlier: Arc<dyn AttemptHook> = Arc::new(EarlierRelease(|inventory| {
        inventory["router"]["stays"] = Value::Null;
    }));
    for hook in [None, Some(earlier)] {
        on_paused_time(async {
            let cluster = cluster_with(|_| {});
            assert_contains(&warnings(&cluster).await, "stays: it connects other networks");
            run(&cluster, hook).await;
            assert_contains(&follow_up(&cluster), "the nodes may depend on; leave them attached");
            assert!(
                !cloud(&cluster)
                    .audit()
                    .iter()
                    .any(|call| call.method == "DELETE" && call.path.contains("routers"))
            );
            assert_names_remaining(&cluster);
            assert_migrated(&cluster);
        });
    }
}

#[test]
fn a_network_that_an_earlier_release_missed_is_named_and_the_advice_works() {
    on_paused_time(async {
        let cluster = cluster_with(|_| {});
        let miss_one = |inventory: &mut Value| {
            drop(inventory["networks"].as_array_mut().expect("a list").pop());
        };
        run(&cluster, Some(Arc::new(EarlierRelease(miss_one)))).await;
        assert_contains(&cluster.last_failure(), &ours(&cluster, CloudKind::Network).id);
        assert_contains(&cluster.last_failure(), "windlass adopt-procedure kuryr-to-ovn");
        let Proof { workflow, mut input, mut approvals, .. } = from_kuryr();
        input["migration"]["adopt"] = json!(true);
        approvals.push("adopt".to_owned());
        let held = cluster.state().expect("it is on record").held;
        assert_contains(&held["kuryr-clean-up"].text, "adopt-procedure kuryr-to-ovn");
        let cluster = cluster.next_run(workflow);
        cluster.run(&input, &approvals).await;
        assert_names_remaining(&cluster);
        assert_migrated(&cluster);
    });
}

/// A user put the cluster's tag on their own load balancer and subnet pool.
/// upstream: kuryr-pool-and-service-network
#[test]
fn the_tag_alone_does_not_get_a_load_balancer_or_a_pool_deleted() {
    on_paused_time(async {
        let mut cluster = cluster_with(|_| {});
        let tags = ours(&cluster, CloudKind::SubnetPool).object["tags"].clone();
        let tagged = [CloudKind::LoadBalancer, CloudKind::SubnetPool].map(|kind| {
            let other = cloud(&cluster)
                .objects()
                .into_iter()
                .find(|one| one.kind == kind && one.owner != Some(CloudOwner::Kuryr));
            let id = other.expect("the project has others").id;
            cloud(&cluster).change(kind, &id, |object| object["tags"] = tags.clone());
            id
        });
        cluster.cloud = Some(CloudBaseline::of(cloud(&cluster)));
        run(&cluster, None).await;
        for id in tagged {
            assert_contains(&follow_up(&cluster), &id);
        }
        assert_migrated(&cluster);
    });
}

#[test]
fn a_router_that_only_kuryr_uses_is_deleted() {
    on_paused_time(async {
        let cluster = cluster_with(|_| {});
        for port in cloud(&cluster).objects() {
            if port.owner == Some(CloudOwner::Cluster)
                && port.object["device_owner"] == "network:router_interface"
            {
                cloud(&cluster).change(CloudKind::Port, &port.id, |port| {
                    port["device_id"] = json!("another-router");
                });
            }
        }
        run(&cluster, None).await;
        assert!(!follow_up(&cluster).contains("router"), "{}", follow_up(&cluster));
        assert!(
            cloud(&cluster)
                .audit()
                .iter()
                .any(|call| call.path.contains("routers") && call.status == 204)
        );
    });
}

#[test]
fn the_judge_sees_the_switch_and_the_deletions() {
    windlass_tests::assert_judge_sees(
        &from_kuryr(),
        &["the switch of the network", "the deletion of /"],
    );
}
