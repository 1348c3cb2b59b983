//! What a person waits for, measured in Chromium.

use std::time::Duration;

use windlass_tests::browser::Browser;
use windlass_tests::served::{Served, synthetic};

use crate::{ROUNDS, fixture, median, report};

/// Long enough for the page to be idle again.
const LULL: Duration = Duration::from_millis(1100);

/// Resolves `window.shown` with the time of the first frame that has the text.
const WATCH: &str = "
    window.shown = new Promise((resolve) => {
        const observer = new MutationObserver(() => {
            if (!document.body.textContent.includes(text)) return;
            observer.disconnect();
            requestAnimationFrame(() => setTimeout(() => resolve(Date.now())));
        });
        observer.observe(document, {childList: true, characterData: true, subtree: true});
    });";

/// From the start of the navigation until the page has loaded and is painted.
const OPENED: &str = "
    return new Promise((resolve) => new PerformanceObserver((paints) => resolve(Math.max(
        paints.getEntries().at(-1).startTime,
        performance.getEntriesByType('navigation')[0].loadEventEnd,
    ))).observe({type: 'paint', buffered: true}));";

/// Counts from the event's timestamp, which is taken before it is written and synced.
pub(crate) fn change_on_screen(served: &Served) {
    let Some(browser) = Browser::start("figures-live") else {
        return;
    };
    let run = served.runs()[0];
    browser.open(&served.login_url());
    for (what, path) in
        [("first screen of 100 runs", "/".to_owned()), ("logbook", format!("/runs/{run}/logbook"))]
    {
        browser.open(&served.url(&path));
        let round = |round| {
            let text = format!("round {round} on the {what}");
            browser.script(&format!("const text = {text:?}; {WATCH}"));
            std::thread::sleep(LULL);
            served.succeed(&["note", &run.to_string(), &text]);
            let shown = browser.script("return window.shown").as_i64();
            let noted = served.records(run).pop().expect("the note is on record").at;
            let millis = shown.expect("it is a time") - noted.as_micros() / 1000;
            f64::from(i32::try_from(millis).expect("it took less than a week"))
        };
        let time = median((0..ROUNDS / 2).map(round).collect());
        report(&format!("event to screen, {what}"), time, "ms", 200.0);
    }
}

pub(crate) fn long_run() {
    let Some(browser) = Browser::start("figures-long") else {
        return;
    };
    let mut served = fixture();
    let run = synthetic::long(&served.journal(), 10_000);
    served.serve(&[]);
    browser.open(&served.login_url());
    for tab in ["", "/timeline", "/logbook"] {
        let open = |_| {
            browser.open("about:blank");
            browser.open(&served.url(&format!("/runs/{run}{tab}")));
            browser.await_text(&format!("{run:#}"));
            browser.script(OPENED).as_f64().expect("it is a time")
        };
        let time = median((0..ROUNDS / 2).map(open).collect());
        report(&format!("open /runs/RUN{tab}, 10,000 events"), time, "ms", 300.0);
    }
}
