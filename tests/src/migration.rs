//! Shared fixtures for network migration tests.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::FutureExt as _;
use serde_json::{Value, json};
use windlass_engine::control::Action;
use windlass_sim::check::CloudBaseline;
use windlass_sim::kuryr::KuryrShape;
use windlass_sim::shape::{NetworkPlugin, Platform};
use windlass_sim::store::resources::{
    DAEMONSETS, MACHINECONFIGPOOLS, MACHINEHEALTHCHECKS, NAMESPACES, NETWORKS_CONFIG,
    NETWORKS_OPERATOR, PODS,
};
use windlass_sim::{ClusterShape, Scenario, Sim};

use crate::fixture::{RunOutcome, TestCluster};
use crate::proof::{Hooks, Proof, on_paused_time};
use crate::sample::proving_all;

/// API path of the cluster's network config.
pub const CONFIG: &str = "/apis/config.openshift.io/v1/networks/cluster";

/// API path of the network operator's config.
pub const OPERATOR: &str = "/apis/operator.openshift.io/v1/networks/cluster";

/// Five nodes on OpenShift SDN, to be migrated to OVN-Kubernetes. They have egress IPs, so all pools
/// roll at once.
///
/// # Panics
/// Never: the shape is valid.
pub fn to_ovn() -> Proof {
    let shape =
        ClusterShape { network: NetworkPlugin::Sdn, egress: true, ..ClusterShape::default() };
    Proof {
        workflow: "sdn-to-ovn",
        input: json!({"settings": {"mtu": 8800}, "features": {"multicast": false}}),
        approvals: ["etcd-backup", "prepare-nodes", "switch-network"].map(str::to_owned).to_vec(),
        shape: shape.with_nodes("3+2").expect("a shape"),
        hooks: Hooks {
            after: |cluster| async { assert_migrated(cluster) }.boxed_local(),
            opposite: Some(to_sdn),
            effect: normalize_write,
            ..Hooks::default()
        },
    }
}

/// [`to_ovn`] without egress IPs, so that the workers go in rounds.
pub fn in_rounds() -> Proof {
    let mut proof = to_ovn();
    proof.shape.egress = false;
    proof
}

/// Five nodes on OVN-Kubernetes, to be migrated back to OpenShift SDN.
///
/// # Panics
/// Never: the shape is valid.
pub fn to_sdn() -> Proof {
    let hooks = Hooks {
        after: |cluster| async { assert_migrated_to_sdn(&cluster.sim) }.boxed_local(),
        opposite: Some(to_ovn),
        effect: normalize_write,
        ..Hooks::default()
    };
    let shape = ClusterShape { egress: true, ..ClusterShape::default() }
        .with_nodes("3+2")
        .expect("a shape");
    Proof { workflow: "ovn-to-sdn", input: json!({}), shape, hooks, ..to_ovn() }
}

/// Five nodes on Kuryr with its own router, to be migrated to OVN-Kubernetes.
///
/// # Panics
/// Never: the shape is valid.
pub fn from_kuryr() -> Proof {
    let mut shape = ClusterShape { workloads_per_node: 2, ..ClusterShape::default() };
    shape.use_kuryr();
    shape.kuryr = KuryrShape { own_router: true, pods_per_namespace: 1, ..KuryrShape::default() };
    // Earlier steps match a migration from OpenShift SDN.
    let since = (!proving_all()).then_some("end-network-migration");
    // Which pods exist when finalizers are removed depends on timing.
    let effect = |effect: &str| {
        normalize_write(effect).filter(|effect| !effect.contains("/metadata/finalizers/"))
    };
    Proof {
        workflow: "kuryr-to-ovn",
        input: json!({"cloud": "openstack"}),
        approvals: ["etcd-backup", "prepare-nodes", "switch-network", "clean-up-kuryr"]
            .map(str::to_owned)
            .to_vec(),
        shape: shape.with_nodes("3+2").expect("a shape"),
        hooks: Hooks {
            after: |cluster| async { assert_off_kuryr(cluster) }.boxed_local(),
            effect,
            since,
            ..Hooks::default()
        },
    }
}

/// [`to_ovn`] or [`to_sdn`] as a live migration.
#[must_use]
pub fn live(mut proof: Proof) -> Proof {
    proof.input = json!({"live": true});
    proof.approvals = ["etcd-backup", "start-live-migration"].map(str::to_owned).to_vec();
    proof.hooks.after = if proof.workflow == "sdn-to-ovn" {
        proof.input["settings"] = json!({"geneve_port": 6082});
        |cluster| async { assert_runs_on(&cluster.sim, NetworkPlugin::Ovn) }.boxed_local()
    } else {
        |cluster| async { assert_runs_on(&cluster.sim, NetworkPlugin::Sdn) }.boxed_local()
    };
    proof
}

/// The same, with reboots over ssh.
#[must_use]
pub fn by_ssh(mut proof: Proof) -> Proof {
    proof.input["reboot_by"] = json!({"ssh": {"user": "core"}});
    proof.hooks.since = (!proving_all()).then_some("read-boots");
    proof
}

/// The same on OpenStack, with reboots through the cloud.
#[must_use]
pub fn by_openstack(mut proof: Proof) -> Proof {
    proof.input["reboot_by"] = json!({"openstack": {"cloud": "openstack"}});
    proof.shape.platform = Platform::OpenStack;
    proof
}

/// Reboot requests may repeat; only actual reboots count.
fn normalize_write(effect: &str) -> Option<String> {
    (!effect.contains("/exec?") && !effect.contains("/sim/hosts/")).then(|| effect.to_owned())
}

/// Asserts each node's reboot count.
///
/// # Panics
/// If one differs.
pub fn assert_each_rebooted(sim: &Sim, times: usize, what: &str) {
    for (node, found) in sim.reboot_counts() {
        assert_eq!(found, times, "{what}: {node} rebooted {found} times");
    }
}

/// Asserts the final cluster state for [`to_ovn`].
///
/// # Panics
/// If it is wrong.
pub fn assert_migrated(cluster: &TestCluster) {
    assert_migrated_to_ovn(&cluster.sim);
}

/// Like [`assert_migrated`].
///
/// # Panics
/// If the state is wrong.
pub fn assert_migrated_to_ovn(sim: &Sim) {
    assert_runs_on(sim, NetworkPlugin::Ovn);
    let operator = sim.store().get(&NETWORKS_OPERATOR, None, "cluster").expect("it is there");
    assert_eq!(operator["spec"]["defaultNetwork"]["ovnKubernetesConfig"]["mtu"], 8800);
}

/// Asserts the final cluster state for [`to_sdn`].
///
/// # Panics
/// If it is wrong.
pub fn assert_migrated_to_sdn(sim: &Sim) {
    assert_runs_on(sim, NetworkPlugin::Sdn);
}

/// Asserts that the cluster runs `plugin` after two reboots per node, with no trace of the old
/// plugin or the migration.
fn assert_runs_on(sim: &Sim, plugin: NetworkPlugin) {
    let sdn = ("OpenShiftSDN", "openshiftSDNConfig", "openshift-sdn", "sdn");
    let ovn = ("OVNKubernetes", "ovnKubernetesConfig", "openshift-ovn-kubernetes", "ovnkube-node");
    let ((name, _, namespace, daemons), (_, old_settings, old_namespace, _)) =
        if plugin == NetworkPlugin::Sdn { (sdn, ovn) } else { (ovn, sdn) };
    let store = sim.store();
    assert_each_rebooted(sim, 2, "migrated");
    let config = store.get(&NETWORKS_CONFIG, None, "cluster").expect("it is there");
    assert_eq!(config["status"]["networkType"], name);
    assert!(config["status"]["migration"].is_null(), "{config}");
    assert!(
        config["metadata"]["annotations"]["network.openshift.io/network-type-migration"].is_null(),
        "{config}"
    );
    let operator = store.get(&NETWORKS_OPERATOR, None, "cluster").expect("it is there");
    assert!(
        operator["spec"]["migration"].is_null()
            && operator["spec"]["defaultNetwork"][old_settings].is_null(),
        "{operator}"
    );
    assert!(store.get(&NAMESPACES, None, old_namespace).is_none());
    assert!(store.get(&DAEMONSETS, Some(namespace), daemons).is_some());
    assert!(store.list(&MACHINECONFIGPOOLS).iter().all(|pool| pool["spec"]["paused"] != true));
    assert!(sim.ledger().machine_deletions.is_empty());
}

/// A fixture for the proof's workflow and cluster.
pub fn cluster_for(proof: &Proof) -> TestCluster {
    TestCluster::new(proof.workflow, proof.shape.clone(), Scenario::default())
}

/// Applies a merge patch, like a manual `oc patch`.
///
/// # Panics
/// If the cluster refuses it.
pub async fn patch_by_hand(cluster: &TestCluster, url: &str, patch: Value) {
    let request = http::Request::patch(url).header("content-type", "application/merge-patch+json");
    let request = request.body(patch.to_string().into_bytes()).expect("a request");
    kube::Client::new(cluster.sim.service(), "default")
        .request_text(request)
        .await
        .expect("the patch is accepted");
}

/// Pauses or unpauses a pool by hand.
pub async fn pause_by_hand(cluster: &TestCluster, pool: &str, paused: bool) {
    let path = format!("/apis/machineconfiguration.openshift.io/v1/machineconfigpools/{pool}");
    patch_by_hand(cluster, &path, json!({"spec": {"paused": paused}})).await;
}

/// Cancels the run at each append, waits `minutes`, and has another run adopt the migration.
///
/// # Panics
/// If the final state differs from an undisturbed run's.
pub fn adopt_after_every_cancel(proof: &Proof, minutes: u64) {
    let mut adopted = 0;
    let stride = if crate::sample::proving_all() { 1 } else { 3 };
    for append in (1..).step_by(stride) {
        let is_last = on_paused_time(async {
            let cluster = cluster_for(proof);
            cluster
                .start(&proof.input, &proof.approvals, Some(append), None)
                .await
                .expect("the worker runs");
            if cluster.ending() == RunOutcome::Completed {
                return true;
            }
            cluster.send(Action::Cancel).expect("the journal works").expect("an open run");
            cluster.resume(None).await.expect("the worker runs");
            cluster.sim.clock().sleep(Duration::from_secs(60 * minutes)).await;
            assert_revert_pending_if_started(&cluster, &format!("cancelled at append {append}"));
            let is_request = |effect: &String| effect.contains("networkType");
            if cluster.effects().iter().any(is_request)
                && cluster.state().is_some_and(|run| !run.held.is_empty())
            {
                let cluster = cluster.next_run(proof.workflow);
                let input = json!({"adopt": true, "live": proof.input["live"] == true});
                let approvals = [proof.approvals.clone(), vec!["adopt".to_owned()]].concat();
                cluster.start(&input, &approvals, None, None).await.expect("the worker runs");
                assert_eq!(
                    cluster.ending(),
                    RunOutcome::Completed,
                    "cancelled at append {append}: {}",
                    cluster.last_failure()
                );
                assert_revert_pending_if_started(
                    &cluster,
                    &format!("adopted after append {append}"),
                );
                (proof.hooks.after)(&cluster).await;
                adopted += 1;
            }
            false
        });
        if is_last {
            break;
        }
    }
    assert!(adopted * stride > 5, "only {adopted} runs were cancelled in the middle");
}

fn assert_off_kuryr(cluster: &TestCluster) {
    assert_migrated_from_kuryr(&cluster.sim, cluster.cloud.as_ref().expect("it was looked at"));
}

/// Asserts the final cluster and cloud state for [`from_kuryr`]. `then` is the cloud's initial
/// state.
///
/// # Panics
/// If either is wrong.
pub fn assert_migrated_from_kuryr(sim: &Sim, then: &CloudBaseline) {
    let store = sim.store();
    assert_each_rebooted(sim, 2, "prepared, switched");
    let config = store.get(&NETWORKS_CONFIG, None, "cluster").expect("it is there");
    assert_eq!(config["status"]["networkType"], "OVNKubernetes");
    assert!(store.get(&NAMESPACES, None, "openshift-kuryr").is_none());
    let kuryrs = |pod: &Value| pod["metadata"]["finalizers"].to_string().contains("kuryr");
    assert!(!store.list(&PODS).iter().any(|pod| kuryrs(pod)), "a pod still has Kuryr's finalizer");
    assert_cleaned_up(sim, then);
    let mut deleted: BTreeMap<String, usize> = BTreeMap::new();
    for record in sim.openstack().expect("it stands on a cloud").audit() {
        if record.method == "DELETE" && record.status < 300 {
            *deleted.entry(record.path).or_default() += 1;
        }
    }
    deleted.retain(|_, times| *times > 1);
    assert_eq!(deleted, BTreeMap::new(), "deleted more than once");
}

/// Asserts that Kuryr's cloud resources are gone and all others are unchanged.
///
/// # Panics
/// Otherwise.
pub fn assert_cleaned_up(sim: &Sim, then: &CloudBaseline) {
    let cloud = sim.openstack().expect("it stands on a cloud");
    assert_eq!(CloudBaseline::left_of_kuryr(cloud), Vec::<String>::new());
    assert_eq!(then.check_others(cloud), Vec::new());
}

/// Asserts that an unfinished migration and any paused health checks are recorded as pending.
///
/// # Panics
/// Otherwise.
pub fn assert_revert_pending_if_started(cluster: &TestCluster, what: &str) {
    let held: Vec<String> =
        cluster.state().map_or_default(|state| state.held.into_keys().collect());
    let operator =
        cluster.sim.store().get(&NETWORKS_OPERATOR, None, "cluster").expect("it is there");
    let asked = !operator["spec"]["migration"].is_null();
    if cluster.ending() == RunOutcome::Completed {
        assert_eq!(held, Vec::<String>::new(), "{what}: done, and still owed");
    } else if asked {
        assert!(
            held.iter().any(|key| key == "network-migration"),
            "{what}: asked for, not done, and not owed: {held:?}"
        );
    }
    let paused = cluster.sim.store().list(&MACHINEHEALTHCHECKS).into_iter();
    let paused = paused
        .filter(|check| check["metadata"]["annotations"].get("cluster.x-k8s.io/paused").is_some())
        .count();
    let on_record = held.iter().filter(|key| key.starts_with("machine-health-check/")).count();
    assert_eq!(paused, on_record, "{what}: health checks paused, and on record: {held:?}");
}
