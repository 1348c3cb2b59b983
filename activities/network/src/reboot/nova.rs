//! Reboots a host through Nova, which supports neither scheduling nor idempotency keys. The request
//! is sent once, and its outcome is read from the server's instance actions.

use std::time::Duration;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use windlass_cluster::openstack::{CloudError, Server};
use windlass_cluster::shell::quote;
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{
    ActivityOptions, ClusterActivity, Planning, card, minutes, through_outage,
};
use windlass_common::gone::GoneNode;
use windlass_common::meaning::{Harm, Meaning, WorkMark};
use windlass_common::overtaken::OVERTAKEN;
use windlass_common::rbac::{Permission, WAIT, on};
use windlass_common::silent::SilentNode;
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::HostServer;
use super::server_status::ServerObservation;
use crate::NetworkPlugin;
use crate::rbac::READ_CONFIG;
use crate::requested::{TAKEN_BACK, boot_id_if_requested};

/// How long a request with a lost response may be in flight: cloud load balancers time out after a
/// minute or two.
const ARRIVES_WITHIN: Duration = Duration::from_secs(120);

/// Poll interval during that time.
const PAUSE: Duration = Duration::from_secs(10);

/// Soft-reboots a host's server through Nova, with a graceful OS shutdown.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct RebootServer {
    /// The cloud's name in `clouds.yaml`.
    pub cloud: String,
    /// The host and its earlier state.
    pub host: HostServer,
    /// The plugin that must still be requested. Absent in older histories.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plugin: Option<NetworkPlugin>,
}

/// The host is rebooting or has rebooted.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ServerRebooted {
    pub evidence: String,
}

/// The state of a host's reboot request.
#[derive(Clone, PartialEq, Eq, Debug)]
enum RebootState {
    /// Requested or already rebooted, with evidence.
    Requested(String),
    /// Not requested yet; ready for it.
    Idle(String),
    /// The server is busy and accepts no request.
    Busy(String),
    /// The server is not running.
    Off(String),
}

impl ClusterActivity for RebootServer {
    card!("reboot-server", Once);
    const PLANNING: Planning<Self> = Planning::Assume;
    const MEANING: Meaning<Self> =
        Meaning::<Self>::NONE.marks(&[WorkMark::Mends(Harm::NetworkOutage)]);
    type Output = ServerRebooted;

    fn summary(&self) -> String {
        format!("have cloud {} reboot {} once, unless it already has", self.cloud, self.host.node)
    }

    fn requests(&self) -> Vec<String> {
        vec![format!("POST servers/{}/action {}", self.host.id, soft())]
    }

    fn assumed(&self) -> Option<ServerRebooted> {
        Some(ServerRebooted { evidence: ASSUMED.to_owned() })
    }

    fn node(&self) -> Option<&NodeName> {
        Some(&self.host.node)
    }

    fn without_node(&self) -> Result<Self::Output, ActivityError> {
        Ok(ServerRebooted { evidence: GoneNode::new(&self.host.node).to_string() })
    }

    fn permissions() -> Vec<Permission> {
        [WAIT, &[READ_CONFIG, on("get", "", "nodes")]].concat()
    }

    /// A request that is in doubt is watched for two minutes.
    fn limits(&self) -> ActivityOptions {
        through_outage(minutes(15))
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<ServerRebooted, ActivityError> {
        let cluster = cx.world();
        let id = &self.host.id;
        match self.look(&cx, self.plugin).await? {
            RebootState::Requested(evidence) => return Ok(ServerRebooted { evidence }),
            RebootState::Idle(_) => {}
            RebootState::Busy(seen) => return Err(ActivityError::transient("server-busy", seen)),
            RebootState::Off(seen) => {
                // It gets the new plugin when it starts, and the other hosts must not wait for that.
                if let Some(silent) = SilentNode::check(cluster, self.host.node.as_str()).await? {
                    let evidence = format!("not rebooted: {silent}, and {seen}");
                    return Ok(ServerRebooted { evidence });
                }
                let message = format!(
                    "{seen}; check `openstack --os-cloud {} server show {id}`, start the server, \
                     then retry",
                    quote(&self.cloud)
                );
                return Err(ActivityError::permanent("server-off", message));
            }
        }
        let cloud = cluster.cloud(&self.cloud).await?;
        match cloud.change::<Server>(Method::POST, id.as_str(), "action", &soft()).await {
            Ok(_) => Ok(ServerRebooted {
                evidence: format!("cloud {} is rebooting server {id}", self.cloud),
            }),
            Err(CloudError::Conflict(said)) => match self.look(&cx, None).await? {
                RebootState::Requested(evidence) => Ok(ServerRebooted { evidence }),
                RebootState::Idle(_) | RebootState::Busy(_) | RebootState::Off(_) => {
                    Err(ActivityError::transient("server-busy", said))
                }
            },
            Err(CloudError::Other(error)) => Err(error),
        }
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<ServerRebooted>, ActivityError> {
        let until = cx.now().plus(ARRIVES_WITHIN);
        loop {
            let is_over = cx.now() >= until;
            match self.look(&cx, None).await? {
                RebootState::Requested(evidence) => {
                    return Ok(OutcomeCheck::Happened {
                        output: ServerRebooted { evidence: evidence.clone() },
                        evidence,
                    });
                }
                RebootState::Idle(seen) | RebootState::Off(seen) if is_over => {
                    return Ok(OutcomeCheck::DidNotHappen(seen));
                }
                RebootState::Busy(seen) if is_over => return Ok(OutcomeCheck::CannotTell(seen)),
                RebootState::Idle(_) | RebootState::Off(_) | RebootState::Busy(_) => {
                    cx.sleep(PAUSE).await;
                }
            }
        }
    }
}

fn soft() -> Value {
    json!({"reboot": {"type": "SOFT"}})
}

impl RebootServer {
    async fn look(
        &self,
        cx: &ActivityContext<Cluster>,
        plugin: Option<NetworkPlugin>,
    ) -> Result<RebootState, ActivityError> {
        let node = boot_id_if_requested(cx, plugin, &self.host.node, &self.host.boot_id);
        let (seen, node) = futures::future::join(
            ServerObservation::of(cx.world(), &self.cloud, &self.host.id),
            node,
        )
        .await;
        // Once most of the control plane is rebooting, the API is down and the cloud's status must
        // suffice.
        let boot_id = match node {
            Err(error) if [OVERTAKEN, TAKEN_BACK].contains(&&*error.code) => return Err(error),
            // The server of a deleted node is no longer the cluster's to reboot.
            Err(error) if error.code == "not-found" => return Err(error),
            read => read.ok(),
        };
        self.judge(boot_id.as_deref(), seen)
    }

    fn judge(
        &self,
        boot_id: Option<&str>,
        seen: Result<Option<ServerObservation>, ActivityError>,
    ) -> Result<RebootState, ActivityError> {
        let HostServer { node, id, reboots, .. } = &self.host;
        if let Some(now) = boot_id.filter(|now| !now.is_empty() && *now != self.host.boot_id) {
            return Ok(RebootState::Requested(format!(
                "{node} has rebooted, its boot ID is now {now}"
            )));
        }
        let Some(seen) = seen? else {
            let message = format!(
                "cloud {} has no server {id}, which was {node}; nothing was changed",
                self.cloud
            );
            return Err(ActivityError::permanent("no-server", message));
        };
        if let Some(reboot) =
            seen.reboots.iter().find(|reboot| !reboots.contains(&reboot.request_id))
        {
            let request = &reboot.request_id;
            let at = &reboot.start_time;
            return Ok(RebootState::Requested(format!(
                "cloud {} has been rebooting server {id} since {at}, by request {request}",
                self.cloud
            )));
        }
        let status = &seen.server.status;
        let task = &seen.server.task_state;
        let words = format!(
            "cloud {} has no record of a new reboot of {node}, whose server {id} is {status}",
            self.cloud
        );
        Ok(match task.as_str() {
            "" if status == "ACTIVE" => RebootState::Idle(words),
            "" if !seen.runs() => RebootState::Off(words),
            _ => RebootState::Busy(format!("{words} and busy ({task})")),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Catches: a missing boot ID is treated as a new one.
    #[test]
    fn only_a_new_request_or_boot_id_counts_as_requested() {
        let host = HostServer {
            node: "a".into(),
            boot_id: "1".to_owned(),
            id: "s1".into(),
            reboots: vec!["old".to_owned()],
        };
        let reboot = RebootServer { cloud: "prod".to_owned(), host, plugin: None };
        let check = |boot_id: Option<&str>,
                     seen: Result<Option<ServerObservation>, ActivityError>,
                     expect: &str| {
            let found = match reboot.judge(boot_id, seen) {
                Ok(RebootState::Requested(seen)) => format!("told: {seen}"),
                Ok(RebootState::Idle(_)) => "idle".to_owned(),
                Ok(RebootState::Busy(_)) => "busy".to_owned(),
                Ok(RebootState::Off(_)) => "off".to_owned(),
                Err(error) => error.code,
            };
            assert_eq!(found, expect);
        };
        let seen = |status: &str, task: &str, reboots: &[&str]| {
            Ok(Some(ServerObservation::new(status, task, reboots)))
        };
        let away = || Err(ActivityError::transient("unreachable", "no connection"));
        let by_request = "told: cloud prod has been rebooting server s1 since noon, by request new";
        check(Some("1"), seen("ACTIVE", "", &["old"]), "idle");
        check(None, seen("ACTIVE", "", &["old"]), "idle");
        check(Some("1"), seen("ACTIVE", "", &["new", "old"]), by_request);
        check(None, seen("REBOOT", "rebooting", &["new", "old"]), by_request);
        check(
            Some("2"),
            seen("ACTIVE", "", &["old"]),
            "told: a has rebooted, its boot ID is now 2",
        );
        check(Some("2"), away(), "told: a has rebooted, its boot ID is now 2");
        check(Some("1"), away(), "unreachable");
        // Nova has started but not yet recorded the action.
        check(Some("1"), seen("REBOOT", "rebooting", &["old"]), "busy");
        check(Some("1"), seen("ACTIVE", "image_snapshot", &["old"]), "busy");
        check(Some("1"), seen("SHUTOFF", "", &["old"]), "off");
        check(Some("1"), Ok(None), "no-server");
        // An empty boot ID does not imply a reboot.
        check(Some(""), seen("ACTIVE", "", &["old"]), "idle");
    }
}
