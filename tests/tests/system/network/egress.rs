//! Egress IPs, egress firewalls and multicast in a network migration: migrated, skipped or lost.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::network::check::MigrationReport;
use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_history::report::aftermath::{Aftermath, Stop};
use windlass_sim::hazards;
use windlass_sim::store::resources::{
    EGRESSFIREWALLS, EGRESSIPS, EGRESSNETWORKPOLICIES, HOSTSUBNETS, NAMESPACES, NETNAMESPACES,
    NETWORKS_OPERATOR,
};
use windlass_sim::store::{ResourceType, Store};
use windlass_sim::{
    ClusterShape, Scenario,
    shape::{NetworkPlugin, Platform},
};
use windlass_tests::{TestCluster, on_paused_time};

use crate::unfinished::model;

const GATES: [&str; 3] = ["etcd-backup", "prepare-nodes", "switch-network"];
const ALL: &str = "migrated: 3 egress IPs, 2 egress firewalls, multicast in 1 namespace";

fn shape(network: NetworkPlugin) -> ClusterShape {
    ClusterShape { network, egress: true, health_check_minutes: None, ..ClusterShape::default() }
        .with_nodes("3+2")
        .expect("a shape")
}

async fn migrate(workflow: &'static str, shape: ClusterShape, input: Value) -> TestCluster {
    let cluster = TestCluster::new(workflow, shape, Scenario::default());
    cluster.run(&input, &GATES.map(str::to_owned)).await;
    cluster
}

/// The finished run's result.
fn result(cluster: &TestCluster) -> String {
    cluster.assert_completed();
    format!("{:?}", cluster.state().expect("it is on record").ended)
}

/// The pre-migration report, as a plan shows it.
fn report(cluster: &TestCluster) -> MigrationReport {
    let found = cluster.history().into_iter().find_map(|record| {
        let Event::ActivityCompleted { output, .. } = record.event else {
            return None;
        };
        output.to().ok()
    });
    found.expect("it is on record")
}

fn rules(store: &Store, kind: &ResourceType, namespace: &str) -> Option<Value> {
    store.get(kind, Some(namespace), "default").map(|firewall| firewall["spec"]["egress"].clone())
}

fn names(objects: &[Arc<Value>]) -> Vec<&str> {
    objects.iter().filter_map(|object| object["metadata"]["name"].as_str()).collect()
}

/// The objects in the backup that a result names.
fn copied(result: &str) -> Vec<Value> {
    let path = result
        .split("copy of the network's configuration: ")
        .nth(1)
        .and_then(|rest| rest.split(" (sha256").next());
    let text = std::fs::read_to_string(path.expect("a copy")).expect("it is there");
    serde_json::from_str::<Value>(&text).expect("it is JSON")["items"]
        .as_array()
        .expect("items")
        .clone()
}

#[test]
fn a_stop_before_the_switch_says_that_egress_ips_stay_down() {
    on_paused_time(async {
        let cluster =
            TestCluster::new("sdn-to-ovn", shape(NetworkPlugin::Sdn), Scenario::default());
        let are_named = || {
            [Stop::Pause, Stop::End].map(|stop| {
                let warnings = Aftermath::of(&model(&cluster), stop).warnings;
                warnings.iter().any(|it| it.starts_with("Egress IPs are down"))
            })
        };
        cluster.run(&json!({}), &[GATES[0].to_owned()]).await;
        for (gate, are_down) in [("prepare-nodes", false), ("switch-network", true)] {
            cluster.assert_at_gate(gate);
            assert_eq!(are_named(), [are_down; 2], "{gate}");
            if !are_down {
                cluster.approve(gate).await.unwrap();
            }
        }
    });
}

/// After the migration, the old objects exist only in the backup.
///
/// Catches: the wrong plugin's objects are backed up.
#[test]
fn all_egress_migrates_to_ovn_kubernetes_with_a_backup() {
    on_paused_time(async {
        let cluster = migrate("sdn-to-ovn", shape(NetworkPlugin::Sdn), json!({})).await;
        let result = result(&cluster);
        assert!(result.contains(ALL), "{result}");
        let store = cluster.sim.store();
        assert_eq!(names(&store.list(&EGRESSIPS)), ["egressip-billing", "egressip-mail"]);
        assert_eq!(
            (store.list(&EGRESSNETWORKPOLICIES).len(), store.list(&NETNAMESPACES).len()),
            (0, 0)
        );
        let items = copied(&result);
        let policy = |item: &&Value| {
            item["kind"] == "EgressNetworkPolicy" && item["metadata"]["namespace"] == "mail"
        };
        let policy = items.iter().find(policy).expect("the policy");
        assert_eq!(
            Some(&policy["spec"]["egress"]),
            rules(store, &EGRESSFIREWALLS, "mail").as_ref()
        );
        assert!(items.iter().any(
            |item| item["kind"] == "NetNamespace" && item["egressIPs"] == json!(["10.0.200.3"])
        ));
    });
}

/// Catches: multicast is read from the wrong plugin's annotation.
#[test]
fn all_egress_migrates_to_openshift_sdn() {
    on_paused_time(async {
        let cluster = migrate("ovn-to-sdn", shape(NetworkPlugin::Ovn), json!({})).await;
        let result = result(&cluster);
        assert!(result.contains(ALL), "{result}");
        let store = cluster.sim.store();
        assert_eq!(names(&store.list(&NETNAMESPACES)), ["billing", "mail", "ticker"]);
        assert!(
            rules(store, &EGRESSNETWORKPOLICIES, "mail").is_some()
                && store.list(&EGRESSFIREWALLS).is_empty()
        );
    });
}

/// Catches: skipped features are still expected.
#[test]
fn skipped_features_are_reported_up_front_and_open_no_gate() {
    on_paused_time(async {
        let input = json!({"features": {"egress_firewall": false, "multicast": false}});
        let cluster = migrate("sdn-to-ovn", shape(NetworkPlugin::Sdn), input).await;
        let result = result(&cluster);
        assert!(result.contains("migrated: 3 egress IPs\""), "{result}");
        assert!(cluster.sim.store().list(&EGRESSFIREWALLS).is_empty());
        let warnings = report(&cluster).warnings.join("\n");
        for line in [
            "2 namespaces with an egress firewall will be without: billing, mail",
            "1 namespace with multicast will be without: ticker",
        ] {
            assert!(warnings.contains(line), "{warnings}");
        }
    });
}

fn lossy() -> ClusterShape {
    let mut shape = shape(NetworkPlugin::Sdn);
    (hazards::numbered(46).expect("a hazard").apply)(&mut shape);
    shape
}

/// Catches: the check after the gate is skipped.
#[test]
fn manually_recreated_egress_counts_as_migrated() {
    on_paused_time(async {
        let cluster = migrate("sdn-to-ovn", lossy(), json!({})).await;
        cluster.assert_at_gate("egress-differs");
        let store = cluster.sim.store();
        let was = store
            .get(&EGRESSNETWORKPOLICIES, Some("mail"), "default")
            .expect("it is there until the migration is ended");
        let metadata = json!({"name": "default", "namespace": "mail"});
        store
            .create(&EGRESSFIREWALLS, json!({"metadata": metadata, "spec": was["spec"]}))
            .expect("it is not there");
        let selector = json!({"matchLabels": {"kubernetes.io/metadata.name": "mail"}});
        let spec = json!({"egressIPs": ["10.0.200.3"], "namespaceSelector": selector});
        store
            .create(&EGRESSIPS, json!({"metadata": {"name": "mail"}, "spec": spec}))
            .expect("it is not there");
        cluster.approve("egress-differs").await.expect("an open gate");
        let result = result(&cluster);
        assert!(result.contains(ALL), "{result}");
    });
}

/// Catches: everything is reported as migrated.
#[test]
fn accepted_egress_loss_is_listed_in_the_result() {
    on_paused_time(async {
        let cluster = migrate("sdn-to-ovn", lossy(), json!({})).await;
        cluster.approve("egress-differs").await.expect("an open gate");
        let result = result(&cluster);
        assert!(
            result.contains(
                "not migrated, and accepted: mail no longer has an egress IP; it had 10.0.200.3"
            ),
            "{result}"
        );
    });
}

/// The old plugin's objects exist until the migration ends.
///
/// Catches: the migration ends before the gate.
#[test]
fn rejecting_the_gate_keeps_the_migration_open() {
    on_paused_time(async {
        let cluster = migrate("sdn-to-ovn", lossy(), json!({})).await;
        cluster
            .send(Action::Reject { gate: "egress-differs".to_owned() })
            .expect("a journal")
            .expect("an open gate");
        cluster.resume(None).await.expect("the worker runs");
        cluster.assert_failed();
        let store = cluster.sim.store();
        assert!(
            store.get(&NAMESPACES, None, "openshift-sdn").is_some()
                && !store.list(&EGRESSNETWORKPOLICIES).is_empty()
        );
        assert!(cluster.state().expect("it is on record").held.contains_key("network-migration"));
    });
}

/// A cluster on 4.14 whose nodes were prepared by hand.
async fn prepared(egress: bool) -> TestCluster {
    let shape = ClusterShape { egress, ..shape(NetworkPlugin::Sdn) }.with_version("4.14.20");
    let cluster = TestCluster::new("sdn-to-ovn", shape, Scenario::default());
    let request = |operator: &mut Value| {
        operator["spec"]["migration"] = json!({"networkType": "OVNKubernetes"});
    };
    cluster.sim.store().modify(&NETWORKS_OPERATOR, None, "cluster", request).expect("it is there");
    cluster.sim.clock().sleep(Duration::from_hours(3)).await;
    cluster
}

/// upstream: egress-ips-moved-early
#[test]
fn moved_egress_ips_forbid_a_revert_and_are_compared_and_copied_on_adoption() {
    on_paused_time(async {
        let cluster = prepared(true).await;
        let blockers = cluster.blockers(&json!({})).await.expect("a plan").join("\n");
        assert!(
            blockers.contains("10.0.200.3")
                && blockers.contains("windlass adopt-procedure sdn-to-ovn"),
            "{blockers}"
        );
        cluster.run(&json!({"adopt": true}), &GATES.map(str::to_owned)).await;
        cluster.approve("adopt").await.expect("an open gate");
        let result = result(&cluster);
        assert!(result.contains(ALL), "{result}");
        let items = copied(&result);
        assert!(
            ["EgressIP", "NetNamespace"]
                .iter()
                .all(|kind| items.iter().any(|item| item["kind"] == *kind))
        );
    });
}

#[test]
fn a_revert_is_offered_without_egress_ips_and_checked_again_after_the_gate() {
    on_paused_time(async {
        let cluster = prepared(false).await;
        cluster.run(&json!({}), &GATES.map(str::to_owned)).await;
        cluster.assert_at_gate("take-back-migration");
        let late = json!({
            "metadata": {"name": "late"},
            "spec": {"egressIPs": ["10.0.200.9"], "namespaceSelector": {}},
        });
        cluster.sim.store().create(&EGRESSIPS, late).expect("it is not there");
        cluster.approve("take-back-migration").await.expect("an open gate");
        assert!(cluster.last_failure().contains("10.0.200.9"), "{:?}", cluster.ending());
        assert_eq!(names(&cluster.sim.store().list(&EGRESSIPS)), ["late"]);
    });
}

/// upstream: egress-ranges-on-rollback
#[test]
fn egress_ips_that_no_node_may_host_are_not_called_migrated() {
    on_paused_time(async {
        let shape = ClusterShape { platform: Platform::BareMetal, ..shape(NetworkPlugin::Ovn) };
        let cluster = migrate("ovn-to-sdn", shape.with_version("4.14.20"), json!({})).await;
        let warnings = report(&cluster).warnings.join("\n");
        assert!(warnings.contains("egress IPs will not work after the switch: "), "{warnings}");
        assert!(
            report(&cluster).ways.unwrap().live.join("\n").contains("a live rollback can stall")
        );
        cluster.assert_at_gate("egress-differs");
        assert!(
            cluster
                .gate_text("egress-differs")
                .contains("mail has the egress IP 10.0.200.3, but no node may host it")
        );
        let assign = |host: &mut Value| host["egressCIDRs"] = json!(["10.0.200.0/24"]);
        cluster.sim.store().modify(&HOSTSUBNETS, None, "worker-0", assign).expect("it is there");
        cluster.approve("egress-differs").await.expect("an open gate");
        assert!(result(&cluster).contains(ALL));
    });
}

#[test]
fn live_plan_lists_temporarily_disabled_features() {
    on_paused_time(async {
        let cluster =
            TestCluster::new("sdn-to-ovn", shape(NetworkPlugin::Sdn), Scenario::default());
        let plan = cluster.plan(&json!({"live": true})).await.expect("a plan");
        let warnings = plan.warnings.join("\n");
        assert_eq!(plan.blockers, [""; 0]);
        assert!(
            warnings.contains(
                "egress IPs are disabled until the live migration ends, in billing, mail"
            ),
            "{warnings}"
        );
        assert!(
            warnings.contains("multicast is disabled")
                && !warnings.contains("preparation of the nodes"),
            "{warnings}"
        );
    });
}
