//! An administrator who runs a printed runbook with the real `oc`, and approves its gates.

use std::fs::{self, File};
use std::process::Stdio;

use anyhow::{Context as _, Result, ensure};
use tokio::io::AsyncWriteExt as _;
use tokio::process::{Child, Command};
use windlass_judge::{Fact, Ledger, Word};

use crate::fixture::RealCluster;

pub const PERSON: &str = "ana";

/// As in docs/on-call/README.md.
const RUN: &str = "awk '/^`+$/ {p=0} p; /^`+sh$/ {p=1}' runbook.md > runbook.sh
    exec bash runbook.sh";

const LOG: &str = "runbook.log";

/// False, with a message, if a runbook's programs are not installed and not required.
pub fn has_programs() -> Result<bool> {
    for name in ["bash", "jq", "oc"] {
        if which::which(name).is_err() {
            let is_required = std::env::var_os("WINDLASS_REAL_MIRROR").is_some();
            ensure!(!is_required, "{name} is not on the PATH");
            eprintln!("skipped: {name} is not on the PATH");
            return Ok(false);
        }
    }
    Ok(true)
}

/// A runbook under way. Dropping it kills the shell.
pub struct Shell<'a> {
    cluster: &'a RealCluster,
    child: Child,
    answered: usize,
}

impl<'a> Shell<'a> {
    /// Runs the `sh` blocks of a runbook as they are.
    pub fn start(cluster: &'a RealCluster, runbook: &str) -> Result<Self> {
        fs::write(cluster.path("runbook.md"), runbook)?;
        let log = File::create(cluster.path(LOG))?;
        let child = Command::new("bash")
            .args(["-ec", RUN])
            .current_dir(cluster.path(""))
            .env_clear()
            .env("PATH", std::env::var_os("PATH").unwrap_or_default())
            .env("HOME", cluster.path(""))
            .env("KUBECONFIG", cluster.admin_kubeconfig()?)
            .env("POLL_SECONDS", "2")
            // Each `oc` ends too soon to gain from garbage collection.
            .env("GOGC", "off")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .kill_on_drop(true)
            .spawn()?;
        Ok(Self { cluster, child, answered: 0 })
    }

    /// Waits until it asks at this gate.
    pub async fn reach(&mut self, gate: &str) -> Result<()> {
        let found = self.next_gate().await?;
        ensure!(
            found.as_deref() == Some(gate),
            "expected {gate}, found {found:?}\n{}",
            self.log()?
        );
        Ok(())
    }

    /// Waits for something that it does on its way.
    pub async fn until(
        &mut self,
        what: &str,
        mut check: impl AsyncFnMut() -> Result<bool>,
    ) -> Result<()> {
        let is_met = async || {
            ensure!(self.child.try_wait()?.is_none(), "it ended before {what}");
            check().await
        };
        let waited = self.cluster.until(what, is_met).await;
        waited.context(self.log()?)
    }

    /// Waits for a gate, and answers it.
    pub async fn approve(&mut self, gate: &str, ledger: &mut Ledger) -> Result<()> {
        self.reach(gate).await?;
        let sim = &self.cluster.sim;
        let gate = gate.to_owned();
        ledger.see(sim, Fact::Asked { gate: gate.clone(), text: String::new() });
        ledger.say(sim, PERSON, Word::Approve(gate));
        self.answered += 1;
        let stdin = self.child.stdin.as_mut().context("it is piped")?;
        Ok(stdin.write_all(b"yes\n").await?)
    }

    /// Waits until it has succeeded, without another question.
    pub async fn finish(mut self, ledger: &mut Ledger) -> Result<()> {
        let gate = self.next_gate().await?;
        ensure!(gate.is_none(), "it asks again\n{}", self.log()?);
        ledger.see(&self.cluster.sim, Fact::Ended { left: Vec::new() });
        Ok(())
    }

    /// `None` once it has succeeded.
    async fn next_gate(&mut self) -> Result<Option<String>> {
        let cluster = self.cluster;
        let has_stopped =
            async || Ok(self.child.try_wait()?.is_some() || self.open_gate()?.is_some());
        let waited = cluster.until("the runbook", has_stopped).await;
        let log = self.log()?;
        if let Some(status) = self.child.try_wait()? {
            ensure!(status.success(), "{status}\n{log}\n{}", cluster.report().await);
        }
        waited.context(log)?;
        self.open_gate()
    }

    fn open_gate(&self) -> Result<Option<String>> {
        let log = self.log()?;
        let mut gates =
            log.lines().filter_map(|line| line.strip_prefix("Gate ")?.split_once(": type yes"));
        Ok(gates.nth(self.answered).map(|(gate, _)| gate.to_owned()))
    }

    fn log(&self) -> Result<String> {
        Ok(String::from_utf8_lossy(&fs::read(self.cluster.path(LOG))?).into_owned())
    }
}
