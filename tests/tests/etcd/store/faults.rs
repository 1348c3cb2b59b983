//! Lost answers, lost members and a full database.

use std::thread;
use std::time::Duration;

use windlass_engine::journal::{Journal, JournalError};
use windlass_etcd::{EtcdError, EtcdOptions, EtcdStore, PreviousHolder};
use windlass_tests::etcd::{EtcdMembers, EtcdProxy, EtcdSetup, journal_at};
use windlass_tests::served::poll;

use super::contract::{ending, run};
use super::support::{
    CLUSTER, assert_steps, changes, connect, connect_with, directory_of, generous, noted, started,
    step, variables_of, worker,
};

/// Catches: the failed comparison of a repeated transaction is taken for a refusal.
#[test]
fn a_write_whose_answer_is_lost_takes_place_once() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let proxy = EtcdProxy::to(etcd.addresses()[0]);
    let store = connect(&journal_at(&[proxy.address()], "p"));
    let lose_answer = || proxy.swallow_answer("request_put");
    lose_answer();
    let session = store.session("a").unwrap();
    let mut command = store.journal().unwrap();
    lose_answer();
    command.append(&[started(run(1))]).unwrap();
    lose_answer();
    let claim = session.claim(CLUSTER).unwrap().unwrap();
    assert_eq!(claim.previous(), PreviousHolder::None);
    let mut journal = session.journal();
    lose_answer();
    step(&mut journal, run(1), 2).unwrap();
    step(&mut journal, run(1), 3).unwrap();
    lose_answer();
    assert_eq!(store.swap_value("k", 0, "v"), Ok(true));
    lose_answer();
    claim.release().unwrap();
    assert_steps(&store, run(1), 3);
    assert!(store.unknown_outcomes() >= 6);
}

#[test]
fn an_etcd_that_has_lost_its_data_is_refused() {
    let setup = EtcdSetup { tls: true, ..EtcdSetup::default() };
    let Some(mut etcd) = EtcdMembers::with(&setup) else {
        return;
    };
    let store = connect_with(&etcd.journal("p"), &generous(variables_of(&etcd)));
    let mut journal = store.journal().unwrap();
    journal.append(&[started(run(1))]).unwrap();
    etcd.kill(0);
    std::fs::remove_dir_all(directory_of(&etcd).join("m0/data")).unwrap();
    etcd.restart(0);
    etcd.await_healthy();
    let error = step(&mut journal, run(1), 2).unwrap_err().to_string();
    assert!(error.contains("revision went back"), "{error}");
    assert_eq!(etcd.keys("/p/"), Vec::<String>::new());
}

/// Appends and watches through the leader while it is disturbed.
fn outlast(etcd: &mut EtcdMembers, prefix: &str, disturb: fn(&mut EtcdMembers, usize)) -> usize {
    const LAST: u64 = 30;
    let leader = etcd.leader();
    let mut addresses = etcd.addresses();
    addresses.rotate_left(leader);
    let address = journal_at(&addresses, prefix);
    let (session, _claim) = worker(&address, "a");
    let mut watch = connect(&address).watch().unwrap();
    changes(&mut watch, 2);
    let mut journal = session.journal();
    journal.append(&[started(run(1))]).unwrap();
    thread::scope(|scope| {
        scope.spawn(|| (2..LAST).for_each(|seq| step(&mut journal, run(1), seq).unwrap()));
        disturb(etcd, leader);
    });
    step(&mut journal, run(1), LAST).unwrap();
    assert_steps(session.store(), run(1), LAST);
    let expected: Vec<_> = (1..=LAST).map(|seq| format!("01010101 {seq}")).collect();
    assert_eq!(changes(&mut watch, expected.len()), expected);
    leader
}

#[test]
fn appends_and_watches_outlast_a_frozen_and_a_killed_leader() {
    let Some(mut etcd) = EtcdMembers::start(3) else {
        return;
    };
    let frozen = outlast(&mut etcd, "frozen", EtcdMembers::freeze);
    etcd.thaw(frozen);
    etcd.await_healthy();
    outlast(&mut etcd, "killed", EtcdMembers::kill);
    assert_steps(&connect(&etcd.journal("frozen")), run(1), 30);
}

#[test]
fn appends_and_watches_outlast_a_leader_that_is_cut_off() {
    let setup = EtcdSetup { members: 3, namespaces: true, ..EtcdSetup::default() };
    let Some(mut etcd) = EtcdMembers::with(&setup) else {
        return;
    };
    let cut = outlast(&mut etcd, "p", EtcdMembers::cut);
    etcd.heal(cut);
    let healed = connect(&journal_at(&[etcd.addresses()[cut]], "p"));
    assert_steps(&healed, run(1), 30);
}

#[test]
fn a_reader_gives_up_and_a_worker_waits_until_it_is_stopped() {
    let Some(mut etcd) = EtcdMembers::start(1) else {
        return;
    };
    let (session, _claim) = worker(&etcd.journal("p"), "a");
    let mut journal = session.journal();
    journal.append(&[started(run(1))]).unwrap();
    let mut options = EtcdOptions::default();
    options.time_limit = Duration::from_millis(1);
    // With this limit there is one attempt, which a busy machine can miss.
    let reader = poll("a connection", || {
        EtcdStore::connect(&etcd.journal("p").parse().unwrap(), &options).ok()
    });
    etcd.freeze(0);
    let append = thread::spawn(move || (step(&mut journal, run(1), 2), journal));
    assert!(matches!(reader.heads(), Err(EtcdError::Unavailable(_))));
    let store = session.store();
    poll("a second attempt", || store.waiting().filter(|age| age.as_secs() >= 2));
    store.stop_waiting();
    poll("the append to give up", || append.is_finished().then_some(()));
    let (outcome, mut journal) = append.join().unwrap();
    assert!(matches!(outcome, Err(JournalError::SyncFailed { .. })));
    etcd.thaw(0);
    let later = journal.append(&[started(run(2))]);
    assert!(matches!(later, Err(JournalError::SyncFailed { .. })));
    assert_eq!(store.waiting(), None);
}

#[test]
fn a_worker_waits_for_space_and_a_command_says_how_to_make_it() {
    let setup = EtcdSetup { quota_bytes: Some(2 << 20), ..EtcdSetup::default() };
    let Some(etcd) = EtcdMembers::with(&setup) else {
        return;
    };
    let (session, _claim) = worker(&etcd.journal("p"), "a");
    let store = session.store();
    let mut journal = session.journal();
    journal.append(&[started(run(1)), started(run(2))]).unwrap();
    let filler = "x".repeat(300_000);
    journal.append(&[noted(run(2), 2, &filler), ending(run(2), 3)]).unwrap();
    let full = poll("the alarm", || store.put_value("filler", &filler).err());
    assert!(full.to_string().contains("etcdctl alarm disarm"), "{full}");

    let append = thread::spawn(move || step(&mut journal, run(1), 2));
    poll("a repeated append", || store.waiting().filter(|age| age.as_secs() >= 1));
    assert_eq!(store.remove(run(2)), Ok(true));
    store.delete_value("filler").unwrap();
    assert!(etcd.etcdctl(&["alarm", "list"]).contains("NOSPACE"));
    etcd.free_space();
    append.join().unwrap().unwrap();
    assert_steps(store, run(1), 2);
}

#[test]
fn a_member_of_another_cluster_is_refused() {
    let Some((mut one, other)) = EtcdMembers::start(1).zip(EtcdMembers::start(1)) else {
        return;
    };
    let store = connect(&journal_at(&[one.addresses()[0], other.addresses()[0]], "p"));
    // Under load the first call can fail over, and either member is then the first.
    let error = store.create().err().unwrap_or_else(|| {
        let mut other = other;
        if one.keys("/p/").is_empty() {
            other.kill(0);
        } else {
            one.kill(0);
        }
        store.journal_id().unwrap_err()
    });
    assert!(error.to_string().contains("another cluster id"), "{error}");
}
