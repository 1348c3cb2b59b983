//! `hosted-config`, and `hosted-update` with the same changes.

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_activities::hosted::config::ConfigChanges;
use windlass_sim::ClusterShape;
use windlass_sim::hosted::shape::{managed, target};
use windlass_sim::hosted::{NodePoolShape, UpgradeType};
use windlass_sim::store::resources::{CONFIGMAPS, NODEPOOLS};
use windlass_tests::{Hooks, Proof, TestCluster, assert_rule, proofs};

use super::roles::assert_within_roles;
use super::update::proxy::{paused, rolled};
use super::update::support::{
    HostedTrial, accepting, assert_changes_recorded, assert_has, hosted, names, only, settings,
};

pub(super) const CONFIG: &str = "hosted-config";
pub(super) const GATES: [&str; 2] = ["pool-shop-a", "pool-shop-b"];
const NONE: [&str; 0] = [];

pub(super) const KUBELET: &str = "apiVersion: machineconfiguration.openshift.io/v1\nkind: KubeletConfig\n\
    metadata: {name: pods}\nspec: {kubeletConfig: {maxPods: 500}}\n";
/// No condition of a pool shows this change.
pub(super) const IMAGE: &str = "kind: HostedCluster\n\
    spec: {configuration: {image: {registrySources: {blockedRegistries: [bad.example.com]}}}}\n";
const MIRRORS: &str = "kind: HostedCluster\n\
    spec: {imageContentSources: [{source: quay.io/a, mirrors: [mirror.example.com/a]}]}\n";

pub(super) fn tuned(section: &str) -> String {
    let profile = json!({"name": "ours", "data": format!("[main]\n{section}\n")});
    let spec = json!({"profile": [profile], "recommend": [{"priority": 20, "profile": "ours"}]});
    let metadata = json!({"name": "ours"});
    json!({"apiVersion": "tuned.openshift.io/v1", "kind": "Tuned", "metadata": metadata, "spec": spec})
        .to_string()
}

pub(super) fn input(manifests: &[&str]) -> Value {
    let mut changes = ConfigChanges::default();
    for manifest in manifests {
        changes.read(manifest).expect("valid changes");
    }
    json!({"terms": settings("shop"), "changes": changes})
}

/// `shop-b` is smaller, and updates in place.
pub(super) fn shop(upgrade_type: UpgradeType) -> ClusterShape {
    let mut shape = only("shop");
    managed(&mut shape).pace = 0.2;
    target(&mut shape, "shop").pools = vec![
        NodePoolShape::new("shop-a", 2, upgrade_type),
        NodePoolShape::new("shop-b", 1, UpgradeType::InPlace),
    ];
    shape
}

async fn trial() -> HostedTrial {
    HostedTrial::new(CONFIG, shop(UpgradeType::Replace)).await
}

fn spec_of(cluster: &TestCluster, pool: &str) -> Value {
    let pool = cluster.sim.store().get(&NODEPOOLS, Some("clusters"), pool);
    pool.expect("a pool")["spec"].clone()
}

fn ending(trial: &HostedTrial) -> String {
    format!("{:?}", trial.cluster.ending())
}

fn proof() -> Proof {
    let mut shape = only("shop");
    managed(&mut shape).pace = 0.02;
    target(&mut shape, "shop").pools = vec![NodePoolShape::new("shop-a", 1, UpgradeType::Replace)];
    Proof {
        workflow: CONFIG,
        input: input(&[KUBELET, IMAGE]),
        approvals: names(&GATES[..1]),
        shape,
        hooks: Hooks {
            after: |cluster| {
                async {
                    assert_eq!(paused(cluster), NONE);
                    assert!(spec_of(cluster, "shop-a")["config"][0].is_object());
                    assert_ne!(hosted(cluster).rolls("shop"), []);
                }
                .boxed_local()
            },
            ..Hooks::default()
        },
    }
}

proofs!(reconfigured, proof(), |cluster, what| {
    assert_changes_recorded(cluster, what);
    paused(cluster);
});

/// upstream: config-rolls-pools
#[tokio::test(start_paused = true)]
async fn each_pool_rolls_once_after_its_gate_and_then_nothing_is_left_to_do() {
    let trial = HostedTrial::new(CONFIG, shop(UpgradeType::OnDelete)).await;
    let input = input(&[KUBELET, MIRRORS]);
    assert_has(&trial.warnings(&input).await, &["shop-a is paused until"]);
    trial.start(&input, &[]).await;
    assert_has(
        &trial.at_gate("pool-shop-b"),
        &["gets pods-windlass-", "imageContentSources", "It is paused"],
    );
    assert_eq!(hosted(&trial.cluster).rolls("shop"), []);
    trial.cluster.approve("pool-shop-b").await.unwrap();
    assert_eq!(paused(&trial.cluster), ["shop-a"]);
    assert!(spec_of(&trial.cluster, "shop-a")["config"].is_null());
    trial.cluster.approve("pool-shop-a").await.unwrap();
    assert_has(&trial.completed(), &["2 nodes ready with the new"]);
    assert_eq!(trial.before.check_maintenance(&trial.cluster.sim, "shop"), []);
    assert_within_roles(&trial.cluster, CONFIG, "shop");
    assert_eq!(rolled(&trial).await, ["shop-b", "shop-a", "shop-a"]);
    let blockers = trial.cluster.blockers(&input).await.unwrap();
    assert_has(&blockers.concat(), &["there is nothing to do"]);

    let twin =
        json!({"kind": "ConfigMap", "metadata": {"name": "own"}, "data": {"config": KUBELET}});
    let twin = self::input(&[&twin.to_string()]);
    let blockers = trial.cluster.blockers(&twin).await.unwrap();
    assert_has(&blockers.concat(), &["KubeletConfig pods twice; add --remove-config pods-"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancel_while_a_profile_is_rendered_keeps_the_pause_until_that_is_over() {
    let trial = trial().await;
    let input = input(&[&tuned("[bootloader]\ncmdline_ours=hugepages=50")]);
    let cancel = async || trial.cancel().await;
    trial.start_until(&input, &GATES, "gives the Node Tuning", cancel).await;
    let history = format!("{:?}", trial.cluster.history());
    let (_, back) = history.split_once("its old ConfigMaps").unwrap();
    let (before_unpause, _) = back.split_once("unless its nodes would roll").unwrap();
    assert_has(before_unpause, &["is found valid"]);
    assert!(spec_of(&trial.cluster, "shop-b")["tuningConfig"].is_null());
    assert_eq!(paused(&trial.cluster), NONE);
    assert_eq!(rolled(&trial).await, NONE);
}

#[tokio::test(start_paused = true)]
async fn an_early_end_leaves_the_pools_paused_and_a_second_run_continues() {
    let trial = trial().await;
    let input = input(&[IMAGE]);
    let cancel = async || trial.cancel().await;
    trial.start_until(&input, &GATES[1..], "rolling out the new", cancel).await;
    assert_has(&ending(&trial), &["shop-a stays paused", "--changes FILE --pools shop-b,shop-a"]);
    assert_eq!(paused(&trial.cluster), ["shop-a"]);
    assert_eq!(rolled(&trial).await, ["shop-b"]);

    let trial = trial.next(CONFIG);
    let unrelated = trial.cluster.plan(&self::input(&[KUBELET])).await.unwrap();
    assert_has(&unrelated.facts.concat(), &["since an earlier run paused"]);
    assert_has(&unrelated.warnings.concat(), &["until a run has rolled"]);
    trial.start(&input, &GATES).await;
    trial.completed();
    assert_eq!(trial.before.check_maintenance(&trial.cluster.sim, "shop"), []);
    assert_eq!(rolled(&trial).await, ["shop-b", "shop-a", "shop-a"]);
}

#[tokio::test(start_paused = true)]
async fn a_change_that_another_client_takes_back_is_reported_and_rolls_nothing() {
    let trial = trial().await;
    trial.start(&input(&[IMAGE]), &[]).await;
    trial.edit_shop(|shop| shop["spec"]["configuration"]["image"] = json!({}));
    trial.cluster.approve("pool-shop-b").await.unwrap();
    assert_has(&trial.at_gate("retry-pool-shop-b"), &["no longer has the new configuration.image"]);
    trial.reject("retry-pool-shop-b").await;
    assert_eq!(paused(&trial.cluster), NONE);
    assert_eq!(rolled(&trial).await, NONE);
}

/// upstream: paused-pools-validate
#[tokio::test(start_paused = true)]
async fn a_configuration_that_the_operator_refuses_is_taken_back_before_the_question() {
    let trial = trial().await;
    let second = KUBELET.replace("name: pods", "name: more");
    let both = input(&[KUBELET, &second]);
    let blockers = trial.cluster.blockers(&both).await.unwrap();
    assert_has(&blockers.concat(), &["merge KubeletConfig pods and KubeletConfig more"]);
    trial.start(&accepting(both, "hosted-changes"), &GATES).await;
    assert_has(
        &trial.at_gate("retry-pool-shop-b"),
        &["ValidMachineConfig=False", "no node was rolled"],
    );
    assert!(spec_of(&trial.cluster, "shop-b")["config"].is_null());
    assert_eq!(paused(&trial.cluster), NONE);
    trial.reject("retry-pool-shop-b").await;
    assert_eq!(rolled(&trial).await, NONE);
    trial.failed();
}

#[tokio::test(start_paused = true)]
async fn a_canary_that_gets_no_new_nodes_is_taken_back_by_a_second_run() {
    let trial = trial().await;
    let bad = "apiVersion: machineconfiguration.openshift.io/v1\nkind: MachineConfig\n\
        metadata: {name: bad}\nspec: {config: {ignition: {version: 9.9.9}}}\n";
    let mut add = input(&[bad]);
    add["pools"] = json!({"only": ["shop-a", "shop-b"]});
    let cancel = async || trial.cancel().await;
    trial.start_until(&add, &GATES, "can't get new nodes", cancel).await;

    let trial = trial.next(CONFIG);
    let remove = json!({"terms": settings("shop"), "changes": {"removed": ["bad"]}});
    assert_has(
        &trial.warnings(&remove).await,
        &["shop-a is still rolling", "until its configuration is corrected"],
    );
    trial.start(&remove, &GATES).await;
    assert_has(&trial.completed(), &[r#""pools":["shop-a"]"#]);
    assert_eq!(trial.before.check_reverted(&trial.cluster.sim), []);
}

#[tokio::test(start_paused = true)]
async fn a_profile_without_kernel_arguments_rolls_nothing_and_can_be_removed() {
    let trial = trial().await;
    let mut add = input(&[&tuned("[sysctl]\nvm.dirty_ratio=55")]);
    add["pools"] = json!({"only": ["shop-b"]});
    trial.start(&add, &GATES).await;
    assert_has(&trial.completed(), &["none had to roll"]);
    assert!(spec_of(&trial.cluster, "shop-b")["tuningConfig"][0].is_object());

    let trial = trial.next(CONFIG);
    let remove = json!({"terms": settings("shop"), "changes": {"removed": ["ours"]}});
    trial.start(&remove, &GATES).await;
    assert_has(&trial.completed(), &[r#""pools":["shop-b"]"#]);
    assert!(spec_of(&trial.cluster, "shop-b")["tuningConfig"].is_null());
    assert_eq!(rolled(&trial).await, NONE);
}

#[tokio::test(start_paused = true)]
async fn what_the_changes_name_must_exist() {
    let trial = trial().await;
    let by_name = "kind: ConfigMap\nmetadata: {name: keys}\n";
    let references = "kind: HostedCluster\nmetadata: {name: web}\n\
        spec: {additionalTrustBundle: {name: ca}, pullSecret: {name: login}}\n";
    let ca = json!({"metadata": {"namespace": "clusters", "name": "ca"}, "data": {"ca.crt": "x"}});
    trial.cluster.sim.store().create(&CONFIGMAPS, ca).unwrap();
    trial.edit_shop(|shop| shop["spec"]["capabilities"] = json!({"disabled": ["NodeTuning"]}));
    assert_has(
        &trial.refused(&input(&[by_name, references, &tuned("")])).await,
        &[
            "NodeTuning is disabled",
            "is for hosted cluster web",
            "no ConfigMap keys",
            "ca has no key ca-bundle.crt",
            "no Secret login",
        ],
    );
}

#[tokio::test(start_paused = true)]
async fn a_pool_that_gets_nodes_after_the_checks_stops_the_change_of_the_cluster() {
    let mut shape = shop(UpgradeType::Replace);
    target(&mut shape, "shop").pools[0] = NodePoolShape::new("shop-a", 0, UpgradeType::Replace);
    let trial = HostedTrial::new(CONFIG, shape).await;
    let scale = async || {
        let grow = |pool: &mut Value| pool["spec"]["replicas"] = json!(1);
        let store = trial.cluster.sim.store();
        store.modify(&NODEPOOLS, Some("clusters"), "shop-a", grow).unwrap();
    };
    trial.start_until(&input(&[IMAGE]), &GATES, "sample 1 of 3", scale).await;
    assert_has(&trial.at_gate("retry-config"), &["roll the nodes of shop-a"]);
    trial.reject("retry-config").await;
    trial.cluster.assert_failed();
    assert_eq!(paused(&trial.cluster), NONE);
}

/// upstream: tuning-comes-later
#[tokio::test(start_paused = true)]
async fn an_update_carries_the_changes_and_each_node_rolls_once() {
    let trial = HostedTrial::new("hosted-update", shop(UpgradeType::Replace)).await;
    let hugepages = tuned("[bootloader]\ncmdline_ours=hugepages=50");
    let mut update = input(&[KUBELET, MIRRORS, &hugepages]);
    update["to"] = json!("4.16.25");
    trial.start(&update, &GATES).await;
    trial.assert_updated("shop", &["4.16.25"], &["shop-a", "shop-b"]);
    assert_within_roles(&trial.cluster, "hosted-update", "shop");
    assert_rule(&trial.cluster, "with changes").await;
    assert_eq!(hosted(&trial.cluster).rolls("shop").len(), 3);
    let blockers = trial.cluster.blockers(&update).await.unwrap();
    assert_has(&blockers.concat(), &["there is nothing to do"]);

    // Pools at the target get only the change.
    let trial = trial.next("hosted-update");
    update["changes"] = input(&[IMAGE])["changes"].take();
    update["pools"] = json!({"only": ["shop-b"]});
    trial.start(&update, &GATES).await;
    assert_has(&trial.completed(), &["Node pool shop-a stays paused"]);
    assert_eq!(rolled(&trial).await[3..], ["shop-b"]);
}

#[tokio::test(start_paused = true)]
async fn another_layout_of_the_same_values_is_nothing_to_do() {
    let trial = trial().await;
    trial.start(&input(&[KUBELET]), &GATES).await;
    trial.completed();
    let edited = input(&[&format!("# ours\n{KUBELET} \n\n")]);
    let blockers = trial.cluster.blockers(&edited).await.unwrap();
    assert_has(&blockers.concat(), &["there is nothing to do"]);
    let other = input(&[&KUBELET.replace("500", "400")]);
    assert_eq!(trial.cluster.blockers(&other).await.unwrap(), NONE);
}

#[tokio::test(start_paused = true)]
async fn going_back_before_any_pool_has_rolled_only_unpauses() {
    let trial = trial().await;
    trial.start(&input(&[MIRRORS]), &[]).await;
    trial.reject("pool-shop-b").await;
    let trial = trial.next(CONFIG);
    let back = input(&["kind: HostedCluster\nspec: {imageContentSources: null}\n"]);
    let plan = trial.cluster.plan(&back).await.unwrap();
    assert_has(&plan.facts.concat(), &["shop-a is only unpaused"]);
    trial.start(&back, &[]).await;
    assert_has(&trial.completed(), &[r#""pools":[]"#]);
    assert_eq!(paused(&trial.cluster), NONE);
    assert_eq!(rolled(&trial).await, NONE);
}

#[tokio::test(start_paused = true)]
async fn a_field_that_the_server_does_not_know_blocks_the_plan() {
    let unknown =
        "kind: HostedCluster\nspec: {configuration: {image: {imageStreamImportMode: Legacy}}}\n";
    let mut input = input(&[unknown]);
    let mut trial = trial().await;
    for workflow in [CONFIG, "hosted-update"] {
        trial = trial.next(workflow);
        let blockers = trial.cluster.blockers(&input).await.unwrap().concat();
        assert_has(&blockers, &["spec.configuration.image.imageStreamImportMode"]);
        assert!(!blockers.contains("pullSecret"), "{blockers}");
        input["to"] = json!("4.16.25");
    }
}

#[test]
fn the_plan_is_as_recorded() {
    crate::recorded::assert_plan("hosted_config", &proof());
}
