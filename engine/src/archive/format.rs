//! The lines of an export and what links them: docs/dev/journal.md, "Export".

use std::fmt;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::value::RawValue;

use crate::ids::RunId;
use crate::journal::{FrameHeader, JournalFormat, MAX_PAYLOAD_BYTES, RecordHash};
use crate::time::Timestamp;

/// The format of an export that stands alone.
pub const EXPORT_FORMAT: u32 = 2;

/// The format of an export that is whole only below an index of further exports. Its lines are
/// those of [`EXPORT_FORMAT`]. It is the newest format that this build reads.
pub const INDEXED_FORMAT: u32 = 3;

/// The value of every export's first field.
pub(super) const KIND: &str = "history";

/// The legacy format without hash chain or signature.
pub(super) const UNLINKED_FORMAT: u32 = 1;

/// The journal format of all exported events.
pub(super) const EVENTS_IN: JournalFormat = JournalFormat(1);

// Events are exported verbatim. A second journal format needs a new export format that tags each
// event, and `loses` must then compare the upgraded text.
const _: () = assert!(EVENTS_IN.0 == JournalFormat::CURRENT.0);

/// Upper bound for an event, redacted or not, and its surrounding fields.
pub(super) const MAX_LINE_BYTES: usize = 4 * MAX_PAYLOAD_BYTES;

/// We never write deeper nesting: serde_json stops at 128, and an event adds a few levels.
pub(super) const MAX_DEPTH: usize = 160;

/// A prefix unique to the trailer.
pub(super) const TRAILER_BEGINS: &[u8] = br#"{"events":"#;

const LINK_FIELD: &[u8] = br#","link":""#;
const SIGNATURE_FIELD: &[u8] = br#","signature":""#;
const FIELD_END: &[u8] = br#""}"#;
const LINK_CHARS: usize = 64;
const SIGNATURE_CHARS: usize = 88;

/// The first line: identifies the export and its signer.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Header {
    pub(super) windlass: String,
    pub(super) format: u32,
    pub(super) build: String,
    pub(super) run: RunId,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) journal: Option<String>,
    pub(super) key: String,
}

/// One event: the record's fields, its verbatim payload, and the hash of both.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct EventLine<'a> {
    pub(super) seq: u64,
    pub(super) at: Timestamp,
    #[serde(borrow)]
    pub(super) event: &'a RawValue,
    /// The paths of redacted values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(super) redacted: Vec<String>,
    pub(super) global: u64,
    pub(super) commit: u64,
    pub(super) incarnation: u32,
    pub(super) flags: u8,
    pub(super) prev: Digest,
    pub(super) hash: Digest,
}

/// The last line: the event count and the journal's head.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Trailer {
    pub(super) events: u64,
    /// The damage that cut the export short.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) damage: Option<String>,
    /// The last good record of the whole journal at that time.
    pub(super) head: JournalHead,
}

/// A journal record of any run.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct JournalHead {
    pub(super) record: u64,
    pub(super) hash: Digest,
}

/// A line in the legacy unlinked format.
#[derive(Deserialize)]
pub(super) struct UnlinkedLine<'a> {
    pub(super) seq: u64,
    pub(super) at: Timestamp,
    #[serde(borrow)]
    pub(super) event: &'a RawValue,
}

/// The header fields common to all formats.
#[derive(Deserialize)]
pub(super) struct AnyHeader {
    pub(super) windlass: String,
    pub(super) format: u32,
    pub(super) build: String,
    pub(super) run: RunId,
}

impl EventLine<'_> {
    /// Rebuilds the journal record's header for a payload of the given length.
    pub(super) fn frame_header(&self, run: RunId, payload: usize) -> Option<FrameHeader> {
        let (last_of_commit, ends_run) = FrameHeader::read_flags(self.flags)?;
        Some(FrameHeader {
            length: u32::try_from(payload).ok()?,
            global: self.global,
            run,
            seq: self.seq,
            at: self.at,
            commit: self.commit,
            incarnation: self.incarnation,
            last_of_commit,
            ends_run,
            prev: self.prev.0,
        })
    }
}

/// A BLAKE3 hash, as hex.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Digest(pub(super) RecordHash);

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&blake3::Hash::from_bytes(self.0).to_hex())
    }
}

impl Serialize for Digest {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Digest {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        blake3::Hash::from_hex(text).map(|hash| Self(*hash.as_bytes())).map_err(D::Error::custom)
    }
}

/// The hash chain: each link covers its line and all earlier ones.
#[derive(Default)]
pub(super) struct Chain {
    link: RecordHash,
}

impl Chain {
    /// Adds a line, given as the object without its link.
    pub(super) fn add(&mut self, body: &[u8]) -> Digest {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.link).update(body);
        self.link = *hasher.finalize().as_bytes();
        Digest(self.link)
    }

    /// The bytes to sign.
    pub(super) fn signed(&self) -> Vec<u8> {
        [b"windlass history, format 2: ".as_slice(), &self.link].concat()
    }
}

/// Adds the link field to a line's JSON object.
pub(super) fn put_link(line: &mut Vec<u8>, digest: Digest) {
    put_last(line, LINK_FIELD, &digest.to_string());
}

/// Adds the signature after the link.
pub(super) fn put_signature(line: &mut Vec<u8>, signature: &str) {
    put_last(line, SIGNATURE_FIELD, signature);
}

/// Removes and returns a line's trailing link, if any.
pub(super) fn take_link(line: &mut Vec<u8>) -> Option<Digest> {
    let hex = take_last(line, LINK_FIELD, LINK_CHARS)?;
    let digest = blake3::Hash::from_hex(&hex).ok().map(|hash| Digest(*hash.as_bytes()))?;
    // No hash covers the link itself, so require its canonical form.
    (digest.to_string().as_bytes() == hex).then_some(digest)
}

/// Removes and returns a line's trailing signature, if any.
pub(super) fn take_signature(line: &mut Vec<u8>) -> Option<String> {
    String::from_utf8(take_last(line, SIGNATURE_FIELD, SIGNATURE_CHARS)?).ok()
}

fn put_last(line: &mut Vec<u8>, field: &[u8], value: &str) {
    line.pop();
    line.extend_from_slice(field);
    line.extend_from_slice(value.as_bytes());
    line.extend_from_slice(FIELD_END);
}

/// The field must be last and in canonical form, so that no byte escapes the hash chain.
fn take_last(line: &mut Vec<u8>, field: &[u8], chars: usize) -> Option<Vec<u8>> {
    let rest = line.strip_suffix(FIELD_END)?;
    let (rest, value) = rest.split_at_checked(rest.len().checked_sub(chars)?)?;
    let body = rest.strip_suffix(field)?.len();
    let value = value.to_vec();
    line.truncate(body);
    line.push(b'}');
    Some(value)
}
