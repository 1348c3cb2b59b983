//! What a person has left for the next shift.

use std::fmt;

use windlass_engine::{Event, Record, Timestamp};

use crate::local_time;
use crate::report::format::one_line;

/// The history has the rest.
const SHOWN: usize = 400;

#[derive(Clone)]
pub struct Note {
    pub by: String,
    pub text: String,
    pub at: Timestamp,
}

impl Note {
    pub fn of(record: &Record) -> Option<Self> {
        let Event::NoteAdded { by, text } = &record.event else {
            return None;
        };
        Some(Self {
            by: by.clone(),
            text: text.clone(),
            at: record.at,
        })
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = local_time::moment(self.at);
        write!(f, "{} ({}, {at})", one_line(&self.text, SHOWN), self.by)
    }
}
