//! What the pages say, and what their forms do, without a browser.

use chrono::{TimeDelta, Utc};
use windlass_engine::view::RunView;
use windlass_engine::{Event, Record, RunId};
use windlass_history::report::schedule::RunSchedule;
use windlass_tests::served::{HttpAnswer, Served, poll, synthetic};

use crate::html::{SECRET, assert_says, recorded, with_secret};

const TABS: [&str; 6] = ["", "/timeline", "/report", "/logbook", "/plan", "/json"];

fn page(served: &Served, path: &str) -> String {
    let answer = served.get(path);
    assert_eq!(answer.status, 200, "{path}: {}", answer.body);
    answer.body
}

fn between<'a>(text: &'a str, before: &str, after: &str) -> &'a str {
    let (_, rest) = text.split_once(before).expect(before);
    rest.split_once(after).expect(after).0
}

/// The digest in the form that posts to `action`.
fn digest(html: &str, action: &str) -> String {
    let form = between(html, &format!("/{action}\""), "</form>");
    between(form, "name=\"digest\" value=\"", "\"").to_owned()
}

fn submit(served: &Served, run: RunId, action: &str, fields: &[(&str, &str)]) -> HttpAnswer {
    let request = served.request("POST", &format!("/runs/{run}/{action}"));
    request.bearer(served.token()).form(fields).send()
}

#[test]
fn an_empty_journal_says_how_to_start_a_run() {
    let mut served = Served::new();
    served.serve(&[]);
    let first = page(&served, "/");
    assert_says(&first, &["Nothing needs a person", "No run is open", "--detach"]);
    assert_eq!(between(&first, "<title>", "<"), "Tonight · windlass");
    let style = between(&first, "rel=\"stylesheet\" href=\"", "\"");
    assert_eq!(served.request("GET", style).send().status, 200);
    let login = served.request("GET", "/").header("Accept", "text/html");
    assert_says(&login.send().body, &["Log in", "Token"]);
}

#[test]
fn a_gate_is_approved_only_for_the_text_that_was_shown() {
    let mut served = Served::new();
    let run = synthetic::gated(&served.journal(), "Unpause pool worker?");
    served.serve(&[]);
    let first = page(&served, "/");
    assert_says(&first, &["(1) Tonight", "Unpause pool worker?", "pool worker is paused"]);
    let shown = digest(&first, "approve");
    let id = between(between(&first, "/approve\"", "</form>"), "name=\"form\" value=\"", "\"");
    served.kill();
    synthetic::reword_gate(&served.journal(), run, "Unpause all pools?");
    served.restart();
    let approve = |digest: &str| {
        let fields = [
            ("gate", synthetic::GATE),
            ("digest", digest),
            ("reason", "all is\r\ncalm"),
            ("form", id),
        ];
        submit(&served, run, "approve", &fields)
    };
    let refused = approve(&shown);
    assert_eq!(refused.status, 409);
    assert_says(&refused.body, &["Refused:", "Unpause all pools?", "change it) all is calm"]);
    let accepted = approve(&digest(&refused.body, "approve"));
    assert_eq!(accepted.status, 303);
    let after = page(&served, accepted.header("location").unwrap());
    assert_says(&after, &["worker: Your approval is recorded.", ": all is calm"]);
    let is_it = |record: &&Record| matches!(&record.event, Event::GateApproved { reason: Some(it), .. } if it == "all is\ncalm");
    assert_eq!(served.records(run).iter().filter(is_it).count(), 1);
    assert!(!page(&served, "/?done=Call+me&seal=0").contains("Call me"));
}

#[test]
fn a_long_gate_text_is_shown_whole_before_it_can_be_approved() {
    let mut served = Served::new();
    let text = format!("{} and delete everything", "é".repeat(20_000));
    let run = synthetic::gated(&served.journal(), &text);
    served.serve(&[]);
    assert!(!page(&served, "/").contains("/approve\""));
    assert!(page(&served, &format!("/runs/{run}")).contains(&text));
}

#[test]
fn a_control_is_refused_once_the_run_has_changed() {
    let mut served = Served::new();
    let run = synthetic::parked(&served.journal(), 1)[0];
    served.serve(&[]);
    let before = page(&served, &format!("/runs/{run}"));
    assert_says(&before, &["failed 10 times", "Retry step", "Resume run", "Cancel run"]);
    let unreached = submit(&served, run, "freezes", &[("reason", "INC-7")]);
    assert_says(&unreached.body, &["nothing was frozen", "Your text: INC-7", "Freeze cluster"]);
    let seen = digest(&before, "cancel");
    assert_eq!(submit(&served, run, "pause", &[("digest", &seen)]).status, 400);
    let fields = [("digest", seen.as_str()), ("reason", "lunch")];
    assert_eq!(submit(&served, run, "pause", &fields).status, 303);
    let refused = submit(&served, run, "cancel", &fields);
    assert_eq!(refused.status, 409);
    assert_says(&refused.body, &["has changed since it was shown", "Unpause run"]);
    let fields = [("digest", &*digest(&refused.body, "cancel")), ("reason", "too late")];
    assert_eq!(submit(&served, run, "cancel", &fields).status, 303);
    let after = page(&served, &format!("/runs/{run}"));
    assert_says(&after, &["being cancelled by", ": too late"]);
    let timeline = page(&served, &format!("/runs/{run}/timeline"));
    assert_says(&timeline, &["was changed parked", ": lunch paused"]);
}

#[test]
fn a_hundred_parked_runs_fit_into_100_kb() {
    let mut served = Served::new();
    let runs = synthetic::parked(&served.journal(), 100);
    served.serve(&[]);
    let first = page(&served, "/");
    assert!(first.contains("windlass retry ") && !first.contains("windlass skip "));
    assert!(first.len() < 100_000, "{} bytes", first.len());
    assert_says(&first, &["(100) Tonight", "100 runs need a person", "and 95 more runs"]);
    assert!(runs.iter().all(|run| first.contains(&format!("/runs/{run}"))));
}

#[test]
fn a_long_run_is_paged_and_searched() {
    let mut served = Served::new();
    let run = synthetic::long(&served.journal(), 10_000);
    served.serve(&[]);
    let tab = |tab: &str| page(&served, &format!("/runs/{run}{tab}"));
    for name in TABS {
        assert!(tab(name).len() < 150_000, "{name}");
    }
    let steps = tab("/logbook");
    assert_says(&steps, &["the last event", "Show every event"]);
    assert!(!steps.contains("of 10000 lines"));
    let events = tab("/logbook?kind=all");
    assert_says(&events, &["the last event", "200 of 10000 lines"]);
    assert!(events.contains("until=9800\""));
    let older = tab("/logbook?kind=all&until=9800");
    assert!(older.contains("\"event-9800\"") && !older.contains("\"event-9801\""));
    assert_says(&tab("/logbook?q=DONE+worker-1234"), &["1 of 1 line"]);
    let step = ["state done after", "attempt 1 succeeded", "2 of 2 lines"];
    assert_says(&tab("/logbook?step=12"), &step);
    assert!(older.contains("href=\"logbook?step=4898\""));
    assert_says(&tab("/logbook?kind=people"), &["2 of 2 lines"]);
    assert_says(&tab("/timeline?until=3"), &["drain node worker-2 done", "3 of 4999 rows"]);
    assert_says(&tab("/json?from=9999"), &["pause-pool", "events 9999 to 10000 of 10000"]);
}

#[test]
fn the_list_is_filtered_by_its_address() {
    let mut served = Served::new();
    let parked = synthetic::parked(&served.journal(), 1)[0];
    let gated = synthetic::gated(&served.journal(), "Go on?");
    served.serve(&[]);
    for (query, expected) in [
        ("state=needs-person&since=12h", vec![parked, gated]),
        ("state=parked", vec![parked]),
        ("q=gate+RELEASE", vec![gated]),
        ("workflow=sdn-to-ovn", vec![]),
        ("cluster=other", vec![]),
    ] {
        let list = page(&served, &format!("/runs?{query}"));
        let mut listed = vec![parked, gated];
        listed.retain(|run| list.contains(&format!("/runs/{run}")));
        assert_eq!(listed, expected, "{query}");
    }
    for (path, status) in [
        ("/runs?state=asleep".to_owned(), 400),
        ("/runs?since=soon".to_owned(), 400),
        (format!("/runs/{gated}/logbook?until=-1"), 400),
        (format!("/runs/{gated}/logbook?step=99"), 404),
        (format!("/runs/{gated}/approve"), 404),
        ("/runs/00000000".to_owned(), 404),
        (format!("/runs/{gated:#}/json?from=99999"), 200),
    ] {
        assert_eq!(served.get(&path).status, status, "{path}");
    }
}

#[test]
fn no_page_shows_markup_direction_marks_or_secrets() {
    let mut served = Served::new();
    let runs = [synthetic::hostile(&served.journal()), with_secret(&served)];
    served.serve(&[]);
    let tabs = runs.iter().flat_map(|run| TABS.map(|tab| format!("/runs/{run}{tab}")));
    for path in tabs.chain(["/".to_owned(), "/runs".to_owned()]) {
        let html = page(&served, &path);
        for forbidden in ["<script>", "<img id", "\u{202e}", " style=", SECRET] {
            assert!(!html.contains(forbidden), "{path} has {forbidden:?}");
        }
    }
    assert_says(&page(&served, "/"), &["&lt;script&gt;", "\\u{202e}HOSTILE"]);
    let search = format!("/runs/{}/logbook?q={}", runs[1], &SECRET[..5]);
    assert_says(&page(&served, &search), &["No line matches"]);
}

#[test]
fn what_an_ended_run_left_behind_comes_with_its_command() {
    let mut served = Served::new();
    recorded(&served, "eus-update-r2-rejected");
    served.serve(&[]);
    let first = page(&served, "/");
    assert_says(&first, &["2 changes left by ended runs", "oc patch mcp/worker"]);
    // What the run said at its end comes before any command.
    let ending = between(&first, "Changes in place", "oc patch");
    assert_says(ending, &["rejected"]);
}

#[test]
fn a_step_that_goes_well_is_offered_no_override() {
    let mut served = Served::new();
    served.simulate(1, &["--nodes", "3+2", "--speed", "30"]);
    served.serve(&[]);
    served.start(0, &["cluster-update", "--to", "latest", "--yes"]);
    let answer = poll("a step that goes well", || {
        let answer = served.get("/api/v1/runs/sim/explain").body;
        answer.contains("nothing is wrong").then_some(answer)
    });
    assert!(answer.contains(" --follow") && !answer.contains("--reason"), "{answer}");
}

#[test]
fn the_deadline_of_a_pause_ends_with_it() {
    let served = Served::new();
    crate::html::recorded(&served, "cluster-update-r1-calm");
    let records = served.records(served.runs()[0]);
    let is_unpause = |record: &Record| matches!(&record.event, Event::ChangeGivenBack { key, .. } if key == "pool/worker/paused");
    let unpaused = records.iter().position(is_unpause).unwrap();
    let has_deadline = |records: &[Record]| {
        let schedule = RunSchedule::of(&RunView::fold(records).unwrap());
        let mut deadlines = schedule.known_deadlines().iter();
        deadlines.any(|one| one.what.starts_with("pool worker "))
    };
    assert!(has_deadline(&records[..unpaused]) && !has_deadline(&records[..=unpaused]));
}

#[test]
fn a_wait_for_a_window_has_countdowns_and_the_steps_to_come() {
    let mut served = Served::new();
    served.simulate(1, &["--speed", "60"]);
    served.serve(&[]);
    let day = (Utc::now() + TimeDelta::days(4)).date_naive();
    let window = format!("{day} 10:00-20:00 UTC");
    let update = ["eus-update", "--to", "4.18", "--yes", "--expect-hop", "3h"];
    let run = served.start(0, &[&update[..], &["--window", &window]].concat());
    let first = poll("the wait for the window", || {
        Some(page(&served, "/")).filter(|html| html.contains("waiting for window"))
    });
    let opens = format!("{} 10:00 UTC", day.format("%a"));
    assert_says(&first, &[&opens, "Latest safe start in", "Window ends in"]);
    // The days until the window are not work.
    assert_says(&first, &["· about 3 h"]);
    let records = served.records(run);
    let plan = records.iter().find_map(|it| windlass_history::run::plan_signal::plan_in(&it.event));
    let ends = plan.unwrap().ends().unwrap().to_datetime();
    let ends = ends.format("ends about %Y-%m-%d %H:%M UTC").to_string();
    assert_says(&first, &[&ends]);
    let status = served.succeed(&["status"]);
    assert!(status.contains(&ends), "{status}");
    assert!(status.contains(&format!("\nnext window  {opens} to ")), "{status}");
    let now = page(&served, &format!("/runs/{run}"));
    assert_says(
        &now,
        &["control plane pending at 4.16.21", "nodes of pool worker drain and reboot"],
    );
    assert!(between(&first, "Window opens", "</time>").contains("data-speed=\"60"));
    let timeline = page(&served, &format!("/runs/{run}/timeline"));
    let expected = format!("Still to come · {day} UTC 10:00");
    assert_says(&timeline, &[&expected, "gate ack-hop-2 approved in advance"]);
    assert!(between(&timeline, "<text class=\"idle\"", "</text>").contains(" d"));
    let plan = page(&served, &format!("/runs/{run}/plan"));
    assert_says(&plan, &["control plane to 4.17.11 now", "irreversible", "PATCH /apis/"]);
}
