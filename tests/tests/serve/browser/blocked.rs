//! The page of a run that a finding blocks.

use serde_json::{Value, json};
use windlass_sim::ClusterShape;
use windlass_sim::store::resources::PDBS;
use windlass_tests::Fixture;
use windlass_tests::browser::Browser;
use windlass_tests::served::Served;

use super::support::{assert_clean, await_answer, hold_page, log_in};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_blocked_run_leads_with_its_cause_and_is_checked_again() {
    let Some(browser) = Browser::start("unblocked") else {
        return;
    };
    let shape = ClusterShape::default().with_pools("worker=2").unwrap();
    let fixture = Fixture::of(shape).beginning_now().speed(100.0);
    let cluster = fixture.served().await;
    let set_budget = |min: Value| {
        let set = |pdb: &mut Value| {
            pdb["spec"] = json!({"selector": pdb["spec"]["selector"], "minAvailable": min});
        };
        let store = cluster.sim.store();
        store.modify(&PDBS, Some("shop-0"), "web", set).unwrap();
    };
    let mut served = Served::new();
    served.env("KUBECONFIG", cluster.path("sim/kubeconfig"));
    served.serve(&[]);
    let day = chrono::Utc::now() + chrono::Days::new(5);
    let window = day.format("%a 00:00-20:00 UTC").to_string();
    let update = ["eus-update", "--to", "4.18", "--yes", "--window", &window];
    let run = served.start_on(&[], &update);
    log_in(&browser, &served);
    browser.open(&served.url(&format!("/runs/{run}")));
    browser.await_text("Waiting for a maintenance window");

    set_budget(json!("100%"));
    let checked = served.post(&format!("/api/v1/runs/{run}/recheck"), &json!({}));
    assert_eq!(checked.status, 200);
    assert_eq!(served.await_gate(run), "despite-1");
    browser.await_text("Or accept it");
    let text = browser.text();
    for part in [
        "The rollout of pool worker is blocked: PDB shop-0/web",
        "To fix it:",
    ] {
        assert!(text.contains(part), "{text}");
    }
    let mut named = text.lines().filter(|line| line.contains("despite-1"));
    assert!(named.all(|line| line.contains("windlass ")), "{text}");
    let main = "return document.querySelector('#situation button.primary').textContent";
    assert_eq!(browser.script(main), "Check again");
    browser.screenshot("blocked");

    // The run also checks by itself, and a live update would then take the button away.
    hold_page(&browser);
    set_budget(json!(1));
    browser.find("button", "Check again").click();
    await_answer(&browser);
    browser.await_text("The preflight passed");
    browser.await_no_text("Or accept it");
    assert_clean(&browser, &served);
}
