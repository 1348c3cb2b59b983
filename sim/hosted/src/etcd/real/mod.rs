//! etcd as real processes on loopback addresses, without TLS.
//!
//! They run on wall-clock time. Each call blocks until the members have reacted, so the cluster's
//! clock may be paused.

mod network;
mod process;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use std::{io, thread};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use tempfile::TempDir;
use windlass_sim_common::containers::Output;
use windlass_sim_common::processes;
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

use super::backend::{EtcdAlarm, EtcdBackend, EtcdHealth, EtcdLaunch, KeyChange};
use super::command::{EtcdCommand, EtcdVerb, tool_error};
use super::objects::parse_peers;
use network::EtcdNetwork;
use process::{EtcdProcess, program, request};

pub use process::missing;

/// How long members may take to elect a leader or to exit.
const SETTLES_WITHIN: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// etcd changes its member list only after its peers have been connected for 5 seconds.
const CONNECTED_FOR: Duration = Duration::from_millis(5500);
/// An added member's id is a hash of its URL and the current second, and a removed id can't return.
const NEW_ID_AFTER: Duration = Duration::from_millis(1100);
/// etcd commits applied entries to its database file every 100 ms.
const COMMITTED_AFTER: Duration = Duration::from_millis(300);
/// The timeout of a command that cannot get an answer. The rest passes on the cluster's clock.
const FUTILE_TIMEOUT: &str = "--command-timeout=300ms";
const COMMAND_LIMIT: Duration = Duration::from_secs(90);
/// Fewer than `--max-txn-ops`.
const WRITES_PER_TRANSACTION: usize = 100;

#[derive(Debug)]
struct RealMember {
    process: EtcdProcess,
    health: EtcdHealth,
    /// Whether it has had a leader since it started. Until then it serves no client.
    serving: bool,
}

#[derive(Debug)]
pub(super) struct RealEtcd {
    version: EtcdVersion,
    members: BTreeMap<String, RealMember>,
    network: EtcdNetwork,
    logs: TempDir,
    /// Whether the members have reacted to the last change.
    settled: bool,
    /// When a member last became ready.
    connected: Instant,
    /// When a member was last added.
    added: Instant,
    /// When a key was last written.
    written: Instant,
}

impl RealEtcd {
    pub(super) fn new(namespace: &str) -> io::Result<Self> {
        if let Some(why) = missing() {
            return Err(io::Error::new(io::ErrorKind::NotFound, why));
        }
        let mut command = program("etcd")?;
        command.arg("--version");
        let printed = processes::run(command, COMMAND_LIMIT)?.stdout;
        let printed = String::from_utf8_lossy(&printed);
        let is_named = |v: &EtcdVersion| printed.contains(&format!("etcd Version: {}.", v.minor()));
        let version = EtcdVersion::ALL.into_iter().find(is_named);
        Ok(Self {
            version: version.ok_or_else(|| io::Error::other(format!("unsupported {printed}")))?,
            members: BTreeMap::new(),
            network: EtcdNetwork::claim(namespace)?,
            logs: tempfile::Builder::new().prefix("ws-etcd-").tempdir()?,
            settled: true,
            connected: Instant::now(),
            added: Instant::now(),
            written: Instant::now(),
        })
    }

    fn note_exits(&mut self) {
        for member in self.members.values_mut() {
            if !matches!(member.health, EtcdHealth::Exited(_))
                && let Some(message) = member.process.exit_message()
            {
                member.health = EtcdHealth::Exited(message);
                self.settled = false;
            }
        }
    }

    fn running(&self) -> Vec<String> {
        let all = self.members.iter();
        let running = all.filter(|(_, member)| !matches!(member.health, EtcdHealth::Exited(_)));
        running.map(|(name, _)| name.clone()).collect()
    }

    /// A running member's health; `None` while it starts, or a quorum is still possible.
    fn probe(&self, name: &str, running: usize) -> Option<EtcdHealth> {
        let list = request(self.network.peer(name), "/members", None).ok()?;
        let listed = list.as_array()?;
        let own = format!("http://{}", self.network.peer(name));
        if running <= listed.len() / 2 {
            return Some(EtcdHealth::Unready);
        }
        // It accepts clients' connections, but answers only after it has published its URLs.
        let is_own = |entry: &&Value| listed.len() == 1 || entry["peerURLs"][0] == own;
        listed.iter().find(is_own)?.get("clientURLs")?;
        let read = json!({ "key": STANDARD.encode("health") });
        let answer = request(self.network.client(name), "/v3/kv/range", Some(&read));
        answer.ok().map(|_| EtcdHealth::Ready)
    }

    /// Waits until every member is ready, has exited, or lacks the peers for a quorum.
    fn settle(&mut self) {
        let deadline = Instant::now() + SETTLES_WITHIN;
        self.note_exits();
        while !self.settled {
            self.settled = true;
            let running = self.running();
            for name in &running {
                let health = self.probe(name, running.len());
                self.settled &= health.is_some() || Instant::now() > deadline;
                let Some(member) = self.members.get_mut(name) else {
                    continue;
                };
                let health = health.unwrap_or(EtcdHealth::Unready);
                if health == EtcdHealth::Ready && member.health != health {
                    member.serving = true;
                    self.connected = Instant::now();
                }
                member.health = health;
            }
            if !self.settled {
                thread::sleep(POLL_INTERVAL);
            }
            self.note_exits();
        }
    }

    /// Whether no endpoint can answer.
    fn is_futile(&self, command: &EtcdCommand) -> bool {
        let is_local = [EtcdVerb::Status, EtcdVerb::HashKv, EtcdVerb::Save].contains(&command.verb)
            || (command.verb == EtcdVerb::MemberList && self.version == EtcdVersion::V3_4)
            || command.flag("consistency") == Some("s");
        let names = command.endpoints.iter().filter_map(|e| e.member.as_ref());
        let mut members = names.filter_map(|name| self.members.get(name));
        let answers = |member: &RealMember| match member.health {
            EtcdHealth::Ready => true,
            EtcdHealth::Unready => is_local && member.serving,
            EtcdHealth::Exited(_) => false,
        };
        !command.verb.is_offline() && !members.any(answers)
    }

    /// The command's arguments with local paths and addresses.
    fn arguments(&self, command: &EtcdCommand) -> io::Result<Vec<String>> {
        let mut words: Vec<String> = command.verb.words().map(str::to_owned).collect();
        for (flag, value) in &command.flags {
            let value = match flag.as_str() {
                "cacert" | "cert" | "key" | "endpoints" | "data-dir" => continue,
                "initial-cluster" => self.network.local_peers(&parse_peers(value))?,
                "initial-advertise-peer-urls" | "peer-urls" => {
                    self.network.local_peer_url(value)?
                }
                _ => value.clone(),
            };
            words.push(format!("--{flag}={value}"));
        }
        if !command.verb.is_offline() {
            let members = command.endpoints.iter().map(|e| e.member.as_deref().unwrap_or_default());
            let urls: Vec<String> =
                members.map(|m| format!("http://{}", self.network.client(m))).collect();
            words.push(format!("--endpoints={}", urls.join(",")));
        }
        if self.is_futile(command) {
            words.push(FUTILE_TIMEOUT.to_owned());
        }
        if let Some(data_dir) = &command.data_dir {
            data_dir.admit(0)?;
            words.push(format!("--data-dir={}", data_dir.local.display()));
        }
        words.push("--".to_owned());
        match &command.file {
            Some(file) if command.verb == EtcdVerb::Save && !file.mount.writable => {
                file.admit(0)?;
            }
            Some(file) => words.push(file.local.display().to_string()),
            None => words.extend(command.arguments.iter().cloned()),
        }
        Ok(words)
    }

    /// A tool's output with the paths and addresses that its caller used.
    fn show(&self, command: &EtcdCommand, bytes: &[u8]) -> Vec<u8> {
        let mut text = String::from_utf8_lossy(bytes).into_owned();
        for path in command.file.iter().chain(&command.data_dir) {
            text = text.replace(&path.local.display().to_string(), &path.shown);
        }
        let names_endpoints = command.verb != EtcdVerb::MemberList
            && command.verb != EtcdVerb::MemberAdd
            && command.verb != EtcdVerb::MemberRemove
            && !command.is_set("cluster");
        for endpoint in command.endpoints.iter().filter(|_| names_endpoints) {
            let address = self.network.client(endpoint.member.as_deref().unwrap_or_default());
            text = text.replace(&format!("http://{address}"), &endpoint.url);
        }
        self.network.show(text).into()
    }

    fn run_tool(&mut self, command: &EtcdCommand) -> io::Result<Output> {
        let changes_members = [EtcdVerb::MemberAdd, EtcdVerb::MemberRemove].contains(&command.verb);
        if changes_members {
            thread::sleep(CONNECTED_FOR.saturating_sub(self.connected.elapsed()));
        }
        if command.verb == EtcdVerb::MemberAdd {
            thread::sleep(NEW_ID_AFTER.saturating_sub(self.added.elapsed()));
        }
        let mut tool = program(&command.tool)?;
        tool.args(self.arguments(command)?).current_dir(self.logs.path());
        let output = processes::run(tool, COMMAND_LIMIT)?;
        self.settled &= !changes_members;
        if command.verb == EtcdVerb::MemberAdd {
            self.added = Instant::now();
        }
        if command.verb == EtcdVerb::Put {
            self.written = Instant::now();
        }
        Ok(Output {
            stdout: self.show(command, &output.stdout),
            stderr: self.show(command, &output.stderr),
            code: output.code,
        })
    }
}

impl EtcdBackend for RealEtcd {
    fn version(&self) -> Option<EtcdVersion> {
        Some(self.version)
    }

    fn start(&mut self, launch: EtcdLaunch) -> io::Result<()> {
        if launch.joins {
            // It asks one peer for the list, which must have its new id by then.
            self.settle();
        }
        let name = launch.member;
        self.members.remove(&name);
        let client = format!("http://{}", self.network.client(&name));
        let peer = format!("http://{}", self.network.peer(&name));
        let state = if launch.joins { "existing" } else { "new" };
        let mut command = program("etcd")?;
        command.arg("--data-dir").arg(launch.data_dir).args([
            format!("--name={name}"),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--initial-cluster={}", self.network.local_peers(&launch.peers)?),
            format!("--initial-cluster-state={state}"),
        ]);
        let member = RealMember {
            process: EtcdProcess::start(command, self.logs.path().join(&name))?,
            health: EtcdHealth::Unready,
            serving: false,
        };
        self.members.insert(name, member);
        self.settled = false;
        Ok(())
    }

    fn stop(&mut self, member: &str) -> io::Result<()> {
        self.flush()?;
        self.settled &= self.members.remove(member).is_none();
        Ok(())
    }

    fn health(&mut self, member: &str) -> EtcdHealth {
        self.settle();
        let member = self.members.get(member);
        member.map_or(EtcdHealth::Exited(String::new()), |m| m.health.clone())
    }

    fn run(&mut self, command: &EtcdCommand) -> (Output, Duration) {
        self.settle();
        let waited = command.timeout() * u32::from(self.is_futile(command));
        let output = self.run_tool(command);
        (output.unwrap_or_else(|error| tool_error(1, error)), waited)
    }

    fn write(&mut self, member: &str, changes: Vec<KeyChange>) -> io::Result<()> {
        // A transaction may change a key only once.
        let changes: BTreeMap<String, Option<String>> = changes.into_iter().collect();
        let operation = |(key, value): KeyChange| {
            let key = STANDARD.encode(key);
            match value {
                Some(value) => {
                    json!({ "requestPut": { "key": key, "value": STANDARD.encode(value) } })
                }
                None => json!({ "requestDeleteRange": { "key": key } }),
            }
        };
        let operations: Vec<Value> = changes.into_iter().map(operation).collect();
        for part in operations.chunks(WRITES_PER_TRANSACTION) {
            let transaction = json!({ "success": part });
            request(self.network.client(member), "/v3/kv/txn", Some(&transaction))?;
        }
        self.written = Instant::now();
        Ok(())
    }

    fn flush(&mut self) -> io::Result<()> {
        thread::sleep(COMMITTED_AFTER.saturating_sub(self.written.elapsed()));
        Ok(())
    }

    fn raise_alarm(&mut self, member: &str, alarm: EtcdAlarm) -> io::Result<()> {
        let address = self.network.client(member);
        let status = request(address, "/v3/maintenance/status", Some(&json!({})))?;
        let id = &status["header"]["member_id"];
        let alarm = json!({ "action": "ACTIVATE", "memberID": id, "alarm": alarm.name() });
        request(address, "/v3/maintenance/alarm", Some(&alarm)).map(drop)
    }
}
