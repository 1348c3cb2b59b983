//! The vendor's backup script on the control-plane hosts.

use std::process::Command;

use ring::digest::{SHA256, digest};
use windlass_sim::containers::Output;
use windlass_sim::store::resources::CLUSTEROPERATORS;
use windlass_sim::{BACKUP_SECRET, Sim};

use crate::support::{
    advance_minutes, condition_status, get, node, prepare, request_update, small, start, until,
    with_hazard,
};

const HOST: &str = "master-0";

fn run_words(sim: &Sim, words: &[&str]) -> Output {
    let node = node(sim, HOST);
    let address = node["status"]["addresses"][0]["address"].as_str();
    let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
    let hosts = sim.service().containers().expect("there are hosts");
    let output = hosts.on_host(address.expect("an address"), &words);
    output.expect("the host is up")
}

fn run(sim: &Sim, line: &str) -> Output {
    run_words(sim, &line.split(' ').collect::<Vec<_>>())
}

fn text(sim: &Sim, line: &str) -> String {
    String::from_utf8(run(sim, line).stdout).expect("text")
}

fn begin(sim: &Sim) {
    run(sim, "rm -rf /b");
    run(sim, "mkdir -p -m 700 /b");
    let line = "/usr/local/bin/cluster-backup.sh /b >/b/log 2>&1; echo $? >/b/exit";
    let started = run_words(sim, &["systemd-run", "--unit=b-1", "sh", "-c", line]);
    assert_eq!(started.code, 0);
}

/// Takes a backup into `/b`; returns the script's exit code.
async fn take(sim: &Sim) -> String {
    begin(sim);
    advance_minutes(sim, 1).await;
    text(sim, "cat /b/exit").trim().to_owned()
}

/// The path and content of the file whose name starts like this.
fn file(sim: &Sim, start: &str) -> Option<(String, Vec<u8>)> {
    let mut all = sim.host_files(HOST).into_iter();
    all.find(|(path, _)| path.starts_with(&format!("/b/{start}")))
}

fn is_intact(sim: &Sim) -> bool {
    let (_, snapshot) = file(sim, "snapshot_").expect("a snapshot");
    let (database, trailer) = snapshot.split_at(snapshot.len() - 32);
    database.len() % 512 == 0 && digest(&SHA256, database).as_ref() == trailer
}

#[tokio::test(start_paused = true)]
async fn the_script_writes_a_snapshot_and_an_archive_that_tar_reads() {
    let sim = start(small(), vec![]);
    assert_eq!(take(&sim).await, "0");
    assert_eq!(
        text(&sim, "ls -1 /b"),
        "exit\nlog\nsnapshot_2026-03-02_060000.db\nstatic_kuberesources_2026-03-02_060000.tar.gz\n"
    );
    assert!(is_intact(&sim));
    let (path, snapshot) = file(&sim, "snapshot_").expect("a snapshot");
    assert!(String::from_utf8_lossy(&snapshot).contains(BACKUP_SECRET));
    let part = |skip| run(&sim, &format!("dd if={path} bs=4096 skip={skip} count=10")).stdout;
    assert_eq!([part(0), part(10), part(20)].concat(), snapshot);
    let (path, archive) = file(&sim, "static_").expect("an archive");
    let copy = tempfile::NamedTempFile::new().expect("a file");
    std::fs::write(&copy, archive).expect("a writable file");
    let real = |program: &str, options: &[&str]| {
        let output = Command::new(program).args(options).arg(copy.path()).output();
        let output = output.expect("the program is installed");
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    };
    let listed = real("tar", &["-tzf"]);
    assert!(listed.contains("static-pod-resources/etcd-pod-9/\n"));
    assert_eq!(text(&sim, &format!("tar -tzf {path}")), listed);
    assert!(real("tar", &["-xzOf"]).contains(BACKUP_SECRET));
    assert_eq!(text(&sim, &format!("sha256sum {path}"))[..66], real("sha256sum", &[])[..66]);
    run(&sim, "rm -rf /b");
    assert!(sim.host_files(HOST).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_script_that_is_stopped_leaves_no_marker() {
    let sim = start(small(), vec![]);
    let state = || text(&sim, "systemctl show --property=ActiveState --value b-1");
    begin(&sim);
    assert_eq!(state(), "active\n");
    run(&sim, "systemctl stop b-*");
    assert_eq!(state(), "inactive\n");
    advance_minutes(&sim, 1).await;
    assert_eq!(run(&sim, "cat /b/exit").code, 1);
}

#[tokio::test(start_paused = true)]
async fn the_script_refuses_while_a_static_pod_rolls_out() {
    let sim = start(small(), vec![]);
    prepare(&sim).await;
    request_update(&sim, "4.17.11").await;
    let etcd = |sim: &Sim| get(sim, &CLUSTEROPERATORS, None, "etcd");
    let is_rolling = |sim: &Sim| condition_status(&etcd(sim), "Progressing") == "True";
    until(&sim, 120, "etcd's rollout", is_rolling).await;
    assert_eq!(take(&sim).await, "1");
    assert!(text(&sim, "cat /b/log").contains("operator is progressing"));
    assert_eq!(text(&sim, "ls -1 /b"), "exit\nlog\n");
}

#[tokio::test(start_paused = true)]
async fn hazards_corrupt_a_snapshot_fill_the_disk_and_break_reads() {
    let [corrupt, full, breaking] = [67, 68, 69].map(|number| with_hazard(small(), number));
    advance_minutes(&full, 1).await;
    for expected in [false, true] {
        assert_eq!(take(&corrupt).await, "0");
        assert_eq!(is_intact(&corrupt), expected);
    }
    assert_eq!(text(&full, "df -B1 --output=avail /var/lib"), "Avail\n4096\n");
    assert_ne!(take(&full).await, "0");
    assert_eq!(file(&full, "snapshot_"), None);
    take(&breaking).await;
    let (path, snapshot) = file(&breaking, "snapshot_").expect("a snapshot");
    for is_complete in [false, false, true] {
        let read = run(&breaking, &format!("dd if={path} bs=1048576 count=1"));
        assert_eq!([read.code == 0, read.stdout == snapshot], [is_complete; 2]);
    }
}
