//! Keeps a hook's patch in force. It may be all that stops a GitOps tool.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError};

use super::context::PriorValues;
use super::patch::HookPatch;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeepHookPatch {
    pub hook: String,
    pub patch: HookPatch,
    pub prior: PriorValues,
}

impl ClusterActivity for KeepHookPatch {
    card!("keep-hook-patch", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ();

    fn summary(&self) -> String {
        format!("make the patch of hook {} again", self.hook)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
    }

    /// They are those of its hook.
    fn permissions() -> Vec<Permission> {
        Vec::new()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<(), ActivityError> {
        self.patch.apply(cx.world(), &self.prior).await.map(drop)
    }

    async fn check_undone(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<Option<String>, ActivityError> {
        let Self { hook, patch, prior } = self;
        Ok(patch.if_undone(cx.world(), prior).await?.map(|object| {
            let owner = &object["metadata"]["ownerReferences"][0];
            let actor = match owner["name"].as_str() {
                Some(name) if owner["kind"] == "ApplicationSet" => format!(
                    ", likely by ApplicationSet {name}; list it in that one's preservedFields"
                ),
                Some(_) | None => " by another actor".to_owned(),
            };
            format!("the patch of hook {hook} was removed from {}{actor}", patch.object())
        }))
    }
}
