//! A retry, a cancel, an adoption and their reverts, with the roles of a plain run.

use anyhow::{Result, ensure};
use windlass_sim::ClusterShape;
use windlass_sim::scenario::{When, WorldFault};
use windlass_sim::shape::NetworkPlugin;

use crate::audit::{AuditEvent, WINDLASS};
use crate::fixture::{RealCluster, small_cluster};

async fn expect(cluster: &RealCluster, words: &str, code: i32, text: &str) -> Result<()> {
    let printed = cluster.windlass(words).await?;
    let has_text = printed.stdout.contains(text) || printed.stderr.contains(text);
    ensure!(printed.code == Some(code) && has_text, "{words}: {printed:?}");
    Ok(())
}

async fn has_paused_health_checks(cluster: &RealCluster) -> Result<bool> {
    let all = cluster.admin.get("/apis/machine.openshift.io/v1beta1/machinehealthchecks").await?;
    Ok(all.to_string().contains("\"cluster.x-k8s.io/paused\""))
}

#[tokio::test]
async fn a_migration_is_retried_cancelled_and_adopted() -> Result<()> {
    let shape = ClusterShape { network: NetworkPlugin::Sdn, ..small_cluster() };
    let Some(cluster) = RealCluster::start(shape, "sdn-to-ovn").await? else {
        return Ok(());
    };
    let when = When::default();
    cluster.sim.disturb(WorldFault::MigrationTakenBack { when });
    let started = cluster.windlass("start sdn-to-ovn --yes").await?;
    ensure!(started.code == Some(3), "{started:?}");
    // The rollout takes about ten minutes. After a longer wait, the run looks at the cluster first.
    if started.stderr.contains("is held") {
        expect(&cluster, "status", 0, "no longer requested").await?;
        expect(&cluster, "unpause latest", 0, "").await?;
    }
    expect(&cluster, "resume", 3, "retry-prepared").await?;
    expect(&cluster, "approve retry-prepared", 0, "").await?;

    let is_retry =
        |it: &AuditEvent| it.is_by(WINDLASS) && it.object_ref.name == "openshift-ovn-kubernetes";
    // `status` reads that namespace too.
    let before = cluster.audited(is_retry).len();
    let mut worker = cluster.worker("resume");
    cluster.as_soon_as("the retry", async || Ok(cluster.audited(is_retry).len() > before)).await?;
    // The exit code says whether the control plane was rolling at that moment.
    let cancelled = cluster.windlass("cancel latest --reason test").await?;
    let code = if cancelled.stderr.contains("can't be stopped") { 3 } else { 0 };
    ensure!(cancelled.code == Some(code), "{cancelled:?}");
    cluster.until("the end of the run", async || Ok(worker.has_ended())).await?;
    assert!(has_paused_health_checks(&cluster).await?);

    expect(&cluster, "adopt-procedure sdn-to-ovn --yes", 0, "").await?;
    assert!(!has_paused_health_checks(&cluster).await?);
    assert!(!cluster.exists("/api/v1/namespaces/openshift-sdn").await?);
    cluster.finish_with_repeats().await
}
