//! No stale owner wrote, by the records of etcd and of the clusters themselves.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use chrono::TimeDelta;
use serde_json::{Value, json};
use windlass_sim::AuditRecord;
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::Daemon;

use super::clusters::{new_holder, writer};
use super::judge::PrintedHistories;
use super::tally::StormTally;

pub(super) const PREFIX: &str = "/storm";

pub(super) const CHECKED_APPENDS: &str = "worker events checked";

pub(super) const CHECKED_WRITES: &str = "cluster writes checked";

/// A write that was on its way at a takeover may arrive this much later. The new holder waits.
/// Its 90 s shrink at most 30 times on a fast clock, and 3 s are this long on the clusters' clock.
const SETTLING: TimeDelta = TimeDelta::minutes(30);

/// No command records these, so each needs a claim.
const WORKER_EVENTS: [&str; 7] = [
    "RunResumed",
    "ActivityScheduled",
    "ActivityStarted",
    "ActivityCompleted",
    "TimerFired",
    "GateOpened",
    "RunCompleted",
];

/// One change of a key, in the order of etcd's revisions.
pub(super) enum KeyChange {
    /// The holder's process id; `None` when the claim ends.
    Claim(String, Option<u64>),
    /// The run, and the first event of a commit.
    Commit(String, usize),
}

/// Replays etcd's history from its first revision, and keeps it in `revisions.out`.
pub(super) fn revisions(etcd: &EtcdMembers, dir: &Path) -> Vec<KeyChange> {
    let last = "/the-last-key";
    etcd.etcdctl(&["put", last, ""]);
    let mut watch = etcd.etcdctl_command();
    watch.args(["watch", "--prefix", "/", "--rev", "1", "-w", "json"]);
    let mut watch = Daemon::spawn(watch, &dir.join("revisions"));
    watch.await_line(&BASE64_STANDARD.encode(last)).unwrap();
    let printed = std::fs::read_to_string(dir.join("revisions.out")).unwrap();
    let lines = printed.split_inclusive('\n');
    let mut changes = Vec::new();
    for line in lines.filter(|line| line.ends_with('\n')) {
        let answer: Value = serde_json::from_str(line).unwrap();
        let events = answer["Events"].as_array().into_iter().flatten();
        changes.extend(events.filter_map(|event| change(&event["kv"])));
    }
    changes
}

fn change(pair: &Value) -> Option<KeyChange> {
    let bytes = |field: &str| Some(BASE64_STANDARD.decode(pair[field].as_str()?).unwrap());
    let key = String::from_utf8(bytes("key")?).unwrap();
    let key = key.strip_prefix(PREFIX)?;
    if let Some(unit) = key.strip_prefix("/claim/") {
        let pid = bytes("value").map(|holder| {
            let holder: Value = serde_json::from_slice(&holder).unwrap();
            holder["owner"]["pid"].as_u64().expect("a claim names its process")
        });
        return Some(KeyChange::Claim(unit.to_owned(), pid));
    }
    let (run, seq) = key.strip_prefix("/ev/")?.split_once('/')?;
    let seq = usize::from_str_radix(seq, 16).unwrap();
    Some(KeyChange::Commit(run.to_owned(), seq))
}

/// A worker names itself in `RunResumed`. That event, and each of its later ones, must be committed
/// while that worker has the claim.
pub(super) fn appends(changes: &[KeyChange], histories: &PrintedHistories, tally: &mut StormTally) {
    for (run, events) in histories {
        let own_unit = format!("run/{run}");
        let unit = events[0]["cluster"].as_str().unwrap_or(&own_unit);
        let mut holder = None;
        let mut holders = BTreeMap::new();
        for change in changes {
            match change {
                KeyChange::Claim(of, pid) if of == unit => holder = *pid,
                KeyChange::Commit(of, seq) if of == run => {
                    if *seq > events.len() || holders.keys().next_back() >= Some(seq) {
                        tally.find(format!("run {run}: commit {seq} was lost or written again"));
                    }
                    holders.insert(*seq, holder);
                }
                KeyChange::Claim(..) | KeyChange::Commit(..) => {}
            }
        }
        let mut driver = None;
        let events = (1..).zip(events);
        for (seq, event) in events.filter(|(_, e)| WORKER_EVENTS.iter().any(|t| e["type"] == *t)) {
            let holder = holders.range(..=seq).next_back().and_then(|(_, pid)| *pid);
            if event["type"] == "RunResumed" {
                tally.add("takeovers", driver.is_some().into());
                driver = event["pid"].as_u64();
            }
            driver = driver.or(holder);
            tally.add(CHECKED_APPENDS, 1);
            if holder.is_none() || holder != driver {
                tally.find(format!(
                    "run {run}: event {seq} is by {driver:?}, but {holder:?} had the claim"
                ));
                break;
            }
        }
    }
}

/// Each write of a worker comes while it holds the Lease, or within the settling time after.
pub(super) fn writes(audit: &[AuditRecord], tally: &mut StormTally) {
    let mut holder = None;
    let mut superseded = BTreeMap::new();
    for record in audit.iter().filter(|record| needs_lease(record)) {
        if let Some(pid) = new_holder(record) {
            superseded.extend(holder.replace(pid).map(|former| (former, record.at)));
            continue;
        }
        let Some(pid) = writer(record) else {
            tally.add("cluster writes of unknown origin", 1);
            continue;
        };
        tally.add(CHECKED_WRITES, 1);
        match superseded.get(&pid) {
            _ if holder == Some(pid) => {}
            Some(at) if record.at - *at <= SETTLING => tally.add("writes while settling", 1),
            since => tally.find(format!(
                "{pid} wrote without the Lease, which it lost at {since:?}: {record:?}"
            )),
        }
    }
}

/// Not what changes nothing, nor the namespace that the Lease lives in.
fn needs_lease(record: &AuditRecord) -> bool {
    let path = record.path.split('?').next().unwrap_or_default();
    let is_question = record.path.contains("dryRun=") || path.ends_with("reviews");
    record.code < 300 && !is_question && path != "/api/v1/namespaces"
}

#[test]
fn the_judge_finds_an_append_after_the_claim_has_passed_on() {
    let events = vec![
        json!({"type": "RunStarted", "cluster": "c"}),
        json!({"type": "RunResumed", "pid": 7}),
        json!({"type": "ActivityScheduled"}),
    ];
    let histories = PrintedHistories::from([("r".to_owned(), events)]);
    for (holder, findings) in [(Some(7), 0), (Some(8), 1), (None, 1)] {
        let changes = [
            KeyChange::Claim("c".to_owned(), Some(7)),
            KeyChange::Commit("r".to_owned(), 1),
            KeyChange::Claim("c".to_owned(), holder),
            KeyChange::Commit("r".to_owned(), 3),
        ];
        let mut tally = StormTally::default();
        appends(&changes, &histories, &mut tally);
        assert_eq!(tally.findings().len(), findings, "{holder:?}");
    }
}

#[test]
fn the_judge_finds_a_write_after_the_lease_has_passed_on() {
    let write = |pid: u32, minutes: i64, body: Value| AuditRecord {
        at: chrono::DateTime::UNIX_EPOCH + TimeDelta::minutes(minutes),
        who: format!("admin windlass pid/{pid}"),
        verb: "patch".to_owned(),
        path: "/apis/any".to_owned(),
        body,
        code: 200,
    };
    let take = |pid: u32| {
        let metadata = json!({"annotations": {"windlass.dev/pid": pid.to_string()}});
        write(pid, 0, json!({"metadata": metadata, "spec": {"leaseTransitions": pid}}))
    };
    for (pid, minutes, findings) in [(8, 31, 0), (7, 30, 0), (7, 31, 1), (9, 1, 1)] {
        let mut tally = StormTally::default();
        writes(&[take(7), take(8), write(pid, minutes, Value::Null)], &mut tally);
        assert_eq!(tally.findings().len(), findings, "{pid} after {minutes} min");
    }
}
