//! When a run takes something away from the cluster's users. A plan says so in its row `outage`.
//!
//! The restore of a hosted etcd words that row in its own check.

use windlass_activities::openshift::pool::{ListPools, PoolState};

use super::Plan;
use super::sources::{PlanSources, from_results, outage};
use crate::steps::pools::is_single_node;

/// The gate of a hosted workflow whose control plane has one replica of each component.
const OUTAGE_GATE: &str = "outage";

/// What decides whether users will see an outage.
#[derive(Clone, Copy, Default)]
struct Exposure<'a> {
    workflow: &'a str,
    /// P50 and P90 of the pod network's outage, in seconds.
    network: Option<(u64, u64)>,
    asks_about_outage: bool,
    reboots_single_node: bool,
    reboots_only_worker: bool,
}

/// `None` if everything that has a second replica stays up.
pub(super) fn fact(sources: &PlanSources<'_>, plan: &Plan, reboots: usize) -> Option<String> {
    let listed = from_results::<ListPools, _>(sources, |pools: Vec<PoolState>| vec![pools]).pop();
    let pools = listed.filter(|_| reboots > 0).unwrap_or_default();
    let workers: u32 = pools.iter().filter(|pool| !pool.required).map(|pool| pool.nodes).sum();
    describe(Exposure {
        workflow: sources.workflow,
        network: outage(sources),
        asks_about_outage: plan.gates().iter().any(|gate| gate == OUTAGE_GATE),
        reboots_single_node: is_single_node(&pools),
        reboots_only_worker: workers == 1,
    })
}

fn describe(exposure: Exposure<'_>) -> Option<String> {
    if let Some((p50, p90)) = exposure.network {
        let [p50, p90] = [p50, p90].map(|seconds| seconds.div_ceil(60));
        return Some(format!(
            "no pod-to-pod traffic from the switch until all nodes have rebooted: about {p50} min \
             (P90 {p90} min); the API is unavailable for part of it"
        ));
    }
    let text = match exposure.workflow {
        "hosted-move" => {
            "the hosted API is down from the gate outage until the cluster has started on the \
             target; workloads keep running"
        }
        "hosted-restore" => "the hosted API is down until the restore has ended",
        _ if exposure.asks_about_outage => {
            "the control plane has one replica, so the hosted API is down for minutes whenever it \
             rolls; workloads keep running"
        }
        _ if exposure.reboots_single_node => {
            "the cluster has one node, so its API and all workloads are down whenever it reboots"
        }
        _ if exposure.reboots_only_worker => {
            "the cluster has one worker node, so pods that can run only there are down whenever \
             it reboots"
        }
        _ => return None,
    };
    Some(text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::CATALOGUE;

    #[test]
    fn each_workflow_and_topology_with_an_outage_says_what_is_down() {
        let of = |workflow: &'static str, edit: fn(&mut Exposure<'static>)| {
            assert!(CATALOGUE.iter().any(|it| it.name == workflow), "{workflow}");
            let mut exposure = Exposure { workflow, ..Exposure::default() };
            edit(&mut exposure);
            describe(exposure).unwrap_or_default()
        };
        for (said, part) in [
            (of("hosted-restore", |_| {}), "hosted API is down"),
            (of("hosted-move", |it| it.asks_about_outage = true), "on the target"),
            (of("hosted-update", |it| it.asks_about_outage = true), "one replica"),
            (
                of("eus-update", |it| it.reboots_single_node = true),
                "its API and all workloads are down",
            ),
            (of("cluster-update", |it| it.reboots_only_worker = true), "one worker node"),
            (of("sdn-to-ovn", |it| it.network = Some((61, 600))), "about 2 min (P90 10 min)"),
        ] {
            assert!(said.contains(part), "{part}: {said}");
        }
        for workflow in ["eus-update", "hosted-update", "sdn-to-ovn"] {
            assert_eq!(of(workflow, |_| {}), "");
        }
    }
}
