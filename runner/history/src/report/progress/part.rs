//! A row of the progress table, which runs and watches share.

use std::time::Duration;

use crate::report::columns::columns;
use crate::report::format;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Part {
    ControlPlane,
    Pool(String),
    /// Of a network migration.
    Phase(&'static str),
    /// A node of ovn-central that the run leaves alone.
    Member(String),
    Leaving(String),
    Joining(String),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum PartState {
    Pending,
    Updating,
    Paused,
    Updated,
}

pub struct PartProgress {
    pub part: Part,
    pub state: PartState,
    /// The control plane's operators, or else nodes.
    pub updated: usize,
    pub under_way: usize,
    /// 0 if nothing is counted.
    pub total: usize,
    /// What stands in place of a count: a release, or a member's address.
    pub value: Option<String>,
    /// The time that a pool which is updating still needs.
    pub left: Option<Duration>,
    pub note: String,
    /// Whether its run has ended, and so no longer knows what goes on.
    pub is_past: bool,
}

impl PartState {
    /// The name in JSON; a public contract.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Updating => "updating",
            Self::Paused => "paused",
            Self::Updated => "updated",
        }
    }
}

impl PartProgress {
    pub(crate) fn new(part: Part, state: PartState) -> Self {
        Self {
            part,
            state,
            updated: 0,
            under_way: 0,
            total: 0,
            value: None,
            left: None,
            note: String::new(),
            is_past: false,
        }
    }

    /// Counts of different ages may add up to more than the total.
    pub(super) fn count(&mut self, (updated, under_way): (usize, usize)) {
        self.updated = updated.min(self.total);
        self.under_way = under_way.min(self.total - self.updated);
    }

    pub fn name(&self) -> String {
        match &self.part {
            Part::ControlPlane => "control plane".to_owned(),
            Part::Pool(pool) => format!("pool {pool}"),
            Part::Phase(phase) => (*phase).to_owned(),
            Part::Member(node) | Part::Leaving(node) | Part::Joining(node) => {
                format!("member {node}")
            }
        }
    }

    pub fn pool(&self) -> Option<&str> {
        let Part::Pool(pool) = &self.part else {
            return None;
        };
        Some(pool)
    }

    /// Its state, in the words that fit the part.
    pub fn word(&self) -> &'static str {
        let [before, during, interrupted, after] = match self.part {
            Part::ControlPlane | Part::Pool(_) => {
                [self.state.as_str(), "updating", "was updating", "updated"]
            }
            Part::Member(_) => return "stays",
            Part::Phase(_) => ["pending", "under way", "was under way", "done"],
            Part::Leaving(_) => ["will leave", "leaving", "was leaving", "has left"],
            Part::Joining(_) => ["will join", "joining", "was joining", "has joined"],
        };
        match self.state {
            PartState::Pending | PartState::Paused => before,
            PartState::Updating if self.is_past => interrupted,
            PartState::Updating => during,
            PartState::Updated => after,
        }
    }

    /// The nodes that have not started.
    pub fn waiting(&self) -> usize {
        self.total.saturating_sub(self.updated + self.under_way)
    }

    /// `2 of 4 nodes`, or `4.18.5`.
    pub fn tally(&self) -> String {
        let thing = if self.part == Part::ControlPlane { "operator" } else { "node" };
        match &self.value {
            Some(release)
                if matches!(self.part, Part::ControlPlane | Part::Pool(_))
                    && self.state == PartState::Pending =>
            {
                format!("at {release}")
            }
            Some(value) => value.clone(),
            None if self.total == 0 => String::new(),
            None => format!("{} of {}", self.updated, format::count(self.total, thing)),
        }
    }

    /// `pool worker: updating, 8 of 14 nodes`
    pub fn brief(&self) -> String {
        let line = format!("{}: {}, {}", self.name(), self.word(), self.tally());
        line.trim_end_matches(", ").to_owned()
    }

    /// The nodes under way, and its note.
    pub fn remark(&self) -> String {
        let when = if self.is_past { " when the run ended" } else { "" };
        match (self.under_way, self.note.as_str()) {
            (0, note) => note.to_owned(),
            (nodes, "") => format!("{nodes} under way{when}"),
            (nodes, note) => format!("{nodes} under way{when}; {note}"),
        }
    }
}

/// A line for each part.
pub(crate) fn table(parts: &[PartProgress], width: Option<usize>) -> Vec<String> {
    let row = |it: &PartProgress| [it.name(), it.word().to_owned(), it.tally(), it.remark()];
    let rows: Vec<_> = parts.iter().map(row).collect();
    columns(&rows, width).lines().map(str::to_owned).collect()
}
