//! The files of a dump, from a directory, an archive or a single file.
//!
//! An archive is read as a stream and never unpacked, so its paths and links can't lead anywhere.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::{self, BufReader, Cursor, Read};
use std::path::{Path, PathBuf};

use flate2::read::{DeflateDecoder, MultiGzDecoder};
use lzma_rust2::XzReader;
use rawzip::{CompressionMethod, RECOMMENDED_BUFFER_SIZE, ZipArchive};
use windlass_input::limits::{SNAPSHOT, count_text};
use windlass_input::{InputError, Limit, decode};

use super::place::{has_known_name, is_wanted, without_compression};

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

const UNPACK: &str = "unpack it, and name the directory";

type Stream<'a> = Box<dyn Read + 'a>;

/// Takes a file's path within the dump, and its text or why it has none.
type Visit<'a> = dyn FnMut(&Path, Result<String, InputError>) -> Result<(), InputError> + 'a;

pub(super) enum DumpFiles {
    One(String),
    Directory,
    Tar(Stream<'static>),
    Zip,
}

impl DumpFiles {
    /// Tells the forms apart by their content, so any name will do, and so will a pipe.
    pub(super) fn open(path: &Path) -> Result<Self, InputError> {
        if path.is_dir() {
            return Ok(Self::Directory);
        }
        let file = Box::new(BufReader::new(DUMP.open(path)?));
        let (start, mut plain) = decompressed(file)?;
        if is_tar(&start) {
            return Ok(Self::Tar(plain));
        }
        if is_zip(&start) {
            if path.is_file() {
                return Ok(Self::Zip);
            }
            return Err(InputError::new(
                "a zip file can't be read from a pipe",
                "save it, and name the file",
            ));
        }
        Ok(Self::One(text_of(&mut plain)?))
    }
}

/// The first block of what a file holds, and all of it.
fn decompressed<'a>(file: Stream<'a>) -> Result<(Vec<u8>, Stream<'a>), InputError> {
    let (start, file) = peek(file)?;
    let plain: Stream<'a> = match start.as_slice() {
        [0x1f, 0x8b, ..] => Box::new(MultiGzDecoder::new(file)),
        [0xfd, b'7', b'z', b'X', b'Z', ..] => {
            Box::new(XzReader::new_mem_limit(file, true, XZ_MEMORY_KIB))
        }
        [b'B', b'Z', b'h', ..] => return Err(unsupported("bzip2")),
        [0x28, 0xb5, 0x2f, 0xfd, ..] => return Err(unsupported("zstd")),
        [b'7', b'z', 0xbc, 0xaf, ..] => return Err(unsupported("7-Zip")),
        _ => file,
    };
    peek(plain).map_err(|error| damaged(&error))
}

/// The first block of a stream, and the whole stream.
fn peek(mut stream: Stream<'_>) -> io::Result<(Vec<u8>, Stream<'_>)> {
    let mut start = Vec::new();
    (&mut stream).take(512).read_to_end(&mut start)?;
    Ok((start.clone(), Box::new(Cursor::new(start).chain(stream))))
}

fn is_tar(start: &[u8]) -> bool {
    start.get(257..262).is_some_and(|mark| mark == b"ustar")
}

fn is_zip(start: &[u8]) -> bool {
    start.starts_with(b"PK\x03\x04")
}

fn text_of(stream: &mut dyn Read) -> Result<String, InputError> {
    decode(SNAPSHOT.read_from(stream).map_err(|error| damaged(&error))?)
}

fn unsupported(format: &str) -> InputError {
    let fault = format!("it is compressed with {format}, and windlass reads only gzip, xz and zip");
    InputError::new(fault, UNPACK)
}

/// Why one of a dump's files is not read, by its name and its first block.
fn wrong_form(path: &Path, start: &[u8]) -> Option<&'static str> {
    // PowerShell writes UTF-16.
    let text = String::from_utf8_lossy(start).replace('\0', "");
    if is_tar(start) || is_zip(start) {
        Some("it is an archive inside the dump; unpack it")
    } else if ["NAME ", "NAMESPACE ", "Name: "].iter().any(|it| text.starts_with(it)) {
        Some("it is a table or a description; write it with `oc get -o json`")
    } else if has_known_name(&without_compression(path)) || text.contains("apiVersion") {
        None
    } else {
        Some("it does not begin like objects in YAML or JSON")
    }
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
            } else if metadata.is_file() && is_wanted(inside(root, &entry.path())) {
                bytes = metadata.len();
                files.push((entry.path(), bytes));
            } else if metadata.is_symlink() && is_wanted(inside(root, &entry.path())) {
                visit(inside(root, &entry.path()), Err(link()))?;
            }
            total.add_file(bytes)?;
        }
    }
    files.sort();
    for (file, bytes) in files {
        let path = inside(root, &file);
        match File::open(&file) {
            Ok(content) => total.read(path, bytes, Box::new(BufReader::new(content)), visit)?,
            Err(error) => visit(path, Err(error.into()))?,
        }
    }
    Ok(())
}

fn inside<'a>(root: &Path, file: &'a Path) -> &'a Path {
    file.strip_prefix(root).unwrap_or(file)
}

fn link() -> InputError {
    InputError::new("it is a link", "copy the file itself")
}

/// Visits the wanted regular files of a zip archive.
pub(super) fn in_zip(path: &Path, visit: &mut Visit<'_>) -> Result<(), InputError> {
    let broken = |error: rawzip::Error| damaged(&io::Error::other(error.to_string()));
    let mut buffer = vec![0; RECOMMENDED_BUFFER_SIZE];
    let archive = ZipArchive::from_file(File::open(path)?, &mut buffer).map_err(broken)?;
    let mut entries = archive.entries(&mut buffer);
    let mut total = DumpSize::default();
    while let Some(header) = entries.next_entry().map_err(broken)? {
        let bytes = header.uncompressed_size_hint();
        total.add_file(bytes)?;
        // Some programs of Windows write its separator.
        let name = String::from_utf8_lossy(header.file_path().as_bytes()).replace('\\', "/");
        let file = PathBuf::from(&name);
        if name.ends_with('/') || !is_wanted(&file) {
            continue;
        }
        if header.mode().is_symlink() {
            visit(&file, Err(link()))?;
            continue;
        }
        if header.flags().is_encrypted() {
            return Err(InputError::new("it is encrypted", UNPACK));
        }
        let entry = archive.get_entry(header.wayfinder()).map_err(broken)?;
        let method = header.compression_method();
        let plain: Stream<'_> = if method == CompressionMethod::DEFLATE {
            Box::new(DeflateDecoder::new(entry.reader()))
        } else if method == CompressionMethod::STORE {
            Box::new(entry.reader())
        } else {
            return Err(InputError::new("it uses another compression than deflate", UNPACK));
        };
        total.read(&file, bytes, Box::new(entry.verifying_reader(plain)), visit)?;
    }
    Ok(())
}

/// Visits the wanted regular files of a tar archive.
pub(super) fn in_tar(stream: Stream<'static>, visit: &mut Visit<'_>) -> Result<(), InputError> {
    read_archive(stream, visit).map_err(|error| damaged(&error))
}

fn read_archive(stream: Stream<'static>, visit: &mut Visit<'_>) -> io::Result<()> {
    let left = &Cell::new(HEADER_BYTES);
    let mut archive = tar::Archive::new(BoundedStream { stream, left });
    let mut total = DumpSize::default();
    for entry in archive.entries()? {
        let mut entry = entry?;
        total.add_file(entry.size().saturating_add(HEADER_BYTES - left.get()))?;
        left.set(u64::MAX);
        let path = entry.path()?.into_owned();
        let kind = entry.header().entry_type();
        if kind.is_file() && is_wanted(&path) {
            let bytes = entry.size();
            total.read(&path, bytes, Box::new(&mut entry), visit)?;
        } else if (kind.is_symlink() || kind.is_hard_link()) && is_wanted(&path) {
            visit(&path, Err(link()))?;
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
    stream: Stream<'static>,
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
    /// Visits a file whose `bytes` are counted, and counts what its decompression adds.
    fn read(
        &mut self,
        path: &Path,
        bytes: u64,
        file: Stream<'_>,
        visit: &mut Visit<'_>,
    ) -> Result<(), InputError> {
        let (start, plain) = match decompressed(file) {
            Ok(opened) => opened,
            Err(error) => return visit(path, Err(error)),
        };
        if let Some(fault) = wrong_form(path, &start) {
            return visit(path, Err(InputError::new(fault, UNPACK)));
        }
        if bytes > SNAPSHOT.bytes {
            return visit(path, Err(SNAPSHOT.too_large()));
        }
        let mut plain = plain.take(u64::MAX);
        let text = text_of(&mut plain);
        self.add_bytes((u64::MAX - plain.limit()).saturating_sub(bytes))?;
        visit(path, text)
    }

    fn add_file(&mut self, bytes: u64) -> Result<(), InputError> {
        self.files += 1;
        self.add_bytes(bytes)
    }

    fn add_bytes(&mut self, bytes: u64) -> Result<(), InputError> {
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
