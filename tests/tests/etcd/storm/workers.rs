//! The machines that share the journal: three with `windlass serve`, and a person's.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::process::Signal;
use serde_json::Value;
use windlass_tests::command::isolated;
use windlass_tests::etcd::{EtcdProxy, journal_at};
use windlass_tests::served::Daemon;

use super::clusters::{WorkerPids, kubeconfig};
use super::stale::PREFIX;
use super::tally::StormTally;

/// No command may wait this long, whatever happens to etcd and the workers.
const COMMAND_SECONDS: &str = "120";

/// A home directory of its own.
pub(super) struct StormMachine {
    home: PathBuf,
    kubeconfig: PathBuf,
    journal: String,
}

pub(super) struct StormWorker {
    machine: StormMachine,
    process: Option<Daemon>,
    pids: WorkerPids,
    /// Its own way to each member.
    links: Vec<EtcdProxy>,
}

impl StormMachine {
    pub(super) fn new(dir: &Path, name: &str, journal: &str) -> Self {
        let home = dir.join(name);
        std::fs::create_dir(&home).unwrap();
        Self { home, kubeconfig: kubeconfig(dir), journal: journal.to_owned() }
    }

    /// Its stdout; or its exit status and all that it printed.
    pub(super) fn run(&self, args: &[&str]) -> Result<String, String> {
        let mut command = self.command(Path::new("timeout"));
        command.arg(COMMAND_SECONDS).arg(windlass_tests::windlass());
        let output = command.args(args).output().expect("the binary runs");
        assert_ne!(output.status.code(), Some(124), "{args:?} hangs");
        let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() {
            return Ok(stdout);
        }
        let stderr = String::from_utf8_lossy(&output.stderr);
        Err(format!("{args:?}: {}: {stderr}{stdout}", output.status))
    }

    pub(super) fn json(&self, args: &[&str]) -> Result<Value, String> {
        let printed = self.run(&[&["-o", "json"], args].concat())?;
        Ok(serde_json::from_str(&printed).expect("it prints JSON"))
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.home.join(name)
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = isolated(program, &self.home);
        command
            .env("KUBECONFIG", &self.kubeconfig)
            .env("WINDLASS_JOURNAL", &self.journal)
            .current_dir(&self.home);
        command
    }
}

impl StormWorker {
    pub(super) fn new(dir: &Path, name: &str, members: &[SocketAddr], pids: &WorkerPids) -> Self {
        let links: Vec<EtcdProxy> = members.iter().copied().map(EtcdProxy::to).collect();
        let addresses: Vec<SocketAddr> = links.iter().map(EtcdProxy::address).collect();
        let mut worker = Self {
            machine: StormMachine::new(dir, name, &journal_at(&addresses, PREFIX)),
            links,
            process: None,
            pids: pids.clone(),
        };
        worker.start();
        worker
    }

    pub(super) fn start(&mut self) {
        let mut command = self.machine.command(windlass_tests::windlass());
        command.args(["serve", "--listen", "127.0.0.1:0"]);
        // A connection that comes in the meantime waits for the list.
        let mut pids = self.pids.lock();
        let process = Daemon::spawn(command, &self.machine.path("serve"));
        pids.insert(process.pid());
        self.process = Some(process);
    }

    pub(super) fn await_serving(&mut self) {
        let process = self.process.as_mut().expect("it runs");
        process.await_line("://").expect("it serves");
    }

    pub(super) fn kill(&mut self) {
        let process = self.process.take().expect("it runs");
        self.pids.lock().remove(&process.pid());
    }

    pub(super) fn signal(&self, signal: Signal) {
        self.process.as_ref().expect("it runs").signal(signal);
    }

    /// From etcd alone: it still reaches its clusters.
    pub(super) fn set_cut(&self, is_cut: bool) {
        self.links.iter().for_each(|link| link.set_stalled(is_cut));
    }

    pub(super) fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Daemon::pid)
    }

    /// Starts it again if it has ended, as systemd would. It may refuse to start while etcd has no
    /// quorum, and ends if it lost a claim during a long wait. It must outlast everything else.
    pub(super) fn revive(&mut self, tally: &mut StormTally) {
        let Some(process) = &mut self.process else {
            return;
        };
        if !process.has_ended() {
            return;
        }
        let printed = std::fs::read_to_string(self.machine.path("serve.out")).unwrap();
        let log = process.log();
        let last: Vec<&str> = log.lines().rev().take(3).collect();
        if last.concat().contains("so long that it lost a claim") {
            tally.add("exits after a long wait", 1);
        } else if printed.contains("://") {
            tally.find(format!("worker {} ended: {last:?}", process.pid()));
        } else {
            tally.add("refused starts", 1);
        }
        self.kill();
        self.start();
    }
}
