//! What a restore does to the nodes, their volumes and their way to the API.

use serde_json::json;
use windlass_tests::{TestCluster, failing};

use super::{WORKFLOW, assert_restored, back_up, input};
use crate::hosted::backup::fixture::{
    assert_at_gate, assert_completed, assert_says, edit, gates, has_monitoring_volume, hosted,
    mark_pool, object, only, pass_minutes, paused, reject, result, run, stage, with_hazard, writes,
};

fn address(cluster: &TestCluster, name: &str) -> String {
    let plane = format!("clusters-{name}");
    let service = object(&cluster.sim, "services", &plane, "kube-apiserver");
    let ip = &service["status"]["loadBalancer"]["ingress"][0]["ip"];
    ip.as_str().unwrap().to_owned()
}

/// upstream: restored-condition
#[tokio::test(start_paused = true)]
async fn f104_monitoring_keeps_its_volumes_on_agent_and_elsewhere_the_gate_warns() {
    for (name, survives) in [("shop", true), ("web", false)] {
        let cluster = stage(WORKFLOW, with_hazard(only(name), 104));
        back_up(&cluster, name).await;
        run(&cluster, &input(name, "manual"), &[]).await;
        let gate = format!("destroy-{name}");
        let question = assert_at_gate(&cluster, &gate);
        assert_eq!(question.contains("will probably delete"), !survives);
        cluster.approve(&gate).await.unwrap();
        assert_restored(&cluster, name);
        pass_minutes(&cluster, 10).await;
        assert_eq!(has_monitoring_volume(&cluster, name), survives, "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn f109_the_instances_that_survive_are_named() {
    let cluster = stage(WORKFLOW, with_hazard(only("web"), 109));
    run(&cluster, &input("web", "nightly"), &[]).await;
    let question = assert_at_gate(&cluster, "destroy-web");
    assert_says(&question, "ValidAWSIdentityProvider is not true");
    cluster.approve("destroy-web").await.unwrap();
    assert_restored(&cluster, "web");
    let strays = hosted(&cluster).stray_instances("web");
    assert!(!strays.is_empty());
    assert_says(&result(&cluster), "aws ec2 terminate-instances");
    for stray in strays {
        let id = stray.rsplit('/').next().unwrap();
        assert_says(&question, id);
        assert_says(&result(&cluster), id);
    }
}

#[tokio::test(start_paused = true)]
async fn f110_nothing_is_unpaused_until_the_api_has_its_address_again() {
    let cluster = stage(WORKFLOW, with_hazard(only("shop"), 110));
    let hosts = hosted(&cluster).instances("shop");
    let before = address(&cluster, "shop");
    run(&cluster, &input("shop", "nightly"), &[]).await;
    assert_says(&assert_at_gate(&cluster, "destroy-shop"), &before);
    cluster.approve("destroy-shop").await.unwrap();
    let question = assert_at_gate(&cluster, "retry-address");
    assert_says(&question, &format!("its hosts call {before}"));
    assert_says(&question, "loadBalancerIP");
    assert_eq!(paused(&cluster.sim), ["shop", "shop-a", "shop-b"]);

    edit(&cluster.sim, "services", "clusters-shop", "kube-apiserver", |service| {
        service["spec"]["loadBalancerIP"] = json!(before);
    });
    pass_minutes(&cluster, 2).await;
    cluster.approve("retry-address").await.unwrap();
    assert_restored(&cluster, "shop");
    assert_eq!(hosted(&cluster).instances("shop"), hosts);
    assert_eq!(hosted(&cluster).ledger().destroyed, []);
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_an_update_held_in_the_backup_stays_paused() {
    let cluster = stage(WORKFLOW, only("shop"));
    let image = hosted(&cluster).image("4.16.23").unwrap();
    mark_pool(&cluster, "shop-a", true);
    mark_pool(&cluster, "shop-b", false);
    edit(&cluster.sim, "nodepools", "clusters", "shop-a", |pool| {
        pool["spec"]["release"]["image"] = json!(image);
    });
    back_up(&cluster, "shop").await;
    run(&cluster, &input("shop", "manual"), &["destroy-shop"]).await;
    assert_completed(&cluster);
    assert_says(&result(&cluster), "node pool shop-a stays paused");
    let unheld = object(&cluster.sim, "nodepools", "clusters", "shop-b");
    assert!(!unheld.to_string().contains("paused-at-release"));
    pass_minutes(&cluster, 30).await;
    assert_eq!(paused(&cluster.sim), ["shop-a"]);
    assert_eq!(hosted(&cluster).rolls("shop"), []);
}

fn set_pause(cluster: &TestCluster, plural: &str, name: &str, until: Option<&str>) {
    edit(&cluster.sim, plural, "clusters", name, |it| {
        it["spec"]["pausedUntil"] = json!(until);
    });
}

#[tokio::test(start_paused = true)]
async fn a_persons_pause_of_a_pool_outlasts_the_restore_and_a_second_try() {
    const LATER: &str = "2099-01-01T00:00:00Z";
    let cluster = stage(WORKFLOW, only("shop"));
    let image = hosted(&cluster).image("4.16.23").unwrap();
    set_pause(&cluster, "nodepools", "shop-a", Some("true"));
    edit(&cluster.sim, "nodepools", "clusters", "shop-a", |pool| {
        pool["spec"]["release"]["image"] = json!(image);
    });
    back_up(&cluster, "shop").await;
    // Only the backup has the pause of shop-a, and only the cluster that of shop-b.
    edit(&cluster.sim, "nodepools", "clusters", "shop-a", |pool| {
        pool["spec"]["release"]["image"] = json!(hosted(&cluster).image("4.16.21").unwrap());
        pool["spec"]["pausedUntil"] = json!(null);
    });
    set_pause(&cluster, "nodepools", "shop-b", Some(LATER));
    let input = input("shop", "manual");
    let hook = failing("unpause-hosted-objects");
    cluster.run_with(&input, &gates(&["destroy-shop"]), hook).await;
    reject(&cluster, "retry-unpause").await;

    let cluster = cluster.next_run(WORKFLOW);
    run(&cluster, &input, &["destroy-shop"]).await;
    assert_completed(&cluster);
    pass_minutes(&cluster, 30).await;
    for (name, until) in [("shop-a", "true"), ("shop-b", LATER)] {
        let pool = object(&cluster.sim, "nodepools", "clusters", name);
        assert_eq!(pool["spec"]["pausedUntil"], until);
        assert!(!pool["metadata"]["annotations"].to_string().contains("found-paused"));
        assert_says(&result(&cluster), &format!("pause of nodepool/{name} is kept"));
    }
    assert_eq!(hosted(&cluster).rolls("shop"), []);
}

#[tokio::test(start_paused = true)]
async fn an_approval_in_advance_does_not_end_the_pause_of_a_cluster_whose_hosts_survive() {
    let cluster = stage(WORKFLOW, only("shop"));
    back_up(&cluster, "shop").await;
    set_pause(&cluster, "hostedclusters", "shop", Some("true"));
    run(&cluster, &input("shop", "manual"), &["destroy-shop"]).await;
    let question = assert_at_gate(&cluster, "destroy-shop");
    assert_says(&question, "someone's pause of clusters/shop ends");
}

#[tokio::test(start_paused = true)]
async fn after_a_named_api_has_moved_the_pools_wait_for_the_hosts() {
    let cluster = stage(WORKFLOW, only("shop"));
    back_up(&cluster, "shop").await;
    let before = address(&cluster, "shop");
    run(&cluster, &input("shop", "manual"), &["destroy-shop"]).await;
    assert_restored(&cluster, "shop");
    let now = address(&cluster, "shop");
    let moved = format!("moved from {before} to {now}, so api.shop.example.com must lead there");
    assert_says(&result(&cluster), &moved);
    assert_says(writes(&cluster).last().unwrap(), "nodepools/shop-b");
}
