//! Disk tracing and fault injection for real processes, by preloading `tests/shim/shim.c`.

mod disk;
mod trace;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;

pub use disk::{Disk, Unsynced};
pub use trace::{Call, Change, trace};

/// One test's copy of the library.
pub struct Shim {
    library: PathBuf,
}

/// A fault injected at a file syscall.
#[derive(Clone, Debug)]
pub struct Fault {
    /// The calls to count, in `SHIM_ON` syntax; empty means all mutating calls.
    pub on: &'static str,
    /// Counts calls only on paths that contain this.
    pub files: &'static str,
    /// The call to hit, counted from 1.
    pub nth: u64,
    pub what: FaultKind,
}

/// The fault's effect.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FaultKind {
    /// The process is killed before the call is made.
    KillBefore,
    /// The process is killed once the call is made.
    KillAfter,
    /// This call and all later ones fail with an errno.
    Fail(rustix::io::Errno),
    /// The disk fills up mid-write and stays full.
    FillUp,
    /// This one call fails with an errno.
    FailOnce(rustix::io::Errno),
}

impl Shim {
    /// Puts the library into a folder. It is compiled once for all tests of a process.
    pub fn build(folder: &Path) -> Self {
        static COMPILED: OnceLock<Vec<u8>> = OnceLock::new();
        let library = folder.join("shim.so");
        let bytes = COMPILED.get_or_init(|| Self::compile(&library));
        std::fs::write(&library, bytes).expect("a file can be written");
        Self { library }
    }

    fn compile(library: &Path) -> Vec<u8> {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("shim/shim.c");
        let mut cc = Command::new("cc");
        cc.args(["-std=gnu11", "-Wall", "-Wextra", "-Werror", "-O1", "-fPIC", "-shared", "-o"])
            .arg(library)
            .arg(source);
        assert!(
            cc.args(["-ldl", "-lpthread"]).status().expect("there is a C compiler").success(),
            "the library compiles"
        );
        std::fs::read(library).expect("the compiler has written it")
    }

    /// Preloads the library into a command, to trace file changes under a directory.
    pub fn watch(&self, command: &mut Command, below: &Path, trace: &Path) {
        command.env("LD_PRELOAD", &self.library).env("SHIM_DIR", below).env("SHIM_TRACE", trace);
    }

    /// Like [`Shim::watch`], but also injects a fault.
    pub fn strike(&self, command: &mut Command, below: &Path, trace: &Path, fault: &Fault) {
        self.watch(command, below, trace);
        command.env("SHIM_AT", fault.nth.to_string()).env("SHIM_FILES", fault.files);
        if !fault.on.is_empty() {
            command.env("SHIM_ON", fault.on);
        }
        let errno = |errno: rustix::io::Errno| errno.raw_os_error().to_string();
        match fault.what {
            FaultKind::KillBefore => command.env("SHIM_FAULT", "kill-before"),
            FaultKind::KillAfter => command.env("SHIM_FAULT", "kill-after"),
            FaultKind::FailOnce(cause) => command.env("SHIM_FAULT", errno(cause)),
            FaultKind::Fail(cause) => {
                command.env("SHIM_FAULT", errno(cause)).env("SHIM_STAYS", "1")
            }
            FaultKind::FillUp => command
                .env("SHIM_FAULT", errno(rustix::io::Errno::NOSPC))
                .env("SHIM_STAYS", "1")
                .env("SHIM_SHORT", "1"),
        };
    }
}
