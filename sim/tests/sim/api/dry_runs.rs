//! Server-side dry runs.

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use windlass_sim::store::resources::{
    BINDINGS, CONFIGMAPS, MACHINECONFIGPOOLS, NODES, PODS, POLICIES,
};

use crate::api::harness::{APPLY, ApiHarness, MERGE, config_map, node, pod};

const PLAIN: &str = "application/json";
const MAPS: &str = "/api/v1/namespaces/x/configmaps";
const POOL: &str = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/worker";

/// A ConfigMap, a node, a pod, and a pool that an admission policy holds paused.
fn furnished() -> Result<ApiHarness> {
    let harness = ApiHarness::new()?;
    let store = &harness.store;
    let mut map = config_map("a", &json!({}));
    map["metadata"]["namespace"] = json!("x");
    store.create(&CONFIGMAPS, map)?;
    store.create(&NODES, node("n"))?;
    store.create(&PODS, pod("p", "n", true))?;
    let metadata = json!({ "name": "worker", "annotations": { "windlass.dev/held-by": "a run" } });
    let pool = json!({ "metadata": metadata, "spec": { "paused": true } });
    store.create(&MACHINECONFIGPOOLS, pool)?;
    for resource in [&POLICIES, &BINDINGS] {
        let named = json!({ "metadata": { "name": "windlass-enforce-pause" } });
        store.create(resource, named)?;
    }
    Ok(harness)
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_is_judged_like_a_write_but_is_none() -> Result<()> {
    let map = |name| config_map(name, &json!({ "k": "v" }));
    let paused = |value: Value| json!({ "spec": { "paused": value } });
    let dry = json!({ "dryRun": ["All"] });
    let stale = json!({ "dryRun": ["All"], "preconditions": { "uid": "other" } });
    let eviction = json!({ "deleteOptions": dry });
    let table = [
        (format!("POST {MAPS}?dryRun=All"), PLAIN, map("b"), 201),
        (format!("POST {MAPS}?dryRun=All"), PLAIN, map("a"), 409),
        (format!("POST {MAPS}?dryRun=All"), PLAIN, map("B/"), 422),
        (format!("PUT {MAPS}/a?dryRun=All"), PLAIN, map("a"), 200),
        (format!("PUT {MAPS}/b?dryRun=All"), PLAIN, map("b"), 404),
        (format!("PATCH {MAPS}/b?fieldManager=m&dryRun=All"), APPLY, map("b"), 201),
        (format!("PATCH {MAPS}/a?dryRun=All"), MERGE, map("a"), 200),
        (format!("PATCH {POOL}?dryRun=All"), MERGE, paused(json!("yes")), 422),
        (format!("PATCH {POOL}?dryRun=All"), MERGE, paused(json!(false)), 403),
        (format!("DELETE {MAPS}/a"), PLAIN, dry.clone(), 200),
        (format!("DELETE {MAPS}/a?dryRun=All"), PLAIN, stale, 409),
        (format!("DELETE {MAPS}"), PLAIN, dry.clone(), 200),
        ("DELETE /api/v1/namespaces/x".into(), PLAIN, dry, 200),
        ("POST /api/v1/namespaces/x/pods/p/eviction".into(), PLAIN, eviction, 201),
    ];
    let harness = furnished()?;
    let before = harness.store.revision();
    for (line, media, body, code) in &table {
        let answer = harness.send(line, media, Some(body)).await?;
        ensure!(answer.code == *code, "{line}: {}", answer.body);
    }
    let audit = harness.service.audit();
    ensure!(harness.store.revision() == before);
    ensure!(audit.records().is_empty() && *audit.writing().borrow() == 0);
    ensure!(audit.dry_runs().len() == table.len());
    let after = harness.post(MAPS, &map("c")).await?.body;
    ensure!(after == furnished()?.post(MAPS, &map("c")).await?.body);
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_dry_run_meets_lasting_faults_and_spends_no_counted_one() -> Result<()> {
    let cordon = json!({ "spec": { "unschedulable": true } });
    for (when, expected) in [(json!({}), [503, 503]), (json!({ "nth": 1 }), [200, 503])] {
        let harness = furnished()?;
        let fault = json!({ "when": when, "effect": { "status": { "code": 503 } } });
        let script = serde_json::from_value(json!({ "api": [fault] }))?;
        harness.service.faults().add(script);
        let tried = harness.patch(MERGE, "/api/v1/nodes/n?dryRun=All", &cordon).await?;
        let written = harness.patch(MERGE, "/api/v1/nodes/n", &cordon).await?;
        ensure!([tried.code, written.code] == expected, "{when}");
        ensure!(tried.code != 200 || tried.body["spec"]["unschedulable"] == true);
    }
    Ok(())
}

/// upstream: delete-body-overrides-query
#[tokio::test(start_paused = true)]
async fn a_deletion_with_a_body_ignores_a_dry_run_in_its_query() -> Result<()> {
    let harness = furnished()?;
    let line = format!("DELETE {MAPS}/a?dryRun=All");
    for (body, writes) in [(None, 0), (Some(json!({})), 1)] {
        ensure!(harness.send(&line, PLAIN, body.as_ref()).await?.code == 200);
        let is_gone = harness.store.get(&CONFIGMAPS, Some("x"), "a").is_none();
        ensure!(is_gone == body.is_some());
        ensure!(harness.service.audit().records().len() == writes);
    }
    Ok(())
}
