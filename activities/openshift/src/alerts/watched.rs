//! The alerts that a watch shows beside an update.

use http::Method;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::rbac::Permission;
use windlass_engine::Timestamp;

use super::reading::{ALERTS_PATH, PrometheusAlert, active};
use super::route::THANOS_AS_LOGIN;
use super::settings::AlertSettings;

/// A firing alert that is critical, can hold up a node, or is a warning that came with the update.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct WatchedAlert {
    pub text: String,
    pub since: Option<Timestamp>,
}

impl WatchedAlert {
    pub fn permissions() -> Vec<Permission> {
        THANOS_AS_LOGIN.permissions()
    }

    /// The critical ones first. It sends only `GET` requests.
    pub async fn read(cluster: &Cluster, update_began: Timestamp) -> Result<Vec<Self>, String> {
        let client = THANOS_AS_LOGIN.connect(cluster).await?;
        let alerts = client.ask(Method::GET, ALERTS_PATH, None, active).await?;
        Ok(Self::select(alerts, update_began))
    }

    fn select(mut alerts: Vec<PrometheusAlert>, update_began: Timestamp) -> Vec<Self> {
        let settings = AlertSettings::default();
        alerts.retain(|it| {
            let is_new = it.is_warning() && it.active_since() >= Some(update_began);
            it.is_firing() && (is_new || it.is_critical() || it.slows_updates(&settings))
        });
        alerts.sort_by_cached_key(|it| (!it.is_critical(), it.subject(), it.active_since()));
        alerts.dedup_by_key(|it| it.subject());
        let shown = alerts
            .iter()
            .map(|it| Self { text: it.subject() + &it.summary(), since: it.active_since() });
        shown.collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    /// upstream: alerts-of-an-update
    #[test]
    fn an_old_warning_is_shown_only_if_it_can_hold_up_a_node() {
        let alerts = [
            ("Old", "warning", "firing", -5),
            ("New", "warning", "firing", 9),
            ("New", "warning", "firing", 5),
            ("Hint", "info", "firing", 5),
            ("Soon", "critical", "pending", 5),
            ("PodDisruptionBudgetAtLimit", "warning", "firing", -5),
            ("Severe", "critical", "firing", -5),
        ];
        let alerts = alerts.map(|(name, severity, state, minute)| {
            json!({"labels": {"alertname": name, "severity": severity}, "state": state,
                "activeAt": at(minute).to_datetime().to_rfc3339()})
        });
        let shown = WatchedAlert::select(serde_json::from_value(json!(alerts)).unwrap(), at(0));
        let texts: Vec<&str> = shown.iter().map(|it| it.text.as_str()).collect();
        assert_eq!(
            texts,
            ["Severe (critical)", "New (warning)", "PodDisruptionBudgetAtLimit (warning)"]
        );
        assert_eq!(shown[1].since, Some(at(5)));
    }
}
