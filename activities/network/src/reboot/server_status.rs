//! A host's Nova server and its reboot requests.

use serde::Deserialize;
use windlass_cluster::openstack::Server;
use windlass_cluster::{Cluster, ServerId};
use windlass_engine::ActivityError;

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
        let actions = match cloud
            .look::<Server>(id.as_str(), "os-instance-actions")
            .await
        {
            Err(error) if error.code == "not-found" => return Ok(None),
            outcome => outcome?,
        };
        let actions: InstanceActions = serde_json::from_value(actions).map_err(|error| {
            ActivityError::permanent(
                "unreadable",
                format!("the action log of server {id} can't be read: {error}"),
            )
        })?;
        let reboots = actions
            .all
            .into_iter()
            .filter(|action| action.action == "reboot")
            .collect();
        let server = cloud.get::<Server>(id.as_str()).await?;
        Ok(server.map(|server| Self { server, reboots }))
    }

    pub(super) fn is_rebooting(&self) -> bool {
        self.server.task_state.starts_with("reboot") || self.server.status.ends_with("REBOOT")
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
        };
        let server = Server {
            status: status.to_owned(),
            task_state: task.to_owned(),
            ..Server::default()
        };
        Self {
            server,
            reboots: reboots.iter().map(reboot).collect(),
        }
    }
}
