//! Kubernetes rollouts of Kube-OVN workloads, and the vendor's steps for changing ovn-central
//! members.

use serde_json::{Value, json};
use windlass_sim::Sim;
use windlass_sim::ovn_central::{Database, Health, InstallerShape, KubeOvnShape, MemberSelection};
use windlass_sim::store::resources::{DAEMONSETS, DEPLOYMENTS, NODES as NODE, PODS, REPLICASETS};

use crate::ovn_central::support::{
    NODES, central, get, id_of, kick, plain, servers, settle, start, status, until,
};

const SYSTEM: Option<&str> = Some("kube-system");

fn deployment(sim: &Sim, name: &str) -> Value {
    get(sim, &DEPLOYMENTS, Some(central(sim).namespace()), name)
}

/// Same criteria as `kubectl rollout status`.
fn rolled_out(d: &Value) -> bool {
    let count = |field: &str| d["status"][field].as_u64().unwrap_or(0);
    let wanted = d["spec"]["replicas"].as_u64().expect("replicas");
    d["status"]["observedGeneration"] == d["metadata"]["generation"]
        && count("updatedReplicas") == wanted
        && count("replicas") == wanted
        && count("availableReplicas") == wanted
}

/// Node and readiness of the non-terminating pods with this label.
fn pods(sim: &Sim, app: &str) -> Vec<(String, bool)> {
    let mut pods: Vec<(String, bool)> = sim
        .store()
        .list(&PODS)
        .iter()
        .filter(|p| {
            p["metadata"]["labels"]["app"] == app && !p["metadata"]["deletionTimestamp"].is_string()
        })
        .map(|p| {
            let conditions = p["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let ready = conditions.iter().any(|c| c["type"] == "Ready" && c["status"] == "True");
            (p["spec"]["nodeName"].as_str().unwrap_or_default().to_owned(), ready)
        })
        .collect();
    pods.sort();
    pods
}

/// Sets the members of ovn-central: replicas and `NODE_IPS` at once.
pub fn set_members(sim: &Sim, addresses: &str) {
    let members = addresses.split(',').count();
    sim.store()
        .modify(&DEPLOYMENTS, Some(central(sim).namespace()), "ovn-central", |d| {
            d["spec"]["replicas"] = json!(members);
            let env = d
                .pointer_mut("/spec/template/spec/containers/0/env")
                .and_then(Value::as_array_mut)
                .expect("an environment");
            let entry = env.iter_mut().find(|entry| entry["name"] == "NODE_IPS").expect("NODE_IPS");
            entry["value"] = json!(addresses);
        })
        .expect("ovn-central");
}

pub fn set_role(sim: &Sim, node: &str, member: bool) {
    sim.store()
        .modify(&NODE, None, node, |n| {
            let labels = n["metadata"]["labels"].as_object_mut().expect("labels");
            if member {
                labels.insert("kube-ovn/role".into(), json!("master"))
            } else {
                labels.remove("kube-ovn/role")
            };
        })
        .expect("a node");
}

/// Peak number of missing ovn-central pods during its rollout.
pub async fn most_missing(sim: &Sim, least: usize) -> usize {
    let mut most = 0;
    until(sim, 900, "ovn-central is rolled out", async |sim| {
        most =
            most.max(least.saturating_sub(
                pods(sim, "ovn-central").iter().filter(|(_, ready)| *ready).count(),
            ));
        rolled_out(&deployment(sim, "ovn-central"))
    })
    .await;
    most
}

/// Catches: the old set is scaled down without checking availability.
#[tokio::test(start_paused = true)]
async fn ovn_central_restarts_one_pod_at_a_time() {
    let sim = plain();
    settle(&sim, 1).await;
    let before = deployment(&sim, "ovn-central")["metadata"]["generation"].clone();
    set_members(&sim, "172.18.0.3,172.18.0.5,172.18.0.4");
    assert_ne!(deployment(&sim, "ovn-central")["metadata"]["generation"], before);
    assert!(
        !rolled_out(&deployment(&sim, "ovn-central")),
        "right after the change, the old green is stale"
    );
    assert_eq!(most_missing(&sim, 3).await, 1);
    assert_eq!(pods(&sim, "ovn-central"), NODES.map(|node| (node.to_owned(), true)));
    let sets = sim.store().list(&REPLICASETS);
    let sets = sets.iter().filter(|s| s["metadata"]["ownerReferences"][0]["name"] == "ovn-central");
    let mut sizes: Vec<u64> =
        sets.map(|s| s["spec"]["replicas"].as_u64().expect("replicas")).collect();
    sizes.sort_unstable();
    assert_eq!(sizes, [0, 3], "the old set is kept, empty");
    for database in Database::BOTH {
        assert_eq!(servers(&status(&sim, NODES[1], database).await).len(), 3);
    }
}

/// The vendor's steps for replacing a member. Catches: pods are ready as soon as they run.
#[tokio::test(start_paused = true)]
async fn vendor_steps_replace_a_member() {
    let sim = start("4+0", KubeOvnShape { members: Some(3), ..KubeOvnShape::default() });
    settle(&sim, 1).await;
    let gone = NODES[2];
    let new = "control-plane-3";
    let mut clusters = vec![];
    for database in Database::BOTH {
        let id = id_of(&sim, gone, database).await;
        kick(&sim, NODES[0], database, &id).await.expect("a kick");
        clusters.push(cluster(&status(&sim, NODES[0], database).await));
    }
    // Scaling down before the pod is unready may delete a healthy one.
    until(&sim, 120, "the kicked one is unready", async |sim| {
        pods(sim, "ovn-central").contains(&(gone.to_owned(), false))
    })
    .await;
    set_role(&sim, gone, false);
    set_members(&sim, "172.18.0.3,172.18.0.4");
    most_missing(&sim, 2).await;
    until(&sim, 60, "the other pod is gone", async |sim| pods(sim, "ovn-central").len() == 2).await;

    set_role(&sim, new, true);
    set_members(&sim, "172.18.0.3,172.18.0.4,172.18.0.6");
    most_missing(&sim, 3).await;
    let nodes: Vec<String> = pods(&sim, "ovn-central").into_iter().map(|(node, _)| node).collect();
    assert_eq!(nodes, [NODES[0], NODES[1], new]);
    for (database, cluster_before) in Database::BOTH.into_iter().zip(clusters) {
        for node in [NODES[0], NODES[1], new] {
            let status = status(&sim, node, database).await;
            assert_eq!(
                (cluster(&status), servers(&status).len()),
                (cluster_before.clone(), 3),
                "{status}"
            );
        }
    }
}

fn cluster(status: &str) -> String {
    status.lines().find_map(|line| line.strip_prefix("Cluster ID: ")).expect("a cluster").to_owned()
}

/// Catches: the start script does not check its own address.
#[tokio::test(start_paused = true)]
async fn an_address_that_is_not_listed_crashes_and_backs_off() {
    let sim = plain();
    settle(&sim, 1).await;
    set_members(&sim, "172.18.0.3,172.18.0.4,172.18.0.9");
    let crashed = |sim: &Sim| {
        let pods = sim.store().list(&PODS);
        pods.iter().find_map(|pod| {
            let container = &pod["status"]["containerStatuses"][0];
            let looping = container["state"]["waiting"]["reason"] == "CrashLoopBackOff"
                && container["restartCount"].as_u64() > Some(1);
            looping.then(|| {
                container["lastState"]["terminated"]["message"]
                    .as_str()
                    .unwrap_or_default()
                    .to_owned()
            })
        })
    };
    until(&sim, 600, "a pod crashes again and again", async |sim| crashed(sim).is_some()).await;
    assert_eq!(crashed(&sim).as_deref(), Some(""), "the cause is only in the log");
    let log = "ERROR! host ip 172.18.0.5 not in env NODE_IPS 172.18.0.3,172.18.0.4,172.18.0.9";
    assert_eq!(central(&sim).health(NODES[2]), Some(Health::Ended(log.into())));
    settle(&sim, 700).await;
    let output = deployment(&sim, "ovn-central")["status"]["conditions"].clone();
    let late = output
        .as_array()
        .expect("conditions")
        .iter()
        .any(|c| c["reason"] == "ProgressDeadlineExceeded");
    assert!(late, "{output}");
    assert_eq!(
        pods(&sim, "ovn-central").iter().filter(|(_, ready)| *ready).count(),
        2,
        "and no other pod is touched"
    );
}

fn set_clients(sim: &Sim, addresses: &str) {
    sim.store()
        .modify(&DAEMONSETS, SYSTEM, "ovs-ovn", |d| {
            let env = d
                .pointer_mut("/spec/template/spec/containers/0/env")
                .and_then(Value::as_array_mut)
                .expect("an environment");
            let entry =
                env.iter_mut().find(|entry| entry["name"] == "OVN_DB_IPS").expect("OVN_DB_IPS");
            entry["value"] = json!(addresses);
        })
        .expect("ovs-ovn");
}

/// Catches: the old pod is deleted before the new one is ready.
#[tokio::test(start_paused = true)]
async fn ovs_rolls_out_automatically_with_a_surge_pod() {
    let sim = plain();
    settle(&sim, 1).await;
    set_clients(&sim, "172.18.0.3");
    let mut least = usize::MAX;
    until(&sim, 900, "ovs-ovn is rolled out", async |sim| {
        let mut nodes: Vec<String> = pods(sim, "ovs")
            .into_iter()
            .filter(|(_, ready)| *ready)
            .map(|(node, _)| node)
            .collect();
        nodes.dedup();
        least = least.min(nodes.len());
        let set = get(sim, &DAEMONSETS, SYSTEM, "ovs-ovn");
        set["status"]["observedGeneration"] == set["metadata"]["generation"]
            && set["status"]["updatedNumberScheduled"] == 4
    })
    .await;
    assert_eq!(least, 4, "no node was ever without");
}

/// Catches: OnDelete is treated as RollingUpdate.
#[tokio::test(start_paused = true)]
async fn older_versions_update_ovs_pods_only_on_delete() {
    let sim = start("3+1", KubeOvnShape { version: "1.11.4".into(), ..KubeOvnShape::default() });
    settle(&sim, 1).await;
    set_clients(&sim, "172.18.0.3");
    settle(&sim, 600).await;
    let set = get(&sim, &DAEMONSETS, SYSTEM, "ovs-ovn");
    assert_eq!(set["status"]["observedGeneration"], set["metadata"]["generation"]);
    assert_eq!(set["status"]["updatedNumberScheduled"], 0);
    let old = sim
        .store()
        .list(&PODS)
        .iter()
        .find(|p| p["metadata"]["labels"]["app"] == "ovs")
        .cloned()
        .expect("a pod");
    let name = old["metadata"]["name"].as_str().expect("a name");
    sim.store()
        .delete(&PODS, SYSTEM, name, &windlass_sim::store::Preconditions::default())
        .expect("a pod to delete");
    until(&sim, 120, "its node has a new one", async |sim| {
        get(sim, &DAEMONSETS, SYSTEM, "ovs-ovn")["status"]["updatedNumberScheduled"] == 1
            && pods(sim, "ovs").iter().all(|(_, r)| *r)
    })
    .await;
}

/// Catches: a container outlives its pod.
#[tokio::test(start_paused = true)]
async fn a_killed_pod_is_replaced_on_its_node_and_catches_up() {
    let sim = plain();
    settle(&sim, 1).await;
    let before = central(&sim).pod(NODES[1]).expect("a pod");
    central(&sim).kill(NODES[1]);
    settle(&sim, 3).await;
    let leader = status(&sim, NODES[0], Database::Northbound).await;
    assert!(leader.contains("(->"), "its connection is lost: {leader}");
    until(&sim, 120, "another pod is ready", async |sim| {
        central(sim).health(NODES[1]) == Some(Health::Ready)
    })
    .await;
    assert_ne!(central(&sim).pod(NODES[1]), Some(before));
    assert_eq!(servers(&status(&sim, NODES[1], Database::Northbound).await).len(), 3);
}

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

fn change_template(sim: &Sim, name: &str, change: impl FnOnce(&mut Value)) {
    let namespace = Some(central(sim).namespace());
    sim.store()
        .modify(&DEPLOYMENTS, namespace, name, |d| {
            change(&mut d["spec"]["template"]["spec"]);
        })
        .expect("a deployment");
}

/// Catches: the scheduler ignores node affinity; the namespace or the directory is fixed.
#[tokio::test(start_paused = true)]
async fn each_installers_selection_keeps_pods_on_the_members() {
    for (installer, version, selection, expected) in [
        (InstallerShape::Script, "1.16.2", None, (true, false)),
        (InstallerShape::Chart, "1.13.2", None, (true, false)),
        (InstallerShape::Chart, "1.16.2", None, (false, true)),
        (InstallerShape::ChartV2, "1.16.2", Some(MemberSelection::Both), (true, true)),
    ] {
        let version = version.into();
        let label = "example.com/ovn=db".into();
        let namespace = "kube-ovn".into();
        let sim = start(
            "3+2",
            KubeOvnShape {
                version,
                installer,
                selection,
                label,
                namespace,
                ..KubeOvnShape::talos()
            },
        );
        for name in ["ovn-central", "kube-ovn-monitor"] {
            let spec = &deployment(&sim, name)["spec"];
            assert_eq!(
                spec["selector"]["matchLabels"]["app"].is_null(),
                installer == InstallerShape::ChartV2
            );
            let pod = &spec["template"]["spec"];
            assert_eq!(
                (
                    pod["nodeSelector"]["example.com/ovn"] == "db",
                    pod["affinity"]["nodeAffinity"].is_object()
                ),
                expected
            );
        }
        set_members(&sim, "172.18.0.3,172.18.0.5,172.18.0.4");
        assert_eq!(most_missing(&sim, 3).await, 1);
        assert_eq!(central(&sim).violations().await, Vec::<String>::new());
    }
}

#[tokio::test(start_paused = true)]
async fn required_affinity_has_all_operators_and_fields() {
    let sim = plain();
    for (node, rack) in [(NODES[0], "9"), (NODES[1], "10")] {
        sim.store()
            .modify(&NODE, None, node, |n| {
                n["metadata"]["labels"]["rack"] = json!(rack);
            })
            .expect("a node");
    }
    let rack = |op: &str, values: &[&str]| {
        json!({
            "matchExpressions": [{ "key": "rack", "operator": op, "values": values }],
        })
    };
    let name = |op: &str, values: &[&str]| {
        json!({
            "matchFields": [{ "key": "metadata.name", "operator": op, "values": values }],
        })
    };
    let mut both = rack("Exists", &[]);
    both["matchFields"] = name("NotIn", &NODES[..1])["matchFields"].clone();
    for (terms, expected) in [
        (vec![rack("In", &["9"])], 0..1),
        (vec![rack("NotIn", &["9"])], 1..3),
        (vec![rack("Exists", &[])], 0..2),
        (vec![rack("DoesNotExist", &[])], 2..3),
        (vec![rack("Gt", &["9"])], 1..2),
        (vec![rack("Lt", &["10"])], 0..1),
        (vec![name("In", &NODES[2..]), rack("In", &["10"])], 1..3),
        (vec![both], 1..2),
        (vec![name("In", &NODES), rack("NotIn", &[]), json!({})], 0..0),
    ] {
        change_template(&sim, "ovn-central", |spec| {
            spec["affinity"]["nodeAffinity"][REQUIRED]["nodeSelectorTerms"] = json!(terms);
        });
        assert_eq!(Vec::from_iter(central(&sim).eligible_nodes()), NODES[expected], "{terms:?}");
    }
}

/// Catches: a pod returns to its member by luck; a cordon keeps it off a node.
#[tokio::test(start_paused = true)]
async fn an_eligible_non_member_node_gets_the_pod() {
    let label = "node-role.kubernetes.io/control-plane".into();
    let sim = start("4+1", KubeOvnShape { members: Some(3), label, ..KubeOvnShape::default() });
    let outsider = "control-plane-3";
    sim.store()
        .modify(&NODE, None, outsider, |n| {
            n["spec"]["unschedulable"] = json!(true);
        })
        .expect("a node");
    settle(&sim, 1).await;
    central(&sim).kill(NODES[1]);
    settle(&sim, 60).await;
    assert!(
        matches!(central(&sim).health(outsider), Some(Health::Ended(log)) if log.contains("not in env NODE_IPS"))
    );
    assert_eq!(central(&sim).pod(NODES[1]), None);
    let term = json!({
        "matchFields": [{ "key": "metadata.name", "operator": "NotIn", "values": [outsider] }],
    });
    change_template(&sim, "ovn-central", |spec| {
        spec["affinity"]["nodeAffinity"][REQUIRED]["nodeSelectorTerms"] = json!([term]);
    });
    most_missing(&sim, 3).await;
    assert_eq!(pods(&sim, "ovn-central"), NODES.map(|node| (node.to_owned(), true)));
}

#[tokio::test(start_paused = true)]
async fn the_monitor_stays_on_a_node_that_left() {
    let sim = start("3+1", KubeOvnShape { monitor_member: 2, ..KubeOvnShape::default() });
    assert!(!deployment(&sim, "kube-ovn-monitor").to_string().contains("OVN_DB_IPS"));
    let reports = async |words: &str| {
        central(&sim).violations().await.iter().any(|line| line.contains(words))
    };
    set_members(&sim, "172.18.0.3,172.18.0.4");
    assert!(reports("can still get a pod").await);
    set_role(&sim, NODES[2], false);
    settle(&sim, 120).await;
    assert!(!reports("can still get a pod").await);
    assert!(reports("kube-ovn-monitor runs on control-plane-2").await);
    change_template(&sim, "kube-ovn-monitor", |spec| {
        spec["hostPID"] = json!(true);
    });
    settle(&sim, 120).await;
    assert!(
        rolled_out(&deployment(&sim, "kube-ovn-monitor")) && !reports("kube-ovn-monitor").await
    );
}

#[tokio::test(start_paused = true)]
async fn the_install_script_confines_the_controller_to_the_members() {
    for (installer, version, completes) in [
        (InstallerShape::Script, "1.12.3", true),
        (InstallerShape::Script, "1.12.4", false),
        (InstallerShape::Chart, "1.13.2", true),
    ] {
        let sim = start(
            "3+1",
            KubeOvnShape { installer, version: version.into(), ..KubeOvnShape::default() },
        );
        set_role(&sim, NODES[2], false);
        change_template(&sim, "kube-ovn-controller", |spec| {
            spec["hostPID"] = json!(true);
        });
        settle(&sim, 120).await;
        assert_eq!(
            rolled_out(&deployment(&sim, "kube-ovn-controller")),
            completes,
            "{installer:?} {version}"
        );
    }
}
