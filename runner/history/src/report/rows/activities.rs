//! All that the rows know about single activities.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::drain::FindBlockedDrains;
use windlass_activities::hooks::{hook_in_summary, is_hook_activity};
use windlass_activities::openshift::deadline::ReadDeadlines;
use windlass_activities::openshift::health::ProbeHealth;
use windlass_activities::openshift::recheck::is_recheck;
use windlass_activities::openshift::round::{AwaitRound, OpenRound};
use windlass_activities::update::waiting_change::WaitingChange;
use windlass_activities::windows::MissedWindow;
use windlass_engine::view::{StepKind, StepView};
use windlass_engine::{Effect, Json};
use windlass_workflows::fleet::{StepOutcome, step_outcome};

use crate::report::backups::BackupKind;

/// Changes that only prepare another step or tidy up after it. Any other change is shown, so a new
/// activity is never folded by accident.
const ROUTINE: &[&str] = &[
    "acknowledge-gate",
    "adopt-wave",
    "allow-unpause",
    "check-push",
    "clear-network-settings",
    "close-held-pools",
    "cordon-node",
    "create-wave-pool",
    "delete-pause-policy",
    "delete-wave-pool",
    "detach-subnet",
    "enforce-pause",
    "guard-pools",
    "hold-node-pool",
    "hold-operator",
    "inspect-etcd-volumes",
    "keep-hook-patch",
    "label-central-node",
    "label-wave",
    "lift-guard",
    "look-at-ovn-directory",
    "move-ovn-monitor",
    "pause-health-check",
    "pause-new-pools",
    "pause-node-health-check",
    "pause-pool",
    "pin-extension",
    "pin-images",
    "power-on-vm",
    "pull-release",
    "release-operator",
    "remove-backup-scratch",
    "remove-etcd-scratch",
    "remove-etcd-volume-pods",
    "remove-kuryr-finalizers",
    "remove-pull-pods",
    "remove-sub-ports",
    "restore-template",
    "resume-health-check",
    "resume-node-health-check",
    "return-pool",
    "set-channel",
    "set-hosted-channel",
    "set-hosted-pause",
    "set-max-unavailable",
    "set-node-pool-health-check",
    "set-operator-channel",
    "silence-alerts",
    "stage-etcd-data",
    "start-etcd-backup",
    "sweep-host-pods",
    "uncordon-node",
    "unlabel-wave",
    "unpause-hosted-objects",
    "unpause-unchanged-node-pool",
    "unpin-images",
    "wake-olm",
];

/// Reads that a run's account shows however short they were: rollouts, backups and missed windows.
const KEY_READS: &[&str] = &[
    "await-control-plane",
    "await-hosted-control-plane",
    "await-node-pool",
    "await-pool",
    "back-up-host-policies",
    "back-up-network",
    "back-up-ovn-database",
    "copy-etcd-backup",
    "find-window-missed",
    "follow-update",
];

/// Each of these names a release or a pool, so it never shares a line.
const SINGLE: &[&str] = &[
    "await-control-plane",
    "await-hosted-control-plane",
    "await-pool",
    "find-window-missed",
    "follow-update",
    "open-round",
    "release-pool",
    "request-hosted-release",
    "request-update",
];

/// A run uses these in both directions. The last word of the summary is the goal.
const TWO_WAY: [&str; 2] = ["scale-plane-workload", "set-database-addresses"];

/// It deletes things of many kinds.
const DELETE_CLOUD_OBJECT: &str = "delete-cloud-object";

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
            (OpenRound::NAME, Self::Opens),
            (AwaitRound::NAME, Self::Awaits),
            (ProbeHealth::NAME, Self::Checks),
            (FindBlockedDrains::NAME, Self::Checks),
        ];
        let mut parts = parts.into_iter();
        parts.find_map(|(name, part)| (name.as_str() == activity).then_some(part))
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
        || class != Effect::Observe && !ROUTINE.contains(&activity)
}

/// Whether a run's account shows the step however short it was.
pub(super) fn is_key(activity: &str, class: Effect) -> bool {
    is_key_change(activity, class) || KEY_READS.contains(&activity)
}

/// What similar steps have in common; `None` for a step that keeps its own line.
/// `summary` is the released one, whose words keep their places.
pub fn likeness(activity: &str, summary: &str) -> Option<String> {
    if activity.is_empty() || SINGLE.contains(&activity) {
        None
    } else if is_hook_activity(activity) {
        Some(format!("{activity} {}", hook_in_summary(summary)?))
    } else if activity == DELETE_CLOUD_OBJECT {
        // The second word is the kind of object.
        Some(format!("{activity} {}", summary.split(' ').nth(1)?))
    } else if TWO_WAY.contains(&activity) {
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
    activity == ReadDeadlines::NAME.as_str() || is_recheck(activity)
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
    let outcome = (step.output.as_ref()).and_then(|it| step_outcome(activity_of(step), it));
    matches!(outcome, Some(StepOutcome::Failed(_)))
}

/// A further line for the step that reads a pool's change of configuration.
pub(super) fn changed_configs(output: &Json) -> Option<String> {
    let WaitingChange { sources, .. } = output.to().ok()?;
    (!sources.is_empty()).then(|| format!("changed MachineConfigs: {}", sources.join(", ")))
}
