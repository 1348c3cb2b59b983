//! Each trap springs as it does in the real OLM, and has the same cure.

use http::Method;
use serde_json::{Value, json};
use windlass_sim::check::operators_sound;
use windlass_sim::shape::OlmOperator::{Anchor, Cargo, Dredger, Ferry, Gantry, Odf};
use windlass_sim::shape::OlmTrouble;
use windlass_sim::store::resources::{CLUSTEROPERATORS, INSTALLPLANS, JOBS};
use windlass_sim::{Sim, hazards};

use super::{
    ANCHOR, MARKETPLACE, SHARED, STORAGE, approve, csvs, delete_plan, name, offered, path,
    report_release, retag, running, set_spec, shape, subscription, troubled, versions, waiting,
    wake,
};
use crate::support::{advance_minutes, condition, condition_status, get, patch, send};

fn anchor(sim: &Sim) -> Value {
    subscription(sim, ANCHOR, "anchor-operator")
}

/// A cluster on which the first edge of Anchor was approved two minutes ago, and its plan.
async fn approved(trouble: OlmTrouble) -> (Sim, String) {
    let sim = troubled(Anchor, trouble).await;
    retag(&sim, "4.17.11").await;
    let plan = approve(&sim, ANCHOR).await;
    advance_minutes(&sim, 2).await;
    (sim, plan)
}

#[tokio::test(start_paused = true)]
async fn all_hazards_fit_on_one_cluster_at_any_release() {
    for version in ["4.12.30", "4.18.10", "4.22.3", "5.0.4"] {
        let mut shape = shape(&[]).with_version(version);
        for number in 112..=125 {
            (hazards::numbered(number).expect("a hazard").apply)(&mut shape);
        }
        assert_eq!(shape.add_ons.olm.troubles.len(), 14);
        let sim = running(shape).await;
        assert!(versions(&sim).len() >= 11 && sim.catalogs().len() >= 6, "{version}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_channel_without_an_edge_is_silent_and_a_missing_one_is_not() {
    let both = shape(&[Ferry]).with_olm_trouble(OlmTrouble::NoEdge);
    let sim = running(both.with_olm_trouble(OlmTrouble::MissingChannel)).await;
    let ferry = || subscription(&sim, "ferry-system", "ferry-operator");
    retag(&sim, "4.17.11").await;
    let before = ferry()["status"].clone();
    let channel = json!({ "channel": "stable-4.17" });
    set_spec(&sim, "ferry-system", "ferry-operator", channel).await;
    advance_minutes(&sim, 60).await;
    assert_eq!(ferry()["status"], before);

    retag(&sim, "4.18.5").await;
    let message = condition(&ferry(), "ResolutionFailed").2;
    assert!(message.contains("no operators found in channel stable-4.17"), "{message}");
}

#[tokio::test(start_paused = true)]
async fn a_stale_plan_outlives_its_catalog_until_it_is_deleted() {
    let sim = troubled(Anchor, OlmTrouble::StalePlan).await;
    retag(&sim, "4.17.11").await;
    wake(&sim, ANCHOR, "anchor-operator").await;
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.0.1"]);
    delete_plan(&sim, ANCHOR).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.1.0"]);
}

#[tokio::test(start_paused = true)]
async fn the_plan_that_a_subscription_refers_to_downgrades_its_neighbour() {
    let sim = troubled(Cargo, OlmTrouble::SupersededPlan).await;
    let crane = subscription(&sim, SHARED, "crane-operator");
    assert_eq!(condition(&crane, "InstallPlanPending").1, "RequiresApproval");
    let plan = approve(&sim, SHARED).await;
    assert_eq!(crane["status"]["installPlanRef"]["name"], plan);
    advance_minutes(&sim, 5).await;
    let first = operators_sound(&sim.ledger())[0].to_string();
    assert!(
        first.contains("cargo-operator.v2.9.0 was installed over the newer cargo-operator.v3.0.0"),
        "{first}"
    );
    assert_eq!(sim.ledger().operators.doubles.len(), 1);
    assert_eq!(versions(&sim), ["3.0.0", "0.5.0"]);
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_is_never_ready_fails_its_csv_and_no_successor_is_planned() {
    let (sim, plan) = approved(OlmTrouble::NeverReady).await;
    advance_minutes(&sim, 30).await;
    assert_eq!(
        csvs(&sim, ANCHOR),
        ["1.0.0 Replacing BeingReplaced", "1.1.0 Failed InstallCheckFailed"]
    );
    assert_eq!(get(&sim, &INSTALLPLANS, Some(ANCHOR), &plan)["status"]["phase"], "Complete");
    assert!(waiting(&sim, ANCHOR).is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_plan_fails_beside_a_csv_that_has_succeeded() {
    let (sim, _) = approved(OlmTrouble::FailedPlan).await;
    assert_eq!(csvs(&sim, ANCHOR), ["1.1.0 Succeeded InstallSucceeded"]);
    let plans = sim.store().list(&INSTALLPLANS);
    assert!(plans.iter().any(|plan| plan["status"]["phase"] == "Failed"));
}

#[tokio::test(start_paused = true)]
async fn a_veto_stops_the_new_csv_but_not_its_plan() {
    let (sim, plan) = approved(OlmTrouble::Veto).await;
    assert_eq!(get(&sim, &INSTALLPLANS, Some(ANCHOR), &plan)["status"]["phase"], "Complete");
    assert_eq!(
        csvs(&sim, ANCHOR),
        ["1.0.0 Replacing BeingReplaced", "1.1.0 Pending OperatorConditionNotUpgradeable"]
    );
    let path =
        path(ANCHOR, "operatorconditions", "anchor-operator.v1.0.0").replace("v1alpha1", "v2");
    let overrides = json!([{ "type": "Upgradeable", "status": "True" }]);
    patch(&sim, &path, json!({ "spec": { "overrides": overrides } })).await;
    advance_minutes(&sim, 1).await;
    assert_eq!(versions(&sim), ["1.1.0"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_unpack_job_must_be_deleted_and_its_condition_lingers() {
    let sim = troubled(Anchor, OlmTrouble::FailedUnpack).await;
    retag(&sim, "4.17.11").await;
    advance_minutes(&sim, 60).await;
    assert_eq!(condition_status(&anchor(&sim), "BundleUnpackFailed"), "True");
    let job = sim.store().list_in(&JOBS, MARKETPLACE).remove(0);
    let path = format!("/apis/batch/v1/namespaces/{MARKETPLACE}/jobs/{}", name(&job));
    send(&sim, Method::DELETE, &path, None).await;
    advance_minutes(&sim, 5).await;
    assert!(waiting(&sim, ANCHOR).is_empty());
    wake(&sim, ANCHOR, "anchor-operator").await;
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.1.0"]);
    assert_eq!(condition_status(&anchor(&sim), "BundleUnpackFailed"), "True");
}

#[tokio::test(start_paused = true)]
async fn an_unrelated_dead_catalog_blocks_until_it_is_deleted() {
    let sim = troubled(Anchor, OlmTrouble::DeadCatalog).await;
    retag(&sim, "4.17.11").await;
    let (_, reason, message) = condition(&anchor(&sim), "ResolutionFailed");
    assert_eq!(reason, "ErrorPreventedResolution");
    assert!(message.contains("openshift-marketplace/retired-operators"), "{message}");
    let path = path(MARKETPLACE, "catalogsources", "retired-operators");
    send(&sim, Method::DELETE, &path, None).await;
    advance_minutes(&sim, 20).await;
    assert_eq!(offered(&sim, ANCHOR), ["anchor-operator.v1.1.0"]);
}

#[tokio::test(start_paused = true)]
async fn deleting_the_plan_of_a_generated_subscription_stops_its_namespace_silently() {
    let sim = troubled(Odf, OlmTrouble::GeneratedBy).await;
    delete_plan(&sim, STORAGE).await;
    advance_minutes(&sim, 60).await;
    wake(&sim, STORAGE, "odf-operator").await;
    assert!(waiting(&sim, STORAGE).is_empty());
    let odf = subscription(&sim, STORAGE, "odf-operator");
    assert_eq!(condition_status(&odf, "ResolutionFailed"), "");

    for package in ["ocs-operator", "mcg-operator"] {
        let cure = json!({ "metadata": { "annotations": { "olm.generated-by": null } } });
        patch(&sim, &path(STORAGE, "subscriptions", package), cure).await;
    }
    advance_minutes(&sim, 1).await;
    assert_eq!(
        offered(&sim, STORAGE),
        ["mcg-operator.v4.16.1 ocs-operator.v4.16.1 odf-operator.v4.16.1"]
    );
}

#[tokio::test(start_paused = true)]
async fn limits_can_hit_the_first_hop_or_an_operator_of_a_custom_catalog() {
    let both = shape(&[Dredger, Gantry]).with_olm_trouble(OlmTrouble::FirstHopLimit);
    let sim = running(both.with_olm_trouble(OlmTrouble::CustomCatalogLimit)).await;
    let olm = "operator-lifecycle-manager";
    let verdict = || condition(&get(&sim, &CLUSTEROPERATORS, None, olm), "Upgradeable");
    assert!(verdict().2.contains("dredger-operator.v5.0.0"));
    approve(&sim, "dredger-system").await;
    advance_minutes(&sim, 1).await;
    assert_eq!(verdict().0, "True");
    report_release(&sim, olm, "4.17.11");
    advance_minutes(&sim, 1).await;
    assert!(verdict().2.contains("gantry-operator.v1.0.0"));
}
