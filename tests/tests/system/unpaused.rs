//! The runner dies, people carry on, and someone lets the old run go on all the same. Its steps
//! then have to defend themselves.

use serde_json::{Value, json};
use windlass_activities::card::minutes;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::operator::PrepareMigration;
use windlass_activities::network::reboot::{
    ArmReboot, FindRebooted, ReadBoots, ReadServers, RebootMethod, RebootServer,
};
use windlass_activities::network::remove::DeleteNamespace;
use windlass_activities::network::switch::SwitchPlugin;
use windlass_activities::overtaken::{is_final, wrote_nothing};
use windlass_activities::update::target::Wanted;
use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_sim::store::resources::{CLUSTERVERSIONS, NAMESPACES};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::migration::{
    assert_each_rebooted, by_openstack, by_ssh, cluster_for, patch_by_hand, to_ovn, to_sdn,
};
use windlass_tests::{TestCluster, on_paused_time};

use crate::network::shut_down;

/// Starts a run, and drops its worker once that has scheduled the activity.
pub(super) async fn die_in(cluster: &TestCluster, wanted: &str, input: &Value, gates: &[String]) {
    let is_wanted = |event: &Event| matches!(event, Event::ActivityScheduled { activity, .. } if activity == wanted);
    let scheduled = async {
        while !cluster.history().iter().any(|it| is_wanted(&it.event)) {
            cluster.sim.clock().sleep(minutes(1) / 30).await;
        }
    };
    tokio::select! {
        () = Box::pin(cluster.run(input, gates)) => panic!("no {wanted}: {:?}", cluster.ending()),
        () = scheduled => {}
    }
}

pub(super) async fn resume_despite_hold(cluster: &TestCluster) {
    cluster.resume(None).await.unwrap();
    if cluster.state().unwrap().paused.is_some() {
        cluster.send(Action::Unpause).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
    }
}

/// Catches: a gate offers a retry, which requests the older release.
#[test]
fn an_update_ends_without_a_gate_if_people_have_gone_beyond_its_target() {
    on_paused_time(async {
        let shape = ClusterShape::default().with_nodes("3+2").unwrap();
        let cluster = TestCluster::new("cluster-update", shape, Scenario::default());
        let store = cluster.sim.store();
        let version = || store.get(&CLUSTERVERSIONS, None, "version").unwrap();
        let wanted = Wanted::Version("4.16.23".parse().unwrap());
        let input = json!({"wanted": wanted, "pause_days": 14});
        die_in(&cluster, "await-control-plane", &input, &[]).await;
        cluster.sim.clock().sleep(minutes(240)).await;
        let updated = version();
        let mut offers = updated["status"]["availableUpdates"].as_array().unwrap().iter();
        let next = offers.find(|it| it["version"] == "4.16.25").unwrap();
        let request = json!({"version": next["version"], "image": next["image"]});
        let path = "/apis/config.openshift.io/v1/clusterversions/version";
        patch_by_hand(&cluster, path, json!({"spec": {"desiredUpdate": request}})).await;
        cluster.sim.clock().sleep(minutes(240)).await;
        let reboots = cluster.sim.reboot_counts();

        resume_despite_hold(&cluster).await;
        let error = cluster.assert_failed();
        assert!(error.contains("4.16.23 would be a downgrade"), "{error}");
        assert!(!error.contains("withdrawn"), "{error}");
        cluster.sim.clock().sleep(minutes(60)).await;
        assert_eq!(version()["spec"]["desiredUpdate"], request);
        assert_eq!(cluster.sim.reboot_counts(), reboots);
    });
}

async fn reboot_through_nova(cluster: &TestCluster, nodes: &[&str]) {
    let cloud = || "openstack".to_owned();
    let boots = cluster.run_alone(ReadBoots {}, drop).await.unwrap();
    let read = ReadServers { cloud: cloud(), boots };
    let servers = cluster.run_alone(read, drop).await.unwrap();
    for host in [servers.workers, servers.control_plane].concat() {
        if nodes.contains(&host.node.as_str()) {
            let reboot = RebootServer { cloud: cloud(), host, plugin: None };
            cluster.run_alone(reboot, drop).await.unwrap();
        }
    }
}

/// Catches: the boot IDs that the run finds count as those from before the switch.
#[test]
fn a_migration_reboots_only_the_nodes_that_people_have_left() {
    let half = &["worker-0", "master-1"][..];
    let all = &["worker-0", "worker-1", "master-0", "master-1", "master-2"][..];
    for (proof, nodes) in
        [(to_ovn(), half), (by_openstack(to_ovn()), half), (by_ssh(to_sdn()), all)]
    {
        on_paused_time(async {
            let cluster = cluster_for(&proof);
            die_in(&cluster, "switch-network-plugin", &proof.input, &proof.approvals).await;
            cluster.sim.clock().sleep(minutes(10)).await;
            if cluster.sim.openstack().is_some() {
                reboot_through_nova(&cluster, nodes).await;
            } else {
                for node in nodes {
                    shut_down(&cluster, node).await;
                }
            }
            cluster.sim.clock().sleep(minutes(60)).await;

            resume_despite_hold(&cluster).await;
            cluster.assert_completed();
            // The other reboot is that of its pool.
            assert_each_rebooted(&cluster.sim, 2, &proof.input.to_string());
        });
    }
}

#[test]
fn steps_refuse_to_work_against_the_active_plugin() {
    on_paused_time(async {
        let cluster = cluster_for(&by_openstack(to_ovn()));
        let active = NetworkPlugin::OpenShiftSdn;
        let plugin = NetworkPlugin::OvnKubernetes;
        let boots = cluster.run_alone(ReadBoots {}, drop).await.unwrap();
        let arm = json!({"boot": boots.workers[0], "at": 0, "unit": "u", "plugin": plugin});
        let arm: ArmReboot = serde_json::from_value(arm).unwrap();
        let read = ReadServers { cloud: "openstack".to_owned(), boots };
        let reboot = RebootServer {
            host: read.foreseen().workers.remove(0),
            cloud: read.cloud,
            plugin: Some(plugin),
        };
        let find = FindRebooted { plugin, by: RebootMethod::Daemon };
        let prepare: PrepareMigration = serde_json::from_value(json!({"to": active})).unwrap();
        let name = active.namespace().to_owned();
        let namespace = cluster.sim.store().get(&NAMESPACES, None, &name).unwrap();
        let uid = namespace["metadata"]["uid"].as_str().unwrap().to_owned();
        let delete = DeleteNamespace { name, uid };
        for error in [
            cluster.run_alone(arm, drop).await.unwrap_err(),
            cluster.run_alone(reboot, drop).await.unwrap_err(),
            cluster.run_alone(find, drop).await.unwrap_err(),
            cluster.run_alone(prepare, drop).await.unwrap_err(),
            cluster.run_alone(delete, drop).await.unwrap_err(),
        ] {
            assert!(is_final(&error), "{error}");
        }
        let switch = SwitchPlugin { from: plugin, to: active, cluster_network: Vec::new() };
        let switched = cluster.run_alone(switch, drop).await.unwrap();
        assert!(wrote_nothing(&json!(switched)));
        assert_eq!(cluster.effects(), [""; 0]);
    });
}
