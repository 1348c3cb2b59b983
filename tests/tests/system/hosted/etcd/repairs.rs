//! A damaged etcd has a repair that windlass suggests and accepts.

use serde_json::Value;
use windlass_engine::{ActivityError, Before};
use windlass_sim::Scenario;
use windlass_sim::hosted::VolumeReach;
use windlass_sim::hosted::etcd::EtcdState;
use windlass_sim::hosted::shape::managed;
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{PERSISTENTVOLUMECLAIMS, PODS};
use windlass_tests::TestCluster;

use super::support::{
    MEMBERS, PLANE, REPLACE, RESTORE, RESTORE_GATES, assert_healthy, assert_says, blockers,
    cluster, pass, question, replace_input, restore_input, result, shape, start, start_with,
    unattended,
};

/// The workflow that a refusal names, with its input.
fn suggested(refusal: &str) -> (&'static str, Value) {
    let command = refusal.split('`').nth(1).expect(refusal);
    match command.split(' ').collect::<Vec<_>>()[..] {
        ["windlass", "plan", REPLACE, "--cluster", _, "--member", member] => {
            (REPLACE, replace_input(member))
        }
        ["windlass", "plan", RESTORE, "--cluster", _] => (RESTORE, restore_input(None)),
        _ => panic!("{refusal}"),
    }
}

#[tokio::test(start_paused = true)]
async fn the_command_in_a_refusal_makes_etcd_healthy() {
    use EtcdState::{MemberBroken, MemberMissing, QuorumLost, RestoredAlone, Split};
    for state in [MemberBroken, MemberMissing, QuorumLost, RestoredAlone, Split] {
        let cluster = cluster(REPLACE, unattended(state));
        let (workflow, input) = suggested(&blockers(&cluster, &replace_input("etcd-0")).await);
        let cluster = cluster.next_run(workflow);
        let gates = ["delete-member-etcd-2", "restore-etcd", "resume-writers"];
        start(&cluster, &input, &gates).await;
        result(&cluster);
        assert_healthy(&cluster.sim);
    }
}

fn delete_claim(cluster: &TestCluster, member: &str) {
    let store = cluster.sim.store();
    let name = format!("data-{member}");
    let any = Preconditions::default();
    store.delete(&PERSISTENTVOLUMECLAIMS, Some(PLANE), &name, &any).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_restore_accepts_members_whose_claims_are_being_deleted() {
    let cluster = cluster(RESTORE, unattended(EtcdState::QuorumLost));
    delete_claim(&cluster, "etcd-1");
    delete_claim(&cluster, "etcd-2");
    start(&cluster, &restore_input(None), &RESTORE_GATES).await;
    let evidence = result(&cluster)["evidence"].to_string();
    assert_says(&evidence, &["the volume of etcd-0", "etcd-2 had no usable data"]);
    assert_healthy(&cluster.sim);
}

/// upstream: etcd-members-apart
#[tokio::test(start_paused = true)]
async fn a_new_volume_is_made_where_its_member_can_run() {
    for reach in [VolumeReach::Node, VolumeReach::Zone] {
        for lost in MEMBERS {
            let mut shape = shape(unattended(EtcdState::Healthy));
            managed(&mut shape).storage = reach;
            let cluster = TestCluster::new(RESTORE, shape, Scenario::default());
            let stuck = || Before::Fail(ActivityError::permanent("injected", "a lost node"));
            let input = restore_input(None);
            start_with(&cluster, &input, &RESTORE_GATES, "inspect-etcd-volumes", stuck).await;
            question(&cluster, "retry-volumes");
            delete_claim(&cluster, lost);
            pass(&cluster, 60).await;
            cluster.approve("retry-volumes").await.unwrap();
            result(&cluster);
            assert_healthy(&cluster.sim);
            let pods = MEMBERS.map(|name| cluster.sim.store().get(&PODS, Some(PLANE), name));
            let nodes = pods.map(|pod| pod.unwrap()["spec"]["nodeName"].to_string());
            assert_eq!(std::collections::BTreeSet::from(nodes).len(), 3);
        }
    }
}
