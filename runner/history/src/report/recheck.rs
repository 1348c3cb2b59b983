//! What a recheck has found, as every view words it.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use windlass_activities::check::FindingKey;
use windlass_activities::openshift::recheck::{Obstacle, RecheckReport, is_recheck, questions};
use windlass_activities::text::list::and_more;
use windlass_engine::Timestamp;
use windlass_engine::view::{StepKind, StepView};
use windlass_workflows::has_rechecks;

use super::adviser::Adviser;
use super::cause::rough;
use super::format;
use crate::run::model::RunModel;
use crate::run::recheck::{Acceptance, asks_despite, is_poll};
use crate::run::recorded::{gate_title, is_about_findings};
use crate::run::state::RunState;

/// `blocks hop-2, pool-worker`, or `passed for hop-2`.
pub fn verdict(report: &RecheckReport) -> String {
    let mut steps: Vec<&str> = report.steps.iter().map(String::as_str).collect();
    let obstacles = &report.found.obstacles;
    if obstacles.is_empty() {
        return format!("passed for {}", steps.join(", "));
    }
    steps.retain(|step| obstacles.iter().any(|it| it.step == *step));
    format!("blocks {}", steps.join(", "))
}

/// Each finding once, though it may stop several steps. Those that must heal come first.
fn distinct(obstacles: &[Obstacle]) -> Vec<&Obstacle> {
    let mut all: Vec<&Obstacle> = obstacles.iter().collect();
    all.sort_by_key(|it| !it.is_firm);
    let mut listed = BTreeSet::new();
    all.retain(|it| listed.insert(it.key.clone()));
    all
}

pub fn not_checked(report: &RecheckReport) -> Option<String> {
    let unread: Vec<&str> = report.found.unread.iter().map(String::as_str).collect();
    (!unread.is_empty()).then(|| format!("not checked: {}", unread.join(", ")))
}

/// Names the findings that it would have passed over, because a person has accepted them.
pub fn accepted(report: &RecheckReport) -> Option<String> {
    let all = Acceptance::all_in(report);
    let names: Vec<String> = all.iter().map(|it| name(&it.key)).collect();
    (!names.is_empty()).then(|| format!("accepted: {}", names.join(", ")))
}

fn name(key: &FindingKey) -> String {
    if key.names_object() {
        format!("{} ({})", key.object, key.symptom)
    } else if key.symptom.is_empty() {
        format!("check {}", key.check)
    } else {
        key.symptom.replace('\n', " ")
    }
}

/// An answer can be withdrawn only in the journal that has the run.
fn can_withdraw(run: &RunModel) -> bool {
    !Adviser::of(run).is_away()
}

/// The acceptances that are in force, one line for each gate and each duration.
pub fn acceptance_lines(run: &RunModel) -> Vec<String> {
    let mut groups: BTreeMap<(String, Option<&str>), Vec<String>> = BTreeMap::new();
    for acceptance in acceptances(run) {
        let terms = match &acceptance.answer {
            Some(answer) => format!("by {}, until healed", answer.by),
            None if acceptance.can_heal => "at a gate, until healed".to_owned(),
            None => "for the whole run".to_owned(),
        };
        let gate = acceptance.answer.as_ref().map(|it| it.gate.as_str());
        groups.entry((terms, gate)).or_default().push(name(&acceptance.key));
    }
    let id = run.view.state.run;
    let mut lines = Vec::new();
    for ((terms, gate), names) in groups {
        lines.push(format!("{terms}: {}", and_more(&names, 6)));
        if let Some(gate) = gate.filter(|_| run.awaits_window() && can_withdraw(run)) {
            lines.push(format!("to take that back: `windlass approve {id:#} {gate} --withdraw`"));
        }
    }
    lines
}

/// The JSON form; a public contract.
pub fn acceptance_objects(run: &RunModel) -> Vec<Value> {
    let object = |it: &Acceptance| {
        let answer = it.answer.as_ref();
        let shown = answer.and_then(|it| it.obstacles.first());
        json!({
            "check": it.key.check,
            "object": it.key.object,
            "symptom": symptom(&it.key),
            "text": shown.map_or_else(|| name(&it.key), |it| it.text.clone()),
            // `healed` or `end`.
            "until": if it.can_heal { "healed" } else { "end" },
            "gate": answer.map(|it| &it.gate),
            "by": answer.map(|it| &it.by),
            "at": answer.map(|it| format::rfc3339(it.at)),
        })
    };
    acceptances(run).iter().map(object).collect()
}

fn acceptances(run: &RunModel) -> &[Acceptance] {
    if run.view.state.ended.is_some() {
        return &[];
    }
    &run.rechecks.acceptances
}

/// The stable word. A finding without an object has none.
fn symptom(key: &FindingKey) -> &str {
    if key.names_object() { &key.symptom } else { "" }
}

/// The acceptances that have ended with this recheck.
pub fn healed(report: &RecheckReport) -> Option<String> {
    let names: Vec<String> = report.found.healed.iter().map(name).collect();
    (!names.is_empty()).then(|| format!("healed, and no longer accepted: {}", and_more(&names, 6)))
}

/// What was not checked, and a line for each finding.
pub fn findings(report: &RecheckReport) -> Vec<String> {
    findings_with(report, true)
}

fn findings_with(report: &RecheckReport, can_accept: bool) -> Vec<String> {
    let mut lines = Vec::from_iter(not_checked(report));
    for obstacle in distinct(&report.found.obstacles) {
        let way = if obstacle.is_firm {
            "must be fixed"
        } else if can_accept {
            "fix or accept"
        } else {
            "to fix"
        };
        lines.push(format!("{way}: {}", obstacle.text));
    }
    let alerts = report.found.unasked_alerts();
    lines.extend(alerts.map(|it| format!("new critical alert: {}", it.text)));
    lines
}

pub fn remedies(obstacles: &[Obstacle]) -> BTreeSet<&str> {
    obstacles.iter().filter_map(|it| it.remedy.as_deref()).collect()
}

/// The verdict with its age, and the findings. One that has passed matters only during a wait.
pub fn lines(run: &RunModel, now: Timestamp) -> Vec<String> {
    let Some(report) = run.last_recheck().filter(|_| is_before_step(run)) else {
        return Vec::new();
    };
    let age = rough(now.since(report.at));
    let mut lines = vec![format!("{} (rechecked {age} ago)", verdict(report))];
    lines.extend(findings_with(report, asks_despite(&run.view)));
    let open = questions(&report.found.obstacles).into_iter();
    let rejected: BTreeSet<&str> =
        open.filter_map(|it| run.rechecks.rejected_at(&it.key)).collect();
    if !asks_despite(&run.view) && can_withdraw(run) {
        let id = run.view.state.run;
        let advice =
            |gate| format!("to be asked again: `windlass reject {id:#} {gate} --withdraw`");
        lines.extend(rejected.into_iter().map(advice));
    }
    lines
}

/// Whether it waits at a gate, for a window, or for a finding to heal.
pub fn is_before_step(run: &RunModel) -> bool {
    run.awaits_window() || run.view.open_gates().next().is_some() || !run.blockers().is_empty()
}

/// Whether a person should repeat the checks, because no runner does.
pub(super) fn is_left_to_person(run: &RunModel) -> bool {
    let state = &run.view.state;
    let goes_on = state.ended.is_none() && !state.cancelling && run.overtaking().is_none();
    goes_on
        && !run.is_driven
        && !run.is_old_copy()
        && is_before_step(run)
        && has_rechecks(&state.workflow)
}

/// `the preflight blocks hop-2: node a is not ready (and 2 more)`.
pub fn headline(run: &RunModel) -> Option<String> {
    let all = distinct(run.blockers());
    let first = all.first()?;
    let more = match all.len() - 1 {
        0 => String::new(),
        more => format!(" (and {more} more)"),
    };
    Some(format!("the preflight blocks {}: {}{more}", first.step, first.text))
}

/// `The rollout of pool worker is blocked: node a is not ready (and 2 more)`.
pub fn title(run: &RunModel) -> Option<String> {
    let all = distinct(run.blockers());
    let first = all.first()?;
    let more = match all.len() - 1 {
        0 => String::new(),
        more => format!(" (and {more} more)"),
    };
    Some(format!("{} is blocked: {}{more}", work(&first.step), first.text))
}

/// A step as hooks name it, at the start of a sentence.
fn work(step: &str) -> String {
    match step.split_once('-') {
        Some(("pool", pool)) => format!("The rollout of pool {pool}"),
        Some(("hop", number)) => format!("Hop {number} of the control plane"),
        Some(_) | None => format!("The step {step}"),
    }
}

/// What is blocked and why, the further findings, and how to fix them. Empty if nothing is blocked.
pub fn cause_and_cure(run: &RunModel) -> Vec<String> {
    let mut lines = Vec::from_iter(title(run));
    let further = distinct(run.blockers()).into_iter().skip(1);
    lines.extend(further.map(|it| format!("Also: {}", it.text)));
    let cures = remedies(run.blockers()).into_iter();
    lines.extend(cures.map(|cure| format!("To fix it: {cure}")));
    lines
}

/// Whether its only open gate asks to accept findings. It then waits for a fix, more than for a yes.
pub fn only_asks_about_findings(run: &RunModel) -> bool {
    let mut gates = run.view.open_gates();
    asks_despite(&run.view) && gates.all(|gate| is_about_findings(&gate.name))
}

/// Whether the last recheck has findings that a person may accept, and has not accepted.
pub fn has_acceptable_findings(run: &RunModel) -> bool {
    !questions(run.blockers()).is_empty()
}

/// Whether that question may be about to close or to change, and so is not worth asking now.
pub fn is_question_in_doubt(run: &RunModel) -> bool {
    let reads = |step: &StepView| {
        matches!(&step.kind, StepKind::Activity { name, .. } if is_recheck(name)) && !is_poll(step)
    };
    let has_gone = run.last_recheck().is_some() && !has_acceptable_findings(run);
    has_gone || run.view.current().any(reads)
}

/// The run's state in a few words.
pub fn state_label(run: &RunModel, state: RunState) -> &'static str {
    if matches!(state, RunState::AtGate { .. }) && only_asks_about_findings(run) {
        "blocked"
    } else {
        state.label()
    }
}

/// A step's summary, without the name of the gate for findings.
pub fn step_title(step: &StepView) -> String {
    match &step.kind {
        StepKind::Gate { name } => gate_title(name),
        StepKind::Activity { .. } | StepKind::Timer { .. } | StepKind::Signal { .. } => {
            step.summary.clone()
        }
    }
}

/// The JSON form; a public contract.
pub fn object(report: &RecheckReport) -> Value {
    let blocker = |it: &Obstacle| {
        json!({
            "step": it.step,
            "check": it.key.check,
            "object": it.key.object,
            // The kind of the finding, such as `degraded`, or `misses-a-node` for an operator that
            // waits for a node that is down.
            "symptom": symptom(&it.key),
            "text": it.text,
            "remedy": it.remedy,
            // Whether it can't be accepted.
            "firm": it.is_firm,
        })
    };
    let blockers: Vec<Value> = report.found.obstacles.iter().map(blocker).collect();
    json!({
        "at": format::rfc3339(report.at),
        "steps": report.steps,
        "blockers": blockers,
        "not_checked": report.found.unread,
        "new_alerts": report.found.alerts.iter().map(|it| &it.text).collect::<Vec<_>>(),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::report::logbook::Logbook;
    use crate::report::scene::{done, minute, model, records, step};
    use crate::report::test_events::{approved, gate};
    use crate::run::needs::Need;
    use crate::run::recheck::blocked_for;

    const ACTIVITY: &str = "find-update-obstacles";

    fn budget(step: &str) -> Value {
        json!({"step": step, "check": "budgets", "object": "web", "symptom": "full", "text": "web"})
    }

    fn report(blocked: &[&str]) -> Value {
        let obstacles: Vec<Value> = blocked.iter().copied().map(budget).collect();
        json!({"at": minute(10), "steps": ["hop-1", "pool-a"], "activity": ACTIVITY, "input": {},
            "found": {"obstacles": obstacles, "unread": ["storage"]}})
    }

    fn by_day(blocked: &[&str]) -> Value {
        json!({"SignalReceived": {"signal": "recheck", "by": "windlass", "payload": report(blocked)}})
    }

    fn poll() -> Value {
        let timing = json!({"until_changed": {"since": minute(0)}});
        step(0, ACTIVITY, &json!({"timing": timing, "known": [budget("hop-1")]}))
    }

    #[test]
    fn the_newest_report_counts_and_only_a_change_is_logged() {
        let hop = || by_day(&["hop-1"]);
        let ask = || gate(1, "despite-1");
        let blocked = Some(Need::Finding);
        for (events, blocks_next, need, logged) in [
            (vec![by_day(&[]), by_day(&[])], false, None, 0),
            (vec![hop(), hop()], true, blocked, 1),
            (vec![by_day(&["pool-a"])], false, blocked, 1),
            (vec![hop(), poll(), done(0, &report(&[]))], false, None, 2),
            (vec![poll(), done(0, &report(&["hop-1"]))], true, blocked, 1),
            (vec![hop(), poll(), ask()], true, Some(Need::Gate), 2),
            (vec![hop(), ask(), approved("despite-1")], false, None, 3),
        ] {
            let run = model("eus-update", &json!({}), &events);
            let mut logbook = Logbook::plain();
            let history = records("eus-update", &json!({}), &events);
            let log = history[1..].iter().filter_map(|it| logbook.line(it));
            let found = (run.next_blocker().is_some(), run.need_at(minute(60)), log.count());
            assert_eq!(found, (blocks_next, need, logged), "{events:?}");
        }
    }

    #[test]
    fn a_finding_is_listed_once_with_the_age_and_what_was_not_checked() {
        let run = model("eus-update", &json!({}), &[by_day(&["hop-1", "pool-a"])]);
        let expected =
            ["blocks hop-1, pool-a (rechecked 30 min ago)", "not checked: storage", "to fix: web"];
        assert_eq!(lines(&run, minute(40)), expected);
    }

    #[test]
    fn accepted_findings_are_named() {
        let keys = json!([
            {"check": "volumes", "object": "", "symptom": ""},
            {"check": "operators", "object": "operator insights", "symptom": "degraded"},
        ]);
        let named = "accepted: operator insights (degraded), check volumes";
        for (input, expected) in [(json!({}), None), (json!({"accepted": keys}), Some(named))] {
            let mut report = report(&[]);
            report["input"] = input;
            let report = serde_json::from_str(&report.to_string()).unwrap();
            assert_eq!(accepted(&report).as_deref(), expected);
        }
    }

    #[test]
    fn an_acceptance_is_listed_until_it_has_healed_or_is_withdrawn() {
        let key = json!({"check": "budgets", "object": "web", "symptom": "full"});
        let mut kept = by_day(&[]);
        kept["SignalReceived"]["payload"]["input"] = json!({"accepted": [key]});
        let withdrawn = json!({"SignalReceived": {"signal": "engine/withdrawal", "by": "ben",
            "payload": {"gate": "despite-1", "seq": 1, "is_passed": true}}});
        for (later, is_listed, blocks) in [
            (vec![], true, false),
            (vec![kept.clone()], true, false),
            (vec![kept.clone(), by_day(&[])], false, false),
            (vec![kept, withdrawn], false, true),
        ] {
            let mut events = vec![by_day(&["hop-1"]), gate(1, "despite-1"), approved("despite-1")];
            events.extend(later);
            let run = model("eus-update", &json!({}), &events);
            let lines = acceptance_lines(&run).concat();
            let found = lines.ends_with(", until healed: web (full)");
            assert_eq!(found, is_listed, "{lines}");
            assert_eq!(acceptance_objects(&run).len(), usize::from(is_listed));
            assert_eq!(run.next_blocker().is_some(), blocks);
        }
    }

    #[test]
    fn the_gate_for_a_finding_is_not_the_only_way_on() {
        let events = [by_day(&["hop-1"]), poll(), gate(1, "despite-1")];
        let run = model("eus-update", &json!({}), &events);
        assert_eq!(
            crate::report::person::next_needed(&run, minute(60)).unwrap(),
            "now, to fix or accept what the preflight has found"
        );
    }

    #[test]
    fn a_finding_can_be_accepted_only_while_its_gate_is_open() {
        let rejected = json!({"GateRejected": {"gate": "despite-1", "by": "ben"}});
        let events = [by_day(&["hop-1"]), poll(), gate(1, "despite-1"), rejected];
        for (count, expected) in [(3, "fix or accept: web"), (4, "to fix: web")] {
            let run = model("eus-update", &json!({}), &events[..count]);
            let lines = lines(&run, minute(60));
            assert_eq!(lines[2], expected);
            let offers_way_back = lines.last().unwrap().ends_with("despite-1 --withdraw`");
            assert_eq!(offers_way_back, count == 4);
        }
    }

    /// Catches: `status` offers `--withdraw` on a machine whose journal does not have the run.
    #[test]
    fn a_withdrawal_is_offered_only_where_the_run_is() {
        use crate::run::standing::{RunOwner, RunStanding};
        let rejected = json!({"GateRejected": {"gate": "despite-1", "by": "ben"}});
        let events = [by_day(&["hop-1"]), poll(), gate(1, "despite-1"), rejected];
        for (owner, is_offered) in [(RunOwner::Here, true), (RunOwner::Runbook, false)] {
            let mut run = model("eus-update", &json!({}), &events);
            run.viewpoint.visited =
                Some(RunStanding { owner, ..RunStanding::unknown(run.view.state.run) });
            let text = lines(&run, minute(60)).concat();
            assert_eq!(text.contains("--withdraw"), is_offered, "{text}");
        }
    }

    #[test]
    fn a_wait_that_has_lasted_names_its_cause() {
        let history = records("eus-update", &json!({}), &[poll()]);
        let causes = [600, 601].map(|limit| blocked_for(&history[1], Duration::from_secs(limit)));
        assert_eq!(causes, [Some("web".to_owned()), None]);
    }

    #[test]
    fn a_blocked_run_leads_with_the_cause_and_the_cure() {
        let mut found = by_day(&["pool-a"]);
        found["SignalReceived"]["payload"]["found"]["obstacles"][0]["remedy"] = json!("add a pod");
        let events = [found, gate(1, "despite-1")];
        let run = model("eus-update", &json!({}), &events);
        let expected = ["The rollout of pool a is blocked: web", "To fix it: add a pod"];
        assert_eq!(cause_and_cure(&run), expected);
        assert_eq!(state_label(&run, run.state_at(minute(30))), "blocked");
        let registry = windlass_engine::Registry::new();
        let details = crate::report::run_details::RunDetails::new(&run, &registry, minute(30));
        let explanation = crate::report::explain::explain(&details, None);
        assert_eq!(explanation.headline, expected[0]);
        assert_eq!(explanation.options[0].text, "fix the cause: add a pod");
        let status = details.text(crate::report::printable::TextStyle::default());
        let mut logbook = Logbook::plain();
        let history = records("eus-update", &json!({}), &events);
        let log = history.iter().filter_map(|it| logbook.line(it));
        let log: Vec<String> = log.map(|line| line.text).collect();
        let all = format!("{}{status}{}", explanation.text(None), log.join("\n"));
        let named: Vec<&str> = all.lines().filter(|it| it.contains("despite-1")).collect();
        assert!(!named.is_empty(), "{all}");
        assert!(named.iter().all(|it| it.contains("windlass ")), "{all}");
    }

    #[test]
    fn a_question_is_not_asked_once_its_findings_have_gone() {
        let ask = || gate(1, "despite-1");
        let read = || step(2, ACTIVITY, &json!({"timing": "now"}));
        for (events, is_in_doubt) in [
            (vec![by_day(&["hop-1"]), poll(), ask()], false),
            (vec![by_day(&["hop-1"]), poll(), ask(), by_day(&[])], true),
            (vec![by_day(&["hop-1"]), ask(), read()], true),
        ] {
            let run = model("eus-update", &json!({}), &events);
            assert_eq!(is_question_in_doubt(&run), is_in_doubt, "{events:?}");
        }
    }
}
