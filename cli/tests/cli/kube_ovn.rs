//! Options for simulated Kube-OVN clusters.

use std::process::Stdio;
use std::time::{Duration, Instant};

use windlass_sim::ovn_central::real;
use windlass_tests::command::Running;

use crate::support::CliHarness;

/// Catches: hazards are not passed to the cluster shape.
#[test]
fn hazards_of_ovn_central_stop_a_rehearsal() {
    for (hazard, output) in [
        ("F50", "kube-ovn#6363"),
        ("F51", "no route to host"),
        ("F52", "plan again"),
        ("F57", "172.18.255.250"),
    ] {
        let cli = CliHarness::new();
        let rehearsed = cli.windlass(&["rehearse", "ovn-central-replace", "--faults", hazard]);
        assert_eq!(rehearsed.code, 1, "{hazard}: {}", rehearsed.transcript());
        assert!(rehearsed.transcript().contains(output), "{hazard}: {}", rehearsed.transcript());
    }
    let cli = CliHarness::new();
    let rehearsed = cli.windlass(&["rehearse", "ovn-central-replace", "--faults", "F59"]);
    assert_eq!(rehearsed.code, 2, "{}", rehearsed.transcript());
    assert!(rehearsed.err.contains("which restarts it"), "{}", rehearsed.err);
}

/// Catches: the workflow's --with is taken for that of the simulated cluster.
#[test]
fn a_replacement_is_rehearsed_with_the_node_that_is_named() {
    let line = "rehearse ovn-central-replace --node control-plane-2 --with worker-0";
    let output = CliHarness::new().windlass(&line.split(' ').collect::<Vec<_>>());
    assert!(output.code == 0 && output.out.contains("Verified"), "{}", output.transcript());
}

#[test]
fn kube_ovn_option_takes_an_optional_version() {
    let cli = CliHarness::new();
    let output = cli.windlass(&["rehearse", "--kube-ovn", "ovn-central-replace"]);
    assert_eq!(output.code, 2, "{}", output.transcript());
    assert!(output.err.contains("put --kube-ovn last"), "{}", output.err);
    let output = cli.windlass(&["rehearse", "ovn-central-replace", "--kube-ovn=v1.15.10"]);
    assert!(output.code == 1 && output.err.contains("1.15.10"), "{}", output.transcript());
    let output = cli.windlass(&["sim", "--dir", "served", "--raft", "real"]);
    assert!(output.code == 2 && output.err.contains("--kube-ovn"), "{}", output.transcript());
}

/// The rafts need a few seconds to form.
const HEALTHY_WITHIN: Duration = Duration::from_secs(60);

/// Catches: a modelled raft is served regardless of the option.
#[test]
fn a_cluster_on_real_rafts_is_served_and_planned_on() {
    if let Some(words) = real::missing() {
        assert!(std::env::var_os("WINDLASS_REAL_RAFT").is_none(), "{words}");
        eprintln!("skipped, there is no real raft: {words}");
        return;
    }
    let cli = CliHarness::new();
    let dir = cli.path("served");
    let mut serve =
        cli.command(&["sim", "--nodes", "3+1", "--raft", "real", "--speed", "20", "--kube-ovn"]);
    let (_served, kubeconfig) =
        Running::serving(serve.arg("--dir").arg(&dir).stderr(Stdio::null()));
    let plan = [
        "--kubeconfig",
        &kubeconfig,
        "plan",
        "ovn-central-replace",
        "--node",
        "control-plane-2",
        "--with",
        "worker-0",
    ];
    let started = Instant::now();
    loop {
        let planned = cli.windlass(&plan);
        // Until the third member has joined, a plan may succeed without removing it.
        if planned.code == 0 && planned.out.contains("remove 127.") {
            break;
        }
        assert!(
            started.elapsed() < HEALTHY_WITHIN,
            "real servers have addresses of loopback: {}",
            planned.transcript()
        );
        std::thread::sleep(Duration::from_millis(200));
    }
}
