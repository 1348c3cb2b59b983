//! The fleet workflow on virtual time, over clusters whose runs are known in advance.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use windlass_activities::fleet::{
    ChildEnd, ChildStart, FleetPort, MemberHealth, PortFuture, StartChild, Withdrawal,
};
use windlass_engine::control::{Action, Request, record_offline};
use windlass_engine::journal::MemoryJournal;
use windlass_engine::view::RunView;
use windlass_engine::{
    Clock, DeterminismCheck, Json, Record, Registry, RunId, Timestamp, Worker, WorkerOptions,
};
use windlass_runner::{Failure, FailureClass};
use windlass_workflows::fleet::{self, FLEET, FleetInput, REVISION, is_failure_gate};

use super::sample::SampleRun;

struct ModelledFleet {
    clock: Arc<dyn Clock>,
    clusters: BTreeMap<String, SampleRun>,
    ends: Mutex<BTreeMap<RunId, (Timestamp, ChildEnd)>>,
}

impl FleetPort for ModelledFleet {
    fn start<'a>(&'a self, child: &'a StartChild) -> PortFuture<'a, ChildStart> {
        Box::pin(async move {
            let known = &self.clusters[&child.cluster];
            let Some(at) = known.profile.end(self.clock.now(), known.work) else {
                return Ok(ChildStart::Refused("no window is left".to_owned()));
            };
            let failure = known.failure.clone();
            let end = failure.map_or(ChildEnd::Completed, ChildEnd::Failed);
            let mut ends = self.ends.lock();
            ends.entry(child.run).or_insert((at, end));
            Ok(ChildStart::Started)
        })
    }

    fn ended(&self, run: RunId) -> PortFuture<'_, ChildEnd> {
        let (at, end) = self.ends.lock()[&run].clone();
        Box::pin(async move {
            self.clock.sleep_until(at).await;
            Ok(end)
        })
    }

    fn check<'a>(&'a self, _: &'a str) -> PortFuture<'a, MemberHealth> {
        Box::pin(async { Ok(MemberHealth::Healthy("as at the end of its run".to_owned())) })
    }

    fn cancel(&self, run: RunId) -> PortFuture<'_, bool> {
        let mut ends = self.ends.lock();
        let cancelled = (self.clock.now(), ChildEnd::Cancelled);
        let exists = ends.get_mut(&run).map(|end| *end = cancelled).is_some();
        Box::pin(async move { Ok(exists) })
    }

    /// A modelled run has no steps, so it counts as begun.
    fn withdraw(&self, _: RunId) -> PortFuture<'_, Withdrawal> {
        Box::pin(async { Ok(Withdrawal::GoesOn) })
    }
}

/// Returns the fleet's history. Gates between waves are approved at once; where the fleet stops
/// for failures, the rehearsal ends, unless it is to `go_on`.
pub(super) async fn roll_out(
    input: &FleetInput,
    clusters: BTreeMap<String, SampleRun>,
    clock: Arc<dyn Clock>,
    go_on: bool,
) -> Result<Vec<Record>, Failure> {
    let port: Arc<dyn FleetPort> =
        Arc::new(ModelledFleet { clock: clock.clone(), clusters, ends: Mutex::default() });
    let run = RunId::new(clock.now(), [0; 10]);
    let mut journal = MemoryJournal::new();
    let mut what = Action::Start {
        workflow: FLEET.to_owned(),
        revision: REVISION,
        build: env!("CARGO_PKG_VERSION").to_owned(),
        input: Json::of(input).map_err(broken)?,
        cluster: None,
        approvals: Vec::new(),
        plan: None,
    };
    loop {
        let request = Request {
            run,
            by: "rehearsal".to_owned(),
            reason: Some("approved by the rehearsal".to_owned()),
            what,
        };
        record_offline(&mut journal, &request, clock.now())??;
        let registry = fleet::register(Registry::new(), port.clone());
        let options =
            WorkerOptions { scrutiny: DeterminismCheck::Once, ..WorkerOptions::default() };
        let worker = Worker::new(Box::new(journal.clone()), registry, clock.clone(), options);
        worker.run().await.map_err(broken)?;
        journal = journal.reopen();
        let records = journal.records();
        let state = RunView::fold(&records).map(|view| view.state);
        let gate = state.and_then(|state| state.open_gates().next().map(str::to_owned));
        let Some(gate) = gate.filter(|gate| go_on || !is_failure_gate(gate)) else {
            return Ok(records);
        };
        what = Action::Approve { gate, in_advance: false, seen: None, plan: None };
    }
}

fn broken(error: impl std::fmt::Display) -> Failure {
    Failure::new(
        FailureClass::Failed,
        format!("the fleet can't be rehearsed: {error}"),
        "this is a bug in windlass, please report it",
    )
}
