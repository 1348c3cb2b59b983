//! Keeps a hook's patch in force. It may be all that stops a GitOps tool.

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_engine::{Activity, ActivityContext, ActivityError, ActivityName, Effect};

use super::context::PriorValues;
use super::patch::HookPatch;
use crate::card::{ClusterActivity, Planning, card};
use crate::rbac::Permission;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct KeepHookPatch {
    pub hook: String,
    pub patch: HookPatch,
    pub prior: PriorValues,
}

impl Activity for KeepHookPatch {
    const NAME: ActivityName = ActivityName::new("keep-hook-patch");
    const EFFECT: Effect = Effect::Declare;
    type World = Cluster;
    type Output = ();

    fn summary(&self) -> String {
        format!("make the patch of hook {} again", self.hook)
    }

    fn assumed(&self) -> Option<()> {
        Some(())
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
            format!(
                "the patch of hook {hook} was removed from {}{actor}",
                patch.object()
            )
        }))
    }
}

impl ClusterActivity for KeepHookPatch {
    const PLANNING: Planning<Self> = Planning::Assume;
    card!();

    /// They are those of its hook.
    fn permissions() -> Vec<Permission> {
        Vec::new()
    }
}
