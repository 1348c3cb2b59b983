//! The control sockets of modelled servers, and their `ovn-appctl` commands.

use chrono::TimeDelta;
use windlass_sim_common::containers::Output;

use super::RaftModel;
use super::data::{CommandReply, OvsdbClient, Pending};
use super::raft::{begin_removal, leave, mark};
use super::server::{Data, ModelServer};
use super::status::{short, status};
use crate::Database;

/// A server's response or error text.
type AppctlResult = Result<String, String>;

impl RaftModel {
    /// Runs or resumes a command in a pod; `None` if the command or pod does not exist.
    pub(super) fn command(
        &mut self,
        pod: &str,
        words: &[String],
        since: Option<Pending>,
    ) -> Option<CommandReply> {
        self.pods.get(pod)?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        match words.split_first()? {
            (tool @ &("ovn-appctl" | "ovs-appctl"), rest) => Some(self.control(pod, tool, rest)),
            (tool @ &("ovn-nbctl" | "ovn-sbctl"), rest) => {
                Some(self.transact(&OvsdbClient { pod, tool }, rest, since))
            }
            (&"ovsdb-client", rest) => Some(self.back_up(pod, rest)),
            _ => None,
        }
    }

    /// Whether a server has stopped reading its sockets.
    pub(super) fn hangs(&self, pod: &str, database: Database) -> bool {
        self.suspended.contains(pod) || self.hung.contains(&(pod.to_owned(), database))
    }

    fn control(&mut self, pod: &str, tool: &str, words: &[&str]) -> CommandReply {
        let (target, words) = match words {
            ["-t" | "--target", target, rest @ ..] => (*target, rest),
            [first, rest @ ..] => (first.strip_prefix("--target=").unwrap_or_default(), rest),
            [] => ("", words),
        };
        let unreachable =
            format!("{tool}: cannot connect to \"{target}\" (No such file or directory)\n");
        let database = Database::BOTH.into_iter().find(|database| database.control() == target);
        let Some(database) =
            database.filter(|database| self.servers_of(*database).contains_key(pod))
        else {
            return CommandReply::Now(Output::failed(1, unreachable));
        };
        if self.hangs(pod, database) {
            return CommandReply::Hangs;
        }
        CommandReply::Now(match self.ask(pod, database, words) {
            Ok(text) => Output::success(text),
            Err(text) => {
                Output::failed(2, format!("{text}\n{tool}: {target}: server returned an error\n"))
            }
        })
    }

    fn ask(&mut self, pod: &str, database: Database, words: &[&str]) -> AppctlResult {
        let now = self.now;
        let invalid = || "command has wrong number of arguments".to_owned();
        let (command, arguments) = words.split_first().ok_or_else(invalid)?;
        let (schema, arguments) = arguments.split_first().ok_or_else(invalid)?;
        let server = self
            .servers_of(database)
            .get_mut(pod)
            .filter(|s| !s.disk.left && *schema == database.schema());
        let unknown = || Err("unknown cluster".to_owned());
        match (*command, server, arguments) {
            ("ovsdb-server/get-db-storage-status", Some(_), []) => Ok("status: ok\n".to_owned()),
            ("ovsdb-server/get-db-storage-status", None, []) => {
                Err("Failed to find the database.".to_owned())
            }
            ("cluster/status", Some(server), []) => Ok(status(server, database, now)),
            ("cluster/sid", Some(server), []) => Ok(format!("{}\n", server.id())),
            ("cluster/cid", Some(server), []) => match server.disk.cluster {
                Some(cluster) => Ok(format!("{cluster}\n")),
                None => Err("unknown cluster".to_owned()),
            },
            ("cluster/kick", Some(_), [name]) => self.kick(pod, database, name),
            ("cluster/leave", Some(_), []) => self.leave(pod, database),
            ("cluster/change-election-timer", Some(server), [millis]) => {
                change_timer(server, millis)
            }
            (
                "cluster/status" | "cluster/sid" | "cluster/cid" | "cluster/kick" | "cluster/leave",
                None,
                _,
            ) => unknown(),
            (other, ..) => Err(format!(
                "\"{other}\" is not a valid command (use \"list-commands\" to see a list of valid \
                 commands)"
            )),
        }
    }

    /// Kicks the best match for a name, however poor. The last remaining server always matches
    /// itself.
    fn kick(&mut self, pod: &str, database: Database, name: &str) -> AppctlResult {
        let Some(server) = self.servers_of(database).get(pod) else {
            return Err("unknown cluster".to_owned());
        };
        let scores =
            server.disk.config().into_iter().map(|(id, address)| (score(id, &address, name), id));
        let mut scores: Vec<(usize, uuid::Uuid)> = scores.collect();
        scores.sort_unstable_by(|one, other| other.cmp(one));
        let found = match scores.as_slice() {
            [] => None,
            [(best, _), (second, _), ..] if best == second => None,
            [(_, id), ..] => Some(*id),
        };
        let Some(id) = found else {
            return Err("unknown server".to_owned());
        };
        if id == server.id() {
            return self.leave(pod, database);
        }
        if server.leading().is_some() {
            return self.remove(pod, database, id);
        }
        let leader = server.leader;
        let answer = self.on(database, |servers, net| {
            let leader =
                servers.iter_mut().find(|(at, s)| Some(s.id()) == leader && net.reach(pod, at))?.1;
            if leader.leading().is_some() && leader.disk.config().contains_key(&id) {
                mark(leader, id);
            }
            Some(())
        });
        answer.map_or_else(
            || Err("failed to send removal request".to_owned()),
            |()| Ok("sent removal request to leader\n".to_owned()),
        )
    }

    /// Handles a request sent directly to the leader.
    fn remove(&mut self, pod: &str, database: Database, id: uuid::Uuid) -> AppctlResult {
        let Some(server) = self.servers_of(database).get_mut(pod) else {
            return Err("unknown cluster".to_owned());
        };
        let cluster = server.disk.cluster.map_or_default(short);
        let failed = |why: &str| {
            Err(format!(
                "request via unixctl to remove {} from cluster {cluster} failed ({why})",
                short(id)
            ))
        };
        let Some(leading) = server.leading_mut() else {
            return failed("not leader");
        };
        if leading.marked.contains(&id) {
            return failed("in progress");
        }
        if leading.committing.contains(&id) {
            return failed("committing");
        }
        mark(server, id);
        // Starts immediately, unless another change is uncommitted.
        begin_removal(server);
        Ok("started removal\n".to_owned())
    }

    fn leave(&mut self, pod: &str, database: Database) -> AppctlResult {
        let Some(server) = self.servers_of(database).get(pod) else {
            return Err("unknown cluster".to_owned());
        };
        if server.leaving {
            return Err("already in progress leaving cluster".to_owned());
        }
        if server.is_joining() {
            return Err("can't leave while join in progress".to_owned());
        }
        self.on(database, |servers, net| {
            let Some(mut server) = servers.remove(pod) else {
                return;
            };
            leave(pod, &mut server, servers, net);
            servers.insert(pod.to_owned(), server);
        });
        Ok(String::new())
    }
}

/// Scores a name against a server: an exact address wins, otherwise the length of the id prefix.
fn score(id: uuid::Uuid, address: &str, name: &str) -> usize {
    if name == address {
        return usize::MAX;
    }
    if id.to_string().starts_with(name) { name.len() } else { 0 }
}

fn change_timer(server: &mut ModelServer, millis: &str) -> AppctlResult {
    let wanted: i64 = millis
        .parse()
        .map_err(|_| "election timer must be between 100 and 600000, in msec.".to_owned())?;
    if server.leading().is_none() {
        return Err("election timer must be changed through leader.".to_owned());
    }
    if TimeDelta::milliseconds(wanted) > server.disk.timer() * 2 {
        return Err("election timer increase should not exceed the current value x 2.".to_owned());
    }
    server.append(Data::Timer(wanted));
    Ok("change of election timer initiated.\n".to_owned())
}
