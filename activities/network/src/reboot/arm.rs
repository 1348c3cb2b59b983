//! Schedules exactly one reboot of a host.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use windlass_cluster::exec::CommandEffect;
use windlass_cluster::hosts::HostAccess;
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, Planning, card, requests_per_node, through_outage,
};
use windlass_common::rbac::Permission;
use windlass_engine::{ActivityContext, ActivityError, Timestamp};
use windlass_openshift::hosts::boots::BootComparison;
use windlass_openshift::hosts::daemon::{DAEMON, EXEC_ON_HOSTS, NAMESPACE};
use windlass_openshift::hosts::host::NodeHost;

use super::Boot;
use crate::NetworkPlugin;
use crate::requested::boot_id_if_requested;

/// The delay for a reboot that is already due, so the response can arrive first.
const CONCURRENCY: Duration = Duration::from_secs(10);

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
    type Output = RebootArmed;

    fn summary(&self) -> String {
        match &self.way {
            HostAccess::Daemon | HostAccess::Pod { .. } => {
                format!("reboot {} once, unless it already has", self.boot.node)
            }
            HostAccess::Ssh { user } => format!(
                "reboot {} once over ssh as {user}, unless it already has",
                self.boot.node
            ),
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

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<RebootArmed, ActivityError> {
        let cluster = cx.world();
        let boot_id =
            boot_id_if_requested(&cx, self.plugin, &self.boot.node, &self.boot.boot_id).await?;
        if boot_id != self.boot.boot_id {
            return Ok(RebootArmed::AlreadyRebooted { boot_id });
        }
        let host = NodeHost::reach(cluster, &self.boot, &self.way).await?;
        if let BootComparison::OtherBoot(boot_id) = host.identify().await? {
            return Ok(RebootArmed::AlreadyRebooted { boot_id });
        }
        let seconds = Duration::max(self.at.since(cx.now()), CONCURRENCY).as_secs();
        let words = self.words(seconds);
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let output = host.command(&words, CommandEffect::Write).await?;
        if output.code == 0 {
            return Ok(RebootArmed::Armed);
        }
        let timer = format!("{}.timer", self.unit);
        let show = [
            "systemctl",
            "show",
            "--property=ActiveState",
            "--value",
            &timer,
        ];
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
}

impl ArmReboot {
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
        let boot = Boot {
            addresses: vec!["10.0.0.5".parse().unwrap()],
            ..daemon.boot.clone()
        };
        let ssh = ArmReboot {
            boot,
            way: HostAccess::Ssh {
                user: "core".to_owned(),
            },
            ..daemon
        };
        let words = "ssh core@10.0.0.5 sudo -n systemd-run … systemctl reboot";
        check(
            &ssh,
            "reboot a once over ssh as core, unless it already has",
            words,
        );
    }
}
