//! When a run needs a person, and for what.

use windlass_activities::condition::Severity;
use windlass_engine::Timestamp;

use crate::local_time;
use crate::report::adviser::Adviser;
use crate::report::forecast::Forecast;
use crate::report::schedule::RunSchedule;
use crate::report::suggestion::Suggestion;
use crate::report::{format, login};
use crate::run::labels;
use crate::run::model::RunModel;
use crate::run::needs::{Need, NeedDeadline, RunNeed};
use crate::run::recheck::asks_despite;
use crate::run::state::RunState;

const LOG_IN: &str = "to log in again where the runner runs";

/// The limit for the text of a further need.
const LONGEST_NEED: usize = 200;

/// A planned gate that has no approval yet.
pub struct GateToCome<'a> {
    pub gate: &'a str,
    /// If the steps take their median time, and earlier gates are answered at once.
    pub at: Timestamp,
}

pub fn gates_to_come(run: &RunModel, now: Timestamp) -> Vec<GateToCome<'_>> {
    let mut gates = Vec::new();
    for step in Forecast::of(run.at(now)).steps() {
        if let Some(gate) = step.planned.gate.as_ref()
            && step.planned.is_gate()
            && !run.view.state.approved.contains(gate)
        {
            gates.push(GateToCome { gate, at: step.at });
        }
    }
    gates
}

/// The answer to "can I go to bed?"; `None` for a run that is over, and for a watch without news.
pub fn next_needed(run: &RunModel, now: Timestamp) -> Option<String> {
    if let Some(standing) = run.standing.as_ref().filter(|_| run.is_old_copy()) {
        let who = standing.owner_name().filter(|_| standing.end.is_none())?;
        return Some(format!("not here: {who} has it now"));
    }
    let gates = gates_to_come(run, now);
    let then = gates
        .first()
        .map(|next| format!("about {}, at gate {}", local_time::moment(next.at), next.gate));
    let need = run.need_at(now);
    let may_be_login = |need: Need| need.is_blocked() || need == Need::Overdue;
    if login::is_awaited(run) && need.is_none_or(may_be_login) {
        return Some(format!("now, {LOG_IN}"));
    }
    let adviser = Adviser::of(run);
    if run.view.state.is_suspended() && adviser.listed_cancel().is_some() {
        return Some(format!("to end it: {}", adviser.next(Suggestion::Resume)));
    }
    if let Some(need) = need {
        let mut before = time_left(run, now);
        if need == Need::Runner && run.awaits_window() {
            before = RunSchedule::of(&run.view).needed_before(now);
        }
        let when = before.unwrap_or_else(|| "now".to_owned());
        return Some(match (need, then) {
            (Need::Runner, Some(then)) => format!("{when}, to resume it; then {then}"),
            (Need::Gate, _) if asks_despite(&run.view) && run.view.open_gates().count() == 1 => {
                format!("{when}, to fix or accept what the preflight has found")
            }
            (_, _) => format!("{when}, to {}", need.task()),
        });
    }
    if let Some(when) = login_needed(run, gates.first().map(|gate| gate.at), now) {
        return Some(format!("{when}, {LOG_IN}"));
    }
    let mut freezes = run.stops_at(now);
    let endless = freezes.find(|stop| stop.freezes_at(now) && stop.until.is_none());
    let lift = endless.map(|freeze| Adviser::of(run).next(Suggestion::LiftFreeze(&freeze.id)));
    let lift = lift.unwrap_or_default();
    let text = match (run.state_at(now), then) {
        (RunState::Ended(_) | RunState::Watching(_), _) => return None,
        (RunState::Paused(_), _) => when_paused(run),
        (RunState::Cancelling, _) => "only if a revert fails".to_owned(),
        (_, _) if !lift.is_empty() => format!("when it should go on: {lift}"),
        (_, _) if run.at(now).cause().is_some_and(|it| it.severity == Severity::Problem) => {
            "soon, if it stays stuck".to_owned()
        }
        (_, Some(then)) => format!("{then}; sooner if something goes wrong"),
        (_, None) if run.fleet.is_some() => "when one of its clusters needs one".to_owned(),
        (_, None) if Forecast::of(run.at(now)).ends().is_none() => {
            "not now; there is no forecast".to_owned()
        }
        (_, None) => "only if something goes wrong: no planned gate is left to answer".to_owned(),
    };
    Some(text)
}

/// `before Sat 2026-12-05 22:00 UTC`, if all that holds the run up can wait until then.
pub fn time_left(run: &RunModel, now: Timestamp) -> Option<String> {
    let needs = run.shown_needs(now);
    let first = needs.iter().find(|need| need.kind.is_some())?;
    before_deadline(first, now)
}

/// A line for each need that neither [`next_needed`] nor the preflight's findings name.
pub fn further_needs(run: &RunModel, now: Timestamp) -> Vec<String> {
    needs_beside(run, run.need_at(now), now)
}

/// Like [`further_needs`], for a view that has named a need of this kind, or none of the run's.
pub(super) fn needs_beside(run: &RunModel, named: Option<Need>, now: Timestamp) -> Vec<String> {
    if named == Some(Need::Unfinished) {
        return Vec::new();
    }
    let mut lines = Vec::new();
    for need in run.shown_needs(now) {
        let is_named = need.is_finding() || need.kind.is_some() && need.kind == named;
        if is_named || need.is_pending(now) {
            continue;
        }
        let text = format::one_line(&need.text, LONGEST_NEED);
        lines.push(match before_deadline(&need, now) {
            Some(before) => format!("{before}: {text}"),
            None => text,
        });
    }
    lines
}

fn before_deadline(need: &RunNeed, now: Timestamp) -> Option<String> {
    match need.deadline {
        NeedDeadline::At(at) if now < at => {
            Some(format!("before {}", local_time::weekday_moment(at)))
        }
        NeedDeadline::At(_) | NeedDeadline::Now | NeedDeadline::None => None,
    }
}

fn when_paused(run: &RunModel) -> String {
    match Adviser::of(run).command(Suggestion::Unpause) {
        Some(command) => format!("when it should go on: {command}"),
        None => "when it should go on, on the machine that has it".to_owned(),
    }
}

/// If the login ends before the next gate, or else before the run.
fn login_needed(run: &RunModel, gate: Option<Timestamp>, now: Timestamp) -> Option<String> {
    let end = login::coming_end(run, now)?;
    let next = gate.or_else(|| Forecast::of(run.at(now)).ends())?;
    (end < next).then(|| format!("before {}", local_time::moment(end)))
}

/// The run's name and a need, as a line of its runner's log.
pub fn call(run: &RunModel, need: &RunNeed) -> String {
    let state = &run.view.state;
    let why = match &need.gate {
        // The log has just shown the gate's question.
        Some(gate) if !need.is_finding() => format!("waiting for approval at gate {gate}"),
        Some(_) | None => need.text.clone(),
    };
    let name = labels::name(state).map(|name| name + " ");
    let name = name.unwrap_or_default();
    format!("{name}{} {:#}: {why}", state.workflow, state.run)
}
