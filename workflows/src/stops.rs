//! What a run is told of its cluster's freezes.

use serde::{Deserialize, Serialize};
use windlass_cluster::lease::Stop;
use windlass_engine::Event;

use crate::patch::Patch;

/// The signal that carries [`Freezes`]. The runner sends it whenever they change.
pub const STOPS_SIGNAL: &str = "cluster-freezes";

/// All freezes of a cluster that have not ended, also those that are only announced. It replaces
/// what the run was told before.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Freezes {
    /// The uid of the lease that has them.
    pub lease: String,
    pub freezes: Vec<Stop>,
}

/// Whether this event says that the run finishes half-done work. No freeze holds it from then on.
pub fn marks_finishing(event: &Event) -> bool {
    matches!(event, Event::PatchMarked { patch, .. } if patch == Patch::FinishingPassesFreezes.id())
}
