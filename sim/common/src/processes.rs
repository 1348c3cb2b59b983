//! Finds and runs the programs of this machine, for the simulations that use real servers.

use std::io::{self, Read};
use std::os::unix::process::ExitStatusExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use crate::containers::Output;

/// Searched after `PATH`, which lacks server binaries for ordinary users.
const MORE_PLACES: &str = "/usr/sbin:/usr/local/sbin";
/// Poll interval for process exit.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

pub fn find(name: &str) -> Option<PathBuf> {
    which::which(name).or_else(|_| which::which_in(name, Some(MORE_PLACES), "/")).ok()
}

/// Why this system can't run real servers, whatever is installed; `None` on Linux.
pub fn unsupported() -> Option<String> {
    let why = "real servers need Linux, for `setpriv` and for a loopback address on each node";
    (!cfg!(target_os = "linux")).then(|| why.to_owned())
}

/// A command that is killed when its parent thread exits, however this process ends.
pub fn tethered(program: &str) -> io::Result<Command> {
    let find = |name: &str| {
        find(name).ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, format!("{name} is not installed"))
        })
    };
    let mut command = Command::new(find("setpriv")?);
    command.args(["--pdeathsig", "KILL", "--"]).arg(find(program)?).stdin(Stdio::null());
    Ok(command)
}

/// Runs a program to completion, killing it on timeout.
///
/// # Errors
/// If it can't be started or was killed.
pub fn run(mut command: Command, limit: Duration) -> io::Result<Output> {
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let stdout = reader(child.stdout.take());
    let stderr = reader(child.stderr.take());
    let status = wait(&mut child, limit);
    if !matches!(status, Ok(Some(_))) {
        let _ = child.kill();
        child.wait()?;
    }
    let whole = |reader: thread::JoinHandle<Vec<u8>>| reader.join().unwrap_or_default();
    let stdout = whole(stdout);
    let stderr = whole(stderr);
    match status? {
        // Killed by a signal: use the shell's convention.
        Some(status) => Ok(Output {
            stdout,
            stderr,
            code: status.code().unwrap_or(128 + status.signal().unwrap_or(0)),
        }),
        None => Err(io::Error::new(
            io::ErrorKind::TimedOut,
            format!("it did not finish within {} s", limit.as_secs()),
        )),
    }
}

/// Waits for a child to exit; `None` on timeout.
pub fn wait(child: &mut Child, limit: Duration) -> io::Result<Option<std::process::ExitStatus>> {
    let until = Instant::now() + limit;
    loop {
        match child.try_wait()? {
            Some(status) => return Ok(Some(status)),
            None if Instant::now() >= until => return Ok(None),
            None => thread::sleep(POLL_INTERVAL),
        }
    }
}

fn reader(stream: Option<impl Read + Send + 'static>) -> thread::JoinHandle<Vec<u8>> {
    thread::spawn(move || {
        let mut bytes = Vec::new();
        if let Some(mut stream) = stream {
            let _ = stream.read_to_end(&mut bytes);
        }
        bytes
    })
}
