//! `--etcd-backup` and `--prepull` on the command line.

use std::path::Path;

use windlass_sim::BACKUP_SECRET;

use crate::borders::expect;
use crate::support::CliHarness;

/// The names of the files below `path` that hold content of a backup.
fn holders(path: &Path) -> Vec<String> {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries.flat_map(|entry| holders(&entry.unwrap().path())).collect();
    }
    let text = String::from_utf8_lossy(&std::fs::read(path).unwrap_or_default()).into_owned();
    let name = path.file_name().unwrap().to_string_lossy().into_owned();
    Vec::from_iter(text.contains(BACKUP_SECRET).then_some(name))
}

#[test]
fn a_rehearsal_uploads_nothing_and_only_its_copies_hold_the_backups() {
    let cli = CliHarness::new();
    let [dir, export] = ["backups", "export"].map(|name| cli.path(name).display().to_string());
    let line = "rehearse -v cluster-update --version 4.20.8 --nodes 3+2 --prepull \
         --etcd-backup-upload false --etcd-backup";
    let rehearsal = cli.windlass(&line.split(' ').chain([dir.as_str()]).collect::<Vec<_>>());
    for text in
        ["back up etcd on a control-plane host, at the end", "wait until the nodes have the images"]
    {
        assert!(rehearsal.code == 0 && rehearsal.out.contains(text), "{}", rehearsal.transcript());
    }
    assert!(!Path::new(&dir).exists());
    let runs: serde_json::Value =
        serde_json::from_str(&cli.windlass(&["list", "-o", "json"]).out).unwrap();
    let run = runs[0]["run"].as_str().unwrap();
    expect(&cli.windlass(&["status", run]), 0, "etcd backup of 4.20.8 at revision");
    let exported = cli.windlass(&["export", run, &export, "--no-redact"]);
    assert_eq!(exported.code, 0, "{}", exported.transcript());
    let holders = holders(&cli.path(""));
    let is_copy = |name: &String| name.starts_with("snapshot_") || name.starts_with("static_");
    assert!(holders.len() == 4 && holders.iter().all(is_copy), "{holders:?}");
}

#[test]
fn options_that_would_lose_a_backup_are_refused() {
    let cli = CliHarness::new();
    for (option, text) in [
        ("--etcd-backup=/dev/null/x", "/dev/null: it is not a directory"),
        ("--etcd-backup-upload=cp -r", "has no program \"cp -r\""),
        ("--etcd-backup-ssh=core", "does not say where the backups go"),
    ] {
        for workflow in ["eus-update", "sdn-to-ovn"] {
            expect(&cli.windlass(&["rehearse", workflow, option]), 2, text);
        }
    }
}
