//! A journal that passes values and free text through a codec. What stays clear:
//! docs/dev/journal.md, "Codec".

mod encryption;
mod fields;

pub use encryption::Encryption;

use std::io;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;

use self::fields::{CodedField, fields};
use super::{Journal, JournalError, OperationalNote, Pruned, RecoveryNote, RunHead};
use crate::event::{Event, NewEvent, Record};
use crate::ids::RunId;
use crate::json::Json;
use crate::time::Timestamp;

/// The prefix of every encoded field.
const MARK: &str = "windlass-coded:";

/// How many hex digits name the event that an encoded field belongs to.
const PLACE_DIGITS: usize = 12;

/// Notes have no sequence number; this is one that no event has.
const NOTE_SEQ: u64 = 0;

/// Transforms an application's data on its way into the journal and back, as [`Encryption`] does.
///
/// ```
/// use windlass_engine::journal::Codec;
///
/// struct Reversed;
///
/// impl Codec for Reversed {
///     fn encode(&self, plain: &[u8]) -> std::io::Result<Vec<u8>> {
///         Ok(plain.iter().rev().copied().collect())
///     }
///     fn decode(&self, stored: &[u8]) -> std::io::Result<Vec<u8>> {
///         self.encode(stored)
///     }
/// }
/// ```
pub trait Codec: Send + Sync + 'static {
    /// Encodes one field. The same input must always give the same length: events are measured
    /// before they are written.
    fn encode(&self, plain: &[u8]) -> io::Result<Vec<u8>>;

    /// Reverses `encode`, or fails.
    fn decode(&self, stored: &[u8]) -> io::Result<Vec<u8>>;
}

/// Wraps a journal and encodes every value and free text in its events and notes.
///
/// Ids, times, error codes and the names of workflows, steps, signals, gates, patches and held
/// changes stay clear. Records that were written without a codec stay readable.
///
/// ```
/// use std::sync::Arc;
/// use windlass_engine::journal::{CodedJournal, Encryption, Journal, MemoryJournal};
/// use windlass_engine::{Event, NewEvent, RunId, Timestamp};
///
/// # let (key, run, at) = ([7; 32], RunId::from_bytes([1; 16]), Timestamp::from_micros(0));
/// let stored = MemoryJournal::new();
/// let mut journal = CodedJournal::new(Box::new(stored.clone()), Arc::new(Encryption::new(key)));
/// let event = Event::NoteAdded { by: "ada".into(), text: "card 4242".into() };
/// journal.append(&[NewEvent { run, seq: 1, at, event }])?;
/// assert!(!format!("{:?}", stored.records()).contains("card 4242"));
/// # Ok::<(), windlass_engine::journal::JournalError>(())
/// ```
pub struct CodedJournal {
    inner: Box<dyn Journal>,
    codec: Arc<dyn Codec>,
}

impl CodedJournal {
    /// Encodes what is written to `inner` from now on.
    pub fn new(inner: Box<dyn Journal>, codec: Arc<dyn Codec>) -> Self {
        Self { inner, codec }
    }
}

impl Journal for CodedJournal {
    fn append(&mut self, events: &[NewEvent]) -> Result<(), JournalError> {
        let mut events = events.to_vec();
        for NewEvent { run, seq, event, .. } in &mut events {
            Envelope::new(&*self.codec, *run, *seq)
                .encode(event)
                .map_err(|error| failed("encoding", *run, *seq, error))?;
        }
        self.inner.append(&events)
    }

    fn runs(&mut self) -> Result<Vec<RunHead>, JournalError> {
        self.inner.runs()
    }

    fn replay(
        &mut self,
        run: RunId,
        each: &mut dyn FnMut(Record) -> ControlFlow<()>,
    ) -> Result<(), JournalError> {
        let mut decoded = Ok(());
        self.inner.replay(run, &mut |mut record| {
            decoded = decode_record(&*self.codec, &mut record);
            if decoded.is_ok() { each(record) } else { ControlFlow::Break(()) }
        })?;
        decoded
    }

    fn note(&mut self, note: OperationalNote) {
        // A note may be lost, but it may not be stored in the clear.
        if let Ok(text) = Envelope::new(&*self.codec, note.run, NOTE_SEQ).seal(&note.text) {
            self.inner.note(OperationalNote { text, ..note });
        }
    }

    fn notes(&mut self, run: RunId) -> Vec<OperationalNote> {
        let envelope = Envelope::new(&*self.codec, run, NOTE_SEQ);
        let mut notes = self.inner.notes(run);
        for note in &mut notes {
            if let Some(plain) = envelope.open(&note.text).transpose() {
                note.text =
                    plain.unwrap_or_else(|error| format!("this note can't be decoded: {error}"));
            }
        }
        notes
    }

    fn incarnation(&self) -> u64 {
        self.inner.incarnation()
    }

    fn recovery(&self) -> &[RecoveryNote] {
        self.inner.recovery()
    }

    fn stored_bytes(&self, event: &Event) -> usize {
        let mut stored = event.clone();
        // An envelope's length does not depend on its position. `append` reports codec errors.
        let encoded =
            Envelope::new(&*self.codec, RunId::from_bytes([0; 16]), 1).encode(&mut stored);
        self.inner.stored_bytes(if encoded.is_ok() { &stored } else { event })
    }

    fn prune(&mut self, ended_before: Timestamp) -> Result<Pruned, JournalError> {
        self.inner.prune(ended_before)
    }

    fn close(self: Box<Self>) -> Result<(), JournalError> {
        self.inner.close()
    }
}

/// Whether the `by` of a `RunStarted` is still encoded, so that a codec is missing.
pub(crate) fn is_encoded(by: &str) -> bool {
    by.strip_prefix(MARK).and_then(|rest| rest.split_once(':')).is_some_and(|(place, stored)| {
        place.len() == PLACE_DIGITS
            && place.bytes().all(|digit| digit.is_ascii_hexdigit())
            && BASE64.decode(stored).is_ok()
    })
}

/// Decodes the fields of a stored record that are encoded.
pub(crate) fn decode_record(codec: &dyn Codec, record: &mut Record) -> Result<(), JournalError> {
    let Record { run, seq, event, .. } = record;
    Envelope::new(codec, *run, *seq)
        .decode(event)
        .map_err(|error| failed("decoding", *run, *seq, error))
}

fn failed(action: &'static str, run: RunId, seq: u64, error: io::Error) -> JournalError {
    JournalError::io(action, Path::new(&format!("event {seq} of run {run:#}")), error)
}

/// The stored form of one event's fields.
///
/// Its prefix names the event, so data that was written without a codec is not mistaken for an
/// envelope even if it is a copy of a real one.
struct Envelope<'a> {
    codec: &'a dyn Codec,
    prefix: String,
}

impl<'a> Envelope<'a> {
    fn new(codec: &'a dyn Codec, run: RunId, seq: u64) -> Self {
        let place = blake3::Hasher::new()
            .update(run.as_bytes())
            .update(&seq.to_le_bytes())
            .finalize()
            .to_hex();
        Self { codec, prefix: format!("{MARK}{}:", &place[..PLACE_DIGITS]) }
    }

    fn encode(&self, event: &mut Event) -> io::Result<()> {
        for field in fields(event) {
            match field {
                CodedField::Text(text) => *text = self.seal(text)?,
                CodedField::Value(value) => *value = Json::of(&self.seal(value.as_str())?)?,
            }
        }
        Ok(())
    }

    fn decode(&self, event: &mut Event) -> io::Result<()> {
        for field in fields(event) {
            match field {
                CodedField::Text(text) => {
                    if let Some(plain) = self.open(text)? {
                        *text = plain;
                    }
                }
                CodedField::Value(value) => {
                    // An envelope has no character that JSON escapes.
                    if let Some(plain) = self.open(value.as_str().trim_matches('"'))? {
                        *value = serde_json::from_str(&plain)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn seal(&self, plain: &str) -> io::Result<String> {
        let mut stored = self.prefix.clone();
        BASE64.encode_string(self.codec.encode(plain.as_bytes())?, &mut stored);
        Ok(stored)
    }

    /// `None` for text that was written without a codec.
    fn open(&self, stored: &str) -> io::Result<Option<String>> {
        let Some(stored) = stored.strip_prefix(&self.prefix) else {
            return Ok(None);
        };
        let plain = self.codec.decode(&BASE64.decode(stored).map_err(invalid)?)?;
        String::from_utf8(plain)
            .map(Some)
            .map_err(|_| invalid("the codec did not return the text that was encoded"))
    }
}

fn invalid(error: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, error)
}
