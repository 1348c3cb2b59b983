//! One database server, as a process.

use std::fs::File;
use std::io;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::process::{Child, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use windlass_sim_common::processes;

use super::ContainerEnv;
use super::rpc::{self, ControlReply};
use crate::backend::Database;

/// A server exits promptly on request, unless suspended.
const ENDS_WITHIN: Duration = Duration::from_secs(2);

/// A running server responds in a millisecond, or tens on a busy machine.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// A running server; dropping it kills it.
#[derive(Debug)]
pub(super) struct OvsdbProcess {
    pub(super) database: Database,
    child: Child,
    control: PathBuf,
    log: PathBuf,
}

/// A server's health.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum ProcessHealth {
    /// A member with a known leader, and the number of servers it lists.
    Member(usize),
    /// Joining, leaving or without a leader, all of which the probe lets pass.
    Unconnected,
    /// Running, but the probe fails.
    Unwell(String),
    /// Unresponsive.
    Silent(String),
    /// The process exited.
    Dead(String),
}

impl OvsdbProcess {
    /// Starts a server on its file, which must exist.
    pub(super) fn start(
        database: Database,
        address: Ipv4Addr,
        place: &ContainerEnv,
    ) -> io::Result<Self> {
        let named = |ending: &str| place.run.join(format!("{}.{ending}", database.stem()));
        let control = named("ctl");
        let log = named("out");
        let mut command = processes::tethered("ovsdb-server")?;
        command.args(["-vconsole:emer", "-vsyslog:off", "-vfile:info"]);
        command.arg(option("--log-file", &named("log").display()));
        command.arg(format!("--remote=ptcp:{}:[{address}]", database.client_port()));
        command.arg(option("--remote", &format_args!("punix:{}", named("sock").display())));
        command
            .arg(option("--unixctl", &control.display()))
            .arg(option("--pidfile", &named("pid").display()));
        command.arg(place.file(database));
        let out = File::create(&log)?;
        let child = command.stdout(Stdio::null()).stderr(out).spawn()?;
        Ok(Self { database, child, control, log })
    }

    /// Its self-reported health.
    pub(super) fn condition(&mut self) -> ProcessHealth {
        match self.child.try_wait() {
            Ok(None) => {}
            Ok(Some(status)) => return ProcessHealth::Dead(self.last_output(&status.to_string())),
            Err(error) => return ProcessHealth::Dead(error.to_string()),
        }
        match rpc::command(&self.control, "cluster/status", self.database.schema(), ANSWERS_WITHIN)
        {
            Ok(ControlReply::Yes(status)) => parse_health(&status),
            Ok(ControlReply::No(words)) => ProcessHealth::Unwell(words),
            Err(error) => ProcessHealth::Silent(error.to_string()),
        }
    }

    fn last_output(&self, status: &str) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        log.lines().rfind(|line| !line.is_empty()).unwrap_or(status).to_owned()
    }

    /// Sends a signal. The process has not been reaped, so its PID is still valid.
    pub(super) fn signal(&mut self, signal: Signal) {
        let alive = matches!(self.child.try_wait(), Ok(None));
        let pid = i32::try_from(self.child.id()).ok().and_then(Pid::from_raw).filter(|_| alive);
        if let Some(pid) = pid {
            let _ = kill_process(pid, signal);
        }
    }

    /// Stops it gracefully, or kills it if that fails.
    pub(super) fn end(mut self) {
        self.signal(Signal::TERM);
        let _ = processes::wait(&mut self.child, ENDS_WITHIN);
    }
}

impl Drop for OvsdbProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Judges a status as Kube-OVN's probe does.
fn parse_health(status: &str) -> ProcessHealth {
    let line = |key: &str| {
        status.lines().find_map(|line| line.strip_prefix(key)).unwrap_or("not reported").trim()
    };
    let servers = status
        .lines()
        .skip_while(|line| *line != "Servers:")
        .skip(1)
        .filter(|line| !line.trim().is_empty())
        .count();
    let state = line("Status:");
    if state.contains("failed") || (state.contains("disconnected") && line("Role:") == "candidate")
    {
        ProcessHealth::Unwell(state.to_owned())
    } else if state == "cluster member" && line("Leader:") != "unknown" {
        ProcessHealth::Member(servers)
    } else {
        ProcessHealth::Unconnected
    }
}

fn option(name: &str, value: &dyn std::fmt::Display) -> String {
    format!("{name}={value}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_probe_fails_only_for_a_failed_server_or_a_disconnected_candidate() {
        let disconnected = "disconnected from the cluster (election timeout)";
        for (state, role, fails) in [
            ("joining cluster", "follower", false),
            ("cluster member", "candidate", false),
            (disconnected, "follower", false),
            (disconnected, "candidate", true),
            ("failed", "follower", true),
        ] {
            let health = parse_health(&format!("Status: {state}\nRole: {role}\nLeader: unknown\n"));
            assert_eq!(health != ProcessHealth::Unconnected, fails, "{state} {role}");
        }
    }
}
