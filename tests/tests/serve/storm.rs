//! One server drives several clusters, and is killed in the middle of their updates.
//!
//! `WINDLASS_PROOFS=all` raises the number of clusters; `WINDLASS_SEED=N` repeats a trial.

use std::path::PathBuf;
use std::time::Duration;

use windlass_engine::journal::verify;
use windlass_engine::{Event, Record, RunId};
use windlass_sim::check::ClusterBaseline;
use windlass_sim::{ClusterShape, Rng, Scenario, Sim, SimClock, SimServer};
use windlass_tests::served::Served;
use windlass_tests::{proving_all, seeds, serve};

const HOPS: [&str; 2] = ["4.17.11", "4.18.5"];

const GATES: [&str; 2] = ["ack-hop-2", "release-pool-worker"];

/// It runs in the test's process, because the audit log does not show reboots.
struct ObservedCluster {
    sim: Sim,
    before: ClusterBaseline,
    server: SimServer,
}

#[test]
fn a_killed_server_repeats_no_effect_on_any_cluster() {
    // Simulated time must not outrun the machine.
    let (clusters, pace) = if proving_all() { (20, 500.0) } else { (3, 2000.0) };
    // A trial is long, so a soak adds clusters instead of trials.
    let mut seeds = seeds(1);
    trial(seeds.next().expect("there is a seed"), clusters, pace);
}

fn trial(seed: u64, clusters: u64, pace: f64) {
    let runtime = tokio::runtime::Runtime::new().expect("a runtime starts");
    let mut served = Served::new();
    let clock = SimClock::new(chrono::Utc::now(), pace);
    let observe = |number: u64| {
        let dir = served.path(&format!("cluster-{number}"));
        runtime.block_on(ObservedCluster::start(seed * 100 + number, &clock, dir))
    };
    let clusters: Vec<ObservedCluster> = (0..clusters).map(observe).collect();
    served.serve(&[]);
    let runs = start_together(&served, &clusters);
    let mut rng = Rng::new(seed);
    kill_twice(&mut served, &runs, &mut rng);
    for gate in GATES {
        for run in &runs {
            assert_eq!(served.await_gate(*run), gate);
        }
        // Each approval is followed by a write that must happen once.
        for run in &runs {
            served.succeed(&["approve", &run.to_string(), gate]);
        }
        kill_twice(&mut served, &runs, &mut rng);
    }
    for (run, cluster) in runs.iter().zip(&clusters) {
        let end = served.await_end(*run);
        assert!(matches!(end, Event::RunCompleted { .. }), "{end:?}");
        cluster.assert_updated_once();
    }
    assert!(served.terminate().success());
    let report = verify(&served.journal()).expect("the journal can be read");
    assert!(report.damage.is_none(), "{:?}", report.damage);
}

/// Every kubeconfig calls its context `sim`, so only the cluster's id tells them apart.
fn start_together(served: &Served, clusters: &[ObservedCluster]) -> Vec<RunId> {
    let start = |cluster: &ObservedCluster| {
        let kubeconfig = cluster.server.kubeconfig().display().to_string();
        move || served.start_gated_on(&["--kubeconfig", &kubeconfig])
    };
    std::thread::scope(|scope| {
        let starts: Vec<_> = clusters.iter().map(|c| scope.spawn(start(c))).collect();
        let runs = starts.into_iter().map(std::thread::ScopedJoinHandle::join);
        runs.map(|run| run.expect("the run starts")).collect()
    })
}

/// The second kill falls into the recovery from the first.
fn kill_twice(served: &mut Served, runs: &[RunId], rng: &mut Rng) {
    let mut known: Vec<Vec<Record>> = vec![Vec::new(); runs.len()];
    for most_millis in [100, 600] {
        // This only chooses the moment; every moment must work.
        std::thread::sleep(Duration::from_millis(rng.range(0..most_millis)));
        served.kill();
        for (run, known) in runs.iter().zip(&mut known) {
            let now = served.records(*run);
            assert!(now.starts_with(known), "an event that was on record is gone");
            *known = now;
        }
        served.restart();
    }
}

impl ObservedCluster {
    async fn start(seed: u64, clock: &SimClock, dir: PathBuf) -> Self {
        let shape = ClusterShape { seed, ..ClusterShape::default() };
        let shape = shape.with_nodes("3+2").expect("it is a valid size");
        let sim = Sim::start(shape, Scenario::default(), clock.clone()).expect("it can be built");
        Self { before: ClusterBaseline::of(&sim), server: serve(&sim, &dir).await, sim }
    }

    fn assert_updated_once(&self) {
        let audit = self.sim.audit().records();
        let requests = audit
            .iter()
            .filter(|r| r.code < 300 && r.body.to_string().contains("/spec/desiredUpdate\""));
        assert_eq!(requests.count(), HOPS.len(), "each hop is requested once");
        let violations = self.before.check_update(&self.sim, &HOPS);
        assert!(violations.is_empty(), "{violations:?}");
    }
}
