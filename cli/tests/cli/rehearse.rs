//! A rehearsal produces the same report each time and reverts every temporary change.

use windlass_tests::command::in_environment_of;

use crate::support::CliHarness;

pub(crate) const NIGHTS: &str = "Sat,Sun 22:00-06:00 Europe/Berlin";

/// For a rehearsal in which the number of nodes plays no part.
const SMALL: &str = "--pools=worker=2";

#[test]
fn a_rehearsal_is_the_same_each_time() {
    let report = || {
        let cli = CliHarness::new();
        let output = cli.windlass(&["rehearse", "eus-update"]);
        assert_eq!(output.code, 0, "{}", output.transcript());
        assert!(!output.err.contains("can't be"), "{}", output.err);
        (output.out, cli.windlass(&["list"]).out)
    };
    let (out, list) = report();
    assert_eq!(report(), (out.clone(), list.clone()));
    insta::assert_snapshot!("rehearsal", format!("{out}\n{list}"));
}

#[test]
fn interactive_rehearsal_stops_at_its_gates() {
    let cli = CliHarness::new();
    let output = cli.windlass(&["rehearse", "eus-update", SMALL, "--ask"]);
    assert_eq!(output.code, 3, "{}", output.transcript());
    assert!(output.err.contains("next: windlass approve"), "{}", output.err);
}

#[test]
fn invariants_hold_under_many_faults() {
    let cli = CliHarness::new();
    let output = cli.windlass(&["rehearse", "eus-update", "--faults", "harsh", "-o", "json"]);
    let report: serde_json::Value =
        serde_json::from_str(&output.out).expect("stdout is one JSON value");
    assert_eq!(
        (output.code, report["state"].as_str()),
        (0, Some("completed")),
        "{}",
        output.transcript()
    );
    let retried = report["steps"]
        .as_array()
        .is_some_and(|steps| steps.iter().any(|step| step["attempts"].as_u64() > Some(1)));
    assert!(retried, "a harsh rehearsal must meet trouble: {report}");
}

#[test]
fn blocking_check_is_accepted_by_name_with_a_reason() {
    let cli = CliHarness::new();
    let faults = cli.path("signer.yaml");
    std::fs::write(&faults, "world: [{kind: signer-ends, days: 20}]\n").expect("it can be written");
    let faults = faults.display().to_string();
    let rehearse = |more: &[&str]| {
        cli.windlass(&[&["rehearse", "eus-update", SMALL, "--faults", &faults], more].concat())
    };
    let refused = |more: &[&str], code: i32, expect: &str| {
        let output = rehearse(more);
        assert_eq!(output.code, code, "{}", output.transcript());
        assert!(output.err.contains(expect), "{}", output.err);
    };
    refused(&[], 1, "certificates: signer kube-apiserver-to-kubelet-signer expires in");
    refused(
        &["--accept-check", "certificats", "--reason", "x"],
        2,
        "there is no check certificats; did you mean certificates?",
    );
    refused(&["--accept-check", "etcd", "--reason", "x"], 2, "the check etcd can't be accepted");
    refused(&["--accept-check", "P13"], 2, "signer.yaml --accept-check P13");
    refused(&["--accept-check", "P13"], 2, "--reason 'why it is safe here'");
    let output = rehearse(&["--accept-check", "P13", "--reason", "it is renewed tomorrow"]);
    assert_eq!(output.code, 0, "{}", output.transcript());
    let history = cli.windlass(&["history"]);
    assert!(
        history.out.contains("check certificates accepted by ")
            && history.out.contains("(it is renewed tomorrow)"),
        "{}",
        history.out
    );
}

#[test]
fn migrations_and_ovn_central_take_accepted_checks() {
    let cli = CliHarness::new();
    let rehearse = |workflow: &str, check: &str| {
        cli.windlass(&[
            "rehearse",
            workflow,
            SMALL,
            "--accept-check",
            check,
            "--reason",
            "it is known",
        ])
    };
    for (workflow, check, expect) in [
        ("sdn-to-ovn", "network", "the check network can't be accepted: the migration"),
        ("ovn-central-add", "ovn-central", "can't be accepted: a database could lose its quorum"),
        ("kuryr-to-ovn", "tunels", "did you mean tunnels?"),
    ] {
        let refused = rehearse(workflow, check);
        assert!(refused.code == 2 && refused.err.contains(expect), "{}", refused.transcript());
    }
    let accepted = rehearse("sdn-to-ovn", "mtu");
    assert_eq!(accepted.code, 0, "{}", accepted.transcript());
    let history = cli.windlass(&["history"]).out;
    assert!(history.contains("check mtu accepted by "), "{history}");
}

/// Catches: six workers are rehearsed when ten were requested.
#[test]
fn nodes_and_pools_that_contradict_each_other_are_refused() {
    let cli = CliHarness::new();
    let output =
        cli.windlass(&["rehearse", "eus-update", "--nodes", "3+6", "--pools", "worker=10"]);
    assert_eq!(output.code, 2, "{}", output.transcript());
    assert!(
        output.err.contains("--nodes 3+6 and --pools worker=10 contradict each other"),
        "{}",
        output.err
    );
}

/// Catches: rehearsal time is quadratic in nodes. Four times the workers may take seven times as
/// long, not sixteen.
#[test]
fn rehearsal_time_is_subquadratic_in_nodes() {
    let seconds = |workers: usize| -> f64 {
        let cli = CliHarness::new();
        let nodes = format!("3+{workers}");
        let rehearsal = cli.command(&["rehearse", "eus-update", "--nodes", &nodes]);
        let mut shell = in_environment_of(&rehearsal, "bash");
        // CPU time, which other tests don't affect.
        shell
            .args(["-c", "TIMEFORMAT=%U; time \"$@\" >&2 2>/dev/null", "time"])
            .arg(rehearsal.get_program())
            .args(rehearsal.get_args());
        let output = shell.output().expect("bash runs");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        text.lines()
            .last()
            .and_then(|line| line.trim().parse().ok())
            .unwrap_or_else(|| panic!("no time in {text}"))
    };
    let few = seconds(30);
    let many = seconds(120);
    assert!(many < 7.0 * few, "30 workers took {few} s, 120 took {many} s");
}

#[test]
fn new_releases_layered_products_and_a_small_management_cluster_are_rehearsed_to_the_end() {
    for line in [
        "eus-update --version 4.22.8 --nodes 3+2 --with odf",
        "cluster-update --version 5.0.3 --nodes 3+2",
        "hosted-update --cluster clusters/web --to 4.16.25 --nodes 3+3",
    ] {
        let args: Vec<&str> = ["rehearse"].into_iter().chain(line.split(' ')).collect();
        let output = CliHarness::new().windlass(&args);
        assert_eq!(output.code, 0, "{line}: {}", output.transcript());
    }
}

#[test]
fn migrations_are_rehearsed_live_and_back() {
    for line in [
        "sdn-to-ovn --live",
        "ovn-to-sdn --live",
        "ovn-to-sdn --mtu 1300 --vxlan-port 4790 --reboot-interval 3m",
    ] {
        let args: Vec<&str> = ["rehearse", SMALL].into_iter().chain(line.split(' ')).collect();
        let output = CliHarness::new().windlass(&args);
        assert!(
            output.code == 0 && output.out.contains("Verified: network migrated"),
            "{line}: {}",
            output.transcript()
        );
    }
}

#[test]
fn a_rollout_that_outlasts_its_window_is_reported() {
    let line = "rehearse cluster-update --to latest --nodes 3+2 --expect-hop 20m --window";
    let args: Vec<&str> = line.split(' ').chain(["daily 09:00-09:37 UTC"]).collect();
    let output = CliHarness::new().windlass(&args);
    assert!(
        output.code == 0 && output.out.contains("overran: the drain of master-"),
        "{}",
        output.transcript()
    );
}

/// Catches: "Verified" over reboots that the plan's approval and windows did not cover.
#[test]
fn what_the_rehearsal_answered_or_excused_is_named_and_not_verified() {
    for (fault, window, line) in [
        (
            "{kind: machine-config-added, pool: master, when: {update: 1, after_minutes: 700}}",
            "daily 09:00-23:00 UTC",
            "\nexcused: the reboot of master-",
        ),
        (
            "{kind: operator-slow, operator: ingress, minutes: 400}",
            "2025-11-03 22:00-04:00 UTC",
            "\napproved by the rehearsal, beyond the plan: window-pool-worker",
        ),
    ] {
        let cli = CliHarness::new();
        let faults = cli.path("faults.yaml");
        std::fs::write(&faults, format!("world: [{fault}]\n")).expect("it can be written");
        let faults = faults.display().to_string();
        let command = "rehearse cluster-update --pools worker=2 --alerts off --faults";
        let args: Vec<&str> = command.split(' ').collect();
        let output = cli.windlass(&[&args[..], &[&faults, "--window", window]].concat());
        let out = &output.out;
        assert!(
            output.code == 0 && out.contains(line) && !out.contains("Verified: no drain"),
            "{}",
            output.transcript()
        );
    }
}

/// Catches: the example of our own help is refused.
#[test]
fn a_large_pool_is_rehearsed_over_several_nights_with_no_further_option() {
    let line = "rehearse eus-update --nodes 3+70 --pools worker=70 -o json --window";
    let args: Vec<&str> = line.split(' ').chain([NIGHTS]).collect();
    let output = CliHarness::new().windlass(&args);
    assert_eq!(output.code, 0, "{}", output.transcript());
    let report: serde_json::Value = serde_json::from_str(&output.out).expect("it is JSON");
    let reboots = report["reboots"].as_object().expect("it has the nodes");
    let workers = reboots.iter().filter(|(node, _)| node.starts_with("worker"));
    let counts: Vec<_> = workers.map(|(_, count)| count.as_u64()).collect();
    assert_eq!(counts, [Some(1); 70]);
}

/// Catches: the rehearsal stops looking when the run has ended.
#[test]
fn a_machine_that_is_replaced_hours_after_the_run_fails_the_rehearsal_unless_it_was_dead() {
    for (minutes, code, verdict) in [("60", 1, "FAILED"), ("null", 0, "excused")] {
        let cli = CliHarness::new();
        let faults = cli.path("late.yaml");
        let late = format!(
            "world: [{{kind: node-silent, node: worker-0, minutes: {minutes}, \
             when: {{after_minutes: 600}}}}]\n"
        );
        std::fs::write(&faults, late).expect("it can be written");
        let faults = faults.display().to_string();
        let output =
            cli.windlass(&["rehearse", "cluster-update", "--to", "latest", "--faults", &faults]);
        let line = format!("{verdict}: the deletion of the machine of worker-0 by a health check");
        assert!(
            output.code == code && output.out.contains(&line) && !output.out.contains("Verified"),
            "{}",
            output.transcript()
        );
    }
}

#[test]
fn a_disconnected_cluster_is_updated_by_digest_with_no_further_option() {
    let cli = CliHarness::new();
    let line = "rehearse eus-update --with disconnected --nodes 3+2 --pools worker=2 -o json";
    let output = cli.windlass(&line.split(' ').collect::<Vec<_>>());
    assert_eq!(output.code, 0, "{}", output.transcript());
    let report: serde_json::Value =
        serde_json::from_str(&output.out).expect("stdout is one JSON value");
    assert_eq!(report["reboots"]["worker-0"], 1);
}

#[test]
fn a_repository_is_refused_as_a_registry() {
    let repository = "mirror.example.com/openshift/release-images";
    let refused =
        CliHarness::new().windlass(&["rehearse", "release-mirror", "--registry", repository]);
    assert_eq!(refused.code, 2, "{}", refused.transcript());
    assert!(refused.err.contains("leave out"), "{}", refused.err);
}
