//! A snapshot of a hosted cluster's etcd, as a step of other workflows.

use windlass_activities::hosted::etcd::{
    EtcdSnapshot, RemoveEtcdScratch, SaveEtcdSnapshot, scratch_file,
};
use windlass_activities::text::recorded::revert_with_caveat;
use windlass_engine::WorkflowResult;

use super::steps::HostedRun;
use crate::activities::{Activities, cards};
use crate::run::{Change, Rank};

pub(super) const SNAPSHOT_ACTIVITIES: &[Activities] = &[Activities::Always(cards! {
    hosted::etcd::{RemoveEtcdScratch, SaveEtcdSnapshot},
})];

/// Saves a snapshot beside the journal, and deletes its temporary file on every ending.
pub(super) async fn take_snapshot(run: &HostedRun) -> WorkflowResult<EtcdSnapshot> {
    let cluster = &run.cluster;
    run.status("taking a snapshot of etcd");
    let key = format!("etcd-scratch/{cluster}");
    let text = revert_with_caveat(
        format!("an etcd pod of {cluster} holds a temporary snapshot"),
        "delete it",
        "for each pod",
        format!("{} exec POD -c etcd -- rm -f {}", cluster.oc(), scratch_file()),
    );
    let cluster = || cluster.clone();
    let remove = RemoveEtcdScratch { cluster: cluster() };
    run.change_undone_by(Change::new(&key, text, Rank::Scratch), remove.clone())?;
    let save = SaveEtcdSnapshot { cluster: cluster() };
    let snapshot = run.step(save).or_ask("snapshot").await?;
    let unreached = run.step(remove).await?;
    if unreached.contains(&snapshot.member) {
        run.leave(Rank::Scratch);
    }
    run.settle(&key);
    Ok(snapshot)
}
