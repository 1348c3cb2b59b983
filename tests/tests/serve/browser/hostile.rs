//! Text from clusters and from people stays text.

use serde_json::json;
use windlass_engine::RunId;
use windlass_tests::browser::Browser;
use windlass_tests::served::Served;
use windlass_tests::served::synthetic::{self, HOSTILE};

use super::support::{approvals, assert_clean, log_in, pages_of};

/// How `HOSTILE` begins, in every place that shortens it.
const VISIBLE: &str = "\"'></textarea>";

#[test]
fn hostile_text_in_a_history_and_in_a_reason_stays_text() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("hostile-export") else {
        return;
    };
    let run = synthetic::hostile(&served.journal());
    served.serve(&[]);
    log_in(&browser, &served);
    browser.await_text("<script>window.injected=1</script>");
    assert_inert(&browser);
    browser.screenshot("hostile-tonight");

    browser.find("textbox", "Reason").type_text(HOSTILE);
    browser.find("button", "Approve").click();
    browser.await_text("Your approval is recorded");
    let reason = approvals(&served, run).remove(0).reason;
    assert!(reason.is_some_and(|reason| reason.starts_with(VISIBLE)));
    assert_every_page_inert(&browser, &served, run);

    browser.open(&served.url(&format!("/runs/{run}/logbook")));
    browser.find("searchbox", "Search").type_text(HOSTILE);
    browser.find("button", "Filter").click();
    browser.await_true("location.search.includes('script')");
    assert_inert(&browser);
    assert_clean(&browser, &served);
    assert_export_inert(&browser, &served, run);
}

#[test]
fn hostile_text_from_a_cluster_stays_text() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("hostile-cluster-export") else {
        return;
    };
    let degraded = json!({
        "kind": "operator-degraded", "operator": "ingress", "when": {"update": 1},
        "reason": "Hostile", "message": format!("OPERATOR{HOSTILE}"),
    });
    let faults = json!({"world": [degraded]}).to_string();
    std::fs::write(served.path("faults.yaml"), faults).expect("it can be written");
    served.simulate(1, &["--nodes", "3+2", "--faults", "faults.yaml"]);
    // The page would show the host instead of a name with slashes, as `oc login` writes them.
    rename_context(&served, &HOSTILE.replace('/', ""));
    served.serve(&[]);
    log_in(&browser, &served);
    let run = served.start_gated_on(&[]);
    // This text arrives by a live update.
    browser.await_text("\"'><textarea>");
    assert_inert(&browser);
    browser.open(&served.url(&format!("/runs/{run}")));
    served.await_history("the operator's message", run, |_| {
        let shown = browser.text();
        let is_shown = shown.contains("Stuck") && shown.contains(&format!("OPERATOR{VISIBLE}"));
        is_shown.then_some(())
    });
    assert_inert(&browser);
    browser.screenshot("hostile-cluster");
    assert_every_page_inert(&browser, &served, run);
    assert_clean(&browser, &served);
    assert_export_inert(&browser, &served, run);
}

fn rename_context(served: &Served, name: &str) {
    let path = served.path("sim/kubeconfig");
    let text = std::fs::read_to_string(&path).expect("it can be read");
    let mut kubeconfig: serde_json::Value = serde_saphyr::from_str(&text).expect("it is YAML");
    kubeconfig["contexts"][0]["name"] = name.into();
    kubeconfig["current-context"] = name.into();
    std::fs::write(path, kubeconfig.to_string()).expect("it can be written");
}

fn assert_every_page_inert(browser: &Browser, served: &Served, run: RunId) {
    let mut showing = 0;
    for page in pages_of(served, run) {
        browser.open(&page);
        assert_inert(browser);
        showing += usize::from(browser.text().contains("textarea>"));
    }
    assert!(showing >= 5, "only {showing} pages show the text");
}

/// A file has no response headers to protect it.
fn assert_export_inert(browser: &Browser, served: &Served, run: RunId) {
    served.succeed(&["export", &run.to_string(), "--html", "run.html"]);
    browser.open("about:blank");
    browser.requests();
    browser.open(&format!("file://{}", served.path("run.html").display()));
    browser.await_text("History");
    assert_inert(browser);
    assert_eq!(browser.requests(), [""; 0]);
    assert_eq!(browser.console_errors(), [""; 0]);
}

/// The content security policy would stop the script, so this looks for the elements, too.
#[track_caller]
fn assert_inert(browser: &Browser) {
    let found = browser.script(
        "return {
             ran: window.injected === 1,
             elements: document.querySelectorAll('#injected, script:not([src])').length,
             reversed: (document.title + document.body.innerText).includes('\\u202e'),
         }",
    );
    let inert = json!({"ran": false, "elements": 0, "reversed": false});
    assert_eq!(found, inert, "{}", browser.url());
}
