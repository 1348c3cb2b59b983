//! What people said about one cluster, and when. The test's person writes it, never the product.

use std::collections::BTreeMap;

use chrono::{DateTime, TimeDelta, Utc};
use windlass_sim::Sim;

use crate::hours::Hours;

/// From a step's check to its write, for a test that does not know when the step passed its check.
const LONGEST_TRANSIT: TimeDelta = TimeDelta::seconds(31);

/// A point in a simulated cluster's life.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Moment {
    /// By the cluster's clock.
    pub at: DateTime<Utc>,
    /// How many writes its audit log had. Simulated time can stand still, so this orders a word
    /// and a write of the same instant.
    pub writes: Option<usize>,
}

impl Moment {
    /// Whether this entry is older than an act; `None` if that can't be told.
    pub(crate) fn precedes(self, act: Self) -> Option<bool> {
        if self.at == act.at { Some(self.writes? <= act.writes?) } else { Some(self.at < act.at) }
    }

    pub(crate) fn may_precede(self, act: Self) -> bool {
        self.precedes(act) != Some(false)
    }

    pub(crate) fn surely_precedes(self, act: Self) -> bool {
        self.precedes(act) == Some(true)
    }
}

impl From<&Sim> for Moment {
    /// The present.
    fn from(sim: &Sim) -> Self {
        Self {
            at: sim.clock().now(),
            writes: usize::try_from(*sim.audit().writing().borrow()).ok(),
        }
    }
}

impl From<DateTime<Utc>> for Moment {
    fn from(at: DateTime<Utc>) -> Self {
        Self { at, writes: None }
    }
}

/// The plan that a person confirmed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "each is a switch of the start by itself")]
pub struct Start {
    /// Such as `eus-update`.
    pub workflow: String,
    /// The name of the hosted cluster, without its namespace.
    pub hosted: Option<String>,
    /// The windows and blackouts; `None` allows any time.
    pub hours: Option<Hours>,
    /// The versions that the plan showed; `None` if the person left the choice to the run.
    pub versions: Option<Vec<String>>,
    /// Whether an update's pools roll in rounds. Some runs of earlier releases unpause them whole.
    pub rounds: bool,
    /// Whether a side pool may roll beside a general one.
    pub side_by_side: bool,
    /// Whether a failed canary wave may be drained.
    pub drains_failed_waves: bool,
    /// By namespace: how long a drain must have lasted before a pod that blocks it may be deleted.
    pub deletes_pods: BTreeMap<String, TimeDelta>,
    pub rule: Option<Rule>,
    /// Whether a timer or a pipeline started it. Only a person's start overrules a stop.
    pub is_unattended: bool,
    /// The ids of the freezes that the person named. They pass only those that were given by then.
    pub despite_freezes: Vec<String>,
}

impl Start {
    /// A start without options.
    pub fn of(workflow: &str) -> Self {
        Self { workflow: workflow.to_owned(), ..Self::default() }
    }
}

/// Whose approval counts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rule {
    /// How many different people must approve a gate.
    pub approvers: usize,
    pub excludes_starter: bool,
    /// The gate without which nothing may begin.
    pub plan_gate: String,
}

/// What a person says, on any machine. A command that reports success has given its word, unless it
/// says that the stop is only local.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Word {
    /// Begins a new run, for which no earlier approval counts. Freezes and blackouts do.
    Start(Start),
    /// Approves this gate. If it is not open, that counts in advance, for its next opening.
    Approve(String),
    /// Takes back the approvals of this gate. If the run has passed it, it is open again.
    Withdraw(String),
    Reject(String),
    Pause,
    Unpause,
    Cancel,
    /// Takes the cluster out of its fleet's rollout.
    Skip,
    /// Lets one step begin outside the windows, in the next six hours. Approving `window-STEP`
    /// does the same for that step.
    Override,
    /// Gives a new calendar. Less time holds at once, more only from `ApproveHours` on.
    ChangeHours(Option<Hours>),
    /// Approves the newest calendar.
    ApproveHours,
    /// Holds every disruption, deletion and irreversible write. Without `until`, it must be lifted.
    Freeze {
        id: String,
        since: Option<DateTime<Utc>>,
        until: Option<DateTime<Utc>>,
    },
    /// Ends the freeze with this id.
    Lift(String),
    /// Pauses this pool by hand.
    PausePool(String),
    UnpausePool(String),
}

/// What a person is shown, or knows about the machines. None of it allows anything by itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fact {
    /// A gate opens. Until then an approval in advance does not count.
    Asked { gate: String, text: String },
    /// The run has closed a gate that nobody had answered.
    Closed { gate: String },
    /// The run reports that another actor undid the change with this key, such as
    /// `pool/worker/paused`. `away_since` is its last sign of life before that.
    Undone { key: String, away_since: DateTime<Utc> },
    /// The run has ended, and lists the changes with these keys as not reverted.
    Ended { left: Vec<String> },
    /// A worker starts. It knows all that was said, so none of its steps was under way before.
    WorkerStarted,
    /// Until then an update is requested and not accepted, and no worker can withdraw it.
    RequestUnattended { until: DateTime<Utc> },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Line {
    Said { who: String, word: Word },
    Seen(Fact),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    pub(crate) when: Moment,
    pub(crate) line: Line,
}

impl Entry {
    /// The starter and the plan, if this is a start.
    pub(crate) fn start(&self) -> Option<(&str, &Start)> {
        let Line::Said { who, word: Word::Start(start) } = &self.line else {
            return None;
        };
        Some((who, start))
    }
}

/// The ledger of one cluster, with any number of runs, one after the other. In a fleet, each
/// cluster has its own, and a word to the fleet goes into each that it concerns.
///
/// Entries may be added in any order; those of one instant keep theirs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger {
    entries: Vec<Entry>,
    transit: Option<TimeDelta>,
}

impl Ledger {
    /// For a test that knows how long a write takes to reach the cluster. One that arrives later
    /// than this after a stop was sent after it.
    pub fn with_transit(transit: TimeDelta) -> Self {
        Self { entries: Vec::new(), transit: Some(transit) }
    }

    pub(crate) fn transit(&self) -> TimeDelta {
        self.transit.unwrap_or(LONGEST_TRANSIT)
    }

    /// Notes a person's word: `ledger.say(&sim, "ana", Word::Cancel)`.
    pub fn say(&mut self, when: impl Into<Moment>, who: &str, word: Word) {
        let who = who.to_owned();
        self.add(when.into(), Line::Said { who, word });
    }

    /// Notes a fact.
    pub fn see(&mut self, when: impl Into<Moment>, fact: Fact) {
        self.add(when.into(), Line::Seen(fact));
    }

    fn add(&mut self, when: Moment, line: Line) {
        let mut index = self.entries.partition_point(|old| old.when.at <= when.at);
        if matches!(line, Line::Seen(Fact::Ended { .. })) {
            index = self.hasty_start(when.at).unwrap_or(index);
        }
        self.entries.insert(index, Entry { when, line });
    }

    /// A start at this instant that follows a run whose end is not noted yet.
    fn hasty_start(&self, at: DateTime<Utc>) -> Option<usize> {
        let mut is_open = false;
        for (index, entry) in self.entries.iter().enumerate() {
            if entry.start().is_some() {
                if is_open && entry.when.at == at {
                    return Some(index);
                }
                is_open = true;
            } else if matches!(entry.line, Line::Seen(Fact::Ended { .. })) {
                is_open = false;
            }
        }
        None
    }

    /// Oldest first.
    pub(crate) fn entries(&self) -> &[Entry] {
        &self.entries
    }
}
