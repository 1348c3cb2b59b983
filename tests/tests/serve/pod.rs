//! A pod whose own cluster is a simulated one.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use windlass_tests::served::{Served, poll};

const PLAN: [&str; 4] = ["plan", "cluster-update", "--to", "latest"];

/// Gives later commands the environment of a pod in the cluster of `host`.
fn run_in(served: &mut Served, host: &Served) {
    let text = std::fs::read_to_string(host.path("sim/kubeconfig")).unwrap();
    let login: Value = serde_saphyr::from_str(&text).unwrap();
    let field = |name: &str| login["clusters"][0]["cluster"][name].as_str().unwrap();
    let account = served.path("account");
    std::fs::create_dir_all(&account).unwrap();
    let authority = BASE64.decode(field("certificate-authority-data")).unwrap();
    std::fs::write(account.join("ca.crt"), authority).unwrap();
    std::fs::copy(host.path("sim/token"), account.join("token")).unwrap();
    served.env("WINDLASS_SERVICE_ACCOUNT", account);
    served.env("KUBERNETES_SERVICE_HOST", "127.0.0.1");
    let (_, port) = field("server").rsplit_once(':').unwrap();
    served.env("KUBERNETES_SERVICE_PORT", port);
}

#[track_caller]
fn assert_refused(served: &Served, args: &[&str], why: &str) {
    let output = served.run(args);
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success(), "{args:?}: {printed}");
    assert!(printed.contains(why), "{args:?}: {printed}");
}

#[test]
fn a_pod_neither_plans_nor_drives_its_own_cluster_under_any_context() {
    const OWN: &str = "is the cluster that this pod runs in";
    let mut host = Served::new();
    host.simulate(1, &["--nodes", "3+2"]);
    let mut served = Served::new();
    served.env("KUBECONFIG", host.path("sim/kubeconfig"));
    served.serve(&[]);
    let run = served.start_gated_on(&["--context", "sim"]);
    assert!(served.terminate().success());
    let writes = host.audit(0).len();

    run_in(&mut served, &host);
    for context in ["sim", "in-cluster"] {
        assert_refused(&served, &[&["--context", context], &PLAN[..]].concat(), OWN);
    }
    assert_refused(&served, &["resume", &run.to_string()], OWN);
    served.restart();
    poll("the obstacle", || {
        let explained = served.get(&format!("/api/v1/runs/{run}/explain")).body;
        explained.contains(OWN).then_some(())
    });
    assert_eq!(host.audit(0)[writes..], [] as [Value; 0]);

    std::fs::write(served.path("account/token"), "not-valid").unwrap();
    assert_refused(&served, &PLAN, "can't tell which cluster it runs in");
}

#[test]
fn a_pod_in_a_hosted_cluster_refuses_its_management_cluster() {
    let frozen = |objects: &[Value]| {
        let mut served = Served::new();
        let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
        std::fs::write(served.path("objects.json"), list.to_string()).unwrap();
        served.simulate(1, &["--frozen", "--from", "objects.json"]);
        served
    };
    let version = |id: &str| {
        json!({
            "apiVersion": "config.openshift.io/v1",
            "kind": "ClusterVersion",
            "metadata": {"name": "version"},
            "spec": {"clusterID": id},
        })
    };
    let hosted = json!({
        "apiVersion": "hypershift.openshift.io/v1beta1",
        "kind": "HostedCluster",
        "metadata": {"namespace": "clusters", "name": "web"},
        "spec": {"clusterID": "guest"},
    });
    let guest = frozen(&[version("guest")]);
    let mut management = frozen(&[version("management"), hosted]);
    run_in(&mut management, &guest);
    let restart = ["plan", "hosted-restart", "--cluster", "web"];
    assert_refused(&management, &restart, "cluster management hosts the cluster");
}
