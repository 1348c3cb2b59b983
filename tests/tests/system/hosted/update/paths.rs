//! Which releases and pools a hosted update chooses, and what it refuses to start with.

use serde_json::{Value, json};
use windlass_cluster::CertificateValidity;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::mirror::Pruned;
use windlass_sim::store::resources::{CLUSTEROPERATORS, HOSTEDCONTROLPLANES, NODEPOOLS};

use super::support::{HostedTrial, MINUTE, assert_has, hosted, inside, only, staged};
use super::{PATCH, UPDATE, input};

async fn blockers(trial: &HostedTrial, input: &Value) -> String {
    trial.cluster.blockers(input).await.unwrap().join("\n")
}

#[tokio::test(start_paused = true)]
async fn impossible_targets_are_refused_with_the_reason() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    for (to, words) in [
        ("4.15", "can't be downgraded"),
        ("4.16.18", "can't be downgraded"),
        ("4.16.21", "there is nothing to do"),
        ("4.16.99", "no update path from 4.16.21 to 4.16.99"),
        ("4.17.7", "no update path from 4.16.21 to 4.17.7"),
        ("4.17.10", "--accept-risk MonitoringConfigReset"),
    ] {
        assert_has(&blockers(&trial, &input("shop", to)).await, &[words]);
    }
    let mut misspelled = input("shop", "4.17.11");
    misspelled["accepted_risks"] = json!(["MonitoringReset"]);
    assert_has(&blockers(&trial, &misspelled).await, &["no update has a risk \"MonitoringReset\""]);
    let mut unknown = input("shop", PATCH);
    unknown["pools"] = json!({"only": ["web-a"]});
    let error = trial.cluster.plan(&unknown).await.unwrap_err().to_string();
    assert_has(&error, &["has no node pool web-a", "shop-a,shop-b"]);
}

#[tokio::test(start_paused = true)]
async fn the_operator_and_the_skew_limit_the_target() {
    // A stopped operator leaves the pool's status as it is set here.
    let mut shape = staged(96);
    managed(&mut shape).newest_supported = Some(17);
    let trial = HostedTrial::new(UPDATE, shape).await;
    let age = |pool: &mut Value| pool["status"]["version"] = json!("4.15.30");
    let store = trial.cluster.sim.store();
    store.modify(&NODEPOOLS, Some("clusters"), "shop-b", age).unwrap();
    let words =
        ["does not support 4.18.5", "shop-b at 4.15.30 would be 3 minor releases behind 4.18.5"];
    assert_has(&trial.refused(&input("shop", "4.18")).await, &words);
}

#[tokio::test(start_paused = true)]
async fn leftovers_block_with_the_command_that_removes_them() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let input = input("shop", PATCH);
    let other = hosted(&trial.cluster).image("4.16.23").unwrap();
    trial.edit_shop(|shop| shop["spec"]["pausedUntil"] = json!("true"));
    trial.edit_shop(|shop| shop["spec"]["release"]["image"] = json!(other));
    trial.edit_shop(|shop| shop["spec"]["controlPlaneRelease"] = json!({"image": other}));
    trial.cluster.sim.clock().sleep(MINUTE).await;
    let words = [
        "clusters/shop is paused: oc -n clusters patch hostedcluster shop",
        "was requested earlier, and starts by itself",
    ];
    assert_has(&blockers(&trial, &input).await, &words);
    assert_has(&blockers(&trial, &input).await, &["spec.controlPlaneRelease holds"]);
}

#[tokio::test(start_paused = true)]
async fn a_run_stops_if_the_releases_differ_from_the_plan() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let mut input = input("shop", "4.16");
    input["terms"]["planned"] = json!({"the list of releases": "[4.16.23 (image)]"});
    trial.start(&input, &[]).await;
    let image = hosted(&trial.cluster).image(PATCH).unwrap();
    assert_has(&trial.failed(), &[&image, "but the plan has [4.16.23 (image)]"]);
    assert_eq!(trial.writes(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_saved_graph_serves_a_cluster_without_a_channel() {
    let mut shape = only("shop");
    target(&mut shape, "shop").channel = Some(String::new());
    let trial = HostedTrial::new(UPDATE, shape).await;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, trial.cluster.sim.update_document("stable-4.17").to_string()).unwrap();
    let mut input = input("shop", "4.17.11");
    input["graphs"] = json!([file.path()]);
    input["pools"] = json!({"only": ["shop-a"]});
    trial.start(&input, &["pool-shop-a"]).await;
    trial.assert_updated("shop", &["4.17.11"], &["shop-a"]);
    assert!(!trial.writes().concat().contains("channel"));
}

/// upstream: hosted-mirrors
#[tokio::test(start_paused = true)]
async fn the_mirrors_of_control_plane_and_nodes_are_asked_for_the_release() {
    let shape = only("shop").with_add_ons("disconnected").unwrap();
    let trial = HostedTrial::new(UPDATE, shape).await;
    let sim = &trial.cluster.sim;
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, sim.update_document("stable-4.16").to_string()).unwrap();
    let mut input = input("shop", PATCH);
    input["graphs"] = json!([file.path()]);
    input["pools"] = json!({"only": ["shop-a"]});
    let mirror = sim.registries().unwrap();
    mirror.prune(PATCH, Pruned::Component);
    let words = ["for the nodes", "for the control plane", "lacks ovn-kubernetes"];
    assert_has(&blockers(&trial, &input).await, &words);

    mirror.refill(PATCH);
    trial.start(&input, &[]).await;
    trial.at_gate("pool-shop-a");
    trial.edit_shop(|shop| {
        shop["spec"]["imageContentSources"].as_array_mut().unwrap().truncate(1);
    });
    trial.cluster.approve("pool-shop-a").await.unwrap();
    let question = trial.at_gate("retry-mirror-before-pool-shop-a");
    assert_has(&question, &["for the nodes: no mirror rule covers"]);
}

#[tokio::test(start_paused = true)]
async fn nodes_are_not_taken_to_reach_what_the_management_cluster_does() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let source = windlass_sim::mirror::RELEASES;
    let rules = json!([{"source": source, "mirrors": ["mirror.example.com/releases"]}]);
    trial.edit_shop(|shop| shop["spec"]["imageContentSources"] = rules.clone());
    let checks = trial.cluster.checks(&input("shop", PATCH)).await.unwrap();
    let evidence: Vec<String> = checks.into_iter().flat_map(|it| it.evidence).collect();
    let words = ["for the nodes: no mirror rule covers"];
    assert_has(&evidence.join("\n"), &words);

    let image = json!({"registrySources": {"allowedRegistries": ["mirror.example.com"]}});
    trial.edit_shop(|shop| shop["spec"]["configuration"]["image"] = image);
    assert_has(&blockers(&trial, &input("shop", PATCH)).await, &["for the nodes: nodes refuse"]);
}

/// Older control planes copy the tag into the status.
#[tokio::test(start_paused = true)]
async fn a_release_that_is_named_by_tag_is_found_in_a_saved_graph() {
    let trial = HostedTrial::new(UPDATE, staged(96)).await;
    let tag = "quay.io/openshift-release-dev/ocp-release:4.16.21-x86_64";
    trial.edit_shop(|shop| {
        shop["spec"]["release"]["image"] = json!(tag);
        shop["status"]["version"]["desired"]["image"] = json!(tag);
        shop["status"]["version"]["history"][0]["image"] = json!(tag);
    });
    let accept = |plane: &mut Value| plane["spec"]["releaseImage"] = json!(tag);
    let sim = &trial.cluster.sim;
    sim.store().modify(&HOSTEDCONTROLPLANES, Some("clusters-shop"), "shop", accept).unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, sim.update_document("stable-4.16").to_string()).unwrap();
    let mut input = input("shop", "4.16");
    input["graphs"] = json!([file.path()]);
    let plan = trial.cluster.plan(&input).await.unwrap();
    assert_has(&plan.facts.join("\n"), &[&hosted(&trial.cluster).image(PATCH).unwrap()]);
    assert!(!plan.blockers.concat().contains("hosted-path"));
}

#[tokio::test(start_paused = true)]
async fn a_degraded_hosted_operator_blocks() {
    let trial = HostedTrial::new(UPDATE, only("shop")).await;
    let degrade = |operator: &mut Value| {
        let conditions = operator["status"]["conditions"].as_array_mut().unwrap();
        let degraded = conditions.iter_mut().find(|one| one["type"] == "Degraded").unwrap();
        degraded["status"] = json!("True");
        degraded["message"] = json!("no storage");
    };
    let guest = inside(&trial.cluster, "shop");
    guest.modify(&CLUSTEROPERATORS, None, "monitoring", degrade).unwrap();
    let words = ["hosted operator monitoring is degraded: no storage"];
    assert_has(&blockers(&trial, &input("shop", PATCH)).await, &words);
}

#[test]
fn the_validity_of_a_certificate_is_read_in_both_time_formats() {
    let mut params = rcgen::CertificateParams::new(["api.example.com".to_owned()]).unwrap();
    params.not_before = rcgen::date_time_ymd(2026, 2, 3);
    params.not_after = rcgen::date_time_ymd(2051, 4, 5);
    let pem = params.self_signed(&rcgen::KeyPair::generate().unwrap()).unwrap().pem();
    let validity = CertificateValidity::of_pem(&pem).unwrap();
    let days = [validity.not_before, validity.not_after]
        .map(|at| at.to_datetime().date_naive().to_string());
    assert_eq!(days, ["2026-02-03", "2051-04-05"]);
    let cut = format!(
        "{}\n-----END CERTIFICATE-----",
        pem.lines().take(3).collect::<Vec<_>>().join("\n")
    );
    assert_eq!(CertificateValidity::of_pem(&cut), None);
}
