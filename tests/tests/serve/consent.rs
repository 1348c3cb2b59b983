//! What an approver is shown and what is recorded: one digest, names, and gates approved ahead.

use serde_json::{Value, json};
use windlass_engine::{Event, RunId};
use windlass_tests::served::{HttpAnswer, Served, poll, team, try_until};

use crate::files::{UPDATE, write};

const ROLES: &str = "\
ana operator,approver *
ben approver *
cy approver *
require not-starter *
require two-approvers *
";

const GATE: &str = "release-pool-worker";

/// Starts the file as ana, under the digest of its review.
fn applied(served: &Served, file: &str) -> (RunId, String) {
    write(served, "file.yaml", file);
    try_until("a plan that starts", || {
        let plan = served.run(&["-o", "json", "plan", "-f", "file.yaml"]);
        let plan: Value = serde_json::from_slice(&plan.stdout).map_err(|it| it.to_string())?;
        let digest = plan["digest"].as_str().ok_or("no digest")?;
        let mut apply =
            served.command(&["apply", "-f", "file.yaml", "--digest", digest, "--detach"]);
        let output = apply.env("WINDLASS_TOKEN", team::token("ana")).output().unwrap();
        match served.runs().first() {
            Some(run) => Ok((*run, digest.to_owned())),
            None => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
        }
    })
}

fn page(served: &Served, name: &str, path: &str) -> String {
    team::request(served, name, "GET", path).send().body
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

#[track_caller]
fn assert_answer(answer: &HttpAnswer, status: u16, part: &str) {
    assert_eq!(answer.status, status, "{}", answer.body);
    assert_has(&answer.body, &[part]);
}

fn approved_ahead(served: &Served, run: RunId) -> Vec<String> {
    let mut approvals = Vec::new();
    for record in served.records(run) {
        if let Event::GateApproved { gate, by, in_advance: true, .. } = record.event {
            approvals.push(format!("{by} {gate}"));
        }
    }
    approvals
}

#[test]
fn the_reviewed_digest_and_the_approvers_reach_a_fleets_clusters() {
    let mut served = Served::new();
    served.simulate(2, &["--nodes", "3+2", "--speed", "200"]);
    team::serve(&mut served, ROLES, &[]);
    let clusters = "clusters: [{contexts: sim-*}]";
    let (fleet, digest) = applied(&served, &UPDATE.replace("approve: '*'", clusters));
    let card = try_until("the card", || {
        let html = page(&served, "ben", "/");
        html.contains("Approve the plan").then(|| html.clone()).ok_or(html)
    });
    assert_has(&card, &["cluster-update to 4.16.25 on 2 clusters", "sim-1", "sim-2", &digest]);
    let tab = page(&served, "ben", &format!("/runs/{fleet}/plan"));
    assert_has(&tab, &[&digest, "Approve the plan", "etcd backup"]);
    assert!(!tab.contains("lacks the role"), "{tab}");

    let ahead = json!({"gate": format!("{GATE}@sim-1"), "digest": digest, "ahead": true});
    assert_answer(&team::act(&served, "ben", fleet, "approve", &ahead), 200, "first_approvals");
    for name in ["ben", "cy"] {
        assert_eq!(team::approve_plan(&served, name, fleet).status, 200);
    }
    assert_has(
        &served.succeed(&["history", &fleet.to_string()]),
        &[
            &format!("submitted the plan {digest}"),
            &format!("ben approved the plan {digest}, 1 of 2"),
            &format!("cy approved the plan {digest}"),
        ],
    );
    let export = page(&served, "ben", &format!("/runs/{fleet}/export"));
    assert_has(&export, &[&format!("<b>cy</b> approved the plan {digest}")]);

    let child = poll("a cluster's run", || served.runs().get(1).copied());
    served.await_history("its first step", child, |records| {
        records.iter().find_map(|it| it.event.asked())
    });
    assert_has(
        &served.succeed(&["history", &child.to_string()]),
        &[&format!("ben and cy approved the plan {digest}")],
    );
    // The cluster's run counts its approvers from none, so the fleet asks for no second one.
    poll("the end of the half approval", || {
        let status = served.succeed(&["status", &fleet.to_string()]);
        (!status.contains("another approver gives")).then_some(())
    });
}

#[test]
fn an_approval_ahead_obeys_the_rules_and_is_for_the_reviewed_plan() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2", "--speed", "200"]);
    team::serve(&mut served, ROLES, &[]);
    let (run, digest) = applied(&served, &UPDATE.replace("approve: '*'", ""));
    let plan = team::request(&served, "ben", "GET", &format!("/api/v1/runs/{run}/plan"));
    let plan = plan.send().json();
    assert_eq!(plan["approved_digest"], digest);
    assert_eq!(plan["gate_times"][0]["gate"], GATE);
    assert!(plan["gate_times"][0]["expected_at_utc"].is_string());
    assert_has(&page(&served, "ben", &format!("/runs/{run}/plan")), &[&digest]);

    let ahead = |name, gate: &str, digest: &str| {
        let body = json!({"gate": gate, "digest": digest, "ahead": true});
        team::act(&served, name, run, "approve", &body)
    };
    let by_command = served.run(&["approve", &run.to_string(), GATE, "--ahead"]);
    assert!(!by_command.status.success(), "{by_command:?}");
    assert_answer(&ahead("ana", GATE, &digest), 403, "ana started this run");
    assert_answer(&ahead("ben", "undone-1", &digest), 404, GATE);
    assert_answer(&ahead("ben", GATE, "0123"), 409, "follows plan");
    assert_answer(&ahead("ben", GATE, &digest), 200, "first_approvals");
    assert_answer(&ahead("ben", GATE, &digest), 403, "has approved already");
    assert_eq!(approved_ahead(&served, run), [""; 0]);

    let now = format!("/runs/{run}");
    assert_has(
        &page(&served, "cy", &now),
        &["Approve ahead", "1 of 2</span> by ben", "pool worker"],
    );
    let form = team::request(&served, "cy", "POST", &format!("{now}/approve"));
    let form = form.form(&[("gate", GATE), ("ahead", "true"), ("digest", &digest)]);
    assert_eq!(form.send().status, 303);
    assert_eq!(approved_ahead(&served, run), [format!("cy {GATE}")]);
    assert_has(&page(&served, "ana", &now), &["approved in advance</span> by ben and cy"]);
    let rejection = json!({"gate": GATE, "digest": digest});
    assert_answer(&team::act(&served, "ben", run, "reject", &rejection), 409, "cancel");

    let withdrawal = json!({"gate": GATE, "reason": "not tonight"});
    let withdraw = || team::act(&served, "ana", run, "withdraw", &withdrawal);
    assert_eq!(withdraw().status, 200);
    assert_answer(&withdraw(), 409, "it has no approval");
    assert_has(&page(&served, "cy", &now), &["withdrawn</span> by ana: not tonight"]);
}
