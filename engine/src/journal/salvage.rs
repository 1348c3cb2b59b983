//! Finds intact records among damaged ones, at any offset, in bounded memory.

use std::fs::File;
use std::io;

use super::frame::{self, FRAME_HEADER_BYTES, FrameCheck, FrameHeader, UncheckedHeader};
use super::segment::read_at;

/// Read size. A larger record is read in full, up to the frame limit.
const CHUNK_BYTES: usize = 256 << 10;

/// Iterates over intact records at any offset in a segment file.
pub(crate) struct SalvageScanner<'a> {
    file: &'a File,
    /// The file offset of `buffer`.
    base: u64,
    buffer: Vec<u8>,
    /// How much of the buffer was read.
    read: usize,
    /// Where in the buffer the next record may begin.
    at: usize,
}

/// A record that was found, with its bytes.
pub(crate) struct SalvagedRecord<'a> {
    pub(crate) header: FrameHeader,
    /// Its file offset.
    pub(crate) begins: u64,
    pub(crate) bytes: &'a [u8],
}

impl<'a> SalvageScanner<'a> {
    /// Starts searching at offset `from`.
    pub(crate) fn new(file: &'a File, from: u64) -> Self {
        Self { file, base: from, buffer: Vec::new(), read: 0, at: 0 }
    }

    /// The next intact record whose header passes `wanted`. Filtering first avoids most checksums.
    pub(crate) fn next(
        &mut self,
        wanted: impl Fn(&UncheckedHeader) -> bool,
    ) -> io::Result<Option<SalvagedRecord<'_>>> {
        while self.fill_to(FRAME_HEADER_BYTES)? {
            let header = if frame::peek(&self.buffer[self.at..self.read])
                .is_some_and(|seen| wanted(&seen))
            {
                self.whole()?
            } else {
                None
            };
            if let Some(header) = header {
                let bytes = self.at..self.at + header.frame_bytes();
                self.at = bytes.end;
                return Ok(Some(SalvagedRecord {
                    header,
                    begins: self.base + bytes.start as u64,
                    bytes: &self.buffer[bytes],
                }));
            }
            self.at += 1;
        }
        Ok(None)
    }

    /// The header of the record that begins right here, if one does.
    pub(crate) fn whole(&mut self) -> io::Result<Option<FrameHeader>> {
        loop {
            match frame::check(&self.buffer[self.at..self.read]) {
                FrameCheck::Whole(header) => return Ok(Some(header)),
                FrameCheck::Short(need) if self.fill_to(need)? => {}
                FrameCheck::Short(_) | FrameCheck::Bad(_) | FrameCheck::Newer { .. } => {
                    return Ok(None);
                }
            }
        }
    }

    /// Reads until `need` bytes are available from `at`; `false` on early EOF.
    fn fill_to(&mut self, need: usize) -> io::Result<bool> {
        if self.read - self.at >= need {
            return Ok(true);
        }
        self.buffer.copy_within(self.at..self.read, 0);
        self.base += self.at as u64;
        (self.read, self.at) = (self.read - self.at, 0);
        if self.buffer.len() < need.max(CHUNK_BYTES) {
            self.buffer.resize(need.max(CHUNK_BYTES), 0);
        }
        self.read +=
            read_at(self.file, &mut self.buffer[self.read..], self.base + self.read as u64)?;
        Ok(self.read >= need)
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use super::*;
    use crate::ids::RunId;
    use crate::journal::frame::MAX_PAYLOAD_BYTES;
    use crate::time::Timestamp;

    fn record(global: u64, payload: usize) -> Vec<u8> {
        let mut frame = vec![b' '; FRAME_HEADER_BYTES + payload];
        let header = FrameHeader {
            length: u32::try_from(payload).unwrap(),
            global,
            run: RunId::from_bytes([1; 16]),
            seq: 1,
            at: Timestamp::from_micros(0),
            commit: global,
            incarnation: 1,
            last_of_commit: true,
            ends_run: false,
            prev: [0; 32],
        };
        header.seal(&mut frame).unwrap();
        frame
    }

    fn found(bytes: &[u8]) -> Vec<(u64, u64)> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        let mut search = SalvageScanner::new(&file, 0);
        let mut found = Vec::new();
        while let Some(SalvagedRecord { header, begins, bytes }) =
            search.next(|seen| seen.global < 10).unwrap()
        {
            assert_eq!(bytes.len(), header.frame_bytes());
            found.push((header.global, begins));
        }
        // A bogus length can't make it read more than the largest record.
        assert!(
            search.buffer.len() <= FRAME_HEADER_BYTES + MAX_PAYLOAD_BYTES,
            "{} bytes",
            search.buffer.len()
        );
        found
    }

    /// Catches: the search skips a record rather than a byte after a bad one; the frame limit is
    /// not checked.
    #[test]
    fn finds_intact_records_at_any_offset() {
        for junk in [0, 1, 95, 96, 97, CHUNK_BYTES - 100, CHUNK_BYTES, CHUNK_BYTES + 1] {
            let mut bytes = vec![0xAB; junk];
            bytes.extend(record(3, 2));
            let torn = bytes.len();
            bytes.extend(&record(4, 300)[..200]);
            let last = bytes.len() as u64;
            bytes.extend(record(5, CHUNK_BYTES + 7));
            assert_eq!(found(&bytes), [(3, junk as u64), (5, last)], "{junk} bytes before");
            bytes[junk + 50] ^= 1;
            assert_eq!(found(&bytes), [(5, last)], "a flipped one is none");
            assert_eq!(found(&bytes[..torn + 200]), [], "neither is one whose end is missing");
        }
        // Various length fields, all past the end of the file.
        for length in [1_u32, 1 << 20, 4 << 20, (4 << 20) + 1, 1 << 31, u32::MAX] {
            let mut bytes = record(3, 2);
            bytes[..4].copy_from_slice(&length.to_le_bytes());
            assert_eq!(found(&bytes), [], "a length of {length}");
        }
    }
}
