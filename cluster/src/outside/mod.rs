//! What a run uses beside the cluster: HTTP services, programs on this machine, and their logins.
//!
//! For a simulated cluster the simulator plays all of it, so a rehearsal reaches no real service,
//! starts no program and reads no login.

mod program;
mod service;
mod simulated;

use std::path::Path;

pub use program::{Program, ProgramEnd, RunningProgram};
pub use service::{Service, ServiceResponse, SkipBody};

use windlass_input::limits::LOGIN;

use crate::client::Cluster;

/// What the simulator's services accept as a user name and as a password.
const SIMULATED_LOGIN: &str = "simulated";

#[derive(Clone, Copy)]
pub struct Outside<'a> {
    cluster: &'a Cluster,
}

impl Cluster {
    pub fn outside(&self) -> Outside<'_> {
        Outside { cluster: self }
    }
}

impl Outside<'_> {
    /// Whether the simulator plays it.
    pub fn is_simulated(self) -> bool {
        self.cluster.external.is_outside_simulated
    }

    /// A user name or password from the environment.
    pub fn login_variable(self, name: &str) -> Option<String> {
        if self.is_simulated() {
            return Some(SIMULATED_LOGIN.to_owned());
        }
        self.variable(name)
    }

    /// A setting from the environment, such as an address or the path of a login. A simulated
    /// cluster has none.
    pub fn variable(self, name: &str) -> Option<String> {
        let value = std::env::var(name).ok();
        value.filter(|value| !value.is_empty() && !self.is_simulated())
    }

    /// The text of a file with logins; `None` if there is no such file, or for a simulated cluster.
    pub fn login_file(self, path: &Path) -> Result<Option<String>, String> {
        if self.is_simulated() || !path.exists() {
            return Ok(None);
        }
        LOGIN.value(&path.to_string_lossy(), "login").map(Some)
    }

    /// Whether a program on this machine would find this file. A simulated one finds any.
    pub fn has_file(self, path: &Path) -> bool {
        self.is_simulated() || path.exists()
    }
}
