//! The page by keyboard, on a phone and in the dark.

use windlass_tests::browser::{Browser, ENTER, ESCAPE, TAB};
use windlass_tests::served::{Served, synthetic};

use super::support::{approvals, assert_clean, at_a_gate, log_in, pages_of};

/// No page has more stops before its first form.
const MOST_TAB_STOPS: usize = 30;

/// The lowest contrast between any text and its background, as WCAG defines it.
const LOWEST_CONTRAST: &str = "
    const canvas = new OffscreenCanvas(1, 1).getContext('2d', {willReadFrequently: true});
    const luminance = (layers) => {
        for (const colour of layers) { canvas.fillStyle = colour; canvas.fillRect(0, 0, 1, 1); }
        const [r, g, b] = [...canvas.getImageData(0, 0, 1, 1).data].map((value) => value / 255)
            .map((value) => value <= 0.04045 ? value / 12.92 : ((value + 0.055) / 1.055) ** 2.4);
        return 0.2126 * r + 0.7152 * g + 0.0722 * b;
    };
    const behind = (e) =>
        e ? [...behind(e.parentElement), getComputedStyle(e).backgroundColor] : [];
    const hasText = (e) => [...e.childNodes].some((node) => node.nodeValue?.trim());
    return [...document.body.querySelectorAll('*')].filter((e) => hasText(e) && e.checkVisibility())
        .map((e) => {
            const back = luminance(['white', ...behind(e)]) + 0.05;
            const front = luminance(['white', ...behind(e), getComputedStyle(e).color]) + 0.05;
            const ratio = Math.max(back / front, front / back);
            const page = luminance(behind(document.body));
            return {ratio, page, element: e.outerHTML.slice(0, 200)};
        }).sort((a, b) => a.ratio - b.ratio)[0];";

#[test]
fn a_gate_can_be_found_and_approved_by_keyboard_but_not_by_one_key() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("keyboard") else {
        return;
    };
    let run = at_a_gate(&browser, &mut served);
    browser.press("?");
    browser.await_text("Previous item");
    browser.screenshot("keyboard-help");
    browser.press(ESCAPE);
    browser.await_no_text("Previous item");

    browser.press("/");
    await_path(&browser, "/runs");
    browser
        .await_true("document.activeElement.type == 'search' && document.readyState == 'complete'");
    browser.press(&format!("{ESCAPE}j{ENTER}"));
    await_path(&browser, &format!("/runs/{run}"));
    browser.press("abcdefghilmnopqrstuvwxyzACR ");
    tab_to(&browser, "textarea[name=reason]");
    browser.press(&format!("two{ENTER}lines"));
    assert_eq!(approvals(&served, run), []);

    tab_to(&browser, "button");
    let outline = browser.script("return getComputedStyle(document.activeElement).outlineStyle");
    assert_ne!(outline, "none", "the focus is visible");
    browser.screenshot("keyboard-focus");
    browser.press(ENTER);
    browser.await_text("Your approval is recorded");
    let reason = approvals(&served, run).remove(0).reason.unwrap_or_default();
    assert_eq!(reason.split_whitespace().collect::<Vec<_>>(), ["two", "lines"]);
    await_path(&browser, &format!("/runs/{run}"));
    browser.press(ESCAPE);
    await_path(&browser, "/");
}

/// Keys work once the page's script has run.
fn await_path(browser: &Browser, path: &str) {
    browser
        .await_true(&format!("location.pathname == '{path}' && document.readyState == 'complete'"));
}

#[track_caller]
fn tab_to(browser: &Browser, selector: &str) {
    let is_there = format!("return document.activeElement.matches('{selector}')");
    let arrived = (0..MOST_TAB_STOPS).any(|_| {
        browser.press(TAB);
        browser.script(&is_there) == true
    });
    assert!(arrived, "Tab does not lead to {selector}");
}

#[test]
fn every_page_fits_a_phone_and_is_legible_in_light_and_dark() {
    let mut served = Served::new();
    let Some(browser) = Browser::start("looks") else {
        return;
    };
    synthetic::parked(&served.journal(), 1);
    crate::clusters::three_clusters(&served);
    // Its text has long words.
    let hostile = synthetic::hostile(&served.journal());
    served.simulate(1, &["--nodes", "3+2"]);
    served.serve(&[]);
    let run = served.start_gated(0);
    log_in(&browser, &served);
    served.await_gate(run);
    let mut pages = pages_of(&served, run);
    pages.push(served.url("/clusters"));
    let names =
        ["tonight", "runs", "now", "timeline", "report", "logbook", "plan", "json", "clusters"];
    let mut problems = Vec::new();

    browser.resize(360, 780);
    let hostile_pages = pages_of(&served, hostile).split_off(2);
    for (index, page) in pages.iter().chain(&hostile_pages).enumerate() {
        browser.open(page);
        let excess =
            "const page = document.documentElement; return page.scrollWidth - page.clientWidth";
        if browser.script(excess).as_i64() > Some(0) {
            problems.push(format!("{page} scrolls sideways"));
        }
        problems.extend(illegible(&browser, false));
        if let Some(name) = names.get(index) {
            browser.screenshot(&format!("phone-{name}"));
        }
    }
    browser.resize(1280, 1000);
    browser.dark();
    for (page, name) in pages.iter().zip(names) {
        browser.open(page);
        problems.extend(illegible(&browser, true));
        browser.screenshot(&format!("dark-{name}"));
    }
    assert!(problems.is_empty(), "{problems:#?}");
    assert_clean(&browser, &served);
}

/// WCAG's level AA asks for a contrast of 4.5.
fn illegible(browser: &Browser, is_dark: bool) -> Option<String> {
    let worst = browser.script(LOWEST_CONTRAST);
    let number = |name: &str| worst[name].as_f64().expect("the page has text");
    let is_wrong = number("ratio") < 4.5 || (number("page") < 0.1) != is_dark;
    is_wrong.then(|| format!("{}: {worst}", browser.url()))
}
