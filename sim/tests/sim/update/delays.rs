//! What the version operator reports late, or never.

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::{Value, json};
use windlass_sim::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim::shape::AdminGate;
use windlass_sim::store::resources::{CLUSTEROPERATORS, CONFIGMAPS, EVENTS};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    VERSION, advance_minutes, calm, condition, condition_status, patch, request_update,
    set_channel, start, until, version,
};

const TARGET: &str = "4.17.11";

fn image() -> String {
    let graph = ClusterShape::default().update_graph();
    graph.release(TARGET).expect("a release").image()
}

fn is_observed(sim: &Sim) -> bool {
    let version = version(sim);
    version["status"]["observedGeneration"] == version["metadata"]["generation"]
}

fn is_refused(sim: &Sim) -> bool {
    condition_status(&version(sim), "ReleaseAccepted") == "False"
}

fn is_accepted(sim: &Sim) -> bool {
    version(sim)["status"]["desired"]["version"] == TARGET
}

fn release_accepted(sim: &Sim) -> Value {
    let version = version(sim);
    let all = version["status"]["conditions"].as_array().expect("a list");
    let found = all.iter().find(|c| c["type"] == "ReleaseAccepted");
    found.expect("the condition").clone()
}

fn seconds_since(sim: &Sim, at: DateTime<Utc>) -> i64 {
    (sim.clock().now() - at).num_seconds()
}

/// A quiet cluster on which the target has just been requested, and the time of that.
async fn asked(reason: PayloadFailure, minutes: Option<f64>) -> (Sim, DateTime<Utc>) {
    let fault = WorldFault::UpdateRefused { when: When::default(), reason, version: None, minutes };
    let sim = start(ClusterShape::default(), vec![fault]);
    advance_minutes(&sim, 5).await;
    request_update(&sim, TARGET).await;
    let at = sim.clock().now();
    (sim, at)
}

fn object(sim: &Sim) {
    let objection = json!([{
        "type": "Upgradeable",
        "status": "False",
        "reason": "Unhealthy",
        "lastTransitionTime": "2026-03-02T06:00:00Z",
    }]);
    let change = |etcd: &mut Value| etcd["status"]["conditions"] = objection;
    let written = sim.store().modify(&CLUSTEROPERATORS, None, "etcd", change);
    written.expect("a write");
}

/// upstream: observed-generation-lags
#[tokio::test(start_paused = true)]
async fn a_new_channel_shows_minutes_before_its_generation_is_observed() {
    let sim = calm();
    set_channel(&sim, "eus-4.18").await;
    let at = sim.clock().now();
    until(&sim, 1, "the offer", |sim| {
        let offers = version(sim)["status"]["availableUpdates"].to_string();
        offers.contains(TARGET)
    })
    .await;
    assert!(seconds_since(&sim, at) < 10);
    until(&sim, 5, "the pass", is_observed).await;
    assert!(seconds_since(&sim, at) >= 100);
}

/// upstream: release-accepted-during-fetch
#[tokio::test(start_paused = true)]
async fn the_old_release_stays_accepted_during_a_fetch() {
    let sim = calm();
    let before = release_accepted(&sim);
    let mirrored = image().replace("quay.io", "mirror.example.com");
    let request = json!({ "version": TARGET, "image": mirrored });
    patch(&sim, VERSION, json!({ "spec": { "desiredUpdate": request } })).await;
    until(&sim, 2, "acceptance", |sim| {
        assert!(is_accepted(sim) || (release_accepted(sim) == before && !is_observed(sim)));
        is_accepted(sim)
    })
    .await;
    assert!(is_observed(&sim));
    let after = release_accepted(&sim);
    assert_eq!(after["lastTransitionTime"], before["lastTransitionTime"]);
    let named = format!("Payload loaded version=\"{TARGET}\" image=\"{mirrored}\" ");
    let message = after["message"].as_str().expect("a message");
    assert!(message.starts_with(&named), "{message}");
}

/// upstream: release-accepted-during-fetch
#[tokio::test(start_paused = true)]
async fn a_hanging_pull_shows_after_four_minutes_and_delays_a_withdrawal() {
    let (sim, at) = asked(PayloadFailure::PullHangs, None).await;
    let before = version(&sim)["status"].clone();
    advance_minutes(&sim, 3).await;
    assert_eq!(version(&sim)["status"], before);
    until(&sim, 2, "the refusal", is_refused).await;
    assert!((240..250).contains(&seconds_since(&sim, at)));
    let (_, reason, message) = condition(&version(&sim), "ReleaseAccepted");
    let named = format!("version=\"{TARGET}\" image=\"{}\" failure=Unable to", image());
    assert!(reason == "RetrievePayload" && message.contains(&named), "{reason}: {message}");
    advance_minutes(&sim, 2).await;
    patch(&sim, VERSION, json!({ "spec": { "desiredUpdate": null } })).await;
    advance_minutes(&sim, 2).await;
    assert!(is_refused(&sim));
    until(&sim, 2, "the withdrawal", |sim| !is_refused(sim)).await;
    let (_, _, message) = condition(&version(&sim), "ReleaseAccepted");
    assert!(message.contains("version=\"4.16.21\""), "{message}");
}

/// upstream: signature-failures-look-alike
#[tokio::test(start_paused = true)]
async fn only_the_event_tells_an_outage_from_a_missing_signature() {
    let mut messages = vec![];
    for (reason, cause) in [
        (PayloadFailure::SignatureMissing, "no more signatures"),
        (PayloadFailure::SignatureStoreDown, "connection refused"),
    ] {
        let (sim, at) = asked(reason, None).await;
        until(&sim, 1, "the refusal", is_refused).await;
        assert!(seconds_since(&sim, at) < 5 && !is_observed(&sim));
        messages.push(condition(&version(&sim), "ReleaseAccepted").2);
        let events = sim.store().list(&EVENTS);
        let has_event = events.iter().any(|event| {
            event["reason"] == "RetrievePayloadFailed"
                && event["message"].to_string().contains(cause)
        });
        assert!(has_event, "{events:?}");
    }
    assert_eq!(messages[0], messages[1]);
    assert!(messages[0].ends_with("verifier-public-key-redhat"));
}

/// upstream: request-is-retried
#[tokio::test(start_paused = true)]
async fn a_retry_leaves_no_trace_and_notices_a_fix_late() {
    let (sim, _) = asked(PayloadFailure::SignatureStoreDown, Some(5.0)).await;
    let at = until(&sim, 1, "the refusal", is_refused).await;
    let first = release_accepted(&sim);
    advance_minutes(&sim, 5).await;
    sim.clock().sleep(std::time::Duration::from_secs(30)).await;
    assert_eq!(release_accepted(&sim), first);
    until(&sim, 1, "acceptance", is_accepted).await;
    assert_eq!(seconds_since(&sim, at), 5 * 72);
}

/// upstream: upgradeable-sum-is-old
#[tokio::test(start_paused = true)]
async fn an_objection_shows_after_two_minutes() {
    let sim = calm();
    advance_minutes(&sim, 10).await;
    object(&sim);
    let at = sim.clock().now();
    let other = json!({ "metadata": { "name": "other", "namespace": "default" } });
    sim.store().create(&CONFIGMAPS, other).expect("a write");
    until(&sim, 3, "the objection", |sim| {
        condition_status(&version(sim), "Upgradeable") == "False"
    })
    .await;
    assert_eq!(seconds_since(&sim, at), 120);
}

/// upstream: upgradeable-sum-is-old
#[tokio::test(start_paused = true)]
async fn a_minor_update_is_accepted_on_a_stale_summary() {
    let sim = calm();
    advance_minutes(&sim, 10).await;
    object(&sim);
    advance_minutes(&sim, 1).await;
    request_update(&sim, TARGET).await;
    until(&sim, 2, "acceptance", is_accepted).await;
    assert_eq!(condition(&version(&sim), "Upgradeable").1, "Unhealthy");
}

/// upstream: ack-shows-late
#[tokio::test(start_paused = true)]
async fn a_gate_opens_some_seconds_after_its_acknowledgement() {
    let gate = AdminGate::api_removals(16);
    let ack = json!({ "data": { gate.key.clone(): "true" } });
    let mut shape = ClusterShape::default();
    shape.admin_gates.push(gate);
    let sim = start(shape, vec![]);
    advance_minutes(&sim, 10).await;
    let reason = |sim: &Sim| condition(&version(sim), "Upgradeable").1;
    assert_eq!(reason(&sim), "AdminAckRequired");
    let path = "/api/v1/namespaces/openshift-config/configmaps/admin-acks";
    patch(&sim, path, ack).await;
    let at = sim.clock().now();
    let waited = until(&sim, 1, "the gate", |sim| reason(sim).is_empty()).await - at;
    let expected = TimeDelta::seconds(3)..TimeDelta::seconds(16);
    assert!(expected.contains(&waited), "{waited}");
}

/// upstream: withdraw-by-removing
#[tokio::test(start_paused = true)]
async fn a_request_that_is_withdrawn_in_a_slow_pull_is_accepted_and_turned_back() {
    let (sim, _) = asked(PayloadFailure::PullSlow, None).await;
    advance_minutes(&sim, 1).await;
    patch(&sim, VERSION, json!({ "spec": { "desiredUpdate": null } })).await;
    let accepted = until(&sim, 3, "acceptance", is_accepted).await;
    until(&sim, 1, "the turn", |sim| !is_accepted(sim)).await;
    assert_eq!(seconds_since(&sim, accepted), 6);
    advance_minutes(&sim, 120).await;
    let history = version(&sim)["status"]["history"].clone();
    let newest = [0, 1].map(|at| json!([history[at]["version"], history[at]["state"]]));
    assert_eq!(newest, [json!(["4.16.21", "Completed"]), json!([TARGET, "Partial"])]);
    assert!(sim.reboots().is_empty() && is_observed(&sim));

    request_update(&sim, TARGET).await;
    advance_minutes(&sim, 5).await;
    assert!(is_accepted(&sim));
}
