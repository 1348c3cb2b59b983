//! Kube-OVN as the charts and the install script set it up: other selectors, namespaces and
//! directories.

use std::time::Duration;

use serde_json::{Value, json};
use windlass_activities::ovn_central::central::SetCentralMembers;
use windlass_engine::RunEnd;
use windlass_sim::ovn_central::{InstallerShape, KubeOvn, KubeOvnShape, MemberSelection};
use windlass_sim::store::Preconditions;
use windlass_sim::store::resources::{DEPLOYMENTS, NODES};
use windlass_sim::{ClusterShape, Scenario, Sim};
use windlass_tests::ovn_harness::OvnHarness;
use windlass_tests::real::watch_quorum;
use windlass_tests::{RunOutcome, TestCluster};

const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
const ROLE: &str = "kube-ovn/role=master";
const SWITCH: &str = "switch-node-label";
const KICK: &str = "kick-control-plane-2";
const REPLACE: &str = "ovn-central-replace";

fn selected_by(label: &str, selection: MemberSelection) -> KubeOvnShape {
    KubeOvnShape {
        label: label.to_owned(),
        selection: Some(selection),
        monitor_member: 2,
        ..KubeOvnShape::default()
    }
}

async fn cluster(workflow: &'static str, kube_ovn: KubeOvnShape) -> TestCluster {
    let shape = ClusterShape { kube_ovn: Some(kube_ovn), ..ClusterShape::default() }
        .with_nodes("3+2")
        .expect("a shape");
    let test_cluster = TestCluster::new(workflow, shape, Scenario::calm());
    settle().await;
    test_cluster
}

async fn settle() {
    tokio::time::sleep(Duration::from_secs(600)).await;
}

fn ovn(test_cluster: &TestCluster) -> &KubeOvn {
    test_cluster.sim.kube_ovn().expect("a Kube-OVN cluster")
}

fn exchange(add_first: bool) -> Value {
    json!({"node": "control-plane-2", "with": "worker-0", "add_first": add_first})
}

async fn start(test_cluster: &TestCluster, input: &Value, gates: &[&str]) {
    let gates: Vec<String> = gates.iter().map(|gate| (*gate).to_owned()).collect();
    test_cluster.run(input, &gates).await;
}

/// The output of a run that left everything healthy, with the monitor on a member.
async fn completed(test_cluster: &TestCluster) -> String {
    test_cluster.assert_completed();
    settle().await;
    assert_eq!(ovn(test_cluster).violations().await, Vec::<String>::new());
    assert_eq!(ovn(test_cluster).eligible_nodes(), ovn(test_cluster).central_nodes());
    let Some(RunEnd::Completed(output)) = test_cluster.state().and_then(|state| state.ended) else {
        unreachable!("it completed")
    };
    output.to_value().to_string()
}

async fn set_in_template(sim: &Sim, field: &str, value: Value) {
    let set = |object: &mut Value| object["spec"]["template"]["spec"][field] = value;
    sim.store()
        .modify(&DEPLOYMENTS, Some("kube-system"), "ovn-central", set)
        .expect("the Deployment");
    settle().await;
}

fn label(test_cluster: &TestCluster, node: &str, key: &str, value: &str) {
    test_cluster
        .sim
        .store()
        .modify(&NODES, None, node, |node| {
            node["metadata"]["labels"][key] = json!(value);
        })
        .expect("the node");
}

/// upstream: central-node-selection
#[tokio::test(start_paused = true)]
async fn members_are_exchanged_without_touching_other_labels() {
    for (label, selection) in [
        (ROLE, MemberSelection::Affinity),
        ("kube-ovn/db", MemberSelection::Affinity),
        (CONTROL_PLANE, MemberSelection::Selector),
        ("example.com/ovn=db", MemberSelection::Both),
    ] {
        for add_first in [false, true] {
            let test_cluster = cluster(REPLACE, selected_by(label, selection)).await;
            let other_labels = || {
                ["control-plane-2", "worker-0"].map(|node| {
                    let mut labels = test_cluster
                        .sim
                        .store()
                        .get(&NODES, None, node)
                        .expect("the node")["metadata"]["labels"]
                        .clone();
                    labels
                        .as_object_mut()
                        .expect("labels")
                        .retain(|key, _| !key.starts_with("kube-ovn/"));
                    labels
                })
            };
            let before = other_labels();
            let gates: &[&str] =
                if label.starts_with("kube-ovn/") { &[KICK] } else { &[SWITCH, KICK] };
            let ((), lapses) = watch_quorum(
                ovn(&test_cluster),
                Duration::from_secs(2),
                Box::pin(start(&test_cluster, &exchange(add_first), gates)),
            )
            .await;
            completed(&test_cluster).await;
            assert_eq!(other_labels(), before, "{label}");
            // Only the vendor's order restarts a two-member cluster.
            assert_eq!(lapses.is_empty(), add_first, "{label}: {lapses:?}");
            assert!(lapses.iter().all(|lapse| lapse.contains("1 of 2")), "{label}: {lapses:?}");
        }
    }
}

/// upstream: central-helm-values
#[tokio::test(start_paused = true)]
async fn a_switch_is_announced_and_approved_before_any_change() {
    for (installer, value) in [
        (InstallerShape::Chart, "MASTER_NODES_LABEL"),
        (InstallerShape::ChartV2, "masterNodesLabels"),
    ] {
        let test_cluster = cluster(
            REPLACE,
            KubeOvnShape { installer, ..selected_by(CONTROL_PLANE, MemberSelection::Affinity) },
        )
        .await;
        let warnings =
            test_cluster.plan(&exchange(false)).await.expect("a plan").warnings.join("\n");
        start(&test_cluster, &exchange(false), &[KICK]).await;
        assert_eq!(
            (test_cluster.ending(), test_cluster.changes()),
            (RunOutcome::AtGates(vec![SWITCH.to_owned()]), Vec::new())
        );
        for text in [warnings, test_cluster.gate_text(SWITCH)] {
            assert!(
                [CONTROL_PLANE, value, "172.18.0.3,172.18.0.4,172.18.0.6"]
                    .iter()
                    .all(|part| text.contains(part)),
                "{text}"
            );
        }
        test_cluster.approve(SWITCH).await.expect("it goes on");
        let output = completed(&test_cluster).await;
        assert!(
            output.contains(value) && output.contains("kubectl delete node control-plane-2"),
            "{output}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_selector_that_already_fits_is_kept() {
    let test_cluster =
        cluster("ovn-central-remove", selected_by(CONTROL_PLANE, MemberSelection::Selector)).await;
    test_cluster
        .sim
        .store()
        .delete(&NODES, None, "control-plane-2", &Preconditions::default())
        .expect("the node");
    settle().await;
    start(&test_cluster, &json!({"node": "172.18.0.5"}), &["kick-172.18.0.5"]).await;
    completed(&test_cluster).await;
    let test_cluster = test_cluster.next_run("ovn-central-add");
    label(&test_cluster, "worker-0", CONTROL_PLANE, "");
    start(&test_cluster, &json!({"node": "worker-0"}), &[]).await;
    completed(&test_cluster).await;
    assert!(
        !test_cluster
            .changes()
            .iter()
            .any(|change| change.contains("/nodes/") || change.contains("nodeSelector"))
    );
}

/// Catches: the replacement of the deleted pod lands on a spare node and outlives a member's pod.
#[tokio::test(start_paused = true)]
async fn a_hung_member_is_replaced_where_spare_nodes_are_eligible() {
    let test_cluster =
        cluster(REPLACE, selected_by(CONTROL_PLANE, MemberSelection::Selector)).await;
    label(&test_cluster, "worker-1", CONTROL_PLANE, "");
    ovn(&test_cluster).suspend("control-plane-2", true);
    settle().await;
    start(&test_cluster, &exchange(false), &[SWITCH, KICK]).await;
    completed(&test_cluster).await;
}

/// upstream: central-directory
#[tokio::test(start_paused = true)]
async fn namespace_and_directory_are_those_of_the_deployment() {
    let namespace = "fabric".to_owned();
    let version = "1.11.0".to_owned();
    let test_cluster = cluster(
        REPLACE,
        KubeOvnShape { namespace, version, stale_files: true, ..KubeOvnShape::talos() },
    )
    .await;
    let mut input = exchange(false);
    input["terms"] = json!({"move_stale": true});
    let plan = format!("{:?}", test_cluster.plan(&input).await.expect("a plan"));
    assert!(!plan.contains("kube-system") && !plan.contains("/etc/origin"), "{plan}");
    start(&test_cluster, &input, &[KICK]).await;
    assert_eq!(
        completed(&test_cluster).await.matches("moved to /var/lib/ovn.windlass-").count(),
        2
    );
}

/// upstream: monitor-reads-own-node
/// upstream: controller-per-member
#[tokio::test(start_paused = true)]
async fn the_monitor_and_the_install_scripts_controller_follow_the_members() {
    let test_cluster = cluster(
        REPLACE,
        KubeOvnShape {
            installer: InstallerShape::Script,
            ..selected_by(ROLE, MemberSelection::Selector)
        },
    )
    .await;
    start(&test_cluster, &exchange(false), &[KICK]).await;
    completed(&test_cluster).await;
    let controller = test_cluster
        .sim
        .store()
        .get(&DEPLOYMENTS, Some("kube-system"), "kube-ovn-controller")
        .expect("the controller");
    assert_eq!(controller["status"]["readyReplicas"], 3);
}

#[tokio::test(start_paused = true)]
async fn unreadable_or_unsafe_placement_is_refused() {
    let refused = async |test_cluster: TestCluster, why: &str| {
        start(&test_cluster, &exchange(false), &[SWITCH, KICK]).await;
        assert!(
            matches!(test_cluster.ending(), RunOutcome::Failed(text) if text.contains(why)),
            "{:?}",
            test_cluster.ending()
        );
        assert_eq!(test_cluster.changes(), Vec::<String>::new());
    };
    let terms = json!({
        "nodeSelectorTerms": [{
            "matchExpressions": [{"key": "rack", "operator": "Gt", "values": ["1"]}],
        }],
    });
    for (field, value, why) in [
        (
            "affinity",
            json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}),
            "operator Gt",
        ),
        ("volumes", json!([{"name": "host-config-ovn", "emptyDir": {}}]), "not a fixed hostPath"),
    ] {
        let test_cluster = cluster(REPLACE, KubeOvnShape::default()).await;
        set_in_template(&test_cluster.sim, field, value).await;
        refused(test_cluster, why).await;
    }
    for (node, key, value, why) in [
        ("worker-1", "kube-ovn/role", "master", "worker-1 would be eligible but not a member"),
        ("worker-0", "kubernetes.io/os", "windows", "worker-0 would be a member but not eligible"),
    ] {
        let test_cluster =
            cluster(REPLACE, selected_by(CONTROL_PLANE, MemberSelection::Selector)).await;
        label(&test_cluster, node, key, value);
        refused(test_cluster, why).await;
    }
}

/// Such a run has the same inputs as one of an earlier release.
#[tokio::test(start_paused = true)]
async fn a_run_that_relies_on_the_wrong_label_neither_kicks_nor_restarts() -> anyhow::Result<()> {
    let test_cluster = cluster(REPLACE, KubeOvnShape::default()).await;
    start(&test_cluster, &exchange(false), &[]).await;
    set_in_template(&test_cluster.sim, "nodeSelector", json!({CONTROL_PLANE: ""})).await;
    test_cluster.approve(KICK).await?;
    assert!(
        test_cluster
            .gate_text("retry-kick-northbound-control-plane-2")
            .contains("control-plane-2 would be eligible")
    );
    assert!(ovn(&test_cluster).kicks().is_empty());

    let harness = OvnHarness::begin("1.13.2").await?;
    harness.remove_member(&"control-plane-2".into()).await?;
    harness.sim.store().modify(&NODES, None, "worker-0", |node| {
        node["metadata"]["labels"]["kube-ovn/role"] = json!("master");
    })?;
    let recorded = json!({
        "node_ips": ["172.18.0.3", "172.18.0.4"],
        "was": ["172.18.0.3", "172.18.0.4", "172.18.0.5"],
    });
    let set: SetCentralMembers = serde_json::from_value(recorded)?;
    assert_eq!(
        harness.attempt(1, &set).await.expect_err("a pod could land on the worker").code,
        "eligible-nodes"
    );
    Ok(())
}
