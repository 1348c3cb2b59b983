//! Commands in a Kube-OVN cluster's containers: OVN tools in database pods, and disk commands in
//! any pod.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use parking_lot::Mutex;
use serde_json::Value;
use windlass_sim_common::clock::SimClock;
use windlass_sim_common::containers::{Containers, Output};
use windlass_sim_common::world::json::{label, name, text};
use windlass_sim_common::world::ovn_central::CENTRAL;

use crate::disks::Disks;
use crate::{Backend, Database, Dialed, commands};

/// How bash connects to the host and port in its arguments.
const CONNECT: &str = r#"exec 3<>"/dev/tcp/$0/$1""#;
/// The exit code of `timeout`.
const TIMED_OUT: i32 = 124;

/// An attempt to remove a server from a database.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Kick {
    /// When it returned.
    pub at: DateTime<Utc>,
    /// The pod that it was sent to.
    pub pod: String,
    pub node: String,
    pub database: Database,
    /// The server name as given; empty for a leave command.
    pub server: String,
    pub answer: Output,
}

/// The containers, and a log of irreversible commands.
pub struct OvnContainers {
    backend: Arc<dyn Backend>,
    disks: Arc<Disks>,
    clock: SimClock,
    kicks: Arc<Mutex<Vec<Kick>>>,
}

impl OvnContainers {
    pub(crate) fn new(backend: Arc<dyn Backend>, disks: Arc<Disks>, clock: SimClock) -> Self {
        Self { backend, disks, clock, kicks: Arc::default() }
    }

    pub(crate) fn kicks(&self) -> Vec<Kick> {
        self.kicks.lock().clone()
    }

    /// Runs `timeout SECONDS bash -c SCRIPT HOST PORT`, if that opens a connection to a Raft port.
    fn dial(&self, node: &str, command: &[String]) -> Option<BoxFuture<'static, Option<Output>>> {
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        let ["timeout", seconds, "bash", "-c", CONNECT, host, port] = words[..] else {
            return None;
        };
        let limit = Duration::from_secs(seconds.parse::<u16>().ok()?.into());
        let database = Database::BOTH.into_iter().find(|it| port.parse() == Ok(it.raft_port()))?;
        let refusal = format!("{host}: connect: Connection refused\n");
        let (wait, output) = match self.backend.dial(node, host.parse().ok()?, database) {
            Dialed::Connected => (Duration::ZERO, Output::default()),
            Dialed::Refused => (Duration::ZERO, Output::failed(1, refusal)),
            Dialed::Dropped => (limit, Output::failed(TIMED_OUT, "")),
        };
        let clock = self.clock.clone();
        Some(Box::pin(async move {
            clock.sleep(wait).await;
            Some(output)
        }))
    }

    async fn noted(
        kicks: Arc<Mutex<Vec<Kick>>>,
        clock: SimClock,
        mut kick: Kick,
        command: BoxFuture<'static, Option<Output>>,
    ) -> Option<Output> {
        let answer = command.await?;
        kick.at = clock.now();
        kick.answer = answer.clone();
        kicks.lock().push(kick);
        Some(answer)
    }
}

impl Containers for OvnContainers {
    fn exec(
        &self,
        pod: Arc<Value>,
        container: String,
        command: Vec<String>,
    ) -> BoxFuture<'static, Option<Output>> {
        let find = |path: &str| self.disks.in_pod(&pod, &container, path);
        let host = if pod["spec"]["hostNetwork"] == true {
            text(&pod, "/spec/nodeName")
        } else {
            name(&pod)
        };
        if let Some(output) = commands::run(&command, host, &find) {
            return ready(Some(output)).boxed();
        }
        if let Some(attempt) = self.dial(text(&pod, "/spec/nodeName"), &command) {
            return attempt;
        }
        if label(&pod, "app") != Some(CENTRAL) || container != CENTRAL {
            return ready(None).boxed();
        }
        let kick = kick_of(&command);
        let running = self.backend.exec(name(&pod), command);
        let Some((database, server)) = kick else {
            return running;
        };
        let kick = Kick {
            at: self.clock.now(),
            pod: name(&pod).to_owned(),
            node: text(&pod, "/spec/nodeName").to_owned(),
            database,
            server,
            answer: Output::default(),
        };
        // The command completes and is recorded even if the caller disconnects.
        let noted =
            tokio::spawn(Self::noted(Arc::clone(&self.kicks), self.clock.clone(), kick, running));
        async move { noted.await.ok().flatten() }.boxed()
    }

    fn is_act(&self, command: &[String]) -> bool {
        let words: Vec<&str> = command.iter().map(String::as_str).collect();
        let changes = |word: &&str| {
            matches!(
                *word,
                "cluster/kick"
                    | "cluster/leave"
                    | "cluster/change-election-timer"
                    | "ls-add"
                    | "ls-del"
                    | "chassis-add"
                    | "chassis-del"
            )
        };
        words.iter().any(changes)
            || matches!(words.first(), Some(&("mv" | "mkdir" | "rm" | "cp" | "sh" | "bash")))
    }
}

/// The database and server that a command kicks.
fn kick_of(command: &[String]) -> Option<(Database, String)> {
    let at = command
        .iter()
        .position(|word| matches!(word.as_str(), "cluster/kick" | "cluster/leave"))?;
    let schema = command.get(at + 1)?;
    let database = Database::BOTH.into_iter().find(|database| database.schema() == schema)?;
    Some((database, command.get(at + 2).cloned().unwrap_or_default()))
}
