//! Backups of real databases are taken from a follower and are usable as reported. Skipped with a
//! notice if there are no database servers.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use windlass_activities::ovn_central::Database;
use windlass_activities::ovn_central::OvnNamespace;
use windlass_activities::ovn_central::backup::BackUpDatabase;
use windlass_sim::ovn_central::real::RealSettings;
use windlass_tests::ovn_harness::OvnHarness;
use windlass_tests::raft::real_raft;

fn tool(words: &[&str]) -> Result<String> {
    let output = Command::new("ovsdb-tool").args(words).output()?;
    ensure!(
        output.status.success(),
        "{words:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?.trim().to_owned())
}

/// The contents of a new database created from a backup.
fn founded_of(copy: &str, folder: &Path) -> Result<String> {
    let file = |name: &str| {
        folder
            .join(name)
            .to_str()
            .map(str::to_owned)
            .context("a path")
    };
    let member = file("member.db")?;
    let alone = file("alone.db")?;
    tool(&["create-cluster", &member, copy, "tcp:[127.0.0.9]:6643"])?;
    tool(&["cluster-to-standalone", &alone, &member])?;
    Ok(std::fs::read_to_string(alone)?)
}

/// Catches: the leader's pod is tried first; the backup omits the schema.
#[tokio::test]
async fn database_is_restored_from_its_backup() -> Result<()> {
    let Some(raft) = real_raft(RealSettings::default()) else {
        return Ok(());
    };
    let harness = OvnHarness::begin_real(raft).await?;
    for node in ["control-plane-0", "control-plane-1", "control-plane-2"] {
        let words = [
            "ovn-nbctl",
            "--timeout=5",
            "--no-leader-only",
            "--may-exist",
            "ls-add",
            "kept",
        ];
        let written = harness
            .kube_ovn()
            .exec(node, &words)
            .await
            .context("a pod")?;
        ensure!(
            written.code == 0,
            "{}",
            String::from_utf8_lossy(&written.stderr)
        );
    }
    for database in Database::BOTH {
        let back_up = BackUpDatabase {
            database,
            folder: "run-1".to_owned(),
            namespace: OvnNamespace::default(),
        };
        let copy = harness.attempt(1, &back_up).await?;
        assert!(copy.evidence.contains(" (follower); "), "{}", copy.evidence);
        assert_eq!(tool(&["db-name", &copy.path])?, database.schema());
        let folder = tempfile::tempdir()?;
        let founded = founded_of(&copy.path, folder.path())?;
        assert_eq!(
            founded.contains("\"kept\""),
            database == Database::Northbound
        );
    }
    Ok(())
}
