//! Reads hand-written text files in the encodings that editors use.

use std::fs::File;
use std::io::Read as _;
use std::path::Path;

use windlass_cluster::encoding::decode;
use windlass_runner::{Failure, FailureClass};

/// Hand-written files have a few hundred lines; anything larger is the wrong file.
const LARGEST: u64 = 256 * 1024;

/// Reads a file. `what` describes it in messages: `the probes`.
pub(crate) fn read(path: &Path, what: &str) -> Result<String, Failure> {
    let failed = |error: std::io::Error| Failure::io(&format!("reading {what} in"), path, &error);
    let mut bytes = Vec::new();
    // A special file reports no length and may be endless.
    File::open(path)
        .map_err(failed)?
        .take(LARGEST + 1)
        .read_to_end(&mut bytes)
        .map_err(failed)?;
    if bytes.len() as u64 > LARGEST {
        let message = format!(
            "{} is too large for {what}: it has more than {} KiB",
            path.display(),
            LARGEST / 1024
        );
        return Err(Failure::usage(
            message,
            "check that this is the file you meant",
        ));
    }
    decode(&bytes).map_err(|error| wrong(path, &error.to_string()))
}

/// A file that can't be used; the text ends in its own advice.
pub(crate) fn wrong(path: &Path, cause: &str) -> Failure {
    Failure::with_advice(
        FailureClass::Usage,
        &format!("{}: {cause}", path.display()),
        "correct the file, then plan again",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_read_as_its_editor_saved_it() {
        let home = tempfile::tempdir().unwrap();
        let path = home.path().join("windows.yaml");
        let wide: Vec<u8> = "\u{feff}zone: UTC\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        std::fs::write(&path, wide).unwrap();
        assert_eq!(read(&path, "the windows").as_deref(), Ok("zone: UTC\r\n"));
        std::fs::write(&path, b"zone: UTC\n# Jahres\xfcbergang\n").unwrap();
        let refused = read(&path, "the windows").unwrap_err();
        assert_eq!(
            refused.message,
            format!(
                "{}: line 2 has a character that is not UTF-8",
                path.display()
            )
        );
        assert_eq!(
            (refused.kind, refused.next.as_str()),
            (FailureClass::Usage, "save the file as UTF-8, then retry")
        );
    }
}
