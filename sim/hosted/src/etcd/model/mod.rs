//! A model of etcd with data. Each member has its own log, member list and keys.

mod database;
mod disk;
mod raft;
mod requests;
mod snapshot;

use std::io;
use std::time::Duration;

use serde_json::{Value, json};
use windlass_sim_common::clock::SimClock;
use windlass_sim_common::containers::Output;
use windlass_sim_common::world::shape::hosted_etcd::EtcdVersion;

use super::backend::{EtcdAlarm, EtcdBackend, EtcdHealth, EtcdLaunch, KeyChange};
use super::command::{BAD_ARGUMENTS, EtcdCommand, EtcdEndpoint, EtcdVerb, tool_error};
use super::objects::member_at;
use disk::RaftProposal;
use raft::{EtcdRaft, ModelMember, TIMEOUT};
use requests::Printed;

/// The revisions and log entries of the weeks before the simulation.
const EARLIER_WRITES: u64 = 1_800_000;

#[derive(Debug)]
pub(super) struct EtcdModel {
    clock: SimClock,
    raft: EtcdRaft,
}

impl EtcdModel {
    pub(super) fn new(namespace: &str, clock: SimClock) -> Self {
        let raft = EtcdRaft { namespace: namespace.to_owned(), ..EtcdRaft::default() };
        Self { clock, raft }
    }

    fn server(&self, endpoint: &EtcdEndpoint) -> Result<&ModelMember, String> {
        let name = endpoint.member.as_ref();
        let server = name.and_then(|name| self.raft.servers.get(name));
        server.filter(|s| s.serving).ok_or_else(|| TIMEOUT.to_owned())
    }

    /// The first endpoint that answers.
    fn any_member<'a>(&self, command: &'a EtcdCommand) -> Result<&'a str, Output> {
        let mut endpoints = command.endpoints.iter();
        let found = endpoints.find(|endpoint| self.server(endpoint).is_ok());
        let name = found.and_then(|endpoint| endpoint.member.as_deref());
        name.ok_or_else(|| tool_error(1, TIMEOUT))
    }

    fn endpoints(&self, command: &EtcdCommand) -> Result<Vec<EtcdEndpoint>, Output> {
        if !command.is_set("cluster") {
            return Ok(command.endpoints.clone());
        }
        let name = self.any_member(command).ok();
        let server = name.map(|name| &self.raft.servers[name]);
        let server = server.filter(|server| server.member_list(command).is_ok());
        let server = server.ok_or_else(|| {
            let why = "failed to fetch endpoints from etcd cluster member list";
            tool_error(1, format!("{why}: {TIMEOUT}"))
        })?;
        let urls = server.disk.peers.values().flat_map(|peer| &peer.client_url);
        let endpoint = |url: &String| EtcdEndpoint {
            url: url.clone(),
            member: member_at(url, &self.raft.namespace).map(str::to_owned),
        };
        Ok(urls.map(endpoint).collect())
    }

    /// The `endpoint` commands print the answers that they got, and fail if one is missing.
    fn each_endpoint(&self, command: &EtcdCommand) -> Result<Output, Output> {
        let revision = command.number("rev")?;
        let is_json = command.flag("write-out") == Some("json");
        let mut answers = vec![];
        let mut rows = String::new();
        let mut errors = vec![];
        let mut last = None;
        for endpoint in self.endpoints(command)? {
            let url = &endpoint.url;
            let server = self.server(&endpoint);
            let (subject, answer) = if command.verb == EtcdVerb::Status {
                ("status", server.map(|server| server.status(url)))
            } else if command.verb == EtcdVerb::HashKv {
                ("hash", server.and_then(|server| server.hash(url, revision)))
            } else {
                ("health", server.and_then(|server| server.health(url)))
            };
            match answer {
                Ok((answer, row)) => {
                    answers.push(answer);
                    rows.push_str(&row);
                }
                Err(why) if command.verb == EtcdVerb::Health => {
                    if !is_json {
                        errors.push(format!(
                            "{url} is unhealthy: failed to commit proposal: {why}\n"
                        ));
                    }
                    answers.push(
                        json!({ "endpoint": url, "health": false, "took": "5s", "error": why }),
                    );
                    last = Some("unhealthy cluster".to_owned());
                }
                Err(why) => {
                    errors.push(format!("Failed to get the {subject} of endpoint {url} ({why})\n"));
                    last = Some(why);
                }
            }
        }
        let mut output = print(command, (Value::from(answers), rows));
        output.code = i32::from(last.is_some());
        let last = last.filter(|_| command.verb != EtcdVerb::Status);
        errors.extend(last.map(|why| format!("Error: {why}\n")));
        output.stderr = errors.concat().into();
        Ok(output)
    }

    fn save(&self, command: &EtcdCommand) -> Result<Output, Output> {
        let failed = |why: String| tool_error(snapshot::INTERRUPTED, why);
        let ([endpoint], Some(path)) = (command.endpoints.as_slice(), &command.file) else {
            let urls: Vec<&str> = command.endpoints.iter().map(|e| e.url.as_str()).collect();
            return Err(failed(format!(
                "snapshot must be requested to one selected node, not multiple [{}]",
                urls.join(" ")
            )));
        };
        let server = self.server(endpoint).map_err(failed)?;
        Ok(snapshot::save(&server.disk.database, path, server.version))
    }

    fn request(&mut self, command: &EtcdCommand) -> Result<Output, Output> {
        let first = command.argument(0);
        let name = self.any_member(command);
        let answer: Printed = match command.verb {
            EtcdVerb::Version | EtcdVerb::Inspect | EtcdVerb::Restore => return offline(command),
            EtcdVerb::Status | EtcdVerb::Health | EtcdVerb::HashKv => {
                return self.each_endpoint(command);
            }
            EtcdVerb::Save => return self.save(command),
            EtcdVerb::MemberList => self.raft.servers[name?].member_list(command),
            EtcdVerb::AlarmList => self.raft.servers[name?].alarms(),
            EtcdVerb::AlarmDisarm => self.raft.disarm(name?),
            EtcdVerb::Get => self.raft.servers[name?].get(command, command.number("limit")?),
            EtcdVerb::Put => self.raft.put(name?, first, command.argument(1)),
            EtcdVerb::MemberAdd => {
                let missing = || tool_error(BAD_ARGUMENTS, "member peer urls not provided");
                let url = command.flag("peer-urls").ok_or_else(missing)?;
                let now = self.clock.now().timestamp();
                self.raft.add_member(name?, url, now)
            }
            EtcdVerb::MemberRemove => {
                let id = u64::from_str_radix(first, 16).map_err(|error| {
                    let why = format!("bad member ID arg ({error}), expecting ID in Hex");
                    tool_error(BAD_ARGUMENTS, why)
                })?;
                self.raft.remove_member(name?, id)
            }
        };
        Ok(print(command, answer.map_err(|why| tool_error(1, why))?))
    }
}

fn print(command: &EtcdCommand, (json, simple): (Value, String)) -> Output {
    match command.flag("write-out") {
        Some("json") => Output::success(format!("{json}\n")),
        None | Some("simple") => Output::success(simple),
        Some(other) => Output::failed(126, format!("the format {other} is not simulated\n")),
    }
}

fn offline(command: &EtcdCommand) -> Result<Output, Output> {
    let EtcdCommand { tool, version, .. } = command;
    let (subcommand, result) = match (&command.file, &command.data_dir) {
        (Some(file), Some(data_dir)) => ("restore", snapshot::restore(command, file, data_dir)),
        (Some(file), None) => ("status", snapshot::status(command, file)),
        (None, _) => {
            let release = version.release();
            let minor = version.minor();
            let text = format!("{tool} version: {release}\nAPI version: {minor}\n");
            return Ok(Output::success(text));
        }
    };
    if *version != EtcdVersion::V3_5 {
        return result;
    }
    let mut output = result.unwrap_or_else(|failed| failed);
    let warning = format!("Deprecated: Use `etcdutl snapshot {subcommand}` instead.\n\n");
    output.stderr.splice(..0, warning.bytes());
    Ok(output)
}

impl EtcdBackend for EtcdModel {
    fn start(&mut self, launch: EtcdLaunch) -> io::Result<()> {
        self.raft.start(launch)
    }

    fn stop(&mut self, member: &str) -> io::Result<()> {
        self.raft.stop(member)
    }

    fn health(&mut self, member: &str) -> EtcdHealth {
        match self.raft.servers.get(member) {
            Some(server) if server.leader.is_some() => EtcdHealth::Ready,
            Some(_) => EtcdHealth::Unready,
            None => EtcdHealth::Exited(self.raft.exits.get(member).cloned().unwrap_or_default()),
        }
    }

    fn run(&mut self, command: &EtcdCommand) -> (Output, Duration) {
        let output = self.request(command).unwrap_or_else(|failed| failed);
        let mentions = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(TIMEOUT);
        let timed_out = output.code != 0 && (mentions(&output.stderr) || mentions(&output.stdout));
        (output, command.timeout() * u32::from(timed_out))
    }

    fn write(&mut self, member: &str, changes: Vec<KeyChange>) -> io::Result<()> {
        let proposals = changes.into_iter();
        let proposals = proposals.map(|(key, value)| RaftProposal::Set(key, value));
        self.raft.propose(member, proposals).map_err(io::Error::other)
    }

    fn raise_alarm(&mut self, member: &str, alarm: EtcdAlarm) -> io::Result<()> {
        let server = self.raft.servers.get(member);
        let alarm = server.map(|server| RaftProposal::Alarm(server.disk.id, alarm));
        self.raft.propose(member, alarm).map_err(io::Error::other)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.raft.servers.values_mut().try_for_each(ModelMember::flush)
    }

    fn age(&mut self, database_bytes: u64) {
        for server in self.raft.servers.values_mut() {
            server.disk.truncate_log(EARLIER_WRITES);
            server.disk.database.bump_and_compact(EARLIER_WRITES);
            server.disk.database.weight = database_bytes;
        }
    }
}
