//! Reads files, pipes and directories. A refusal is an [`InputError`] inside the `io::Error`.

use std::fs::File;
use std::io::{self, Read};
use std::os::unix::fs::FileTypeExt as _;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use encoding_rs::{Encoding, UTF_8};

use crate::limits::{DIRECTORY_FILES, count_text};
use crate::{InputError, Limit};

/// How long a named pipe may have no writer. Once it has one, it may be as slow as it likes.
const WRITER_WAIT: Duration = Duration::from_secs(5);

impl Limit {
    /// Opens a file, unless its length is above the limit. A pipe or device has no length, so the
    /// caller must also count what it reads.
    pub fn open(self, path: impl AsRef<Path>) -> io::Result<File> {
        let path = path.as_ref();
        let found = path.metadata()?;
        if found.is_file() && found.len() > self.bytes {
            Err(self.too_large().into())
        } else if found.file_type().is_fifo() {
            open_pipe(path.to_owned(), WRITER_WAIT)
        } else {
            File::open(path)
        }
    }

    pub fn read(self, path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
        self.read_from(&mut self.open(path)?)
    }

    pub fn read_from(self, from: &mut dyn Read) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        let count = (&mut *from).take(self.bytes).read_to_end(&mut bytes)?;
        // One more byte in the same buffer would double it.
        if count as u64 == self.bytes && io::copy(&mut from.take(1), &mut io::sink())? > 0 {
            return Err(self.too_large().into());
        }
        Ok(bytes)
    }

    /// Reads and [decodes](decode) a file.
    pub fn text(self, path: impl AsRef<Path>) -> io::Result<String> {
        Ok(decode(self.read(path)?)?)
    }

    /// Like [`Self::text`], off the event loop.
    pub async fn text_async(self, path: &Path) -> io::Result<String> {
        let path = path.to_owned();
        tokio::task::spawn_blocking(move || self.text(path)).await?
    }

    /// A file's single value, without the newline that `oc whoami -t > token` and editors add.
    pub fn value(self, path: &str, what: &str) -> Result<String, String> {
        let text = self.text(path);
        let text = text.map_err(|e| format!("the {what} file {path} cannot be read: {e}"))?;
        match text.trim() {
            "" => Err(format!("the {what} file {path} is empty")),
            value => Ok(value.to_owned()),
        }
    }
}

/// Opening blocks until there is a writer. Without one, the thread stays behind.
pub(crate) fn open_pipe(path: PathBuf, wait: Duration) -> io::Result<File> {
    let (send, opened) = mpsc::channel();
    std::thread::Builder::new().spawn(move || drop(send.send(File::open(path))))?;
    opened.recv_timeout(wait).map_err(|_| {
        InputError::new(
            "it is a pipe that nothing writes to",
            "start its writer first, or name a file",
        )
    })?
}

/// The advice that ends the error for a file in another encoding.
pub const SAVE_AS_UTF8: &str = "save the file as UTF-8, then retry";

/// The text of a file: UTF-8 with or without a byte-order mark, or UTF-16 with one.
pub fn decode(mut bytes: Vec<u8>) -> Result<String, InputError> {
    let refuse = |fault| InputError::new(fault, SAVE_AS_UTF8);
    let (encoding, mark) = Encoding::for_bom(&bytes).unwrap_or((UTF_8, 0));
    bytes.drain(..mark);
    let text = if encoding == UTF_8 {
        String::from_utf8(bytes).map_err(|error| {
            let good = &error.as_bytes()[..error.utf8_error().valid_up_to()];
            let line = good.split(|byte| *byte == b'\n').count();
            refuse("a character is not UTF-8").at(line as u64)
        })?
    } else {
        let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes);
        text.ok_or_else(|| refuse("it is damaged UTF-16, or not text"))?.into_owned()
    };
    if text.contains('\0') {
        return Err(refuse("it is in UTF-16 without a byte-order mark, or not text"));
    }
    Ok(text)
}

/// The wanted entries of a directory, sorted.
pub fn files_in(directory: &Path, is_wanted: &dyn Fn(&Path) -> bool) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        files.extend(Some(entry?.path()).filter(|path| is_wanted(path)));
        if files.len() > DIRECTORY_FILES {
            let most = count_text(DIRECTORY_FILES);
            let fault = format!("it has more than {most} files, the limit for directories");
            return Err(InputError::new(fault, "check that it is the right one").into());
        }
    }
    files.sort();
    Ok(files)
}
