//! OLM's traps: each is either passed, or ends at a gate that names it.

use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{
    CATALOGSOURCES, HYPERCONVERGEDS, INSTALLPLANS, JOBS, OPERATORCONDITIONS,
    VIRTUALMACHINEINSTANCES,
};

use super::*;

const RETRY: &str = "retry-operators-hop-1";
const ANCHOR: (&str, &str) = ("anchor-operator", "1.1.1");

async fn hop_with(operator: OlmOperator, trouble: OlmTrouble) -> Trial {
    let trial = Trial::one_hop(shape(&[operator]).with_olm_trouble(trouble));
    trial.start(&GATES).await;
    trial
}

/// Deletes what a person would, after reading the gate.
fn delete(trial: &Trial, kind: &windlass_sim::store::ResourceType, is_it: fn(&Value) -> bool) {
    let store = trial.cluster.sim.store();
    let found = store.list(kind).into_iter().find(|it| is_it(it));
    let metadata = &found.expect("the hazard has left one")["metadata"];
    let name = metadata["name"].as_str().unwrap_or_default();
    let deleted =
        store.delete(kind, metadata["namespace"].as_str(), name, &Preconditions::default());
    deleted.expect("it can be deleted");
}

#[test]
fn a_stale_plan_is_replaced() {
    on_paused_time(async {
        let trial = hop_with(Anchor, OlmTrouble::StalePlan).await;
        trial.assert_updated(&[ANCHOR]).await;
        assert_eq!(trial.approved(), ["anchor-operator.v1.1.0", "anchor-operator.v1.1.1"]);
    });
}

#[test]
fn a_superseded_plan_is_reported_and_never_approved() {
    on_paused_time(async {
        let trial = hop_with(Crane, OlmTrouble::SupersededPlan).await;
        let versions = [("cargo-operator", "3.1.1"), ("crane-operator", "0.6.0")];
        let report = trial.assert_updated(&versions).await;
        assert_has(&report, &["Delete the superseded InstallPlan openshift-operators/"]);
    });
}

#[test]
fn a_stale_plan_of_generated_subscriptions_does_not_stop_olm() {
    on_paused_time(async {
        let trial = hop_with(Odf, OlmTrouble::GeneratedBy).await;
        trial.assert_updated(&[("odf-operator", "4.17.0"), ("mcg-operator", "4.17.0")]).await;
    });
}

#[test]
fn a_limit_on_the_first_hop_is_lifted_with_the_pools_paused() {
    on_paused_time(async {
        let trial = Trial::one_hop(shape(&[Dredger]).with_olm_trouble(OlmTrouble::FirstHopLimit));
        trial.start(&GATES[1..]).await;
        trial.assert_at_gate("operators-before", &["5.0.0 to 5.0.1"]);
        assert_eq!(trial.cluster.effects(), [""; 0]);
        trial.approve("operators-before").await;
        trial.assert_updated(&[("dredger-operator", "5.1.0")]).await;
        let writes = trial.cluster.effects();
        let first = |part: &str| writes.iter().position(|it| it.contains(part)).unwrap();
        assert!(first("machineconfigpools/worker") < first("/spec/approved"));
        assert!(first("/spec/approved") < first("desiredUpdate"));
    });
}

#[test]
fn an_operator_that_never_starts_stops_the_run_before_the_pools() {
    on_paused_time(async {
        let trial = hop_with(Anchor, OlmTrouble::NeverReady).await;
        let words = ["anchor-operator.v1.1.0 is Failed", "oc -n anchor-system describe csv"];
        trial.assert_at_gate(RETRY, &words);
        assert_has(&trial.cluster.progress_log().join("\n"), &["!! csv anchor-system/"]);
        // Its subscription names the new CSV, which must not pass for an update.
        trial.approve(RETRY).await;
        trial.assert_at_gate(RETRY, &words);
        assert_eq!(trial.approved().len(), 1);
    });
}

#[test]
fn a_failed_plan_counts_although_its_operator_runs() {
    on_paused_time(async {
        let trial = hop_with(Anchor, OlmTrouble::FailedPlan).await;
        trial.assert_at_gate(RETRY, &["has failed", "delete installplan"]);
        delete(&trial, &INSTALLPLANS, |plan| plan["status"]["phase"] == "Failed");
        trial.approve(RETRY).await;
        trial.assert_updated(&[ANCHOR]).await;
    });
}

#[test]
fn a_failed_unpack_job_is_named_and_a_retry_wakes_olm() {
    on_paused_time(async {
        let trial = hop_with(Anchor, OlmTrouble::FailedUnpack).await;
        trial.assert_at_gate(RETRY, &["BundleUnpackFailed", "delete the failed Job"]);
        delete(&trial, &JOBS, |job| job["metadata"]["namespace"] == "openshift-marketplace");
        trial.approve(RETRY).await;
        trial.assert_updated(&[ANCHOR]).await;
    });
}

#[test]
fn an_unrelated_dead_catalog_is_named_by_the_plan_and_by_the_run() {
    on_paused_time(async {
        let trial = Trial::one_hop(shape(&[Anchor]).with_olm_trouble(OlmTrouble::DeadCatalog));
        let resync = Duration::from_mins(20);
        tokio::time::sleep(resync).await;
        let plan = trial.cluster.plan(&trial.input).await.unwrap();
        assert_has(
            &plan.blockers.join("\n"),
            &["ResolutionFailed", "retired-operators", "repair or delete"],
        );

        // The catalog is gone when the run starts, and comes back after the hop.
        let store = trial.cluster.sim.store();
        let is_retired = |it: &Value| it["metadata"]["name"] == "retired-operators";
        let mut catalogs = store.list(&CATALOGSOURCES).into_iter();
        let retired = catalogs.find(|it| is_retired(it)).unwrap();
        delete(&trial, &CATALOGSOURCES, is_retired);
        tokio::time::sleep(resync).await;
        trial.start(&["operators-before", "ack-hop-1", "release-pool-worker"]).await;
        let again = json!({
            "apiVersion": retired["apiVersion"], "kind": retired["kind"], "spec": retired["spec"],
            "metadata": {"name": "retired-operators", "namespace": "openshift-marketplace"},
        });
        store.create(&CATALOGSOURCES, again).unwrap();
        trial.approve("operators-hop-1").await;
        trial.assert_at_gate(RETRY, &["ResolutionFailed", "retired-operators"]);
        delete(&trial, &CATALOGSOURCES, is_retired);
        trial.approve(RETRY).await;
        trial.assert_updated(&[ANCHOR]).await;
    });
}

#[test]
fn a_veto_is_read_before_the_approval() {
    on_paused_time(async {
        let trial = hop_with(Anchor, OlmTrouble::Veto).await;
        trial.assert_at_gate(RETRY, &["refuses the update"]);
        assert_eq!(trial.approved(), [""; 0]);
        let lift = |it: &mut Value| {
            it["spec"]["overrides"] = json!([{"type": "Upgradeable", "status": "True"}]);
        };
        let store = trial.cluster.sim.store();
        let name = "anchor-operator.v1.0.0";
        store.modify(&OPERATORCONDITIONS, Some("anchor-system"), name, lift).unwrap();
        trial.approve(RETRY).await;
        trial.assert_updated(&[ANCHOR]).await;
    });
}

#[test]
fn nothing_is_pinned_from_a_catalog_that_does_not_run() {
    on_paused_time(async {
        let trial = hop_with(Anchor, OlmTrouble::SlowCatalog).await;
        trial.assert_at_gate(RETRY, &["catalog redhat-operators"]);
        trial.cluster.sim.clock().sleep(Duration::from_hours(2)).await;
        trial.approve(RETRY).await;
        trial.assert_updated(&[ANCHOR]).await;
    });
}

#[test]
fn a_channel_without_an_edge_is_news_that_no_approval_in_advance_covers() {
    on_paused_time(async {
        let trial = hop_with(Ferry, OlmTrouble::NoEdge).await;
        let RunOutcome::AtGates(gates) = trial.cluster.ending() else {
            panic!("{}", trial.diagnosis());
        };
        assert_has(&trial.cluster.gate_text(&gates[0]), &["ferry-operator", "stable-4.17"]);
        assert!(gates[0].ends_with("operators-hop-1"), "{gates:?}");
        assert_eq!(trial.approved(), [""; 0]);
    });
}

#[test]
fn a_shared_plan_with_an_operator_that_is_left_alone_needs_a_person() {
    on_paused_time(async {
        let mut trial = Trial::one_hop(shape(&[Cargo, Crane]));
        let rules = json!({"operators": {"crane-operator": {"leave": true}}});
        trial.input["terms"]["operators"]["rules"] = rules;
        trial.start(&GATES).await;
        trial.assert_at_gate("operators-hop-1", &["crane-operator", "leave it alone"]);
        trial.approve("operators-hop-1").await;
        trial.assert_at_gate("operators-hop-1", &["also installs crane-operator.v0.6.0"]);
        assert_eq!(trial.approved(), [""; 0]);
        trial.approve("operators-hop-1").await;
        trial.assert_updated(&[("cargo-operator", "3.1.1")]).await;
    });
}

#[test]
fn pools_are_paused_only_once_a_product_has_stopped_pausing_them() {
    on_paused_time(async {
        let mut trial = Trial::one_hop(shape(&[Sriov]).with_olm_trouble(OlmTrouble::SriovPause));
        let accepted = json!([{"check": "pools", "reason": "a test", "by": "tester"}]);
        trial.input["terms"]["accepted_checks"] = accepted;
        trial.start(&GATES).await;
        let ending = trial.cluster.ending();
        assert_eq!(ending, RunOutcome::Completed, "{}", trial.diagnosis());
        assert_rule(&trial.cluster, "the run").await;
        trial.assert_versions(&[("sriov-network-operator", "4.17.0")]);
        assert_eq!(crate::allowed::undone(&trial.cluster.history()), [""; 0]);
        assert_has(&trial.cluster.progress_log().join("\n"), &["sriovnetworknodestates"]);
    });
}

/// Catches: GitOps sets the image back, and the operators silently stay behind.
#[tokio::test(start_paused = true)]
async fn a_catalog_whose_image_is_set_back_stops_the_slot() {
    use windlass_sim::store::resources::CATALOGSOURCES;
    let mut trial =
        super::Trial::one_hop(super::shape(&[windlass_sim::shape::OlmOperator::Gantry]));
    trial.input["terms"]["operators"] = super::settings();
    let sim = &trial.cluster.sim;
    let at = Some("openshift-marketplace");
    let image = || {
        sim.store().get(&CATALOGSOURCES, at, "harbour-operators").unwrap()["spec"]["image"].clone()
    };
    let old = image();
    let git = async {
        crate::allowed::until(sim, || image() != old).await;
        let set_back = |source: &mut serde_json::Value| source["spec"]["image"] = old.clone();
        sim.store().modify(&CATALOGSOURCES, at, "harbour-operators", set_back).unwrap();
    };
    tokio::join!(trial.start(&super::GATES), git);
    let question = trial.cluster.gate_text("retry-operators-hop-1");
    assert!(question.contains("no longer has the image"), "{question}");
}

#[test]
fn a_sick_product_is_in_the_plan_and_stops_the_run_before_the_hop() {
    on_paused_time(async {
        let trial = Trial::one_hop(shape(&[Virtualization]));
        let sim = &trial.cluster.sim;
        edit_only(&trial, &HYPERCONVERGEDS, |it| {
            it["status"]["conditions"] = json!([]);
        });
        let plan = trial.cluster.plan(&trial.input).await.unwrap();
        assert_has(&plan.warnings.join("\n"), &["Virtualization is not ready"]);
        trial.start(&GATES).await;
        trial.assert_at_gate("retry-operators-at-rest", &["Available"]);
        assert!(trial.held().is_empty() && sim.disruptions().is_empty());
    });
}

#[test]
fn a_reconciler_blocks_only_with_a_field_of_an_operator_that_the_run_changes() {
    let methods = json!({"workloadUpdateStrategy": {"workloadUpdateMethods": ["LiveMigrate"]}});
    for (operator, kind, spec, blocks) in [
        (Ferry, &SUBSCRIPTIONS, json!({"channel": "old"}), true),
        (Ferry, &SUBSCRIPTIONS, json!({"source": "any"}), false),
        (Beacon, &SUBSCRIPTIONS, json!({"installPlanApproval": "Automatic"}), true),
        (Virtualization, &HYPERCONVERGEDS, methods, true),
    ] {
        on_paused_time(async {
            let trial = Trial::one_hop(shape(&[operator]));
            edit_only(&trial, kind, |it| {
                it["metadata"]["annotations"] = json!({
                    "argocd.argoproj.io/tracking-id": "base:group/Kind:/name",
                    "kubectl.kubernetes.io/last-applied-configuration": json!({"spec": spec}).to_string(),
                });
            });
            let blockers = trial.cluster.blockers(&trial.input).await.unwrap().concat();
            assert_eq!(blockers.contains("owned by argocd"), blocks, "{spec}: {blockers}");
        });
    }
}

/// upstream: evict-stops-vms
#[test]
fn the_plan_names_vms_that_stay_outdated_or_are_shut_down() {
    for (methods, warning) in [
        (json!([]), "VMs that lack an earlier update: 1"),
        (json!(["LiveMigrate", "Evict"]), "are shut down"),
    ] {
        on_paused_time(async {
            let trial = Trial::one_hop(shape(&[Virtualization]));
            edit_only(&trial, &HYPERCONVERGEDS, |it| {
                it["spec"]["workloadUpdateStrategy"]["workloadUpdateMethods"] = methods.clone();
            });
            edit_only(&trial, &VIRTUALMACHINEINSTANCES, |it| {
                it["metadata"]["labels"]["kubevirt.io/outdatedLauncherImage"] = json!("");
            });
            let plan = trial.cluster.plan(&trial.input).await.unwrap();
            assert_has(&plan.warnings.join("\n"), &[warning]);
        });
    }
}

#[test]
fn a_dependent_that_no_rule_lists_is_left_to_its_product() {
    on_paused_time(async {
        let mut trial = Trial::one_hop(shape(&[Odf]));
        let rules = json!({"operators": {"odf-operator": {"manages": ["ocs-operator"]}}});
        trial.input["terms"]["operators"]["rules"] = rules;
        trial.start(&GATES).await;
        trial.assert_updated(&[("mcg-operator", "4.17.0")]).await;
        let writes = trial.cluster.effects().join("\n");
        assert!(!writes.contains("subscriptions/mcg-operator"), "{writes}");
    });
}

fn edit_only(trial: &Trial, kind: &windlass_sim::store::ResourceType, edit: impl Fn(&mut Value)) {
    let store = trial.cluster.sim.store();
    let metadata = &store.list(kind)[0]["metadata"];
    let name = metadata["name"].as_str().unwrap_or_default();
    let edited = store.modify(kind, metadata["namespace"].as_str(), name, edit);
    edited.expect("it exists");
}
