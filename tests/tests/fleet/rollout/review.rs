//! Examples, and `plan -f`.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;
use windlass_tests::served::{Served, try_seldom};

use super::support::{simulated, stderr, write};

/// What `plan` prints, once the new clusters' operators have reported.
fn planned(served: &Served, args: &[&str]) -> String {
    try_seldom("a plan without blockers", || {
        let output = served.run(&[&["plan"], args].concat());
        assert_ne!(output.status.code(), Some(2), "{}", stderr(&output));
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if output.status.success() { Ok(text) } else { Err(text + &stderr(&output)) }
    })
}

fn planned_json(served: &Served, file: &str) -> Value {
    serde_json::from_str(&planned(served, &["-f", file, "-o", "json"])).unwrap()
}

#[test]
fn the_examples_of_the_updates_plan_as_printed() {
    let served = simulated(1);
    let mut management = Served::new();
    management.simulate(1, &["--with", "hosted", "--speed", "1000"]);
    for (served, workflow) in
        [(&served, "eus-update"), (&served, "cluster-update"), (&management, "hosted-update")]
    {
        let example = served.succeed(&["apply", "--example", workflow]);
        write(served, "update.yaml", &example);
        let plan = planned_json(served, "update.yaml");
        assert_eq!(plan["action"], "start");
        assert_eq!(plan["plan"]["workflow"], workflow);
        assert_eq!(served.runs(), []);
    }
}

const EVERYTHING: &str = "\
name: Mise à jour, T1
reason: CHG-4711
workflow: eus-update
approve: [ack-*, no-such-gate]
options:
  to: 4.18
  windows: parts/calendar.yaml
  canary: parts/canary.yaml
  operators: update
  catalog: 4.17=parts/next.json
  alerts: block
  silence: true
  etcd-backup: backups
  etcd-backup-upload: parts/do.sh
  probes: parts/probes.yaml
  hooks: parts/hooks.yaml
  accept-check: P09
";

const PARTS: [(&str, &str); 6] = [
    (
        "calendar.yaml",
        "zone:\u{a0}Asia/Tokyo\nslots:\n\u{a0}\u{a0}- {days: sat, from: '01:00', until: '23:00'}",
    ),
    ("canary.yaml", "waves: [{name: few, select: {percent: 50}}]"),
    ("next.json", r#"{"schema": "olm.channel", "package": "shop", "name": "stable"}"#),
    ("probes.yaml", "commands: {program: ./do.sh, args: probe}"),
    (
        "hooks.yaml",
        "hooks:\n- {name: ticket, before: run, command: {program: ./do.sh, args: [hook]}}",
    ),
    ("do.sh", "#!/bin/sh\n"),
];

/// Catches: a path is looked up in the working directory.
#[test]
fn a_file_with_everything_gives_one_plan_from_any_directory() {
    let served = simulated(1);
    write(&served, "git/ops/update.yaml", EVERYTHING);
    for (name, text) in PARTS {
        write(&served, &format!("git/ops/parts/{name}"), text);
    }
    let script = served.path("git/ops/parts/do.sh");
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();
    let plan = planned_json(&served, "git/ops/update.yaml");
    assert_eq!(plan["approvals"][0], "ack-hop-2");
    assert!(plan["warnings"].to_string().contains("no-such-gate"));
    let whole = plan["plan"].to_string();
    let script = script.display();
    for part in [
        "Asia/Tokyo",
        "few",
        "git/ops/backups",
        &format!("{script} probe"),
        &format!("{script} hook"),
    ] {
        assert!(whole.contains(part), "{part}: {whole}");
    }
    for (folder, file) in [("git/ops", "update.yaml"), ("git/ops/parts", "../update.yaml")] {
        let mut command = served.command(&["plan", "-f", file, "-o", "json"]);
        let output = command.current_dir(served.path(folder)).output().unwrap();
        assert!(output.status.success(), "{}", stderr(&output));
        let other: Value = serde_json::from_slice(&output.stdout).unwrap();
        assert_eq!(other["digest"], plan["digest"], "from {folder}");
    }
}

const FLEET: &str = "\
name: patch night
reason: ask @everyone
workflow: cluster-update
options: {to: latest}
approve: wave-*
clusters: [{contexts: sim-*}, {folder: logins}]
overrides:
- {clusters: sim-3, options: {window: 'Sat 01:00-23:00 UTC'}}
- {clusters: sim-4, options: {to: 4.16.21}}
waves: {name: first, clusters: sim-1}
strategy: {approveWaves: true}
";

#[test]
fn a_review_shows_each_distinct_plan_once_and_the_digest_that_apply_takes() {
    let mut served = simulated(4);
    let login = std::fs::read_to_string(served.path("sim/sim-1/kubeconfig")).unwrap();
    let stale = login.replace("token: ", "token: old");
    write(&served, "logins/stale.yaml", &stale);
    write(&served, "fleet.yaml", FLEET);
    let review = try_seldom("one blocked cluster", || {
        let output = served.run(&["plan", "-f", "fleet.yaml", "-o", "markdown"]);
        assert_eq!(output.status.code(), Some(1), "{}", stderr(&output));
        let text = String::from_utf8_lossy(&output.stdout).into_owned();
        if text.contains("5 clusters: 3 to start, 1 done, 1 blocked") {
            Ok(text)
        } else {
            Err(text)
        }
    });
    for part in [
        "- Reason: `ask @everyone`",
        "- Approved in advance: `wave-rest`",
        "| `stale` | blocked |",
        "| `sim-1` | to start | `first` | `4.16.21` |",
        "| `sim-4` | done | `rest` |",
        "Plan 1, for 2 clusters",
        "Plan 2, for 1 cluster<",
    ] {
        assert!(review.contains(part), "{part}: {review}");
    }
    let digest = review.split("- Digest: `").nth(1).unwrap();
    let file = ["-f", "fleet.yaml", "--leave-out-blocked"];
    // This order is older than `plan -f`.
    let older = planned(&served, &[&file[..], &["fleet"]].concat());
    assert!(older.starts_with("fleet patch night: "), "{older}");

    served.serve(&[]);
    let options = ["--detach", "--digest", digest.split('`').next().unwrap()];
    served.succeed(&[&["apply"], &file[..], &options].concat());
    write(&served, "fleet.yaml", &FLEET.replace("Sat", "Sun"));
    let changed = planned(&served, &[&file[..], &["-o", "markdown"]].concat());
    assert!(changed.contains("Replaces the open run"), "{changed}");
    assert!(changed.contains("window: Sun 01:00"), "{changed}");
}

#[test]
fn a_file_for_one_cluster_is_rehearsed_with_its_options() {
    let served = Served::new();
    let file = "workflow: cluster-update\noptions: {to: 4.16.25}\n";
    write(&served, "update.yaml", file);
    let journal = served.journal().display().to_string();
    let args = ["rehearse", "-f", "update.yaml", "--nodes", "3+2"];
    let report = served.succeed(&[&args[..], &["--journal", &journal]].concat());
    assert!(report.contains("4.16.25"), "{report}");
}
