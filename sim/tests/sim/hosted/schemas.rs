//! What the CRDs of a management cluster drop and require.

use http::Method;
use serde_json::json;
use windlass_sim::hosted::HostedShape;
use windlass_sim::store::resources::{
    AGENTCLUSTERS, CAPI_MACHINES, HOSTEDCLUSTERS, HOSTEDCONTROLPLANES, NODEPOOLS,
};

use super::support::{CLUSTERS, attempt, cluster, managing, only, set};

/// upstream: custom-resources-pruned
#[tokio::test(start_paused = true)]
async fn an_unknown_setting_is_dropped_unless_the_client_is_strict() {
    let sim = only("web");
    let spec = json!({ "configuration": {
        "apiServer": { "tlsSecurityProfile": { "custom": { "cipher": ["AES128-SHA"] } } },
        "image": { "imageStreamImportMode": "Legacy" },
    } });
    let strict = format!("{CLUSTERS}/hostedclusters/web?fieldValidation=Strict");
    let (code, status) =
        attempt(&sim, Method::PATCH, &strict, json!({ "spec": spec })).await.unwrap();
    assert_eq!(code, 422);
    let why = "strict decoding error: \
        unknown field \"spec.configuration.apiServer.tlsSecurityProfile.custom.cipher\", \
        unknown field \"spec.configuration.image.imageStreamImportMode\"";
    assert!(status["message"].as_str().unwrap().ends_with(why), "{status}");
    assert!(cluster(&sim, "web")["spec"]["configuration"].is_null());

    set(&sim, "hostedclusters/web", spec).await;
    assert_eq!(
        cluster(&sim, "web")["spec"]["configuration"],
        json!({ "apiServer": { "tlsSecurityProfile": { "custom": {} } }, "image": {} })
    );
}

#[tokio::test(start_paused = true)]
async fn objects_have_the_required_fields_that_nothing_here_reads() {
    let sim = managing(HostedShape::default());
    for (r, parent, field) in [
        (&HOSTEDCLUSTERS, "/spec/platform/aws", "rolesRef"),
        (&HOSTEDCONTROLPLANES, "/spec", "sshKey"),
        (&HOSTEDCONTROLPLANES, "/spec", "issuerURL"),
        (&NODEPOOLS, "/spec/platform/aws", "subnet"),
        (&CAPI_MACHINES, "/status/nodeInfo", "systemUUID"),
        (&AGENTCLUSTERS, "/status", "clusterDeploymentReference"),
    ] {
        let all = sim.store().list(r);
        let found = all.iter().find_map(|one| one.pointer(parent)?.get(field));
        assert!(found.is_some(), "{} lacks {field}", r.kind);
    }
    for condition in cluster(&sim, "web")["status"]["conditions"].as_array().unwrap() {
        assert!(condition["message"].is_string(), "{condition}");
    }
}
