//! The members' processes.

use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};

use rustix::process::Signal;
use windlass_sim::hosted::etcd::real_etcd_missing;

use super::certificates;
use super::namespaces::MemberNamespaces;
use super::programs::{output, program};
use super::proxy::EtcdProxy;
use crate::served::{Daemon, try_until};

/// Another program can take a port between our look and the member's start.
const STARTS: usize = 5;

/// etcd names a Unix socket like a host and a port, and creates it in its working directory.
const CLIENT_SOCKET: &str = "client:0";

pub(super) const ROOT_LOGIN: &str = "root:root-of-the-test";

#[derive(Clone, Debug)]
pub struct EtcdSetup {
    pub members: usize,
    pub quota_bytes: Option<u64>,
    pub tls: bool,
    /// Implies `tls`.
    pub client_certificates: bool,
    /// Puts each member into a network namespace. Clients still reach them on loopback.
    pub namespaces: bool,
}

impl Default for EtcdSetup {
    fn default() -> Self {
        Self {
            members: 1,
            quota_bytes: None,
            tls: false,
            client_certificates: false,
            namespaces: false,
        }
    }
}

/// Members count from 0. Dropping it ends them, and removes their files and namespaces.
pub struct EtcdMembers {
    members: Vec<RealMember>,
    namespaces: Option<MemberNamespaces>,
    setup: EtcdSetup,
    pub(super) has_users: bool,
    dir: tempfile::TempDir,
}

struct RealMember {
    process: Option<Daemon>,
    is_frozen: bool,
    is_cut: bool,
    client: SocketAddr,
    peer: SocketAddr,
    /// Leads from loopback to the Unix socket of a member in a namespace.
    relay: Option<EtcdProxy>,
}

/// The value of `--journal` for these members or proxies.
pub fn journal_at(addresses: &[SocketAddr], prefix: &str) -> String {
    let hosts: Vec<String> = addresses.iter().map(ToString::to_string).collect();
    let prefix = prefix.trim_start_matches('/');
    format!("etcd://{}/{prefix}", hosts.join(","))
}

impl EtcdMembers {
    /// `None`, with a message, if etcd is not installed and not required.
    pub fn start(members: usize) -> Option<Self> {
        Self::with(&EtcdSetup { members, ..EtcdSetup::default() })
    }

    /// Also `None` if the setup needs namespaces and this machine does not permit them.
    pub fn with(setup: &EtcdSetup) -> Option<Self> {
        if let Some(why) = real_etcd_missing() {
            assert!(std::env::var_os("WINDLASS_REAL_ETCD").is_none(), "{why}");
            eprintln!("skipped: {why}");
            return None;
        }
        for _ in 0..STARTS {
            let mut etcd = Self::prepare(setup)?;
            (0..setup.members).for_each(|member| etcd.spawn(member));
            if etcd.has_come_up() {
                return Some(etcd);
            }
        }
        panic!("etcd found its ports in use {STARTS} times");
    }

    pub fn journal(&self, prefix: &str) -> String {
        journal_at(&self.addresses(), prefix)
    }

    pub fn addresses(&self) -> Vec<SocketAddr> {
        self.members.iter().map(|member| member.client).collect()
    }

    /// The `ETCDCTL_*` variables for the certificates that a client needs.
    pub fn environment(&self) -> Vec<(&'static str, PathBuf)> {
        let mut files = Vec::new();
        if self.has_tls() {
            files.push(("ETCDCTL_CACERT", self.path("ca.crt")));
        }
        if self.setup.client_certificates {
            files.push(("ETCDCTL_CERT", self.path("client.crt")));
            files.push(("ETCDCTL_KEY", self.path("client.key")));
        }
        files
    }

    /// Sends SIGKILL, and waits until the member is gone.
    pub fn kill(&mut self, member: usize) {
        let member = &mut self.members[member];
        drop(member.process.take().expect("the member runs"));
        member.is_frozen = false;
    }

    /// Starts a killed member with its data. It does not wait, since there may be no quorum yet.
    pub fn restart(&mut self, member: usize) {
        assert!(self.members[member].process.is_none(), "the member runs");
        let socket = self.home(member).join(CLIENT_SOCKET);
        if socket.exists() {
            std::fs::remove_file(socket).expect("the old socket can be removed");
        }
        self.spawn(member);
    }

    /// The program that reads snapshots: `etcdutl`, or `etcdctl` before 3.5.
    pub fn snapshot_tool() -> PathBuf {
        let newer = Some(program("etcdutl")).filter(|path| path.is_file());
        newer.unwrap_or_else(|| program("etcdctl"))
    }

    /// Saves a snapshot of an undisturbed member, which has applied all earlier writes.
    pub fn save(&self, snapshot: &Path) {
        try_until("a snapshot", || {
            let (_, url) = self.undisturbed().pop().ok_or("all members are disturbed")?;
            output(self.etcdctl_at(&url).args(["get", "no-such-key"]))?;
            output(self.etcdctl_at(&url).args(["snapshot", "save"]).arg(snapshot))
        });
    }

    /// Replaces the data of all members, which must run.
    pub fn restore(&mut self, snapshot: &Path) {
        let all = 0..self.members.len();
        all.clone().for_each(|member| self.kill(member));
        for member in all.clone() {
            let data = self.home(member).join("data");
            std::fs::remove_dir_all(&data).expect("the old data can be removed");
            let peer = format!("http://{}", self.members[member].peer);
            let mut restore = Command::new(Self::snapshot_tool());
            restore
                .args(["snapshot", "restore", "--name", &format!("m{member}")])
                .arg("--data-dir")
                .args([&data, snapshot])
                .args(["--initial-advertise-peer-urls", &peer])
                .args(["--initial-cluster", &self.peers()]);
            output(&mut restore).expect("etcd accepts the snapshot");
        }
        all.for_each(|member| self.restart(member));
        self.await_healthy();
    }

    pub fn freeze(&mut self, member: usize) {
        self.process(member).signal(Signal::STOP);
        self.members[member].is_frozen = true;
    }

    pub fn thaw(&mut self, member: usize) {
        self.process(member).signal(Signal::CONT);
        self.members[member].is_frozen = false;
    }

    /// Drops all packets between a member and its peers. Its clients still reach it.
    pub fn cut(&mut self, member: usize) {
        self.network().unplug(member);
        self.members[member].is_cut = true;
    }

    pub fn heal(&mut self, member: usize) {
        self.network().plug(member);
        self.members[member].is_cut = false;
    }

    pub fn can_cut(&self) -> bool {
        self.namespaces.is_some()
    }

    /// Waits until every member that is not killed, frozen or cut off serves linearizable reads.
    pub fn await_healthy(&self) {
        try_until("etcd to be healthy", || self.health());
    }

    /// The members that are not killed, frozen or cut off, with their URLs.
    pub(super) fn undisturbed(&self) -> Vec<(usize, String)> {
        let members = self.members.iter().enumerate();
        members
            .filter(|(_, member)| member.process.is_some() && !member.is_frozen && !member.is_cut)
            .map(|(index, member)| (index, self.url(member.client)))
            .collect()
    }

    pub(super) fn etcdctl_at(&self, endpoints: &str) -> Command {
        let mut command = Command::new(program("etcdctl"));
        command
            .env_clear()
            .envs(self.environment())
            .envs(self.has_users.then_some(("ETCDCTL_USER", ROOT_LOGIN)))
            .args(["--endpoints", endpoints])
            .stdin(Stdio::null());
        command
    }

    /// Not `endpoint health`, which newer versions fail on any alarm.
    fn health(&self) -> Result<(), String> {
        self.undisturbed().iter().try_for_each(|(index, url)| {
            // After a refused connection, `etcdctl` waits a whole second.
            TcpStream::connect(self.members[*index].client).map_err(|error| error.to_string())?;
            output(self.etcdctl_at(url).args(["get", "no-such-key"])).map(drop)
        })
    }

    fn prepare(setup: &EtcdSetup) -> Option<Self> {
        let namespaces = setup.namespaces.then(|| MemberNamespaces::new(setup.members));
        let namespaces = namespaces
            .transpose()
            .inspect_err(|why| eprintln!("skipped: network namespaces are not available: {why}"))
            .ok()?;
        let host = own_loopback_address();
        let mut etcd = Self {
            members: Vec::new(),
            namespaces,
            setup: setup.clone(),
            has_users: false,
            dir: tempfile::tempdir().expect("a temporary directory"),
        };
        if etcd.has_tls() {
            certificates::write(etcd.dir.path(), host).expect("certificates can be made");
        }
        // They stay bound until all are chosen, so that they differ.
        let mut ports = Vec::new();
        let mut free_port = || {
            let listener = TcpListener::bind((host, 0)).expect("there is a free port");
            let address = listener.local_addr().expect("a listener has an address");
            ports.push(listener);
            address
        };
        for index in 0..setup.members {
            let home = etcd.home(index);
            std::fs::create_dir(&home).expect("a directory can be created");
            let relay =
                setup.namespaces.then(|| EtcdProxy::to_socket(host, home.join(CLIENT_SOCKET)));
            let (client, peer) = match &relay {
                Some(relay) => (relay.address(), (MemberNamespaces::host(index), 2380).into()),
                None => (free_port(), free_port()),
            };
            etcd.members.push(RealMember {
                process: None,
                is_frozen: false,
                is_cut: false,
                client,
                peer,
                relay,
            });
        }
        Some(etcd)
    }

    /// False if a member found its port in use.
    fn has_come_up(&mut self) -> bool {
        try_until("etcd to start", || {
            for process in self.members.iter_mut().flat_map(|m| &mut m.process) {
                if process.has_ended() {
                    let log = process.log();
                    assert!(log.contains("address already in use"), "etcd ended: {log}");
                    return Ok(false);
                }
            }
            self.health().map(|()| true)
        })
    }

    fn spawn(&mut self, index: usize) {
        let member = &self.members[index];
        let mut command = match &self.namespaces {
            Some(namespaces) => namespaces.command(index, &program("etcd")),
            None => Command::new(program("etcd")),
        };
        let listen = match (&member.relay, self.has_tls()) {
            (Some(_), true) => format!("unixs://{CLIENT_SOCKET}"),
            (Some(_), false) => format!("unix://{CLIENT_SOCKET}"),
            (None, _) => self.url(member.client),
        };
        let peer = format!("http://{}", member.peer);
        // etcd takes ETCD_* variables as options.
        command
            .env_clear()
            // Fewer garbage collections save processor time.
            .env("GOGC", "400")
            .current_dir(self.home(index))
            .args(["--name", &format!("m{index}"), "--data-dir", "data"])
            .args(["--listen-client-urls", &listen])
            .args(["--advertise-client-urls", &self.url(member.client)])
            .args(["--listen-peer-urls", &peer])
            .args(["--initial-advertise-peer-urls", &peer])
            .args(["--initial-cluster", &self.peers()])
            .args(["--logger", "zap", "--log-level", "warn"])
            .args(["--bcrypt-cost", "4"]);
        if let Some(bytes) = self.setup.quota_bytes {
            command.args(["--quota-backend-bytes", &bytes.to_string()]);
        }
        if self.has_tls() {
            command.args(["--cert-file", "../server.crt"]);
            command.args(["--key-file", "../server.key"]);
        }
        if self.setup.client_certificates {
            command.args(["--client-cert-auth", "--trusted-ca-file", "../ca.crt"]);
        }
        let log = self.home(index).join("etcd");
        self.members[index].process = Some(Daemon::spawn(command, &log));
    }

    fn peers(&self) -> String {
        let peers = self.members.iter().enumerate();
        let peers: Vec<String> =
            peers.map(|(index, member)| format!("m{index}=http://{}", member.peer)).collect();
        peers.join(",")
    }

    fn process(&self, member: usize) -> &Daemon {
        let process = self.members[member].process.as_ref();
        process.expect("the member runs")
    }

    fn network(&self) -> &MemberNamespaces {
        self.namespaces.as_ref().expect("the setup has namespaces")
    }

    fn has_tls(&self) -> bool {
        self.setup.tls || self.setup.client_certificates
    }

    fn url(&self, address: SocketAddr) -> String {
        let scheme = if self.has_tls() { "https" } else { "http" };
        format!("{scheme}://{address}")
    }

    fn home(&self, member: usize) -> PathBuf {
        self.path(&format!("m{member}"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }
}

/// On an address of its own, a killed member's port is not given to another test's socket.
fn own_loopback_address() -> Ipv4Addr {
    static TAKEN: AtomicU32 = AtomicU32::new(0);
    let [.., high, low] = std::process::id().to_be_bytes();
    let [.., count] = (TAKEN.fetch_add(1, Ordering::Relaxed) % 250 + 2).to_be_bytes();
    Ipv4Addr::new(127, high, low, count)
}
