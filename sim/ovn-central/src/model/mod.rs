//! A Raft model: in-memory OVN database servers on virtual time, with the output and behavior of
//! real ones.

mod control;
mod data;
mod files;
mod raft;
mod script;
mod server;
mod status;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use windlass_sim_common::clock::SimClock;
use windlass_sim_common::containers::Output;
use windlass_sim_common::rng::Rng;

use crate::{Backend, Database, Dialed, Health, Member};
use data::CommandReply;
use raft::{Net, Servers};
use script::Script;
use server::{Disk, ModelServer};

/// The smallest time step.
const STEP: TimeDelta = TimeDelta::milliseconds(100);
/// Maximum steps between two observations; longer gaps use longer steps.
const MAX_STEPS: i32 = 20_000;

/// A [`Backend`] without processes.
#[derive(Clone)]
pub struct Modelled {
    clock: SimClock,
    world: Arc<Mutex<RaftModel>>,
}

impl fmt::Debug for Modelled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Modelled")
    }
}

/// All pods and servers.
struct RaftModel {
    /// The time simulated so far.
    now: DateTime<Utc>,
    rng: Rng,
    pods: BTreeMap<String, Script>,
    servers: BTreeMap<Database, Servers>,
    suspended: BTreeSet<String>,
    cut: BTreeSet<String>,
    /// The nodes whose Raft ports are closed, and their pods.
    firewalled_nodes: BTreeSet<String>,
    firewalled: BTreeSet<String>,
    hung: BTreeSet<(String, Database)>,
    /// The state on disk.
    saved: BTreeMap<(String, Database), Disk>,
}

impl Modelled {
    /// Creates servers driven by this clock. `seed` determines ids and elections.
    pub fn new(clock: SimClock, seed: u64) -> Self {
        let world = RaftModel {
            now: clock.now(),
            rng: Rng::new(seed).fork("raft"),
            pods: BTreeMap::new(),
            servers: Database::BOTH.map(|database| (database, Servers::new())).into(),
            suspended: BTreeSet::new(),
            cut: BTreeSet::new(),
            firewalled_nodes: BTreeSet::new(),
            firewalled: BTreeSet::new(),
            hung: BTreeSet::new(),
            saved: BTreeMap::new(),
        };
        Self { clock, world: Arc::new(Mutex::new(world)) }
    }

    /// Sets up an established cluster whose first member leads both databases. `ghost` adds a
    /// member that no longer exists.
    pub fn found(&self, members: &[Member], ghost: Option<Ipv4Addr>) {
        self.lock().found(members, ghost);
    }

    /// Writes a former member's stale files to a directory.
    pub fn leave_files(&self, directory: &Path, address: Ipv4Addr) {
        self.lock().leave_files(directory, address);
    }

    /// Partitions or reconnects a pod. Its processes keep running.
    pub fn cut(&self, pod: &str, cut: bool) {
        let mut world = self.lock();
        if cut {
            world.cut.insert(pod.to_owned())
        } else {
            world.cut.remove(pod)
        };
    }

    pub(crate) fn close_raft_ports(&self, node: &str, closed: bool) {
        let mut world = self.lock();
        if closed {
            world.firewalled_nodes.insert(node.to_owned());
        } else {
            world.firewalled_nodes.remove(node);
        }
        world.follow_firewalls();
    }

    /// Restarts a pod's servers from headers with their own ids, but no cluster's.
    pub(crate) fn stick_joining(&self, pod: &str) {
        let mut world = self.lock();
        let Some(member) = world.pods.get(pod).map(|it| it.member.clone()) else {
            return;
        };
        let now = world.now;
        for database in Database::BOTH {
            if let Some(server) = world.servers_of(database).get_mut(pod) {
                let remotes = member.remotes(database);
                let mut disk = Disk::joining(server.id(), &server.disk.address, remotes, now);
                disk.cluster = Some(uuid::Uuid::nil());
                *server = ModelServer::opened(disk, now, now);
            }
        }
        world.save();
    }

    /// Hangs or restores a server's control socket. The server keeps running.
    pub fn hang(&self, pod: &str, database: Database, hangs: bool) {
        let mut world = self.lock();
        let key = (pod.to_owned(), database);
        if hangs {
            world.hung.insert(key)
        } else {
            world.hung.remove(&key)
        };
    }

    /// Removes and rejoins a pod's servers, as another actor would. Does nothing without a leader.
    pub fn rejoin(&self, pod: &str) {
        let mut world = self.lock();
        for database in Database::BOTH {
            let id = world.rng.uuid();
            world.on(database, |servers, _| raft::exchange(servers, pod, id));
        }
    }

    /// The state, advanced to now.
    fn lock(&self) -> MutexGuard<'_, RaftModel> {
        let mut world = self.world.lock();
        world.advance(self.clock.now());
        world
    }

    /// Runs a command until it responds.
    async fn answer(self, pod: String, words: Vec<String>) -> Option<Output> {
        /// How long an unread socket blocks a writer: longer than any caller's timeout.
        const INDEFINITELY: Duration = Duration::from_secs(3600);
        /// How often a client polls its transaction.
        const POLL_INTERVAL: Duration = Duration::from_millis(100);
        /// Exit code of a command that hits its own timeout.
        const ALARMED: i32 = 128 + 14;
        let election_deadline = words
            .iter()
            .find_map(|word| word.strip_prefix("--timeout=")?.parse().ok())
            .map(Duration::from_secs);
        let until = election_deadline.map(|election_deadline| self.clock.now() + election_deadline);
        let mut since = None;
        loop {
            let reply = self.lock().command(&pod, &words, since);
            match reply {
                None => return None,
                Some(CommandReply::Now(output)) => return Some(output),
                Some(CommandReply::Hangs) => {
                    self.clock.sleep(election_deadline.unwrap_or(INDEFINITELY)).await;
                }
                Some(CommandReply::Later(state)) => {
                    since = Some(state);
                    self.clock.sleep(POLL_INTERVAL).await;
                }
            }
            if until.is_some_and(|until| self.clock.now() >= until) {
                return Some(Output::failed(
                    ALARMED,
                    "fatal_signal|WARN|terminating with signal 14 (Alarm clock)\n",
                ));
            }
        }
    }
}

impl Backend for Modelled {
    fn start(&self, member: Member) {
        self.lock().start(member);
    }

    fn stop(&self, pod: &str) {
        self.lock().stop(pod);
    }

    fn health(&self, pod: &str) -> Health {
        self.lock().health(pod)
    }

    fn suspend(&self, pod: &str, suspended: bool) {
        let mut world = self.lock();
        if suspended {
            world.suspended.insert(pod.to_owned())
        } else {
            world.suspended.remove(pod)
        };
    }

    fn dial(&self, node: &str, host: Ipv4Addr, database: Database) -> Dialed {
        let world = self.lock();
        let listener = world.server_at(host, database).map(|(pod, _)| pod);
        match listener {
            _ if world.firewalled_nodes.contains(node) => Dialed::Dropped,
            Some(pod) if world.firewalled.contains(pod) || world.cut.contains(pod) => {
                Dialed::Dropped
            }
            Some(_) => Dialed::Connected,
            None => Dialed::Refused,
        }
    }

    fn crash(&self, pod: &str, database: Database) {
        self.lock().servers_of(database).remove(pod);
    }

    fn exec(&self, pod: &str, words: Vec<String>) -> BoxFuture<'static, Option<Output>> {
        self.clone().answer(pod.to_owned(), words).boxed()
    }
}

impl RaftModel {
    fn servers_of(&mut self, database: Database) -> &mut Servers {
        self.servers.entry(database).or_default()
    }

    /// The server that listens on a host, with its pod.
    fn server_at(&self, host: Ipv4Addr, database: Database) -> Option<(&String, &ModelServer)> {
        let address = database.raft_address(host);
        let mut servers = self.servers.get(&database)?.iter();
        servers.find(|(_, server)| server.disk.address == address && !server.disk.left)
    }

    fn follow_firewalls(&mut self) {
        let members = self.pods.values().map(|script| &script.member);
        let behind = members.filter(|member| self.firewalled_nodes.contains(&member.node));
        self.firewalled = behind.map(|member| member.pod.clone()).collect();
    }

    /// Runs `work` on a database's servers.
    fn on<T>(
        &mut self,
        database: Database,
        work: impl FnOnce(&mut Servers, &mut Net<'_>) -> T,
    ) -> T {
        let Self { now, rng, servers, suspended, cut, firewalled, .. } = self;
        let mut net = Net { now: *now, rng, suspended, cut, firewalled };
        work(servers.entry(database).or_default(), &mut net)
    }

    /// Advances the simulation to `to`.
    fn advance(&mut self, to: DateTime<Utc>) {
        let step = ((to - self.now) / MAX_STEPS).max(STEP);
        while self.now < to {
            // When settled, one final step is enough to deliver all heartbeats.
            self.now = if self.is_settled() { to } else { (self.now + step).min(to) };
            for database in Database::BOTH {
                self.on(database, raft::step);
            }
            self.follow_scripts();
            self.save();
        }
    }

    fn is_settled(&mut self) -> bool {
        self.scripts_rest()
            && Database::BOTH
                .into_iter()
                .all(|database| self.on(database, |servers, net| raft::is_settled(servers, net)))
    }
}
