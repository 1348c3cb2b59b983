//! The rows of modelled databases: logical switches and chassis, as clients write and read them.

use std::collections::BTreeSet;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Map, Value, json};
use uuid::Uuid;
use windlass_sim_common::containers::Output;

use super::RaftModel;
use super::server::{Data, ModelServer};
use crate::Database;
use crate::log_file::record;

/// An uncommitted write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Pending {
    index: usize,
    term: u64,
    since: DateTime<Utc>,
}

/// A client program and where it runs.
pub(super) struct OvsdbClient<'a> {
    pub(super) pod: &'a str,
    pub(super) tool: &'a str,
}

/// A client's request.
enum ClientOperation {
    Add(String, bool),
    Remove(String, bool),
    List,
}

/// How long a client waits for a leader that may have lost its followers.
const WAITS: TimeDelta = TimeDelta::seconds(30);

impl RaftModel {
    /// Runs `ovn-nbctl` or `ovn-sbctl`. Reads return immediately; writes wait for a majority.
    pub(super) fn transact(
        &mut self,
        client: &OvsdbClient<'_>,
        words: &[&str],
        since: Option<Pending>,
    ) -> CommandReply {
        let database =
            if client.tool == "ovn-nbctl" { Database::Northbound } else { Database::Southbound };
        if self.hangs(client.pod, database) {
            return CommandReply::Hangs;
        }
        let any_server = words.contains(&"--no-leader-only");
        let failed =
            |text: &str| CommandReply::Now(Output::failed(1, format!("{}: {text}\n", client.tool)));
        let lost = || failed(&format!("unix:{}: database connection failed ()", database.socket()));
        let Some(operation) = operation(database, words) else {
            return failed("unknown command; use --help for help");
        };
        let now = self.now;
        let outcome = self.on(database, |servers, net| {
            let server = servers.get(client.pod)?;
            if server.disk.left || (!any_server && server.leading().is_none()) {
                return None;
            }
            let rows = server.disk.rows(server.commit);
            if let Some(pending) = since {
                return Some(follow(server, pending, now));
            }
            let data = match evaluate(operation, &rows) {
                Ok(data) => data,
                Err(output) => return Some(CommandReply::Now(output)),
            };
            let leader = if server.leading().is_some() { Some(server.id()) } else { server.leader };
            let at = servers.iter().find(|(at, s)| {
                Some(s.id()) == leader && (*at == client.pod || net.reach(client.pod, at))
            });
            let Some(at) = at.filter(|(_, s)| s.leading().is_some()).map(|(at, _)| at.clone())
            else {
                return Some(CommandReply::Hangs);
            };
            let leader = servers.get_mut(&at)?;
            leader.append(data);
            Some(CommandReply::Later(Pending {
                index: leader.disk.log.len(),
                term: leader.disk.term,
                since: now,
            }))
        });
        match outcome {
            None => lost(),
            Some(CommandReply::Now(output)) if output.code != 0 => {
                failed(&String::from_utf8_lossy(&output.stderr))
            }
            Some(reply) => reply,
        }
    }

    /// Runs `ovsdb-client backup`.
    pub(super) fn back_up(&mut self, pod: &str, words: &[&str]) -> CommandReply {
        let words: Vec<&str> =
            words.iter().copied().filter(|word| !word.starts_with("--")).collect();
        let unknown = || {
            CommandReply::Now(Output::failed(
                1,
                "ovsdb-client: unknown command; use --help for help\n",
            ))
        };
        let ["backup", socket, schema] = words.as_slice() else {
            return unknown();
        };
        let database =
            Database::BOTH.into_iter().find(|d| socket.strip_prefix("unix:") == Some(d.socket()));
        let gone = format!(
            "ovsdb-client: failed to connect to \"{socket}\" (No such file or directory)\n"
        );
        let Some(database) = database else {
            return CommandReply::Now(Output::failed(1, gone));
        };
        if self.hangs(pod, database) {
            return CommandReply::Hangs;
        }
        let Some(server) = self.servers_of(database).get(pod) else {
            return CommandReply::Now(Output::failed(1, gone));
        };
        if server.disk.left || *schema != database.schema() {
            return CommandReply::Now(Output::failed(
                1,
                format!("ovsdb-client: server does not support database {schema}\n"),
            ));
        }
        CommandReply::Now(Output::success(backup(database, &server.disk.rows(server.commit))))
    }
}

/// A complete standalone database file: schema and rows.
fn backup(database: Database, rows: &BTreeSet<String>) -> String {
    let table = table(database);
    let columns = json!({ "name": { "type": "string" } });
    let schema = json!({
        "name": database.schema(),
        "version": "7.0.0",
        "tables": { table: { "columns": columns, "isRoot": true } },
    });
    let rows: Map<String, Value> =
        rows.iter().map(|row| (row_id(row).to_string(), json!({ "name": row }))).collect();
    format!(
        "{}{}",
        record("JSON", &schema),
        record("JSON", &json!({ table: rows, "_comment": "produced by \"ovsdb-client backup\"" }))
    )
}

fn table(database: Database) -> &'static str {
    match database {
        Database::Northbound => "Logical_Switch",
        Database::Southbound => "Chassis",
    }
}

fn row_id(row: &str) -> Uuid {
    let mut bytes = [0; 16];
    bytes.copy_from_slice(&blake3::hash(row.as_bytes()).as_bytes()[..16]);
    uuid::Builder::from_random_bytes(bytes).into_uuid()
}

fn operation(database: Database, words: &[&str]) -> Option<ClientOperation> {
    let lenient = words.iter().any(|word| matches!(*word, "--may-exist" | "--if-exists"));
    let plain: Vec<&str> = words.iter().copied().filter(|word| !word.starts_with("--")).collect();
    Some(match (database, plain.as_slice()) {
        (Database::Northbound, ["ls-add", name])
        | (Database::Southbound, ["chassis-add", name, _, _]) => {
            ClientOperation::Add((*name).to_owned(), lenient)
        }
        (Database::Northbound, ["ls-del", name])
        | (Database::Southbound, ["chassis-del", name]) => {
            ClientOperation::Remove((*name).to_owned(), lenient)
        }
        (Database::Northbound, ["ls-list"]) | (Database::Southbound, ["show"]) => {
            ClientOperation::List
        }
        _ => return None,
    })
}

/// The data to write, or else the client's final output.
fn evaluate(operation: ClientOperation, rows: &BTreeSet<String>) -> Result<Data, Output> {
    let refused = |lenient: bool, text: String| {
        if lenient { Output::default() } else { Output::failed(1, text) }
    };
    match operation {
        ClientOperation::Add(name, lenient) if rows.contains(&name) => {
            Err(refused(lenient, format!("{name}: a switch with this name already exists")))
        }
        ClientOperation::Add(name, _) => Ok(Data::Add(name)),
        ClientOperation::Remove(name, lenient) if !rows.contains(&name) => {
            Err(refused(lenient, format!("{name}: switch name not found")))
        }
        ClientOperation::Remove(name, _) => Ok(Data::Remove(name)),
        ClientOperation::List => {
            let lines = rows
                .iter()
                .flat_map(|row| [row_id(row).to_string(), " (".into(), row.clone(), ")\n".into()]);
            Err(Output::success(lines.collect::<String>()))
        }
    }
}

/// The state of a write on the client's server.
fn follow(server: &ModelServer, pending: Pending, now: DateTime<Utc>) -> CommandReply {
    let entry = server.disk.log.get(pending.index - 1);
    if server.commit >= pending.index {
        return match entry {
            Some(entry) if entry.term == pending.term => CommandReply::Now(Output::default()),
            _ => CommandReply::Now(Output::failed(1, "transaction error: not leader")),
        };
    }
    if now - pending.since > WAITS { CommandReply::Hangs } else { CommandReply::Later(pending) }
}

/// The state of a command.
pub(super) enum CommandReply {
    /// Finished.
    Now(Output),
    /// Gets no response.
    Hangs,
    /// Waiting for consensus.
    Later(Pending),
}
