//! Which fields of an event hold an application's data.

use self::CodedField::{Text, Value};
use crate::activity::ActivityError;
use crate::event::{Event, ParkReason};
use crate::json::Json;

/// A field that is encoded.
pub(super) enum CodedField<'a> {
    Text(&'a mut String),
    Value(&'a mut Json),
}

/// The fields to encode. No pattern uses `..`, so a new field does not compile until it is
/// classified.
pub(super) fn fields(event: &mut Event) -> Vec<CodedField<'_>> {
    match event {
        Event::RunStarted {
            input: value,
            by: text,
            workflow: _,
            revision: _,
            build: _,
            cluster: _,
        }
        | Event::ActivityScheduled {
            input: value,
            summary: text,
            command: _,
            activity: _,
            class: _,
            site: _,
            approval: _,
        }
        | Event::SignalReceived {
            payload: value,
            by: text,
            signal: _,
        }
        | Event::ChangeHeld {
            prior: value,
            text,
            command: _,
            key: _,
        } => vec![Value(value), Text(text)],
        Event::RunAdopted {
            from,
            by,
            reason,
            host: _,
        } => with([Text(from), Text(by)], [reason]),
        Event::ActivityCompleted {
            output,
            evidence,
            command: _,
            attempt: _,
        } => with([Value(output)], [evidence]),
        Event::ActivityRetryScheduled {
            error,
            command: _,
            attempt: _,
            due_at: _,
        }
        | Event::ActivityFailed {
            error,
            command: _,
            attempt: _,
        } => vec![message_of(error)],
        Event::ActivityInDoubt {
            reason: text,
            command: _,
            attempt: _,
        }
        | Event::ActivityProbed {
            evidence: text,
            command: _,
            attempt: _,
            verdict: _,
        }
        | Event::GateOpened {
            text,
            command: _,
            gate: _,
            site: _,
        }
        | Event::RunFailed { error: text }
        | Event::RunCancelled { error: text } => vec![Text(text)],
        Event::TimerStarted {
            why,
            command: _,
            due_at: _,
            site: _,
        } => with([], [why]),
        // A digest would confirm a guess at the text.
        Event::GateApproved {
            by,
            reason,
            seen,
            plan,
            gate: _,
            in_advance: _,
        } => with([Text(by)], [reason, seen, plan]),
        Event::GateRejected {
            by,
            reason,
            gate: _,
        }
        | Event::CancelRequested { by, reason }
        | Event::RunUnparked { by, reason }
        | Event::RunUnpaused { by, reason } => with([Text(by)], [reason]),
        Event::RunPaused { by, reason: text }
        | Event::RetryRequested {
            by,
            reason: text,
            command: _,
        }
        | Event::TimeoutChanged {
            by,
            reason: text,
            command: _,
            seconds: _,
        }
        | Event::NoteAdded { by, text } => vec![Text(by), Text(text)],
        Event::StepSkipped {
            output,
            by,
            reason,
            command: _,
        } => vec![Value(output), Text(by), Text(reason)],
        Event::StepMarkedDone {
            output,
            evidence,
            by,
            reason,
            command: _,
        } => {
            vec![Value(output), Text(evidence), Text(by), Text(reason)]
        }
        Event::RunCompleted { output } => vec![Value(output)],
        Event::RunParked { why } => match why {
            ParkReason::RetriesExhausted {
                summary,
                error,
                command: _,
                attempts: _,
            } => vec![Text(summary), message_of(error)],
            ParkReason::InDoubt {
                summary,
                evidence,
                command: _,
            } => vec![Text(summary), Text(evidence)],
            ParkReason::Nondeterminism { message } | ParkReason::Unsupported { message } => {
                vec![Text(message)]
            }
        },
        Event::RunResumed {
            incarnation: _,
            build: _,
            host: _,
            pid: _,
            epoch: _,
        }
        | Event::ActivityStarted {
            command: _,
            attempt: _,
        }
        | Event::TimerFired { command: _ }
        | Event::SignalAwaited {
            command: _,
            signal: _,
            site: _,
        }
        | Event::CommandCancelled {
            command: _,
            target: _,
        }
        | Event::PatchMarked {
            command: _,
            patch: _,
        }
        | Event::ChangeGivenBack { command: _, key: _ } => Vec::new(),
    }
}

fn message_of(error: &mut ActivityError) -> CodedField<'_> {
    let ActivityError {
        message,
        kind: _,
        code: _,
        retry_after_seconds: _,
    } = error;
    Text(message)
}

fn with<'a, const N: usize, const M: usize>(
    always: [CodedField<'a>; N],
    optional: [&'a mut Option<String>; M],
) -> Vec<CodedField<'a>> {
    always
        .into_iter()
        .chain(optional.into_iter().flatten().map(Text))
        .collect()
}
