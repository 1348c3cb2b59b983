//! Real registries on loopback, and a signed release that `oc` and `gpg` have made.

mod registry;
mod release;

use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use tempfile::TempDir;
use tokio::process::Command;

use crate::command::{isolated, output_of};
use crate::etcd::certificates;
use crate::etcd::programs::program;
pub use registry::{RealRegistry, RegistryReply};
pub use release::SignedRelease;

/// If set, a missing program fails a test instead of skipping it.
const MUST: &str = "WINDLASS_REAL_MIRROR";
const PROGRAMS: [&str; 6] = ["oc", "docker-registry", "gpg", "gpgv", "curl", "tar"];

pub const USER: &str = "harbour";
pub const PASSWORD: &str = "tide-table-7391";

/// A machine with a CA, logins and a home of its own.
pub struct Workstation(TempDir);

impl Workstation {
    /// `None` if a program is missing and the test may be skipped.
    pub fn new() -> Option<Self> {
        if let Some(name) = PROGRAMS.iter().find(|name| !program(name).is_absolute()) {
            assert!(std::env::var_os(MUST).is_none(), "{name} is not installed");
            eprintln!("skipped: {name} is not installed");
            return None;
        }
        let dir = tempfile::tempdir().expect("a folder can be made");
        certificates::write(dir.path(), Ipv4Addr::LOCALHOST).expect("certificates can be made");
        Some(Self(dir))
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        let path = self.path(name);
        let folder = path.parent().expect("it is in a folder");
        std::fs::create_dir_all(folder).expect("a folder can be made");
        std::fs::write(path, bytes).expect("a file can be written");
    }

    /// Writes an auth file for these registries.
    pub fn log_in(&self, file: &str, registries: &[&RealRegistry], password: &str) {
        let mut auths = json!({});
        for registry in registries {
            auths[&registry.host] = json!({ "auth": encoded_login(password) });
        }
        self.write(file, json!({ "auths": auths }).to_string());
    }

    /// A program that sees none of the user's logins, keys, proxies or kubeconfigs.
    pub fn command(&self, name: impl AsRef<Path>) -> Command {
        let mut command = Command::from(isolated(name.as_ref(), self.0.path()));
        command.current_dir(self.0.path());
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.env("XDG_RUNTIME_DIR", self.0.path());
        command.kill_on_drop(true);
        command
    }

    /// Runs a line of words, with the CA and `auth.json`. Returns its stdout.
    pub async fn run(&self, line: &str) -> String {
        let mut words = line.split_whitespace();
        let mut command = self.command(words.next().expect("a line names a program"));
        command.args(words).env("SSL_CERT_FILE", self.path("ca.crt"));
        command.env("REGISTRY_AUTH_FILE", self.path("auth.json"));
        let output = output_of(&mut command).await;
        let printed = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{line}: {printed}");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }
}

/// A login as auth files and headers have it.
pub fn encoded_login(password: &str) -> String {
    STANDARD.encode(format!("{USER}:{password}"))
}

/// The absolute path of the real `oc`.
pub fn real_oc() -> PathBuf {
    program("oc")
}
