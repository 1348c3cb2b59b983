//! The locally installed etcd programs, and one server as a process.

use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde::Deserialize as _;
use serde_json::Value;
use windlass_sim_common::processes::{find, tethered, unsupported};

/// Names a directory with `etcd`, `etcdctl` and, from 3.6, `etcdutl`, to use instead of `PATH`.
const DIRECTORY_VARIABLE: &str = "WINDLASS_ETCD_DIR";

/// A request waits at most for an election, even on a busy machine.
const ANSWERS_WITHIN: Duration = Duration::from_secs(10);

fn location(program: &str) -> String {
    let directory = std::env::var_os(DIRECTORY_VARIABLE).unwrap_or_default();
    Path::new(&directory).join(program).display().to_string()
}

/// Describes what this machine lacks to run real etcd; `None` if nothing.
pub fn missing() -> Option<String> {
    if let Some(why) = unsupported() {
        return Some(why);
    }
    let needed = [location("etcd"), location("etcdctl"), "setpriv".to_owned()];
    let program = needed.iter().find(|program| find(program).is_none())?;
    Some(format!(
        "the program {program} is missing: install the Debian packages etcd-server, etcd-client \
         and util-linux, or set {DIRECTORY_VARIABLE}"
    ))
}

/// A program without this machine's environment, whose variables etcd would take as flags.
pub(super) fn program(name: &str) -> io::Result<Command> {
    let mut command = tethered(&location(name))?;
    command.env_clear();
    Ok(command)
}

/// Sends a request to a server's HTTP API: a POST if it has a body.
pub(super) fn request(address: SocketAddr, path: &str, body: Option<&Value>) -> io::Result<Value> {
    let mut stream = TcpStream::connect_timeout(&address, ANSWERS_WITHIN)?;
    stream.set_read_timeout(Some(ANSWERS_WITHIN))?;
    let method = if body.is_some() { "POST" } else { "GET" };
    let body = body.map_or_default(Value::to_string);
    let length = body.len();
    let head = format!("{method} {path} HTTP/1.0\r\nHost: {address}\r\nContent-Length: {length}");
    stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes())?;
    // The peer port closes a connection only after 5 seconds, so this does not read to the end.
    let mut reply = BufReader::new(stream);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if reply.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    let answer = Value::deserialize(&mut serde_json::Deserializer::from_reader(reply))?;
    if head.split(' ').nth(1) == Some("200") {
        Ok(answer)
    } else {
        Err(io::Error::other(answer.to_string()))
    }
}

/// A running server; dropping it kills it.
#[derive(Debug)]
pub(super) struct EtcdProcess {
    child: Child,
    log: PathBuf,
    /// Keeps the thread alive that started the process. The kernel kills it when that thread ends.
    _parent: mpsc::Sender<()>,
}

impl EtcdProcess {
    pub(super) fn start(mut command: Command, log: PathBuf) -> io::Result<Self> {
        command.stdout(Stdio::null()).stderr(File::create(&log)?);
        let (started, child) = mpsc::channel();
        let (parent, dropped) = mpsc::channel::<()>();
        thread::Builder::new().spawn(move || {
            if started.send(command.spawn()).is_ok() {
                dropped.iter().for_each(drop);
            }
        })?;
        Ok(Self { child: child.recv().map_err(io::Error::other)??, log, _parent: parent })
    }

    /// The end of its log, if it has exited.
    pub(super) fn exit_message(&mut self) -> Option<String> {
        if matches!(self.child.try_wait(), Ok(None)) {
            return None;
        }
        let log = fs::read_to_string(&self.log).unwrap_or_else(|error| error.to_string());
        let lines: Vec<&str> = log.lines().collect();
        Some(lines[lines.len().saturating_sub(3)..].join("\n"))
    }
}

impl Drop for EtcdProcess {
    fn drop(&mut self) {
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            tracing::warn!(%error, "failed to stop etcd");
        }
    }
}
