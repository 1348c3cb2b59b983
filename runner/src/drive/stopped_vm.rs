//! A virtual machine that a run may have switched off.

use std::sync::Arc;

use windlass_activities::card::ClusterActivity as _;
use windlass_activities::vsphere::{PowerOnVm, StartLeftVms, UpgradeVm};
use windlass_cluster::Cluster;
use windlass_engine::{Event, OpenRun};
use windlass_workflows::vsphere::VsphereHardware;
use windlass_workflows::{VSPHERE_HARDWARE, stopped_vm};

use crate::event::RunnerEvent;
use crate::failure::Failure;
use crate::journal::JournalView;
use crate::plan::Survey;
use crate::runner::Runner;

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
        if let Event::ActivityScheduled {
            activity, input, ..
        } = record?.event
            && activity == UpgradeVm::NAME.as_str()
            && let Ok(UpgradeVm { node, .. }) = input.to()
            && node.boot.node.as_str() == name
        {
            last = Some(PowerOnVm(node));
        }
    }
    Ok(last)
}

impl Runner {
    /// For a history that may lack its last steps, of a run that no other worker drives. A failure is
    /// only reported.
    pub(crate) async fn start_left_vms(&self, run: &OpenRun, cluster: &Arc<Cluster>) {
        let input = run.input.to::<VsphereHardware>().ok();
        let Some(input) = input.filter(|_| run.workflow == VSPHERE_HARDWARE) else {
            return;
        };
        let start = StartLeftVms {
            run: run.run,
            vcenters: input.goal.vcenters,
        };
        let clock = &self.clock_of_run(run);
        match Box::pin(Survey { cluster, clock }.read(start)).await {
            Ok(nodes) => {
                for node in nodes {
                    self.report(RunnerEvent::VmStarted(node.as_str()));
                }
            }
            Err(failure) => self.report(RunnerEvent::RunSkipped(&failure)),
        }
    }
}
