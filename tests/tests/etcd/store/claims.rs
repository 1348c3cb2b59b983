//! Claims, leases and shared values.

use std::time::Duration;

use windlass_engine::journal::Journal;
use windlass_etcd::{EtcdOptions, PreviousHolder};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::poll;

use super::contract::run;
use super::support::{
    CLUSTER, assert_steps, connect, connect_with, generous, holder_of_lock, noted, started, step,
    worker,
};

/// Catches: the claim is not compared, or a lost claim falls back to the unclaimed condition.
#[test]
fn a_stale_owner_writes_nothing() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let address = etcd.journal("p");
    let (old, old_claim) = worker(&address, "old");
    let mut stale = old.journal();
    stale.append(&[started(run(1))]).unwrap();
    etcd.revoke_leases();
    let revision = etcd.revision();
    holder_of_lock(step(&mut stale, run(1), 2));
    holder_of_lock(stale.append(&[started(run(2))]));
    holder_of_lock(stale.append(&[noted(run(1), 2, &"x".repeat(600_000))]));
    assert!(old_claim.is_lost() && !old.holds(CLUSTER));
    assert_eq!(old_claim.put_value("progress", "stale"), Ok(false));
    assert!(old.claim(CLUSTER).unwrap().is_err(), "its worker may still run");
    assert_eq!(etcd.revision(), revision);

    let (new, new_claim) = worker(&address, "new");
    let previous = new_claim.previous();
    assert!(matches!(previous, PreviousHolder::Vanished(owner) if owner.host == "old"));
    assert!(new_claim.fence() > old_claim.fence());
    assert_eq!(holder_of_lock(step(&mut stale, run(1), 2)), "new");
    step(&mut new.journal(), run(1), 2).unwrap();
    assert_eq!(holder_of_lock(step(&mut stale, run(1), 2)), "new");
    old_claim.release().unwrap();
    assert_eq!(new_claim.is_held(), Ok(true));
    assert_steps(new.store(), run(1), 2);

    new_claim.release().unwrap();
    let again = old.claim(CLUSTER).unwrap().unwrap();
    assert_eq!(again.previous(), PreviousHolder::Released);
    step(&mut stale, run(1), 3).unwrap();
}

#[test]
fn a_command_appends_only_while_no_worker_has_the_cluster() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("p"));
    let mut command = store.journal().unwrap();
    command.append(&[started(run(1))]).unwrap();
    let (session, claim) = worker(&etcd.journal("p"), "a");
    assert_eq!(claim.previous(), PreviousHolder::None);
    assert_eq!(store.claims().unwrap()[CLUSTER].host, "a");
    assert_eq!(holder_of_lock(step(&mut command, run(1), 2)), "a");
    let other = store.session("b").unwrap();
    assert_eq!(other.claim(CLUSTER).unwrap().unwrap_err().host, "a");

    drop(claim);
    poll("the dropped claim to go", || store.claims().unwrap().is_empty().then_some(()));
    let mut unclaimed = session.journal();
    step(&mut unclaimed, run(1), 2).unwrap();
    step(&mut command, run(1), 3).unwrap();
    holder_of_lock(unclaimed.append(&[noted(run(1), 3, "too late")]));
    assert_steps(&store, run(1), 3);
    let previous = other.claim(CLUSTER).unwrap().unwrap().previous();
    assert!(matches!(previous, PreviousHolder::Vanished(_)));
}

#[test]
fn a_lost_lease_is_signalled_and_replaced() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let mut options = generous(EtcdOptions::default());
    options.lease = Duration::from_secs(6);
    let session = connect_with(&etcd.journal("p"), &options).session("a").unwrap();
    let claim = session.claim(CLUSTER).unwrap().unwrap();
    session.put_value("worker", "a").unwrap();
    let lease = session.lease();
    etcd.revoke_leases();
    poll("the loss", || claim.is_lost().then_some(()));
    futures::executor::block_on(claim.lost());
    poll("a new lease", || (session.lease() != lease).then_some(()));
    assert_eq!(session.store().value("worker"), Ok(None));
    drop(claim);
    let _claim = session.claim(CLUSTER).unwrap().unwrap();
    session.close().unwrap();
    assert!(session.store().claims().unwrap().is_empty());
    assert!(session.claim("another").is_err());
}

#[test]
fn a_value_is_swapped_only_at_its_revision() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("p"));
    assert_eq!(store.swap_value("a/1", 0, "one two"), Ok(true));
    assert_eq!(store.swap_value("a/1", 0, "one two"), Ok(false));
    let first = store.value("a/1").unwrap().unwrap();
    assert_eq!(first.text, "one two");
    assert_eq!(store.swap_value("a/1", first.revision, ""), Ok(true));
    assert_eq!(store.swap_value("a/1", first.revision, "late"), Ok(false));
    for key in ["a/2", "a/é", "b", "a/2"] {
        store.put_value(key, key).unwrap();
    }
    store.delete_value("a/2").unwrap();
    let values = store.values("a/").unwrap();
    let texts: Vec<&str> = values.iter().map(|value| value.text.as_str()).collect();
    assert_eq!(texts, ["", "a/é"]);
    assert!(store.put_value("large", &"x".repeat(600_000)).is_err());
}
