//! What the command transfers from a cluster with objects of real weight.

use anyhow::Result;
use windlass_tests::heavy::HeavyCluster;
use windlass_tests::served::Served;

/// upstream: api-server-gzip
#[test]
fn a_plan_reads_compressed_lists_without_copied_csvs_and_names_a_retry() -> Result<()> {
    let cluster = HeavyCluster::start(Served::new(), 6, 20)?;
    cluster.link().breaks_once = true;
    let plan = cluster.served.run(&["plan", "eus-update", "--to", "4.18"]);
    let stderr = String::from_utf8_lossy(&plan.stderr);
    assert!(plan.status.success(), "{stderr}");
    let retry = "retrying after: list pods: the connection was lost";
    assert_eq!(stderr.matches(retry).count(), 1, "{stderr}");

    let take = |kind: &str| {
        let mut responses = std::mem::take(&mut cluster.link().responses);
        let taken: Vec<_> = responses.extract_if(.., |it| it.uri.contains(kind)).collect();
        cluster.link().responses = responses;
        assert!(!taken.is_empty(), "{kind}");
        taken
    };
    for csvs in take("/clusterserviceversions?") {
        assert!(csvs.uri.contains("%21olm.copiedFrom"), "{}", csvs.uri);
    }
    for pods in take("/api/v1/pods?") {
        assert!(pods.sent_bytes < pods.plain_bytes, "{}", pods.uri);
    }

    let path = cluster.served.path("kubeconfig");
    let opted_out = r#""disable-compression":true,"server""#;
    std::fs::write(&path, std::fs::read_to_string(&path)?.replace(r#""server""#, opted_out))?;
    cluster.served.succeed(&["preflight", "eus-update", "--to", "4.18"]);
    for pods in take("/api/v1/pods?") {
        assert_eq!(pods.sent_bytes, pods.plain_bytes);
    }
    Ok(())
}

/// A snapshot reads outside of any step, as an adoption does.
#[test]
fn a_command_repeats_a_read_that_has_lost_its_connection() -> Result<()> {
    let cluster = HeavyCluster::start(Served::new(), 6, 2)?;
    cluster.link().breaks_once = true;
    let snapshot = cluster.served.run(&["snapshot"]);
    let stderr = String::from_utf8_lossy(&snapshot.stderr);
    assert!(snapshot.status.success(), "{stderr}");
    let retry = "retrying after: list pods: the connection was lost";
    assert_eq!(stderr.matches(retry).count(), 1, "{stderr}");
    Ok(())
}
