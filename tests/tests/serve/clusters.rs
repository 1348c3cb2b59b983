//! `/clusters` and `/api/v1/clusters`.

use serde_json::{Value, json};
use windlass_activities::windows::Calendar;
use windlass_engine::{CommandId, Event, Json, LABELS_FIELD};
use windlass_tests::served::{Served, synthetic};

use crate::html::{assert_says, recorded, words};

pub(crate) fn update(cluster: &str, input: &Value) -> Event {
    Event::RunStarted {
        workflow: "eus-update".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::of(input).expect("it is JSON"),
        cluster: Some(cluster.to_owned()),
        by: "ana".to_owned(),
    }
}

pub(crate) fn labelled(start: Event, labels: &Value) -> Vec<Event> {
    let signal = Event::SignalReceived {
        signal: "labels".to_owned(),
        payload: Json::of(&json!({LABELS_FIELD: labels})).expect("it is JSON"),
        by: "ana".to_owned(),
    };
    vec![start, signal]
}

/// An update to 4.18.5 on Saturdays, and its last event.
fn history(name: &str, version: &str, last: Event) -> Vec<Event> {
    let windows = Calendar::from_flags(&["Sat 22:00-04:00 UTC".to_owned()], &[], "UTC");
    let input = json!({"windows": windows.expect("the window is valid")});
    let labels = json!({"cluster": name, "version": version, "target": "4.18.5"});
    let mut events = labelled(update(&format!("id-{name}"), &input), &labels);
    events.push(last);
    events
}

fn completed() -> Event {
    Event::RunCompleted { output: Json::null() }
}

/// One that is updated, one that has failed, and one at a gate.
pub(crate) fn three_clusters(served: &Served) {
    let error = "a node is lost".to_owned();
    let gate = Event::GateOpened {
        command: CommandId(0),
        gate: synthetic::GATE.to_owned(),
        text: "Unpause?".to_owned(),
        site: String::new(),
    };
    let histories = [
        history("dev", "4.16.21", completed()),
        history("lab", "4.9.3", Event::RunFailed { error }),
        history("prod", "4.16.21", gate),
    ];
    synthetic::write(&served.journal(), histories);
}

#[test]
fn a_cluster_has_its_last_known_version_its_need_and_its_window() {
    let mut served = Served::new();
    three_clusters(&served);
    served.serve(&[]);
    let clusters = served.get("/api/v1/clusters").json();
    let column = |pointer: &str| -> Value {
        let cell = |cluster: &Value| cluster.pointer(pointer).cloned().unwrap_or_default();
        clusters.as_array().unwrap().iter().map(cell).collect()
    };
    assert_eq!(column("/cluster_name"), json!(["dev", "lab", "prod"]));
    assert_eq!(column("/version"), json!(["4.18.5", "4.9.3", "4.16.21"]));
    assert_eq!(column("/target"), json!([null, "4.18.5", "4.18.5"]));
    assert_eq!(column("/open_run/state"), json!([null, null, "waiting"]));
    assert_eq!(column("/last_run/state"), json!(["completed", "failed", null]));
    assert!(clusters[0]["needs_person"].is_null());
    assert!(clusters[2]["needs_person"].as_str().unwrap().contains(synthetic::GATE));
    assert!(clusters[2]["next_window"]["ends"].as_str().unwrap().contains("T04:00:00"));

    let page = served.get("/clusters").body;
    assert_says(&page, &["1 needs a person", "all 3 4.18.5 1 4.16.21 1 4.9.3 1"]);
    let runs = served.get("/runs?q=4.9.3").body;
    assert_says(&runs, &["eus-update from 4.9.3 to 4.18.5", "1 run "]);
    for (query, name) in
        [("state=needs-person", "prod"), ("version=4.9.3", "lab"), ("q=DEV", "dev")]
    {
        let page = served.get(&format!("/clusters?{query}")).body;
        assert_says(&page, &[&format!("Version seen {name} "), "1 cluster "]);
    }
    assert_eq!(served.get("/clusters?state=broken").status, 400);
}

#[test]
fn a_cluster_that_a_fleet_found_at_its_target_is_listed_without_a_run() {
    let mut served = Served::new();
    let done = json!([{"name": "by-hand", "id": "a", "why": "it is at 4.18.5"}]);
    let waves = json!([{"name": "all", "clusters": [], "done": done}]);
    let input = json!({"name": "q1", "workflow": "eus-update", "strategy": {}, "waves": waves});
    let start = Event::RunStarted {
        workflow: "fleet".to_owned(),
        revision: 1,
        build: "0.1.0".to_owned(),
        input: Json::of(&input).unwrap(),
        cluster: None,
        by: "ana".to_owned(),
    };
    synthetic::write(&served.journal(), [vec![start, completed()]]);
    served.serve(&[]);
    assert_says(&served.get("/clusters").body, &["4.18.5 1", "by-hand no run yet"]);
}

#[test]
fn a_run_without_labels_still_tells_its_version() {
    let mut served = Served::new();
    recorded(&served, "eus-update-r2-windows-canary-harsh");
    served.serve(&[]);
    assert_eq!(served.get("/api/v1/clusters").json()[0]["version"], "4.18.5");
}

#[test]
fn the_page_stays_small_with_500_clusters() {
    let mut served = Served::new();
    let histories =
        (0..500).map(|number| history(&format!("edge-{number:03}"), "4.16.21", completed()));
    synthetic::write(&served.journal(), histories);
    served.serve(&[]);
    let page = served.get("/clusters?page=5").body;
    assert!(page.len() < 100_000, "{}", page.len());
    assert!(words(&page).contains("edge-499") && !page.contains("edge-399"));
    assert_eq!(served.get("/api/v1/clusters").json().as_array().unwrap().len(), 500);
}
