//! The Jobs, patches and waits of hooks.

use anyhow::Result;
use serde_json::json;

use crate::fixture::{RealCluster, small_cluster};

/// The last hook fails, so the update never starts.
const FILE: &str = r#"
hooks:
- name: quiet
  before: run
  patch: {api_version: v1, resource: configmaps, namespace: default, name: shop,
          set: {data: {mode: quiet, banner: null}, metadata: {labels: {held: "yes"}}}}
- name: is-quiet
  before: run
  wait: {api_version: v1, resource: configmaps, namespace: default, name: shop,
         until: {data: {mode: quiet}}}
- {name: dump, before: run, timeout: 6h, job: {namespace: default, image: tools, command: [echo, dumped]}}
- {name: stop, before: run, command: {program: "false"}}
"#;

/// upstream: job-once
#[tokio::test]
async fn the_printed_role_lets_hooks_run_a_job_and_revert_a_patch() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let file = folder.path().join("hooks.yaml");
    std::fs::write(&file, FILE)?;
    let hooks = format!("--hooks {}", file.display());
    let Some(cluster) =
        RealCluster::start(small_cluster(), &format!("cluster-update {hooks}")).await?
    else {
        return Ok(());
    };
    let data = json!({"mode": "busy", "banner": "sale"});
    let metadata = json!({"name": "shop", "namespace": "default"});
    let shop = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data});
    cluster.admin.create(&shop).await?;
    let shop = "/api/v1/namespaces/default/configmaps/shop";
    let update = format!("cluster-update --to latest {hooks}");

    let started = cluster.windlass(&format!("start {update} --yes")).await?;
    assert!(format!("{started:?}").contains("retry-hook-stop"), "{started:?}");
    assert_eq!(cluster.admin.get(shop).await?["data"], json!({"mode": "quiet"}));
    let jobs = cluster.admin.get("/apis/batch/v1/namespaces/default/jobs").await?;
    let job = &jobs["items"][0];
    assert!(job["metadata"]["finalizers"].is_null() && jobs["items"][1].is_null(), "{jobs}");
    assert!(job["spec"]["ttlSecondsAfterFinished"].is_u64(), "{job}");

    let run = cluster.windlass("list --output json").await?.stdout;
    let run: serde_json::Value = serde_json::from_str(&run)?;
    let run = run[0]["run"].as_str().unwrap_or_default();
    let history = cluster.windlass(&format!("history {run}")).await?;
    assert!(history.stdout.contains("| dumped"), "{history:?}");
    let rejected =
        cluster.windlass(&format!("reject {run} retry-hook-stop --reason enough")).await?;
    assert_eq!(rejected.code, Some(0), "{rejected:?}");
    cluster.windlass("resume").await?;
    let reverted = cluster.admin.get(shop).await?;
    assert_eq!(reverted["data"], data);
    assert!(reverted["metadata"]["labels"].is_null());

    std::fs::write(&file, FILE.replace("name: shop", "name: other"))?;
    let plan = cluster.windlass(&format!("plan {update}")).await?;
    assert!(plan.stdout.contains("may not patch configmaps"), "{plan:?}");
    Ok(())
}
