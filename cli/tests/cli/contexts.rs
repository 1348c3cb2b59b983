//! One journal with the runs of two clusters.

use serde_json::Value;
use windlass_tests::command::in_environment_of;

use crate::borders::expect;
use crate::served::Served;
use crate::support::{CliHarness, CommandOutput};

/// Two served clusters in the default kubeconfig. The current context is `sim-1`.
pub(crate) struct TwoClusters {
    pub(crate) cli: CliHarness,
    sim: Option<Served>,
}

impl TwoClusters {
    pub(crate) fn new() -> Self {
        let cli = CliHarness::new();
        let sim = Served::at_speed(&cli, "1000", &["--clusters", "2", "--pools", "worker=2"]);
        std::fs::create_dir(cli.path(".kube")).unwrap();
        std::os::unix::fs::symlink(sim.kubeconfig(), cli.path(".kube/config")).unwrap();
        Self { cli, sim: Some(sim) }
    }

    /// Runs a line in a shell, as if it was pasted.
    pub(crate) fn paste(&self, line: &str) -> CommandOutput {
        let binary = self.cli.command(&[]);
        let output = in_environment_of(&binary, "sh")
            .args(["-c", &format!("windlass() {{ \"$0\" \"$@\"; }}; {line}")])
            .arg(binary.get_program())
            .current_dir(self.cli.path(""))
            .output()
            .unwrap();
        CommandOutput {
            out: String::from_utf8(output.stdout).unwrap(),
            err: String::from_utf8(output.stderr).unwrap(),
            code: output.status.code().unwrap_or(-1),
        }
    }

    /// Starts an update and drives it to its first gate, with the pools paused.
    pub(crate) fn start(&self, global: &str, options: &str) -> CommandOutput {
        let update = format!("cluster-update --to latest {options}");
        let plan = self.json(&format!("windlass {global} plan {update}"));
        let digest = plan["digest"].as_str().unwrap();
        let started = self.paste(&format!("windlass {global} start {update} --digest {digest}"));
        expect(&started, 3, "is waiting for approval");
        started
    }

    pub(crate) fn json(&self, line: &str) -> Value {
        let output = self.paste(&format!("{line} -o json"));
        expect(&output, 0, "");
        serde_json::from_str(&output.out).unwrap()
    }

    /// The short ids that `list` shows.
    pub(crate) fn runs(&self, global: &str) -> Vec<String> {
        let list = self.paste(&format!("windlass {global} list"));
        expect(&list, 0, "");
        let rows = list.out.lines().skip(1);
        rows.map(|row| row[..8].to_owned()).collect()
    }
}

/// Catches: `--context sim-1 cancel` cancels the run of sim-2.
#[test]
fn a_context_selects_the_runs_of_its_cluster_or_the_command_refuses() {
    let mut both = TwoClusters::new();
    both.start("--context sim-2", "");
    let second = both.runs("").remove(0);
    let history = || both.paste("windlass history -o json").out;
    let before = history();
    let on_first = |command: &str| both.paste(&format!("windlass --context sim-1 {command}"));
    for command in ["cancel", "approve", "reject", "note hello", "unpause"] {
        expect(&on_first(command), 4, "no run is open on sim-1");
    }
    for command in ["status", "explain", "history", "cancel latest"] {
        expect(&on_first(command), 4, "there is no run on sim-1");
    }
    for command in [
        "approve RUN release-pool-worker",
        "cancel RUN",
        "check RUN",
        "export RUN",
        "note RUN hello",
        "pause RUN --reason x",
        "resume RUN",
        "retry RUN 1 --reason x",
        "skip RUN 1 --reason x",
        "status RUN",
    ] {
        let refusal = format!("run {second} belongs to cluster sim-2, but --context selects");
        expect(&on_first(&command.replace("RUN", &second)), 2, &refusal);
    }
    let prune = on_first("journal prune --older-than 1d --export-to old");
    expect(&prune, 2, "leave out --context");
    expect(&on_first("leftovers"), 0, "no temporary changes are left");
    assert_eq!(both.runs("--context sim-1"), [""; 0]);
    assert_eq!(history(), before);

    // From here on the journal knows both contexts, and needs no cluster.
    both.start("--context sim-1", "");
    both.sim = None;
    let first = both.runs("").remove(1);
    assert_eq!(both.runs("--context sim-2"), [second.as_str()]);
    let leftovers = both.paste("windlass --context sim-2 leftovers").out;
    assert!(leftovers.contains(&second) && !leftovers.contains(&first));
    let pause = both.paste("windlass --context sim-2 pause latest --reason x");
    expect(&pause, 0, &format!("cluster sim-2, run {second}: paused"));
    let cancel = both.paste("windlass --context sim-1 cancel");
    expect(&cancel, 0, &format!("cluster sim-1, run {first}: cancel"));
    expect(&both.paste("windlass cancel"), 2, "2 runs are open");
    expect(&both.paste("windlass --context sim-3 cancel"), 2, "sim-3");
}

/// Catches: the name alone decides, although every installer calls its context `admin`.
#[test]
fn the_same_name_in_another_kubeconfig_is_another_cluster() {
    let both = TwoClusters::new();
    both.start("--kubeconfig sim/sim-2/kubeconfig", "");
    let list = |file: &str| both.runs(&format!("--kubeconfig sim/{file}/kubeconfig --context sim"));
    assert_eq!((list("sim-1").len(), list("sim-2").len()), (0, 1));
    // Another name for the same cluster.
    assert_eq!(both.runs("--context sim-2"), list("sim-2"));
}

/// Catches: a probe checks the current context's cluster, and passes.
#[test]
fn a_probe_command_is_pointed_at_the_cluster_of_its_run() {
    let both = TwoClusters::new();
    let script = r#"first=${KUBECONFIG%%:*}
        echo "$WINDLASS_CLUSTER $WINDLASS_RUN $WINDLASS_STEP $(stat -c %a "$first")" >> seen
        echo "$first" > first
        "$0" --journal other plan eus-update --to 4.18 -o json > plan || true"#;
    let args = ["-c", script, env!("CARGO_BIN_EXE_windlass")];
    let probes = serde_json::json!({"commands": [{"program": "/bin/sh", "args": args}]});
    std::fs::write(both.cli.path("probes"), probes.to_string()).unwrap();
    both.start("--context sim-2", "--probes probes");
    let read = |name: &str| std::fs::read_to_string(both.cli.path(name)).unwrap();
    let run = both.runs("").remove(0);
    let seen = read("seen");
    assert!(seen.starts_with(&format!("sim-2 {run} before hop-1 600\n")), "{seen}");
    let plan: Value = serde_json::from_str(&read("plan")).unwrap();
    assert_eq!(plan["cluster"], both.json("windlass status")["cluster"]);
    assert!(!std::path::Path::new(read("first").trim()).exists());
}

/// Catches: on a shared account, a colleague's approval gets the login of the run's starter.
#[test]
fn a_decision_names_the_login_of_its_own_command_or_is_not_verified() {
    let both = TwoClusters::new();
    both.start("", "");
    let last_decision = || {
        let people = both.paste("windlass history --people").out;
        let last = people.lines().last().unwrap();
        last.trim_start_matches([' ', '|']).to_owned()
    };
    let confirmed = "(logged in as kube:admin, as the cluster confirmed)";
    assert_eq!(last_decision(), confirmed);
    let approve = "windlass approve latest release-pool-worker";
    expect(&both.paste(&format!("KUBECONFIG=none {approve}")), 0, "");
    let unverified = "(not verified by the cluster or the server)";
    assert_eq!(last_decision(), unverified);
    expect(&both.paste("windlass pause latest --reason slow"), 0, "");
    assert_eq!(last_decision(), confirmed);

    expect(&both.paste("windlass export latest --html run.html"), 0, "");
    let report = std::fs::read_to_string(both.cli.path("run.html")).unwrap();
    for said in [confirmed, unverified] {
        assert!(report.contains(said.trim_matches(['(', ')'])), "{said}");
    }
}
