//! A stop in words, and as JSON.

use chrono::{DateTime, Utc};
use serde_json::{Value, json};
use windlass_cluster::lease::{Stop, StopKind};

use crate::run::told::Told;

/// One line, which is the same on every machine.
pub fn describe(stop: &Stop) -> String {
    let Stop { id, by, reason, .. } = stop;
    let time = |word: &str, at: Option<DateTime<Utc>>| {
        at.map(|at| format!(" {word} {}", at.format("%Y-%m-%d %H:%M UTC")))
    };
    let run = stop.run.map_or_default(|run| format!("{run:#}"));
    let at = time("at", stop.since).unwrap_or_default();
    match stop.kind {
        StopKind::Freeze => {
            let from = time("from", stop.since).unwrap_or_default();
            let until = time("until", stop.until).unwrap_or(" until it is lifted".to_owned());
            format!("frozen by {by}{from}{until}: {reason} (stop {id})")
        }
        StopKind::Pause => format!("run {run} was paused by {by}{at}: {reason} (stop {id})"),
        StopKind::Cancel => format!("run {run} was cancelled by {by}{at}: {reason}"),
        StopKind::Reject => format!("run {run} was rejected by {by}{at}: {reason}"),
        StopKind::Rollback => format!("run {run} of {by} began a rollback{at}: {reason}"),
    }
}

/// A pause that holds the next run with its goal, and how to lift it.
pub fn describe_lasting(pause: &Stop) -> String {
    format!(
        "{}; it holds the next run of this work too, unless you lift it first: windlass freeze \
         --lift {}",
        describe(pause),
        pause.id
    )
}

/// A public contract.
pub fn object(stop: &Stop) -> Value {
    json!({
        "id": stop.id,
        "kind": stop.kind,
        "by": stop.by,
        "reason": stop.reason,
        "since": stop.since,
        "until": stop.until,
        "run": stop.run,
        "goal": stop.goal,
    })
}

/// For a history.
pub(crate) fn told_line(told: &Told) -> String {
    let lifted = told.lifted.iter().map(|lift| format!("stop {lift}"));
    let mut parts: Vec<String> = lifted.collect();
    parts.extend(told.stops().map(describe));
    if told.stops().next().is_none() {
        parts.push("no other freeze or pause".to_owned());
    }
    parts.join("; ")
}
