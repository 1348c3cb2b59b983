//! The alerts that a run saw last. It reads them only before and after a disruption.

use windlass_activities::alerts::recorded::{alert_name, is_critical_alert, resolved_alerts};
use windlass_activities::alerts::{
    AlertSettings, AlertsSeen, FindAlerts, FindBlockingAlerts, FindNewAlerts, NOT_CHECKED,
    Objection,
};
use windlass_activities::card::ClusterActivity as _;
use windlass_activities::check::{Check, CheckVerdict};
use windlass_engine::view::StepView;
use windlass_engine::{Json, Timestamp};
use windlass_workflows::hosted::hosted_cluster;

use super::GateFact;
use crate::report::format;
use crate::report::rows::activities::activity_of;
use crate::run::model::RunModel;

const TOPIC: &str = "alerts";

/// Further alerts of a line are counted.
const NAMED: usize = 3;

/// For a text from the cluster.
const WIDTH: usize = 240;

const LOOK: &str = "the console shows the present ones, under Observe > Alerting";

pub(super) fn facts(run: &RunModel) -> Vec<GateFact> {
    let mut facts = recorded(run);
    if facts.is_empty() {
        if !reads_alerts(&run.view.state.input) {
            let text = "this run does not read them; look at your monitoring";
            return vec![GateFact::new(TOPIC, text)];
        }
        facts.push(match &run.alerts_in_plan {
            Some(found) => {
                let text = format!("the plan warned: {}", format::one_line(found, WIDTH));
                let fact = GateFact::new(TOPIC, text).warning(true);
                fact.seen_at(run.view.state.started_at)
            }
            None => GateFact::new(TOPIC, "not read yet; the run does so before it disrupts"),
        });
    }
    facts.push(match hosted_cluster(&run.view.state.input) {
        Some(_) => GateFact::new(TOPIC, format!("of the management cluster only; {LOOK}")),
        None => GateFact::new(TOPIC, LOOK),
    });
    facts
}

/// The names of those that fired at the last reading, and its time.
pub fn critical_alerts(run: &RunModel) -> Option<(String, Timestamp)> {
    let (at, seen) = readings(run).next_back()?;
    let firing = seen.firing?;
    let critical = firing.iter().filter(|it| is_critical_alert(it));
    let mut names: Vec<String> = critical.map(|it| alert_name(it).to_owned()).collect();
    names.dedup();
    (!names.is_empty()).then(|| (listed(&names), at))
}

fn reads_alerts(input: &Json) -> bool {
    let input = input.to_value();
    let places = ["/terms/extras/alerts", "/migration/extras/alerts", "/extras/alerts"];
    let found = places.into_iter().find_map(|place| input.pointer(place));
    let settings = found.and_then(|it| serde_json::from_value::<AlertSettings>(it.clone()).ok());
    settings.is_some_and(|settings| settings.reads())
}

/// The last full reading, and what a later check has found.
fn recorded(run: &RunModel) -> Vec<GateFact> {
    let mut facts = Vec::new();
    let mut all = readings(run);
    let mut read_at = None;
    if let Some((at, seen)) = all.next_back() {
        let first = all.find_map(|(_, earlier)| earlier.firing);
        let of_last = of_reading(&seen, first.as_deref());
        facts.extend(of_last.into_iter().map(|fact| fact.seen_at(at)));
        read_at = Some(at);
    }
    let steps = run.view.steps.iter().rev();
    let mut later = steps.filter(|step| step.ended_at > read_at);
    if let Some(check) = later.find_map(of_check) {
        facts.insert(0, check);
    }
    facts
}

/// A step that has failed has read nothing.
fn readings(run: &RunModel) -> impl DoubleEndedIterator<Item = (Timestamp, AlertsSeen)> {
    run.view.steps.iter().filter_map(|step| {
        if activity_of(step) != FindNewAlerts::NAME.as_str() {
            return None;
        }
        let seen = step.output.as_ref().and_then(|output| output.to().ok());
        Some((step.ended_at?, seen.unwrap_or_default()))
    })
}

/// `first` fired at the run's first reading, if that was an earlier one.
fn of_reading(seen: &AlertsSeen, first: Option<&[String]>) -> Vec<GateFact> {
    let Some(firing) = &seen.firing else {
        let why = seen.notes.first().map_or(NOT_CHECKED, String::as_str);
        let text = format!("unknown, {}", format::one_line(why, WIDTH));
        return vec![GateFact::new(TOPIC, text).warning(true)];
    };
    let is_new = |subject: &String| first.is_some_and(|first| !first.contains(subject));
    let mut critical = Vec::new();
    let mut new = Vec::new();
    let mut others = Vec::new();
    for subject in firing {
        match (is_critical_alert(subject), is_new(subject)) {
            (true, true) => critical.insert(0, format!("{subject}, new in this run")),
            (true, false) => critical.push(subject.clone()),
            (false, true) => new.push(alert_name(subject).to_owned()),
            (false, false) => others.push(alert_name(subject).to_owned()),
        }
    }
    let resolved = seen.notes.iter().flat_map(|note| resolved_alerts(note));
    let resolved = resolved.filter(|subject| is_critical_alert(subject));
    let resolved = resolved.map(|it| alert_name(it).to_owned()).collect();

    let mut facts = Vec::new();
    let mut parts = Vec::new();
    if firing.is_empty() {
        parts.push("none fired".to_owned());
    } else if critical.is_empty() {
        parts.push("none critical".to_owned());
    } else {
        let text = format!("firing: {}", listed(&critical));
        facts.push(GateFact::new(TOPIC, text).warning(true));
    }
    for (title, mut names) in
        [("critical, but resolved", resolved), ("new in this run", new), ("others firing", others)]
    {
        names.dedup();
        if !names.is_empty() {
            parts.push(format!("{title}: {}", listed(&names)));
        }
    }
    if !parts.is_empty() {
        facts.push(GateFact::new(TOPIC, parts.join("; ")));
    }
    facts
}

/// A check reports only the alerts that concern the run.
fn of_check(step: &StepView) -> Option<GateFact> {
    let output = step.output.as_ref()?;
    let found: Vec<String> = if activity_of(step) == FindAlerts::NAME.as_str() {
        let check = output.to::<Vec<Check>>().ok()?.pop()?;
        match check.verdict {
            CheckVerdict::Pass => Vec::new(),
            CheckVerdict::NotChecked => vec![format!("{NOT_CHECKED}: {}", check.evidence.concat())],
            CheckVerdict::Warn | CheckVerdict::Block => check.evidence,
        }
    } else if activity_of(step) == FindBlockingAlerts::NAME.as_str() {
        let objections: Vec<Objection> = output.to().ok()?;
        // It leaves out those that a person has approved, so its silence says nothing.
        if objections.is_empty() {
            return None;
        }
        objections.into_iter().map(|it| it.subject).collect()
    } else {
        return None;
    };
    let fact = if found.is_empty() {
        GateFact::new(TOPIC, "none that concerns the run")
    } else {
        let text = format!("its check found: {}", listed(&found));
        GateFact::new(TOPIC, format::one_line(&text, WIDTH)).warning(true)
    };
    Some(fact.seen_at(step.ended_at?))
}

fn listed(entries: &[String]) -> String {
    let named = entries[..entries.len().min(NAMED)].join(", ");
    match entries.len().saturating_sub(NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    }
}
