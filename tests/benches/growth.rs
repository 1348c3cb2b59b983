//! How processor time grows with the job: `cargo bench -p windlass-tests --bench growth [NAME]`.
//!
//! `WINDLASS_BIN` names the binary to measure, instead of the one that cargo builds.

use std::fmt::Write as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Error, Result, ensure};
use chrono::{TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_engine::journal::{DiskJournal, Journal as _, JournalOptions};
use windlass_engine::replica::{Directory, Follower, ReplicaState, ReplicaWatch, Selection};
use windlass_engine::{Clock, CommandId, Event, Json, NewEvent, RunId, SystemClock, Timestamp};
use windlass_sim::ClusterShape;
use windlass_sim::shape::OlmOperator;
use windlass_tests::served::{Daemon, Served};
use windlass_tests::usage::{machine, measure, processor_seconds, report};
use windlass_tests::{Fixture, on_paused_time};

const PLAN: [&str; 6] = ["plan", "eus-update", "--to", "4.18", "--operators", "update"];

fn main() -> Result<()> {
    // `cargo test --benches` only checks that this builds.
    if !std::env::args().any(|arg| arg == "--bench") {
        return Ok(());
    }
    let only = std::env::args().skip(1).find(|arg| !arg.starts_with('-'));
    let is_wanted = |name| only.as_deref().is_none_or(|only| only == name);
    if is_wanted("operators") {
        let few = plan_with_operators(8)?;
        let many = plan_with_operators(80)?;
        report("plan", "80 operators", many, "s", 3.0);
        report("plan", "80 operators against 8", many / few, "x", 12.0);
    }
    if is_wanted("catalog") {
        report("plan", "46 MB of YAML catalog", plan_with_catalog()?, "s", 2.0);
    }
    if is_wanted("append") {
        let few = appends(20)?;
        let many = appends(200)?;
        report("append", "200 clusters against 20", many / few, "x", 1.2);
    }
    if is_wanted("pause") {
        let few = pause_children(20)?;
        let many = pause_children(200)?;
        let parts = ["beside a server", "that server", "alone"];
        for (part, (few, many)) in parts.into_iter().zip(few.into_iter().zip(many)) {
            report("pause", &format!("{part}, 200 clusters"), many, "s", 10.0);
            let against = format!("{part}, 200 clusters against 20");
            report("pause", &against, many / few, "x", 12.0);
        }
    }
    Ok(())
}

/// Each operator is a copy of the simulator's first one, with a namespace and a package of its own.
fn plan_with_operators(operators: usize) -> Result<f64> {
    let mut shape = ClusterShape::default();
    shape.add_ons.olm.operators.insert(OlmOperator::Anchor);
    let graph = shape.update_graph().document("eus-4.18");
    let objects: Vec<Arc<Value>> = on_paused_time(async {
        let sim = Fixture::of(shape).beginning_now().sim();
        let store = sim.store();
        store.resources().flat_map(|kind| store.list(kind)).collect()
    });
    let mut items = Vec::new();
    for object in objects {
        let text = object.to_string();
        if object["metadata"].to_string().contains("anchor") {
            items.extend((0..operators).map(|n| text.replace("anchor", &format!("anchor{n}"))));
        } else {
            items.push(text);
        }
    }
    let mut machine = machine()?;
    let list = format!(r#"{{"kind":"List","items":[{}]}}"#, items.join(","));
    std::fs::write(machine.path("cluster.json"), list)?;
    machine.simulate(1, &["--frozen", "--from", "cluster.json", "--speed", "1"]);
    std::fs::write(machine.path("graph.json"), graph.to_string())?;
    let args = [&PLAN[..], &["--graph", "graph.json", "-v"]].concat();
    let plan = machine.succeed(&args);
    let step = format!("InstallPlan in anchor{}-system", operators - 1);
    ensure!(plan.contains(&step), "{plan}");
    Ok(measure(&machine, &args)?.processor_seconds)
}

/// Like a real catalog, it consists mostly of descriptions and examples that windlass does not need.
fn plan_with_catalog() -> Result<f64> {
    let field = json!({"description": "How many tugs assist a ship.", "displayName": "Tugs", "path": "tugs"});
    let metadata = json!({
        "description": "The operator moors ships at a quay, and casts them off.\n".repeat(100),
        "specDescriptors": vec![field; 60],
    });
    let mut text = String::new();
    for number in 0.. {
        let package = format!("quay{number}");
        let name = format!("{package}.v1.0.0");
        let properties = json!([
            {"type": "olm.package", "value": {"packageName": package, "version": "1.0.0"}},
            {"type": "olm.csv.metadata", "value": metadata},
        ]);
        for object in [
            json!({"schema": "olm.channel", "package": package, "name": "stable", "entries": [{"name": name}]}),
            json!({"schema": "olm.bundle", "package": package, "name": name, "properties": properties}),
        ] {
            write!(text, "---\n{}", serde_saphyr::to_string(&object)?)?;
        }
        if text.len() >= 46_000_000 {
            break;
        }
    }
    let mut machine = machine()?;
    std::fs::write(machine.path("index-v4.17.yaml"), text)?;
    machine.simulate(1, &["--speed", "1"]);
    let plan = [&PLAN[..], &["--catalog", "index-v4.17.yaml"]].concat();
    Ok(measure(&machine, &plan)?.processor_seconds)
}

/// `pause` for a fleet whose runs all wait for a window: the command beside a server,
/// that server, and the command without a runner. Each figure is the mean of several pauses.
fn pause_children(clusters: usize) -> Result<[f64; 3]> {
    const PER_SIMULATOR: usize = 100;
    const PAUSES: u8 = 3;
    let mut machine = machine()?;
    let mut simulators = Vec::new();
    let mut sources = Vec::new();
    for first in (0..clusters).step_by(PER_SIMULATOR) {
        let count = PER_SIMULATOR.min(clusters - first).to_string();
        let dir = format!("sim-{first}");
        let args = ["sim", "--nodes", "3+2", "--clusters", &count, "--dir", &dir];
        let mut simulator = Daemon::spawn(machine.command(&args), &machine.path(&dir));
        let kubeconfig = simulator.await_line("kubeconfig").map_err(Error::msg)?;
        let prefix = format!("{first}-");
        sources.push(json!({"contexts": "sim*", "kubeconfig": kubeconfig, "prefix": prefix}));
        simulators.push(simulator);
    }
    let day = (Utc::now() + TimeDelta::days(7)).format("%F");
    let file = json!({
        "name": "all",
        "workflow": "cluster-update",
        "options": {"to": "latest", "window": format!("{day} 00:00-23:00 UTC")},
        "clusters": sources,
        "strategy": {"softFailureLimit": true},
    });
    std::fs::write(machine.path("fleet.yaml"), file.to_string())?;
    machine.serve(&[]);
    let start = ["start", "fleet", "-f", "fleet.yaml", "--yes", "--detach"];
    // A busy simulator can drop a connection, which blocks that cluster in the plan.
    if !machine.run(&start).status.success() {
        machine.succeed(&start);
    }
    await_waiting(&machine, clusters)?;

    let mut seconds = [0.0; 3];
    let pause = |machine: &Served| {
        let usage = measure(machine, &["pause", "all", "--reason", "INC-1"])?;
        ensure!(runs_in_state(machine, "parked")? == clusters);
        Ok(usage.processor_seconds)
    };
    for _ in 0..PAUSES {
        let before = processor_seconds(machine.pid())?;
        seconds[0] += pause(&machine)?;
        seconds[1] += processor_seconds(machine.pid())? - before;
        machine.succeed(&["unpause", "all"]);
        await_waiting(&machine, clusters)?;
    }
    machine.terminate();
    for _ in 0..PAUSES {
        seconds[2] += pause(&machine)?;
        machine.succeed(&["unpause", "all"]);
    }
    Ok(seconds.map(|sum| sum / f64::from(PAUSES)))
}

fn await_waiting(machine: &Served, clusters: usize) -> Result<()> {
    let began = Instant::now();
    while runs_in_state(machine, "waiting")? < clusters {
        ensure!(began.elapsed().as_secs() < 1800, "{}", machine.log());
        std::thread::sleep(Duration::from_secs(5));
    }
    Ok(())
}

/// Without the fleet itself.
fn runs_in_state(machine: &Served, state: &str) -> Result<usize> {
    let mut runs: Vec<Value> = serde_json::from_str(&machine.succeed(&["list", "-o", "json"]))?;
    runs.retain(|run| run["workflow"] != "fleet" && run["state"] == state);
    Ok(runs.len())
}

/// 3,000 appends to one cluster's run, while every cluster has a run and a replica of its own.
#[tokio::main]
async fn appends(clusters: u8) -> Result<f64> {
    let dir = tempfile::tempdir()?;
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let mut journal =
        DiskJournal::open(&dir.path().join("journal"), &clock, JournalOptions::default())?;
    let mut watches = Vec::new();
    for cluster in 0..clusters {
        let name = format!("cluster-{cluster}");
        let started = Event::RunStarted {
            workflow: "example".to_owned(),
            revision: 1,
            build: String::new(),
            input: Json::null(),
            cluster: Some(name.clone()),
            by: String::new(),
        };
        journal.append(&[event_on(cluster, 1, started)])?;
        let root = dir.path().join(&name);
        std::fs::create_dir(&root)?;
        let target = Box::new(Directory::new(&root, "journal", clock.clone()));
        let known = ReplicaState::default();
        let follower = Follower::new(
            journal.tail(),
            target,
            Selection::OfCluster(name),
            &known,
            clock.clone(),
        );
        let mut watch = follower.watch();
        tokio::spawn(follower.sleeping_through_others().run());
        await_copy(&mut watch, cluster, 1).await?;
        watches.push(watch);
    }
    let before = processor_seconds(std::process::id())?;
    for seq in 2..3_002 {
        let command = CommandId(0);
        journal.append(&[event_on(0, seq, Event::TimerFired { command })])?;
        await_copy(&mut watches[0], 0, seq).await?;
    }
    Ok(processor_seconds(std::process::id())? - before)
}

fn event_on(cluster: u8, seq: u64, event: Event) -> NewEvent {
    NewEvent { run: RunId::from_bytes([cluster; 16]), seq, at: Timestamp::default(), event }
}

async fn await_copy(watch: &mut ReplicaWatch, cluster: u8, seq: u64) -> Result<()> {
    while !watch.holds(RunId::from_bytes([cluster; 16]), seq) {
        ensure!(watch.changed().await, "{:?}", watch.state());
    }
    Ok(())
}
