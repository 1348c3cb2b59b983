//! Approving and steering from the page.

use serde_json::json;
use windlass_engine::Event;
use windlass_engine::control::text_digest;
use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, synthetic};

use super::support::{
    QUESTION, approvals, assert_clean, assert_not_reloaded, at_a_gate, mark_page, note,
};

const REWORDED: &str = "Unpause pool worker?\nIts 40 nodes reboot, 10 at a time.";

const GATE_TEXT: &str = "document.querySelector('form blockquote').textContent";

#[test]
fn an_approved_update_continues_on_screen() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("update-completed") else {
        return;
    };
    served.simulate(1, &["--nodes", "3+2"]);
    served.serve(&[]);
    browser.open(&served.url("/"));
    browser.find("textbox", "Token").type_text(served.token());
    browser.find("textbox", "Name").type_text("Bo");
    browser.find("button", "Log in").click();
    browser.await_text("No run is open");
    browser.await_true("document.readyState == 'complete'");
    mark_page(&browser);

    let run = served.start_gated(0);
    for gate in ["ack-hop-2", "release-pool-worker"] {
        assert_eq!(served.await_gate(run), gate);
        browser.await_text(&format!("Gate {gate}, open for"));
        assert_not_reloaded(&browser);
        browser.find("textbox", "Reason").type_text("graphs are quiet");
        browser.screenshot(&format!("update-at-{gate}"));
        browser.find("button", "Approve").click();
        browser.await_text(&format!("Gate {gate}: Your approval is recorded"));
    }
    assert!(matches!(served.await_end(run), Event::RunCompleted { .. }));
    browser.await_text("Recently ended");
    assert_not_reloaded(&browser);

    let by_bo = approvals(&served, run).into_iter().filter(|a| a.by == "Bo");
    let reasons: Vec<String> = by_bo.filter_map(|approval| approval.reason).collect();
    assert_eq!(reasons, ["graphs are quiet"; 2]);
    browser.open(&served.url(&format!("/runs/{run}/timeline")));
    assert_clean(&browser, &served);
}

#[test]
fn an_old_tab_cannot_approve_a_changed_text() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("old-tab-approved") else {
        return;
    };
    let run = at_a_gate(&browser, &mut served);
    let live = browser.tab();
    // Without its script a tab never learns of a change, like one on a sleeping laptop.
    let asleep = browser.new_tab();
    browser.devtools("Network.setBlockedURLs", &json!({"urls": ["*page.js*"]}));
    browser.open(&served.url("/"));
    served.kill();
    synthetic::reword_gate(&served.journal(), run, REWORDED);
    served.restart();

    browser.switch_to(&live);
    browser.await_text("This gate has changed");
    assert_eq!(browser.script(&format!("return {GATE_TEXT}")), QUESTION);
    browser.screenshot("old-tab-warned");

    browser.switch_to(&asleep);
    browser.find("textbox", "Reason").type_text("only four");
    browser.find("button", "Approve").click();
    browser.await_text("Refused");
    browser.await_true(&format!("{GATE_TEXT} == {REWORDED:?}"));
    browser.screenshot("old-tab-refused");
    assert_eq!(approvals(&served, run), []);

    browser.switch_to(&live);
    browser.find("button", "Show the current state").click();
    browser.await_true(&format!("{GATE_TEXT} == {REWORDED:?}"));
    browser.find("button", "Approve").click();
    browser.await_text("Your approval is recorded");
    let seen = approvals(&served, run).into_iter().map(|a| a.seen);
    assert_eq!(seen.collect::<Vec<_>>(), [Some(text_digest(REWORDED))]);
}

#[test]
fn a_reason_survives_live_updates_while_it_is_typed() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("typing") else {
        return;
    };
    let run = at_a_gate(&browser, &mut served);
    browser.find("textbox", "Reason").click();
    // The keys go wherever the focus is, and some are shortcuts outside a field.
    for (number, words) in ["jk / ", "ok? ", "yes"].iter().enumerate() {
        browser.press(words);
        let text = format!("interruption {number}");
        note(&served, run, &text);
        browser.await_text(&text);
    }
    browser.screenshot("typing-interrupted");
    browser.find("button", "Approve").click();
    browser.await_text("Your approval is recorded");
    let approvals = approvals(&served, run);
    assert_eq!(approvals[0].reason.as_deref(), Some("jk / ok? yes"));
    assert_eq!(approvals[0].seen, Some(text_digest(QUESTION)));
    assert_clean(&browser, &served);
}
