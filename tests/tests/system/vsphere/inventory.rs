//! Finding templates and machines, and reporting those that were not found.

use serde_json::{Value, json};
use windlass_sim::Scenario;
use windlass_sim::store::resources::{MACHINESETS, NODES};
use windlass_sim::vsphere::TEMPLATE;
use windlass_tests::TestCluster;
use windlass_workflows::VSPHERE_HARDWARE;

use super::{called, input, leave_old, only, report, shape, start, vcenter};

fn name_template(cluster: &TestCluster, template: &str) {
    let store = cluster.sim.store();
    for set in store.list(&MACHINESETS) {
        let [namespace, name] = ["namespace", "name"].map(|key| set["metadata"][key].as_str());
        let edit = |set: &mut Value| {
            set["spec"]["template"]["spec"]["providerSpec"]["value"]["template"] = json!(template);
        };
        let edited = store.modify(&MACHINESETS, namespace, name.expect("a name"), edit);
        edited.expect("it exists");
    }
}

/// The control plane names the template, and the workers have a relative path.
///
/// upstream: vsphere-template-names
#[tokio::test(start_paused = true)]
async fn templates_are_found_in_a_datacenter_inside_a_folder() {
    let mut shape = shape();
    shape.add_ons.vsphere.as_mut().unwrap().datacenter_folder = Some("north".to_owned());
    let cluster = TestCluster::new(VSPHERE_HARDWARE, shape, Scenario::calm());
    leave_old(&cluster, &[TEMPLATE]);
    let name = vcenter(&cluster).vm(TEMPLATE).unwrap().name;
    let (folder, _) = name.split_once("-rhcos").unwrap();
    name_template(&cluster, &format!("{folder}/{name}"));
    start(&cluster, &input()).await;
    assert_eq!(report(&cluster)["follow_up"], Value::Null);
    assert_eq!(called(&cluster, "UpgradeVM_Task"), [TEMPLATE]);
}

#[tokio::test(start_paused = true)]
async fn the_result_names_what_was_not_found() {
    let cluster = only(&[]);
    name_template(&cluster, "retired");
    let detach = |node: &mut Value| node["spec"]["providerID"] = json!("");
    cluster.sim.store().modify(&NODES, None, "worker-1", detach).unwrap();
    let mut input = input();
    input["terms"]["accepted_checks"] =
        json!([{"check": "vsphere-nodes", "reason": "bare metal", "by": "ana"}]);
    start(&cluster, &input).await;
    let report = report(&cluster);
    assert_eq!(report["summary"], "nothing was upgraded");
    let rest = report["follow_up"].to_string();
    assert!(rest.contains("retired") && rest.contains("worker-1"), "{rest}");
}
