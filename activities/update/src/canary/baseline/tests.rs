use serde_json::{Value, json};
use windlass_cluster::testing::fixtures::at;

use super::*;

const DESIRED: &str = "machineconfiguration.openshift.io/desiredConfig";

/// Edits a node and its list of pods: `gpu/driver`, and `gpu/broken`, which is never ready.
type Edit = fn(&mut Value, &mut Vec<Value>);

fn pod(set: &str, ready: &str, restarts: [u32; 2]) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "name": set, "uid": "u"});
    json!({
        "metadata": {"namespace": "gpu", "name": set, "ownerReferences": [owner]},
        "status": {
            "conditions": [{"type": "Ready", "status": ready}],
            "containerStatuses": [
                {"name": "a", "restartCount": restarts[0]},
                {"name": "b", "restartCount": restarts[1]},
            ],
        },
    })
}

fn sample(edit: Edit) -> NodeSample {
    let mut node = json!({
        "metadata": {
            "name": "w",
            "annotations": {"machineconfiguration.openshift.io/currentConfig": "r1", DESIRED: "r1"},
        },
        "status": {
            "nodeInfo": {"bootID": "b1"},
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": time(-5)}],
            "allocatable": {
                "nvidia.com/gpu": "4",
                "hugepages-1Gi": "8Gi",
                "management.workload.openshift.io/cores": "64k",
            },
        },
    });
    let mut pods = vec![pod("driver", "True", [9, 1]), pod("broken", "False", [0, 0])];
    edit(&mut node, &mut pods);
    let pods = serde_json::from_value(pods.into()).unwrap();
    NodeSample::new(serde_json::from_value(node).unwrap(), pods, at(0))
}

fn time(minute: i64) -> Value {
    at(minute).to_string().into()
}

fn set_ready_since(pod: &mut Value, minute: i64) {
    pod["status"]["conditions"][0]["lastTransitionTime"] = time(minute);
}

fn said(reasons: &[Reason]) -> String {
    let lines: Vec<String> = reasons.iter().map(ToString::to_string).collect();
    lines.join("; ")
}

#[test]
fn only_what_worked_before_and_is_still_wanted_can_be_lost() {
    let table: &[(&str, Edit, &str)] = &[
        ("calm", |_, _| {}, ""),
        ("restarts of the reboot", |_, pods| pods[0] = pod("driver", "True", [14, 6]), ""),
        ("deleted", |_, pods| drop(pods.remove(0)), ""),
        (
            "being deleted",
            |_, pods| {
                pods[0] = pod("driver", "False", [9, 1]);
                pods[0]["metadata"]["deletionTimestamp"] = time(0);
            },
            "",
        ),
        ("renamed", |_, pods| pods[0] = pod("driver-2", "True", [0, 0]), ""),
        ("a surge", |_, pods| pods.push(pod("driver", "False", [0, 0])), ""),
        ("a new set", |_, pods| pods.push(pod("other", "False", [0, 0])), ""),
        (
            "hugepages and cores",
            |node, _| node["status"]["allocatable"] = json!({"nvidia.com/gpu": "4"}),
            "",
        ),
        (
            "fewer devices",
            |node, _| node["status"]["allocatable"]["nvidia.com/gpu"] = json!("3"),
            "node w offers 3 of its 4 nvidia.com/gpu",
        ),
        (
            "no devices",
            |node, _| node["status"]["allocatable"] = json!({}),
            "node w offers 0 of its 4 nvidia.com/gpu",
        ),
        (
            "broken",
            |_, pods| {
                pods[0] = pod("driver", "False", [9, 1]);
                pods[0]["status"]["containerStatuses"][0]["state"] =
                    json!({"waiting": {"reason": "CreateContainerError", "message": "no hook"}});
            },
            "pod gpu/driver on node w is in CreateContainerError: no hook",
        ),
        (
            "renamed and broken",
            |_, pods| pods[0] = pod("driver-2", "False", [0, 0]),
            "pod gpu/driver-2 on node w is not ready",
        ),
    ];
    let before = sample(|_, _| {}).baseline(None);
    // The same holds if the driver's pod comes only in the soak.
    let between = sample(|_, pods| drop(pods.remove(0))).baseline(Some(&before));
    for (case, edit, expected) in table {
        for baseline in [&before, &between] {
            assert_eq!(said(&sample(*edit).losses(baseline)), *expected, "{case}");
        }
    }
}

#[test]
fn trouble_in_the_soak_counts_though_it_is_over() {
    let table: &[(&str, Edit, &str)] = &[
        ("calm", |_, _| {}, ""),
        ("two restarts each", |_, pods| pods[0] = pod("driver", "True", [11, 3]), ""),
        ("it never worked", |_, pods| pods[1] = pod("broken", "False", [7, 7]), ""),
        (
            "another change",
            |node, _| {
                node["status"]["nodeInfo"]["bootID"] = json!("b2");
                node["metadata"]["annotations"][DESIRED] = json!("r2");
            },
            "",
        ),
        (
            "a reboot",
            |node, _| node["status"]["nodeInfo"]["bootID"] = json!("b2"),
            "node w has rebooted again",
        ),
        (
            "a flap",
            |node, _| node["status"]["conditions"][0]["lastTransitionTime"] = time(9),
            "node w has not stayed ready (since 2026-03-01 12:09:00Z)",
        ),
        ("a pod stays ready", |_, pods| set_ready_since(&mut pods[0], -2), ""),
        (
            "a pod flaps",
            |_, pods| set_ready_since(&mut pods[0], 9),
            "pod gpu/driver on node w has not stayed ready (since 2026-03-01 12:09:00Z)",
        ),
        (
            "ready again after one restart",
            |_, pods| {
                pods[0] = pod("driver", "True", [10, 1]);
                set_ready_since(&mut pods[0], 9);
            },
            "",
        ),
        (
            "a new pod",
            |_, pods| {
                pods[0] = pod("driver", "True", [0, 0]);
                pods[0]["metadata"]["creationTimestamp"] = time(8);
                set_ready_since(&mut pods[0], 9);
            },
            "",
        ),
        (
            "crashes",
            |_, pods| pods[0] = pod("driver", "True", [9, 4]),
            "pod gpu/driver on node w has restarted container b 3 times",
        ),
        (
            "crashes of a new pod",
            |_, pods| {
                pods[0] = pod("driver", "True", [3, 0]);
                pods[0]["metadata"]["creationTimestamp"] = time(9);
            },
            "pod gpu/driver on node w has restarted container a 3 times",
        ),
    ];
    let start = sample(|_, pods| set_ready_since(&mut pods[0], -2)).baseline(None);
    for (case, edit, expected) in table {
        assert_eq!(said(&sample(*edit).incidents(&start)), *expected, "{case}");
    }
}
