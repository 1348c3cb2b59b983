//! A cluster, two laptops, and the commands that are typed on them.

use std::cell::RefCell;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::mpsc;
use windlass_cluster::lease::{NAME, NAMESPACE};
use windlass_engine::OpenRun;
use windlass_runner::{Failure, JournalView};
use windlass_server::FileSettings;
use windlass_sim::store::resources::{LEASES, NAMESPACES};
use windlass_sim::{ClusterShape, Rng, Scenario, Sim, SimClock};

use super::script::Script;
use crate::search::machine::Machine;
use crate::search::process::Process;

/// Long enough to wait for the lease of a runner that was killed.
const COMMAND_LIMIT: TimeDelta = TimeDelta::minutes(10);

const LOOK_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::search) enum Laptop {
    Ana,
    Ben,
}

/// A command, which may still be running.
#[derive(Clone)]
pub(in crate::search) struct Typed(Arc<Process>);

impl Typed {
    pub(in crate::search) fn failure(&self) -> Option<Failure> {
        self.0.state().outcome.clone()?.err()
    }

    pub(in crate::search) fn stdout(&self) -> String {
        self.0.state().stdout.clone()
    }

    /// All that it has printed, with its error.
    pub(in crate::search) fn text(&self) -> String {
        let error = self.failure().map_or_default(|it| it.with_next());
        let stderr = self.0.state().stderr.join("\n");
        format!("{}{stderr}\n{error}", self.stdout())
    }

    #[track_caller]
    pub(super) fn succeeds(self) -> Self {
        assert_eq!(self.failure(), None);
        self
    }
}

pub(in crate::search) struct Scene {
    pub(in crate::search) sim: Arc<Sim>,
    pub(super) script: Option<Script>,
    machines: [Arc<Machine>; 2],
    log: Vec<(String, Option<Typed>)>,
    scratch: TempDir,
}

impl Scene {
    pub(in crate::search) fn new(shape: ClusterShape, begins_at: DateTime<Utc>) -> Self {
        // In memory, a sync costs nothing.
        let place = Some(Path::new("/dev/shm")).filter(|dir| dir.is_dir());
        let scratch = tempfile::Builder::new()
            .permissions(Permissions::from_mode(0o700))
            .tempdir_in(place.map_or_else(std::env::temp_dir, Path::to_owned))
            .unwrap();
        let clock = SimClock::new(begins_at, 1.0);
        let sim = Arc::new(Sim::start(shape, Scenario::default(), clock).unwrap());
        let machine = |name| Machine::new(name, scratch.path(), vec![sim.clone()]);
        Self { machines: ["ana", "ben"].map(machine), sim, script: None, log: Vec::new(), scratch }
    }

    pub(in crate::search) fn now(&self) -> DateTime<Utc> {
        self.sim.clock().now()
    }

    pub(in crate::search) fn machine(&self, laptop: Laptop) -> &Arc<Machine> {
        &self.machines[laptop as usize]
    }

    pub(super) fn path(&self, name: &str) -> String {
        self.scratch.path().join(name).display().to_string()
    }

    /// Returns its path.
    pub(in crate::search) fn write_file(&self, name: &str, content: &Value) -> String {
        fs::write(self.path(name), content.to_string()).unwrap();
        self.path(name)
    }

    pub(super) fn note(&mut self, line: &str) {
        let line = format!("{} {line}", self.now().format("%T"));
        self.log.push((line, None));
    }

    /// Returns when the command has ended, or has become a runner.
    pub(in crate::search) async fn command(&mut self, laptop: Laptop, line: &str) -> Typed {
        let words = shlex::split(line).unwrap();
        let news = (laptop as usize, mpsc::unbounded_channel().0);
        let rng = Rng::new(self.log.len() as u64);
        let process = Process::spawn(self.machine(laptop), news, &words, rng);
        let line = format!("{} {laptop:?}$ windlass {line}", self.now().format("%T"));
        self.log.push((line, Some(Typed(process.clone()))));
        self.await_soon(|| !process.is_alive() || process.has_worker()).await;
        Typed(process)
    }

    /// Like `command`, for one that only reads and is typed too often to be logged.
    pub(in crate::search) async fn glance(&mut self, laptop: Laptop, line: &str) -> Typed {
        let typed = self.command(laptop, line).await;
        self.log.pop();
        typed
    }

    /// A paused clock jumps to the next timer even if a socket is ready. Near timers keep those
    /// jumps short while a command talks to a runner.
    async fn await_soon(&self, is_done: impl Fn() -> bool) {
        let began = self.now();
        while !is_done() {
            let waited = self.now() - began;
            assert!(waited < COMMAND_LIMIT, "the last command hangs");
            let tick = (waited / 20).clamp(TimeDelta::milliseconds(2), TimeDelta::seconds(1));
            self.sim.clock().sleep_until(self.now() + tick).await;
        }
    }

    /// Plans a file and starts that plan, as the page of the laptop's server does. Returns the
    /// plan's text, and why it did not start.
    pub(super) async fn start_on_page(
        &mut self,
        laptop: Laptop,
        path: &str,
    ) -> (String, Option<Failure>) {
        let server = self.processes(laptop).next().unwrap().clone();
        let command = server.parse(&["serve".to_owned()]);
        let files = command.served_files(&[path.into()]).unwrap();
        let shown = Rc::new(RefCell::new(String::new()));
        let text = shown.clone();
        let start = async move {
            let file = files.list().remove(0);
            let (plan, application) = files.plan(&file).await?;
            text.replace(plan.text);
            plan.obstacle.map_or(Ok(()), Err)?;
            let settings =
                FileSettings { by: "ben".to_owned(), reason: None, with_approvals: true };
            files.apply(application, settings).await
        };
        let task = tokio::task::spawn_local(Box::pin(start));
        self.await_soon(|| task.is_finished()).await;
        let failure = task.await.unwrap().err();
        let error = failure.as_ref().map_or_default(Failure::with_next);
        let text = format!("{}\n{error}", shown.take());
        self.note(&format!("{laptop:?} starts {path} on the page\n{text}"));
        (text, failure)
    }

    fn processes(&self, laptop: Laptop) -> impl Iterator<Item = &Arc<Process>> {
        let machine = self.machine(laptop);
        let all = self.log.iter().filter_map(|(_, it)| Some(&it.as_ref()?.0));
        all.filter(move |it| it.is_alive() && Arc::ptr_eq(&it.machine, machine))
    }

    pub(in crate::search) fn has_runner(&self, laptop: Laptop) -> bool {
        self.processes(laptop).next().is_some()
    }

    pub(super) async fn kill(&mut self, laptop: Laptop) {
        self.note(&format!("{laptop:?}$ kill -9 %windlass"));
        self.processes(laptop).for_each(|it| it.kill());
        // The tasks are dropped when they are next polled.
        self.sim.clock().sleep(Duration::from_millis(1)).await;
    }

    /// Ctrl-C for each command but a server.
    pub(in crate::search) async fn interrupt(&mut self, laptop: Laptop) {
        self.note(&format!("{laptop:?}$ kill -INT %windlass"));
        let commands = || self.processes(laptop).filter(|it| !it.is_server);
        commands().for_each(|it| it.interrupt());
        self.await_soon(|| commands().next().is_none()).await;
    }

    /// The open runs of a laptop's journal.
    pub(super) fn open_runs(&self, laptop: Laptop) -> Vec<OpenRun> {
        let dir = self.machine(laptop).journal();
        if !dir.join("log").exists() {
            return Vec::new();
        }
        JournalView::open(&dir).unwrap().open_runs().runs
    }

    /// The one of them that is not a fleet.
    pub(in crate::search) fn open_run(&self, laptop: Laptop) -> Option<OpenRun> {
        let mut runs = self.open_runs(laptop).into_iter();
        runs.find(|run| run.cluster.as_deref() == Some(self.sim.cluster_id()))
    }

    /// Lets time pass until the condition is met, or until the limit. Returns whether it is met.
    pub(super) async fn until(
        &mut self,
        limit: DateTime<Utc>,
        is_met: impl Fn(&Self) -> bool,
    ) -> bool {
        while !is_met(self) {
            if self.now() >= limit {
                return false;
            }
            let next = limit.min(self.now() + LOOK_INTERVAL);
            self.sim.clock().sleep_until(next).await;
            let now = self.now();
            if let Some(script) = &mut self.script {
                script.go_on(now).await;
            }
        }
        true
    }

    /// `oc annotate lease/windlass`. A cluster without the lease gets an empty one first.
    pub(super) fn annotate_lease(&mut self, key: &str, value: Option<&str>) {
        self.note(&format!("oc annotate lease/windlass {key}={value:?}"));
        let store = self.sim.store();
        if !store.has_namespace(NAMESPACE) {
            let object =
                json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}});
            store.create(&NAMESPACES, object).unwrap();
        }
        if store.get(&LEASES, Some(NAMESPACE), NAME).is_none() {
            let metadata = json!({"namespace": NAMESPACE, "name": NAME});
            let object =
                json!({"apiVersion": LEASES.api_version(), "kind": "Lease", "metadata": metadata});
            store.create(&LEASES, object).unwrap();
        }
        let annotate = |lease: &mut Value| {
            let annotations = &mut lease["metadata"]["annotations"];
            match value {
                Some(value) => annotations[key] = value.into(),
                None => drop(annotations.as_object_mut().unwrap().remove(key)),
            }
        };
        store.modify(&LEASES, Some(NAMESPACE), NAME, annotate).unwrap();
    }

    /// `oc patch mcp/worker`. The API server notes who has written the field.
    pub(super) async fn pause_pool(&mut self) {
        self.note("oc patch mcp/worker: paused");
        let path = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
        let request = http::Request::patch(format!("{path}?fieldManager=kubectl-patch"))
            .header("content-type", "application/merge-patch+json")
            .body(br#"{"spec":{"paused":true}}"#.to_vec());
        let client = kube::Client::new(self.sim.service(), "default");
        client.request_text(request.unwrap()).await.unwrap();
    }

    pub(super) fn lease_annotations(&self) -> Value {
        let lease = self.sim.store().get(&LEASES, Some(NAMESPACE), NAME);
        lease.map_or(Value::Null, |it| it["metadata"]["annotations"].clone())
    }
}

impl Drop for Scene {
    fn drop(&mut self) {
        let commands = self.log.iter().filter_map(|(_, typed)| typed.as_ref());
        commands.for_each(|typed| typed.0.kill());
        if !std::thread::panicking() {
            return;
        }
        for (line, typed) in &self.log {
            println!("{line}");
            let text = typed.as_ref().map_or_default(Typed::text);
            // A printed runbook is long, and its script's output follows.
            let lines = text.lines().filter(|line| !line.is_empty()).take(60);
            lines.for_each(|line| println!("    {line}"));
        }
        if let Some(script) = &self.script {
            println!("the script:\n{}", script.text);
        }
        for laptop in [Laptop::Ana, Laptop::Ben] {
            for run in self.open_runs(laptop) {
                let state = (run.paused, run.parked, run.open);
                println!("{laptop:?} has run {:#}: {state:?}", run.run);
            }
        }
        println!("at {}, the lease: {}", self.now(), self.lease_annotations());
    }
}
