//! Leases, and the namespaces and secrets that a client makes for itself.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use windlass_sim::store::resources::{LEASES, NAMESPACES, SECRETS};

use crate::api::harness::{ApiHarness, ApiResponse, MERGE};

const LEASE: &str = "/apis/coordination.k8s.io/v1/namespaces/mine/leases";
const SECRET: &str = "/api/v1/namespaces/mine/secrets";

fn lease(holder: &str) -> Value {
    json!({
        "apiVersion": "coordination.k8s.io/v1",
        "kind": "Lease",
        "metadata": { "name": "one" },
        "spec": {
            "holderIdentity": holder,
            "leaseDurationSeconds": 60,
            "leaseTransitions": 1,
            "acquireTime": "2026-03-02T06:00:00.000000Z",
            "renewTime": "2026-03-02T06:00:00.000000Z",
        },
    })
}

fn code_and_reason(answer: &ApiResponse) -> (u16, &str) {
    (answer.code, answer.body["reason"].as_str().unwrap_or_default())
}

async fn with_namespace() -> Result<ApiHarness> {
    let harness = ApiHarness::new()?;
    let made =
        harness.post("/api/v1/namespaces", &json!({ "metadata": { "name": "mine" } })).await?;
    ensure!(made.code == 201 && made.body["status"]["phase"] == "Active", "{}", made.body);
    ensure!(
        made.body["metadata"]["labels"]["kubernetes.io/metadata.name"] == "mine",
        "{}",
        made.body
    );
    Ok(harness)
}

#[tokio::test(start_paused = true)]
async fn only_one_of_two_contenders_acquires_a_lease() -> Result<()> {
    let harness = ApiHarness::new()?;
    ensure!(
        code_and_reason(&harness.post(LEASE, &lease("a")).await?) == (404, "NotFound"),
        "there is no namespace yet"
    );
    let harness = with_namespace().await?;
    let again =
        harness.post("/api/v1/namespaces", &json!({ "metadata": { "name": "mine" } })).await?;
    ensure!(code_and_reason(&again) == (409, "AlreadyExists"));
    ensure!(harness.post(LEASE, &lease("a")).await?.code == 201);
    ensure!(code_and_reason(&harness.post(LEASE, &lease("b")).await?) == (409, "AlreadyExists"));
    let path = format!("{LEASE}/one");
    let seen = harness.get(&path).await?.body;
    let taken = |holder: &str| {
        let version = &seen["metadata"]["resourceVersion"];
        json!({ "metadata": { "resourceVersion": version, "annotations": { "who": holder } },
            "spec": { "holderIdentity": holder, "leaseTransitions": 2 } })
    };
    ensure!(harness.patch(MERGE, &path, &taken("b")).await?.code == 200);
    ensure!(code_and_reason(&harness.patch(MERGE, &path, &taken("c")).await?) == (409, "Conflict"));
    ensure!(
        code_and_reason(&harness.put(&path, &seen).await?) == (409, "Conflict"),
        "an update from the old state"
    );
    let listed = harness.get(LEASE).await?.body;
    ensure!(
        listed["items"][0]["spec"]["holderIdentity"] == "b"
            && listed["items"][0]["metadata"]["annotations"]["who"] == "b"
    );
    ensure!(
        harness.delete(&path, &json!({})).await?.code == 200
            && harness.store.list(&LEASES).is_empty()
    );
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_lease_is_checked_as_a_real_server_does() -> Result<()> {
    let harness = with_namespace().await?;
    let before = harness.store.revision();
    for (field, value, code) in [
        ("holderIdentity", json!(7), 400),
        ("leaseDurationSeconds", json!("60"), 400),
        ("leaseDurationSeconds", json!(0), 422),
        ("leaseTransitions", json!(-1), 422),
        ("renewTime", json!("yesterday"), 400),
    ] {
        let mut wrong = lease("a");
        wrong["spec"][field] = value.clone();
        let answer = harness.post(LEASE, &wrong).await?;
        ensure!(answer.code == code, "{field} {value}: {}", answer.body);
    }
    ensure!(harness.store.revision() == before, "a refused request changed something");
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_secret_holds_encoded_data_up_to_a_limit() -> Result<()> {
    let harness = with_namespace().await?;
    let secret = |name: &str, data: Value| json!({ "metadata": { "name": name }, "data": data });
    let mut plain = secret("a", json!({ "old": "b2xk" }));
    plain["stringData"] = json!({ "text": "windlass" });
    let made = harness.post(SECRET, &plain).await?.body;
    ensure!(
        made["data"] == json!({ "old": "b2xk", "text": "d2luZGxhc3M=" })
            && made["type"] == "Opaque",
        "{made}"
    );
    ensure!(made.get("stringData").is_none(), "{made}");
    let stale = json!({ "metadata": { "resourceVersion": "1" }, "data": { "old": null } });
    ensure!(
        code_and_reason(&harness.patch(MERGE, &format!("{SECRET}/a"), &stale).await?)
            == (409, "Conflict")
    );
    for (data, code) in [
        (json!({ "k": "not base64" }), 400),
        (json!({ "k": 1 }), 400),
        (json!("text"), 400),
        (json!({ "k": "AAAA".repeat(350_000) }), 422),
        (json!({ "k": "AAAA".repeat(349_000) }), 201),
    ] {
        let answer = harness.post(SECRET, &secret("b", data)).await?;
        ensure!(answer.code == code, "{code}: {}", answer.body["message"]);
    }
    ensure!(
        harness.store.list(&SECRETS).len() == 2
            && harness.store.get(&NAMESPACES, None, "mine").is_some()
    );
    Ok(())
}
