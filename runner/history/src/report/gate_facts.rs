//! What a person needs to answer a gate. It stands beside the gate's text, so no digest covers it.
//!
//! All of it comes from the run's history, so each fact says how old it is.

mod alerts;
mod harm;
mod previous;

use serde::{Serialize, Serializer};
use windlass_activities::meaning::ReleaseStage;
use windlass_cluster::Cluster;
use windlass_engine::view::{GateView, StepKind, StepState, StepView};
use windlass_engine::{Effect, Timestamp};
use windlass_workflows::hosted::hosted_cluster;
use windlass_workflows::{OVN_CENTRAL_REPLACE, SDN_TO_OVN};

use crate::local_time;
use crate::report::cause::rough;
use crate::report::forecast::Forecast;
use crate::report::format;
use crate::report::plan::ADD_FIRST;
use crate::report::progress::is_withdrawn_since;
use crate::report::wrap::wrap;
use crate::run::calendar::calendar_of;
use crate::run::cards::hops;
use crate::run::labels;
use crate::run::model::RunModel;
use crate::run::recorded::{leaves_member_short, says_pool_by_pool};

pub use alerts::critical_alerts;
pub use harm::{harm_in_brief, harm_lines};

/// The column where a fact's text starts.
const HEAD: usize = 10;

const PREPARE_GATE: &str = "prepare-nodes";

/// Its JSON form is a public contract.
#[derive(Serialize)]
pub struct GateFact {
    pub topic: &'static str,
    pub text: String,
    /// When the run saw it. `None` for what does not age.
    #[serde(serialize_with = "as_rfc3339")]
    pub as_of: Option<Timestamp>,
    #[serde(rename = "warning")]
    pub is_warning: bool,
}

impl GateFact {
    pub fn all(run: &RunModel, gate: &GateView, now: Timestamp) -> Vec<Self> {
        let mut facts = Self::of_run(run, gate, now);
        let withdrawal = run.answers.withdrawal(&gate.name);
        facts.extend(
            withdrawal.map(|it| Self::new("withdrawn", &it.text).seen_at(it.at).warning(true)),
        );
        facts
    }

    fn of_run(run: &RunModel, gate: &GateView, now: Timestamp) -> Vec<Self> {
        let state = &run.view.state;
        if run.fleet.is_some() {
            return of_fleet(run);
        }
        let Some(id) = state.cluster.as_deref().filter(|id| *id != Cluster::NONE) else {
            return Vec::new();
        };
        let name = labels::cluster(state).unwrap_or(id);
        let cluster = match hosted_cluster(&state.input) {
            Some(hosted) => format!("{hosted}, hosted on {name}"),
            None => name.to_owned(),
        };
        let mut facts = vec![Self::new("cluster", cluster)];
        facts.extend(release(run));
        facts.extend(previous::fact(run, now));
        facts.extend(harm::facts(run));
        facts.extend(alerts::facts(run));
        facts.push(Self::new("begins", begins(run, now)));
        let notes = left_out(run, gate).into_iter();
        facts.extend(notes.map(|text| Self::new("note", text).warning(true)));
        facts
    }

    fn new(topic: &'static str, text: impl Into<String>) -> Self {
        Self { topic, text: text.into().replace('\n', " "), as_of: None, is_warning: false }
    }

    fn seen_at(self, at: Timestamp) -> Self {
        Self { as_of: Some(at), ..self }
    }

    fn warning(self, is_warning: bool) -> Self {
        Self { is_warning, ..self }
    }
}

/// The facts for a terminal, within its width.
pub fn lines(run: &RunModel, gate: &GateView, now: Timestamp, width: usize) -> Vec<String> {
    let mut lines = Vec::new();
    let mut last = "";
    for fact in GateFact::all(run, gate, now) {
        let mut topic = if fact.topic == last { "" } else { fact.topic };
        last = fact.topic;
        let mark = if fact.is_warning { "! " } else { "" };
        let age = match fact.as_of {
            Some(at) => format!(" (as of {} ago)", rough(now.since(at))),
            None => String::new(),
        };
        let text = format!("{mark}{}{age}", local_time::local_times(&fact.text));
        for line in wrap(&text, width.saturating_sub(HEAD), mark.len()) {
            lines.push(format!("{:<HEAD$}{line}", std::mem::take(&mut topic)));
        }
    }
    lines
}

fn of_fleet(run: &RunModel) -> Vec<GateFact> {
    let name = labels::name(&run.view.state).unwrap_or_default();
    let failed = run.failed_clusters().count();
    let fleet = match failed {
        0 => name,
        _ => format!("{name}; {} failed", format::count(failed, "cluster")),
    };
    let mut facts = vec![GateFact::new("fleet", fleet).warning(failed > 0)];
    facts.extend(harm::of_fleet(run));
    let alerts = "not shown here; the run of each cluster has its own";
    facts.push(GateFact::new("alerts", alerts));
    facts
}

fn release(run: &RunModel) -> Option<GateFact> {
    let state = &run.view.state;
    let from = labels::version(state);
    let way = match from.zip(labels::target(state)) {
        Some((from, to)) => format!("the run goes from {from} to {to}; "),
        None => String::new(),
    };
    let mut awaited =
        hops(&run.view, ReleaseStage::Awaited).rev().map(|(step, to)| (step, to.title()));
    let hop = awaited
        .find(|(step, _)| step.state == StepState::Done || !is_withdrawn_since(&run.view, step));
    let fact = |text: String| GateFact::new("release", format!("{way}control plane {text}"));
    Some(match hop {
        None => fact(format!("at {}", from?)).seen_at(state.started_at),
        Some((step, to)) if step.state == StepState::Done => {
            fact(format!("at {to}")).seen_at(last_seen(step))
        }
        Some((step, to)) => fact(format!("on its way to {to}")).seen_at(last_seen(step)),
    })
}

fn last_seen(step: &StepView) -> Timestamp {
    step.ended_at.unwrap_or(step.started_at)
}

/// When the work behind the gate would begin, if it were approved now.
fn begins(run: &RunModel, now: Timestamp) -> String {
    let state = &run.view.state;
    let when = by_calendar(run, now);
    if state.is_suspended() {
        format!("not while the run is halted; otherwise {when}")
    } else if let Some(freeze) = run.at(now).freeze() {
        let end = freeze.until.map(|end| local_time::moment(end.into()));
        let end = end.map_or("is lifted".to_owned(), |end| format!("ends at {end}"));
        format!("not until the freeze of {} {end}; otherwise {when}", freeze.by)
    } else if run.obstacle().is_some() {
        format!("not while its runner is held up; otherwise {when}")
    } else if run.is_driven {
        when
    } else {
        format!("not until the run is resumed; otherwise {when}")
    }
}

fn by_calendar(run: &RunModel, now: Timestamp) -> String {
    let Some(calendar) = calendar_of(&run.view.state) else {
        return "at once (no maintenance windows)".to_owned();
    };
    let situation = run.at(now);
    let first = situation.ahead().iter().find(|step| {
        // An admin-ack only prepares the hop that its gate is about.
        let is_work = step.class != Effect::Observe
            && !step.released_summary().starts_with(super::cause::ACKNOWLEDGE);
        step.is_gate() || is_work || step.awaits_window_to().is_some()
    });
    let is_planned = |step: &StepView| {
        let gate = matches!(step.kind, StepKind::Gate { .. });
        !gate || run.planned.iter().any(|it| it.summary == step.summary)
    };
    // After any other gate, the run repeats or continues a step that the forecast has behind it.
    if first.is_some_and(|step| step.awaits_window_to().is_some())
        && run.view.current().all(is_planned)
        && let Some((_, placed)) = Forecast::of(situation).next_placement()
    {
        if placed.window.begins > now {
            let opens = local_time::weekday_moment(placed.window.begins);
            let wait = rough(placed.window.begins.since(now));
            return format!("in the window that opens {opens}, in {wait}");
        }
        let latest = local_time::weekday_moment(placed.latest_start);
        return format!("in the open window; the latest safe start is {latest}");
    }
    let window = match calendar.first_from(now) {
        Ok(window) if window.begins > now => {
            format!("the next opens {}", local_time::weekday_moment(window.begins))
        }
        Ok(window) => format!("one is open until {}", local_time::weekday_moment(window.ends)),
        Err(_) => "none is left".to_owned(),
    };
    format!("at once, unless the next step needs a window; {window}")
}

/// What a gate's own text does not say, or has wrong because an earlier release recorded it.
fn left_out(run: &RunModel, gate: &GateView) -> Vec<&'static str> {
    let workflow = run.view.state.workflow.as_str();
    let prepares = gate.name == PREPARE_GATE;
    let notes = [
        (
            prepares && says_pool_by_pool(&gate.text),
            "the pools roll at the same time, not one after the other",
        ),
        (
            prepares && workflow == SDN_TO_OVN,
            "egress IPs, if any, may stop now, until all nodes have rebooted after the switch",
        ),
        (workflow == OVN_CENTRAL_REPLACE && leaves_member_short(&gate.text), ADD_FIRST),
    ];
    let notes = notes.into_iter().filter(|(applies, _)| *applies);
    notes.map(|(_, note)| note).collect()
}

#[expect(clippy::ref_option, reason = "serde passes the field so")]
fn as_rfc3339<S: Serializer>(at: &Option<Timestamp>, serializer: S) -> Result<S::Ok, S::Error> {
    at.map(format::rfc3339).serialize(serializer)
}

#[cfg(test)]
mod tests;
