//! The part of a comparison that a recheck needs. It has no baseline, since each report of a
//! recheck repeats its input.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use windlass_cluster::shell::quote;
use windlass_cluster::{Cluster, NodeName};
use windlass_common::check::{AcceptedFindings, FindingKey};
use windlass_engine::{ActivityError, Timestamp};

use super::comparison::Comparison;
use super::owners::{FAILED_CREATE, Owners};
use super::pod::{PodState, VM, WorkloadName, is_held_back, is_live, refusal, start_of};
use super::reader::{Place, Reader};
use super::report::{LostNode, WorkloadStop, WorseWorkload};
use super::tracker::WORKLOADS_A_LOOK;

/// The workloads and nodes that stop a run's next step.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Stops {
    place: Place,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    workloads: Vec<WorseWorkload>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    nodes: Vec<LostNode>,
    /// What a person has accepted, and is still worse than before.
    #[serde(skip_serializing_if = "AcceptedFindings::is_empty")]
    pub still_accepted: AcceptedFindings,
}

/// One of the [`Stops`], as a recheck shows it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StopFinding {
    pub key: FindingKey,
    pub text: String,
    pub remedy: String,
    pub since: Timestamp,
    /// The lost node, or the updated node on which the workload failed first.
    pub node: Option<NodeName>,
}

impl Comparison {
    /// The IDs of the workloads whose last ready pods a round may evict only after a person's yes.
    pub fn guarded_workloads(&self) -> BTreeSet<u32> {
        let worse = self.worse.workloads.iter().filter(|it| !it.only_restarts());
        let guarded =
            worse.filter(|it| self.settings.blocks() && !self.accepted.contains(&it.key()));
        guarded.map(|it| it.name.id).collect()
    }

    /// What stops any disruption, and with `is_point_of_no_return` also one that can't be undone.
    pub fn stops(&self, is_point_of_no_return: bool) -> Stops {
        let mut stops = Stops { place: self.place.clone(), ..Stops::default() };
        for one in &self.worse.workloads {
            let keys = [one.key(), one.way_back_key()];
            let [is_failure_accepted, is_loss_accepted] =
                keys.each_ref().map(|key| self.accepted.contains(key));
            let accepted = keys.into_iter().filter(|key| self.accepted.contains(key));
            stops.still_accepted.extend(accepted);
            let mut one = one.clone();
            one.needs_way_back &= is_point_of_no_return && !is_loss_accepted;
            if !one.asks() && self.last_pods.contains(&one.name.id) {
                one.stop = Some(WorkloadStop::LastPods);
            }
            if !one.asks() || is_failure_accepted {
                one.stop = None;
            }
            if one.stop.is_some() || one.needs_way_back {
                stops.workloads.push(one);
            }
        }
        for one in self.worse.nodes.iter().filter(|it| it.stops) {
            if self.accepted.contains(&one.key()) {
                stops.still_accepted.insert(one.key());
            } else {
                stops.nodes.push(one.clone());
            }
        }
        stops
    }
}

impl Stops {
    pub fn is_empty(&self) -> bool {
        self.workloads.is_empty() && self.nodes.is_empty() && self.still_accepted.is_empty()
    }

    /// As the run knows them.
    pub fn findings(&self) -> Vec<StopFinding> {
        let nodes = self.nodes.iter().map(|one| StopFinding {
            key: one.key(),
            text: one.to_string(),
            remedy: "find out why before more nodes are updated; a replacement does not show that \
                     they are safe"
                .to_owned(),
            since: one.since,
            node: Some(one.node.clone()),
        });
        nodes.chain(self.workloads.iter().flat_map(findings_of)).collect()
    }

    /// Without the workloads that run again. One that can't be read has not healed.
    pub async fn find(&self, cluster: &Cluster) -> Vec<StopFinding> {
        let mut current = self.clone();
        if !self.workloads.is_empty()
            && let Ok(reader) = Reader::connect(cluster, &self.place).await
        {
            for one in current.workloads.iter_mut().take(WORKLOADS_A_LOOK) {
                let expected = if one.pods.refused > 0 { one.pods.all } else { 0 };
                let counted = count_ready(&reader, &one.name, expected, cluster.time());
                let Ok((ready, all)) = counted.await else {
                    break;
                };
                (one.pods.ready, one.pods.all) = (ready, all);
                one.needs_way_back &= ready == 0 && all > 0;
                if ready == all {
                    one.stop = None;
                }
            }
        }
        current.findings()
    }
}

fn findings_of(one: &WorseWorkload) -> Vec<StopFinding> {
    // Only its controller's events tell of a pod that was never created.
    let objects = if one.reason == FAILED_CREATE { "events" } else { "pods" };
    let finding = |key, why: &str| StopFinding {
        key,
        text: format!("{one}; {why}"),
        remedy: format!(
            "find out why: `oc get {objects} -n {} -o wide`",
            quote(&one.name.namespace)
        ),
        since: one.since,
        node: one.node.clone(),
    };
    let why = match one.stop {
        Some(WorkloadStop::Protected) => Some("its namespace is protected"),
        Some(WorkloadStop::Canary) => Some("it fails on a canary"),
        Some(WorkloadStop::Broad) => Some("workloads of several namespaces fail"),
        Some(WorkloadStop::DaemonSet) => {
            Some("it fails on several updated nodes, and on no old one")
        }
        Some(WorkloadStop::LastPods) => Some("the next nodes have its last ready pods"),
        Some(WorkloadStop::Soon) | None => None,
    };
    let mut all = Vec::from_iter(why.map(|why| finding(one.key(), why)));
    if one.needs_way_back {
        all.push(finding(one.way_back_key(), "the next step can't be undone"));
    }
    all
}

/// How many of its pods are ready, and how many it should have. Pods that don't exist count up to
/// the `expected` number, if its controller still wants them.
pub(super) async fn count_ready(
    reader: &Reader<'_>,
    name: &WorkloadName,
    expected: u32,
    now: Timestamp,
) -> Result<(u32, u32), ActivityError> {
    let (mut ready, mut all, mut refused) = (0, 0, 0);
    let mut held = Vec::new();
    reader
        .each_pod(&name.query(), &mut |pod| {
            if WorkloadName::of(&pod).is_none_or(|it| it.id != name.id) {
                return;
            }
            if let Some(state) = PodState::of(&pod, Timestamp::default(), now) {
                all += 1;
                ready += u32::from(state == PodState::Ready);
            } else if refusal(&pod).is_some() {
                refused += u32::from(name.is_still_refused(start_of(&pod), now));
            } else if name.kind == VM && is_live(&pod) && is_held_back(&pod) {
                held.push(pod);
            }
        })
        .await?;
    let mut owners = Owners::default();
    let (cluster, namespace) = (reader.cluster(), Some(name.namespace.as_str()));
    if !held.is_empty() {
        owners.read_machines(cluster, namespace).await?;
        all += u32::from(held.iter().any(|pod| owners.has_io_error(name.id, pod)));
    }
    if all < expected {
        owners.read_controllers(cluster, namespace).await?;
        let owner = owners.controllers.get(&name.id);
        let wanted = owner.map_or(all + refused, |it| it.wanted);
        all = all.max(wanted.min(expected));
    }
    Ok((ready, all))
}
