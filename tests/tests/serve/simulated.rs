//! `windlass sim --clusters N`

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;
use windlass_tests::served::{Served, poll, try_seldom};

const UPDATE: [&str; 3] = ["eus-update", "--to", "4.18"];

fn cluster_id(served: &Served, context: &str) -> String {
    let args = [&["--context", context, "-o", "json", "plan"], &UPDATE[..]].concat();
    let plan: Value = try_seldom("a plan without blockers", || {
        let output = served.run(&args);
        if !output.status.success() {
            return Err(String::from_utf8_lossy(&output.stderr).into_owned());
        }
        serde_json::from_slice(&output.stdout).map_err(|e| e.to_string())
    });
    plan["cluster"].as_str().expect("it is named").to_owned()
}

#[test]
fn each_context_is_a_cluster_with_its_own_id_and_audit_log() {
    let mut served = Served::new();
    // With a seed, the ids are not random.
    served.simulate(3, &["--seed", "7", "--nodes", "3+2"]);
    let contexts = served.contexts();
    let ids: BTreeSet<String> = contexts.iter().map(|c| cluster_id(&served, c)).collect();
    assert_eq!(ids.len(), 3, "{ids:?}");
    let kubeconfig = std::fs::metadata(served.path("sim/kubeconfig")).expect("it exists");
    assert_eq!(kubeconfig.permissions().mode() & 0o777, 0o600);

    served.serve(&[]);
    served.start_gated(1);
    poll("the request for the update", || {
        let mut writes = served.audit(1).into_iter();
        writes.find(|write| write["body"].to_string().contains("desiredUpdate"))
    });
    let written = [0, 1, 2].map(|cluster| !served.audit(cluster).is_empty());
    assert_eq!(written, [false, true, false]);
}

#[test]
fn options_for_one_cluster_are_refused_before_anything_is_written() {
    let served = Served::new();
    for (options, complaint) in [
        ("--clusters 0", "1..=100"),
        ("--clusters 101", "1..=100"),
        ("--clusters 2 --frozen", "--frozen serves one cluster"),
        ("--clusters 2 --from file", "--from serves one cluster"),
        ("--clusters 2 --kube-ovn --raft real", "--raft real serves one"),
        ("--clusters 2 --port 65535", "use a lower port"),
        ("--clusters 2 --nodes many", "many"),
    ] {
        let args: Vec<&str> = std::iter::once("sim").chain(options.split(' ')).collect();
        let output = served.run(&args);
        let printed = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{options}: {printed}");
        assert!(printed.contains(complaint), "{options}: {printed}");
        assert!(!served.path("windlass-sim").exists(), "{options}");
    }
}
