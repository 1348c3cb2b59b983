//! A network migration's phases, and the nodes of those that reboot.

use windlass_activities::meaning::{Harm, WorkMark};
use windlass_activities::network::infer::{InferStep, MigrationStep};
use windlass_activities::network::live::{
    AwaitLivePhase, EndLiveMigration, LivePhase, StartLiveMigration,
};
use windlass_activities::network::operator::{EndMigration, PrepareMigration};
use windlass_activities::network::prepared::CheckPrepared;
use windlass_activities::network::reboot::AwaitReboots;
use windlass_activities::network::switch::SwitchPlugin;
use windlass_activities::openshift::pool::{AwaitPool, ReleasePool};
use windlass_activities::openshift::round::FindRollout;
use windlass_engine::Timestamp;
use windlass_engine::view::{RunView, StepView};
use windlass_workflows::OVN_TO_SDN;
use windlass_workflows::network::NetworkMigration;

use super::update::pools_in_rounds;
use super::{Part, PartProgress, PartState, is_completed};
use crate::report::cause::not_started;
use crate::run::cards::work_marks;
use crate::run::model::RunModel;
use crate::run::unfinished::steps::{self, is};

#[derive(Clone, Copy)]
enum Phase {
    Prepare,
    Switch,
    Reboot,
    /// A rollback gives the nodes their configuration last.
    Update,
    Live(LivePhase),
    CleanUp,
}

impl Phase {
    fn all(view: &RunView) -> Vec<Self> {
        let input = view.state.input.to::<NetworkMigration>();
        let mut before_switch = view.steps.iter().take_while(|it| !is::<SwitchPlugin>(it));
        // Earlier releases rolled back in the order of a migration.
        let is_rollback = view.state.workflow == OVN_TO_SDN
            && (view.steps.iter().any(|it| Self::Update.begins_with(it))
                || !before_switch.any(is::<AwaitPool>));
        let mut phases = if input.is_ok_and(|it| it.live) {
            LivePhase::ALL.map(Self::Live).to_vec()
        } else if is_rollback {
            vec![Self::Switch, Self::Reboot, Self::Update]
        } else {
            vec![Self::Prepare, Self::Switch, Self::Reboot]
        };
        phases.push(Self::CleanUp);
        phases
    }

    const fn name(self) -> &'static str {
        match self {
            Self::Prepare => "prepare nodes",
            Self::Switch => "switch network",
            Self::Reboot => "reboot nodes",
            Self::Update => "update nodes",
            Self::Live(LivePhase::Deployed) => "deploy new plugin",
            Self::Live(LivePhase::MtuReady) => "first reboot",
            Self::Live(LivePhase::InUse) => "second reboot",
            Self::Live(LivePhase::Finished) => "remove old plugin",
            Self::CleanUp => "clean up",
        }
    }

    fn begins_with(self, step: &StepView) -> bool {
        match self {
            Self::Prepare => {
                is::<PrepareMigration>(step) || is::<AwaitPool>(step) || is::<FindRollout>(step)
            }
            Self::Switch => is::<SwitchPlugin>(step),
            Self::Reboot => work_marks(step).contains(&WorkMark::Mends(Harm::NetworkOutage)),
            Self::Update => is::<ReleasePool>(step) || is::<FindRollout>(step),
            Self::Live(phase) => {
                is::<AwaitLivePhase>(step)
                    && steps::input::<AwaitLivePhase>(step).is_some_and(|it| it.phase == phase)
            }
            Self::CleanUp => is::<EndMigration>(step) || is::<EndLiveMigration>(step),
        }
    }

    /// Any phase also ends when a later one begins.
    fn ends_with(self, step: &StepView) -> bool {
        match self {
            Self::Prepare | Self::Update => is::<CheckPrepared>(step),
            Self::Reboot => is::<AwaitReboots>(step),
            Self::Switch | Self::Live(_) => self.begins_with(step),
            Self::CleanUp => false,
        }
    }

    /// Whether a migration that was adopted at this step has it behind it.
    fn is_before(self, adopted: MigrationStep) -> bool {
        match self {
            Self::Prepare => adopted >= MigrationStep::Prepared,
            Self::Switch => adopted >= MigrationStep::Switched,
            Self::Reboot => adopted >= MigrationStep::Rebooted,
            Self::Update | Self::Live(_) | Self::CleanUp => false,
        }
    }

    fn reboots(self) -> bool {
        match self {
            Self::Prepare | Self::Reboot | Self::Update => true,
            Self::Live(phase) => phase.reboots(),
            Self::Switch | Self::CleanUp => false,
        }
    }

    /// The nodes that a phase has left done. A person can end the wait for the reboots before all are.
    fn done(self, run: &RunModel, total: usize) -> usize {
        let mut waits = steps::of::<AwaitReboots>(&run.view);
        if matches!(self, Self::Reboot) && waits.any(|step| step.decided.is_some()) {
            return reboots(run, total).map_or(total, |(back, _)| back);
        }
        total
    }

    /// The nodes that are done and under way. `None` if some were done before the run looked.
    fn counts(self, run: &RunModel, first: &StepView, total: usize) -> Option<(usize, usize)> {
        let is_own = match self {
            Self::Reboot => return Some(reboots(run, total).unwrap_or_default()),
            Self::Live(_) => run.view.steps.iter().any(is::<StartLiveMigration>),
            Self::Prepare | Self::Switch | Self::Update | Self::CleanUp => {
                !is::<AwaitPool>(first) && !is::<FindRollout>(first)
            }
        };
        is_own.then(|| run.nodes.rollout(None, first.started_at))
    }
}

/// The nodes that the wait leaves out have rebooted before. All others have their request.
fn reboots(run: &RunModel, total: usize) -> Option<(usize, usize)> {
    let wait: AwaitReboots = steps::input(steps::of::<AwaitReboots>(&run.view).last()?)?;
    let left = wait.boots.iter().filter(|boot| {
        let node = run.nodes.get(boot.node.as_str());
        node.is_none_or(|it| !it.is_settled() || boot.boot_id.starts_with(&it.state.boot))
    });
    let left = left.count();
    Some((total.saturating_sub(left), left))
}

/// Whether the wait for the reboots has seen more than half of the nodes come back.
pub(crate) fn are_most_back(run: &RunModel) -> bool {
    reboots(run, node_count(run)).is_some_and(|(back, left)| back > left)
}

fn node_count(run: &RunModel) -> usize {
    match run.planned_pools.values().sum::<usize>() {
        0 => run.nodes.count(),
        planned => planned,
    }
}

pub(super) fn parts(run: &RunModel, now: Timestamp) -> Vec<PartProgress> {
    let view = &run.view;
    let adopted = steps::first_output::<InferStep>(view).and_then(|it| it.step);
    let nodes = node_count(run);
    let mut is_past = is_completed(run);
    let mut parts = Vec::new();
    for phase in Phase::all(view).into_iter().rev() {
        let begins = |step: &StepView| {
            phase.begins_with(step) && not_started(step).is_none() && !steps::is_refused(step)
        };
        let first = view.steps.iter().position(begins);
        let own = first.map_or(&[][..], |first| &view.steps[first..]);
        let end = own.iter().rfind(|step| phase.ends_with(step));
        is_past |= end.is_some_and(steps::is_done) || adopted.is_some_and(|it| phase.is_before(it));
        let total = if phase.reboots() { nodes } else { 0 };
        let (state, counts) = match own.first() {
            _ if is_past => (PartState::Updated, Some((phase.done(run, total), 0))),
            Some(first) => (PartState::Updating, phase.counts(run, first, total)),
            None => (PartState::Pending, Some((0, 0))),
        };
        let mut part = PartProgress::new(Part::Phase(phase.name()), state);
        if let Some(counts) = counts {
            part.total = total;
            part.count(counts);
        }
        if state == PartState::Updating && matches!(phase, Phase::Prepare | Phase::Update) {
            parts.extend(pools_in_rounds(run, now).into_iter().rev());
        }
        parts.push(part);
        is_past |= first.is_some();
    }
    parts.reverse();
    parts
}
