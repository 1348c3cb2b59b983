//! The hypershift operator's repair of a member.

use windlass_sim::hosted::etcd::{EtcdRecovery, EtcdShape, EtcdState};
use windlass_sim::store::resources::{JOBS, PERSISTENTVOLUMECLAIMS};

use super::support::EtcdAdmin;

async fn until_recovery_is(admin: &EtcdAdmin, wanted: &str) {
    let is_reported = |a: &EtcdAdmin| a.condition("EtcdRecoveryActive").as_deref() == Some(wanted);
    admin.until(wanted, is_reported).await;
}

async fn assert_repairs_itself(admin: &EtcdAdmin) {
    let claim = admin.uid(&PERSISTENTVOLUMECLAIMS, "data-etcd-2");
    until_recovery_is(admin, "True/AsExpected").await;
    assert_eq!(admin.get(&JOBS, "etcd-recovery").unwrap()["status"]["active"], 1);
    until_recovery_is(admin, "False/AsExpected").await;
    admin.until("all members are ready", |admin| admin.ready() == 3).await;
    assert!(admin.get(&JOBS, "etcd-recovery").is_none());
    assert_ne!(admin.uid(&PERSISTENTVOLUMECLAIMS, "data-etcd-2"), claim);
    admin.assert_healthy();
}

#[tokio::test(start_paused = true)]
async fn f81_the_operator_replaces_a_crashing_member() {
    assert_repairs_itself(&EtcdAdmin::with_hazard(81)).await;
}

#[tokio::test(start_paused = true)]
async fn the_operator_adds_a_missing_member_once_the_pause_ends() {
    let admin = EtcdAdmin::new(EtcdShape::default());
    admin.pause(true).await;
    admin.etcd.remove_member("etcd-2").unwrap();
    admin.pass(600).await;
    assert_eq!((admin.ready(), admin.condition("EtcdRecoveryActive")), (2, None));
    admin.pause(false).await;
    assert_repairs_itself(&admin).await;
}

#[tokio::test(start_paused = true)]
async fn the_job_gives_up_without_a_quorum_and_deletes_nothing() {
    let admin = EtcdAdmin::new(EtcdShape::default());
    let claims = || ["data-etcd-1", "data-etcd-2"].map(|c| admin.uid(&PERSISTENTVOLUMECLAIMS, c));
    let before = claims();
    admin.etcd.lose_quorum().unwrap();
    until_recovery_is(&admin, "False/EtcdRecoveryJobFailed").await;
    assert_eq!(admin.get(&JOBS, "etcd-recovery").unwrap()["status"]["failed"], 11);
    assert_eq!(claims(), before);
}

#[tokio::test(start_paused = true)]
async fn a_failed_job_stays_until_the_member_is_replaced_by_hand() {
    let admin = EtcdAdmin::new(EtcdShape {
        state: EtcdState::MemberBroken,
        recovery: EtcdRecovery::Failing,
        ..EtcdShape::default()
    });
    for _ in 0..2 {
        let recovery = admin.condition("EtcdRecoveryActive");
        assert_eq!(recovery.as_deref(), Some("False/EtcdRecoveryJobFailed"));
        assert!(admin.condition("EtcdAvailable").unwrap().starts_with("True"));
        admin.pass(900).await;
    }
    admin.replace("etcd-2").await;
    until_recovery_is(&admin, "False/AsExpected").await;
    assert!(admin.get(&JOBS, "etcd-recovery").is_none());
    admin.assert_healthy();
}
