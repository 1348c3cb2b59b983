//! How an update begins and ends in the status of the ClusterVersion.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim_common::clock::rfc3339;
use windlass_sim_common::controllers::ReconcileContext;
use windlass_sim_common::world::graph::Release;
use windlass_sim_common::world::json::{ConditionValue, set_condition, text};
use windlass_sim_common::world::version::{payload_loaded_from, version_hash};

use super::write;

/// From the acceptance of a withdrawn request to the sync that sees the withdrawal.
const TURNS_BACK_AFTER: TimeDelta = TimeDelta::seconds(6);

/// The return to the operator's own release, before anything of another one was applied.
pub(super) struct TurnBack {
    pub(super) due: DateTime<Utc>,
    release: Release,
    image: String,
}

impl TurnBack {
    pub(super) fn new(cx: &ReconcileContext<'_>, version: &Value) -> Self {
        let own = text(version, "/status/desired/version");
        let listed = cx.shared.graph.release(own).cloned();
        Self {
            due: cx.now + TURNS_BACK_AFTER,
            release: listed.unwrap_or_else(|| Release::unlisted(own)),
            image: text(version, "/status/desired/image").to_owned(),
        }
    }

    pub(super) fn show(&self, cx: &ReconcileContext<'_>) {
        show_accepted(cx, &self.release, &self.image, false, None);
        write(cx, |v| complete(v, &self.release, cx.now));
    }
}

pub(super) fn show_accepted(
    cx: &ReconcileContext<'_>,
    release: &Release,
    image: &str,
    is_verified: bool,
    risks: Option<String>,
) {
    let mut entry = json!({
        "state": "Partial",
        "startedTime": rfc3339(cx.now),
        "completionTime": null,
        "version": release.version,
        "image": image,
        "verified": is_verified,
    });
    if let Some(risks) = risks {
        entry["acceptedRisks"] = json!(risks);
    }
    write(cx, |v| {
        v["status"]["desired"] = release.reported_by(release.ordinal());
        v["status"]["desired"]["image"] = json!(image);
        if let Some(history) = v["status"]["history"].as_array_mut() {
            if let Some(open) = history.first_mut().filter(|h| h["completionTime"].is_null()) {
                open["completionTime"] = json!(rfc3339(cx.now));
            }
            history.insert(0, entry);
            history.truncate(100);
        }
        let loaded = payload_loaded_from(release, image);
        let accepted = ConditionValue::new("True", "PayloadLoaded", loaded);
        set_condition(v, "ReleaseAccepted", &accepted, cx.now);
        set_condition(
            v,
            "Progressing",
            &ConditionValue::new("True", "", format!("Working towards {}", release.version)),
            cx.now,
        );
        set_condition(v, "Failing", &ConditionValue::no(), cx.now);
    });
}

pub(super) fn complete(version: &mut Value, release: &Release, now: DateTime<Utc>) {
    if let Some(entry) = version["status"]["history"].as_array_mut().and_then(|h| h.first_mut()) {
        entry["state"] = json!("Completed");
        entry["completionTime"] = json!(rfc3339(now));
    }
    version["status"]["versionHash"] = json!(version_hash(release));
    set_condition(
        version,
        "Available",
        &ConditionValue::new("True", "", format!("Done applying {}", release.version)),
        now,
    );
    set_condition(
        version,
        "Progressing",
        &ConditionValue::new("False", "", format!("Cluster version is {}", release.version)),
        now,
    );
    set_condition(version, "Failing", &ConditionValue::no(), now);
}
