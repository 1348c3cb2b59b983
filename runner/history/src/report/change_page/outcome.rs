//! The parts of the page that only a history has: the result, the decisions, and what stays.

use windlass_cluster::Cluster;
use windlass_cluster::lease::{NAME, NAMESPACE};
use windlass_engine::view::{RunView, StepKind, StepState, StepView};
use windlass_engine::{Event, Record, RunEnd};

use super::clock::PageClock;
use super::markdown::PageWriter;
use super::nights::summed_up;
use super::remains::LastingWrites;
use crate::report::identity::Identities;
use crate::report::logbook::{LogFilter, Logbook};
use crate::report::requests::requests_in;
use crate::report::rows::activities::{activity_of, is_key_change};
use crate::report::{backups, change, result, worse};
use crate::run::labels;
use crate::run::note::Note;
use crate::run::recorded::{before_all_advice, cluster_replica_in, split_continuation};
use crate::run::worse::WorseLog;

/// `completed on Thu 6 Nov 2025 23:58: 4.16.21 to 4.18.5`
pub(super) fn result(view: &RunView, clock: PageClock<'_>) -> String {
    let at = clock.dated(view.state.last_at);
    let cause = |error: &str| {
        let (error, _) = split_continuation(error);
        let cause = before_all_advice(&error).lines().next();
        cause.map(str::to_owned)
    };
    let (word, detail) = match &view.state.ended {
        Some(RunEnd::Completed(output)) => ("completed", result::result(output)),
        Some(RunEnd::Failed(why)) => ("failed", cause(why)),
        // The decisions say who has cancelled it, and why.
        Some(RunEnd::Cancelled(_)) if view.cancel.is_some() => ("cancelled", None),
        Some(RunEnd::Cancelled(why)) => ("cancelled", cause(why)),
        None => return format!("none yet; the run is open, and its last event was on {at}"),
    };
    format!("{word} on {at}{}", detail.map_or_default(|it| format!(": {it}")))
}

pub(super) fn write_decisions(page: &mut PageWriter<'_>, records: &[Record]) {
    let identities = Identities::of(records);
    let mut logbook = Logbook::plain().on_cluster(labels::cluster_in(records));
    let mut rows = Vec::new();
    for record in records {
        if let Some(line) = logbook.line(record)
            && LogFilter::People.keeps(&line)
        {
            let login = match identities.confirmed(record.seq) {
                Some(identity) => {
                    identity.username.clone().unwrap_or_else(|| "by the server".to_owned())
                }
                None => "none".to_owned(),
            };
            let text = line.text.replace('\n', "; ");
            rows.push(vec![page.clock.short(record.at), text, login]);
        }
    }
    page.heading("Who approved what");
    page.table(&["When", "Decision", "Confirmed login"], &rows);
}

pub(super) fn write_remains(page: &mut PageWriter<'_>, records: &[Record], view: &RunView) {
    let state = &view.state;
    let run = state.run;
    page.section("Worse than before", &worse::lines(&WorseLog::of(records).now, true));
    page.heading("What stays on the cluster");
    let requests = requests_in(records);
    let remains = LastingWrites::of(&requests);
    page.table(&["Objects", "As the run left them"], &remains.rows());
    let is_change = |step: &&StepView| {
        let is_key = matches!(&step.kind, StepKind::Activity { name, class, .. } if is_key_change(name, *class));
        // The earliest releases recorded no requests.
        let is_unlisted = requests.is_empty() || remains.other_steps.contains(&step.command);
        is_key && is_unlisted && step.state == StepState::Done
    };
    let others = view.steps.iter().filter(is_change);
    let others = summed_up(others.map(|step| (activity_of(step), step.summary.as_str())));
    let mut items: Vec<String> = others.iter().map(|it| format!("Also done: {it}")).collect();
    let held = state.held.values().map(change::headline);
    items.extend(held.map(|it| format!("Not reverted: {it}")));
    items.push(match (state.held.is_empty(), &state.ended) {
        (true, Some(_)) => "The run has reverted all its temporary changes.".to_owned(),
        (false, Some(_)) => "`windlass leftovers` says which of those are still there.".to_owned(),
        (_, None) => "The run is open, so this is what it has changed so far.".to_owned(),
    });
    if state.cluster.as_deref() != Some(Cluster::NONE) {
        items.extend(own_objects(records));
    }
    page.list(&items);
    let mut follow_up = result::follow_up(state);
    follow_up.extend(backups::places(view, |_| false));
    page.section("Backups and follow-up", &follow_up);
    page.paragraph(&format!(
        "`windlass history {run:#} --nodes` shows when each node was down, and `--requests` each \
         write."
    ));
}

/// The runner writes these itself, so no history has their requests.
fn own_objects(records: &[Record]) -> Vec<String> {
    let mut items = vec![format!(
        "Of windlass itself: the namespace {NAMESPACE} with the Lease {NAME}, and the roles that you \
         applied. If the journal has its replica in the cluster, as by default, Secrets in that \
         namespace keep an index and up to ten histories of ended runs."
    )];
    for record in records {
        if let Event::RunAdopted { from, .. } = &record.event
            && let Some(journal) = cluster_replica_in(from)
        {
            items.push(format!(
                "From before the takeover: the Secrets in that namespace with the replica of \
                 journal {journal}."
            ));
        }
    }
    items
}

pub(super) fn write_notes(page: &mut PageWriter<'_>, notes: &[Note]) {
    if notes.is_empty() {
        return;
    }
    page.heading("Notes added afterwards");
    page.paragraph("They are no part of the run's history, or of its signed export.");
    let row = |it: &Note| vec![page.clock.dated(it.at), it.by.clone(), it.text.clone()];
    let rows: Vec<_> = notes.iter().map(row).collect();
    page.table(&["When", "Who", "Note"], &rows);
}
