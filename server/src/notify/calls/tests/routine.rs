//! Routine events in an update with windows from 22:00 to 02:00, and the calls that each sends.

use std::ops::Range;

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_engine::{CommandId, Progress, Timestamp};
use windlass_history::run::needs::NotifyEvent;
use windlass_workflows::{UNASKED_SIGNAL, WINDOW_SIGNAL};

use super::stage::{RunStage, daily, finding, minutes};
use crate::notify::calls::{CallLog, RunNeeds, decide};
use crate::notify::policy::CallPolicy;

/// The event; what the cluster does; the calls, without `resolved`. Times are on Tuesday or in the
/// night that follows it, and `+` is a day later.
///
/// `ask` and `firm` are findings of a check, with the time at which a recheck first sees them if no
/// watch does. `blips` last two minutes in every 20. An event that leaves the history as it is has
/// no cause here, so those rows show only that the nights themselves call no one.
const HARMLESS: &str = "
roll-outs exhaust a PDB by day | ask budgets 11:00-11:10; ask budgets 15:00-15:12 |
the same as a window opens     | ask budgets 21:58-22:06 |
a finding after a window       | ask operators 03:00-05:00 |
a sloppy PDB on two days       | ask budgets 10:00-15:00; ask budgets +10:00-+15:00 | 10:20 gate, +10:20 gate
the pruner fails at midnight   | |
an API server revision         | firm operators 21:50-22:15 |
certificates rotate            | firm operators 13:00-13:12 |
operators update themselves    | ask operators 14:00-14:06 |
a MachineConfig is reverted    | gate 11:00-12:00; unasked 11:02; unasked 11:10; unasked 12:02; unasked 12:10 | 11:00 gate, 15:00 interference
a new, empty pool              | |
a worker is off for repair     | unasked 10:02; firm nodes 10:00-13:00; ask operators 10:12-13:00 | 10:02 interference
daylight saving                | |
the VPN drops twice            | away 11:00-11:25; away 23:00-23:25; blind 23:00-23:25 | 11:05 blocked, 23:05 blocked
a new login each day           | away 09:00-09:02; away +09:00-+09:02 |
an operator flaps for a day    | blips operators 08:00-+08:00 |
tenants scale to zero          | |
CI fills the cluster by day    | ask capacity 14:00-14:15 |
a finding as a window opens    | ask operators 21:55-22:10; ask budgets 00:00-00:10 |
the update service is away     | |
a new health check and taints  | |
";

/// The same for the events that should stop the run, with the first call of release 0.6.
const STOPS: &str = "
a control-plane node dies | firm nodes 17:00-+07:00 | 17:20 blocked, 21:00 blocked | 17:40
Upgradeable=False         | firm upgradeable 12:00-+07:00 15:39 | 15:59 blocked, 21:00 blocked | 15:59
a pool is unpaused        | undone 12:00 | 12:00 interference | 12:00
two PDBs for one pod      | ask evictable 12:00-16:00 14:01 | 14:21 gate | 14:21
updated nodes go NotReady | ask nodes 22:30-+09:00; ask nodes 22:40-+09:00; ask operators 22:45-+09:00 | 22:35 gate, 23:05 gate, +08:00 gate | 22:53
a critical alert          | alert 21:00-22:01 | 21:00 warning | 22:00
ingress is unavailable    | ask operators 23:00-01:00 | 23:05 gate | 23:05
a patch update by hand    | undone 12:00; firm version 12:00-13:30; unasked 13:00 | 12:00 interference, 16:00 interference | 12:00
";

/// What a wait reports while it is cut off.
const BLIND: &str = "!! the API server does not answer";

const DAY: u64 = 24 * 60;

/// Minutes since Tuesday 00:00. Hours before 07:00 are in the night that follows.
fn minute_of(time: &str) -> u64 {
    let (hours, rest) = time.trim_start_matches('+').split_once(':').unwrap();
    let (hours, rest): (u64, u64) = (hours.parse().unwrap(), rest.parse().unwrap());
    hours * 60 + rest + DAY * u64::from(hours < 7) + DAY * u64::from(time.starts_with('+'))
}

fn at(minute: u64) -> Timestamp {
    let tuesday: DateTime<Utc> = "2026-03-03T00:00:00Z".parse().unwrap();
    Timestamp::from(tuesday).plus(minutes(minute))
}

struct RoutineCause<'a> {
    kind: &'a str,
    check: &'a str,
    span: Range<u64>,
    seen_at: Option<u64>,
}

fn causes(script: &str) -> Vec<RoutineCause<'_>> {
    let mut causes = Vec::new();
    for line in script.split(';').filter(|it| !it.trim().is_empty()) {
        let (words, times): (Vec<_>, Vec<_>) =
            line.split_whitespace().partition(|it| !it.contains(':'));
        let (from, to) = times[0].split_once('-').unwrap_or((times[0], times[0]));
        causes.push(RoutineCause {
            kind: words[0],
            check: words.get(1).unwrap_or(&""),
            span: minute_of(from)..minute_of(to),
            seen_at: times.get(1).map(|it| minute_of(it)),
        });
    }
    causes
}

/// What a recheck reports. By day, it leaves out what is not 20 minutes old.
fn findings(causes: &[RoutineCause<'_>], minute: u64, is_night: bool) -> Vec<Value> {
    let mut found = Vec::new();
    for (index, cause) in causes.iter().enumerate() {
        let since = match cause.kind {
            "ask" | "firm" => cause.seen_at.unwrap_or(cause.span.start),
            "blips" if minute % 20 < 2 => minute - minute % 20,
            _ => continue,
        };
        if cause.span.contains(&minute) && minute >= since + if is_night { 0 } else { 20 } {
            let kind = if cause.check == "nodes" { "node" } else { "thing" };
            let object = format!("{kind} {index}");
            found.push(finding(cause.check, &object, cause.kind == "firm", at(since)));
        }
    }
    found
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Doing {
    AwaitingWindow,
    AwaitingHealth,
    Working,
}

/// Plays from Tuesday 07:00 to Wednesday 20:00. The run works at night, unless a finding holds it.
fn calls(script: &str) -> Vec<(u64, NotifyEvent)> {
    let causes = causes(script);
    let mut stage = RunStage::new(Some(daily("22:00-02:00 UTC")), at(7 * 60));
    let (mut log, mut made) = (CallLog::default(), Vec::new());
    let (mut open, mut gate) = (None, 0);
    for minute in 7 * 60..DAY + 20 * 60 {
        stage.now = at(minute);
        let is_night = (22 * 60..DAY + 100).contains(&minute);
        let found = findings(&causes, minute, is_night);
        let doing = match (is_night, found.is_empty()) {
            (false, _) => Doing::AwaitingWindow,
            (true, false) => Doing::AwaitingHealth,
            (true, true) => Doing::Working,
        };
        if let Some((_, command)) = open.take_if(|(before, _)| *before != doing) {
            stage.cancel(command);
        }
        let (_, command) = *open.get_or_insert_with(|| match doing {
            Doing::AwaitingWindow => {
                stage.find_window(minutes(21));
                (doing, stage.await_signal(WINDOW_SIGNAL))
            }
            Doing::AwaitingHealth => (doing, stage.begin("check-health", &json!({}))),
            Doing::Working => {
                let step = stage.begin("find-rollout", &json!({}));
                stage.end(step, &Value::Null);
                (doing, stage.begin("await-round", &json!({})))
            }
        });
        let lasts = |kind| causes.iter().any(|it| it.kind == kind && it.span.contains(&minute));
        let alert =
            lasts("alert").then(|| json!({"subject": "etcd", "text": "etcd has no leader"}));
        stage.report(&found, alert.as_slice());
        let obstacle = lasts("away").then(|| "no route".to_owned());
        stage.run.on_obstacle(obstacle, stage.now);
        for cause in &causes {
            match (cause.kind, minute == cause.span.start) {
                ("gate", true) => {
                    gate = stage.open_planned_gate("release-pool-worker", minutes(21));
                }
                ("gate", false) if minute == cause.span.end => stage.cancel(gate),
                ("unasked", true) => stage.interfere(UNASKED_SIGNAL, "a node drained"),
                ("undone", true) => stage.interfere("pool/worker/paused", "it was unpaused"),
                ("blind", true) => stage.run.on_progress(&Progress {
                    run: stage.run.view.state.run,
                    command: CommandId(command),
                    text: BLIND.to_owned(),
                    at: stage.now,
                    details: None,
                }),
                ("blind", false) if minute == cause.span.end => stage.run.progress.clear(),
                _ => {}
            }
        }
        // Polling takes most of this test's time. Without a cause, only held calls become due.
        let is_near = |it: &RoutineCause<'_>| (it.span.start..=it.span.end).contains(&minute);
        if minute % 20 != 0 && !causes.iter().any(is_near) {
            continue;
        }
        let needs = RunNeeds::of(&stage.run, stage.now);
        let (calls, after) = decide(CallPolicy::default(), |_| true, &log, &needs);
        log = after;
        made.extend(calls.iter().map(|call| (minute, call.event)));
    }
    made.retain(|(_, event)| *event != NotifyEvent::Resolved);
    made
}

/// Checks the calls of each row, and returns its cells with the minutes of those calls.
fn check(table: &str) -> Vec<(Vec<&str>, Vec<u64>)> {
    let (mut rows, mut wrong) = (Vec::new(), Vec::new());
    for line in table.trim().lines() {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let made = calls(cells[1]);
        let seen = made.iter().map(|(minute, event)| (*minute, event.as_str())).collect::<Vec<_>>();
        let expected = cells[2].split(", ").filter_map(|it| it.split_once(' '));
        if seen != expected.map(|(time, event)| (minute_of(time), event)).collect::<Vec<_>>() {
            let shown = seen.iter().map(|(minute, event)| format!("{} {event}", at(*minute)));
            wrong.push((cells[0], shown.collect::<Vec<_>>()));
        }
        rows.push((cells, seen.into_iter().map(|(minute, _)| minute).collect()));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
    rows
}

#[test]
fn twenty_harmless_events_send_few_calls_and_one_at_night() {
    let rows = check(HARMLESS);
    let calls: Vec<u64> = rows.iter().flat_map(|(_, calls)| calls.clone()).collect();
    let at_night = calls.iter().filter(|it| !(7..22).contains(&(*it % DAY / 60)));
    assert_eq!((rows.len(), calls.len(), at_night.count()), (20, 7, 1));
}

#[test]
fn no_stop_calls_later_than_in_the_last_release() {
    let rows = check(STOPS);
    assert_eq!(rows.len(), 8);
    for (cells, calls) in rows {
        assert!(calls[0] <= minute_of(cells[3]), "{}", cells[0]);
    }
}
