//! Schedules exactly one reboot of a host.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::views::Node;
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, Planning, card, requests_per_node, through_outage,
};
use windlass_common::condition::dead_node_remedy;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::overtaken::OVERTAKEN;
use windlass_common::rbac::Permission;
use windlass_common::silent::SilentNode;
use windlass_engine::{ActivityContext, ActivityError, FailureKind, Timestamp};
use windlass_openshift::hosts::boots::BootComparison;
use windlass_openshift::hosts::daemon::{DAEMON, EXEC_ON_HOSTS, NAMESPACE};
use windlass_openshift::hosts::host::NodeHost;

use super::Boot;
use crate::NetworkPlugin;
use crate::requested::{TAKEN_BACK, boot_id_if_requested};

/// The delay for a reboot that is already due, so the response can arrive first.
const SHORTEST_DELAY: Duration = Duration::from_secs(10);

/// Delays the control plane's reboot, so that all requests are sent before the API goes down. It
/// also counts from a late request, since those for other hosts may be a minute later still.
pub const CONTROL_PLANE_AFTER: Duration = Duration::from_secs(180);

/// Schedules a reboot with a transient unit that checks the boot ID first. Idempotent: before the
/// reboot the unit already exists, and afterwards the boot ID differs.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ArmReboot {
    /// The node and its boot ID before the reboot.
    pub boot: Boot,
    /// By the runner's clock. The host is told only how long to wait.
    pub at: Timestamp,
    /// The unit name, which includes the run and node.
    pub unit: String,
    #[serde(default, skip_serializing_if = "HostAccess::is_daemon")]
    pub way: HostAccess,
    /// The plugin that must still be requested. Absent in older histories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plugin: Option<NetworkPlugin>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RebootArmed {
    /// The host will reboot.
    Armed,
    /// The reboot was already scheduled.
    AlreadyArmed,
    /// The node no longer exists.
    Gone,
    AlreadyRebooted {
        /// The current boot ID.
        boot_id: String,
    },
}

impl ClusterActivity for ArmReboot {
    card!("arm-reboot", Guarded);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> = Meaning::<Self>::NONE
        .marks(&[WorkMark::FindsBegun(Harm::NetworkOutage), WorkMark::Mends(Harm::NetworkOutage)]);
    type Output = RebootArmed;

    fn summary(&self) -> String {
        match &self.way {
            HostAccess::Daemon | HostAccess::Pod { .. } => {
                format!("reboot {} once, unless it already has", self.boot.node)
            }
            HostAccess::Ssh { user } => {
                format!("reboot {} once over ssh as {user}, unless it already has", self.boot.node)
            }
        }
    }

    fn requests(&self) -> Vec<String> {
        let node = &self.boot.node;
        let address = self.boot.addresses.first();
        vec![match &self.way {
            HostAccess::Daemon | HostAccess::Pod { .. } => {
                format!("EXEC {NAMESPACE}/{DAEMON} on {node}: systemd-run … systemctl reboot")
            }
            HostAccess::Ssh { user } => {
                let place = address.map_or_else(|| node.to_string(), ToString::to_string);
                format!("ssh {user}@{place} sudo -n systemd-run … systemctl reboot")
            }
        }]
    }

    fn assumed(&self) -> Option<RebootArmed> {
        Some(RebootArmed::Armed)
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.boot.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Ok(RebootArmed::Gone)
    }

    /// The main role of every migration adds the network and the watches.
    fn permissions() -> Vec<Permission> {
        EXEC_ON_HOSTS.to_vec()
    }

    /// The wait for its turn counts, behind the requests for all other hosts.
    fn limits(&self) -> ActivityOptions {
        through_outage(requests_per_node().timeout)
    }

    /// The request for a silent node is repeated, because the node may come back without a reboot.
    /// The other hosts get theirs in the meantime.
    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RebootArmed, ActivityError> {
        let error = match self.arm(&cx).await {
            Ok(armed) => return Ok(armed),
            Err(error) => error,
        };
        if [ActivityError::FENCED, OVERTAKEN, TAKEN_BACK].contains(&&*error.code) {
            return Err(error);
        }
        let Some(node) = last_known(cx.world(), self.boot.node.as_str()).await else {
            return Err(error);
        };
        let Some(silent) = SilentNode::of(&node) else {
            return Err(error);
        };
        let mut failure = silent.error(&dead_node_remedy(&node));
        if error.kind == FailureKind::Unknown {
            failure.kind = FailureKind::Unknown;
        }
        Err(failure)
    }
}

/// The node as it is, or as it was last seen: the reboots of the other hosts take the API away.
async fn last_known(cluster: &Cluster, name: &str) -> Option<Node> {
    if let Ok(node) = cluster.get::<Node>(None, name).await {
        return node;
    }
    let snapshots = cluster.snapshots();
    let snapshot = snapshots.borrow();
    let node = snapshot.nodes.get(name)?;
    Some(Node::clone(node))
}

impl ArmReboot {
    async fn arm(&self, cx: &ActivityContext<Cluster>) -> Result<RebootArmed, ActivityError> {
        let cluster = cx.world();
        let boot_id =
            boot_id_if_requested(cx, self.plugin, &self.boot.node, &self.boot.boot_id).await?;
        if boot_id != self.boot.boot_id {
            return Ok(RebootArmed::AlreadyRebooted { boot_id });
        }
        let host = NodeHost::reach(cluster, &self.boot, &self.way).await?;
        if let BootComparison::OtherBoot(boot_id) = host.identify().await? {
            return Ok(RebootArmed::AlreadyRebooted { boot_id });
        }
        let words = self.words(self.delay(cx.now()).as_secs());
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let output = host.command(&words, CommandEffect::Write).await?;
        if output.code == 0 {
            return Ok(RebootArmed::Armed);
        }
        let timer = format!("{}.timer", self.unit);
        let show = ["systemctl", "show", "--property=ActiveState", "--value", &timer];
        let shown = host.command(&show, CommandEffect::Read).await?;
        if String::from_utf8_lossy(&shown.stdout).trim() == "active" {
            return Ok(RebootArmed::AlreadyArmed);
        }
        let message = format!(
            "{} could not be rebooted: {}; check `{} systemctl list-timers`, then retry",
            self.boot.node,
            output.describe(),
            host.shell()
        );
        Err(ActivityError::transient("not-armed", message))
    }

    fn delay(&self, now: Timestamp) -> Duration {
        let shortest = if self.boot.control_plane { CONTROL_PLANE_AFTER } else { SHORTEST_DELAY };
        self.at.since(now).max(shortest)
    }

    fn words(&self, seconds: u64) -> Vec<String> {
        let script = format!(
            "[ \"$(cat /proc/sys/kernel/random/boot_id)\" = \"{}\" ] && systemctl reboot",
            self.boot.boot_id
        );
        let unit = format!("--unit={}", self.unit);
        let active = format!("--on-active={seconds}");
        let words = [
            "systemd-run",
            &unit,
            &active,
            "--timer-property=AccuracySec=1s",
            "/bin/sh",
            "-c",
            &script,
        ];
        words.into_iter().map(str::to_owned).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_control_plane_reboots_last_however_late_the_requests_are() {
        let second = |count| Timestamp::default().plus(Duration::from_secs(count));
        for (control_plane, now, delay) in [
            (false, 0, 300),
            (true, 0, 300),
            (false, 200, 100),
            (true, 200, 180),
            (false, 900, 10),
            (true, 900, 180),
        ] {
            let boot =
                serde_json::json!({"node": "a", "boot_id": "1", "control_plane": control_plane});
            let arm = serde_json::json!({"boot": boot, "at": second(300), "unit": "u"});
            let arm: ArmReboot = serde_json::from_value(arm).unwrap();
            assert_eq!(arm.delay(second(now)).as_secs(), delay, "{boot} at {now}");
        }
    }

    /// Catches: the method is not recorded; the wrong method is described.
    #[test]
    fn plan_shows_reboot_method_and_old_histories_default_to_daemon() {
        let old = serde_json::json!({"boot": {"node": "a", "boot_id": "1"}, "at": 0, "unit": "u"});
        let daemon: ArmReboot = serde_json::from_value(old.clone()).unwrap();
        assert_eq!(
            (daemon.way.clone(), serde_json::to_value(&daemon).unwrap()),
            (HostAccess::Daemon, old)
        );
        let check = |arm: &ArmReboot, summary: &str, request: &str| {
            assert_eq!(
                (arm.summary().as_str(), arm.requests()),
                (summary, vec![request.to_owned()])
            );
            assert_eq!(
                serde_json::from_value::<ArmReboot>(serde_json::to_value(arm).unwrap()).unwrap(),
                *arm
            );
        };
        let exec = "EXEC openshift-machine-config-operator/machine-config-daemon on a: \
             systemd-run … systemctl reboot";
        check(&daemon, "reboot a once, unless it already has", exec);
        let boot = Boot { addresses: vec!["10.0.0.5".parse().unwrap()], ..daemon.boot.clone() };
        let ssh = ArmReboot { boot, way: HostAccess::Ssh { user: "core".to_owned() }, ..daemon };
        let words = "ssh core@10.0.0.5 sudo -n systemd-run … systemctl reboot";
        check(&ssh, "reboot a once over ssh as core, unless it already has", words);
    }
}
