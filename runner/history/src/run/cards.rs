//! What the cards of activities say about recorded steps.

use windlass_activities::meaning::{
    RecordedMeaning, ReleaseMove, ReleaseStage, StepRole, WorkMark,
};
use windlass_activities::release::Release;
use windlass_engine::view::{RunView, StepKind, StepView};
use windlass_workflows::cards;

/// `None` for an activity that this build does not know.
pub fn meaning_of(activity: &str) -> Option<&'static dyn RecordedMeaning> {
    Some(cards().get(activity)?.meaning())
}

pub fn has_role(activity: &str, role: StepRole) -> bool {
    cards().get(activity).is_some_and(|card| card.has_role(role))
}

/// Whether the step is one of an activity with this role.
pub fn plays(step: &StepView, role: StepRole) -> bool {
    matches!(&step.kind, StepKind::Activity { name, .. } if has_role(name, role))
}

pub(crate) fn release_move(step: &StepView) -> Option<ReleaseMove> {
    let StepKind::Activity { name, input, .. } = &step.kind else {
        return None;
    };
    meaning_of(name)?.release_move(input, step.output.as_ref())
}

/// The steps that take the control plane's release to this stage, oldest first.
pub(crate) fn hops(
    view: &RunView,
    stage: ReleaseStage,
) -> impl DoubleEndedIterator<Item = (&StepView, Release)> {
    view.steps.iter().filter_map(move |step| {
        let change = release_move(step).filter(|it| it.is_of_control_plane(stage))?;
        Some((step, change.release))
    })
}

pub(crate) fn work_marks(step: &StepView) -> Vec<WorkMark> {
    let StepKind::Activity { name, input, .. } = &step.kind else {
        return Vec::new();
    };
    meaning_of(name).map_or_else(Vec::new, |it| it.work_marks(input, step.output.as_ref()))
}

/// The steps with this mark, oldest first.
pub(crate) fn marked(view: &RunView, mark: WorkMark) -> impl Iterator<Item = &StepView> {
    let steps = view.steps.iter();
    steps.filter(move |step| work_marks(step).contains(&mark))
}
