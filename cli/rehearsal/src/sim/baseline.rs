//! The invariants of a rehearsal: the simulated world after the run, against the world before it.

use windlass_engine::RunEnd;
use windlass_engine::view::{RunStatus, RunView};
use windlass_sim::Sim;
use windlass_sim::check::{
    CloudBaseline, ClusterBaseline, HostedBaseline, Violation, budgets_kept, rebooted,
};
use windlass_sim::shape::NetworkPlugin;
use windlass_workflows::mirror::MirrorReport;
use windlass_workflows::{KURYR_TO_OVN, OVN_TO_SDN, RELEASE_MIRROR, SDN_TO_OVN, VSPHERE_HARDWARE};

use crate::sim::hosted_report::HostedRehearsal;

/// The simulated world as it was before the run.
pub struct RehearsalBaseline {
    cluster: ClusterBaseline,
    cloud: Option<CloudBaseline>,
    hosted: HostedBaseline,
}

impl RehearsalBaseline {
    pub fn of(sim: &Sim) -> Self {
        Self {
            cluster: ClusterBaseline::of(sim),
            cloud: sim.openstack().map(CloudBaseline::of),
            hosted: HostedBaseline::of(sim),
        }
    }

    /// The invariants that the run violated.
    pub(super) async fn violations(&self, view: &RunView, sim: &Sim) -> Vec<String> {
        let state = view.status();
        let is_done = state == RunStatus::Completed;
        if let Some(hosted) = HostedRehearsal::of(view, sim) {
            return hosted.violations(view, &self.hosted);
        }
        if view.state.workflow == RELEASE_MIRROR {
            return [describe(&self.cluster.check_reverted(sim)), unmirrored(view, sim)].concat();
        }
        match (sim.kube_ovn(), destination(&view.state.workflow)) {
            (Some(kube_ovn), _) if is_done => kube_ovn.violations().await,
            (None, Some(to)) if is_done => {
                let mut found = describe(&self.cluster.check_migration(sim, to));
                found.extend(self.of_cloud(sim));
                found
            }
            (None, None) if is_done && view.state.workflow == VSPHERE_HARDWARE => {
                of_hardware(sim, &self.cluster)
            }
            (None, None) => of_update(view, state, sim, &self.cluster),
            (Some(_), _) | (None, Some(_)) => Vec::new(),
        }
    }

    /// Unrelated cloud resources that were modified, and leftover Kuryr resources.
    fn of_cloud(&self, sim: &Sim) -> Vec<String> {
        let (Some(cloud), Some(then)) = (sim.openstack(), &self.cloud) else {
            return Vec::new();
        };
        let left = CloudBaseline::left_of_kuryr(cloud)
            .into_iter()
            .map(|object| format!("{object} is left in the cloud"));
        describe(&then.check_others(cloud)).into_iter().chain(left).collect()
    }
}

/// The invariants that an update violated.
fn of_update(
    view: &RunView,
    state: RunStatus,
    sim: &Sim,
    baseline: &ClusterBaseline,
) -> Vec<String> {
    let through = versions_visited(view);
    let hops: Vec<&str> = through.iter().map(String::as_str).collect();
    let violations = match state {
        RunStatus::Completed => baseline.check_update(sim, &hops),
        // Pending reverts are left on purpose: applying them would reboot nodes.
        RunStatus::Failed | RunStatus::Cancelled if view.state.held.is_empty() => {
            baseline.check_reverted(sim)
        }
        RunStatus::Failed
        | RunStatus::Cancelled
        | RunStatus::Running
        | RunStatus::Waiting
        | RunStatus::Parked => Vec::new(),
    };
    describe(&violations)
}

fn of_hardware(sim: &Sim, baseline: &ClusterBaseline) -> Vec<String> {
    let ledger = sim.ledger();
    let counts = sim.reboot_counts();
    let restarts = rebooted(&ledger.reboots, &counts.keys().collect(), 0..=1);
    describe(&[restarts, budgets_kept(&ledger), baseline.check_reverted(sim)].concat())
}

/// The releases of a completed run's report that the simulated mirror lacks.
fn unmirrored(view: &RunView, sim: &Sim) -> Vec<String> {
    let Some(RunEnd::Completed(output)) = &view.state.ended else {
        return Vec::new();
    };
    let Ok(report) = output.to::<MirrorReport>() else {
        return vec!["the run's report can't be read".to_owned()];
    };
    let images = report.releases.iter().map(|release| {
        let mirror = &report.destination;
        let digest = &release.image.digest;
        format!("{mirror}/openshift/release-images@{digest}")
    });
    let lacking = images.filter(|image| !sim.registries().is_some_and(|it| it.has(image)));
    lacking.map(|image| format!("{image} is missing")).collect()
}

fn describe(violations: &[Violation]) -> Vec<String> {
    violations.iter().map(ToString::to_string).collect()
}

/// A network migration's target plugin; `None` for other workflows.
pub(super) fn destination(workflow: &str) -> Option<NetworkPlugin> {
    match workflow {
        KURYR_TO_OVN | SDN_TO_OVN => Some(NetworkPlugin::Ovn),
        OVN_TO_SDN => Some(NetworkPlugin::Sdn),
        _ => None,
    }
}

/// The versions that the workflow reports passing through.
fn versions_visited(view: &RunView) -> Vec<String> {
    let Some(RunEnd::Completed(output)) = &view.state.ended else {
        return Vec::new();
    };
    let output = output.to_value();
    let releases = output["through"].as_array().map_or_default(Vec::as_slice);
    releases.iter().filter_map(|release| release["version"].as_str().map(str::to_owned)).collect()
}
