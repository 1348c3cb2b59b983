//! Finding and running this machine's programs.

use std::path::PathBuf;
use std::process::Command;

/// The absolute path of a program: from `WINDLASS_ETCD_DIR`, `PATH`, or where `ip` usually is.
pub(crate) fn program(name: &str) -> PathBuf {
    which::which_in(name, std::env::var_os("WINDLASS_ETCD_DIR"), ".")
        .or_else(|_| which::which(name))
        .or_else(|_| which::which_in(name, Some("/usr/sbin"), "/"))
        .map_or_else(
            |_| name.into(),
            |file| std::path::absolute(file).expect("there is a working directory"),
        )
}

/// Its stdout, or its stderr if it fails.
pub(super) fn output(command: &mut Command) -> Result<String, String> {
    let output = command.output().map_err(|error| error.to_string())?;
    if output.status.success() {
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    } else {
        Err(String::from_utf8_lossy(&output.stderr).trim().to_owned())
    }
}
