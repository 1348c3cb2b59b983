//! Splits a stream into JSON or YAML documents. Only one of them is in memory at a time.

use std::io::{self, BufRead, Read as _};

use crate::json::JsonScanner;
use crate::read::SAVE_AS_UTF8;
use crate::{InputError, Limit, decode};

/// The documents of a stream, each within a limit.
pub struct Documents<'a> {
    from: &'a mut dyn BufRead,
    limit: Limit,
    lines: u64,
    pub is_json: bool,
}

pub struct Document {
    pub text: String,
    /// For [`InputError::below`].
    pub lines_before: u64,
}

impl<'a> Documents<'a> {
    pub fn new(from: &'a mut dyn BufRead, limit: Limit) -> Result<Self, InputError> {
        let start = from.fill_buf()?;
        if start.starts_with(b"\xff\xfe") || start.starts_with(b"\xfe\xff") {
            return Err(InputError::new("it is in UTF-16", SAVE_AS_UTF8));
        }
        let text = start.strip_prefix(b"\xef\xbb\xbf").unwrap_or(start);
        let is_json = text.trim_ascii_start().starts_with(b"{");
        let mark = start.len() - text.len();
        from.consume(mark);
        Ok(Self { from, limit, lines: 0, is_json })
    }

    /// The next document that has more than comments.
    pub fn read(&mut self) -> Result<Option<Document>, InputError> {
        while !self.from.fill_buf()?.is_empty() {
            let lines_before = self.lines;
            let mut bytes = Vec::new();
            let is_separated = if self.is_json {
                self.read_json(&mut bytes).map(|()| false)?
            } else {
                self.read_yaml(&mut bytes)?
            };
            if bytes.len() as u64 > self.limit.bytes {
                return Err(self.limit.too_large().below(lines_before));
            }
            let text = decode(bytes).map_err(|error| error.below(lines_before))?;
            self.lines += text.matches('\n').count() as u64 + u64::from(is_separated);
            let is_blank = |line: &str| line.trim().is_empty() || line.starts_with('#');
            if !text.lines().all(is_blank) {
                return Ok(Some(Document { text, lines_before }));
            }
        }
        Ok(None)
    }

    fn read_json(&mut self, bytes: &mut Vec<u8>) -> io::Result<()> {
        let mut scanner = JsonScanner::default();
        loop {
            let piece = self.from.fill_buf()?;
            let end = scanner.scan(piece);
            let count = end.unwrap_or(piece.len());
            bytes.extend_from_slice(&piece[..count]);
            self.from.consume(count);
            if end.is_some() || count == 0 || bytes.len() as u64 > self.limit.bytes {
                return Ok(());
            }
        }
    }

    /// Whether it ended in a line `---`, which is left out.
    fn read_yaml(&mut self, bytes: &mut Vec<u8>) -> io::Result<bool> {
        loop {
            let start = bytes.len();
            let room = self.limit.bytes + 1 - start as u64;
            if (&mut *self.from).take(room).read_until(b'\n', bytes)? == 0 {
                return Ok(false);
            }
            if bytes[start..].trim_ascii_end() == b"---" {
                bytes.truncate(start);
                return Ok(true);
            }
        }
    }
}
