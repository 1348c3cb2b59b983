use windlass_engine::{Event, RunId};
use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, synthetic};

pub(super) const QUESTION: &str = "Unpause pool worker?\nIts 4 nodes reboot, 1 at a time.";

pub(super) const TABS: [&str; 6] = ["", "/timeline", "/report", "/logbook", "/plan", "/json"];

/// Serves one run at a gate, and opens the first screen.
pub(super) fn at_a_gate(browser: &Browser, served: &mut Served) -> RunId {
    let run = synthetic::gated(&served.journal(), QUESTION);
    served.serve(&[]);
    log_in(browser, served);
    run
}

pub(super) fn log_in(browser: &Browser, served: &Served) {
    browser.open(&served.login_url());
    browser.await_true("document.title.includes('Tonight') && document.readyState == 'complete'");
}

/// The address of every page that shows the run.
pub(super) fn pages_of(served: &Served, run: RunId) -> Vec<String> {
    let lists = ["/", "/runs"].map(str::to_owned).into_iter();
    let paths = lists.chain(TABS.map(|tab| format!("/runs/{run}{tab}")));
    paths.map(|path| served.url(&path)).collect()
}

/// Adds a note from the command line, as a colleague would.
pub(super) fn note(served: &Served, run: RunId, text: &str) {
    served.succeed(&["note", &run.to_string(), text]);
}

/// Who approved which text, and why.
#[derive(Debug, PartialEq)]
pub(super) struct RecordedApproval {
    pub(super) by: String,
    pub(super) reason: Option<String>,
    pub(super) seen: Option<String>,
}

pub(super) fn approvals(served: &Served, run: RunId) -> Vec<RecordedApproval> {
    let approval = |event| {
        let Event::GateApproved { by, reason, seen, .. } = event else {
            return None;
        };
        Some(RecordedApproval { by, reason, seen })
    };
    let events = served.records(run).into_iter().map(|record| record.event);
    events.filter_map(approval).collect()
}

/// Leaves a mark that a reload would erase.
pub(super) fn mark_page(browser: &Browser) {
    browser.script("window.marked = true");
}

#[track_caller]
pub(super) fn assert_not_reloaded(browser: &Browser) {
    assert_eq!(browser.script("return window.marked"), true, "it reloaded");
}

/// Asserts that the console stayed empty, and that the pages loaded nothing from elsewhere.
#[track_caller]
pub(super) fn assert_clean(browser: &Browser, served: &Served) {
    assert_eq!(browser.console_errors(), [""; 0]);
    let own = served.url("/");
    let private = format!(".localhost:{}/", served.address().port());
    let requests = browser.requests();
    assert!(requests.iter().any(|url| url.contains("page.js")));
    let foreign: Vec<_> =
        requests.iter().filter(|r| !r.starts_with(&own) && !r.contains(&private)).collect();
    assert!(foreign.is_empty(), "{foreign:?}");
}
