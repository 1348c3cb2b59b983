//! One record as bytes: a fixed header and the event as JSON. Layout: docs/dev/journal.md,
//! "Record".

mod step;

pub(super) use step::write_event;

use super::JournalFormat;
use super::upcast;
use crate::codec::{self, CodecError};
use crate::event::{Event, Record};
use crate::ids::RunId;
use crate::time::Timestamp;

/// The largest payload of a record; inputs and outputs are facts about a cluster, not its images.
pub const MAX_PAYLOAD_BYTES: usize = 4 << 20;

/// The length of a record's header.
pub(crate) const FRAME_HEADER_BYTES: usize = 96;

/// BLAKE3 of a whole record.
pub(crate) type RecordHash = [u8; 32];

const CRC_AT: std::ops::Range<usize> = 4..8;
const LAST_OF_COMMIT: u8 = 1;
const ENDS_RUN: u8 = 2;
const CODEC_JSON: u8 = 1;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct FrameHeader {
    pub(crate) length: u32,
    pub(crate) global: u64,
    pub(crate) run: RunId,
    pub(crate) seq: u64,
    pub(crate) at: Timestamp,
    pub(crate) commit: u64,
    pub(crate) incarnation: u32,
    pub(crate) last_of_commit: bool,
    pub(crate) ends_run: bool,
    pub(crate) prev: RecordHash,
}

type Layout = ((u32, u32, u64), ([u8; 16], u64, i64), (u64, u32, u8, u8, u16), RecordHash);

impl FrameHeader {
    /// The length of the whole record.
    pub(crate) fn frame_bytes(&self) -> usize {
        FRAME_HEADER_BYTES + self.length as usize
    }

    /// The commit number of the next record.
    pub(crate) fn next_commit(&self) -> u64 {
        self.commit + u64::from(self.last_of_commit)
    }

    /// The flags as stored.
    pub(crate) fn flags(&self) -> u8 {
        let last = if self.last_of_commit { LAST_OF_COMMIT } else { 0 };
        last | if self.ends_run { ENDS_RUN } else { 0 }
    }

    /// Decodes the flags as (ends commit, ends run); `None` for unknown flags.
    pub(crate) fn read_flags(flags: u8) -> Option<(bool, bool)> {
        (flags & !(LAST_OF_COMMIT | ENDS_RUN) == 0)
            .then_some((flags & LAST_OF_COMMIT != 0, flags & ENDS_RUN != 0))
    }

    /// The hash of the record made of this header and `payload`.
    pub(crate) fn hash_with(&self, payload: &[u8]) -> Result<RecordHash, CodecError> {
        let mut frame = vec![0; FRAME_HEADER_BYTES];
        frame.extend_from_slice(payload);
        self.seal(&mut frame)?;
        Ok(hash(&frame))
    }

    /// Writes the header and checksum in front of the payload already in `frame`.
    pub(crate) fn seal(&self, frame: &mut [u8]) -> Result<(), CodecError> {
        let layout: Layout = (
            (self.length, 0, self.global),
            (*self.run.as_bytes(), self.seq, self.at.as_micros()),
            (self.commit, self.incarnation, self.flags(), CODEC_JSON, 0),
            self.prev,
        );
        codec::encode_into(layout, &mut frame[..FRAME_HEADER_BYTES])?;
        let crc = checksum(frame);
        frame[CRC_AT].copy_from_slice(&crc.to_le_bytes());
        Ok(())
    }

    /// Reads the fields at their [`Layout`] offsets; the codec would take as long as the checksum.
    #[inline]
    fn decode(bytes: &[u8]) -> Result<Self, FrameCheck> {
        let global = le_u64(bytes, 8);
        let seq = le_u64(bytes, 32);
        let commit = le_u64(bytes, 48);
        let flags = bytes[60];
        let codec = bytes[61];
        let reserved = u16::from_le_bytes(field(bytes, 62));
        let (Some((last_of_commit, ends_run)), CODEC_JSON, 0) =
            (Self::read_flags(flags), codec, reserved)
        else {
            return Err(FrameCheck::Newer {
                global,
                detail: format!("flags {flags}, codec {codec} and reserved {reserved}"),
            });
        };
        if [global, seq, commit].contains(&u64::MAX) {
            return Err(FrameCheck::Bad("its number is out of range".to_owned()));
        }
        Ok(Self {
            length: le_u32(bytes, 0),
            global,
            run: RunId::from_bytes(field(bytes, 16)),
            seq,
            at: Timestamp::from_micros(le_u64(bytes, 40).cast_signed()),
            commit,
            incarnation: le_u32(bytes, 56),
            last_of_commit,
            ends_run,
            prev: field(bytes, 64),
        })
    }
}

/// The result of parsing a record at the start of a buffer.
pub(crate) enum FrameCheck {
    /// A complete record with a valid checksum.
    Whole(FrameHeader),
    /// Incomplete; holds the number of bytes the record needs.
    Short(usize),
    /// Not a record.
    Bad(String),
    /// A valid record of a kind that only a newer windlass writes.
    Newer {
        global: u64,
        /// The unsupported feature.
        detail: String,
    },
}

/// Looks for a record at the beginning of `bytes`.
#[inline]
pub(crate) fn check(bytes: &[u8]) -> FrameCheck {
    let Some(header) = bytes.get(..FRAME_HEADER_BYTES) else {
        return FrameCheck::Short(FRAME_HEADER_BYTES);
    };
    let length = le_u32(header, 0) as usize;
    if length > MAX_PAYLOAD_BYTES {
        return FrameCheck::Bad(format!(
            "its length is {length} bytes, over the limit of {MAX_PAYLOAD_BYTES}"
        ));
    }
    let Some(frame) = bytes.get(..FRAME_HEADER_BYTES + length) else {
        return FrameCheck::Short(FRAME_HEADER_BYTES + length);
    };
    if checksum(frame) != le_u32(frame, CRC_AT.start) {
        return FrameCheck::Bad("its checksum does not match".to_owned());
    }
    match FrameHeader::decode(header) {
        Ok(header) => FrameCheck::Whole(header),
        Err(other) => other,
    }
}

/// Header fields read before the checksum is verified.
pub(crate) struct UncheckedHeader {
    pub(crate) global: u64,
    pub(crate) commit: u64,
}

/// Peeks at a possible header, ignoring the checksum; `None` if it is not one.
pub(crate) fn peek(bytes: &[u8]) -> Option<UncheckedHeader> {
    let header = bytes.get(..FRAME_HEADER_BYTES)?;
    let possible = header[61] == CODEC_JSON
        && header[62] == 0
        && header[63] == 0
        && le_u32(header, 0) as usize <= MAX_PAYLOAD_BYTES;
    possible.then(|| UncheckedHeader { global: le_u64(header, 8), commit: le_u64(header, 48) })
}

/// BLAKE3 of a whole record.
pub(crate) fn hash(frame: &[u8]) -> RecordHash {
    *blake3::hash(frame).as_bytes()
}

/// The raw event name in a complete frame; equal for events of one kind.
pub(crate) fn kind(frame: &[u8]) -> &[u8] {
    let payload = frame.get(FRAME_HEADER_BYTES..).unwrap_or_default();
    payload.split(|byte| *byte == b'"').nth(1).unwrap_or_default()
}

/// The beginning of a payload, up to the quote that ends its event's name: quicker to compare than
/// its [`kind`].
pub(crate) fn opening(payload: &[u8]) -> Option<&[u8]> {
    let (end, _) = payload.iter().enumerate().filter(|(_, byte)| **byte == b'"').nth(1)?;
    Some(&payload[..=end])
}

/// Why a payload is not an event.
pub(crate) enum DecodeFailure {
    /// A newer windlass wrote it.
    Unknown(String),
    /// The JSON is not that of an event.
    Malformed(String),
}

/// Decodes a complete frame in the given format.
pub(crate) fn record(
    header: &FrameHeader,
    frame: &[u8],
    format: JournalFormat,
) -> Result<Record, DecodeFailure> {
    let event = event(&frame[FRAME_HEADER_BYTES..], format)?;
    Ok(Record { global: header.global, run: header.run, seq: header.seq, at: header.at, event })
}

/// Decodes a payload in the given format.
pub(crate) fn event(payload: &[u8], format: JournalFormat) -> Result<Event, DecodeFailure> {
    // Checked once as a whole, so that serde_json need not check each string.
    let text = std::str::from_utf8(payload)
        .map_err(|error| DecodeFailure::Malformed(error.to_string()))?;
    let text = upcast::upcast(text, format).map_err(DecodeFailure::Malformed)?;
    if let Some(event) = step::event(&text) {
        return Ok(event);
    }
    serde_json::from_str(&text).map_err(|error| {
        let error = error.to_string();
        // Relies on serde's message, pinned by a test. The tag alone can't identify a nested
        // variant.
        match error.strip_prefix("unknown variant `").and_then(|rest| rest.split_once('`')) {
            Some((name, _)) => DecodeFailure::Unknown(name.to_owned()),
            None => DecodeFailure::Malformed(error),
        }
    })
}

fn checksum(frame: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&frame[..CRC_AT.start]), &frame[CRC_AT.end..])
}

#[inline]
fn le_u32(bytes: &[u8], at: usize) -> u32 {
    u32::from_le_bytes(field(bytes, at))
}

#[inline]
fn le_u64(bytes: &[u8], at: usize) -> u64 {
    u64::from_le_bytes(field(bytes, at))
}

#[inline]
fn field<const BYTES: usize>(bytes: &[u8], at: usize) -> [u8; BYTES] {
    let mut value = [0; BYTES];
    value.copy_from_slice(&bytes[at..at + BYTES]);
    value
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_variants_are_named_and_damage_is_not_mistaken_for_them() {
        let check = |payload: &str, expect: &str| {
            let found = match event(payload.as_bytes(), JournalFormat::CURRENT) {
                Ok(event) => format!("{event:?}"),
                Err(DecodeFailure::Unknown(name)) => format!("unknown {name}"),
                Err(DecodeFailure::Malformed(_)) => "malformed".to_owned(),
            };
            assert_eq!(found, expect);
        };
        check(r#"{"TimerFired":{"command":3}}"#, "TimerFired { command: #3 }");
        check(r#"{"TimerFired":{"command":3,"since":7}}"#, "TimerFired { command: #3 }");
        check(r#"{"TimerStopped":{"command":3}}"#, "unknown TimerStopped");
        check(r#"{"RunParked":{"why":{"Bored":{}}}}"#, "unknown Bored");
        check(r#"{"TimerFired":{}}"#, "malformed");
        check(r#"{"TimerFired":{"command":3}"#, "malformed");
    }
}
