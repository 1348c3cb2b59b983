//! People switch the network themselves, while a migration waits for that approval.

use serde_json::{Value, json};
use tokio::time::sleep;
use windlass_engine::Json;
use windlass_history::report::unfinished::Alarm;
use windlass_runner::{GatePolicy, StartOptions, WorkflowInput};
use windlass_tests::migration::{CONFIG, to_ovn};

use super::estate::{Estate, MINUTE};

#[tokio::test(start_paused = true)]
async fn an_alarm_names_the_outage_that_people_have_begun() {
    let proof = to_ovn().quick_on("worker=1").until_gate("switch-network");
    let estate = Estate::shaped(1, &proof.shape);
    let input = WorkflowInput::read(proof.workflow, &Json::of(&proof.input).unwrap()).unwrap();
    let starter = estate.runner.starter(&estate.access(0)).await.unwrap();
    let prepared = starter.planner().plan(input, true).await.unwrap();
    let options = StartOptions { approvals: proof.approvals, ..StartOptions::default() };
    let (run, driver) = starter.start(&prepared, options).await.unwrap();
    let session = driver.into_session().unwrap();
    let worker = session.drive(GatePolicy::Stop).unwrap();
    worker.finish().await.unwrap();
    let alarms = async || {
        let model = estate.runner.model(run).await.unwrap().model;
        let alarms = Alarm::of(&model, model.view.state.last_at);
        alarms.iter().map(|it| it.what).collect::<Vec<_>>()
    };
    assert_eq!(alarms().await, [""; 0]);

    let switch = json!({"spec": {"networkType": "OVNKubernetes"}});
    let request = http::Request::patch(CONFIG)
        .header("content-type", "application/merge-patch+json")
        .body(switch.to_string().into_bytes());
    let client = kube::Client::new(estate.sims[0].service(), "default");
    client.request::<Value>(request.unwrap()).await.unwrap();
    sleep(20 * MINUTE).await;
    assert_eq!(alarms().await, ["network-outage"]);
}
