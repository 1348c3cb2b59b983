//! One damaged run among sound ones.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use windlass_engine::journal::Journal as _;
use windlass_engine::{Clock as _, Event, Json, NewEvent, RunId, SystemClock, Timestamp};
use windlass_etcd::{EtcdOptions, EtcdStore};
use windlass_tests::etcd::{EtcdMembers, EtcdProxy, journal_at};
use windlass_tests::served::{Served, try_until};

/// A run on a cluster that no kubeconfig has, with each of its 4 events in a key of its own.
pub(crate) fn write_run(store: &EtcdStore, is_ended: bool) -> RunId {
    let run = RunId::generate(SystemClock.now());
    let note = |text: &str| Event::NoteAdded { by: "ana".to_owned(), text: text.to_owned() };
    let started = Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::null(),
        cluster: Some(format!("cluster-{run:#}")),
        by: "ana".to_owned(),
    };
    let output = Json::null();
    let last = is_ended.then_some(Event::RunCompleted { output });
    let events = [started, note("second"), note("third"), last.unwrap_or(note("fourth"))];
    let mut journal = store.journal().unwrap();
    let at = Timestamp::from_micros(SystemClock.now().as_micros() - 3_600_000_000);
    for (seq, event) in (1..).zip(events) {
        journal.append(&[NewEvent { run, seq, at, event }]).unwrap();
    }
    run
}

fn event_key(run: RunId, seq: u64) -> String {
    format!("/p/ev/{run}/{seq:016x}")
}

/// Makes the last event one of a newer build, with a hash that matches.
fn write_newer_event(etcd: &EtcdMembers, run: RunId) {
    let get = |key: &str| -> Value {
        serde_json::from_str(&etcd.etcdctl(&["get", "--print-value-only", key])).unwrap()
    };
    let mut commit = get(&event_key(run, 4));
    commit["events"] = json!([[1, {"RunTeleported": {}}]]);
    let hash = blake3::Hasher::new()
        .update(get(&event_key(run, 3))["hash"].as_str().unwrap().as_bytes())
        .update(run.as_bytes())
        .update(&4_u64.to_be_bytes())
        .update(commit["events"].to_string().as_bytes())
        .finalize();
    commit["hash"] = hash.to_hex().as_str().into();
    etcd.etcdctl(&["put", &event_key(run, 4), &commit.to_string()]);
}

fn keys_and_values(etcd: &EtcdMembers, run: RunId) -> Vec<Value> {
    let mut keys = etcd.keys("/p/");
    keys.retain(|key| key.contains(&run.to_string()));
    let entry = |key: String| {
        let value = etcd.etcdctl(&["get", "--print-value-only", &key]);
        json!({"key": key, "value": value.trim_end()})
    };
    keys.into_iter().map(entry).collect()
}

fn await_end(server: &Served, run: RunId, end: &str) {
    try_until("the server to see its end", || {
        let status = server.get(&format!("/api/v1/runs/{run}"));
        let has_ended = status.status == 200 && status.json()["state"] == end;
        has_ended.then_some(()).ok_or(status.body)
    });
}

#[test]
fn damaged_runs_stop_no_other_and_are_set_aside_without_a_loss() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let address = etcd.journal("p");
    let store = EtcdStore::connect(&address.parse().unwrap(), &EtcdOptions::default()).unwrap();
    let [sound, gap, no_start, bad_head, newer, no_head] =
        [false; 6].map(|it| write_run(&store, it));
    let [old, ended_gap, ended_bad_head] = [true; 3].map(|it| write_run(&store, it));
    for key in [event_key(gap, 2), event_key(ended_gap, 2), event_key(no_start, 1)] {
        etcd.etcdctl(&["del", &key]);
    }
    for run in [bad_head, ended_bad_head] {
        etcd.etcdctl(&["put", &format!("/p/run/{run}"), "{"]);
    }
    etcd.etcdctl(&["del", &format!("/p/run/{no_head}")]);
    write_newer_event(&etcd, newer);

    let mut user = Served::new();
    user.env("WINDLASS_JOURNAL", &address);
    user.serve(&[]);
    let note = |run: RunId| user.post(&format!("/api/v1/runs/{run}/note"), &json!({"text": "hi"}));
    assert_eq!(note(sound).status, 200);
    let refused = note(gap);
    assert!(refused.body.contains("journal set-aside"), "{}", refused.body);
    try_until("the open ones to show as damaged", || {
        let list = user.succeed(&["list"]);
        let is_shown = |run: RunId| {
            let mut lines = list.lines();
            lines.any(|line| line.contains(&format!("{run:#}")) && line.contains("damaged"))
        };
        let shown = [gap, no_start, bad_head, newer, ended_bad_head].map(is_shown);
        (shown == [true; 5] && !is_shown(sound)).then_some(()).ok_or(list)
    });
    assert!(user.get("/").body.contains(&format!("Run {no_start:#} is damaged")));
    let pruned = user.succeed(&["journal", "prune", "--older-than", "1m", "--export-to", "old"]);
    assert!(pruned.contains(&format!("{old:#}  removed")), "{pruned}");
    assert!(pruned.contains(&format!("{ended_gap:#}  stays")), "{pruned}");

    let verified = user.run(&["verify"]);
    assert!(String::from_utf8_lossy(&verified.stdout).contains("7 runs damaged"), "{verified:?}");
    assert!(String::from_utf8_lossy(&verified.stderr).contains("journal set-aside"));
    let refused = user.run(&["journal", "set-aside", &sound.to_string()]);
    assert_eq!(refused.status.code(), Some(2), "{refused:?}");
    let open = [gap, no_start, bad_head, newer, no_head].map(|run| (run, "failed"));
    for (run, end) in
        open.into_iter().chain([(ended_gap, "completed"), (ended_bad_head, "completed")])
    {
        let id = run.to_string();
        let mut before = keys_and_values(&etcd, run);
        before.retain(|entry| !entry["key"].as_str().unwrap().starts_with("/p/ended/"));
        let done = user.succeed(&["-o", "json", "journal", "set-aside", &id]);
        let done: Value = serde_json::from_str(&done).unwrap();
        let export = std::fs::read_to_string(done["export"].as_str().unwrap()).unwrap();
        let exported: Vec<Value> = export.lines().map(|it| it.parse().unwrap()).collect();
        assert_eq!(exported, before);
        assert!(user.succeed(&["history", &id]).contains("third"));
        await_end(&user, run, end);
    }
    assert!(user.succeed(&["verify"]).contains("all valid"));
    try_until("the server to forget the damage", || {
        let metrics = user.get("/metrics").body;
        let is_sound = metrics.contains("\nwindlass_journal_damaged_runs 0\n");
        is_sound.then_some(()).ok_or(metrics)
    });
}

/// Catches: the server exits, because a run went between the reads of its head and of its events.
#[test]
fn a_server_outlasts_a_run_that_is_set_aside_while_it_is_read() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let address = etcd.journal("p").parse().unwrap();
    let store = EtcdStore::connect(&address, &EtcdOptions::default()).unwrap();
    // The worker and the page each read an open run at the start. Each run goes under one of them.
    let runs = [false; 2].map(|it| write_run(&store, it));
    for run in runs {
        etcd.etcdctl(&["del", &event_key(run, 2)]);
    }
    let proxy = EtcdProxy::to(etcd.addresses()[0]);
    let mut reads = [0; 2];
    proxy.before_each(move |request| {
        for (index, run) in runs.into_iter().enumerate() {
            if request.contains(&BASE64.encode(event_key(run, 1))) {
                if reads[index] == index {
                    let damaged = store.read_damaged(run).unwrap().unwrap();
                    store.set_aside(&damaged, "ana", "a key is lost").unwrap();
                }
                reads[index] += 1;
            }
        }
    });

    let mut user = Served::new();
    user.env("WINDLASS_JOURNAL", journal_at(&[proxy.address()], "p"));
    user.serve(&[]);
    for run in runs {
        await_end(&user, run, "failed");
    }
    assert!(user.terminate().success());
}
