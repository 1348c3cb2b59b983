//! A freeze or an ending login holds a run until a person acts. No person acts in a dry run.

use serde::Serialize;
use windlass_engine::{Event, Json, Record};

use crate::login::{LOGIN_SIGNAL, LoginEnd};
use crate::stops::{Freezes, STOPS_SIGNAL};

/// Continues a copy of a history as if the freezes were lifted, and the login renewed.
pub(super) fn lift_waits(history: &mut Vec<Record>) {
    replace(history, STOPS_SIGNAL, &Freezes::default());
    replace(history, LOGIN_SIGNAL, &LoginEnd { ends: None });
}

/// The newest signal of a name holds.
fn replace(history: &mut Vec<Record>, name: &str, payload: &impl Serialize) {
    let is_it =
        |it: &Record| matches!(&it.event, Event::SignalReceived { signal, .. } if signal == name);
    let Some(last) = history.last().filter(|_| history.iter().any(is_it)) else {
        return;
    };
    let record = Record {
        global: last.global + 1,
        seq: last.seq + 1,
        event: Event::SignalReceived {
            signal: name.to_owned(),
            payload: Json::of(payload).expect("it is plain data"),
            by: String::new(),
        },
        ..*last
    };
    history.push(record);
}
