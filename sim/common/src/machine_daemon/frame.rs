//! The outside of the model's database files: bbolt's magic number and page size, around the
//! model's own content.

use ring::digest::{SHA256, digest};

const PAGE_BYTES: usize = 4096;
/// Where bbolt's first meta page has its magic number.
const MAGIC_AT: usize = 16;
/// The magic number and format version, then a mark that no real file has.
const MAGIC: &[u8; 16] = b"\xed\xda\x0c\xed\x02\0\0\0simulate";
/// The header ends with the size that the file stands for.
pub const HEADER_BYTES: usize = MAGIC_AT + MAGIC.len() + 8;
const CHECKSUM_BYTES: usize = 32;

/// A database file that takes `weight` bytes on a disk, or its own length if that is more.
pub fn wrap(content: &[u8], weight: u64) -> Vec<u8> {
    let mut file = [&[0; MAGIC_AT], &MAGIC[..], &weight.to_le_bytes(), content].concat();
    file.resize(file.len().next_multiple_of(PAGE_BYTES), 0);
    file
}

/// The content of a database file or snapshot.
pub fn content(file: &[u8]) -> Option<&[u8]> {
    stated_weight(file)?;
    let pages = file.get(HEADER_BYTES..file.len() - file.len() % PAGE_BYTES)?;
    pages.split(|byte| *byte == 0).next()
}

fn stated_weight(file: &[u8]) -> Option<u64> {
    let header = file.get(MAGIC_AT..HEADER_BYTES)?;
    let weight = header.strip_prefix(MAGIC)?.try_into().ok()?;
    Some(u64::from_le_bytes(weight))
}

/// The bytes that any file takes on a disk.
pub fn weight(file: &[u8]) -> u64 {
    stated_weight(file).unwrap_or(0).max(file.len() as u64)
}

pub fn checksum(database: &[u8]) -> Vec<u8> {
    digest(&SHA256, database).as_ref().to_vec()
}

/// Splits off the checksum that `snapshot save` appends, which etcd recognises by the length.
pub fn split_checksum(file: &[u8]) -> (&[u8], Option<&[u8]>) {
    if file.len() % 512 != CHECKSUM_BYTES {
        return (file, None);
    }
    let (database, checksum) = file.split_at(file.len() - CHECKSUM_BYTES);
    (database, Some(checksum))
}
