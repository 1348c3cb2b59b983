//! A run of another machine, as a replica or a kept history shows it.

use windlass_engine::{OpenRun, Record};

use crate::report::adviser::Adviser;
use crate::report::suggestion::Suggestion;
use crate::run::standing::RunStanding;

/// A run whose history is newer, or better vouched for, in a replica than in this journal.
#[derive(Clone)]
pub struct RunElsewhere {
    pub state: OpenRun,
    pub standing: RunStanding,
    /// Who started it.
    pub starter: Option<String>,
    /// The machine that drove it last.
    pub host: Option<String>,
    /// The id of the journal whose replica has it.
    pub journal: String,
    /// Where that replica is, as `adopt --from` takes it.
    pub place: String,
    /// The runner of another journal that keeps renewing the cluster's lease.
    pub driver: Option<String>,
    /// Whether a runner has this machine's journal.
    pub is_journal_busy: bool,
    /// Whether that runner is claiming the cluster, and so is about to fetch the run's lost steps.
    pub is_catching_up: bool,
    pub history: Vec<Record>,
}

impl RunElsewhere {
    pub fn machine(&self) -> &str {
        self.host.as_deref().unwrap_or("another machine")
    }

    pub fn is_open(&self) -> bool {
        self.state.ended.is_none()
    }

    /// The command that continues it on this machine, if one does.
    pub fn takeover(&self, has_terminal: bool) -> Option<String> {
        let standing = &self.standing;
        let adviser =
            Adviser::of_replica(&self.state, standing, self.is_journal_busy, has_terminal);
        adviser
            .command(Suggestion::Resume)
            .filter(|_| self.driver.is_none() && !self.is_catching_up)
    }
}
