use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::{Deserialize, Serialize};

use super::{Condition, LabelSelector, Pod, view};

/// A pod disruption budget: how many of a set of pods may be evicted at once.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Budget {
    #[serde(deserialize_with = "super::plain_metadata")]
    pub metadata: ObjectMeta,
    pub spec: BudgetSpec,
    #[serde(deserialize_with = "super::nullable")]
    pub status: BudgetStatus,
}
view! { Budget: "policy/v1", "poddisruptionbudgets", Namespaced, kind = "PodDisruptionBudget"; numerous }

#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BudgetSpec {
    pub min_available: Option<IntOrString>,
    pub max_unavailable: Option<IntOrString>,
    pub selector: Option<LabelSelector>,
    /// `IfHealthyBudget`, which is the default, or `AlwaysAllow`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unhealthy_pod_eviction_policy: Option<String>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct BudgetStatus {
    /// How many may be evicted now.
    pub disruptions_allowed: i32,
    pub current_healthy: i32,
    /// Healthy pods that must stay.
    pub desired_healthy: i32,
    pub expected_pods: i32,
    pub observed_generation: i64,
    /// `DisruptionAllowed`.
    #[serde(deserialize_with = "super::nullable", skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
}

impl Budget {
    /// Why the disruption controller cannot compute allowed disruptions. None are allowed until the
    /// PDB is fixed.
    pub fn sync_failure(&self) -> Option<&str> {
        self.status
            .conditions
            .iter()
            .find(|condition| condition.reason == "SyncFailed")
            .map(Condition::explanation)
    }

    /// Whether it allows no eviction even while all its pods are healthy.
    pub fn blocks_indefinitely(&self) -> bool {
        let status = &self.status;
        self.leaves_none()
            || status.expected_pods > 0
                && status.disruptions_allowed == 0
                && status.current_healthy >= status.desired_healthy
                && status.current_healthy >= status.expected_pods
    }

    /// Whether its numbers allow no disruption, regardless of pod health.
    fn leaves_none(&self) -> bool {
        let pods = self.status.expected_pods;
        let none_may_go = match &self.spec.max_unavailable {
            Some(IntOrString::Int(count)) => *count == 0,
            Some(IntOrString::String(text)) => matches!(text.as_str(), "0" | "0%"),
            None => false,
        };
        let all_must_stay = match &self.spec.min_available {
            Some(IntOrString::Int(count)) => *count >= pods,
            Some(IntOrString::String(text)) => text == "100%",
            None => false,
        };
        pods > 0 && (none_may_go || all_must_stay)
    }

    /// Whether this pod of it is evicted without using up a disruption, because it is not ready.
    pub fn lets_go_unready(&self, pod: &Pod) -> bool {
        let status = &self.status;
        let is_met = status.desired_healthy > 0 && status.current_healthy >= status.desired_healthy;
        let policy = self.spec.unhealthy_pod_eviction_policy.as_deref();
        !pod.is_ready() && (is_met || policy == Some("AlwaysAllow"))
    }

    /// Whether it covers a pod with these labels.
    pub fn covers(&self, labels: Option<&std::collections::BTreeMap<String, String>>) -> bool {
        self.spec.selector.as_ref().is_some_and(|selector| selector.selects(labels))
    }
}
