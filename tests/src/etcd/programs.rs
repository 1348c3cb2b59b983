//! Finding and running this machine's programs.

use std::path::PathBuf;
use std::process::Command;

/// The absolute path of a program: from `WINDLASS_ETCD_DIR`, `PATH`, or where `ip` usually is.
pub(crate) fn program(name: &str) -> PathBuf {
    let chosen = std::env::var_os("WINDLASS_ETCD_DIR").map(PathBuf::from);
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = chosen.into_iter().chain(std::env::split_paths(&path));
    let mut files = dirs.chain(["/usr/sbin".into()]).map(|dir| dir.join(name));
    match files.find(|file| file.is_file()) {
        Some(file) => std::path::absolute(file).expect("there is a working directory"),
        None => name.into(),
    }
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
