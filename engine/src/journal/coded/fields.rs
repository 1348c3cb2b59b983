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

/// Adds the `encode` fields of a variant to `$found`, in order. The match is exhaustive and has no
/// `..`, so a new variant or field does not compile until it is classified.
macro_rules! classify {
    (
        $value:ident: $kind:ident => $found:expr;
        $($variant:ident: encode [$($coded:ident),*] clear [$($clear:ident),*];)*
    ) => {
        match $value {
            $($kind::$variant { $($coded,)* $($clear: _,)* } => { $($coded.add_to($found);)* })*
        }
    };
}

/// The fields to encode.
pub(super) fn fields(event: &mut Event) -> Vec<CodedField<'_>> {
    let mut found = Vec::new();
    classify! {
        event: Event => &mut found;
        RunStarted: encode [input, by] clear [workflow, revision, build, cluster];
        ActivityScheduled: encode [input, summary] clear [command, activity, class, site, approval];
        SignalReceived: encode [payload, by] clear [signal];
        ChangeHeld: encode [prior, text] clear [command, key];
        RunAdopted: encode [from, by, reason] clear [host];
        ActivityCompleted: encode [output, evidence] clear [command, attempt];
        ActivityRetryScheduled: encode [error] clear [command, attempt, due_at];
        ActivityFailed: encode [error] clear [command, attempt];
        ActivityInDoubt: encode [reason] clear [command, attempt];
        ActivityProbed: encode [evidence] clear [command, attempt, verdict];
        GateOpened: encode [text] clear [command, gate, site];
        RunFailed: encode [error] clear [];
        RunCancelled: encode [error] clear [];
        TimerStarted: encode [why] clear [command, due_at, site];
        // A digest would confirm a guess at the text.
        GateApproved: encode [by, reason, seen, plan] clear [gate, in_advance];
        GateRejected: encode [by, reason] clear [gate];
        CancelRequested: encode [by, reason] clear [];
        RunUnparked: encode [by, reason] clear [];
        RunUnpaused: encode [by, reason] clear [];
        RunPaused: encode [by, reason] clear [];
        RetryRequested: encode [by, reason] clear [command];
        TimeoutChanged: encode [by, reason] clear [command, seconds];
        NoteAdded: encode [by, text] clear [];
        StepSkipped: encode [output, by, reason] clear [command];
        StepMarkedDone: encode [output, evidence, by, reason] clear [command];
        RunCompleted: encode [output] clear [];
        RunParked: encode [why] clear [];
        RunResumed: encode [] clear [incarnation, build, host, pid, epoch];
        ActivityStarted: encode [] clear [command, attempt];
        TimerFired: encode [] clear [command];
        SignalAwaited: encode [] clear [command, signal, site];
        CommandCancelled: encode [] clear [command, target];
        PatchMarked: encode [] clear [command, patch];
        ChangeGivenBack: encode [] clear [command, key];
    }
    found
}

/// A type that holds an application's data.
trait Encodable {
    fn add_to<'a>(&'a mut self, found: &mut Vec<CodedField<'a>>);
}

impl Encodable for String {
    fn add_to<'a>(&'a mut self, found: &mut Vec<CodedField<'a>>) {
        found.push(Text(self));
    }
}

impl Encodable for Option<String> {
    fn add_to<'a>(&'a mut self, found: &mut Vec<CodedField<'a>>) {
        found.extend(self.as_mut().map(Text));
    }
}

impl Encodable for Json {
    fn add_to<'a>(&'a mut self, found: &mut Vec<CodedField<'a>>) {
        found.push(Value(self));
    }
}

impl Encodable for ActivityError {
    fn add_to<'a>(&'a mut self, found: &mut Vec<CodedField<'a>>) {
        let Self { message, kind: _, code: _, retry_after_seconds: _ } = self;
        found.push(Text(message));
    }
}

impl Encodable for ParkReason {
    fn add_to<'a>(&'a mut self, found: &mut Vec<CodedField<'a>>) {
        classify! {
            self: Self => found;
            RetriesExhausted: encode [summary, error] clear [command, attempts];
            InDoubt: encode [summary, evidence] clear [command];
            Nondeterminism: encode [message] clear [];
            Unsupported: encode [message] clear [];
        }
    }
}
