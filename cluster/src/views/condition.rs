use chrono::{DateTime, Utc};
use serde::{Deserialize, Serialize};
use windlass_engine::Timestamp;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub enum Status {
    True,
    False,
    /// The reporter does not know, or not yet.
    #[default]
    #[serde(other)]
    Unknown,
}

/// One condition of an object's status.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Condition {
    /// For example `Available` or `Updated`.
    #[serde(rename = "type")]
    pub kind: String,
    pub status: Status,
    /// Machine-readable.
    #[serde(deserialize_with = "super::nullable")]
    pub reason: String,
    /// Human-readable.
    #[serde(deserialize_with = "super::nullable")]
    pub message: String,
    /// When `status` last changed, by the cluster's clock.
    pub last_transition_time: Option<DateTime<Utc>>,
    /// The object's generation when this was set; only some APIs report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}

impl Condition {
    /// The last transition time.
    pub fn since(&self) -> Option<Timestamp> {
        self.last_transition_time.map(Timestamp::from)
    }

    /// The message, the reason if there is no message, `no reason given` if there is neither.
    pub fn explanation(&self) -> &str {
        [self.message.as_str(), self.reason.as_str()]
            .into_iter()
            .find(|text| !text.is_empty())
            .unwrap_or("no reason given")
    }
}

/// Objects whose status has conditions.
pub trait Conditions {
    /// All of them, in the server's order.
    fn conditions(&self) -> &[Condition];

    fn condition(&self, kind: &str) -> Option<&Condition> {
        self.conditions()
            .iter()
            .find(|condition| condition.kind == kind)
    }

    /// The named condition, if it was set for this generation of the object.
    fn current(&self, kind: &str, generation: i64) -> Option<&Condition> {
        self.condition(kind)
            .filter(|condition| condition.observed_generation >= Some(generation))
    }

    /// The named condition's status; unknown if absent.
    fn says(&self, kind: &str) -> Status {
        self.condition(kind)
            .map(|condition| condition.status)
            .unwrap_or_default()
    }

    /// The named condition, if it is true.
    fn holds(&self, kind: &str) -> Option<&Condition> {
        self.condition(kind)
            .filter(|condition| condition.status == Status::True)
    }
}

macro_rules! conditions {
    ($($view:ty),+) => {$(
        impl Conditions for $view {
            fn conditions(&self) -> &[Condition] {
                &self.status.conditions
            }
        }
    )+};
}
conditions!(
    super::ClusterCatalog,
    super::ClusterExtension,
    super::ClusterNetwork,
    super::ClusterVersion,
    super::ClusterOperator,
    super::InstallPlan,
    super::MachineConfigPool,
    super::Namespace,
    super::Node,
    super::OperatorCondition,
    super::SigningRequest,
    super::Subscription
);
