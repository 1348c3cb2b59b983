//! Resolving an update's target and preparing its credentials, on simulated clusters.

use std::time::Duration;

use windlass_activities::registry::RegistryAccess;
use windlass_activities::release::{Minor, Release};
use windlass_activities::update::credentials::{
    AwaitCredentialsUpgradeable, CredentialsMode, ReadCredentials, SetUpgradeableTo,
};
use windlass_activities::update::target::{
    CheckDisconnected, CheckRisks, ResolveTarget, SetUpstream, UpdateTarget,
};
use windlass_engine::ActivityError;
use windlass_sim::ClusterShape;
use windlass_sim::shape::{CredentialsMode as Mode, CredentialsShape};
use windlass_tests::{ConnectedCluster, Fixture};

/// A cluster that has had ten minutes to settle.
async fn settled(shape: ClusterShape) -> ConnectedCluster {
    let connected = Fixture::of(shape).connected().await;
    tokio::time::sleep(Duration::from_secs(600)).await;
    connected
}

async fn resolve(
    connected: &ConnectedCluster,
    channel: &str,
    wanted: &str,
    accept: &[&str],
) -> Result<UpdateTarget, ActivityError> {
    let accept_risks = accept.iter().map(|&name| name.to_owned()).collect();
    let channel = Some(channel.into());
    connected
        .run(ResolveTarget {
            channel,
            wanted: wanted.parse().unwrap(),
            accept_risks,
            upstream: None,
            graphs: Vec::new(),
            registry: RegistryAccess::default(),
        })
        .await
}

fn paused(scenario: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(scenario);
}

#[test]
fn every_target_form_resolves_to_one_release_or_an_error() {
    paused(async {
        let connected = settled(ClusterShape::default()).await;
        let newest = resolve(&connected, "eus-4.18", "newest", &[]).await.unwrap();
        assert_eq!(
            (Minor::of(&newest.release.version).to_string(), newest.disconnected),
            ("4.17".to_owned(), false)
        );
        assert!(
            newest.release.version > newest.from.version
                && newest.release.image.contains("@sha256:")
        );
        let same_minor = resolve(&connected, "stable-4.16", "newest", &[]).await.unwrap();
        assert_eq!(Minor::of(&same_minor.release.version), Minor::of(&newest.from.version));
        let again = resolve(&connected, "eus-4.18", &newest.release.version.to_string(), &[])
            .await
            .unwrap();
        assert_eq!(again.release, newest.release);
        let digest = format!("mirror.example.com/ocp@{}", newest.release.digest());
        let mirrored = resolve(&connected, "eus-4.18", &digest, &[]).await.unwrap();
        assert_eq!(
            (&mirrored.release.version, &mirrored.release.image),
            (&newest.release.version, &digest)
        );
        let refused = async |wanted: &str, accept: &[&str]| {
            resolve(&connected, "eus-4.18", wanted, accept).await.unwrap_err().code
        };
        assert_eq!(refused("4.17.99", &[]).await, "not-offered");
        assert_eq!(refused("4.18.5", &[]).await, "giant-hop");
        assert_eq!(refused("4.16.1", &[]).await, "downgrade");
        assert_eq!(refused("newest", &["NoSuchRisk"]).await, "unknown-risk");
        // One of the next minor's releases has an unevaluated risk.
        assert_eq!(refused("4.17.10", &[]).await, "risk-not-accepted");
        let risky =
            resolve(&connected, "eus-4.18", "4.17.10", &["MonitoringConfigReset"]).await.unwrap();
        assert!(risky.risks.iter().all(|risk| risk.accepted), "{:?}", risky.risks);
    });
}

#[test]
fn risks_are_rechecked_and_a_withdrawn_edge_stops_the_request() {
    paused(async {
        let connected =
            settled(ClusterShape { channel: "eus-4.18".into(), ..ClusterShape::default() }).await;
        let target = resolve(&connected, "eus-4.18", "newest", &[]).await.unwrap();
        connected
            .run(CheckRisks { release: target.release.clone(), accepted: Vec::new() })
            .await
            .unwrap();
        let gone = Release {
            version: "4.17.99".parse().unwrap(),
            image: format!("r@sha256:{}", "0".repeat(64)),
        };
        let error =
            connected.run(CheckRisks { release: gone, accepted: Vec::new() }).await.unwrap_err();
        assert_eq!(error.code, "edge-withdrawn");
    });
}

#[test]
fn update_server_override_is_reverted_unless_changed_externally() {
    paused(async {
        let connected = settled(ClusterShape::default()).await;
        let ours = Some("https://osus.example.com/api/upgrades_info/v1/graph".to_owned());
        let seen =
            connected.run(SetUpstream { url: ours.clone(), seen: None }).await.unwrap().before;
        assert_eq!(seen, None);
        connected.run(SetUpstream { url: ours.clone(), seen: None }).await.unwrap();
        let error = connected
            .run(SetUpstream { url: None, seen: Some("https://else.example.com/".to_owned()) })
            .await
            .unwrap_err();
        assert_eq!(error.code, "upstream-changed");
        connected.run(SetUpstream { url: None, seen: ours }).await.unwrap();
    });
}

#[test]
fn the_check_of_earlier_builds_names_what_is_missing() {
    paused(async {
        let connected =
            settled(ClusterShape { disconnected: true, ..ClusterShape::default() }).await;
        let repository = "quay.io/openshift-release-dev/ocp-release";
        let release = Release::unnamed(format!("{repository}@sha256:{}", "ab".repeat(32)));
        let found = connected.run(CheckDisconnected { release }).await.unwrap();
        let [rule, signature] = &found.findings[..] else {
            panic!("{found:?}");
        };
        assert!(rule.what.contains(&format!("no mirror rule covers {repository}")));
        assert!(signature.what.contains("no ConfigMap in"));
    });
}

#[test]
fn manual_credentials_permit_the_next_minor_once_annotated() {
    paused(async {
        let credentials = CredentialsShape {
            mode: Mode::Manual,
            root_secret: false,
            ..CredentialsShape::default()
        };
        let connected = settled(ClusterShape { credentials, ..ClusterShape::default() }).await;
        let before = connected.run(ReadCredentials {}).await.unwrap();
        assert_eq!((before.mode, before.platform.as_str()), (CredentialsMode::Manual, "AWS"));
        assert!(
            before
                .objection
                .as_deref()
                .is_some_and(|why| why.starts_with("MissingUpgradeableAnnotation")),
            "{before:?}"
        );
        let release = resolve(&connected, "eus-4.18", "newest", &[]).await.unwrap().release;
        assert!(before.needs_preparation(&release));
        assert_eq!(
            connected.run(SetUpgradeableTo { to: "4.17".to_owned() }).await.unwrap_err().code,
            "bad-version"
        );
        connected.run(SetUpgradeableTo { to: release.version.to_string() }).await.unwrap();
        connected.run(AwaitCredentialsUpgradeable {}).await.unwrap();
        let after = connected.run(ReadCredentials {}).await.unwrap();
        assert!(!after.needs_preparation(&release) && after.objection.is_none(), "{after:?}");
    });
}
