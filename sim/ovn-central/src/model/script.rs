//! The start script and health check of ovn-central.

use std::net::Ipv4Addr;

use chrono::{DateTime, TimeDelta, Utc};

use super::raft::{stand, step};
use super::server::{Data, Disk, ModelServer, RaftEntry, ServerRole};
use super::status::membership;
use super::{RaftModel, files};
use crate::script::{CONNECT_SECONDS, NO_NORTHD};
use crate::{Database, Health, Member};

/// How long a script looks for a leader before it starts the servers.
const LEADER_SEARCH: TimeDelta = TimeDelta::seconds(2);
/// The next start deletes a file that has not joined within this time.
const JOINS_WITHIN: TimeDelta = TimeDelta::seconds(120);
/// How long a container keeps running after a server exits.
const OUTLIVES_SERVER: TimeDelta = TimeDelta::seconds(3);
/// How long it may be unready before the liveness probe kills it: five failures in a row.
const UNREADY_FOR: TimeDelta = TimeDelta::seconds(75);
/// Versions that delete a member's databases if it lists fewer servers than `NODE_IPS`, as after a
/// kick.
const DELETE_FILES: [&str; 4] = ["1.15.9", "1.15.10", "1.16.0", "1.16.1"];

/// The term of a pre-existing cluster.
const FOUNDED_TERM: u64 = 3;

/// The start script of a pod.
pub(super) struct Script {
    pub(super) member: Member,
    pub(super) state: ScriptPhase,
}

/// A start script's progress.
pub(super) enum ScriptPhase {
    /// Searching for a leader.
    Looking { until: DateTime<Utc> },
    /// The servers are running.
    Runs(ScriptMonitor),
    /// Exited with this message.
    Ended(String),
}

/// Observed state of running servers.
#[derive(Default)]
pub(super) struct ScriptMonitor {
    /// Until when the script waits for them to connect.
    connects_by: Option<DateTime<Utc>>,
    /// When one of them died.
    dead: Option<DateTime<Utc>>,
    /// When they became unready.
    unready: Option<DateTime<Utc>>,
    /// Peak server count that both lists reached.
    max: usize,
}

impl RaftModel {
    /// Starts a pod's script unless it is running.
    pub(super) fn start(&mut self, member: Member) {
        let pod = member.pod.clone();
        if self.pods.get(&pod).is_some_and(|script| !matches!(script.state, ScriptPhase::Ended(_)))
        {
            return;
        }
        let state = if member.node_ips.contains(&member.address) {
            ScriptPhase::Looking { until: self.now + LEADER_SEARCH }
        } else {
            let listed: Vec<String> = member.node_ips.iter().map(ToString::to_string).collect();
            ScriptPhase::Ended(format!(
                "ERROR! host ip {} not in env NODE_IPS {}",
                member.address,
                listed.join(",")
            ))
        };
        self.pods.insert(pod, Script { member, state });
        self.follow_firewalls();
    }

    /// Stops a pod's servers and removes it.
    pub(super) fn stop(&mut self, pod: &str) {
        self.pods.remove(pod);
        for database in Database::BOTH {
            self.servers_of(database).remove(pod);
        }
        self.suspended.remove(pod);
        self.cut.remove(pod);
        self.hung.retain(|(hung, _)| hung != pod);
        self.saved.retain(|(saved, _), _| saved != pod);
    }

    /// Sets up these members as an established cluster.
    pub(super) fn found(&mut self, members: &[Member], ghost: Option<Ipv4Addr>) {
        for database in Database::BOTH {
            let addresses = members.iter().map(|member| member.address).chain(ghost);
            let ids: Vec<(uuid::Uuid, String)> = addresses
                .map(|address| (self.rng.uuid(), database.raft_address(address)))
                .collect();
            let cluster = self.rng.uuid();
            for (member, (id, address)) in members.iter().zip(&ids) {
                let mut disk = Disk::founded(*id, cluster, address, self.now);
                disk.term = FOUNDED_TERM;
                disk.log = vec![RaftEntry {
                    term: FOUNDED_TERM,
                    data: Data::Members(ids.iter().cloned().collect()),
                }];
                let server = ModelServer::opened(disk, self.now, self.now + LEADER_SEARCH);
                self.servers_of(database).insert(member.pod.clone(), server);
            }
            if let Some(first) = members.first() {
                self.on(database, |servers, net| {
                    let Some(mut server) = servers.remove(&first.pod) else {
                        return;
                    };
                    server.skips_pre_vote = first.has_pre_vote();
                    stand(&first.pod, &mut server, servers, net, "timeout");
                    servers.insert(first.pod.clone(), server);
                    // Three steps: send the first entry, commit it, announce the commit.
                    for _ in 0..3 {
                        step(servers, net);
                    }
                });
            }
        }
        for member in members {
            if let Err(error) = std::fs::create_dir_all(&member.directory) {
                tracing::warn!(%error, "a modelled server has no disk");
            }
            self.pods.insert(
                member.pod.clone(),
                Script {
                    member: member.clone(),
                    state: ScriptPhase::Runs(ScriptMonitor::default()),
                },
            );
        }
        self.save();
    }

    /// Writes a former member's stale files to a directory.
    pub(super) fn leave_files(&mut self, directory: &std::path::Path, address: Ipv4Addr) {
        if let Err(error) = std::fs::create_dir_all(directory) {
            tracing::warn!(%error, "failed to write stale files");
        }
        for database in Database::BOTH {
            let id = self.rng.uuid();
            let cluster = self.rng.uuid();
            let mut disk = Disk::founded(id, cluster, &database.raft_address(address), self.now);
            disk.left = true;
            files::save(&directory.join(database.file()), database, &disk);
        }
    }

    /// Whether all scripts are idle.
    pub(super) fn scripts_rest(&self) -> bool {
        self.pods.values().all(|script| !matches!(script.state, ScriptPhase::Looking { .. }))
    }

    /// Runs the script steps that are due.
    pub(super) fn follow_scripts(&mut self) {
        let due: Vec<Member> = self
            .pods
            .values()
            .filter(|script| matches!(script.state, ScriptPhase::Looking { until } if until <= self.now))
            .map(|script| script.member.clone())
            .filter(|member| !self.suspended.contains(&member.pod))
            .collect();
        for member in due {
            let state = match self.open_both(&member) {
                Ok(()) => ScriptPhase::Runs(ScriptMonitor {
                    connects_by: Some(self.now + TimeDelta::seconds(CONNECT_SECONDS.into())),
                    ..ScriptMonitor::default()
                }),
                Err(message) => self.end(&member.pod, message),
            };
            if let Some(script) = self.pods.get_mut(&member.pod) {
                script.state = state;
            }
        }
        for pod in self.pods.keys().cloned().collect::<Vec<_>>() {
            self.start_northd(&pod);
            self.watch(&pod);
            self.check_leaders(&pod);
        }
    }

    /// Ends the script's wait once both databases are connected, or its time is up.
    fn start_northd(&mut self, pod: &str) {
        let now = self.now;
        if let Some(script) = self.pods.get_mut(pod)
            && let ScriptPhase::Runs(watch) = &mut script.state
            && let Some(limit) = watch.connects_by
        {
            let mut own = self.servers.values().filter_map(|all| all.get(pod));
            if limit <= now || own.all(|it| !it.is_joining() && it.has_leader(now)) {
                watch.connects_by = None;
            }
        }
    }

    fn check_leaders(&mut self, pod: &str) {
        let has_rivals = self
            .servers
            .values()
            .any(|all| all.values().filter_map(ModelServer::leading).count() > 1);
        if has_rivals
            && let Some(script) = self.pods.get(pod)
            && let Some(message) =
                script.member.rival_leader(|ip, database| self.finds_leader(pod, ip, database))
        {
            let state = self.end(pod, message);
            self.set(pod, state);
        }
    }

    /// Whether a pod finds a leader at the client port of a host.
    fn finds_leader(&self, pod: &str, host: Ipv4Addr, database: Database) -> bool {
        let answers = |pod: &str| !self.suspended.contains(pod) && !self.cut.contains(pod);
        self.server_at(host, database)
            .is_some_and(|(at, server)| server.leading().is_some() && answers(pod) && answers(at))
    }

    /// Stops a pod whose servers exited or stayed unready too long, or whose version wrongly
    /// deletes the databases.
    fn watch(&mut self, pod: &str) {
        let now = self.now;
        let trouble = match self.health(pod) {
            Health::Unready(message) => Some(message),
            Health::Ready | Health::Starting | Health::Ended(_) => None,
        };
        let lists = Database::BOTH.map(|database| self.members_listed(pod, database));
        let dead =
            Database::BOTH.into_iter().any(|database| !self.servers_of(database).contains_key(pod));
        let Some(Script { member, state: ScriptPhase::Runs(watch) }) = self.pods.get_mut(pod)
        else {
            return;
        };
        watch.dead = dead.then(|| watch.dead.unwrap_or(now));
        watch.unready = trouble.is_some().then(|| watch.unready.unwrap_or(now));
        let [Some(north), Some(south)] = lists.map(|list| list.filter(|count| *count > 0)) else {
            let late = |since: Option<DateTime<Utc>>, limit| {
                since.is_some_and(|since| now - since >= limit)
            };
            if late(watch.dead, OUTLIVES_SERVER) || late(watch.unready, UNREADY_FOR) {
                let state = self
                    .end(pod, format!("liveness probe failed: {}", trouble.unwrap_or_default()));
                self.set(pod, state);
            }
            return;
        };
        let fewest = north.min(south);
        let wanted = member.node_ips.len();
        watch.max = watch.max.max(fewest);
        if DELETE_FILES.contains(&member.version.as_str()) && watch.max >= wanted && fewest < wanted
        {
            let directory = member.directory.clone();
            let state = self.end(pod, format!("{fewest} servers for {wanted} addresses in NODE_IPS: the databases were deleted"));
            for database in Database::BOTH {
                files::remove(&directory.join(database.file()));
            }
            self.set(pod, state);
        } else if watch.unready.is_some_and(|since| now - since >= UNREADY_FOR) {
            let state =
                self.end(pod, format!("liveness probe failed: {}", trouble.unwrap_or_default()));
            self.set(pod, state);
        }
    }

    fn set(&mut self, pod: &str, state: ScriptPhase) {
        if let Some(script) = self.pods.get_mut(pod) {
            script.state = state;
        }
    }

    /// How many members a server lists, if it is a member itself.
    fn members_listed(&self, pod: &str, database: Database) -> Option<usize> {
        let server = self.servers.get(&database)?.get(pod)?;
        (!server.disk.left && !server.is_joining()).then(|| server.disk.config().len())
    }

    fn end(&mut self, pod: &str, message: String) -> ScriptPhase {
        for database in Database::BOTH {
            self.servers_of(database).remove(pod);
        }
        ScriptPhase::Ended(message)
    }

    /// Starts both servers, using existing files. Only the northbound leader determines whether
    /// there is a cluster to join.
    fn open_both(&mut self, member: &Member) -> Result<(), String> {
        if let Err(error) = std::fs::create_dir_all(&member.directory) {
            return Err(format!("mkdir: cannot create directory '/etc/ovn': {error}"));
        }
        let northbound = self.leader_for(member, Database::Northbound);
        let southbound = northbound.and_then(|_| self.leader_for(member, Database::Southbound));
        let first = member.node_ips.first().copied().unwrap_or(member.address);
        let founds = northbound.is_none() && first == member.address;
        for (database, leader) in Database::BOTH.into_iter().zip([northbound, southbound]) {
            self.open(member, database, (!founds).then(|| leader.unwrap_or(first)))?;
        }
        Ok(())
    }

    /// The address in `NODE_IPS` where a leader responds.
    fn leader_for(&self, member: &Member, database: Database) -> Option<Ipv4Addr> {
        let mut listed = member.node_ips.iter().copied();
        listed.find(|ip| self.finds_leader(&member.pod, *ip, database))
    }

    /// Starts one server from its file or header, or by joining an address, or as a new cluster.
    fn open(
        &mut self,
        member: &Member,
        database: Database,
        join: Option<Ipv4Addr>,
    ) -> Result<(), String> {
        let path = member.directory.join(database.file());
        let now = self.now;
        let hopeless = |disk: &Disk| !disk.remotes.is_empty() && now - disk.since >= JOINS_WITHIN;
        let found = match files::load(&path, database)? {
            Some(disk) if hopeless(&disk) && !disk.is_astray() => None,
            Some(disk) => Some(disk),
            None => member.header(database).map(|header| Disk {
                cluster: Some(header.cluster_id),
                ..Disk::joining(
                    header.server_id,
                    &database.raft_address(member.address),
                    member.remotes(database),
                    now,
                )
            }),
        };
        let disk = found.unwrap_or_else(|| {
            let id = self.rng.uuid();
            let cluster = self.rng.uuid();
            let own = database.raft_address(member.address);
            match join {
                Some(remote) => Disk::joining(id, &own, vec![database.raft_address(remote)], now),
                None => Disk::founded(id, cluster, &own, now),
            }
        });
        if disk.left {
            let path = path.display();
            return Err(format!(
                "ovsdb-server: ovsdb error: {path}: server has left the cluster and cannot be \
                 added back"
            ));
        }
        let mut server = ModelServer::opened(disk, now, now);
        server.skips_pre_vote =
            member.has_pre_vote() && !server.is_joining() && server.disk.config().len() == 1;
        let server = self.on(database, |_, net| {
            let due = if server.is_joining() { net.now } else { net.election_deadline(&server) };
            ModelServer { due, ..server }
        });
        files::save(&path, database, &server.disk);
        self.saved.insert((member.pod.clone(), database), server.disk.clone());
        self.servers_of(database).insert(member.pod.clone(), server);
        Ok(())
    }

    /// The health check result.
    pub(super) fn health(&self, pod: &str) -> Health {
        let Some(script) = self.pods.get(pod) else {
            return Health::Ended("never started".to_owned());
        };
        match &script.state {
            ScriptPhase::Looking { .. } => return Health::Starting,
            ScriptPhase::Ended(message) => return Health::Ended(message.clone()),
            ScriptPhase::Runs(watch) if watch.connects_by.is_some() => {
                return Health::Unready(NO_NORTHD.to_owned());
            }
            ScriptPhase::Runs(_) => {}
        }
        if self.suspended.contains(pod) {
            return Health::Unready("the health check hangs".to_owned());
        }
        let ill = Database::BOTH.into_iter().find_map(|database| {
            let server = self.servers.get(&database).and_then(|servers| servers.get(pod));
            let reports = match server {
                None => "is not running",
                Some(server) if server.disk.left => "unknown cluster",
                Some(server) if server.retrying && server.part == ServerRole::Candidate => {
                    membership(server)
                }
                Some(_) => return None,
            };
            Some(format!("{}: {reports}", database.schema()))
        });
        ill.map_or(Health::Ready, Health::Unready)
    }
}
