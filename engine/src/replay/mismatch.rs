//! Compares recorded commands with the code's, and explains differences.

use std::fmt;

use crate::event::Event;
use crate::oversize;
use crate::replay::ReplayMachine;
use crate::replay::command::{CommandKind, WorkflowCommand};
use crate::state::OpenRun;

/// Begins the advice in the message of a [`Mismatch`], or of a run that is parked because of its
/// code. Journals store these messages, so the mark never changes.
pub const ADVICE_MARK: &str = "\n  next:";

/// Why a history does not match the code. The text is ready to print.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Mismatch {
    /// `true` if the commands differ; `false` if this binary can't drive the run at all.
    pub nondeterminism: bool,
    /// The recorded and issued commands, the field, both source locations, and advice.
    pub message: String,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Mismatch {}

/// The two differing sides, one line each.
pub(crate) struct Deviation {
    pub(crate) recorded: String,
    pub(crate) asked: String,
    pub(crate) differs: String,
}

impl Mismatch {
    /// This binary can't replay the run, whatever it records.
    pub(crate) fn unsupported(message: String) -> Self {
        Self { nondeterminism: false, message }
    }

    /// The code's command differs from event `seq`, which `build` recorded.
    pub(crate) fn deviates(
        machine: &ReplayMachine,
        seq: u64,
        build: &str,
        found: &Deviation,
    ) -> Self {
        let OpenRun { run, workflow, revision, .. } = &machine.state;
        let resume = machine.program.resume(*run);
        let Deviation { recorded, asked, differs } = found;
        let message = format!(
            "run {run:#} ({workflow}, revision {revision}): this build of the workflow no longer \
             matches event {seq} of the history\n  recorded: {recorded}\n  now:      {asked}\n  \
             differs:  {differs}{ADVICE_MARK}     {resume} with build {build}, which recorded it; \
             or guard the change with ctx.patched(\"…\") and resume with that"
        );
        Self { nondeterminism: true, message }
    }

    /// The same code issued different commands for the same events.
    pub(crate) fn nondeterministic(
        machine: &ReplayMachine,
        seq: u64,
        first: &str,
        again: &str,
        differs: &str,
    ) -> Self {
        let OpenRun { run, workflow, revision, .. } = &machine.state;
        let resume = machine.program.resume(*run);
        let message = format!(
            "run {run:#} ({workflow}, revision {revision}): two replays of the workflow differ \
             after event {seq}\n  first:    {first}\n  second:   {again}\n  differs:  \
             {differs}{ADVICE_MARK}     make the workflow deterministic (no clocks, random \
             numbers, statics or order of a HashMap), then {resume} with that build"
        );
        Self { nondeterminism: true, message }
    }
}

/// The first field in which two commands differ.
pub(crate) struct FieldDifference {
    name: String,
    left: String,
    right: String,
}

impl FieldDifference {
    /// Describes the difference, using the given labels for the two sides.
    pub(crate) fn describe(&self, left: &str, right: &str) -> String {
        format!("{}: {left} {}, {right} {}", self.name, self.left, self.right)
    }
}

/// `None` if the command is the one that the event records: kind, name and input.
pub(crate) fn compare(event: &Event, command: &WorkflowCommand) -> Option<FieldDifference> {
    match (event, &command.kind) {
        (Event::ActivityScheduled { activity, input, class, .. }, CommandKind::Activity(asked)) => {
            let input = || {
                let difference = input
                    .first_difference_except(&asked.input, asked.display_fields)
                    .filter(|_| *input != oversize::placeholder(&asked.input))?;
                let name = if difference.path.is_empty() {
                    "input".to_owned()
                } else {
                    format!("input.{}", difference.path)
                };
                Some(FieldDifference { name, left: difference.left, right: difference.right })
            };
            differing("name", activity.as_str(), asked.name)
                .or_else(|| differing("effect class", class, &asked.class))
                .or_else(input)
        }
        (Event::TimerStarted { due_at, .. }, CommandKind::Timer { due_at: asked, .. }) => {
            differing("due_at", due_at, asked)
        }
        (Event::SignalAwaited { signal, .. }, CommandKind::Signal { name }) => {
            differing("name", signal, name)
        }
        (Event::GateOpened { gate, .. }, CommandKind::Gate { name, .. }) => {
            differing("name", gate, name)
        }
        (Event::CommandCancelled { target, .. }, CommandKind::Cancel { target: asked }) => {
            differing("target", target, asked)
        }
        (Event::PatchMarked { patch, .. }, CommandKind::Patch { name }) => {
            differing("name", patch, name)
        }
        (
            Event::ChangeHeld { key, prior, .. },
            CommandKind::Hold { key: asked, prior: now, .. },
        ) => differing("key", key, asked).or_else(|| differing("prior", prior, now)),
        (Event::ChangeGivenBack { key, .. }, CommandKind::GiveBack { key: asked }) => {
            differing("key", key, asked)
        }
        _ => differing("kind", kind_of(event), command.kind.label().0),
    }
}

fn differing<T: PartialEq + fmt::Display + ?Sized>(
    name: &str,
    left: &T,
    right: &T,
) -> Option<FieldDifference> {
    (left != right).then(|| FieldDifference {
        name: name.to_owned(),
        left: left.to_string(),
        right: right.to_string(),
    })
}

/// The kind of a recorded command, matching [`CommandKind::label`].
#[expect(clippy::wildcard_enum_match_arm, reason = "the other events are not commands")]
pub(crate) fn kind_of(event: &Event) -> &'static str {
    match event {
        Event::ActivityScheduled { .. } => "activity",
        Event::TimerStarted { .. } => "timer",
        Event::SignalAwaited { .. } => "signal",
        Event::GateOpened { .. } => "gate",
        Event::CommandCancelled { .. } => "cancellation",
        Event::PatchMarked { .. } => "patch marker",
        Event::ChangeHeld { .. } => "hold",
        Event::ChangeGivenBack { .. } => "revert",
        _ => "not a command",
    }
}
