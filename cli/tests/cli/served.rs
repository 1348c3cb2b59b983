//! Commands against a simulated cluster over HTTPS: refusals must change nothing.

use std::io::{BufRead, BufReader, Write as _};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use windlass_tests::command::Running;
use windlass_tests::served::try_until;

use crate::support::{CliHarness, append, id, open, started};

/// A served simulated cluster, stopped when dropped.
pub(crate) struct Served {
    _process: Running,
    pub(crate) dir: PathBuf,
}

impl Served {
    pub(crate) fn start(cli: &CliHarness, args: &[&str]) -> Self {
        Self::at_speed(cli, "100", args)
    }

    pub(crate) fn at_speed(cli: &CliHarness, speed: &str, args: &[&str]) -> Self {
        let dir = cli.path("sim");
        let name = dir.display().to_string();
        let mut command = cli.command(&[&["sim", "--dir", &name, "--speed", speed], args].concat());
        let (process, line) = Running::serving(command.stderr(Stdio::null()));
        assert_eq!(line, dir.join("kubeconfig").display().to_string());
        // Its operators take a simulated minute for their first status.
        std::thread::sleep(Duration::from_millis(600));
        Self { _process: process, dir }
    }

    pub(crate) fn kubeconfig(&self) -> String {
        self.dir.join("kubeconfig").display().to_string()
    }

    fn writes(&self) -> usize {
        std::fs::read_to_string(self.dir.join("audit.jsonl")).map_or(0, |text| text.lines().count())
    }
}

/// Asserts that a command is refused with one line and a suggestion, and writes nothing.
fn assert_refused(cli: &CliHarness, sim: &Served, args: &[&str], code: i32) -> String {
    let output = cli.windlass(&[&["--kubeconfig", &sim.kubeconfig()], args].concat());
    let error: Vec<&str> = output.err.lines().rev().take(2).collect();
    assert_eq!(output.code, code, "{args:?}: {}", output.transcript());
    assert!(
        error[0].starts_with("next: ") && error[1].starts_with("error: "),
        "{args:?}: {}",
        output.err
    );
    assert_eq!(sim.writes(), 0, "{args:?} must change nothing");
    format!("{}\n{}\n", error[1], error[0])
}

#[test]
fn unavailable_targets_are_refused() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let text = [
        assert_refused(&cli, &sim, &["start", "eus-update"], 2),
        assert_refused(&cli, &sim, &["start", "eus-update", "--to", "4.17"], 2),
        assert_refused(&cli, &sim, &["start", "eus-update", "--to", "4.22"], 2),
        assert_refused(
            &cli,
            &sim,
            &["start", "eus-update", "--to", "4.18", "--channel", "nightly-4.18"],
            2,
        ),
        assert_refused(
            &cli,
            &sim,
            &["start", "eus-update", "--to", "4.18", "--approve", "no-such-gate"],
            2,
        ),
    ];
    insta::assert_snapshot!("refused", text.concat());
    assert!(!cli.journal().exists(), "no run may be created");
}

#[test]
fn a_paused_pool_stops_a_start() {
    let cli = CliHarness::new();
    let faults = cli.path("paused.yaml");
    std::fs::write(&faults, "world: [{kind: pool-paused, pool: worker}]\n")
        .expect("it can be written");
    let sim = Served::start(&cli, &["--faults", &faults.display().to_string()]);
    let text = blocked(&cli, &sim, &["start", "eus-update", "--to", "4.18"]);
    assert!(text.contains("worker") && text.contains("paused"), "{text}");
}

/// Asserts that a cluster check stops the command. Blockers appear once, above the error.
fn blocked(cli: &CliHarness, sim: &Served, args: &[&str]) -> String {
    let error = assert_refused(cli, sim, args, 1);
    assert!(error.contains("can't start on this cluster: 1 blocker, printed above"), "{error}");
    let output = cli.windlass(&[&["--kubeconfig", &sim.kubeconfig()], args].concat()).transcript();
    let blocks: Vec<&str> = output.lines().filter(|line| line.starts_with("blocks: ")).collect();
    assert_eq!(blocks.len(), 1, "{output}");
    blocks[0].to_owned()
}

/// Catches: blockers are printed on both stdout and stderr.
#[test]
fn plan_lists_blockers_once() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--faults", "F2"]);
    let text = blocked(&cli, &sim, &["plan", "eus-update", "--to", "4.18"]);
    assert!(text.starts_with("blocks: budgets: "), "{text}");
}

/// Catches: the wrong update service is queried; an invalid address is only detected after the
/// start.
#[test]
fn plan_queries_the_given_update_service() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let plan = |url: &str| {
        assert_refused(&cli, &sim, &["plan", "eus-update", "--to", "4.18", "--upstream", url], 2)
    };
    let text = plan("foo");
    assert!(
        text.contains("is not the address of an update service")
            && text.contains("--upstream https://"),
        "{text}"
    );
    let service = std::net::TcpListener::bind("127.0.0.1:0").expect("there is a free port");
    let address = service.local_addr().expect("it has one");
    let asked = std::thread::spawn(move || {
        let (mut stream, _) = service.accept().expect("it is asked");
        let mut request = String::new();
        BufReader::new(&stream).read_line(&mut request).expect("it is text");
        stream
            .write_all(b"HTTP/1.1 404 Not Found\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
            .expect("it is read");
        request
    });
    let text = plan(&format!("http://{address}/graph"));
    assert!(text.contains(&format!("next: check --upstream http://{address}/graph")), "{text}");
    let request = asked.join().expect("it was asked");
    assert!(
        request.starts_with("GET /graph?") && request.contains("channel=eus-4.18"),
        "{request}"
    );
}

#[test]
fn preflight_is_read_only_and_lists_passed_checks_on_request() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let kubeconfig = sim.kubeconfig();
    let look = |args: &[&str]| {
        cli.windlass(
            &[&["--kubeconfig", &kubeconfig, "preflight", "eus-update", "--to", "4.18"], args]
                .concat(),
        )
    };
    let output = look(&[]);
    assert_eq!((output.code, output.err.as_str()), (0, ""), "{}", output.transcript());
    let report: serde_json::Value =
        serde_json::from_str(&look(&["-o", "json"]).out).expect("stdout is one JSON value");
    let numbers: Vec<&str> = report["checks"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|check| check["number"].as_str())
        .collect();
    assert!(
        numbers.is_sorted() && numbers.first() == Some(&"P01") && numbers.contains(&"P33"),
        "{numbers:?}"
    );
    insta::assert_snapshot!("preflight", steady_preflight(&output.out, numbers.len()));
    insta::assert_snapshot!(
        "preflight_verbose",
        steady_preflight(&look(&["-v"]).out, numbers.len())
    );
    assert_eq!(report["drains"].as_array().map(Vec::len), Some(9));
    assert_eq!(sim.writes(), 0);
}

/// The output without what the clock or a new check would change: the skew, the count, and the
/// checks after P33 that pass.
fn steady_preflight(output: &str, checks: usize) -> String {
    let mut steady = String::new();
    let mut is_hidden = false;
    for line in output.lines() {
        // An indented line continues the one before it.
        if !line.starts_with(' ') {
            is_hidden = line.strip_prefix("pass   ").is_some_and(|rest| rest >= "P34");
        }
        if line.ends_with(" s apart)") {
            steady.push_str("pass   P03 SKEW\n");
        } else if !is_hidden {
            steady.push_str(line);
            steady.push('\n');
        }
    }
    steady.replace(&format!("{} of {checks} checks", checks - 1), "N-1 of N checks")
}

#[test]
fn a_preflight_that_blocks_names_the_checks() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--faults", "F2"]);
    let output = cli.windlass(&[
        "--kubeconfig",
        &sim.kubeconfig(),
        "preflight",
        "eus-update",
        "--to",
        "4.18",
    ]);
    assert_eq!(output.code, 1, "{}", output.transcript());
    assert!(output.err.contains("error: 1 check failed: budgets"), "{}", output.err);
    assert!(
        output.out.starts_with("BLOCK  P09  budgets\n"),
        "what blocks comes first: {}",
        output.out
    );
    let drains = output.out.split("drains: ").nth(1).unwrap_or_default();
    assert!(
        drains.contains("! ")
            && drains.contains("is covered by several PDBs: every eviction fails"),
        "{}",
        output.out
    );
    assert_eq!(sim.writes(), 0);
}

#[test]
fn invalid_windows_and_waves_are_refused() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let start = |args: &[&str], code| {
        assert_refused(&cli, &sim, &[&["start", "eus-update", "--to", "4.18"], args].concat(), code)
    };
    let night = "Sat 22:00-06:00 Europe/Berlin";
    let text = [
        start(&["--window", "Sat 22:00-06:00 Europe/Berln"], 2),
        start(&["--window", "Sat 22:00-06:00"], 2),
        start(&["--expect-hop", "soon"], 2),
        start(&["--canary", "canary=0%"], 2),
    ];
    insta::assert_snapshot!("terms_refused", text.concat());
    let too_long = blocked(
        &cli,
        &sim,
        &["start", "eus-update", "--to", "4.18", "--window", night, "--expect-hop", "15h"],
    );
    assert!(
        too_long.contains("takes up to 15 h, but the longest window is 9 h")
            && too_long.contains("--expect-hop"),
        "{too_long}"
    );
    let over = start(&["--window", "2020-01-04 22:00..2020-01-05 06:00 Europe/Berlin"], 2);
    assert!(over.contains("all windows are in the past"), "{over}");
    let crowded = start(&["--canary", "canary=100%,second=10%"], 2);
    assert!(crowded.contains("canary") || crowded.contains("wave"), "{crowded}");
    assert!(!cli.journal().join("log").exists(), "no run may be created");
}

/// Writes a changed, an unsigned and a malformed plan file.
fn write_invalid_plans(cli: &CliHarness, good: &str) {
    let changed = good.replace("pause pool worker", "pause pool master");
    let mut unsigned: serde_json::Value = serde_json::from_str(good).expect("a plan is JSON");
    unsigned.as_object_mut().expect("an object").remove("signature");
    for (name, text) in [
        ("changed.json", changed),
        ("unsigned.json", unsigned.to_string()),
        ("odd.json", "{}".to_owned()),
    ] {
        std::fs::write(cli.path(name), text).expect("it can be written");
    }
}

#[test]
fn a_plan_file_is_carried_out_only_as_it_was_signed() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let kubeconfig = sim.kubeconfig();
    let file = |name: &str| cli.path(name).display().to_string();
    let plan = |name: &str, valid: &str| {
        let words = [
            "--kubeconfig",
            &kubeconfig,
            "plan",
            "eus-update",
            "--to",
            "4.18",
            "--valid",
            valid,
            "--out",
            &file(name),
        ];
        let output = cli.windlass(&words);
        assert_eq!(output.code, 0, "{}", output.transcript());
        output
            .out
            .split("plan digest ")
            .nth(1)
            .and_then(|rest| rest.split_whitespace().next())
            .unwrap_or_default()
            .to_owned()
    };
    let digest = plan("good.json", "7d");
    plan("old.json", "1s");
    let good = std::fs::read_to_string(cli.path("good.json")).expect("the plan is there");
    write_invalid_plans(&cli, &good);
    let start = |name: &str, args: &[&str]| {
        assert_refused(&cli, &sim, &[&["start", "--yes", "--plan", &file(name)], args].concat(), 2)
    };
    let check =
        |output: &str, expect: &str| assert!(output.contains(expect), "{expect:?} in {output}");
    // Until the plan has expired, the wrong digest keeps it from starting.
    try_until("the old plan to expire", || {
        let refusal = start("old.json", &["--digest", "0123456789abcdef"]);
        refusal.contains("expired at").then_some(()).ok_or(refusal)
    });
    check(&start("old.json", &[]), "expired at");
    check(&start("changed.json", &[]), "was changed after it was signed");
    check(&start("unsigned.json", &[]), "is not signed");
    check(&start("odd.json", &[]), "is not a plan");
    check(
        &start("good.json", &["--digest", "0123456789abcdef"]),
        &format!("the plan for this cluster is now {digest}"),
    );
    std::fs::remove_file(cli.journal().join("signing.key")).expect("the key is beside the journal");
    let stranger = start("good.json", &[]);
    check(&stranger, "with a key that you do not trust yet");
    check(&stranger, "then add --signer KEY");
    let key = serde_json::from_str::<serde_json::Value>(&good).expect("a plan is JSON")["signature"]["key"].clone();
    assert!(
        !stranger.contains(key.as_str().expect("a key is text")),
        "a key that is printed is copied, not compared: {stranger}"
    );
}

/// Catches: `windlass start … 2>&1 | tee log` starts without a prompt.
#[test]
fn without_a_terminal_a_start_needs_consent() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let output =
        cli.windlass(&["--kubeconfig", &sim.kubeconfig(), "start", "eus-update", "--to", "4.18"]);
    assert_eq!((output.code, sim.writes()), (3, 0), "{}", output.transcript());
    for part in ["update pool worker", "nothing was changed", "--digest "] {
        assert!(output.err.contains(part), "{part}: {}", output.err);
    }
    assert!(!cli.journal().join("log").exists(), "no run may be created");
}

#[test]
fn migration_plan_compares_both_methods_and_recommends_one() {
    for (version, expect) in [
        ("4.16.21", "live, which the vendor prefers: add --live"),
        ("4.14.30", "update first, then live, without an outage"),
    ] {
        let cli = CliHarness::new();
        let sim = Served::start(&cli, &["--network", "OpenShiftSDN", "--version", version]);
        let output = cli.windlass(&["--kubeconfig", &sim.kubeconfig(), "plan", "sdn-to-ovn"]);
        for part in [
            expect,
            "min (this plan)",
            "no outage",
            "advises against automating",
            "gate etcd-backup",
        ] {
            assert!(
                output.code == 0 && output.out.contains(part),
                "{part}: {}",
                output.transcript()
            );
        }
    }
}

#[test]
fn drift_since_planning_needs_a_new_approval() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let kubeconfig = sim.kubeconfig();
    let path = cli.path("plan.json").display().to_string();
    let output = cli.windlass(&[
        "--kubeconfig",
        &kubeconfig,
        "plan",
        "eus-update",
        "--to",
        "4.18",
        "--out",
        &path,
    ]);
    assert_eq!(output.code, 0, "{}", output.transcript());
    drop(sim);
    // The same cluster with many more workers, and one more node in another pool.
    let sim = Served::start(&cli, &["--pools", "worker=10,infra=3"]);
    let output =
        cli.windlass(&["--kubeconfig", &sim.kubeconfig(), "start", "--yes", "--plan", &path]);
    assert_eq!(output.code, 3, "{}", output.transcript());
    let drift: Vec<&str> = output
        .err
        .lines()
        .filter(|line| line.starts_with("  - ") || line.starts_with("  + "))
        .collect();
    assert_eq!(drift, ["  + pool worker has grown from 4 to 10 nodes"]);
    assert!(output.err.contains("next: approve the new plan with --digest "), "{}", output.err);
    assert_eq!(sim.writes(), 0);
}

#[test]
fn a_run_of_another_cluster_is_left_alone() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &["--seed", "2"]);
    let mut journal = open(&cli.journal());
    append(&mut journal, id(1), 1, vec![(0, started())]);
    drop(journal);
    let bound = "3874d70b-7f5e-406b-8935-511eb534ed92";
    let text = assert_refused(&cli, &sim, &["resume", &id(1).to_string()], 2);
    assert!(
        text.contains(bound) && text.matches('-').count() >= 8,
        "both ids must be named: {text}"
    );
    assert_refused(&cli, &sim, &["resume"], 2);
}

#[test]
fn a_frozen_cluster_has_the_objects_of_its_file_alone() {
    let cli = CliHarness::new();
    let file = cli.path("cluster.yaml");
    let name = file.display().to_string();
    let objects = "apiVersion: v1\nkind: Node\nmetadata: {name: worker-0}\n---\napiVersion: \
         config.openshift.io/v1\nkind: ClusterVersion\nmetadata: {name: version}\nspec: \
         {clusterID: 3ba11aa4-3a62-47d1-9158-ec54d4c49e1d}\nstatus: {desired: {version: \
         4.18.3}}\n";
    std::fs::write(&file, objects).expect("it can be written");
    let sim = Served::start(&cli, &["--frozen", "--from", &name]);
    let output = cli.windlass(&["--kubeconfig", &sim.kubeconfig(), "snapshot"]);
    assert!(output.err.contains("it has no MachineConfigPool master"), "{}", output.transcript());

    std::fs::write(&file, "apiVersion: v1\nkind: List\nitems:\n- kind: Node\n")
        .expect("it can be written");
    let dir = cli.path("refused").display().to_string();
    let refused = |args: &[&str]| {
        let output = cli.windlass(&[&["sim", "--dir", &dir, "--frozen"], args].concat());
        assert!(output.code == 2 && output.err.contains("\nnext: "), "{}", output.transcript());
        assert!(!cli.path("refused").exists(), "nothing may be served");
        output.err
    };
    assert!(refused(&["--from", &name]).contains("cluster.yaml line 4: "));
    refused(&["--nodes", "3+3"]);
    refused(&["--faults", "F1"]);
}

/// Catches: the runs on the first cluster can never be resumed.
#[test]
fn a_second_simulated_cluster_leaves_the_kubeconfig_of_the_first_alone() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let before = std::fs::read(sim.kubeconfig()).unwrap();
    let text = assert_refused(&cli, &sim, &["sim", "--dir", sim.dir.to_str().unwrap()], 5);
    assert!(text.contains("another simulated cluster is running"), "{text}");
    assert_eq!(std::fs::read(sim.kubeconfig()).unwrap(), before);
}

#[test]
fn a_plan_names_the_canary_and_has_classes_on_request() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let output = cli.windlass(&[
        "--kubeconfig",
        &sim.kubeconfig(),
        "plan",
        "-v",
        "eus-update",
        "--to",
        "4.18",
        "--canary",
        "25%",
    ]);
    assert!(
        output.out.contains("goes first    canary: worker-0")
            && output.out.contains("IRREVERSIBLE"),
        "{}",
        output.transcript()
    );
}
