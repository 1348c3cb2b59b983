//! What a person can do with only a login to the cluster.

use std::process::{Command, Stdio};

use serde_json::Value;
use windlass_tests::command::Running;
use windlass_tests::served::{poll, try_seldom};

use crate::borders::expect;
use crate::served::Served;
use crate::support::{CliHarness, CommandOutput};

/// Runs a command as this person, on a machine of their own.
pub(crate) fn as_person(cli: &CliHarness, sim: &Served, name: &str, line: &str) -> CommandOutput {
    let kubeconfig = sim.kubeconfig();
    let journal = cli.path(name).display().to_string();
    let options = ["--kubeconfig", &kubeconfig, "--journal", &journal];
    let words: Vec<&str> = options.into_iter().chain(line.split(' ')).collect();
    let output = cli.command(&words).env("USER", name).output().unwrap();
    CommandOutput {
        code: output.status.code().unwrap(),
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
    }
}

#[test]
fn freezes_need_no_journal_add_up_and_are_lifted_one_by_one() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let ben = |line: &str| as_person(&cli, &sim, "ben", line);
    let ids = || -> Vec<String> {
        let listed: Value = serde_json::from_str(&ben("freeze --list -o json").out).unwrap();
        let stops = listed[0]["stops"].as_array().unwrap().iter();
        stops.map(|it| it["id"].as_str().unwrap().to_owned()).collect()
    };
    expect(&ben("freeze --list"), 0, "no stop");
    expect(&ben("freeze"), 2, "--reason");
    expect(&ben("freeze 2020-01-01 --reason old"), 2, "is in the past");
    expect(&ben("freeze --reason INC-1"), 0, "until it is lifted: INC-1");
    expect(&ben("freeze --reason INC-1"), 0, "A freeze does not stop");
    let [first] = ids().try_into().unwrap();
    expect(&ben("freeze 2099-12-24 --reason holiday"), 0, "also: frozen by ben");
    expect(&ben("plan cluster-update --to latest"), 0, "INC-1");
    expect(&ben("freeze --lift other"), 4, "there is no freeze other");
    expect(&ben(&format!("freeze --lift {first}")), 0, "still: frozen by ben");
    assert!(matches!(&*ids(), [left] if *left != first));
    expect(&ben("freeze sim --list"), 0, "holiday");
    expect(&ben("freeze sim 2099-12-24 --reason holiday"), 0, "sim --lift");
    expect(&ben("freeze simm --reason typo"), 4, "leads to sim");
    expect(&ben("freeze 2099-12-24 --list"), 2, "take no days");
    let lift = format!("freeze --lift {} --reason {}", ids()[0], "x".repeat(501));
    expect(&ben(&lift), 2, "more than 500 characters");
    assert!(!cli.path("ben").exists());
}

#[test]
fn a_colleague_sees_pauses_and_cancels_the_run_of_another_machine() {
    let cli = CliHarness::new();
    let sim = Served::at_speed(&cli, "1200", &["--pools", "worker=2"]);
    let [ana, ben] = ["ana", "ben"].map(|name| {
        let cli = &cli;
        let sim = &sim;
        move |line: &str| as_person(cli, sim, name, line)
    });
    let update = "cluster-update --to latest --alerts off";
    let plan: Value = serde_json::from_str(&ana(&format!("plan {update} -o json")).out).unwrap();
    let digest = plan["digest"].as_str().unwrap();
    let started = ana(&format!("start {update} --digest {digest}"));
    expect(&started, 3, "release-pool-worker");

    expect(&ben("status"), 0, "not running; its journal is on");
    expect(&ben("explain"), 0, "release-pool-worker");
    let options = ben("explain").out;
    assert!(options.contains(" pause ") && !options.contains(" approve "), "{options}");
    expect(&ben("explain"), 0, "takes the run over");
    assert!(!ben("status").out.contains(" approve "));
    expect(&ben("history"), 0, "approved the plan");
    expect(&ben("pause nothing --reason typo"), 4, "is open on this cluster");
    expect(&ben("unpause"), 4, "is open on this cluster");
    expect(&ben("freeze --reason sale"), 0, "sim: frozen by ben");
    expect(&ben("explain"), 0, "lifts the freeze of ben");
    let listed: Value = serde_json::from_str(&ana("status -o json").out).unwrap();
    let id = listed["stops"][0]["id"].as_str().unwrap();
    expect(&ana(&format!("freeze --lift {id}")), 0, "lifted");
    expect(&ana("pause --reason lunch"), 0, "paused");
    for _ in 0..2 {
        expect(&ben("pause --reason INC-1"), 0, "paused on the cluster");
    }
    expect(&ana("status"), 0, "INC-1");
    expect(&ana("unpause"), 3, "still paused by ben");
    expect(&ana("unpause"), 0, "lifted the pause of ben");
    expect(&ben("freeze --list"), 0, "no stop");

    let pause_id = |reason: &str| {
        let listed: Value = serde_json::from_str(&ben("freeze --list -o json").out).unwrap();
        let mut stops = listed[0]["stops"].as_array().unwrap().iter();
        let pause = stops.find(|it| it["reason"].as_str().unwrap().contains(reason));
        pause.unwrap()["id"].as_str().unwrap().to_owned()
    };
    let odd = ["--reason", "INC-2 (stop everything)"];
    let journal = cli.path("ana").display().to_string();
    let pause = ["--kubeconfig", &sim.kubeconfig(), "--journal", &journal, "pause"];
    expect(&cli.windlass(&[&pause[..], &odd].concat()), 0, "paused");
    let lift = format!("freeze --lift {}", pause_id("INC-2"));
    expect(&ana(&lift), 2, "is still open");
    expect(&ben("pause --reason INC-3"), 0, "paused on the cluster");

    let cancelled = ben("cancel --reason bad-release");
    expect(&cancelled, 0, "cancelled on the cluster");
    expect(&cancelled, 0, &lift);
    expect(&ana("resume --yes"), 1, "cancelled");
    expect(&ana("history"), 0, "bad-release");
    for shown in ["bad-release", "INC-2", "INC-3"] {
        expect(&ben(&format!("plan {update}")), 0, shown);
    }
    expect(&ben(&lift), 0, "lifted: ");
    assert!(!cli.path("ben").exists());

    expect(&ana(&format!("start {update} --yes")), 3, "INC-3");
    expect(&ana("unpause"), 0, "lifted the pause of ben");
    expect(&ben("freeze --list"), 0, "no stop");
}

#[test]
fn a_person_starts_one_run_despite_a_freeze_that_they_name() {
    let cli = CliHarness::new();
    let sim = Served::at_speed(&cli, "1200", &["--pools", "worker=2"]);
    let ana = |line: &str| as_person(&cli, &sim, "ana", line);
    let field = |line: &str, pointer: &str| {
        let value: Value = serde_json::from_str(&ana(&format!("{line} -o json")).out).unwrap();
        value.pointer(pointer).unwrap().as_str().unwrap().to_owned()
    };
    let id = field("freeze --reason sale", "/0/freeze/id");
    let update = "cluster-update --to latest --alerts off";
    let despite = format!("{update} --despite-freeze {id}");
    let [plain, digest] = [update, &despite].map(|it| field(&format!("plan {it}"), "/digest"));
    let start = format!("start {despite} --reason CVE-1");
    for (line, code, text) in [
        (format!("start {update}"), 3, "with --despite-freeze"),
        (format!("start {despite} --yes"), 2, "needs a reason"),
        (format!("{start} --despite-freeze x"), 4, "no freeze x"),
        (format!("plan {despite} -o runbook"), 2, "for one run"),
        (format!("{start} --digest {plain}"), 2, "is now"),
        (format!("{start} --digest {digest}"), 3, "release-pool-worker"),
        ("history".to_owned(), 0, "despite freeze"),
        (format!("freeze --lift {id}"), 0, "after gate release-pool-worker"),
    ] {
        expect(&ana(&line), code, text);
    }
}

#[test]
fn a_stop_that_cannot_reach_the_cluster_says_that_nothing_was_stopped() {
    let cli = CliHarness::new();
    let sim = Served::start(&cli, &[]);
    let copy = cli.path("kubeconfig");
    std::fs::copy(sim.kubeconfig(), &copy).unwrap();
    drop(sim);
    let stop = cli.windlass(&["--kubeconfig", copy.to_str().unwrap(), "cancel"]);
    expect(&stop, 1, "nothing was stopped");
}

/// The commands are pasted from the pool's annotation, with `kubectl` for `oc`.
#[test]
fn the_command_on_a_rolling_pool_stops_its_rounds_and_the_next_lets_them_go_on() {
    if Command::new("kubectl").output().is_err() {
        return eprintln!("skipped: kubectl is not installed");
    }
    let cli = CliHarness::new();
    let faults = cli.path("change.yaml");
    let change = "[{kind: pool-paused, pool: worker}, {kind: machine-config-added, pool: worker}]";
    std::fs::write(&faults, format!("world: {change}")).unwrap();
    let options = ["--pools", "worker=12", "--faults", faults.to_str().unwrap()];
    let sim = Served::at_speed(&cli, "300", &options);
    let shell = |line: &str| {
        let script = format!(r#"oc() {{ kubectl "$@"; }}; {line}"#);
        let mut bash = Command::new("bash");
        bash.args(["-c", &script]).env("HOME", cli.path("ben"));
        let output = bash.env("KUBECONFIG", sim.kubeconfig()).output().unwrap();
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    let pool = || serde_json::from_str::<Value>(&shell("oc get mcp worker -o json")).unwrap();
    let started = || {
        let writes = std::fs::read_to_string(sim.dir.join("audit.jsonl")).unwrap();
        let choices = writes.lines().filter(|it| it.contains(r#"desiredConfig":"#));
        choices.filter(|it| !it.contains("dryRun")).count()
    };
    poll("the change", || {
        let pool = pool();
        (pool["spec"]["configuration"] != pool["status"]["configuration"]).then_some(())
    });
    let kubeconfig = sim.kubeconfig();
    let start =
        ["--kubeconfig", &kubeconfig, "start", "cluster-update", "--to", "current", "--yes"];
    let mut runner = cli.command(&start);
    let _runner = Running::spawn(runner.stdout(Stdio::null()).stderr(Stdio::null()));
    poll("the first round", || (started() > 0).then_some(()));
    let note = pool()["metadata"]["annotations"]["windlass.dev/how-to-stop"].take();
    let commands = note.as_str().unwrap().lines().filter(|it| it.starts_with("oc "));
    let [stop, go_on] = commands.collect::<Vec<_>>().try_into().unwrap();

    shell(stop);
    // A write that was on its way may still land.
    let most = started() + 1;
    try_seldom("the run to rest", || {
        let status = cli.windlass(&["--kubeconfig", &kubeconfig, "status"]).out;
        let checks = shell("oc get machinehealthchecks -A -o json");
        let rests =
            status.contains("stopped by hand") && !checks.contains("\"cluster.x-k8s.io/paused\":");
        rests.then_some(()).ok_or(status)
    });
    assert!(started() <= most && most < 12, "{} of {most}", started());
    shell(go_on);
    poll("further rounds", || (started() > most).then_some(()));
}
