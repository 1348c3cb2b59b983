//! Reads from a history what the cluster did that the waits did not expect.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_activities::condition::recorded::SubjectKind;
use windlass_activities::recorder::{ClusterChanges, HopState, NodeStage};
use windlass_engine::{Event, Observation, Record, Timestamp};
use windlass_history::run::labels;

/// Begins the subject of a step's error.
const STEP: &str = "step ";

/// A delay that a wait diagnosed, or an error of a step.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Unexpected {
    /// The sequence number of the event that first has it.
    pub event: u64,
    pub at: Timestamp,
    /// `node worker-0`, `operator dns` or `step #12`.
    pub subject: String,
    pub what: String,
    /// Of a step's error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    /// How many updates had started.
    pub update: u32,
    /// How many nodes outside the control plane had started since the last of them.
    pub(crate) nodes_started: u32,
    /// When it was seen to be over.
    pub until: Option<Timestamp>,
}

/// How a run went.
#[derive(Default)]
pub(super) struct Course {
    pub(super) workflow: String,
    pub(super) builds: Vec<String>,
    pub(super) releases: Vec<String>,
    pub(super) unexpected: Vec<Unexpected>,
    nodes_started: BTreeSet<String>,
}

impl Course {
    pub(super) fn of(records: &[Record]) -> Self {
        let mut course = Self::default();
        for record in records {
            course.apply(record);
        }
        course.builds.dedup();
        if let Some(state) = labels::begin(records) {
            if course.releases.is_empty() {
                course.releases.extend(labels::version(&state).map(str::to_owned));
            }
            course.workflow = state.workflow;
        }
        course
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others are expected")]
    fn apply(&mut self, record: &Record) {
        if let Some(changes) = changes_in(record) {
            self.observe(record, &changes);
        }
        match &record.event {
            Event::RunStarted { build, .. } | Event::RunResumed { build, .. } => {
                self.builds.push(build.clone());
            }
            Event::ActivityFailed { command, error, .. }
            | Event::ActivityRetryScheduled { command, error, .. } => {
                self.add(record, &format!("{STEP}{command}"), &error.message, Some(&error.code));
            }
            Event::ActivityCompleted { command, .. } => {
                self.end(record, |subject| subject == format!("{STEP}{command}"));
            }
            Event::RunCompleted { .. } => self.end(record, |_| true),
            _ => {}
        }
    }

    fn observe(&mut self, record: &Record, changes: &ClusterChanges) {
        if let Some(hop) = &changes.hop {
            self.observe_hop(record, hop);
        }
        for node in &changes.nodes {
            if node.stage == NodeStage::Settled {
                self.end(record, |it| SubjectKind::Node.name_in(it) == Some(&node.name));
            }
            if node.target.is_some() && node.pool.as_deref() != Some("master") {
                self.nodes_started.insert(node.name.clone());
            }
        }
        for hold in &changes.holds {
            self.add(record, &hold.subject, &hold.what, None);
        }
    }

    fn observe_hop(&mut self, record: &Record, hop: &HopState) {
        if self.releases.is_empty() && hop.completed_at.is_none() {
            self.releases.extend(hop.from.clone());
        }
        if self.releases.last() != Some(&hop.version) {
            self.releases.push(hop.version.clone());
            self.nodes_started.clear();
            self.end(record, |subject| subject.starts_with(STEP));
        }
        // An operator may be degraded after it has the new version, but it holds up the hop.
        if hop.completed_at.is_some() {
            self.end(record, |subject| SubjectKind::Operator.is_kind_of(subject));
        }
    }

    fn add(&mut self, record: &Record, subject: &str, what: &str, code: Option<&str>) {
        let is_known = self.unexpected.iter().any(|known| {
            let is_alike = known.what == what || code.is_some() && known.code.as_deref() == code;
            known.until.is_none() && known.subject == subject && is_alike
        });
        if is_known {
            return;
        }
        self.unexpected.push(Unexpected {
            event: record.seq,
            at: record.at,
            subject: subject.to_owned(),
            what: what.to_owned(),
            code: code.map(str::to_owned),
            update: u32::try_from(self.releases.len().saturating_sub(1)).unwrap_or(u32::MAX),
            nodes_started: u32::try_from(self.nodes_started.len()).unwrap_or(u32::MAX),
            until: None,
        });
    }

    fn end(&mut self, record: &Record, is_over: impl Fn(&str) -> bool) {
        for known in &mut self.unexpected {
            if known.until.is_none() && is_over(&known.subject) {
                known.until = Some(record.at);
            }
        }
    }
}

pub(crate) fn changes_in(record: &Record) -> Option<ClusterChanges> {
    Observation::of(&record.event)?.read(ClusterChanges::KIND)
}
