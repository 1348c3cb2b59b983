//! Waits for database clients to pick up the new addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_cluster::shell::quote;
use windlass_cluster::views::{DaemonSet, Deployment, Pod, View as _};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, waits,
};
use windlass_common::condition::unschedulable;
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::workload::{ClientPods, ClientWorkload};
use super::{OVN_DB_IPS, OvnClient, changed, unreadable};
use crate::rbac::READ_CLIENT;
use crate::rollout::{
    WorkloadProgress, is_observed, of_daemon_set, of_deployment, refuse_pause, troubles,
};
use crate::silence::{NeededNode, describe_unready};
use crate::template::AddressVariable;

/// A pod takes a few seconds to start.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Each poll lists all pods and nodes, so the polls of a large workload are further apart.
const POLL_INTERVAL_A_POD: Duration = Duration::from_millis(50);
/// Counted from the last pod that was replaced: on hundreds of nodes, a DaemonSet takes hours.
const LIMIT: Duration = Duration::from_hours(1);
/// Controllers act within seconds. After this long, a rollout stays stalled while a node is not
/// ready.
const HELD_UP_AFTER: Duration = Duration::from_secs(60);

/// Waits until every pod of a workload has the new addresses and is ready, unless it can't be placed.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AwaitClient {
    pub client: OvnClient,
    pub addresses: Vec<IpAddr>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ClientRolledOut {
    pub evidence: String,
    /// Whether stale pods remain on ready nodes because an unready node uses up the DaemonSet's
    /// `maxUnavailable`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub held_up: bool,
    /// One line for each pod that finds no node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unplaced: Vec<String>,
    /// One line for each pod that keeps the old addresses, because its node is not ready.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<String>,
}

impl ClusterActivity for AwaitClient {
    card!("await-database-client", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = ClientRolledOut;

    fn summary(&self) -> String {
        format!("wait until {} is rolled out", self.client.name)
    }

    fn assumed(&self) -> Option<ClientRolledOut> {
        Some(ClientRolledOut {
            evidence: windlass_common::text::requests::ASSUMED.to_owned(),
            held_up: false,
            unplaced: Vec::new(),
            left: Vec::new(),
        })
    }

    fn permissions() -> Vec<Permission> {
        READ_CLIENT.to_vec()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_ROLLOUT
    }

    /// Nodes update one at a time, within minutes each; a thousand take a working day.
    fn limits(&self) -> ActivityOptions {
        waits(minutes(12 * 60))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ClientRolledOut, ActivityError> {
        let mut still = RolloutStall::default();
        let mut no_room = RolloutStall::default();
        let mut idle = RolloutStall::default();
        let client = &self.client;
        let mut until = cx.now().plus(LIMIT);
        let mut fewest_stale = usize::MAX;
        loop {
            let found = ClientWorkload::read(cx.world(), client).await?;
            let configured =
                AddressVariable::read(&found.template().spec, &client.container, OVN_DB_IPS);
            let configured = configured.map_err(|why| unreadable(&client.name, &why))?;
            if configured.addresses != self.addresses {
                return Err(changed(client, &configured.addresses, &self.addresses));
            }
            let pods = found.pods(cx.world()).await?;
            let look = ClientObservation {
                container: &client.container,
                addresses: &self.addresses,
                pods: &pods,
            };
            let lacks_nodes = no_room.lasts(look.only_unplaced(&found), cx.now());
            let mut why = match look.judge(&found, lacks_nodes) {
                Ok(evidence) => {
                    return Ok(ClientRolledOut {
                        evidence: format!("{}: {evidence}", client.name),
                        held_up: false,
                        unplaced: look.unplaced(),
                        left: look.left(client),
                    });
                }
                Err(why) => format!("{}: {why}", client.name),
            };
            if still.lasts(look.held_up(&found), cx.now()) {
                return Ok(ClientRolledOut {
                    evidence: format!("{why}{}", pods.left_out()),
                    held_up: true,
                    unplaced: Vec::new(),
                    left: look.left(client),
                });
            }
            if let ClientWorkload::Deployment(deployment) = &found {
                refuse_pause(deployment)?;
                let is_stalled = idle.lasts(look.idle_pods(), cx.now());
                if is_stalled && let Some(needed) = look.needed_node() {
                    why = needed.wait(&why, cx.now())?;
                }
            }
            let stale = pods.pods.iter().filter(|pod| look.is_stale(pod)).count();
            if stale < fewest_stale {
                fewest_stale = stale;
                until = cx.now().plus(LIMIT);
            }
            if cx.now() >= until {
                let message = format!(
                    "{why}; waited {} min; check its pods, then retry",
                    LIMIT.as_secs() / 60
                );
                return Err(ActivityError::transient("rollout-limit", message));
            }
            cx.progress(why);
            let count = u32::try_from(pods.pods.len()).unwrap_or(u32::MAX);
            cx.sleep(POLL_INTERVAL.max(POLL_INTERVAL_A_POD * count)).await;
        }
    }
}

/// Tracks how long a stalled rollout has been unchanged.
#[derive(Default)]
struct RolloutStall(Option<(Vec<String>, Timestamp)>);

impl RolloutStall {
    /// Records a sample; returns whether it has been unchanged long enough.
    fn lasts(&mut self, left: Option<Vec<String>>, now: Timestamp) -> bool {
        let since = |before: &(Vec<String>, Timestamp)| {
            (Some(&before.0) == left.as_ref()).then_some(before.1)
        };
        let since = self.0.as_ref().and_then(since).unwrap_or(now);
        self.0 = left.map(|left| (left, since));
        self.0.is_some() && now.since(since) >= HELD_UP_AFTER
    }
}

/// The pods of a workload, and the addresses that they should have.
pub(super) struct ClientObservation<'a> {
    pub(super) container: &'a str,
    pub(super) addresses: &'a [IpAddr],
    pub(super) pods: &'a ClientPods,
}

impl ClientObservation<'_> {
    /// Returns evidence that the rollout is done, or why it is not. `lacks_nodes` says that only pods
    /// that can't be placed have been missing for a while.
    fn judge(&self, found: &ClientWorkload, lacks_nodes: bool) -> Result<String, String> {
        match found {
            ClientWorkload::Deployment(deployment) => self.deployment(deployment, lacks_nodes),
            ClientWorkload::DaemonSet(set) if set.spec.update_strategy.kind == "OnDelete" => {
                let evidence =
                    "it is updated; its pods pick that up once they are deleted".to_owned();
                if is_observed(set) {
                    Ok(evidence)
                } else {
                    Err("its change is not observed yet".to_owned())
                }
            }
            ClientWorkload::DaemonSet(set) => self.daemon_set(set),
        }
    }

    fn deployment(&self, deployment: &Deployment, lacks_nodes: bool) -> Result<String, String> {
        let progress = of_deployment(deployment);
        if let Some(stale) = self.pods.within_reach().find(|pod| self.is_stale(pod)) {
            return Err(
                self.waiting(&progress, &format!("pod {} still has old addresses", stale.name()))
            );
        }
        let status = &deployment.status;
        let replaced = deployment.generation() <= status.observed_generation
            && status.updated_replicas >= deployment.spec.replicas.unwrap_or(1)
            && status.replicas <= status.updated_replicas;
        let ready = self.count_serving();
        let lacking = || self.pods.pods.iter().filter(|pod| !pod.is_ready());
        // A pod on a dead node never starts; it is enough that all others are up. A pod without a
        // node may only be waiting for its predecessor to end, so that must have lasted.
        let rest_is_lost = replaced
            && ready > 0
            && (lacks_nodes || lacking().all(|pod| self.pods.is_out_of_reach(pod)));
        if progress == WorkloadProgress::Done || rest_is_lost {
            return Ok(format!(
                "{ready} pods with the new addresses are ready{}",
                self.pods.left_out()
            ));
        }
        Err(self.waiting(&progress, "not every pod is ready"))
    }

    fn daemon_set(&self, set: &DaemonSet) -> Result<String, String> {
        let progress = of_daemon_set(set);
        if !is_observed(set) || (self.pods.unready.is_empty() && progress != WorkloadProgress::Done)
        {
            return Err(self.waiting(&progress, "not every pod is ready"));
        }
        self.every_node_is_served(set)?;
        if let Some(stale) = self.pods.within_reach().find(|pod| self.is_stale(pod)) {
            return Err(
                self.waiting(&progress, &format!("pod {} still has old addresses", stale.name()))
            );
        }
        if let Some(unready) = self.pods.within_reach().find(|pod| !pod.is_ready()) {
            return Err(self.waiting(&progress, &format!("pod {} is not ready", unready.name())));
        }
        let ready = self.count_serving();
        Ok(format!("{ready} pods with the new addresses are ready{}", self.pods.left_out()))
    }

    /// Pods that a DaemonSet is not replacing in this sample: a node is not ready, and the others
    /// are idle.
    fn held_up(&self, found: &ClientWorkload) -> Option<Vec<String>> {
        let ClientWorkload::DaemonSet(set) = found else {
            return None;
        };
        let held = is_observed(set)
            && !self.pods.unready.is_empty()
            && self.pods.within_reach().all(serves);
        let stale: Vec<String> = self
            .pods
            .within_reach()
            .filter(|pod| self.is_stale(pod))
            .map(|pod| pod.uid_text().to_owned())
            .collect();
        (held && !stale.is_empty()).then_some(stale)
    }

    /// A Deployment's pods that find no node, if all others are ready. One that terminates may still
    /// make room.
    fn only_unplaced(&self, found: &ClientWorkload) -> Option<Vec<String>> {
        let (unplaced, placed): (Vec<&Pod>, Vec<&Pod>) =
            self.pods.pods.iter().partition(|pod| unschedulable(pod).is_some());
        let rests = |pod: &&Pod| self.pods.is_out_of_reach(pod) || serves(pod);
        let applies = matches!(found, ClientWorkload::Deployment(_))
            && !unplaced.is_empty()
            && placed.iter().all(rests);
        let uids = unplaced.iter().map(|pod| pod.uid_text().to_owned());
        applies.then(|| uids.collect())
    }

    fn unplaced(&self) -> Vec<String> {
        let line = |pod: &Pod| {
            let why = unschedulable(pod)?;
            Some(format!("pod {} finds no node: {why}", pod.name()))
        };
        self.pods.pods.iter().filter_map(line).collect()
    }

    fn count_serving(&self) -> usize {
        self.pods.within_reach().filter(|pod| serves(pod)).count()
    }

    /// All pods, unless one is starting or ending on a node that is ready.
    fn idle_pods(&self) -> Option<Vec<String>> {
        let uids = self.pods.pods.iter().map(|pod| pod.uid_text().to_owned());
        self.pods.within_reach().all(serves).then(|| uids.collect())
    }

    /// A silent node that has one of a Deployment's pods. That pod neither starts nor ends, and if
    /// it is deleted, its successor may be placed on the same node.
    fn needed_node(&self) -> Option<NeededNode> {
        let mut pods = self.pods.pods.iter();
        let silent = pods.find_map(|pod| SilentNode::of(self.pods.unready_node_of(pod)?))?;
        let remedy = format!(
            "the rollout waits for a pod there, so bring it back. Or make sure that its machine \
             is off, and have an administrator run `kubectl delete node {}`",
            quote(&silent.node)
        );
        Some(NeededNode { silent, remedy })
    }

    fn left(&self, client: &OvnClient) -> Vec<String> {
        let line = |pod: &Pod| {
            let cause = describe_unready(self.pods.unready_node_of(pod)?)?;
            Some(client.describe_left_pod(pod.name(), &cause))
        };
        let stale = self.pods.pods.iter().filter(|pod| self.is_stale(pod));
        stale.filter_map(line).collect()
    }

    /// Checks that the desired number of nodes have a pod. On a node that is not ready, a
    /// terminating one counts too, because it does not end and so gets no successor.
    pub(super) fn every_node_is_served(&self, set: &DaemonSet) -> Result<(), String> {
        let staying = self.pods.pods.iter().filter(|pod| {
            pod.metadata.deletion_timestamp.is_none() || self.pods.unready_node_of(pod).is_some()
        });
        let served =
            staying.filter_map(|pod| pod.spec.node_name.as_ref()).collect::<BTreeSet<_>>().len();
        let wished = usize::try_from(set.status.desired_number_scheduled).unwrap_or_default();
        if served >= wished {
            Ok(())
        } else {
            Err(format!("{served} of {wished} nodes have a pod"))
        }
    }

    /// Whether a pod has old addresses and is not terminating.
    pub(super) fn is_stale(&self, pod: &Pod) -> bool {
        let setting = AddressVariable::read(&pod.spec, self.container, OVN_DB_IPS);
        pod.metadata.deletion_timestamp.is_none()
            && !setting.is_ok_and(|setting| setting.addresses == self.addresses)
    }

    fn waiting(&self, progress: &WorkloadProgress, otherwise: &str) -> String {
        let why = match progress {
            WorkloadProgress::Done => otherwise,
            WorkloadProgress::Waiting(why) | WorkloadProgress::Stuck(why) => why,
        };
        let troubles = troubles(&self.pods.pods);
        if troubles.is_empty() { why.to_owned() } else { format!("{why}; {}", troubles.join("; ")) }
    }
}

/// A terminating pod stays ready until its containers have stopped.
fn serves(pod: &Pod) -> bool {
    pod.is_ready() && pod.metadata.deletion_timestamp.is_none()
}
