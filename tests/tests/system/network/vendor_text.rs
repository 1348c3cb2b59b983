//! Errors in the vendor's network migration docs, row by row. Each is rejected or impossible here.
//! Rows 000 cover the Kuryr doc, rows 001 the OpenShift SDN doc. The security group and router rows
//! are in `activities/kuryr/src/capture/tests.rs`.

use serde_json::{Value, json};
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::policies::{DeleteHostPolicy, HostPolicy};
use windlass_activities::network::reboot::Boots;
use windlass_activities::network::settings::{ClusterRange, OvnSettings};
use windlass_activities::network::switch::SwitchPlugin;
use windlass_activities::openshift::verify::Healthy;
use windlass_engine::Event;
use windlass_sim::{ClusterShape, Scenario, shape};
use windlass_tests::{TestCluster, on_paused_time};

/// `… ] "networkType"` lacks a comma, and `"hostPrefix": "23"` is not a number.
#[test]
fn row_000_missing_comma_and_a_prefix_in_quotes() {
    assert!(
        serde_json::from_value::<ClusterRange>(
            json!({"cidr": "10.132.0.0/14", "hostPrefix": "23"})
        )
        .is_err()
    );
    let range = ClusterRange { cidr: "10.132.0.0/14".parse().expect("a range"), host_prefix: 23 };
    let from = NetworkPlugin::OpenShiftSdn;
    let to = NetworkPlugin::OvnKubernetes;
    let request = SwitchPlugin { from, to, cluster_network: vec![range] }.requests().remove(0);
    let body: Value =
        serde_json::from_str(&request[request.find('[').expect("a patch")..]).expect("it is JSON");
    let network = body
        .as_array()
        .expect("operations")
        .iter()
        .find(|one| one["path"] == "/spec/clusterNetwork")
        .expect("it is set");
    assert_eq!(network["value"], json!([{"cidr": "10.132.0.0/14", "hostPrefix": 23}]));
}

/// `10064.0.0/16` for `100.64.0.0/16`.
#[test]
fn row_000_invalid_cidr() {
    let error =
        serde_json::from_value::<OvnSettings>(json!({"v4_internal_subnet": "10064.0.0/16"}))
            .expect_err("it is no range");
    assert!(error.to_string().contains("invalid IP address"), "{error}");
}

/// A whole migration on a simulated cluster.
fn migrate(verify: impl Fn(&TestCluster)) {
    on_paused_time(async {
        let shape = ClusterShape { network: shape::NetworkPlugin::Sdn, ..ClusterShape::default() }
            .with_nodes("3+2")
            .expect("a shape");
        let cluster = TestCluster::new("sdn-to-ovn", shape, Scenario::default());
        let approvals = ["etcd-backup", "prepare-nodes", "switch-network"].map(str::to_owned);
        cluster.run(&json!({}), &approvals).await;
        cluster.assert_completed();
        verify(&cluster);
    });
}

/// The results of one kind in a run's history.
fn results<T: serde::de::DeserializeOwned>(cluster: &TestCluster) -> Vec<T> {
    let result = |event: &Event| {
        if let Event::ActivityCompleted { output, .. } = event { output.to().ok() } else { None }
    };
    cluster.history().iter().filter_map(|record| result(&record.event)).collect()
}

/// systemd ignores the `-t 3` in `shutdown -r -t 3`, and `until oc rsh … shutdown` reboots twice if
/// the response is lost.
#[test]
fn row_000_shutdown_minus_t_and_row_001_until_oc_rsh() {
    migrate(|cluster| {
        let reboots: Vec<String> =
            cluster.effects().into_iter().filter(|effect| effect.contains("/exec?")).collect();
        assert_eq!(reboots.len(), 5, "each host once: {reboots:?}");
        for one in &reboots {
            assert!(
                one.contains("systemd-run") && one.contains("on-active") && one.contains("boot_id"),
                "{one}"
            );
            assert!(!one.contains("shutdown"), "{one}");
        }
        assert!(
            cluster.sim.reboot_counts().values().all(|times| *times == 2),
            "{:?}",
            cluster.sim.reboot_counts()
        );
    });
}

/// `awk '{print $7}'` on `oc get pods -o wide` picks the wrong column once a pod restarted "5h
/// ago". We get each host's pod from the API.
#[test]
fn row_001_column_of_the_node() {
    migrate(|cluster| {
        let boots = results::<Boots>(cluster).into_iter().next();
        let reboots: Vec<String> =
            cluster.effects().into_iter().filter(|effect| effect.contains("/exec?")).collect();
        for boot in boots.expect("they were read").all() {
            let own: Vec<&String> =
                reboots.iter().filter(|one| one.contains(&boot.boot_id)).collect();
            assert!(
                own.len() == 1 && own[0].contains(&format!("-{}", boot.node)),
                "{}: {own:?}",
                boot.node
            );
        }
    });
}

/// `oc delete nncp FILE`: we delete by name and uid.
#[test]
fn row_001_policy_by_the_name_of_a_file() {
    let policy =
        HostPolicy { name: "bond0-static".to_owned(), uid: "u".to_owned(), why: String::new() };
    let requests = DeleteHostPolicy { policy }.requests();
    assert_eq!(
        requests,
        ["DELETE /apis/nmstate.io/v1/nodenetworkconfigurationpolicies/bond0-static"]
    );
}

/// Three sequential `oc wait` calls give no consistent view. We check operators, nodes and pools
/// together, three times in a row.
#[test]
fn row_001_three_waits_in_sequence() {
    migrate(|cluster| {
        let samples: Vec<u32> =
            results::<Healthy>(cluster).into_iter().map(|healthy| healthy.samples).collect();
        assert!(samples.len() >= 4 && samples.iter().all(|found| *found == 3), "{samples:?}");
    });
}

/// The title says rollback but means migration. Our plan states source and target.
#[test]
fn row_001_title_with_the_wrong_direction() {
    let say = |from, to| SwitchPlugin { from, to, cluster_network: Vec::new() }.summary();
    let sdn = NetworkPlugin::OpenShiftSdn;
    let ovn = NetworkPlugin::OvnKubernetes;
    assert!(say(sdn, ovn).starts_with("switch the network from OpenShift SDN to OVN-Kubernetes"));
    assert!(say(ovn, sdn).starts_with("switch the network from OVN-Kubernetes to OpenShift SDN"));
}
