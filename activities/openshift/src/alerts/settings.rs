//! What a run does about alerts, and what it records of them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_engine::{Event, Observation, Observer};

/// Always fires, to show that rules are evaluated and that paging works.
pub const WATCHDOG: &str = "Watchdog";

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct AlertSettings {
    /// Absent if the user chose none; that warns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mode: Option<AlertMode>,
    /// The names of alerts that never count.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<String>,
    /// The names of alerts that count, whatever their severity and namespace.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub block: Vec<String>,
    /// Silences the platform's warnings, and the alerts of these names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub silence: Option<Vec<String>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AlertMode {
    Off,
    Warn,
    Block,
}

impl AlertSettings {
    pub fn reads(&self) -> bool {
        self.mode != Some(AlertMode::Off)
    }

    pub fn blocks(&self) -> bool {
        self.mode == Some(AlertMode::Block)
    }
}

/// A line about alerts or silences, for the logbook and `status`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AlertNote(pub String);

#[derive(Default)]
struct RecordedNotes(BTreeSet<String>);

impl AlertNote {
    /// Its kind of [`Observation`].
    const KIND: &'static str = "alerts";

    /// A worker records each text once.
    pub(super) fn record(text: &str) {
        let is_new = |known: &mut RecordedNotes| known.0.insert(text.to_owned());
        if let Some(observer) = Observer::current().filter(|it| it.with_memory(is_new)) {
            observer.record(Self::KIND, &Self(text.to_owned()));
        }
    }

    pub fn of(event: &Event) -> Option<Self> {
        Observation::of(event)?.read(Self::KIND)
    }

    /// Adds the note of an event to a list, unless the list has it.
    pub fn collect(notes: &mut Vec<Self>, event: &Event) {
        let note = Self::of(event).filter(|note| !notes.contains(note));
        notes.extend(note);
    }
}
