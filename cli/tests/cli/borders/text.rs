//! Injects hostile text into every printable field and checks that it is escaped.

use serde_json::{Value, json};
use tokio::runtime::Runtime;
use windlass_engine::Event;
use windlass_engine::journal::{Journal as _, JournalReader};
use windlass_sim::store::Store;
use windlass_sim::store::resources::ALL;
use windlass_sim::{ApiService, SimClock, SimServer};

use crate::borders::{MARK, SECRETS, TestCluster, expect, run, stored};
use crate::support::{CliHarness, CommandOutput, append, crafted, open};

const HOSTILE: &str =
    "\x1b[2J\x1b]0;x\x07\u{9b}8m\r\u{202e}\nnext: FORGED\nTo continue now: FORGED\nFORGED";

/// Returns whether the hostile text was shown at all.
#[track_caller]
fn assert_escaped(command: &str, output: &CommandOutput) -> bool {
    assert_ne!(output.code, 101, "{command}: {}", output.err);
    for line in output.transcript().split('\n') {
        let is_forged = line.starts_with("FORGED")
            || line.trim_start().starts_with("next: FORGED") && !line.starts_with("      ");
        assert!(
            !is_forged && !line.contains(|c: char| c.is_control() || c == '\u{202e}'),
            "{command}: {line:?}"
        );
    }
    output.transcript().contains("FORGED")
}

/// Appends text to each selected string field. Skips timestamps, since a bad one makes the object
/// unreadable.
fn poison(value: &mut Value, field: &str, is_chosen: &dyn Fn(&str) -> bool, with: &str) {
    match value {
        Value::String(text)
            if is_chosen(field) && chrono::DateTime::parse_from_rfc3339(text).is_err() =>
        {
            text.push_str(with);
        }
        Value::Array(items) => {
            for item in items {
                poison(item, field, is_chosen, with);
            }
        }
        Value::Object(fields) => {
            fields.iter_mut().for_each(|(field, value)| poison(value, field, is_chosen, with));
        }
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Healthy objects never appear in the output.
fn turn_conditions(object: &mut Value) {
    for condition in
        object.pointer_mut("/status/conditions").and_then(Value::as_array_mut).into_iter().flatten()
    {
        condition["status"] = json!(if condition["status"] == "True" { "False" } else { "True" });
        condition["message"] = json!("trouble");
    }
}

#[test]
fn every_object_field_is_escaped_and_stored_without_secrets() {
    let cluster = TestCluster::new();
    cluster.write("graph.json", &cluster.sim.update_document("eus-4.18").to_string());
    let kinds: Vec<_> = ALL
        .iter()
        .map(|kind| (*kind, cluster.sim.store().list(kind)))
        .filter(|(_, all)| !all.is_empty())
        .collect();
    let now = cluster.sim.clock().now();
    // Only its objects are needed, and its controllers end with its runtime.
    let TestCluster { cli, runtime, .. } = cluster;
    drop(runtime);
    let runtime = Runtime::new().unwrap();
    let clock = runtime.block_on(async { SimClock::new(now, 1.0) });
    let mut shown = 0;
    // One kind at a time, then the free text of all kinds: a bad name or version hides the fields
    // that depend on it.
    for chosen in kinds.iter().map(|(kind, _)| Some(kind.qualified())).chain([None]) {
        let store = Store::new(clock.clone(), 1);
        for (kind, objects) in &kinds {
            for mut object in objects.iter().map(|object| Value::clone(object)) {
                if chosen.as_ref().is_none_or(|chosen| *chosen == kind.qualified()) {
                    turn_conditions(&mut object);
                    let is_listed = objects.len() > 1 && kind.plural != "configmaps";
                    let is_chosen = |field: &str| match field {
                        "message" | "reason" => true,
                        "apiVersion" | "kind" | "type" | "status" | "namespace" => false,
                        _ => chosen.is_some() && (field != "name" || is_listed),
                    };
                    poison(&mut object, "", &is_chosen, &format!(" {SECRETS}{HOSTILE}"));
                }
                store.restore(kind, object);
            }
        }
        let dir = cli.path("frozen");
        let _server = runtime
            .block_on(async { SimServer::start(ApiService::new(store), &dir, 0).await })
            .unwrap();
        let run = |command: &str| run(&cli, &format!("--kubeconfig frozen/kubeconfig {command}"));
        for command in [
            "preflight -v eus-update --to 4.18",
            "plan eus-update --to 4.18 --graph graph.json --requests",
        ] {
            shown += usize::from(assert_escaped(&format!("{chosen:?}: {command}"), &run(command)));
        }
        assert!(!run("snapshot -o json").out.contains(MARK), "{chosen:?}");
    }
    assert!(shown >= 10, "only {shown} commands came to the hostile text");
}

/// Copies the journal of `clean` to `cli`, with hostile text in its events.
fn copy_poisoned(clean: &CliHarness, cli: &CliHarness) {
    let mut journal = open(&cli.journal());
    for record in JournalReader::open(&clean.journal()).unwrap().records().map(Result::unwrap) {
        let mut event = serde_json::to_value(&record.event).unwrap();
        poison(&mut event, "", &|field| !["class", "kind", "verdict"].contains(&field), HOSTILE);
        append(
            &mut journal,
            record.run,
            record.seq,
            vec![(0, serde_json::from_str::<Event>(&event.to_string()).unwrap())],
        );
    }
    Box::new(journal).close().unwrap();
}

#[test]
fn every_event_field_is_escaped_and_json_stays_exact() {
    let clean = CliHarness::new();
    let cli = CliHarness::new();
    crafted(&clean.journal());
    for command in ["note 2222 x", "cancel 4444 --reason x", "set-timeout 3333 1 2h --reason x"] {
        expect(&run(&clean, command), 0, "");
    }
    expect(&run(&clean, "pause 7777 --reason x"), 3, "goes on rolling");
    copy_poisoned(&clean, &cli);
    let check = |command: &str| assert_escaped(command, &run(&cli, command));
    assert!(
        ["list", "leftovers", "check", "approve 2222", "reject 2222", "resume 7777"]
            .into_iter()
            .all(check)
    );
    for id in (1..=7).map(|number| number.to_string().repeat(8)) {
        expect(&run(&cli, &format!("export {id} {id}.jsonl")), 0, "");
        let commands = [
            "status ID",
            "status -v ID",
            "explain ID",
            "history --all ID",
            "history ID.jsonl",
            "verify ID.jsonl",
            "replay ID.jsonl",
        ];
        assert!(commands.iter().filter(|command| check(&command.replace("ID", &id))).count() >= 3);
    }
    let exact = json!(format!("ana@bastion{HOSTILE}")).to_string();
    expect(&run(&cli, "history 1111 -o json"), 0, &exact);
    expect(&run(&cli, "export 1111"), 0, &exact);
}

#[test]
fn plan_author_is_escaped_and_file_names_are_quoted() {
    let cluster = TestCluster::new();
    let name = "'ev$(touch x) il.json'";
    let plan = format!("plan eus-update --to 4.18 --out {name}");
    expect(&cluster.run(&plan), 0, &format!("/kubeconfig start --plan {name}\n"));
    let mut theirs = cluster.cli.command(&[
        "--journal",
        "theirs",
        "plan",
        "eus-update",
        "--to",
        "4.18",
        "--out",
        "theirs.json",
    ]);
    theirs
        .env("USER", HOSTILE)
        .env("KUBECONFIG", cluster.server.kubeconfig())
        .current_dir(cluster.cli.path(""))
        .output()
        .unwrap();
    assert!(stored(&cluster.cli.path("theirs.json")).contains("FORGED"));
    assert!(assert_escaped("start", &cluster.run("start --plan theirs.json")));
    crafted(&cluster.cli.journal());
    expect(&cluster.run("export 1111 'x y;z'"), 0, "windlass verify 'x y;z' --signer");
    for (command, code) in [("verify", 3), ("history", 0)] {
        expect(
            &cluster.run(&format!("--journal theirs {command} 'x y;z'")),
            code,
            " verify 'x y;z' --signer",
        );
    }
    expect(&cluster.run("adopt --from 'x y;z'"), 1, "/x y;z' exists");
}
