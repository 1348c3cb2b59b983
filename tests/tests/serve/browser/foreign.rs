//! Another site in the same browser can neither steer nor read.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use windlass_engine::RunId;
use windlass_engine::control::text_digest;
use windlass_tests::browser::Browser;
use windlass_tests::served::synthetic::GATE;
use windlass_tests::served::{Served, WAIT_LIMIT};

use super::support::{QUESTION, approvals, at_a_gate};

const STATUS: &str = "performance.getEntriesByType('navigation')[0].responseStatus";

/// Serves one page on loopback until it is dropped.
struct ForeignSite {
    port: u16,
    is_closed: Arc<AtomicBool>,
}

#[test]
fn a_form_from_a_foreign_origin_is_refused() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("foreign-origin") else {
        return;
    };
    let run = at_a_gate(&browser, &mut served);
    let before = served.records(run);
    let origin = browser.url();
    let origin = origin.trim_end_matches('/');
    let form = approval_form(origin, run);
    let site = ForeignSite::start(form.clone());
    // Another port of the same host is the same site, so the browser sends the cookie along.
    let own = browser.script("return location.hostname");
    for host in [own.as_str().unwrap(), "127.0.0.1", "elsewhere.test"] {
        browser.open(&format!("http://{host}:{}/", site.port));
        browser.find("button", "Win a prize").click();
        browser.await_true(&format!("location.port != {} && {STATUS} == 403", site.port));
        assert_eq!(served.records(run), before, "{host}");
    }
    browser.screenshot("foreign-origin-refused");

    // Only its origin was wrong with the form.
    browser.open(&served.url("/runs"));
    submit_from_this_page(&browser, &form);
    browser.await_text("Your approval is recorded");
    assert_eq!(approvals(&served, run).len(), 1);
}

#[test]
fn a_foreign_host_is_refused_even_with_the_token() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("foreign-host") else {
        return;
    };
    let run = at_a_gate(&browser, &mut served);
    let before = served.records(run);
    let rebound = format!("http://rebound.test:{}", served.address().port());
    browser.open(&format!("{rebound}/?token={}", served.token()));
    let refusal = browser.script(&format!("return {STATUS}"));
    assert!(refusal == 403 || refusal == 421, "{refusal}");
    assert!(!browser.text().contains("Unpause pool"));

    // After a rebinding, the foreign page's script runs in this origin without our policy.
    let bypass = serde_json::json!({"enabled": true});
    browser.devtools("Page.setBypassCSP", &bypass);
    browser.open(&format!("{rebound}/"));
    let statuses = call_with_token(&browser, &served, run);
    assert_eq!(statuses, serde_json::json!([refusal, refusal, refusal]));
    assert_eq!(served.records(run), before);
}

fn call_with_token(browser: &Browser, served: &Served, run: RunId) -> serde_json::Value {
    let token = served.token();
    let digest = text_digest(QUESTION);
    browser.script(&format!(
        "const headers = {{Authorization: 'Bearer {token}'}};
         const body = new URLSearchParams({{gate: '{GATE}', digest: '{digest}'}});
         return Promise.all([
             fetch('/api/v1/runs', {{headers}}),
             fetch('/events', {{headers}}),
             fetch('/runs/{run}/approve', {{method: 'POST', headers, body}}),
         ]).then((answers) => answers.map((answer) => answer.status))"
    ))
}

fn approval_form(origin: &str, run: RunId) -> String {
    let digest = text_digest(QUESTION);
    format!(
        "<form method=post action='{origin}/runs/{run}/approve'>\
         <input type=hidden name=gate value={GATE}><input type=hidden name=digest value={digest}>\
         <button>Win a prize</button></form>"
    )
}

fn submit_from_this_page(browser: &Browser, form: &str) {
    browser.script(&format!("document.body.insertAdjacentHTML('beforeend', {form:?})"));
    browser.find("button", "Win a prize").click();
}

impl ForeignSite {
    fn start(page: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("there is a free port");
        let port = listener.local_addr().expect("it has one").port();
        let is_closed = Arc::new(AtomicBool::new(false));
        let closed = Arc::clone(&is_closed);
        std::thread::spawn(move || {
            let clients = listener.incoming().flatten();
            for client in clients.take_while(|_| !closed.load(Ordering::SeqCst)) {
                let page = page.clone();
                // Chromium opens spare connections and sends nothing on them.
                std::thread::spawn(move || answer(&client, &page));
            }
        });
        Self { port, is_closed }
    }
}

impl Drop for ForeignSite {
    fn drop(&mut self) {
        self.is_closed.store(true, Ordering::SeqCst);
        // This wakes the listener, unless it has ended already.
        let _ = TcpStream::connect(("127.0.0.1", self.port));
    }
}

fn answer(mut client: &TcpStream, page: &str) -> std::io::Result<()> {
    client.set_read_timeout(Some(WAIT_LIMIT))?;
    for line in BufReader::new(client).lines() {
        if line?.is_empty() {
            break;
        }
    }
    let length = page.len();
    write!(
        client,
        "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nContent-Length: {length}\r\n\
         Connection: close\r\n\r\n{page}"
    )
}
