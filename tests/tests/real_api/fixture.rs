//! A real control plane under simulated operators, and the command on it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::Mutex;
use windlass_engine::journal::JournalReader;
use windlass_engine::{ActivityError, Event, Record};
use windlass_sim::shape::Timing;
use windlass_sim::{ClusterShape, Sim, SimServer};
use windlass_tests::command::{command_on, in_environment_of, output_of};
use windlass_tests::served::Daemon;
use windlass_tests::{Fixture, TIMEOUT, serve, windlass};

use crate::audit::{AuditEvent, AuditTail, STAND_IN, WINDLASS};
use crate::bridge::Bridge;
use crate::control_plane::{ADMIN, Api, ControlPlane, code};
use crate::{fast_date, kubelet};

/// Simulated seconds per second. The real controllers keep real time, so at a much higher speed
/// they would seem stuck.
const SPEED: f64 = 120.0;

/// For the bridge, and for a test that must act before the worker goes on.
const SHORT_INTERVAL: Duration = Duration::from_millis(20);

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Three control-plane nodes and two workers that update in minutes.
pub fn small_cluster() -> ClusterShape {
    let shape = ClusterShape {
        workloads_per_node: 0,
        timing: Timing {
            operators_minutes: 5.0,
            write_minutes: 0.3,
            reboot_minutes: 1.0,
            ..Timing::default()
        },
        ..ClusterShape::default()
    };
    shape.with_nodes("3+2").expect("a shape")
}

/// Needs a runtime with one thread, so that the bridge never sees half of a controller's step.
pub struct RealCluster {
    pub admin: Api,
    pub sim: Sim,
    bridge: Arc<Mutex<Bridge>>,
    audit: RefCell<(AuditTail, Vec<AuditEvent>)>,
    kubeconfig: PathBuf,
    journal: PathBuf,
    plane: ControlPlane,
    /// The update service, and the APIs of hosted clusters.
    _server: SimServer,
    scratch: TempDir,
}

impl RealCluster {
    /// A cluster on which windlass has the roles that `windlass rbac` prints for these words.
    /// `None` if the test is skipped.
    pub async fn start(shape: ClusterShape, rbac: &str) -> Result<Option<Self>> {
        windlass();
        let mut scratch = tempfile::tempdir()?;
        let Some(plane) = ControlPlane::start(scratch.path()).await? else {
            return Ok(None);
        };
        scratch.disable_cleanup(true);
        eprintln!("logs and journal: {}", scratch.path().display());
        let sim = Fixture::of(shape).beginning_now().speed(SPEED).sim();
        let server = serve(&sim, &scratch.path().join("sim")).await;
        let token = std::fs::read_to_string(scratch.path().join("sim/token"))?;
        kubelet::serve(&sim, &token).await?;
        let tail = || AuditTail::open(&plane.audit_log());
        let bridge = Bridge::new(plane.api(STAND_IN).await?, sim.store().clone(), tail()?).await?;
        let mut cluster = Self {
            admin: plane.api(ADMIN).await?,
            bridge: Arc::new(Mutex::new(bridge)),
            audit: RefCell::new((tail()?, Vec::new())),
            kubeconfig: plane.kubeconfig(WINDLASS, Some(sim.clock()))?,
            journal: scratch.path().join("journal"),
            sim,
            plane,
            _server: server,
            scratch,
        };
        cluster.populate().await?;
        cluster.grant(rbac, WINDLASS).await?;
        cluster.start_controllers().await?;
        Ok(Some(cluster))
    }

    async fn populate(&self) -> Result<()> {
        self.catch_up().await?;
        let bridge = Arc::clone(&self.bridge);
        tokio::spawn(async move {
            loop {
                bridge.lock().await.round().await;
                tokio::time::sleep(SHORT_INTERVAL).await;
            }
        });
        Ok(())
    }

    /// Waits until the server has all that the simulator has now.
    pub async fn catch_up(&self) -> Result<()> {
        self.as_soon_as("the bridge", async || Ok(!self.bridge.lock().await.round().await)).await
    }

    /// From now on, the server's answers to windlass have the simulated time. A run with windows
    /// needs that.
    pub async fn date_answers_in_simulated_time(&mut self) -> Result<()> {
        let mut config: Value = serde_json::from_slice(&std::fs::read(&self.kubeconfig)?)?;
        let Api(client) = self.plane.api(WINDLASS).await?;
        let address = fast_date::serve(client, self.sim.clock().clone()).await?;
        let cluster = &mut config["clusters"][0]["cluster"];
        let extensions = cluster["extensions"].take();
        *cluster = json!({"server": format!("http://{address}"), "extensions": extensions});
        config["users"][0]["user"] = json!({});
        self.kubeconfig = self.path("fast-date.kubeconfig");
        Ok(std::fs::write(&self.kubeconfig, config.to_string())?)
    }

    /// While this work goes on, the server learns nothing from the simulator.
    pub async fn without_news<T>(&self, work: impl Future<Output = T>) -> T {
        let _bridge = self.bridge.lock().await;
        work.await
    }

    /// Gives a user the roles that `windlass rbac` prints for these words.
    pub async fn grant(&self, rbac: &str, user: &str) -> Result<()> {
        let words = format!("rbac {rbac} --to-user {user}");
        let printed = self.windlass(&words).await?;
        ensure!(printed.code == Some(0), "{}", printed.stderr);
        for object in serde_saphyr::from_multiple::<Value>(&printed.stdout)? {
            match self.admin.create(&object).await {
                // A second user shares the roles of the first.
                Err(error) if code(&error) == Some(409) && user != WINDLASS => {}
                created => drop(created.with_context(|| format!("cannot create {object}"))?),
            }
        }
        Ok(())
    }

    async fn start_controllers(&mut self) -> Result<()> {
        self.plane.start_controllers()?;
        self.until("the status of all PDBs", async || {
            let budgets = self.admin.get("/apis/policy/v1/poddisruptionbudgets").await?;
            let mut budgets = budgets["items"].as_array().into_iter().flatten();
            Ok(budgets.all(|budget| budget["status"]["conditions"].is_array()))
        })
        .await
    }

    /// Waits for a condition.
    pub async fn until(&self, what: &str, check: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
        self.poll(POLL_INTERVAL, what, check).await
    }

    /// Waits for a condition that is cheap to check, and returns without delay.
    pub async fn as_soon_as(
        &self,
        what: &str,
        check: impl AsyncFnMut() -> Result<bool>,
    ) -> Result<()> {
        self.poll(SHORT_INTERVAL, what, check).await
    }

    async fn poll(
        &self,
        interval: Duration,
        what: &str,
        mut check: impl AsyncFnMut() -> Result<bool>,
    ) -> Result<()> {
        let started = Instant::now();
        while !check().await? {
            if started.elapsed() > TIMEOUT {
                bail!("waited too long for {what}\n{}", self.report().await);
            }
            tokio::time::sleep(interval).await;
        }
        Ok(())
    }

    pub async fn report(&self) -> String {
        let log = std::fs::read_to_string(self.scratch.path().join("worker.err"));
        let bridge = self.bridge.lock().await;
        format!(
            "{}\nthe bridge retries: {:#?}\nthe server finds invalid: {:#?}",
            log.unwrap_or_default(),
            bridge.retrying,
            bridge.invalid
        )
    }

    pub async fn exists(&self, path: &str) -> Result<bool> {
        match self.admin.get(path).await {
            Err(error) if code(&error) == Some(404) => Ok(false),
            found => Ok(found.map(|_| true)?),
        }
    }

    pub fn audited(&self, wanted: impl Fn(&AuditEvent) -> bool) -> Vec<AuditEvent> {
        let (tail, events) = &mut *self.audit.borrow_mut();
        events.extend(tail.read());
        events.iter().filter(|one| wanted(one)).cloned().collect()
    }

    fn command(&self, words: &str) -> Command {
        let mut command = command_on(self.scratch.path(), &self.journal, &self.kubeconfig);
        // For `oc`.
        command.env("PATH", std::env::var_os("PATH").unwrap_or_default());
        command.args(words.split(' '));
        command.into_std()
    }

    /// Later commands have this journal, as on another machine.
    pub fn use_journal(&mut self, name: &str) {
        self.journal = self.path(name);
    }

    /// A file beside the logs.
    pub fn path(&self, name: &str) -> PathBuf {
        self.scratch.path().join(name)
    }

    pub fn admin_kubeconfig(&self) -> Result<PathBuf> {
        self.kubeconfig_of(ADMIN)
    }

    pub fn kubeconfig_of(&self, user: &str) -> Result<PathBuf> {
        self.plane.kubeconfig(user, None)
    }

    /// The output of a command that must succeed.
    pub async fn stdout_of(&self, words: &str) -> Result<String> {
        let Printed { code, stdout, stderr } = self.windlass(words).await?;
        ensure!(code == Some(0), "{words}: exit {code:?}\n{stdout}{stderr}");
        Ok(stdout)
    }

    /// Runs the command to its end.
    pub async fn windlass(&self, words: &str) -> Result<Printed> {
        let output = output_of(&mut self.command(words).into()).await;
        Ok(Printed {
            code: output.status.code(),
            stdout: String::from_utf8(output.stdout)?,
            stderr: String::from_utf8(output.stderr)?,
        })
    }

    /// Starts the command on a pseudo-terminal, whose keyboard and screen are piped.
    pub fn on_terminal(&self, words: &str) -> tokio::process::Child {
        let plain = self.command(words);
        let words = std::iter::once(plain.get_program()).chain(plain.get_args());
        let words: Vec<String> = words.map(|word| format!("'{}'", word.display())).collect();
        let line = words.join(" ");
        let mut script = tokio::process::Command::from(in_environment_of(&plain, "script"));
        script.args(["--quiet", "--return", "--command", &line, "/dev/null"]);
        script.stdin(Stdio::piped()).stdout(Stdio::piped());
        let script = script.kill_on_drop(true).spawn();
        script.expect("util-linux has `script`")
    }

    /// Dropping the worker sends it SIGKILL.
    pub fn worker(&self, words: &str) -> Daemon {
        Daemon::spawn(self.command(words), &self.scratch.path().join("worker"))
    }

    /// Completes a run. Each new write costs the worker its life, usually before the journal has
    /// the outcome. Returns the number of kills.
    pub async fn run_with_kills(&self, start: &str) -> Result<usize> {
        let mut audit = AuditTail::open(&self.plane.audit_log())?;
        let mut known = BTreeSet::new();
        let mut count_writes = || {
            let writes = audit.read().into_iter().filter(AuditEvent::is_maintenance);
            known.extend(writes.map(|write| write.request()));
            known.len()
        };
        let mut words = start;
        let mut kills = 0;
        loop {
            let before = count_writes();
            let mut worker = self.worker(words);
            let is_over = async || Ok(worker.has_ended() || count_writes() > before);
            self.as_soon_as("the next write", is_over).await?;
            let has_ended = worker.has_ended();
            drop(worker);
            if self.is_completed()? {
                return Ok(kills);
            }
            ensure!(!has_ended, "the worker gave up\n{}", self.report().await);
            words = "resume --yes";
            kills += 1;
        }
    }

    /// Empty while there is no journal.
    pub fn records(&self) -> Result<Vec<Record>> {
        let Ok(journal) = JournalReader::open(&self.journal) else {
            return Ok(Vec::new());
        };
        Ok(journal.records().collect::<Result<_, _>>()?)
    }

    pub fn is_completed(&self) -> Result<bool> {
        let records = self.records()?;
        let mut events = records.iter().map(|record| &record.event);
        Ok(events.any(|event| matches!(event, Event::RunCompleted { .. })))
    }

    /// On a busy machine, the restarts can outlast a step's checks. The run then lifts its pauses,
    /// checks again, and rightly makes the same pauses once more. Either the worker refuses the
    /// step, or the workflow notices first and marks its patch.
    fn has_started_over(&self) -> Result<bool> {
        Ok(self.records()?.iter().any(|record| {
            matches!(&record.event, Event::ActivityFailed { error, .. }
                if error.code == ActivityError::EXPIRED)
                || matches!(&record.event, Event::PatchMarked { patch, .. }
                    if patch == "decisions-expire")
        }))
    }

    /// Checks what holds for every test, and removes the logs.
    pub async fn finish(self) -> Result<()> {
        let writes = self.audited(AuditEvent::is_maintenance);
        let has_started_over = self.has_started_over()?;
        let mut by_object: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        let mut repeated = Vec::new();
        // A request for a reboot may be repeated, because it names the boot that it ends.
        for write in writes.iter().filter(|w| w.object_ref.subresource != "exec") {
            let earlier = by_object.entry(write.path()).or_default();
            let request = write.request();
            // Health checks work again in every long wait, and are then paused once more.
            let is_repeat = if has_started_over || write.path().contains("healthchecks/") {
                earlier.last() == Some(&request)
            } else {
                earlier.contains(&request)
            };
            if is_repeat {
                repeated.push(request.clone());
            }
            earlier.push(request);
        }
        ensure!(repeated.is_empty(), "repeated: {repeated:#?}");
        self.finish_with_repeats().await
    }

    /// The same for a test in which a person has a write repeated.
    pub async fn finish_with_repeats(mut self) -> Result<()> {
        // Only the role `-secrets` is optional in these runs, and a read-only login has no alerts.
        let denied = self.audited(|event| {
            let object = &event.object_ref;
            let is_optional = event.verb == "get"
                && (["secrets", "routes"].contains(&&*object.resource)
                    || event.request().contains("/serviceaccounts/windlass-alerts "));
            event.code() == 403 && !is_optional && event.is_by(WINDLASS)
        });
        let denied: BTreeSet<_> = denied.iter().map(AuditEvent::request).collect();
        let invalid = self.bridge.lock().await.invalid.clone();
        ensure!(
            denied.is_empty() && invalid.is_empty(),
            "denied: {denied:#?}\ninvalid: {invalid:#?}"
        );
        self.scratch.disable_cleanup(false);
        Ok(())
    }
}

#[derive(Debug)]
pub struct Printed {
    pub code: Option<i32>,
    pub stdout: String,
    pub stderr: String,
}
