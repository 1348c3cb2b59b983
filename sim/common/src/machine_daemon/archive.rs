//! Small `.tar.gz` files that real tools can read.

use std::io;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use tar::{Archive, Builder, EntryType, Header};

/// Packs files, and directories, whose names end with a slash. The content is not compressed, so
/// that a test can search any file for a leaked copy of it.
pub(super) fn pack(entries: &[(String, String)]) -> Vec<u8> {
    let write = || {
        let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::none()));
        for (name, content) in entries {
            let mut header = Header::new_gnu();
            let is_directory = name.ends_with('/');
            header.set_entry_type(if is_directory {
                EntryType::Directory
            } else {
                EntryType::Regular
            });
            header.set_mode(0o700);
            header.set_uid(0);
            header.set_gid(0);
            header.set_size(content.len() as u64);
            archive.append_data(&mut header, name, content.as_bytes())?;
        }
        archive.into_inner()?.finish()
    };
    write().expect("the names are relative, and writing to memory can't fail")
}

/// The names in an archive, one on each line.
pub(super) fn list(file: &[u8]) -> io::Result<String> {
    let mut archive = Archive::new(GzDecoder::new(file));
    let lines = archive.entries()?.map(|entry| Ok(format!("{}\n", entry?.path()?.display())));
    lines.collect()
}
