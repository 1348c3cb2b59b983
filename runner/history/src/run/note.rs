//! What a person has left for the next shift.

use std::fmt;

use serde::{Deserialize, Serialize};
use windlass_engine::{Event, Record, Timestamp};

use crate::local_time;
use crate::report::format::one_line;
use crate::run::recorded::is_windlass;

/// The history has the rest.
const SHOWN: usize = 400;

/// It is also the stored form of a note that a run got after its end.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub by: String,
    pub text: String,
    pub at: Timestamp,
}

impl Note {
    /// `None` also for a note of windlass, which would hide the last one of a person.
    pub fn of(record: &Record) -> Option<Self> {
        let Event::NoteAdded { by, text } = &record.event else {
            return None;
        };
        (!is_windlass(by)).then(|| Self { by: by.clone(), text: text.clone(), at: record.at })
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = local_time::moment(self.at);
        write!(f, "{} ({}, {at})", one_line(&self.text, SHOWN), self.by)
    }
}
