//! Each workflow with a node that is off, before its start and in its middle. `node_off.txt` has
//! the rows, and says how to read one. A person types the commands, and does what `explain` says.
//!
//! `WINDLASS_CASE=TEXT` plays the rows that contain the text. A row that fails prints its commands
//! with their output, and `WINDLASS_SEARCH_LOG=1` prints what the person reads in every row.

use std::collections::BTreeSet;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use clap::{FromArgMatches as _, Subcommand as _};
use serde_json::{Value, json};
use windlass_apply::procedure::Procedure;
use windlass_engine::OpenRun;
use windlass_rehearsal::sim::workflows::adapt;
use windlass_sim::hazards::{self, Hazard};
use windlass_sim::hosted::HostedShape;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::shape::Timing;
use windlass_sim::store::Removal;
use windlass_sim::store::resources::{self, NODES};
use windlass_sim::{ClusterShape, Store};
use windlass_workflows::CATALOGUE;

use super::setting::epoch;
use super::table::scene::{Laptop, Scene};
use super::{STACK, setting_of};

const TABLE: &str = "node_off.txt";

/// The hosted cluster of the rows.
const HOSTED: &str = "shop";

/// A node takes some minutes to boot, and the operators some more to notice.
const RECOVERY_MINUTES: u64 = 15;
/// No row's run takes as long, unless it hangs.
const RUN_LIMIT: TimeDelta = TimeDelta::hours(4);

struct Row<'a> {
    hazard: &'static Hazard,
    /// The workflow and its options.
    work: &'a str,
    outcome: &'a str,
    /// What windlass must advise, each time that it stops.
    steps: Vec<&'a str>,
}

impl<'a> Row<'a> {
    fn parse(line: &'a str) -> Self {
        let cells: Vec<&str> = line.split('|').map(str::trim).collect();
        let number = cells[0].trim_start_matches('F').parse().unwrap();
        Self {
            hazard: hazards::numbered(number).unwrap(),
            work: cells[1],
            outcome: cells[2],
            steps: cells[3..].to_vec(),
        }
    }

    fn workflow(&self) -> &str {
        self.work.split(' ').next().unwrap()
    }

    /// The smallest cluster on which the workflow can do without a node.
    fn shape(&self) -> ClusterShape {
        let mut shape = ClusterShape {
            workloads_per_node: 0,
            timing: Timing {
                operators_minutes: 5.0,
                write_minutes: 0.3,
                reboot_minutes: 1.0,
                ..Timing::default()
            },
            ..ClusterShape::default()
        };
        let mut pools = "worker=3";
        if self.workflow().starts_with("hosted-") {
            shape.hosted = Some(HostedShape::only(HOSTED));
            // Each zone has a second node, for the pods that must keep apart.
            pools = "worker=6";
        }
        let mut shape = shape.with_pools(pools).unwrap();
        let parser = Procedure::augment_subcommands(clap::Command::new("windlass"));
        let words = std::iter::once("windlass").chain(self.work.split(' '));
        let procedure = Procedure::from_arg_matches(&parser.try_get_matches_from(words).unwrap());
        adapt(&procedure.unwrap(), &mut shape);
        (self.hazard.apply)(&mut shape);
        shape
    }
}

fn rows(table: &str) -> impl Iterator<Item = &str> {
    table.lines().filter(|line| line.starts_with('F'))
}

#[test]
fn each_workflow_has_a_row_for_both_moments() {
    let table = std::fs::read_to_string(TABLE).unwrap();
    let mut covered = BTreeSet::new();
    for row in rows(&table).map(Row::parse) {
        let is_before = row.hazard.title.ends_with("is off");
        covered.insert((row.workflow().to_owned(), is_before));
    }
    for workflow in CATALOGUE {
        for is_before in [true, false] {
            let cell = (workflow.name.to_owned(), is_before);
            assert!(covered.contains(&cell), "no row for {cell:?}");
        }
    }
}

#[test]
fn no_run_waits_for_a_dead_node_without_a_word() {
    let table = std::fs::read_to_string(TABLE).unwrap();
    let wanted = std::env::var("WINDLASS_CASE").unwrap_or_default();
    let chosen = rows(&table).filter(|line| line.contains(&wanted));
    let failed: Vec<&str> = chosen.filter(|line| !passes(line)).collect();
    assert!(failed.is_empty(), "these rows failed:\n{}", failed.join("\n"));
}

fn passes(line: &str) -> bool {
    let play = || {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().start_paused(true).build().unwrap();
        let row = Row::parse(line);
        let play = async { OnCall::new(&row).play(&row).await };
        tokio::task::LocalSet::new().block_on(&runtime, play);
    };
    log(&format!("\n=== {line}"));
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name(line.to_owned());
        let thread = thread.stack_size(STACK).spawn_scoped(scope, play);
        thread.unwrap().join().is_ok()
    })
}

fn log(text: &str) {
    if setting_of("WINDLASS_SEARCH_LOG").is_some() {
        println!("{text}");
    }
}

/// Why the person looks up.
#[derive(Debug, PartialEq)]
enum Stop {
    /// With the run's last state.
    Ended(String),
    /// With the value of `needs_person`.
    Call(String),
    /// The run goes on and on, and calls no one.
    Impatience,
}

/// The person who looks after one run.
struct OnCall {
    scene: Scene,
    /// The node, and when she could first know that it is off.
    dead: Option<(String, DateTime<Utc>)>,
}

impl OnCall {
    fn new(row: &Row<'_>) -> Self {
        let shape = row.shape();
        let faults = (row.hazard.scenario)().resolved(&shape).unwrap().world;
        let scene = Scene::new(shape, epoch());
        for mut fault in faults {
            // Only the person brings the node back.
            if let WorldFault::NodeOff { minutes, .. } = &mut fault {
                *minutes = None;
            }
            scene.sim.disturb(fault);
        }
        Self { scene, dead: None }
    }

    async fn play(mut self, row: &Row<'_>) {
        let change = json!({
            "apiVersion": "machineconfiguration.openshift.io/v1",
            "kind": "KubeletConfig",
            "metadata": {"name": "max-pods"},
            "spec": {"kubeletConfig": {"maxPods": 500}},
        });
        let changes = self.scene.write_file("changes.yaml", &change);
        let start = format!("start {} --yes", row.work.replace("CHANGES", &changes));
        // As in a rehearsal. The node's pods have not been evicted yet.
        self.pass(5).await;
        let started = self.scene.command(Laptop::Ana, &start).await;
        let is_blocked = started.failure().is_some();
        assert_eq!(is_blocked, row.outcome == "blocked", "is it blocked?");
        if is_blocked {
            self.follow(&started.text(), row.steps[0]);
            self.pass(RECOVERY_MINUTES).await;
            let again = self.scene.command(Laptop::Ana, &start).await;
            assert_eq!(again.failure(), None);
        } else if let Some(minutes) = row.outcome.strip_prefix("asks within ") {
            let limit = TimeDelta::minutes(minutes.parse().unwrap());
            for step in &row.steps {
                self.answer_call(limit, step).await;
            }
        } else {
            assert_eq!(row.outcome, "completes");
        }
        let stop = self.await_stop().await;
        self.windlass("explain").await;
        assert_eq!(stop, Stop::Ended("completed".to_owned()));
        assert!(self.dead.is_some(), "no node went off");
    }

    /// Awaits a call, takes the next step, and lets the run go on.
    async fn answer_call(&mut self, limit: TimeDelta, advice: &str) {
        let since = self.scene.now();
        let stop = self.await_stop().await;
        let screen = self.windlass("explain").await;
        assert!(matches!(stop, Stop::Call(_)), "no call, but {stop:?}");
        let (_, off) = self.dead.as_ref().expect("a node went off");
        let waited = self.scene.now() - since.max(*off);
        let call = format!("{stop:?} after {} minutes", waited.num_minutes());
        log(&call);
        assert!(waited <= limit, "{call}");
        let gates = self.open_gates();
        self.follow(&screen, advice);
        let is_deletion = advice.starts_with("delete");
        self.pass(if is_deletion { 2 } else { RECOVERY_MINUTES }).await;
        // A gate that has not closed by itself asks whether she has taken the advice.
        for gate in self.open_gates().intersection(&gates) {
            self.windlass(&format!("approve latest {gate} --reason done")).await;
        }
        if !self.scene.has_runner(Laptop::Ana) && self.scene.open_run(Laptop::Ana).is_some() {
            self.windlass("resume latest").await;
        }
    }

    /// Looks at the run once a minute, until it has ended or needs her.
    async fn await_stop(&mut self) -> Stop {
        let until = self.scene.now() + RUN_LIMIT;
        while self.scene.now() < until {
            self.pass(1).await;
            let listed = self.scene.glance(Laptop::Ana, "list -o json").await;
            let runs: Value = serde_json::from_str(&listed.stdout()).unwrap();
            if let Some(need) = runs[0]["needs_person"].as_str() {
                return Stop::Call(need.to_owned());
            }
            let state = runs[0]["state"].as_str().unwrap();
            if ["completed", "failed", "cancelled"].contains(&state) {
                return Stop::Ended(state.to_owned());
            }
        }
        Stop::Impatience
    }

    /// Checks that a screen names the node and the step. She types a deletion as it is printed. For
    /// any other step she switches the machine on.
    fn follow(&self, screen: &str, step: &str) {
        log(screen);
        let (node, _) = self.dead.as_ref().expect("a node went off");
        let prose = screen.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(prose.contains(node), "{node} is not named");
        assert!(prose.contains(&step.replace("NODE", node)), "no {step:?}");
        let sim = &self.scene.sim;
        if step.starts_with("delete") {
            let mut spans = screen.lines().flat_map(|line| line.split('`'));
            let command = spans.find(|it| it.contains(&format!(" {step}")));
            delete(sim.store(), command.expect("the command is on one line"));
        } else if sim.store().get(&NODES, None, node).is_some() {
            let (when, node) = (When::default(), node.clone());
            sim.disturb(WorldFault::NodeOn { when, node });
        } else {
            sim.hosted().unwrap().silence(HOSTED, node, false);
        }
    }

    async fn pass(&mut self, minutes: u64) {
        let sim = &self.scene.sim;
        sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
        if self.dead.is_some() {
            return;
        }
        let mut faults = sim.ledger().faults.into_iter();
        let own = faults.find_map(|(at, it)| Some((it.parameters().node?.to_owned(), at)));
        let hosted = sim.hosted().and_then(|it| it.silent_nodes(HOSTED).pop());
        self.dead = own.or(hosted.map(|node| (node, sim.clock().now())));
    }

    fn open_gates(&self) -> BTreeSet<String> {
        let run = self.scene.open_run(Laptop::Ana);
        let gates = run.iter().flat_map(OpenRun::open_gates);
        gates.map(str::to_owned).collect()
    }

    async fn windlass(&mut self, line: &str) -> String {
        self.scene.command(Laptop::Ana, line).await.text()
    }
}

/// Plays `oc [-n NAMESPACE] delete KIND NAME… [--force]`, also with `KIND/NAME`.
fn delete(store: &Store, command: &str) {
    let words: Vec<&str> = command.split_whitespace().collect();
    let namespace = words.windows(2).find(|it| it[0] == "-n").map(|it| it[1]);
    let how =
        Removal { grace_seconds: words.contains(&"--force").then_some(0), ..Removal::default() };
    let rest = words.iter().skip_while(|word| **word != "delete").skip(1);
    let mut kind = None;
    for word in rest.take_while(|word| !word.starts_with('-')) {
        let (typed, name) = match (word.split_once('/'), kind) {
            (Some(both), _) => both,
            (None, Some(kind)) => (kind, *word),
            (None, None) => {
                kind = Some(*word);
                continue;
            }
        };
        let resource = resources::every().find(|it| {
            [it.singular, it.qualified().as_str()].contains(&typed)
                || it.short_names.contains(&typed)
        });
        let resource = resource.unwrap_or_else(|| panic!("no resource {typed}: {command}"));
        store.delete_with(resource, namespace, name, &how).unwrap();
    }
}
