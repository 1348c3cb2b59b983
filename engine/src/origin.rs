//! Where a run comes from: its key, its labels, its parent, and the runs that it continues.

use std::collections::{BTreeMap, HashMap};

use serde::{Deserialize, Serialize};

use crate::event::Event;
use crate::ids::{CommandId, RunId};
use crate::journal::RunHead;
use crate::json::Json;

/// The activity that represents a child workflow in its parent's history.
pub(crate) const CHILD: &str = "engine/child";

/// The error code of a child that was cancelled.
pub(crate) const CHILD_CANCELLED: &str = "child-cancelled";

/// The input of [`CHILD`]. It has no revision, so that a new one does not change the parent's
/// commands.
#[derive(Serialize, Deserialize)]
pub(crate) struct Child {
    pub(crate) workflow: String,
    pub(crate) key: String,
    pub(crate) input: Json,
}

/// Who started a run, and as what. It is stored as JSON in `RunStarted.by`: a second event could be
/// lost with a torn commit.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Origin {
    pub(crate) by: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) labels: BTreeMap<String, String>,
    /// The run and the step that wait for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) parent: Option<(RunId, CommandId)>,
}

impl Origin {
    /// The origin of the run that starts with this event.
    pub(crate) fn of(first: &Event) -> Self {
        let Event::RunStarted { by, .. } = first else {
            return Self::default();
        };
        serde_json::from_str(by).unwrap_or_else(|_| Self { by: by.clone(), ..Self::default() })
    }
}

impl Event {
    /// Who started the run, if this is its first event. The field `by` of an embedded run also
    /// holds its key and labels.
    pub fn starter(&self) -> Option<String> {
        matches!(self, Self::RunStarted { .. }).then(|| Origin::of(self).by)
    }
}

/// A run that is to be created.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct NewRun {
    pub(crate) workflow: String,
    pub(crate) revision: u32,
    pub(crate) input: Json,
    pub(crate) origin: Origin,
}

impl NewRun {
    pub(crate) fn started(self, build: &str, cluster: Option<String>) -> Event {
        let Self { workflow, revision, input, origin } = self;
        Event::RunStarted {
            workflow,
            revision,
            build: build.to_owned(),
            input,
            cluster,
            by: serde_json::json!(origin).to_string(),
        }
    }
}

/// The id prefix shared by a run and its continuations. The last four bytes count up.
type Lineage = [u8; 12];

/// The variant bits of a uuid that mark a continuation.
const CONTINUED: u8 = 0b1110_0000;

fn is_continuation(run: RunId) -> bool {
    let bytes = run.as_bytes();
    bytes[6] >> 4 == 8 && bytes[8] & CONTINUED == CONTINUED
}

/// The id of the run that continues this one.
pub(crate) fn successor(run: RunId) -> RunId {
    if is_continuation(run) {
        let mut bytes = *run.as_bytes();
        let count =
            u32::from_be_bytes([bytes[12], bytes[13], bytes[14], bytes[15]]).wrapping_add(1);
        bytes[12..].copy_from_slice(&count.to_be_bytes());
        return RunId::from_bytes(bytes);
    }
    let mut bytes = *RunId::derived(&[b"continues", run.as_bytes()]).as_bytes();
    bytes[8] |= CONTINUED;
    RunId::from_bytes(bytes)
}

fn lineage(run: RunId) -> Lineage {
    let next = successor(run);
    std::array::from_fn(|place| next.as_bytes()[place])
}

/// The newest run of each lineage. Derived from ids alone, so a key still finds its run after
/// earlier ones are pruned.
#[derive(Default)]
pub(crate) struct Lineages(HashMap<Lineage, RunId>);

impl Lineages {
    /// From a journal's runs, oldest first.
    pub(crate) fn of(heads: &[RunHead]) -> Self {
        let mut lineages = Self::default();
        for head in heads {
            lineages.add(head.run);
        }
        lineages
    }

    pub(crate) fn add(&mut self, run: RunId) {
        if is_continuation(run) {
            self.0.insert(lineage(run), run);
        }
    }

    pub(crate) fn newest(&self, run: RunId) -> RunId {
        self.0.get(&lineage(run)).copied().unwrap_or(run)
    }
}
