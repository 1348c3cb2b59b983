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

/// Like [`read`], for YAML that may have been pasted from a web page, a chat or an email.
pub(crate) fn read_yaml(path: &Path, what: &str) -> Result<String, Failure> {
    let text = read(path, what)?;
    if let Some(index) = text.lines().position(|line| line.starts_with("```")) {
        let line = index + 1;
        let message = format!("{} line {line}: this is a Markdown fence", path.display());
        let next = "remove the lines with ```, and keep what is between them";
        return Err(Failure::usage(message, next));
    }
    Ok(text.split_inclusive('\n').map(with_plain_spaces).collect())
}

/// Replaces no-break spaces where YAML needs a space: in the indentation and after a colon.
fn with_plain_spaces(line: &str) -> String {
    let rest = line.trim_start_matches([' ', '-', '\u{a0}']);
    let indentation = &line[..line.len() - rest.len()];
    indentation.replace('\u{a0}', " ") + &rest.replace(":\u{a0}", ": ")
}

/// Text that can't be parsed as YAML.
pub(crate) fn not_yaml(path: &Path, text: &str, error: &serde_saphyr::Error) -> Failure {
    use serde_saphyr::Error;
    let error = error.without_snippet();
    let line = error.location().map_or(1, |at| at.line()).max(1);
    let has_tab = |text: &str| text.trim_start_matches([' ', '-']).starts_with('\t');
    let tab = (1..=line).zip(text.lines()).find(|(_, text)| has_tab(text));
    let said = error.to_string();
    let (line, fault, next) = if matches!(error, Error::MultipleDocuments { .. }) {
        let next = "remove the --- above it, or make two files";
        (line, "a second document begins here", next)
    } else if matches!(error, Error::DuplicateMappingKey { .. }) {
        (line, "this key is there twice", "keep one of them")
    } else if let Some((line, _)) = tab {
        (line, "it is indented with a tab", "indent with spaces")
    } else {
        let next = "check the indentation; a value that starts with * or !, or has a colon and \
                    a space, needs quotes";
        (line, said.split(" at line ").next().unwrap_or(&said), next)
    };
    Failure::usage(format!("{} line {line}: {fault}", path.display()), next)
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
