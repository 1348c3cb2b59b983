//! A watch delivers every event once.

use windlass_engine::NewEvent;
use windlass_engine::journal::Journal;
use windlass_tests::etcd::EtcdMembers;

use super::contract::{ending, run};
use super::support::{changes, connect, noted, started, step, worker};

#[test]
fn a_watch_delivers_the_present_state_and_then_each_change() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let (session, claim) = worker(&etcd.journal("p"), "a");
    let store = session.store();
    let mut journal = session.journal();
    journal.append(&[started(run(1))]).unwrap();
    store.put_value("k", "old").unwrap();
    let mut watch = connect(&etcd.journal("p")).watch().unwrap();
    let present = [r#"claim cluster-a Some("a")"#, r#"value k Some("old")"#, "synced"];
    assert_eq!(changes(&mut watch, 3), present);

    let large = noted(run(1), 2, &"x".repeat(2_500_000));
    journal.append(&[large, started(run(2)), ending(run(1), 3)]).unwrap();
    let recorded = ["01010101 2", "01010101 3", "02020202 1"];
    assert_eq!(changes(&mut watch, 3), recorded);
    let records = store.history(run(1)).unwrap();
    store.remove(run(1)).unwrap();
    store.delete_value("k").unwrap();
    claim.release().unwrap();
    let deleted = ["01010101 removed", "value k None", "claim cluster-a None"];
    assert_eq!(changes(&mut watch, 3), deleted);
    store.import(&records).unwrap();
    assert_eq!(changes(&mut watch, 3), ["01010101 1", "01010101 2", "01010101 3"]);
}

#[test]
fn a_watch_survives_a_restart_and_a_compaction() {
    const BACKLOG: u64 = 1_500;
    let Some(mut etcd) = EtcdMembers::start(1) else {
        return;
    };
    let (session, claim) = worker(&etcd.journal("p"), "a");
    let mut journal = session.journal();
    let mut watch = connect(&etcd.journal("p")).watch().unwrap();
    changes(&mut watch, 2);
    // More than the channel holds, so the watch stands still until it is read.
    let steps = (2..=BACKLOG).map(|seq| noted(run(1), seq, ""));
    let backlog: Vec<NewEvent> = [started(run(1))].into_iter().chain(steps).collect();
    journal.append(&backlog).unwrap();
    assert_eq!(changes(&mut watch, 1), ["01010101 1"]);
    etcd.kill(0);
    etcd.restart(0);
    (1..=3).for_each(|n| step(&mut journal, run(1), BACKLOG + n).unwrap());
    claim.release().unwrap();
    etcd.compact();

    let mut expected: Vec<_> = (2..=BACKLOG + 3).map(|seq| format!("01010101 {seq}")).collect();
    expected.push("claim cluster-a None".to_owned());
    assert_eq!(changes(&mut watch, expected.len()), expected);
    step(&mut journal, run(1), BACKLOG + 4).unwrap();
    assert_eq!(changes(&mut watch, 1), [format!("01010101 {}", BACKLOG + 4)]);
}
