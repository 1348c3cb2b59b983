//! A rollout in rounds against a pool that is simply unpaused, on simulated time:
//! `cargo test --workspace --bench rounds -- --bench [CASE]...`.
//!
//! A case is `WORKERS/SLOTS`, with any of `/held`, `/pods`, `/windows`, `/no-policy` and `/seeds=N`.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context as _, Error, Result, bail, ensure};
use chrono::{DateTime, Timelike as _, Utc};
use serde_json::{Value, json};
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{MACHINEHEALTHCHECKS, NODES, PDBS, PODS};
use windlass_sim::{ClusterShape, Rng, Scenario, Sim};
use windlass_tests::migration::{patch_by_hand, pause_by_hand};
use windlass_tests::{RunOutcome, TestCluster, on_paused_time};

const CASES: [&str; 11] = [
    "120/1",
    "120/3",
    "120/12",
    "500/50/seeds=1",
    "120/12/pods",
    "500/50/pods/seeds=1",
    "120/12/held",
    "120/3/windows",
    "120/5/windows",
    "300/12/windows",
    "120/5/held/windows",
];

const POOL: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
const HOLD: Duration = Duration::from_mins(27);
/// The hours of each day's window.
const OPENS: u32 = 7;
const CLOSES: u32 = 11;

#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
struct Case {
    workers: usize,
    slots: u32,
    /// Whether a PDB holds the drains of a third of the slow nodes, which then reboot as usual.
    has_holds: bool,
    /// Whether the nodes have the usual workloads, whose pods the rule for choosing reads.
    has_pods: bool,
    has_windows: bool,
    has_policy: bool,
    seeds: u32,
}

/// A rollout, as the cluster saw it.
#[derive(Default)]
struct Observed {
    chosen: BTreeMap<String, DateTime<Utc>>,
    back: BTreeMap<String, DateTime<Utc>>,
    rounds: usize,
    journal_bytes: usize,
}

fn main() -> Result<()> {
    // `cargo test --benches` only checks that this builds.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(());
    }
    let mut names: Vec<String> = std::env::args().skip(1).collect();
    names.retain(|it| it != "--bench");
    if names.is_empty() {
        names = CASES.map(str::to_owned).into();
    }
    for name in names {
        let case = Case::parse(&name).with_context(|| format!("read the case {name}"))?;
        let mut ratios = 0.0;
        for seed in 1..=case.seeds.into() {
            let ours = on_paused_time(case.in_rounds(seed))?;
            if case.has_windows {
                let nights = ours.nights();
                let late = ours.late_nodes();
                println!("{name}, seed {seed}: {nights} nights, {late} nodes end after a close");
                continue;
            }
            let minutes = ours.minutes();
            let unpaused = on_paused_time(case.unpaused(seed))?.minutes();
            ratios += minutes / unpaused;
            println!(
                "{name}, seed {seed}: {minutes:.0} min against {unpaused:.0}, {} rounds, {} kB of journal",
                ours.rounds,
                ours.journal_bytes / 1000,
            );
        }
        if !case.has_windows {
            println!("{name}: ratio {:.3}", ratios / f64::from(case.seeds));
        }
    }
    Ok(())
}

impl Case {
    fn parse(name: &str) -> Result<Self> {
        let mut parts = name.split('/');
        let mut case = Self {
            workers: parts.next().context("it has no workers")?.parse()?,
            slots: parts.next().context("it has no slots")?.parse()?,
            has_holds: false,
            has_pods: false,
            has_windows: false,
            has_policy: true,
            seeds: 3,
        };
        for part in parts {
            match (part, part.strip_prefix("seeds=")) {
                ("held", _) => case.has_holds = true,
                ("pods", _) => case.has_pods = true,
                ("windows", _) => case.has_windows = true,
                ("no-policy", _) => case.has_policy = false,
                (_, Some(seeds)) => case.seeds = seeds.parse()?,
                _ => bail!("{part} is unknown"),
            }
        }
        Ok(case)
    }

    /// A cluster whose paused pool has a change waiting, and the nodes whose drains will be held.
    /// A node takes about eight minutes, and 15% take three to five times that.
    async fn cluster(&self, seed: u64) -> Result<(TestCluster, BTreeSet<String>)> {
        let shape = ClusterShape::default().with_pools(&format!("worker={}", self.workers));
        let mut shape = shape.map_err(Error::msg)?.with_version("4.18.4");
        shape.seed = seed;
        if !self.has_pods {
            shape.workloads_per_node = 0;
        }
        // The scripted reboot has all but a minute of a node's time, so both rollouts get the same.
        shape.timing.write_minutes = 0.1;
        let mut rng = Rng::new(seed);
        let mut nodes: Vec<_> = (0..self.workers).map(|it| format!("worker-{it}")).collect();
        nodes.sort_by_cached_key(|_| rng.next_u64());
        let mut scenario = Scenario::calm();
        let mut held = BTreeSet::new();
        for (index, node) in nodes.into_iter().enumerate() {
            let mut factor = rng.lognormal(1.0, 0.18);
            if self.has_holds && index % 20 == 0 {
                held.insert(node.clone());
            } else if index % 20 < 3 {
                factor = 3.0 + 2.0 * rng.uniform();
            }
            scenario.world.push(WorldFault::NodeStuck {
                when: When::default(),
                node,
                minutes: Some(8.0 * factor - 1.0),
            });
        }
        let cluster = TestCluster::new("cluster-update", shape, scenario);
        let spec = json!({"spec": {"paused": true, "maxUnavailable": self.slots}});
        patch_by_hand(&cluster, POOL, spec).await;
        cluster.sim.disturb(WorldFault::MachineConfigAdded {
            when: When::default(),
            pool: "worker".to_owned(),
        });
        cluster.sim.clock().sleep(Duration::from_secs(180)).await;
        Ok((cluster, held))
    }

    async fn unpaused(&self, seed: u64) -> Result<Observed> {
        let (cluster, held) = self.cluster(seed).await?;
        // As in the vendor's procedure. A health check would replace the slow nodes.
        let store = cluster.sim.store();
        for check in store.list(&MACHINEHEALTHCHECKS) {
            let [namespace, name] = ["namespace", "name"].map(|it| check["metadata"][it].as_str());
            store.modify(&MACHINEHEALTHCHECKS, namespace, name.unwrap_or_default(), |it| {
                it["metadata"]["annotations"]["cluster.x-k8s.io/paused"] = json!("");
            })?;
        }
        pause_by_hand(&cluster, "worker", false).await;
        self.observe(&cluster.sim, &held).await
    }

    async fn in_rounds(&self, seed: u64) -> Result<Observed> {
        let (cluster, held) = self.cluster(seed).await?;
        let mut terms = json!({"no_enforce_pause": !self.has_policy});
        if self.has_windows {
            let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
            let [from, until] = [OPENS, CLOSES].map(|hour| format!("{hour:02}:00"));
            let slot = json!({"days": days, "from": from, "until": until});
            terms["windows"] = json!({"zone": "UTC", "slots": [slot]});
        }
        let input = json!({"wanted": "current", "pause_days": 14, "terms": terms});
        let run = Box::pin(async {
            let gates = ["release-pool-worker".to_owned()];
            cluster.start(&input, &gates, None, None).await?;
            let ending = cluster.ending();
            ensure!(ending == RunOutcome::Completed, "{ending:?}");
            Ok(())
        });
        let (mut observed, ()) = tokio::try_join!(self.observe(&cluster.sim, &held), run)?;
        let events: Vec<_> = cluster.history().into_iter().map(|it| it.event).collect();
        let journal = serde_json::to_string(&events)?;
        ensure!(journal.contains(r#""is_guarded":true"#) == self.has_policy);
        observed.rounds = journal.matches(r#""activity":"open-round""#).count();
        observed.journal_bytes = journal.len();
        Ok(observed)
    }

    /// Follows the cluster until all workers are back, and holds each drain in `held` as it begins.
    async fn observe(&self, sim: &Sim, held: &BTreeSet<String>) -> Result<Observed> {
        let store = sim.store();
        let mut changes = store.changes();
        let mut revision = store.revision();
        let mut seen = Observed::default();
        while seen.back.len() < self.workers {
            changes.changed().await?;
            let now = sim.clock().now();
            for change in store.changes_since(revision, usize::MAX)? {
                revision = change.revision;
                let object = &change.object;
                let name = object["metadata"]["name"].as_str().unwrap_or_default();
                if change.resource.same(&NODES) && seen.is_new_choice(name, object, now) {
                    if held.contains(name) {
                        hold_drain(sim, name)?;
                    }
                    let under_way = seen.chosen.len() - seen.back.len();
                    ensure!(under_way <= self.slots as usize, "{under_way} are down");
                }
            }
        }
        Ok(seen)
    }
}

/// One of two replicas is on the node, and the other has not started: the PDB can yield, but not now.
fn hold_drain(sim: &Sim, node: &str) -> Result<()> {
    let store = sim.store().clone();
    let labels = json!({"app": node});
    let metadata = |name: &str| json!({"name": name, "namespace": "default", "labels": labels});
    let other = format!("{node}-other");
    let running = json!({
        "metadata": metadata(node),
        "spec": {"nodeName": node, "containers": []},
        "status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]},
    });
    let pending = json!({
        "metadata": metadata(&other),
        "spec": {"nodeSelector": labels, "containers": []},
        "status": {"phase": "Pending"},
    });
    store.create(&PODS, running)?;
    store.create(&PODS, pending)?;
    let limit = json!({"minAvailable": 1, "selector": {"matchLabels": labels}});
    store.create(&PDBS, json!({"metadata": metadata(&other), "spec": limit}))?;
    tokio::spawn(async move {
        store.clock().sleep(HOLD).await;
        for kind in [&PDBS, &PODS] {
            let deleted = store.delete(kind, Some("default"), &other, &Preconditions::default());
            deleted.expect("nothing else deletes it");
        }
    });
    Ok(())
}

impl Observed {
    /// Notes a node's choice, or its return.
    fn is_new_choice(&mut self, name: &str, node: &Value, now: DateTime<Utc>) -> bool {
        let notes = &node["metadata"]["annotations"];
        let moves = notes["machineconfiguration.openshift.io/currentConfig"]
            != notes["machineconfiguration.openshift.io/desiredConfig"];
        let was_chosen = self.chosen.contains_key(name);
        if moves {
            self.chosen.entry(name.to_owned()).or_insert(now);
        } else if was_chosen {
            self.back.entry(name.to_owned()).or_insert(now);
        }
        moves && !was_chosen
    }

    /// From the first choice to the last return.
    fn minutes(&self) -> f64 {
        let ends = self.chosen.values().min().zip(self.back.values().max());
        ends.map_or(0.0, |(first, last)| (*last - *first).as_seconds_f64() / 60.0)
    }

    fn nights(&self) -> usize {
        let days = self.chosen.values().map(DateTime::date_naive);
        days.collect::<BTreeSet<_>>().len()
    }

    fn late_nodes(&self) -> usize {
        let is_late = |at: &&DateTime<Utc>| !(OPENS..CLOSES).contains(&at.hour());
        self.back.values().filter(is_late).count()
    }
}
