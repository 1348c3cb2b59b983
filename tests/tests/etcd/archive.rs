//! What the real command reads from a journal with many ended runs.

use serde_json::{Value, json};
use windlass_engine::journal::Journal as _;
use windlass_engine::{Clock as _, Event, Json, NewEvent, RunId, SystemClock};
use windlass_etcd::{EtcdOptions, EtcdStore};
use windlass_tests::etcd::{EtcdMembers, EtcdProxy, journal_at};
use windlass_tests::served::{Served, try_seldom, try_until};

const SMALL: usize = 2;
const LARGE: usize = 102;

/// The size of each ended run's last event, and so of its summary.
const RESULT_BYTES: usize = 20_000;

/// Summaries are stored as they are, and must be redacted before they are shown.
const SECRET: &str = "sha256~0123456789abcdefghijklmnopqrstuvwxyzABCDEFG";

/// Writes ended runs of other clusters, as a build without an index does.
fn archive(address: &str, runs: usize) -> EtcdStore {
    let store = EtcdStore::connect(&address.parse().expect("an address"), &EtcdOptions::default());
    let store = store.expect("the options are valid");
    let at = SystemClock.now();
    let history = |number| {
        let run = RunId::generate(at);
        let started = Event::RunStarted {
            workflow: "cluster-update".to_owned(),
            revision: 1,
            build: "0.1.0".to_owned(),
            input: Json::null(),
            cluster: Some(format!("gone-{number} {SECRET}")),
            by: "ana".to_owned(),
        };
        let error = "- ".repeat(RESULT_BYTES / 2);
        let events = (1..).zip([started, Event::RunFailed { error }]);
        events.map(move |(seq, event)| NewEvent { run, seq, at, event })
    };
    let events: Vec<NewEvent> = (0..runs).flat_map(history).collect();
    let mut journal = store.journal().expect("etcd answers");
    journal.append(&events).expect("etcd takes them");
    store
}

/// The bytes that etcd sends while a server starts, a fleet begins its first cluster, and a user
/// lists the open runs.
fn bytes_of_a_night(etcd: &EtcdMembers, ended: usize) -> usize {
    let prefix = format!("archive-{ended}");
    let store = archive(&etcd.journal(&prefix), ended);
    let proxy = EtcdProxy::to(etcd.addresses()[0]);
    let mut served = Served::new();
    served.env("WINDLASS_JOURNAL", journal_at(&[proxy.address()], &prefix));
    served.simulate(1, &["--nodes", "3+2", "--speed", "20"]);
    let day = chrono::Utc::now().date_naive() + chrono::Duration::days(30);
    let fleet = json!({
        "workflow": "cluster-update", "clusters": [{"contexts": "sim"}],
        "options": {"to": "latest", "window": format!("{day} 00:00-23:00 UTC")},
    });
    let file = served.path("fleet.yaml").display().to_string();
    std::fs::write(&file, fleet.to_string()).expect("it can be written");
    // The first worker indexes the journal.
    served.serve(&[]);
    served.terminate();
    try_seldom("a plan without blockers", || {
        let output = served.run(&["plan", "fleet", "--file", &file]);
        output.status.success().then_some(()).ok_or(format!("{output:?}"))
    });

    let before = proxy.received();
    served.serve(&[]);
    served.succeed(&["start", "fleet", "--file", &file, "--yes", "--detach"]);
    try_until("the cluster's run to wait", || {
        let open = store.open_runs().map_err(|error| error.to_string())?;
        let mut states = open.iter().filter_map(|run| run.state.as_ref());
        let waits = states.any(|run| run.cluster.is_some() && run.open.len() > 1);
        waits.then_some(()).ok_or_else(|| served.log())
    });
    let listed = served.succeed(&["list", "--open", "-o", "json"]);
    let listed: Value = serde_json::from_str(&listed).expect("it is JSON");
    assert_eq!(listed.as_array().map(Vec::len), Some(2), "{listed}");
    assert_eq!(served.get("/metrics").status, 200);
    let bytes = proxy.received() - before;

    let all = served.get("/api/v1/runs").json();
    assert_eq!(all.as_array().map(Vec::len), Some(ended + 2));
    let shown = all.to_string();
    assert!(shown.contains("gone-0") && !shown.contains(SECRET));
    bytes
}

/// Catches: a server's start, a fleet's claim, a plan or a worker reads the ended runs.
#[test]
fn reads_do_not_grow_with_the_archive() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let [small, large] = [SMALL, LARGE].map(|ended| bytes_of_a_night(&etcd, ended));
    println!("{small} and {large} bytes");
    // A slow machine polls more often. Reading the summaries once would add four times as much.
    let allowed = (LARGE - SMALL) * RESULT_BYTES / 3;
    assert!(large < small + allowed, "{small} and {large} bytes");
}

/// Catches: `list` reads the history of each open run.
#[test]
fn a_list_reads_only_the_summary_of_a_paused_run() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let store = archive(&etcd.journal("open"), SMALL);
    let proxy = EtcdProxy::to(etcd.addresses()[0]);
    let mut user = Served::new();
    user.env("WINDLASS_JOURNAL", journal_at(&[proxy.address()], "open"));
    let bytes_with_one_more = |number: usize| {
        let at = SystemClock.now();
        let run = RunId::generate(at);
        let history = [
            json!({"RunStarted": {"workflow": "cluster-update", "revision": 1, "build": "0.1.0",
                "input": null, "cluster": format!("open-{number}"), "by": "ana"}}),
            json!({"SignalReceived": {"signal": "long", "by": "ana",
                "payload": "- ".repeat(RESULT_BYTES * 2)}}),
            json!({"RunPaused": {"by": "ana", "reason": "incident"}}),
        ];
        let event = |(seq, event): (u64, Value)| NewEvent {
            run,
            seq,
            at,
            event: serde_json::from_str(&event.to_string()).expect("it is an event"),
        };
        let events: Vec<NewEvent> = (1..).zip(history).map(event).collect();
        let mut journal = store.journal().expect("etcd answers");
        journal.append(&events).expect("etcd takes them");
        let before = proxy.received();
        let listed = user.succeed(&["list"]);
        assert_eq!(listed.matches(" paused ").count(), number, "{listed}");
        proxy.received() - before
    };
    let [one, two] = [1, 2].map(bytes_with_one_more);
    assert!(two < one + 20_000, "{one} and {two} bytes");
}
