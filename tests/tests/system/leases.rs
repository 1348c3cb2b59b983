//! Two laptops and one cluster: only the lease holder's writes reach it.

use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use chrono::TimeDelta;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::time::Instant;
use tower::ServiceExt as _;
use windlass_cluster::lease::{
    self, AcquireMode, Claim, Holder, LeaseError, LeaseGuard, ReleaseOutcome,
};
use windlass_cluster::views::MachineConfigPool;
use windlass_cluster::{Cluster, Patch, Settings};
use windlass_engine::{
    ActivityError, Clock, Event, Registry, RunId, Timestamp, Until, Worker, WorkerOptions,
};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::store::resources::{LEASES, MACHINECONFIGPOOLS};
use windlass_sim::{FaultScript, Rng, Scenario, Sim, SimClock};
use windlass_tests::{Fixture, RunOutcome, SimulatedTime, TestCluster, seeds};

use crate::shapes::quick;

/// The cluster's time on a machine with clock skew.
struct SkewedClock {
    clock: SimClock,
    ahead: TimeDelta,
}

impl Clock for SkewedClock {
    fn now(&self) -> Timestamp {
        (self.clock.now() + self.ahead).into()
    }

    fn sleep_until(&self, at: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(self.clock.sleep_until(at.to_datetime() - self.ahead))
    }
}

type Interference = Box<dyn FnOnce() + Send>;

/// One laptop, with its own breakable connection, clock and journal.
struct Laptop {
    cluster: Arc<Cluster>,
    claim: Claim,
    offline: Arc<AtomicBool>,
    /// Runs after the next lease read is served, before the laptop sees the response.
    surprise: Arc<Mutex<Option<Interference>>>,
}

impl Laptop {
    async fn new(sim: &Sim, who: &str, skew_hours: i64) -> Self {
        let offline = Arc::new(AtomicBool::new(false));
        let surprise = Arc::new(Mutex::new(None::<Interference>));
        let switch = offline.clone();
        let hook = surprise.clone();
        let service = sim.service();
        let network = tower::service_fn(move |request: http::Request<kube::client::Body>| {
            let switch = switch.clone();
            let hook = hook.clone();
            let service = service.clone();
            async move {
                if switch.load(Ordering::Acquire) {
                    return Err(std::io::Error::from(std::io::ErrorKind::ConnectionRefused));
                }
                let is_look =
                    request.method() == "GET" && request.uri().path().ends_with("/leases/windlass");
                let answer = service.oneshot(request).await.map_err(std::io::Error::other);
                let surprise = hook.lock().take_if(|_| is_look);
                if let Some(surprise) = surprise {
                    surprise();
                }
                answer
            }
        });
        let clock = SkewedClock { clock: sim.clock().clone(), ahead: TimeDelta::hours(skew_hours) };
        let settings = Settings::simulated(Arc::new(clock));
        let client = kube::Client::new(network, "default");
        let cluster =
            Arc::new(Cluster::from_client(client, settings).await.expect("the cluster is there"));
        let (user, host) = who.split_once('@').expect("user@host");
        let holder = Holder {
            home: format!("{host}.1"),
            journal: format!("journal-of-{user}"),
            start: "s1".to_owned(),
        };
        Self {
            cluster,
            claim: Claim {
                held: windlass_cluster::lease::HeldLeases::default(),
                holder,
                who: who.to_owned(),
                pid: 4242,
            },
            offline,
            surprise,
        }
    }

    async fn take(
        &self,
        taking: &AcquireMode,
        adopting: &[RunId],
    ) -> Result<LeaseGuard, LeaseError> {
        lease::take(&self.cluster, &self.claim, taking, adopting, &|_| ()).await
    }

    async fn start(&self) -> Result<LeaseGuard, LeaseError> {
        self.take(&AcquireMode::IfFree, &[]).await
    }

    async fn adopt(&self, force: bool, runs: &[RunId]) -> Result<LeaseGuard, LeaseError> {
        self.take(&AcquireMode::TakeOver { reason: "laptop lost".to_owned(), force }, runs).await
    }

    /// A write to the cluster.
    async fn write(&self, note: &str) -> Result<(), ActivityError> {
        write(&self.cluster, note).await
    }

    fn surprise(&self, surprise: impl FnOnce() + Send + 'static) {
        *self.surprise.lock() = Some(Box::new(surprise));
    }
}

async fn write(cluster: &Cluster, note: &str) -> Result<(), ActivityError> {
    let patch = Patch::Merge(json!({"metadata": {"annotations": {"note": note}}}));
    Ok(cluster.patch::<MachineConfigPool>(None, "worker", &patch).await.map(drop)?)
}

/// The notes that reached the cluster, in order.
fn notes(sim: &Sim) -> Vec<String> {
    let pools = sim
        .audit()
        .records()
        .into_iter()
        .filter(|record| record.path.contains(MACHINECONFIGPOOLS.plural));
    pools
        .filter_map(|record| {
            record.body["metadata"]["annotations"]["note"].as_str().map(str::to_owned)
        })
        .collect()
}

pub fn lease_of(sim: &Sim) -> Value {
    sim.store().get(&LEASES, Some("windlass"), "windlass").map_or_default(|lease| (*lease).clone())
}

/// Another holder takes the lease, by any means.
pub fn seize(sim: &windlass_sim::Store, holder: &str) {
    let edit = |lease: &mut Value| {
        lease["spec"]["holderIdentity"] = json!(holder);
        lease["spec"]["leaseTransitions"] =
            json!(lease["spec"]["leaseTransitions"].as_i64().unwrap_or(0) + 1);
        lease["metadata"]["annotations"]["windlass.dev/who"] = json!("bo@laptop-2");
    };
    sim.modify(&LEASES, Some("windlass"), "windlass", edit).expect("the lease is there");
}

fn run(number: u8) -> RunId {
    RunId::from_bytes([number; 16])
}

fn sleep(seconds: u64) -> tokio::time::Sleep {
    tokio::time::sleep(Duration::from_secs(seconds))
}

/// Holds regardless of clock skew. Catches: missing renewals; the renewal time is compared with the
/// local clock (a laptop two hours ahead evicts a live holder, one two hours behind waits for a
/// dead one).
#[tokio::test(start_paused = true)]
async fn second_worker_is_refused_only_while_the_first_is_alive() {
    for (of_ana, of_bo) in [(0, 0), (-2, 0), (2, 0), (0, -2), (0, 2), (-2, 2), (2, -2)] {
        let what = format!("clocks {of_ana} h and {of_bo} h off");
        let sim = Fixture::default().sim();
        let ana = Laptop::new(&sim, "ana@laptop-1", of_ana).await;
        let bo = Laptop::new(&sim, "bo@laptop-2", of_bo).await;
        let held = ana.start().await.expect("it is free");
        assert_eq!(held.epoch(), 1);
        sleep(100).await;
        let error = bo.start().await.err().expect("ana lives");
        let text = error.to_string();
        assert!(
            text.starts_with(&format!(
                "cluster {} is driven by ana@laptop-1 (windlass pid 4242, since ",
                sim.cluster_id()
            )),
            "{text}"
        );
        assert!(
            matches!(bo.adopt(false, &[run(1)]).await, Err(LeaseError::Driven { .. })),
            "{what}"
        );
        ana.write("ana").await.expect("it is ana's");
        // Her process is killed.
        drop(held);
        let began = Instant::now();
        let held = bo.start().await.expect("ana is gone");
        let took = began.elapsed().as_secs();
        assert!((60 + 90..60 + 90 + 20).contains(&took), "{what}: {took} s");
        assert_eq!(held.epoch(), 2);
        bo.write("bo").await.expect("it is bo's");
        assert!(
            ana.write("late").await.is_err_and(|error| error.code == ActivityError::FENCED),
            "{what}"
        );
        assert_eq!(notes(&sim), ["ana", "bo"], "{what}");
    }
}

/// Catches, as do five other tests here: the lease is checked after sending; the fence is missing.
#[tokio::test(start_paused = true)]
async fn worker_that_lost_the_lease_cannot_write() {
    let sim = Fixture::default().sim();
    let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let bo = Laptop::new(&sim, "bo@laptop-2", 0).await;
    let of_ana = ana.start().await.expect("it is free");
    ana.write("before").await.expect("it is ana's");
    seize(sim.store(), "laptop-2.1/journal-of-bo/s0");
    let error = ana.write("after").await.expect_err("it is no longer ana's");
    assert_eq!(error.code, ActivityError::FENCED);
    assert!(error.message.contains("is now driven by bo@laptop-2"), "{error}");
    assert!(of_ana.lost().borrow().is_some());
    // A lost lease stays lost, whatever the Lease object shows later.
    seize(sim.store(), &ana.claim.holder.to_string());
    assert!(ana.write("again").await.is_err());
    assert!(matches!(of_ana.release().await, Ok(ReleaseOutcome::Lost(_))));
    assert_eq!(notes(&sim), ["before"]);
    drop(bo);
}

/// Two connections of one process: the older must not write under the newer one's lease, nor after
/// a backup is restored. Catches: the epoch is not compared.
#[tokio::test(start_paused = true)]
async fn an_older_epoch_of_the_same_holder_is_refused() {
    let sim = Fixture::default().sim();
    let first = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let second = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let of_first = first.start().await.expect("it is free");
    let of_second = second.start().await.expect("it is the same journal");
    assert_eq!((of_first.epoch(), of_second.epoch()), (1, 2));
    assert!(first.write("first").await.is_err());
    second.write("second").await.expect("it holds the younger epoch");
    assert_eq!(notes(&sim), ["second"]);
}

/// Catches: the takeover does not wait, so the write lands after the new holder starts.
#[tokio::test(start_paused = true)]
async fn a_takeover_waits_until_the_last_write_of_the_other_has_landed() {
    let sim = Fixture::default().sim();
    let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let bo = Laptop::new(&sim, "bo@laptop-2", 0).await;
    let held = ana.start().await.expect("it is free");
    let slow = Match { resource: Some(MACHINECONFIGPOOLS.qualified()), ..Match::default() };
    let once = FaultTrigger { times: Some(1), ..FaultTrigger::default() };
    sim.faults().add(FaultScript {
        api: vec![ApiFault { on: slow, when: once, effect: FaultEffect::Delay { seconds: 29.0 } }],
    });
    let cluster = ana.cluster.clone();
    let writing = tokio::spawn(async move { write(&cluster, "ana").await });
    sleep(1).await;
    let began = Instant::now();
    let of_bo = bo.adopt(true, &[]).await.expect("by force");
    assert_eq!(notes(&sim), ["ana"], "it was on its way and must be there before bo begins");
    assert_eq!(began.elapsed().as_secs(), 90);
    assert!(writing.await.expect("no panic").is_ok());
    assert!(held.lost().borrow().is_some(), "the renewals find out, without a write");
    assert_eq!(of_bo.epoch(), 2);
}

/// Catches: API downtime counts against the holder.
#[tokio::test(start_paused = true)]
async fn exactly_one_worker_continues_after_a_shared_outage() {
    let sim = Fixture::default().sim();
    let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let bo = Laptop::new(&sim, "bo@laptop-2", 0).await;
    let held = ana.start().await.expect("it is free");
    sleep(16).await;
    let cluster = (bo.cluster.clone(), bo.claim.clone());
    let taking = tokio::spawn(async move {
        lease::take(&cluster.0, &cluster.1, &AcquireMode::IfFree, &[], &|_| ()).await
    });
    sleep(1).await;
    for laptop in [&ana, &bo] {
        laptop.offline.store(true, Ordering::Release);
    }
    assert_eq!(ana.write("away").await.expect_err("the API is away").code, "unreachable");
    sleep(45).await;
    bo.offline.store(false, Ordering::Release);
    // The reverse order is worse for ana: her network recovers later.
    sleep(20).await;
    ana.offline.store(false, Ordering::Release);
    assert!(matches!(taking.await.expect("no panic"), Err(LeaseError::Driven { .. })), "ana lives");
    ana.write("ana").await.expect("it is still hers");
    assert_eq!((held.epoch(), notes(&sim)), (1, vec!["ana".to_owned()]));
    sleep(600).await;
    assert!(held.lost().borrow().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_can_not_be_read_stops_writes_and_nothing_else() {
    let sim = Fixture::default().sim();
    let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let held = ana.start().await.expect("it is free");
    let looks = Match { resource: Some(LEASES.qualified()), ..Match::default() };
    let busy = FaultEffect::Status { code: 503, retry_after_seconds: None, applied: false };
    sim.faults().add(FaultScript {
        api: vec![ApiFault { on: looks, when: FaultTrigger::default(), effect: busy }],
    });
    let error = ana.write("unknown").await.expect_err("its holder is unknown");
    assert_eq!(
        (error.code.as_str(), error.kind),
        ("unreachable", windlass_engine::FailureKind::Transient),
        "{error}"
    );
    assert!(
        ana.cluster.get::<MachineConfigPool>(None, "worker").await.is_ok(),
        "reads need no lease"
    );
    sleep(200).await;
    sim.faults().clear();
    ana.write("known").await.expect("it was hers all the time");
    assert!(held.lost().borrow().is_none());
    let empty = windlass_sim::store::Preconditions::default();
    sim.store().delete(&LEASES, Some("windlass"), "windlass", &empty).expect("it is there");
    assert_eq!(ana.write("deleted").await.expect_err("it is free").code, ActivityError::FENCED);
    assert_eq!(notes(&sim), ["known"]);
}

/// Catches: the clocks are not compared after the lease check.
#[tokio::test(start_paused = true)]
async fn lease_is_rechecked_after_a_sleep_between_check_and_write() {
    for seized in [false, true] {
        let sim = Fixture::default().sim();
        let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
        let held = ana.start().await.expect("it is free");
        let store = sim.store().clone();
        let clock = sim.clock().clone();
        ana.surprise(move || {
            // The lid closes with the response in flight; it is read an hour later.
            clock.jump(3_600_000);
            if seized {
                seize(&store, "laptop-2.1/journal-of-bo/s0");
            }
        });
        assert_eq!(ana.write("late").await.is_err(), seized);
        assert_eq!(notes(&sim).len(), usize::from(!seized));
        assert_eq!(held.lost().borrow().is_some(), seized);
    }
}

fn adopter_of(held: &LeaseGuard, run: RunId) -> Option<&str> {
    Some(&held.as_taken().adopter(run)?.journal)
}

/// Even after others have held and released the lease. Catches: the marker is not checked.
#[tokio::test(start_paused = true)]
async fn run_adopted_elsewhere_cannot_be_resumed() {
    let sim = Fixture::default().sim();
    let [ana, bo, eve] = ["ana@laptop-1", "bo@laptop-2", "eve@laptop-3"];
    let ana = Laptop::new(&sim, ana, 0).await;
    let bo = Laptop::new(&sim, bo, 0).await;
    let eve = Laptop::new(&sim, eve, 0).await;
    drop(ana.start().await.expect("it is free"));
    let of_bo = bo.adopt(true, &[run(1)]).await.expect("by force");
    assert_eq!(adopter_of(&of_bo, run(1)), Some("journal-of-bo"));
    assert_eq!(of_bo.release().await.ok(), Some(ReleaseOutcome::Released));
    let of_eve = eve.start().await.expect("it was given back");
    assert_eq!(of_eve.release().await.ok(), Some(ReleaseOutcome::Released));
    sleep(3600 * 24 * 30).await;
    let began = Instant::now();
    let of_ana = ana.start().await.expect("it was given back");
    assert_eq!(began.elapsed(), Duration::ZERO, "there is no wait");
    let adopter = of_ana.as_taken().adopter(run(1)).expect("bo has it");
    assert_eq!((adopter.journal.as_str(), adopter.who.as_str()), ("journal-of-bo", "bo@laptop-2"));
    assert!(adopter_of(&of_ana, run(2)).is_none());
    assert_eq!(of_ana.epoch(), 4);
    drop(of_ana);
    let again = ana.adopt(false, &[run(1)]).await.expect("her own");
    assert_eq!(adopter_of(&again, run(1)), Some("journal-of-ana"));
}

#[tokio::test(start_paused = true)]
async fn same_journal_reacquires_immediately_but_a_copy_does_not() {
    let sim = Fixture::default().sim();
    let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let mut again = Laptop::new(&sim, "ana@laptop-1", 0).await;
    drop(ana.start().await.expect("it is free"));
    again.claim.holder.start = "s2".to_owned();
    let began = Instant::now();
    let held = again.start().await.expect("the laptop was rebooted");
    assert_eq!((held.epoch(), began.elapsed()), (2, Duration::ZERO));
    let mut copy = Laptop::new(&sim, "ana@laptop-1", 0).await;
    copy.claim.holder.home = "laptop-2.1".to_owned();
    assert!(matches!(copy.start().await, Err(LeaseError::Driven { .. })), "the journal was copied");
}

/// Catches: the lease is always released.
#[tokio::test(start_paused = true)]
async fn lease_is_not_released_while_a_write_may_still_land() {
    let sim = Fixture::default().sim();
    let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let cut = |effect| {
        let on = Match { resource: Some(MACHINECONFIGPOOLS.qualified()), ..Match::default() };
        FaultScript {
            api: vec![ApiFault {
                on,
                when: FaultTrigger { times: Some(1), ..FaultTrigger::default() },
                effect,
            }],
        }
    };
    for (effect, expect) in [
        (FaultEffect::ResetBefore, ReleaseOutcome::LeftToExpire),
        (FaultEffect::ResetAfter, ReleaseOutcome::LeftToExpire),
        (
            FaultEffect::Status { code: 409, retry_after_seconds: None, applied: false },
            ReleaseOutcome::Released,
        ),
    ] {
        let held = ana.start().await.expect("it is hers");
        sim.faults().add(cut(effect.clone()));
        assert!(ana.write("lost").await.is_err());
        assert_eq!(held.release().await.ok(), Some(expect), "{effect:?}");
    }
    let held = ana.start().await.expect("it is hers");
    sim.faults().add(cut(FaultEffect::ResetBefore));
    assert!(ana.write("lost").await.is_err());
    sleep(90).await;
    assert_eq!(held.release().await.ok(), Some(ReleaseOutcome::Released));
    assert_eq!(lease_of(&sim)["spec"]["holderIdentity"], "");
}

#[tokio::test(start_paused = true)]
async fn a_missing_permission_is_named() {
    let sim = Fixture::default().sim();
    let ana = Laptop::new(&sim, "ana@laptop-1", 0).await;
    let on = Match {
        resource: Some(LEASES.qualified()),
        verbs: vec![windlass_sim::api::Verb::Create],
        ..Match::default()
    };
    sim.faults().add(FaultScript {
        api: vec![ApiFault { on, when: FaultTrigger::default(), effect: FaultEffect::Forbidden }],
    });
    let error = ana.start().await.err().expect("she may not");
    assert_eq!(
        error.to_string(),
        "permission missing: create leases.coordination.k8s.io in namespace windlass"
    );
}

/// Drives the run as far as possible over a laptop's connection.
async fn drive(test_cluster: &TestCluster, laptop: &Laptop, held: &LeaseGuard, begins: bool) {
    let leave: BTreeSet<RunId> = [test_cluster.run_id()]
        .into_iter()
        .filter(|run| {
            adopter_of(held, *run).is_some_and(|it| Some(it) != held.as_taken().holding_journal())
        })
        .collect();
    let options = WorkerOptions {
        until: Until::Settled,
        epoch: Some(held.epoch()),
        leave,
        ..WorkerOptions::default()
    };
    let registry = windlass_workflows::register(Registry::new(), &laptop.cluster);
    let worker = Worker::new(
        Box::new(test_cluster.journal.reopen()),
        registry,
        test_cluster.clock().clone(),
        options,
    );
    let handle = worker.handle();
    // A worker without a run ends at once, so the request must be ready.
    let mut first = None;
    if begins {
        let approvals = ["ack-hop-1", "ack-hop-2", "release-pool-worker", "release-pool-infra"]
            .map(str::to_owned);
        let input = json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60});
        let creation = test_cluster.creation(&input, &approvals).await;
        first = Some(creation.expect("an input"));
    }
    let requests = async {
        if let Some(creation) = first {
            handle.send(creation).await.expect("the worker lives").expect("it is new");
        }
    };
    let ((), report) = futures::future::join(requests, worker.run()).await;
    report.expect("the journal works");
}

/// A worker loses its lease mid-update. It stops without a failure, and the next worker finishes
/// normally. Catches: a fenced attempt is retried, which parks the run.
#[tokio::test(start_paused = true)]
async fn fenced_worker_stops_and_its_successor_finishes() {
    let shape = quick();
    let calm = TestCluster::new("eus-update", shape.clone(), Scenario::calm());
    let ana = Laptop::new(&calm.sim, "ana@laptop-1", 0).await;
    drive(&calm, &ana, &ana.start().await.expect("it is free"), true).await;
    calm.assert_completed();
    let expect = effects(&calm);
    for seed in seeds(1) {
        let after = Rng::new(seed).range(1..expect.len() as u64);
        let test_cluster = TestCluster::new("eus-update", shape.clone(), Scenario::calm());
        let ana = Laptop::new(&test_cluster.sim, "ana@laptop-1", 0).await;
        let bo = Laptop::new(&test_cluster.sim, "bo@laptop-2", 0).await;
        let of_ana = ana.start().await.expect("it is free");
        let adopting = Arc::new(bo);
        let run = test_cluster.run_id();
        let bo = adopting.clone();
        let service = test_cluster.sim.service();
        let taking = tokio::spawn(async move {
            let mut reading = service.audit().reading();
            let written = || {
                service
                    .audit()
                    .records()
                    .iter()
                    .filter(|record| is_effect(&record.path, record.code))
                    .count() as u64
            };
            reading.wait_for(|_| written() >= after).await.expect("the audit lives");
            adopting.adopt(true, &[run]).await
        });
        drive(&test_cluster, &ana, &of_ana, true).await;
        assert!(of_ana.lost().borrow().is_some(), "after {after} writes");
        let blamed = |event: &Event| {
            matches!(
                event,
                Event::ActivityFailed { .. } | Event::RunParked { .. } | Event::RunFailed { .. }
            )
        };
        assert!(
            !test_cluster.history().iter().any(|record| blamed(&record.event)),
            "after {after} writes: {:?}",
            test_cluster.history().last()
        );
        let of_bo = taking.await.expect("no panic").expect("by force");
        drive(&test_cluster, &bo, &of_bo, false).await;
        assert_eq!(
            (test_cluster.ending(), effects(&test_cluster)),
            (RunOutcome::Completed, expect.clone()),
            "after {after} writes"
        );
        let epochs: Vec<u64> =
            test_cluster.history().iter().filter_map(|record| epoch(&record.event)).collect();
        assert_eq!(epochs.last(), Some(&2), "after {after} writes");
    }
}

fn epoch(event: &Event) -> Option<u64> {
    if let Event::RunResumed { epoch, .. } = event { *epoch } else { None }
}

/// Lease traffic does not count as an effect of the run.
fn is_effect(path: &str, code: u16) -> bool {
    code < 300
        && !path.contains("/coordination.k8s.io/")
        && !path.contains("selfsubject")
        && !path.starts_with("/api/v1/namespaces?")
}

fn effects(test_cluster: &TestCluster) -> Vec<String> {
    let own = |effect: &&String| {
        !effect.contains("/coordination.k8s.io/") && !effect.contains("/api/v1/namespaces?")
    };
    test_cluster.effects().iter().filter(own).cloned().collect()
}

/// Catches: a move and another run of one server keep taking a lease from each other.
#[tokio::test(start_paused = true)]
async fn a_worker_holds_each_lease_only_once() {
    let sim = Fixture::default().beginning_now().sim();
    let connect = async || {
        let client = kube::Client::new(sim.service(), "default");
        let settings = Settings::simulated(Arc::new(SimulatedTime(sim.clock().clone())));
        Arc::new(Cluster::from_client(client, settings).await.unwrap())
    };
    let claim = Claim {
        holder: Holder {
            home: "bastion".to_owned(),
            journal: "j".to_owned(),
            start: "s".to_owned(),
        },
        who: "ana@bastion".to_owned(),
        pid: 1,
        held: lease::HeldLeases::default(),
    };
    let take =
        async || lease::take(&connect().await, &claim, &AcquireMode::IfFree, &[], &|_| ()).await;
    let first = take().await.unwrap();
    assert!(matches!(take().await, Err(LeaseError::Driven { .. })));
    assert_eq!(first.release().await.unwrap(), ReleaseOutcome::Released);
    assert_eq!(take().await.unwrap().epoch(), 2);
}

/// Catches: a renewal, the check before a write or the list of stops waits in the rate limiter.
#[tokio::test(start_paused = true)]
async fn the_lease_never_queues_behind_other_requests() {
    let test_cluster = TestCluster::new("eus-update", quick(), Scenario::calm());
    let sim = &test_cluster.sim;
    let ana = Laptop::new(sim, "ana@laptop", 0).await;
    let _held = ana.start().await.unwrap();
    let began = Instant::now();
    let writes = futures::future::try_join_all((0..700).map(|_| ana.write("queued")));
    let renewals = async {
        for _ in 0..4 {
            let before = lease_of(sim)["spec"]["renewTime"].clone();
            sleep(16).await;
            assert_ne!(lease_of(sim)["spec"]["renewTime"], before);
            let asked = Instant::now();
            lease::read_stops(&ana.cluster).await.unwrap();
            assert_eq!(asked.elapsed(), Duration::ZERO);
        }
    };
    let (written, ()) = tokio::join!(writes, renewals);
    written.unwrap();
    // A burst of 300, then five a second, as on a real cluster.
    assert_eq!(began.elapsed().as_secs(), 80);
}
