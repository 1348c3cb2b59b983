//! Reads the steps of a pool's rounds.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::round::{AwaitRound, OpenRound, PoolProgress};
use windlass_engine::view::{StepKind, StepView};

/// For a step that opens or follows a round: the pool as the run had last seen it.
pub fn pool_before(step: &StepView) -> Option<PoolProgress> {
    let StepKind::Activity { name, input, .. } = &step.kind else {
        return None;
    };
    if name == OpenRound::NAME.as_str() {
        input.to().ok()
    } else if name == AwaitRound::NAME.as_str() {
        Some(input.to::<AwaitRound>().ok()?.seen)
    } else {
        None
    }
}
