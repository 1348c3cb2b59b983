//! What the rows ask about single activities. Their cards have most of the answers.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::hooks::{hook_in_summary, is_hook_activity};
use windlass_activities::meaning::StepRole;
use windlass_activities::openshift::recheck::is_recheck;
use windlass_activities::update::waiting_change::WaitingChange;
use windlass_activities::windows::MissedWindow;
use windlass_engine::view::{StepKind, StepView};
use windlass_engine::{Effect, Json};
use windlass_workflows::fleet::{StepOutcome, step_outcome};

use crate::report::backups::BackupKind;
use crate::run::cards::has_role;

/// What a step does in the rounds of a pool.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RoundPart {
    Opens,
    Awaits,
    /// It checks the cluster between two rounds.
    Checks,
}

impl RoundPart {
    pub(super) fn of(activity: &str) -> Option<Self> {
        let parts = [
            (StepRole::OpensRound, Self::Opens),
            (StepRole::AwaitsRound, Self::Awaits),
            (StepRole::BetweenRounds, Self::Checks),
        ];
        let mut parts = parts.into_iter();
        parts.find_map(|(role, part)| has_role(activity, role).then_some(part))
    }
}

/// Empty for a timer, a signal or a gate.
pub(crate) fn activity_of(step: &StepView) -> &str {
    match &step.kind {
        StepKind::Activity { name, .. } => name,
        StepKind::Timer { .. } | StepKind::Signal { .. } | StepKind::Gate { .. } => "",
    }
}

pub fn is_irreversible(class: Effect) -> bool {
    matches!(class, Effect::Once | Effect::Irreversible)
}

/// Whether a step is a hook, or a change that is more than routine.
pub fn is_key_change(activity: &str, class: Effect) -> bool {
    is_hook_activity(activity)
        || is_irreversible(class)
        || class != Effect::Observe && !has_role(activity, StepRole::Routine)
}

/// Whether a run's account shows the step however short it was.
pub(super) fn is_key(activity: &str, class: Effect) -> bool {
    is_key_change(activity, class) || has_role(activity, StepRole::KeyRead)
}

/// What similar steps have in common; `None` for a step that keeps its own line.
/// `summary` is the released one, whose words keep their places.
pub fn likeness(activity: &str, summary: &str) -> Option<String> {
    if activity.is_empty() || has_role(activity, StepRole::OwnLine) {
        None
    } else if is_hook_activity(activity) {
        Some(format!("{activity} {}", hook_in_summary(summary)?))
    } else if has_role(activity, StepRole::ManyKinds) {
        Some(format!("{activity} {}", summary.split(' ').nth(1)?))
    } else if has_role(activity, StepRole::TwoWay) {
        Some(format!("{activity} {}", summary.rsplit(' ').next()?))
    } else {
        Some(activity.to_owned())
    }
}

/// Whether the step names the place of a backup once it is done.
pub(super) fn is_backup(activity: &str) -> bool {
    BackupKind::of(activity).is_some()
}

/// Whether the logbook omits the step's start and success, which repeat all through a wait.
pub(crate) fn is_quiet(activity: &str) -> bool {
    has_role(activity, StepRole::Background) || is_recheck(activity)
}

/// Whether a runner's log shows each line of the step that the logbook has.
pub(super) fn is_always_logged(activity: &str) -> bool {
    is_recheck(activity) || is_hook_activity(activity)
}

/// Whether a runner's log shows the start of this read: a wait, or the note of a missed window.
pub(super) fn is_announced(activity: &str) -> bool {
    activity.starts_with("await-") || activity == MissedWindow::NAME.as_str()
}

/// A fleet's step completes also if its cluster has failed.
pub fn has_failed_cluster(step: &StepView) -> bool {
    let outcome = step.output.as_ref().and_then(|it| step_outcome(activity_of(step), it));
    matches!(outcome, Some(StepOutcome::Failed(_)))
}

/// A further line for the step that reads a pool's change of configuration.
pub(super) fn changed_configs(output: &Json) -> Option<String> {
    let WaitingChange { sources, .. } = output.to().ok()?;
    (!sources.is_empty()).then(|| format!("changed MachineConfigs: {}", sources.join(", ")))
}
