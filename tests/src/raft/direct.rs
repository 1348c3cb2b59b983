//! Real servers whose status is read without starting a program.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use windlass_sim::containers::Output;
use windlass_sim::ovn_central::real::RealRaft;
use windlass_sim::ovn_central::{Backend, Database, Dialed, Health, Member};

const STATUS_METHODS: [&str; 2] = ["cluster/status", "ovsdb-server/get-db-storage-status"];

const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// A run asks for thousands of statuses, and each `ovn-appctl` costs 10 ms of processor time. So a
/// server that has answered that program once is asked at its control socket from then on. All
/// other commands, and all failures, are still the real program's.
#[derive(Clone)]
pub struct DirectStatus {
    raft: Arc<RealRaft>,
    sockets: Arc<Mutex<BTreeMap<(String, Database), PathBuf>>>,
}

impl DirectStatus {
    pub fn of(raft: &Arc<RealRaft>) -> Arc<Self> {
        Arc::new(Self { raft: Arc::clone(raft), sockets: Arc::default() })
    }

    fn sockets(&self) -> MutexGuard<'_, BTreeMap<(String, Database), PathBuf>> {
        self.sockets.lock()
    }

    async fn status(self, pod: String, database: Database, method: &str) -> Option<Output> {
        let server = (pod.clone(), database);
        let socket = self.sockets().get(&server).cloned();
        if let Some(socket) = socket {
            let answer = tokio::time::timeout(ANSWERS_WITHIN, ask(&socket, database, method)).await;
            if let Ok(Some(status)) = answer {
                return Some(Output::success(status));
            }
            self.sockets().remove(&server);
        }
        let output = self.raft.exec(&pod, status_command(database, method)).await?;
        if output.code == 0 {
            // The caller has a time limit for one command.
            tokio::spawn(async move {
                let socket = self.find_socket(&pod, database).await;
                self.sockets().extend(socket.map(|socket| (server, socket)));
            });
        }
        Some(output)
    }

    /// The control socket lies beside the one for clients.
    async fn find_socket(&self, pod: &str, database: Database) -> Option<PathBuf> {
        let words = appctl(database, &["ovsdb-server/list-remotes"]);
        let remotes = String::from_utf8(self.raft.exec(pod, words).await?.stdout).ok()?;
        let clients = remotes.lines().find_map(|it| it.strip_prefix("punix:"))?;
        Some(Path::new(clients).with_extension("ctl"))
    }
}

fn appctl(database: Database, command: &[&str]) -> Vec<String> {
    let words = [&["ovn-appctl", "-t", database.control()], command].concat();
    words.into_iter().map(str::to_owned).collect()
}

fn status_command(database: Database, method: &str) -> Vec<String> {
    appctl(database, &[method, database.schema()])
}

async fn ask(socket: &Path, database: Database, method: &str) -> Option<String> {
    let mut stream = UnixStream::connect(socket).await.ok()?;
    let request = json!({"id": 0, "method": method, "params": [database.schema()]}).to_string();
    stream.write_all(request.as_bytes()).await.ok()?;
    let mut reply = Vec::with_capacity(4096);
    while stream.read_buf(&mut reply).await.ok()? > 0 {
        if let Ok(reply) = serde_json::from_slice::<Value>(&reply) {
            return reply["result"].as_str().map(str::to_owned);
        }
    }
    None
}

impl Backend for DirectStatus {
    fn start(&self, member: Member) {
        self.raft.start(member);
    }

    fn stop(&self, pod: &str) {
        self.raft.stop(pod);
    }

    fn health(&self, pod: &str) -> Health {
        self.raft.health(pod)
    }

    fn suspend(&self, pod: &str, suspended: bool) {
        self.sockets().retain(|(known, _), _| known != pod);
        self.raft.suspend(pod, suspended);
    }

    fn dial(&self, node: &str, host: Ipv4Addr, database: Database) -> Dialed {
        self.raft.dial(node, host, database)
    }

    fn crash(&self, pod: &str, database: Database) {
        self.raft.crash(pod, database);
    }

    fn exec(&self, pod: &str, words: Vec<String>) -> BoxFuture<'static, Option<Output>> {
        for database in Database::BOTH {
            for method in STATUS_METHODS {
                if words == status_command(database, method) {
                    return self.clone().status(pod.to_owned(), database, method).boxed();
                }
            }
        }
        self.raft.exec(pod, words)
    }
}
