//! The trace that the shim writes: every call that changes a file, in the order of the effects.

use std::io::{BufRead as _, Read as _};
use std::path::{Path, PathBuf};

/// One call.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Call {
    /// The errno, or 0 on success.
    pub error: i32,
    pub path: PathBuf,
    /// The requested change; for a write, only the part written.
    pub change: Change,
}

/// The change that a call requests.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// Creates the file, optionally truncating it.
    Create {
        /// Whether it truncates.
        empties: bool,
    },
    /// Writes bytes at an offset.
    Write {
        offset: usize,
        bytes: Vec<u8>,
    },
    /// A new length.
    Truncate(usize),
    /// Makes the file, or the directory's entries, durable.
    Sync,
    /// The new path.
    Rename(PathBuf),
    Remove,
    MakeDir,
}

/// Reads a trace; none was written if the process changed nothing.
pub fn trace(path: &Path) -> Vec<Call> {
    let Ok(file) = std::fs::File::open(path) else {
        return Vec::new();
    };
    let mut file = std::io::BufReader::new(file);
    let mut calls = Vec::new();
    let mut line = String::new();
    while file.read_line(&mut line).expect("the trace can be read") > 0 {
        let fields: Vec<&str> = line.trim_end_matches('\n').splitn(5, ' ').collect();
        let [kind, error, offset, length, paths] = fields[..] else {
            panic!("not a line of a trace: {line:?}")
        };
        let place = || offset.parse().expect("an offset is a number");
        let (path, to) = paths.split_once('\t').unwrap_or((paths, ""));
        let change = match kind {
            "create" => Change::Create { empties: offset == "0" },
            "write" => {
                let mut bytes = vec![0; length.parse().expect("a length is a number")];
                file.read_exact(&mut bytes).expect("a write has its bytes");
                file.read_line(&mut String::new()).expect("a newline ends them");
                Change::Write { offset: place(), bytes }
            }
            "truncate" => Change::Truncate(place()),
            "sync" => Change::Sync,
            "rename" => Change::Rename(to.into()),
            "remove" => Change::Remove,
            "mkdir" => Change::MakeDir,
            other => panic!("not a call of a trace: {other}"),
        };
        calls.push(Call {
            error: error.parse().expect("an errno is a number"),
            path: path.into(),
            change,
        });
        line.clear();
    }
    calls
}
