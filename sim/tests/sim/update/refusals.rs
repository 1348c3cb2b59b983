//! Updates that the version operator refuses, and why.

use chrono::TimeDelta;
use serde_json::json;
use windlass_sim::ClusterShape;
use windlass_sim::scenario::{PayloadFailure, When, WorldFault};
use windlass_sim::shape::{AdminGate, CredentialsMode};
use windlass_sim::store::resources::CLUSTEROPERATORS;

use crate::support::{
    VERSION, acknowledge, advance_minutes, calm, completed, condition, condition_status, get, hop,
    patch, prepare, request_update, set_channel, start, until, version,
};

/// Requests `to`, and checks that it is refused with this reason and message and the old release
/// stays.
async fn check_refused(
    shape: ClusterShape,
    faults: Vec<WorldFault>,
    to: &str,
    reason: &str,
    words: &str,
) {
    let from = shape.version.clone();
    let image = shape.update_graph().release(to).expect("a release of the graph").image();
    let sim = start(shape, faults);
    set_channel(&sim, "eus-4.18").await;
    advance_minutes(&sim, 1).await;
    patch(&sim, VERSION, json!({ "spec": { "desiredUpdate": { "version": to, "image": image } } }))
        .await;
    until(&sim, 10, "a refusal", |sim| {
        condition_status(&version(sim), "ReleaseAccepted") == "False"
    })
    .await;
    advance_minutes(&sim, 30).await;
    let refused = version(&sim);
    let (status, seen, message) = condition(&refused, "ReleaseAccepted");
    assert_eq!((status.as_str(), seen.as_str()), ("False", reason), "{message}");
    assert!(message.contains(words), "{message}");
    assert_eq!(refused["status"]["desired"]["version"], from.as_str());
    assert_eq!(refused["status"]["history"][0]["version"], from.as_str());
    assert_eq!(refused["status"]["observedGeneration"], refused["metadata"]["generation"]);
    assert!(sim.reboots().is_empty());
}

#[tokio::test(start_paused = true)]
async fn releases_that_cannot_be_loaded_are_refused() {
    let fault = |reason| {
        vec![WorldFault::UpdateRefused {
            when: When::default(),
            reason,
            version: None,
            minutes: None,
        }]
    };
    let plain = ClusterShape::default;
    check_refused(
        plain(),
        fault(PayloadFailure::RetrievePayload),
        "4.17.11",
        "RetrievePayload",
        "Retrieving payload failed",
    )
    .await;
    check_refused(
        plain(),
        fault(PayloadFailure::VerifyPayloadVersion),
        "4.17.11",
        "VerifyPayloadVersion",
        "Verifying payload failed",
    )
    .await;
    check_refused(
        plain(),
        fault(PayloadFailure::LoadPayload),
        "4.17.11",
        "LoadPayload",
        "Loading payload failed",
    )
    .await;
}

#[tokio::test(start_paused = true)]
async fn preconditions_refuse_minor_updates() {
    let plain = ClusterShape::default;
    let newer = ClusterShape { version: "4.19.21".into(), ..plain() };
    check_refused(
        newer,
        vec![],
        "4.21.5",
        "PreconditionChecks",
        "more than one minor version beyond",
    )
    .await;
    check_refused(plain(), vec![], "4.16.15", "PreconditionChecks", "only supported rollback")
        .await;
    let overrides = ClusterShape { overrides: true, ..plain() };
    check_refused(
        overrides.clone(),
        vec![],
        "4.17.11",
        "PreconditionChecks",
        "ClusterVersionOverridesSet",
    )
    .await;
    // Up to 4.21, overrides are the only blocker that also applies to patch updates.
    check_refused(overrides, vec![], "4.16.25", "PreconditionChecks", "ClusterVersionOverridesSet")
        .await;
    let mut capped = plain();
    capped.installed_operators[0].max_openshift = Some("4.16".into());
    check_refused(
        capped,
        vec![],
        "4.17.11",
        "PreconditionChecks",
        "IncompatibleOperatorsInstalled",
    )
    .await;
    let mut gated = plain();
    gated.admin_gates.push(AdminGate::api_removals(16));
    check_refused(gated, vec![], "4.17.11", "PreconditionChecks", "AdminAckRequired").await;
}

#[tokio::test(start_paused = true)]
async fn a_release_that_loads_later_is_accepted_then() {
    let fault = WorldFault::UpdateRefused {
        when: When::default(),
        reason: PayloadFailure::RetrievePayload,
        version: None,
        minutes: Some(10.0),
    };
    let sim = start(ClusterShape::default(), vec![fault]);
    set_channel(&sim, "eus-4.18").await;
    advance_minutes(&sim, 60).await;
    request_update(&sim, "4.17.11").await;
    until(&sim, 5, "a refusal", |sim| {
        condition_status(&version(sim), "ReleaseAccepted") == "False"
    })
    .await;
    until(&sim, 20, "acceptance", |sim| version(sim)["status"]["desired"]["version"] == "4.17.11")
        .await;
}

#[tokio::test(start_paused = true)]
async fn the_gate_of_the_second_hop_appears_after_the_first() {
    let sim = calm();
    prepare(&sim).await;
    assert_eq!(
        condition_status(&version(&sim), "Upgradeable"),
        "",
        "nothing forbids the first hop"
    );
    hop(&sim, "4.17.11").await;
    until(&sim, 5, "the gate", |sim| {
        condition(&version(sim), "Upgradeable").1 == "AdminAckRequired"
    })
    .await;
    request_update(&sim, "4.18.5").await;
    until(&sim, 5, "a refusal", |sim| {
        condition_status(&version(sim), "ReleaseAccepted") == "False"
    })
    .await;
    assert!(condition(&version(&sim), "ReleaseAccepted").2.contains("AdminAckRequired"));
    advance_minutes(&sim, 60).await;
    assert_eq!(version(&sim)["status"]["desired"]["version"], "4.17.11");
    acknowledge(&sim).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(condition_status(&version(&sim), "Upgradeable"), "", "an acknowledged gate opens");
    until(&sim, 24 * 60, "the hop", |sim| completed(sim, "4.18.5")).await;
}

/// A cluster blocked from the next minor release by an outdated operator and unprepared
/// credentials.
fn twice_objecting() -> ClusterShape {
    let mut shape = ClusterShape::default();
    shape.installed_operators[0].max_openshift = Some("4.16".into());
    shape.credentials.mode = CredentialsMode::Manual;
    shape
}

/// upstream: patch-ignores-upgradeable, several-objections
#[tokio::test(start_paused = true)]
async fn multiple_blockers_are_summarized_and_allow_patch_updates() {
    let mut shape = twice_objecting();
    let sim = start(shape.clone(), vec![]);
    advance_minutes(&sim, 5).await;
    assert_eq!(condition(&version(&sim), "Upgradeable").1, "ClusterOperatorsNotUpgradeable");
    hop(&sim, "4.16.25").await;
    shape.admin_gates.push(AdminGate::api_removals(16));
    let sim = start(shape, vec![]);
    advance_minutes(&sim, 5).await;
    let reasons = ["Upgradeable", "UpgradeableAdminAckRequired", "UpgradeableClusterOperators"]
        .map(|kind| condition(&version(&sim), kind).1);
    assert_eq!(reasons, ["MultipleReasons", "AdminAckRequired", "ClusterOperatorsNotUpgradeable"]);
}

/// upstream: upgradeable-during-update
#[tokio::test(start_paused = true)]
async fn update_blocks_the_next_one_until_two_minutes_after_it_ends() {
    let mut shape = ClusterShape {
        version: "4.19.21".into(),
        channel: "stable-4.19".into(),
        ..ClusterShape::default()
    };
    shape.installed_operators.clear();
    let image = shape.update_graph().release("4.19.25").expect("a release of the graph").image();
    let sim = start(shape, vec![]);
    advance_minutes(&sim, 5).await;
    assert_eq!(condition_status(&version(&sim), "Upgradeable"), "");
    patch(
        &sim,
        VERSION,
        json!({ "spec": { "desiredUpdate": { "version": "4.19.25", "image": image } } }),
    )
    .await;
    until(&sim, 10, "the objection", |sim| {
        condition(&version(sim), "Upgradeable").1 == "UpdateInProgress"
    })
    .await;
    let done = until(&sim, 24 * 60, "the update", |sim| completed(sim, "4.19.25")).await;
    assert_eq!(
        condition(&version(&sim), "Upgradeable").1,
        "UpdateInProgress",
        "the verdict is as old as two minutes"
    );
    let free = until(&sim, 5, "the verdict", |sim| {
        condition_status(&version(sim), "Upgradeable").is_empty()
    })
    .await;
    assert!(free - done < TimeDelta::seconds(121), "{}", free - done);
}

/// upstream: etcd-recent-backup, precondition-etcd-backup
#[tokio::test(start_paused = true)]
async fn a_minor_update_waits_for_a_backup_of_etcd_up_to_4_14() {
    let shape = ClusterShape {
        version: "4.13.21".into(),
        channel: "stable-4.14".into(),
        ..ClusterShape::default()
    };
    let image = shape.update_graph().release("4.14.11").expect("a release of the graph").image();
    let sim = start(shape, vec![]);
    let backup = |sim: &windlass_sim::Sim| {
        condition(&get(sim, &CLUSTEROPERATORS, None, "etcd"), "RecentBackup").1
    };
    advance_minutes(&sim, 5).await;
    assert_eq!(backup(&sim), "ControllerStarted");
    patch(
        &sim,
        VERSION,
        json!({ "spec": { "desiredUpdate": { "version": "4.14.11", "image": image } } }),
    )
    .await;
    let refused = until(&sim, 5, "a refusal", |sim| {
        condition_status(&version(sim), "ReleaseAccepted") == "False"
    })
    .await;
    let (_, reason, message) = condition(&version(&sim), "ReleaseAccepted");
    assert!(
        reason == "PreconditionChecks" && message.contains("\"EtcdRecentBackup\""),
        "{reason}: {message}"
    );
    let accepted = until(&sim, 15, "acceptance", |sim| {
        version(sim)["status"]["desired"]["version"] == "4.14.11"
    })
    .await;
    assert!(accepted - refused > TimeDelta::minutes(1), "{}", accepted - refused);
    assert_eq!(backup(&sim), "UpgradeBackupSuccessful");
}

#[tokio::test(start_paused = true)]
async fn a_version_alone_must_be_on_offer() {
    let sim = calm();
    advance_minutes(&sim, 1).await;
    patch(&sim, VERSION, json!({ "spec": { "desiredUpdate": { "version": "4.17.11" } } })).await;
    until(&sim, 2, "the verdict", |sim| condition_status(&version(sim), "Invalid") == "True").await;
    assert_eq!(version(&sim)["status"]["desired"]["version"], "4.16.21");
    patch(&sim, VERSION, json!({ "spec": { "desiredUpdate": { "version": "4.16.25" } } })).await;
    until(&sim, 24 * 60, "the update", |sim| completed(sim, "4.16.25")).await;
    assert_eq!(condition_status(&version(&sim), "Invalid"), "");
}

#[tokio::test(start_paused = true)]
async fn a_channel_changes_what_is_offered_after_a_moment() {
    let fault = WorldFault::EdgeWithdrawn {
        when: When { after_minutes: 30.0, ..When::default() },
        from: "4.16.21".into(),
        to: "4.17.11".into(),
    };
    let sim = start(ClusterShape::default(), vec![fault]);
    let offered = |sim: &windlass_sim::Sim, wanted: &str| {
        version(sim)["status"]["availableUpdates"]
            .as_array()
            .is_some_and(|all| all.iter().any(|u| u["version"] == wanted))
    };
    advance_minutes(&sim, 1).await;
    assert!(offered(&sim, "4.16.25") && !offered(&sim, "4.17.11"));
    set_channel(&sim, "eus-4.18").await;
    assert!(!offered(&sim, "4.17.11"), "the offer is retrieved later");
    advance_minutes(&sim, 1).await;
    assert!(offered(&sim, "4.17.11"));
    advance_minutes(&sim, 40).await;
    assert!(!offered(&sim, "4.17.11"), "a withdrawn update is not offered any more");
    set_channel(&sim, "stable-4.12").await;
    advance_minutes(&sim, 1).await;
    assert_eq!(condition(&version(&sim), "RetrievedUpdates").1, "VersionNotFound");
    assert!(version(&sim)["status"]["availableUpdates"].is_null());
}
