//! Checks before the removal that this login can finish the restore. The plan may have been made
//! with another one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, lacking};
use windlass_engine::{ActivityContext, ActivityError};

use super::removal::DeleteHosted;
use super::request::CreateRestore;
use super::survey::HostedRemoval;
use super::teardown::TearDownHosted;
use super::unpause::LiftDeletionPauses;
use crate::backup::UnpauseObjects;
use crate::etcd::AwaitEtcdHealthy;
use crate::rbac::{OPTIONAL, beyond_control_plane, for_hosted};
use crate::target::HostedRef;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindRestoreRights {
    pub cluster: HostedRef,
    pub removal: HostedRemoval,
}

impl FindRestoreRights {
    fn needed(&self) -> BTreeSet<Permission> {
        let mut needed = BTreeSet::from_iter(CreateRestore::permissions());
        needed.extend(AwaitEtcdHealthy::permissions());
        needed.extend(UnpauseObjects::permissions());
        needed.extend(match self.removal {
            HostedRemoval::Nothing => Vec::new(),
            HostedRemoval::Teardown { .. } => TearDownHosted::permissions(),
            HostedRemoval::ByOperator { .. } => {
                [DeleteHosted::permissions(), LiftDeletionPauses::permissions()].concat()
            }
        });
        needed.retain(|one| !OPTIONAL.contains(one) && !one.is_on_secrets());
        if matches!(self.removal, HostedRemoval::ByOperator { .. }) {
            needed = beyond_control_plane(needed);
        }
        for_hosted(needed, Some(&self.cluster.name))
    }
}

impl ClusterActivity for FindRestoreRights {
    card!("find-restore-rights", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("check that this login may finish the restore of {}", self.cluster)
    }

    /// A plan checks the rights of all its steps.
    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let missing = lacking(cx.world(), &self.needed()).await?;
        if missing.is_empty() {
            return Ok(());
        }
        let missing: Vec<String> = missing.iter().map(ToString::to_string).collect();
        let message = format!(
            "this login may not {}; `windlass rbac hosted-restore --cluster {}` prints the roles",
            missing.join(", "),
            self.cluster.name
        );
        Err(ActivityError::permanent("forbidden", message))
    }
}
