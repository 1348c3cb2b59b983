//! Moves a subscription to another channel. Its namespace is held, so that starts nothing yet.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::Subscription;
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::lasting::LastingWrite;
use windlass_common::rbac::Permission;
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

use super::{LIST_SUBSCRIPTIONS, PATCH_SUBSCRIPTIONS, find, found_by_list};
use crate::OperatorId;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct SetOperatorChannel {
    pub id: OperatorId,
    pub from: String,
    pub to: String,
}

impl SetOperatorChannel {
    fn patch(&self, seen: Option<&str>) -> Patch {
        Patch::Merge(json!({"metadata": {"resourceVersion": seen}, "spec": {"channel": self.to}}))
    }
}

impl ClusterActivity for SetOperatorChannel {
    card!("set-operator-channel", Guarded, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("set the channel of {} to {}", self.id, self.to)
    }

    fn requests(&self) -> Vec<String> {
        let OperatorId { namespace, name, .. } = &self.id;
        vec![patch_line::<Subscription>(Some(namespace), name, &self.patch(None))]
    }

    fn lasting_writes(&self) -> Vec<LastingWrite> {
        found_by_list(LastingWrite::of_requests(&self.requests()))
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_SUBSCRIPTIONS, PATCH_SUBSCRIPTIONS]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let OperatorId { namespace, name, .. } = &self.id;
        let subscription: Subscription = find(cx.world(), namespace, name).await?;
        let now = &subscription.spec.channel;
        if *now == self.to {
            return Ok(());
        }
        if *now != self.from && !now.is_empty() {
            let message = format!(
                "another actor has changed the channel of {} from {} to {now}; a retry starts from \
                 there",
                self.id, self.from
            );
            return Err(ActivityError::permanent("channel-changed", message));
        }
        let patch = self.patch(subscription.metadata.resource_version.as_deref());
        let patched = cx.world().patch::<Subscription>(Some(namespace), name, &patch);
        patched.await.map(drop).map_err(retry_on_conflict)
    }
}
