//! The machines of a pool, and their deletion where the pool does not replace them by itself.

use serde::{Deserialize, Serialize};
use windlass_cluster::views::hosted::CapiMachine;
use windlass_cluster::views::{Conditions as _, View};
use windlass_cluster::{Cluster, NodeName};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, within};
use windlass_common::text::requests::ASSUMED;
use windlass_engine::{ActivityContext, ActivityError, OutcomeCheck};

use super::observation::{LIST_MACHINES, NodePoolObservation, READ_POOL, read_machines};
use crate::rbac::{CAPI, CONTROL_PLANE};
use crate::target::HostedRef;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ListPoolMachines {
    pub cluster: HostedRef,
    pub pool: String,
    /// Leaves out the machines that were made for this [target](ReadPoolTarget).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub except: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct PoolMachine {
    pub name: String,
    pub uid: String,
    /// The version that it was created with.
    pub version: String,
    pub node: Option<NodeName>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unhealthy: bool,
}

impl ClusterActivity for ListPoolMachines {
    card!("list-node-pool-machines", Observe);
    const PLANNING: Planning<Self> = Planning::Run;
    type Output = Vec<PoolMachine>;

    fn summary(&self) -> String {
        format!("list the machines of node pool {}", self.pool)
    }

    fn permissions() -> Vec<Permission> {
        vec![LIST_MACHINES]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<Vec<PoolMachine>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let mut machines = read_machines(&self.cluster, &management, Some(&self.pool)).await?;
        machines.retain(|it| Some(&it.spec.bootstrap.data_secret_name) != self.except.as_ref());
        let described = |machine: &CapiMachine| PoolMachine {
            name: machine.name().to_owned(),
            uid: machine.uid_text().to_owned(),
            version: machine.spec.version.clone(),
            node: machine.node().map(NodeName::new),
            is_unhealthy: machine.holds("NodeHealthy").is_none(),
        };
        Ok(machines.iter().map(described).collect())
    }
}

/// Names the release and the configuration that a pool's new machines get.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadPoolTarget {
    pub cluster: HostedRef,
    pub pool: String,
}

impl ClusterActivity for ReadPoolTarget {
    card!("read-node-pool-target", Observe);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("read what the new machines of node pool {} get", self.pool)
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        READ_POOL.to_vec()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        let seen = NodePoolObservation::read(&self.cluster, &management, &self.pool).await?;
        seen.target().map(str::to_owned).ok_or_else(|| {
            let message = format!("node pool {} has no MachineDeployment", self.pool);
            ActivityError::transient("no-target", message)
        })
    }
}

/// Deletes a machine by its uid. Cluster API drains its node first.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct DeletePoolMachine {
    pub cluster: HostedRef,
    pub machine: PoolMachine,
}

/// The evidence that the object of this uid was deleted, if it was.
pub(crate) fn deletion_of<K: View>(found: Option<&K>, uid: &str) -> Option<String> {
    match found.filter(|object| object.uid_text() == uid) {
        None => Some(format!("uid {uid} no longer exists")),
        Some(object) => {
            let deleted = object.meta().deletion_timestamp.as_ref();
            deleted.map(|_| format!("uid {uid} is being deleted"))
        }
    }
}

/// The outcome check of a deletion.
pub(crate) fn deletion_outcome(deletion: Option<String>) -> OutcomeCheck<String> {
    match deletion {
        Some(evidence) => OutcomeCheck::Happened { output: evidence.clone(), evidence },
        None => OutcomeCheck::DidNotHappen("it has no deletion timestamp".to_owned()),
    }
}

impl DeletePoolMachine {
    async fn deletion(&self, management: &Cluster) -> Result<Option<String>, ActivityError> {
        let namespace = self.cluster.name.control_plane_namespace();
        let found: Option<CapiMachine> =
            management.get(Some(&namespace), &self.machine.name).await?;
        Ok(deletion_of(found.as_ref(), &self.machine.uid))
    }
}

impl ClusterActivity for DeletePoolMachine {
    card!("delete-node-pool-machine", Irreversible);
    const PLANNING: Planning<Self> = Planning::Assume;
    type Output = String;

    fn summary(&self) -> String {
        format!("delete machine {}", self.machine.name)
    }

    fn requests(&self) -> Vec<String> {
        let namespace = self.cluster.name.control_plane_namespace();
        let path = CapiMachine::RESOURCE.path(Some(&namespace));
        vec![format!("DELETE {path}/{}", self.machine.name)]
    }

    fn assumed(&self) -> Option<String> {
        Some(ASSUMED.to_owned())
    }

    fn permissions() -> Vec<Permission> {
        vec![
            within(CONTROL_PLANE, "get", CAPI, "machines"),
            within(CONTROL_PLANE, "delete", CAPI, "machines"),
        ]
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<String, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        if let Some(evidence) = self.deletion(&management).await? {
            return Ok(evidence);
        }
        let PoolMachine { name, uid, .. } = &self.machine;
        let namespace = self.cluster.name.control_plane_namespace();
        management.delete::<CapiMachine>(Some(&namespace), name, uid).await?;
        Ok(format!("uid {uid} is being deleted"))
    }

    async fn check_outcome(
        &self,
        cx: ActivityContext<Cluster>,
    ) -> Result<OutcomeCheck<String>, ActivityError> {
        let management = self.cluster.management(cx.world()).await?;
        Ok(deletion_outcome(self.deletion(&management).await?))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_common::testing::{ago, view};

    use super::*;

    #[test]
    fn only_the_living_object_of_the_approved_uid_is_left_to_delete() {
        let cases = [
            (Some(json!({"uid": "1"})), None),
            (Some(json!({"uid": "2"})), Some("uid 1 no longer exists")),
            (None, Some("uid 1 no longer exists")),
            (
                Some(json!({"uid": "1", "deletionTimestamp": ago(1)})),
                Some("uid 1 is being deleted"),
            ),
        ];
        for (metadata, expected) in cases {
            let found: Option<CapiMachine> = metadata.map(|it| view(json!({"metadata": it})));
            assert_eq!(deletion_of(found.as_ref(), "1").as_deref(), expected);
        }
    }
}
