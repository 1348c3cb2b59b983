//! The environment of a test's command, and its process. The quick tests include this file, so it
//! uses only the standard library.

use std::ffi::OsStr;
use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A command normally takes a few seconds; this long means it hung.
pub const TIMEOUT: Duration = Duration::from_secs(300);

/// A program that reads no input, and sees none of the user's settings, logins or proxies. Its
/// journal is `journal` in `home`.
pub fn isolated(program: impl AsRef<OsStr>, home: &Path) -> Command {
    let mut command = Command::new(program);
    command
        .env_clear()
        .envs([("TZ", "UTC"), ("USER", "ana"), ("TERM", "dumb")])
        .env("PATH", "/usr/bin:/bin")
        .env("HOME", home)
        .env("WINDLASS_JOURNAL", home.join("journal"))
        .stdin(Stdio::null());
    command
}

/// A program, such as a shell, with the variables of an [`isolated`] command.
pub fn in_environment_of(command: &Command, program: &str) -> Command {
    let variables = command.get_envs();
    let mut wrapper = Command::new(program);
    wrapper.env_clear().envs(variables.filter_map(|(name, value)| Some((name, value?))));
    wrapper
}

/// A process that gets SIGKILL when it is dropped.
pub struct Running(pub Child);

impl Running {
    pub fn spawn(command: &mut Command) -> Self {
        Self(command.spawn().expect("the program starts"))
    }

    /// Starts a server, and returns it with its first line on stdout, which says where it serves.
    pub fn serving(command: &mut Command) -> (Self, String) {
        let mut server = Self::spawn(command.stdout(Stdio::piped()));
        let mut stdout = BufReader::new(server.0.stdout.as_mut().expect("it is piped"));
        let mut line = String::new();
        stdout.read_line(&mut line).expect("it prints text");
        assert!(!line.is_empty(), "{command:?} has ended");
        (server, line.trim().to_owned())
    }

    pub fn has_ended(&mut self) -> bool {
        self.0.try_wait().expect("a child has a status").is_some()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
