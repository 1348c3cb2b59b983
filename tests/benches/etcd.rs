//! The figures of a journal in etcd: `cargo bench -p windlass-tests --bench etcd`.
//!
//! `WINDLASS_BIN` names the binary to measure, instead of the one that cargo builds. A bare
//! transaction is one comparison and one put of an event's size, by the journal's own client.

use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use windlass_engine::journal::Journal;
use windlass_engine::{Clock as _, Event, Json, NewEvent, RunId, SystemClock};
use windlass_etcd::{EtcdClaim, EtcdJournal, EtcdOptions, EtcdStore};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::{Served, poll, try_until};

/// An event with this much text has the size of an average one.
const TEXT_BYTES: usize = 400;

const ROUNDS: usize = 7;
const ROUND: Duration = Duration::from_millis(700);

/// Longer than an election.
const AROUND_THE_KILL: Duration = Duration::from_secs(6);

/// The runs of one worker, each on a cluster that it has claimed.
struct SteppingRuns {
    journal: EtcdJournal,
    runs: Vec<RunId>,
    last_seq: u64,
    _claims: Vec<EtcdClaim>,
}

fn main() {
    // `cargo test --benches` only checks that this builds.
    if !std::env::args().any(|arg| arg == "--bench") {
        return;
    }
    let mut etcd = EtcdMembers::start(3).expect("etcd is installed");
    steps(&etcd);
    list(&etcd);
    takeovers(&etcd);
    leader_killed(&mut etcd);
}

fn steps(etcd: &EtcdMembers) {
    let store = store(etcd, "steps");
    let mut one = SteppingRuns::start(&store, 1);
    let (rate, bare, ratio) = beside_bare(&store, || one.step());
    let beside = format!("{rate:.0} steps/s; bare {bare:.0} transactions/s");
    at_least("a step, in bare transactions' rate", ratio, 0.9, &beside);
    let mut sixty = SteppingRuns::start(&store, 60);
    let (rate, bare, _) = beside_bare(&store, || sixty.step());
    let beside = format!("bare {bare:.0} transactions/s");
    at_least("60 runs at once, steps/s", 60.0 * rate, 3000.0, &beside);
}

fn list(etcd: &EtcdMembers) {
    let store = store(etcd, "list");
    let mut journal = store.journal().expect("the journal opens");
    for _ in 0..20 {
        let starts: Vec<NewEvent> = (0..50).map(|_| started(new_run())).collect();
        journal.append(&starts).expect("the runs start");
    }
    let laptop = machine(etcd, "list");
    let command =
        median((0..ROUNDS).map(|_| {
            seconds(|| assert!(laptop.succeed(&["list", "--all"]).lines().count() >= 1000))
        }));
    let read = median(
        (0..ROUNDS)
            .map(|_| seconds(|| assert_eq!(store.heads().expect("etcd answers").len(), 1000))),
    );
    let beside = format!("reading their keys {:.0} ms; {}", 1e3 * read, bare_rate(&store));
    at_most("`list` of 1,000 runs, ms", 1e3 * command, 100.0, &beside);
}

fn takeovers(etcd: &EtcdMembers) {
    let store = store(etcd, "takeovers");
    let mut laptop = machine(etcd, "takeovers");
    laptop.simulate(1, &["--speed", "600"]);
    let mut workers = [(); 3].map(|()| machine(etcd, "takeovers"));
    for worker in &mut workers {
        worker.env("KUBECONFIG", laptop.path("sim/kubeconfig"));
        worker.serve(&[]);
    }
    // It stops at a gate, so it stays open.
    try_until("the update to start", || {
        let update = ["eus-update", "--to", "4.18"];
        let plan = laptop.run(&[&["-o", "json", "plan"][..], &update].concat());
        let plan: serde_json::Value =
            serde_json::from_slice(&plan.stdout).map_err(|_| format!("{plan:?}"))?;
        let confirm = ["--detach", "--digest", plan["digest"].as_str().unwrap_or("")];
        let start = laptop.run(&[&["start"][..], &update, &confirm].concat());
        start.status.success().then_some(()).ok_or(format!("{start:?}"))
    });
    let mut pids: Vec<u32> = workers.iter().map(Served::pid).collect();
    let holder = |pids: &[u32]| {
        poll("a worker to have the claim", || {
            let claim = store.claims().expect("etcd answers").into_values().next()?;
            pids.iter().position(|pid| *pid == claim.pid)
        })
    };
    for (how, goal, is_orderly) in [("an orderly stop", 2.0, true), ("kill -9", 16.0, false)] {
        let beside = bare_rate(&store);
        let stopped = holder(&pids);
        pids[stopped] = 0;
        let took = seconds(|| {
            if is_orderly {
                assert!(workers[stopped].terminate().success());
            } else {
                workers[stopped].kill();
            }
            holder(&pids);
        });
        at_most(&format!("claim taken over after {how}, s"), took, goal, &beside);
    }
}

fn leader_killed(etcd: &mut EtcdMembers) {
    let [for_steps, for_bare] = [(); 2].map(|()| store(etcd, "leader"));
    let mut run = SteppingRuns::start(&for_steps, 1);
    let leader = etcd.leader();
    let longest = |call: &mut dyn FnMut()| {
        let began = Instant::now();
        let calls = std::iter::repeat_with(|| seconds(&mut *call));
        let mut is_over = false;
        let calls = calls
            .take_while(|_| !std::mem::replace(&mut is_over, began.elapsed() > AROUND_THE_KILL));
        calls.fold(0.0, f64::max)
    };
    let [step, bare] = std::thread::scope(|scope| {
        let threads = [
            scope.spawn(|| longest(&mut || run.step())),
            scope.spawn(|| longest(&mut || bare_transaction(&for_bare))),
        ];
        std::thread::sleep(ROUND);
        etcd.kill(leader);
        threads.map(|thread| thread.join().expect("every call succeeds"))
    });
    let beside = format!("longest bare transaction {bare:.2} s");
    at_most("longest step when the leader is killed, s", step, 3.0, &beside);
}

impl SteppingRuns {
    fn start(store: &EtcdStore, count: usize) -> Self {
        let session = store.session("bench").expect("a session begins");
        let runs: Vec<RunId> = (0..count).map(|_| new_run()).collect();
        let claim = |run: &RunId| {
            let claim = session.claim(&run.to_string()).expect("etcd answers");
            claim.expect("the cluster is free")
        };
        let claims = runs.iter().map(claim).collect();
        let mut journal = session.journal();
        let starts: Vec<NewEvent> = runs.iter().copied().map(started).collect();
        journal.append(&starts).expect("the runs start");
        Self { journal, runs, last_seq: 1, _claims: claims }
    }

    /// One commit with an event of each run.
    fn step(&mut self) {
        self.last_seq += 1;
        let event = |run: &RunId| NewEvent {
            run: *run,
            seq: self.last_seq,
            at: SystemClock.now(),
            event: Event::NoteAdded { by: "ana@bastion".to_owned(), text: "x".repeat(TEXT_BYTES) },
        };
        let events: Vec<NewEvent> = self.runs.iter().map(event).collect();
        self.journal.append(&events).expect("etcd takes it");
    }
}

fn new_run() -> RunId {
    RunId::generate(SystemClock.now())
}

/// Its cluster has the run's id.
fn started(run: RunId) -> NewEvent {
    let input = serde_json::json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 60});
    NewEvent {
        run,
        seq: 1,
        at: SystemClock.now(),
        event: Event::RunStarted {
            workflow: "eus-update".to_owned(),
            revision: 1,
            build: "0.1.0".to_owned(),
            input: Json::of(&input).expect("it is JSON"),
            cluster: Some(run.to_string()),
            by: "ana@bastion".to_owned(),
        },
    }
}

fn store(etcd: &EtcdMembers, prefix: &str) -> EtcdStore {
    let address = etcd.journal(prefix).parse().expect("it is an address");
    EtcdStore::connect(&address, &EtcdOptions::default()).expect("the options are valid")
}

fn machine(etcd: &EtcdMembers, prefix: &str) -> Served {
    let mut machine = match std::env::var_os("WINDLASS_BIN").map(PathBuf::from) {
        Some(binary) => Served::with_binary(&binary.canonicalize().expect("WINDLASS_BIN exists")),
        None => Served::new(),
    };
    machine.env("WINDLASS_JOURNAL", etcd.journal(prefix));
    machine
}

fn bare_transaction(store: &EtcdStore) {
    static WRITTEN: AtomicU64 = AtomicU64::new(0);
    let key = format!("bare/{}", WRITTEN.fetch_add(1, Ordering::Relaxed));
    let swapped = store.swap_value(&key, 0, &"x".repeat(TEXT_BYTES));
    swapped.expect("etcd answers");
}

/// On a prefix of its own, so that the workers don't watch it.
fn bare_rate(store: &EtcdStore) -> String {
    let address = format!("{}-bare", store.address()).parse();
    let store = EtcdStore::connect(&address.expect("it is an address"), &EtcdOptions::default());
    let store = store.expect("the options are valid");
    format!("bare {:.0} transactions/s", rate(|| bare_transaction(&store)))
}

/// The medians of its rate, the bare rate and their ratio, in alternating rounds.
fn beside_bare(store: &EtcdStore, mut call: impl FnMut()) -> (f64, f64, f64) {
    let pair = |_| (rate(&mut call), rate(|| bare_transaction(store)));
    let pairs: Vec<(f64, f64)> = (0..ROUNDS).map(pair).collect();
    (
        median(pairs.iter().map(|(ours, _)| *ours)),
        median(pairs.iter().map(|(_, bare)| *bare)),
        median(pairs.iter().map(|(ours, bare)| ours / bare)),
    )
}

fn rate(mut call: impl FnMut()) -> f64 {
    let began = Instant::now();
    let mut calls = 0.0;
    while began.elapsed() < ROUND {
        call();
        calls += 1.0;
    }
    calls / began.elapsed().as_secs_f64()
}

fn seconds(call: impl FnOnce()) -> f64 {
    let began = Instant::now();
    call();
    began.elapsed().as_secs_f64()
}

fn median(values: impl Iterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn at_least(what: &str, measured: f64, goal: f64, beside: &str) {
    report(what, measured, goal, measured >= goal, beside);
}

fn at_most(what: &str, measured: f64, goal: f64, beside: &str) {
    report(what, measured, goal, measured <= goal, beside);
}

fn report(what: &str, measured: f64, goal: f64, is_met: bool, beside: &str) {
    let met = if is_met { "met" } else { "missed" };
    println!("{what:<44} {measured:>8.2} | goal {goal:>4} | {met:<6} | {beside}");
}
