//! Withdraws a migration that the network operator has not accepted. It would reboot every node
//! whenever the operator acts again.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::views::{ClusterNetwork, NetworkOperator};
use windlass_common::card::{ActivityOptions, ClusterActivity, Planning, card, minutes, slow};
use windlass_common::poll::{self, Limit, Look};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use crate::operator::EndMigration;
use crate::{CLUSTER, NetworkPlugin};

/// An operator that works answers within seconds. Withdrawn before that, the request might be
/// accepted all the same, and then be turned back.
const POLLS: u32 = 30;
const PAUSE: Duration = Duration::from_secs(3);

/// Returns false if the operator has accepted it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WithdrawMigration {
    pub from: NetworkPlugin,
    pub to: NetworkPlugin,
}

impl ClusterActivity for WithdrawMigration {
    card!("withdraw-network-migration", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = bool;

    fn summary(&self) -> String {
        format!("withdraw the migration to {}, unless the operator has accepted it", self.to)
    }

    fn requests(&self) -> Vec<String> {
        EndMigration { applied: self.from }.requests()
    }

    /// Then the health checks stay paused.
    fn assumed(&self) -> Option<bool> {
        Some(false)
    }

    fn permissions() -> Vec<Permission> {
        EndMigration::permissions()
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        let settled = poll::until(&cx, PAUSE, Limit::Looks(POLLS), || async {
            let network: ClusterNetwork = cx.world().must_get(None, CLUSTER).await?;
            if network.status.migration.network_type == self.to.name() {
                return Ok(Look::Done(Some(false)));
            }
            let operator: NetworkOperator = cx.world().must_get(None, CLUSTER).await?;
            if operator.spec.migration.network_type != self.to.name() {
                return Ok(Look::Done(Some(true)));
            }
            Ok(Look::NotYet {
                why: "waiting for the network operator to accept the request".to_owned(),
                at_limit: Ok(None),
            })
        })
        .await?;
        if let Some(is_withdrawn) = settled {
            return Ok(is_withdrawn);
        }
        EndMigration { applied: self.from }.run(cx).await.map(|_| true)
    }
}
