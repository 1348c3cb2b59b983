//! The page, the API and the metrics in an outage.

use serde_json::{Value, json};
use windlass_engine::{Event, RunId};
use windlass_tests::served::{Served, synthetic};

use crate::html::assert_says;
use crate::metrics::await_sample;

const OUTAGE: &str = "The outage is on";

fn events(events: &Value) -> Vec<Event> {
    serde_json::from_str(&events.to_string()).expect("they are events")
}

fn paused() -> Value {
    json!({"RunPaused": {"by": "ana", "reason": "worried"}})
}

/// Posts a form of the run's page, and returns the status.
fn submit(served: &Served, run: RunId, action: &str, more: &[(&str, &str)]) -> u16 {
    let status = served.get(&format!("/api/v1/runs/{run}"));
    let digest = status.header("windlass-state-digest").expect("a digest");
    let fields = [&[("digest", digest), ("reason", "no")], more].concat();
    let request = served.request("POST", &format!("/runs/{run}/{action}"));
    request.bearer(served.token()).form(&fields).send().status
}

#[test]
fn the_page_asks_before_a_stop_leaves_an_outage() {
    let mut served = Served::new();
    let migration = [synthetic::outage("east"), events(&json!([paused()]))].concat();
    let run = synthetic::write(&served.journal(), [migration])[0];
    let member = json!({"name": "east", "id": "east", "login": "", "input": {}, "plan": "",
        "expected_seconds": 1, "adopts": {"run": run}});
    let input = json!({"name": "spring", "workflow": "sdn-to-ovn", "strategy": {},
        "waves": [{"name": "all", "clusters": [member]}]});
    let start = json!({"RunStarted":
        {"workflow": "fleet", "revision": 1, "build": "0.3.0", "input": input, "by": "ana"}});
    let fleet = synthetic::write(&served.journal(), [events(&json!([start, paused()]))])[0];
    served.serve(&[]);
    for stopped in [run, fleet] {
        let page = served.get(&format!("/runs/{stopped}")).body;
        assert_says(&page, &[OUTAGE, "Leave it unfinished"]);
        assert_eq!(submit(&served, stopped, "cancel", &[]), 409);
    }
    assert_eq!(submit(&served, fleet, "skip", &[("cluster", "east")]), 409);
    let is_cancelling = || {
        let mut records = served.records(run).into_iter();
        records.any(|record| matches!(record.event, Event::CancelRequested { .. }))
    };
    assert!(!is_cancelling());
    let ticked = [("leave-unfinished", "true")];
    assert_eq!(submit(&served, run, "cancel", &ticked), 303);
    assert!(is_cancelling());
}

#[test]
fn the_page_records_a_pause_in_any_state_and_says_what_has_happened() {
    let mut served = Served::new();
    let [run, ended] = ["east", "west"]
        .map(|cluster| synthetic::write(&served.journal(), [synthetic::outage(cluster)])[0]);
    synthetic::complete(&served.journal(), ended);
    served.serve(&[]);
    let page = served.get(&format!("/runs/{run}")).body;
    let (_, form) = page.split_once("data-kind=\"Pause\"").unwrap();
    let (form, _) = form.split_once("</form>").unwrap();
    assert!(form.contains(OUTAGE) && !form.contains("checkbox"), "{form}");
    for (run, reason, answer) in [
        (run, "first", OUTAGE),
        (run, "second", "You have paused the run already"),
        (ended, "third", "The run has ended"),
    ] {
        let request = served.request("POST", &format!("/runs/{run}/pause"));
        let request = request.bearer(served.token());
        let sent = request.form(&[("reason", reason)]).send();
        let next = sent.header("location").expect(&sent.body);
        let page = served.get(next).body;
        let (_, notice) = page.split_once("id=\"notice\"").unwrap();
        assert_says(notice.split_once("<main").unwrap().0, &[answer]);
        let history = served.get(&format!("/runs/{run}/logbook")).body;
        assert_says(&history, &[&format!(": {reason}")]);
        let again = served.post(&format!("/api/v1/runs/{run}/pause"), &json!({"reason": "no"}));
        assert_eq!(again.status, 409, "{reason}");
    }
}

#[test]
fn an_outage_outlasts_its_run_and_a_later_one() {
    let mut served = Served::new();
    let end = events(&json!([{"RunCancelled": {"error": "cancelled"}}]));
    let migration = [synthetic::outage("east"), end.clone()].concat();
    let later = [&migration[..1], &end].concat();
    let runs = synthetic::write(&served.journal(), [migration, later]);
    served.serve(&[]);
    assert_says(&served.get("/").body, &["1 run needs a person", OUTAGE]);
    assert_says(&served.get(&format!("/runs/{}", runs[1])).body, &[OUTAGE]);
    let clusters = served.get("/api/v1/clusters").json();
    let need = clusters[0]["needs_person"].as_str().unwrap_or_default();
    assert!(need.starts_with(OUTAGE), "{clusters}");
    let sample = format!("windlass_run_needs_person{{run=\"{}\"", runs[0]);
    assert!(await_sample(&served, &sample).contains("need=\"unfinished\"} 1"));
}

#[test]
fn the_cancel_form_says_that_health_checks_may_stay_paused() {
    let mut served = Served::new();
    let held = json!({"ChangeHeld": {"command": 0, "key": "machine-health-check/worker/paused",
        "text": "machine health check worker is paused", "prior": null}});
    let history = [&synthetic::outage("east")[..1], &events(&json!([held]))].concat();
    let run = synthetic::write(&served.journal(), [history])[0];
    served.serve(&[]);
    let page = served.get(&format!("/runs/{run}")).body;
    assert_says(&page, &["left paused if nodes may still reboot: the health checks"]);
}
