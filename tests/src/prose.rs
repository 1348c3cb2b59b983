//! Finds prose in the activity inputs that replay compares.
//!
//! If a workflow puts its own words into such an input, rewording them stops open runs from
//! replaying. A text that the workflow only copies is safe, whoever wrote it: at replay it comes
//! from the history again. So each compared text with a space in it must also occur in what the
//! workflow has received before: its input, a result, a signal or a decision. That allows commands,
//! manifests and the findings of earlier steps without a list of exceptions.
//!
//! [`TestCluster`](crate::TestCluster) checks each run that it drives, and the test of the recorded
//! histories checks those.

use std::collections::BTreeSet;

use serde_json::{Map, Value};
use windlass_activities::card::Card;
use windlass_activities::fleet::PauseChild;
use windlass_engine::{Activity as _, Event, Record};
use windlass_history::run::plan_signal::PLAN_SIGNAL;

/// Fails if rewording a message could break the replay of this history. `run` names it.
pub fn assert_no_compared_prose(run: &str, history: &[Record]) {
    let found = compared_prose(history);
    assert!(
        found.is_empty(),
        "{run}: replay compares text that the workflow wrote, so rewording it would break open \
         runs. If only people read the text, add its path to the activity's DISPLAY_FIELDS. \
         Otherwise, pass a name or a type.\n{}",
        found.join("\n")
    );
}

/// One line for each compared text that the workflow wrote, with its activity and its path.
pub fn compared_prose(history: &[Record]) -> Vec<String> {
    let mut found = BTreeSet::new();
    let mut copied = BTreeSet::new();
    for (index, record) in history.iter().enumerate() {
        let Event::ActivityScheduled { activity, input, .. } = &record.event else {
            continue;
        };
        // Most inputs have no space at all, and need not be parsed.
        if !input.as_str().contains(' ') {
            continue;
        }
        visit_texts(&input.to_value_without(display_fields(activity)), "", &mut |path, text| {
            if !text.contains(' ') || copied.contains(text) {
                return;
            }
            if was_received(text, &history[..index]) {
                copied.insert(text.to_owned());
            } else {
                found.insert(format!("activity {activity}, path {path}: {text:?}"));
            }
        });
    }
    found.into_iter().collect()
}

fn display_fields(activity: &str) -> &'static [&'static str] {
    // The activities of fleets have no cards.
    if activity == PauseChild::NAME.as_str() {
        return PauseChild::DISPLAY_FIELDS;
    }
    windlass_workflows::cards().get(activity).map_or(&[], Card::display_fields)
}

/// Visits each string and each key of a map, with its path in the form of `DISPLAY_FIELDS`.
fn visit_texts(value: &Value, path: &str, visit: &mut dyn FnMut(&str, &str)) {
    match value {
        Value::String(text) => visit(path, text),
        Value::Array(items) => {
            for item in items {
                visit_texts(item, path, visit);
            }
        }
        Value::Object(fields) => {
            for (name, field) in fields {
                visit(path, name);
                if name != "object" || !is_finding_key(fields) {
                    let dot = if path.is_empty() { "" } else { "." };
                    visit_texts(field, &format!("{path}{dot}{name}"), visit);
                }
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// The `object` of a `FindingKey` is a stored identifier that contains a space: `node worker-0`.
fn is_finding_key(fields: &Map<String, Value>) -> bool {
    fields.contains_key("check") && fields.contains_key("symptom")
}

/// Whether the whole text is a string in an event that the workflow has received.
fn was_received(text: &str, earlier: &[Record]) -> bool {
    let quoted = Value::from(text).to_string();
    // The plan and the observations repeat the workflow's own words, and are only for people.
    let is_received = |event: &&Event| {
        event.asked().is_none()
            && !event.is_observation()
            && !matches!(event, Event::SignalReceived { signal, .. } if signal == PLAN_SIGNAL)
    };
    let mut received = earlier.iter().rev().map(|record| &record.event).filter(is_received);
    received.any(|event| serde_json::to_string(event).expect("events are JSON").contains(&quoted))
}
