//! The signal that tells a run of its cluster's stops.

use serde::{Deserialize, Serialize};
use windlass_cluster::lease::Stop;
use windlass_engine::Event;
use windlass_workflows::stops::{Freezes, STOPS_SIGNAL};

/// The payload of [`STOPS_SIGNAL`]. The workflow reads only the freezes.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Told {
    #[serde(flatten)]
    pub freezes: Freezes,
    /// A run has one pause at a time. These take its place when it is lifted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub queued: Vec<Stop>,
    /// Who has lifted one of the stops that the run was told of before.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifted: Option<String>,
}

impl Told {
    pub fn of(event: &Event) -> Option<Self> {
        let Event::SignalReceived { signal, payload, .. } = event else {
            return None;
        };
        (signal == STOPS_SIGNAL).then(|| payload.to().ok())?
    }

    pub fn stops(&self) -> impl Iterator<Item = &Stop> {
        self.freezes.freezes.iter().chain(&self.queued)
    }
}
