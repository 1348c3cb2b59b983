//! A rehearsal from a snapshot that was taken between two nights of an update.

use serde_json::{Value, json};
use windlass_sim::graph::Release;
use windlass_sim::snapshot::{KINDS, SnapshotFile};
use windlass_sim::store::resources;
use windlass_sim::{ClusterShape, Scenario, Sim, SimClock};

use crate::support::CliHarness;

const OLD: &str = "4.16.21";
const OLD_CONFIG: &str = "rendered-worker-old";

/// Makes an object look as if a run had updated all but `worker-1`, on a real cluster.
fn set_back(object: &mut Value) {
    let name = object["metadata"]["name"].clone();
    match object["kind"].as_str().unwrap() {
        "ClusterVersion" => {
            let image = format!("registry.example.com/release@sha256:{}", "7e".repeat(32));
            let status = &mut object["status"];
            let mut before = status["history"][0].clone();
            before["version"] = json!(OLD);
            status["history"] = json!([status["history"][0], before]);
            status["history"][0]["image"] = json!(image);
            status["desired"]["image"] = json!(image);
        }
        "MachineConfigPool" if name == "worker" => {
            object["spec"]["paused"] = json!(true);
            object["status"]["configuration"]["name"] = json!(OLD_CONFIG);
            object["metadata"]["managedFields"] = json!([{
                "manager": "windlass",
                "operation": "Update",
                "time": "2026-03-01T22:00:00Z",
                "fieldsV1": { "f:spec": { "f:paused": {} } },
            }]);
        }
        "Node" if name == "worker-1" => {
            object["status"]["nodeInfo"]["kubeletVersion"] =
                json!(Release::unlisted(OLD).kubelet());
            for key in ["currentConfig", "desiredConfig"] {
                let key = format!("machineconfiguration.openshift.io/{key}");
                object["metadata"]["annotations"][key] = json!(OLD_CONFIG);
            }
        }
        "MachineHealthCheck" if name == "worker-health" => {
            object["metadata"]["annotations"]["cluster.x-k8s.io/paused"] =
                json!("windlass/0a1b2c3d");
        }
        _ => {}
    }
}

fn snapshot(version: &str) -> SnapshotFile {
    let shape = ClusterShape::default().with_version(version);
    let shape = shape.with_pools("worker=2,infra=1").unwrap();
    let now = "2026-03-02T06:00:00Z".parse().unwrap();
    let sim = Sim::start(shape, Scenario::calm(), SimClock::new(now, 1.0)).unwrap();
    let mut snapshot = SnapshotFile::new("test", now);
    for kept in KINDS {
        let (group, version) = kept.api_version.split_once('/').unwrap_or(("", "v1"));
        let served = resources::find(group, version, kept.plural).unwrap();
        for object in sim.store().list(served) {
            let mut object = (*object).clone();
            set_back(&mut object);
            snapshot.objects.extend(kept.trim(&object));
        }
    }
    snapshot
}

#[tokio::test(start_paused = true)]
async fn only_the_waiting_nodes_reboot_and_the_earlier_pauses_end() {
    for (workflow, version) in [("eus-update", "4.18.5"), ("cluster-update", "4.16.25")] {
        let cli = CliHarness::new();
        let file = cli.path("cluster.json").display().to_string();
        std::fs::write(&file, json!(snapshot(version)).to_string()).unwrap();
        let output =
            cli.windlass(&["rehearse", workflow, "--to", version, "--from", &file, "-o", "json"]);
        assert_eq!(output.code, 0, "{}", output.transcript());
        let report: Value = serde_json::from_str(&output.out).unwrap();
        let mut reboots = report["reboots"].as_object().unwrap().clone();
        reboots.retain(|_, times| *times != 0);
        assert_eq!(json!(reboots), json!({ "worker-1": 1 }), "{workflow}");
    }
}
