//! The manual's commands for a service account's login, with the real `oc`.

use anyhow::{Context as _, Result, ensure};
use tokio::process::Command;
use windlass_tests::command::isolated;
use windlass_tests::windlass;

use crate::fixture::{RealCluster, small_cluster};
use crate::person::has_programs;

const PAGE: &str = include_str!("../../../docs/teams/connect.md");

fn block_with(command: &str) -> Result<&'static str> {
    let mut blocks = PAGE.split("```").skip(1).step_by(2);
    blocks.find(|block| block.contains(command)).context("the manual has it")
}

/// Runs commands as an administrator. Returns whether they succeed, and what they print.
async fn shell(cluster: &RealCluster, commands: &str) -> Result<(bool, String)> {
    let script = format!("exec 2>&1; windlass() {{ \"$PROGRAM\" \"$@\"; }}\n{commands}");
    let output = Command::from(isolated("bash", &cluster.path("")))
        .args(["-eo", "pipefail", "-c", &script])
        .current_dir(cluster.path(""))
        .env("PATH", std::env::var_os("PATH").unwrap_or_default())
        .env("PROGRAM", windlass())
        .env("KUBECONFIG", cluster.admin_kubeconfig()?)
        .output();
    let output = output.await?;
    Ok((output.status.success(), String::from_utf8(output.stdout)?))
}

#[tokio::test]
async fn the_manuals_login_lasts_for_an_update_until_it_is_revoked() -> Result<()> {
    if !has_programs()? {
        return Ok(());
    }
    let Some(cluster) = RealCluster::start(small_cluster(), "watch").await? else {
        return Ok(());
    };
    let printed_by = async |commands: &str| {
        let (has_succeeded, printed) = shell(&cluster, commands).await?;
        ensure!(has_succeeded, "{commands}\n{printed}");
        Ok(printed)
    };
    let plan = "windlass --kubeconfig runner.kubeconfig plan eus-update --to 4.18";
    printed_by(block_with("create serviceaccount")?).await?;
    let log_in = block_with("create token")?;
    for (duration, warns) in [("10m", true), ("720h", false)] {
        printed_by(&log_in.replace("720h", duration)).await?;
        let planned = printed_by(plan).await?;
        assert_eq!(planned.contains("it ends at"), warns, "{planned}");
    }
    let own = std::fs::read_to_string(cluster.path("runner.kubeconfig"))?;
    assert_eq!(own.matches("\"token\"").count(), 1, "it has another login");

    printed_by(block_with("delete serviceaccount")?).await?;
    let is_refused = async || {
        let read = "oc --kubeconfig runner.kubeconfig get --raw /api";
        Ok(shell(&cluster, read).await?.1.contains("must be logged in"))
    };
    cluster.until("the end of the login", is_refused).await?;
    cluster.finish().await
}
