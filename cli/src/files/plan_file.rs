//! Plan files on disk. For the format, see `runner/src/plan/file.rs`.

use std::fs::OpenOptions;
use std::io::Write as _;
use std::os::unix::fs::FileTypeExt as _;
use std::path::Path;

use windlass_engine::journal::private;
use windlass_engine::{Json, Timestamp};
use windlass_history::local_time;
use windlass_input::limits::PLAN;
use windlass_runner::export::SigningKey;
use windlass_runner::{Failure, FailureClass, PlanFile, PlanFileError};

/// Advice for any refused plan.
const NEXT: &str = "make a new one with `windlass plan WORKFLOW … --out FILE`";

/// Signs a plan and writes it to a file that only its owner can read.
pub(crate) fn write(plan: PlanFile, path: &Path, key: &SigningKey) -> Result<(), Failure> {
    let text = plan.signed(key.public(), &|bytes| key.sign(bytes)).map_err(|e| {
        let message = format!("the plan can't be written as JSON: {e}");
        Failure::new(FailureClass::Failed, message, "plan again")
    })?;
    let failed = |e| Failure::io("writing the plan to", path, &e);
    // Leave the mode of a pipe or terminal, such as /dev/stdout, alone.
    let is_stream = path
        .metadata()
        .is_ok_and(|found| found.file_type().is_fifo() || found.file_type().is_char_device());
    let mut file =
        if is_stream { OpenOptions::new().write(true).open(path) } else { private::create(path) }
            .map_err(failed)?;
    file.write_all(text.as_bytes()).map_err(failed)
}

/// Reads a plan file. It must be unmodified, signed by a trusted key, and not expired.
pub(crate) fn read(path: &Path, now: Timestamp, trusted: &[String]) -> Result<PlanFile, Failure> {
    let failed = |e| Failure::io("reading the plan in", path, &e);
    let text = PLAN.read(path).map_err(failed)?;
    PlanFile::read(&text, now, trusted).map_err(|error| refused(path, &error))
}

/// The plan's workflow input as JSON.
pub(crate) fn input(plan: &PlanFile) -> Result<Json, Failure> {
    Json::of(&plan.input)
        .map_err(|e| Failure::usage(format!("the plan's input can't be read: {e}"), "plan again"))
}

fn refused(path: &Path, error: &PlanFileError) -> Failure {
    let name = path.display();
    match error {
        PlanFileError::Expired { made_at, expires_at } => {
            let made = local_time::moment(*made_at);
            let expired = local_time::moment(*expires_at);
            Failure::usage(format!("{name}, made at {made}, expired at {expired}"), NEXT)
        }
        PlanFileError::Stranger { by, .. } => {
            let next = format!(
                "get the key from {by}, separately from the file (`windlass plan --out` printed \
                 it), then add --signer KEY"
            );
            Failure::usage(format!("{name} {error}"), next)
        }
        PlanFileError::Foreign(_)
        | PlanFileError::OtherFormat(_)
        | PlanFileError::Unsigned
        | PlanFileError::Changed
        | PlanFileError::OtherDigest(_) => Failure::usage(format!("{name} {error}"), NEXT),
    }
}

#[cfg(test)]
mod tests;
