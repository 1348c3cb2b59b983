//! `preflight --from` and `plan --from`: a dump, served in memory, takes the cluster's place.

mod gaps;
mod needs;
mod stand_ins;

use std::path::Path;
use std::sync::Arc;

use gaps::{ADD_NETWORK, DumpGaps};
use windlass_apply::Messages;
use windlass_apply::procedure::Procedure;
use windlass_cluster::Settings;
use windlass_history::report::format;
use windlass_runner::{DumpSource, Failure, Planner};
use windlass_sim::store::resources::{
    CLUSTERVERSIONS, MACHINECONFIGPOOLS, NETWORKS_CONFIG, NETWORKS_OPERATOR, NODES,
};
use windlass_sim::{FrozenCluster, SimClock};
use windlass_workflows::{CLUSTER_UPDATE, EUS_UPDATE, OVN_TO_SDN, SDN_TO_OVN};

use crate::sim::cluster::SimulatedTime;

/// The others ask databases, clouds, registries or further clusters.
const WORKFLOWS: [&str; 4] = [EUS_UPDATE, CLUSTER_UPDATE, SDN_TO_OVN, OVN_TO_SDN];

const ESSENTIALS: &str =
    "add the output of `oc get clusterversion,clusteroperator,machineconfigpool,node -o yaml`";

/// A planner at the dump's time. It uses no kubeconfig, journal or network.
pub async fn planner(
    messages: &dyn Messages,
    path: &Path,
    workflow: &Procedure,
) -> Result<Planner, Failure> {
    let name = workflow.name();
    if !WORKFLOWS.contains(&name) {
        return Err(Failure::usage(
            format!("{name} needs answers from running systems, which a dump does not have"),
            format!("leave out --from, or try `windlass rehearse {name}`"),
        ));
    }
    // A mistake in the options should not wait for a large archive.
    let input = workflow.input()?;
    let mut dump = FrozenCluster::load_dump(path)
        .map_err(|error| Failure::usage(error.to_string(), error.advice()))?;
    for skipped in dump.skipped() {
        messages.info(&format!("note: {skipped}"));
    }
    if !dump.of(&CLUSTERVERSIONS).any(|it| it["status"]["history"].is_array()) {
        let message = format!("{} has no ClusterVersion with a history", path.display());
        return Err(Failure::usage(message, ESSENTIALS));
    }
    let taken = dump.taken();
    let date = taken.format("%Y-%m-%d %H:%M UTC");
    messages.info(&format!(
        "read {} of {date}; ages and dates count from then",
        format::count(dump.len(), "object")
    ));
    let gaps = DumpGaps::of(&dump, input);
    let source = DumpSource {
        description: format!("a dump of {date}; this plan can't be started"),
        why_no_plan: why_no_plan(&dump, name),
        review: Box::new(move |report| gaps.review(report)),
    };
    stand_ins::add(&mut dump);
    // Nothing in a dump changes, so no retry is worth real time.
    crate::sim::pause_time().await;
    let clock = SimClock::new(taken, 1.0);
    let settings = Settings::simulated(Arc::new(SimulatedTime(clock.clone())));
    let client = kube::Client::new(dump.serve(clock), "default");
    Planner::of_dump(client, settings, source).await
}

fn why_no_plan(dump: &FrozenCluster, workflow: &str) -> Option<Failure> {
    let networks = [&NETWORKS_CONFIG, &NETWORKS_OPERATOR];
    if [SDN_TO_OVN, OVN_TO_SDN].contains(&workflow)
        && networks.iter().any(|it| dump.of(it).next().is_none())
    {
        let message = "a migration's plan needs the network's settings, and the dump lacks them";
        return Some(Failure::usage(message, ADD_NETWORK));
    }
    let mut needed = [&MACHINECONFIGPOOLS, &NODES].into_iter();
    let missing = needed.find(|resource| !dump.covers(resource, "", ""))?;
    let message = format!("a plan needs all {}, and the dump lacks some", missing.plural);
    Some(Failure::usage(message, ESSENTIALS))
}
