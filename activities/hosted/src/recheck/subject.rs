//! The subject of every hosted run's rechecks.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::check::AcceptedFindings;
use windlass_common::condition::health::NextStep;
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};
use windlass_openshift::preflight::RunActivities;
use windlass_openshift::recheck::{Recheck, RecheckFindings, RecheckSubject};

use super::plane::PlaneRecheck;
use super::rollout;
use super::steps::{HostedWork, RolloutStep};
use crate::rbac::GET_HOSTED;
use crate::target::HostedRef;

pub type FindHostedObstacles = Recheck<HostedChecks>;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct HostedChecks {
    pub cluster: HostedRef,
    pub work: HostedWork,
}

impl RecheckSubject for HostedChecks {
    const ACTIVITY: &'static str = "find-hosted-obstacles";

    fn steps(&self) -> Vec<String> {
        self.work.steps()
    }

    /// The shared watches show only the management cluster.
    fn watched_step(&self) -> Option<NextStep> {
        None
    }

    fn is_point_of_no_return(&self) -> bool {
        let HostedWork::Rollout(rollout) = &self.work else {
            return false;
        };
        rollout.steps.first().is_some_and(|step| {
            matches!(step.kind, RolloutStep::Hop(_) | RolloutStep::PoolDeletion { .. })
        })
    }

    fn is_repair(&self) -> bool {
        match &self.work {
            HostedWork::Restart
            | HostedWork::EtcdReplace { .. }
            | HostedWork::EtcdRestore { .. }
            | HostedWork::Restore { .. } => true,
            HostedWork::Rollout(rollout) => rollout.steps.first().is_some_and(|step| {
                // A dead machine of a pool that is replaced is not cured by draining the others.
                let is_replacement = matches!(
                    step.kind,
                    RolloutStep::Drain { .. } | RolloutStep::PoolDeletion { .. }
                );
                !(is_replacement || step.excused.is_empty())
                    || !rollout.repaired_pools(step).is_empty()
            }),
            HostedWork::Backup | HostedWork::Move { .. } | HostedWork::SourceRemoval { .. } => {
                false
            }
        }
    }

    /// It reads what the start of its run has read, and the cards of those steps grant that. To
    /// list it here would give every hosted workflow the rights of all others.
    fn permissions() -> Vec<Permission> {
        vec![GET_HOSTED]
    }

    async fn find(
        &self,
        cx: &ActivityContext<Cluster>,
        accepted: &AcceptedFindings,
        _: &RunActivities,
    ) -> Result<RecheckFindings, ActivityError> {
        let cluster = &self.cluster;
        let step = self.steps().into_iter().next().unwrap_or_default();
        let plane = PlaneRecheck::new(cx, cluster, &step);
        match &self.work {
            HostedWork::Rollout(checks) => {
                Box::pin(rollout::find(cx, cluster, checks, accepted)).await
            }
            HostedWork::Backup => Box::pin(plane.before_backup()).await,
            HostedWork::Restart => Box::pin(plane.before_restart()).await,
            HostedWork::Move { to_context } => Box::pin(plane.before_move(to_context)).await,
            HostedWork::SourceRemoval { target } => Box::pin(plane.before_removal(target)).await,
            HostedWork::EtcdReplace { member } => Box::pin(plane.before_etcd_replace(member)).await,
            HostedWork::EtcdRestore { from } => {
                Box::pin(plane.before_etcd_restore(from.clone())).await
            }
            HostedWork::Restore { backup } => Box::pin(plane.before_restore(backup)).await,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_dead_machine_makes_no_repair_of_a_pools_replacement() {
        let successor = json!({"name": "new", "image": "i", "version": "4.18.4", "nodes": 2,
            "style": "on_delete", "platform": "AWS"});
        let pools = json!({"pool": "old", "successor": successor});
        for (kind, is_repair) in [
            (json!({"drain": pools}), false),
            (json!({"pool_deletion": pools}), false),
            (json!("engine"), true),
        ] {
            let step = json!({"name": "next", "kind": kind, "excused": ["old-1"]});
            let work = json!({"rollout": {"with_api": true, "steps": [step]}});
            let checks = HostedChecks {
                cluster: crate::testing::shop(),
                work: serde_json::from_value(work).unwrap(),
            };
            assert_eq!(checks.is_repair(), is_repair, "{kind}");
        }
    }
}
