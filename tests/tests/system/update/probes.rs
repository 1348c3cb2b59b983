//! Health probes over real connections: TLS, tokens, alerts that fire, commands.

use std::future::Future;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::json;
use windlass_activities::openshift::health::{
    CommandProbe, HealthProbes, HttpProbe, ProbeHealth, PrometheusProbe,
};
use windlass_cluster::Cluster;
use windlass_engine::{Clock, FailureKind, Timestamp};
use windlass_sim::ClusterShape;
use windlass_tests::{Fixture, ServedCluster, attempt};

const TOKEN: &str = "may-read-alerts";

/// A clock that never waits.
struct InstantClock;

impl Clock for InstantClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_micros(0)
    }

    fn sleep_until(&self, _: Timestamp) -> Pin<Box<dyn Future<Output = ()> + Send + '_>> {
        Box::pin(std::future::ready(()))
    }
}

/// A cluster with token-protected alerts, and a connection to it.
async fn start(alerts: serde_json::Value) -> (ServedCluster, Arc<Cluster>) {
    let shape = ClusterShape {
        alerts: serde_json::from_value(alerts).expect("a shape"),
        ..ClusterShape::default()
    };
    let sim = Fixture::of(shape).beginning_now().sim();
    sim.require_monitoring_token(TOKEN);
    let served = ServedCluster::listening(sim).await;
    let cluster = served.connect().await;
    // As `oc whoami -t > token` writes it.
    std::fs::write(served.path("token"), format!("{TOKEN}\n")).expect("a file can be written");
    std::fs::write(served.path("wrong"), "stale").expect("a file can be written");
    std::fs::write(served.path("ca.pem"), certificate(served.server.kubeconfig()))
        .expect("a file can be written");
    (served, cluster)
}

fn path_text(served: &ServedCluster, name: &str) -> String {
    served.path(name).display().to_string()
}

fn prometheus(served: &ServedCluster, token: Option<&str>, ca: Option<&str>) -> HealthProbes {
    let probe = PrometheusProbe {
        url: format!("https://{}/prometheus/", served.server.address()),
        token_file: token.map(|name| path_text(served, name)),
        ca_file: ca.map(|name| path_text(served, name)),
        allow: vec!["TargetDown".to_owned()],
    };
    HealthProbes { prometheus: Some(probe), ..HealthProbes::default() }
}

/// Runs the probes. Returns the evidence, or the failure kind and reason.
async fn ask(
    cluster: &Arc<Cluster>,
    probes: HealthProbes,
) -> Result<String, (FailureKind, String)> {
    probes.check().expect("usable probes");
    let label = "a test".to_owned();
    let outcome = attempt(cluster, InstantClock, ProbeHealth { probes, label }).await;
    outcome.map(|well| well.evidence.join("; ")).map_err(|error| (error.kind, error.message))
}

/// The certificate in a kubeconfig, as a file.
fn certificate(kubeconfig: &Path) -> Vec<u8> {
    let text = std::fs::read_to_string(kubeconfig).expect("the kubeconfig is there");
    let data = text
        .lines()
        .find_map(|line| line.split_once("certificate-authority-data:"))
        .expect("a certificate")
        .1;
    STANDARD.decode(data.trim().trim_matches(['"', '\''])).expect("base64")
}

#[tokio::test]
async fn alerts_are_queried_with_the_token_over_verified_tls() {
    let (served, cluster) = start(json!([
        {"name": "TargetDown", "severity": "critical"},
        {"name": "Slow", "severity": "warning"},
    ]))
    .await;
    let well = ask(&cluster, prometheus(&served, Some("token"), Some("ca.pem"))).await;
    assert_eq!(
        well,
        Ok("alerts: no critical alert is firing except those allowed: TargetDown".to_owned())
    );
    let check = async |token: Option<&str>, ca: Option<&str>, expect: &str| {
        let (kind, message) =
            ask(&cluster, prometheus(&served, token, ca)).await.expect_err("a refusal");
        assert_eq!(kind, FailureKind::Transient, "{message}");
        assert!(
            message.contains("alerts: can't be read from ") && message.contains(expect),
            "{message}"
        );
        assert!(!message.contains(TOKEN) && !message.contains("stale"), "{message}");
    };
    check(Some("token"), None, "certificate").await;
    check(None, Some("ca.pem"), "it answered 401; name a token_file").await;
    check(Some("wrong"), Some("ca.pem"), "it answered 401; name a token_file").await;
    check(Some("absent"), Some("ca.pem"), "absent cannot be read").await;
    check(Some("token"), Some("absent"), "absent cannot be read").await;
    check(Some("token"), Some("token"), "").await;
}

#[tokio::test]
async fn each_failing_probe_is_named() {
    let (served, cluster) = start(json!([{
        "name": "ShopDown",
        "severity": "critical",
        "namespace": "shop",
        "summary": "checkout is down",
    }]))
    .await;
    let url = |path: &str| format!("https://{}{path}", served.server.address());
    // A rejection for a missing token still counts as a response.
    let http = |ca_file| HttpProbe {
        url: url("/readyz"),
        url_file: None,
        expect_status: 401,
        contains: Some("Unauthorized".to_owned()),
        ca_file,
    };
    let well = HealthProbes {
        http: vec![http(Some(path_text(&served, "ca.pem")))],
        ..HealthProbes::default()
    };
    assert_eq!(ask(&cluster, well).await, Ok(format!("http {}: answered 401", url("/readyz"))));
    let http = vec![http(None)];
    let command = |program: &str| CommandProbe {
        program: program.to_owned(),
        args: Vec::new(),
        timeout_seconds: 20,
    };
    let commands = vec![command("true"), command("false")];
    let probes =
        HealthProbes { http, commands, ..prometheus(&served, Some("token"), Some("ca.pem")) };
    let (kind, message) = ask(&cluster, probes).await.expect_err("not well");
    assert_eq!(kind, FailureKind::Permanent);
    assert!(message.starts_with("alerts: ShopDown has been firing since "), "{message}");
    // A probe treats an untrusted certificate as no response.
    assert!(
        message.contains("/readyz: does not answer: ") && message.contains("certificate"),
        "{message}"
    );
    assert!(
        message.ends_with("; command false: ended with exit status: 1 (run it by hand to see why)"),
        "{message}"
    );
    assert!(!message.contains("command true"), "{message}");
}
