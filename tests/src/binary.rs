//! The windlass command itself, as a process that can be killed.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::OnceLock;
use std::time::{Duration, Instant};

/// A clean build takes minutes. Cargo would wait indefinitely if another build locks the target
/// directory.
const LONGEST_BUILD: Duration = Duration::from_mins(30);

/// The binary, built by cargo with the test profile, next to the test binaries.
///
/// `WINDLASS_BUILT` skips the build: a workspace test run has already built it. Call this before
/// starting any timer or timeout.
pub fn windlass() -> &'static Path {
    static BUILT: OnceLock<PathBuf> = OnceLock::new();
    BUILT.get_or_init(|| {
        let folder = profile_folder();
        if std::env::var_os("WINDLASS_BUILT").is_none() {
            let is_release = folder.ends_with("release");
            build(if is_release { "release" } else { "test" });
        }
        folder.join("windlass")
    })
}

/// `target/PROFILE`. A test binary is `build/PACKAGE/HASH/out/NAME` below it.
pub(crate) fn profile_folder() -> PathBuf {
    let tests = std::env::current_exe().expect("a test has a path");
    let folder = tests.ancestors().nth(5);
    folder.expect("Cargo has built this test").to_owned()
}

fn build(profile: &str) {
    let cargo = std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into());
    let mut build = Command::new(cargo);
    // With the whole workspace, each crate has the features that it has for the tests.
    build
        .args(["build", "--quiet", "--workspace", "--bin", "windlass"])
        .args(["--profile", profile])
        .stdin(Stdio::null());
    let mut build = build.spawn().expect("cargo runs");
    let started = Instant::now();
    let status = loop {
        if let Some(status) = build.try_wait().expect("a child can be asked") {
            break status;
        }
        if started.elapsed() > LONGEST_BUILD {
            build.kill().expect("a running child can be killed");
            build.wait().expect("a child that was killed ends");
            panic!(
                "the command was not built within {LONGEST_BUILD:?}: does another build hold the \
                 target directory?"
            );
        }
        std::thread::sleep(Duration::from_millis(50));
    };
    assert!(status.success(), "the command builds");
}
