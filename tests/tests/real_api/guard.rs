//! The policies of `--enforce-pause`, as the real server evaluates them.

use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use chrono::Utc;
use http::Method;
use serde_json::{Value, json};
use windlass_activities::openshift::guard::Grants;
use windlass_activities::openshift::guard::policy::{
    CONTROLLER, TICKETS, VERSION, binding, tickets_policy, version_policy,
};
use windlass_activities::openshift::guard::urgent::{rolls_by_hand, urgent_commands};
use windlass_sim::store::resources::{CLUSTERVERSIONS, MACHINECONFIGPOOLS};

use crate::control_plane::{ADMIN, Api, ControlPlane};
use crate::objects::definition;
use crate::person::has_programs;

const CONFIG: &str = "machineconfiguration.openshift.io/desiredConfig";
const IMAGE: &str = "machineconfiguration.openshift.io/desiredImage";
const POLICIES: &str = "/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies";

/// A policy takes about a second to apply.
async fn until(what: &str, mut is_met: impl AsyncFnMut() -> Result<bool>) -> Result<()> {
    let started = Instant::now();
    while !is_met().await? {
        ensure!(started.elapsed() < windlass_tests::TIMEOUT, "never: {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}

/// Whether a patch would pass. A refusal must be the policy's own, with the way to lift it.
async fn passes(api: &Api, path: &str, body: &Value) -> Result<bool> {
    match api.send(Method::PATCH, path, body).await {
        Err(error) if error.to_string().contains("oc delete validatingadmissionpolicy") => {
            Ok(false)
        }
        answer => Ok(answer.map(|_| true)?),
    }
}

async fn may_set(api: &Api, node: &str, key: &str, value: &str) -> Result<bool> {
    let path = format!("/api/v1/nodes/{node}?dryRun=All");
    let body = json!({"metadata": {"annotations": {key: value}}});
    passes(api, &path, &body).await
}

async fn create_node(api: &Api, name: &str, role: &str, config: Option<&str>) -> Result<()> {
    let metadata = json!({
        "name": name,
        "labels": {format!("node-role.kubernetes.io/{role}"): ""},
        "annotations": config.map(|config| json!({CONFIG: config})),
    });
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata});
    api.create(&node).await?;
    Ok(())
}

async fn grant(admin: &Api, grants: &Grants) -> Result<()> {
    let path = format!("{POLICIES}/{TICKETS}");
    let body = json!({"spec": tickets_policy(grants)["spec"]});
    admin.send(Method::PATCH, &path, &body).await?;
    Ok(())
}

/// upstream: tickets-hold-a-node
async fn only_a_ticket_moves_a_worker(admin: &Api, controller: &Api) -> Result<()> {
    create_node(admin, "w", "worker", Some("rendered-worker-old")).await?;
    create_node(admin, "m", "master", Some("rendered-master-old")).await?;
    create_node(admin, "new", "worker", None).await?;
    admin.create(&tickets_policy(&Grants::default())).await?;
    admin.create(&binding(TICKETS)).await?;
    let moves = async |config| may_set(controller, "w", CONFIG, config).await;
    until("refused", async || Ok(!moves("rendered-worker-a").await?)).await?;
    assert!(!may_set(controller, "w", IMAGE, "registry.example.com/os").await?);

    assert!(may_set(controller, "m", CONFIG, "rendered-master-a").await?);
    assert!(may_set(controller, "w", "example.com/other", "x").await?);
    assert!(may_set(controller, "new", "example.com/other", "x").await?);
    assert!(moves("rendered-canary-old").await?, "the same content");
    assert!(may_set(admin, "w", CONFIG, "rendered-worker-a").await?);
    assert!(may_set(admin, "new", CONFIG, "rendered-worker-a").await?);

    let grants = Grants {
        tickets: [("rendered-worker-a".into(), Utc::now())].into(),
        released: ["infra".into()].into(),
    };
    grant(admin, &grants).await?;
    until("the ticket", async || moves("rendered-worker-a").await).await?;
    assert!(!moves("rendered-worker-b").await?);
    assert!(moves("rendered-infra-b").await?);
    assert!(!moves("rendered-infra-gpu-b").await?);

    let path = format!("{POLICIES}/{TICKETS}");
    admin.send(Method::DELETE, &path, &Value::Null).await?;
    until("lifted", async || moves("rendered-worker-b").await).await
}

async fn an_administrator_releases_one_pool(plane: &ControlPlane, admin: &Api) -> Result<()> {
    if !has_programs()? {
        return Ok(());
    }
    admin.create(&definition(&MACHINECONFIGPOOLS)).await?;
    let pool = json!({
        "apiVersion": "machineconfiguration.openshift.io/v1",
        "kind": "MachineConfigPool",
        "metadata": {"name": "infra"},
        "spec": {"paused": true, "configuration": {"name": "rendered-infra-fix"}},
    });
    until("served", async || Ok(admin.create(&pool).await.is_ok())).await?;
    admin.create(&tickets_policy(&Grants::default())).await?;
    let controller = plane.api(CONTROLLER).await?;
    let moves = async |config| may_set(&controller, "w", CONFIG, config).await;
    until("refused", async || Ok(!moves("rendered-infra-fix").await?)).await?;

    let kubeconfig = plane.kubeconfig(ADMIN, None)?;
    let released = tokio::process::Command::new("bash")
        .args(["-ec", &urgent_commands("infra")])
        .env("HOME", kubeconfig.with_extension("urgent"))
        .env("KUBECONFIG", kubeconfig)
        .output()
        .await?;
    ensure!(released.status.success(), "{released:?}");
    until("released", async || moves("rendered-infra-fix").await).await?;
    assert!(!moves("rendered-infra-next").await?);
    assert!(!moves("rendered-worker-fix").await?);
    let path = "/apis/machineconfiguration.openshift.io/v1/machineconfigpools/infra";
    assert!(rolls_by_hand(&serde_json::from_value(admin.get(path).await?)?));
    Ok(())
}

/// upstream: policy-sees-the-field-manager
async fn only_windlass_chooses_the_release(admin: &Api) -> Result<()> {
    admin.create(&definition(&CLUSTERVERSIONS)).await?;
    let version = json!({
        "apiVersion": "config.openshift.io/v1",
        "kind": "ClusterVersion",
        "metadata": {"name": "version"},
        "spec": {"desiredUpdate": {"version": "4.18.9"}},
    });
    until("served", async || Ok(admin.create(&version).await.is_ok())).await?;
    admin.create(&version_policy()).await?;
    admin.create(&binding(VERSION)).await?;
    let may = async |manager: &str, spec: Value| {
        let path =
            format!("/apis/config.openshift.io/v1/clusterversions/version?dryRun=All{manager}");
        passes(admin, &path, &json!({"spec": spec})).await
    };
    let argo = "&fieldManager=argocd-controller";
    let back = || json!({"desiredUpdate": {"version": "4.18.4"}});
    until("refused", async || Ok(!may(argo, back()).await?)).await?;
    assert!(!may("", back()).await?);
    for other in [json!({"image": "r@sha256:1"}), json!({"architecture": "Multi"})] {
        let mut other = json!({"desiredUpdate": other});
        other["desiredUpdate"]["version"] = Value::Null;
        assert!(!may(argo, other).await?);
    }
    assert!(may(argo, json!({"channel": "fast-4.18"})).await?);
    assert!(may(argo, version["spec"].clone()).await?);
    assert!(may("&fieldManager=windlass", back()).await?);
    Ok(())
}

/// upstream: clear-keeps-the-risks
async fn anyone_withdraws_a_request(plane: &ControlPlane, admin: &Api) -> Result<()> {
    let path = "/apis/config.openshift.io/v1/clusterversions/version";
    let rest = json!({"version": "", "image": "", "acceptRisks": [{"name": "OldNics"}]});
    let keeps_risks = json!({"spec": {"desiredUpdate": rest}});
    assert!(passes(admin, &format!("{path}?dryRun=All"), &keeps_risks).await?);
    if !has_programs()? {
        return Ok(());
    }
    let kubeconfig = plane.kubeconfig(ADMIN, None)?;
    let cleared = tokio::process::Command::new("oc")
        .args(["adm", "upgrade", "--clear"])
        .env("HOME", kubeconfig.with_extension("home"))
        .env("KUBECONFIG", kubeconfig)
        .output()
        .await?;
    ensure!(cleared.status.success(), "{cleared:?}");
    assert_eq!(admin.get(path).await?["spec"]["desiredUpdate"], Value::Null);
    Ok(())
}

#[tokio::test]
async fn the_server_refuses_what_the_guard_has_not_granted() -> Result<()> {
    let scratch = tempfile::tempdir()?;
    let Some(plane) = ControlPlane::start(scratch.path()).await? else {
        return Ok(());
    };
    let admin = plane.api(ADMIN).await?;
    only_a_ticket_moves_a_worker(&admin, &plane.api(CONTROLLER).await?).await?;
    an_administrator_releases_one_pool(&plane, &admin).await?;
    only_windlass_chooses_the_release(&admin).await?;
    anyone_withdraws_a_request(&plane, &admin).await
}
