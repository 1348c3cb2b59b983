//! `windlass apply`, repeated as CI would.

use std::process::Output;

use chrono::{Days, NaiveDate, Utc};
use serde_json::{Value, json};
use windlass_engine::Event;
use windlass_tests::command::output_of;
use windlass_tests::served::{Served, poll, try_seldom};

use super::support::{simulated, stderr, write};

const ONE: &str = "name: patch\nworkflow: cluster-update\noptions:\n  to: latest\n";

/// A day so far ahead that runs wait for it, and change nothing.
fn day(ahead: u64) -> NaiveDate {
    Utc::now().date_naive() + Days::new(ahead)
}

fn calendar(day: NaiveDate) -> String {
    format!("zone: UTC\nonce:\n- {{from: {day} 00:00, until: {day} 23:00}}\n")
}

fn apply(served: &Served, more: &[&str]) -> Output {
    let command = served.command(&[&["apply", "-f", "patch.yaml"], more].concat());
    // A run that is stuck keeps the command waiting, so it needs a time limit.
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(output_of(&mut command.into()))
}

fn plan(served: &Served) -> Value {
    try_seldom("a plan without blockers", || {
        let output = served.run(&["plan", "-f", "patch.yaml", "-o", "json"]);
        assert_ne!(output.status.code(), Some(2), "{}", stderr(&output));
        let plan = serde_json::from_slice(&output.stdout).ok();
        plan.filter(|_| output.status.success()).ok_or_else(|| stderr(&output))
    })
}

fn digest(served: &Served) -> String {
    plan(served)["digest"].as_str().unwrap().to_owned()
}

#[track_caller]
fn assert_ends(output: &Output, code: i32, words: &str) {
    let text = stderr(output) + &String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(code), "{text}");
    assert!(text.contains(words), "{text}");
}

fn requests(served: &Served, cluster: usize) -> usize {
    let is_request = |write: &&Value| {
        write["code"] == 200 && write["body"].to_string().contains("/spec/desiredUpdate\"")
    };
    served.audit(cluster).iter().filter(is_request).count()
}

/// Catches: `--yes` approves gates; a repeat starts a second run, or undoes a person's no.
#[test]
fn one_cluster_is_started_continued_and_then_done() {
    let served = simulated(1);
    write(&served, "patch.yaml", &ONE.replace("latest", "4.16.25"));
    plan(&served);
    assert_ends(&apply(&served, &[]), 3, "--digest");
    assert_eq!(served.runs(), []);

    let gate = "waiting for approval at gate release-pool-worker";
    assert_ends(&apply(&served, &["--yes"]), 3, gate);
    assert_ends(&apply(&served, &["--yes"]), 3, gate);
    assert_eq!(served.runs().len(), 1);

    let approving = ONE.replace("latest", "4.16.25") + "approve: release-*\n";
    write(&served, "other.yaml", &approving);
    let changed = served.run(&["apply", "-f", "other.yaml", "--yes"]);
    assert_ends(&changed, 3, "+ approve: release-*");
    assert_ends(&changed, 3, "is under way");

    served.succeed(&["reject", "latest", "release-pool-worker", "--reason", "not tonight"]);
    assert_ends(&apply(&served, &["--yes"]), 1, "rejected");
    assert_ends(&apply(&served, &["--yes"]), 3, "rejected by ana");
    assert_eq!(served.runs().len(), 1);

    write(&served, "patch.yaml", &approving);
    assert_ends(&apply(&served, &["--yes"]), 3, "rejected by ana");
    assert_ends(&apply(&served, &["--digest", &digest(&served)]), 0, "completed");
    assert_ends(&apply(&served, &["--yes"]), 0, "nothing to do");
    assert_eq!((served.runs().len(), requests(&served, 0)), (2, 1));
}

/// Catches: a comment counts as a change, an included file does not, or `--yes` replaces a run.
#[test]
fn a_changed_file_is_shown_and_replaces_its_run_only_with_consent() {
    let mut served = simulated(2);
    served.serve(&[]);
    let fleet = "clusters: {contexts: sim-*}\n";
    let window = format!("window: {} 00:00-23:00 UTC", day(34));
    write(&served, "calendar.yaml", &calendar(day(30)));
    write(&served, "patch.yaml", &format!("{ONE}  windows: calendar.yaml\n{fleet}"));
    let reviewed = digest(&served);
    let args = ["--detach", "--digest", &reviewed];
    assert_ends(&apply(&served, &args), 0, "");
    let child = poll("a cluster's run", || served.runs().get(1).copied());

    let tidied = format!("# tidied\n{fleet}reason: CHG-1\n{ONE}  windows: 'calendar.yaml'\n");
    write(&served, "patch.yaml", &tidied.replace('\n', "\r\n"));
    assert_ends(&apply(&served, &args), 0, "of this file is open");
    write(&served, "calendar.yaml", &calendar(day(32)));
    assert_ends(&apply(&served, &args), 3, "+ options.windows: calendar.yaml has");

    write(&served, "other.yaml", &format!("{}  {window}\n{fleet}", ONE.replace("patch", "other")));
    let other = served.run(&["apply", "-f", "other.yaml", "--yes", "--detach"]);
    assert_ends(&other, 5, "fleet patch");

    write(&served, "patch.yaml", &format!("{ONE}  {window}\n{fleet}"));
    let refused = apply(&served, &["--yes", "--detach"]);
    assert_ends(&refused, 3, &format!("+ options.{window}"));
    assert_eq!(served.runs().len(), 2);
    let before_pause = digest(&served);
    served.succeed(&["pause", &child.to_string(), "--reason", "incident"]);
    let stale = apply(&served, &["--yes", "--detach", "--digest", &before_pause]);
    assert_ends(&stale, 3, "paused by ana");
    let elsewhere = format!("{ONE}  {window}\nclusters: {{contexts: sim-9}}\n");
    let kubeconfig = std::fs::read_to_string(served.path("sim/kubeconfig")).unwrap();
    let mut away: Value = serde_saphyr::from_str(&kubeconfig).unwrap();
    away["contexts"][0]["name"] = "sim-9".into();
    away["contexts"][0]["context"]["cluster"] = "gone".into();
    write(&served, "away", &away.to_string());
    write(&served, "moved.yaml", &elsewhere);
    let moved = served.run(&["--kubeconfig", "away", "apply", "-f", "moved.yaml", "--yes"]);
    assert_ends(&moved, 3, "+ clusters.contexts: sim-9");
    let agreed = apply(&served, &["--yes", "--detach", "--digest", &digest(&served)]);
    assert_ends(&agreed, 0, "has ended");
    assert_ends(&agreed, 0, "This pause stays on its cluster's list");
    assert!(matches!(served.await_end(child), Event::RunCancelled { .. }));
    let second = poll("the new fleet's first run", || served.runs().get(3).copied());

    // A person's cancel holds against the next pipeline, and against the digest of the review.
    let new_fleet = served.runs()[2];
    served.succeed(&["cancel", &new_fleet.to_string(), "--reason", "withdrawn"]);
    served.await_end(second);
    served.await_end(new_fleet);
    assert_ends(&apply(&served, &["--yes", "--detach"]), 3, "withdrawn");
    assert_eq!(served.runs().len(), 4);
    assert_eq!((requests(&served, 0), requests(&served, 1)), (0, 0));
}

/// Catches: a hook makes a run count as under way; a new blackout is ignored; the pipeline lifts a
/// person's blackout; a journal that lacks a run forgets its cancellation.
#[test]
fn blackouts_reach_the_open_run_and_its_cancel_outlasts_the_journal() {
    let mut served = simulated(1);
    served.serve(&[]);
    let hook = "{name: ticket, before: run, command: {program: /bin/true, idempotent: true}}";
    write(&served, "hooks.yaml", &format!("hooks: [{hook}]\n"));
    let window = |ahead| format!("'{} 00:00-23:00 UTC'", day(ahead));
    let windows = [30, 31, 32, 33].map(window).join(", ");
    let file = format!("{ONE}  hooks: hooks.yaml\n  window: [{windows}]\n");
    write(&served, "patch.yaml", &file);
    plan(&served);
    assert_ends(&apply(&served, &["--yes", "--detach"]), 0, "");
    let run = served.runs()[0];
    let url = format!("/api/v1/runs/{run}");
    let await_start_on = |ahead| {
        try_seldom("the wait for that window", || {
            let text = served.succeed(&["status", "-v"]);
            let is_it = |line: &str| {
                let (_, rest) = line.split_once("continues at ").unwrap_or_default();
                rest.contains(&day(ahead).to_string())
            };
            text.lines().any(is_it).then_some(()).ok_or(text.clone())
        });
    };
    await_start_on(30);
    write(&served, "patch.yaml", &format!("{file}approve: '*'\n"));
    assert_eq!(plan(&served)["under_way"], false);

    write(&served, "patch.yaml", &format!("{file}  blackout: {}\n", day(30)));
    assert_eq!(plan(&served)["action"], "reschedule");
    assert_ends(&apply(&served, &["--detach"]), 3, "was not changed");
    assert_ends(&apply(&served, &["--yes", "--detach"]), 0, "calendar changed");
    await_start_on(31);

    let days = [31, 32].map(|ahead| day(ahead).to_string());
    let typed = served.run(&["reschedule", "--blackout", &days[0], "--reason", "fair"]);
    assert_ends(&typed, 0, "next window");
    let post = |body| served.post(&format!("{url}/reschedule"), &body).status;
    assert_eq!(post(json!({"reason": "nothing"})), 400);
    assert_eq!(post(json!({"lift_blackout": days[1], "reason": "typo"})), 409);
    assert_eq!(post(json!({"blackout": [days[1]], "reason": "sale"})), 200);
    assert_ends(&apply(&served, &["--yes", "--detach"]), 0, "of this file is open");
    await_start_on(33);
    let history = served.succeed(&["history"]);
    assert!(history.contains("changed the calendar to"), "{history}");

    let noon = format!("{} 12:00-23:00 UTC", day(33));
    served.succeed(&["reschedule", "--window", &noon, "--reason", "lunch"]);
    let changed = format!("{file}  blackout: {}\n", day(40));
    write(&served, "patch.yaml", &changed);
    assert_eq!(plan(&served)["widened_clusters"].as_array().unwrap().len(), 1);

    let approve = ["approve", "latest", "release-pool-worker"];
    served.succeed(&[&approve[..], &["--ahead"]].concat());
    let before = digest(&served);
    served.succeed(&[&approve[..], &["--withdraw", "--reason", "audit"]].concat());
    assert!(plan(&served)["withdrawals"].to_string().contains("audit"));
    assert_eq!(digest(&served), before);

    served.succeed(&["cancel", "--reason", "not this release"]);
    served.await_end(run);
    let refused = apply(&served, &["--yes", "--detach"]);
    assert_ends(&refused, 3, "(fair); a new run has only the file's");
    assert_ends(&refused, 3, "withdrawal: in run ");
    let printed = String::from_utf8_lossy(&[refused.stdout, refused.stderr].concat()).into_owned();
    let mut lines = printed.lines().filter(|it| it.contains("calendar changed by"));
    assert!(lines.all(|it| it.contains(");")), "the file's own has no reason: {printed}");
    served.terminate();
    let forgetful = ["--journal", "other", "apply", "-f", "patch.yaml", "--yes"];
    let lost = format!("sim: run {run:#} was cancelled by");
    assert_ends(&served.run(&forgetful), 3, &lost);
    assert_eq!(requests(&served, 0), 0);
}

/// Catches: each pipeline restarts the control plane again, since a restart has no goal.
#[test]
fn a_workflow_without_a_goal_runs_once_under_each_name() {
    let mut served = Served::new();
    served.simulate(1, &["--speed", "1000", "--with", "hosted"]);
    let file = "workflow: hosted-restart\noptions: {cluster: clusters/shop}\napprove: '*'\n";
    write(&served, "patch.yaml", file);
    plan(&served);
    assert_ends(&apply(&served, &["--yes"]), 0, "completed");
    assert_ends(&apply(&served, &["--yes"]), 0, "nothing to do");
    let fleet = format!("{file}clusters: {{contexts: sim}}\n");
    write(&served, "patch.yaml", &fleet);
    assert_ends(&apply(&served, &["--yes"]), 0, "nothing to do");
    write(&served, "patch.yaml", &fleet.replace("shop}", "shop, alerts: 'off'}"));
    assert_ends(&apply(&served, &["--yes"]), 3, "has completed, with other options");
    write(&served, "patch.yaml", &format!("{fleet}name: again\n"));
    assert_ends(&apply(&served, &["--yes"]), 0, "completed");
    assert_ends(&apply(&served, &["--yes"]), 0, "nothing to do");
    assert_eq!(served.runs().len(), 3);

    // Another run's success says nothing about a person's no.
    let update = "name: new\nworkflow: hosted-restart\noptions:\n  cluster: clusters/shop\n";
    write(&served, "patch.yaml", &format!("{update}  window: {} 00:00-23:00 UTC\n", day(30)));
    served.serve(&[]);
    assert_ends(&apply(&served, &["--yes", "--detach"]), 0, "");
    served.succeed(&["cancel", "latest", "--reason", "its file has changed"]);
    served.await_end(served.runs()[3]);
    served.succeed(&["start", "hosted-restart", "--cluster", "clusters/shop", "--yes"]);
    assert_ends(&apply(&served, &["--yes", "--detach"]), 3, "cancelled by ana");
}

/// Catches: on a cluster that is half-way, the approval of the first hop passes for the second.
#[test]
fn an_approval_in_the_file_stays_with_its_hop() {
    let served = simulated(1);
    let file =
        |gates: &str| format!("workflow: eus-update\noptions: {{to: 4.18}}\napprove: [{gates}]\n");
    write(&served, "patch.yaml", &file("ack-hop-1"));
    plan(&served);
    assert_ends(&apply(&served, &["--yes"]), 3, "at gate ack-hop-2");
    served.succeed(&["cancel", "latest"]);
    assert_ends(&apply(&served, &["--yes"]), 1, "cancelled");

    let half_way = plan(&served);
    assert_eq!(half_way["approvals"], json!([]), "{half_way:#}");
    assert!(half_way["warnings"].to_string().contains("ack-hop-1 will ask"));
    write(&served, "patch.yaml", &file("ack-hop-*"));
    assert_eq!(plan(&served)["approvals"], json!(["ack-hop-1"]));
}

/// Catches: leaving out the cluster that has the paused run also leaves out its lease.
#[test]
fn another_journal_does_not_start_the_rest_of_a_paused_fleet() {
    let mut served = Served::new();
    served.simulate(2, &["--speed", "1000", "--nodes", "3+2"]);
    let file = "name: night\nworkflow: cluster-update\noptions: {to: latest}\n\
                clusters: [{contexts: '*'}]\nstrategy: {maxConcurrency: 1}\n";
    write(&served, "patch.yaml", file);
    assert_ends(&apply(&served, &["--yes"]), 3, "release-pool-worker");
    served.succeed(&["pause", "night", "--children", "--reason", "freeze"]);

    let elsewhere = ["--journal", "other", "apply", "-f", "patch.yaml", "--yes"];
    assert_ends(&served.run(&elsewhere), 1, "of another journal is open");
    let rest = served.run(&[&elsewhere[..], &["--leave-out-blocked"]].concat());
    assert_ends(&rest, 3, "its lease says that run");
    assert_eq!(requests(&served, 1), 0);

    // A journal that adopts the cluster's run, before or after this, has only the cluster's list.
    let cancelled = served.run(&["cancel", "night", "--reason", "bad release"]);
    assert_ends(&cancelled, 0, "it holds the next run of this work too");
    let listed = served.succeed(&["freeze", "--list", "-f", "patch.yaml"]);
    let cancels = listed.matches("its fleet was cancelled by ana");
    assert_eq!(cancels.count(), 1, "{listed}");
}
