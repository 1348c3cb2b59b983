//! A server, its simulated clusters, and the commands that a person runs beside them.

use std::ffi::{OsStr, OsString};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Output};

use serde_json::Value;
use windlass_engine::journal::{JournalReader, Records};
use windlass_engine::view::RunView;
use windlass_engine::{Event, Record, RunId};

use super::client::{HttpAnswer, HttpRequest};
use super::daemon::Daemon;
use super::wait::{try_seldom, try_until};
use crate::binary::windlass;
use crate::command::{isolated, printed};

/// Simulated seconds per second: an EUS update reaches its first gate in three seconds.
const SPEED: &str = "2000";

/// It has the gates `ack-hop-2` and `release-pool-worker`.
const GATED_UPDATE: [&str; 3] = ["eus-update", "--to", "4.18"];

/// Dropping it ends its processes and removes its files.
pub struct Served {
    server: Option<Daemon>,
    simulator: Option<Daemon>,
    /// The address that the server printed, and its options.
    started: Option<(String, Vec<String>)>,
    clusters: usize,
    binary: PathBuf,
    environment: Vec<(String, OsString)>,
    home: tempfile::TempDir,
}

impl Default for Served {
    fn default() -> Self {
        Self::new()
    }
}

impl Served {
    /// Nothing runs yet.
    pub fn new() -> Self {
        Self::with_binary(windlass())
    }

    pub fn with_binary(binary: &Path) -> Self {
        Self {
            server: None,
            simulator: None,
            started: None,
            clusters: 0,
            binary: binary.to_owned(),
            environment: Vec::new(),
            home: tempfile::tempdir().expect("a temporary directory"),
        }
    }

    /// Sets a variable for all later commands.
    pub fn env(&mut self, name: &str, value: impl AsRef<OsStr>) {
        let value = value.as_ref().to_owned();
        self.environment.push((name.to_owned(), value));
    }

    /// Starts `windlass sim`, and points later commands at its kubeconfig.
    pub fn simulate(&mut self, clusters: usize, args: &[&str]) {
        let mut command = self.command(&["sim", "--clusters", &clusters.to_string()]);
        command.arg("--dir").arg(self.path("sim")).args(args);
        if !args.contains(&"--speed") {
            command.args(["--speed", SPEED]);
        }
        let simulator = Daemon::spawn(command, &self.path("sim"));
        let kubeconfig = self.simulator.insert(simulator).await_line("kubeconfig");
        self.env("KUBECONFIG", kubeconfig.expect("the simulator starts"));
        self.clusters = clusters;
    }

    /// Kills the simulator, so that no cluster answers any more.
    pub fn end_simulator(&mut self) {
        drop(self.simulator.take().expect("the simulator runs"));
    }

    pub fn contexts(&self) -> Vec<String> {
        match self.clusters {
            1 => vec!["sim".to_owned()],
            clusters => (1..=clusters).map(|n| format!("sim-{n}")).collect(),
        }
    }

    /// The writes that reached a cluster. Clusters count from 0.
    pub fn audit(&self, cluster: usize) -> Vec<Value> {
        let dir = match self.clusters {
            1 => self.path("sim"),
            _ => self.path("sim").join(&self.contexts()[cluster]),
        };
        let log = std::fs::read_to_string(dir.join("audit.jsonl")).expect("there is an audit log");
        let lines = log.split_inclusive('\n').filter(|line| line.ends_with('\n'));
        lines.map(|line| serde_json::from_str(line).expect("each line is JSON")).collect()
    }

    /// Starts `windlass serve` on a free port, and returns once it has printed its address.
    pub fn serve(&mut self, args: &[&str]) {
        let args = args.iter().map(|arg| (*arg).to_owned()).collect();
        self.listen("127.0.0.1:0", args);
    }

    /// Starts the server again, with the same port and options.
    pub fn restart(&mut self) {
        let address = self.address().to_string();
        let (_, args) = self.started.clone().expect("the server was started");
        self.listen(&address, args);
    }

    /// Sends SIGKILL to the server, and waits until it is gone.
    pub fn kill(&mut self) {
        drop(self.server.take().expect("the server runs"));
    }

    /// Sends SIGTERM to the server, and waits until it is gone.
    pub fn terminate(&mut self) -> ExitStatus {
        self.server.take().expect("the server runs").terminate()
    }

    pub fn pid(&self) -> u32 {
        self.server.as_ref().expect("the server runs").pid()
    }

    /// What the server wrote to stderr, over all its starts.
    pub fn log(&self) -> String {
        std::fs::read_to_string(self.path("serve.err")).unwrap_or_default()
    }

    /// The address that the server printed, with the token.
    pub fn login_url(&self) -> String {
        self.printed().to_owned()
    }

    pub fn token(&self) -> &str {
        let parts = self.printed().split_once("token=");
        parts.expect("the address has a token").1
    }

    /// Where the server listens, whatever address it prints.
    pub fn address(&self) -> SocketAddr {
        let log = self.log();
        let (_, rest) = log.rsplit_once("listening on ").expect("it listens");
        let address = rest.split([' ', ',', ';', '\n']).next().unwrap_or_default();
        address.parse().expect("the address has an IP and a port")
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address())
    }

    /// A request without the token.
    pub fn request(&self, method: &str, path: &str) -> HttpRequest {
        HttpRequest::new(self.address(), method, path)
    }

    #[track_caller]
    pub fn get(&self, path: &str) -> HttpAnswer {
        self.request("GET", path).bearer(self.token()).send()
    }

    #[track_caller]
    pub fn post(&self, path: &str, body: &Value) -> HttpAnswer {
        let request = self.request("POST", path).bearer(self.token());
        request.json(body).send()
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.home.path().join(name)
    }

    pub fn journal(&self) -> PathBuf {
        self.path("journal")
    }

    /// The binary with a clean environment.
    pub fn command(&self, args: &[&str]) -> Command {
        self.isolated(&self.binary, args)
    }

    /// A command that notices a closed terminal, even if the tests run under `nohup`.
    pub fn command_with_hangup(&self, args: &[&str]) -> Command {
        let mut env = self.isolated(Path::new("/usr/bin/env"), &["--default-signal=HUP"]);
        env.arg(&self.binary).args(args);
        env
    }

    fn isolated(&self, program: &Path, args: &[&str]) -> Command {
        let mut command = isolated(program, self.home.path());
        command.args(args).envs(self.environment.iter().cloned()).current_dir(self.home.path());
        command
    }

    pub fn run(&self, args: &[&str]) -> Output {
        self.command(args).output().expect("the binary runs")
    }

    /// Runs a command that must exit with 0, and returns its stdout.
    #[track_caller]
    pub fn succeed(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "{args:?}: {}", transcript(&output));
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    /// Starts a run on a cluster of [`simulate`](Self::simulate), and hands it to the server.
    pub fn start(&self, cluster: usize, args: &[&str]) -> RunId {
        self.start_on(&["--context", &self.contexts()[cluster]], args)
    }

    /// Like [`start`](Self::start), on the cluster that the options in `access` select.
    pub fn start_on(&self, access: &[&str], args: &[&str]) -> RunId {
        let before = self.runs();
        let output = self.once_ready(&[access, &["start"], args, &["--detach"]].concat());
        let printed = transcript(&output);
        let mut new = self.runs().into_iter().filter(|run| !before.contains(run));
        new.find(|run| printed.contains(&format!("{run:#}")))
            .unwrap_or_else(|| panic!("start names no new run: {printed}"))
    }

    /// Starts an EUS update that stops at `ack-hop-2`, and then at `release-pool-worker`.
    pub fn start_gated(&self, cluster: usize) -> RunId {
        self.start_gated_on(&["--context", &self.contexts()[cluster]])
    }

    pub fn start_gated_on(&self, access: &[&str]) -> RunId {
        let plan = self.once_ready(&[access, &["-o", "json", "plan"], &GATED_UPDATE].concat());
        let plan: Value = serde_json::from_slice(&plan.stdout).expect("the plan is JSON");
        let digest = plan["digest"].as_str().expect("a plan has a digest");
        self.start_on(access, &[&GATED_UPDATE[..], &["--digest", digest]].concat())
    }

    /// The runs of the journal, oldest first.
    pub fn runs(&self) -> Vec<RunId> {
        let all = self.read(JournalReader::records);
        let first = all.into_iter().filter(|r| r.seq == 1);
        first.map(|record| record.run).collect()
    }

    pub fn records(&self, run: RunId) -> Vec<Record> {
        self.read(|reader| reader.records_of(run))
    }

    /// Waits until the run has an open gate, and returns its name.
    #[track_caller]
    pub fn await_gate(&self, run: RunId) -> String {
        let gate = |records: &[Record]| {
            let view = RunView::fold(records)?;
            view.open_gates().next().map(|gate| gate.name.clone())
        };
        try_seldom("an open gate", || self.check_history(run, gate))
    }

    /// Waits for the event that ends the run.
    #[track_caller]
    pub fn await_end(&self, run: RunId) -> Event {
        let end = |records: &[Record]| {
            let mut events = records.iter().map(|record| &record.event);
            events.find(|event| event.ends_run()).cloned()
        };
        try_seldom("the end of the run", || self.check_history(run, end))
    }

    #[track_caller]
    pub fn await_history<T>(
        &self,
        what: &str,
        run: RunId,
        mut check: impl FnMut(&[Record]) -> Option<T>,
    ) -> T {
        try_until(what, || self.check_history(run, &mut check))
    }

    fn check_history<T>(
        &self,
        run: RunId,
        check: impl FnOnce(&[Record]) -> Option<T>,
    ) -> Result<T, String> {
        let records = self.records(run);
        if self.retry_if_simulator_lagged(&records) {
            return Err("the simulator lags".to_owned());
        }
        check(&records).ok_or_else(|| format!("last event: {:?}", records.last()))
    }

    /// On a loaded machine the simulator can miss the five minutes that a cluster has to accept an
    /// update. The run then asks whether to try again, and this says yes, as a person would.
    fn retry_if_simulator_lagged(&self, records: &[Record]) -> bool {
        let Some(view) = RunView::fold(records) else {
            return false;
        };
        let mut gates = view.open_gates();
        let Some(gate) = gates.find(|gate| gate.text.contains("did not start the update")) else {
            return false;
        };
        self.succeed(&["approve", &view.state.run.to_string(), &gate.name]);
        true
    }

    fn read(&self, select: impl FnOnce(&JournalReader) -> Records) -> Vec<Record> {
        let Ok(reader) = JournalReader::open(&self.journal()) else {
            return Vec::new();
        };
        let records = select(&reader).collect::<Result<_, _>>();
        records.expect("the journal is intact")
    }

    /// Preflight has blockers until the operators of a new cluster have reported.
    fn once_ready(&self, args: &[&str]) -> Output {
        let output = try_seldom("the cluster to have no blockers", || {
            let output = self.run(args);
            let printed = transcript(&output);
            if !output.status.success() && printed.contains("can't start on this cluster") {
                return Err(printed);
            }
            Ok(output)
        });
        assert!(output.status.success(), "{args:?}: {}", transcript(&output));
        output
    }

    fn listen(&mut self, address: &str, args: Vec<String>) {
        assert!(self.server.is_none(), "the server runs already");
        let (server, printed) = try_until("the port to be free", || {
            let mut command = self.command(&["serve", "--listen", address]);
            command.args(&args);
            let known = self.log().len();
            let mut server = Daemon::spawn(command, &self.path("serve"));
            match server.await_line("://") {
                Ok(printed) => Ok((server, printed)),
                // A parallel test may get the port while the server is down.
                Err(error) if self.log()[known..].contains("in use") => Err(error),
                Err(error) => panic!("the server does not start: {error}"),
            }
        });
        self.server = Some(server);
        self.started = Some((printed, args));
    }

    fn printed(&self) -> &str {
        &self.started.as_ref().expect("the server was started").0
    }
}

impl Drop for Served {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            let last = &lines[lines.len().saturating_sub(30)..];
            eprintln!("the server's last lines:\n{}", last.join("\n"));
        }
    }
}

fn transcript(output: &Output) -> String {
    format!("{}\n{}", output.status, printed(output))
}
