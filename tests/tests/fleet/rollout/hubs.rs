use std::path::Path;

use serde_json::{Value, json};
use windlass_cluster::views::Namespace;
use windlass_cluster::{Cluster, Connection, HubInventory, HubLogin, PlainHttp, Settings};
use windlass_runner::rollout::{ClusterSource, Labels, SourceKind};
use windlass_runner::{ClusterAccess, ClusterEndpoint, Runner};
use windlass_tests::served::Served;

use super::mock_hub::{ACM, CAPI, HIVE, MockHub};
use super::support::{UPDATE, await_completed, plan_with, simulated, waves_of, write};

fn login(served: &Served, dir: &str) -> Value {
    let text = std::fs::read_to_string(served.path(dir).join("kubeconfig")).unwrap();
    serde_saphyr::from_str(&text).unwrap()
}

fn token(login: &Value) -> &str {
    login["users"][0]["user"]["token"].as_str().unwrap()
}

fn managed(hub: &MockHub, name: &str, login: &Value, available: &str) {
    let cluster = &login["clusters"][0]["cluster"];
    let config =
        json!({"url": cluster["server"], "caBundle": cluster["certificate-authority-data"]});
    let object = json!({
        "metadata": {"name": name, "labels": {"site": name}},
        "spec": {"hubAcceptsClient": true, "managedClusterClientConfigs": [config]},
        "status": {"conditions": [{"type": "ManagedClusterConditionAvailable", "status": available}]},
    });
    hub.put(ACM, "managedclusters", object);
    hub.secret(name, "windlass", "token", token(login));
}

fn deployed(hub: &MockHub, name: &str, login: &Value, power: &str) {
    let secret = format!("{name}-0-x7k2p-admin-kubeconfig");
    let object = json!({
        "metadata": {"namespace": "sites", "name": name},
        "spec": {
            "installed": true,
            "powerState": power,
            "clusterMetadata": {"adminKubeconfigSecretRef": {"name": secret}},
        },
    });
    hub.put(HIVE, "clusterdeployments", object);
    hub.secret("sites", &secret, "kubeconfig", &login.to_string());
}

fn provisioned(hub: &MockHub, name: &str, kubeconfig: &str) {
    let metadata = json!({"namespace": "sites", "name": name});
    hub.put(CAPI, "clusters", json!({"metadata": metadata, "status": {"phase": "Provisioned"}}));
    hub.secret("sites", &format!("{name}-kubeconfig"), "value", kubeconfig);
}

const SOURCES: &str = "\
clusters:
- {acm: hub, kubeconfig: hub.yaml, serviceAccount: windlass, selector: site!=attic}
- {hive: hub, kubeconfig: hub.yaml}
- {clusterApi: hub, kubeconfig: hub.yaml}
";

#[test]
fn clusters_come_from_hubs_and_the_hub_itself_goes_last() {
    let served = simulated(3);
    let [first, second, third] = [1, 2, 3].map(|n| login(&served, &format!("sim/sim-{n}")));
    write(&served, "fleet.yaml", &format!("{UPDATE}clusters: {{contexts: sim-*}}"));
    let direct = plan_with(&served, 0);
    let hub = MockHub::start(direct["waves"][0]["clusters"][0]["id"].as_str().unwrap());
    managed(&hub, "anchor", &first, "True");
    managed(&hub, "attic", &first, "True");
    managed(&hub, "buoy", &first, "Unknown");
    deployed(&hub, "cove", &second, "Running");
    deployed(&hub, "dock", &second, "Hibernating");
    provisioned(&hub, "estuary", &third.to_string());
    provisioned(&hub, "fjord", &format!("users: {}: [", token(&third)));
    let mut local = third.clone();
    local["users"][0]["user"] = json!({"tokenFile": served.path("sim/sim-3/token")});
    provisioned(&hub, "gulf", &local.to_string());
    write(&served, "hub.yaml", &hub.kubeconfig(&first));
    write(&served, "fleet.yaml", &format!("{UPDATE}{SOURCES}"));

    let plan = plan_with(&served, 4);
    assert_eq!(waves_of(&plan), "rest: cove estuary; hub: anchor");
    let expected = [
        ("buoy", "not available"),
        ("dock", "hibernating"),
        ("fjord", "no usable login for Cluster sites/fjord"),
        // A hub's kubeconfig can't use this machine's files.
        ("gulf", "has ended"),
    ];
    for (blocked, (name, why)) in plan["blocked"].as_array().unwrap().iter().zip(expected) {
        assert_eq!(blocked["name"], name);
        assert!(blocked["blockers"].to_string().contains(why), "{blocked}");
    }
    assert!(!plan.to_string().contains(token(&third)));
}

fn contains(dir: &Path, secret: &str) -> bool {
    std::fs::read_dir(dir).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        match std::fs::read(&path) {
            Ok(bytes) => String::from_utf8_lossy(&bytes).contains(secret),
            Err(_) => path.is_dir() && contains(&path, secret),
        }
    })
}

#[test]
fn a_server_finds_a_cluster_through_its_hub_and_stores_no_login() {
    let mut served = simulated(1);
    let login = login(&served, "sim");
    let hub = MockHub::start("the-hub");
    deployed(&hub, "cove", &login, "Running");
    write(&served, "hub.yaml", &hub.kubeconfig(&login));
    served.env("KUBECONFIG", served.path("hub.yaml"));
    write(&served, "fleet.yaml", &format!("{UPDATE}clusters: {{hive: hub}}"));
    plan_with(&served, 0);
    served.serve(&[]);
    served.succeed(&["start", "fleet", "--file", "fleet.yaml", "--yes", "--detach"]);
    await_completed(&served, 1);
    assert!(contains(&served.journal(), "cove"));
    assert!(!contains(&served.journal(), token(&login)));
    assert!(!served.log().contains(token(&login)));
}

#[test]
fn a_cluster_is_reached_where_hive_reaches_it() {
    let served = simulated(1);
    let direct = login(&served, "sim");
    let url = direct["clusters"][0]["cluster"]["server"].as_str().unwrap();
    let port = url.rsplit(':').next().unwrap();
    let hub = MockHub::start("the-hub");
    write(&served, "hub.yaml", &hub.kubeconfig(&direct));
    let sources = "clusters: {hive: hub, kubeconfig: hub.yaml}";
    write(&served, "fleet.yaml", &format!("{UPDATE}{sources}"));
    let deploy = |login: &Value, overrides: Value, active: &str| {
        let object = json!({
            "metadata": {"namespace": "sites", "name": "cove"},
            "spec": {
                "installed": true,
                "clusterMetadata": {"adminKubeconfigSecretRef": {"name": "admin"}},
                "controlPlaneConfig": overrides,
            },
            "status": {"conditions": [{"type": "ActiveAPIURLOverride", "status": active}]},
        });
        hub.put(HIVE, "clusterdeployments", object);
        hub.secret("sites", "admin", "kubeconfig", &login.to_string());
    };
    let mut outdated = direct.clone();
    outdated["clusters"][0]["cluster"]["server"] = "https://".into();

    deploy(&direct, json!({"apiURLOverride": "https://"}), "False");
    plan_with(&served, 0);
    let url = format!("localhost:{port}");
    let both = json!({"apiURLOverride": url, "apiServerIPOverride": "127.0.0.1"});
    deploy(&outdated, both, "True");
    plan_with(&served, 0);

    // The address is dialled, and the certificate must still name the host.
    let url = format!("cove.invalid:{port}");
    let both = json!({"apiURLOverride": url, "apiServerIPOverride": "127.0.0.1"});
    deploy(&outdated, both, "True");
    let blocked = plan_with(&served, 1)["blocked"].to_string();
    assert!(blocked.contains("certificate"), "{blocked}");
}

#[tokio::test]
async fn a_rotated_token_is_read_from_the_hub_again() {
    let served = simulated(1);
    let login = login(&served, "sim");
    let hub = MockHub::start("the-hub");
    managed(&hub, "anchor", &login, "True");
    write(&served, "hub.yaml", &hub.kubeconfig(&login));
    let rotate = |token: &str| {
        write(&served, "sim/token", token);
        hub.secret("anchor", "windlass", "token", token);
    };
    rotate("first");
    let connection =
        Connection { kubeconfig: Some(served.path("hub.yaml")), context: Some("hub".to_owned()) };
    let reference = HubLogin {
        inventory: HubInventory::Acm { account: "windlass".to_owned() },
        namespace: "anchor".to_owned(),
        name: "anchor".to_owned(),
    };
    let cluster = Cluster::connect_through(&connection, &reference, Settings::default());
    let cluster = cluster.await.unwrap();
    rotate("second");
    let read = || cluster.get::<Namespace>(None, "kube-system");
    assert!(read().await.unwrap_err().is_unauthorized());
    assert!(read().await.unwrap().is_some());

    // A probe command gets neither that login nor the hub's.
    let for_probes = cluster.program_kubeconfig();
    let first: Value = serde_json::from_str(&for_probes.first).unwrap();
    assert_eq!(first["current-context"], "anchor");
    assert_eq!(first["contexts"][0]["name"], "anchor");
    assert!(first["users"].is_null() && first["contexts"][0]["context"]["user"].is_null());
}

#[tokio::test]
async fn a_hub_that_lists_itself_is_reached_by_its_own_context() {
    let served = Served::new();
    let hub = MockHub::start("the-hub");
    let claims = json!([{"name": "id.openshift.io", "value": "the-hub"}]);
    let itself =
        json!({"metadata": {"name": "local-cluster"}, "status": {"clusterClaims": claims}});
    hub.put(ACM, "managedclusters", itself);
    write(&served, "hub.yaml", &hub.kubeconfig(&Value::Null));
    let connection =
        Connection { kubeconfig: Some(served.path("hub.yaml")), context: Some("hub".to_owned()) };
    let source = |inventory| ClusterSource {
        kind: SourceKind::Hub {
            hub: connection.clone(),
            inventory,
            namespace: None,
            selector: None,
        },
        labels: Labels::new(),
        prefix: "eu-".to_owned(),
    };
    let access = |endpoint| ClusterAccess {
        endpoint,
        settings: Settings::default(),
        plain_http: PlainHttp::default(),
    };
    let runner = Runner::new(None, |_| {});
    let account = "windlass".to_owned();
    let acm = source(HubInventory::Acm { account });
    let found = runner.discover(&acm, &access).await.unwrap().clusters;
    assert_eq!(found[0].name, "eu-local-cluster");
    assert!(matches!(&found[0].endpoint, ClusterEndpoint::Kubeconfig(own) if *own == connection));
    let unserved = runner.discover(&source(HubInventory::Hive), &access).await;
    assert!(unserved.is_err_and(|failure| failure.message.contains("does not serve")));
}
