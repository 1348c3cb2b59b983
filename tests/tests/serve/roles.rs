//! Roles, their scopes, and the rules about approvals.

use serde_json::{Value, json};
use windlass_engine::control::text_digest;
use windlass_engine::{Event, RunId};
use windlass_tests::served::{
    HttpAnswer, HttpRequest, Served, poll, synthetic, team, try_seldom, try_until,
};

use crate::files::{UPDATE, write};
use crate::guards::proxy_address;

const TEXT: &str = "Unpause pool worker?";

/// The name of a synthetic run's cluster begins with the run's short id.
fn cluster(run: RunId) -> String {
    format!("{run:#}-*")
}

fn get(served: &Served, name: &str, path: &str) -> HttpAnswer {
    team::request(served, name, "GET", path).send()
}

fn at_gate(text: &str) -> Value {
    json!({"gate": synthetic::GATE, "digest": text_digest(text), "reason": "quiet"})
}

fn approvers(served: &Served, run: RunId) -> Vec<String> {
    let mut names = Vec::new();
    for record in served.records(run) {
        if let Event::GateApproved { by, .. } = record.event {
            names.push(by);
        }
    }
    names
}

#[track_caller]
fn assert_forbidden(answer: &HttpAnswer, why: &str) {
    assert_eq!(answer.status, 403, "{}", answer.body);
    assert!(answer.body.contains(why), "{}", answer.body);
}

#[track_caller]
fn assert_refused(served: &Served, args: &[&str], why: &str) {
    let output = served.run(args);
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{args:?}: {printed}");
    assert!(printed.contains(why), "{args:?}: {printed}");
}

/// A fleet on the clusters `dev-1` and `prod-1`, which is paused so that nothing drives it.
fn fleet(served: &Served) -> RunId {
    fleet_with(served, |_| {})
}

fn fleet_with(served: &Served, change: impl Fn(&mut Value)) -> RunId {
    let member = |name: &str| json!({"name": name, "id": name, "login": "", "input": {}, "plan": "", "expected_seconds": 1});
    let waves = json!([{"name": "all", "clusters": [member("dev-1"), member("prod-1")]}]);
    let mut input =
        json!({"name": "spring", "workflow": "eus-update", "strategy": {}, "waves": waves});
    change(&mut input);
    let events = json!([
        {"RunStarted": {"workflow": "fleet", "revision": 1, "build": "0.1.0", "input": input, "by": "ana"}},
        {"RunPaused": {"by": "ana", "reason": "not yet"}},
    ]);
    let events = serde_json::from_str(&events.to_string()).expect("they are events");
    synthetic::write(&served.journal(), [events])[0]
}

#[test]
fn each_action_needs_its_role_on_the_cluster() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), TEXT);
    let roles = format!(
        "* viewer *\nben operator {0}\nben approver other\ncy approver {0}\ncy operator other\n",
        cluster(run)
    );
    team::serve(&mut served, &roles, &[]);
    let why = json!({"reason": "because"});
    let before = served.records(run).len();
    for (action, body, role, other) in [
        ("approve", at_gate(TEXT), "approver", "ben"),
        ("reject", at_gate(TEXT), "approver", "ben"),
        ("reschedule", json!({"blackout": "2030-01-01", "reason": "b"}), "operator", "cy"),
        ("skip", json!({"cluster": "a", "reason": "b"}), "approver", "ben"),
        ("retry", json!({"cluster": "a", "reason": "b"}), "operator", "cy"),
        ("retry", json!({"step": 1, "reason": "b"}), "operator", "cy"),
        ("pause", why.clone(), "operator", "cy"),
        ("unpause", why.clone(), "operator", "cy"),
        ("resume", why.clone(), "operator", "cy"),
        ("cancel", why.clone(), "operator", "cy"),
        ("note", json!({"text": "hi"}), "operator", "ana"),
    ] {
        for name in ["ana", other] {
            let missing = format!("{name} lacks the role {role} on cluster {run:#}-");
            assert_forbidden(&team::act(&served, name, run, action, &body), &missing);
        }
    }
    let form = team::request(&served, "ana", "POST", &format!("/runs/{run}/cancel"));
    assert_forbidden(&form.form(&[]).send(), "ana lacks the role operator");
    assert_eq!(served.records(run).len(), before);

    for (name, action, body) in [
        ("ben", "pause", &why),
        ("ben", "unpause", &why),
        ("cy", "note", &json!({"text": "hi"})),
        ("cy", "approve", &at_gate(TEXT)),
    ] {
        let answer = team::act(&served, name, run, action, body);
        assert_eq!(answer.status, 200, "{action}: {}", answer.body);
    }
    assert_eq!(approvers(&served, run), ["cy"]);
}

#[test]
fn other_clusters_appear_nowhere() {
    let mut served = Served::new();
    let own = synthetic::gated(&served.journal(), TEXT);
    let open = synthetic::gated(&served.journal(), TEXT);
    let ended = synthetic::gated(&served.journal(), TEXT);
    served.succeed(&["cancel", &ended.to_string(), "--reason", "over"]);
    let fleet = fleet(&served);
    let roles = format!("ana operator *\nben operator {} dev-*\n", cluster(own));
    team::serve(&mut served, &roles, &[]);
    let hidden = [open, ended, fleet];

    let mut events = team::request(&served, "ben", "GET", "/events").stream();
    for run in [open, own] {
        team::act(&served, "ana", run, "note", &json!({"text": "hi"}));
    }
    let mut shown = String::new();
    while !shown.contains(&own.to_string()) {
        shown += &events.next_event().expect("the stream stays open");
    }
    let lists = ["/", "/runs", "/runs?q=eus", "/api/v1/runs", "/metrics"];
    for path in lists {
        let answer = get(&served, "ben", path).body;
        assert!(answer.contains(&format!("{own:#}")), "{path}: {answer}");
        let whole = get(&served, "ana", path).body;
        assert!(whole.contains(&format!("{open:#}")), "{path}: {whole}");
        shown += &answer;
    }
    for path in ["/runs/latest", "/api/v1/runs/latest", "/clusters", "/api/v1/clusters"] {
        shown += &get(&served, "ben", path).body;
    }
    for word in ["spring", "prod-1", "windlass_attempts_total"] {
        assert!(!shown.contains(word), "{word}");
    }
    for run in hidden {
        assert!(!shown.contains(&format!("{run:#}")), "{run}");
        let pages = ["", "/timeline", "/report", "/logbook", "/plan", "/json"];
        let pages = pages.map(|tab| format!("/runs/{run}{tab}"));
        let api = ["", "/history", "/explain"].map(|end| format!("/api/v1/runs/{run:#}{end}"));
        for path in pages.iter().chain(&api) {
            assert_eq!(get(&served, "ben", path).status, 404, "{path}");
        }
        assert_eq!(get(&served, "ana", &api[0]).status, 200);
        assert_eq!(team::act(&served, "ben", run, "cancel", &json!({})).status, 404);
    }
    assert_forbidden(&get(&served, "cy", "/api/v1/runs"), "cy has no role");
}

#[test]
fn a_fleet_needs_the_role_on_all_its_clusters() {
    let mut served = Served::new();
    let run = fleet(&served);
    let roles = "* viewer *\nben operator dev-*\ncy operator dev-* prod-*\n";
    team::serve(&mut served, roles, &[]);
    let note = json!({"text": "hi"});
    let refused = team::act(&served, "ben", run, "note", &note);
    assert_forbidden(&refused, "ben lacks the role operator on cluster prod-1");
    assert_eq!(team::act(&served, "cy", run, "note", &note).status, 200);
}

#[test]
fn groups_count_only_on_the_proxy_listener() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), TEXT);
    let proxy = "--proxy-listen 127.0.0.1:0 --proxy-header X-User --proxy-groups-header X-Groups";
    let roles = "* viewer *\n\"group:Change Board\" approver *\n";
    team::serve(&mut served, roles, &proxy.split(' ').collect::<Vec<_>>());
    let path = format!("/api/v1/runs/{run}/approve");
    let proxied = HttpRequest::new(proxy_address(&served), "POST", &path).header("X-User", "dee");
    let direct = team::request(&served, "ana", "POST", &path);
    let send = |request: HttpRequest, groups: &str| {
        let request = request.header("X-Groups", groups);
        request.json(&at_gate(TEXT)).send()
    };
    assert_forbidden(&send(direct, "Change Board"), "ana lacks the role");
    assert_forbidden(&send(proxied.clone(), "sre,Change"), "dee lacks the role");
    assert_eq!(send(proxied, "sre, Change Board").status, 200);
    assert_eq!(approvers(&served, run), ["dee"]);
}

#[test]
fn a_first_approval_lasts_as_long_as_the_gate_and_its_text() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), TEXT);
    let id = run.to_string();
    team::serve(&mut served, "* approver *\nrequire two-approvers *\n", &[]);
    let first = team::act(&served, "ben", run, "approve", &at_gate(TEXT)).json();
    assert_eq!(first["first_approvals"][0]["by"], "ben", "{first}");
    assert_eq!(first["first_approvals"][0]["seen"], text_digest(TEXT));
    served.kill();
    assert!(served.succeed(&["status", &id]).contains("1 of 2: ben"));
    let line = "ben approved gate release-pool-worker, 1 of 2";
    assert!(served.succeed(&["history", &id]).contains(line));
    let why = "needs two approvers, and the command line can't prove who you are";
    assert_refused(&served, &["approve", &id, synthetic::GATE], why);

    served.restart();
    let again = team::act(&served, "ben", run, "approve", &at_gate(TEXT));
    assert_forbidden(&again, "ben has approved already");
    served.kill();
    synthetic::reword_gate(&served.journal(), run, "Unpause all pools?");
    served.restart();
    let approve = |name, text| team::act(&served, name, run, "approve", &at_gate(text)).status;
    assert_eq!(approve("cy", TEXT), 409);
    assert_eq!(approve("cy", "Unpause all pools?"), 200);
    assert_eq!(approvers(&served, run), [""; 0]);
    assert_eq!(approve("ben", "Unpause all pools?"), 200);
    assert_eq!(approvers(&served, run), ["ben"]);
    assert!(!served.succeed(&["status", &id]).contains("1 of 2"));
}

#[test]
fn the_starter_of_a_fleet_cannot_approve_on_its_clusters() {
    let mut served = Served::new();
    let fleet = fleet(&served);
    let sample = synthetic::gated(&served.journal(), TEXT);
    let records = served.records(sample).into_iter();
    let mut events: Vec<Event> = records.map(|record| record.event).collect();
    if let Event::RunStarted { by, .. } = &mut events[0] {
        *by = format!("fleet {fleet}");
    }
    let child = synthetic::write(&served.journal(), [events])[0];
    team::serve(&mut served, "* approver *\nrequire not-starter *\n", &[]);
    let approve = |name| team::act(&served, name, child, "approve", &at_gate(TEXT));
    assert_forbidden(&approve("ana"), "ana started this run");
    let skip = json!({"cluster": "dev-1", "reason": "it failed"});
    assert_forbidden(&team::act(&served, "ana", fleet, "skip", &skip), "ana started");
    assert_eq!(approve("ben").status, 200);
}

#[test]
fn roles_and_rules_are_refused_without_names() {
    let mut served = Served::new();
    team::serve(&mut served, "* approver *\nrequire not-starter *\n", &[]);
    served.terminate();
    let refused = |served: &Served, options: &[&str], why| {
        let args = [&["serve", "--listen", "127.0.0.1:0"], options].concat();
        assert_refused(served, &args, why);
    };
    refused(&served, &["--roles-file", "roles"], "proves nothing");
    refused(&served, &[], "this journal has rules about approvals");
    team::write_roles(&served, "ana approver *\nben aprover *\n");
    refused(&served, &team::OPTIONS, "roles line 2: the roles are");

    team::serve(&mut served, "* approver *\n", &[]);
    served.terminate();
    served.serve(&[]);
}

#[test]
fn a_fleet_starts_no_cluster_until_two_have_approved_its_plan() {
    let mut served = Served::new();
    served.simulate(2, &["--nodes", "3+2", "--speed", "200"]);
    let roles = "* approver *\nrequire two-approvers sim-2\n";
    team::serve(&mut served, roles, &[]);
    let file = UPDATE.replace("approve: '*'", "clusters: [{contexts: sim-*}]");
    write(&served, "plain.yaml", &file);
    write(&served, "approved.yaml", &format!("{file}approve: '*'\n"));
    let apply = |file, expected: &str| {
        try_until(expected, || {
            let output = served.run(&["apply", "-f", file, "--yes", "--detach"]);
            let printed = String::from_utf8_lossy(&output.stderr).into_owned();
            printed.contains(expected).then_some(()).ok_or(printed)
        });
    };
    apply("approved.yaml", "cluster sim-2 needs two approvers, so no gate");
    apply("plain.yaml", "its plan needs approval");
    let fleet = served.runs()[0];
    let unseen = team::act(&served, "ana", fleet, "unpause", &json!({}));
    assert!(unseen.body.contains("needs a digest"), "{}", unseen.body);
    let approve = |name| team::approve_plan(&served, name, fleet).status;
    assert_eq!(approve("ana"), 200);
    assert_eq!(approve("ana"), 403);
    let status = served.succeed(&["status", &fleet.to_string()]);
    assert!(status.contains("1 of 2: ana"), "{status}");
    let records = served.records(fleet);
    assert!(records.iter().all(|it| it.event.asked().is_none()));

    assert_eq!(approve("ben"), 200);
    let child = poll("a cluster's run", || served.runs().get(1).copied());
    served.await_history("its first step", child, |records| {
        records.iter().find_map(|it| it.event.asked())
    });
}

#[test]
fn a_fleet_is_hidden_by_the_clusters_that_it_only_names() {
    let mut served = Served::new();
    let plain = fleet(&served);
    let done = fleet_with(&served, |input| {
        input["waves"][0]["done"] = json!([{"name": "vault", "id": "v", "why": "it is at 4.18.5"}]);
    });
    let blocked = fleet_with(&served, |input| {
        input["warnings"] = json!(["vault is left out: it is degraded"]);
    });
    team::serve(&mut served, "ana viewer *-1 vault\nben viewer *-1\n", &[]);
    let status = |name, run: RunId| get(&served, name, &format!("/api/v1/runs/{run}")).status;
    let statuses = |name| [plain, done, blocked].map(|run| status(name, run));
    assert_eq!(statuses("ana"), [200; 3]);
    assert_eq!(statuses("ben"), [200, 404, 404]);
}

#[test]
fn only_an_approver_undoes_a_skip() {
    let mut served = Served::new();
    let run = fleet(&served);
    team::serve(&mut served, "ben operator *\ncy approver *\n", &[]);
    let body = json!({"cluster": "prod-1", "reason": "because"});
    let act = |name, action| team::act(&served, name, run, action, &body);
    assert_eq!(act("cy", "skip").status, 200);
    assert_forbidden(&act("ben", "retry"), "ben lacks the role approver");
    assert_eq!(act("cy", "retry").status, 200);
}

#[test]
fn under_a_rule_the_retry_of_a_cluster_is_an_approval() {
    let mut served = Served::new();
    let run = fleet(&served);
    let roles = "* operator *\nben approver *\ncy approver *\nrequire two-approvers prod-*\n";
    team::serve(&mut served, roles, &[]);
    let body = json!({"cluster": "prod-1", "reason": "because"});
    let act = |name, action| team::act(&served, name, run, action, &body);
    assert_forbidden(&act("ana", "retry"), "ana lacks the role approver");
    // The second round shows that an approval is used up.
    for _ in 0..2 {
        assert_eq!(act("ben", "skip").status, 200);
        let retry = ["retry", &run.to_string(), "prod-1", "--reason", "because"];
        assert_refused(&served, &retry, "can't prove who you are");
        assert_eq!(act("ben", "retry").status, 200);
        assert_forbidden(&act("ben", "retry"), "ben has approved already");
        let page = get(&served, "cy", &format!("/runs/{run}")).body;
        assert!(page.contains("retry prod-1: 1 of 2: ben"), "{page}");
        assert_eq!(act("cy", "retry").status, 200);
        assert!(page.contains("token in <code>WINDLASS_TOKEN"), "{page}");
    }
}

#[test]
fn the_starter_of_a_fleet_cannot_approve_in_a_run_that_it_adopts() {
    let mut served = Served::new();
    let sample = synthetic::gated(&served.journal(), TEXT);
    let records = served.records(sample).into_iter();
    let mut events: Vec<Event> = records.map(|record| record.event).collect();
    if let Event::RunStarted { by, .. } = &mut events[0] {
        "ben".clone_into(by);
    }
    let run = synthetic::write(&served.journal(), [events])[0];
    fleet_with(&served, |input| {
        input["waves"][0]["clusters"][1]["adopts"] = json!({"run": run, "is_outdated": false});
    });
    team::serve(&mut served, "* approver *\nrequire not-starter *\n", &[]);
    let approve = |name| team::act(&served, name, run, "approve", &at_gate(TEXT));
    assert_forbidden(&approve("ana"), "ana started");
    assert_forbidden(&approve("ben"), "ben started");
    assert_eq!(approve("cy").status, 200);
}

#[test]
fn a_note_does_not_release_a_run_that_lacks_its_hold() {
    let served = Served::new();
    let sample = synthetic::gated(&served.journal(), TEXT);
    let mut bytes = *sample.as_bytes();
    bytes[8] = 0b1100_0000;
    bytes[15] ^= 1;
    let run = RunId::from_bytes(bytes);
    let start = served.records(sample).remove(0).event;
    synthetic::write_as(&served.journal(), run, vec![start]);
    served.succeed(&["note", &run.to_string(), "is it stuck?"]);
    let status = served.succeed(&["status", &run.to_string()]);
    assert!(status.contains("its plan needs approval"), "{status}");
}

#[test]
fn a_cluster_is_not_renamed_out_of_its_rule() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2", "--speed", "200"]);
    team::serve(&mut served, "* operator *\nrequire not-starter sim*\n", &[]);
    let run = served.start_gated(0);
    team::act(&served, "ana", run, "cancel", &json!({}));
    served.await_end(run);
    let page = get(&served, "ana", "/").body;
    assert!(page.contains("started eus-update on cluster sim"), "{page}");
    let clusters = "clusters: [{contexts: sim, prefix: east-}]";
    write(&served, "east.yaml", &UPDATE.replace("approve: '*'", clusters));
    // After the cancel, `--yes` is not enough. The digest covers it once the cluster's list has it.
    let plan = try_seldom("the cancel on the list", || {
        let plan = served.succeed(&["plan", "-f", "east.yaml", "-o", "json"]);
        let is_listed = plan.contains("was cancelled by ana");
        is_listed.then(|| plan.clone()).ok_or(plan)
    });
    let plan: serde_json::Value = serde_json::from_str(&plan).unwrap();
    let digest = plan["digest"].as_str().unwrap();
    let apply = ["apply", "-f", "east.yaml", "--digest", digest, "--detach"];
    assert_refused(&served, &apply, "cluster sim would lose a rule");
    assert_eq!(served.runs(), [run]);
}
