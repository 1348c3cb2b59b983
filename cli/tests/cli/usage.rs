//! Help texts, and errors for an invalid command line or kubeconfig.

use crate::support::CliHarness;

#[test]
fn the_help_is_a_contract() {
    let cli = CliHarness::new();
    let commands = [
        "",
        "rehearse",
        "plan",
        "preflight",
        "start",
        "resume",
        "serve",
        "watch",
        "adopt",
        "adopt-procedure",
        "list",
        "status",
        "history",
        "explain",
        "leftovers",
        "approve",
        "reject",
        "cancel",
        "pause",
        "unpause",
        "reschedule",
        "retry",
        "skip",
        "mark-done",
        "set-timeout",
        "note",
        "check",
        "verify",
        "repair",
        "recover",
        "export",
        "bug-report",
        "replay",
        "import",
        "journal",
        "sim",
        "snapshot",
        "rbac",
        "config",
        "completion",
        "man",
    ];
    let help = |command: &str| {
        let words: Vec<&str> =
            [command, "--help"].into_iter().filter(|word| !word.is_empty()).collect();
        format!("$ windlass {}\n{}", words.join(" "), cli.windlass(&words).transcript())
    };
    insta::assert_snapshot!("help", commands.map(help).join("\n"));
    let page = cli.windlass(&["start", "eus-update", "--help"]).transcript();
    assert_eq!(cli.windlass(&["help", "start", "eus-update"]).transcript(), page);
    insta::assert_snapshot!("help_eus_update", page);
}

#[test]
fn the_short_help_shows_what_is_used_every_day() {
    let cli = CliHarness::new();
    let help = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        format!("$ windlass {line}\n{}", cli.windlass(&words).transcript())
    };
    let lines = [
        "-h",
        "start -h",
        "start eus-update -h",
        "plan hosted-update -h",
        "preflight vsphere-hardware -h",
        "rehearse sdn-to-ovn -h",
    ];
    insta::assert_snapshot!("help_short", lines.map(help).join("\n"));
    let bare = cli.windlass(&[]);
    assert_eq!((bare.code, bare.err), (2, cli.windlass(&["-h"]).out));
}

#[test]
fn the_help_of_fleets_is_a_contract() {
    let cli = CliHarness::new();
    let help = |command| cli.windlass(&[command, "fleet", "--help"]).transcript();
    insta::assert_snapshot!("help_fleet", ["start", "rehearse"].map(help).join("\n"));
}

#[test]
fn every_version_form_prints_the_version() {
    let cli = CliHarness::new();
    let expect = format!("windlass {}\n", env!("CARGO_PKG_VERSION"));
    for args in [["version"], ["--version"], ["-V"]] {
        assert_eq!(cli.windlass(&args).out, expect, "{args:?}");
    }
    let json = cli.windlass(&["version", "-o", "JSON"]).out;
    assert!(json.contains("\"version\": ") && json.contains("\"simulator\": true"));
}

/// Catches: a shell gets no runs and no gates, or a name that no command takes.
#[test]
fn a_shell_completes_runs_gates_and_contexts() {
    let cli = CliHarness::new();
    crate::support::crafted(&cli.journal());
    std::fs::create_dir(cli.path(".kube")).expect("it can be made");
    std::fs::write(cli.path(".kube/config"), KUBECONFIG).expect("it can be written");
    let complete = |words: &[&str]| {
        let mut command = cli.command(&[&["--", "windlass"], words].concat());
        command
            .env("WINDLASS_COMPLETE", "bash")
            .env("_CLAP_IFS", " ")
            .env("_CLAP_COMPLETE_INDEX", words.len().to_string());
        let output = command.output().expect("the binary runs");
        assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("it is text")
    };
    let waiting = format!("{:#}", crate::support::id(2));
    let ended = format!("{:#}", crate::support::id(1));
    assert_eq!(complete(&["approve", &waiting[..4]]), waiting);
    assert_eq!(complete(&["approve", &ended[..4]]), "", "it has ended");
    assert_eq!(complete(&["status", &ended[..4]]), ended);
    assert_eq!(complete(&["approve", &waiting, "rel"]), "release-pool-worker");
    assert_eq!(complete(&["--context", "l"]), "lost");
    assert_eq!(complete(&["plan", "eus"]), "eus-update");
    let script = cli.windlass(&["completion", "bash"]);
    assert!(
        script.code == 0 && script.out.contains("WINDLASS_COMPLETE=\"bash\""),
        "{}",
        script.transcript()
    );
}

#[test]
fn each_command_has_a_man_page() {
    let cli = CliHarness::new();
    let dir = cli.path("man/man1");
    let output = cli.windlass(&["man", &dir.display().to_string()]);
    assert_eq!(output.code, 0, "{}", output.transcript());
    for page in ["windlass.1", "windlass-plan.1", "windlass-plan-eus-update.1"] {
        let text = std::fs::read_to_string(dir.join(page)).expect(page);
        assert!(text.contains(".SH SYNOPSIS") && !text.contains('\u{1b}'), "{page}: {text}");
    }
}

/// Catches: an invalid config file is ignored when planning, or prevents an approval.
#[test]
fn a_config_file_with_a_mistake_is_refused_by_line() {
    let cli = CliHarness::new();
    let made = cli.windlass(&["config", "init"]);
    assert_eq!(made.code, 0, "{}", made.transcript());
    assert!(cli.windlass(&["config"]).out.starts_with("PLACE/.config/windlass/config.yaml\n"));
    assert_eq!(cli.windlass(&["config", "init"]).code, 2, "an existing file is not replaced");
    std::fs::write(cli.path(".config/windlass/config.yaml"), "output: json\nwindwo: x\n")
        .expect("it can be written");
    let fault = "PLACE/.config/windlass/config.yaml line 2: there is no setting windwo";
    let plan = cli.windlass(&["plan", "eus-update", "--to", "4.18"]);
    assert!(
        plan.code == 2 && plan.err.starts_with(&format!("error: {fault}\nnext: ")),
        "{}",
        plan.transcript()
    );
    let list = cli.windlass(&["list", "--quiet"]);
    let warning = format!("warning: ignoring a setting: {fault}; the settings are ");
    assert!(
        list.code == 0 && list.err.starts_with(&warning) && list.out.starts_with("[]"),
        "{}",
        list.transcript()
    );
}

#[test]
fn a_quiet_command_prints_results_and_errors_alone() {
    let cli = CliHarness::new();
    assert_eq!(cli.windlass(&["list", "-q"]).transcript(), "--- stderr\n--- exit 0\n");
    assert!(cli.windlass(&["list", "-o", "JSON"]).out.starts_with("[]"));
    assert_eq!(cli.windlass(&["status", "-q"]).err.lines().count(), 2);
}

#[test]
fn usage_error_is_one_line_with_a_suggestion() {
    let cli = CliHarness::new();
    let wrong: [&[&str]; 15] = [
        &["lst"],
        &["statsu"],
        &["upgrade", "--to", "4.18"],
        &["plan", "eus-update", "--version", "4.18"],
        &["plan", "--to", "4.18"],
        &["start", "eus-update", "--to", "4.18", "--dry-run"],
        &["start", "eus-updat"],
        &["start", "nothing-like-it", "--to", "4.18"],
        &["rbac", "eus"],
        &["export"],
        &["list", "-o", "xml"],
        &["rehearse", "eus-update", "--to", "4.17"],
        &["rehearse", "eus-update", "--to", "four"],
        &["rehearse", "--nodes", "many", "eus-update"],
        &["rehearse", "--faults", "no-such-file", "eus-update"],
    ];
    let mut text = String::new();
    for args in wrong {
        let output = cli.windlass(args);
        assert_eq!(output.code, 2, "{args:?}: {}", output.transcript());
        assert!(
            output.err.lines().last().is_some_and(|line| line.starts_with("next: ")),
            "{args:?}: {}",
            output.err
        );
        text.extend(["$ windlass ", &args.join(" "), "\n", &output.transcript()]);
    }
    insta::assert_snapshot!("usage", text);
}

const KUBECONFIG: &str = "apiVersion: v1
kind: Config
current-context: prod
clusters: [{name: c, cluster: {server: 'http://127.0.0.1:1'}}]
users: [{name: u, user: {token: t}}]
contexts: [{name: prod, context: {cluster: c, user: u}}, {name: lost, context: {cluster: gone, user: u}}]
";

#[test]
fn a_wrong_kubeconfig_is_named() {
    let cli = CliHarness::new();
    let good = cli.path("kubeconfig");
    let broken = cli.path("broken");
    std::fs::write(&good, KUBECONFIG).expect("it can be written");
    std::fs::write(&broken, "clusters: 7").expect("it can be written");
    let good = good.display().to_string();
    let broken = broken.display().to_string();
    let missing = cli.path("missing").display().to_string();
    let check = |flags: &[&str], code: i32| {
        let output = cli.windlass(&[flags, &["start", "eus-update", "--to", "4.18"]].concat());
        assert_eq!(output.code, code, "{flags:?}: {}", output.transcript());
        assert_eq!(output.err.lines().count(), 2, "{flags:?}: {}", output.err);
        output.transcript()
    };
    let text = [
        check(&["--kubeconfig", &missing], 2),
        check(&["--kubeconfig", &broken], 2),
        check(&["--kubeconfig", &good, "--context", "other"], 2),
        check(&["--kubeconfig", &good, "--context", "lost"], 2),
        check(&["--kubeconfig", &good], 1),
    ];
    insta::assert_snapshot!("kubeconfig", text.concat());
    assert!(!cli.journal().exists(), "nothing may be made before the cluster is known");
}
