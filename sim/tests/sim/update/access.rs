//! External requirements of an update: update service, cloud credentials,
//! compatible operators.

use serde_json::json;
use windlass_sim::shape::{CredentialsMode, CredentialsShape, OperatorShape, Platform};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    AUTHENTICATIONS, CLUSTEROPERATORS, CREDENTIALSREQUESTS, INFRASTRUCTURES, SECRETS,
};
use windlass_sim::{ClusterShape, Sim};

use crate::support::{
    VERSION, advance_minutes, completed, condition, condition_status, get, hop, patch,
    request_update, set_channel, start, until, version,
};

const CREDENTIAL: &str = "/apis/operator.openshift.io/v1/cloudcredentials/cluster";

fn operator(sim: &Sim, name: &str) -> (String, String, String) {
    condition(&get(sim, &CLUSTEROPERATORS, None, name), "Upgradeable")
}

#[tokio::test(start_paused = true)]
async fn custom_upstream_serves_a_disconnected_cluster() {
    let shape = ClusterShape::default().with_add_ons("disconnected");
    let sim = start(shape.expect("a known name"), vec![]);
    advance_minutes(&sim, 1).await;
    let graph = "/api/upgrades_info/v1/graph?channel=stable-4.16";
    let request = || {
        http::Request::get(graph)
            .body(http_body_util::Full::<bytes::Bytes>::default())
            .expect("a request")
    };
    assert_eq!(sim.service().handle(request()).await.expect("a reply").status(), 503);
    patch(
        &sim,
        VERSION,
        json!({ "spec": { "upstream": "https://updates.harbour.example.com/graph" } }),
    )
    .await;
    until(&sim, 2, "the updates", |sim| {
        condition_status(&version(sim), "RetrievedUpdates") == "True"
    })
    .await;
    assert!(
        version(&sim)["status"]["availableUpdates"].as_array().is_some_and(|all| !all.is_empty())
    );
    assert_eq!(sim.service().handle(request()).await.expect("a reply").status(), 200);
    patch(
        &sim,
        VERSION,
        json!({ "spec": { "upstream": "https://updates.harbour.invalid/graph" } }),
    )
    .await;
    until(&sim, 2, "the failure", |sim| {
        condition(&version(sim), "RetrievedUpdates").1 == "RemoteFailed"
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn updates_within_a_minor_and_by_one_minor_need_no_eus_channel() {
    let sim = start(ClusterShape { pools: vec![], ..ClusterShape::default() }, vec![]);
    advance_minutes(&sim, 1).await;
    hop(&sim, "4.16.25").await;
    set_channel(&sim, "stable-4.17").await;
    advance_minutes(&sim, 1).await;
    hop(&sim, "4.17.11").await;
}

fn manual(upgradeable_to: &str) -> ClusterShape {
    let issuer = "https://harbour-oidc.s3.us-east-2.amazonaws.com".to_owned();
    let mode = CredentialsMode::Manual;
    let credentials = CredentialsShape {
        mode,
        issuer,
        upgradeable_to: upgradeable_to.into(),
        ..CredentialsShape::default()
    };
    ClusterShape { credentials, ..ClusterShape::default() }
}

async fn promise(sim: &Sim, version: &str) {
    let annotations = json!({ "cloudcredential.openshift.io/upgradeable-to": version });
    patch(sim, CREDENTIAL, json!({ "metadata": { "annotations": annotations } })).await;
    advance_minutes(sim, 3).await;
}

#[tokio::test(start_paused = true)]
async fn manual_credentials_block_each_minor_until_annotated() {
    let sim = start(manual(""), vec![]);
    advance_minutes(&sim, 3).await;
    assert_eq!(
        get(&sim, &AUTHENTICATIONS, None, "cluster")["spec"]["serviceAccountIssuer"]
            .as_str()
            .map(str::is_empty),
        Some(false)
    );
    assert!(sim.store().get(&SECRETS, Some("kube-system"), "aws-creds").is_none());
    assert_eq!(operator(&sim, "cloud-credential").1, "MissingUpgradeableAnnotation");
    assert_eq!(condition(&version(&sim), "Upgradeable").1, "MissingUpgradeableAnnotation");
    for (promised, status) in
        [("4.16.30", "False"), ("soon", "False"), ("4.17.11", "True"), ("v4.17", "True")]
    {
        promise(&sim, promised).await;
        assert_eq!(operator(&sim, "cloud-credential").0, status, "{promised}");
    }
    set_channel(&sim, "eus-4.18").await;
    advance_minutes(&sim, 1).await;
    hop(&sim, "4.17.11").await;
    advance_minutes(&sim, 3).await;
    assert_eq!(
        operator(&sim, "cloud-credential").1,
        "MissingUpgradeableAnnotation",
        "the next minor needs its own promise"
    );
}

#[tokio::test(start_paused = true)]
async fn a_cloud_without_its_root_credentials_forbids_minor_updates() {
    for (platform, secret) in [
        (Platform::Aws, Some("aws-creds")),
        (Platform::VSphere, Some("vsphere-creds")),
        (Platform::BareMetal, None),
    ] {
        let sim = start(ClusterShape { platform, ..ClusterShape::default() }, vec![]);
        advance_minutes(&sim, 1).await;
        assert_eq!(
            get(&sim, &INFRASTRUCTURES, None, "cluster")["status"]["platform"],
            platform.name()
        );
        assert_eq!(sim.store().list(&CREDENTIALSREQUESTS).is_empty(), secret.is_none());
        assert_eq!(operator(&sim, "cloud-credential").0, "True");
        let Some(secret) = secret else { continue };
        sim.store()
            .delete(&SECRETS, Some("kube-system"), secret, &Preconditions::default())
            .expect("the secret is there");
        advance_minutes(&sim, 3).await;
        assert_eq!(operator(&sim, "cloud-credential").1, "MissingRootCredential");
    }
}

#[tokio::test(start_paused = true)]
async fn operators_declare_their_maximum_minor() {
    for (max, status) in [
        (Some("4.16"), "False"),
        (Some("4.17"), "True"),
        (Some("4.17.3"), "False"),
        (Some("new"), "False"),
        (None, "True"),
    ] {
        let capped = OperatorShape {
            name: "store.v1.2.3".into(),
            namespace: "openshift-storage".into(),
            max_openshift: max.map(str::to_owned),
        };
        let sim = start(
            ClusterShape { installed_operators: vec![capped], ..ClusterShape::default() },
            vec![],
        );
        advance_minutes(&sim, 1).await;
        let (seen, reason, message) = operator(&sim, "operator-lifecycle-manager");
        assert_eq!(seen, status, "{max:?}");
        if status == "False" {
            assert_eq!(reason, "IncompatibleOperatorsInstalled");
            let invalid = max != Some("4.16");
            let words = if invalid {
                "has invalid olm.maxOpenShiftVersion properties"
            } else {
                "is incompatible with OpenShift"
            };
            assert!(
                message.contains(&format!("openshift-storage/store.v1.2.3 {words}")),
                "{message}"
            );
        }
    }
    let sim = start(ClusterShape::default(), vec![]);
    advance_minutes(&sim, 1).await;
    request_update(&sim, "4.16.25").await;
    until(&sim, 24 * 60, "the update", |sim| completed(sim, "4.16.25")).await;
}
