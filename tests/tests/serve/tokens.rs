//! Under a rule, a command decides only with a person's token, and keeps the rule.

use std::process::Output;

use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_engine::{Event, Json, OpenRun, RunId};
use windlass_history::report::identity::Identity;
use windlass_runner::{FailureClass, Runner, user_request};
use windlass_tests::served::{Served, synthetic, team};
use windlass_workflows::WINDOW_SIGNAL;

const NO_TOKEN: &str = "WINDLASS_TOKEN_FILE";

fn run_as(served: &Served, name: Option<&str>, args: &[&str]) -> Output {
    let mut command = served.command(args);
    command.envs(name.map(|name| ("WINDLASS_TOKEN", team::token(name))));
    command.output().unwrap()
}

#[track_caller]
fn expect(output: &Output, code: i32, text: &str) {
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{printed}");
    assert!(printed.contains(text), "{printed}");
}

/// A server has recorded these roles, and is gone.
fn record(served: &mut Served, roles: &str) {
    team::serve(served, roles, &[]);
    served.terminate();
}

fn state(served: &Served, run: RunId) -> OpenRun {
    OpenRun::fold(&served.records(run)).unwrap()
}

#[test]
fn skip_and_mark_done_take_the_approvers_that_the_rule_asks_for() {
    let mut served = Served::new();
    let runs = synthetic::parked(&served.journal(), 2);
    record(&mut served, "* approver *\nrequire two-approvers *\n");
    let verbs = [&["skip"][..], &["mark-done", "--evidence", "seen"]];
    for (run, verb) in runs.into_iter().zip(verbs) {
        let id = run.to_string();
        let args = [verb, &[&id, "pause-pool", "--reason", "why"]].concat();
        let decide = |name| run_as(&served, name, &args);
        expect(&decide(None), 2, NO_TOKEN);
        expect(&decide(Some("dee")), 2, "your token is none of those");
        expect(&decide(Some("ben")), 3, "by ben is recorded: 1 of 2");
        expect(&decide(Some("ben")), 2, "ben has approved already");
        assert_eq!(state(&served, run).open.len(), 1);
        expect(&decide(Some("cy")), 0, "step pause-pool");
        assert_eq!(state(&served, run).open.len(), 0);
    }
    let stored = std::fs::read_to_string(served.journal().join("approval-team.json")).unwrap();
    let token = team::token("ben");
    let cookie_key = blake3::hash(token.as_bytes()).to_hex();
    assert!(!stored.contains(&token) && !stored.contains(cookie_key.as_str()));
}

#[test]
fn a_stop_needs_no_token_and_all_else_needs_its_role() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), "Unpause pool worker?");
    let id = run.to_string();
    let roles = "ana approver *\nben approver *\ncy operator *\nrequire not-starter *\n";
    record(&mut served, roles);
    // Not even a wrong one is in the way.
    let pause = ["pause", &id, "--reason", "freeze"];
    expect(&run_as(&served, Some("dee"), &pause), 0, "paused");
    let unpause = |name| run_as(&served, name, &["unpause", &id]);
    expect(&unpause(None), 2, NO_TOKEN);
    expect(&unpause(Some("ben")), 2, "ben lacks the role operator");
    expect(&unpause(Some("cy")), 0, "no longer paused");

    let reschedule = |name, option, value| {
        run_as(&served, name, &["reschedule", &id, option, value, "--reason", "why"])
    };
    let nights = "daily 22:00-04:00 UTC";
    expect(&reschedule(None, "--window", nights), 2, NO_TOKEN);
    expect(&reschedule(Some("ben"), "--window", nights), 2, "ben lacks the role operator");
    expect(&reschedule(Some("cy"), "--window", nights), 0, "");
    expect(&reschedule(None, "--blackout", "2099-01-01"), 0, "");

    let args = ["approve", &id, synthetic::GATE];
    let approve = |name| run_as(&served, Some(name), &args);
    expect(&approve("ana"), 2, "ana started this run");
    expect(&approve("cy"), 2, "cy lacks the role approver");
    std::fs::write(served.path("own"), team::token("ben") + "\n").unwrap();
    let mut with_file = served.command(&args);
    let output = with_file.env("WINDLASS_TOKEN_FILE", "own").output();
    expect(&output.unwrap(), 0, "approved");
    let mut events = served.records(run).into_iter().rev().map(|it| it.event);
    let identity = Identity::of(&events.next().unwrap()).unwrap();
    assert!(identity.by_server && identity.username.is_none());
    assert!(matches!(events.next(), Some(Event::GateApproved { by, .. }) if by == "ben"));
}

#[tokio::test]
async fn a_signal_that_the_check_does_not_know_is_refused() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), "Unpause pool worker?");
    record(&mut served, "* approver *\nrequire not-starter *\n");
    let runner = Runner::new(Some(served.journal()), |_| {});
    for signal in ["added-later", windlass_engine::control::RECOVERY_SIGNAL] {
        let what = Action::Signal { signal: signal.to_owned(), payload: Json::of(&()).unwrap() };
        let refusal = runner.admit(user_request(run, None, what)).await;
        assert_eq!(refusal.unwrap_err().kind, FailureClass::Forbidden);
    }
}

/// Catches: the cluster escapes its rule under the context of `oc login`; the starter hides behind
/// the server's user; one person starts it before its window.
#[test]
fn a_start_from_a_shell_keeps_the_rule_under_any_name() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2", "--speed", "20"]);
    let roles = "* operator,approver *\nrequire not-starter sim\n";
    team::serve(&mut served, roles, &[]);
    let text = std::fs::read_to_string(served.path("sim/kubeconfig")).unwrap();
    let mut config: Value = serde_saphyr::from_str(&text).unwrap();
    config["contexts"][0]["name"] = json!("default/api-example:6443/ana");
    config["current-context"] = config["contexts"][0]["name"].clone();
    std::fs::write(served.path("sim/login"), config.to_string()).unwrap();
    let day = chrono::Utc::now() + chrono::Duration::days(3);
    let window = format!("{} 02:00-22:00 UTC", day.format("%F"));
    let update = ["cluster-update", "--to", "latest", "--window", &window];
    let line = |verb, more: &[&str]| {
        let mut command = served.command(&["--kubeconfig", "sim/login", verb]);
        command.args(update).args(more);
        command.envs([("USER", "windlass"), ("SUDO_USER", "ana")]);
        command.output().unwrap()
    };
    let plan: Value = serde_json::from_slice(&line("plan", &["-o", "json"]).stdout).unwrap();
    let digest = plan["digest"].as_str().unwrap();
    let started = line("start", &["--detach", "--digest", digest]);
    expect(&started, 0, "its plan needs approval");
    expect(&started, 0, "each approval takes one more person");
    let said = String::from_utf8_lossy(&started.stderr);
    assert!(!said.contains("only this journal"), "{said}");

    let run = served.runs()[0];
    let approve = |name| team::approve_plan(&served, name, run).status;
    assert_eq!(approve("ana"), 403);
    assert_eq!(approve("ben"), 200);
    assert!(state(&served, run).paused.is_some());
    assert_eq!(approve("cy"), 200);
    served.await_history("the wait for the window", run, |records| {
        let is_wait = |open: &_| {
            matches!(open, windlass_engine::OpenCommand::Signal { signal } if signal == WINDOW_SIGNAL)
        };
        OpenRun::fold(records)?.open.values().any(is_wait).then_some(())
    });

    let id = run.to_string();
    let now = |name| run_as(&served, name, &["resume", &id, "--now", "--reason", "CVE"]);
    expect(&now(None), 2, NO_TOKEN);
    expect(&now(Some("ana")), 2, "ana started this run");
    expect(&now(Some("ben")), 3, "a start outside the window by ben");
    expect(&now(Some("cy")), 0, "no longer waiting for the window");
}

/// Catches: one person adopts a run, approves it there, and hands it back.
#[test]
fn an_approval_from_another_journal_takes_the_approvers_of_this_one() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2", "--network", "OpenShiftSDN"]);
    let plan = served.run(&["plan", "sdn-to-ovn", "-o", "json"]).stdout;
    let plan: Value = serde_json::from_slice(&plan).unwrap();
    let digest = plan["digest"].as_str().unwrap();
    let started = served.run(&["start", "sdn-to-ovn", "--digest", digest]);
    expect(&started, 3, "etcd-backup");
    record(&mut served, "* approver *\nrequire two-approvers *\n");
    let here = |name, line: &str| run_as(&served, name, &line.split(' ').collect::<Vec<_>>());
    expect(&here(None, "approve etcd-backup"), 2, NO_TOKEN);
    expect(&here(None, "--journal other adopt --no-drive"), 0, "adopted");
    expect(&here(None, "--journal other approve etcd-backup"), 0, "");

    expect(&here(None, "adopt"), 3, "unpause");
    expect(&here(None, "resume latest"), 3, "has not checked what");
    expect(&here(None, "unpause"), 2, NO_TOKEN);
    expect(&here(Some("ben"), "unpause"), 3, "1 of 2");
    expect(&here(Some("cy"), "unpause"), 0, "no longer paused");

    // The approvers of a plan would not see an approval that came with it.
    expect(&here(None, "cancel --reason again"), 0, "");
    expect(&here(None, "resume"), 1, "cancelled");
    std::fs::create_dir(served.path("share")).unwrap();
    let start = format!("start sdn-to-ovn --digest {digest} --replica share");
    expect(&here(None, &start), 3, "");
    let adopt = "--journal third adopt --from share --no-drive --replica share";
    let adopted = here(None, adopt);
    expect(&adopted, 3, "began under an approval policy");
    expect(&adopted, 3, "it waits: its plan needs approval");
    assert!(!String::from_utf8_lossy(&adopted.stderr).contains("unpause"));
    let found = here(None, "--journal new resume --replica share");
    expect(&found, 4, "share --reason '…'    # to continue it here");
    let ahead = format!("--journal third approve prepare-nodes --ahead --plan {digest}");
    expect(&here(None, &ahead), 0, "");
    expect(&here(None, "adopt --from share"), 2, "was approved in another journal");
}
