//! A team applies one file to eleven clusters again and again, while much goes wrong.

use std::collections::BTreeMap;
use std::process::Output;

use serde_json::{Value, json};
use tokio::runtime::Runtime;
use windlass_engine::view::RunView;
use windlass_engine::{OpenRun, Record, RunId, Timestamp};
use windlass_etcd::{EtcdOptions, EtcdStore};
use windlass_judge::judge;
use windlass_sim::check::{ClusterBaseline, hops_completed, pools_updated, requested_targets};
use windlass_sim::store::resources::{CLUSTERVERSIONS, MACHINESETS, NODES};
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock, SimServer};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::ledger::ledger_of;
use windlass_tests::serve;
use windlass_tests::served::{Served, try_seldom, try_until};

const CLUSTERS: usize = 11;
const TARGET: &str = "4.16.25";

/// Clusters, counted from 0, in the order of their turns. No autoscaled one has its turn around
/// the restore.
const FAILS: usize = 2;
const AUTOSCALED: [usize; 3] = [1, 3, 9];
const BY_HAND: usize = 10;

const FILE: &str = "
name: patch
workflow: cluster-update
options: {to: 4.16.25}
approve: '*'
clusters: {folder: clusters}
waves: [{name: canary, canary: true, count: 1}]
strategy: {maxConcurrency: 2, maxFailures: 3}
";

struct Estate {
    laptop: Served,
    etcd: EtcdMembers,
    clusters: Vec<(Sim, ClusterBaseline, SimServer)>,
    _runtime: Runtime,
}

type Histories = BTreeMap<RunId, Vec<Record>>;

impl Estate {
    fn start() -> Option<Self> {
        let etcd = EtcdMembers::start(1)?;
        let mut laptop = Served::new();
        laptop.env("WINDLASS_JOURNAL", etcd.journal("team"));
        std::fs::write(laptop.path("patch.yaml"), FILE).unwrap();
        let runtime = Runtime::new().unwrap();
        let clock = SimClock::new(chrono::Utc::now(), 300.0);
        let cluster = |number: usize| {
            let mut shape = ClusterShape::default().with_pools("worker=2").unwrap();
            shape.seed = number as u64;
            shape.workloads_per_node = 0;
            shape.timing.operators_minutes = 5.0;
            shape.timing.write_minutes = 0.3;
            shape.timing.reboot_minutes = 1.0;
            runtime.block_on(async {
                let sim = Sim::start(shape, Scenario::default(), clock.clone()).unwrap();
                let before = ClusterBaseline::of(&sim);
                let server = serve(&sim, &laptop.path(&format!("clusters/c-{number:02}"))).await;
                (sim, before, server)
            })
        };
        Some(Self {
            clusters: (0..CLUSTERS).map(cluster).collect(),
            laptop,
            etcd,
            _runtime: runtime,
        })
    }

    /// On a host that has never seen the journal.
    fn server(&self) -> Served {
        let mut server = Served::new();
        server.env("WINDLASS_JOURNAL", self.etcd.journal("team"));
        server.serve(&[]);
        server
    }

    fn sim(&self, cluster: usize) -> &Sim {
        &self.clusters[cluster].0
    }

    fn apply(&self, more: &[&str]) -> Output {
        let args = ["apply", "-f", "patch.yaml", "--detach", "-o", "json"];
        self.laptop.run(&[&args, more].concat())
    }

    /// What applying the file would do, once no cluster is blocked.
    fn plan(&self) -> Value {
        try_seldom("a plan without blockers", || {
            let output = self.laptop.run(&["plan", "-f", "patch.yaml", "-o", "json"]);
            let plan = serde_json::from_slice::<Value>(&output.stdout).ok();
            let plan = plan.filter(|_| output.status.success());
            plan.ok_or_else(|| said(&output))
        })
    }

    fn store(&self) -> EtcdStore {
        let address = self.etcd.journal("team").parse().unwrap();
        EtcdStore::connect(&address, &EtcdOptions::default()).unwrap()
    }

    fn histories(&self) -> Histories {
        let store = self.store();
        let heads = store.heads().unwrap().into_iter();
        heads.map(|head| (head.run, store.history(head.run).unwrap())).collect()
    }

    fn status(&self, run: &str) -> Value {
        serde_json::from_str(&self.laptop.succeed(&["status", run, "-o", "json"])).unwrap()
    }

    fn updated(&self) -> usize {
        let is_updated = |sim: &Sim| {
            hops_completed(sim.store(), &[TARGET]).is_empty()
                && pools_updated(sim.store()).is_empty()
        };
        (0..CLUSTERS).filter(|at| is_updated(self.sim(*at))).count()
    }

    /// Each further cluster gets the time limit anew.
    fn await_updated(&self, count: usize) {
        for wanted in 1..=count {
            let mut polls = 0_u32;
            try_until(&format!("{wanted} updated clusters"), || {
                if self.updated() >= wanted {
                    return Ok(());
                }
                polls += 1;
                if polls.is_multiple_of(100) {
                    self.retry_where_the_simulator_lagged();
                }
                Err(String::new())
            });
        }
    }

    /// On a loaded machine a simulator can be too slow to accept an update; a person says retry.
    fn retry_where_the_simulator_lagged(&self) {
        let store = self.store();
        for run in store.heads().unwrap().into_iter().map(|head| head.run) {
            // The summary costs much less than the history.
            let state = store.run(run).unwrap().unwrap().state;
            if state.is_none_or(|state| state.open_gates().next().is_none()) {
                continue;
            }
            let view = RunView::fold(&store.history(run).unwrap()).unwrap();
            let lagged = view.open_gates();
            for gate in lagged.filter(|gate| gate.text.contains("did not start the update")) {
                self.laptop.succeed(&["approve", &run.to_string(), &gate.name]);
            }
        }
    }

    /// A run that is lost between its pauses and its request leaves a pool that blocks the next
    /// plan, until a person has looked at it.
    fn await_no_pause_without_request(&self) {
        try_until("each run that has paused to request its update", || {
            let is_between = |at: &usize| {
                let (sim, before, _) = &self.clusters[*at];
                requested_targets(&sim.audit().records()).is_empty()
                    && !before.check_reverted(sim).is_empty()
            };
            let is_meddled = |at: &usize| AUTOSCALED.contains(at) || [FAILS, BY_HAND].contains(at);
            let between = (0..CLUSTERS).filter(|at| !is_meddled(at)).find(is_between);
            between.map_or(Ok(()), |at| Err(format!("c-{at}")))
        });
    }

    fn cordon(&self, cluster: usize, is_cordoned: bool) {
        let store = self.sim(cluster).store();
        let nodes = store.list(&NODES);
        let master = nodes
            .iter()
            .rfind(|node| node["metadata"]["labels"]["node-role.kubernetes.io/master"].is_string());
        let name = master.unwrap()["metadata"]["name"].as_str().unwrap();
        store
            .modify(&NODES, None, name, |node| {
                node["spec"]["unschedulable"] = json!(is_cordoned);
            })
            .unwrap();
    }

    fn autoscale(&self, cluster: usize) {
        let store = self.sim(cluster).store();
        let set = store.list(&MACHINESETS).remove(0);
        let text = |key: &str| set["metadata"][key].as_str();
        store
            .modify(&MACHINESETS, text("namespace"), text("name").unwrap(), |set| {
                set["spec"]["replicas"] = json!(set["spec"]["replicas"].as_u64().unwrap() + 1);
            })
            .unwrap();
    }

    fn update_by_hand(&self, cluster: usize) {
        let store = self.sim(cluster).store();
        let version = store.get(&CLUSTERVERSIONS, None, "version").unwrap();
        let offered = version["status"]["availableUpdates"].as_array().unwrap();
        let release = offered.iter().find(|it| it["version"] == TARGET).unwrap();
        store
            .modify(&CLUSTERVERSIONS, None, "version", |version| {
                version["spec"]["desiredUpdate"] =
                    json!({"version": TARGET, "image": release["image"]});
            })
            .unwrap();
    }
}

fn said(output: &Output) -> String {
    let [stdout, stderr] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    format!("{}: {stderr}{stdout}", output.status)
}

#[track_caller]
fn run_of(output: &Output) -> String {
    assert!(output.status.success(), "{}", said(output));
    let status: Value = serde_json::from_slice(&output.stdout).unwrap();
    status["run"].as_str().unwrap().to_owned()
}

#[test]
fn one_file_updates_each_cluster_once_whatever_happens_between_its_applications() {
    let Some(mut estate) = Estate::start() else {
        return;
    };
    let mut server = estate.server();
    let reviewed = estate.plan();
    let digest = reviewed["digest"].as_str().unwrap();
    let first = run_of(&estate.apply(&["--digest", digest]));
    estate.cordon(FAILS, true);
    estate.update_by_hand(BY_HAND);
    for cluster in AUTOSCALED {
        estate.autoscale(cluster);
    }
    estate.await_updated(3);

    server.kill();
    server = estate.server();
    assert_eq!(run_of(&estate.apply(&["--digest", digest])), first);
    estate.await_updated(4);
    // The other clusters don't wait for it.
    try_seldom("the cordoned cluster to fail", || {
        let rows = &estate.status(&first)["fleet"]["clusters"];
        let has_failed = rows[FAILS]["state"] == "failed";
        has_failed.then_some(()).ok_or_else(|| format!("{rows:#}"))
    });

    let snapshot = estate.laptop.path("snapshot.db");
    estate.etcd.save(&snapshot);
    estate.await_updated(estate.updated() + 2);
    estate.await_no_pause_without_request();
    server.kill();
    let before_restore = estate.histories();
    estate.etcd.restore(&snapshot);
    estate.etcd.revoke_leases();
    let _server = estate.server();
    recover(&estate);

    estate.cordon(FAILS, false);
    let plan = estate.plan();
    let second = run_of(&estate.apply(&["--digest", plan["digest"].as_str().unwrap()]));
    assert_ne!(second, first);
    estate.await_updated(CLUSTERS);
    try_seldom("the fleet to complete", || {
        let status = estate.status(&second);
        (status["state"] == "completed").then_some(()).ok_or(format!("{status:#}"))
    });

    let histories = estate.histories();
    let last = estate.apply(&["--yes"]);
    let answer: Value = serde_json::from_slice(&last.stdout).expect("it prints JSON");
    assert_eq!(answer["action"], "none", "{}", said(&last));
    assert_eq!(answer["done"].as_object().unwrap().len(), CLUSTERS);
    assert_eq!(estate.histories(), histories);
    for cluster in 0..CLUSTERS {
        assert_updated_once(&estate, cluster);
        assert_only_allowed(&estate, cluster, &before_restore, &histories);
    }
}

/// Until a person has seen the difference, `apply` moves nothing.
fn recover(estate: &Estate) {
    try_seldom("every open run to be held", || {
        let open = estate.laptop.succeed(&["list", "--open", "-o", "json"]);
        let rows: Vec<Value> = serde_json::from_str(&open).unwrap();
        let is_held = rows.iter().all(|row| row["awaits_recovery"] == true);
        is_held.then_some(()).ok_or(open)
    });
    let refused = said(&estate.apply(&["--yes"]));
    assert!(refused.contains("windlass recover"), "{refused}");
    estate.laptop.succeed(&["recover", "--yes", "--reason", "etcd was restored"]);
}

fn assert_updated_once(estate: &Estate, cluster: usize) {
    let (sim, before, _) = &estate.clusters[cluster];
    let requested = requested_targets(&sim.audit().records());
    assert_eq!(requested.len(), usize::from(cluster != BY_HAND), "c-{cluster}: {requested:?}");
    let reboots = sim.reboot_counts();
    assert!(reboots.len() >= 5, "c-{cluster}: {reboots:?}");
    assert!(reboots.values().all(|times| *times <= 1), "c-{cluster}: {reboots:?}");
    if !AUTOSCALED.contains(&cluster) {
        let left = before.check_reverted(sim);
        assert!(left.is_empty(), "c-{cluster}: {left:?}");
    }
}

/// Each run answers for the cluster until the next one starts. What the restore took from a
/// history was still allowed.
fn assert_only_allowed(estate: &Estate, cluster: usize, lost: &Histories, kept: &Histories) {
    let sim = estate.sim(cluster);
    let mut histories = lost.clone();
    for (run, history) in kept {
        let whole = histories.entry(*run).or_default();
        let lost_until = whole.last().map(|record| record.at);
        let later = history.iter().filter(|record| Some(record.at) > lost_until);
        whole.extend(later.cloned());
    }
    let is_here = |history: &Vec<Record>| {
        OpenRun::begin(&history[0]).unwrap().cluster.as_deref() == Some(sim.cluster_id())
    };
    let mut runs: Vec<Vec<Record>> = histories.into_values().filter(is_here).collect();
    runs.sort_by_key(|history| history[0].at);
    assert_eq!(runs.is_empty(), cluster == BY_HAND, "c-{cluster}");
    if let Some(first) = runs.first() {
        let violations = judge(sim, &ledger_of(&runs)).violations;
        assert_eq!(violations, [""; 0], "c-{cluster}");
        let mut early = sim.disruptions();
        early.retain(|one| Timestamp::from(one.at) < first[0].at);
        assert_eq!(early, [], "c-{cluster}");
    }
}
