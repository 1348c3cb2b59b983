//! Steps that the etcd workflows share.

use windlass_activities::hosted::HostedRef;
use windlass_activities::hosted::etcd::{
    AwaitEtcdHealthy, AwaitEtcdRepair, EtcdStatus, OperatorRepair,
};
use windlass_engine::WorkflowResult;

use super::steps::HostedRun;
use crate::activities::{Activities, cards};
use crate::run::Run;

pub(super) const ACTIVITIES: &[Activities] =
    &[Activities::Always(cards! { hosted::etcd::{AwaitEtcdRepair, AwaitEtcdHealthy} })];

pub(super) async fn await_repair(run: &HostedRun) -> WorkflowResult<String> {
    let cluster = run.target();
    let wait = AwaitEtcdRepair { cluster };
    run.step(wait).or_ask("etcd-repair").await
}

pub(super) async fn await_healthy(run: &Run, wait: AwaitEtcdHealthy) -> WorkflowResult<String> {
    let step = run.step(wait).fail_when_exhausted();
    step.or_ask("etcd-whole").await
}

pub(super) fn local_copy_task(path: &str) -> String {
    format!("a copy of etcd, with all Secrets, is at {path}; delete it when it is no longer needed")
}

/// Older operators never delete a failed Job, and start no repair while it exists.
pub(super) fn failed_repair_task(cluster: &HostedRef, before: &EtcdStatus) -> Option<String> {
    (before.repair == OperatorRepair::Failed).then(|| {
        format!(
            "the operator repairs no member while its failed Job exists; as an administrator: \
             `{} delete job etcd-recovery --ignore-not-found`",
            cluster.oc()
        )
    })
}
