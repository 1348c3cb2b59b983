//! The migration from Kuryr to OVN-Kubernetes on a simulated cluster and its cloud, through crashes, repeats, failures and lost replies:
//! two reboots a node, Kuryr's resources deleted or named, and no others touched.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_engine::{ActivityError, AttemptHook, AttemptInfo, Json, RunEnd};
use windlass_sim::check::CloudBaseline;
use windlass_sim::openstack::{CloudKind, CloudObject, CloudOwner, OpenStack};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{KURYRNETWORKS, NETWORKS_CONFIG, NETWORKS_OPERATOR, SERVICES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::migration::{cleaned_up, from_kuryr, migrated_from_kuryr};
use windlass_tests::{
    Ending, Proof, Stage, crash_at_every_append, crash_before_every_effect, fail_every_activity, lose_every_reply,
    on_paused_time, repeat_every_activity,
};

fn cloud(stage: &Stage) -> &OpenStack {
    stage.sim.openstack().expect("it stands on a cloud")
}

fn migrated(stage: &Stage) {
    migrated_from_kuryr(&stage.sim, stage.cloud.as_ref().expect("it was looked at"));
}

#[test]
fn it_survives_a_crash_at_every_append() {
    crash_at_every_append(&from_kuryr());
}

#[test]
fn it_survives_a_crash_before_every_effect() {
    crash_before_every_effect(&from_kuryr());
}

#[test]
fn it_survives_the_repeat_of_every_activity() {
    repeat_every_activity(&from_kuryr());
}

#[test]
fn it_survives_the_failure_of_every_activity() {
    fail_every_activity(&from_kuryr(), |stage, what| {
        let then = stage.cloud.as_ref().expect("it was looked at");
        assert_eq!(then.check_others(cloud(stage)), Vec::new(), "{what}");
        let held: Vec<String> = stage.state().map(|state| state.held.into_keys().collect()).unwrap_or_default();
        let config = stage.sim.store().get(&NETWORKS_CONFIG, None, "cluster").expect("it is there");
        let is_over = config["status"]["networkType"] == "OVNKubernetes" && config["status"]["migration"].is_null();
        if is_over && !CloudBaseline::left_of_kuryr(cloud(stage)).is_empty() {
            let named = |key: &&String| *key == "kuryr-clean-up" || *key == "network-migration";
            assert!(held.iter().any(|key| named(&key)), "{what}: Kuryr's objects are left, and not on record: {held:?}");
        }
    });
}

#[test]
fn it_survives_the_loss_of_every_reply() {
    lose_every_reply(&from_kuryr());
}

/// The cloud's replies are lost one by one, each after its effect.
#[test]
fn it_survives_the_loss_of_every_reply_of_the_cloud() {
    let run = |lost: Option<usize>| {
        on_paused_time(async {
            let Proof { workflow, input, approvals, shape, .. } = from_kuryr();
            let stage = Stage::new(workflow, shape, Scenario::default());
            cloud(&stage).audit();
            if let Some(nth) = lost {
                cloud(&stage).lose_reply(nth);
            }
            stage.start(&input, &approvals, None, None).await.expect("the stage works");
            assert_eq!(stage.ending(), Ending::Completed, "reply {lost:?}: {}", stage.last_failure());
            migrated(&stage);
            cloud(&stage).audit().len()
        })
    };
    let calls = run(None);
    assert!(calls > 20, "{calls} calls");
    for nth in 1..=calls {
        run(Some(nth));
    }
}

/// The cloud is known here, so it is asked for the servers however the hosts are told.
///
/// Seen to fail with: no cloud handed on to the wait.
#[test]
fn what_nova_says_is_told_while_the_api_is_away_whoever_tells_the_hosts() {
    for way in [json!("daemon"), json!({"openstack": {"cloud": "openstack"}})] {
        on_paused_time(async {
            let Proof { workflow, mut input, approvals, shape, .. } = from_kuryr();
            input["migration"] = json!({"reboot_by": way});
            let stage = Stage::new(workflow, shape, Scenario::default());
            stage.start(&input, &approvals, None, None).await.expect("the stage works");
            assert_eq!(stage.ending(), Ending::Completed, "{way}: {}", stage.last_failure());
            migrated(&stage);
            assert!(stage.said().iter().any(|said| said.contains("; cloud openstack: 5 of 5 servers ACTIVE; ")), "{way}");
        });
    }
}

/// What stands in the way of the clean-up: it comes about while the run waits at its gate.
struct Obstacle {
    stage: fn(&Stage),
    /// What the run says at a question of its own, if it comes to one.
    asks: Option<&'static str>,
    mend: fn(&Stage),
}

fn ours(stage: &Stage, kind: CloudKind) -> CloudObject {
    let found = cloud(stage).objects().into_iter().find(|object| object.kind == kind && object.owner == Some(CloudOwner::Kuryr));
    found.expect("Kuryr has one of each kind")
}

async fn approve(stage: &Stage, gates: Vec<String>) {
    for gate in gates {
        let approve = Action::Approve { gate, in_advance: false, seen: None, plan: None };
        stage.send(approve).expect("the journal works").expect("the gate is open");
    }
    stage.resume(None).await.expect("the stage works");
}

/// Drives a run to the gate of its clean-up.
async fn at_the_gate(shape: ClusterShape) -> Stage {
    let Proof { workflow, input, mut approvals, .. } = from_kuryr();
    let stage = Stage::new(workflow, shape, Scenario::default());
    approvals.retain(|gate| gate != "clean-up-kuryr");
    stage.start(&input, &approvals, None, None).await.expect("the stage works");
    assert_eq!(stage.ending(), Ending::AtGates(vec!["clean-up-kuryr".to_owned()]), "{}", stage.last_failure());
    assert_eq!(cloud(&stage).audit(), [], "nothing in the cloud is changed before");
    stage
}

fn meets(obstacle: &Obstacle) {
    on_paused_time(async {
        let stage = at_the_gate(from_kuryr().shape).await;
        (obstacle.stage)(&stage);
        approve(&stage, vec!["clean-up-kuryr".to_owned()]).await;
        if let Some(words) = obstacle.asks {
            let gates = match stage.ending() {
                Ending::AtGates(gates) => gates,
                Ending::Completed | Ending::Failed(_) | Ending::Parked(_) | Ending::Stuck(_) => Vec::new(),
            };
            let said: Vec<String> = gates.iter().map(|gate| stage.question(gate)).collect();
            assert!(said.iter().any(|said| said.contains(words)), "{said:?} does not say {words:?}");
            (obstacle.mend)(&stage);
            approve(&stage, gates).await;
        }
        assert_eq!(stage.ending(), Ending::Completed, "{}", stage.last_failure());
        cleaned_up(&stage.sim, stage.cloud.as_ref().expect("it was looked at"));
    });
}

/// F47.
#[test]
fn a_load_balancer_that_is_being_changed_is_waited_for() {
    let hold =
        |stage: &Stage| cloud(stage).hold_load_balancer(&ours(stage, CloudKind::LoadBalancer).id, Duration::from_secs(20 * 60));
    meets(&Obstacle { stage: hold, asks: None, mend: |_| {} });
}

/// F47. Seen to fail with the state after the deletion not looked at.
#[test]
fn a_load_balancer_that_breaks_when_it_is_deleted_is_shown_to_a_person() {
    let fail = |stage: &Stage| cloud(stage).fail_deletion(&ours(stage, CloudKind::LoadBalancer).id);
    meets(&Obstacle { stage: fail, asks: Some("went into ERROR instead of being deleted"), mend: |_| {} });
}

/// Octavia then shows it without its tags. Seen to fail with the tag looked at before the state.
#[test]
fn a_load_balancer_that_goes_while_it_is_read_is_gone() {
    let stage = |stage: &Stage| cloud(stage).go_while_read(&ours(stage, CloudKind::LoadBalancer).id);
    meets(&Obstacle { stage, asks: None, mend: |_| {} });
}

/// Somebody put a machine of their own into one of Kuryr's networks. Seen to fail with the tags of ports not looked at.
#[test]
fn a_port_of_somebody_else_in_a_network_of_kuryrs_is_shown_to_a_person() {
    let stage = |stage: &Stage| {
        let is_pods = |object: &&CloudObject| {
            object.kind == CloudKind::Port
                && object.owner == Some(CloudOwner::Kuryr)
                && object.object["device_owner"] == "trunk:subport"
        };
        let port = cloud(stage).objects().iter().find(is_pods).expect("a pod has a port").clone();
        cloud(stage).change(CloudKind::Port, &port.id, |port| port["tags"] = json!(["somebody"]));
    };
    let mend = |stage: &Stage| {
        let tags = ours(stage, CloudKind::Network).object["tags"].clone();
        for port in cloud(stage).objects().into_iter().filter(|object| object.object["tags"] == json!(["somebody"])) {
            cloud(stage).change(CloudKind::Port, &port.id, |port| port["tags"] = tags.clone());
        }
    };
    meets(&Obstacle { stage, asks: Some("do not have the tag"), mend });
}

/// Somebody took a security group over after it was written down. Seen to fail with the tag looked at when ids are captured only.
#[test]
fn what_lost_the_tag_since_it_was_captured_is_not_deleted() {
    let stage = |stage: &Stage| {
        let group = ours(stage, CloudKind::SecurityGroup);
        cloud(stage).change(CloudKind::SecurityGroup, &group.id, |group| group["tags"] = json!(["somebody"]));
    };
    let mend = |stage: &Stage| {
        let tags = ours(stage, CloudKind::SubnetPool).object["tags"].clone();
        for group in cloud(stage).objects().into_iter().filter(|object| object.object["tags"] == json!(["somebody"])) {
            cloud(stage).change(CloudKind::SecurityGroup, &group.id, |group| group["tags"] = tags.clone());
        }
    };
    meets(&Obstacle { stage, asks: Some("does not have the tag"), mend });
}

/// F48: the vendor's clean-up reads the ids from objects that it deletes before it is done. Seen to fail with the first list of ids
/// forgotten.
#[test]
fn networks_go_although_nothing_names_them_any_more() {
    on_paused_time(async {
        let Proof { workflow, input, mut approvals, shape, .. } = from_kuryr();
        let stage = Stage::new(workflow, shape, Scenario::default());
        approvals.retain(|gate| gate != "switch-network" && gate != "clean-up-kuryr");
        stage.start(&input, &approvals, None, None).await.expect("the stage works");
        assert_eq!(stage.ending(), Ending::AtGates(vec!["switch-network".to_owned()]));
        // The cluster's objects are gone, and the networks have other names and no pool: only the first list knows them.
        let is_namespaces = |object: &CloudObject| {
            object.kind == CloudKind::Network
                && object.owner == Some(CloudOwner::Kuryr)
                && object.object["name"].to_string().contains('/')
        };
        assert!(cloud(&stage).objects().iter().any(is_namespaces));
        for network in cloud(&stage).objects().into_iter().filter(is_namespaces) {
            cloud(&stage).change(CloudKind::Network, &network.id, |network| network["name"] = json!("renamed"));
            cloud(&stage)
                .change(CloudKind::Subnet, text(&network.object["subnets"][0]), |subnet| subnet["subnetpool_id"] = Value::Null);
        }
        let store = stage.sim.store();
        for network in store.list(&KURYRNETWORKS) {
            let (namespace, name) =
                (network["metadata"]["namespace"].as_str(), network["metadata"]["name"].as_str().expect("a name"));
            let strip = |object: &mut serde_json::Value| object["metadata"]["finalizers"] = json!([]);
            store.modify(&KURYRNETWORKS, namespace, name, strip).expect("it is there");
            store.delete(&KURYRNETWORKS, namespace, name, &Preconditions::default()).expect("it is there");
        }
        approve(&stage, vec!["switch-network".to_owned()]).await;
        approve(&stage, vec!["clean-up-kuryr".to_owned()]).await;
        assert_eq!(stage.ending(), Ending::Completed, "{}", stage.last_failure());
        migrated(&stage);
    });
}

/// The cloud's firewall knows nothing of the new plugin's tunnels. Seen to fail with every port taken for one that no security group guards.
#[test]
fn a_cloud_that_keeps_the_tunnels_from_the_nodes_stops_it_before_anything_changes() {
    on_paused_time(async {
        let Proof { workflow, input, approvals, shape, .. } = from_kuryr();
        let stage = Stage::new(workflow, shape, Scenario::default());
        for group in cloud(&stage).objects().into_iter().filter(|object| object.kind == CloudKind::SecurityGroup) {
            cloud(&stage).change(CloudKind::SecurityGroup, &group.id, |group| group["security_group_rules"] = json!([]));
        }
        let words = "cloud openstack blocks UDP 6081 to master-0, master-1, master-2, worker-0, worker-1";
        let planned = stage.plan(&input).await.expect("a plan").blockers.join("; ");
        assert!(planned.contains(words), "{planned}");
        stage.start(&input, &approvals, None, None).await.expect("the stage works");
        let ending = stage.ending();
        assert!(matches!(&ending, Ending::Failed(why) if why.contains(words)) && stage.effects().is_empty(), "{ending:?}");
    });
}

/// The installer's router has other networks than Kuryr's.
#[test]
fn the_installers_router_stays() {
    on_paused_time(async {
        let Proof { mut shape, .. } = from_kuryr();
        shape.kuryr.own_router = false;
        let stage = at_the_gate(shape).await;
        let routers = || cloud(&stage).objects().into_iter().filter(|object| object.kind == CloudKind::Router).count();
        let before = routers();
        assert!(stage.question("clean-up-kuryr").contains("the installer created it"), "{}", stage.question("clean-up-kuryr"));
        approve(&stage, vec!["clean-up-kuryr".to_owned()]).await;
        assert_eq!(stage.ending(), Ending::Completed, "{}", stage.last_failure());
        assert_eq!(routers(), before);
        migrated(&stage);
    });
}

/// Somebody gave Kuryr another router, and an object in the cluster still names the old one. Seen to fail with: every router that is named
/// counted, whether it is there or not.
#[test]
fn a_router_that_is_gone_is_no_second_one() {
    on_paused_time(async {
        let Proof { workflow, input, approvals, shape, .. } = from_kuryr();
        let stage = Stage::new(workflow, shape, Scenario::default());
        let store = stage.sim.store();
        let network = store.list(&KURYRNETWORKS).first().expect("a namespace has one").clone();
        let (namespace, name) =
            (network["metadata"]["namespace"].as_str(), network["metadata"]["name"].as_str().expect("a name"));
        let rename =
            |object: &mut serde_json::Value| object["status"]["routerId"] = json!("00000000-1111-4222-8333-444444444444");
        store.modify(&KURYRNETWORKS, namespace, name, rename).expect("it is there");
        stage.start(&input, &approvals, None, None).await.expect("the stage works");
        assert_eq!(stage.ending(), Ending::Completed, "{}", stage.last_failure());
        migrated(&stage);
    });
}

/// Somebody began by hand, and stopped before the switch or right after it.
#[test]
fn a_migration_that_was_begun_by_hand_is_gone_on_with() {
    for is_switched in [false, true] {
        on_paused_time(async {
            let Proof { workflow, mut input, approvals, mut shape, .. } = from_kuryr();
            // A health check would replace nodes that take long to boot for somebody else.
            shape.health_check_minutes = None;
            input["migration"] = json!({"adopt": true});
            let stage = Stage::new(workflow, shape, Scenario::default());
            let store = stage.sim.store();
            let wish = |operator: &mut serde_json::Value| operator["spec"]["migration"] = json!({"networkType": "OVNKubernetes"});
            store.modify(&NETWORKS_OPERATOR, None, "cluster", wish).expect("it is there");
            stage.sim.clock().sleep(Duration::from_secs(12 * 3600)).await;
            if is_switched {
                let switch = |network: &mut serde_json::Value| network["spec"]["networkType"] = json!("OVNKubernetes");
                store.modify(&NETWORKS_CONFIG, None, "cluster", switch).expect("it is there");
                stage.sim.clock().sleep(Duration::from_secs(180)).await;
            }
            let gates = [vec!["adopt".to_owned()], approvals].concat();
            stage.start(&input, &gates, None, None).await.expect("the stage works");
            assert_eq!(stage.ending(), Ending::Completed, "switched {is_switched}: {}", stage.last_failure());
            migrated(&stage);
        });
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("it is text")
}

#[track_caller]
fn says(text: &str, words: &str) {
    assert!(text.contains(words), "{words:?} is not in:\n{text}");
}

fn stage_with(edit: impl FnOnce(&mut ClusterShape)) -> Stage {
    let Proof { workflow, mut shape, .. } = from_kuryr();
    edit(&mut shape);
    Stage::new(workflow, shape, Scenario::default())
}

async fn warnings(stage: &Stage) -> String {
    stage.plan(&from_kuryr().input).await.expect("a plan").warnings.join("\n")
}

/// Runs with every gate approved.
async fn run(stage: &Stage, hook: Option<Arc<dyn AttemptHook>>) {
    let Proof { input, approvals, .. } = from_kuryr();
    stage.start(&input, &approvals, None, hook).await.expect("the stage works");
}

/// What the completed run leaves for a person to do.
fn follow_up(stage: &Stage) -> String {
    assert_eq!(stage.ending(), Ending::Completed, "{}", stage.last_failure());
    let Some(RunEnd::Completed(output)) = stage.state().and_then(|state| state.ended) else { return String::new() };
    output.to_value()["follow_up"].as_array().into_iter().flatten().map(text).collect::<Vec<_>>().join("\n")
}

fn address(stage: &Stage, service: &str) -> String {
    let service = stage.sim.store().get(&SERVICES, Some("shop-0"), service).expect("it is there");
    text(&service["status"]["loadBalancer"]["ingress"][0]["ip"]).to_owned()
}

fn request_address(stage: &Stage, service: &str, address: &str) {
    let request = |service: &mut Value| service["spec"]["loadBalancerIP"] = json!(address);
    stage.sim.store().modify(&SERVICES, Some("shop-0"), service, request).expect("it is there");
}

#[test]
fn each_node_reboots_as_often_as_the_plan_says() {
    for (nodes, count) in [("3+6", 9), ("3+60", 63)] {
        on_paused_time(async {
            let stage = stage_with(|shape| *shape = shape.clone().with_nodes(nodes).expect("a shape"));
            let plan = stage.plan(&from_kuryr().input).await.expect("a plan");
            run(&stage, None).await;
            assert_eq!(stage.ending(), Ending::Completed, "{nodes}: {}", stage.last_failure());
            assert_eq!(stage.sim.reboot_counts().len(), count);
            for reboots in stage.sim.reboot_counts().values() {
                says(&plan.facts.join("\n"), &format!("reboots: {reboots} per node"));
            }
            migrated(&stage);
        });
    }
}

#[test]
fn the_plan_says_that_it_is_a_technology_preview() {
    on_paused_time(async { says(&warnings(&stage_with(|_| {})).await, "is a technology preview") });
}

/// upstream: balancers-after-kuryr, pinned-address-must-be-free
#[test]
fn addresses_of_services_are_in_the_plan_at_the_gate_and_at_the_end() {
    on_paused_time(async {
        let stage = stage_with(|shape| shape.kuryr.fixed_address = true);
        let (web, fixed) = (address(&stage, "web"), address(&stage, "fixed"));
        let waits = format!("shop-0/fixed ({fixed}) keeps its address, but is unreachable from the switch until the clean-up");
        let planned = warnings(&stage).await;
        says(&planned, &format!("shop-0/web ({web}) will get a new address"));
        says(&planned, &waits);
        run(&stage, None).await;
        let moved = format!("shop-0/web moved from {web} to {}", address(&stage, "web"));
        says(&stage.question("clean-up-kuryr"), &moved);
        says(&stage.question("clean-up-kuryr"), &waits);
        says(&follow_up(&stage), &moved);
        says(&follow_up(&stage), &format!("shop-0/fixed kept its address {fixed}"));
        migrated(&stage);
    });
}

/// Catches: advice to release the floating IP that a person pinned on the plan's advice.
#[test]
fn an_address_that_was_pinned_before_the_switch_is_kept() {
    on_paused_time(async {
        let stage = stage_with(|_| {});
        let web = address(&stage, "web");
        request_address(&stage, "web", &web);
        run(&stage, None).await;
        let end = follow_up(&stage);
        says(&end, &format!("shop-0/web kept its address {web}"));
        assert!(!end.contains("floating ip delete") && !stage.question("clean-up-kuryr").contains("stays allocated"), "{end}");
    });
}

/// Two services request one address. Catches: the status that Kuryr left is taken for a working address.
#[test]
fn a_service_that_gets_no_address_is_named_at_the_end() {
    on_paused_time(async {
        let stage = stage_with(|shape| shape.kuryr.fixed_address = true);
        let web = address(&stage, "web");
        request_address(&stage, "web", &address(&stage, "fixed"));
        run(&stage, None).await;
        says(&follow_up(&stage), &format!("shop-0/web has no working external address (it had {web})"));
        says(&follow_up(&stage), "oc describe service -n shop-0 web");
    });
}

/// The commands name exactly Kuryr's floating IPs and rules: not another cluster's, and not the rules that etcd depends on.
fn names_what_stays(stage: &Stage) {
    let (end, ip) = (follow_up(stage), ours(stage, CloudKind::FloatingIp));
    says(&end, &format!("openstack --os-cloud openstack floating ip delete {}", ip.id));
    says(&end, "openstack --os-cloud openstack security group rule delete ");
    for one in cloud(stage).objects() {
        if one.kind == CloudKind::FloatingIp {
            assert_eq!(end.contains(&one.id), one.owner == Some(CloudOwner::Kuryr), "{}: {end}", one.object);
        }
        for rule in one.object["security_group_rules"].as_array().into_iter().flatten() {
            let from_kuryr = matches!(rule["remote_ip_prefix"].as_str(), Some("10.128.0.0/14" | "172.30.0.0/15"));
            assert_eq!(end.contains(text(&rule["id"])), from_kuryr && one.object["tags"] == ip.object["tags"], "{rule}: {end}");
        }
    }
}

/// Also when the pods move to another range. upstream: kuryr-floating-ips, kuryr-node-rules
#[test]
fn floating_ips_and_rules_that_stay_are_named_with_their_commands() {
    on_paused_time(async {
        let (stage, Proof { mut input, approvals, .. }) = (stage_with(|_| {}), from_kuryr());
        input["migration"]["cluster_network"] = json!([{"cidr": "10.200.0.0/14", "hostPrefix": 23}]);
        stage.start(&input, &approvals, None, None).await.expect("the stage works");
        names_what_stays(&stage);
        says(&stage.question("clean-up-kuryr"), &ours(&stage, CloudKind::FloatingIp).id);
        assert!(!format!("{:?}", stage.history()).contains("nothing of Kuryr"));
    });
}

/// upstream: distributed-router-snat-port
#[test]
fn the_ports_of_a_distributed_router_do_not_stop_the_clean_up() {
    on_paused_time(async {
        let stage = stage_with(|shape| shape.kuryr.distributed_router = true);
        run(&stage, None).await;
        assert_eq!(stage.ending(), Ending::Completed, "{}", stage.last_failure());
        migrated(&stage);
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
            let stage = stage_with(|shape| (shape.kuryr.forgotten_network, shape.kuryr.old_names) = (true, old_names));
            for one in cloud(&stage).objects() {
                if one.kind == kind && one.owner == Some(CloudOwner::Kuryr) && text(&one.object["name"]).contains('/') {
                    cloud(&stage).change(kind, &one.id, |object| object[field] = Value::Null);
                }
            }
            run(&stage, None).await;
            assert_eq!(stage.ending(), Ending::Completed, "without {field}: {}", stage.last_failure());
            migrated(&stage);
        });
    }
}

/// Records inventories as the earlier release did, with this mistake.
struct EarlierRelease(fn(&mut Value));

impl AttemptHook for EarlierRelease {
    fn after(&self, info: &AttemptInfo, result: Result<Json, ActivityError>) -> Result<Json, ActivityError> {
        if info.activity != "capture-kuryr" {
            return result;
        }
        let mut inventory = result?.to_value();
        inventory.as_object_mut().expect("an object").retain(|field, _| field != "remains" && field != "pod_ranges");
        self.0(&mut inventory);
        Ok(Json::of(&inventory).expect("it is JSON"))
    }
}

/// Also if the run's inventory has it down for deletion. upstream: kuryr-router-has-the-nodes
#[test]
fn the_router_of_the_nodes_stays() {
    let earlier: Arc<dyn AttemptHook> = Arc::new(EarlierRelease(|inventory| inventory["router"]["stays"] = Value::Null));
    for hook in [None, Some(earlier)] {
        on_paused_time(async {
            let stage = stage_with(|_| {});
            says(&warnings(&stage).await, "stays: it connects other networks");
            run(&stage, hook).await;
            says(&follow_up(&stage), "the nodes may depend on; leave them attached");
            assert!(!cloud(&stage).audit().iter().any(|call| call.method == "DELETE" && call.path.contains("routers")));
            names_what_stays(&stage);
            migrated(&stage);
        });
    }
}

#[test]
fn a_network_that_an_earlier_release_missed_is_named_and_the_advice_works() {
    on_paused_time(async {
        let stage = stage_with(|_| {});
        let miss_one = |inventory: &mut Value| drop(inventory["networks"].as_array_mut().expect("a list").pop());
        run(&stage, Some(Arc::new(EarlierRelease(miss_one)))).await;
        says(&stage.last_failure(), &ours(&stage, CloudKind::Network).id);
        says(&stage.last_failure(), "windlass adopt-procedure kuryr-to-ovn");
        let Proof { workflow, mut input, mut approvals, .. } = from_kuryr();
        input["migration"]["adopt"] = json!(true);
        approvals.push("adopt".to_owned());
        let stage = stage.next_run(workflow);
        stage.start(&input, &approvals, None, None).await.expect("the stage works");
        names_what_stays(&stage);
        migrated(&stage);
    });
}

/// A person gave the cluster's tag to a load balancer and a subnet pool of their own. upstream: kuryr-pool-and-service-network
#[test]
fn the_tag_alone_does_not_get_a_load_balancer_or_a_pool_deleted() {
    on_paused_time(async {
        let mut stage = stage_with(|_| {});
        let tags = ours(&stage, CloudKind::SubnetPool).object["tags"].clone();
        let tagged = [CloudKind::LoadBalancer, CloudKind::SubnetPool].map(|kind| {
            let other = cloud(&stage).objects().into_iter().find(|one| one.kind == kind && one.owner != Some(CloudOwner::Kuryr));
            let id = other.expect("the project has others").id;
            cloud(&stage).change(kind, &id, |object| object["tags"] = tags.clone());
            id
        });
        stage.cloud = Some(CloudBaseline::of(cloud(&stage)));
        run(&stage, None).await;
        for id in tagged {
            says(&follow_up(&stage), &id);
        }
        migrated(&stage);
    });
}

#[test]
fn a_router_that_only_kuryr_uses_is_deleted() {
    on_paused_time(async {
        let stage = stage_with(|_| {});
        for port in cloud(&stage).objects() {
            if port.owner == Some(CloudOwner::Cluster) && port.object["device_owner"] == "network:router_interface" {
                cloud(&stage).change(CloudKind::Port, &port.id, |port| port["device_id"] = json!("another-router"));
            }
        }
        run(&stage, None).await;
        assert!(!follow_up(&stage).contains("router"), "{}", follow_up(&stage));
        assert!(cloud(&stage).audit().iter().any(|call| call.path.contains("routers") && call.status == 204));
    });
}
