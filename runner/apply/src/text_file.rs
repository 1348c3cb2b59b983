//! Reads hand-written text files.

use std::path::Path;

use windlass_input::limits::HAND_WRITTEN;
use windlass_runner::{Failure, FailureClass};

/// Reads a file. `what` describes it in messages: `the probes`.
pub fn read(path: &Path, what: &str) -> Result<String, Failure> {
    let text = HAND_WRITTEN.text(path);
    text.map_err(|error| Failure::io(&format!("reading {what} in"), path, &error))
}

/// A file that can't be used; the text ends in its own advice.
pub fn wrong(path: &Path, cause: &str) -> Failure {
    let colon = if cause.starts_with("line ") { "" } else { ":" };
    Failure::with_advice(
        FailureClass::Usage,
        &format!("{}{colon} {cause}", path.display()),
        "correct the file, then plan again",
    )
}
