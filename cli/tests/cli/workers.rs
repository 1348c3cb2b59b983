//! Commands beside a running or interrupted worker.

use std::time::Duration;

use rustix::process::Signal;
use windlass_tests::served::{Daemon, try_until};

use crate::served::Served;
use crate::support::{CliHarness, CommandOutput, append, id, open, started};

/// Signals the command to stop, as a shutdown would. Returns its exit code and output.
fn terminate(mut command: Daemon) -> (Option<i32>, String) {
    let pid = command.pid();
    // Its worker starts before it listens for signals.
    try_until("the command to catch SIGTERM", || {
        let status = std::fs::read_to_string(format!("/proc/{pid}/status"));
        let status = status.expect("a child has a status");
        catches_sigterm(&status).then_some(()).ok_or(status)
    });
    command.signal(Signal::TERM);
    (command.wait().code(), command.log())
}

/// Reads the text of `/proc/PID/status`.
fn catches_sigterm(status: &str) -> bool {
    const SIGTERM_BIT: u64 = 1 << 14;
    let mask = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & SIGTERM_BIT != 0)
}

/// Polls the list until it has `count` runs, all driven by a worker.
fn has_runs(cli: &CliHarness, count: usize) -> bool {
    for _ in 0..100 {
        let list: serde_json::Value =
            serde_json::from_str(&cli.windlass(&["list", "-o", "json"]).out).unwrap_or_default();
        if list.as_array().map(Vec::len) == Some(count)
            && !cli.windlass(&["list"]).out.contains("interrupted")
        {
            return true;
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    false
}

#[test]
fn one_worker_drives_a_journal_and_a_signal_leaves_its_run_resumable() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--seed", "1"]);
    let kubeconfig = sim.kubeconfig();
    let first = Daemon::spawn(
        cli.command(&["rehearse", "eus-update", "--speed", "20"]),
        &cli.path("first"),
    );
    assert!(has_runs(&cli, 1), "{}", cli.windlass(&["list"]).transcript());
    let owner = format!("pid {}", first.pid());
    let resume = cli.windlass(&["--kubeconfig", &kubeconfig, "resume"]);
    assert_eq!(resume.code, 5, "{}", resume.transcript());
    assert!(resume.err.contains(&owner), "{}", resume.err);
    let (code, output) = terminate(first);
    let last = output.lines().last().unwrap_or_default();
    assert!(code == Some(3) && last.starts_with("next: windlass resume "), "{code:?}: {output}");
    assert!(cli.windlass(&["list"]).out.contains("interrupted"));
    assert_eq!(cli.windlass(&["verify"]).code, 0);
}

/// Polls the audit log until the run has paused pool worker.
fn pauses_worker_pool(sim: &Served) -> bool {
    let is_paused = || {
        std::fs::read_to_string(sim.dir.join("audit.jsonl"))
            .is_ok_and(|writes| writes.contains("machineconfigpools/worker"))
    };
    (0..300).any(|_| {
        std::thread::sleep(Duration::from_millis(100));
        is_paused()
    })
}

fn first_run_id(cli: &CliHarness) -> String {
    let runs: serde_json::Value =
        serde_json::from_str(&cli.windlass(&["list", "-o", "json"]).out).expect("it is JSON");
    runs[0]["run"].as_str().expect("there is a run").replace('-', "")[24..].to_owned()
}

fn assert_advises_resuming(command: &str, output: &CommandOutput, id: &str) {
    assert!(
        output.err.starts_with(&format!("run {id} (eus-update to 4.18) is open on this cluster")),
        "{}",
        output.transcript()
    );
    assert!(output.err.contains(&format!("next: windlass resume {id}\n")), "{}", output.err);
    assert!(
        output.transcript().contains("the run keeps it paused"),
        "{command} must not undo what the run did: {}",
        output.transcript()
    );
}

/// Catches: repeating an interrupted `start` advises unpausing the pools that its own run paused.
#[test]
fn an_open_run_comes_before_every_check() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let kubeconfig = sim.kubeconfig();
    let words = |command: &'static str, more: &[&'static str]| {
        let cluster = ["--kubeconfig", kubeconfig.as_str()];
        [&cluster[..], &[command, "eus-update", "--to", "4.18"], more].concat()
    };
    let update = |command, more: &[&'static str]| cli.windlass(&words(command, more));
    let first = Daemon::spawn(cli.command(&words("start", &["--yes"])), &cli.path("first"));
    assert!(pauses_worker_pool(&sim), "{}", first.log());
    let id = first_run_id(&cli);
    let last = |text: &str| text.lines().last().unwrap_or_default().to_owned();

    let output = update("start", &[]);
    assert_eq!(
        (output.code, last(&output.err)),
        (5, format!("next: windlass status {id} --watch")),
        "{}",
        output.transcript()
    );
    assert!(output.err.contains(&format!(
        "run {id} (eus-update to 4.18) is running on this cluster: pid {}",
        first.pid()
    )));
    let (_, said) = terminate(first);
    assert!(said.contains("stays paused; but"), "{said}");
    assert!(said.contains("nothing restores a pause"), "{said}");
    let output = update("start", &["--yes"]);
    assert_eq!(
        (output.code, last(&output.err)),
        (3, format!("next: windlass resume {id}")),
        "{}",
        output.transcript()
    );
    assert!(
        output
            .err
            .starts_with(&format!("error: run {id} (eus-update to 4.18) is open on this cluster")),
        "{}",
        output.err
    );
    for command in ["plan", "preflight"] {
        assert_advises_resuming(command, &update(command, &[]), &id);
    }
    drop(sim);
    let output = update("plan", &[]);
    assert!(
        output.code == 1 && output.err.contains(&format!("to continue it: windlass resume {id}")),
        "{}",
        output.transcript()
    );
}

#[test]
fn a_run_is_interrupted_while_the_worker_drives_another() {
    let cli = CliHarness::new();
    let mut journal = open(&cli.journal());
    append(&mut journal, id(1), 1, vec![(-400 * 86_400, started())]);
    drop(journal);
    let other = Daemon::spawn(
        cli.command(&["rehearse", "eus-update", "--speed", "20"]),
        &cli.path("other"),
    );
    let listed = (0..2000)
        .map(|_| cli.windlass(&["list"]))
        .find(|output| output.err.contains("runner: pid"));
    terminate(other);
    let listed = listed.expect("the runner answers").out;
    assert!(
        listed.lines().any(|line| line.starts_with("11111111") && line.contains("interrupted")),
        "{listed}"
    );
}
