//! What happens to a laptop in the weeks of an update: it is closed, suspended, cut off or lost,
//! its login ends, or its cluster is deleted.

use std::fs;

use chrono::{DateTime, Duration, Utc};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tokio::runtime::Runtime;
use windlass_engine::view::RunView;
use windlass_engine::{Event, RunId};
use windlass_sim::faults::{ApiFault, FaultEffect, FaultTrigger, Match};
use windlass_sim::store::resources::{MACHINECONFIGPOOLS, MACHINEHEALTHCHECKS, POLICIES};
use windlass_sim::{ClusterShape, FaultScript, Sim, SimServer};
use windlass_tests::command::in_environment_of;
use windlass_tests::served::{Daemon, Served, poll, try_until};
use windlass_tests::{Fixture, serve};

use crate::notifications::configure;

const UPDATE: [&str; 3] = ["eus-update", "--to", "4.18"];
const NOTIFY: &str = r#"echo "$WINDLASS_EVENT: $WINDLASS_TEXT" >> notified"#;
const REMOVAL: &str = "oc delete secret -n windlass -l windlass.dev/journal=";

/// A cluster in this process, and a machine on which commands run.
struct Site {
    laptop: Served,
    sim: Sim,
    _server: SimServer,
    _runtime: Runtime,
}

impl Site {
    fn new(speed: f64) -> Self {
        Self::of(ClusterShape::default().with_nodes("3+2").expect("it is a valid size"), speed)
    }

    fn of(shape: ClusterShape, speed: f64) -> Self {
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        let runtime = runtime.worker_threads(1).enable_all().build().expect("a runtime");
        let mut laptop = Served::new();
        let (sim, server) = runtime.block_on(async {
            let sim = Fixture::of(shape).beginning_now().speed(speed).sim();
            let server = serve(&sim, &laptop.path("sim")).await;
            (sim, server)
        });
        laptop.env("KUBECONFIG", laptop.path("sim/kubeconfig"));
        Self { laptop, sim, _server: server, _runtime: runtime }
    }

    fn other_machine(&self) -> Served {
        let mut other = Served::new();
        other.env("KUBECONFIG", self.laptop.path("sim/kubeconfig"));
        other
    }

    fn spawn(&self, args: &[&str]) -> Daemon {
        let mut command = self.laptop.command_with_hangup(args);
        command.args(["--notify", NOTIFY]);
        Daemon::spawn(command, &self.laptop.path("worker"))
    }

    /// Starts an update, and returns once it has a step with this text open.
    fn start(&self, args: &[&str], step: &str) -> (Daemon, RunId) {
        let mut worker = self.spawn(&[&["start"], &UPDATE[..], args].concat());
        let run = poll("the run", || {
            let has_ended = worker.has_ended();
            let run = self.laptop.runs().pop();
            assert!(run.is_some() || !has_ended, "{}", worker.log());
            run
        });
        self.await_step(run, step);
        (worker, run)
    }

    fn await_step(&self, run: RunId, step: &str) {
        self.laptop.await_history(step, run, |records| {
            let view = RunView::fold(records)?;
            let mut open = view.current();
            open.any(|open| open.summary.contains(step)).then_some(())
        });
    }

    /// Starts an update whose first window opens in three days, from 10:00 to 18:00 UTC each day.
    /// Returns that opening too.
    fn start_before_window(&self, args: &[&str]) -> (Daemon, RunId, DateTime<Utc>) {
        let day = self.sim.clock().now().date_naive() + Duration::days(3);
        let windows =
            (0..4).map(|n| format!("--window={} 10:00-18:00 UTC", day + Duration::days(n)));
        let windows: Vec<String> = windows.collect();
        let mut all = vec!["--yes", "--expect-hop", "3h"];
        all.extend(windows.iter().map(String::as_str).chain(args.iter().copied()));
        let (worker, run) = self.start(&all, "wait for the window");
        (worker, run, day.and_hms_opt(10, 0, 0).expect("it is a time").and_utc())
    }

    fn edit_kubeconfig(&self, field: &str, value: &str) {
        let path = self.laptop.path("sim/kubeconfig");
        let text = fs::read_to_string(&path).expect("it can be read");
        let (before, rest) = text.split_once(&format!(" {field}: ")).expect("it has the field");
        let (_, after) = rest.split_once('\n').expect("its line ends");
        let new = self.laptop.path("sim/kubeconfig.new");
        fs::write(&new, format!("{before} {field}: {value}\n{after}")).expect("it can be written");
        fs::rename(new, path).expect("it can be renamed");
    }

    /// Later commands run at this time, in real time.
    fn set_clock(&self, to: DateTime<Utc>) {
        let clock = self.sim.clock();
        clock.jump((to - clock.now()).num_milliseconds().max(0));
        self.edit_kubeconfig("began_micros", &Utc::now().timestamp_micros().to_string());
        self.edit_kubeconfig("showed_micros", &to.timestamp_micros().to_string());
        self.edit_kubeconfig("speed", "1");
    }

    fn fail_secrets(&self, effect: FaultEffect) {
        self.sim.faults().add(FaultScript {
            api: vec![ApiFault {
                on: Match {
                    resource: Some("secrets".to_owned()),
                    namespace: Some("windlass".to_owned()),
                    ..Match::default()
                },
                when: FaultTrigger::default(),
                effect,
            }],
        });
    }

    /// Resumes a run, and stops the worker once it has driven it.
    fn resume_briefly(&self, run: RunId, args: &[&str]) {
        let resumes = |records: &[_]| Some(RunView::fold(records)?.resumes.len());
        let before = resumes(&self.laptop.records(run));
        let mut worker = self.spawn(&[&["resume"], args].concat());
        poll("the next worker", || {
            assert!(!worker.has_ended(), "{}", worker.log());
            (resumes(&self.laptop.records(run)) > before).then_some(())
        });
        worker.terminate();
    }

    fn notified(&self) -> String {
        fs::read_to_string(self.laptop.path("notified")).unwrap_or_default()
    }

    #[track_caller]
    fn await_notification(&self, text: &str) {
        await_text(text, || self.notified());
    }
}

#[track_caller]
fn await_text(what: &str, read: impl Fn() -> String) {
    try_until(what, || {
        let text = read();
        text.contains(what).then_some(()).ok_or(text)
    });
}

/// Asserts the exit code and parts of the output, and returns all of it.
#[track_caller]
pub(crate) fn expect(machine: &Served, args: &[&str], code: i32, parts: &[&str]) -> String {
    let output = machine.run(args);
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{args:?}: {text}");
    for part in parts {
        assert!(text.contains(part), "{args:?} lacks {part:?}: {text}");
    }
    text
}

fn await_exit(worker: &mut Daemon) {
    poll("the worker to end", || worker.has_ended().then_some(()));
}

fn shown(at: DateTime<Utc>) -> String {
    at.format("%a %Y-%m-%d %H:%M UTC").to_string()
}

#[test]
fn an_ended_login_is_reported_days_before_the_window() {
    let mut site = Site::new(600.0);
    // The test may run at night.
    configure(&mut site.laptop, &json!({"quiet-hours": "none"}));
    let token = site.laptop.path("sim/token");
    fs::write(&token, "sim-first").unwrap();
    site.edit_kubeconfig("token", "sim-first");
    let (worker, _, opens) = site.start_before_window(&[]);
    fs::write(&token, "sim-second").unwrap();
    let fix = format!("blocked: can't continue unless this is fixed before {}", shown(opens));
    site.await_notification(&fix);
    assert!(site.notified().contains("oc login"), "{}", site.notified());
    assert!(worker.log().contains("the login has ended"), "{}", worker.log());
    expect(&site.laptop, &["status"], 0, &["held up by", "the login has ended"]);

    site.edit_kubeconfig("token", "sim-second");
    await_text("is no longer held up", || worker.log());
}

#[test]
fn a_closed_terminal_and_the_window_that_is_then_missed_are_reported() {
    let site = Site::new(1.0);
    let (mut worker, run, opens) = site.start_before_window(&[]);
    // One from the kernel, one from the shell.
    worker.signal(Signal::HUP);
    worker.signal(Signal::HUP);
    await_exit(&mut worker);
    let stopped = format!("stopped: no runner drives this run; resume before {}\n", shown(opens));
    assert_eq!(site.notified(), stopped, "{}", worker.log());

    site.set_clock(opens + Duration::hours(10));
    let missed = format!(
        "missed the window to update the control plane to 4.17.11: its latest safe start was {}",
        shown(opens + Duration::minutes(4 * 60 + 45))
    );
    let next = shown(opens + Duration::days(1));
    let continues = format!("continues at {next}");
    expect(&site.laptop, &["status"], 0, &[&missed]);
    expect(&site.laptop, &["status", "-v"], 0, &[&continues]);
    let explained = expect(&site.laptop, &["explain"], 0, &[&missed, &next]);
    let (_, options) = explained.split_once("you can\n").unwrap();
    assert!(!options.lines().next().unwrap().contains("--now"), "{options}");

    let worker = site.spawn(&["resume"]);
    site.await_notification(&format!("window-missed: {missed}"));
    await_text(&missed, || site.laptop.succeed(&["history"]));
    site.await_step(run, "wait for the window");
    worker.signal(Signal::INT);
    await_text(&format!("resume it before {next}"), || worker.log());
    assert_eq!(site.notified().lines().count(), 2, "{}", site.notified());

    site.set_clock(opens + Duration::days(1) + Duration::minutes(7 * 60 + 45));
    let _worker = site.spawn(&["resume", "--now", "--reason", "agreed"]);
    site.await_notification("window-ending: the maintenance window ends at");
}

#[test]
fn the_printed_command_keeps_a_run_going_without_a_terminal() {
    let site = Site::new(600.0);
    let (mut worker, run, opens) = site.start_before_window(&[]);
    worker.signal(Signal::INT);
    await_exit(&mut worker);
    let log = worker.log();
    let line = log.lines().find(|line| line.contains("setsid")).unwrap();
    let mut shell = in_environment_of(&site.laptop.command(&[]), "/bin/sh");
    shell.args(["-c", line]);
    let shell = shell.current_dir(site.laptop.path("")).status().unwrap();
    assert!(shell.success(), "{line}");

    let pid = site.laptop.await_history("a second worker", run, |records| {
        Some(RunView::fold(records)?.resumes.get(1)?.pid)
    });
    let log = || fs::read_to_string(site.laptop.journal().join("serve.log")).unwrap();
    await_text("listening on", log);
    let pid = Pid::from_raw(pid.cast_signed()).unwrap();
    kill_process(pid, Signal::TERM).unwrap();
    await_text("continues the open runs", log);
    let stopped = format!("stopped: no runner drives this run; resume before {}\n", shown(opens));
    // The command can outlive the server.
    site.await_notification(&stopped);
    assert_eq!(site.notified(), stopped);
}

#[test]
fn a_suspended_worker_hangs_no_command_and_is_sent_nothing() {
    let site = Site::new(600.0);
    let (worker, run, _) = site.start_before_window(&[]);
    worker.signal(Signal::STOP);
    let silent = format!("pid {} does not answer", worker.pid());
    let commands: [(&[&str], i32); 5] = [
        (&["status"], 0),
        (&["explain"], 0),
        (&["status", "--watch"], 5),
        (&["note", "too early"], 5),
        (&["resume", "latest"], 5),
    ];
    std::thread::scope(|scope| {
        for (args, code) in commands {
            let laptop = &site.laptop;
            let parts = [silent.as_str(), "kill -CONT"];
            scope.spawn(move || expect(laptop, args, code, &parts));
        }
    });
    worker.signal(Signal::CONT);
    site.laptop.succeed(&["note", "awake"]);
    let records = site.laptop.records(run);
    let notes = records.iter().filter(|it| matches!(it.event, Event::NoteAdded { .. }));
    assert_eq!(notes.count(), 1);
}

#[test]
fn a_wait_outlasts_a_night_without_a_network() {
    let site = Site::new(3000.0);
    let (mut worker, run) = site.start(&["--yes"], "wait until the control plane");
    site.sim.service().cut_off(true);
    let morning = site.sim.clock().now() + Duration::hours(6);
    poll("the morning", || (site.sim.clock().now() > morning).then_some(()));
    site.await_notification("blocked: can't continue");
    assert!(!worker.has_ended(), "{}", worker.log());
    // Later, at this speed, one slow call during a restart of the API server is an outage too.
    let notified = site.notified();
    assert_eq!(notified.matches("blocked: ").count(), 1, "{notified}");

    site.sim.service().cut_off(false);
    site.await_step(run, "wait until the control plane is at 4.18");
}

#[test]
fn a_run_whose_cluster_is_gone_is_abandoned() {
    let site = Site::new(3000.0);
    let (worker, run) = site.start(&["--yes"], "wait until the control plane");
    let abandon = ["cancel", "--abandon", "--reason", "it was deleted"];
    worker.terminate();
    expect(&site.laptop, &abandon, 2, &["answers, so its changes can be reverted"]);

    fs::write(site.laptop.path("sim/token"), "sim-second").unwrap();
    site.edit_kubeconfig("token", "sim-first");
    let refusal = ["may still be there", "oc login", "remove the context"];
    expect(&site.laptop, &abandon, 2, &refusal);
    let resumed = expect(&site.laptop, &["resume"], 1, &["oc login"]);
    assert!(!resumed.contains("--abandon"), "{resumed}");

    site.sim.service().cut_off(true);
    expect(&site.laptop, &["resume"], 1, &["--abandon"]);
    let left = "not reverted: pool worker is paused";
    expect(&site.laptop, &abandon, 0, &["counts as gone: the API server", left]);
    let end = ["abandoned by ana", "it was deleted", left];
    expect(&site.laptop, &["explain"], 0, &end);
    assert!(matches!(site.laptop.await_end(run), Event::RunCancelled { .. }));
    site.laptop.succeed(&["export", "latest", "run.jsonl"]);
    expect(&site.laptop, &["replay", "run.jsonl"], 0, &["cancelled"]);
}

#[test]
fn another_machine_finds_a_lost_run_and_takes_it_over() {
    let site = Site::new(3000.0);
    let (worker, run) = site.start(&["--yes"], "wait until the control plane");
    let other = site.other_machine();
    await_text("pool worker is paused", || other.succeed(&["leftovers"]));
    drop(worker);

    let found = format!("run {run:#} (eus-update) is open on this cluster");
    expect(&other, &["status"], 0, &["This is its replica"]);
    for (command, code) in [("resume", 4), ("leftovers", 0)] {
        expect(&other, &[command], code, &[&found, "next: windlass adopt --from cluster"]);
    }
    let start = [&["start", "--yes"], &UPDATE[..]].concat();
    let ways_on = ["nothing was changed", "adopt --from cluster", REMOVAL];
    expect(&other, &start, 3, &ways_on);
    let mark = |machine: &Served| {
        let held = machine.succeed(&["leftovers", "-o", "json"]);
        let held: Value = serde_json::from_str(&held).unwrap();
        held[0].as_object().unwrap().contains_key("other_journal")
    };
    assert!(mark(&other) && !mark(&site.laptop));
    assert!(!other.succeed(&["leftovers"]).contains("cancel"));

    // The runner was killed at any moment, so its replica may lack a write that the lease shows.
    let adopted = other.run(&["adopt", "--from", "cluster", "--no-drive"]);
    let printed = String::from_utf8_lossy(&adopted.stderr);
    let code = if printed.contains("the replica lacks") { 3 } else { 0 };
    assert_eq!(adopted.status.code(), Some(code), "{printed}");
    expect(&other, &["status", "-v"], 0, &[&run.to_string(), "cluster: up to date"]);
    expect(&site.laptop, &["resume"], 0, &["was adopted by"]);
}

#[test]
fn without_a_replica_a_new_run_takes_over_what_the_lost_one_marked() {
    let site = Site::of(ClusterShape::default(), 6000.0);
    let options = ["--replica", "none", "--enforce-pause", "--canary", "canary=20%"];
    let plan = [&["plan", "-o", "json"], &UPDATE[..], &options[2..]].concat();
    let plan: Value = serde_json::from_str(&site.laptop.succeed(&plan)).unwrap();
    let digest = ["--digest", plan["digest"].as_str().unwrap()];
    let start = [&["start"], &UPDATE[..], &options, &digest].concat();
    expect(&site.laptop, &start, 3, &["ack-hop-2"]);
    // The choice is remembered.
    expect(&site.laptop, &["resume"], 3, &["ack-hop-2"]);
    let marks = || {
        let store = site.sim.store();
        let objects = [&MACHINEHEALTHCHECKS, &MACHINECONFIGPOOLS, &POLICIES];
        let objects = objects.iter().flat_map(|kind| store.list(kind));
        let marks =
            objects.map(|it| json!([it["metadata"]["name"], it["metadata"]["annotations"]]));
        marks.filter(|mark| mark.to_string().contains("windlass")).count()
    };
    // The health checks work while the run waits at a gate.
    assert_eq!(marks(), 5, "three pools and two policies");

    let other = site.other_machine();
    let advice = "repeat its `windlass start`";
    expect(&other, &["leftovers"], 0, &["there is no journal", advice]);
    expect(&other, &["adopt", "--from", "cluster"], 4, &[advice]);
    let start = [&["start", "--yes"], &UPDATE[..]].concat();
    expect(&other, &[&start[..], &["-v"]].concat(), 0, &["take over canary pool", "completed"]);
    assert_eq!(marks(), 0);
}

#[test]
fn an_open_run_whose_role_lacks_secrets_goes_on_with_a_warning() {
    let site = Site::new(600.0);
    let (worker, ..) = site.start_before_window(&[]);
    worker.terminate();
    site.fail_secrets(FaultEffect::Forbidden);
    let worker = site.spawn(&["resume"]);
    await_text("is not copied to the cluster", || worker.log());
    expect(&site.laptop, &["status"], 0, &["permission missing: list secrets"]);
}

#[test]
fn a_default_replica_that_is_left_is_removed() {
    for place in ["none", "share"] {
        let site = Site::new(600.0);
        fs::create_dir(site.laptop.path("share")).unwrap();
        let (worker, run, _) = site.start_before_window(&[]);
        worker.terminate();
        let other = site.other_machine();
        expect(&other, &["resume"], 4, &["is open on this cluster"]);

        site.resume_briefly(run, &["--replica", place]);
        expect(&other, &["adopt", "--from", "cluster"], 4, &["has no open run"]);

        // It was not marked as ended.
        site.resume_briefly(run, &["--replica", "cluster"]);
        expect(&other, &["resume"], 4, &["is open on this cluster"]);
    }
}

#[test]
fn the_config_file_does_not_override_a_remembered_none() {
    let mut site = Site::new(600.0);
    let config = site.laptop.path("config.yaml");
    fs::write(&config, "replica: cluster\n").unwrap();
    site.laptop.env("WINDLASS_CONFIG", config);
    let (worker, run, _) = site.start_before_window(&["--replica", "none"]);
    worker.terminate();
    site.resume_briefly(run, &[]);
    let adopt = ["adopt", "--from", "cluster"];
    expect(&site.other_machine(), &adopt, 4, &["has no open run"]);
}

#[test]
fn the_default_replica_can_be_required() {
    let site = Site::new(600.0);
    let _started = site.start_before_window(&["--replica-required"]);
    let status = site.laptop.succeed(&["status", "-o", "json"]);
    let status: Value = serde_json::from_str(&status).unwrap();
    assert_eq!(status["mirror"]["required"], true, "{status}");
}

#[test]
fn a_run_with_a_live_worker_is_not_offered_for_adoption() {
    let site = Site::new(600.0);
    let (worker, ..) = site.start_before_window(&[]);
    worker.terminate();
    // A lease is renewed too rarely for a fast clock.
    site.set_clock(site.sim.clock().now());
    let _worker = site.spawn(&["resume"]);
    let other = site.other_machine();
    let resume = || expect(&other, &["resume"], 4, &[]);
    await_text("the cluster is driven now by ana", resume);
    let text = resume();
    assert!(!text.contains("adopt") && !text.contains(REMOVAL), "{text}");
}

#[test]
fn a_replica_that_keeps_failing_is_reported() {
    let site = Site::new(600.0);
    let (worker, ..) = site.start_before_window(&[]);
    site.fail_secrets(FaultEffect::Forbidden);
    site.laptop.succeed(&["note", "one more record"]);
    await_text("; it will be updated later", || worker.log());
}

#[test]
fn a_hop_without_a_worker_names_the_next_window_and_leaves_marked_figures() {
    let site = Site::new(1500.0);
    let today = site.sim.clock().now();
    let ends = today + Duration::days(2);
    let window =
        format!("--window={} 00:00 to {} 00:00 UTC", today.date_naive(), ends.date_naive());
    let (worker, run) = site.start(&["--yes", &window], "wait until the control plane");
    await_text("slowest", || {
        let output = site.laptop.run(&["history", "--operators"]);
        String::from_utf8_lossy(&output.stdout).into_owned()
    });
    drop(worker);
    expect(&site.laptop, &["status"], 0, &["before the window ends at"]);

    let later = site.sim.clock().now() + Duration::hours(2);
    poll("the hop", || (site.sim.clock().now() > later).then_some(()));
    let _worker = site.spawn(&["resume"]);
    site.await_step(run, "wait until the control plane is at 4.18");
    expect(&site.laptop, &["history", "--operators"], 0, &[" timed"]);
    expect(&site.laptop, &["history", "--nodes"], 0, &["start not seen"]);
    let compared = ["history", "latest", "--compare", "latest"];
    let compared = expect(&site.laptop, &compared, 0, &[" timed"]);
    let (_, pool) = compared.split_once("pool master").unwrap();
    let figures = pool.lines().skip(1).take_while(|line| line.starts_with(' '));
    assert_eq!(figures.count(), 0, "{compared}");
}
