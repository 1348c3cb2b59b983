//! Decodes text files in common encodings.

use std::io::Read as _;

use encoding_rs::UTF_8;

/// A file that is not text in UTF-8, nor in UTF-16 with a byte-order mark.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum NotText {
    /// A legacy code page, or binary data.
    #[error("line {line} has a character that is not UTF-8; save the file as UTF-8, then retry")]
    Encoding {
        /// 1-based.
        line: usize,
    },
    /// The byte order cannot be determined.
    #[error(
        "it is in UTF-16 without a byte-order mark, or not text; save the file as UTF-8, then \
         retry"
    )]
    Zeros,
}

/// The text of a file: UTF-8 with or without a byte-order mark, or UTF-16 with one.
pub fn decode(bytes: &[u8]) -> Result<String, NotText> {
    let (text, encoding, is_malformed) = UTF_8.decode(bytes);
    if is_malformed {
        let good = if encoding == UTF_8 {
            std::str::from_utf8(bytes).map_or_else(|e| e.valid_up_to(), str::len)
        } else {
            0
        };
        let line = bytes[..good].split(|byte| *byte == b'\n').count();
        return Err(NotText::Encoding { line });
    }
    if text.contains('\0') {
        Err(NotText::Zeros)
    } else {
        Ok(text.into_owned())
    }
}

/// Reads a file's single value, without the newline that `oc whoami -t > token` and editors add.
pub fn read_secret(path: &str, what: &str) -> Result<String, String> {
    const LARGEST: u64 = 64 * 1024;
    let unreadable = |cause: String| format!("the {what} file {path} cannot be read: {cause}");
    let mut bytes = Vec::new();
    let read =
        std::fs::File::open(path).and_then(|file| file.take(LARGEST).read_to_end(&mut bytes));
    read.map_err(|error| unreadable(error.to_string()))?;
    match decode(&bytes)
        .map_err(|error| unreadable(error.to_string()))?
        .trim()
    {
        "" => Err(format!("the {what} file {path} is empty")),
        value => Ok(value.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_read_in_the_encodings_that_editors_write() {
        let text = "zone: Europe/Berlin\r\n# Jahresübergang\r\n";
        let wide = |mark: [u8; 2], bytes: fn(u16) -> [u8; 2]| {
            [mark.to_vec(), text.encode_utf16().flat_map(bytes).collect()].concat()
        };
        assert_eq!(decode(text.as_bytes()).as_deref(), Ok(text));
        assert_eq!(
            decode(&[b"\xef\xbb\xbf", text.as_bytes()].concat()).as_deref(),
            Ok(text)
        );
        assert_eq!(
            decode(&wide([0xff, 0xfe], u16::to_le_bytes)).as_deref(),
            Ok(text)
        );
        assert_eq!(
            decode(&wide([0xfe, 0xff], u16::to_be_bytes)).as_deref(),
            Ok(text)
        );
    }

    #[test]
    fn another_encoding_is_refused_with_the_line() {
        assert_eq!(
            decode(b"zone: UTC\n# Jahres\xfcbergang\n"),
            Err(NotText::Encoding { line: 2 })
        );
        assert_eq!(decode(b"z\0o\0n\0e\0"), Err(NotText::Zeros));
    }
}
