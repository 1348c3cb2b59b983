//! A cluster is frozen from the page, and that is lifted there.

use serde_json::{Value, json};
use windlass_tests::served::{Served, poll, team};

use crate::html::{assert_says, words};

#[test]
fn an_operator_freezes_a_cluster_and_lifts_that_after_its_run() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2"]);
    team::serve(&mut served, "ana viewer other\nben operator *\ncy approver *\n", &[]);
    let run = served.start_gated(0);
    let gate = served.await_gate(run);
    let get = |path: &str| team::request(&served, "ben", "GET", path).send();
    let freezes = format!("/runs/{run}/freezes");
    let post = |name: &str| team::request(&served, name, "POST", &freezes);
    let listed = || -> Value {
        let text = served.succeed(&["freeze", "--list", "-o", "json"]);
        serde_json::from_str::<Value>(&text).unwrap()[0]["stops"].take()
    };
    assert_ne!(get("/api/v1/clusters").json()[0]["version"], "4.16.21");

    let why = ("reason", "<b>INC-7</b>");
    let foreign = post("ben").header("Origin", "http://other.example");
    for (request, status) in [
        (post("cy").form(&[why]), 403),
        (foreign.form(&[why]), 403),
        (post("ben").form(&[]), 400),
        (post("ben").form(&[why, ("hours", "0")]), 400),
        (post("ben").form(&[("id", "freeze-0")]), 404),
    ] {
        assert_eq!(request.send().status, status);
    }
    assert_eq!(listed(), json!([]));

    let frozen = post("ben").form(&[why]).send();
    assert_says(&frozen.body, &["is frozen by ben", "does not stop"]);
    assert!(!frozen.body.contains(why.1));
    let id = listed()[0]["id"].take();
    let id = ("id", id.as_str().unwrap());
    served.succeed(&["approve", &run.to_string(), &gate]);
    let page = poll("the state frozen", || {
        let page = get(&format!("/runs/{run}")).body;
        Some(page).filter(|it| words(it).contains("Frozen until someone lifts it "))
    });
    assert_eq!(page.matches("INC-7").count(), 1, "{}", words(&page));
    assert_says(&page, &["once the freeze is lifted", "2 nodes of pool worker"]);
    let runbook = served.succeed(&["status", &run.to_string(), "-o", "runbook"]);
    assert!(runbook.contains(r#""paused":false"#), "{runbook}");

    assert_eq!(team::act(&served, "ben", run, "cancel", &json!({})).status, 200);
    served.await_end(run);
    assert_says(&get(&freezes).body, &["Frozen until someone lifts it"]);
    let pages = ["/".to_owned(), format!("/runs/{run}")];
    poll("the freeze on the pages of the ended run", || {
        let said = "frozen by ben from";
        let [tonight, now] = pages.each_ref().map(|page| words(&get(page).body));
        let is_listed = tonight.contains("Freezes ") && tonight.contains(said);
        (is_listed && now.contains(&format!("The cluster is {said}"))).then_some(())
    });
    let hidden = team::request(&served, "ana", "GET", "/").send();
    assert!(hidden.status == 200 && !hidden.body.contains("INC-7"));
    let need = get("/api/v1/clusters").json()[0]["needs_person"].take();
    let left = "temporary changes (not reverted): pool worker is paused";
    assert_eq!(need, left);
    assert_eq!(post("cy").form(&[id]).send().status, 403);
    let answer = post("ben").form(&[id]).send();
    assert_says(&answer.body, &["ben has lifted", "The cluster is not frozen."]);
    let [tonight, now] = pages.map(|page| words(&get(&page).body));
    assert!(!tonight.contains("Freezes ") && !now.contains("The cluster is frozen"));
}

#[test]
fn a_freeze_from_a_terminal_shows_on_a_cluster_without_a_run() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2"]);
    served.serve(&[]);
    let run = served.start_gated(0);
    served.succeed(&["cancel", &run.to_string()]);
    served.await_end(run);
    served.succeed(&["freeze", "--reason", "INC-8"]);
    for page in ["/clusters", "/"] {
        poll("the freeze", || {
            let text = words(&served.get(page).body);
            text.contains("until it is lifted: INC-8").then_some(())
        });
    }
}
