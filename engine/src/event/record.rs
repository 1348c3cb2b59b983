//! Events with their journal positions, before and after appending.

use crate::event::Event;
use crate::ids::RunId;
use crate::time::Timestamp;

/// A stored event and its position in the journal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Record {
    /// Position in the whole journal, from 1.
    pub global: u64,
    /// The run it belongs to.
    pub run: RunId,
    /// Position in the run's history, from 1.
    pub seq: u64,
    /// When it was recorded.
    pub at: Timestamp,
    /// The recorded event.
    pub event: Event,
}

/// An event to append to the journal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NewEvent {
    /// The run it belongs to.
    pub run: RunId,
    /// The position it must take; refused as a conflict if it is taken.
    pub seq: u64,
    /// When it happened.
    pub at: Timestamp,
    /// The event to record.
    pub event: Event,
}
