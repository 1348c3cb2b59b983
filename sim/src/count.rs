//! Counts simulated clusters across processes, so that `tests/run` can limit their number.

use std::fs::File;
use std::io::Write as _;

use windlass_sim_common::store::ApiError;

/// Names a file that gets one line for each cluster.
const COUNT_FILE: &str = "WINDLASS_SIM_COUNT_FILE";

/// Appends the name of the current thread, which in a test is the test's name.
pub(crate) fn count_cluster() -> Result<(), ApiError> {
    let Some(path) = std::env::var_os(COUNT_FILE) else {
        return Ok(());
    };
    // One write for the whole line, because other processes append too.
    let line = format!("{}\n", std::thread::current().name().unwrap_or_default());
    let file = File::options().create(true).append(true).open(&path);
    file.and_then(|mut file| file.write_all(line.as_bytes()))
        .map_err(|error| {
            let path = path.to_string_lossy();
            let message = format!("can't append to {path}: {error}; unset {COUNT_FILE}");
            ApiError::new(500, "InternalError", message)
        })
}
