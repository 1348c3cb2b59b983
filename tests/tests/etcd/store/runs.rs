//! The journal's contract, its limits, and whole runs.

use std::ops::ControlFlow;

use windlass_engine::journal::{Journal, JournalError, MAX_PAYLOAD_BYTES};
use windlass_engine::{CommandId, Event, NewEvent, OpenRun, Record};
use windlass_etcd::{EtcdError, claim_unit};
use windlass_tests::etcd::EtcdMembers;

use super::contract::{assert_contract, ending, run};
use super::support::{assert_steps, at, connect, noted, started, step, worker};

fn events(records: &[Record]) -> Vec<&Event> {
    records.iter().map(|record| &record.event).collect()
}

#[test]
fn the_journal_conforms_with_claims_and_without() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("command"));
    assert_contract(&mut || Box::new(store.journal().unwrap()));
    let notes = etcd.keys("/command/note/").len();
    assert!(notes <= 1_200, "{notes} notes are stored");

    let store = connect(&etcd.journal("worker"));
    let mut claims = Vec::new();
    assert_contract(&mut || {
        for claim in claims.drain(..) {
            windlass_etcd::EtcdClaim::release(claim).unwrap();
        }
        let session = store.session("a").unwrap();
        let claim = |n| session.claim(&claim_unit(run(n), None)).unwrap().unwrap();
        claims.extend((0..4).map(claim));
        Box::new(session.journal())
    });
}

#[test]
fn large_events_and_wide_appends_are_split() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let (session, _claim) = worker(&etcd.journal("p"), "a");
    let mut journal = session.journal();
    let starts: Vec<NewEvent> = (0..200).rev().map(|n| started(run(n))).collect();
    journal.append(&starts).unwrap();
    let heads = journal.runs().unwrap();
    assert!(heads.iter().map(|head| head.run).eq((0..200).rev().map(run)));
    let medium = "m".repeat(100_000);
    let wide: Vec<NewEvent> = (1..20).map(|n| noted(run(n), 2, &medium)).collect();
    journal.append(&wide).unwrap();

    let large = noted(run(0), 2, &"é".repeat(MAX_PAYLOAD_BYTES / 2 - 100));
    journal.append(std::slice::from_ref(&large)).unwrap();
    assert_eq!(session.store().history(run(0)).unwrap()[1].event, large.event);
    let refused = journal.append(&[noted(run(0), 3, &"x".repeat(MAX_PAYLOAD_BYTES))]);
    assert!(matches!(refused, Err(JournalError::TooLarge { seq: 3, .. })));
    let report = session.store().verify().unwrap();
    assert_eq!((report.runs, report.events, report.damage), (200, 220, vec![]));
}

#[test]
fn a_list_shows_what_folding_the_history_shows() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("p"));
    for (n, length) in [(1, 10), (2, 50_000)] {
        let gate = Event::GateOpened {
            command: CommandId(0),
            gate: "go".to_owned(),
            text: "?".repeat(length),
            site: String::new(),
        };
        let mut journal = store.journal().unwrap();
        journal.append(&[started(run(n)), at(run(n), 2, gate)]).unwrap();
        step(&mut store.journal().unwrap(), run(n), 3).unwrap();
    }
    let folded = [1, 2].map(|n| OpenRun::fold(&store.history(run(n)).unwrap()));
    let listed = || {
        let runs = store.runs().unwrap().into_iter();
        serde_json::to_value(runs.map(|run| run.state).collect::<Vec<_>>()).unwrap()
    };
    assert_eq!(listed(), serde_json::to_value(&folded).unwrap());
    let head = etcd.etcdctl(&["get", &format!("/p/run/{}", run(2))]);
    assert!(head.len() < 1_000, "a large summary is left out");
    // The run with a summary is listed without its history.
    etcd.etcdctl(&["del", "--prefix", &format!("/p/ev/{}/", run(1))]);
    assert_eq!(listed(), serde_json::to_value(&folded).unwrap());
}

#[test]
fn changed_and_missing_events_are_found() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("p"));
    let mut journal = store.journal().unwrap();
    for n in 1..=4 {
        journal.append(&[started(run(n))]).unwrap();
        (2..=3).for_each(|seq| step(&mut journal, run(n), seq).unwrap());
    }
    let key = |n, seq: u64| format!("/p/ev/{}/{seq:016x}", run(n));
    let value = etcd.etcdctl(&["get", "--print-value-only", &key(1, 2)]);
    etcd.etcdctl(&["put", &key(1, 2), &value.replace("step 2", "step 9")]);
    etcd.etcdctl(&["del", &key(2, 2)]);
    etcd.etcdctl(&["del", &key(3, 3)]);
    let expected = [
        (run(1), format!("{}: its hash does not match", key(1, 2))),
        (run(2), format!("{}: it is missing", key(2, 2))),
        (run(3), format!("{}: it is missing", key(3, 3))),
    ];
    assert_eq!(store.verify().unwrap().damage, expected);
    assert!(matches!(store.history(run(1)), Err(EtcdError::Damaged { .. })));
    assert_steps(&store, run(4), 3);
}

#[test]
fn a_newer_format_is_refused_untouched_and_so_is_a_shortened_run() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    etcd.etcdctl(&["put", "/new/meta", r#"{"format":2}"#]);
    let revision = etcd.revision();
    let store = connect(&etcd.journal("new"));
    let newer = EtcdError::NewerFormat { found: 2, known: 1 };
    assert_eq!(store.session("a").unwrap_err(), newer);
    assert_eq!(store.journal().err(), Some(newer));
    assert_eq!(connect(&etcd.journal("none")).journal_id(), Ok(None));
    assert_eq!(etcd.revision(), revision);

    let (session, _claim) = worker(&etcd.journal("p"), "a");
    let mut journal = session.journal();
    journal.append(&[started(run(1))]).unwrap();
    let key = format!("/p/run/{}", run(1));
    let backup = etcd.etcdctl(&["get", "--print-value-only", &key]);
    step(&mut journal, run(1), 2).unwrap();
    etcd.etcdctl(&["put", &key, &backup]);
    for seq in [3, 2] {
        let error = step(&mut journal, run(1), seq).unwrap_err().to_string();
        assert!(error.contains("had 2 events and now has 1"), "{error}");
    }
}

#[test]
fn a_run_is_imported_whole_and_removed_whole() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let source = connect(&etcd.journal("from"));
    let long = (2..40).map(|seq| noted(run(1), seq, &"x".repeat(20_000)));
    let mut all: Vec<NewEvent> = [started(run(1))].into_iter().chain(long).collect();
    all.push(noted(run(1), 40, &"y".repeat(700_000)));
    source.journal().unwrap().append(&all).unwrap();
    let records = source.history(run(1)).unwrap();

    // What an interrupted import leaves behind.
    etcd.etcdctl(&["put", &format!("/to/copy/{}", run(1)), "other"]);
    etcd.etcdctl(&["put", &format!("/to/ev/{}/{:016x}", run(1), 2), "half"]);
    let store = connect(&etcd.journal("to"));
    let mut journal = store.journal().unwrap();
    assert_eq!((store.heads(), store.history(run(1))), (Ok(vec![]), Ok(vec![])));
    let error = journal.append(&[started(run(1))]).unwrap_err().to_string();
    assert!(error.contains("only partly copied"), "{error}");
    assert!(store.import(&records[1..]).is_err());

    assert_eq!(store.import(&records), Ok(true));
    assert_eq!(store.import(&records[..3]), Ok(false));
    assert_eq!(events(&store.history(run(1)).unwrap()), events(&records));
    let error = store.remove(run(1)).unwrap_err().to_string();
    assert!(error.contains("has not ended"), "{error}");
    journal.append(&[ending(run(1), 41)]).unwrap();
    assert_eq!((store.remove(run(1)), store.remove(run(1))), (Ok(true), Ok(false)));
    assert_eq!(etcd.keys("/to/"), ["/to/meta", "/to/starts"]);
}

#[test]
fn a_run_that_goes_during_a_read_is_not_taken_for_a_damaged_one() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let [store, other] = ["p"; 2].map(|prefix| connect(&etcd.journal(prefix)));
    for (n, comes_back) in [(1, false), (2, true)] {
        let mut journal = store.journal().unwrap();
        journal.append(&[started(run(n))]).unwrap();
        // The pieces of a large event are read only after the events before it were passed on.
        let large = noted(run(n), 2, &"x".repeat(200_000));
        journal.append(&[large, ending(run(n), 3)]).unwrap();
        let records = store.history(run(n)).unwrap();
        let read = store.replay(run(n), 0, &mut |_| {
            assert_eq!(other.remove(run(n)), Ok(true));
            if comes_back {
                assert_eq!(other.import(&records), Ok(true));
            }
            ControlFlow::Continue(())
        });
        assert_eq!(read, Err(EtcdError::Removed(run(n))));
        assert!(store.damaged_runs().is_empty());
    }
}
