//! The critical alerts that have started since a run did. A recheck asks about them before a step
//! that can't be undone. With `--alerts block` it only names them, since a gate of their own asks.

use http::Method;
use serde::{Deserialize, Serialize};
use windlass_cluster::Cluster;
use windlass_common::check::FindingKey;
use windlass_engine::Timestamp;

use crate::preflight::table::ALERTS;

use super::reading::{ALERTS_PATH, PrometheusAlert, active};
use super::route::THANOS;
use super::settings::AlertSettings;

const MOST_NAMED: usize = 10;

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct NewAlert {
    /// It identifies the alert from one reading to the next.
    pub subject: String,
    pub text: String,
}

impl NewAlert {
    /// The key of the finding that it is to a recheck.
    pub fn key(&self) -> FindingKey {
        FindingKey::new(ALERTS.id, &self.subject, "firing")
    }
}

/// What tells a new alert from one that the user knows.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct AlertsBeforeHop {
    pub settings: AlertSettings,
    /// The run's start. Its plan has shown the older alerts.
    pub since: Timestamp,
    /// The subjects that were firing at the run's first disruption. A reboot restarts their age.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub old: Vec<String>,
    /// What the last recheck has named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub named: Vec<NewAlert>,
}

impl AlertsBeforeHop {
    /// `None` if the alerts can't be read. The run's own check of the alerts records why.
    pub async fn read(&self, cluster: &Cluster) -> Option<Vec<NewAlert>> {
        let client = THANOS.connect(cluster).await.ok()?;
        let alerts = client.ask(Method::GET, ALERTS_PATH, None, active).await;
        Some(self.select(alerts.ok()?))
    }

    pub fn is_named(&self, alert: &NewAlert) -> bool {
        self.named.iter().any(|it| it.subject == alert.subject)
    }

    fn select(&self, mut alerts: Vec<PrometheusAlert>) -> Vec<NewAlert> {
        alerts.retain(|it| {
            it.is_firing()
                && it.counts(&self.settings)
                && it.active_since().is_none_or(|at| at >= self.since)
                && !self.old.contains(&it.subject())
        });
        alerts.sort_by_cached_key(PrometheusAlert::subject);
        alerts.dedup_by_key(|it| it.subject());
        let named = alerts
            .iter()
            .take(MOST_NAMED)
            .map(|it| NewAlert { subject: it.subject(), text: it.describe() });
        named.collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use windlass_cluster::testing::fixtures::at;

    use super::*;

    #[test]
    fn only_a_critical_alert_that_the_user_has_not_seen_is_named() {
        let alerts = [
            ("New", "critical", "firing", 5),
            ("New", "critical", "firing", 9),
            ("InThePlan", "critical", "firing", -5),
            ("Restarted", "critical", "firing", 5),
            ("Accepted", "critical", "firing", 5),
            ("Soon", "critical", "pending", 5),
            ("Mild", "warning", "firing", 5),
        ];
        let alerts = alerts.map(|(name, severity, state, minute)| {
            json!({"labels": {"alertname": name, "severity": severity}, "state": state,
                "activeAt": at(minute).to_datetime().to_rfc3339()})
        });
        let check = AlertsBeforeHop {
            settings: AlertSettings {
                accept: vec!["Accepted".to_owned()],
                ..AlertSettings::default()
            },
            since: at(0),
            old: vec!["Restarted (critical)".to_owned()],
            named: Vec::new(),
        };
        let named = check.select(serde_json::from_value(json!(alerts)).unwrap());
        let subjects: Vec<&str> = named.iter().map(|it| it.subject.as_str()).collect();
        assert_eq!(subjects, ["New (critical)"]);
    }
}
