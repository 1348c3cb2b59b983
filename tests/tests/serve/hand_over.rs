//! The commands with several clusters, and beside a running worker.

use windlass_engine::RunId;
use windlass_tests::command::Running;
use windlass_tests::served::{Served, poll};

/// Two clusters, each with a run that has minutes of work before its first gate, and no worker.
fn two_interrupted_runs() -> (Served, [RunId; 2]) {
    let mut served = Served::new();
    served.simulate(2, &["--speed", "60"]);
    served.serve(&[]);
    let runs = [served.start_gated(0), served.start_gated(1)];
    assert!(served.terminate().success());
    (served, runs)
}

fn resumptions(served: &Served, run: RunId) -> usize {
    let records = served.records(run).into_iter();
    let resumed = |record: &windlass_engine::Record| {
        matches!(record.event, windlass_engine::Event::RunResumed { .. })
    };
    records.filter(resumed).count()
}

fn resume(served: &Served, args: &[&str]) -> Running {
    Running::spawn(served.command(&["-q", "resume"]).args(args))
}

#[test]
fn resume_drives_every_known_cluster_unless_a_context_is_named() {
    let (served, runs) = two_interrupted_runs();
    let counts = || runs.map(|run| resumptions(&served, run));
    let before = counts();

    let worker = resume(&served, &["--context", &served.contexts()[1]]);
    poll("the named cluster's run", || (counts()[1] > before[1]).then_some(()));
    let status = served.succeed(&["status", &runs[0].to_string()]);
    assert!(
        status.contains("not running; continue with `windlass --context sim-1 resume"),
        "{status}"
    );
    assert_eq!(counts()[0], before[0]);

    // The current context is the first cluster's, and the worker's is the second's.
    served.succeed(&["resume", &runs[0].to_string(), "--detach"]);
    poll("the run that was handed over", || (counts()[0] > before[0]).then_some(()));
    let again = served.run(&["resume", &runs[0].to_string()]);
    assert_eq!(again.status.code(), Some(5), "{again:?}");

    drop(worker);
    let before = counts();
    let _worker = resume(&served, &[]);
    poll("both runs", || (counts() == before.map(|count| count + 1)).then_some(()));
}

#[test]
fn a_run_is_not_detached_without_a_worker() {
    let served = Served::new();
    let refused = served.run(&["start", "eus-update", "--to", "4.18", "--yes", "--detach"]);
    assert_eq!(refused.status.code(), Some(2));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("windlass serve"));
    assert!(!served.journal().exists());
}
