//! A fleet's pause reaches the run of each cluster, and its unpause lifts no other pause.

use serde_json::json;
use windlass_engine::RunId;
use windlass_tests::served::{Served, poll, team, try_seldom};

use crate::files::write;
use crate::laptop::expect;

const FLEET: &str = "\
name: night
workflow: cluster-update
options: {to: latest}
clusters: [{contexts: sim}]
";

/// A server with a fleet, and the run of its one cluster, which waits at a gate.
fn server_with_fleet() -> (Served, RunId, RunId) {
    let mut server = Served::new();
    server.simulate(1, &["--pools", "worker=2"]);
    team::serve(&mut server, "ana operator *\nben operator *\n", &[]);
    write(&server, "night.yaml", FLEET);
    let fleet = try_seldom("the fleet to start", || {
        let output = server.run(&["apply", "-f", "night.yaml", "--yes", "--detach"]);
        server.runs().first().copied().ok_or_else(|| format!("{output:?}"))
    });
    let run = poll("the cluster's run", || server.runs().get(1).copied());
    server.await_gate(run);
    (server, fleet, run)
}

#[test]
fn the_page_and_the_command_reach_a_run_that_a_colleague_has_adopted() {
    for is_on_page in [true, false] {
        let (mut server, fleet, run) = server_with_fleet();
        server.terminate();
        let mut colleague = Served::new();
        colleague.env("KUBECONFIG", server.path("sim/kubeconfig"));
        let adopted = colleague.run(&["adopt", "--no-drive"]);
        assert_eq!(colleague.runs(), [run], "{adopted:?}");
        server.restart();
        poll("the server to see the adoption", || server.log().contains("adopted").then_some(()));

        if is_on_page {
            let pause = team::request(&server, "ana", "POST", &format!("/runs/{fleet}/pause"));
            let answer = pause.form(&[("reason", "INC-4")]).send();
            assert!(answer.header("location").is_some(), "{}", answer.body);
        } else {
            server.succeed(&["pause", "night", "--reason", "INC-4"]);
        }
        expect(&colleague, &["freeze", "--list"], 0, &["INC-4"]);
    }
}

#[test]
fn it_waits_behind_the_pause_of_a_colleague_and_is_lifted_alone() {
    let (mut server, fleet, run) = server_with_fleet();
    let act = |server: &Served, name, run, action, reason: &str| {
        team::act(server, name, run, action, &json!({"reason": reason}))
    };
    for (name, run, reason) in
        [("ben", run, "BEN-1"), ("ana", run, "BAD-DISK"), ("ana", fleet, "WHOLE-FLEET")]
    {
        let answer = act(&server, name, run, "pause", reason);
        assert_eq!(answer.status, 200, "{reason}: {}", answer.body);
    }
    let list = ["freeze", "--list"];
    expect(&server, &list, 0, &["BAD-DISK", "WHOLE-FLEET"]);

    let answer = act(&server, "ben", fleet, "unpause", "go on");
    assert_eq!(answer.status, 200, "{}", answer.body);
    let left = expect(&server, &list, 0, &["BAD-DISK"]);
    assert!(!left.contains("WHOLE-FLEET"), "{left}");

    server.end_simulator();
    let answer = act(&server, "ana", fleet, "pause", "UNHEARD");
    let refusal = "your pause can't be added to theirs";
    assert!(answer.body.contains(refusal), "{}", answer.body);
    assert_ne!(answer.status, 200);
}
