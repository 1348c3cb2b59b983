//! The locally installed Open vSwitch and OVN programs.

use std::ffi::OsStr;
use std::io::{self, Read};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use super::super::backend::Database;
use crate::containers::Output;

/// All required programs. `setpriv` ensures that no process outlives the thread that started it.
const NEEDED: [&str; 8] = [
    "ovsdb-server",
    "ovsdb-tool",
    "ovsdb-client",
    "ovn-appctl",
    "ovs-appctl",
    "ovn-nbctl",
    "ovn-sbctl",
    "setpriv",
];

/// Searched after `PATH`, which lacks server binaries for ordinary users.
const MORE_PLACES: [&str; 2] = ["/usr/sbin", "/usr/local/sbin"];

/// Poll interval for process exit.
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Describes what this machine lacks to run real Raft servers; `None` if nothing.
pub fn missing() -> Option<String> {
    let program = NEEDED
        .iter()
        .find(|name| find(name).is_none())
        .map(|name| format!("the program {name}"));
    let schema = || {
        let schema = Database::BOTH
            .map(schema)
            .into_iter()
            .find(|path| !path.is_file())?;
        Some(format!("the file {}", schema.display()))
    };
    let what = program.or_else(schema)?;
    Some(format!(
        "{what} is missing: install the Debian packages ovn-central and util-linux (apt-get \
         install ovn-central util-linux)"
    ))
}

pub(crate) fn find(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let places = std::env::split_paths(&path).chain(MORE_PLACES.iter().map(PathBuf::from));
    places
        .map(|place| place.join(name))
        .find(|file| file.is_file())
}

/// A database's schema from the OVN package.
pub(super) fn schema(database: Database) -> PathBuf {
    Path::new("/usr/share/ovn").join(match database {
        Database::Northbound => "ovn-nb.ovsschema",
        Database::Southbound => "ovn-sb.ovsschema",
    })
}

/// A command that is killed when its parent thread exits, however this process ends.
pub(crate) fn tethered(program: &str) -> io::Result<Command> {
    let find = |name: &str| {
        find(name).ok_or_else(|| {
            io::Error::new(io::ErrorKind::NotFound, format!("{name} is not installed"))
        })
    };
    let mut command = Command::new(find("setpriv")?);
    command
        .args(["--pdeathsig", "KILL", "--"])
        .arg(find(program)?)
        .stdin(Stdio::null());
    Ok(command)
}

/// Runs a program to completion, killing it on timeout.
///
/// # Errors
/// If it can't be started or was killed.
pub(crate) fn run(mut command: Command, limit: Duration) -> io::Result<Output> {
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()?;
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
pub(super) fn wait(
    child: &mut Child,
    limit: Duration,
) -> io::Result<Option<std::process::ExitStatus>> {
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

/// Runs `ovsdb-tool`, which works on files and needs no server.
///
/// # Errors
/// Returns the tool's error output.
pub(super) fn ovsdb_tool(words: &[&OsStr]) -> io::Result<String> {
    const LIMIT: Duration = Duration::from_secs(20);
    let mut command = tethered("ovsdb-tool")?;
    command.args(["-vconsole:off", "-vsyslog:off"]).args(words);
    let output = run(command, LIMIT)?;
    let printed = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.code == 0 {
        Ok(printed(&output.stdout))
    } else {
        Err(io::Error::other(printed(&output.stderr)))
    }
}
