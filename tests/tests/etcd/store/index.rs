//! Finding the open runs, and describing runs without their histories.

use serde_json::{Value, json};
use windlass_engine::journal::Journal as _;
use windlass_engine::{Event, Json, RunId};
use windlass_etcd::{EtcdRun, EtcdStore};
use windlass_tests::etcd::EtcdMembers;

use super::contract::{ending, run};
use super::support::{CLUSTER, changes, connect, started, step};

fn ids(runs: Vec<EtcdRun>) -> Vec<RunId> {
    runs.into_iter().map(|stored| stored.head.run).collect()
}

#[track_caller]
fn assert_finds(store: &EtcdStore, open: &[u8], all: &[u8]) {
    let runs = |numbers: &[u8]| numbers.iter().copied().map(run).collect::<Vec<_>>();
    assert_eq!(ids(store.open_runs().unwrap()), runs(open));
    assert_eq!(ids(store.runs_of(CLUSTER).unwrap()), runs(all));
    assert_eq!(ids(store.runs_of("cluster").unwrap()), []);
}

/// No append touches the index, so this is also what a build without one does to it.
#[test]
fn the_open_runs_are_found_with_any_index_and_with_none() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("p"));
    let mut journal = store.journal().unwrap();
    let starts = [1, 2, 3].map(|n| started(run(n)));
    journal.append(&starts).unwrap();
    let first = store.history(run(1)).unwrap();
    journal.append(&[ending(run(1), 2)]).unwrap();
    assert_finds(&store, &[2, 3], &[1, 2, 3]);
    store.update_index().unwrap();
    assert_finds(&store, &[2, 3], &[1, 2, 3]);
    let revision = etcd.revision();
    store.update_index().unwrap();
    assert_eq!(etcd.revision(), revision, "nothing was new");

    let mut watch = connect(&etcd.journal("p")).watch().unwrap();
    // Its first read is in the background, and would deliver later events as part of the present.
    assert_eq!(changes(&mut watch, 1), ["synced"]);
    let later = [ending(run(2), 2), started(run(4))];
    journal.append(&later).unwrap();
    assert_finds(&store, &[3, 4], &[1, 2, 3, 4]);
    // Pruned by a build that leaves its key in the index, and then imported as an open run.
    etcd.etcdctl(&["del", &format!("/p/run/{}", run(1))]);
    assert_finds(&store, &[3, 4], &[2, 3, 4]);
    store.import(&first).unwrap();
    assert_finds(&store, &[3, 4, 1], &[2, 3, 4, 1]);
    let expected = ["02020202 2", "04040404 1", "01010101 removed", "01010101 1"];
    assert_eq!(changes(&mut watch, 4), expected);

    let good: Value =
        serde_json::from_str(&etcd.etcdctl(&["get", "--print-value-only", "/p/index"])).unwrap();
    let foreign = json!({"origin": 1, "revision": etcd.revision(), "open": {}});
    let ahead = json!({"origin": good["origin"], "revision": 1_000_000, "open": {}});
    for index in [json!("damaged"), foreign, ahead] {
        etcd.etcdctl(&["put", "/p/index", &index.to_string()]);
        assert_finds(&store, &[3, 4, 1], &[2, 3, 4, 1]);
        store.update_index().unwrap();
        assert_finds(&store, &[3, 4, 1], &[2, 3, 4, 1]);
    }
    store.remove(run(2)).unwrap();
    let left = etcd.keys("/p/");
    assert!(!left.iter().any(|key| key.contains(&run(2).to_string())));
}

#[test]
fn an_open_run_without_its_head_is_found_until_it_is_set_aside() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("p"));
    let mut journal = store.journal().unwrap();
    journal.append(&[1, 2].map(|n| started(run(n)))).unwrap();
    store.update_index().unwrap();
    etcd.etcdctl(&["del", &format!("/p/run/{}", run(1))]);
    assert_finds(&store, &[1, 2], &[1, 2]);
    assert!(store.damaged_runs().contains_key(&run(1)));
    journal.append(&[ending(run(2), 2)]).unwrap();
    store.update_index().unwrap();
    assert_finds(&store, &[1], &[1, 2]);

    let damaged = store.read_damaged(run(1)).unwrap().unwrap();
    store.set_aside(&damaged, "ana", "no head").unwrap();
    assert_finds(&store, &[], &[2, 1]);
}

/// Catches: the summary's form changes, and no longer reads what was stored.
#[test]
fn a_released_summary_and_a_large_input_need_no_history() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = connect(&etcd.journal("p"));
    let mut journal = store.journal().unwrap();
    let large = Json::of(&"x".repeat(200_000)).unwrap();
    let mut start = started(run(1));
    if let Event::RunStarted { input, .. } = &mut start.event {
        input.clone_from(&large);
    }
    journal.append(&[start]).unwrap();
    step(&mut journal, run(1), 2).unwrap();

    let key = format!("/p/run/{}", run(1));
    let mut head: Value =
        serde_json::from_str(&etcd.etcdctl(&["get", "--print-value-only", &key])).unwrap();
    head.as_object_mut().unwrap().remove("form").unwrap();
    head["version"] = json!("0.0.1");
    head["summary"] = json!({
        "run": run(1), "workflow": "from the summary", "revision": 1, "input": null,
        "cluster": CLUSTER, "started_at": 1, "last_at": 2, "next_seq": 3,
        "open": {"0": {"Timer": {"due_at": 9}}}, "decided_early": [], "early_signals": {},
        "approved": [], "held": {}, "parked": null, "paused": null, "cancelling": false,
        "ended": null,
    });
    let listed = |head: &Value| {
        etcd.etcdctl(&["put", &key, &head.to_string()]);
        let state = store.open_runs().unwrap().remove(0).state.unwrap();
        assert_eq!(state.input, large);
        state.workflow
    };
    assert_eq!(listed(&head), "from the summary");
    let mut newer = head.clone();
    newer["form"] = json!(2);
    assert_eq!(listed(&newer), "update");

    // A writer starts from the history, in case that build has dropped a field.
    listed(&head);
    step(&mut store.journal().unwrap(), run(1), 3).unwrap();
    let state = store.run(run(1)).unwrap().unwrap().state.unwrap();
    assert_eq!(state.workflow, "update");
}
