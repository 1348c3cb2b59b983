//! Planning and starting a file on the page.

use serde_json::{Value, json};
use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, poll};

use super::support::{assert_not_reloaded, mark_page};
use crate::files::{UPDATE, await_plannable, serving, start_of, token, write};

const FITS: &str = "document.documentElement.scrollWidth <= innerWidth";

/// Gives the first cluster a login plugin that holds a plan up until the file `go` exists.
fn slow_down_login(served: &Served) {
    let text = std::fs::read_to_string(served.path("sim/kubeconfig")).unwrap();
    let mut kubeconfig: Value = serde_json::from_str(&text).unwrap();
    let user = &mut kubeconfig["users"][0]["user"];
    let version = "client.authentication.k8s.io/v1beta1";
    let status = json!({"token": user["token"]});
    let credential = json!({"apiVersion": version, "kind": "ExecCredential", "status": status});
    let script = format!(
        "cd; touch asked; while [ -e asked ] && [ ! -e go ]; do sleep 0.1; done; echo '{credential}'"
    );
    *user = json!({"exec": {"apiVersion": version, "command": "sh", "args": ["-c", script]}});
    write(served, "sim/kubeconfig", &kubeconfig.to_string());
}

#[test]
fn an_operator_reads_a_plan_and_starts_it() {
    let Some(browser) = Browser::start("file-started") else {
        return;
    };
    let served = serving("require not-starter *\n");
    let log_in = |name: &str, path: &str| {
        browser.open(&served.url(&format!("{path}?token={}", token(name))));
    };
    await_plannable(&served, "one.yaml");
    log_in("vic", "/files/one.yaml");
    browser.await_text("vic lacks the role operator");
    assert_eq!(browser.script("return document.querySelector('main textarea')"), Value::Null);
    assert!(!browser.find("button", "Plan again").exists());

    write(&served, "files/one.yaml", &format!("{UPDATE}# edited\n"));
    slow_down_login(&served);
    write(&served, "files/bad.yaml", "name: bad\nworkflow: eus\n");
    log_in("ana", "/");
    browser.find("link", "Files").click();
    browser.await_text("bad.yaml line 2");
    browser.screenshot("files");
    browser.find("link", "spring").click();
    browser.await_text("A plan reads the clusters");
    assert!(!served.path("asked").exists());
    browser.find("button", "Plan").click();
    browser.await_text("ana is planning it");
    browser.screenshot("file-planning");
    poll("the login", || served.path("asked").exists().then_some(()));
    write(&served, "go", "");
    browser.await_text("approvals in advance will not count");
    browser.find("textbox", "Reason").type_text("CHG-4711");
    browser.screenshot("file-plan");

    // A colleague's plan of another text does not slip under the form.
    mark_page(&browser);
    write(&served, "files/one.yaml", &UPDATE.replace("24:00", "23:00"));
    await_plannable(&served, "one.yaml");
    browser.script("changed()");
    browser.await_text("The plan has changed since it was shown");
    assert_not_reloaded(&browser);
    browser.find("button", "Show the current state").click();
    browser.await_no_text("The plan has changed since it was shown");
    browser.await_text("23:00");

    browser.resize(390, 844);
    browser.await_true(FITS);
    browser.screenshot("file-plan-phone");
    browser.script("scrollTo(0, document.body.scrollHeight)");
    browser.screenshot("file-start-phone");
    browser.find("button", "Start this plan").click();
    let run = poll("the run", || served.runs().pop());
    browser.await_text(&format!("{run:#}"));
    assert_eq!(start_of(&served, run), ("ana".to_owned(), Vec::new()));
    assert!(served.succeed(&["status", "latest"]).contains("CHG-4711"));
    browser.open(&served.url("/files"));
    browser.await_text("run is open");
    browser.await_true(FITS);
    browser.screenshot("files-phone");
}
