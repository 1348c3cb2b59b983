//! What viewers cost the worker, in rounds with and without them on one server.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::{Duration, Instant};

use windlass_engine::Event;
use windlass_engine::control::Action;
use windlass_engine::remote::Remote;
use windlass_runner::user_request;
use windlass_tests::served::Served;

use crate::{fixture, median, report};

const VIEWERS: usize = 50;
const PAIRS: usize = 3;

/// As in the page's script: a burst of quick refreshes, then one a second.
const BURST: u64 = 8;
const REFRESH_GAP: Duration = Duration::from_millis(50);

/// So fast that the worker's own delays are a large part of an update.
const SPEED: u32 = 5000;

const COMMITTING: Duration = Duration::from_secs(5);

/// Steps per second of whole updates. The clusters differ only in their ids.
pub(crate) fn cost_to_steps() {
    let mut served = fixture();
    let speed = SPEED.to_string();
    served.serve(&[]);
    let mut ratios = Vec::new();
    for _ in 0..PAIRS {
        let [alone, watched] = [0, VIEWERS].map(|viewers| {
            let mut cluster = fixture();
            cluster.simulate(1, &["--speed", &speed]);
            let kubeconfig = cluster.path("sim/kubeconfig").display().to_string();
            with_viewers(&served, viewers, || steps_per_second(&served, &kubeconfig))
        });
        println!("  steps/s: {alone:.2} alone, {watched:.2} with viewers");
        ratios.push(watched / alone);
    }
    let cost = 100.0 * (1.0 - median(ratios));
    report("50 viewers cost an update, in steps/s", cost, "%", 5.0);
}

/// The worst case: a worker that does nothing but commit, while 100 runs are on each screen.
pub(crate) fn cost_to_commits(served: &Served) {
    let pair = |_| {
        let [alone, watched] = [0, VIEWERS]
            .map(|viewers| with_viewers(served, viewers, || commits_per_second(served)));
        println!("  commits/s: {alone:.0} alone, {watched:.0} with viewers");
        watched / alone
    };
    let cost = 100.0 * (1.0 - median((0..PAIRS).map(pair).collect()));
    report("50 viewers cost a saturated runner, in commits/s", cost, "%", 5.0);
}

fn steps_per_second(served: &Served, kubeconfig: &str) -> f64 {
    let update = ["eus-update", "--to", "4.18", "--yes"];
    let run = served.start_on(&["--kubeconfig", kubeconfig], &update);
    assert!(matches!(served.await_end(run), Event::RunCompleted { .. }));
    let records = served.records(run);
    let steps = records.iter().map(|record| &record.event);
    let steps = steps.filter(|event| matches!(event, Event::ActivityCompleted { .. }));
    let steps = u32::try_from(steps.count()).expect("there are a few dozen");
    let simulated = records[records.len() - 1].at.since(records[0].at);
    f64::from(steps) / (simulated / SPEED).as_secs_f64()
}

fn commits_per_second(served: &Served) -> f64 {
    let runs = served.runs();
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().build().expect("a runtime starts");
    runtime.block_on(async {
        let mut worker = Remote::connect(&served.journal()).await.expect("it runs");
        let started = Instant::now();
        let mut commits = 0_u32;
        for run in runs.iter().cycle().take_while(|_| started.elapsed() < COMMITTING) {
            let text = format!("note {commits}");
            let request = user_request(*run, None, Action::Note { text });
            let answer = worker.send(request).await.expect("the runner answers");
            answer.expect("the note is accepted");
            commits += 1;
        }
        f64::from(commits) / started.elapsed().as_secs_f64()
    })
}

/// Like the page, each viewer holds an event stream and fetches the first screen after a change.
fn with_viewers(served: &Served, viewers: usize, measure: impl FnOnce() -> f64) -> f64 {
    let is_over = AtomicBool::new(false);
    let pages = AtomicU32::new(0);
    let view = |is_stale: Arc<AtomicBool>| {
        let opened = Instant::now();
        let mut fetched = 0;
        while !is_over.load(Ordering::Relaxed) {
            let is_due = fetched < BURST + opened.elapsed().as_secs();
            if is_due && is_stale.swap(false, Ordering::Relaxed) {
                fetched += 1;
                assert_eq!(served.get("/").status, 200);
                pages.fetch_add(1, Ordering::Relaxed);
            }
            std::thread::sleep(REFRESH_GAP);
        }
    };
    let measured = std::thread::scope(|scope| {
        for is_stale in (0..viewers).map(|_| listen(served)) {
            scope.spawn(|| view(is_stale));
        }
        let measured = std::panic::catch_unwind(std::panic::AssertUnwindSafe(measure));
        is_over.store(true, Ordering::Relaxed);
        measured.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    });
    assert!(viewers == 0 || pages.into_inner() > 0, "the viewers saw it");
    measured
}

/// Sets the flag at each change. The stream closes at its next event after the flag is dropped.
fn listen(served: &Served) -> Arc<AtomicBool> {
    let is_stale = Arc::new(AtomicBool::new(false));
    let flag = Arc::downgrade(&is_stale);
    let request = served.request("GET", "/events").bearer(served.token());
    let mut stream = request.stream();
    assert_eq!(stream.status, 200);
    std::thread::spawn(move || {
        while let Some((event, flag)) = stream.next_event().zip(flag.upgrade()) {
            flag.fetch_or(event.contains("event: change"), Ordering::Relaxed);
        }
    });
    is_stale
}
