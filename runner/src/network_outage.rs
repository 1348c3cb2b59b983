//! The outage of an offline migration. It comes first in a report, whatever the run waits for.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::network::reboot::{ArmReboot, AwaitReboots, ReadServers};
use windlass_activities::network::switch::SwitchPlugin;
use windlass_engine::view::{RunView, StepKind, StepState};

/// The sentence that a report begins with. The error of a run that has ended says it already.
pub fn network_outage_warning(view: &RunView) -> Option<&'static str> {
    if view.state.ended.is_some() {
        return None;
    }
    let mut has_begun = false;
    for step in &view.steps {
        let StepKind::Activity { name, .. } = &step.kind else {
            continue;
        };
        let is_done = matches!(step.state, StepState::Done | StepState::Skipped);
        if name == AwaitReboots::NAME.as_str() && is_done {
            return None;
        }
        has_begun |= name == SwitchPlugin::NAME.as_str() && is_done;
        // A run that has adopted the switch begins with the reboots.
        has_begun |= name == ArmReboot::NAME.as_str() || name == ReadServers::NAME.as_str();
    }
    has_begun.then_some("The outage is on: pods have no network until their nodes have rebooted.")
}
