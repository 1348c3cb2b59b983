//! What the target or the backup of a move could lack.

use serde_json::{Value, json};
use windlass_tests::TestCluster;

use super::{GATES, WORKFLOW, assert_moved, assert_went_back, input, movable, target};
use crate::hosted::backup::fixture::{
    add_claim, assert_at_gate, assert_failed, assert_says, blockers, edit, has_monitoring_volume,
    hosted_shape, object, only, pass_minutes, result, run, stage, with_hazard,
};
use crate::hosted::roles::bind_narrow_role;
use crate::hosted::update::support::accepting;

const CONTAINER: &str = "/spec/template/spec/containers/0";

fn set_target_environment(cluster: &TestCluster, variables: Value) {
    edit(target(cluster), "deployments", "hypershift", "operator", |operator| {
        operator.pointer_mut(CONTAINER).unwrap()["env"] = variables;
    });
}

/// `web` is `PublicAndPrivate`, and both operators have AWS credentials.
fn with_credentials() -> TestCluster {
    let cluster = stage(WORKFLOW, with_hazard(only("web"), 107));
    let source = object(&cluster.sim, "deployments", "hypershift", "operator");
    set_target_environment(&cluster, source.pointer(CONTAINER).unwrap()["env"].clone());
    cluster
}

/// upstream: private-needs-credentials
#[tokio::test(start_paused = true)]
async fn f107_the_run_goes_back_before_any_name_is_switched() {
    let cluster = stage(WORKFLOW, with_hazard(only("web"), 107));
    run(&cluster, &input("web"), &["outage"]).await;
    assert_failed(&cluster, "SupportedHostedCluster is false");
    assert_went_back(&cluster, "web").await;
}

#[tokio::test(start_paused = true)]
async fn a_public_and_private_cluster_moves_to_an_operator_that_supports_it() {
    let cluster = with_credentials();
    assert_eq!(blockers(&cluster, &input("web")).await, "");
    run(&cluster, &input("web"), &GATES).await;
    assert_moved(&cluster, "web");
    assert_says(&result(&cluster), "VPC endpoints and endpoint services");
}

#[tokio::test(start_paused = true)]
async fn a_refusal_that_comes_at_the_gate_keeps_the_target_paused() {
    let cluster = with_credentials();
    run(&cluster, &input("web"), &["outage"]).await;
    assert_at_gate(&cluster, "switch-names");
    set_target_environment(&cluster, json!([]));
    pass_minutes(&cluster, 10).await;
    cluster.approve("switch-names").await.unwrap();
    assert_failed(&cluster, "SupportedHostedCluster is false");
    assert_went_back(&cluster, "web").await;
}

#[tokio::test(start_paused = true)]
async fn a_target_that_refuses_the_release_is_not_started() {
    let mut shape = movable(only("shop"));
    hosted_shape(&mut shape).target_newest_supported = Some(15);
    let cluster = stage(WORKFLOW, shape);
    run(&cluster, &accepting(input("shop"), "target-cluster"), &GATES).await;
    assert_failed(&cluster, "ValidReleaseImage is false");
    assert_went_back(&cluster, "shop").await;
}

#[tokio::test(start_paused = true)]
async fn f104_monitoring_keeps_its_volumes() {
    for name in ["shop", "web"] {
        let cluster = stage(WORKFLOW, with_hazard(only(name), 104));
        run(&cluster, &input(name), &GATES).await;
        assert_moved(&cluster, name);
        assert!(has_monitoring_volume(&cluster, name), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn no_workload_claim_is_deleted_that_the_backup_would_lack() {
    let cluster = stage(WORKFLOW, movable(only("shop")));
    add_claim(&cluster, "shop", "copied", &json!({}));
    pass_minutes(&cluster, 1).await;
    assert_eq!(blockers(&cluster, &input("shop")).await, "");
    let excluded = json!({"velero.io/exclude-from-backup": "true"});
    add_claim(&cluster, "shop", "orders", &excluded);
    pass_minutes(&cluster, 1).await;
    let found = blockers(&cluster, &input("shop")).await;
    assert_says(&found, "claim orders has the label");
    assert_says(&found, "label pvc NAME");
}

#[tokio::test(start_paused = true)]
async fn a_role_in_the_control_planes_namespace_is_not_enough() {
    let cluster = stage(WORKFLOW, movable(only("shop")));
    bind_narrow_role(&cluster, "shop");
    let found = blockers(&cluster, &input("shop")).await;
    assert_says(&found, "list persistentvolumeclaims cluster-wide on target");
    assert_says(&found, "apply them on target too");
}
