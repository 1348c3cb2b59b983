use serde_json::{Value, json};
use windlass_activities::recorder::{ClusterChanges, HopState};
use windlass_activities::update::watch::{Gap, GapCause, Stage, Warning, WatchReport};
use windlass_engine::journal::LockOwner;
use windlass_engine::view::RunView;
use windlass_engine::{
    CommandId, Json, OBSERVED_SIGNAL, Progress, Record, Registry, RunId, Timestamp,
};

use crate::report::cluster_history::ClusterHistory;
use crate::report::explain::explain;
use crate::report::logbook::Logbook;
use crate::report::run_details::RunDetails;
use crate::report::wrap::{two_lines, wrap};
use crate::run::model::RunModel;

fn at(minute: i64) -> Timestamp {
    Timestamp::from_micros(minute * 60_000_000)
}

fn hop(version: &str, started: i64, completed: Option<i64>) -> HopState {
    HopState {
        from: Some("4.16.21".to_owned()),
        version: version.to_owned(),
        started_at: Some(at(started)),
        completed_at: completed.map(at),
    }
}

/// Early in a hop: `worker` is up to date with the old release, and was cordoned for a moment.
fn overview() -> Value {
    json!({
        "hop": hop("4.17.11", 10, None),
        "usual_hop_seconds": 3600,
        "operators": 33,
        "operators_updated": 2,
        "operators_updating": ["etcd"],
        "pools": [{"pool": "worker", "paused": false, "updated": 4, "total": 4, "completed_at": at(15)}],
    })
}

fn records(observations: &[(&str, Value)]) -> Vec<Record> {
    let stage = json!({"kind": "control_plane", "version": "4.17.11"});
    let last = json!({"stage": stage, "at": at(20), "overview": overview()});
    let mut events = vec![
        json!({"RunStarted": {"workflow": "watch", "revision": 1, "build": "b", "input": {}, "by": "ana"}}),
        json!({"ActivityScheduled": {"command": 0, "activity": "follow-update", "class": "observe",
            "input": {"last": last}, "summary": "watch", "site": "a.rs:1"}}),
    ];
    for (kind, what) in observations {
        events.push(json!({"SignalReceived": {"signal": OBSERVED_SIGNAL, "by": "",
            "payload": {"kind": kind, "what": what}}}));
    }
    let record = |(seq, event): (u64, Value)| Record {
        global: seq,
        run: RunId::from_bytes([1; 16]),
        seq,
        at: at(20),
        event: serde_json::from_str(&event.to_string()).unwrap(),
    };
    (1..).zip(events).map(record).collect()
}

/// Explains a watch with one warning. Without a `problem`, nothing runs it.
#[track_caller]
fn check(problem: Option<&str>, shown: &[&str], absent: &[&str]) {
    let warnings = json!([{"kind": "not_paused", "pool": "worker", "text": "pool worker is not paused",
        "remedy": "oc patch mcp worker"}]);
    let records = records(&[(Warning::KIND, warnings)]);
    let mut run = RunModel::new(RunView::begin(&records[0]).unwrap());
    for record in &records {
        run.apply(record);
    }
    if let Some(text) = problem {
        let report = json!({"findings": [{"severity": "problem", "text": text}], "overview": overview(),
                "releases": {"worker": {"target": "4.16.21", "nodes": {"a": "4.16.21"}, "at_once": 1}},
                "alerts": {"Ok": [{"text": "DiskFull (critical)", "since": at(50)}]}});
        run.on_progress(&Progress {
            run: records[0].run,
            command: CommandId(0),
            text: text.to_owned(),
            at: at(30),
            details: Some(Json::of(&report).unwrap()),
        });
    }
    let owner = LockOwner { pid: 1, host: "bastion".to_owned(), since: at(20) };
    run.is_driven = problem.is_some();
    let registry = Registry::default();
    let details = RunDetails {
        worker: problem.and(Some(&owner)),
        last_look: Some(at(30)),
        ..RunDetails::new(&run, &registry, at(55))
    };
    let text = explain(&details, None).text(None);
    let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
    for part in shown {
        assert!(words.contains(part), "no {part:?} in:\n{text}");
    }
    for part in absent {
        assert!(!words.contains(part), "{part:?} in:\n{text}");
    }
}

#[test]
fn a_stuck_update_shows_cause_and_progress_but_no_override() {
    let shown = [
        "Stuck: operator etcd is degraded",
        "(25 min ago)",
        "warning: pool worker is not paused",
        "4.16.21 to 4.17.11: 45 min so far; the control plane usually takes 1 h",
        "control plane updating 2 of 33 operators now: etcd",
        "pool worker pending 0 of 4 nodes 1 at 4.16.21",
        "alert: for 5 min: DiskFull (critical)",
        "the update began before the watch",
        "oc patch mcp worker",
    ];
    let absent = ["retry", "skip", "set-timeout", "mark-done", "revert", "resume"];
    check(Some("operator etcd is degraded"), &shown, &absent);
}

#[test]
fn without_a_view_nothing_is_shown_as_present() {
    let shown = [
        "No view of the cluster",
        "(25 min ago): the control plane is updating to 4.17.11",
        "as of 25 min ago: pool worker is not paused",
    ];
    for problem in [None, Some("the API server does not answer"), Some("the login has expired")] {
        check(problem, &shown, &["Stuck", "33 operators", "oc patch"]);
    }
    check(None, &["windlass resume 01010101"], &[]);
}

#[test]
fn a_hop_that_ended_in_a_gap_is_in_the_history() {
    let changes = ClusterChanges {
        at: at(200),
        hop: Some(hop("4.18.5", 190, None)),
        ..ClusterChanges::default()
    };
    let gap = Gap {
        from: at(20),
        to: at(200),
        cause: GapCause::NotRunning,
        hops: vec![hop("4.17.11", 10, Some(80))],
    };
    let history = ClusterHistory::of(&records(&[
        (ClusterChanges::KIND, json!(changes)),
        (Gap::KIND, json!(gap)),
    ]));
    let ends: Vec<_> = history.hops.iter().map(|hop| hop.completed_at).collect();
    assert_eq!(ends, [Some(at(80)), None]);
    let text = history.node_tables(None);
    let narrow = history.node_tables(Some(66));
    assert!(narrow.lines().all(|line| line.len() <= 66), "{narrow}");
    for update in &history.nodes {
        assert!(narrow.contains(&format!("\n  {}\n", update.node)), "{narrow}");
    }
    assert!(text.contains("(3 h): windlass was not watching"), "{text}");
}

#[test]
fn the_history_does_not_repeat_a_warning_when_another_is_fixed() {
    let [infra, worker] = ["infra", "worker"]
        .map(|pool| json!({"kind": "not_paused", "pool": pool, "text": pool, "remedy": ""}));
    let records =
        records(&[(Warning::KIND, json!([infra, worker])), (Warning::KIND, json!([worker]))]);
    let mut logbook = Logbook::plain();
    let text: String = records.iter().map(|it| logbook.lines(it)).collect();
    assert_eq!(text.matches("warning: worker").count(), 1, "{text}");
}

#[test]
fn a_long_cause_is_cut_in_the_headline_and_whole_below_it() {
    let cause = format!("operator etcd is degraded: {}the end", "no quorum\n".repeat(400));
    check(Some(&cause), &["… !! operator etcd is degraded", "the end"], &[]);
    for width in [40, 80, 100] {
        assert_eq!(wrap(&two_lines(&cause, Some(width)), width, 2).len(), 2);
    }
}

#[test]
fn the_time_left_follows_the_masters_once_they_update() {
    let stage = Stage::ControlPlane { version: "4.17.11".to_owned() };
    for (target, minute, is_stuck, expect) in [
        ("4.16.21", 20, false, "10 min so far, about 57 min left;"),
        ("4.16.21", 65, false, "55 min so far, about 57 min left;"),
        ("4.17.11", 20, false, "10 min so far, about 10 min left;"),
        ("4.17.11", 20, true, "10 min so far;"),
    ] {
        let mut overview = overview();
        overview["pools"] = json!([{"pool": "master", "paused": false, "updated": 1, "total": 3}]);
        let report = json!({"overview": overview, "usual_node_seconds": 300,
            "releases": {"master": {"target": target, "nodes": {}, "at_once": 1}}});
        let report: WatchReport = serde_json::from_value(report).unwrap();
        let line = super::progress::describe_hop(&stage, &report, is_stuck, at(minute)).unwrap();
        assert!(line.contains(expect), "{line}");
    }
}
