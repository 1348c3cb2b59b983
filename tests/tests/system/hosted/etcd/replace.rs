//! `hosted-etcd-replace`.

use serde_json::json;
use windlass_activities::meaning::Harm;
use windlass_engine::Before;
use windlass_engine::control::Action;
use windlass_history::report::aftermath::Stop;
use windlass_sim::check::HostedBaseline;
use windlass_sim::hosted::HostedShape;
use windlass_sim::hosted::etcd::EtcdState;
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{PERSISTENTVOLUMECLAIMS, PODS};
use windlass_sim::{ClusterShape, Scenario};
use windlass_tests::{TestCluster, assert_rule, failing};

use super::super::roles::assert_within_roles;
use super::support::{
    MEMBERS, PLANE, REPLACE, REPLACE_GATES, assert_everywhere, assert_healthy, assert_reverted,
    assert_says, blockers, claim_uid, cluster, etcd, names, pass, paused_until, question, reject,
    replace_input, result, shape, start, start_with, unattended,
};
use crate::unfinished::{model, remaining, warns, way_out};

#[tokio::test(start_paused = true)]
async fn one_member_is_replaced_as_planned_and_other_clusters_stay_untouched() {
    let mut hosted = HostedShape::default();
    hosted.cluster_mut("shop").etcd = unattended(EtcdState::MemberBroken);
    let cluster = TestCluster::new(REPLACE, ClusterShape::management(hosted), Scenario::default());
    let sim = &cluster.sim;
    let baseline = HostedBaseline::of(sim);
    let before = MEMBERS.map(|member| claim_uid(sim, member));
    etcd(sim).put("order", "paid").unwrap();
    let input = replace_input("etcd-2");
    let plan = cluster.plan(&input).await.unwrap();
    assert_eq!((plan.gates(), plan.blockers), (vec![REPLACE_GATES[0].to_owned()], vec![]));
    start(&cluster, &input, &[]).await;
    let asked = question(&cluster, REPLACE_GATES[0]);
    assert_says(&asked, &["etcd-2 does not answer", ": leader", ": follower"]);
    assert_eq!(cluster.effects(), [""; 0]);

    cluster.approve(REPLACE_GATES[0]).await.unwrap();
    assert_eq!(result(&cluster)["replaced"], true);
    let deletions: Vec<String> =
        cluster.effects().into_iter().filter(|it| it.starts_with("delete")).collect();
    assert_eq!(deletions.len(), 2, "{deletions:?}");
    assert_says(
        &deletions[0],
        &["persistentvolumeclaims/data-etcd-2", before[2].as_str().unwrap()],
    );
    assert_says(&deletions[1], &["pods/etcd-2", "uid"]);
    let after = MEMBERS.map(|member| claim_uid(sim, member));
    assert!(before[..2] == after[..2] && before[2] != after[2]);
    assert_healthy(sim);
    assert_everywhere(sim, "order", Some("paid"));
    assert_reverted(&cluster);
    assert_eq!(baseline.check_maintenance(sim, "shop"), []);
    assert_within_roles(&cluster, REPLACE, "shop");
}

#[tokio::test(start_paused = true)]
async fn the_healthy_leader_can_be_replaced_with_a_warning() {
    let cluster = cluster(REPLACE, unattended(EtcdState::Healthy));
    let members = etcd(&cluster.sim).members();
    let leader = &members.iter().find(|it| it.leader == Some(it.id)).unwrap().name;
    let input = replace_input(leader);
    assert_says(&cluster.plan(&input).await.unwrap().warnings.join("\n"), &["is healthy"]);
    start(&cluster, &input, &[&format!("delete-member-{leader}")]).await;
    assert_eq!(result(&cluster)["replaced"], true);
    assert_healthy(&cluster.sim);
}

#[tokio::test(start_paused = true)]
async fn the_wrong_member_and_a_single_replica_are_refused() {
    let broken = cluster(REPLACE, unattended(EtcdState::MemberBroken));
    start(&broken, &replace_input("etcd-1"), &["delete-member-etcd-1"]).await;
    assert_says(&broken.assert_failed(), &["etcd-2 does not answer", "--member etcd-2"]);
    assert_eq!(broken.effects(), [""; 0]);

    let mut shape = shape(unattended(EtcdState::Healthy));
    shape.hosted.as_mut().unwrap().cluster_mut("shop").single_replica = true;
    let single = TestCluster::new(REPLACE, shape, Scenario::default());
    assert_says(&blockers(&single, &replace_input("etcd-0")).await, &["only copy of the data"]);
}

/// Catches: a deletion relies on the guard's earlier answer.
#[tokio::test(start_paused = true)]
async fn a_member_that_fails_right_before_a_deletion_stops_it() {
    for (activity, gate, earlier) in
        [("delete-etcd-claim", "retry-delete-claim", 0), ("delete-etcd-pod", "retry-delete-pod", 1)]
    {
        let cluster = cluster(REPLACE, unattended(EtcdState::Healthy));
        let handle = etcd(&cluster.sim);
        let fail = move || {
            handle.corrupt("etcd-0").unwrap();
            Before::Proceed
        };
        start_with(&cluster, &replace_input("etcd-2"), &REPLACE_GATES, activity, fail).await;
        assert_says(&question(&cluster, gate), &["etcd-0 does not answer"]);
        reject(&cluster, gate).await;
        let deletions = cluster.effects().into_iter().filter(|it| it.starts_with("delete"));
        assert_eq!(deletions.count(), earlier);
        assert!(paused_until(&cluster.sim).is_null());
    }
}

fn weekday(cluster: &TestCluster) -> String {
    cluster.sim.clock().now().format("%a").to_string()
}

/// A run whose deletion of the claim has failed on Monday. Its next window is on Wednesday.
async fn at_retry_gate_on_tuesday(state: EtcdState) -> TestCluster {
    let cluster = cluster(REPLACE, unattended(state));
    let mut input = replace_input("etcd-2");
    input["terms"]["windows"] = json!({
        "zone": "UTC",
        "slots": [{"days": ["mon", "wed"], "from": "00:00", "until": "24:00"}],
    });
    let refusal = failing("delete-etcd-claim");
    cluster.run_with(&input, &names(&REPLACE_GATES), refusal).await;
    assert_eq!(etcd(&cluster.sim).members()[0].listed.len(), 3);
    pass(&cluster, 24 * 3600).await;
    assert_eq!(weekday(&cluster), "Tue");
    cluster
}

/// Catches: `member add` uses up the clearance, so the volume is deleted at any time.
#[tokio::test(start_paused = true)]
async fn the_volume_of_a_member_that_was_added_again_is_deleted_only_in_a_window() {
    let cluster = at_retry_gate_on_tuesday(EtcdState::MemberMissing).await;
    cluster.approve("retry-delete-claim").await.unwrap();
    assert_eq!(result(&cluster)["replaced"], true);
    assert_eq!(weekday(&cluster), "Wed");
    assert_healthy(&cluster.sim);
    assert_reverted(&cluster);
    assert_rule(&cluster, "a retry on Tuesday").await;
}

/// Catches: the run acts on what it found on Monday, and reports the repair as its own.
#[tokio::test(start_paused = true)]
async fn a_member_that_people_repair_between_two_windows_is_left_alone() {
    for state in [EtcdState::MemberMissing, EtcdState::MemberBroken] {
        let cluster = at_retry_gate_on_tuesday(state).await;
        let store = cluster.sim.store();
        for (kind, name) in [(&PERSISTENTVOLUMECLAIMS, "data-etcd-2"), (&PODS, "etcd-2")] {
            let any = Preconditions::default();
            store.delete(kind, Some(PLANE), name, &any).unwrap();
        }
        cluster.approve("retry-delete-claim").await.unwrap();
        assert_eq!(result(&cluster)["replaced"], false, "{state:?}");
        assert_healthy(&cluster.sim);
        assert_reverted(&cluster);
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_a_cancel_leaves_half_replaced_is_finished_as_advised() {
    let input = replace_input("etcd-2");
    for (state, activity) in [
        (EtcdState::MemberBroken, "delete-etcd-claim"),
        (EtcdState::MemberBroken, "delete-etcd-pod"),
        (EtcdState::Healthy, "delete-etcd-pod"),
    ] {
        let cluster = cluster(REPLACE, unattended(state));
        let gates = names(&REPLACE_GATES);
        cluster.run_with(&input, &gates, failing(activity)).await;
        assert!(warns(&cluster, Stop::End));
        cluster.send(Action::Cancel).unwrap().unwrap();
        cluster.resume(None).await.unwrap();
        let run = model(&cluster);
        assert_eq!(remaining(&cluster, &run).await, [Harm::EtcdQuorum]);
        assert_eq!(
            way_out(&run),
            "windlass start hosted-etcd-replace --cluster clusters/shop --member etcd-2"
        );

        let cluster = cluster.next_run(REPLACE);
        if activity == "delete-etcd-pod" {
            crate::allowed::run_frozen(&cluster, &input, &gates).await;
        } else {
            start(&cluster, &input, &REPLACE_GATES).await;
        }
        assert_eq!(result(&cluster)["replaced"], true);
        assert_healthy(&cluster.sim);
        assert_eq!(remaining(&cluster, &run).await, []);
        assert_within_roles(&cluster, REPLACE, "shop");
    }
}
