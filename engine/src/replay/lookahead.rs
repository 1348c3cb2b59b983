//! The part of a history that is not replayed yet.

use std::collections::VecDeque;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::event::{Event, Record};
use crate::ids::CommandId;

/// The remaining history, shared by clones: the machine consumes it, and `ctx.patched` peeks into
/// it.
#[derive(Clone, Default)]
pub(crate) struct Lookahead(Arc<Mutex<HistoryBuffer>>);

#[derive(Default)]
struct HistoryBuffer {
    read: VecDeque<Record>,
    /// More records may follow.
    is_partial: bool,
    /// An answer depended on records that were not read yet.
    fell_short: bool,
}

impl Lookahead {
    /// Adds a record of a history that is being read, and returns how many are waiting.
    pub(crate) fn push(&self, record: Record) -> usize {
        let mut buffer = self.0.lock();
        buffer.is_partial = true;
        buffer.read.push_back(record);
        buffer.read.len()
    }

    /// Notes that the history is read to its end.
    pub(crate) fn complete(&self) {
        self.0.lock().is_partial = false;
    }

    /// Whether the workflow may have got a wrong answer, so that the replay is void.
    pub(crate) fn fell_short(&self) -> bool {
        self.0.lock().fell_short
    }

    /// Takes the next record.
    pub(crate) fn next(&self) -> Option<Record> {
        let mut buffer = self.0.lock();
        let next = buffer.read.pop_front();
        if next.is_none() {
            // The run keeps this for as long as it is open.
            buffer.read.shrink_to_fit();
        }
        next
    }

    /// Whether patched code may run: its marker is recorded, or neither a command from `next` on
    /// nor the end is.
    pub(crate) fn allows_patch(&self, name: &str, next: CommandId) -> bool {
        let mut buffer = self.0.lock();
        let marks =
            |event: &Event| matches!(event, Event::PatchMarked { patch, .. } if patch == name);
        if buffer.commands().any(marks) {
            return true;
        }
        buffer.fell_short |= buffer.is_partial;
        buffer.commands().nth(buffer.count_before(next)).is_none()
    }

    /// Whether a command or end is recorded after `asked` others and passes `test`.
    pub(crate) fn has_command(&self, asked: usize, test: impl FnOnce(&Event) -> bool) -> bool {
        let mut buffer = self.0.lock();
        if let Some(found) = buffer.commands().nth(asked) {
            return test(found);
        }
        buffer.fell_short |= buffer.is_partial;
        // In a void replay, `ctx.is_replaying` must still hold.
        buffer.is_partial
    }

    /// Whether a command or end is recorded in the place of the command `next`, and passes `test`.
    pub(crate) fn has_command_at(
        &self,
        next: CommandId,
        test: impl FnOnce(&Event) -> bool,
    ) -> bool {
        let before = self.0.lock().count_before(next);
        self.has_command(before, test)
    }
}

impl HistoryBuffer {
    /// The commands, and the end.
    fn commands(&self) -> impl Iterator<Item = &Event> {
        let events = self.read.iter().map(|record| &record.event);
        events.filter(|event| event.asked().is_some() || event.ends_run())
    }

    /// How many of the commands come before `next`. The workflow may have issued more: a
    /// cancellation that lies ahead takes back those that were never recorded.
    fn count_before(&self, next: CommandId) -> usize {
        let is_earlier = |event: &&Event| event.asked().is_some_and(|id| id < next);
        self.commands().take_while(is_earlier).count()
    }
}

impl From<Vec<Record>> for Lookahead {
    fn from(records: Vec<Record>) -> Self {
        Self(Arc::new(Mutex::new(HistoryBuffer {
            read: records.into(),
            ..HistoryBuffer::default()
        })))
    }
}
