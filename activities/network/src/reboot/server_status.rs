//! A host's Nova server and its reboot requests.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::Deserialize;
use windlass_cluster::openstack::Server;
use windlass_cluster::views::timestamp;
use windlass_cluster::{Cluster, ServerId};
use windlass_engine::{ActivityError, Timestamp};

/// A server's `os-instance-actions`, newest first.
#[derive(Deserialize)]
struct InstanceActions {
    #[serde(rename = "instanceActions")]
    all: Vec<InstanceAction>,
}

/// An instance action.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub(super) struct InstanceAction {
    action: String,
    /// The request that started it.
    pub(super) request_id: String,
    /// By the cloud's clock.
    #[serde(default, deserialize_with = "windlass_cluster::views::nullable")]
    pub(super) start_time: String,
    /// Set if it has failed.
    #[serde(default)]
    message: Option<String>,
}

/// A server, and its reboots.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct ServerObservation {
    pub(super) server: Server,
    /// Reboot requests, newest first.
    pub(super) reboots: Vec<InstanceAction>,
}

impl ServerObservation {
    /// Reads both; `None` if the cloud has no such server.
    pub(super) async fn of(
        cluster: &Cluster,
        cloud: &str,
        id: &ServerId,
    ) -> Result<Option<Self>, ActivityError> {
        let cloud = cluster.cloud(cloud).await?;
        // Nova reports the reboot before it records the action, so the next read covers anything
        // missed here.
        let actions = match cloud.look::<Server>(id.as_str(), "os-instance-actions").await {
            Err(error) if error.code == "not-found" => return Ok(None),
            outcome => outcome?,
        };
        let actions: InstanceActions = serde_json::from_value(actions).map_err(|error| {
            ActivityError::permanent(
                "unreadable",
                format!("the action log of server {id} can't be read: {error}"),
            )
        })?;
        let reboots = actions.all.into_iter().filter(|action| action.action == "reboot").collect();
        let server = cloud.get::<Server>(id.as_str()).await?;
        Ok(server.map(|server| Self { server, reboots }))
    }

    pub(super) fn is_rebooting(&self) -> bool {
        self.server.task_state.starts_with("reboot") || self.server.status.ends_with("REBOOT")
    }

    /// When its last reboot was requested, if that has succeeded.
    pub(super) fn rebooted_at(&self) -> Option<Timestamp> {
        let last = self.reboots.first()?;
        if self.is_rebooting() || !self.runs() || last.message.is_some() {
            return None;
        }
        // Nova's times are in UTC, and name no zone.
        let time = format!("{}Z", last.start_time).parse().ok()?;
        Some(timestamp(&Time(time)))
    }

    /// Whether it is running or rebooting.
    pub(super) fn runs(&self) -> bool {
        self.server.status == "ACTIVE" || self.is_rebooting()
    }

    #[cfg(test)]
    pub(super) fn new(status: &str, task: &str, reboots: &[&str]) -> Self {
        let reboot = |id: &&str| InstanceAction {
            action: "reboot".to_owned(),
            request_id: (*id).to_owned(),
            start_time: "noon".to_owned(),
            message: None,
        };
        let server =
            Server { status: status.to_owned(), task_state: task.to_owned(), ..Server::default() };
        Self { server, reboots: reboots.iter().map(reboot).collect() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// upstream: nova-action-outcome
    #[test]
    fn only_a_reboot_that_has_succeeded_has_a_time() {
        let time = "1970-01-01T00:00:07.000000";
        for (status, start_time, message, expected) in [
            ("ACTIVE", time, None, Some(7_000_000)),
            ("ACTIVE", time, Some("Error"), None),
            ("ACTIVE", "noon", None, None),
            ("REBOOT", time, None, None),
            ("SHUTOFF", time, None, None),
        ] {
            let mut seen = ServerObservation::new(status, "", &["a"]);
            seen.reboots[0].start_time = start_time.to_owned();
            seen.reboots[0].message = message.map(str::to_owned);
            assert_eq!(seen.rebooted_at(), expected.map(Timestamp::from_micros), "{seen:?}");
        }
    }
}
