//! The files of a dump, from a directory, an archive or a single file.
//!
//! An archive is read as a stream and never unpacked, so its paths and links can't lead anywhere.

use std::cell::Cell;
use std::fs;
use std::io::{self, BufReader, Cursor, Read};
use std::path::Path;

use flate2::read::MultiGzDecoder;
use lzma_rust2::XzReader;
use windlass_input::limits::{SNAPSHOT, count_text};
use windlass_input::{InputError, Limit, decode};

use super::place::is_wanted;

/// All of an archive once decompressed, logs included; of a directory, the files that are read.
pub const DUMP: Limit = {
    let mut limit = SNAPSHOT;
    limit.name = "dumps";
    limit.bytes = 64 << 30;
    limit
};
/// A must-gather of six nodes has 6,000.
pub const DUMP_FILES: usize = 1_000_000;
/// Between two files of an archive: padding, and the headers that a reader holds in memory.
const HEADER_BYTES: u64 = 1 << 20;
/// Twice what `xz -9` needs.
const XZ_MEMORY_KIB: u32 = 130 << 10;

type Stream = Box<dyn Read>;

/// Takes a file's path within the dump, and its text or why it has none.
type Visit<'a> = dyn FnMut(&Path, Result<String, InputError>) -> Result<(), InputError> + 'a;

pub(super) enum DumpFiles {
    One(String),
    Directory,
    Archive(Stream),
}

impl DumpFiles {
    /// Tells the forms apart by their content, so any name will do, and so will a pipe.
    pub(super) fn open(path: &Path) -> Result<Self, InputError> {
        if path.is_dir() {
            return Ok(Self::Directory);
        }
        let (start, file) = peek(Box::new(BufReader::new(DUMP.open(path)?)))?;
        let plain: Stream = match start.as_slice() {
            [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(file)),
            [0xfd, b'7', b'z', b'X', b'Z', ..] => {
                Box::new(XzReader::new_mem_limit(file, true, XZ_MEMORY_KIB))
            }
            [b'P', b'K', 3, 4, ..] => return Err(unsupported("zip")),
            [b'B', b'Z', b'h', ..] => return Err(unsupported("bzip2")),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => return Err(unsupported("zstd")),
            _ => file,
        };
        let (start, mut plain) = peek(plain).map_err(|error| damaged(&error))?;
        if start.get(257..262).is_some_and(|mark| mark == b"ustar") {
            return Ok(Self::Archive(plain));
        }
        let bytes = SNAPSHOT.read_from(&mut plain);
        Ok(Self::One(decode(bytes.map_err(|error| damaged(&error))?)?))
    }
}

/// The first block of a stream, and the whole stream.
fn peek(mut stream: Stream) -> io::Result<(Vec<u8>, Stream)> {
    let mut start = Vec::new();
    (&mut stream).take(512).read_to_end(&mut start)?;
    Ok((start.clone(), Box::new(Cursor::new(start).chain(stream))))
}

fn unsupported(format: &str) -> InputError {
    InputError::new(
        format!("it is compressed with {format}, and windlass reads only tar, gzip and xz"),
        "unpack it, and name the directory",
    )
}

fn damaged(error: &io::Error) -> InputError {
    match InputError::inside(error) {
        Some(refusal) => refusal.clone(),
        None => InputError::new(
            format!("it is damaged or cut short: {error}"),
            "copy it again, or unpack what is left and name the directory",
        ),
    }
}

/// Visits the wanted files at any depth, in order. Links are not followed.
pub(super) fn in_directory(root: &Path, visit: &mut Visit<'_>) -> Result<(), InputError> {
    let mut total = DumpSize::default();
    let mut files = vec![];
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        let unlisted = |error: io::Error| {
            let fault = format!("{} can't be listed: {error}", directory.display());
            InputError::new(fault, "check its permissions")
        };
        for entry in fs::read_dir(&directory).map_err(unlisted)? {
            let entry = entry.map_err(unlisted)?;
            let metadata = entry.metadata().map_err(unlisted)?;
            let mut bytes = 0;
            if metadata.is_dir() {
                directories.push(entry.path());
            } else if metadata.is_file() && is_wanted(&entry.path()) {
                bytes = metadata.len();
                files.push(entry.path());
            }
            total.add_file(bytes)?;
        }
    }
    files.sort();
    for file in files {
        let text = SNAPSHOT.text(&file).map_err(InputError::from);
        visit(file.strip_prefix(root).unwrap_or(&file), text)?;
    }
    Ok(())
}

/// Visits the wanted regular files of a tar archive.
pub(super) fn in_archive(stream: Stream, visit: &mut Visit<'_>) -> Result<(), InputError> {
    read_archive(stream, visit).map_err(|error| damaged(&error))
}

fn read_archive(stream: Stream, visit: &mut Visit<'_>) -> io::Result<()> {
    let left = &Cell::new(HEADER_BYTES);
    let mut archive = tar::Archive::new(BoundedStream { stream, left });
    let mut total = DumpSize::default();
    for entry in archive.entries()? {
        let mut entry = entry?;
        total.add_file(entry.size().saturating_add(HEADER_BYTES - left.get()))?;
        left.set(u64::MAX);
        let path = entry.path()?.into_owned();
        if entry.header().entry_type().is_file() && is_wanted(&path) {
            let text = if entry.size() > SNAPSHOT.bytes {
                Err(SNAPSHOT.too_large())
            } else {
                decode(SNAPSHOT.read_from(&mut entry)?)
            };
            visit(&path, text)?;
        }
        io::copy(&mut entry, &mut io::sink())?;
        left.set(HEADER_BYTES);
    }
    // The checksum of the compression follows the padding.
    let mut rest = archive.into_inner().stream.take(HEADER_BYTES);
    io::copy(&mut rest, &mut io::sink())?;
    Ok(())
}

/// Fails once more than `left` bytes are read.
struct BoundedStream<'a> {
    stream: Stream,
    left: &'a Cell<u64>,
}

impl Read for BoundedStream<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.stream.read(buffer)?;
        let Some(left) = self.left.get().checked_sub(count as u64) else {
            return Err(DUMP.exceeded("1 MiB in the header of a file").into());
        };
        self.left.set(left);
        Ok(count)
    }
}

#[derive(Default)]
struct DumpSize {
    files: usize,
    bytes: u64,
}

impl DumpSize {
    fn add_file(&mut self, bytes: u64) -> Result<(), InputError> {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(bytes);
        if self.bytes > DUMP.bytes {
            return Err(DUMP.too_large());
        }
        if self.files > DUMP_FILES {
            return Err(DUMP.exceeded(&format!("{} files", count_text(DUMP_FILES))));
        }
        Ok(())
    }
}
