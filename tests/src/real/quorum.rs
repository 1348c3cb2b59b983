//! Polls the servers throughout a run to check that each database has quorum.

use std::time::Duration;

use futures::future::join_all;
use windlass_activities::ovn_central::RaftStatus;
use windlass_sim::ovn_central::{Database, KubeOvn};

const NODES: [&str; 4] = ["control-plane-0", "control-plane-1", "control-plane-2", super::JOINING];

/// Runs `doing`, and also returns each sample in which a database lacked quorum. Samples alternate
/// between databases, so two intervals must be shorter than a pod restart.
pub async fn watch_quorum<T>(
    kube_ovn: &KubeOvn,
    interval: Duration,
    doing: impl Future<Output = T>,
) -> (T, Vec<String>) {
    let mut lapses = Vec::new();
    let watch = async {
        for database in Database::BOTH.into_iter().cycle() {
            lapses.extend(lapse(kube_ovn, database).await);
            tokio::time::sleep(interval).await;
        }
    };
    let done = tokio::select! {
        done = doing => done,
        () = watch => unreachable!("the cycle has no end"),
    };
    (done, lapses)
}

async fn lapse(kube_ovn: &KubeOvn, database: Database) -> Option<String> {
    let texts = join_all(NODES.map(|node| kube_ovn.status(node, database))).await;
    let answers: Vec<RaftStatus> =
        texts.iter().flatten().filter_map(|text| RaftStatus::parse(text).ok()).collect();
    let voters = answers
        .iter()
        .max_by_key(|status| status.log.1)
        .map_or_default(|newest| newest.servers.as_slice());
    let up = voters
        .iter()
        .filter(|voter| answers.iter().any(|status| status.address == voter.address))
        .count();
    (up <= voters.len() / 2)
        .then(|| format!("{database:?}: {up} of {} voters are up", voters.len()))
}
