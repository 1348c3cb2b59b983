//! Restarts DaemonSet pods one at a time, by UID, when the strategy requires it or an unready node
//! stalls the rollout.

use std::net::IpAddr;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::views::{DaemonSet, Pod, View as _};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, PlanState, Planning, Spread, card, minutes, slow,
};
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};

use super::leaders::{self, DatabaseOutage};
use super::rollout::ClientObservation;
use super::workload::{ClientPods, ClientWorkload};
use super::{ClientKind, OVN_DB_IPS, OvnClient, unreadable};
use crate::ExactRequests;
use crate::exact::pod_deletion;
use crate::rbac::{DELETE_POD, READ_CENTRAL, READ_CLIENT};
use crate::rollout::troubles;
use crate::silence::{NeededNode, describe_unready};
use crate::template::AddressVariable;

/// OVS restarts within seconds; each poll costs two list calls.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// An image may have to be pulled.
const LIMIT: Duration = Duration::from_mins(10);

const CHECK_RESTARTED_NODE: &str = "the restart of its pod may have cut it off, so check that \
     machine. If the cause is another, `windlass approve` at the gate goes on without the node";

/// An ovs-ovn pod with stale addresses.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvsPod {
    pub name: String,
    pub uid: String,
    pub node: NodeName,
}

/// Lists a DaemonSet's pods with stale addresses, by node. Skips unready nodes; empty if the
/// DaemonSet can replace them itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListStalePods {
    /// The DaemonSet.
    pub client: OvnClient,
    pub addresses: Vec<IpAddr>,
}

impl ClusterActivity for ListStalePods {
    card!("list-stale-ovs-pods", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<OvsPod>;

    fn summary(&self) -> String {
        format!("list the pods of {} that were started with old addresses", self.client.name)
    }

    fn assumed(&self) -> Option<Vec<OvsPod>> {
        None
    }

    fn permissions() -> Vec<Permission> {
        READ_CLIENT.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<OvsPod>, ActivityError> {
        let Some((_, _, pods)) = read(cx.world(), &self.client).await? else {
            return Ok(Vec::new());
        };
        if !pods.unready.is_empty() {
            cx.progress(format!(
                "{}: pods on nodes that are not ready are left alone{}",
                self.client.name,
                pods.left_out()
            ));
        }
        let look = ClientObservation {
            container: &self.client.container,
            addresses: &self.addresses,
            pods: &pods,
        };
        let stale = pods.within_reach().filter(|pod| look.is_stale(pod));
        let described = |pod: &Pod| {
            let node = NodeName::new(pod.spec.node_name.clone().unwrap_or_default());
            OvsPod { name: pod.name().to_owned(), uid: pod.uid_text().to_owned(), node }
        };
        Ok(stale.map(described).collect())
    }
}

/// The DaemonSet, its template's addresses and its pods; `None` if we need not delete them.
async fn read(
    cluster: &Cluster,
    client: &OvnClient,
) -> Result<Option<(DaemonSet, Vec<IpAddr>, ClientPods)>, ActivityError> {
    if client.kind == ClientKind::Deployment {
        return Ok(None);
    }
    let found = ClientWorkload::read(cluster, client).await?;
    let configured = AddressVariable::read(&found.template().spec, &client.container, OVN_DB_IPS)
        .map_err(|why| unreadable(&client.name, &why))?;
    let pods = found.pods(cluster).await?;
    Ok(by_hand(found, &pods).map(|set| (set, configured.addresses, pods)))
}

fn by_hand(found: ClientWorkload, pods: &ClientPods) -> Option<DaemonSet> {
    match found {
        ClientWorkload::DaemonSet(set)
            if set.spec.update_strategy.kind == "OnDelete" || !pods.unready.is_empty() =>
        {
            Some(set)
        }
        ClientWorkload::DaemonSet(_) | ClientWorkload::Deployment(_) => None,
    }
}

/// Deletes a DaemonSet pod by UID if all others are ready and both databases have a leader, and
/// waits for a ready replacement. Does nothing if the DaemonSet can replace its pods itself.
///
/// It leaves the pod of a node that is not ready. But a node that falls silent during its restart
/// calls a person: if the restart has cut it off, the run would do the same to every other node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RestartOvsPod {
    /// The DaemonSet.
    pub client: OvnClient,
    pub pod: OvsPod,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct OvsPodRestarted {
    /// Whether this attempt deleted nothing.
    pub already: bool,
    /// What was left undone, because the node is not ready.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left: Option<String>,
}

impl ClusterActivity for RestartOvsPod {
    card!("restart-ovs-pod", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = OvsPodRestarted;

    fn summary(&self) -> String {
        format!("restart {} on {}", self.client.name, self.pod.node)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!(
            "DELETE /api/v1/namespaces/{}/pods/{} with its uid",
            self.client.namespace, self.pod.name
        )]
    }

    fn assumed(&self) -> Option<OvsPodRestarted> {
        Some(OvsPodRestarted { already: false, left: None })
    }

    fn permissions() -> Vec<Permission> {
        [READ_CENTRAL, READ_CLIENT, &[DELETE_POD]].concat()
    }

    fn duration(&self, _: &PlanState) -> Spread {
        Spread::POD_RESTART
    }

    fn limits(&self) -> ActivityOptions {
        slow(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<OvsPodRestarted, ActivityError> {
        let outage = || leaders::outage(&cx, &self.client.namespace);
        Box::pin(self.run_unless(&cx, outage)).await
    }
}

impl ExactRequests for RestartOvsPod {
    fn exact_requests(
        &self,
        _: &Cluster,
    ) -> impl Future<Output = Result<Vec<String>, ActivityError>> + Send {
        let deletion = pod_deletion(self.client.namespace.as_str(), &self.pod.name);
        std::future::ready(Ok(vec![deletion]))
    }
}

impl RestartOvsPod {
    async fn run_unless<F: Future<Output = DatabaseOutage>>(
        &self,
        cx: &ActivityContext<Cluster>,
        outage: impl Fn() -> F,
    ) -> Result<OvsPodRestarted, ActivityError> {
        let mut already = true;
        // An earlier attempt may have deleted the pod while its node still reported.
        let mut has_reported = cx.attempt().number > 1;
        let mut until = cx.now().plus(LIMIT);
        loop {
            let found = read(cx.world(), &self.client).await?;
            let Some((set, addresses, pods)) = found else {
                return Ok(OvsPodRestarted { already: true, left: None });
            };
            let look = ClientObservation {
                container: &self.client.container,
                addresses: &addresses,
                pods: &pods,
            };
            let node = pods.unready.get(self.pod.node.as_str());
            let silent = node.and_then(SilentNode::of);
            has_reported |= silent.is_none();
            match decide(&self.pod, &look, &set) {
                RestartAction::Done => {
                    return Ok(OvsPodRestarted { already, left: None });
                }
                RestartAction::Leave(cause) => {
                    let left = Some(self.client.describe_left_pod(&self.pod.name, &cause));
                    return Ok(OvsPodRestarted { already, left });
                }
                RestartAction::Delete => {
                    if let Some(why) = outage().await? {
                        let why = format!("pod {} is left alone while {why}", self.pod.name);
                        self.wait(cx, until, why).await?;
                        continue;
                    }
                    if self.delete(cx).await? {
                        (already, until) = (false, cx.now().plus(LIMIT));
                    }
                    let waiting_for =
                        format!("pod {} on {} is to end", self.pod.name, self.pod.node);
                    self.wait(cx, until, waiting_for).await?;
                }
                RestartAction::Wait(why) => match silent {
                    None => self.wait(cx, until, why).await?,
                    Some(silent) if has_reported => {
                        let remedy = CHECK_RESTARTED_NODE.to_owned();
                        let why = NeededNode { silent, remedy }.wait(&why, cx.now())?;
                        self.wait(cx, until, why).await?;
                    }
                    Some(silent) => {
                        let name = &self.client.name;
                        let left = Some(format!(
                            "{silent}, so its new pod of {name} was not awaited; check that pod \
                             when the node is back"
                        ));
                        return Ok(OvsPodRestarted { already, left });
                    }
                },
            }
        }
    }

    /// Returns false if the pod was gone or replaced by one with the same name.
    async fn delete(&self, cx: &ActivityContext<Cluster>) -> Result<bool, ActivityError> {
        match cx
            .world()
            .delete::<Pod>(Some(self.client.namespace.as_str()), &self.pod.name, &self.pod.uid)
            .await
        {
            Ok(()) => Ok(true),
            Err(error) if error.is_not_found() || error.is_precondition() => Ok(false),
            Err(error) => Err(error.into()),
        }
    }

    async fn wait(
        &self,
        cx: &ActivityContext<Cluster>,
        until: Timestamp,
        why: String,
    ) -> Result<(), ActivityError> {
        if cx.now() >= until {
            let name = &self.client.name;
            let node = &self.pod.node;
            let minutes = LIMIT.as_secs() / 60;
            let message = format!(
                "the restart of {name} on {node} has been waiting for {minutes} min: {why}; check \
                 its pods, then retry"
            );
            return Err(ActivityError::transient("restart-limit", message));
        }
        cx.progress(why);
        cx.sleep(POLL_INTERVAL).await;
        Ok(())
    }
}

/// The next step in restarting a pod.
#[derive(PartialEq, Eq, Debug)]
enum RestartAction {
    Delete,
    Wait(String),
    /// The pod would not come back, because its node is not ready. The text says so.
    Leave(String),
    Done,
}

fn decide(pod: &OvsPod, look: &ClientObservation<'_>, set: &DaemonSet) -> RestartAction {
    let ClientPods { pods, ready, unready } = look.pods;
    let node = pod.node.as_str();
    let here = |one: &&Pod| one.spec.node_name.as_deref() == Some(node);
    let stays = |one: &&Pod| one.metadata.deletion_timestamp.is_none();
    if let Some(old) = pods.iter().find(|one| one.uid_text() == pod.uid) {
        if !stays(&old) {
            return RestartAction::Wait(format!("pod {} on {node} is terminating", pod.name));
        }
        if let Some(cause) = unready.get(node).and_then(describe_unready) {
            return RestartAction::Leave(cause);
        }
        return match disturbed(pod, look, set) {
            None => RestartAction::Delete,
            Some(why) => {
                RestartAction::Wait(format!("pod {} on {node} is left alone while {why}", pod.name))
            }
        };
    }
    if !ready.contains(node) && !unready.contains_key(node) {
        return RestartAction::Done;
    }
    let new = pods.iter().filter(here).find(stays);
    match new {
        Some(new) if new.is_ready() && !look.is_stale(new) => RestartAction::Done,
        Some(new) if look.is_stale(new) => {
            RestartAction::Wait(format!("pod {} on {node} still has old addresses", new.name()))
        }
        Some(new) => RestartAction::Wait(troubles(std::slice::from_ref(new)).join("; ")),
        None => RestartAction::Wait(format!("{node} has no new pod yet")),
    }
}

/// Why no further pod may be deleted now: a node's pod is missing or not ready.
fn disturbed(pod: &OvsPod, look: &ClientObservation<'_>, set: &DaemonSet) -> Option<String> {
    let others = || look.pods.within_reach().filter(|one| one.uid_text() != pod.uid);
    if let Some(ending) = others().find(|one| one.metadata.deletion_timestamp.is_some()) {
        return Some(format!("pod {} is terminating", ending.name()));
    }
    if let Some(unready) = others().find(|one| !one.is_ready()) {
        return Some(troubles(std::slice::from_ref(unready)).join("; "));
    }
    look.every_node_is_served(set).err()
}

#[cfg(test)]
mod tests;
