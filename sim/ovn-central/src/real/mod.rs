//! OVN's databases as real processes: Open vSwitch's `ovsdb-server` with Raft, on loopback
//! addresses.
//!
//! Each pod has a thread that mimics Kube-OVN's start script, starts both servers, probes them like
//! the kubelet, and stops them. It runs on wall-clock time, not the cluster's clock.

mod exec;
mod pod;
mod rpc;
mod script;
mod server;
pub(crate) mod tools;

use std::collections::BTreeMap;
use std::io;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use futures::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use tempfile::TempDir;
use windlass_sim_common::containers::Output;

use crate::backend::{Backend, Database, Dialed, Health, Member};
use pod::{PodCommand, RealPod};

pub use tools::missing;
pub use windlass_sim_common::addresses::Addresses;

/// A socket path is limited to 107 bytes, and `/99999/ovnnb_db.sock` is appended to the directory.
const LONGEST_ROOT: usize = 80;

/// How the servers are run.
#[derive(Clone, Debug)]
pub struct RealSettings {
    /// Election timeout of clusters created here; Kube-OVN uses 5 s.
    pub election_timer: Duration,
    /// Timeout of the start script's leader query; Kube-OVN uses 10 s.
    pub query_limit: Duration,
    /// A file that has not joined its cluster after this time is removed by the next start.
    pub joining_limit: Duration,
    /// Delay between a server exiting and its container restarting.
    pub restart_dead: Duration,
    /// How long a container may be unready before it restarts: five liveness failures in a row.
    pub restart_unready: Duration,
    /// Command timeout: a hung server would block `ovn-appctl` indefinitely.
    pub command_limit: Duration,
}

impl Default for RealSettings {
    fn default() -> Self {
        Self {
            election_timer: Duration::from_secs(1),
            query_limit: Duration::from_secs(2),
            joining_limit: Duration::from_secs(120),
            restart_dead: Duration::from_secs(3),
            restart_unready: Duration::from_secs(75),
            command_limit: Duration::from_secs(20),
        }
    }
}

/// Runs ovn-central pods as real processes; stops them all on drop.
#[derive(Debug)]
pub struct RealRaft {
    settings: RealSettings,
    addresses: Addresses,
    /// Declared before the directory, so threads stop before their files are removed.
    pods: Mutex<BTreeMap<String, RealPod>>,
    root: TempDir,
    started: AtomicUsize,
}

impl RealRaft {
    /// Claims addresses and a directory; starts no process yet.
    ///
    /// # Errors
    /// If a program is missing (with the message from [`missing`]), or no address range or
    /// directory is available.
    pub fn new(settings: RealSettings) -> io::Result<Self> {
        if let Some(words) = missing() {
            return Err(io::Error::new(io::ErrorKind::NotFound, words));
        }
        let root = short_directory()?;
        Ok(Self {
            settings,
            addresses: Addresses::claim()?,
            pods: Mutex::default(),
            root,
            started: AtomicUsize::new(0),
        })
    }

    /// The address of the `number`th node, from 1.
    pub fn address(&self, number: u8) -> Ipv4Addr {
        self.addresses.address(number)
    }

    /// Holds the servers' sockets and logs, one directory per start.
    pub fn root(&self) -> &Path {
        self.root.path()
    }

    fn pods(&self) -> MutexGuard<'_, BTreeMap<String, RealPod>> {
        self.pods.lock()
    }

    fn ask(&self, pod: &str, ask: PodCommand) {
        if let Some(pod) = self.pods().get(pod) {
            pod.ask(ask);
        }
    }
}

/// A directory in the default location, or in `/tmp` if that path is too long for sockets.
fn short_directory() -> io::Result<TempDir> {
    let named = |parent: PathBuf| tempfile::Builder::new().prefix("ovn-").tempdir_in(parent);
    let usual = named(std::env::temp_dir())?;
    if usual.path().as_os_str().len() <= LONGEST_ROOT {
        Ok(usual)
    } else {
        named(PathBuf::from("/tmp"))
    }
}

impl Backend for RealRaft {
    fn start(&self, member: Member) {
        let mut pods = self.pods();
        if pods.get(&member.pod).is_some_and(RealPod::runs) {
            return;
        }
        let number = self.started.fetch_add(1, Ordering::Relaxed);
        let name = member.pod.clone();
        pods.insert(
            name,
            RealPod::start(
                member,
                self.root.path().join(number.to_string()),
                self.settings.clone(),
            ),
        );
    }

    fn stop(&self, pod: &str) {
        self.ask(pod, PodCommand::Stop);
    }

    fn health(&self, pod: &str) -> Health {
        self.pods()
            .get(pod)
            .map_or_else(|| Health::Ended("it was never started".to_owned()), RealPod::health)
    }

    fn suspend(&self, pod: &str, suspended: bool) {
        self.ask(pod, PodCommand::Suspend(suspended));
    }

    /// Loopback has no firewall.
    fn dial(&self, _: &str, host: Ipv4Addr, _: Database) -> Dialed {
        if self.pods().values().any(|pod| pod.runs_on(host)) {
            Dialed::Connected
        } else {
            Dialed::Refused
        }
    }

    fn crash(&self, pod: &str, database: Database) {
        self.ask(pod, PodCommand::Crash(database));
    }

    fn exec(&self, pod: &str, words: Vec<String>) -> BoxFuture<'static, Option<Output>> {
        let place = self.pods().get(pod).and_then(RealPod::place);
        let limit = self.settings.command_limit;
        async move {
            let place = place?;
            // A blocking task keeps a paused clock from advancing, so callers don't time out while
            // a real command runs.
            tokio::task::spawn_blocking(move || exec::run(&place, &words, limit)).await.ok()?
        }
        .boxed()
    }
}

/// A container's local directories.
#[derive(Clone, Debug)]
struct ContainerEnv {
    /// Its `/var/run/ovn`.
    run: PathBuf,
    /// Its `/etc/ovn`.
    data: PathBuf,
}

impl ContainerEnv {
    fn file(&self, database: Database) -> PathBuf {
        self.data.join(format!("{}.db", database.stem()))
    }
}

type Shared<T> = Arc<Mutex<T>>;
