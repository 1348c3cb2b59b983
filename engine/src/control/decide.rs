//! From a request to the events that record it: one pure function.

use crate::control::overrides::{self, Attribution, OverriddenStep};
use crate::control::{Action, OVERTAKEN_CHECK, Refusal, Request, UNOPENED, recovery, withdrawal};
use crate::event::Event;
use crate::ids::CommandId;
use crate::state::{OpenCommand, OpenRun};
use crate::workflow::Registry;

/// The inputs to a decision, other than the run's history.
#[derive(Clone, Copy)]
pub struct DecisionContext<'a> {
    /// Knows which results of activities may be assumed.
    pub registry: &'a Registry,
    /// Whether an attempt of a command is in flight; without a worker none is.
    pub under_way: &'a dyn Fn(CommandId) -> bool,
}

/// The events that record a request. Pure; `state` is the run's current state, `None` for an
/// unknown run.
///
/// # Errors
/// A [`Refusal`] if the request is invalid in that state.
pub fn decide(
    state: Option<&OpenRun>,
    request: &Request,
    context: &DecisionContext<'_>,
) -> Result<Vec<Event>, Refusal> {
    let run = request.run;
    if let Some(reason) = &request.reason {
        overrides::fits("reason", reason)?;
    }
    if let Some(events) = start(request) {
        return if state.is_some() { Err(Refusal::RunExists { run }) } else { Ok(events) };
    }
    let state = state.ok_or(Refusal::NoSuchRun { run })?;
    if state.ended.is_some() {
        return Err(Refusal::RunEnded { run });
    }
    withdrawal::refuse_overtaken(state, &request.what)?;
    let event = recovery::decide(state, request);
    let event = event.unwrap_or_else(|| event_for(state, request, context))?;
    if let Event::CancelRequested { by, .. } = &event
        && let Some(first) = state.before_cancel(by)
    {
        return Ok(vec![first, event]);
    }
    Ok(vec![event])
}

/// The event that records a request to an open run.
fn event_for(
    state: &OpenRun,
    request: &Request,
    context: &DecisionContext<'_>,
) -> Result<Event, Refusal> {
    let run = request.run;
    let by = request.by.clone();
    let reason = request.reason.clone();
    let named = |step| OverriddenStep::named(state, step);
    let author = || Attribution::of(request);
    let event = match &request.what {
        Action::Start { .. } => return Err(Refusal::RunExists { run }),
        Action::Signal { signal, payload } => {
            Event::SignalReceived { signal: signal.clone(), payload: payload.clone(), by }
        }
        Action::Approve { gate, in_advance, seen, plan } => {
            let open = open_gate(state, gate);
            let is_ahead = *in_advance && open.is_err();
            // No digest equals `UNOPENED`, so an open gate refuses it like any other text.
            let seen = match seen.as_deref() {
                Some(UNOPENED) if is_ahead => None,
                seen => seen,
            };
            if !is_ahead || seen.is_some() {
                same_text(open?, state, gate, seen)?;
            }
            Event::GateApproved {
                gate: gate.clone(),
                by,
                reason,
                in_advance: is_ahead,
                seen: seen.map(str::to_owned),
                plan: plan.clone(),
            }
        }
        Action::Reject { gate } => {
            open_gate(state, gate)?;
            Event::GateRejected { gate: gate.clone(), by, reason }
        }
        Action::Cancel if state.cancelling => return Err(Refusal::AlreadyCancelling { run }),
        Action::Cancel => Event::CancelRequested { by, reason },
        Action::Unpark if state.parked.is_none() => return Err(Refusal::NotParked { run }),
        Action::Unpark => Event::RunUnparked { by, reason },
        Action::Unpause if state.paused.is_none() => return Err(Refusal::NotPaused { run }),
        Action::Unpause => Event::RunUnpaused { by, reason },
        Action::Pause if state.cancelling && by == OVERTAKEN_CHECK => {
            return Err(Refusal::AlreadyCancelling { run });
        }
        Action::Pause => overrides::pause(state, author()?)?,
        Action::Retry { step } => overrides::retry(&named(step)?, author()?, context)?,
        Action::Skip { step } => overrides::skip(&named(step)?, author()?, context)?,
        Action::MarkDone { step, evidence, output } => {
            overrides::mark_done(&named(step)?, evidence, output.as_ref(), author()?, context)?
        }
        Action::SetTimeout { step, seconds } => {
            overrides::set_timeout(&named(step)?, *seconds, author()?)?
        }
        Action::Note { text } => overrides::note(by, text)?,
    };
    Ok(event)
}

/// The events that create a run, if this is a start request.
fn start(request: &Request) -> Option<Vec<Event>> {
    let Action::Start { workflow, revision, build, input, cluster, approvals, plan } =
        &request.what
    else {
        return None;
    };
    let started = Event::RunStarted {
        workflow: workflow.clone(),
        revision: *revision,
        build: build.clone(),
        input: input.clone(),
        cluster: cluster.clone(),
        by: request.by.clone(),
    };
    let approve = |gate: &String| Event::GateApproved {
        gate: gate.clone(),
        by: request.by.clone(),
        reason: request.reason.clone(),
        in_advance: true,
        seen: None,
        plan: plan.clone(),
    };
    Some(std::iter::once(started).chain(approvals.iter().map(approve)).collect())
}

/// The text of an open gate.
fn open_gate<'a>(state: &'a OpenRun, name: &str) -> Result<&'a str, Refusal> {
    let text = state.open.values().find_map(|open| match open {
        OpenCommand::Gate { gate, text, .. } if gate == name => Some(text.as_str()),
        OpenCommand::Gate { .. }
        | OpenCommand::Activity(_)
        | OpenCommand::Timer { .. }
        | OpenCommand::Signal { .. } => None,
    });
    text.ok_or_else(|| Refusal::GateNotOpen {
        run: state.run,
        gate: name.to_owned(),
        open: state.open_gates().map(str::to_owned).collect(),
    })
}

fn same_text(text: &str, state: &OpenRun, gate: &str, seen: Option<&str>) -> Result<(), Refusal> {
    let asked = text_digest(text);
    match seen {
        Some(seen) if seen != asked => Err(Refusal::OtherText {
            run: state.run,
            gate: gate.to_owned(),
            seen: seen.to_owned(),
            asked,
        }),
        Some(_) | None => Ok(()),
    }
}

/// Identifies a gate's text in an approval: the first 16 hex digits of its BLAKE3 hash.
pub fn text_digest(text: &str) -> String {
    let mut digest = blake3::hash(text.as_bytes()).to_hex().to_string();
    digest.truncate(TEXT_DIGEST_DIGITS);
    digest
}

/// Long enough to avoid accidental collisions, short enough to type.
const TEXT_DIGEST_DIGITS: usize = 16;
