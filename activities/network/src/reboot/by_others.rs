//! Finds the nodes that have booted since the switch, and so need no reboot.
//!
//! A node in doubt counts as not rebooted: its pods may have no network. Each request lengthens the
//! outage, so only hosts that show a sign of a boot are asked.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use serde::{Deserialize, Serialize};
use tokio::sync::OnceCell;
use windlass_cluster::command::CommandLimits;
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::views::{
    ClusterNetwork, Condition, Conditions as _, Node, View as _, timestamp,
};
use windlass_cluster::{Cluster, NodeName, Query};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, Planning, card, minutes, through_outage,
};
use windlass_common::rbac::{Permission, on};
use windlass_common::silent::SilentNode;
use windlass_common::undone::owns;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::hosts::ssh::{BOOT_ID, SshHost};

use super::server_status::ServerObservation;
use super::{Boot, Daemon, RebootMethod};
use crate::daemons::{READ_DAEMONS, deployed_at};
use crate::rbac::READ_CONFIG;
use crate::requested::require_requested;
use crate::switch::NETWORK_TYPE;
use crate::{CLUSTER, NetworkPlugin};

/// Allowed clock skew between hosts and the API server. A boot this close to the switch is
/// inconclusive.
pub(crate) const SKEW: Duration = Duration::from_secs(60);

/// An undisturbed run gets from the switch to the reboots sooner.
const UNATTENDED: Duration = minutes(10);

/// Prints what [`read_boot`] reads.
pub(crate) const BOOT_TIME: [&str; 3] = ["cat", "/proc/stat", BOOT_ID];

/// A host that does not answer must not hold up the others' reboots for long.
const LIMITS: CommandLimits =
    CommandLimits { time: Duration::from_secs(20), ..CommandLimits::QUICK };
const HOSTS_AT_A_TIME: usize = 16;

/// Fails if the plugin is no longer the requested one.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct FindRebooted {
    pub plugin: NetworkPlugin,
    /// The hosts are asked the way that they would be rebooted.
    pub by: RebootMethod,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct RebootedNodes {
    pub nodes: BTreeSet<NodeName>,
    /// The hosts that were asked in vain, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown: Vec<String>,
}

impl ClusterActivity for FindRebooted {
    card!("find-rebooted-nodes", Observe);
    const PLANNING: Planning<Self> = Planning::Predict(|find, _| find.assumed());
    type Output = RebootedNodes;

    fn summary(&self) -> String {
        "find the nodes that have booted since the switch".to_owned()
    }

    fn assumed(&self) -> Option<RebootedNodes> {
        Some(RebootedNodes::default())
    }

    /// The role for hosts adds the daemon. Without it, only ssh and the cloud answer.
    fn permissions() -> Vec<Permission> {
        [&[READ_CONFIG, on("list", "", "nodes")], READ_DAEMONS].concat()
    }

    fn limits(&self) -> ActivityOptions {
        through_outage(minutes(30))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RebootedNodes, ActivityError> {
        let cluster = cx.world();
        let network: ClusterNetwork = cluster.must_get(None, CLUSTER).await?;
        require_requested(&network, self.plugin)?;
        let mut found = RebootedNodes::default();
        let Some(deployed) = deployed_at(cluster, self.plugin).await? else {
            found.unknown.push("the time of the switch is unknown".to_owned());
            return Ok(found);
        };
        let hosts = HostSurvey {
            cluster,
            by: &self.by,
            since: switched_at(&network, deployed).plus(SKEW),
            daemons: OnceCell::new(),
        };
        let nodes: Vec<Node> = cluster.list(&Query::default()).await?;
        let (likely, others): (Vec<&Node>, Vec<&Node>) =
            nodes.iter().partition(|node| may_have_booted(node, hosts.since, cluster.time()));
        hosts.ask(&likely, &mut found).await;
        // While the control plane was down, nothing recorded that other nodes were.
        if likely.iter().any(|node| {
            node.is_control_plane() && found.nodes.contains(&NodeName::new(node.name()))
        }) {
            hosts.ask(&others, &mut found).await;
        }
        Ok(found)
    }
}

/// Daemons that an earlier migration has left may be older than the request.
fn switched_at(network: &ClusterNetwork, deployed: Timestamp) -> Timestamp {
    let entries = network.metadata.managed_fields.iter().flatten();
    let requests = entries.filter(|entry| owns(entry, NETWORK_TYPE));
    let requested = requests.filter_map(|entry| entry.time.as_ref()).min();
    requested.map_or(deployed, |at| timestamp(at).max(deployed))
}

/// Whether a node has returned since then, or may have done so unseen.
fn may_have_booted(node: &Node, since: Timestamp, now: Timestamp) -> bool {
    has_returned(node, since) || (node.is_control_plane() && now.since(since) >= UNATTENDED)
}

fn has_returned(node: &Node, since: Timestamp) -> bool {
    SilentNode::of(node).is_none()
        && node.condition("Ready").and_then(Condition::since) >= Some(since)
}

struct HostSurvey<'a> {
    cluster: &'a Cluster,
    by: &'a RebootMethod,
    since: Timestamp,
    daemons: OnceCell<Result<BTreeMap<NodeName, Daemon<'a>>, ActivityError>>,
}

impl HostSurvey<'_> {
    async fn ask(&self, nodes: &[&Node], found: &mut RebootedNodes) {
        let reads: Vec<_> = nodes.iter().map(|node| self.has_booted(node).boxed()).collect();
        let answers: Vec<_> =
            futures::stream::iter(reads).buffered(HOSTS_AT_A_TIME).collect().await;
        for (node, answer) in nodes.iter().zip(answers) {
            match answer {
                Ok(true) => {
                    found.nodes.insert(NodeName::new(node.name()));
                }
                Ok(false) => {}
                Err(error) => found.unknown.push(format!("{}: {error}", node.name())),
            }
        }
    }

    async fn has_booted(&self, node: &Node) -> Result<bool, ActivityError> {
        let unknown = |why: String| ActivityError::transient("unknown-boot", why);
        let boot = Boot::of(node);
        if let (RebootMethod::OpenStack { cloud }, Some(server)) = (self.by, &boot.server) {
            let seen = ServerObservation::of(self.cluster, cloud, server).await?;
            if seen.and_then(|it| it.rebooted_at()) >= Some(self.since) {
                return Ok(true);
            }
            // The cloud has no record of a reboot from inside, so the daemon is tried too.
            if !has_returned(node, self.since) {
                return Ok(false);
            }
        }
        if let Some(silent) = SilentNode::of(node) {
            return Err(unknown(silent.to_string()));
        }
        let output = if let RebootMethod::Ssh { user } = self.by {
            let host = SshHost::to(self.cluster, &boot, user)?;
            host.command(&BOOT_TIME, CommandEffect::Read, LIMITS).await?
        } else {
            let daemons = self.daemons.get_or_init(|| Daemon::all(self.cluster)).await;
            let daemon = daemons.as_ref().map_err(Clone::clone)?.get(&boot.node);
            let daemon = daemon.ok_or_else(|| unknown("it has no daemon".to_owned()))?;
            daemon.command(&BOOT_TIME, CommandEffect::Read, LIMITS).await?
        };
        let booted = read_boot(&String::from_utf8_lossy(&output.stdout), &boot.boot_id);
        Ok(booted.map_err(unknown)? >= self.since)
    }
}

/// The boot time in `/proc/stat`, if the host's boot ID matches the node's.
pub(crate) fn read_boot(text: &str, boot_id: &str) -> Result<Timestamp, String> {
    let seconds =
        text.lines().find_map(|line| line.strip_prefix("btime ")?.trim().parse::<i64>().ok());
    let seconds = seconds.ok_or_else(|| "its kernel does not report when it booted".to_owned())?;
    if text.lines().last().map(str::trim) != Some(boot_id) {
        return Err("it rebooted just now".to_owned());
    }
    Ok(Timestamp::from_micros(seconds.saturating_mul(1_000_000)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// upstream: ready-changes-at-boot
    #[test]
    fn only_hosts_with_a_sign_of_a_boot_are_asked() {
        let at = |minute| Timestamp::default().plus(minutes(minute));
        let cases = [
            ("worker", "True", 50, 105, false),
            ("master", "True", 50, 105, false),
            ("worker", "True", 103, 105, true),
            ("worker", "False", 103, 105, true),
            ("worker", "Unknown", 103, 105, false),
            ("worker", "True", 50, 160, false),
            ("master", "True", 50, 160, true),
        ];
        for (role, status, changed, now, expected) in cases {
            let time = at(changed).to_datetime();
            let ready = json!({"type": "Ready", "status": status, "lastTransitionTime": time});
            let labels = json!({format!("node-role.kubernetes.io/{role}"): ""});
            let node = json!({"metadata": {"labels": labels}, "status": {"conditions": [ready]}});
            let found = may_have_booted(&serde_json::from_value(node).unwrap(), at(100), at(now));
            assert_eq!(found, expected, "{role} {ready} {now}");
        }
    }

    #[test]
    fn boot_time_counts_only_if_boot_ids_match() {
        let check = |text: &str, expect: Result<i64, &str>| {
            let found = read_boot(text, "b1").map(|at| at.as_micros() / 1_000_000);
            assert_eq!(found, expect.map_err(str::to_owned), "{text}");
        };
        check("cpu  1 2\nbtime 1772431200\nprocesses 9\nb1\n", Ok(1_772_431_200));
        check("cpu  1 2\nbtime 1772431200\nb2\n", Err("it rebooted just now"));
        check("cpu  1 2\nbtime soon\nb1\n", Err("its kernel does not report when it booted"));
        check("", Err("its kernel does not report when it booted"));
    }
}
