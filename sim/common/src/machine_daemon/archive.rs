//! Small `.tar.gz` files that real tools can read. Their content is not compressed.

const BLOCK: usize = 512;
/// A gzip header without name or time, then the mark of a last, stored block.
const HEADER: [u8; 11] = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3, 1];
/// The block's length follows the header twice.
const CONTENT_AT: usize = HEADER.len() + 4;
const NAME_BYTES: usize = 100;
const SIZE_AT: usize = 124;
const CHECKSUM_AT: usize = 148;

/// Packs files, and directories, whose names end with a slash. All must fit into 64 KiB.
pub(super) fn pack(entries: &[(String, String)]) -> Vec<u8> {
    let mut tar = vec![];
    for (name, content) in entries {
        tar.extend(header(name, content.len()));
        tar.extend(content.bytes());
        tar.resize(tar.len().next_multiple_of(BLOCK), 0);
    }
    tar.resize(tar.len() + 2 * BLOCK, 0);
    let length = u16::try_from(tar.len()).expect("the entries are few and short");
    [
        &HEADER[..],
        &length.to_le_bytes(),
        &(!length).to_le_bytes(),
        &tar,
        &crc32(&tar).to_le_bytes(),
        &u32::from(length).to_le_bytes(),
    ]
    .concat()
}

/// The names in an archive that [`pack`] made, one a line; `None` for any other file.
pub(super) fn list(file: &[u8]) -> Option<String> {
    let mut rest = file.get(CONTENT_AT..).filter(|_| file.starts_with(&HEADER))?;
    let mut names = String::new();
    while *rest.first()? != 0 {
        let field = |at: usize, bytes: usize| str::from_utf8(rest.get(at..at + bytes)?).ok();
        names += field(0, NAME_BYTES)?.trim_end_matches('\0');
        names.push('\n');
        let size = usize::from_str_radix(field(SIZE_AT, 11)?, 8).ok()?;
        rest = rest.get(BLOCK + size.next_multiple_of(BLOCK)..)?;
    }
    Some(names)
}

fn header(name: &str, size: usize) -> Vec<u8> {
    let kind = if name.ends_with('/') { '5' } else { '0' };
    let zero = format!("{:07}\0", 0);
    // Name, mode, owner, group, size, time, blanks for the checksum, and type.
    let fields =
        format!("{name:\0<NAME_BYTES$}0000700\0{zero}{zero}{size:011o}\0{:011}\0{:8}{kind}", 0, "");
    let mut header = fields.into_bytes();
    header.resize(BLOCK, 0);
    let sum: u32 = header.iter().copied().map(u32::from).sum();
    header[CHECKSUM_AT..CHECKSUM_AT + 7].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    header
}

fn crc32(bytes: &[u8]) -> u32 {
    let shift = |crc: u32, _| (crc >> 1) ^ (0xedb8_8320 * (crc & 1));
    let add = |crc: u32, byte: &u8| (0..8).fold(crc ^ u32::from(*byte), shift);
    !bytes.iter().fold(!0, add)
}
