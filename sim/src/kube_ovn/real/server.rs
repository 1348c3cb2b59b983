//! One database server, as a process.

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::super::backend::OvnDb;
use super::rpc::{self, ControlReply};
use super::{ContainerEnv, tools};

/// A server that is asked to end does so at once, unless it is suspended.
const ENDS_WITHIN: Duration = Duration::from_secs(2);

/// A server that runs answers in a millisecond, on a busy machine in some tens.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// A running server; dropping it kills it.
#[derive(Debug)]
pub(super) struct OvsdbProcess {
    pub(super) database: OvnDb,
    child: Child,
    control: PathBuf,
    reported: PathBuf,
}

/// How a server is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ProcessHealth {
    /// A member that knows a leader; with how many servers it lists.
    Member(usize),
    /// It runs and is not that.
    Unwell(String),
    /// It does not answer.
    Silent(String),
    /// Its process has ended.
    Dead(String),
}

impl OvsdbProcess {
    /// Starts a server on its file, which must be there.
    pub(super) fn start(database: OvnDb, address: Ipv4Addr, place: &ContainerEnv) -> io::Result<Self> {
        let named = |ending: &str| place.run.join(format!("{}.{ending}", database.stem()));
        let (control, reported) = (named("ctl"), named("out"));
        let mut command = tools::tethered("ovsdb-server")?;
        command.args(["-vconsole:emer", "-vsyslog:off", "-vfile:info"]);
        command.arg(option("--log-file", &named("log").display()));
        command.arg(format!("--remote=ptcp:{}:[{address}]", database.client_port()));
        command.arg(option("--remote", &format_args!("punix:{}", named("sock").display())));
        command.arg(option("--unixctl", &control.display())).arg(option("--pidfile", &named("pid").display()));
        command.arg(place.file(database));
        let out = File::create(&reported)?;
        let child = command.stdout(Stdio::null()).stderr(out).spawn()?;
        Ok(Self { database, child, control, reported })
    }

    /// How it is, by its own words.
    pub(super) fn condition(&mut self) -> ProcessHealth {
        match self.child.try_wait() {
            Ok(None) => {}
            Ok(Some(status)) => return ProcessHealth::Dead(self.last_output(&status.to_string())),
            Err(error) => return ProcessHealth::Dead(error.to_string()),
        }
        match rpc::command(&self.control, ("cluster/status", self.database.schema()), ANSWERS_WITHIN) {
            Ok(ControlReply::Yes(status)) => parse_health(&status),
            Ok(ControlReply::No(words)) => ProcessHealth::Unwell(words),
            Err(error) => ProcessHealth::Silent(error.to_string()),
        }
    }

    fn last_output(&self, status: &str) -> String {
        let reported = std::fs::read_to_string(&self.reported).unwrap_or_default();
        reported.lines().rfind(|line| !line.is_empty()).unwrap_or(status).to_owned()
    }

    /// Sends it a signal; it has not been waited for, so its number is its own.
    pub(super) fn signal(&mut self, signal: Signal) {
        let alive = matches!(self.child.try_wait(), Ok(None));
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw).filter(|_| alive);
        if let Some(pid) = pid {
            let _ = kill_process(pid, signal);
        }
    }

    /// Asks it to end, and kills it if it does not.
    pub(super) fn end(mut self) {
        self.signal(Signal::TERM);
        let _ = tools::wait(&mut self.child, ENDS_WITHIN);
    }
}

impl Drop for OvsdbProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A status is read for people here, not for decisions: whoever decides has a parser of its own.
fn parse_health(status: &str) -> ProcessHealth {
    let line = |key: &str| status.lines().find_map(|line| line.strip_prefix(key)).unwrap_or("not reported").trim();
    let servers = status.lines().skip_while(|line| *line != "Servers:").skip(1).filter(|line| !line.trim().is_empty()).count();
    match (line("Status:"), line("Leader:")) {
        ("cluster member", "unknown") => ProcessHealth::Unwell("no leader is known".to_owned()),
        ("cluster member", _) => ProcessHealth::Member(servers),
        (other, _) => ProcessHealth::Unwell(other.to_owned()),
    }
}

fn option(name: &str, value: &dyn std::fmt::Display) -> String {
    format!("{name}={value}")
}
