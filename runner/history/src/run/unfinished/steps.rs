//! The recorded steps of one activity, with their types.

use windlass_activities::card::ClusterActivity;
use windlass_engine::FailureKind;
use windlass_engine::view::{RunView, StepKind, StepState, StepView};

/// Oldest first.
pub fn of<A: ClusterActivity>(view: &RunView) -> impl Iterator<Item = &StepView> {
    view.steps.iter().filter(|step| is::<A>(step))
}

pub fn is<A: ClusterActivity>(step: &StepView) -> bool {
    matches!(&step.kind, StepKind::Activity { name, .. } if name == A::NAME.as_str())
}

pub fn input<A: ClusterActivity>(step: &StepView) -> Option<A> {
    let StepKind::Activity { input, .. } = &step.kind else {
        return None;
    };
    input.to().ok()
}

/// The inputs of those that are done.
pub(crate) fn done<A: ClusterActivity>(view: &RunView) -> impl Iterator<Item = A> {
    of::<A>(view).filter(|step| is_done(step)).filter_map(input)
}

pub fn first_output<A: ClusterActivity>(view: &RunView) -> Option<A::Output> {
    of::<A>(view).find_map(output::<A>)
}

pub(super) fn output<A: ClusterActivity>(step: &StepView) -> Option<A::Output> {
    step.output.as_ref()?.to().ok()
}

pub(crate) const fn is_done(step: &StepView) -> bool {
    matches!(step.state, StepState::Done | StepState::Skipped)
}

/// Whether its write may reach the cluster, whatever a person says now.
pub(super) const fn is_under_way(step: &StepView) -> bool {
    matches!(step.state, StepState::Running | StepState::InDoubt)
}

/// Whether it has failed in a way that rules out an effect.
pub(crate) fn is_refused(step: &StepView) -> bool {
    let kind = step.error.as_ref().map(|error| error.kind);
    step.state == StepState::Failed && kind == Some(FailureKind::Permanent)
}
