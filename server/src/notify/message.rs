//! The messages that `serve` sends. Their ids are digests of facts in the journal, so a repeated
//! message has the same id in every process.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_activities::fleet::StartChild;
use windlass_engine::view::RunStatus;
use windlass_engine::{Activity as _, Event, Record, Timestamp};
use windlass_history::report::adviser::Adviser;
use windlass_history::report::explain::explain;
use windlass_history::report::suggestion::Suggestion;
use windlass_history::report::{format, replica};
use windlass_history::run::needs::NotifyEvent;
use windlass_workflows::fleet::child_id;

use super::calls::message_id;
use super::notice::{Announcement, Notice, ended, explain_command, safe_line};
use crate::tracker::{TrackedRun, Tracker};

/// What a target receives; a public contract.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Notification {
    /// The message's id, which is the same if it arrives twice.
    pub(super) id: String,
    /// Its `cluster` is the context's name, if one is known.
    #[serde(flatten)]
    pub(super) notice: Notice,
    /// The cluster's id.
    pub(super) cluster_id: String,
    /// The run's `state`, if it is about a run.
    pub(super) status: Option<RunStatus>,
    /// The first sentence of `windlass explain`.
    pub(super) explanation: String,
    /// The run's page, under `--url`.
    pub(super) link: String,
    /// When it was noticed.
    pub(super) time: String,
}

impl Notification {
    pub(super) fn new(
        tracker: &Tracker,
        run: &TrackedRun,
        id: String,
        notice: Notice,
        public_url: &str,
    ) -> Self {
        Self {
            id,
            cluster_id: notice.cluster.clone(),
            status: Some(RunStatus::of(run.state())),
            explanation: safe_line(&explain(&tracker.details(run), None).headline),
            link: format!("{}/runs/{}", public_url.trim_end_matches('/'), notice.run),
            notice: Notice { cluster: safe_line(&run.cluster), ..notice },
            time: format::rfc3339(run.now()),
        }
    }

    pub(super) fn of_journal(notice: Notice, now: Timestamp, public_url: &str) -> Self {
        let id = message_id(&format!("{}/{}", notice.text, now.as_micros()));
        Self { link: public_url.to_owned(), time: format::rfc3339(now), ..Self::bare(id, notice) }
    }

    /// A message without the fields that only a server knows.
    pub(super) fn bare(id: String, notice: Notice) -> Self {
        Self {
            id,
            notice,
            cluster_id: String::new(),
            status: None,
            explanation: String::new(),
            link: String::new(),
            time: String::new(),
        }
    }

    pub(super) fn variables(&self) -> Vec<(&'static str, &str)> {
        let mut variables = self.notice.variables();
        variables.extend([
            ("ID", self.id.as_str()),
            ("STATUS", self.status.map_or("", |status| status.as_str())),
            ("EXPLANATION", &self.explanation),
            ("LINK", &self.link),
        ]);
        variables
    }
}

/// Whether an event is announced even if it happened while the server was down.
pub(super) fn is_announced(event: &Event) -> bool {
    child_start(event).is_some()
        || matches!(
            event,
            Event::RunAdopted { .. }
                | Event::RunCompleted { .. }
                | Event::RunFailed { .. }
                | Event::RunCancelled { .. }
        )
}

/// The notice for a record that [`is_announced`]. `run` has applied the record.
pub(super) fn announcement(run: &TrackedRun, record: &Record) -> Option<Announcement> {
    if let Some(start) = child_start(&record.event) {
        return wave_start(run, &start);
    }
    let Event::RunAdopted { from, host, by, .. } = &record.event else {
        return ended(&run.watched);
    };
    let state = run.state();
    let from = replica::origin(from);
    let text = format!("{by} took the run over on {host}, from {from}");
    Some(Announcement {
        key: format!("{}/taken-over/{}", record.run, record.seq),
        notice: Notice::new(NotifyEvent::TakenOver, &run.watched, &text, &explain_command(state)),
    })
}

fn child_start(event: &Event) -> Option<StartChild> {
    let Event::ActivityScheduled { activity, input, .. } = event else {
        return None;
    };
    (activity == StartChild::NAME.as_str()).then(|| input.to().ok())?
}

/// A wave begins with the first turn of one of its clusters.
fn wave_start(run: &TrackedRun, start: &StartChild) -> Option<Announcement> {
    let state = run.state();
    let progress = &run.watched.fleet.as_ref()?.progress;
    let position = progress.members[progress.position(&start.cluster)?].wave;
    let members = progress.members.iter();
    let started = members.filter(|one| one.wave == position && one.turns > 0);
    // The windows may have chosen another cluster than the first of the list.
    let first = started.min_by_key(|one| one.started_at)?;
    if start.run != child_id(state.run, &first.name, 1) {
        return None;
    }
    wave_notice(run, position)
}

/// The positions of a fleet's waves that have started.
pub(super) fn started_waves(run: &TrackedRun) -> BTreeSet<usize> {
    let members = run.watched.fleet.iter().flat_map(|fleet| &fleet.progress.members);
    let started = members.filter(|member| member.turns > 0);
    started.map(|member| member.wave).collect()
}

pub(super) fn wave_notice(run: &TrackedRun, position: usize) -> Option<Announcement> {
    let state = run.state();
    let wave = run.watched.fleet.as_ref()?.progress.input.waves.get(position)?;
    let clusters = format::count(wave.clusters.len(), "cluster");
    let text = format!("wave {} has started, with {clusters}", wave.name);
    let next = Adviser::of(&run.watched).next(Suggestion::Status);
    Some(Announcement {
        key: format!("{}/wave/{position}", state.run),
        notice: Notice::new(NotifyEvent::Wave, &run.watched, &text, &next),
    })
}
