//! A virtual machine that a run may have switched off.

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::vsphere::{PowerOnVm, UpgradeVm};
use windlass_engine::{Event, OpenRun};
use windlass_workflows::stopped_vm;

use crate::failure::Failure;
use crate::journal::JournalView;

fn node_of(run: &OpenRun) -> Option<&str> {
    run.held.keys().find_map(|key| stopped_vm(key))
}

/// The step that would start it.
pub(crate) fn power_on(journal: &JournalView, run: &OpenRun) -> Result<Option<PowerOnVm>, Failure> {
    let Some(name) = node_of(run) else {
        return Ok(None);
    };
    let mut last = None;
    for record in journal.records_of(run.run) {
        if let Event::ActivityScheduled { activity, input, .. } = record?.event
            && activity == UpgradeVm::NAME.as_str()
            && let Ok(UpgradeVm { node, .. }) = input.to()
            && node.boot.node.as_str() == name
        {
            last = Some(PowerOnVm(node));
        }
    }
    Ok(last)
}
