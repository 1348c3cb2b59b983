//! `Upgradeable`: blockers of the next minor update, worded as each release reports them.

use chrono::{DateTime, Utc};
use serde_json::Value;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::store::resources::{CLUSTEROPERATORS, CONFIGMAPS};
use windlass_sim_common::world::config::{ADMIN_ACKS, ADMIN_GATES};
use windlass_sim_common::world::graph::{ordinal, parse};
use windlass_sim_common::world::json::{
    ConditionValue, condition, condition_is, drop_condition, name, set_condition, text,
};

use super::preconditions::{current_version, is_overridden};

/// The first minor release in which an update in progress blocks the next one.
const OBJECTS_WHILE_UPDATING: u64 = 19;
/// The first minor release that treats blockers as risks, evaluated on each status sync. Reasons
/// are built from the risk names.
pub(super) const RISKS_SINCE: u64 = 23;

/// A blocker of the next minor update.
#[derive(Clone, Debug, PartialEq, Eq)]
struct UpgradeBlocker {
    /// Its own condition type when there are several blockers; empty in releases that write none.
    condition: &'static str,
    reason: String,
    message: String,
}

/// All blockers, as ClusterVersion conditions.
pub(super) fn conditions(
    cx: &ReconcileContext<'_>,
    version: &Value,
) -> Vec<(&'static str, ConditionValue)> {
    let running = ordinal(&parse(text(version, "/status/desired/version")));
    if running >= RISKS_SINCE {
        summed_risks(risks(cx, version))
    } else {
        summed(checks(cx, version, running))
    }
}

/// Writes `Upgradeable` (absent without blockers) and its related conditions.
pub(super) fn write(
    version: &mut Value,
    conditions: &[(&'static str, ConditionValue)],
    now: DateTime<Utc>,
) {
    let known = version["status"]["conditions"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(|c| c["type"].as_str());
    let old: Vec<String> =
        known.filter(|kind| kind.starts_with("Upgradeable")).map(str::to_owned).collect();
    for kind in old.iter().filter(|kind| conditions.iter().all(|(wanted, _)| wanted != kind)) {
        drop_condition(version, kind);
    }
    for (kind, value) in conditions {
        set_condition(version, kind, value, now);
    }
}

/// A single blocker sets the reason of `Upgradeable`. Several get a condition each, plus a summary.
fn summed(mut found: Vec<UpgradeBlocker>) -> Vec<(&'static str, ConditionValue)> {
    if found.len() < 2 {
        return found
            .pop()
            .map(|o| ("Upgradeable", ConditionValue::new("False", o.reason, o.message)))
            .into_iter()
            .collect();
    }
    let reasons: Vec<&str> = found.iter().map(|o| o.reason.as_str()).collect();
    let messages: Vec<&str> = found.iter().map(|o| o.message.as_str()).collect();
    let message = format!(
        "Cluster should not be upgraded between minor versions for multiple reasons: {}\n* {}",
        reasons.join(","),
        messages.join("\n* ")
    );
    let sum = ("Upgradeable", ConditionValue::new("False", "MultipleReasons", message));
    // The condition for an update in progress is `True`.
    let status = |o: &UpgradeBlocker| {
        if o.reason == "UpdateInProgress" { "True" } else { "False" }
    };
    let parts = found.iter().map(|o| {
        (o.condition, ConditionValue::new(status(o), o.reason.clone(), o.message.clone()))
    });
    std::iter::once(sum).chain(parts).collect()
}

fn summed_risks(mut found: Vec<UpgradeBlocker>) -> Vec<(&'static str, ConditionValue)> {
    let (reason, message) = match found.len() {
        0 => return vec![],
        1 => found.pop().map_or_default(|o| (o.reason, o.message)),
        _ => {
            let messages: Vec<&str> = found.iter().map(|o| o.message.as_str()).collect();
            let list = messages.join("\n* ");
            let message = format!(
                "Cluster should not be upgraded between minor or major versions for multiple \
                 reasons:\n* {list}"
            );
            ("MultipleReasons".to_owned(), message)
        }
    };
    // These names contain dashes, which a condition reason cannot.
    let reason = if reason.contains('-') {
        "RiskNameNotCompatibleWithReasonProperty".to_owned()
    } else {
        reason
    };
    vec![("Upgradeable", ConditionValue::new("False", reason, message))]
}

fn checks(cx: &ReconcileContext<'_>, version: &Value, running: u64) -> Vec<UpgradeBlocker> {
    let one = |condition, reason: &str, message: String| UpgradeBlocker {
        condition,
        reason: reason.into(),
        message,
    };
    let mut found = vec![];
    if is_overridden(version) {
        let message = "Disabling ownership via cluster version overrides prevents upgrades. \
             Please remove overrides before continuing.";
        found.push(one(
            "UpgradeableClusterVersionOverrides",
            "ClusterVersionOverridesSet",
            message.into(),
        ));
    }
    let missing = missing_acks(cx, ordinal(&current_version(version)));
    if !missing.is_empty() {
        let mut texts: Vec<String> = missing.into_iter().map(|(_, text)| text).collect();
        texts.sort();
        found.push(one("UpgradeableAdminAckRequired", "AdminAckRequired", texts.join(" ")));
    }
    found.extend(operators(&objecting(cx)));
    if running >= OBJECTS_WHILE_UPDATING && condition_is(version, "Progressing", "True") {
        let message =
            "An update is already in progress and the details are in the Progressing condition";
        found.push(one("UpgradeableUpgradeInProgress", "UpdateInProgress", message.into()));
    }
    found
}

fn risks(cx: &ReconcileContext<'_>, version: &Value) -> Vec<UpgradeBlocker> {
    let risk = |reason: String, message: String| UpgradeBlocker { condition: "", reason, message };
    let mut found = vec![];
    if condition_is(version, "Progressing", "True") {
        let message =
            "An update is already in progress and the details are in the Progressing condition.";
        found.push(risk("ClusterVersionUpdating".into(), message.into()));
    }
    if is_overridden(version) {
        let message = "Disabling ownership via cluster version overrides prevents updates between \
             minor or major versions. Please remove overrides before requesting a minor or major \
             version update.";
        found.push(risk("ClusterVersionOverrides".into(), message.into()));
    }
    let running = ordinal(&parse(text(version, "/status/desired/version")));
    found.extend(
        missing_acks(cx, running)
            .into_iter()
            .map(|(key, text)| risk(format!("AdminAck-{key}"), text)),
    );
    let operators = objecting(cx).into_iter();
    found.extend(
        operators.map(|o| risk(format!("ClusterOperatorUpgradeable-{}", o.operator), o.message)),
    );
    found
}

/// A minor release's unacknowledged gates: key and text, sorted by key.
fn missing_acks(cx: &ReconcileContext<'_>, current: u64) -> Vec<(String, String)> {
    let Some(gates) = cx.store.get(&CONFIGMAPS, Some(ADMIN_GATES.0), ADMIN_GATES.1) else {
        return vec![];
    };
    let acks = cx.store.get(&CONFIGMAPS, Some(ADMIN_ACKS.0), ADMIN_ACKS.1);
    let given = |key: &str| acks.as_ref().is_some_and(|a| a["data"][key] == "true");
    let concerns = |key: &str| {
        let release = key
            .strip_prefix("ack-")
            .and_then(|rest| rest.split_once('-'))
            .map(|(release, _)| format!("{release}.0"));
        release.is_some_and(|release| ordinal(&parse(&release)) == current)
    };
    let all = gates["data"]
        .as_object()
        .into_iter()
        .flatten()
        .filter(|(key, _)| concerns(key) && !given(key));
    all.filter_map(|(key, text)| Some((key.clone(), text.as_str()?.to_owned()))).collect()
}

/// An operator that reports `Upgradeable=False`.
struct BlockingOperator {
    operator: String,
    reason: String,
    message: String,
}

fn objecting(cx: &ReconcileContext<'_>) -> Vec<BlockingOperator> {
    let operators = cx.store.list(&CLUSTEROPERATORS);
    let value = operators.iter().filter_map(|o| {
        condition(o, "Upgradeable").filter(|c| c["status"] == "False").map(|c| (o, c))
    });
    value
        .map(|(o, c)| BlockingOperator {
            operator: name(o).to_owned(),
            reason: text(c, "/reason").to_owned(),
            message: text(c, "/message").to_owned(),
        })
        .collect()
}

fn operators(objecting: &[BlockingOperator]) -> Option<UpgradeBlocker> {
    let (reason, message) = match objecting {
        [] => return None,
        [one] => (
            one.reason.clone(),
            format!(
                "Cluster operator {} should not be upgraded between minor versions: {}",
                one.operator, one.message
            ),
        ),
        many => {
            let sentence = |o: &BlockingOperator| {
                let operator = &o.operator;
                let reason = &o.reason;
                let message = &o.message;
                format!(
                    "Cluster operator {operator} should not be upgraded between minor versions: \
                     {reason}: {message}"
                )
            };
            let all: Vec<String> = many.iter().map(sentence).collect();
            let list = all.join("\n* ");
            let message = format!(
                "Multiple cluster operators should not be upgraded between minor versions:\n* \
                 {list}"
            );
            ("ClusterOperatorsNotUpgradeable".to_owned(), message)
        }
    };
    Some(UpgradeBlocker { condition: "UpgradeableClusterOperators", reason, message })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn objection(condition: &'static str, reason: &str) -> UpgradeBlocker {
        UpgradeBlocker { condition, reason: reason.into(), message: format!("because of {reason}") }
    }

    #[test]
    fn multiple_blockers_get_a_summary_and_a_condition_each() {
        let ack = objection("UpgradeableAdminAckRequired", "AdminAckRequired");
        let credentials = objection("UpgradeableClusterOperators", "MissingUpgradeableAnnotation");
        let updating = objection("UpgradeableUpgradeInProgress", "UpdateInProgress");
        let seen = |found: Vec<UpgradeBlocker>| -> Vec<(&str, &str, String)> {
            summed(found)
                .into_iter()
                .map(|(kind, value)| (kind, value.status, value.reason))
                .collect()
        };
        assert_eq!(seen(vec![]), []);
        assert_eq!(
            seen(vec![updating.clone()]),
            [("Upgradeable", "False", "UpdateInProgress".to_owned())]
        );
        let three = seen(vec![ack, credentials, updating]);
        assert_eq!(three[0], ("Upgradeable", "False", "MultipleReasons".to_owned()));
        assert_eq!(
            three[1..].iter().map(|(kind, status, _)| (*kind, *status)).collect::<Vec<_>>(),
            [
                ("UpgradeableAdminAckRequired", "False"),
                ("UpgradeableClusterOperators", "False"),
                ("UpgradeableUpgradeInProgress", "True"),
            ]
        );
    }

    #[test]
    fn a_risk_with_a_dash_in_its_name_gives_no_reason() {
        let reason =
            |found: Vec<UpgradeBlocker>| summed_risks(found).pop().map(|(_, value)| value.reason);
        let overrides = objection("", "ClusterVersionOverrides");
        let ack = objection("", "AdminAck-ack-5.0-kube-1.37-api-removals-in-5.1");
        assert_eq!(reason(vec![]), None);
        assert_eq!(reason(vec![overrides.clone()]).as_deref(), Some("ClusterVersionOverrides"));
        assert_eq!(
            reason(vec![ack.clone()]).as_deref(),
            Some("RiskNameNotCompatibleWithReasonProperty")
        );
        assert_eq!(reason(vec![overrides, ack]).as_deref(), Some("MultipleReasons"));
    }

    #[test]
    fn conditions_of_resolved_blockers_are_removed() {
        let mut version = json!({});
        let ack = objection("UpgradeableAdminAckRequired", "AdminAckRequired");
        let credentials = objection("UpgradeableClusterOperators", "MissingUpgradeableAnnotation");
        write(&mut version, &summed(vec![ack.clone(), credentials]), DateTime::UNIX_EPOCH);
        assert_eq!(version["status"]["conditions"].as_array().map(Vec::len), Some(3));
        write(&mut version, &summed(vec![ack]), DateTime::UNIX_EPOCH);
        assert_eq!(version["status"]["conditions"].as_array().map(Vec::len), Some(1));
        write(&mut version, &[], DateTime::UNIX_EPOCH);
        assert_eq!(version["status"]["conditions"], json!([]));
    }
}
