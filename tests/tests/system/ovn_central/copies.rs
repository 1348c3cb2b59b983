//! Backups of real databases are taken from a follower and are usable as reported. Skipped with a
//! notice if there are no database servers.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};
use windlass_activities::ovn_central::Database;
use windlass_activities::ovn_central::OvnNamespace;
use windlass_activities::ovn_central::backup::BackUpDatabase;
use windlass_sim::ovn_central::real::RealSettings;
use windlass_tests::ovn_harness::OvnHarness;
use windlass_tests::raft::{real_raft, until};

fn tool(words: &[&str]) -> Result<String> {
    let output = Command::new("ovsdb-tool").args(words).output()?;
    ensure!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// The contents of a new database created from a backup.
fn founded_of(back_up: &BackUpDatabase, copy: &str, folder: &Path) -> Result<String> {
    let file = |name: &str| folder.join(name).to_str().map(str::to_owned).context("a path");
    let member = file("member.db")?;
    let alone = file("alone.db")?;
    let [.., create] = back_up.restore_lines(copy);
    let create = create.replace("NEW-FILE", &member).replace("ADDRESS", "127.0.0.9");
    ensure!(Command::new("sh").args(["-c", &create]).status()?.success(), "{create}");
    tool(&["cluster-to-standalone", &alone, &member])?;
    Ok(std::fs::read_to_string(alone)?)
}

/// Stands in for `kubectl exec -i`: runs the command after `--` with a pipe as its input, and with
/// the pod's directory of sockets replaced by `$SOCKETS`.
const KUBECTL: &str = r#"kubectl() {
  while [ "$1" != -- ]; do shift; done
  shift
  cat | "${@//\/var\/run\/ovn/$SOCKETS}"
}"#;

/// The directory with the sockets of the northbound leader.
fn sockets_of_leader(root: &Path) -> Result<PathBuf> {
    for entry in std::fs::read_dir(root)? {
        let directory = entry?.path();
        let status = Command::new("ovn-appctl")
            .arg("-t")
            .arg(directory.join("ovnnb_db.ctl"))
            .args(["cluster/status", "OVN_Northbound"])
            .output()?;
        if String::from_utf8(status.stdout)?.contains("Role: leader") {
            return Ok(directory);
        }
    }
    bail!("no server in {} leads", root.display())
}

/// Catches: the backup is piped into `ovsdb-client restore`; its path is not quoted.
///
/// upstream: ovsdb-restore-seeks
#[tokio::test]
async fn the_printed_command_restores_a_running_database_through_a_pipe() -> Result<()> {
    let Some(raft) = real_raft(RealSettings::default()) else {
        return Ok(());
    };
    let harness = OvnHarness::begin_real(raft.clone()).await?;
    let sockets = sockets_of_leader(raft.root())?;
    let nbctl = |words: &[&str]| {
        let output = Command::new("ovn-nbctl")
            .arg(format!("--db=unix:{}/ovnnb_db.sock", sockets.display()))
            .args(["--timeout=20", "--no-leader-only"])
            .args(words)
            .output()?;
        ensure!(output.status.success(), "{words:?}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    };
    nbctl(&["ls-add", "precious"])?;
    let back_up = BackUpDatabase {
        database: Database::Northbound,
        folder: "run-1".to_owned(),
        namespace: OvnNamespace::default(),
    };
    // The backup comes from a follower, which learns of the commit a little later.
    let path = harness.files.path().join("ana's backup.db");
    until("a backup with the switch", async || {
        std::fs::copy(harness.attempt(1, &back_up).await?.path, &path)?;
        ensure!(std::fs::read_to_string(&path)?.contains("precious"));
        Ok(())
    })
    .await?;
    nbctl(&["ls-del", "precious"])?;
    assert_eq!(nbctl(&["ls-list"])?, "");

    let [_, restore, ..] = back_up.restore_lines(path.to_str().context("a path")?);
    let restored = Command::new("bash")
        .args(["-c", &format!("{KUBECTL}\n{restore}")])
        .env("SOCKETS", &sockets)
        .output()?;
    ensure!(restored.status.success(), "{restore}: {restored:?}");
    assert!(nbctl(&["ls-list"])?.contains("precious"));
    Ok(())
}

/// Catches: the leader's pod is tried first; the backup omits the schema.
#[tokio::test]
async fn database_is_restored_from_its_backup() -> Result<()> {
    let Some(raft) = real_raft(RealSettings::default()) else {
        return Ok(());
    };
    let harness = OvnHarness::begin_real(raft).await?;
    for node in ["control-plane-0", "control-plane-1", "control-plane-2"] {
        let words =
            ["ovn-nbctl", "--timeout=5", "--no-leader-only", "--may-exist", "ls-add", "kept"];
        let written = harness.kube_ovn().exec(node, &words).await.context("a pod")?;
        ensure!(written.code == 0, "{}", String::from_utf8_lossy(&written.stderr));
    }
    for database in Database::BOTH {
        let back_up = BackUpDatabase {
            database,
            folder: "run-1".to_owned(),
            namespace: OvnNamespace::default(),
        };
        let copy = harness.attempt(1, &back_up).await?;
        assert!(copy.evidence.ends_with(" (follower)"), "{}", copy.evidence);
        assert_eq!(tool(&["db-name", &copy.path])?, database.schema());
        let folder = tempfile::tempdir()?;
        let founded = founded_of(&back_up, &copy.path, folder.path())?;
        assert_eq!(founded.contains("\"kept\""), database == Database::Northbound);
    }
    Ok(())
}
