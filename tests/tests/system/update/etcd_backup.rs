//! `--etcd-backup` on a simulated cluster: when backups are taken, what fails, and what is left.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use chrono::Timelike as _;
use parking_lot::Mutex;
use serde_json::{Value, json};
use tempfile::TempDir;
use windlass_activities::backup::{
    AwaitEtcdBackup, BackupSettings, CopyEtcdBackup, EtcdFile, FindBackupHost, FindBackupProblems,
    StartEtcdBackup,
};
use windlass_activities::card::ClusterActivity as _;
use windlass_cluster::hosts::HostAccess;
use windlass_engine::control::Action;
use windlass_engine::{Before, Event, RunEnd, Timestamp};
use windlass_sim::store::resources::CLUSTERVERSIONS;
use windlass_sim::{BACKUP_SECRET, ClusterShape, Scenario};
use windlass_tests::migration::to_ovn;
use windlass_tests::sshd::write_program;
use windlass_tests::{RunOutcome, TestCluster, on_activity, on_paused_time};

use crate::allowed::until;
use crate::shapes::lean;

pub(super) fn gates() -> Vec<String> {
    let gates = ["ack-hop-1", "ack-hop-2", "release-pool-worker"];
    gates.map(str::to_owned).to_vec()
}

pub(super) fn small() -> ClusterShape {
    lean().with_pools("worker=2").unwrap()
}

/// Every night from 00:00, with hops of 3 hours at most.
pub(super) fn nights(until: &str) -> Value {
    let spread = |minutes: u64| json!({"p50_seconds": minutes * 30, "p90_seconds": minutes * 60});
    let days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
    json!({
        "windows": {"zone": "UTC", "slots": [{"days": days, "from": "00:00", "until": until}]},
        "estimates": {"hop": spread(180), "node": spread(12), "source": []},
    })
}

pub(super) fn with_faults(faults: &[Value]) -> Scenario {
    let fault = |fault: &Value| serde_json::from_value(fault.clone()).unwrap();
    Scenario { world: faults.iter().map(fault).collect(), ..Scenario::default() }
}

/// When each step of this activity was scheduled.
pub(super) fn times_of(cluster: &TestCluster, wanted: &str) -> Vec<Timestamp> {
    let mut history = cluster.history();
    history.retain(
        |it| matches!(&it.event, Event::ActivityScheduled { activity, .. } if activity == wanted),
    );
    history.iter().map(|record| record.at).collect()
}

/// The lines of a completed run's notices that start so.
pub(super) fn notices(cluster: &TestCluster, start: &str) -> Vec<String> {
    let Some(RunEnd::Completed(result)) = cluster.state().unwrap().ended else {
        panic!("{:?}: {}", cluster.ending(), cluster.last_failure());
    };
    let lines = result.to_value()["notices"].take();
    let mut lines: Vec<String> = serde_json::from_value(lines).unwrap();
    lines.retain(|line| line.starts_with(start));
    lines
}

pub(super) fn assert_hosts_are_clean(cluster: &TestCluster) {
    for node in ["master-0", "master-1", "master-2"] {
        let left: Vec<String> = cluster.sim.host_files(node).into_keys().collect();
        assert_eq!(left, [""; 0], "{node}");
    }
}

fn entries(dir: &Path) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(dir).unwrap();
    let mut paths: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    paths.sort();
    paths
}

/// A run, and the directory for its backups.
struct BackedUp {
    cluster: TestCluster,
    dir: TempDir,
}

impl BackedUp {
    fn patch_update(faults: &[Value]) -> Self {
        Self::of(TestCluster::new("cluster-update", small(), with_faults(faults)))
    }

    fn of(cluster: TestCluster) -> Self {
        let dir = tempfile::tempdir().unwrap();
        Self { cluster, dir }
    }

    fn input(&self, mut settings: Value) -> Value {
        settings["etcd_backup"]["dir"] = json!(self.dir.path());
        json!({"wanted": "newest", "pause_days": 14, "terms": settings})
    }

    async fn start(&self, settings: Value) {
        let input = self.input(settings);
        self.cluster.run(&input, &gates()).await;
    }

    /// Checks everything that a backup leaves, and returns the result's lines about the backups.
    fn verified(&self) -> Vec<String> {
        let lines = notices(&self.cluster, "etcd backup");
        let kept = entries(self.dir.path());
        assert_eq!(kept.len(), lines.len(), "{kept:?}");
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        for (dir, line) in kept.iter().zip(&lines) {
            let files = entries(dir);
            let snapshot = EtcdFile::examine(&files[1]).unwrap();
            assert!(line.contains(&snapshot.sha256) && line.contains(dir.to_str().unwrap()));
            assert_eq!(mode(dir), 0o700);
            assert_eq!(files.iter().map(|it| mode(it)).collect::<Vec<_>>(), [0o600; 3]);
            let mut check = std::process::Command::new("sha256sum");
            check.current_dir(dir).args(["--status", "-c", "SHA256SUMS"]);
            assert!(check.status().unwrap().success());
        }
        self.assert_no_trace();
        lines
    }

    fn assert_no_trace(&self) {
        assert_hosts_are_clean(&self.cluster);
        let held = self.cluster.state().unwrap().held;
        assert!(held.keys().all(|key| !key.starts_with("etcd-backup")));
        let recorded = format!("{:?}{:?}", self.cluster.history(), self.cluster.progress_log());
        assert!(!recorded.contains(BACKUP_SECRET));
    }
}

/// upstream: backup-script
#[test]
fn each_release_of_an_eus_update_is_backed_up_in_the_window_of_its_hop() {
    on_paused_time(async {
        let run = BackedUp::of(TestCluster::new("eus-update", small(), Scenario::default()));
        let settings = &run.input(nights("04:00"))["terms"];
        let input =
            json!({"channel": "eus-4.18", "target": "4.18", "pause_days": 14, "terms": settings});
        let plan = run.cluster.plan(&input).await.unwrap();
        assert!(plan.warnings.iter().all(|line| !line.contains("backup")), "{:?}", plan.warnings);
        assert_eq!(entries(run.dir.path()).len(), 0);
        run.cluster.run(&input, &gates()).await;
        let lines = run.verified();
        assert_eq!(lines.len(), 3);
        for (line, minor) in lines.iter().zip(["4.16.", "4.17.", "4.18."]) {
            assert!(line.starts_with(&format!("etcd backup of {minor}")), "{line}");
            assert!(line.contains(" at revision ") && line.contains(" from master-0: "));
        }
        let backups = times_of(&run.cluster, "start-etcd-backup");
        let checks = times_of(&run.cluster, "check-health");
        for (backup, hop) in backups.iter().zip(times_of(&run.cluster, "request-update")) {
            assert!(backup.to_datetime().hour() == 0 && hop.since(*backup).as_secs() < 900);
            assert!(checks.iter().any(|check| (*backup..=hop).contains(check)));
        }
        // The backup must not stay the headline of its hop.
        let mut headlines = run.cluster.headlines();
        headlines.retain(|it| it.contains("etcd") || it.starts_with("control plane to"));
        let hops = ["control plane to 4.17", "control plane to 4.18"];
        assert!(headlines.windows(2).any(|it| it == hops), "{headlines:?}");
    });
}

/// Catches: the backup is not counted, and makes the hop late in every window.
#[test]
fn a_window_must_have_room_for_the_backup_too() {
    on_paused_time(async {
        let run = BackedUp::patch_update(&[]);
        let mut input = run.input(nights("03:20"));
        let blockers = run.cluster.blockers(&input).await.unwrap();
        assert_eq!(blockers.len(), 1, "{blockers:?}");
        input["terms"]["etcd_backup"] = Value::Null;
        assert_eq!(run.cluster.blockers(&input).await.unwrap(), [""; 0]);
    });
}

#[test]
fn a_hop_gets_a_new_backup_in_another_window_but_not_for_another_check() {
    for (minutes, expected) in [(20, 2), (180, 3)] {
        on_paused_time(async {
            let run = BackedUp::patch_update(&[]);
            let BackedUp { cluster, .. } = &run;
            let send = async |what| {
                cluster.send_with_reason(what, "a test").await.unwrap().unwrap();
            };
            let pause = async {
                until(&cluster.sim, || times_of(cluster, "check-health").len() == 2).await;
                send(Action::Pause).await;
            };
            tokio::join!(run.start(nights("05:00")), pause);
            cluster.sim.clock().sleep(Duration::from_secs(minutes * 60)).await;
            send(Action::Unpause).await;
            cluster.resume(None).await.unwrap();
            let hop = times_of(cluster, "request-update").pop().unwrap();
            let checks = times_of(cluster, "check-health");
            assert_eq!(checks.iter().filter(|check| **check <= hop).count(), 3);
            assert_eq!(run.verified().len(), expected, "after {minutes} min");
        });
    }
}

/// Catches: each night's backup makes the hop miss that night's window.
#[test]
fn slow_backups_do_not_postpone_a_hop_for_ever() {
    for is_weekly in [false, true] {
        on_paused_time(async {
            let run = BackedUp::patch_update(&[]);
            let BackedUp { cluster, .. } = &run;
            let mut settings = nights("04:00");
            if is_weekly {
                settings["windows"]["slots"][0]["days"] = json!(["tue"]);
            }
            // Each copy takes 90 minutes.
            let clock = cluster.sim.clock().clone();
            let slow = on_activity(CopyEtcdBackup::NAME.as_str(), move || {
                clock.jump(90 * 60 * 1000);
                Before::Proceed
            });
            let input = run.input(settings);
            cluster.run_with(&input, &gates(), slow).await;
            if is_weekly {
                assert_eq!(times_of(cluster, "request-update"), []);
                cluster.approve("old-etcd-backup-hop-1").await.unwrap();
            }
            assert_eq!(run.verified().len(), 2 + usize::from(is_weekly));
        });
    }
}

fn fails(how: &str, times: Option<u32>) -> Value {
    json!({"kind": "backup-fails", "how": how, "times": times, "node": "master/0"})
}

/// Runs over ssh, and in place of the gate.
///
/// upstream: backup-room
#[test]
fn a_bad_backup_is_taken_again_elsewhere_and_a_bad_copy_is_made_again() {
    for (how, times, node) in [
        ("corrupt", None, "master-1"),
        ("pod-missing", None, "master-1"),
        ("script-fails", None, "master-1"),
        ("disk-full", None, "master-1"),
        ("read-breaks-off", Some(2), "master-0"),
        ("read-damaged", Some(2), "master-0"),
    ] {
        on_paused_time(async {
            let scenario = with_faults(&[fails(how, times)]);
            let run = BackedUp::of(TestCluster::new("sdn-to-ovn", to_ovn().shape, scenario));
            let settings = json!({"dir": run.dir.path(), "access": {"ssh": {"user": "core"}}});
            let input = json!({"etcd_backup": settings});
            run.cluster.run(&input, &[]).await;
            let gate = "prepare-nodes".to_owned();
            assert_eq!(run.cluster.ending(), RunOutcome::AtGates(vec![gate.clone()]), "{how}");
            run.assert_no_trace();
            let [kept] = &entries(run.dir.path())[..] else {
                panic!("{how}: not one backup");
            };
            let snapshot = EtcdFile::examine(&entries(kept)[1]).unwrap();
            run.cluster.send(Action::Reject { gate }).unwrap().unwrap();
            run.cluster.resume(None).await.unwrap();
            let ending = format!("{:?}", run.cluster.ending());
            let place = format!("from {node}: {}", kept.display());
            assert!(
                ending.contains(&place) && ending.contains(&snapshot.sha256),
                "{how}: {ending}"
            );
        });
    }
}

#[test]
fn no_hop_starts_without_its_backup() {
    on_paused_time(async {
        let run = BackedUp::patch_update(&[
            json!({"kind": "backup-fails", "how": "corrupt", "times": 3}),
        ]);
        run.start(json!({})).await;
        let gate = "retry-etcd-backup-before-hop-1";
        run.cluster.assert_at_gate(gate);
        assert!(run.cluster.gate_text(gate).contains("does not match the checksum"));
        assert_eq!(times_of(&run.cluster, "request-update"), []);
        assert_eq!(entries(run.dir.path()).len(), 0);
        run.assert_no_trace();
        run.cluster.approve(gate).await.unwrap();
        assert_eq!(run.verified().len(), 2);
    });
}

#[test]
fn the_script_is_not_started_while_an_operator_progresses() {
    on_paused_time(async {
        let BackedUp { cluster, .. } = BackedUp::patch_update(&[]);
        let set = |status: &str| {
            let operators = &windlass_sim::store::resources::CLUSTEROPERATORS;
            let conditions = json!([{"type": "Progressing", "status": status}]);
            let change = |operator: &mut Value| operator["status"]["conditions"] = conditions;
            cluster.sim.store().modify(operators, None, "kube-scheduler", change).unwrap();
        };
        set("True");
        let found = cluster.run_alone(find_host(), drop);
        tokio::pin!(found);
        assert!(tokio::time::timeout(Duration::from_secs(10), &mut found).await.is_err());
        set("False");
        assert_eq!(found.await.unwrap().node().as_str(), "master-0");
    });
}

fn find_host() -> FindBackupHost {
    FindBackupHost { access: HostAccess::Daemon, failed: Vec::new() }
}

#[test]
fn a_killed_copy_is_continued_from_its_last_whole_block() {
    on_paused_time(async {
        let shape = ClusterShape { etcd_bytes: Some(33 << 20), ..small() };
        let BackedUp { cluster, dir } =
            BackedUp::of(TestCluster::new("eus-update", shape, Scenario::calm()));
        let host = cluster.run_alone(find_host(), drop).await.unwrap();
        let start = StartEtcdBackup { host: host.clone(), occasion: String::new() };
        let attempt = cluster.run_alone(start, drop).await.unwrap();
        let wait = AwaitEtcdBackup { host: host.clone(), attempt };
        let backup = cluster.run_alone(wait, drop).await.unwrap();
        let settings = BackupSettings {
            dir: Some(dir.path().display().to_string()),
            ..BackupSettings::default()
        };
        let copy = CopyEtcdBackup { host, backup, settings };

        let (sender, mut progress) = tokio::sync::watch::channel(String::new());
        tokio::select! {
            biased;
            _ = progress.wait_for(|text| text.starts_with("32.0 MiB of")) => {}
            _ = cluster.run_alone(copy.clone(), move |text| drop(sender.send_replace(text))) => panic!("it ended"),
        }
        let unfinished = &entries(&entries(dir.path())[0])[0];
        let partial = unfinished.join(&copy.backup.snapshot.name);
        let file = std::fs::OpenOptions::new().append(true).open(partial);
        std::io::Write::write_all(&mut file.unwrap(), b"a torn write").unwrap();

        let log = Arc::new(Mutex::new(Vec::new()));
        let lines = log.clone();
        let kept = cluster.run_alone(copy.clone(), move |text| lines.lock().push(text));
        let kept = PathBuf::from(kept.await.unwrap());
        assert_eq!(*log.lock(), ["32.0 MiB of 33.0 MiB copied from master-0"]);
        let snapshot = EtcdFile::examine(&entries(&kept)[1]).unwrap();
        assert_eq!(snapshot.sha256, copy.backup.snapshot.sha256);
    });
}

#[tokio::test(start_paused = true)]
async fn an_upload_gets_a_whole_backup_also_on_another_machine() {
    let run = BackedUp::patch_update(&[]);
    let bucket = tempfile::tempdir().unwrap();
    let tools = tempfile::tempdir().unwrap();
    let program = tools.path().join("upload");
    let script = format!(
        "#!/bin/sh\ncat \"$1\"/*; cd \"$1\" && sha256sum -c SHA256SUMS && cp -r \"$1\" {}\n",
        bucket.path().display()
    );
    write_program(&program, &script).unwrap();
    let input = run.input(json!({"etcd_backup": {"upload": program}}));
    // Another machine takes the run over before each upload, and has none of the files.
    let files = run.dir.path().to_owned();
    let hook = on_activity("upload-etcd-backup", move || {
        std::fs::remove_dir_all(&files).unwrap();
        Before::Proceed
    });
    run.cluster.run_with(&input, &gates(), hook).await;
    let lines = notices(&run.cluster, "etcd backup");
    assert!(lines.iter().all(|line| line.contains(", uploaded with /")));
    assert_eq!((lines.len(), entries(bucket.path()).len()), (2, 2));
    run.assert_no_trace();
}

#[test]
fn a_run_that_could_not_keep_its_backups_changes_nothing() {
    for (settings, expected) in [
        (json!({"dir": "/dev/null/backups"}), "can't be written to /dev/null/backups"),
        (json!({"upload": "no-such-program"}), "has no program \"no-such-program\""),
    ] {
        on_paused_time(async {
            let BackedUp { cluster, .. } = BackedUp::patch_update(&[]);
            let input =
                json!({"wanted": "newest", "pause_days": 14, "terms": {"etcd_backup": settings}});
            assert!(cluster.blockers(&input).await.unwrap()[0].contains(expected));
            cluster.run(&input, &gates()).await;
            assert!(matches!(cluster.ending(), RunOutcome::Failed(why) if why.contains(expected)));
            assert_eq!(cluster.effects(), [""; 0]);
        });
    }
}

/// upstream: backup-first-day
#[tokio::test(start_paused = true)]
async fn a_backup_on_the_first_day_of_a_cluster_gets_a_warning() {
    let cluster = TestCluster::new("eus-update", small(), Scenario::calm());
    let warns = async || {
        let settings = BackupSettings::default();
        let found = cluster.run_alone(FindBackupProblems { settings }, drop).await;
        format!("{:?}", found.unwrap()).contains("less than a day old")
    };
    assert!(!warns().await);
    let install_now = |version: &mut Value| {
        for entry in version["status"]["history"].as_array_mut().unwrap() {
            entry["startedTime"] = json!(cluster.clock().now().to_datetime());
        }
    };
    let store = cluster.sim.store();
    store.modify(&CLUSTERVERSIONS, None, "version", install_now).unwrap();
    assert!(warns().await);
}

#[tokio::test(start_paused = true)]
async fn the_plan_tries_every_host_that_a_backup_over_ssh_may_need() {
    let cluster = TestCluster::new("eus-update", small(), Scenario::calm());
    let fill_disk = |node: &mut Value| {
        let conditions = node["status"]["conditions"].as_array_mut().unwrap();
        conditions.insert(0, json!({"type": "DiskPressure", "status": "True"}));
    };
    let nodes = &windlass_sim::store::resources::NODES;
    let store = cluster.sim.store();
    store.modify(nodes, None, "master-2", fill_disk).unwrap();
    let settings = BackupSettings {
        access: HostAccess::Ssh { user: "core".to_owned() },
        ..BackupSettings::default()
    };
    let found = cluster.run_alone(FindBackupProblems { settings }, drop);
    let found = format!("{:?}", found.await.unwrap());
    assert!(found.contains("could not take the etcd backup: master-2"), "{found}");
}
