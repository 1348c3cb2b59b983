//! What products do after OLM has updated their operators.

use serde_json::{Value, json};
use windlass_sim::disruption::Cause;
use windlass_sim::shape::OlmOperator::{MulticlusterEngine, Odf, Sriov, Virtualization};
use windlass_sim::shape::OlmTrouble;
use windlass_sim::store::resources::{
    CONFIGMAPS, HYPERCONVERGEDS, MULTICLUSTERENGINES, SRIOVNETWORKNODESTATES, STORAGECLUSTERS,
    VIRTUALMACHINEINSTANCEMIGRATIONS,
};

use super::{STORAGE, approve, causes, retag, running, set_spec, shape, troubled, versions, wake};
use crate::support::{
    advance_minutes, condition_status, get, hop, patch, pause, pool, prepare, release,
};

#[tokio::test(start_paused = true)]
async fn virtual_machines_migrate_when_their_update_methods_come_back() {
    let sim = running(shape(&[Virtualization])).await;
    let name = "kubevirt-hyperconverged";
    let set_methods = async |methods: Value| {
        let path = format!(
            "/apis/hco.kubevirt.io/v1beta1/namespaces/openshift-cnv/hyperconvergeds/{name}"
        );
        let strategy = json!({ "workloadUpdateMethods": methods });
        patch(&sim, &path, json!({ "spec": { "workloadUpdateStrategy": strategy } })).await
    };
    let object = || get(&sim, &HYPERCONVERGEDS, Some("openshift-cnv"), name);
    let migrations = || sim.store().list(&VIRTUALMACHINEINSTANCEMIGRATIONS);
    set_methods(json!([])).await;
    retag(&sim, "4.17.11").await;
    assert_eq!(versions(&sim), ["4.17.0"]);
    assert_eq!(condition_status(&object(), "Upgradeable"), "False");
    advance_minutes(&sim, 60).await;
    assert_eq!(object()["status"]["versions"][0]["version"], "4.17.1");
    assert!(migrations().is_empty());

    let defaulted = set_methods(Value::Null).await;
    let methods = &defaulted["spec"]["workloadUpdateStrategy"]["workloadUpdateMethods"];
    assert_eq!(*methods, json!(["LiveMigrate"]));
    advance_minutes(&sim, 60).await;
    assert_eq!(migrations().len(), 2);
    assert_eq!(causes(&sim), [Cause::Automatic, Cause::Automatic, Cause::Client]);
}

#[tokio::test(start_paused = true)]
async fn odf_moves_and_approves_its_dependents() {
    let sim = running(shape(&[Odf])).await;
    let status =
        || get(&sim, &STORAGECLUSTERS, Some(STORAGE), "ocs-storagecluster")["status"].take();
    retag(&sim, "4.17.11").await;
    let spec = json!({ "installPlanApproval": "Manual", "channel": "stable-4.17" });
    set_spec(&sim, STORAGE, "odf-operator", spec).await;
    advance_minutes(&sim, 1).await;
    approve(&sim, STORAGE).await;
    advance_minutes(&sim, 1).await;
    wake(&sim, STORAGE, "odf-operator").await;
    advance_minutes(&sim, 2).await;
    assert_eq!(versions(&sim), ["4.17.0"; 3]);
    assert_eq!(status(), json!({ "phase": "Progressing", "version": "4.16.0" }));
    advance_minutes(&sim, 15).await;
    assert_eq!(status(), json!({ "phase": "Ready", "version": "4.17.0" }));
    assert_eq!(causes(&sim), [Cause::Client, Cause::Automatic]);
}

#[tokio::test(start_paused = true)]
async fn sriov_unpauses_its_pool_and_waits_for_one_that_is_behind() {
    let sim = troubled(Sriov, OlmTrouble::SriovPause).await;
    pause(&sim, "worker", true).await;
    advance_minutes(&sim, 21).await;
    assert_eq!(pool(&sim, "worker")["spec"]["paused"], false);

    let sync = || sim.store().list(&SRIOVNETWORKNODESTATES)[0]["status"]["syncStatus"].clone();
    let approval = json!({ "installPlanApproval": "Manual" });
    let ns = "openshift-sriov-network-operator";
    set_spec(&sim, ns, "sriov-network-operator", approval).await;
    prepare(&sim).await;
    hop(&sim, "4.17.11").await;
    approve(&sim, ns).await;
    advance_minutes(&sim, 60).await;
    assert_eq!(sync(), "InProgress");
    release(&sim).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(sync(), "Succeeded");
}

#[tokio::test(start_paused = true)]
async fn the_engine_moves_one_release_at_a_time_and_then_hosts_a_newer_one() {
    let sim = running(shape(&[MulticlusterEngine])).await;
    let follow = async |channel: &str| {
        let engine = "multicluster-engine";
        set_spec(&sim, engine, engine, json!({ "channel": channel })).await;
        advance_minutes(&sim, 10).await;
        let object = get(&sim, &MULTICLUSTERENGINES, None, "multiclusterengine");
        let map = get(&sim, &CONFIGMAPS, Some("hypershift"), "supported-versions");
        let supported = map["data"]["supported-versions"].as_str().expect("text");
        let supported: Value = serde_json::from_str(supported).expect("JSON");
        json!([object["status"]["currentVersion"], supported["versions"][0]])
    };
    assert_eq!(follow("stable-2.8").await, json!(["2.6.0", "4.16"]));
    assert_eq!(follow("stable-2.7").await, json!(["2.7.0", "4.17"]));
}

#[tokio::test(start_paused = true)]
async fn sriov_drains_in_a_paused_pool_and_then_unpauses_it() {
    let sim = running(shape(&[Sriov])).await;
    pause(&sim, "worker", true).await;
    let state = "/apis/sriovnetwork.openshift.io/v1/namespaces/openshift-sriov-network-operator/\
                 sriovnetworknodestates/worker-0";
    let asked = json!({ "sriovnetwork.openshift.io/desired-state": "Drain_Required" });
    patch(&sim, state, json!({ "metadata": { "annotations": asked } })).await;
    advance_minutes(&sim, 19).await;
    assert_eq!(pool(&sim, "worker")["spec"]["paused"], true);
    advance_minutes(&sim, 2).await;
    assert_eq!(pool(&sim, "worker")["spec"]["paused"], false);
}
