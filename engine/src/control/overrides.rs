//! Operator overrides: validates each against the run's state and builds its event.

use crate::activity::Effect;
use crate::control::{DecisionContext, Refusal, Request};
use crate::event::Event;
use crate::ids::{CommandId, RunId};
use crate::json::Json;
use crate::state::{OpenActivity, OpenCommand, OpenRun, Phase};

/// Limit for reasons, notes and evidence. Longer text belongs in a file; journal records are
/// limited too.
const MAX_TEXT: usize = 16 * 1024;

/// Maximum attempt timeout; longer than any procedure's wait.
const MAX_TIMEOUT_DAYS: u64 = 366;

/// The author of an override and its mandatory reason.
pub(super) struct Attribution {
    by: String,
    reason: String,
}

impl Attribution {
    pub(super) fn of(request: &Request) -> Result<Self, Refusal> {
        let reason = request.reason.clone().unwrap_or_default();
        filled("reason", &reason)?;
        Ok(Self { by: request.by.clone(), reason })
    }
}

pub(super) fn pause(
    state: &OpenRun,
    Attribution { by, reason }: Attribution,
) -> Result<Event, Refusal> {
    match &state.paused {
        Some(pause) => Err(Refusal::AlreadyPaused { run: state.run, by: pause.by.clone() }),
        None => Ok(Event::RunPaused { by, reason }),
    }
}

pub(super) fn retry(
    step: &OverriddenStep<'_>,
    Attribution { by, reason }: Attribution,
    context: &DecisionContext<'_>,
) -> Result<Event, Refusal> {
    let activity = step.activity("retried")?;
    let began = matches!(activity.phase, Phase::Began) && activity.class != Effect::Observe;
    let run = step.run;
    let label = step.label();
    match (began, (context.under_way)(step.command)) {
        (false, _) => Ok(Event::RetryRequested { command: step.command, by, reason }),
        (true, true) => Err(Refusal::UnderWay { run, step: label }),
        (true, false) => Err(Refusal::NothingToRetry { run, step: label }),
    }
}

pub(super) fn skip(
    step: &OverriddenStep<'_>,
    Attribution { by, reason }: Attribution,
    context: &DecisionContext<'_>,
) -> Result<Event, Refusal> {
    let output = match step.open {
        OpenCommand::Timer { .. } => Json::null(),
        OpenCommand::Activity(_) | OpenCommand::Signal { .. } | OpenCommand::Gate { .. } => {
            step.result(step.activity("skipped")?, None, context)?
        }
    };
    Ok(Event::StepSkipped { command: step.command, output, by, reason })
}

pub(super) fn mark_done(
    step: &OverriddenStep<'_>,
    evidence: &str,
    output: Option<&Json>,
    Attribution { by, reason }: Attribution,
    context: &DecisionContext<'_>,
) -> Result<Event, Refusal> {
    filled("evidence", evidence)?;
    let output = step.result(step.activity("marked as done")?, output, context)?;
    Ok(Event::StepMarkedDone {
        command: step.command,
        output,
        evidence: evidence.to_owned(),
        by,
        reason,
    })
}

pub(super) fn set_timeout(
    step: &OverriddenStep<'_>,
    seconds: u64,
    Attribution { by, reason }: Attribution,
) -> Result<Event, Refusal> {
    if seconds == 0 || seconds > MAX_TIMEOUT_DAYS * 86_400 {
        return Err(Refusal::BadTimeout { longest_days: MAX_TIMEOUT_DAYS });
    }
    step.activity("given another timeout")?;
    Ok(Event::TimeoutChanged { command: step.command, seconds, by, reason })
}

pub(super) fn note(by: String, text: &str) -> Result<Event, Refusal> {
    filled("note", text)?;
    Ok(Event::NoteAdded { by, text: text.to_owned() })
}

/// The open step that a request names.
pub(super) struct OverriddenStep<'a> {
    run: RunId,
    command: CommandId,
    open: &'a OpenCommand,
}

/// Refuses a text that the journal should not hold.
pub(super) fn fits(what: &str, text: &str) -> Result<(), Refusal> {
    if text.len() > MAX_TEXT {
        return Err(Refusal::TooLong { what: what.to_owned(), limit: MAX_TEXT });
    }
    Ok(())
}

fn filled(what: &str, text: &str) -> Result<(), Refusal> {
    if text.trim().is_empty() {
        return Err(Refusal::Blank { what: what.to_owned() });
    }
    fits(what, text)
}

impl<'a> OverriddenStep<'a> {
    /// Finds an open step by number (`7`, `#7`) or by unique activity name.
    pub(super) fn named(state: &'a OpenRun, text: &str) -> Result<Self, Refusal> {
        let number = text.strip_prefix('#').unwrap_or(text).parse::<u32>().ok().map(CommandId);
        let meant = |(command, open): &(&CommandId, &OpenCommand)| match (number, open) {
            (Some(number), _) => **command == number,
            (None, OpenCommand::Activity(activity)) => activity.name == text,
            (
                None,
                OpenCommand::Timer { .. } | OpenCommand::Signal { .. } | OpenCommand::Gate { .. },
            ) => false,
        };
        let found: Vec<_> = state.open.iter().filter(meant).collect();
        let run = state.run;
        let step = text.to_owned();
        match found.as_slice() {
            [(command, open)] => Ok(Self { run, command: **command, open }),
            [] => Err(Refusal::NoSuchStep {
                run,
                step,
                open: state.open.iter().map(|(id, open)| label(*id, open)).collect(),
            }),
            several => Err(Refusal::AmbiguousStep {
                run,
                step,
                open: several.iter().map(|(id, open)| label(**id, open)).collect(),
            }),
        }
    }

    fn label(&self) -> String {
        label(self.command, self.open)
    }

    fn activity(&self, verb: &str) -> Result<&'a OpenActivity, Refusal> {
        let kind = match self.open {
            OpenCommand::Activity(activity) => return Ok(activity),
            OpenCommand::Timer { .. } => "timer",
            OpenCommand::Signal { .. } => "wait for a signal",
            OpenCommand::Gate { .. } => "gate",
        };
        Err(Refusal::WrongKind {
            run: self.run,
            step: self.label(),
            kind: kind.to_owned(),
            verb: verb.to_owned(),
        })
    }

    /// An overridden step's result: the given one, or the activity's assumed one.
    fn result(
        &self,
        activity: &OpenActivity,
        given: Option<&Json>,
        context: &DecisionContext<'_>,
    ) -> Result<Json, Refusal> {
        let run = self.run;
        let command = self.command;
        let step = self.label();
        if activity.class != Effect::Observe && (context.under_way)(command) {
            return Err(Refusal::UnderWay { run, step });
        }
        let unknown = || Refusal::NoSuchActivity { activity: activity.name.clone() };
        let bad = |cause: String| Refusal::BadOutput { run, step: step.clone(), cause };
        if let Some(given) = given {
            fits("output", given.as_str())?;
            return context
                .registry
                .check_output(&activity.name, given)
                .ok_or_else(unknown)?
                .map_err(|e| bad(without_position(&e)));
        }
        let assumed =
            context.registry.assumed(&activity.name, &activity.input).ok_or_else(unknown)?;
        if let Some(output) = assumed.map_err(|e| bad(without_position(&e)))? {
            return Ok(output);
        }
        let empty = Json::of(&serde_json::Map::new()).map_err(|e| bad(e.to_string()))?;
        let lacks = context.registry.check_output(&activity.name, &empty).and_then(Result::err);
        let expects =
            lacks.map_or_else(|| "any object is accepted".to_owned(), |e| without_position(&e));
        Err(Refusal::NeedsOutput { run, command, step, expects })
    }
}

/// `#7 (pause pool worker)`.
fn label(command: CommandId, open: &OpenCommand) -> String {
    match open {
        OpenCommand::Activity(activity) => {
            format!("{command} ({}: {})", activity.name, activity.summary)
        }
        OpenCommand::Timer { due_at } => format!("{command} (wait until {due_at})"),
        OpenCommand::Signal { signal } => format!("{command} (signal {signal})"),
        OpenCommand::Gate { gate, .. } => format!("{command} (gate {gate})"),
    }
}

/// serde's message without the line and column, which mean nothing here.
fn without_position(error: &serde_json::Error) -> String {
    let text = error.to_string();
    text.split_once(" at line ").map_or(text.clone(), |(text, _)| text.to_owned())
}
