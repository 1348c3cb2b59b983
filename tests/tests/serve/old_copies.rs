//! A server holds no lease for a paused or parked run that it does not guard. So it does not see
//! what people on other machines do with that run.

use serde_json::{Value, json};
use windlass_engine::{Event, RunId};
use windlass_tests::served::Served;

use crate::laptop::expect;

const NETWORK_REFUSES: &str = "api: [{on: {verbs: [patch, update], \
    resource: networks.operator.openshift.io}, effect: {status: {code: 500}}}]";

#[derive(Clone, Copy)]
enum Suspension {
    Paused,
    Parked,
}

/// A server with such a run, and the machine of a colleague.
fn server_with(suspension: Suspension) -> (Served, Served, RunId) {
    let mut server = Served::new();
    std::fs::write(server.path("faults.yaml"), NETWORK_REFUSES).unwrap();
    let cluster = ["--network", "OpenShiftSDN", "--pools", "worker=2"];
    server.simulate(1, &[&cluster[..], &["--faults", "faults.yaml"]].concat());
    match suspension {
        Suspension::Paused => {
            let plan = server.succeed(&["plan", "sdn-to-ovn", "-o", "json"]);
            let plan: Value = serde_json::from_str(&plan).unwrap();
            let digest = plan["digest"].as_str().unwrap();
            let start = ["start", "sdn-to-ovn", "--digest", digest];
            expect(&server, &start, 3, &["etcd-backup"]);
            server.succeed(&["pause", "--reason", "INC-1"]);
        }
        Suspension::Parked => {
            expect(&server, &["start", "sdn-to-ovn", "--yes"], 3, &["parked"]);
        }
    }
    server.serve(&[]);
    let mut colleague = Served::new();
    colleague.env("KUBECONFIG", server.path("sim/kubeconfig"));
    let run = server.runs()[0];
    (server, colleague, run)
}

#[test]
fn no_command_or_request_takes_an_adopted_run_for_the_servers_own() {
    for (suspension, way_on) in [(Suspension::Paused, "unpause"), (Suspension::Parked, "resume")] {
        let (server, colleague, run) = server_with(suspension);
        let adopted = colleague.run(&["adopt", "--no-drive"]);
        assert_eq!(colleague.runs(), [run], "{adopted:?}");
        let before = server.records(run);

        let pause = server.request("POST", &format!("/runs/{run}/pause"));
        let pause = pause.bearer(server.token()).form(&[("reason", "INC-3")]);
        let answer = pause.send();
        let next = answer.header("location").expect(&answer.body);
        assert!(next.contains("recorded+on+the+cluster"), "{next}");
        expect(&colleague, &["status"], 0, &["INC-3"]);

        let taken = "was adopted by";
        for (line, code, words) in [
            ("status", 0, "This is its replica"),
            ("explain", 0, "This is its replica"),
            ("list", 0, taken),
            ("note latest fork", 5, taken),
            ("cancel --reason INC-2", 0, "on the cluster"),
        ] {
            let args: Vec<&str> = line.split(' ').collect();
            expect(&server, &args, code, &[words]);
        }
        for (action, body) in [("note", json!({"text": "fork"})), (way_on, json!({}))] {
            let answer = server.post(&format!("/api/v1/runs/{run}/{action}"), &body);
            assert_eq!(answer.status, 409, "{action}: {}", answer.body);
            assert!(answer.body.contains(taken), "{action}: {}", answer.body);
        }
        assert_eq!(server.records(run), before);
        expect(&colleague, &["status"], 0, &["INC-2"]);
    }
}

#[test]
fn resume_beside_the_server_records_a_cancel_from_another_machine() {
    for (suspension, is_named) in [(Suspension::Paused, false), (Suspension::Parked, true)] {
        let (server, colleague, run) = server_with(suspension);
        let id = format!("{run:#}");
        colleague.succeed(&["cancel", &id, "--reason", "INC-2"]);
        let resume = format!("resume {id}");
        expect(&server, &["status"], 0, &["to end it: ", &resume]);
        expect(&server, &["explain"], 0, &[&resume, "records the cancel"]);

        let mut words = vec!["resume", "--detach"];
        words.extend(is_named.then_some(id.as_str()));
        server.succeed(&words);
        let is_cancel = |event: &Event| matches!(event, Event::CancelRequested { .. });
        assert!(server.records(run).iter().any(|it| is_cancel(&it.event)));
    }
}
