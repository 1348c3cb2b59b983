//! Verifies a backup file to its last record.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA1_FOR_LEGACY_USE_ONLY, SHA256};
use serde::Deserialize;
use windlass_cluster::text::hex;
use windlass_engine::ActivityError;

/// A record header with length and hash is about 60 bytes.
const LONGEST_LINE: u64 = 256;
/// OVN's schemas are about 20 KB.
const LARGEST_SCHEMA: u64 = 16 << 20;
/// Read buffer size.
const PIECE: usize = 64 << 10;

/// A verified, complete backup.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Copy {
    pub(super) path: PathBuf,
    pub(super) bytes: u64,
    pub(super) sha256: String,
}

/// Reads a whole backup; the inner error explains why it is not a complete database of this schema.
pub(super) async fn examine(
    path: PathBuf,
    schema: &'static str,
) -> Result<Result<Copy, String>, ActivityError> {
    let examined = tokio::task::spawn_blocking(move || (examine_file(&path, schema), path));
    match examined.await {
        Ok((examined, path)) => Ok(examined.map(|(bytes, sha256)| Copy { path, bytes, sha256 })),
        Err(error) => Err(ActivityError::transient(
            "backup-not-read",
            format!("the copy can't be read back: {error}"),
        )),
    }
}

fn examine_file(path: &Path, schema: &str) -> Result<(u64, String), String> {
    let unread = |error: std::io::Error| format!("the copy can't be read back: {error}");
    let mut whole = Reader::open(path).map_err(unread)?;
    let mut records = 0_u64;
    while let Some(header) = whole.line().map_err(unread)? {
        let wrong =
            || format!("the copy is not a complete database: record {} is damaged", records + 1);
        let (length, hash) = parse(&header).ok_or_else(wrong)?;
        let keep = if records == 0 { LARGEST_SCHEMA } else { 0 };
        let (found, text) = whole.record(length, keep).map_err(|_| wrong())?;
        if found != hash {
            return Err(wrong());
        }
        if records == 0 {
            is_schema(&text, schema)?;
        }
        records += 1;
    }
    if records < 2 {
        return Err(format!(
            "the copy is not a complete database: it has {records} records, but schema and \
             content make two"
        ));
    }
    Ok(whole.end())
}

/// `OVSDB JSON 14411 50d10d93980859ae89306dae6418f19d1ad3e3eb`: the record's length and SHA-1.
fn parse(header: &str) -> Option<(u64, String)> {
    let (length, hash) = header.strip_suffix('\n')?.strip_prefix("OVSDB JSON ")?.split_once(' ')?;
    Some((length.parse().ok()?, hash.to_owned()))
}

fn is_schema(text: &[u8], schema: &str) -> Result<(), String> {
    #[derive(Deserialize)]
    struct OvsdbSchema {
        name: String,
    }
    let found = serde_json::from_slice::<OvsdbSchema>(text)
        .map_err(|error| format!("the schema in the copy can't be read: {error}"))?;
    if found.name == schema {
        Ok(())
    } else {
        Err(format!("the copy is of the database {}, not {schema}", found.name))
    }
}

/// Reads a file sequentially while hashing it.
struct Reader {
    file: BufReader<File>,
    sha256: Context,
    bytes: u64,
}

impl Reader {
    fn open(path: &Path) -> std::io::Result<Self> {
        Ok(Self {
            file: BufReader::with_capacity(PIECE, File::open(path)?),
            sha256: Context::new(&SHA256),
            bytes: 0,
        })
    }

    fn note(&mut self, read: &[u8]) {
        self.sha256.update(read);
        self.bytes += read.len() as u64;
    }

    /// The next line; `None` at EOF.
    fn line(&mut self) -> std::io::Result<Option<String>> {
        let mut line = Vec::new();
        (&mut self.file).take(LONGEST_LINE).read_until(b'\n', &mut line)?;
        self.note(&line);
        Ok((!line.is_empty()).then(|| String::from_utf8_lossy(&line).into_owned()))
    }

    /// Reads `length` bytes; returns their SHA-1 and up to `keep` of them.
    fn record(&mut self, length: u64, keep: u64) -> std::io::Result<(String, Vec<u8>)> {
        let mut sha1 = Context::new(&SHA1_FOR_LEGACY_USE_ONLY);
        let mut kept = Vec::new();
        let mut left = length;
        let mut piece = vec![0; PIECE];
        while left > 0 {
            let wanted = usize::try_from(left).unwrap_or(PIECE).min(PIECE);
            self.file.read_exact(&mut piece[..wanted])?;
            sha1.update(&piece[..wanted]);
            self.note(&piece[..wanted]);
            if (kept.len() as u64) < keep {
                kept.extend_from_slice(&piece[..wanted]);
            }
            left -= wanted as u64;
        }
        Ok((hex(&sha1.finish()), kept))
    }

    fn end(self) -> (u64, String) {
        (self.bytes, hex(&self.sha256.finish()))
    }
}
