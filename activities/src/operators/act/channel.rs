//! Moves a subscription to another channel. Its namespace is held, so that starts nothing yet.

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::Subscription;
use windlass_cluster::{Cluster, Patch, retry_on_conflict};
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::{LIST_SUBSCRIPTIONS, PATCH_SUBSCRIPTIONS, find};
use crate::card::{ClusterActivity, Planning, card};
use crate::operators::OperatorId;
use crate::rbac::Permission;
use crate::text::requests::patch_line;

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

impl Activity for SetOperatorChannel {
    const NAME: ActivityName = ActivityName::new("set-operator-channel");
    const EFFECT: Effect = Effect::Guarded;
    type World = Cluster;
    type Output = ();

    fn summary(&self) -> String {
        format!("set the channel of {} to {}", self.id, self.to)
    }

    fn requests(&self) -> Vec<String> {
        let OperatorId {
            namespace, name, ..
        } = &self.id;
        vec![patch_line::<Subscription>(
            Some(namespace),
            name,
            &self.patch(None),
        )]
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        let OperatorId {
            namespace, name, ..
        } = &self.id;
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
        let patched = cx
            .world()
            .patch::<Subscription>(Some(namespace), name, &patch);
        patched.await.map(drop).map_err(retry_on_conflict)
    }
}

impl ClusterActivity for SetOperatorChannel {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    fn permissions() -> Vec<Permission> {
        vec![LIST_SUBSCRIPTIONS, PATCH_SUBSCRIPTIONS]
    }
}
