//! Events of waits and failures, for the histories of [`scene`](super::scene).

use serde_json::{Value, json};

use super::scene::minute;

pub(crate) fn gate(command: u32, name: &str) -> Value {
    json!({"GateOpened": {"command": command, "gate": name, "text": "Go?", "site": "a.rs:2"}})
}

pub(crate) fn approved(name: &str) -> Value {
    json!({"GateApproved": {"gate": name, "by": "ben"}})
}

pub(crate) fn timer(command: u32, why: &str, due: u64) -> Value {
    json!({"TimerStarted": {"command": command, "due_at": minute(due), "why": why, "site": ""}})
}

pub(crate) fn retry(command: u32, attempt: u32, message: &str, due: u64) -> Value {
    let error = json!({"kind": "transient", "code": "refused", "message": message});
    json!({"ActivityRetryScheduled": {"command": command, "attempt": attempt, "error": error,
        "due_at": minute(due)}})
}

pub(crate) fn resumed() -> Value {
    json!({"RunResumed": {"incarnation": 1, "build": "b", "host": "bastion", "pid": 7}})
}
