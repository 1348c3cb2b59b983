//! The line for what a step has observed.

use windlass_activities::gone::GoneNode;
use windlass_engine::Observation;

use super::{Logbook, Tone};
use crate::report::observation;

impl Logbook {
    pub(super) fn observed(&mut self, seen: &Observation) -> Option<(Tone, String)> {
        if let Some(gone) = seen.read::<GoneNode>(GoneNode::KIND) {
            return Some((Tone::Dim, gone.to_string()));
        }
        match observation::of_watch(seen, &mut self.warnings) {
            Some(line) => Some((Tone::Bad, line)),
            None => self.detailed.then(|| (Tone::Dim, observation::describe(seen))),
        }
    }
}
