//! Resolving an update's target and preparing its credentials, on simulated clusters.

use std::sync::Arc;
use std::time::Duration;

use chrono::{TimeZone, Utc};
use windlass_activities::registry::RegistryAccess;
use windlass_activities::update::credentials::{
    AwaitCredentialsUpgradeable, CredentialsMode, ReadCredentials, SetUpgradeableTo,
};
use windlass_activities::update::release::{Minor, Release};
use windlass_activities::update::target::{
    CheckDisconnected, CheckRisks, ResolveTarget, SetUpstream, UpdateTarget,
};
use windlass_cluster::{Cluster, Settings};
use windlass_engine::{
    Activity, ActivityContext, ActivityError, Attempt, Clock, CommandId, RunId, Timestamp,
    TokioClock,
};
use windlass_sim::shape::{CredentialsMode as Mode, CredentialsShape};
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};

struct Harness {
    /// Keeps the cluster alive.
    _sim: Sim,
    clock: Arc<dyn Clock>,
    cluster: Arc<Cluster>,
}

impl Harness {
    async fn new(shape: ClusterShape) -> Self {
        let epoch = Utc.with_ymd_and_hms(2026, 3, 2, 6, 0, 0).unwrap();
        let sim = Sim::start(shape, Scenario::calm(), SimClock::new(epoch, 1.0)).unwrap();
        let clock: Arc<dyn Clock> = Arc::new(TokioClock::starting_at(Timestamp::from(epoch)));
        let client = kube::Client::new(sim.service(), "default");
        let cluster = Arc::new(
            Cluster::from_client(client, Settings::simulated(clock.clone()))
                .await
                .unwrap(),
        );
        tokio::time::sleep(Duration::from_secs(600)).await;
        Self {
            _sim: sim,
            clock,
            cluster,
        }
    }

    async fn run<A: Activity<World = Cluster>>(
        &self,
        activity: A,
    ) -> Result<A::Output, ActivityError> {
        let attempt = Attempt {
            run: RunId::from_bytes([7; 16]),
            command: CommandId(0),
            number: 1,
        };
        activity
            .run(ActivityContext::new(
                self.cluster.clone(),
                attempt,
                self.clock.clone(),
                Arc::new(|_| {}),
            ))
            .await
    }

    async fn resolve(
        &self,
        channel: &str,
        wanted: &str,
        accept: &[&str],
    ) -> Result<UpdateTarget, ActivityError> {
        let accept_risks = accept.iter().map(|&name| name.to_owned()).collect();
        let channel = Some(channel.into());
        self.run(ResolveTarget {
            channel,
            wanted: wanted.parse().unwrap(),
            accept_risks,
            upstream: None,
            graphs: Vec::new(),
            registry: RegistryAccess::default(),
        })
        .await
    }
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
        let harness = Harness::new(ClusterShape::default()).await;
        let newest = harness.resolve("eus-4.18", "newest", &[]).await.unwrap();
        assert_eq!(
            (
                Minor::of(&newest.release.version).to_string(),
                newest.disconnected
            ),
            ("4.17".to_owned(), false)
        );
        assert!(
            newest.release.version > newest.from.version
                && newest.release.image.contains("@sha256:")
        );
        let same_minor = harness.resolve("stable-4.16", "newest", &[]).await.unwrap();
        assert_eq!(
            Minor::of(&same_minor.release.version),
            Minor::of(&newest.from.version)
        );
        let again = harness
            .resolve("eus-4.18", &newest.release.version.to_string(), &[])
            .await
            .unwrap();
        assert_eq!(again.release, newest.release);
        let digest = format!("mirror.example.com/ocp@{}", newest.release.digest());
        let mirrored = harness.resolve("eus-4.18", &digest, &[]).await.unwrap();
        assert_eq!(
            (&mirrored.release.version, &mirrored.release.image),
            (&newest.release.version, &digest)
        );
        let refused = async |wanted: &str, accept: &[&str]| {
            harness
                .resolve("eus-4.18", wanted, accept)
                .await
                .unwrap_err()
                .code
        };
        assert_eq!(refused("4.17.99", &[]).await, "not-offered");
        assert_eq!(refused("4.18.5", &[]).await, "giant-hop");
        assert_eq!(refused("4.16.1", &[]).await, "downgrade");
        assert_eq!(refused("newest", &["NoSuchRisk"]).await, "unknown-risk");
        // One of the next minor's releases has an unevaluated risk.
        assert_eq!(refused("4.17.10", &[]).await, "risk-not-accepted");
        let risky = harness
            .resolve("eus-4.18", "4.17.10", &["MonitoringConfigReset"])
            .await
            .unwrap();
        assert!(
            risky.risks.iter().all(|risk| risk.accepted),
            "{:?}",
            risky.risks
        );
    });
}

#[test]
fn risks_are_rechecked_and_a_withdrawn_edge_stops_the_request() {
    paused(async {
        let harness = Harness::new(ClusterShape {
            channel: "eus-4.18".into(),
            ..ClusterShape::default()
        })
        .await;
        let target = harness.resolve("eus-4.18", "newest", &[]).await.unwrap();
        harness
            .run(CheckRisks {
                release: target.release.clone(),
                accepted: Vec::new(),
            })
            .await
            .unwrap();
        let gone = Release {
            version: "4.17.99".parse().unwrap(),
            image: format!("r@sha256:{}", "0".repeat(64)),
        };
        let error = harness
            .run(CheckRisks {
                release: gone,
                accepted: Vec::new(),
            })
            .await
            .unwrap_err();
        assert_eq!(error.code, "edge-withdrawn");
    });
}

#[test]
fn update_server_override_is_reverted_unless_changed_externally() {
    paused(async {
        let harness = Harness::new(ClusterShape::default()).await;
        let ours = Some("https://osus.example.com/api/upgrades_info/v1/graph".to_owned());
        let seen = harness
            .run(SetUpstream {
                url: ours.clone(),
                seen: None,
            })
            .await
            .unwrap()
            .before;
        assert_eq!(seen, None);
        harness
            .run(SetUpstream {
                url: ours.clone(),
                seen: None,
            })
            .await
            .unwrap();
        let error = harness
            .run(SetUpstream {
                url: None,
                seen: Some("https://else.example.com/".to_owned()),
            })
            .await
            .unwrap_err();
        assert_eq!(error.code, "upstream-changed");
        harness
            .run(SetUpstream {
                url: None,
                seen: ours,
            })
            .await
            .unwrap();
    });
}

#[test]
fn the_check_of_earlier_builds_names_what_is_missing() {
    paused(async {
        let harness = Harness::new(ClusterShape {
            disconnected: true,
            ..ClusterShape::default()
        })
        .await;
        let repository = "quay.io/openshift-release-dev/ocp-release";
        let release = Release::unnamed(format!("{repository}@sha256:{}", "ab".repeat(32)));
        let found = harness.run(CheckDisconnected { release }).await.unwrap();
        let [rule, signature] = &found.findings[..] else {
            panic!("{found:?}");
        };
        assert!(
            rule.what
                .contains(&format!("no mirror rule covers {repository}"))
        );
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
        let harness = Harness::new(ClusterShape {
            credentials,
            ..ClusterShape::default()
        })
        .await;
        let before = harness.run(ReadCredentials {}).await.unwrap();
        assert_eq!(
            (before.mode, before.platform.as_str()),
            (CredentialsMode::Manual, "AWS")
        );
        assert!(
            before
                .objection
                .as_deref()
                .is_some_and(|why| why.starts_with("MissingUpgradeableAnnotation")),
            "{before:?}"
        );
        let release = harness
            .resolve("eus-4.18", "newest", &[])
            .await
            .unwrap()
            .release;
        assert!(before.needs_preparation(&release));
        assert_eq!(
            harness
                .run(SetUpgradeableTo {
                    to: "4.17".to_owned()
                })
                .await
                .unwrap_err()
                .code,
            "bad-version"
        );
        harness
            .run(SetUpgradeableTo {
                to: release.version.to_string(),
            })
            .await
            .unwrap();
        harness.run(AwaitCredentialsUpgradeable {}).await.unwrap();
        let after = harness.run(ReadCredentials {}).await.unwrap();
        assert!(
            !after.needs_preparation(&release) && after.objection.is_none(),
            "{after:?}"
        );
    });
}
