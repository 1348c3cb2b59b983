//! The real workflow on a worker, with children that follow a script.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};
use windlass_activities::fleet::{
    Blockage, ChildEnd, ChildStart, FleetPort, MemberHealth, PlanChange, PortFuture, StartChild,
    Withdrawal,
};
use windlass_engine::control::{Action, Request, record_offline};
use windlass_engine::journal::MemoryJournal;
use windlass_engine::view::RunView;
use windlass_engine::{
    ActivityError, AttemptHook, Clock, Json, OpenCommand, OpenRun, Registry, RunEnd, RunId,
    Timestamp, TokioClock, Until, Worker, WorkerHandle, WorkerOptions,
};
use windlass_history::report::fleet::FleetTable;
use windlass_history::run::model::RunModel;
use windlass_workflows::fleet::{
    self, CLUSTER_SIGNAL, ClusterAction, ClusterCount, ClusterOverride, FLEET, FleetInput,
    FleetMember, FleetWave, REVISION, RolloutStrategy,
};

pub const MINUTE: Duration = Duration::from_secs(60);
pub const HOUR: Duration = Duration::from_secs(3600);
const RUN: RunId = RunId::from_bytes([7; 16]);

pub fn tolerating(failures: u32) -> RolloutStrategy {
    RolloutStrategy { max_failures: ClusterCount::Number(failures), ..RolloutStrategy::default() }
}

/// Clusters `c0`, `c1`, … in waves `w0`, `w1`, …; the first wave is the canary.
pub fn fleet_of(sizes: &[usize], strategy: RolloutStrategy) -> FleetInput {
    let mut members = (0..).map(|number: usize| FleetMember {
        name: format!("c{number}"),
        id: format!("id-{number}"),
        expected_seconds: HOUR.as_secs(),
        ..FleetMember::default()
    });
    let wave = |(position, size): (usize, &usize)| FleetWave {
        name: format!("w{position}"),
        canary: position == 0,
        clusters: members.by_ref().take(*size).collect(),
        ..FleetWave::default()
    };
    FleetInput {
        name: "night".to_owned(),
        workflow: "cluster-update".to_owned(),
        strategy,
        waves: sizes.iter().enumerate().map(wave).collect(),
        ..FleetInput::default()
    }
}

/// Without one, a child completes after an hour.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ScriptedFault {
    Unreachable,
    Fails,
    TakesTenHours,
    /// Changes nothing until its window opens, after nine of its ten hours.
    WaitsForWindow,
    Unhealthy,
    /// Its plan has changed.
    Changed,
    /// A finding blocks it, and its first window is far away.
    Blocked,
}

#[derive(Clone)]
pub struct ScriptedChild {
    pub cluster: String,
    pub run: RunId,
    pub started: Instant,
    pub ends: Instant,
    pub end: ChildEnd,
}

#[derive(Default)]
pub struct ScriptedPort {
    pub faults: Mutex<BTreeMap<String, ScriptedFault>>,
    pub children: Mutex<Vec<ScriptedChild>>,
    pub blocked_starts: AtomicU32,
    /// A paused child does not end.
    pub paused: Mutex<BTreeSet<RunId>>,
}

impl ScriptedPort {
    fn fault(&self, cluster: &str) -> Option<ScriptedFault> {
        self.faults.lock().get(cluster).copied()
    }

    fn child(&self, run: RunId) -> Option<ScriptedChild> {
        let children = self.children.lock();
        children.iter().find(|child| child.run == run).cloned()
    }
}

impl FleetPort for ScriptedPort {
    fn start<'a>(&'a self, child: &'a StartChild) -> PortFuture<'a, ChildStart> {
        let cluster = child.cluster.as_str();
        let run = child.run;
        Box::pin(async move {
            let (takes, end) = match self.fault(cluster) {
                _ if self.child(run).is_some() => return Ok(ChildStart::Started),
                Some(ScriptedFault::Unreachable) => {
                    return Err(ActivityError::transient("away", "connection refused"));
                }
                Some(ScriptedFault::Changed) if child.plan.is_none() => {
                    return Ok(ChildStart::Changed(Box::new(PlanChange {
                        digest: "0123456789abcdef".to_owned(),
                        lines: vec!["+ release 4.16.26".to_owned()],
                        plan: Json::of(&"new").unwrap(),
                    })));
                }
                Some(ScriptedFault::Blocked) => {
                    let since = child.blocked_since.unwrap_or_default();
                    let hours = self.blocked_starts.fetch_add(1, Ordering::Relaxed) + 1;
                    return Ok(ChildStart::Blocked(Blockage {
                        why: "insights is degraded".to_owned(),
                        since,
                        needed_by: since.plus(100 * HOUR),
                        fails_at: since.plus(108 * HOUR),
                        check_at: since.plus(2 * hours * HOUR),
                    }));
                }
                Some(ScriptedFault::Fails) => (HOUR, ChildEnd::Failed("no disk".to_owned())),
                Some(ScriptedFault::TakesTenHours | ScriptedFault::WaitsForWindow) => {
                    (10 * HOUR, ChildEnd::Completed)
                }
                Some(ScriptedFault::Unhealthy | ScriptedFault::Changed) | None => {
                    (HOUR, ChildEnd::Completed)
                }
            };
            self.children.lock().push(ScriptedChild {
                cluster: cluster.to_owned(),
                run,
                started: Instant::now(),
                ends: Instant::now() + takes,
                end,
            });
            Ok(ChildStart::Started)
        })
    }

    fn ended(&self, run: RunId) -> PortFuture<'_, ChildEnd> {
        Box::pin(async move {
            let child = self.child(run).unwrap();
            if child.ends > Instant::now() {
                tokio::time::sleep_until(child.ends).await;
            }
            while self.paused.lock().contains(&run) {
                sleep(MINUTE).await;
            }
            Ok(child.end)
        })
    }

    fn has_begun(&self, run: RunId) -> PortFuture<'_, bool> {
        let child = self.child(run).unwrap();
        let waits = self.fault(&child.cluster) == Some(ScriptedFault::WaitsForWindow);
        Box::pin(async move { Ok(!waits || child.started.elapsed() >= 9 * HOUR) })
    }

    fn pause<'a>(&'a self, run: RunId, _: &'a str) -> PortFuture<'a, ()> {
        self.paused.lock().insert(run);
        Box::pin(async { Ok(()) })
    }

    fn unpause(&self, run: RunId) -> PortFuture<'_, ()> {
        self.paused.lock().remove(&run);
        Box::pin(async { Ok(()) })
    }

    fn check<'a>(&'a self, cluster: &'a str) -> PortFuture<'a, MemberHealth> {
        Box::pin(async move {
            Ok(if self.fault(cluster) == Some(ScriptedFault::Unhealthy) {
                MemberHealth::Unhealthy("the shop is down".to_owned())
            } else {
                MemberHealth::Healthy(String::new())
            })
        })
    }

    /// Reverting takes ten minutes.
    fn cancel(&self, run: RunId) -> PortFuture<'_, bool> {
        self.paused.lock().remove(&run);
        let mut children = self.children.lock();
        let child = children.iter_mut().find(|child| child.run == run);
        let exists = child.is_some();
        if let Some(child) = child.filter(|child| child.ends > Instant::now()) {
            child.ends = Instant::now() + 10 * MINUTE;
            child.end = ChildEnd::Cancelled;
        }
        Box::pin(async move { Ok(exists) })
    }

    fn withdraw(&self, run: RunId) -> PortFuture<'_, Withdrawal> {
        Box::pin(async move {
            let child = self.child(run).unwrap();
            let waits = self.fault(&child.cluster) == Some(ScriptedFault::WaitsForWindow);
            Ok(if child.ends <= Instant::now() {
                Withdrawal::Ended
            } else if waits && child.started.elapsed() < 9 * HOUR {
                self.cancel(run).await?;
                Withdrawal::Cancelled
            } else {
                Withdrawal::GoesOn
            })
        })
    }
}

pub struct ScriptedFleet {
    pub journal: MemoryJournal,
    pub port: Arc<ScriptedPort>,
    clock: Arc<dyn Clock>,
    worker: Option<(WorkerHandle, JoinHandle<()>)>,
}

impl ScriptedFleet {
    /// Records the fleet. Nothing drives it yet.
    pub fn new(input: &FleetInput, faults: &[(&str, ScriptedFault)]) -> Self {
        let mut journal = MemoryJournal::new();
        let clock = Arc::new(TokioClock::starting_at(Timestamp::default()));
        let start = request(Action::Start {
            workflow: FLEET.to_owned(),
            revision: REVISION,
            build: String::new(),
            input: Json::of(input).unwrap(),
            cluster: None,
            approvals: Vec::new(),
            plan: None,
        });
        let recorded = record_offline(&mut journal, &start, clock.now());
        recorded.unwrap().unwrap();
        let port = Arc::new(ScriptedPort::default());
        let faults = faults.iter().map(|(name, one)| ((*name).to_owned(), *one));
        port.faults.lock().extend(faults);
        Self { journal, port, clock, worker: None }
    }

    pub fn driven(input: &FleetInput, faults: &[(&str, ScriptedFault)]) -> Self {
        let mut fleet = Self::new(input, faults);
        fleet.drive(None, None);
        fleet
    }

    /// Replaces the worker. The new one crashes after so many appends.
    pub fn drive(&mut self, crash_after: Option<u64>, hook: Option<Arc<dyn AttemptHook>>) {
        self.kill();
        let journal = self.journal.reopen();
        if let Some(appends) = crash_after {
            journal.fail_after(appends);
        }
        let options = WorkerOptions { until: Until::Stopped, hook, ..WorkerOptions::default() };
        let registry = fleet::register(Registry::new(), self.port.clone());
        let worker = Worker::new(Box::new(journal), registry, self.clock.clone(), options);
        let handle = worker.handle();
        // It returns only for the crash that a test has asked for.
        let task = tokio::spawn(async move { drop(worker.run().await) });
        self.worker = Some((handle, task));
    }

    pub fn kill(&mut self) {
        if let Some((_, task)) = self.worker.take() {
            task.abort();
        }
    }

    pub async fn send(&self, what: Action) {
        let (handle, _) = self.worker.as_ref().unwrap();
        handle.send(request(what)).await.unwrap().unwrap();
        sleep(Duration::from_secs(1)).await;
    }

    pub fn send_offline(&self, what: Action) {
        let sent = record_offline(&mut self.journal.reopen(), &request(what), self.clock.now());
        sent.unwrap().unwrap();
    }

    pub async fn approve(&self, gate: &str) {
        self.send(Action::Approve {
            gate: gate.to_owned(),
            in_advance: false,
            seen: None,
            plan: None,
        })
        .await;
    }

    pub async fn decide(&self, action: ClusterAction, cluster: &str) {
        let wanted = ClusterOverride {
            cluster: cluster.to_owned(),
            action,
            by: "ana".to_owned(),
            reason: "known".to_owned(),
        };
        self.send(Action::Signal {
            signal: CLUSTER_SIGNAL.to_owned(),
            payload: Json::of(&wanted).unwrap(),
        })
        .await;
    }

    pub fn state(&self) -> OpenRun {
        OpenRun::fold(&self.journal.records()).unwrap()
    }

    pub fn table(&self) -> FleetTable {
        let records = self.journal.records();
        let mut model = RunModel::new(RunView::begin(&records[0]).unwrap());
        for record in &records {
            model.apply(record);
        }
        let history = model.fleet.as_ref().unwrap();
        let table = FleetTable::of(&self.state(), history, |_| None, self.clock.now());
        table.with_outlook(&model, |_| None)
    }

    /// `done failed pending`
    pub fn states(&self) -> String {
        let rows = self.table().clusters;
        let states: Vec<&str> = rows.iter().map(|row| row.state.as_str()).collect();
        states.join(" ")
    }

    /// The clusters that got a run, in order: `c0 c1`.
    pub fn started(&self) -> String {
        let children = self.port.children.lock();
        let names: Vec<&str> = children.iter().map(|one| one.cluster.as_str()).collect();
        names.join(" ")
    }

    /// The open gate's name and text.
    pub fn gate(&self) -> Option<String> {
        self.state().open.into_values().find_map(|open| {
            let OpenCommand::Gate { gate, text, .. } = open else {
                return None;
            };
            Some(format!("{gate}: {text}"))
        })
    }

    pub fn ending(&self) -> String {
        match self.state().ended {
            None => "open".to_owned(),
            Some(RunEnd::Completed(output)) => format!("completed: {output}"),
            Some(RunEnd::Failed(error)) => format!("failed: {error}"),
            Some(RunEnd::Cancelled(error)) => error,
        }
    }
}

fn request(what: Action) -> Request {
    Request { run: RUN, by: "ana".to_owned(), reason: Some("test".to_owned()), what }
}
