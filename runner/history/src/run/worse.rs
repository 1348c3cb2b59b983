//! What a history says of the workloads and nodes that are worse than before.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::workloads::{
    FindWorkloads, WORSE_SIGNAL, WorkloadsRead, Worse, WorseChanges,
};
use windlass_engine::{CommandId, Event, Record, Timestamp};

#[derive(Clone, Default)]
pub struct WorseLog {
    pub now: Worse,
    /// When the comparison last reported.
    pub reported_at: Timestamp,
    step: Option<CommandId>,
}

/// What one record has changed, each as a line.
#[derive(Default, PartialEq, Eq, Debug)]
pub struct WorseNews {
    pub worse: Vec<String>,
    /// The names of the workloads that were worse, and are no longer.
    pub healed: Vec<String>,
    pub warnings: Vec<String>,
}

impl WorseNews {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl WorseLog {
    pub fn of(history: &[Record]) -> Self {
        let mut log = Self::default();
        for record in history {
            log.apply(record);
        }
        log
    }

    /// `None` unless the record is a report of the comparison.
    pub fn apply(&mut self, record: &Record) -> Option<WorseNews> {
        let changes = self.changes_in(&record.event)?;
        let known = &self.now;
        let found = &changes.found;
        let nodes = found.nodes.iter();
        let nodes = nodes.filter(|new| known.nodes.iter().all(|it| it.node != new.node));
        let workloads = found.named();
        let workloads = workloads.filter(|new| known.named().all(|it| it.name != new.name));
        let flapping = found.flapping.iter();
        let flapping = flapping.filter(|new| known.flapping.iter().all(|it| it.node != new.node));
        let healed = known.named();
        let healed = healed.filter(|it| changes.healed.contains(&it.name.id));
        let mut warnings = found.warnings.clone();
        warnings.retain(|topic, _| !known.warnings.contains_key(topic));
        let news = WorseNews {
            worse: nodes
                .map(ToString::to_string)
                .chain(found.rollouts.iter().map(ToString::to_string))
                .chain(workloads.map(ToString::to_string))
                .chain(flapping.map(ToString::to_string))
                .collect(),
            healed: healed.map(|it| it.name.to_string()).collect(),
            warnings: warnings.into_values().collect(),
        };
        self.now.apply(changes);
        self.reported_at = record.at;
        Some(news)
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "the others have no report")]
    fn changes_in(&mut self, event: &Event) -> Option<WorseChanges> {
        match event {
            Event::ActivityScheduled { command, activity, .. }
                if activity == FindWorkloads::NAME.as_str() =>
            {
                self.step = Some(*command);
                None
            }
            Event::ActivityCompleted { command, output, .. } if self.step == Some(*command) => {
                Some(output.to::<Option<WorkloadsRead>>().ok()??.changes)
            }
            Event::SignalReceived { signal, payload, .. } if signal == WORSE_SIGNAL => {
                payload.to().ok()
            }
            _ => None,
        }
    }
}
