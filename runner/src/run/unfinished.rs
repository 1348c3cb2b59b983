//! What a cluster is left with and must be finished: an outage, a weakened quorum, a VM that is off.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::network::infer::{InferStep, Inferred, MigrationStep};
use windlass_activities::network::reboot::{ArmReboot, AwaitReboots, ReadServers};
use windlass_activities::network::switch::SwitchPlugin;
use windlass_engine::OpenRun;
use windlass_engine::view::{RunView, StepKind, StepState};
use windlass_workflows::fate::{Fate, Harm, MIGRATION};

use super::model::RunModel;

/// Stands for the outage of a migration where a change's key is expected. It is persisted.
pub(crate) const OUTAGE: &str = "network-outage";

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Unfinished<'a> {
    pub harm: Harm,
    /// The recorded change that it belongs to.
    pub key: &'a str,
    /// Whether what runs now finishes it, also after a pause or a cancel.
    pub is_ending: bool,
}

impl<'a> Unfinished<'a> {
    /// The worst first. It lasts beyond the run's end, until a later run has taken the change over,
    /// or the cluster has shown that it is over.
    pub fn of(run: &'a RunModel) -> Vec<Self> {
        let state = &run.view.state;
        let mut all = Vec::new();
        if super::recorded::moved_to(state).is_some() {
            return all;
        }
        let is_its_own = state.ended.is_none() || state.held.contains_key(MIGRATION);
        if is_its_own && !run.is_outage_over {
            all.extend(outage(&run.view));
        }
        for key in state.held.keys() {
            if let Fate::MustBeFinished(harm) = Fate::of(key) {
                all.push(Self {
                    harm,
                    key,
                    // A VM's shutdown, upgrade and start are one step.
                    is_ending: harm == Harm::VmOff,
                });
            }
        }
        all.sort();
        all.dedup_by_key(|one| one.harm);
        all
    }

    /// Whether [`Self::of`] can find anything for an ended run. This needs no history.
    pub fn is_possible(run: &OpenRun) -> bool {
        let mut keys = run.held.keys();
        keys.any(|key| key == MIGRATION || matches!(Fate::of(key), Fate::MustBeFinished(_)))
    }

    /// Whether a run that is cancelled or rejected undoes it before it ends.
    pub const fn is_undone_at_the_end(self) -> bool {
        match self.harm {
            Harm::EtcdData | Harm::HostedApi | Harm::VmOff => true,
            Harm::NetworkOutage | Harm::HostedRestore | Harm::OvnQuorum | Harm::EtcdQuorum => false,
        }
    }
}

/// From the switch of an offline migration until every node has rebooted.
fn outage(view: &RunView) -> Option<Unfinished<'static>> {
    let mut has_begun = false;
    let mut is_ending = false;
    for step in &view.steps {
        let StepKind::Activity { name, .. } = &step.kind else {
            continue;
        };
        let is_done = matches!(step.state, StepState::Done | StepState::Skipped);
        if name == AwaitReboots::NAME.as_str() {
            if is_done {
                return None;
            }
            is_ending = !step.state.is_over();
        } else if name == SwitchPlugin::NAME.as_str() {
            has_begun |= is_done;
        } else if name == InferStep::NAME.as_str() {
            let found = step.output.as_ref().and_then(|it| it.to::<Inferred>().ok());
            if let Some(found) = found {
                has_begun = found.step == Some(MigrationStep::Switched);
            }
        } else if name == ArmReboot::NAME.as_str() || name == ReadServers::NAME.as_str() {
            has_begun = true;
        }
    }
    has_begun.then_some(Unfinished {
        harm: Harm::NetworkOutage,
        key: MIGRATION,
        is_ending,
    })
}
