//! The real command on a journal that is restored from a backup, in etcd and in a directory.

use std::path::Path;
use std::process::Command;

use chrono::{TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_tests::etcd::EtcdMembers;
use windlass_tests::served::{Served, poll, try_seldom, try_until};

const SMALL: [&str; 4] = ["--nodes", "3+2", "--speed", "1000"];

const UPDATE: [&str; 3] = ["cluster-update", "--to", "latest"];

const FLEET: &str = "\
workflow: cluster-update
options: {to: latest}
approve: [release-pool-*]
clusters:
  - contexts: sim-*
waves:
  - {name: first, clusters: [sim-1]}
strategy: {approveWaves: true}
";

/// Simulated clusters, and the journal that all machines use.
struct RestoreSite {
    clusters: Served,
    etcd: EtcdMembers,
}

impl RestoreSite {
    fn start(count: usize, shape: &[&str]) -> Option<Self> {
        let etcd = EtcdMembers::start(1)?;
        let mut clusters = Served::new();
        clusters.simulate(count, &[&SMALL, shape].concat());
        Some(Self { clusters, etcd })
    }

    /// A new host with a server, which appends its notifications to the file `sent`.
    fn server(&self) -> Served {
        let mut host = Served::new();
        let command = self.clusters.command(&[]);
        let kubeconfig = command.get_envs().find(|(name, _)| *name == "KUBECONFIG");
        host.env("KUBECONFIG", kubeconfig.unwrap().1.unwrap());
        host.env("WINDLASS_JOURNAL", self.etcd.journal("night"));
        let sent = host.path("sent");
        let script = format!("echo \"$WINDLASS_TEXT $WINDLASS_NEXT\" >> '{}'", sent.display());
        let config = json!({"notify": {"targets": {"t": {"type": "command", "command": script}}}});
        std::fs::write(host.path("config.yaml"), config.to_string()).unwrap();
        host.env("WINDLASS_CONFIG", host.path("config.yaml"));
        host.serve(&[]);
        host
    }

    fn save(&self) {
        self.etcd.save(&self.clusters.path("snapshot.db"));
    }

    /// The claims in the snapshot end at once, which saves the wait for that.
    fn restore(&mut self) {
        self.etcd.restore(&self.clusters.path("snapshot.db"));
        self.etcd.revoke_leases();
    }
}

fn json(host: &Served, args: &[&str]) -> Result<Value, String> {
    let output = host.run(&[&["-o", "json"], args].concat());
    let value = serde_json::from_slice(&output.stdout).ok();
    value.filter(|_| output.status.success()).ok_or_else(|| format!("{output:?}"))
}

/// What a command printed that must end with this exit code.
#[track_caller]
fn exits(host: &Served, code: i32, args: &[&str]) -> String {
    let output = host.run(args);
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert_eq!(output.status.code(), Some(code), "{args:?}: {printed}");
    printed
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no {part:?} in: {text}");
    }
}

/// The digest of a plan, once the new cluster has no blockers.
fn digest(host: &Served, plan: &[&str]) -> String {
    let plan = try_seldom("a plan without blockers", || json(host, plan));
    plan["digest"].as_str().unwrap().to_owned()
}

/// Starts a run with all its gates closed, and returns its id.
fn start(host: &Served, context: &str, what: &[&str]) -> String {
    let on = ["--context", context];
    let digest = digest(host, &[&on[..], &["plan"], what].concat());
    host.succeed(&[&on[..], &["start"], what, &["--detach", "--digest", &digest]].concat());
    let status = json(host, &[&on[..], &["status", "latest"]].concat()).unwrap();
    status["run"].as_str().unwrap().to_owned()
}

/// Starts an update whose window is far away.
fn start_waiting(host: &Served, context: &str) -> String {
    let day = (Utc::now() + TimeDelta::days(60)).date_naive();
    let window = format!("{day} 02:00-22:00 UTC");
    let update = [&UPDATE[..], &["--expect-hop", "2h", "--window", &window]].concat();
    start(host, context, &update)
}

/// Waits for a run's gate or state, and approves all other gates on the way.
#[track_caller]
fn advance(host: &Served, run: &str, goal: &str) {
    try_seldom(goal, || {
        let status = json(host, &["status", run])?;
        let waits = status["waiting_on"].as_array().unwrap().iter();
        let mut gates = waits.filter(|wait| wait["what"] == "gate");
        let gate = gates.next().and_then(|gate| gate["name"].as_str());
        if status["state"] == goal || gate == Some(goal) {
            return Ok(());
        }
        if let Some(gate) = gate {
            host.succeed(&["approve", run, gate]);
        }
        Err(status.to_string())
    });
}

#[track_caller]
fn await_held(host: &Served, count: usize) {
    try_seldom("all open runs to be held", || {
        let open = json(host, &["list", "--open"])?;
        let held = open.as_array().unwrap().iter();
        let held = held.filter(|run| run["awaits_recovery"] == true).count();
        (held == count).then_some(()).ok_or_else(|| open.to_string())
    });
}

/// The writes that changed a cluster, other than those to windlass's own lease and replica.
fn changes(clusters: &Served, cluster: usize) -> Vec<Value> {
    let is_change = |write: &Value| {
        let path = write["path"].as_str().unwrap();
        let harmless = ["/namespaces/windlass/", "dryRun=", "reviews"];
        write["who"].as_str().unwrap().contains("windlass")
            && !path.split('?').next().unwrap().ends_with("/namespaces")
            && !harmless.iter().any(|part| path.contains(part))
    };
    clusters.audit(cluster).into_iter().filter(is_change).collect()
}

fn await_position(clusters: &Served, cluster: usize, what: &str) {
    poll("the position on the lease", || {
        let audit = clusters.audit(cluster);
        let is_it = |write: &Value| {
            let positions = write["body"]["metadata"]["annotations"].to_string();
            write["code"] == 200 && positions.contains(what)
        };
        audit.iter().any(is_it).then_some(())
    });
}

fn copy(from: &Path, to: &Path) {
    if to.exists() {
        std::fs::remove_dir_all(to).unwrap();
    }
    let copied = Command::new("cp").arg("-a").args([from, to]).status();
    assert!(copied.unwrap().success());
}

#[test]
fn a_cancelled_run_stays_down_under_a_running_server_and_on_a_new_host() {
    let Some(mut site) = RestoreSite::start(2, &[]) else {
        return;
    };
    let mut old = site.server();
    let [withdrawn, wanted] = ["sim-1", "sim-2"].map(|context| start_waiting(&old, context));
    for (cluster, run) in [&withdrawn, &wanted].into_iter().enumerate() {
        advance(&old, run, "waiting");
        await_position(&site.clusters, cluster, "started");
    }
    site.save();
    old.succeed(&["cancel", &withdrawn]);
    advance(&old, &withdrawn, "cancelled");
    await_position(&site.clusters, 0, "cancelled");

    let address = old.address();
    site.restore();
    await_held(&old, 2);
    assert_eq!(old.address(), address);
    let path = format!("/runs/{withdrawn}");
    let page = try_until("the page to show the hold", || {
        let page = old.request("GET", &path).bearer(old.token()).try_send();
        let page = page.map_err(|error| error.to_string())?.body;
        page.contains("End run").then(|| page.clone()).ok_or(page)
    });
    assert_says(&page, &["lease: the run was cancelled"]);
    assert!(!page.contains("Continue run"), "{page}");
    assert!(old.terminate().success());

    site.restore();
    let new = site.server();
    await_held(&new, 2);
    let difference =
        ["journal: it ends at event", "lease: the run was cancelled", "cluster: at 4."];
    for command in ["status", "explain"] {
        let text = new.succeed(&[command, &withdrawn]);
        assert_says(&text, &difference);
        assert_says(&text, &[" recover "]);
    }
    assert_says(&new.succeed(&["list"]), &["held", "windlass recover"]);
    try_until("a notification", || {
        let sent = std::fs::read_to_string(new.path("sent")).unwrap_or_default();
        let is_it = |line: &str| line.contains(difference[1]) && line.contains(" recover ");
        sent.lines().any(is_it).then_some(()).ok_or(sent)
    });
    for command in ["unpause", "cancel"] {
        assert_says(&exits(&new, 2, &[command, &withdrawn]), &[" recover "]);
    }
    assert_says(&exits(&new, 3, &["recover"]), &["will be ended", "will continue"]);

    let act = |run: &str, action: &str| {
        let shown = new.get(&format!("/runs/{run}")).body;
        let (_, form) = shown.split_once("/cancel\"").unwrap();
        let (_, digest) = form.split_once("data-digest=\"").unwrap();
        let path = format!("/api/v1/runs/{run}/{action}");
        assert_eq!(new.post(&path, &json!({})).status, 409);
        new.post(&path, &json!({"digest": digest[..16]}))
    };
    assert_says(&act(&withdrawn, "unpause").body, &["can't continue"]);
    assert_eq!(act(&withdrawn, "cancel").status, 200);
    assert_eq!(act(&wanted, "unpause").status, 200);
    advance(&new, &withdrawn, "cancelled");
    new.succeed(&["cancel", &wanted]);
    advance(&new, &wanted, "cancelled");
    assert_eq!(changes(&site.clusters, 0), [] as [Value; 0]);
}

#[test]
fn a_finished_migration_reboots_nothing_on_a_new_host() {
    let Some(mut site) = RestoreSite::start(1, &["--network", "OpenShiftSDN"]) else {
        return;
    };
    let mut old = site.server();
    let run = start(&old, "sim", &["sdn-to-ovn", "--leave-behind", "multicast"]);
    advance(&old, &run, "switch-network");
    old.succeed(&["approve", &run, "switch-network"]);
    site.save();
    advance(&old, &run, "completed");
    assert!(old.terminate().success());
    let before = changes(&site.clusters, 0);
    assert!(!before.is_empty());

    site.restore();
    let new = site.server();
    await_held(&new, 1);
    let shown = new.succeed(&["recover", "--yes"]);
    assert_says(&shown, &["will be ended", "lease: the run completed"]);
    advance(&new, &run, "cancelled");
    new.succeed(&["check", &run]);
    assert_eq!(changes(&site.clusters, 0), before);
}

#[test]
fn a_restored_fleet_does_not_start_a_run_that_the_snapshot_lacks() {
    let Some(mut site) = RestoreSite::start(2, &[]) else {
        return;
    };
    let mut old = site.server();
    // It leaves a lease on the second cluster.
    let earlier = start_waiting(&old, "sim-2");
    advance(&old, &earlier, "waiting");
    old.succeed(&["cancel", &earlier]);
    advance(&old, &earlier, "cancelled");
    let file = site.clusters.path("fleet.yaml");
    std::fs::write(&file, FLEET).unwrap();
    let file = file.to_str().unwrap();
    let digest = digest(&old, &["plan", "-f", file]);
    let status = json(&old, &["apply", "-f", file, "--detach", "--digest", &digest]).unwrap();
    let fleet = status["run"].as_str().unwrap();
    advance(&old, fleet, "wave-rest");
    old.succeed(&["pause", fleet, "--reason", "incident"]);
    await_position(&site.clusters, 1, fleet);
    old.succeed(&["unpause", fleet]);
    site.save();
    old.succeed(&["approve", fleet, "wave-rest"]);
    await_position(&site.clusters, 1, "wrote");
    assert!(old.terminate().success());
    let before = changes(&site.clusters, 1);

    site.restore();
    let new = site.server();
    new.succeed(&["approve", fleet, "wave-rest"]);
    await_held(&new, 1);
    assert_says(&exits(&new, 3, &["apply", "-f", file, "--yes"]), &["windlass recover"]);
    let shown = new.succeed(&["recover", "--yes"]);
    assert_says(&shown, &["will be ended", "lacks progress on 1 cluster: sim-2"]);
    let runs = json(&new, &["list", "--all"]).unwrap();
    assert_eq!(runs.as_array().unwrap().len(), 3, "{runs}");
    assert_eq!(changes(&site.clusters, 1), before);
}

/// Catches: no lease can say that the fleet was cancelled, and the next pipeline starts it again.
#[test]
fn a_fleet_without_a_witness_is_not_applied_again_unasked() {
    let Some(mut site) = RestoreSite::start(2, &[]) else {
        return;
    };
    let mut host = site.server();
    let day = (Utc::now() + TimeDelta::days(60)).date_naive();
    let waiting = FLEET.replace("latest", &format!("latest, window: '{day} 02:00-22:00 UTC'"));
    std::fs::write(host.path("fleet.yaml"), waiting).unwrap();
    digest(&host, &["plan", "-f", "fleet.yaml"]);
    let apply = ["apply", "-f", "fleet.yaml", "--detach", "--yes"];
    let status = json(&host, &apply).unwrap();
    let fleet = status["run"].as_str().unwrap();
    advance(&host, "sim-1", "waiting");
    site.save();
    host.succeed(&["cancel", fleet]);
    advance(&host, fleet, "cancelled");
    assert!(host.terminate().success());

    let kubeconfig = site.clusters.path("sim/kubeconfig");
    std::fs::rename(&kubeconfig, host.path("away")).unwrap();
    site.restore();
    assert_says(&host.succeed(&["recover", "--yes"]), &["may have been stopped"]);
    std::fs::rename(host.path("away"), &kubeconfig).unwrap();
    host.serve(&[]);
    try_seldom("the lease of the ended run to be free", || {
        let output = host.run(&apply);
        assert!(!output.status.success(), "{output:?}");
        let text = String::from_utf8_lossy(&output.stderr).into_owned();
        text.contains("--yes does not start again").then_some(()).ok_or(text)
    });
}

#[test]
fn a_restored_directory_keeps_a_lost_pause_and_repeats_no_step() {
    let mut host = Served::new();
    host.simulate(1, &SMALL);
    host.serve(&[]);
    let run = start(&host, "sim", &UPDATE);
    advance(&host, &run, "release-pool-worker");
    assert!(host.terminate().success());
    let backup = host.path("backup");
    copy(&host.journal(), &backup);

    host.succeed(&["pause", &run, "--reason", "incident"]);
    // No replica continues a history that has grown while its cluster was out of reach.
    let restore_and_fork = |host: &Served, request: &[&str]| {
        copy(&backup, &host.journal());
        let kubeconfig = host.path("sim/kubeconfig");
        std::fs::rename(&kubeconfig, host.path("away")).unwrap();
        host.succeed(request);
        std::fs::rename(host.path("away"), &kubeconfig).unwrap();
    };
    restore_and_fork(&host, &["note", &run, "offline"]);
    assert_says(&exits(&host, 3, &["resume"]), &["restored from a backup"]);
    assert_says(&host.succeed(&["recover", "--yes"]), &["will be paused"]);
    assert_says(&host.succeed(&["status", &run]), &["incident"]);
    host.succeed(&["unpause", &run]);
    host.restart();
    advance(&host, &run, "completed");
    assert!(host.terminate().success());
    let before = changes(&host, 0);

    // The default replica refuses this journal too.
    restore_and_fork(&host, &["approve", &run, "release-pool-worker"]);
    host.restart();
    await_held(&host, 1);
    let shown = host.succeed(&["recover", "--yes"]);
    assert_says(&shown, &["will be ended", "lease: the run completed"]);
    assert_eq!(changes(&host, 0), before);
    let next = start(&host, "sim", &["eus-update", "--to", "4.18"]);
    poll("the next run to change the cluster", || {
        (changes(&host, 0).len() > before.len()).then_some(())
    });
    let status = json(&host, &["status", &next]).unwrap();
    assert_eq!(status["parked"], Value::Null);
}
