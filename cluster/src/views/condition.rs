use std::borrow::Cow;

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
#[serde(rename_all = "camelCase", from = "ReportedCondition")]
pub struct Condition {
    /// For example `Available` or `Updated`.
    #[serde(rename = "type")]
    pub kind: String,
    pub status: Status,
    /// Machine-readable.
    pub reason: String,
    /// Human-readable, and cut to a few lines. To search it, use [`Self::whole_message`].
    pub message: String,
    /// The original, if the message was cut.
    #[serde(skip)]
    pub uncut_message: Option<Box<str>>,
    /// When `status` last changed, by the cluster's clock.
    pub last_transition_time: Option<DateTime<Utc>>,
    /// The object's generation when this was set; only some APIs report it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}

/// A condition as the API server sends it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct ReportedCondition {
    #[serde(rename = "type")]
    kind: String,
    status: Status,
    #[serde(deserialize_with = "super::short_message")]
    reason: String,
    #[serde(deserialize_with = "super::nullable")]
    message: String,
    last_transition_time: Option<DateTime<Utc>>,
    observed_generation: Option<i64>,
}

impl From<ReportedCondition> for Condition {
    fn from(reported: ReportedCondition) -> Self {
        let (message, uncut_message) = match super::excerpt(&reported.message) {
            Cow::Borrowed(_) => (reported.message, None),
            Cow::Owned(cut) => (cut, Some(reported.message.into())),
        };
        Self {
            kind: reported.kind,
            status: reported.status,
            reason: reported.reason,
            message,
            uncut_message,
            last_transition_time: reported.last_transition_time,
            observed_generation: reported.observed_generation,
        }
    }
}

impl Condition {
    /// The message at any length. It is for parsing, and not for a finding's text.
    pub fn whole_message(&self) -> &str {
        self.uncut_message.as_deref().unwrap_or(&self.message)
    }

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
        self.conditions().iter().find(|condition| condition.kind == kind)
    }

    /// The named condition, if it was set for this generation of the object.
    fn current(&self, kind: &str, generation: i64) -> Option<&Condition> {
        self.condition(kind).filter(|condition| condition.observed_generation >= Some(generation))
    }

    /// The named condition's status; unknown if absent.
    fn says(&self, kind: &str) -> Status {
        self.condition(kind).map_or_default(|condition| condition.status)
    }

    /// The named condition, if it is true.
    fn holds(&self, kind: &str) -> Option<&Condition> {
        self.condition(kind).filter(|condition| condition.status == Status::True)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_is_shown_in_part_and_parsed_whole() {
        let message = "pod is late\n".repeat(1000) + "CrashLoopBackOff";
        let reported = serde_json::json!({"type": "Degraded", "message": message});
        let condition: Condition = serde_json::from_value(reported).unwrap();
        assert_eq!(condition.explanation().lines().count(), 6);
        assert_eq!(condition.whole_message(), message);
    }
}
