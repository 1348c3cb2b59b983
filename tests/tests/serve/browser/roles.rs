//! What each role is offered, and the rules about approvals.

use serde_json::json;
use windlass_engine::Event;
use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, synthetic, team, try_seldom};

use super::support::{QUESTION, approvals, assert_clean, pages_of};

/// The buttons of the forms that change a run.
const BUTTONS: &str = "return [...document.querySelectorAll('main form[method=post] button')]\
                       .filter((it) => it.type == 'submit').map((it) => it.textContent)";

fn open_as(browser: &Browser, served: &Served, name: &str, path: &str) {
    browser.open(&served.url(&format!("{path}?token={}", team::token(name))));
    browser.await_true(&format!("document.querySelector('.user')?.textContent == '{name}'"));
}

#[test]
fn a_viewer_gets_no_form_and_reads_why() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("roles-operator") else {
        return;
    };
    let parked = synthetic::parked(&served.journal(), 1)[0];
    let gated = synthetic::gated(&served.journal(), QUESTION);
    team::serve(&mut served, "ben viewer *\ncy operator *\n", &[]);
    open_as(&browser, &served, "ben", "/");
    browser.await_text("ben lacks the role approver on cluster");
    browser.await_text("ben lacks the role operator on cluster");
    browser.screenshot("roles-viewer");
    for page in [pages_of(&served, parked), pages_of(&served, gated)].concat() {
        browser.open(&page);
        assert_eq!(browser.script(BUTTONS), json!([]), "{page}");
    }
    open_as(&browser, &served, "cy", &format!("/runs/{gated}"));
    browser.await_text("cy lacks the role approver on cluster");
    let expected = json!(["Pause run", "Add note", "Cancel run"]);
    assert_eq!(browser.script(BUTTONS), expected);
    assert_clean(&browser, &served);
}

#[test]
fn a_run_waits_until_someone_other_than_its_starter_approves() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("roles-starter-at-gate") else {
        return;
    };
    served.simulate(1, &["--nodes", "3+2"]);
    let roles = "* operator,approver *\nrequire not-starter sim\n";
    team::serve(&mut served, roles, &[]);
    served.env("WINDLASS_TOKEN", team::token("ana"));
    let cancelled = served.start_gated(0);
    team::act(&served, "ana", cancelled, "cancel", &json!({}));
    assert!(matches!(served.await_end(cancelled), Event::RunCancelled { .. }));
    let in_advance = served.run(&["start", "eus-update", "--to", "4.18", "--yes", "--detach"]);
    let printed = String::from_utf8_lossy(&in_advance.stderr);
    assert!(printed.contains("no gate can be approved in advance"), "{printed}");

    let run = served.start_gated(0);
    assert_eq!(served.run(&["unpause", &run.to_string()]).status.code(), Some(2));
    assert_eq!(team::act(&served, "ana", run, "unpause", &json!({})).status, 403);
    open_as(&browser, &served, "ana", "/");
    browser.await_text("ana started this run, so someone else must approve");
    assert_eq!(browser.script(BUTTONS), json!([]));
    browser.screenshot("roles-starter-at-plan");
    open_as(&browser, &served, "ben", &format!("/runs/{run}"));
    browser.find("disclosure", "Approve the plan").click();
    browser.screenshot("roles-approver-at-plan");
    let mut events = served.records(run).into_iter().map(|record| record.event);
    assert!(!events.any(|event| event.asked().is_some()), "it took a step");
    browser.find("button", "Approve").click();

    // On a loaded machine it may be the gate that asks to try the update again.
    let gate = try_seldom("a gate", || {
        let mut events = served.records(run).into_iter().map(|record| record.event);
        events.find(|event| matches!(event, Event::GateOpened { .. })).ok_or_else(String::new)
    });
    open_as(&browser, &served, "ana", "/");
    browser.await_text("ana started this run");
    assert_eq!(browser.script(BUTTONS), json!(["Confirm rejection"]), "{gate:?}");
    assert_clean(&browser, &served);
}

#[test]
fn a_gate_opens_at_the_second_approval() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("roles-two-approvers-logbook") else {
        return;
    };
    let run = synthetic::gated(&served.journal(), QUESTION);
    team::serve(&mut served, "* approver *\nrequire two-approvers *\n", &[]);
    open_as(&browser, &served, "ana", "/");
    browser.await_text("Approvals: 0 of 2");
    browser.find("textbox", "Reason").type_text("graphs are quiet");
    browser.find("button", "Approve").click();
    browser.await_text("It is 1 of 2, so nothing begins yet");
    browser.await_text("ana has approved already");
    assert_eq!(browser.script(BUTTONS), json!(["Confirm rejection"]));
    browser.screenshot("roles-first-approver");
    assert_eq!(approvals(&served, run), []);

    open_as(&browser, &served, "ben", &format!("/runs/{run}"));
    browser.await_text("Approvals: 1 of 2: ana");
    assert!(!browser.text().contains("windlass approve"));
    browser.screenshot("roles-second-approver");
    browser.find("button", "Approve").click();
    browser.await_text("Your approval is recorded");
    assert_eq!(approvals(&served, run)[0].by, "ben");
    browser.open(&served.url(&format!("/runs/{run}/logbook")));
    browser.await_text("ana approved gate release-pool-worker, 1 of 2");
    assert_clean(&browser, &served);
}
