//! A runbook's script, with bash and the real `oc`, on simulated time: the clock stands still while
//! the script works, and the script stands still while it sleeps.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};

use chrono::{DateTime, TimeDelta, Utc};
use parking_lot::Mutex;
use windlass_history::report::format::PushLine as _;
use windlass_sim::{Sim, SimServer};
use windlass_tests::TIMEOUT;

/// The last two lines are as in docs/on-call/README.md.
const RUN: &str = r#"exec 2>&1 8<&0 9>&1
    sleep() { echo "sleeps $1" >&9; read -r _ <&8; }
    date() { if [ "$*" = +%s ]; then cat now; else command date "$@"; fi; }
    export -f sleep date
    awk '/^`+$/ {p=0} p; /^`+sh$/ {p=1}' runbook.md > runbook.sh
    exec bash runbook.sh"#;

/// False, with a message, if a runbook's programs are not installed and not required.
pub(super) fn has_programs() -> bool {
    let is_missing = |name: &&str| which::which(name).is_err();
    let Some(name) = ["bash", "jq", "oc"].into_iter().find(is_missing) else {
        return true;
    };
    let is_required = std::env::var_os("WINDLASS_REAL_MIRROR").is_some();
    assert!(!is_required, "{name} is not on the PATH");
    eprintln!("skipped the runbooks: {name} is not on the PATH");
    false
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ScriptState {
    Sleeps(DateTime<Utc>),
    Asks(String),
    Ended,
}

/// Dropping it kills the shell.
pub(super) struct Script {
    pub(super) state: ScriptState,
    /// What it has printed.
    pub(super) text: String,
    /// Whether the person at the script approves the gates of pools. They approve all others.
    pub(super) releases_pools: bool,
    shell: Child,
    lines: Arc<Mutex<Receiver<String>>>,
    dir: PathBuf,
    _server: SimServer,
}

impl Script {
    /// Returns when the script first waits.
    pub(super) async fn start(sim: &Sim, dir: &Path, runbook: &str, releases_pools: bool) -> Self {
        let server = SimServer::start(sim.service(), dir, 0).await.unwrap();
        // The commands in this process have no token, and `oc` has the one in this file.
        let service = sim.service();
        service.auth().require(String::new(), dir.join("token"));
        fs::write(dir.join("runbook.md"), runbook).unwrap();
        let now = sim.clock().now();
        fs::write(dir.join("now"), now.timestamp().to_string()).unwrap();
        let mut shell = Command::new("bash")
            .args(["-ec", RUN])
            .current_dir(dir)
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", dir)
            .env("KUBECONFIG", server.kubeconfig())
            .env("POLL_SECONDS", "240")
            // Each `oc` ends too soon to gain from garbage collection.
            .env("GOGC", "off")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (sender, lines) = mpsc::channel();
        let stdout = BufReader::new(shell.stdout.take().unwrap());
        std::thread::spawn(move || {
            let mut lines = stdout.lines().map_while(Result::ok);
            lines.try_for_each(|line| sender.send(line))
        });
        let mut script = Self {
            state: ScriptState::Ended,
            text: String::new(),
            releases_pools,
            shell,
            lines: Arc::new(Mutex::new(lines)),
            dir: dir.to_owned(),
            _server: server,
        };
        script.state = script.next_wait(now).await;
        script.go_on(now).await;
        script
    }

    /// Ends its sleep if that is over, and answers its gates.
    pub(super) async fn go_on(&mut self, now: DateTime<Utc>) {
        loop {
            let goes_on = match &self.state {
                ScriptState::Sleeps(until) => *until <= now,
                ScriptState::Asks(gate) => self.releases_pools || !gate.ends_with("-pool-worker"),
                ScriptState::Ended => false,
            };
            if !goes_on {
                return;
            }
            fs::write(self.dir.join("now"), now.timestamp().to_string()).unwrap();
            let stdin = self.shell.stdin.as_mut().unwrap();
            stdin.write_all(b"yes\n").unwrap();
            self.state = self.next_wait(now).await;
        }
    }

    async fn next_wait(&mut self, now: DateTime<Utc>) -> ScriptState {
        loop {
            let lines = self.lines.clone();
            // A paused clock does not advance while a blocking task runs.
            let read = move || lines.lock().recv_timeout(TIMEOUT);
            let line = match tokio::task::spawn_blocking(read).await.unwrap() {
                Ok(line) => line,
                Err(RecvTimeoutError::Disconnected) => return ScriptState::Ended,
                Err(RecvTimeoutError::Timeout) => panic!("the script hangs"),
            };
            if let Some(seconds) = line.strip_prefix("sleeps ") {
                return ScriptState::Sleeps(now + TimeDelta::seconds(seconds.parse().unwrap()));
            }
            self.text.line(format!("{} {line}", now.format("%T")));
            let question = line.strip_prefix("Gate ");
            if let Some((gate, _)) = question.and_then(|it| it.split_once(": type yes")) {
                return ScriptState::Asks(gate.to_owned());
            }
        }
    }
}

impl Drop for Script {
    fn drop(&mut self) {
        // It may have exited already.
        let _ = self.shell.kill();
        let _ = self.shell.wait();
    }
}
