//! One round, with its own members, workers and clusters.

use std::fs::File;
use std::path::Path;
use std::time::Duration;

use windlass_sim::{ClusterShape, Rng};
use windlass_tests::etcd::EtcdMembers;

use super::clusters::{self, WorkerPids};
use super::judge;
use super::person::{RECOVERIES, StormPerson};
use super::stale::{self, PREFIX};
use super::tally::StormTally;
use super::weather::StormWeather;
use super::workers::{StormMachine, StormWorker};

/// How long the runs may take once nothing is disturbed any more.
const CALM_LIMIT: Duration = Duration::from_secs(300);

pub(super) fn run(
    mut etcd: EtcdMembers,
    dir: &Path,
    count: u64,
    shape: &ClusterShape,
    seed: u64,
    weather: Duration,
) -> StormTally {
    let journal = etcd.journal(PREFIX);
    let pids = WorkerPids::default();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime starts");
    let clusters = runtime.block_on(clusters::start(dir, count, shape, seed, &pids));
    let mut workers = ["worker-0", "worker-1", "worker-2"]
        .map(|name| StormWorker::new(dir, name, &etcd.addresses(), &pids));
    workers.iter_mut().for_each(StormWorker::await_serving);
    let laptop = StormMachine::new(dir, "laptop", &journal);
    let mut person = StormPerson::at(&laptop);
    if seed % 2 == 1 {
        person.start_fleet();
    } else {
        person.start_each(&clusters);
    }
    let restore = person.restore.clone();
    let storm = StormWeather {
        snapshot: dir.join("snapshot.db"),
        // A late restore keeps the takeovers on record, and an early one meets more disturbances.
        snapshot_after: if seed % 4 < 2 { 2 * clusters.len() } else { 1 },
        restore: &restore,
        etcd: &mut etcd,
        workers: &mut workers,
        clusters: &clusters,
        rng: Rng::new(seed),
        log: File::create(dir.join("disturbances")).unwrap(),
        tally: StormTally::default(),
    };
    let mut tally = std::thread::scope(|scope| {
        let attending = scope.spawn(|| person.attend(weather + CALM_LIMIT));
        storm.blow(weather, || attending.is_finished())
    });
    etcd.await_healthy();
    let histories = judge::histories(&laptop, count, &mut tally);
    judge::notes(&histories, &person.notes, restore.get().copied(), &mut tally);
    let changes = stale::revisions(&etcd, dir);
    stale::appends(&changes, &histories, &mut tally);
    for cluster in &clusters {
        judge::cluster(cluster, &mut tally);
        stale::writes(&cluster.sim.audit().records(), &mut tally);
    }
    tally.absorb(person.tally);
    for evidence in [stale::CHECKED_APPENDS, stale::CHECKED_WRITES, RECOVERIES] {
        if tally.count(evidence) == 0 {
            tally.find(format!("there are no {evidence}"));
        }
    }
    tally
}
