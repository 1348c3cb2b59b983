//! Reads the steps of a pool's rounds.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::openshift::round::{AwaitRound, OpenRound, PoolProgress, RoundGoal};
use windlass_engine::view::{StepKind, StepView};

use crate::run::unfinished::steps;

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

/// Whether the step brings a pool to rest that has rounds to come. A plan has only its last rest.
pub(crate) fn is_early_rest(step: &StepView) -> bool {
    let wait = steps::is::<AwaitRound>(step).then(|| steps::input::<AwaitRound>(step));
    wait.flatten().is_some_and(|wait| wait.goal == RoundGoal::Rest && wait.seen.waiting > 0)
}

/// Like [`pool_before`], with the pool in the other lane if the step follows two.
pub fn pools_before(step: &StepView) -> impl Iterator<Item = PoolProgress> + use<> {
    let wait = steps::is::<AwaitRound>(step).then(|| steps::input::<AwaitRound>(step));
    let beside = wait.flatten().and_then(|wait| wait.beside);
    pool_before(step).into_iter().chain(beside.map(|it| *it))
}
