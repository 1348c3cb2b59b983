//! `windlass verify`

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use windlass_engine::archive::Archive;
use windlass_engine::journal::{Damage, verify};
use windlass_engine::{OpenRun, Record};
use windlass_etcd::EtcdStore;
use windlass_history::report::fleet_audit::{ClusterRun, runs_of_fleet};
use windlass_history::report::format::{self, PushLine as _};
use windlass_history::run::kind::RunKind;
use windlass_runner::export::ExportedRuns;
use windlass_runner::{Failure, FailureCause, FailureClass};

use crate::app::App;
use crate::exit::{Exit, Outcome};
use crate::files::archive_file::{self, ExportTrust};
use crate::output::ui::Format;

/// Verify every record of the journal, or an exported history: checksums, order and hash chain.
///
/// Changes nothing. For a file, exit code 0 means that it is unchanged and signed with a known key:
/// this journal's own, or one given with --signer.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// A file that `windlass export` has written [default: the journal]
    file: Option<PathBuf>,
    /// Exporter's public key, obtained separately; may be repeated
    #[arg(long, value_name = "KEY", requires = "file")]
    signer: Vec<String>,
}

pub(crate) fn run(app: &App, args: &Args) -> Outcome {
    match &args.file {
        None => verify_journal(app),
        Some(path) => verify_file(app, path, &args.signer),
    }
}

fn verify_file(app: &App, path: &Path, named: &[String]) -> Outcome {
    // Only a fleet's own events are kept, since they name the runs of its clusters.
    let mut of_fleet: Vec<Record> = Vec::new();
    let ExportedRuns { own: archive, clusters } = archive_file::read(path, &mut |record| {
        let is_wanted = match of_fleet.first() {
            Some(first) => first.run == record.run,
            None => OpenRun::begin(&record).is_some_and(|it| RunKind::of(&it) == RunKind::Fleet),
        };
        of_fleet.extend(is_wanted.then_some(record));
    })?;
    let runs = runs_of_fleet(&of_fleet);
    let part_of = |run: &ClusterRun| clusters.iter().find(|part| part.run == run.run);
    let trust = ExportTrust::of(app, &archive, named)?;
    match app.ui.format {
        Format::Table => {
            let mut text = proof(&archive, trust);
            for run in &runs {
                text.line(cluster_proof(run, part_of(run)));
            }
            app.ui.data(&text)?;
        }
        Format::Json | Format::Yaml => {
            let mut object = json!({
            "format": archive.format,
            "run": archive.run.to_string(),
            "build": archive.build,
            "journal": archive.journal,
            "events": archive.events,
            "ended": archive.ended,
            "redacted": archive.redacted,
            "damage": archive.damage,
            "signer": archive.signer,
            "trusted": matches!(trust, ExportTrust::Ours | ExportTrust::Named),
            });
            if !runs.is_empty() {
                let objects = runs.iter().map(|run| cluster_object(run, part_of(run)));
                // The runs of a fleet's clusters. `included` is false if the file lacks one.
                object["cluster_runs"] = objects.collect();
            }
            app.ui.value(&object)?;
        }
    }
    trust.demand(path, &archive, "verify").map(|()| Exit::Done)
}

/// What the export of a fleet has of one cluster's run.
fn cluster_proof(run: &ClusterRun, part: Option<&Archive>) -> String {
    let title = format!("cluster {}, run {:#}", format::one_line(&run.label, 100), run.run);
    let Some(part) = part else {
        return format!("{title}: not in this file, and so not verified");
    };
    let events = format::count(usize::try_from(part.events).unwrap_or(usize::MAX), "event");
    let end = if part.ended { "to its end" } else { "still open" };
    match part.redacted.len() {
        0 => format!("{title}: {events} verified, {end}"),
        count => format!("{title}: {events} verified, {end}; {count} redacted"),
    }
}

fn cluster_object(run: &ClusterRun, part: Option<&Archive>) -> Value {
    json!({
        "cluster": run.cluster,
        "run": run.run.to_string(),
        "included": part.is_some(),
        "events": part.map(|part| part.events),
        "ended": part.map(|part| part.ended),
        "redacted": part.map(|part| &part.redacted),
    })
}

/// Describes what was and was not verified.
fn proof(archive: &Archive, trust: ExportTrust) -> String {
    let events = usize::try_from(archive.events).unwrap_or(usize::MAX);
    let end = if archive.ended { "to its end" } else { "still open" };
    let mut text = String::new();
    text.line(format!(
        "{} of run {:#}, {end}; exported by windlass {}",
        format::count(events, "event"),
        archive.run,
        archive.build
    ));
    let vouches = match trust {
        ExportTrust::Ours => "this journal's key",
        ExportTrust::Named => "the key that you gave",
        ExportTrust::UnknownKey => "an unknown key",
        ExportTrust::Unsigned => {
            text.line("can't be verified: its format has neither a hash chain nor a signature");
            return text;
        }
    };
    text.line(format!(
        "hash chain valid; signed with {vouches}: {}",
        archive.signer.as_deref().unwrap_or_default()
    ));
    if !archive.redacted.is_empty() {
        let redacted = format::count(archive.redacted.len(), "event");
        text.line(format!("{redacted} redacted: order verified, content not"));
    }
    if let Some(damage) = &archive.damage {
        text.line(format!("incomplete, its journal was damaged: {damage}"));
    }
    text
}

/// In etcd, each run has a hash chain of its own.
fn verify_etcd(app: &App, store: &EtcdStore) -> Outcome {
    let report = store.verify()?;
    let count =
        |number: u64, what| format::count(usize::try_from(number).unwrap_or(usize::MAX), what);
    let damaged = format::count(report.damage.len(), "run");
    if app.ui.format == Format::Table {
        let verdict = if report.damage.is_empty() {
            "all valid".to_owned()
        } else {
            format!("{damaged} damaged")
        };
        let mut text = String::new();
        text.line(format!(
            "{} of {} in {}, {verdict}",
            count(report.events, "record"),
            count(report.runs, "run"),
            store.address()
        ));
        for (run, detail) in &report.damage {
            text.line(format!("run {run:#}: {detail}"));
        }
        app.ui.data(&text)?;
    } else {
        let runs = report.damage.iter();
        let runs: Vec<Value> =
            runs.map(|(run, detail)| json!({"run": run.to_string(), "detail": detail})).collect();
        app.ui.value(&json!({
            "records": report.events,
            "runs": report.runs,
            "damage": runs.first(),
            "damaged_runs": runs,
        }))?;
    }
    let Some((first, _)) = report.damage.first() else {
        return Ok(Exit::Done);
    };
    Err(Failure::new(
        FailureClass::Damaged,
        format!("{damaged} in {} can't be read to the end", store.address()),
        format!(
            "`windlass journal set-aside {first}` exports a run and ends it; find out who else \
             writes under this prefix"
        ),
    ))
}

fn verify_journal(app: &App) -> Outcome {
    if let Some(store) = app.runner.etcd()? {
        return verify_etcd(app, &store);
    }
    let dir = app.journal()?;
    let report = verify(&dir)?;
    match app.ui.format {
        Format::Table => {
            let records = usize::try_from(report.records).unwrap_or(usize::MAX);
            let sound =
                if report.damage.is_none() { "all valid" } else { "valid before the damage" };
            app.ui.data(&format!(
                "{} of {} in {}, {sound}\nhead {}\n",
                format::count(records, "record"),
                format::count(report.runs, "run"),
                format::count(report.segments, "segment"),
                report.head
            ))?;
        }
        Format::Json | Format::Yaml => app.ui.value(&json!({
            "records": report.records,
            "runs": report.runs,
            "segments": report.segments,
            "head": report.head,
            "damage": report.damage.as_ref().map(object),
        }))?,
    }
    match report.damage {
        None => Ok(Exit::Done),
        Some(damage) => Err(damaged(&damage)),
    }
}

/// The log itself does not show whether a crash has torn its last write, or its end was cut off.
pub(crate) const AT_TAIL: &str = "`windlass resume` removes this incomplete last write. That is \
    enough after a crash, but a log that was cut short has lost more";

fn damaged(damage: &Damage) -> Failure {
    let next = if damage.at_tail {
        AT_TAIL
    } else {
        "`windlass repair` keeps everything before the damage; a backup helps only if it is newer \
         than that record"
    };
    Failure::new(FailureClass::Damaged, describe(damage), next).because(FailureCause::LogDamaged)
}

/// Where the log is damaged, in one line.
pub(crate) fn describe(damage: &Damage) -> String {
    let Damage { record, segment, offset, detail, .. } = damage;
    format!("the journal is damaged at record {record} ({segment}, byte {offset}): {detail}")
}

/// The damage location as JSON.
pub(crate) fn object(damage: &Damage) -> Value {
    let Damage { record, segment, offset, detail, at_tail } = damage;
    json!({
        "record": record,
        "segment": segment,
        "offset": offset,
        "detail": detail,
        "at_tail": at_tail,
    })
}
