//! What can hold up the operator's deletion of a hosted cluster.

use futures::FutureExt as _;
use serde_json::json;
use windlass_tests::{Hooks, Proof, TestCluster, failing, proofs};

use super::{WORKFLOW, assert_restored, back_up, input, with_nightly};
use crate::hosted::backup::fixture::{
    assert_at_gate, assert_completed, assert_failed, assert_says, blockers, edit, gates, hosted,
    hosted_shape, names, only, pass_minutes, paused, pending, reject, repeatable, run, stage,
    with_hazard, writes,
};
use crate::hosted::roles::{assert_within_roles, bind_narrow_role};

fn proof() -> Proof {
    let mut shape = with_hazard(only("web"), 105);
    hosted_shape(&mut shape).clusters[0].pools.truncate(1);
    Proof {
        workflow: WORKFLOW,
        input: input("web", "nightly"),
        approvals: gates(&["destroy-web"]),
        shape,
        hooks: Hooks {
            after: |cluster| async { assert_restored(cluster, "web") }.boxed_local(),
            effect: repeatable,
            ..Hooks::default()
        },
    }
}

proofs!(paused_restore, proof(), |cluster, what| {
    let is_untouched = paused(&cluster.sim) == ["web"] && writes(cluster).is_empty();
    let is_restored = !writes(cluster).is_empty() && paused(&cluster.sim).is_empty();
    let is_on_record = pending(cluster) == ["unfinished/hosted-restore"];
    assert!(is_untouched || is_restored || is_on_record, "{what}");
});

/// Pauses a hosted cluster and its first pool, which holds back another release.
async fn paused_with_update_pending(name: &str) -> TestCluster {
    let cluster = stage(WORKFLOW, only(name));
    back_up(&cluster, name).await;
    let image = hosted(&cluster).image("4.16.23").unwrap();
    let pool = format!("{name}-a");
    for (plural, object) in [("hostedclusters", name), ("nodepools", &pool)] {
        edit(&cluster.sim, plural, "clusters", object, |one| {
            one["spec"]["pausedUntil"] = json!("true");
            one["spec"]["release"]["image"] = json!(image);
        });
    }
    pass_minutes(&cluster, 5).await;
    cluster
}

/// The pool has made its new nodes before it got its pause back.
#[track_caller]
fn assert_only_the_pool_is_paused(cluster: &TestCluster, name: &str) {
    assert_completed(cluster);
    assert!(hosted(cluster).is_up(name));
    assert_ne!(hosted(cluster).instances(name).len(), 0);
    assert_eq!(paused(&cluster.sim), [format!("{name}-a")]);
}

/// upstream: paused-deletion-hangs
#[tokio::test(start_paused = true)]
async fn a_paused_cluster_is_restored_and_its_pending_update_never_starts() {
    for name in ["lab", "web"] {
        let cluster = paused_with_update_pending(name).await;
        let input = input(name, "manual");
        assert_eq!(blockers(&cluster, &input).await, "");
        run(&cluster, &input, &[]).await;
        let gate = format!("destroy-{name}");
        let question = assert_at_gate(&cluster, &gate);
        assert_says(&question, &format!("nodepool/{name}-a, hostedcluster/{name} once"));
        cluster.approve(&gate).await.unwrap();
        assert_only_the_pool_is_paused(&cluster, name);
        assert_says(&writes(&cluster)[0], "delete /apis/hypershift");
        assert_eq!(hosted(&cluster).rolls(name), []);
        assert_within_roles(&cluster, WORKFLOW, name);
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_run_finishes_a_deletion_that_hangs_on_a_pause() {
    let cluster = paused_with_update_pending("web").await;
    let input = input("web", "manual");
    let hook = failing("lift-deletion-pauses");
    let approved = gates(&["destroy-web"]);
    cluster.run_with(&input, &approved, hook).await;
    reject(&cluster, "retry-pauses").await;
    assert_failed(&cluster, "an injected failure");
    pass_minutes(&cluster, 60).await;
    assert_eq!(names(&cluster.sim, "hostedclusters", "clusters"), ["web"]);
    let cluster = cluster.next_run(WORKFLOW);
    run(&cluster, &input, &["destroy-web"]).await;
    assert_only_the_pool_is_paused(&cluster, "web");
}

#[tokio::test(start_paused = true)]
async fn the_wait_names_a_foreign_finalizer() {
    let cluster = stage(WORKFLOW, with_nightly(only("web")));
    let hold = |finalizers| {
        edit(&cluster.sim, "hostedcontrolplanes", "clusters-web", "web", |plane| {
            plane["metadata"]["finalizers"] = finalizers;
        });
    };
    hold(json!(["example.com/audit"]));
    let owner = async {
        pass_minutes(&cluster, 40).await;
        hold(json!([]));
    };
    let input = input("web", "nightly");
    tokio::join!(run(&cluster, &input, &["destroy-web"]), owner);
    assert_restored(&cluster, "web");
    assert_says(&cluster.progress_log().concat(), "held by example.com/audit");
}

/// upstream: deletion-takes-roles
#[tokio::test(start_paused = true)]
async fn a_role_in_the_control_planes_namespace_is_enough_only_on_agent() {
    for (name, keeps_namespace) in [("lab", false), ("shop", true)] {
        let cluster = stage(WORKFLOW, with_nightly(only(name)));
        bind_narrow_role(&cluster, name);
        let found = blockers(&cluster, &input(name, "nightly")).await;
        if keeps_namespace {
            assert_eq!(found, "");
        } else {
            assert_says(&found, "may not list persistentvolumeclaims cluster-wide");
            assert_says(&found, "`windlass rbac hosted-restore --cluster clusters/lab`");
        }
    }
}
