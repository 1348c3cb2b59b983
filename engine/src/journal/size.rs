//! Measures an event without keeping its bytes.

use std::io;

use crate::event::Event;

/// The length of the event as a record's payload.
pub(super) fn payload_bytes(event: &Event) -> usize {
    let mut counter = Counter(0);
    // Every event can be written as JSON, and the counter never fails.
    serde_json::to_writer(&mut counter, event).map_or(usize::MAX, |()| counter.0)
}

struct Counter(usize);

impl io::Write for Counter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
