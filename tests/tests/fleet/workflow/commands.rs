//! A served fleet, seen and steered through the command line, the API and the page.

use serde_json::{Value, json};
use windlass_engine::{Event, RunId};
use windlass_tests::browser::Browser;
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::{Served, poll, try_seldom};

const FILE: &str = "\
name: patch-night
workflow: cluster-update
options:
  to: latest
clusters:
  - contexts: sim-*
waves:
  - name: canary
    canary: true
    clusters: [sim-1]
";

/// Three clusters. The canary's run waits at its first gate.
fn served_fleet() -> (Served, RunId) {
    serve_file(FILE, "waiting pending pending")
}

fn serve_file(file: &str, states: &str) -> (Served, RunId) {
    let mut served = Served::new();
    served.simulate(3, &["--nodes", "3+2", "--speed", "1000"]);
    let target =
        json!({"type": "command", "command": "cat >> waves", "events": ["wave", "cluster-failed"]});
    let config = json!({"notify": {"targets": {"waves": target}}});
    std::fs::write(served.path("config.yaml"), config.to_string()).unwrap();
    served.env("WINDLASS_CONFIG", served.path("config.yaml"));
    served.serve(&[]);
    let digest = plan(&served, file);
    let start = ["start", "fleet", "--file", "fleet.yaml", "--detach"];
    served.succeed(&[&start[..], &["--digest", &digest]].concat());
    let fleet = served.runs()[0];
    await_states(&served, fleet, states);
    (served, fleet)
}

/// Returns the digest.
fn plan(served: &Served, file: &str) -> String {
    std::fs::write(served.path("fleet.yaml"), file).unwrap();
    let plan: Value = try_seldom("a plan without blockers", || {
        let output = served.run(&["-o", "json", "plan", "fleet", "--file", "fleet.yaml"]);
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        serde_json::from_slice(&output.stdout).map_err(|error| error.to_string())
    });
    plan["digest"].as_str().unwrap().to_owned()
}

#[test]
fn a_fleet_names_its_clusters_and_passes_its_reason_on() {
    let mut served = Served::new();
    served.simulate(2, &["--nodes", "3+2", "--speed", "1000"]);
    served.serve(&[]);
    let file = FILE.replace("sim-*", "sim-*\n    prefix: eu-").replace("[sim-1]", "[eu-sim-1]");
    let digest = plan(&served, &file);
    let start = ["start", "fleet", "--file", "fleet.yaml", "--detach"];
    served.succeed(&[&start[..], &["--digest", &digest, "--reason", "CHG-4711"]].concat());
    let fleet = served.runs()[0];
    await_states(&served, fleet, "waiting pending");
    assert_eq!(status(&served, "patch-night")["reason"], "CHG-4711");
    let child = status(&served, "eu-sim-1");
    assert_eq!([&child["cluster_name"], &child["reason"]], ["eu-sim-1", "CHG-4711"]);
    assert!(served.succeed(&["history", "eu-sim-1"]).contains("CHG-4711"));

    let clusters = served.get("/api/v1/clusters").json();
    assert_eq!(clusters[0]["open_run"]["run"], child["run"]);
    assert_eq!(
        [&clusters[1]["cluster_name"], &clusters[1]["fleet"]["state"]],
        ["eu-sim-2", "pending"]
    );
    // The first one's control plane has made its hop.
    assert_eq!([&clusters[0]["version"], &clusters[1]["version"]], ["4.16.25", "4.16.21"]);

    let export = served.get("/runs/patch-night/export").body;
    for part in ["CHG-4711", ">eu-sim-1</th>", ">eu-sim-2</th>"] {
        assert!(export.contains(part), "{part}");
    }
    assert!(!export.contains(" href="));
}

fn status(served: &Served, run: &str) -> Value {
    serde_json::from_str(&served.succeed(&["-o", "json", "status", run])).unwrap()
}

fn await_states(served: &Served, fleet: RunId, expect: &str) {
    try_seldom(expect, || {
        let answer = served.get(&format!("/api/v1/runs/{fleet}")).json();
        let rows = answer["fleet"]["clusters"].as_array().unwrap().iter();
        let states: Vec<&str> = rows.map(|row| row["state"].as_str().unwrap()).collect();
        let states = states.join(" ");
        (states == expect).then_some(()).ok_or(states)
    });
}

fn refusal(served: &Served, args: &[&str]) -> String {
    let output = served.run(args);
    assert_eq!(output.status.code(), Some(2), "{args:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn commands_and_the_api_show_and_steer_a_fleet() {
    let (served, fleet) = served_fleet();
    let id = fleet.to_string();
    let table = &status(&served, "latest")["fleet"];
    let canary = table["clusters"][0]["run"].as_str().unwrap();
    assert_eq!(status(&served, canary)["parent"], json!(id));
    for command in ["status", "explain"] {
        let text = served.succeed(&[command, &id]);
        let is_row = |line: &str| line.contains("canary  sim-1    4.16.21 to 4.16.25  waiting");
        assert!(text.lines().any(is_row), "{text}");
    }
    assert_eq!(status(&served, &id)["needs_person"], "gate");
    poll("the gate in the progress that the live view shows", || {
        let why = status(&served, &id)["waiting_on"].to_string();
        why.contains("it waits for approval at gate").then_some(())
    });
    served.succeed(&["check"]);
    poll("the notification of the first wave", || {
        let sent = std::fs::read_to_string(served.path("waves")).ok()?;
        sent.contains("wave canary has started").then_some(())
    });

    served.succeed(&["pause", &id, "--reason", "incident"]);
    await_states(&served, fleet, "paused pending pending");
    let post = |action: &str, body| served.post(&format!("/api/v1/runs/{id}/{action}"), &body);
    assert_eq!(post("unpause", json!({})).status, 200);
    await_states(&served, fleet, "waiting pending pending");

    // A cluster's own pause outlasts the fleet's, and a repeated unpause.
    served.succeed(&["pause", canary, "--reason", "incident 2"]);
    served.succeed(&["pause", &id, "--reason", "incident"]);
    served.succeed(&["unpause", &id]);
    assert_eq!(post("pause", json!({"reason": "incident"})).status, 200);
    assert_eq!(post("unpause", json!({})).status, 200);
    assert_eq!(post("unpause", json!({})).status, 409);
    assert!(refusal(&served, &["unpause", &id]).contains("not paused"));
    await_states(&served, fleet, "paused pending pending");
    served.succeed(&["unpause", canary]);
    await_states(&served, fleet, "waiting pending pending");

    let refused = refusal(&served, &["retry", &id, "sim-2", "--reason", "why not"]);
    assert!(refused.contains("sim-2 has not failed"), "{refused}");
    let refused = refusal(&served, &["skip", &id, "sim-9", "--reason", "typo"]);
    assert!(refused.contains("no cluster sim-9"), "{refused}");
    assert_eq!(post("skip", json!({"cluster": "sim-2"})).status, 400);
    served.succeed(&["skip", &id, "sim-2", "--reason", "being rebuilt"]);
    await_states(&served, fleet, "waiting skipped pending");
    let retry = json!({"cluster": "sim-2", "reason": "it is back"});
    assert_eq!(post("retry", retry.clone()).status, 200);
    assert_eq!(post("retry", retry).status, 409);

    served.succeed(&["cancel", canary]);
    assert_eq!(served.await_gate(fleet), "failures-1");
    poll("the notification of the failure", || {
        let sent = std::fs::read_to_string(served.path("waves")).ok()?;
        sent.contains("sim-1: its run was cancelled").then_some(())
    });
    served.succeed(&["cancel", &id]);
    served.await_end(fleet);
    assert_eq!(status(&served, &id)["gates"][0]["state"], "closed");
    let history = served.succeed(&["history", &id]);
    let is_failure = |line: &str| line.contains("failed: #") && line.contains("on sim-1");
    assert!(history.lines().any(is_failure), "{history}");
    let timeline = served.get(&format!("/runs/{id}/timeline")).body;
    assert!(timeline.contains(">failed<"), "{timeline}");
    await_states(&served, fleet, "failed pending pending");
    served.succeed(&["export", &id, "fleet.windlass"]);
    served.succeed(&["replay", "fleet.windlass"]);
}

#[test]
fn a_fleet_shows_its_plan_and_a_skip_cancels_a_run_that_has_begun() {
    let (served, fleet) = served_fleet();
    let recorded = served.get(&format!("/api/v1/runs/{fleet}/plan")).json();
    let last = &recorded["waves"][1]["clusters"][1];
    assert_eq!([&last["name"], &last["to"]], ["sim-3", "4.16.25"]);
    assert!(last["ends"].as_str() > last["turn"].as_str(), "{last}");
    let page = served.get(&format!("/runs/{fleet}/plan")).body;
    let digest = recorded["digest"].as_str().unwrap();
    assert!(digest.len() == 16 && page.contains(digest) && page.contains("→ 4.16.25"));

    let output = served.run(&["skip", &fleet.to_string(), "sim-1", "--reason", "slow"]);
    let answer = String::from_utf8_lossy(&output.stderr);
    let run = served.runs()[1];
    let expect = format!("sim-1: run {run:#} had started, and is cancelled");
    assert!(answer.contains(&expect), "{output:?}");
    assert!(matches!(served.await_end(run), Event::RunCancelled { .. }));
}

/// A paused fleet runs no step, so the command and the API must withdraw the run themselves.
#[test]
fn skipping_a_cluster_of_a_paused_fleet_cancels_its_untouched_run() {
    let day = (chrono::Utc::now() + chrono::TimeDelta::days(10)).format("%F");
    let options = format!("options:\n  window: {day} 01:00-23:00 UTC\n");
    let file = FILE.replace("options:\n", &options);
    let (served, fleet) = serve_file(&file, "running pending pending");
    let id = fleet.to_string();
    let run_of = |cluster: usize| -> RunId {
        let run = &status(&served, &id)["fleet"]["clusters"][cluster]["run"];
        run.as_str().unwrap().parse().unwrap()
    };
    let assert_cancelled = |run: RunId| {
        served.await_end(run);
        assert_eq!(status(&served, &run.to_string())["state"], "cancelled");
    };
    served.succeed(&["pause", &id, "--reason", "incident"]);
    let output = served.run(&["skip", &id, "sim-1", "--reason", "not today"]);
    let answer = String::from_utf8_lossy(&output.stderr);
    let expect = format!("sim-1: run {:#} has changed nothing, and is cancelled", run_of(0));
    assert!(answer.contains(&expect), "{output:?}");
    assert_cancelled(run_of(0));

    served.succeed(&["unpause", &id]);
    await_states(&served, fleet, "skipped running pending");
    served.succeed(&["pause", &id, "--reason", "incident"]);
    let skip = json!({"cluster": "sim-2", "reason": "not today"});
    assert_eq!(served.post(&format!("/api/v1/runs/{id}/skip"), &skip).status, 200);
    assert_cancelled(run_of(1));
}

#[test]
fn the_page_shows_a_fleet_and_links_its_children() {
    let Some(browser) = Browser::start("fleet") else {
        return;
    };
    let (served, fleet) = served_fleet();
    browser.open(&served.login_url());
    browser.open(&served.url(&format!("/runs/{fleet}")));
    browser.await_text("sim-1 needs a person");
    browser.find("disclosure", "Skip a cluster").click();
    browser.await_text("sim-1 would stay half done");
    browser.await_text("left paused if their nodes would reboot: 1 pool (worker)");
    browser.screenshot("fleet-skip");
    browser.find("link", "sim-1").click();
    browser.find("link", &format!("fleet {fleet:#}")).click();
    browser.await_text("sim-1 needs a person");

    let canary = poll("the canary's run", || served.runs().get(1).copied());
    served.succeed(&["cancel", &canary.to_string()]);
    browser.await_text("a canary cluster has failed");
    assert_eq!(browser.console_errors(), [""; 0]);
    // Its screenshot should show a page whose server still answers.
    drop(browser);
}

#[test]
fn a_fleet_in_etcd_stops_for_a_person_and_is_resumed() {
    let Some(etcd) = EtcdMembers::start(1) else {
        return;
    };
    let mut served = Served::new();
    served.env("WINDLASS_JOURNAL", etcd.journal("fleet"));
    served.simulate(2, &["--nodes", "3+2", "--speed", "1000"]);
    let digest = plan(&served, FILE);
    let start = ["start", "fleet", "--file", "fleet.yaml", "--digest", &digest];
    let expect = [
        (&start[..], 3, ["waiting", "pending"]),
        (&["resume", "--yes"], 3, ["done", "waiting"]),
        (&["resume", "--yes"], 0, ["done", "done"]),
    ];
    for (args, code, states) in expect {
        let output = served.run(args);
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        let rows = &status(&served, "latest")["fleet"]["clusters"];
        assert_eq!([&rows[0]["state"], &rows[1]["state"]], states, "{rows}");
    }
}
