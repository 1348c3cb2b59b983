//! Responses verified against a real API server.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use windlass_sim::store::resources::{CLUSTERVERSIONS, CONFIGMAPS, MACHINECONFIGPOOLS, NODES};

use crate::api::harness::{APPLY, ApiHarness, ApiResponse, JSON, MERGE, config_map, node, pool};

const MAP: &str = "/api/v1/namespaces/x/configmaps/a";
const POOL: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";
const VERSION: &str = "/apis/config.openshift.io/v1/clusterversions/version";

fn harness() -> Result<ApiHarness> {
    let harness = ApiHarness::new()?;
    harness.store.create(&CONFIGMAPS, config_map("a", &json!({ "k": "v" })))?;
    harness.store.create(&MACHINECONFIGPOOLS, pool("worker"))?;
    harness.store.create(
        &CLUSTERVERSIONS,
        json!({ "metadata": { "name": "version" }, "spec": { "channel": "stable-4.18" } }),
    )?;
    Ok(harness)
}

fn warnings(answer: &ApiResponse) -> Vec<&str> {
    answer.headers.get_all("warning").iter().filter_map(|value| value.to_str().ok()).collect()
}

#[tokio::test(start_paused = true)]
async fn unknown_fields_of_custom_resources_are_pruned() -> Result<()> {
    let harness = harness()?;
    let wrong = json!({ "spec": { "channel": "stable-4.19", "chanel": "x" } });
    let pruned = harness.patch(MERGE, VERSION, &wrong).await?;
    ensure!(
        pruned.code == 200 && pruned.body["spec"] == json!({ "channel": "stable-4.19" }),
        "{}",
        pruned.body
    );
    ensure!(
        warnings(&pruned) == [r#"299 - "unknown field \"spec.chanel\"""#],
        "{:?}",
        pruned.headers
    );
    ensure!(
        warnings(
            &harness.patch(MERGE, &format!("{VERSION}?fieldValidation=Ignore"), &wrong).await?
        )
        .is_empty()
    );

    let strict = harness.patch(MERGE, &format!("{VERSION}?fieldValidation=Strict"), &wrong).await?;
    let message = strict.body["message"].as_str().unwrap_or_default();
    ensure!(
        strict.code == 422
            && message.ends_with("strict decoding error: unknown field \"spec.chanel\""),
        "{message}"
    );
    let mut made = pool("infra");
    made["spec"]["pause"] = json!(true);
    let pools = POOL.trim_end_matches("/worker");
    let strict = harness.post(&format!("{pools}?fieldValidation=Strict"), &made).await?;
    let message = "MachineConfigPool in version \"v1\" cannot be handled as a MachineConfigPool: \
         strict decoding error: unknown field \"spec.pause\"";
    ensure!(strict.code == 400 && strict.body["message"] == message, "{}", strict.body);
    let made = harness.post(pools, &made).await?;
    ensure!(made.code == 201 && made.body["spec"] == json!({ "paused": false }), "{}", made.body);
    let apply = json!({
        "apiVersion": "config.openshift.io/v1",
        "kind": "ClusterVersion",
        "spec": { "chanel": "x" },
    });
    ensure!(harness.patch(APPLY, &format!("{VERSION}?fieldManager=me"), &apply).await?.code == 500);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn error_messages_match_a_real_server() -> Result<()> {
    let harness = harness()?;
    let immutable = "metadata.uid: Invalid value: \"other\": field is immutable";
    let other = json!({ "metadata": { "uid": "other" } });
    let refused = harness.patch(MERGE, MAP, &other).await?;
    ensure!(
        refused.code == 422
            && refused.body["message"]
                == format!("ConfigMap \"a\" is invalid: [{immutable}, {immutable}]")
    );
    ensure!(
        refused.body["details"]["causes"].as_array().map(Vec::len) == Some(2),
        "{}",
        refused.body
    );
    let mut replaced = harness.get(MAP).await?.body;
    replaced["metadata"]["uid"] = json!("other");
    ensure!(harness.put(MAP, &replaced).await?.code == 409, "an update has preconditions");

    let test = json!([
        { "op": "test", "path": "/data/k", "value": "w" },
        { "op": "remove", "path": "/data/k" },
    ]);
    let refused = harness.patch(JSON, MAP, &test).await?;
    let expected = json!({
        "kind": "Status",
        "apiVersion": "v1",
        "metadata": {},
        "status": "Failure",
        "code": 422,
        "reason": "Invalid",
        "message": "the server rejected our request due to an error in our request",
        "details": {},
    });
    ensure!(refused.body == expected, "{}", refused.body);

    for path in
        ["/apis/nothing.example/v1/things", "/apis/config.openshift.io/v1/things", "/nothing"]
    {
        let missing = harness.get(path).await?;
        ensure!(
            missing.code == 404 && missing.headers["content-type"] == "text/plain; charset=utf-8",
            "{path}"
        );
        ensure!(missing.body == Value::Null, "{path}: it is no JSON");
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn lease_times_require_microseconds() -> Result<()> {
    let harness = ApiHarness::new()?;
    let leases = "/apis/coordination.k8s.io/v1/namespaces/x/leases";
    let lease =
        |time: &str| json!({ "metadata": { "name": "one" }, "spec": { "renewTime": time } });
    let refused = harness.post(leases, &lease("2026-03-02T06:00:00Z")).await?;
    let message = "Lease in version \"v1\" cannot be handled as a Lease: parsing time \
         \"2026-03-02T06:00:00Z\" as \"2006-01-02T15:04:05.000000Z07:00\": cannot parse \"Z\" as \
         \".000000\"";
    ensure!(refused.code == 400 && refused.body["message"] == message, "{}", refused.body);
    ensure!(harness.post(leases, &lease("2026-03-02T06:00:00.123Z")).await?.code == 400);
    ensure!(harness.post(leases, &lease("2026-03-02T06:00:00.123456Z")).await?.code == 201);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn creator_is_the_field_manager_of_a_new_object() -> Result<()> {
    let harness = ApiHarness::new()?;
    let made = harness
        .post(
            "/api/v1/namespaces/x/configmaps?fieldManager=me",
            &config_map("a", &json!({ "k": "v" })),
        )
        .await?;
    let owner = &made.body["metadata"]["managedFields"][0];
    ensure!(owner["manager"] == "me" && owner["operation"] == "Update", "{}", made.body);
    ensure!(owner["fieldsV1"] == json!({ "f:data": { "f:k": {} } }), "{owner}");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn tables_have_the_types_of_their_definitions() -> Result<()> {
    let harness = harness()?;
    let types = async |path: &str| -> Result<Vec<String>> {
        let table = harness
            .get(&format!("{path} as application/json;as=Table;v=v1;g=meta.k8s.io"))
            .await?
            .body;
        let columns = table["columnDefinitions"].as_array().cloned().unwrap_or_default();
        Ok(columns
            .iter()
            .map(|column| format!("{} {}", column["name"], column["type"]).replace('"', ""))
            .collect())
    };
    let pool = types(POOL).await?;
    ensure!(
        pool.contains(&"MachineCount number".to_owned()) && pool.contains(&"Age date".to_owned()),
        "{pool:?}"
    );
    ensure!(types(MAP).await?.contains(&"Age string".to_owned()));
    Ok(())
}

/// upstream: api-server-starting-403
#[tokio::test(start_paused = true)]
async fn a_server_that_has_just_started_forbids_everything_for_a_moment() -> Result<()> {
    let harness = ApiHarness::new()?;
    harness.store.create(&NODES, node("n"))?;
    let mut watch = harness
        .watch(&format!("/api/v1/nodes?watch=1&resourceVersion={}", harness.store.revision()))
        .await?;
    harness.service.restart();
    ensure!(watch.brief().await.is_err(), "its connections break");
    let refused = harness.get("/api/v1/nodes").await?;
    ensure!(refused.code == 403 && refused.body["reason"] == "Forbidden", "{}", refused.body);
    ensure!(harness.get("/readyz").await?.code == 403);
    harness.store.clock().sleep(Duration::from_secs(3)).await;
    ensure!(harness.get("/api/v1/nodes").await?.code == 200);
    harness.service.cut_off(true);
    harness.service.cut_off(false);
    ensure!(harness.get("/api/v1/nodes").await?.code == 200, "a network that is back is no start");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn latency_delays_concurrent_requests_independently() -> Result<()> {
    let harness = ApiHarness::new()?;
    harness.service.set_latency(Duration::from_millis(20));
    let began = tokio::time::Instant::now();
    let answers = futures::future::join_all((0..5).map(|_| harness.get("/api/v1/nodes"))).await;
    ensure!(answers.into_iter().all(|answer| answer.is_ok_and(|answer| answer.code == 200)));
    let took = began.elapsed();
    ensure!(took >= Duration::from_millis(20) && took < Duration::from_millis(40), "{took:?}");
    Ok(())
}
