//! A fast path for a step's two events, which dominate long histories.
//!
//! Field names are matched as this build writes them, not parsed. Anything else falls back to
//! serde.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::event::Event;

/// Appends any event, with the bytes that serde would write.
pub(crate) fn write_event(out: &mut Vec<u8>, event: &Event) -> serde_json::Result<()> {
    if let Event::ActivityScheduled {
        command,
        activity,
        class,
        input,
        summary,
        site,
        approval: None,
    } = event
    {
        write(out, r#"{"ActivityScheduled":{"command":"#, command)?;
        write(out, r#","activity":"#, activity)?;
        write(out, r#","class":"#, class)?;
        write(out, r#","input":"#, input)?;
        write(out, r#","summary":"#, summary)?;
        write(out, r#","site":"#, site)?;
    } else if let Event::ActivityCompleted { command, attempt, output, evidence: None } = event {
        write(out, r#"{"ActivityCompleted":{"command":"#, command)?;
        write(out, r#","attempt":"#, attempt)?;
        write(out, r#","output":"#, output)?;
    } else {
        return serde_json::to_writer(out, event);
    }
    out.extend_from_slice(b"}}");
    Ok(())
}

#[inline]
fn write(out: &mut Vec<u8>, before: &str, value: &impl Serialize) -> serde_json::Result<()> {
    out.extend_from_slice(before.as_bytes());
    serde_json::to_writer(out, value)
}

/// The event, if it is one of the two and has no optional field.
pub(super) fn event(text: &str) -> Option<Event> {
    let mut rest = Rest(text);
    let event = if let Some(command) = rest.value(r#"{"ActivityScheduled":{"command":"#) {
        Event::ActivityScheduled {
            command,
            activity: rest.text(r#","activity":"#)?,
            class: rest.value(r#","class":"#)?,
            input: rest.value(r#","input":"#)?,
            summary: rest.text(r#","summary":"#)?,
            site: rest.text(r#","site":"#)?,
            approval: None,
        }
    } else {
        Event::ActivityCompleted {
            command: rest.value(r#"{"ActivityCompleted":{"command":"#)?,
            attempt: rest.value(r#","attempt":"#)?,
            output: rest.value(r#","output":"#)?,
            evidence: None,
        }
    };
    (rest.0 == "}}").then_some(event)
}

/// The unread input.
struct Rest<'a>(&'a str);

impl Rest<'_> {
    /// Like [`Rest::value`], but copies a string without escapes directly.
    #[inline]
    fn text(&mut self, before: &str) -> Option<String> {
        let inside = self.0.strip_prefix(before)?.strip_prefix('"')?;
        let (text, rest) =
            inside.split_at(inside.bytes().position(|byte| matches!(byte, b'"' | b'\\' | ..b' '))?);
        let Some(rest) = rest.strip_prefix('"') else {
            return self.value(before);
        };
        self.0 = rest;
        Some(text.to_owned())
    }

    /// Consumes exactly `before` and the following value, or nothing.
    #[inline]
    fn value<T: DeserializeOwned>(&mut self, before: &str) -> Option<T> {
        let text = self.0.strip_prefix(before)?;
        let mut values = serde_json::Deserializer::from_str(text).into_iter();
        let value = values.next()?.ok()?;
        self.0 = text.get(values.byte_offset()..)?;
        Some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{CommandId, Effect, Json};

    #[test]
    fn fast_path_round_trips_and_agrees_with_serde() {
        for value in ["7", "null", r#""a\"}}""#, r#"{"a":[1,{"summary":-2e3}]}"#] {
            let command = CommandId(10);
            let input = serde_json::from_str::<Json>(value).unwrap();
            let completed = Event::ActivityCompleted {
                command,
                attempt: 2,
                output: input.clone(),
                evidence: None,
            };
            let [activity, summary, site] = ["pay", "a \"b\"\n", "a.rs:1"].map(str::to_owned);
            let scheduled = Event::ActivityScheduled {
                command,
                activity,
                class: Effect::Once,
                input,
                summary,
                site,
                approval: None,
            };
            for written in [scheduled, completed] {
                let text = serde_json::to_string(&written).unwrap();
                let mut bytes = Vec::new();
                write_event(&mut bytes, &written).unwrap();
                assert_eq!(bytes, text.as_bytes());
                assert_eq!(event(&text), Some(written));
                for at in 0..text.len() {
                    for put in [
                        "",
                        " ",
                        "\n",
                        "0",
                        "\"",
                        "\\",
                        "}",
                        ",",
                        "é",
                        r#","evidence":"x""#,
                        r#","approval":"x""#,
                    ] {
                        for changed in
                            [at, at + 1].map(|on| [&text[..at], put, &text[on..]].concat())
                        {
                            assert!(
                                event(&changed).is_none_or(|read| serde_json::from_str(&changed)
                                    .ok()
                                    == Some(read)),
                                "{changed}"
                            );
                        }
                    }
                }
            }
        }
    }
}
