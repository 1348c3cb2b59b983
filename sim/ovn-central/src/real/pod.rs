//! One ovn-central pod: a thread that starts, monitors and stops its servers.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};
use std::{fs, io, net};

use parking_lot::Mutex;
use rustix::process::Signal;

use super::server::{OvsdbProcess, ProcessHealth};
use super::{ContainerEnv, RealSettings, Shared, rpc, script};
use crate::backend::{Database, Health, Member};
use crate::script::{CONNECT_SECONDS, NO_NORTHD};

/// Status poll interval.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Poll interval for an unresponsive server, whose request queue must not fill up.
const UNRESPONSIVE_POLL_INTERVAL: Duration = Duration::from_secs(2);

/// How often the leader checker looks.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// How long the previous pod may take to release the address.
const ADDRESS_FREE_WITHIN: Duration = Duration::from_secs(10);

/// Versions that delete a member's databases if it lists fewer servers than `NODE_IPS`, as after a
/// kick.
const DELETING: [&str; 4] = ["1.15.9", "1.15.10", "1.16.0", "1.16.1"];

/// A request to a pod.
#[derive(Clone, Copy, Debug)]
pub(super) enum PodCommand {
    Stop,
    /// Freeze or resume.
    Suspend(bool),
    /// Kill one server.
    Crash(Database),
}

/// A pod; dropping it kills its processes.
#[derive(Debug)]
pub(super) struct RealPod {
    state: Arc<RealPodState>,
    asks: Option<Sender<PodCommand>>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct RealPodState {
    member: Member,
    place: ContainerEnv,
    settings: RealSettings,
    health: Shared<Health>,
    leaving: AtomicBool,
}

impl RealPod {
    pub(super) fn start(member: Member, run: PathBuf, settings: RealSettings) -> Self {
        let place = ContainerEnv { run, data: member.directory.clone() };
        let health = Arc::new(Mutex::new(Health::Starting));
        let state = Arc::new(RealPodState {
            member,
            place,
            settings,
            health,
            leaving: AtomicBool::new(false),
        });
        let (asks, asked) = channel();
        // The servers are children of this thread and die with it.
        let working = Arc::clone(&state);
        let thread = thread::Builder::new()
            .name("ovn-central".to_owned())
            .spawn(move || working.run(&asked));
        if let Err(error) = &thread {
            state.set(Health::Ended(format!("can't start a thread: {error}")));
        }
        Self { state, asks: Some(asks), thread: thread.ok() }
    }

    pub(super) fn ask(&self, ask: PodCommand) {
        if matches!(ask, PodCommand::Stop) {
            self.state.leaving.store(true, Ordering::Relaxed);
        }
        // A stopped pod ignores requests.
        let _ = self.asks.as_ref().map(|asks| asks.send(ask));
    }

    pub(super) fn health(&self) -> Health {
        self.state.health.lock().clone()
    }

    pub(super) fn runs(&self) -> bool {
        !matches!(self.health(), Health::Ended(_))
    }

    pub(super) fn runs_on(&self, host: net::Ipv4Addr) -> bool {
        self.runs() && self.state.member.address == host
    }

    /// The container's directories; `None` if it is not running.
    pub(super) fn place(&self) -> Option<ContainerEnv> {
        self.runs().then(|| self.state.place.clone())
    }
}

impl Drop for RealPod {
    fn drop(&mut self) {
        self.state.leaving.store(true, Ordering::Relaxed);
        drop(self.asks.take());
        let _ = self.thread.take().map(JoinHandle::join);
    }
}

impl RealPodState {
    fn set(&self, health: Health) {
        *self.health.lock() = health;
    }

    fn leaves(&self) -> bool {
        self.leaving.load(Ordering::Relaxed)
    }

    fn run(&self, asked: &Receiver<PodCommand>) {
        let words = match self.bring_up() {
            Ok(servers) => self.supervise(servers, asked),
            Err(words) => words,
        };
        self.set(Health::Ended(words));
    }

    fn bring_up(&self) -> Result<Vec<OvsdbProcess>, String> {
        fs::create_dir_all(&self.place.run).map_err(|error| error.to_string())?;
        self.await_address().map_err(|error| format!("{}: {error}", self.member.address))?;
        script::start(&self.member, &self.place, &self.settings, &|| self.leaves())
    }

    /// Waits for the node's previous pod to exit, since it may overlap with this one.
    fn await_address(&self) -> io::Result<()> {
        let until = Instant::now() + ADDRESS_FREE_WITHIN;
        let free = || {
            (6641..=6644)
                .try_for_each(|port| net::TcpListener::bind((self.member.address, port)).map(drop))
        };
        loop {
            match free() {
                Err(_) if !self.leaves() && Instant::now() < until => {
                    thread::sleep(POLL_INTERVAL / 4);
                }
                other => return other,
            }
        }
    }

    /// Monitors the servers until they must stop; returns the reason.
    fn supervise(&self, mut servers: Vec<OvsdbProcess>, asked: &Receiver<PodCommand>) -> String {
        let mut watch = ServerMonitor::default();
        let mut pause = Duration::from_millis(20);
        let words = loop {
            match asked.recv_timeout(pause) {
                Ok(PodCommand::Stop) => break "it was stopped".to_owned(),
                Err(RecvTimeoutError::Disconnected) => return "it was killed".to_owned(),
                Ok(PodCommand::Suspend(suspended)) => {
                    signal(
                        &mut servers,
                        &Database::BOTH,
                        if suspended { Signal::STOP } else { Signal::CONT },
                    );
                    watch.suspended = suspended;
                }
                Ok(PodCommand::Crash(database)) => signal(&mut servers, &[database], Signal::KILL),
                Err(RecvTimeoutError::Timeout) => {}
            }
            pause = watch.poll(&mut servers);
            if let Some(reason) = self.check_leaders(&mut watch) {
                break reason;
            }
            self.set(watch.health());
            if let Some(reason) = watch.end(&self.settings) {
                break reason;
            }
            if let Some(reason) = self.wipe(&watch) {
                servers.drain(..).for_each(OvsdbProcess::end);
                for database in Database::BOTH {
                    let _ = fs::remove_file(self.place.file(database));
                }
                break reason;
            }
        };
        servers.into_iter().for_each(OvsdbProcess::end);
        words
    }

    /// A round of the leader checker, if one is due; returns why it exits.
    fn check_leaders(&self, watch: &mut ServerMonitor) -> Option<String> {
        let is_due = watch.checked.is_none_or(|at| at.elapsed() >= CHECK_INTERVAL);
        if !is_due || watch.trouble.is_some() {
            return None;
        }
        watch.checked = Some(Instant::now());
        script::save_headers(&self.member, &self.place);
        self.member.rival_leader(|ip, database| rpc::leads(ip, database, self.settings.query_limit))
    }

    /// The reason to delete the databases, in versions that do so.
    fn wipe(&self, watch: &ServerMonitor) -> Option<String> {
        let wanted = self.member.node_ips.len();
        let fewest = watch.members?;
        let deleting = DELETING.contains(&self.member.version.trim_start_matches('v'))
            && watch.were >= wanted
            && fewest < wanted;
        deleting.then(|| {
            format!(
                "{fewest} servers for {wanted} addresses in NODE_IPS: the databases were deleted"
            )
        })
    }
}

fn signal(servers: &mut [OvsdbProcess], databases: &[Database], signal: Signal) {
    for server in servers.iter_mut().filter(|server| databases.contains(&server.database)) {
        server.signal(signal);
    }
}

/// Observed state of a pod's servers.
#[derive(Default)]
struct ServerMonitor {
    suspended: bool,
    /// The current problem and when it started.
    trouble: Option<(String, Instant)>,
    dead: Option<Instant>,
    /// Length of the shorter server list, if both were reported.
    members: Option<usize>,
    /// The peak of `members`.
    were: usize,
    /// The first poll.
    started: Option<Instant>,
    /// The last round of the leader checker.
    checked: Option<Instant>,
}

impl ServerMonitor {
    /// Polls the servers; returns the delay until the next poll.
    fn poll(&mut self, servers: &mut [OvsdbProcess]) -> Duration {
        if self.suspended {
            self.note(Some("its servers do not answer".to_owned()));
            return POLL_INTERVAL;
        }
        let mut words = Vec::new();
        let mut pause = POLL_INTERVAL;
        let mut members = Some(usize::MAX);
        let mut dead = false;
        for server in servers {
            let condition = server.condition();
            members = if let ProcessHealth::Member(listed) = condition {
                members.map(|least| least.min(listed))
            } else {
                None
            };
            let message = match condition {
                ProcessHealth::Member(_) | ProcessHealth::Unconnected => continue,
                ProcessHealth::Unwell(message) => message,
                // The socket appears shortly after the process starts.
                ProcessHealth::Silent(message) => {
                    pause = if message.contains("No such file") {
                        POLL_INTERVAL / 4
                    } else {
                        UNRESPONSIVE_POLL_INTERVAL
                    };
                    message
                }
                ProcessHealth::Dead(message) => {
                    dead = true;
                    message
                }
            };
            words.push(format!("{}: {message}", server.database.schema()));
        }
        self.members = members;
        self.were = self.were.max(members.unwrap_or(0));
        let waited = self.started.get_or_insert_with(Instant::now).elapsed();
        if words.is_empty() && self.were == 0 && waited.as_secs() < u64::from(CONNECT_SECONDS) {
            words.push(NO_NORTHD.to_owned());
        }
        self.dead = dead.then(|| self.dead.unwrap_or_else(Instant::now));
        self.note((!words.is_empty()).then(|| words.join("; ")));
        pause
    }

    fn note(&mut self, trouble: Option<String>) {
        let since = self.trouble.take().map_or_else(Instant::now, |(_, since)| since);
        self.trouble = trouble.map(|words| (words, since));
    }

    fn health(&self) -> Health {
        self.trouble.as_ref().map_or(Health::Ready, |(words, _)| Health::Unready(words.clone()))
    }

    /// Why the kubelet kills the container, if it does.
    fn end(&self, settings: &RealSettings) -> Option<String> {
        let (words, since) = self.trouble.as_ref()?;
        let gone = self.dead.is_some_and(|dead| dead.elapsed() >= settings.restart_dead);
        (gone || since.elapsed() >= settings.restart_unready)
            .then(|| format!("liveness probe failed: {words}"))
    }
}
