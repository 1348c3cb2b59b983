use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;

use crate::views::{Condition, Conditions, Status, View as _, nullable, view};

/// A bare-metal host that the assisted installer knows.
#[derive(Clone, PartialEq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostAgent {
    pub metadata: ObjectMeta,
    pub spec: HostAgentSpec,
    #[serde(deserialize_with = "nullable")]
    pub status: HostAgentStatus,
}
view! { HostAgent: "agent-install.openshift.io/v1beta1", "agents", Namespaced, kind = "Agent" }

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostAgentSpec {
    pub approved: bool,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct HostAgentStatus {
    #[serde(deserialize_with = "nullable")]
    pub conditions: Vec<Condition>,
}

impl HostAgent {
    /// The name of the AgentMachine that has claimed it.
    pub fn machine(&self) -> Option<&str> {
        self.label("agentMachineRef")
    }

    /// Whether a new machine can claim it.
    pub fn is_free(&self) -> bool {
        self.spec.approved
            && self.machine().is_none()
            && self.says("Bound") == Status::False
            && self.says("Connected") == Status::True
            && self.says("Validated") == Status::True
    }
}

impl Conditions for HostAgent {
    fn conditions(&self) -> &[Condition] {
        &self.status.conditions
    }
}
