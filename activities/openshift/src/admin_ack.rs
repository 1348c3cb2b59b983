//! Administrator acknowledgements required before the next minor release.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::json;
use windlass_cluster::views::{ClusterVersion, ConfigMap};
use windlass_cluster::{Cluster, Patch};
use windlass_common::card::{ClusterActivity, Planning, card};
use windlass_common::rbac::{Permission, READ_GATES, READ_VERSION, within};
use windlass_common::release::Minor;
use windlass_common::text::requests::patch_line;
use windlass_engine::{ActivityContext, ActivityError};

/// The ConfigMap that lists the required acknowledgements.
const GATES: (&str, &str) = ("openshift-config-managed", "admin-gates");
/// The ConfigMap that records the administrator's acknowledgements.
const ACKS: (&str, &str) = ("openshift-config", "admin-acks");

/// Reads the acknowledgements required to leave the current minor release.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct ReadGates {}

/// Missing and recorded acknowledgements.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct AdminGates {
    pub missing: Vec<AdminGate>,
    pub acknowledged: Vec<String>,
}

/// An acknowledgement that the vendor requires.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AdminGate {
    /// For example `ack-4.16-kube-1.30-api-removals-in-4.17`.
    pub key: String,
    /// The vendor's description of what to check.
    pub text: String,
}

impl ClusterActivity for ReadGates {
    card!("read-gates", Observe);
    const PLANNING: Planning<Self> =
        Planning::Predict(|_, plan| (plan.hops_done > 0).then(|| unknown_gates(plan.hops_done)));
    type Output = AdminGates;

    fn summary(&self) -> String {
        "read the acknowledgements that the next minor release requires".to_owned()
    }

    fn permissions() -> Vec<Permission> {
        [READ_GATES, &[READ_VERSION]].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<AdminGates, ActivityError> {
        let version: ClusterVersion = cx.world().must_get(None, "version").await?;
        let (gates, acks) = read(cx.world()).await?;
        Ok(open_gates(&version, &gates, &acks))
    }
}

const ANSWER_GATES: &[Permission] = &[
    within("openshift-config", "patch", "", "configmaps").named("admin-acks"),
    within("openshift-config", "create", "", "configmaps"),
];

/// Placeholder for an acknowledgement whose key is unknown until the previous hop completes.
pub const UNKNOWN_UNTIL_HOP: &str = "what the vendor then asks for";

/// A later hop's gates appear only after the previous hop, so the plan always lists one.
pub fn unknown_gates(hops: u32) -> AdminGates {
    let key = UNKNOWN_UNTIL_HOP.to_owned();
    AdminGates {
        missing: vec![AdminGate { key, text: format!("Known once hop {hops} is done.") }],
        acknowledged: Vec::new(),
    }
}

/// Reads gates and acknowledgements by key; both are empty if the cluster has none.
pub async fn read(
    cluster: &Cluster,
) -> Result<(BTreeMap<String, String>, BTreeMap<String, String>), windlass_cluster::CallError> {
    let gates: Option<ConfigMap> = cluster.get(Some(GATES.0), GATES.1).await?;
    let acks: Option<ConfigMap> = cluster.get(Some(ACKS.0), ACKS.1).await?;
    Ok((gates.unwrap_or_default().data, acks.unwrap_or_default().data))
}

/// The gates of the last completed release. Gates of other minor releases are ignored.
pub fn open_gates(
    version: &ClusterVersion,
    gates: &BTreeMap<String, String>,
    acks: &BTreeMap<String, String>,
) -> AdminGates {
    let here = version
        .completed()
        .and_then(|entry| entry.version.parse().ok())
        .map(|version| Minor::of(&version));
    let mut found = AdminGates::default();
    for (key, text) in gates.iter().filter(|(key, _)| here.is_some() && minor_of(key) == here) {
        if acks.get(key).is_some_and(|answer| answer == "true") {
            found.acknowledged.push(key.clone());
        } else {
            found.missing.push(AdminGate { key: key.clone(), text: text.clone() });
        }
    }
    found
}

/// The minor release that a gate guards: 4.16 of `ack-4.16-kube-1.30-api-removals-in-4.17`.
fn minor_of(key: &str) -> Option<Minor> {
    let (minor, rest) = key.strip_prefix("ack-")?.split_once('-')?;
    (!rest.is_empty() && !rest.starts_with('-')).then(|| minor.parse().ok()).flatten()
}

/// Records a gate's acknowledgement in the cluster.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AcknowledgeGate {
    /// Includes the text shown to the approver.
    pub gate: AdminGate,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct GateAcknowledged {
    pub key: String,
    /// Whether it was already acknowledged, or is no longer asked for.
    pub already: bool,
}

impl ClusterActivity for AcknowledgeGate {
    card!("acknowledge-gate", Declare, Routine);
    const PLANNING: Planning<Self> = Planning::Assume;
    const RELEASED_SUMMARY: Option<fn(&Self) -> String> =
        Some(|step| format!("acknowledge {}", step.gate.key));
    type Output = GateAcknowledged;

    fn summary(&self) -> String {
        if self.gate.key == UNKNOWN_UNTIL_HOP {
            return "give the admin-acks that the cluster then requires".to_owned();
        }
        format!("acknowledge {}", self.gate.key)
    }

    fn requests(&self) -> Vec<String> {
        vec![patch_line::<ConfigMap>(Some(ACKS.0), ACKS.1, &self.patch())]
    }

    fn assumed(&self) -> Option<GateAcknowledged> {
        Some(GateAcknowledged { key: self.gate.key.clone(), already: false })
    }

    fn permissions() -> Vec<Permission> {
        [READ_GATES, ANSWER_GATES].concat()
    }

    async fn run(self, cx: ActivityContext<Cluster>) -> Result<GateAcknowledged, ActivityError> {
        let (gates, acks) = read(cx.world()).await?;
        let key = self.gate.key.clone();
        let is_given = acks.get(&key).is_some_and(|answer| answer == "true");
        match gates.get(&key) {
            Some(text) if !is_given => self.refuse_other_text(text)?,
            Some(_) | None => return Ok(GateAcknowledged { key, already: true }),
        }
        match cx.world().patch::<ConfigMap>(Some(ACKS.0), ACKS.1, &self.patch()).await {
            Err(error) if error.is_not_found() => {
                let object = json!({
                    "apiVersion": "v1", "kind": "ConfigMap",
                    "metadata": {"name": ACKS.1, "namespace": ACKS.0}, "data": self.data(),
                });
                cx.world().create::<ConfigMap>(Some(ACKS.0), &object).await?;
            }
            outcome => drop(outcome?),
        }
        Ok(GateAcknowledged { key, already: false })
    }
}

impl AcknowledgeGate {
    fn data(&self) -> serde_json::Value {
        json!({(self.gate.key.clone()): "true"})
    }

    fn patch(&self) -> Patch {
        Patch::Merge(json!({"data": self.data()}))
    }

    /// An approval covers a specific text. If that has changed, the approver must see the new one.
    fn refuse_other_text(&self, text: &str) -> Result<(), ActivityError> {
        if text == self.gate.text {
            return Ok(());
        }
        let message = format!(
            "the text of {} changed after it was approved; start the update again, which asks \
             with the new text",
            self.gate.key
        );
        Err(ActivityError::permanent("gate-changed", message))
    }
}

#[cfg(test)]
mod tests {
    use windlass_cluster::testing::fixtures::healthy;

    use super::*;

    #[test]
    fn only_gates_of_completed_minor_count_and_only_true_acknowledges() {
        let snapshot = healthy();
        let gates: BTreeMap<String, String> =
            ["ack-4.16-kube-1.30-api-removals-in-4.17", "ack-4.17-x", "ack-4.16--y", "ack-4.1-z"]
                .map(|key| (key.to_owned(), "Check it.".to_owned()))
                .into();
        let check = |answer: Option<&str>, missing: usize, acknowledged: usize| {
            let acks = answer.map(|answer| {
                ("ack-4.16-kube-1.30-api-removals-in-4.17".to_owned(), answer.to_owned())
            });
            let found =
                open_gates(snapshot.version().unwrap(), &gates, &acks.into_iter().collect());
            assert_eq!((found.missing.len(), found.acknowledged.len()), (missing, acknowledged));
        };
        check(None, 1, 0);
        check(Some("true"), 0, 1);
        check(Some("True"), 1, 0);
        check(Some("yes"), 1, 0);
    }

    #[test]
    fn an_approval_holds_only_for_the_text_that_was_shown() {
        let gate = AdminGate { key: "ack-4.16-x".to_owned(), text: "Check A.".to_owned() };
        let acknowledge = AcknowledgeGate { gate };
        assert_eq!(acknowledge.refuse_other_text("Check A."), Ok(()));
        let refused = acknowledge.refuse_other_text("Check A and B.");
        assert_eq!(refused.unwrap_err().code, "gate-changed");
    }
}
