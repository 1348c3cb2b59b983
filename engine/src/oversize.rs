//! Substitutes for values that are too large for the journal.

use serde_json::Value;

use crate::activity::ActivityError;
use crate::event::Event;
use crate::journal::MAX_PAYLOAD_BYTES;
use crate::json::Json;

/// The only field of a [`placeholder`].
const FIELD: &str = "engine/too-large";

/// Characters kept per text when an event is shortened.
const KEPT_CHARACTERS: usize = 16 << 10;

pub(crate) fn error(what: &str) -> ActivityError {
    let limit = MAX_PAYLOAD_BYTES >> 20;
    let message = format!(
        "{what} does not fit an event of {limit} MiB; store it elsewhere and pass a reference"
    );
    ActivityError::permanent(ActivityError::TOO_LARGE, message)
}

/// The final event of a run whose result is too large.
pub(crate) fn run_failed() -> Event {
    Event::RunFailed {
        error: error("the workflow's result, or the input that it continues with,").message,
    }
}

/// Replaces a step's input, so that a replay can still compare it.
pub(crate) fn placeholder(input: &Json) -> Json {
    Json::field(FIELD, &blake3::hash(input.as_str().as_bytes()).to_hex())
}

pub(crate) fn is_placeholder(input: &Json) -> bool {
    input.as_str().strip_prefix("{\"").is_some_and(|rest| rest.starts_with(FIELD))
}

/// A smaller replacement for an oversized event; `None` if a replay would need the omitted data.
#[expect(clippy::wildcard_enum_match_arm, reason = "the other events have only texts for people")]
pub(crate) fn substitute(mut event: Event, fits: impl Fn(&Event) -> bool) -> Option<Event> {
    match &mut event {
        Event::ActivityScheduled { summary: text, .. }
        | Event::ActivityCompleted { evidence: Some(text), .. }
        | Event::GateOpened { text, .. }
        | Event::TimerStarted { why: Some(text), .. }
        | Event::ChangeHeld { text, .. } => shorten(text),
        _ => {}
    }
    if fits(&event) {
        return Some(event);
    }
    match &mut event {
        Event::ActivityScheduled { input, .. } => *input = placeholder(input),
        &mut Event::ActivityCompleted { command, attempt, .. } => {
            event = Event::ActivityFailed {
                command,
                attempt,
                error: error("the step was carried out, but its result"),
            };
        }
        Event::RunCompleted { .. } => event = run_failed(),
        command if command.asked().is_some() => return None,
        _ => {
            let mut tree = serde_json::to_value(&event).ok()?;
            shorten_all(&mut tree);
            event = serde_json::from_str(&tree.to_string()).ok()?;
        }
    }
    Some(event).filter(fits)
}

fn shorten(text: &mut String) {
    if let Some((end, _)) = text.char_indices().nth(KEPT_CHARACTERS) {
        text.replace_range(end.., "… (shortened)");
    }
}

fn shorten_all(tree: &mut Value) {
    match tree {
        Value::String(text) => shorten(text),
        Value::Object(fields) => fields.values_mut().for_each(shorten_all),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) => {}
    }
}

/// Whether it is one of a step's two events, and so far below the limit that no codec would take it
/// there. Measuring it would cost as much as writing it.
pub(crate) fn is_small_step(event: &Event) -> bool {
    const SMALL_BYTES: usize = 1 << 10;
    if let Event::ActivityScheduled { activity, input, summary, site, approval: None, .. } = event {
        return activity.len() + input.as_str().len() + summary.len() + site.len() <= SMALL_BYTES;
    }
    matches!(event, Event::ActivityCompleted { output, evidence: None, .. }
        if output.as_str().len() <= SMALL_BYTES)
}
