//! Makes a bug report from a history and a snapshot.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use windlass_engine::archive::Redactor;
use windlass_engine::{Event, Record, RunId, replay};
use windlass_history::report::format::count;
use windlass_history::run::recorded::is_imposed_end;
use windlass_runner::{Failure, offline_registry};
use windlass_workflows::fleet::{FleetInput, child_id};

use super::file::{BugReport, FORMAT, MARK, ReplayCheck, ReportedEvent, Versions, decode};
use super::phrases::is_place;
use super::pseudonyms::Pseudonyms;
use super::strings::{FieldText, strings_in};
use super::unexpected::Course;

pub struct ReportSource<'a> {
    pub run: RunId,
    pub records: &'a [Record],
    /// Whether later events can't be read.
    pub is_cut_short: bool,
    /// A snapshot, or why there is none. An error's own text could name the cluster.
    pub layout: Result<Value, &'static str>,
    /// Replaced although their words are public.
    pub named: &'a [String],
}

/// The report, and what each of its pseudonyms stands for.
pub fn compose(
    source: &ReportSource<'_>,
) -> Result<(BugReport, BTreeMap<String, String>), Failure> {
    let events = without_secrets(source.records);
    let id = json!(source.run);
    let strings = strings_in(events.iter().chain(&source.layout).chain([&id]));
    let mut pseudonyms = Pseudonyms::of(&events, &strings, source.named);
    let run = replace_runs(source, &mut pseudonyms)?;
    let mut history = Vec::new();
    for (record, event) in source.records.iter().zip(&events) {
        history.push(ReportedEvent {
            seq: record.seq,
            at: record.at,
            event: pseudonyms.event(event),
        });
    }
    // All else is read from the replaced history, so that it can't hold a private word.
    let records = decode(run, &history).map_err(|problem| invalid(&problem))?;
    let course = Course::of(&records);
    let mut report = BugReport {
        windlass: MARK.to_owned(),
        format: FORMAT,
        contents: Vec::new(),
        unchanged_names: unchanged_names(&strings, &pseudonyms),
        replay: check_replay(source.records, &records),
        run,
        workflow: course.workflow,
        versions: Versions {
            windlass: env!("CARGO_PKG_VERSION").to_owned(),
            recorded_by: course.builds,
            cluster: course.releases,
        },
        unexpected: course.unexpected,
        history,
        layout: source.layout.as_ref().ok().map(|it| pseudonyms.value(it)),
    };
    report.contents = contents(&report, source);
    Ok((report, pseudonyms.into_legend()))
}

/// A password may be a public word, so secrets go first, as in an export.
fn without_secrets(records: &[Record]) -> Vec<Value> {
    let mut redactor = Redactor::default();
    for record in records {
        redactor.learn_from(&record.event);
    }
    let mut events: Vec<Value> = records.iter().map(|record| json!(record.event)).collect();
    for event in &mut events {
        redactor.redact(event);
    }
    events
}

/// Returns the run's new id. A fleet derives its runs' ids from its own and the clusters' names.
fn replace_runs(source: &ReportSource<'_>, pseudonyms: &mut Pseudonyms) -> Result<RunId, Failure> {
    let old = source.run;
    let Ok(new) = pseudonyms.text(&old.to_string()).parse::<RunId>() else {
        return Err(invalid("the run's id is not valid"));
    };
    pseudonyms.set_run(old, new);
    if let Some(Event::RunStarted { input, .. }) = source.records.first().map(|it| &it.event)
        && let Ok(fleet) = input.to::<FleetInput>()
    {
        for member in fleet.waves.iter().flat_map(|wave| &wave.clusters) {
            let name = pseudonyms.text(&member.name);
            let mut turn = 1;
            while pseudonyms.set_run(child_id(old, &member.name, turn), child_id(new, &name, turn))
            {
                turn += 1;
            }
        }
    }
    Ok(new)
}

fn invalid(problem: &str) -> Failure {
    Failure::usage(
        format!("can't write a bug report: after the replacements, {problem}"),
        "give --redact no word that the history itself needs",
    )
}

fn unchanged_names(strings: &[FieldText<'_>], pseudonyms: &Pseudonyms) -> Vec<String> {
    let names = strings.iter().filter(|it| is_place(it)).map(|it| it.text);
    let unchanged: BTreeSet<&str> = names.filter(|it| pseudonyms.text(it) == *it).collect();
    unchanged.into_iter().map(str::to_owned).collect()
}

fn check_replay(original: &[Record], replaced: &[Record]) -> ReplayCheck {
    let registry = offline_registry();
    let outcome = |records: &[Record]| {
        let own = records.iter().filter(|it| !is_imposed_end(&it.event));
        let step = replay(own.cloned().collect(), &registry).ok()?;
        Some((step.asked.len(), step.ended.map(|end| end.is_ok())))
    };
    match outcome(original) {
        None => ReplayCheck::RunDeviates,
        expected if outcome(replaced) == expected => ReplayCheck::Replays,
        Some(_) => ReplayCheck::BrokenByReplacement,
    }
}

fn contents(report: &BugReport, source: &ReportSource<'_>) -> Vec<String> {
    let events = count(report.history.len(), "event");
    let rest = if source.is_cut_short { "; the rest can't be read" } else { "" };
    let layout = match &source.layout {
        Ok(layout) => {
            let objects = layout["objects"].as_array().map_or(0, Vec::len);
            format!("{}, as in `windlass snapshot`", count(objects, "object"))
        }
        Err(why) => format!("none, because {why}"),
    };
    let build = &report.versions.windlass;
    let releases = match report.versions.cluster.as_slice() {
        [] => String::new(),
        some => format!("; cluster {}", some.join(" → ")),
    };
    vec![
        format!("versions: windlass {build}{releases}"),
        format!("unexpected: {}", count(report.unexpected.len(), "finding")),
        format!("history: {events} of {}{rest}", report.workflow),
        format!("layout: {layout}"),
        "replaced: people, notes, reasons, addresses, ids, and each word that windlass does not use".to_owned(),
        "kept: windlass's own words, versions, times, the time zone, counts and sizes".to_owned(),
    ]
}
