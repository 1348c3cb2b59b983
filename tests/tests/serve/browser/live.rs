//! Live updates: after a crash, in many tabs, and with a long history.

use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, poll, synthetic};

use super::support::{TABS, assert_clean, assert_not_reloaded, at_a_gate, log_in, mark_page, note};

const AWAY: &str = "The server is not answering";

/// Chromium opens six connections to one host.
const MANY_TABS: usize = 8;

#[test]
fn the_page_reports_a_killed_server_and_recovers() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("server-recovered") else {
        return;
    };
    let run = at_a_gate(&browser, &mut served);
    mark_page(&browser);
    browser.find("textbox", "Reason").type_text("half a thought");
    served.kill();
    browser.await_text(AWAY);
    browser.await_true("document.title.startsWith('Offline')");
    browser.screenshot("server-killed");

    note(&served, run, "written while the server was down");
    served.restart();
    browser.await_text("written while the server was down");
    browser.await_no_text(AWAY);
    browser.await_true("!document.title.startsWith('Offline')");
    await_stream_event(&browser, || note(&served, run, "written afterwards"));
    browser.await_text("written afterwards");
    assert_not_reloaded(&browser);
    let typed = browser.find("textbox", "Reason").property("value");
    assert_eq!(typed, "half a thought");
}

#[test]
fn eight_tabs_stay_live_also_after_the_first_closes() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("eight-tabs") else {
        return;
    };
    let run = at_a_gate(&browser, &mut served);
    let mut tabs = vec![browser.tab()];
    for _ in 1..MANY_TABS {
        tabs.push(browser.new_tab());
        browser.open(&served.url(&format!("/runs/{run}/logbook")));
    }
    for text in ["for eight tabs", "for seven tabs"] {
        await_stream_event(&browser, || note(&served, run, text));
        for tab in &tabs {
            browser.switch_to(tab);
            browser.await_text(text);
        }
        // The oldest tab holds the stream.
        browser.switch_to(&tabs.remove(0));
        browser.close_tab();
        browser.switch_to(&tabs[tabs.len() - 1]);
    }
}

/// Repeats a change until the event stream announces it. The page also refreshes now and then
/// without a stream, so new text alone proves nothing.
fn await_stream_event(browser: &Browser, change: impl Fn()) {
    browser.script(
        "window.announced = false;
         window.listener = new BroadcastChannel('windlass');
         window.listener.onmessage = ({data}) => { window.announced ||= data !== null };",
    );
    poll("an event of the stream", || {
        change();
        (browser.script("return window.announced") == true).then_some(())
    });
}

#[test]
fn a_run_of_ten_thousand_events_can_be_read_and_searched() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("long-searched") else {
        return;
    };
    let run = synthetic::long(&served.journal(), 10_000);
    assert_eq!(served.records(run).len(), 10_000);
    served.serve(&[]);
    log_in(&browser, &served);
    for tab in TABS {
        browser.open(&served.url(&format!("/runs/{run}{tab}")));
        browser.await_text(&format!("{run:#}"));
        let elements = browser.script("return document.querySelectorAll('*').length");
        assert!(elements.as_u64() < Some(10_000), "{tab}: {elements}");
        if tab == "/timeline" {
            browser.screenshot("long-timeline");
        }
    }
    browser.find("link", "History").click();
    browser.await_text("the last event");
    note(&served, run, "one more event");
    browser.await_text("one more event");
    browser.find("link", "Older").click();
    browser.await_no_text("the last event");

    browser.find("searchbox", "Search").type_text("worker-1234");
    browser.find("button", "Filter").click();
    browser.await_text("drain node worker-1234");
    assert!(!browser.text().contains("worker-1235"));
    assert!(browser.url().contains("q=worker-1234"));
    assert_clean(&browser, &served);
}
