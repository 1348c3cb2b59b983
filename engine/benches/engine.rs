//! Benchmarks the engine against the raw disk and its targets:
//! `cargo bench -p windlass-engine --bench engine`. With `-- ratios` it stops after the comparisons
//! with bare loops.
//!
//! No harness; one line per figure, each the median of a few rounds. Ratios use back-to-back
//! measurements, because machines drift.

#[path = "../tests/engine/support/counting.rs"]
mod counting;

use std::error::Error;
use std::fs::OpenOptions;
use std::io::{BufRead as _, BufReader, Write as _};
use std::ops::ControlFlow;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};

use counting::Counting;
use serde::{Deserialize, Serialize};
use windlass_engine::control::{Action, Request};
use windlass_engine::journal::{DiskJournal, Journal as _, JournalOptions};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, ActivityName, Clock, DeterminismCheck, Effect, Json,
    Registry, RunId, SystemClock, Timestamp, Until, Worker, WorkerOptions, WorkflowContext,
    WorkflowResult, replay_with,
};

type Failure = Box<dyn Error>;

const ROUNDS: usize = 5;
const RATIO_ROUNDS: usize = 15;
const STEPS: u32 = 2_000;

/// What the bare loops write for a step.
const BARE_BYTES: usize = 256;

/// The records that share a write and a sync in the bare group commit.
const BARE_GROUP: u32 = 32;

/// Bytes written per step: one result and the next intent, with headers.
const STEP_BYTES: usize = 470;

#[derive(Clone, Serialize, Deserialize)]
struct NoOp {
    index: u32,
}

impl Activity for NoOp {
    const NAME: ActivityName = ActivityName::new("no-op");
    const EFFECT: Effect = Effect::Observe;
    /// Whether to report when a body starts.
    type World = bool;
    type Output = String;

    fn summary(&self) -> String {
        String::new()
    }

    async fn run(self, cx: ActivityContext<bool>) -> Result<String, ActivityError> {
        if *cx.world() {
            println!("NEXT");
        }
        Ok(format!("{:062}", self.index))
    }
}

/// The workflows' names.
const ENDS: &str = "steps";
const WAITS: &str = "steps-then-wait";

async fn steps(ctx: WorkflowContext, count: u32) -> WorkflowResult<()> {
    for index in 0..count {
        ctx.run(NoOp { index }).await?;
    }
    Ok(())
}

async fn steps_then_wait(ctx: WorkflowContext, count: u32) -> WorkflowResult<()> {
    steps(ctx.clone(), count).await?;
    ctx.signal::<()>("go on").await?;
    ctx.run(NoOp { index: count }).await.map(drop)
}

fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().collect();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    match args.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        [_, "resume", dir] => return resume_here(&runtime, Path::new(dir)),
        [_, "park", dir, runs] => return park_here(&runtime, Path::new(dir), runs.parse()?),
        _ => {}
    }
    // `cargo test --benches` is only a smoke test.
    let scale = if args.iter().any(|arg| arg == "--bench") { 1 } else { 100 };
    let scratch = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR"))?;
    sequential(&runtime, scratch.path(), STEPS / scale)?;
    grouped(&runtime, scratch.path(), 100 / scale)?;
    if args.iter().any(|arg| arg == "ratios") {
        return Ok(());
    }
    for (runs, each, target) in [(10, 500, None), (1_000, 20, Some(25_000.0))] {
        fan(
            &runtime,
            scratch.path(),
            (runs * 10 / scale).clamp(1, runs),
            each / scale.min(10),
            target,
        )?;
    }
    for (finished, target) in [(1_000, None), (10_000, Some(25.0)), (100_000, Some(200.0))] {
        resume(&runtime, scratch.path(), finished / scale, target)?;
    }
    parked(scratch.path(), 10_000 / scale)
}

/// One line of the report.
fn say(what: &str, figure: &str, target: Option<(&str, bool)>) {
    let target = target.map_or_else(String::new, |(target, met)| {
        format!("{target}: {}", if met { "met" } else { "MISSED" })
    });
    println!("{what:<34} | {figure:<64} | {target}");
}

/// Compares one sequential run with two raw loops: one of 256 bytes, and one that writes as much as
/// the run.
fn sequential(
    runtime: &tokio::runtime::Runtime,
    scratch: &Path,
    steps: u32,
) -> Result<(), Failure> {
    let mut small = Vec::new();
    let mut alike = Vec::new();
    let mut rates = Vec::new();
    for _ in 0..RATIO_ROUNDS {
        let dir = tempfile::tempdir_in(scratch)?;
        let bare = bare_loop(dir.path(), steps, BARE_BYTES)?;
        let ours = drive(runtime, &dir.path().join("journal"), ENDS, 1, steps)?.0;
        let same_bytes = bare_loop(dir.path(), steps, STEP_BYTES)?;
        small.push(bare.as_secs_f64() / ours.as_secs_f64());
        alike.push(same_bytes.as_secs_f64() / ours.as_secs_f64());
        rates.push(f64::from(steps) / ours.as_secs_f64());
    }
    let (ratio, lowest, highest) = spread(&mut small);
    let figure = format!(
        "{ratio:.2} of bare 256 B ({lowest:.2} to {highest:.2}); {:.0} steps/s",
        spread(&mut rates).0
    );
    say("sequential steps", &figure, Some(("0.95", ratio >= 0.95)));
    let (ratio, lowest, highest) = spread(&mut alike);
    say(
        "  beside as many bytes",
        &format!("{ratio:.2} of bare {STEP_BYTES} B ({lowest:.2} to {highest:.2})"),
        None,
    );
    Ok(())
}

/// Compares many runs at once with a bare group commit of as many steps.
fn grouped(runtime: &tokio::runtime::Runtime, scratch: &Path, runs: u32) -> Result<(), Failure> {
    let each = 50;
    let groups = (runs * each).div_ceil(BARE_GROUP);
    let mut ratios = Vec::new();
    let mut rates = Vec::new();
    for _ in 0..RATIO_ROUNDS {
        let dir = tempfile::tempdir_in(scratch)?;
        let bare = bare_loop(dir.path(), groups, BARE_GROUP as usize * BARE_BYTES)?;
        let ours = drive(runtime, &dir.path().join("journal"), ENDS, runs, each)?.0;
        let rate = f64::from(runs * each) / ours.as_secs_f64();
        ratios.push(rate * bare.as_secs_f64() / f64::from(groups * BARE_GROUP));
        rates.push(rate);
    }
    let (ratio, lowest, highest) = spread(&mut ratios);
    let figure = format!(
        "{ratio:.2} of bare groups of {BARE_GROUP} ({lowest:.2} to {highest:.2}); {:.0} steps/s",
        spread(&mut rates).0
    );
    let what = format!("{runs} runs of {each} steps");
    say(&what, &figure, Some(("0.8", ratio >= 0.8)));
    Ok(())
}

/// Many runs at once: their rate, and how many share a sync.
fn fan(
    runtime: &tokio::runtime::Runtime,
    scratch: &Path,
    runs: u32,
    each: u32,
    target: Option<f64>,
) -> Result<(), Failure> {
    let mut rates = Vec::new();
    let mut syncs = 0;
    for _ in 0..ROUNDS {
        let dir = tempfile::tempdir_in(scratch)?;
        let (elapsed, synced) = drive(runtime, &dir.path().join("journal"), ENDS, runs, each)?;
        rates.push(f64::from(runs * each) / elapsed.as_secs_f64());
        syncs = synced;
    }
    let (rate, lowest, highest) = spread(&mut rates);
    let grouped = f64::from(runs * each) / f64::from(syncs);
    let figure = format!(
        "{rate:.0} steps/s ({lowest:.0} to {highest:.0}), {grouped:.1} steps a sync, two events a \
         step"
    );
    let wanted = target.map(|target| format!("{target:.0}"));
    say(
        &format!("{runs} runs of {each} steps"),
        &figure,
        wanted.as_deref().zip(target).map(|(text, target)| (text, rate >= target)),
    );
    Ok(())
}

/// Time from process start to the next step's body, after `finished` steps.
fn resume(
    runtime: &tokio::runtime::Runtime,
    scratch: &Path,
    finished: u32,
    target: Option<f64>,
) -> Result<(), Failure> {
    let mut times = Vec::new();
    let mut read = Vec::new();
    let mut replayed = Vec::new();
    let dir = tempfile::tempdir_in(scratch)?;
    let filled = dir.path().join("journal");
    drive(runtime, &filled, WAITS, 1, finished)?;
    for round in 0..ROUNDS {
        let journal = dir.path().join(format!("copy-{round}"));
        copy(&filled, &journal)?;
        let begun = Instant::now();
        let mut child = Command::new(std::env::current_exe()?)
            .arg("resume")
            .arg(&journal)
            .stdout(Stdio::piped())
            .spawn()?;
        let mut said = String::new();
        BufReader::new(child.stdout.take().ok_or("no output")?).read_line(&mut said)?;
        times.push(begun.elapsed().as_secs_f64() * 1e3);
        child.wait()?;
        assert_eq!(said, "NEXT\n", "the child comes to its next step");
    }
    let mut journal = open(&filled, JournalOptions::default())?;
    let run = journal.runs()?.first().ok_or("no run")?.run;
    for _ in 0..ROUNDS {
        let mut history = Vec::new();
        let begun = Instant::now();
        journal.replay(run, &mut |record| {
            history.push(record);
            ControlFlow::Continue(())
        })?;
        let events = f64::from(u32::try_from(history.len())?);
        read.push(events / begun.elapsed().as_secs_f64());
        let begun = Instant::now();
        replay_with(history, &registry(false), DeterminismCheck::Once)?;
        replayed.push(events / begun.elapsed().as_secs_f64());
    }
    let (time, lowest, highest) = spread(&mut times);
    let wanted = target.map(|target| format!("{target:.0} ms"));
    let figure = format!("{time:.1} ms to the next step ({lowest:.1} to {highest:.1})");
    say(
        &format!("resume of {finished} steps"),
        &figure,
        wanted.as_deref().zip(target).map(|(text, target)| (text, time < target)),
    );
    let read = spread(&mut read).0;
    let replayed = spread(&mut replayed).0;
    say(
        "  replay",
        &format!("{replayed:.0} events/s, reading {read:.0} events/s"),
        Some(("500000 events/s", replayed >= 5e5)),
    );
    Ok(())
}

/// Resident memory per waiting run, net of the process baseline.
fn parked(scratch: &Path, runs: u32) -> Result<(), Failure> {
    let dir = tempfile::tempdir_in(scratch)?;
    let mut child = Command::new(std::env::current_exe()?);
    child.arg("park").arg(dir.path().join("journal")).arg(runs.to_string());
    let each: f64 = String::from_utf8(child.output()?.stdout)?.trim().parse()?;
    say(
        &format!("{runs} parked runs"),
        &format!("{each:.1} KiB each"),
        Some(("20 KiB", each < 20.0)),
    );
    Ok(())
}

fn resume_here(runtime: &tokio::runtime::Runtime, dir: &Path) -> Result<(), Failure> {
    let mut journal = open(dir, JournalOptions::default())?;
    let run = journal.runs()?.first().ok_or("nothing to resume")?.run;
    let worker = worker(journal, true, Until::Ended);
    let handle = worker.handle();
    let what = Action::Signal { signal: "go on".to_owned(), payload: Json::null() };
    let told = handle.send(Request { run, by: "bench".to_owned(), reason: None, what });
    let (told, report) = runtime.block_on(futures::future::join(told, worker.run()));
    told??;
    report?;
    Ok(())
}

fn park_here(runtime: &tokio::runtime::Runtime, dir: &Path, runs: u32) -> Result<(), Failure> {
    let worker = worker(open(dir, JournalOptions::default())?, false, Until::Stopped);
    let handle = worker.handle();
    let before = resident_kib()?;
    let measured = async {
        // One after the other, so that no queue of requests is measured.
        for number in 0..runs {
            handle.send(start(WAITS, number, 3)?).await??;
        }
        let after = resident_kib()?;
        handle.stop();
        Ok::<_, Failure>(after.saturating_sub(before))
    };
    let (grown, report) = runtime.block_on(futures::future::join(measured, worker.run()));
    report?;
    println!("{}", f64::from(grown?) / f64::from(runs));
    Ok(())
}

/// Runs workflows until they end or wait, and closes the journal. Returns how long that took, and
/// the number of syncs.
fn drive(
    runtime: &tokio::runtime::Runtime,
    dir: &Path,
    workflow: &str,
    runs: u32,
    each: u32,
) -> Result<(Duration, u32), Failure> {
    let media = Counting::default();
    let journal =
        open(dir, JournalOptions { media: Arc::new(media.clone()), ..JournalOptions::default() })?;
    let worker = worker(journal, false, Until::Settled);
    let handle = worker.handle();
    let requests =
        (0..runs).map(|number| start(workflow, number, each)).collect::<Result<Vec<_>, _>>()?;
    let opened = media.so_far().1;
    let begun = Instant::now();
    let elapsed = runtime.block_on(async {
        let starts =
            futures::future::join_all(requests.into_iter().map(|request| handle.send(request)));
        let (answers, report) = futures::future::join(starts, worker.run()).await;
        for answer in answers {
            answer??;
        }
        report?;
        Ok::<_, Failure>(begun.elapsed())
    })?;
    Ok((elapsed, u32::try_from(media.so_far().1 - opened)?))
}

fn open(dir: &Path, options: JournalOptions) -> Result<DiskJournal, Failure> {
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    Ok(DiskJournal::open(dir, &clock, options)?)
}

fn worker(journal: DiskJournal, announce: bool, until: Until) -> Worker {
    let options = WorkerOptions { until, ..WorkerOptions::default() };
    Worker::new(Box::new(journal), registry(announce), Arc::new(SystemClock), options)
}

fn registry(announce: bool) -> Registry {
    Registry::new()
        .workflow(ENDS, 1, steps)
        .workflow(WAITS, 1, steps_then_wait)
        .activity::<NoOp>(&Arc::new(announce))
}

fn start(workflow: &str, number: u32, each: u32) -> Result<Request, serde_json::Error> {
    let mut entropy = [0; 10];
    entropy[..4].copy_from_slice(&number.to_be_bytes());
    let what = Action::Start {
        workflow: workflow.to_owned(),
        revision: 1,
        build: "bench".to_owned(),
        input: Json::of(&each)?,
        cluster: None,
        approvals: Vec::new(),
        plan: None,
    };
    Ok(Request {
        run: RunId::new(Timestamp::from_micros(1), entropy),
        by: "bench".to_owned(),
        reason: None,
        what,
    })
}

/// The disk baseline: appends `bytes` and syncs, `count` times.
fn bare_loop(dir: &Path, count: u32, bytes: usize) -> Result<Duration, Failure> {
    let mut file =
        OpenOptions::new().create(true).append(true).open(dir.join(format!("bare-{bytes}")))?;
    let block = vec![7_u8; bytes];
    let begun = Instant::now();
    for _ in 0..count {
        file.write_all(&block)?;
        file.sync_data()?;
    }
    Ok(begun.elapsed())
}

/// Copies the log; the store is rebuilt.
fn copy(journal: &Path, to: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(to.join("log"))?;
    for segment in std::fs::read_dir(journal.join("log"))? {
        let segment = segment?;
        std::fs::copy(segment.path(), to.join("log").join(segment.file_name()))?;
    }
    Ok(())
}

fn resident_kib() -> Result<u32, Failure> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find(|line| line.starts_with("VmRSS:")).ok_or("no VmRSS")?;
    Ok(line.split_whitespace().nth(1).ok_or("no figure")?.parse()?)
}

/// Median, lowest and highest.
fn spread(values: &mut [f64]) -> (f64, f64, f64) {
    values.sort_by(f64::total_cmp);
    (values[values.len() / 2], values[0], values[values.len() - 1])
}
