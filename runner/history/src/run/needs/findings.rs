//! The needs that a recheck has found. Each finding is one, so that an old one hides no new one.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize as _;
use windlass_activities::condition::recorded::SubjectKind;
use windlass_activities::openshift::recheck::{Obstacle, PASSING, RecheckReport, SETTLING};
use windlass_activities::openshift::workloads::WorseWorkload;
use windlass_activities::windows::Placement;
use windlass_engine::Timestamp;
use windlass_engine::view::GateView;
use windlass_workflows::DESPITE_GATE;

use super::event::NotifyEvent;
use super::kind::Need;
use super::need::{FINDING, HARM, NeedDeadline, NeedManner, NeedReading, RunNeed};
use super::timing::NeedTiming;
use crate::local_time;
use crate::report::adviser::Adviser;
use crate::report::cause::lasted;
use crate::report::suggestion::Suggestion;
use crate::report::{gate_facts, recheck};
use crate::run::recheck::is_poll;
use crate::run::recorded::gate_title;
use crate::run::state::RunState;

/// The checks whose findings a hop or a round can cause.
const HEALTH_CHECKS: [&str; 7] =
    ["operators", "nodes", "pools", "version", "storage", "etcd", "hosted-health"];

/// The symptom of a pool whose nodes are out of service. A dead one has a finding of its own too.
const NO_SLOT: &str = "no-slot";

/// A finding that begins this soon after a disruption may be its doing.
const AFTERMATH: Duration = Duration::from_mins(30);

/// What a call leaves a person before the step's latest start.
const TIME_TO_ACT: Duration = Duration::from_mins(30);

/// The gate opens or closes within this time after a report.
const GATE_LAG: Duration = Duration::from_mins(2);

pub(super) fn add_findings(timing: &NeedTiming<'_>, needs: &mut Vec<RunNeed>) {
    let run = timing.run;
    let mut gates = run.view.open_gates();
    let gate = gates.find(|gate| gate.name.starts_with(DESPITE_GATE));
    let report = run.last_recheck();
    let mut found = Vec::new();
    if let Some(report) = report {
        let mut listed = BTreeSet::new();
        let mut obstacles: Vec<&Obstacle> = report.found.obstacles.iter().collect();
        obstacles.sort_by_key(|it| !is_against_next_step(report, it));
        for obstacle in obstacles {
            let mut all = report.found.obstacles.iter();
            let is_firm = all.any(|it| it.is_firm && it.key == obstacle.key);
            let gate = if is_firm { None } else { gate };
            if listed.insert(obstacle.cause()) && (gate.is_some() || !run.view.state.is_suspended())
            {
                let need = finding(timing, report, obstacle, gate, is_firm);
                found.push((need, obstacle.is_stop_for_harm()));
            }
        }
    }
    // One fault shows as many findings, so only the first of them interrupts. So does each stop.
    found.sort_by_key(|(need, _)| need.since);
    let echoes =
        found.iter_mut().filter(|(need, is_stop)| !is_stop && need.manner.skips_intervals());
    for (later, _) in echoes.skip(1) {
        later.manner = NeedManner::Standing;
    }
    let mut found: Vec<RunNeed> = found.into_iter().map(|(need, _)| need).collect();
    if let Some(gate) = gate
        && found.iter().all(|need| need.gate.is_none())
    {
        let mut need = gate_need(timing, gate, format!("gate/{}", gate.name));
        need.deadline = timing.next_window();
        need.due_at = report.map_or(need.since, |report| report.at.plus(GATE_LAG));
        need.reading = report.map_or_default(|report| NeedReading::Since(report.at));
        found.push(need);
    }
    needs.extend(found);
}

/// Only the first of many harms skips the interval between two calls.
const fn manner_at(position: usize) -> NeedManner {
    match position {
        0 => NeedManner::Alarming,
        _ => NeedManner::News,
    }
}

/// What is worse than before, unless a recheck has it as a finding.
pub(super) fn add_worse(timing: &NeedTiming<'_>, needs: &mut Vec<RunNeed>) {
    let worse = &timing.run.worse.now;
    for (position, lost) in worse.nodes.iter().enumerate() {
        let key = format!("lost/{}", lost.node);
        let mut need = RunNeed::new(key, NotifyEvent::Warning, lost.to_string(), lost.since);
        need.due_at = need.since.min(timing.now);
        need.manner = manner_at(position);
        needs.push(need);
    }
    // No recheck runs during a hop, so a stop would call only once that has ended.
    let run = timing.run;
    let mut stops: Vec<_> = worse.workloads.iter().filter(|it| it.asks()).collect();
    stops.retain(|workload| {
        let key = workload.key();
        let is_asked = run.blockers().iter().any(|it| it.key == key);
        !is_asked && run.rechecks.approvals_of(&key) == 0 && timing.is_disrupting()
    });
    stops.sort_by_key(|it| it.since);
    for (position, workload) in stops.into_iter().enumerate() {
        let key = format!("stop/{}", workload.name);
        let text =
            format!("worse than before, and no further disruption begins unasked: {workload}");
        needs.push(RunNeed {
            manner: manner_at(position),
            ..RunNeed::new(key, NotifyEvent::Warning, text, workload.since)
        });
    }
    for workload in worse.named().filter(|it| !it.asks() && !it.began_later()) {
        let loss = workload.way_back_key();
        if run.blockers().iter().any(|it| it.key == loss) || run.rechecks.approvals_of(&loss) > 0 {
            continue;
        }
        let key = format!("worse/{}", workload.name);
        let text = format!("worse than before: {workload}");
        needs.push(RunNeed {
            deadline: NeedDeadline::None,
            manner: NeedManner::Remark,
            reading: NeedReading::Since(workload.since),
            ..RunNeed::new(key, NotifyEvent::Warning, text, workload.since)
        });
    }
}

/// With `--alerts block`, the gate for an alert opens only in the window. This tells of it by day.
pub(super) fn add_new_alerts(timing: &NeedTiming<'_>, needs: &mut Vec<RunNeed>) {
    let Some(report) = timing.run.last_recheck() else {
        return;
    };
    if is_outdated(timing, report) {
        return;
    }
    let hop = report.steps.first().map_or("the hop", String::as_str);
    let alerts = report.found.unasked_alerts();
    for alert in alerts.filter(|it| timing.run.rechecks.approvals_of(&it.key()) == 0) {
        let key = format!("alert/{hop}/{}", alert.subject);
        let text = format!("new critical alert before {hop}: {}", alert.text);
        needs.push(RunNeed {
            deadline: timing.next_window(),
            manner: NeedManner::Interrupting,
            reading: NeedReading::Since(report.at),
            ..RunNeed::new(key, NotifyEvent::Warning, text, report.at)
        });
    }
}

/// Whether a disruption has followed the report, and nothing reads its findings now. The recheck
/// for the next step replaces it.
fn is_outdated(timing: &NeedTiming<'_>, report: &RecheckReport) -> bool {
    timing.has_disrupted_since(report.at) && !timing.run.view.current().any(is_poll)
}

/// The need of an open gate, urgent at once.
pub(super) fn gate_need(timing: &NeedTiming<'_>, gate: &GateView, key: String) -> RunNeed {
    let opened = gate.opened_at.unwrap_or_default();
    let alerts = critical_alerts(timing) + &gate_facts::harm_in_brief(timing.run);
    let text = format!("gate {} needs approval{alerts}: {}", gate.name, gate.text);
    RunNeed {
        occurrence: format!("gate/{}/{}", gate.name, opened.as_micros()),
        kind: Some(Need::Gate),
        gate: Some(gate.name.clone()),
        headline: gate_headline(timing),
        next: Adviser::of(timing.run).next(Suggestion::Approve { gate: &gate.name, digest: None }),
        ..RunNeed::new(key, NotifyEvent::Gate, text, opened)
    }
}

/// All open gates share one headline, unless a step runs beside them.
fn gate_headline(timing: &NeedTiming<'_>) -> Option<String> {
    if timing.state != (RunState::AtGate { is_working: false }) {
        return None;
    }
    let gates = || timing.run.view.open_gates();
    let names: Vec<String> = gates().map(|gate| gate_title(&gate.name)).collect();
    let lasted = lasted(gates().filter_map(|gate| gate.opened_at).min(), timing.now);
    blocked_headline(timing)
        .filter(|_| recheck::only_asks_about_findings(timing.run))
        .or_else(|| Some(format!("Waiting for approval{lasted}: {}", names.join(", "))))
}

fn blocked_headline(timing: &NeedTiming<'_>) -> Option<String> {
    Some(timing.run.hints.complete(&recheck::title(timing.run)?))
}

/// These come before a gate's text, whose end a short message cuts off.
fn critical_alerts(timing: &NeedTiming<'_>) -> String {
    match gate_facts::critical_alerts(timing.run) {
        Some((names, at)) => format!(" (critical alerts at {}: {names})", local_time::moment(at)),
        None => String::new(),
    }
}

fn finding(
    timing: &NeedTiming<'_>,
    report: &RecheckReport,
    obstacle: &Obstacle,
    gate: Option<&GateView>,
    is_firm: bool,
) -> RunNeed {
    let run = timing.run;
    let is_next = is_against_next_step(report, obstacle);
    let is_harm = is_next && is_harm(timing, obstacle);
    let key = obstacle.cause();
    let class = if is_harm { HARM } else { FINDING };
    // A person who has accepted it believes that the run goes on, so its return is a new need.
    let approvals = run.rechecks.approvals_of(&key);
    let key = format!("{class}{}/{}/{}/{approvals}", key.check, key.object, key.symptom);
    let mut need = match gate {
        Some(gate) => gate_need(timing, gate, key),
        None => RunNeed {
            occurrence: "recheck".to_owned(),
            kind: Some(Need::Finding),
            headline: blocked_headline(timing)
                .filter(|_| matches!(timing.state, RunState::Waiting | RunState::WaitingForWindow)),
            next: Adviser::of(run).next(Suggestion::Explain),
            ..RunNeed::new(key, NotifyEvent::Blocked, String::new(), report.at)
        },
    };
    need.since = obstacle.since.unwrap_or(report.at);
    need.reading = NeedReading::Since(report.at);
    let holds_step = is_next && !run.awaits_window() && !is_at_planned_gate(timing);
    let is_dead_node = holds_step && SubjectKind::Node.is_kind_of(&obstacle.key.object);
    need.due_at = pending_end(timing, obstacle, is_harm || is_dead_node).unwrap_or(need.since);
    // An interval would use up the time to act.
    let is_close = |it: Placement| it.latest_start.since(timing.now) <= 2 * TIME_TO_ACT;
    if is_harm || is_dead_node || is_next && timing.placement().is_some_and(is_close) {
        need.manner = NeedManner::Interrupting;
    }
    // Each later step gets its recheck in time. Only the second may still share the next window.
    let is_second = report.steps.get(1) == Some(&obstacle.step);
    need.deadline = if is_harm && !may_wait_for_morning(report, obstacle) {
        NeedDeadline::Now
    } else if is_next || is_second && run.awaits_window() {
        timing.next_window()
    } else {
        timing.any_morning()
    };
    if gate.is_none() && !is_next && is_outdated(timing, report) {
        need.due_at = need.due_at.max(timing.now.plus(GATE_LAG));
    } else if gate.is_none() && !is_firm {
        need.due_at = need.due_at.max(report.at.plus(GATE_LAG));
    }
    let rejected_at = run.rechecks.rejection_time(&obstacle.key);
    if let Some(at) = rejected_at.filter(|at| gate.is_none() && !is_firm && need.since <= *at) {
        need.manner = NeedManner::Answered;
        need.due_at = at;
    }
    need.text = finding_text(timing, report, obstacle, &need);
    need
}

fn finding_text(
    timing: &NeedTiming<'_>,
    report: &RecheckReport,
    obstacle: &Obstacle,
    need: &RunNeed,
) -> String {
    let (cure, alerts) = match need.gate {
        Some(_) => ("fix or accept it", critical_alerts(timing)),
        None => ("fix it", String::new()),
    };
    let Obstacle { step, text, .. } = obstacle;
    let mut parts = vec![format!("the preflight blocks {step}{alerts}: {text}")];
    let has_time = !timing.is_disrupting() && is_against_next_step(report, obstacle);
    let is_in_time = has_time || matches!(need.deadline, NeedDeadline::At(_));
    if let Some(before) = timing.before().filter(|_| is_in_time) {
        parts.push(format!("{cure} {before}"));
    }
    parts.push(format!("rechecked at {}", local_time::moment(report.at)));
    parts.extend(recheck::not_checked(report));
    parts.join("; ")
}

/// Until when a finding may pass by itself. `None` for a stop for harm, and for a finding of a
/// release that recorded no age.
fn pending_end(timing: &NeedTiming<'_>, obstacle: &Obstacle, is_grave: bool) -> Option<Timestamp> {
    let since = obstacle.since.filter(|_| !obstacle.is_stop_for_harm())?;
    if is_grave {
        return Some(since.plus(SETTLING));
    }
    let mut end = since.plus(PASSING);
    let Some(placement) = timing.placement() else {
        return Some(end);
    };
    let opens = placement.window.begins;
    if opens <= timing.now && opens < end {
        end = end.max(opens.plus(PASSING));
    }
    let latest = Timestamp::from(placement.latest_start.to_datetime() - TIME_TO_ACT);
    Some(end.min(latest).max(since))
}

/// Whether the run itself may have caused the finding.
fn is_harm(timing: &NeedTiming<'_>, obstacle: &Obstacle) -> bool {
    let follows_work = |since| timing.was_disrupting(since, AFTERMATH);
    let key = &obstacle.key;
    let is_about_health = HEALTH_CHECKS.contains(&key.check.as_str()) && key.symptom != NO_SLOT;
    obstacle.is_stop_for_harm() || is_about_health && obstacle.since.is_some_and(follows_work)
}

/// Whether it is a workload that is down on old nodes too. That has its owners' own alarms, and a
/// run at rest does it no further harm.
fn may_wait_for_morning(report: &RecheckReport, obstacle: &Obstacle) -> bool {
    // The run's own list loses a workload that has healed a moment before the report does.
    let input = report.input.to_value();
    let workloads = Vec::<WorseWorkload>::deserialize(&input["worse"]["workloads"]);
    let is_it = |it: &WorseWorkload| [it.key(), it.way_back_key()].contains(&obstacle.key);
    workloads.is_ok_and(|all| all.iter().any(|it| is_it(it) && it.may_have_other_cause()))
}

fn is_against_next_step(report: &RecheckReport, obstacle: &Obstacle) -> bool {
    report.steps.first() == Some(&obstacle.step)
}

fn is_at_planned_gate(timing: &NeedTiming<'_>) -> bool {
    let mut gates = timing.run.view.open_gates();
    gates.any(|gate| timing.is_planned_gate(&gate.name))
}
