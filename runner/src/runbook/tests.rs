//! The script's own logic, in bash, with a function in place of `oc`.

use std::process::Command;

use serde_json::{Value, json};

use super::document::{Runbook, RunbookStep, ShellLibrary};
use super::steps::gate;
use super::text::sh;

const RUN: &str = "0198aaaa-0000-7000-8000-000000000001";
const OTHER_RUN: &str = "0198aaaa-0000-7000-8000-000000000002";

/// Whether the script succeeds, and what it prints.
fn run(setup: String, steps: Vec<RunbookStep>) -> (bool, String) {
    let files = tempfile::tempdir().unwrap();
    let runbook = Runbook {
        variables: vec![
            sh!("FILES={} RUN={}", files.path().display(), RUN),
            sh!("NIGHTS=() GOAL=update KNOWN_STOPS=old,older"),
        ],
        libraries: [
            ShellLibrary::TakeOver,
            ShellLibrary::Nodes,
            ShellLibrary::Update,
            ShellLibrary::Rounds,
            ShellLibrary::Network,
        ]
        .into(),
        cluster_check: setup,
        steps,
        ..Runbook::default()
    };
    let markdown = runbook.markdown();
    let blocks = markdown.split("\n```sh").skip(1);
    let script: String = blocks.filter_map(|it| it.split("\n```").next()).collect();
    let script = format!("oc() {{ :; }}; exec 2>&1{script}");
    let output = Command::new("bash").args(["-c", &script]).output().unwrap();
    (output.status.success(), String::from_utf8(output.stdout).unwrap())
}

/// The last line, apart from the advice that follows each stop.
fn last_word(output: &str) -> &str {
    output.lines().rfind(|it| !it.starts_with("To continue")).unwrap()
}

fn line(text: &str) -> RunbookStep {
    RunbookStep::run([text.to_owned()])
}

#[test]
fn nothing_follows_a_refused_gate_a_failure_or_a_step_that_is_not_printed() {
    let unprinted = || RunbookStep { unprinted: Some(Vec::new()), ..RunbookStep::default() };
    for (setup, first, goes_on) in [
        ("exec <<<yes", gate("a", "Go?\n```\n$(exit 1)"), true),
        ("exec <<<no", gate("a", "Go?"), false),
        ("", gate("a", "Go?"), false),
        ("", line("false"), false),
        ("POLL_SECONDS=0", line("require false"), false),
        ("exec <<<yes", unprinted(), false),
        ("FIRST_STEP=2", unprinted(), true),
    ] {
        let (succeeds, output) = run(setup.to_owned(), vec![first, line("echo REBOOT")]);
        assert_eq!((succeeds, output.contains("REBOOT")), (goes_on, goes_on), "{setup}: {output}");
    }
}

#[test]
fn a_step_starts_neither_before_its_night_nor_too_late_in_one() {
    for (now, theirs, night, expect) in [
        (99, 99, 1, "night 1 has not begun"),
        (150, 150, 1, "REBOOT"),
        (151, 151, 1, "night 2 has not begun"),
        (150, 150, 2, "night 2 has not begun"),
        (351, 351, 1, "no night has room"),
        (150, 29, 1, "this machine's clock and the cluster's differ"),
        (150, 271, 1, "this machine's clock and the cluster's differ"),
    ] {
        let setup = format!(
            "NIGHTS=('100 200' '300 400'); date() {{ echo {now}; }}; get() {{ :; }}
             cluster_time() {{ echo {theirs}; }}; pause() {{ exit; }}"
        );
        let (_, output) = run(setup, vec![line(&format!("await_window {night} 50; echo REBOOT"))]);
        assert!(last_word(&output).contains(expect), "{now}: {output}");
    }
}

/// As `oc -v=8` logs it.
const NOON: &str = "oc() { echo '\tDate: Mon, 02 Mar 2026 12:00:00 GMT' >&2; }";

/// Shell code after which each `get` returns a lease with this stop.
fn lease_with(uid: &str, id: &str, stop: &Value) -> String {
    let text = stop.as_str().map_or_else(|| stop.to_string(), str::to_owned);
    let annotations = json!({format!("windlass.dev/stop-{id}"): text, "other": "x"});
    let lease = json!({"metadata": {"uid": uid, "annotations": annotations}});
    sh!("get() {{ echo {}; }}", lease)
}

/// The last line of a script that is about to begin a step of one hour, at noon.
fn before_step(setup: &str) -> String {
    let setup = format!("{NOON}; pause() {{ exit; }}; {setup}");
    let (_, output) = run(setup, vec![line("await_window 1 3600; echo REBOOT")]);
    last_word(&output).trim().to_owned()
}

#[test]
fn a_step_waits_during_a_freeze_or_a_pause_and_ends_after_a_cancel() {
    let at = |time: &str| format!("2026-03-02T{time}");
    let of = |kind: &str, run: &str, goal: &str| json!({"kind": kind, "run": run, "goal": goal});
    let overruled =
        |run: &str| json!({"kind": "cancel", "run": run, "goal": "update", "overruled": true});
    let frozen = "waiting for the end of freeze x by someone: ";
    for (id, stop, expect) in [
        (
            "x",
            json!({"by": "ben", "reason": "INC\n1", "until": at("13:00:01+01:00")}),
            "waiting for the end of freeze x by ben: INC 1, until 2026-03-02T12:00:01Z; to lift \
             it: oc annotate leases/windlass -n windlass windlass.dev/stop-x-",
        ),
        ("x", json!({"until": at("12:00:00Z")}), "REBOOT"),
        ("x", json!({"since": at("12:59:00Z")}), "the step would run into freeze x"),
        ("x", json!({"since": at("13:01:00Z")}), "REBOOT"),
        ("x", json!("INC-2041"), frozen),
        ("x", json!(""), frozen),
        ("x", json!({"kind": "thaw"}), frozen),
        ("x", json!({"until": "2026-02-30T00:00:00Z"}), frozen),
        ("x", json!({"since": at("11:00:00Z"), "until": at("10:00:00Z")}), frozen),
        ("x", of("cancel", "d65de63b", "ovn"), frozen),
        ("x", of("pause", RUN, ""), "waiting for the end of pause x"),
        ("x", of("pause", OTHER_RUN, "ovn"), "REBOOT"),
        ("x", of("pause", OTHER_RUN, "update"), "waiting for the end of pause x"),
        ("old", of("reject", RUN, "update"), "STOP: called off: reject old"),
        ("x", overruled(RUN), "STOP: called off: cancel x"),
        ("x", of("rollback", OTHER_RUN, "update"), "STOP: called off: rollback x"),
        ("x", of("cancel", OTHER_RUN, "ovn"), "REBOOT"),
        ("old", of("cancel", OTHER_RUN, "update"), "REBOOT"),
        ("x", overruled(OTHER_RUN), "REBOOT"),
    ] {
        let last = before_step(&lease_with("a", id, &stop));
        assert!(last.starts_with(expect), "{stop}: {last}");
    }
}

#[test]
fn a_deletion_waits_for_a_freeze_but_for_no_night() {
    for (stop, expect) in [
        (json!("INC-2041"), "waiting for the end of freeze x"),
        (json!({"until": "2026-03-02T11:00:00Z"}), "DELETE"),
    ] {
        let lease = lease_with("a", "x", &stop);
        let setup = format!("{NOON}; pause() {{ exit; }}; NIGHTS=('0 0'); {lease}");
        let (_, output) = run(setup, vec![line("await_thaw; echo DELETE")]);
        assert!(last_word(&output).trim().starts_with(expect), "{output}");
    }
}

#[test]
fn a_stop_ends_when_it_is_lifted_and_not_with_its_lease() {
    let seen = lease_with("a", "x", &json!("INC-2041")) + "; may_begin 1 0 || true";
    let empty = |uid: &str| sh!("get() {{ echo {}; }}", json!({"metadata": {"uid": uid}}));
    for (setup, expect) in [
        ("get() { :; }".to_owned(), "REBOOT"),
        ("get() { false; }".to_owned(), "list of stops can't be read"),
        (format!("{seen}; {}", empty("a")), "REBOOT"),
        (format!("{seen}; {}", empty("b")), "its lease was deleted"),
        (format!("{seen}; get() {{ :; }}"), "its lease was deleted"),
    ] {
        let last = before_step(&setup);
        assert!(last.contains(expect), "{setup}: {last}");
    }
}

#[test]
fn a_take_over_minds_a_runner_but_no_new_stop() {
    let position = format!("windlass.dev/position-{RUN}");
    let printed = json!({"uid": "a", "epoch": 3, "renewed": "then", "marks": {&position: "7"}});
    for (renewed, reached, is_taken) in
        [("then", "7", true), ("now", "7", false), ("then", "8", false)]
    {
        let annotations = json!({&position: reached, format!("windlass.dev/stop-{RUN}"): "new"});
        let lease = json!({
            "metadata": {"uid": "a", "resourceVersion": "12", "annotations": annotations},
            "spec": {"leaseTransitions": 3, "renewTime": renewed},
        });
        let setup =
            sh!("PRINTED_LEASE={}; get() {{ echo {}; }}; oc() {{ echo \"$*\"; }}", printed, lease);
        let take = sh!("take_lease {}", json!({"metadata": {"resourceVersion": "11"}}));
        let (succeeds, output) = run(setup, vec![line(&take)]);
        let is_patched = output.contains(r#""resourceVersion": "12""#);
        assert_eq!((succeeds, is_patched), (is_taken, is_taken), "{output}");
    }
}

fn green_pool_with_node_at(config: &str) -> Value {
    json!({"items": [
        {
            "kind": "MachineConfigPool",
            "metadata": {"name": "worker", "generation": 2},
            "spec": {"configuration": {"name": "new"}, "nodeSelector": {"matchLabels": {"role": ""}}},
            "status": {"observedGeneration": 2, "configuration": {"name": "new"},
                "conditions": [{"type": "Updated", "status": "True"}]},
        },
        {
            "kind": "Node",
            "metadata": {"name": "a", "labels": {"role": ""}, "annotations": {
                "machineconfiguration.openshift.io/currentConfig": config,
                "machineconfiguration.openshift.io/desiredConfig": config,
            }},
            "status": {"conditions": [{"type": "Ready", "status": "True"}]},
        },
    ]})
}

#[test]
fn a_pool_is_done_only_if_its_nodes_are() {
    for (config, is_done) in [("old", false), ("new", true)] {
        let setup = sh!("POLL_SECONDS=0; get() {{ echo {}; }}", green_pool_with_node_at(config));
        let (succeeds, output) = run(setup, vec![line("require pool_updated worker")]);
        assert_eq!(succeeds, is_done, "{output}");
    }
}

#[test]
fn health_is_judged_by_the_next_step() {
    let with_operator = |kind: &str| {
        let mut cluster = green_pool_with_node_at("new");
        let conditions = ["Available", kind].map(|it| json!({"type": it, "status": "True"}));
        cluster["items"].as_array_mut().unwrap().push(json!({
            "kind": "ClusterOperator", "metadata": {"name": "dns"},
            "status": {"conditions": conditions},
        }));
        cluster
    };
    let mut cordoned = green_pool_with_node_at("new");
    cordoned["items"][0]["status"] = json!({"observedGeneration": 2});
    let mut dead = cordoned.clone();
    cordoned["items"][1]["spec"] = json!({"unschedulable": true});
    dead["items"][1]["status"] = json!({});
    for (cluster, accepted, expect) in [
        (cordoned, "", [false, true, true]),
        (dead.clone(), "", [false; 3]),
        (dead, "node a not-ready", [false, false, true]),
        (with_operator("Progressing"), "", [false, false, true]),
        (with_operator("Degraded"), "operator etcd degraded", [false; 3]),
        (with_operator("Degraded"), "operator dns degraded", [true; 3]),
    ] {
        let setup =
            sh!("POLL_SECONDS=0; ACCEPTED={}; get() {{ echo {}; }}", json!([accepted]), cluster);
        let passes = |next| run(setup.clone(), vec![line(&sh!("require healthy {}", next))]).0;
        assert_eq!(["all", "hop", "rest"].map(passes), expect, "{cluster}");
    }
}

#[test]
fn a_round_that_is_interrupted_pauses_its_pool() {
    let setup = sh!(r#"oc() { echo "$*"; }; waiting() { echo 2; }; pause() { kill $$; }"#);
    let (succeeds, output) = run(setup, vec![line("round worker new 2")]);
    assert!(
        !succeeds && output.ends_with("{\"spec\":{\"paused\":true}} --field-manager=admin\n"),
        "{output}"
    );
}

#[test]
fn a_runbook_begins_with_its_cluster_and_a_table_of_steps() {
    let runbook = Runbook {
        title: "eus-update".to_owned(),
        cluster_name: Some("east".to_owned()),
        steps: vec![line("true").titled("reboot a|b").no_way_back("it is done")],
        ..Runbook::default()
    };
    let markdown = runbook.markdown();
    let (head, _) = markdown.split_once("## Usage").unwrap();
    assert!(head.starts_with("# Runbook: eus-update on cluster east\n"));
    assert!(head.contains("| 1 | reboot `a¦b` |  | **none** |"), "{head}");
}

#[test]
fn each_dead_end_names_its_object_and_the_step_to_continue_from() {
    let mut cordoned = green_pool_with_node_at("old");
    cordoned["items"][1]["spec"] = json!({"unschedulable": true});
    for (command, object, step) in [
        ("await pool_updated worker", "node a is not back", 2),
        ("require pool_has_room worker", "oc adm uncordon a", 2),
        ("oc() { false; }; end_round worker", "worker may be OPEN", 2),
        ("get() { false; }; await_window 1 1", "stops can't be read", 2),
        ("MISSING=; stays_paused worker", "pool worker has more", 1),
    ] {
        let setup = sh!(
            "FIRST_STEP=2; pause() {{ SECONDS=$((SECONDS + 9000)); }}; get() {{ echo {}; }}",
            cordoned
        );
        let (succeeds, output) =
            run(setup, vec![gate("release-pool-worker", "Go?"), line(command)]);
        let (_, end) = output.split_once("STOP: ").expect(&output);
        assert!(!succeeds && end.contains(object), "{output}");
        assert!(end.ends_with(&format!("FIRST_STEP={step}\n")), "{output}");
    }
}

#[test]
fn a_wait_goes_on_while_fewer_things_are_missing() {
    let setup = "left=5; nodes() { seq $left | tail -n +2; }
                 pause() { SECONDS=$((SECONDS + 9000)); left=$((left - 1)); }";
    let (succeeds, output) = run(setup.to_owned(), vec![line("await nodes")]);
    assert!(succeeds, "{output}");
}

#[test]
fn only_a_cluster_without_the_machine_api_has_no_health_checks_to_read() {
    for (reason, goes_on) in [("NotFound", true), ("Forbidden", false)] {
        let setup = format!("oc() {{ echo 'Error from server ({reason})' >&2; false; }}");
        let (succeeds, output) = run(setup, vec![line("our_checks || exit")]);
        assert_eq!(succeeds, goes_on, "{output}");
    }
}

#[test]
fn a_long_hop_goes_on_while_its_operators_arrive() {
    let cluster = r#"get() { jq -n --argjson n $n '{items: [
        {kind: "ClusterVersion", status: {desired: {version: "new"},
          history: [{image: "i", state: (if $n < 4 then "Partial" else "Completed" end)}]}},
        (range(4) | {kind: "ClusterOperator", metadata: {name: "o\(.)"},
          status: {versions: [select(. < $n) | {name: "operator", version: "new"}]}})]}'; }"#;
    for (arrivals, ends) in [(1, true), (0, false)] {
        let setup = format!(
            "n=0; {cluster}; pause() {{ SECONDS=$((SECONDS + 9000)); n=$((n + {arrivals})); }}"
        );
        let (succeeds, output) = run(setup, vec![line("await control_plane_at i")]);
        assert_eq!(succeeds, ends, "{output}");
        assert!(output.contains("operator o3 is not at new"), "{output}");
    }
}

#[test]
fn a_node_with_the_boot_id_of_its_preparation_reboots_whatever_its_clock_says() {
    let ready =
        json!({"type": "Ready", "status": "True", "lastTransitionTime": "2026-03-02T12:05:00Z"});
    let cluster = |boot: &str| {
        let status = json!({"nodeInfo": {"bootID": boot}, "conditions": [&ready]});
        // It stands for the list of nodes, and for the DaemonSet of the new plugin.
        let both = json!({
            "metadata": {"creationTimestamp": "2026-03-02T12:00:00Z"},
            "items": [{"metadata": {"name": "worker-0"}, "status": status}],
        });
        sh!("get() {{ echo {}; }}", both)
    };
    for (noted, boot, expect) in [
        ("note_prepared_boots", "aa", "aa"),
        ("note_prepared_boots", "bb", "0"),
        (r#"keep prepared.json echo '["aa"]'"#, "aa", "aa"),
        ("true", "aa", "0"),
    ] {
        let setup = format!("on_host() {{ echo btime 2000000000; }}; {}", cluster("aa"));
        let read = line("boots_before_switch | query '.[]'");
        let (_, output) = run(setup, vec![line(noted), line(&cluster(boot)), read]);
        assert_eq!(last_word(&output), expect, "{noted}, {boot}: {output}");
    }
}
