//! Writing the history of a run to one file, line by line, in constant memory.

use std::io::Write;

use serde::Serialize;
use serde_json::value::RawValue;

use super::error::ExportError;
use super::format::{
    self, Chain, Digest, EXPORT_FORMAT, EventLine, Header, INDEXED_FORMAT, JournalHead, KIND,
    Trailer,
};
use super::redact::Redactor;
use crate::ids::RunId;
use crate::journal::{FrameHeader, JournalError, JournalReader, Scanner};

/// The parameters of an export, including its signer.
pub struct Export<'a> {
    /// The run to export.
    pub run: RunId,
    /// The build that writes it.
    pub build: &'a str,
    /// The journal's id, if it has one.
    pub journal: Option<String>,
    /// The public key (Ed25519, base64) that belongs to `sign`.
    pub key: String,
    /// Signs the end of the hash chain and returns the signature in base64.
    pub sign: &'a dyn Fn(&[u8]) -> String,
    /// Removes secrets; `None` exports everything.
    pub redactor: Option<Redactor>,
}

/// A summary of a finished export.
#[derive(Debug)]
pub struct Exported {
    /// The number of events written.
    pub events: u64,
    /// The number of redacted events.
    pub redacted: u64,
    /// The damage that cut the export short. Earlier events were written and signed.
    pub damage: Option<JournalError>,
}

/// Writes a run's history, up to any journal damage.
///
/// Redaction reads the log twice: a secret detected in a later event must not appear in an earlier
/// one.
pub fn export(
    reader: &JournalReader,
    export: Export<'_>,
    out: &mut dyn Write,
) -> Result<Exported, ExportError> {
    export_as(EXPORT_FORMAT, reader, export, out)
}

/// Like [`export`], but the signed header says that the file also has an index of further exports.
pub fn export_indexed(
    reader: &JournalReader,
    export: Export<'_>,
    out: &mut dyn Write,
) -> Result<Exported, ExportError> {
    export_as(INDEXED_FORMAT, reader, export, out)
}

fn export_as(
    format: u32,
    reader: &JournalReader,
    export: Export<'_>,
    out: &mut dyn Write,
) -> Result<Exported, ExportError> {
    let Export { run, build, journal, key, sign, mut redactor } = export;
    let mut lines = LineWriter { out, chain: Chain::default(), line: Vec::new() };
    let header =
        Header { windlass: KIND.to_owned(), format, build: build.to_owned(), run, journal, key };
    lines.put(0, &header)?;
    // A running worker may append between the two passes.
    let mut last = u64::MAX;
    if let Some(redactor) = &mut redactor {
        last = 0;
        walk(reader, run, &mut |header, payload| {
            redactor.learn(payload);
            last = header.seq;
            Ok(())
        })?;
    }
    let mut exported = Exported { events: 0, redacted: 0, damage: None };
    let (head, damage) = walk(reader, run, &mut |header, payload| {
        if header.seq > last {
            return Ok(());
        }
        exported.events += 1;
        exported.redacted += u64::from(put_event(&mut lines, header, payload, redactor.as_mut())?);
        Ok(())
    })?;
    let trailer =
        Trailer { events: exported.events, damage: damage.as_ref().map(ToString::to_string), head };
    exported.damage = damage;
    lines.put_signed(&trailer, sign)?;
    Ok(exported)
}

type Visit<'a> = &'a mut dyn FnMut(&ScannedRecord, &[u8]) -> Result<(), ExportError>;

struct ScannedRecord {
    seq: u64,
    header: FrameHeader,
    hash: Digest,
}

/// Visits a run's records and payloads, up to the end or to damage. Returns the journal's head.
fn walk(
    reader: &JournalReader,
    run: RunId,
    visit: Visit<'_>,
) -> Result<(JournalHead, Option<JournalError>), ExportError> {
    let mut scan: Scanner = reader.scan().checking_chain();
    let mut record = 0;
    let damage = loop {
        match scan.advance() {
            Ok(true) => {}
            Ok(false) => break None,
            Err(error @ JournalError::Corrupt { .. }) => break Some(error),
            Err(error) => return Err(ExportError::Journal(error)),
        }
        let Some(header) = scan.header() else {
            break None;
        };
        record = header.global;
        if header.run == run {
            let hash = Digest(scan.chain_head().unwrap_or_default());
            visit(&ScannedRecord { seq: header.seq, header: *header, hash }, scan.payload())?;
        }
    };
    Ok((JournalHead { record, hash: Digest(scan.chain_head().unwrap_or_default()) }, damage))
}

/// Writes an event; returns whether it was redacted.
fn put_event(
    lines: &mut LineWriter<'_>,
    seen: &ScannedRecord,
    payload: &[u8],
    redactor: Option<&mut Redactor>,
) -> Result<bool, ExportError> {
    let ScannedRecord { seq, header, hash } = seen;
    let unwritable = |detail: String| ExportError::Unwritable { seq: *seq, detail };
    let unredactable = |detail: String| ExportError::Unredactable { seq: *seq, detail };
    let redaction = redactor
        .map(|redactor| redactor.apply(payload))
        .transpose()
        .map_err(unredactable)?
        .flatten();
    let (shown, redacted) = match &redaction {
        Some(redaction) => (redaction.shown.as_str(), redaction.paths.clone()),
        None => (std::str::from_utf8(payload).map_err(|e| unwritable(e.to_string()))?, Vec::new()),
    };
    if shown.contains(['\n', '\r']) {
        return Err(unwritable("its text has line breaks".to_owned()));
    }
    let event: &RawValue = serde_json::from_str(shown).map_err(|e| unwritable(e.to_string()))?;
    let line = EventLine {
        seq: *seq,
        at: header.at,
        event,
        redacted,
        global: header.global,
        commit: header.commit,
        incarnation: header.incarnation,
        flags: header.flags(),
        prev: Digest(header.prev),
        hash: *hash,
    };
    lines.put(*seq, &line)?;
    Ok(redaction.is_some())
}

/// Writes lines, each linked to those before it.
struct LineWriter<'a> {
    out: &'a mut dyn Write,
    chain: Chain,
    line: Vec<u8>,
}

impl LineWriter<'_> {
    fn put<T: Serialize>(&mut self, seq: u64, value: &T) -> Result<(), ExportError> {
        self.begin(seq, value)?;
        self.end()
    }

    fn put_signed<T: Serialize>(
        &mut self,
        value: &T,
        sign: &dyn Fn(&[u8]) -> String,
    ) -> Result<(), ExportError> {
        self.begin(0, value)?;
        format::put_signature(&mut self.line, &sign(&self.chain.signed()));
        self.end()?;
        Ok(self.out.flush()?)
    }

    fn begin<T: Serialize>(&mut self, seq: u64, value: &T) -> Result<(), ExportError> {
        self.line.clear();
        let unwritable =
            |e: serde_json::Error| ExportError::Unwritable { seq, detail: e.to_string() };
        serde_json::to_writer(&mut self.line, value).map_err(unwritable)?;
        let link = self.chain.add(&self.line);
        format::put_link(&mut self.line, link);
        Ok(())
    }

    fn end(&mut self) -> Result<(), ExportError> {
        self.line.push(b'\n');
        Ok(self.out.write_all(&self.line)?)
    }
}
