//! A cluster's name and a run's reason, from the start to an export on another machine.

use std::fs;

use serde_json::{Value, json};
use windlass_tests::served::{Served, synthetic};

use crate::clusters::{labelled, update};
use crate::html::assert_says;
use crate::notifications::configure;
use crate::receiver::HookReceiver;

const TICKET: &str = "CHG-4711";

#[test]
fn name_and_reason_are_everywhere_and_survive_an_export() {
    let mut served = Served::new();
    let receiver = HookReceiver::start();
    let hook = json!({"type": "webhook", "url": receiver.url("a"), "events": ["gate"]});
    configure(&mut served, &json!({"targets": {"a": hook}}));
    served.simulate(2, &["--nodes", "3+2"]);
    served.serve(&[]);
    let update = ["cluster-update", "--to", "latest"];
    let plan = windlass_tests::served::try_seldom("a plan", || {
        let output =
            served.run(&[&["--context", "sim-2", "-o", "json", "plan"], &update[..]].concat());
        let plan = serde_json::from_slice::<Value>(&output.stdout).ok();
        plan.filter(|_| output.status.success()).ok_or_else(|| format!("{output:?}"))
    });
    assert_eq!(plan["outline"]["cluster_name"], "sim-2");
    let digest = plan["digest"].as_str().unwrap();
    let run = served.start(1, &[&update[..], &["--digest", digest, "--reason", TICKET]].concat());
    served.await_gate(run);

    // A kubeconfig often has the name of its cluster.
    fs::write(served.path("sim-2"), "kind: Config").unwrap();
    for (command, parts) in [
        ("list", &["  sim-2  "][..]),
        ("leftovers", &["cluster sim-2"]),
        ("check sim-2", &["  sim-2  "]),
        ("status -v sim-2", &["sim-2 (", TICKET, "\n  pool worker "]),
        ("explain sim-2", &["cluster sim-2, run "]),
        ("history sim-2", &["on cluster sim-2", TICKET]),
    ] {
        let words: Vec<&str> = command.split(' ').collect();
        let text = served.succeed(&words);
        assert!(parts.iter().all(|part| text.contains(part)), "{text}");
        let json = served.succeed(&[&words[..], &["-o", "json"]].concat());
        assert!(json.replace(' ', "").contains(r#""cluster_name":"sim-2""#), "{json}");
    }
    let data = receiver.await_posts("a", 1)[0].json()["data"].take();
    assert_eq!([&data["cluster"], &data["reason"]], ["sim-2", TICKET]);
    assert_says(&served.get("/runs?q=chg-4711").body, &["sim-2", "cluster-update from", "1 run"]);
    assert_eq!(served.get("/api/v1/runs/sim-1").status, 404);
    assert_eq!(served.post("/api/v1/runs/sim-2/cancel", &json!({})).status, 200);
    served.await_end(run);

    let saved = served.get("/runs/sim-2/export");
    let name = format!("attachment; filename=\"sim-2-{run:#}.html\"");
    assert_eq!(saved.header("content-disposition"), Some(name.as_str()));
    assert_says(&saved.body, &["Cluster sim-2", "Reason CHG-4711"]);

    let file = served.path("run.jsonl").display().to_string();
    let exported = served.run(&["export", "sim-2", &file, "--no-redact"]);
    let advice = String::from_utf8_lossy(&exported.stderr);
    let key = advice.split("--signer ").nth(1).unwrap().split('`').next().unwrap();
    let elsewhere = Served::new();
    elsewhere.succeed(&["import", &file, "--signer", key]);
    let status = elsewhere.succeed(&["status", "-v", "sim-2"]);
    assert!(status.contains("sim-2 (") && status.contains(TICKET), "{status}");
}

#[test]
fn a_name_with_two_meanings_changes_nothing() {
    let mut served = Served::new();
    let named = |id: &str, name: &str| labelled(update(id, &json!({})), &json!({"cluster": name}));
    let histories = [named("a", "prod"), named("b", "prod"), named("c", "runner/1")];
    let runs = synthetic::write(&served.journal(), histories);
    let refusal = served.run(&["cancel", "prod"]);
    let text = String::from_utf8_lossy(&refusal.stderr);
    assert_eq!(refusal.status.code(), Some(2), "{text}");
    assert!(runs[..2].iter().all(|run| text.contains(&format!("{run:#}"))));
    served.serve(&[]);
    assert_eq!(served.post("/api/v1/runs/prod/cancel", &json!({})).status, 400);
    assert_eq!(served.get("/runs/prod").status, 400);
    assert!(runs.iter().all(|run| served.records(*run).len() == 2));
    assert_eq!(served.get("/api/v1/runs/runner%2F1").json()["run"], json!(runs[2]));

    let mut completion = served.command(&["--", "windlass", "cancel", "p"]);
    completion.envs([("WINDLASS_COMPLETE", "bash"), ("_CLAP_COMPLETE_INDEX", "2")]);
    assert_eq!(completion.output().unwrap().stdout, b"prod");

    let count =
        |query: &str| served.get(&format!("/api/v1/runs?{query}")).json().as_array().map(Vec::len);
    assert_eq!(["cluster=prod", "cluster=c", "cluster=x"].map(count), [2, 1, 0].map(Some));
    for path in ["runs?clustre=a", "runs?cluster=", "runs?cluster=a&cluster=b", "runs/c?x=1"] {
        assert_eq!(served.get(&format!("/api/v1/{path}")).status, 400, "{path}");
    }
}

#[test]
fn only_plain_web_addresses_in_a_gate_are_links() {
    let mut served = Served::new();
    let text = "Read (https://example.com/a?b=1&c). Not javascript:alert(1), \
                https://trusted.test@example.org, https://ex\u{430}mple.com or https://a\"onclick=x";
    let run = synthetic::gated(&served.journal(), text);
    served.serve(&[]);
    let page = served.get(&format!("/runs/{run}")).body;
    let (_, rest) = page.split_once("<blockquote>").unwrap();
    let (quoted, _) = rest.split_once("</blockquote>").unwrap();
    assert!(quoted.starts_with("Read (<a href=\"https://example.com/a?b=1&amp;c\""), "{quoted}");
    assert_eq!(quoted.matches("<a ").count(), 1, "{quoted}");
}
