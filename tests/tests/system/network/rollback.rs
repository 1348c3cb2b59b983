//! The offline rollback from OVN-Kubernetes to OpenShift SDN. Each node reboots once after the
//! switch and once when its pool is unpaused.

use std::time::Duration;

use serde_json::json;
use windlass_activities::network::NetworkPlugin;
use windlass_activities::network::operator::PrepareMigration;
use windlass_activities::network::settings::{Features, OvnSettings};
use windlass_sim::store::resources::NETWORKS_OPERATOR;
use windlass_tests::migration::{
    OPERATOR, adopt_after_every_cancel, assert_each_rebooted, assert_migrated_to_sdn,
    assert_revert_pending_if_started, cluster_for, patch_by_hand, pause_by_hand, to_sdn,
};
use windlass_tests::{RunOutcome, on_paused_time, proofs};

proofs!(@tests paused_rollback, to_sdn().quick_on("worker=1"), finish_in_a_pause("switch-network-plugin"));
proofs!(rollback, to_sdn().quick_on("worker=1"), assert_revert_pending_if_started);
proofs!(
    an_hour_without_a_worker,
    crate::network::migration::unattended(to_sdn().quick_on("worker=1")),
    [crash_at_every_append]
);

/// upstream: sdn-config-removes-bridges
/// upstream: paused-master-degrades
#[test]
fn pools_are_paused_from_before_the_request_until_every_node_has_rebooted() {
    on_paused_time(async {
        let cluster = cluster_for(&to_sdn());
        let input = json!({"settings": {"mtu": 1300, "vxlan_port": 4790}});
        cluster.run(&input, &[]).await;
        for gate in ["etcd-backup", "switch-network"] {
            assert_eq!(
                (cluster.ending(), cluster.effects()),
                (RunOutcome::AtGates(vec![gate.to_owned()]), Vec::new())
            );
            cluster.approve(gate).await.unwrap();
        }
        cluster.assert_at_gate("prepare-nodes");
        assert_each_rebooted(&cluster.sim, 1, "switched");
        cluster.approve("prepare-nodes").await.unwrap();
        cluster.assert_completed();
        assert_migrated_to_sdn(&cluster.sim);

        let order = [
            r#""paused":true"#,
            r#""migration":{"#,
            "/spec/networkType",
            "systemd-run",
            r#""paused":false"#,
            r#""migration":null"#,
        ];
        let mut seen: Vec<_> = cluster
            .effects()
            .iter()
            .filter_map(|effect| order.into_iter().find(|part| effect.contains(part)))
            .collect();
        seen.dedup();
        assert_eq!(seen, order);
        let operator = cluster.sim.store().get(&NETWORKS_OPERATOR, None, "cluster").unwrap();
        let settings = &operator["spec"]["defaultNetwork"]["openshiftSDNConfig"];
        assert_eq!((&settings["mtu"], &settings["vxlanPort"]), (&json!(1300), &json!(4790)));
    });
}

/// This is where an open run of an earlier build would do harm.
#[test]
fn the_request_is_refused_while_a_pool_is_not_paused() {
    on_paused_time(async {
        let cluster = cluster_for(&to_sdn());
        pause_by_hand(&cluster, "master", true).await;
        let request = PrepareMigration {
            to: NetworkPlugin::OpenShiftSdn,
            features: Features::default(),
            settings: OvnSettings::default(),
        };
        let error = cluster.run_alone(request, |_| {}).await.unwrap_err();
        assert!(error.message.starts_with("pool worker is not paused"), "{error}");
        assert_eq!(cluster.effects().len(), 1);
    });
}

#[test]
fn a_cancelled_run_is_adopted_wherever_it_was() {
    adopt_after_every_cancel(&to_sdn().quick_on("worker=1"), 45);
}

/// The first node of each pool has lost its network, and only the switch brings it back.
#[test]
fn a_rollback_that_was_requested_without_the_pause_is_adopted_once_the_pools_are_paused() {
    on_paused_time(async {
        let mut proof = to_sdn();
        proof.shape.health_check_minutes = None;
        proof.approvals.push("adopt".to_owned());
        let cluster = cluster_for(&proof);
        patch_by_hand(
            &cluster,
            OPERATOR,
            json!({"spec": {"migration": {"networkType": "OpenShiftSDN"}}}),
        )
        .await;
        cluster.sim.clock().sleep(Duration::from_mins(30)).await;
        let input = json!({"adopt": true});
        let blockers = cluster.blockers(&input).await.unwrap();
        assert!(blockers.len() == 2 && blockers[0].contains("oc patch mcp/master"), "{blockers:?}");
        for pool in ["master", "worker"] {
            pause_by_hand(&cluster, pool, true).await;
        }
        cluster.run(&input, &proof.approvals).await;
        cluster.assert_completed();
        assert_migrated_to_sdn(&cluster.sim);
    });
}

#[test]
fn previous_migration_is_ended_first_without_a_reboot() {
    on_paused_time(async {
        let proof = to_sdn();
        let cluster = cluster_for(&proof);
        patch_by_hand(
            &cluster,
            OPERATOR,
            json!({"spec": {"migration": {"networkType": "OVNKubernetes"}}}),
        )
        .await;
        cluster.sim.clock().sleep(Duration::from_secs(600)).await;
        assert!(
            cluster
                .plan(&proof.input)
                .await
                .unwrap()
                .facts
                .contains(&"reboots: 2 per node".to_owned())
        );
        proof.run_on(&cluster).await;
        assert!(cluster.gate_text("take-back-migration").contains("No node reboots"));
        cluster.approve("take-back-migration").await.unwrap();
        cluster.assert_completed();
        assert_migrated_to_sdn(&cluster.sim);
    });
}
