//! Explains why a run is not progressing: the cause, the evidence, then the options.

use serde_json::{Value, json};
use windlass_engine::view::{GateView, StepKind, StepState, StepView};
use windlass_engine::{Effect, OpenCommand, OpenRun, Pause, RunEnd};

use crate::local_time;
use crate::report::cause::{lasted, rough};
use crate::report::dead_end::DeadEnd;
use crate::report::format::PushLine as _;
use crate::report::printable::quoted;
use crate::report::printed_command::rights_note;
use crate::report::run_details::RunDetails;
use crate::report::run_option::{OptionPurpose, RunOption, option};
use crate::report::schedule::RunSchedule;
use crate::report::status::decided;
use crate::report::suggestion::Suggestion;
use crate::report::watch::{WatchStatus, latest_unseen};
use crate::report::wrap::wrap;
use crate::report::{change, gate_facts, options, overtaken, parked, recheck, unreplayable};
use crate::run::frozen::frozen_until;
use crate::run::labels;
use crate::run::recorded::{
    PauseCause, after_cancelled, fleet_of, gate_title, rejection_ends_run, split_advice,
    split_continuation,
};
use crate::run::standing::RunStanding;
use crate::run::state::RunState;
use crate::run::unfinished::Unfinished;

/// The cause, the evidence and the options.
pub struct Explanation {
    /// What must be finished, if anything, then `why`, and who has paused or frozen the run.
    pub headline: String,
    /// For a view with the rows of `status`, which have the reason of a pause or a freeze.
    pub why: String,
    pub evidence: Vec<String>,
    /// The gates that were answered. The text leaves them out.
    pub decisions: Vec<String>,
    pub options: Vec<RunOption>,
}

impl Explanation {
    /// The JSON form; a public contract.
    pub fn object(&self, run: &OpenRun) -> Value {
        let evidence = self.evidence.iter().chain(&self.decisions);
        let evidence: Vec<&str> = evidence.flat_map(|item| item.lines()).collect();
        let options: Vec<String> = self.options.iter().map(ToString::to_string).collect();
        json!({
            "run": run.run,
            "cluster": run.cluster,
            "cluster_name": labels::cluster(run),
            "why": self.headline,
            "evidence": evidence,
            "options": options,
        })
    }

    /// The answer as text; only a line with a command is wider than a terminal.
    pub fn text(&self, width: Option<usize>) -> String {
        let width = width.unwrap_or(usize::MAX);
        let inner = width.saturating_sub(2);
        let mut lines = wrap(&local_time::local_times(&self.headline), width, 2);
        lines.extend(
            self.evidence
                .iter()
                .flat_map(|line| wrap(&format!("  {}", local_time::local_times(line)), width, 2)),
        );
        if !self.options.is_empty() {
            lines.push("you can".to_owned());
        }
        lines.extend(
            self.options
                .iter()
                .flat_map(|option| option.lines(inner))
                .map(|line| format!("  {line}")),
        );
        let mut text = String::new();
        for line in lines {
            text.line(line);
        }
        text
    }
}

/// What a state says for itself.
struct Reasons {
    headline: String,
    evidence: Vec<String>,
    options: Vec<RunOption>,
}

/// Explains a run. Order: waiting for a user, for a worker, then for time to pass.
pub fn explain(details: &RunDetails<'_>, width: Option<usize>) -> Explanation {
    let mut explanation = explain_run(details, width);
    let reason = reason_of_stop(details, &explanation.headline);
    add_recheck(details, &mut explanation);
    if let Some(dead_end) = DeadEnd::of(details) {
        explanation.headline = format!("{} {}", dead_end.sentence, explanation.headline);
        explanation.options.splice(..0, dead_end.options);
    }
    let state = &details.run.view.state;
    let guard = state.held.iter().find(|(key, _)| windlass_workflows::is_guard(key));
    // The cluster does not show why an open pool stands still.
    let may_refuse = !details.run.is_driven || !details.run.interference.is_empty();
    if state.ended.is_some() {
        explanation.evidence.extend(details.age_of_pauses());
    } else if let Some((_, guard)) = guard.filter(|_| may_refuse) {
        explanation.evidence.extend(change::with_revert_command(guard));
        explanation.evidence.extend(details.age_of_pauses());
    }
    explanation.evidence.splice(
        ..0,
        [
            details.interference_lines(),
            details.stop_lines(),
            super::worse::labelled_lines(&details.run.worse.now),
        ]
        .concat(),
    );
    explanation.evidence.splice(..0, details.run.cut_off_warning());
    if let Some(fleet) = &details.fleet {
        let table = fleet.lines(width.map(|width| width.saturating_sub(2)));
        explanation.evidence.extend(table);
        if state.ended.is_none() && !state.awaits_recovery() && !unreplayable::is_parked(state) {
            let options = fleet.options(&details.adviser());
            explanation.options.splice(..0, options);
        }
    }
    details.fit_options(&mut explanation.options);
    for option in &mut explanation.options {
        option.add_hints(&details.run.hints);
    }
    let mut explanation = lead_with_alarms(details, explanation);
    explanation.headline.push_str(&reason);
    let note = rights_note(&state.workflow, &explanation.text(None));
    explanation.options.extend(note.map(RunOption::plain));
    explanation
}

/// What follows `headline` for a run that is paused, held or frozen: who has done that, and why.
fn reason_of_stop(details: &RunDetails<'_>, headline: &str) -> String {
    let run = &details.run.view.state;
    let freeze = details.situation().freeze();
    if let Some(freeze) = freeze.filter(|it| headline == frozen_until(it)) {
        return format!(": {} (by {})", freeze.reason, freeze.by);
    }
    let Some(Pause { by, reason, .. }) = &run.paused else {
        return String::new();
    };
    let by_person = |cause| matches!(cause, PauseCause::Person | PauseCause::HistoryInDoubt);
    match (details.state(), overtaken::headline(details.run)) {
        (RunState::Paused(cause), None) if by_person(cause) => format!(": {reason} (by {by})"),
        (RunState::Paused(_), None) => parked::hold(run).map_or_default(|why| format!(": {why}")),
        (RunState::Paused(cause), Some(_)) if !by_person(cause) => String::new(),
        (RunState::Paused(_) | RunState::Parked, _) => format!(" (paused by {by}: {reason})"),
        (_, _) => String::new(),
    }
}

fn add_recheck(details: &RunDetails<'_>, reasons: &mut Reasons) {
    let run = details.run;
    let mut lines = recheck::lines(run, details.now);
    if let Some(verdict) = lines.first_mut() {
        verdict.insert_str(0, "the preflight ");
    }
    let at = if recheck::only_asks_about_findings(run) { 0 } else { reasons.evidence.len() };
    let lines = lines.iter().map(|it| run.hints.complete(it));
    reasons.evidence.splice(at..at, lines);
    for remedy in recheck::remedies(run.blockers()) {
        if !reasons.options.iter().any(|it| it.text.contains(remedy)) {
            reasons.options.insert(0, RunOption::plain(format!("fix the cause: {remedy}")));
        }
    }
    let check = option("windlass preflight", "checks the run's next steps now; changes nothing");
    if recheck::only_asks_about_findings(run) && !run.view.state.is_suspended() {
        let accepts = |it: &RunOption| it.purpose == OptionPurpose::Approve;
        let before = reasons.options.iter().position(accepts);
        let before = before.unwrap_or(reasons.options.len());
        reasons.options.insert(before, check);
    } else if recheck::is_left_to_person(run) {
        reasons.options.push(check);
    }
}

fn lead_with_alarms(details: &RunDetails<'_>, reasons: Reasons) -> Explanation {
    let mut explanation = Explanation {
        why: reasons.headline.clone(),
        headline: reasons.headline,
        evidence: reasons.evidence,
        decisions: decisions(details).collect(),
        options: reasons.options,
    };
    for alarm in details.alarms().into_iter().rev() {
        explanation.headline = format!("{} {}", alarm.text, explanation.headline);
        if let Some(next) = alarm.next {
            explanation.options.retain(|option| option.text != next);
            let finish = option(&next, "gets it finished").with_purpose(OptionPurpose::Finish);
            explanation.options.insert(0, finish);
        }
    }
    explanation
}

/// What stops the run has the headline, and otherwise its current step.
fn explain_run(details: &RunDetails<'_>, width: Option<usize>) -> Reasons {
    let run = details.run;
    if let Some(headline) = overtaken::headline(run) {
        let mut reasons = suspended(details, headline);
        reasons.evidence.splice(..0, overtaken::what_is_left(run));
        return reasons;
    }
    let headline = run.headline(details.now);
    let headline = || headline.unwrap_or_else(|| step_headline(details, width));
    match (details.state(), details.watch_status()) {
        (RunState::Ended(_), _) => ended(details),
        (RunState::Damaged, _) => damaged(details, headline()),
        (RunState::Paused(_) | RunState::Parked, _) => suspended(details, headline()),
        (RunState::AtGate { is_working: false }, _) => at_gates(details, headline(), width),
        (_, Some(watch)) => watching(details, &watch, width),
        (_, None) => under_way(details, headline(), width),
    }
}

fn damaged(details: &RunDetails<'_>, headline: String) -> Reasons {
    let (_, remedy) = split_advice(details.run.obstacle().unwrap_or_default());
    let remedy = remedy.unwrap_or("windlass verify");
    Reasons {
        headline,
        evidence: vec!["only the events before the damage are shown".to_owned()],
        options: vec![RunOption::plain(remedy.to_owned())],
    }
}

fn under_way(details: &RunDetails<'_>, headline: String, width: Option<usize>) -> Reasons {
    let view = &details.run.view;
    let mut evidence = Vec::new();
    if let Some(since) =
        details.situation().cause().and_then(|cause| cause.since).filter(|_| details.run.is_driven)
    {
        evidence.push(format!("since {}", local_time::moment(since)));
    }
    evidence.extend(details.situation().whole_cause(width));
    evidence.extend(details.evidence(width.unwrap_or(usize::MAX)));
    let mut options = options::of_run(details);
    for gate in view.open_gates() {
        let lasted = lasted(gate.opened_at, details.now);
        evidence.push(format!("{} is open{lasted}:", gate_title(&gate.name)));
        evidence.extend(quoted(&details.run.hints.complete(&gate.text)));
        evidence.extend(facts(details, gate, width));
        options.splice(..0, options::approval(details, gate));
    }
    Reasons { headline, evidence, options }
}

fn watching(details: &RunDetails<'_>, watch: &WatchStatus<'_>, width: Option<usize>) -> Reasons {
    let width = width.map(|width| width.saturating_sub(2));
    let headline = watch.headline(width);
    let mut evidence = watch.whole_findings(width);
    for warning in &watch.log.warnings {
        if !headline.ends_with(&warning.text) {
            evidence.push(format!("warning: {}", watch.warning(warning)));
        }
    }
    evidence.extend(watch.alerts().iter().map(|it| format!("alert: {it}")));
    evidence.extend(watch.progress_table(width));
    evidence.extend(watch.node_tables(width));
    for gap in latest_unseen(watch.log) {
        evidence.push(format!("not seen: {gap}"));
    }
    Reasons { headline, evidence, options: options::of_run(details) }
}

/// What the run does or waits for, if no need stops it.
fn step_headline(details: &RunDetails<'_>, width: Option<usize>) -> String {
    let view = &details.run.view;
    let situation = details.situation();
    if let Some(fleet) = details.fleet.as_ref().filter(|_| details.run.obstacle().is_none()) {
        return fleet.headline();
    }
    // An attempt that waits for the cluster says more.
    if let Some(obstacle) = details.run.obstacle().filter(|_| details.run.progress.is_empty()) {
        return format!("Waiting for its cluster: {obstacle}");
    }
    if let Some(hook) = options::hook_after_cancel(details) {
        return format!(
            "Cancelled, and waiting for a hook to end or time out: {} ({}).",
            hook.summary,
            situation.pace(hook)
        );
    }
    let mut open = view.state.open.values();
    let is_write = |it: &OpenCommand| matches!(it, OpenCommand::Activity(step) if step.class != Effect::Observe);
    if let Some(error) = details.required_replica_error()
        && !view.state.cancelling
        && open.any(is_write)
    {
        return format!("Held up: no change begins until the required replica works: {error}");
    }
    if let (RunState::Frozen, Some(freeze)) = (details.state(), situation.freeze()) {
        return frozen_until(freeze);
    }
    if let Some(awaited) = RunSchedule::of(view).awaited(details.now) {
        return format!("Waiting for a maintenance window {awaited}.");
    }
    if let Some(headline) = situation.headline(width) {
        return headline;
    }
    let steps = situation.steps();
    let retry = steps.iter().find_map(|step| match (step.state, &step.error) {
        (StepState::RetryDue { due_at }, Some(error)) => Some((step, due_at, error)),
        (_, _) => None,
    });
    if let Some((step, due, error)) = retry {
        let next = rough(due.since(details.now));
        return format!(
            "Attempt {} failed, the next one is in {next}: {}: {}",
            step.attempts, step.summary, error.message
        );
    }
    let is_activity = |step: &&&StepView| matches!(step.kind, StepKind::Activity { .. });
    let Some(step) = steps.iter().find(is_activity).or(steps.first()) else {
        return "In progress, between two steps.".to_owned();
    };
    let doubt = situation.doubt(step);
    let lead = if !is_activity(&step) {
        "Nothing to do now".to_owned()
    } else if !details.run.interference.is_empty() {
        "In progress, after interference".to_owned()
    } else if situation.overdue(step).is_some() {
        let doubt = doubt.as_deref().unwrap_or("no problem is reported now");
        format!("In progress, later than planned; {doubt}")
    } else if let Some(blocked) = recheck::title(details.run).filter(|_| doubt.is_none()) {
        format!("{}. Still in progress", blocked.trim_end_matches('.'))
    } else if doubt.is_none() && !Unfinished::of(details.run).is_empty() {
        "In progress".to_owned()
    } else {
        let doubt = doubt.as_deref().unwrap_or("nothing is wrong");
        format!("In progress, {doubt}")
    };
    format!("{lead}: {} ({}).", step.summary, situation.pace(step))
}

fn suspended(details: &RunDetails<'_>, headline: String) -> Reasons {
    let state = &details.run.view.state;
    Reasons {
        headline,
        evidence: [parked::explain(state, &details.run.hints), details.approval_lines()].concat(),
        options: options::of_run(details),
    }
}

fn at_gates(details: &RunDetails<'_>, headline: String, width: Option<usize>) -> Reasons {
    let adviser = details.adviser();
    let mut evidence = Vec::new();
    let mut options = Vec::new();
    for gate in details.run.view.open_gates() {
        evidence.push(details.run.hints.complete(&gate.text));
        evidence.extend(facts(details, gate, width));
        evidence.push(format!(
            "{} opened at {}",
            gate_title(&gate.name),
            gate.opened_at.map_or_default(local_time::moment)
        ));
        evidence.push(format!("digest of that text: {}", gate.digest()));
        options.extend(options::approval(details, gate));
        let effect = if rejection_ends_run(&gate.name) {
            "ends the run"
        } else {
            "says no; the run stays open"
        };
        options.extend(adviser.option(Suggestion::Reject(&gate.name), effect));
    }
    evidence.extend(details.approval_lines());
    let effect = "afterwards, to continue: the run isn't being driven now";
    options.extend(adviser.option(Suggestion::Resume, effect));
    Reasons { headline, evidence, options }
}

fn facts(details: &RunDetails<'_>, gate: &GateView, width: Option<usize>) -> Vec<String> {
    let width = width.unwrap_or(usize::MAX).saturating_sub(2);
    gate_facts::lines(details.run, gate, details.now, width)
}

/// The gate decisions so far, and who made them.
fn decisions(details: &RunDetails<'_>) -> impl Iterator<Item = String> {
    let decision = |gate: &GateView| {
        gate.decision
            .as_ref()
            .map(|decision| format!("gate {}", decided(details.run, gate, decision)))
    };
    details.run.view.gates.iter().filter_map(decision)
}

fn ended(details: &RunDetails<'_>) -> Reasons {
    let standing = details.run.standing.as_ref();
    if let Some(summary) =
        standing.filter(|it| it.ended_elsewhere().is_some()).and_then(RunStanding::summary)
    {
        return Reasons {
            headline: format!("This is an old copy: {summary}."),
            evidence: Vec::new(),
            options: Vec::from_iter(options::close_copy(details)),
        };
    }
    let end = details.run.view.state.ended.as_ref();
    let at = details.run.view.ended_at.map_or_default(local_time::moment);
    let (error, again) = match end {
        Some(RunEnd::Failed(error) | RunEnd::Cancelled(error)) => split_continuation(error),
        Some(RunEnd::Completed(_)) | None => (String::new(), None),
    };
    let error = details.run.hints.complete(&error);
    let mut evidence = Vec::new();
    let headline = match end {
        Some(RunEnd::Completed(_)) | None => format!("Completed at {at}."),
        Some(RunEnd::Failed(_)) => format!("Failed at {at}: {error}"),
        Some(RunEnd::Cancelled(_)) => {
            let more = after_cancelled(&error);
            let (cause, notes) = more.split_once('\n').unwrap_or((&more, ""));
            evidence.extend((!notes.is_empty()).then(|| format!("note: {notes}")));
            format!("Cancelled at {at}{cause}.")
        }
    };
    evidence.extend(change::left_by(details.run));
    let adviser = details.adviser();
    let is_current =
        !details.run.has_outdated_advice() && details.run.viewpoint.later_run.is_none();
    let recorded = again.filter(|_| is_current);
    let effect = "continues with the pools that are still paused";
    let again = adviser
        .option(Suggestion::StartRest, effect)
        .filter(|_| recorded.is_some() && fleet_of(&details.run.view.by).is_none());
    if again.is_none() {
        evidence.extend(recorded.map(|line| details.run.hints.complete(line)));
    }
    let has_leftovers = crate::run::change::has_leftovers(&details.run.view.state);
    let later = details.run.viewpoint.later_run.filter(|_| has_leftovers);
    let later = later.and_then(|run| {
        let effect = "shows the run that is open on this cluster now";
        adviser.option(Suggestion::ExplainOther(run), effect)
    });
    let look = adviser.option(Suggestion::Leftovers, "drops what was reverted by hand");
    let look = look.filter(|_| has_leftovers);
    let options = [again, later, look, options::history(details)];
    let options = options.into_iter().flatten().collect();
    Reasons { headline, evidence, options }
}

#[cfg(test)]
mod tests {
    use windlass_activities::condition::Severity;
    use windlass_engine::view::RunView;
    use windlass_engine::{CommandId, Event, Progress, Record, Registry, RunId, Timestamp};

    use super::*;
    use crate::report::scene::{minute, model, step};
    use crate::run::model::RunModel;

    const EVENTS: &str = r#"[
        {"RunStarted": {"workflow": "w", "revision": 1, "build": "b", "input": {}, "by": "ana"}},
        {"ActivityScheduled": {"command": 0, "activity": "await-round", "class": "observe",
            "input": {}, "summary": "wait", "site": "a.rs:1"}},
        {"GateOpened": {"command": 1, "gate": "overrun-pool-a", "text": "Late.", "site": "a.rs:2"}}
    ]"#;

    #[test]
    fn no_override_is_offered_for_a_wait_that_has_a_remedy() {
        for (remedy, is_offered) in [(Some("scale the workload up"), false), (None, true)] {
            let mut run = model("w", &json!({}), &[step(0, "await-round", &json!({}))]);
            run.is_driven = true;
            let text = "node a does not drain";
            let findings = [json!({"severity": Severity::Problem, "text": text, "remedy": remedy})];
            let details = json!({"findings": findings}).to_string();
            run.on_progress(&Progress {
                run: run.view.state.run,
                command: CommandId(0),
                text: text.to_owned(),
                at: minute(10),
                details: Some(serde_json::from_str(&details).unwrap()),
            });
            let registry = Registry::default();
            let text = explain(&RunDetails::new(&run, &registry, minute(60)), None).text(None);
            assert_eq!(text.contains("windlass retry"), is_offered, "{text}");
            assert!(text.contains(remedy.unwrap_or("windlass cancel")), "{text}");
        }
    }

    #[test]
    fn a_paused_run_that_waits_for_nodes_says_so_and_offers_no_override() {
        let events = [
            json!({"ChangeHeld": {"command": 0, "key": "machine-health-check/a/paused",
                "text": "machine health check a is paused", "prior": null}}),
            json!({"RunPaused": {"by": "ana", "reason": "INC-1"}}),
            step(1, "await-nodes-at-rest", &json!({})),
        ];
        let mut run = model("cluster-update", &json!({}), &events);
        run.is_driven = true;
        let registry = Registry::default();
        let text = explain(&RunDetails::new(&run, &registry, minute(90)), None).text(None);
        assert!(text.contains("nodes were draining"), "{text}");
        assert!(text.contains("windlass serve"), "{text}");
        assert!(!text.contains("windlass skip"), "{text}");
    }

    #[test]
    fn a_gate_beside_a_running_step_is_listed() {
        let events: Vec<Event> = serde_json::from_str(EVENTS).unwrap();
        let record = |(seq, event)| Record {
            global: seq,
            run: RunId::from_bytes([1; 16]),
            seq,
            at: Timestamp::default(),
            event,
        };
        let records: Vec<Record> = (1..).zip(events).map(record).collect();
        let run = RunModel::new(RunView::fold(&records).unwrap());
        let registry = Registry::default();
        let details = RunDetails::new(&run, &registry, Timestamp::default());
        let text = explain(&details, None).text(None);
        for part in ["#0 wait", "Late.", "approve 01010101 overrun-pool-a"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
